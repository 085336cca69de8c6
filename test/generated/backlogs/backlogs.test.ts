/** Each background job works off a backlog of many pages beside writes, and its node is restarted halfway. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { sized } from '../../support/full-run.js'
import { BUCKET, NO_ATTRIBUTES } from '../../support/scripted/scripted-cluster.js'
import { type Backlog, JOBS, VALUE } from './jobs.js'
import { read, rowSizes } from './metered-engine.js'

const KEYS = sized(200, 800)
const PAGE = KEYS / 100
/** A client writes once for this many keys that the job has done. */
const KEYS_PER_WRITE = 10
const DISK_MS = 20
const MOST_MS = 600_000

Object.assign(limits, {
  storageScanRows: PAGE,
  exchangeRows: PAGE,
  gcKeys: 4 * PAGE,
  indexStepKeys: PAGE,
  replayBatch: 2 * PAGE,
  replays: 4 * PAGE,
})

/** It is not waited for, and may fail during the restart. */
function write({ cluster }: Backlog, key: string, written: () => void): void {
  const host = cluster.hosts.find(({ state }) => state === 'up')
  if (host === undefined) return
  const request = {
    ...{ bucket: BUCKET, key: Buffer.from(key), value: VALUE, attributes: NO_ATTRIBUTES },
    ...{ context: undefined, operation: undefined, preferred: '', returnObject: false, wallMs: 1 },
    deadlineMs: host.clock.monotonicMs() + 5_000,
  } as const
  host.process!.enter('request', () =>
    host.node!.write({ ...request, kind: 'put' }, ({ status }) => status === 'ok' && written()),
  )
}

function play(backlog: Backlog, restart?: 'stop' | 'kill') {
  const { cluster, host, left, saysDone } = backlog
  const [all, untilMs] = [left(), cluster.timeline.nowMs + MOST_MS]
  const seen = { falseReports: 0, writes: 0, leftAtStart: 0 }
  let [sent, due] = [0, restart]
  for (const { disk } of cluster.hosts) disk.slowMs = DISK_MS
  Object.assign(read, { rows: 0, bytes: 0 })
  for (; cluster.timeline.nowMs < untilMs; cluster.wait(DISK_MS)) {
    const now = left()
    const isSaidDone = host.state === 'up' && saysDone(host.node as RotundaNode)
    if (isSaidDone && now === 0) return { ...seen, ...read }
    if (isSaidDone) seen.falseReports++
    if (sent * KEYS_PER_WRITE < all - now) write(backlog, `w${sent++}`, () => seen.writes++)
    if (due !== undefined && now <= all / 2 && host.state === 'up') {
      if (due === 'stop') host.stop(() => {})
      else {
        cluster.kill([host])
        // With or without a backlog, a start after a kill reads each row once for its hash trees.
        for (const bytes of rowSizes(host))
          Object.assign(read, { rows: read.rows - 1, bytes: read.bytes - bytes })
      }
      due = undefined
    }
    // A job may go on while its node drains, and must not get to its end meanwhile.
    host.disk.slowMs = host.state === 'stopping' ? 5 * DISK_MS : DISK_MS
    if (host.state === 'off') {
      seen.leftAtStart = left()
      host.start(host.seeds)
    }
  }
  throw new Error(`the job is not reported as done, with ${left()} of ${all} keys left`)
}

for (const [job, make] of Object.entries(JOBS))
  test.serial(
    `${job}: the work is linear, a restart at most doubles it, and it is never reported done early`,
    (t) => {
      const [tenth, whole] = [play(make(KEYS / 10)), play(make(KEYS))]
      const [stopped, killed] = [play(make(KEYS), 'stop'), play(make(KEYS), 'kill')]
      for (const unit of ['rows', 'bytes'] as const) {
        const [growth, ...restarts] = [
          whole[unit] / tenth[unit],
          stopped[unit] / whole[unit],
          killed[unit] / whole[unit],
        ]
        t.log(
          `${whole[unit]} ${unit}; × ten, stop, kill: ${[growth, ...restarts].map((one) => one.toFixed(2)).join(', ')}`,
        )
        t.true(growth <= 12 && Math.max(...restarts) <= 2, unit)
      }
      t.deepEqual(
        [tenth, whole, stopped, killed].map(({ falseReports }) => falseReports),
        [0, 0, 0, 0],
      )
      for (const { leftAtStart, writes } of [stopped, killed])
        t.true(
          leftAtStart > 2 * PAGE && writes > 0,
          `${leftAtStart} keys left at the start, ${writes} writes`,
        )
    },
  )
