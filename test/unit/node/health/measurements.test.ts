/** What the tools say of a fault that lasts, with and without calls, and once it is over. */
import test from 'ava'
import { findingsOf } from '../../../../src/diagnostics/checks.js'
import { judgeStop } from '../../../../src/diagnostics/quorums/ok-to-stop.js'
import { type Survey, surveyMembers } from '../../../../src/diagnostics/survey.js'
import { EngineError } from '../../../../src/ports/engine.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { trickle } from '../../../generated/verdicts/calls.js'
import { lookThrough } from '../../../generated/verdicts/judge.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

function stage() {
  const cluster = ScriptedCluster.formed(3, { partitions: 4, gcEveryMs: 5_000, exchangeEveryMs: 30_000 })
  const [n1, , n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  cluster.wait(3_000)
  const said = async () => {
    const { own, ask } = lookThrough(cluster, n1)
    const findings = findingsOf((await surveyMembers(own, ask)) as Survey)
    const { okToStop, warnings } = await judgeStop(
      { members: ['n2'], zones: [] },
      own,
      n1.node!.ownerLists(),
      ask,
    )
    return { doctor: findings.map(({ problem }) => problem).join('\n'), okToStop, warnings }
  }
  const conditions = () => cluster.linesOf('condition-began').map(({ fields }) => fields?.condition)
  return { cluster, n3, said, conditions }
}

const WELL = { doctor: '', okToStop: true, warnings: undefined }

const DISKS: [string, RegExp, (disk: SimHost['disk'], isBad: boolean) => unknown][] = [
  ['a slow disk', /^n3's disk is slow[^\n]*$/, (disk, isBad) => (disk.slowSyncMs = isBad ? 1_500 : 0)],
  [
    'unknown free space',
    /^n3's disk cannot be measured: its free space is unknown \(stale handle\)$/,
    (disk, isBad) => (disk.spaceError = isBad ? new EngineError('io', 'stale handle') : undefined),
  ],
]

for (const [what, finding, set] of DISKS)
  test.serial(`an idle cluster reports ${what} for as long as it lasts`, async (t) => {
    const { cluster, n3, said, conditions } = stage()
    set(n3.disk, true)
    for (const ms of [35_000, 70_000]) {
      cluster.wait(ms)
      const { doctor, okToStop } = await said()
      t.regex(doctor, finding)
      t.false(okToStop)
    }
    set(n3.disk, false)
    for (const ms of [15_000, 30_000]) {
      cluster.wait(ms)
      t.deepEqual(await said(), WELL)
    }
    t.is(conditions().length, 1)
  })

for (const [pauseMs, runMs] of [
  [600, 200],
  [1_400, 5],
  [1_400, 300],
  [3_000, 3_000],
] as const)
  test.serial(`pauses of ${pauseMs} ms, ${runMs} ms apart, are blamed on no disk or link`, async (t) => {
    const { cluster, n3, said, conditions } = stage()
    n3.disk.slowSyncMs = 20
    for (let ms = 0; ms < 30_000; ms += pauseMs + runMs) {
      trickle(cluster, 0)
      cluster.wait(10)
      n3.pause()
      cluster.wait(pauseMs)
      n3.resume()
      cluster.wait(runMs)
    }
    cluster.wait(300)
    const { doctor, okToStop } = await said()
    t.regex(doctor, /^n3 keeps pausing[^\n]*$/)
    t.false(okToStop)
    t.deepEqual(
      conditions().filter((one) => /sick|disk|link/.test(`${one}`)),
      ['sick'],
    )
    t.deepEqual(cluster.logged('storage-stalled'), [])
    cluster.wait(31_000)
    t.deepEqual(await said(), WELL)
  })

test.serial('no member is sick if all are equally late', async (t) => {
  const { cluster, said, conditions } = stage()
  for (const { clock } of cluster.hosts) clock.lateMs = 600
  cluster.wait(45_000)
  t.deepEqual([await said(), conditions()], [WELL, []])
})

for (const [starved, lateMs] of [
  [1, 1_500],
  [3, 1_100],
] as const)
  test.serial(`a lack of CPU at ${starved} of 3 members is logged as sick, and as no poor link`, (t) => {
    const { cluster, conditions } = stage()
    for (const { clock } of cluster.hosts.slice(-starved)) clock.lateMs = lateMs
    cluster.wait(35_000)
    t.deepEqual(conditions(), Array(starved).fill('sick'))
  })

test.serial('a freeze is no stall and no sickness, but hung reads are a stall', async (t) => {
  const { cluster, n3, said } = stage()
  const held: (() => void)[] = []
  n3.disk.holdRead = (tell) => held.push(tell)
  trickle(cluster, 0)
  cluster.wait(50)
  n3.pause()
  cluster.wait(2_500)
  n3.resume()
  cluster.wait(500)
  t.deepEqual([await said(), cluster.logged('storage-stalled')], [WELL, []])
  cluster.wait(3_000)
  t.regex((await said()).doctor, /n3's disk has not finished a read for/)
})

test.serial('a sickness without a known cause is reported only if it lasts', async (t) => {
  const { cluster, n3, said } = stage()
  n3.disk.slowSyncMs = 150
  trickle(cluster, 0)
  cluster.wait(20_000)
  t.deepEqual(await said(), WELL)
  cluster.wait(30_000)
  const doctor = 'n3 is sick: it answers much more slowly than the other members'
  t.deepEqual(await said(), { doctor, okToStop: true, warnings: [doctor] })
})
