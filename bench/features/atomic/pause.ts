/** How long keys take no conditional write when the node that leads them is lost. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Peer, Registers } from '../../requests/peers/system.js'

/** Rotunda has no leader, but each node is the first owner of some of so many keys. */
const KEYS = 24
const EVERY_MS = 20
/** A request that a dead leader swallowed must not count as the pause, so the next one does not wait for it. */
const PATIENCE_MS = 250
const CALM_MS = 1_000
const GIVE_UP_MS = 60_000
const VALUE = Uint8Array.of(1)

/**
 * The longest time between two writes of a key, in ms, through the two other nodes. SIGKILL closes the victim's
 * connections. SIGSTOP leaves them open, as a machine does that loses power; the victim goes on afterwards.
 */
export async function longestPause(peer: Peer, signal: 'SIGKILL' | 'SIGSTOP'): Promise<number> {
  const victim = (await peer.leader()) ?? 0
  const clients = await Promise.all([1, 2].map((step) => peer.connect(victim + step)))
  const writtenMs = Array.from({ length: KEYS }, () => 0)
  let struckMs = Number.POSITIVE_INFINITY
  let longestMs = 0
  let isOver = false
  const writers = writtenMs.map(async (_, key) => {
    const { registers } = clients[key % clients.length]!
    const written = (isWritten: boolean) => {
      if (!isWritten) return
      const nowMs = performance.now()
      if (nowMs > struckMs) longestMs = Math.max(longestMs, nowMs - writtenMs[key]!)
      writtenMs[key] = nowMs
    }
    for (; !isOver; await sleep(EVERY_MS))
      await Promise.race([rewrite(registers!, `pause${key}`).then(written, () => {}), sleep(PATIENCE_MS)])
  })
  const untilAllWritten = async () => {
    const sinceMs = performance.now() + CALM_MS
    while (writtenMs.some((atMs) => atMs < sinceMs)) {
      if (performance.now() > sinceMs + GIVE_UP_MS) throw new Error(`${peer.name} takes no more writes`)
      await sleep(EVERY_MS)
    }
  }
  await untilAllWritten()
  const pids = peer.pidsOf(victim)
  struckMs = performance.now()
  for (const pid of pids) process.kill(pid, signal)
  await untilAllWritten()
  isOver = true
  if (signal === 'SIGSTOP') for (const pid of pids) process.kill(pid, 'SIGCONT')
  await Promise.all(writers)
  await Promise.race([Promise.all(clients.map((client) => client.close())), sleep(CALM_MS)])
  return longestMs
}

async function rewrite(registers: Registers, key: string): Promise<boolean> {
  const found = await registers.read(key)
  const version = await (found ? registers.replace(key, VALUE, found.version) : registers.create(key, VALUE))
  return version !== undefined
}
