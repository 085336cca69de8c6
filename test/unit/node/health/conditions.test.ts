import test from 'ava'
import type { GuardStats } from '../../../../src/node/1-base/storage/index.js'
import { ConditionLog, type Trouble } from '../../../../src/node/4-upkeep/health/condition-log.js'
import { PoorLinks } from '../../../../src/node/4-upkeep/health/poor-links.js'
import { SlowDisk } from '../../../../src/node/4-upkeep/health/slow-disk.js'

const FULL = { condition: 'disk-full', member: 'n1' }

/** A letter for each second: the condition holds (`x`), holds while a call fails (`F`), or only a call fails (`f`). */
function logged(seconds: string): object[] {
  const lines: object[] = []
  let troubles: Trouble[] = []
  const clientOutcomes = { failed: 0 }
  const warn = (event: string, fields?: object) => void lines.push({ event, ...fields })
  const log = new ConditionLog(
    { episodes: new Map(), ports: { log: { warn } }, clientOutcomes },
    () => troubles,
  )
  for (const [at, letter] of [...seconds].entries()) {
    troubles = 'xF'.includes(letter) ? [FULL] : []
    clientOutcomes.failed += Number('fF'.includes(letter))
    log.tick(1_000 * at)
  }
  return lines
}

test('ConditionLog logs a condition once, and its end with the calls that failed meanwhile', (t) => {
  t.deepEqual(logged('f.FxxFxx.f'), [
    { event: 'condition-began', ...FULL },
    { event: 'condition-ended', ...FULL, seconds: 6, failedCalls: 2 },
  ])
})

test('ConditionLog leaves out a short condition unless a call fails', (t) => {
  t.deepEqual(
    ['.xxx.xxx.', '.xxxx.', '.F.'].map((seconds) => logged(seconds).length),
    [0, 2, 2],
  )
})

test('SlowDisk begins with most of the recent commits, and ends only when all are clearly faster', (t) => {
  const guard = {
    batchMs: 0,
    stats: { commits: 0 } as GuardStats,
    isWriting: true,
    refusal: () => undefined,
    write() {},
  }
  const disk = new SlowDisk({ guard, sickness: { longestPauseMs: () => 0 }, peers: { ids: [] } })
  const after = (...commitsMs: number[]) => {
    for (const ms of commitsMs) {
      guard.batchMs = ms
      guard.stats.commits++
      disk.tick(0)
    }
    return disk.commitMs
  }
  t.deepEqual(
    [after(900, 900, 900), after(900), after(1, 1, 1, 1, 1, 1), after(1), after(300, 300, 300, 300)],
    [0, 900, 900, 0, 300],
  )
  t.is(after(240, 230, 190, 245, 210, 240, 235, 220), 300)
  disk.tick(3_600_000)
  t.is(disk.commitMs, 300)
})

test('PoorLinks tells a fast clock from a slewed one, a jump and uneven delays', (t) => {
  for (const speed of [0.5, 1, 1.2, 2, 5])
    for (const jumpMs of [0, -3_600_000, 3_600_000])
      for (const tripMs of [0, 400, 900]) {
        const links = new PoorLinks()
        const found = new Set<string>()
        for (let trip = 0; trip < 12; trip++) {
          const askedMs = 2_000 * trip
          const readMs = askedMs + tripMs * (1 - (trip % 3) / 2)
          links.roundTrip('peer', askedMs, askedMs + tripMs, readMs / speed + (trip > 4 ? jumpMs : 0))
          for (const { trouble } of links.found) found.add(trouble)
        }
        t.deepEqual([...found], speed < 2 ? [] : ['drift'], JSON.stringify({ speed, jumpMs, tripMs }))
      }
})

test('PoorLinks counts new connections to one process, and not restarts', (t) => {
  const links = new PoorLinks()
  for (const boot of [1, 2, 3, 4]) {
    links.peerUp('restarts', { boot, clusterId: 'c' })
    links.peerUp('flaps', { boot: 1, clusterId: 'c' })
  }
  t.deepEqual(links.found, [{ id: 'flaps', trouble: 'breaks' }])
  links.tick(16_000)
  t.deepEqual(links.found, [])
})
