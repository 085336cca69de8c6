/** NATS JetStream KV fills a replica that has lost its disk. */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { programOfNats, startNats } from '../../requests/peers/nats.js'
import { untilOpen } from '../../requests/peers/programs.js'
import type { Peer } from '../../requests/peers/system.js'
import { filledKey } from '../../storage/full-node/fill.js'
import { freshDirectory, launch, stop } from '../../support/harness/run.js'
import { cpuTime, processTree } from '../../support/measure/cpu.js'
import type { Moved } from './cases.js'
import { type DataSet, NODES } from './data-set.js'
import { until } from './nodes.js'

const HOST = '127.0.0.1'
const FILLERS = 256

/** It ends when the emptied server itself counts all keys. NATS runs with its default, which does not sync each write. */
export async function refillNats(set: DataSet, limitSeconds: number): Promise<Moved> {
  const directory = freshDirectory()
  const [monitor, ...ports] = await freePorts(1 + 2 * NODES.length)
  const nats = await startNats('nats', false, { directory, ports })
  try {
    await fill(nats, set)
    const follower = ((await nats.leader()) ?? 0) === 0 ? 1 : 0
    const others = NODES.filter((node) => node !== follower).flatMap((node) => nats.pidsOf(node))
    const files = join(directory, `n${follower}`)
    await nats.killNode(follower)
    rmSync(files, { recursive: true })
    const launchedMs = performance.now()
    const emptied = launch(
      programOfNats(),
      ['-c', `${files}.conf`, '-a', HOST, '-m', `${monitor}`],
      `${files}.log`,
    )
    try {
      await untilOpen(monitor!)
      const pids = processTree([...others, emptied.pid!])
      const [beganMs, { totalUs }] = [performance.now(), cpuTime(pids)]
      await until('the refill of NATS', limitSeconds, async () => (await messagesAt(monitor!)) >= set.keys)
      const [startSeconds, seconds] = [(beganMs - launchedMs) / 1_000, (performance.now() - beganMs) / 1_000]
      return { rows: set.keys, startSeconds, seconds, cpuUs: [cpuTime(pids).totalUs - totalUs] }
    } finally {
      await stop(emptied)
    }
  } finally {
    await nats.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}

async function fill(nats: Peer, { keys, valueBytes }: DataSet): Promise<void> {
  const client = await nats.connect(0)
  let next = 0
  const putAll = async () => {
    while (next < keys) await client.put(filledKey(next++), randomBytes(valueBytes))
  }
  await Promise.all(Array.from({ length: FILLERS }, putAll)).finally(() => client.close())
}

async function messagesAt(monitor: number): Promise<number> {
  const answer = await fetch(`http://${HOST}:${monitor}/jsz`)
  return ((await answer.json()) as { messages: number }).messages
}
