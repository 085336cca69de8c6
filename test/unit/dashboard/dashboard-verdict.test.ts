/** The dashboard's headline. */
import test from 'ava'
import type { ClusterJson, RingJson } from '../../../src/common/status/cluster-json.js'
import { verdictOf } from '../../../src/dashboard/verdict.js'
import type { Finding } from '../../../src/diagnostics/finding.js'
import { lastBackupIn } from '../../../src/diagnostics/storage/backups.js'
import { aged, type Survey, surveyMembers } from '../../../src/diagnostics/survey.js'
import { HEALTHY } from '../../support/model/healthy-condition.js'

/** `up`: for each member whether it answers. Partition p is on members p, p + 1 … */
function seen(up: readonly boolean[], n: number): [ClusterJson, RingJson] {
  const members = up.map((isUp, index) => ({
    id: `${index}`,
    name: `n${index}`,
    address: '',
    tls: false,
    liveness: isUp ? 'up' : 'down',
  }))
  const partitions = up.map((_, first) =>
    Array.from({ length: n }, (_each, rank) => (first + rank) % up.length),
  )
  const cluster = {
    members,
    n,
    r: Math.floor(n / 2) + 1,
    w: Math.floor(n / 2) + 1,
    q: up.length,
  } as unknown as ClusterJson
  return [cluster, { members, partitions, q: up.length, n, ringDigest: '', hashRule: {} }]
}

const found = (urgency: Finding['urgency'], problem: string): Finding => ({
  urgency,
  members: [],
  problem,
  remedy: 'Do it',
})

test('all is well, also where something can wait for the day', (t) => {
  const later = [found('later', 'old')]
  t.like(verdictOf(...seen([true, true, true], 3), later), {
    mood: 'well',
    sentence: 'All is well.',
    others: later,
  })
})

test('one thing is said at the top, with what to do; of several how many there are', (t) => {
  const [one, two, soon] = [found('now', 'n1 is away'), found('now', 'n2 is away'), found('soon', 'full')]
  const nodes = seen([true, true, true], 3)
  t.like(verdictOf(...nodes, [one, soon]), {
    mood: 'now',
    sentence: 'n1 is away.',
    remedy: 'Do it.',
    others: [soon],
  })
  t.like(verdictOf(...nodes, [one, two]), { sentence: 'Two things need you now.', others: [one, two] })
  t.like(verdictOf(...nodes, [soon]), { mood: 'soon', sentence: 'full.' })
})

test('a long sentence ends at its colon, and goes on beside what to do', (t) => {
  const long = found(
    'now',
    'n1 cannot serve requests: only 1 of 3 members can be reached, and a quorum needs 2',
  )
  t.like(verdictOf(...seen([true], 1), [long]), {
    sentence: 'n1 cannot serve requests.',
    remedy: 'Only 1 of 3 members can be reached, and a quorum needs 2. Do it.',
  })
})

test('what it means for clients', (t) => {
  const meaning = (up: readonly boolean[], n: number) => verdictOf(...seen(up, n), []).meaning
  t.is(meaning([true, true, true], 3), 'Each key has its 3 copies within reach.')
  t.is(
    meaning([true, true, false], 3),
    'Clients are served: each key has at least 2 of its 3 copies within reach.',
  )
  t.regex(
    meaning([true, false, false], 3),
    /^Reads and writes are refused: 1 of 3 members can be reached, and 2/,
  )
  t.regex(meaning([true, true, true, true, false, false], 3), /in 2 of 6 partitions a read may miss/)
  t.is(meaning([true], 1), 'There is one copy of each key.')
})

test('a member that is being refilled is no copy', (t) => {
  const meaning = (up: readonly boolean[]) => {
    const [cluster, ring] = seen(up, 3)
    const members = cluster.members.map((member, index) => ({ ...member, incomplete: index === 0 }))
    return verdictOf({ ...cluster, members }, ring, []).meaning
  }
  t.regex(meaning([true, true, true]), /at least 2 of its 3 copies/)
  t.regex(meaning([true, true, false]), /^Keys in 3 of 3 partitions have fewer than 2 complete copies/)
})

test('it has no good news for clients while their requests fail, or would', (t) => {
  const storage = { ...HEALTHY.storage, freeBytes: 9, floorBytes: 1 }
  /** n2 is away, n0 is well, and n1 has this condition. */
  const meaning = (condition: object | undefined) => {
    const [cluster, ring] = seen([true, true, false], 3)
    const misses = cluster.members.slice(2)
    const reports = [{}, condition].map(
      (own) => own && { misses, condition: { ...HEALTHY, storage, ...own } },
    )
    const members = cluster.members.map((member, index) => ({ ...member, report: reports[index] }))
    return verdictOf(cluster, ring, [], { asked: 'n0', members } as unknown as Survey).meaning
  }
  t.regex(meaning({}), /^Clients are served(:| by)/)
  for (const trouble of [{ freeBytes: 0 }, { stalledSeconds: 3 }, { state: 'fenced' }])
    t.is(
      meaning({ storage: { ...storage, ...trouble } }),
      'Writes are refused: 1 of 3 members can store them, and a write needs 2.',
    )
  const causes = [{ code: 'QUORUM_UNMET', requests: 5 }]
  const writes = { kind: 'write', requests: 9, causes, lastFailedSeconds: 0, servedSince: 0 }
  t.is(meaning({ clients: [writes] }), 'Clients get errors: writes fail at n1.')
  t.regex(
    meaning({ clients: [{ ...writes, lastFailedSeconds: 20, servedSince: 4 }] }),
    /^Clients are served(:| by)/,
  )
  t.is(meaning({ reasons: ['a node is joining'] }), 'Clients of n1 are refused or kept waiting.')
  t.is(meaning(undefined), 'It is not known whether the clients of n1 are served.')
})

test('an old report makes the last backup no younger, and its clock no slower', async (t) => {
  const [cluster] = seen([true, true], 2)
  const viewAt = (self: string, wallMs: number) => {
    const condition = { wallMs, lastBackup: { endedMs: 0, overdueSeconds: 0 } }
    return { cluster: { ...cluster, self, condition } as ClusterJson, askedMs: wallMs, answeredMs: wallMs }
  }
  const survey = (await surveyMembers(viewAt('0', 90_000), async () =>
    aged(viewAt('1', 30_000), 90_000),
  )) as Survey
  t.is(lastBackupIn(survey)?.ageSeconds, 90)
  t.is(survey.members[1]!.report?.clock?.aheadMs, 0)
})
