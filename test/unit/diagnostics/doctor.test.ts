/** Each check of `rotunda doctor`, at its thresholds. */
import test from 'ava'
import { EXPOSURES } from '../../../src/common/status/access.js'
import type {
  AtomicBlocker,
  ClientsJson,
  ConditionJson,
  MemberJson,
} from '../../../src/common/status/cluster-json.js'
import { exposure } from '../../../src/config/node-config.js'
import { findingsOf, unknownTopics } from '../../../src/diagnostics/checks.js'
import {
  addresses,
  builds,
  clocks,
  clusters,
  duplicateNames,
  links,
  refusedNodes,
} from '../../../src/diagnostics/cluster/configuration.js'
import { keys, keysLines } from '../../../src/diagnostics/cluster/keys.js'
import {
  away,
  cutOff,
  pendingJoins,
  unableToServe,
  unknown,
} from '../../../src/diagnostics/cluster/reachability.js'
import { antiEntropy, hints, tombstoneGc } from '../../../src/diagnostics/jobs/background.js'
import { diskLines } from '../../../src/diagnostics/jobs/rebalance.js'
import {
  certificates,
  clientAuthorities,
  disk,
  exposure as exposed,
  freeSpace,
  memory,
  openFiles,
  processor,
} from '../../../src/diagnostics/load/resources.js'
import { expiry } from '../../../src/diagnostics/storage/expiry.js'
import { unsyncedWrites } from '../../../src/diagnostics/storage/losses.js'
import { scrubAgeSeconds } from '../../../src/diagnostics/storage/tables.js'
import type { Report, Survey, SurveyedMember } from '../../../src/diagnostics/survey.js'
import { HEALTHY } from '../../support/model/healthy-condition.js'

const MB = 1_000_000
const GB = 1_000 * MB

const STORAGE: ConditionJson['storage'] = HEALTHY.storage
const MEANS = HEALTHY.means
const OWN_TIME = { time: { ...HEALTHY.time, basis: 'unknown' } } as const

function member(name: string, more: Partial<MemberJson> = {}): MemberJson {
  const speaks = { wire: [2, 19], storage: [1, 1] } as const
  const own = {
    id: `id-${name}`,
    name,
    address: `${name}:7400`,
    tls: false,
    peerAddress: '',
    zone: '',
    weight: 1,
    speaks,
  }
  return { ...own, status: 'member', liveness: 'up', incomplete: false, silentSeconds: 0, ...more }
}

function report(more: Partial<Report> = {}, condition: Partial<ConditionJson> = {}): Report {
  return {
    ...{ misses: [], pendingHints: 0, tombstones: 0, reapingStoppedBy: [], refused: [] },
    ...{ condition: { ...HEALTHY, ...condition }, clock: { aheadMs: 0, uncertainMs: 1 }, ...more },
  }
}

function well(
  name: string,
  condition: Partial<ConditionJson> = {},
  more: Partial<Report> = {},
): SurveyedMember {
  return { ...member(name), report: report(more, condition) }
}

function survey(asked: SurveyedMember, ...others: readonly SurveyedMember[]): Survey {
  return { asked: asked.name, members: [{ ...asked, liveness: 'self' }, ...others], stalls: [] }
}

const stored = (storage: Partial<ConditionJson['storage']>) =>
  survey(well('n1', { storage: { ...STORAGE, ...storage } }))
const problems = (found: readonly { readonly problem: string }[]) => found.map(({ problem }) => problem)

test("the end of the cluster's CA is reported as that, with the way to replace it", (t) => {
  const ending = { wallMs: 0, certificateEndsMs: 80_000, certificateWarningMs: 90_000, hasClusterCa: true }
  const [finding] = certificates(survey(well('n1', ending)))
  t.regex(finding!.problem, /^n1's CA expires in/)
  t.regex(finding!.remedy, /keys\.md$/)
})

test('where all is well nothing is found', (t) => {
  t.deepEqual(findingsOf(survey(well('n1'), well('n2'), well('n3'))), [])
})

test('a backlog that is not measured yet is named, and is no finding', (t) => {
  const started = survey(well('n1'), well('n2', { unknownBacklogs: ['hints'] }))
  t.deepEqual(
    [findingsOf(started), unknownTopics(started)],
    [[], [{ topic: 'hinted handoff', members: ['n2'] }]],
  )
})

test('refusals for overload are urgent unless they only slow a lone caller down', (t) => {
  const isUrgent = (isAlone: boolean, refused: number, code = 'OVERLOADED') => {
    const causes = [{ code, requests: refused }]
    const clients = [{ kind: 'write', requests: 100, causes, lastFailedSeconds: 0, servedSince: 0 } as const]
    const floods = [{ caller: 'token job', refused, underWay: 90, isAlone, lastRefusedSeconds: 0 }]
    return findingsOf(survey(well('n1', { clients, floods }))).some(({ urgency }) => urgency === 'now')
  }
  t.deepEqual(
    [isUrgent(true, 60), isUrgent(false, 60), isUrgent(true, 100), isUrgent(true, 60, 'TIMEOUT')],
    [false, true, true, true],
  )
})

test('the removal of dead new nodes comes before its effects, and only while they own nothing', (t) => {
  const found = (status: MemberJson['status']) => {
    const dead = [
      member('n4', { status: 'joining', liveness: 'down' }),
      member('n5', { status, liveness: 'down' }),
    ]
    const blockers = dead.map(({ name }) => ({ name, reason: 'away' }) as const)
    const n1 = well('n1', { atomic: { unserved: 9, of: 64, floor: 0, blockers } }, { misses: dead })
    const stalls = dead.map(
      ({ name }) => ({ job: 'move', waitsFor: name, reason: 'unreachable', of: null }) as const,
    )
    return findingsOf({ ...survey(n1, ...dead.map((one) => ({ ...one, report: undefined }))), stalls })
  }
  t.regex(found('joining')[0]!.problem, /^n4 and n5 became unreachable while they joined.*strict writes fail/)
  t.regex(found('joining')[0]!.remedy, /loses no data: rotunda remove n4,n5 --force$/)
  t.notRegex(JSON.stringify(found('member')), /--force/)
  t.regex(
    found('member').at(-1)!.remedy,
    /ports\. If their machines are gone for good: docs\/operate\/data-loss/,
  )
})

test('a member that is down comes before the members that cannot serve without it', (t) => {
  const dead = member('n2', { liveness: 'down' })
  const n1 = well('n1', { reasons: ['too few members'] }, { misses: [dead] })
  const found = problems(findingsOf(survey(n1, { ...dead, report: undefined })))
  t.regex(found.slice(-2).join(), /^n2 has been unreachable.*,n1 cannot serve/)
})

test('each unbuilt index is reported once, with its members and why they wait', (t) => {
  const build = { id: '1', field: 'status', grouped: false, done: 0.5, secondsLeft: 20, problem: null }
  const slower = { ...build, done: 0.25, secondsLeft: 300 }
  const waiting = { ...build, id: '2', problem: 'waits for free disk space' }
  const found = findingsOf(
    survey(
      well('n1', { unbuiltIndexes: [build] }),
      well('n2', { unbuiltIndexes: [slower, waiting] }),
      well('n3'),
    ),
  )
  t.deepEqual(
    found.map(({ urgency, problem }) => `${urgency}: ${problem}`),
    [
      'soon: n2 has not built the index on status: 50 % done, n2 waits for free disk space',
      'later: n1 and n2 have not built the index on status: 25 % done, about 5 min left',
    ],
  )
})

test('a job that stands still is reported once, with its causes and the way back', (t) => {
  const stalls = [
    { job: 'move', of: null, waitsFor: 'n1', reason: 'no-room' },
    { job: 'move', of: null, waitsFor: 'n2', reason: 'no-room' },
    { job: 'refill', of: 'n2', waitsFor: 'n1', reason: 'silent' },
  ] as const
  const found = findingsOf({
    ...survey(well('n1'), well('n2'), { ...well('n3'), status: 'leaving' }),
    stalls,
  })
  t.deepEqual(problems(found), [
    'The move of partitions stands still: there is no room for it on the disk of n1, n2',
    'The refill of n2 stands still: requests for rows fail or time out at n1',
  ])
  t.regex(found[0]!.remedy, /add a node.*rotunda leave n3 --cancel$/)
})

test('a member that still refuses writes just above the floor is out of disk space', (t) => {
  t.like(findingsOf(stored({ freeBytes: 105 * MB, isFull: true })), [{ urgency: 'now' }])
})

test('atomic keys without a majority are urgent, and a member that never votes is reported before that', (t) => {
  const at = (name: string, unserved: number, blockers: Record<string, AtomicBlocker['reason']>) => {
    const named = Object.entries(blockers).map(([name, reason]) => ({ name, reason }))
    return well(name, { atomic: { floor: 2, unserved, of: 256, blockers: named } })
  }
  t.deepEqual(findingsOf(survey(at('n1', 0, {}), well('n2', { atomic: null }))), [])
  t.like(findingsOf(survey(at('n1', 0, { n3: 'os' }))), [{ urgency: 'soon', members: ['n3'] }])
  const blockers = { n3: 'away', 'n3/2': 'away', n4: 'refilling', n5: 'removed', n6: 'removed' } as const
  t.deepEqual(findingsOf(survey(at('n1', 0, {}), at('n2', 64, blockers))), [
    {
      urgency: 'now',
      members: ['n3', 'n4', 'n5', 'n6'],
      problem:
        'The atomic keys of 64 of 256 partitions (about 25 % of the keys) cannot be served at n2: n3 is unreachable; n4 is being refilled; n5 and n6 were removed and their partitions are still moving',
      remedy:
        'Bring n3 back, or wait for the refill of n4, which needs the other owners, or wait for the rebalancing ("rotunda status" shows its progress)',
    },
  ])
})

const failing = (requests: number, failed: number, more: Partial<ClientsJson> = {}): ClientsJson => ({
  ...{ kind: 'write', requests, causes: [{ code: 'TIMEOUT', requests: failed }] },
  ...{ lastFailedSeconds: 0, servedSince: 0, ...more },
})
const urgencies = (seen: Survey) => findingsOf(seen).map(({ urgency, members }) => `${urgency} ${members}`)

test('failures at clients are urgent while they last, and a few among many are none', (t) => {
  const of = (clients: ClientsJson) => urgencies(survey(well('n1'), well('n2', { clients: [clients] })))
  t.deepEqual(of(failing(1, 1)), ['now n2'])
  t.deepEqual(of(failing(300, 3)), ['now n2'])
  t.deepEqual(of(failing(301, 3)), [])
  t.deepEqual(of(failing(10, 2)), [])
  t.deepEqual(of(failing(50, 40, { lastFailedSeconds: 30 })), ['now n2'])
  t.deepEqual(of(failing(50, 40, { lastFailedSeconds: 9, servedSince: 10 })), ['now n2'])
  t.deepEqual(of(failing(50, 40, { lastFailedSeconds: 10, servedSince: 10 })), ['later n2'])
})

test('the failures of a member are summed over its processes, by cause', (t) => {
  const full = failing(9, 9, { causes: [{ code: 'STORAGE_FULL', requests: 9 }] })
  const found = findingsOf(
    survey(well('n1', { clients: [failing(8, 4)] }), {
      ...well('n1/2', { clients: [full] }),
      address: 'n1:7400',
    }),
  ).filter(({ urgency }) => urgency === 'now')
  t.deepEqual(problems(found), [
    '13 of 17 writes at n1 failed in the last minute: 9 refused for full disks (STORAGE_FULL), 4 timed out (TIMEOUT)',
  ])
  t.regex(found[0]!.remedy, /^Make room/)
})

test('a shortage of connections or watches names the caller that holds most', (t) => {
  const heaviest = { caller: 'token leaky at 10.0.0.7', holds: 530, subjects: 0 }
  const shortages = [
    { of: 'watches', refused: 9, closed: 0, lastSeconds: 0, heaviest: null },
    { of: 'connections', refused: 0, closed: 70, lastSeconds: 1, heaviest },
  ] as const
  t.like(findingsOf(survey(well('n1', { shortages }), well('n2'), well('n3'))), [
    { urgency: 'now', problem: 'n1 has no room for more watches: 9 refused' },
    {
      urgency: 'soon',
      problem:
        'n1 has no room for more connections: 70 closed for new ones; token leaky at 10.0.0.7 holds 530',
    },
  ])
})

test('a crowd of browsers is not called a leak', (t) => {
  const heaviest = { caller: 'token shop', holds: 540, subjects: 538 }
  const shortages = [{ of: 'connections', refused: 30, closed: 0, lastSeconds: 1, heaviest }] as const
  const [found] = findingsOf(survey(well('n1', { shortages })))
  t.regex(found!.problem, /token shop holds 540, for 538 subjects$/)
  t.regex(found!.remedy, /^More users have come than fit/)
})

test('a caller that floods is named once, with its members', (t) => {
  const flood = (caller: string, refused: number, lastRefusedSeconds: number) => {
    return { caller, refused, underWay: refused / 10, lastRefusedSeconds, isAlone: false }
  }
  const n1 = well('n1', { floods: [flood('address 10.0.0.7', 400, 30), flood('token noisy', 3_000, 0)] })
  const found = findingsOf(survey(n1, well('n2', { floods: [flood('token noisy', 5_000, 20)] }), well('n3')))
  t.like(found, [
    { urgency: 'now', problem: 'token noisy floods n1 and n2: up to 500 requests at a time, 8000 refused' },
    { urgency: 'later', members: ['n1'] },
  ])
})

test('a refused caller that is alone is no flood', (t) => {
  const flood = { caller: 'token job', refused: 90, underWay: 900, isAlone: true }
  const after = (lastRefusedSeconds: number) =>
    urgencies(survey(well('n1', { floods: [{ ...flood, lastRefusedSeconds }] })))
  t.deepEqual([after(0), after(10)], [['later n1'], []])
})

test('a member that answers only probes is urgent, unless the asked node passes nothing on', (t) => {
  const unanswered = [{ id: 'id-n3', requests: 10, unanswered: 9 }]
  t.deepEqual(
    problems(findingsOf(survey(well('n1', { unanswered }), well('n2', { unanswered }), well('n3')))),
    ['n3 answers probes, but not requests: 18 of the last 20 from n1 and n2 got no answer'],
  )
  const silent = { ...member('n2'), report: undefined }
  t.deepEqual(urgencies(survey(well('n1'), silent)), ['now n2'])
  t.deepEqual(urgencies(survey(well('n1', { reasons: ['the node is stopping'] }), silent)), [
    'now n1',
    'soon n2',
  ])
})

test('a member that keeps starting is named, and three rolling restarts are no alarm', (t) => {
  const of = (starts: number, crashes: number, lastSeconds = 5) =>
    urgencies(survey(well('n1', { restarts: [{ id: 'id-n2', starts, crashes, lastSeconds }] }), well('n2')))
  t.deepEqual([of(3, 0), of(5, 2)], [[], []])
  t.deepEqual([of(3, 3), of(6, 0), of(3, 3, 600)], [['now n2'], ['now n2'], ['soon n2']])
})

test('a loss of data is reported once, if any member knows it', (t) => {
  const losses = [
    { id: 'id-n5', name: 'n5', cause: 'removal', members: ['n5'], partitions: 26, of: 256, atMs: 0 } as const,
  ]
  const found = findingsOf(survey(well('n1'), well('n2', { losses }), well('n3', { losses })))
  t.deepEqual(problems(found), [
    'Data is lost: the removal of n5 left 26 of 256 partitions (about 10 % of the keys) without any copy, and these keys read as missing since 1970-01-01 00:00:00 UTC',
  ])
  t.regex(found[0]!.remedy, /rotunda restore .* rotunda acknowledge-loss n5$/)
})

test('a backup is overdue by the newest record, and only in a cluster that has had one', (t) => {
  const HOUR = 3_600_000
  const at = (hours: number, overdueSeconds = 7_200) =>
    findingsOf(
      survey(
        well('n1', { wallMs: hours * HOUR, lastBackup: { endedMs: 0, overdueSeconds, restoredFrom: null } }),
        well('n2', {
          wallMs: hours * HOUR,
          lastBackup: { endedMs: HOUR, overdueSeconds, restoredFrom: null },
        }),
      ),
    )
  t.deepEqual(at(3), [])
  t.deepEqual(problems(at(4)), [
    'A backup is overdue: the last complete one finished 3 h ago, at 1970-01-01 01:00:00 UTC',
  ])
  t.deepEqual(at(4_000, 0), [])
  t.deepEqual(findingsOf(survey(well('n1', { wallMs: 4_000 * HOUR }), well('n2'))), [])
})

test('a rebalance names the disks that hold it up', (t) => {
  const lines = (storage: Partial<ConditionJson['storage']>) => diskLines(stored(storage)).join()
  t.is(lines({}), '')
  t.regex(
    lines({ stalledSeconds: 12, stalledIn: 'write' }),
    /^the disk of n1 has not finished a write for 12 s/,
  )
  t.regex(lines({ freeBytes: 0 }), /^the disk of n1 is full/)
  t.regex(lines({ state: 'fenced' }), /^the disk of n1 takes no writes/)
})

test('expired values that wait are told once, with their growth and the time until the fullest disk is full', (t) => {
  const none = { keys: 0, bytes: 0, waitsFor: [], leftOut: [], growthBytesPerHour: 0 }
  const n4 = { name: 'n4', reason: 'away' } as const
  const waiting = { ...none, keys: 500, bytes: GB, waitsFor: [n4], growthBytesPerHour: GB }
  const small = { ...STORAGE, freeBytes: 9.1 * GB }
  const found = expiry(
    survey(well('n1', { expiry: waiting }), well('n2', { expiry: waiting, storage: small })),
  )
  t.deepEqual(problems(found), [
    'expired values wait for n4 (unreachable): n2 holds about 1.00 GB in 500 keys, growing by 1.00 GB an hour; the disk of n2 is full in about 9 h',
  ])
  t.is(found[0]?.urgency, 'soon')
  const partial = { ...none, leftOut: [n4], growthBytesPerHour: 100 * MB }
  const [without] = expiry(survey(well('n1', { expiry: partial }, { tombstones: 7 })))
  t.regex(without!.problem, /^expired values are removed without n4 .* 7 keys .* full in about 42 days$/)
  t.is(without?.urgency, 'later')
  const overdue = (keys: number) => expiry(survey(well('n1', { expiry: { ...none, keys } }))).length
  t.deepEqual([overdue(999), overdue(1_000)], [0, 1])
})

test('the most urgent comes first, whatever was looked at first', (t) => {
  const late = well('n1', { build: '0.9.0', means: { ...MEANS, openFilesLimit: 256 } })
  const full = well('n2', { storage: { ...STORAGE, freeBytes: 0 } })
  const time = { basis: 'agreed', isInDoubt: false, hostAheadMs: 9_000 } as const
  const ahead = well('n3', { time }, { clock: { aheadMs: 9_000, uncertainMs: 1 } })
  const found = findingsOf(survey(late, full, ahead))
  t.deepEqual(
    found.map(({ urgency, members }) => [urgency, members.join()]),
    [
      ['now', 'n2'],
      ['soon', 'n3,n2'],
      ['later', 'n1'],
      ['later', 'n1,n2,n3'],
    ],
  )
})

test('a newcomer is no alarm while its links come up, but is one once it is lost or no longer new', (t) => {
  const found = (more: Partial<MemberJson>, isReached = false) => {
    const n3 = member('n3', {
      status: 'joining',
      isNew: true,
      liveness: 'down',
      silentSeconds: null,
      ...more,
    })
    const others = [
      well('n1', {}, { misses: [n3] }),
      well('n2', {}, { misses: isReached ? [] : [n3] }),
    ] as const
    return findingsOf(survey(...others, { ...n3, report: undefined })).filter(({ members }) =>
      members.includes('n3'),
    )
  }
  for (const isReached of [false, true]) {
    t.like(found({}, isReached), [
      { urgency: 'later', problem: 'n3 has just joined, and not all links are up yet' },
    ])
    t.deepEqual(
      found({ address: '' }, isReached).map(({ problem }) => problem),
      [
        isReached
          ? 'n3 has just joined, and not all links are up yet'
          : 'n3 is to replace a dead member, and has not joined yet',
      ],
    )
    t.is(found({ isNew: false }, isReached)[0]!.urgency, 'now')
    t.is(found({ silentSeconds: 6 }, isReached)[0]!.urgency, 'now')
  }
})

test('a member that nobody reaches is away, for as long as the one says that heard it last', (t) => {
  const lost = (silentSeconds: number | null) => [member('n3', { liveness: 'down', silentSeconds })]
  const gone = { ...member('n3', { liveness: 'down' }), report: undefined }
  const seen = survey(well('n1', {}, { misses: lost(600) }), well('n2', {}, { misses: lost(300) }), gone)
  t.deepEqual(problems(away(seen)), ['n3 has been unreachable for 5 min'])
  t.deepEqual(cutOff(seen), [])
  t.deepEqual(problems(away(survey(well('n1', {}, { misses: lost(null) }), gone))), [
    'n3 has been unreachable since before n1 started',
  ])
  const frozen = { ...gone, liveness: 'suspected' as const }
  t.regex(
    away(survey(well('n1', {}, { misses: lost(9) }), frozen))[0]!.problem,
    /^n3 has not answered for 9 s/,
  )
})

test('two members with one name are told by their ids', (t) => {
  const old = { ...member('n3', { id: 'id-old', liveness: 'down' }), report: undefined }
  const misses = [{ ...old, silentSeconds: 300 }]
  const found = away(survey(well('n1', {}, { misses }), well('n3', {}, { misses }), old))
  t.deepEqual(problems(found), ['n3 is a member twice, and as one of them it has been unreachable for 5 min'])
  t.regex(found[0]!.remedy, /: rotunda remove id-old$/)
  t.deepEqual(duplicateNames(survey(well('n1'), well('n3'), old)), [])
  const other = { ...well('n3'), id: 'id-other', address: 'other:7400' }
  const both = duplicateNames(survey(well('n1'), well('n3'), other))
  t.deepEqual(problems(both), ['Two members are named n3, one of them at other:7400'])
  t.regex(both[0]!.remedy, /: rotunda leave id-other$/)
})

test('a process of a member is told apart only while the first one is there, which starts it again', (t) => {
  const down = (name: string) => member(name, { liveness: 'down', silentSeconds: 300 })
  const lost = { ...down('n2/2'), report: undefined }
  const missed = { misses: [down('n2/2')] }
  const [found, ...others] = away(survey(well('n1', {}, missed), well('n2', {}, missed), lost))
  t.is(found!.problem, 'n2/2 has been unreachable for 5 min')
  t.regex(found!.remedy, /^n2 restarts it automatically/)
  t.deepEqual(others, [])
  const misses = [down('n2'), down('n2/2')]
  const first = { ...down('n2'), report: undefined }
  t.deepEqual(problems(away(survey(well('n1', {}, { misses }), first, lost))), [
    'n2 has been unreachable for 5 min',
  ])
  const awaited = { ...member('n2/3', { address: '' }), report: undefined }
  t.regex(pendingJoins(survey(well('n1'), awaited))[0]!.remedy, /core-ended/)
})

test('a member that some reach is not away: the pair that is cut off is named, once', (t) => {
  const seen = survey(well('n1', {}, { misses: [member('n3', { silentSeconds: 5 })] }), well('n2'), {
    ...well('n3', {}, { misses: [member('n1', { silentSeconds: null })] }),
    liveness: 'down',
  })
  t.deepEqual(away(seen), [])
  t.deepEqual(problems(cutOff(seen)), ['n1 and n3 do not reach each other, and others reach both'])
  const justNow = [member('n3', { silentSeconds: 4 })]
  t.deepEqual(cutOff(survey(well('n1', {}, { misses: justNow }), well('n2'), well('n3'))), [])
})

test('a member that is refused for its release needs another one, not a restart', (t) => {
  const old = member('n3', { liveness: 'down' })
  const told = {
    misses: [old],
    refused: [{ id: old.id, why: 'no-common-version' as const, reason: 'too old' }],
  }
  const [found] = away(survey(well('n1', {}, told), well('n2', {}, told), { ...old, report: undefined }))
  t.regex(found!.remedy, /Install theirs on its host/)
})

test('a member that is down is told to upgrade only if the others cannot link with its last release', (t) => {
  const speaking = (wire: [number, number]) => ({ speaks: { wire, storage: [1, 1] as [number, number] } })
  const remedyFor = (wire: [number, number]) => {
    const down = member('n3', { liveness: 'down', ...speaking(wire) })
    const up = { ...well('n1', {}, { misses: [down] }), ...speaking([19, 19]) }
    return away(survey(up, { ...down, report: undefined }))[0]!.remedy
  }
  t.regex(remedyFor([2, 15]), /Install theirs on its host/)
  t.regex(remedyFor([2, 19]), /start it again by the same command/)
})

test('a machine that has not come yet is not away', (t) => {
  const seen = survey(well('n1'), { ...member('n4', { address: '', liveness: 'down' }), report: undefined })
  t.deepEqual(away(seen), [])
  t.regex(pendingJoins(seen)[0]!.remedy, /--name n4 /)
})

test('who does not say how it is is not known, and not well', (t) => {
  const silent = { ...member('n4'), report: undefined }
  t.deepEqual(problems(unknown(survey(well('n1'), well('n2'), silent))), [
    'n4 is up, but did not report its condition: its disk, clock and memory are not known',
  ])
  t.deepEqual(unknown(survey(well('n1'), { ...silent, liveness: 'down' })), [])
  const secure = { ...silent, tls: true }
  t.regex(unknown(survey(well('n1'), secure))[0]!.remedy, / --url https:\/\/n4:7400$/)
})

test('who cannot serve for want of others says so; what its storage lacks is told elsewhere', (t) => {
  const reasons = ['only 1 of 3 members can be reached, and a quorum needs 2']
  t.deepEqual(problems(unableToServe(survey(well('n1', { reasons })))), [
    `n1 cannot serve requests: ${reasons}`,
  ])
  const fenced = { ...STORAGE, state: 'fenced' } as const
  t.deepEqual(unableToServe(survey(well('n1', { reasons, storage: fenced }))), [])
})

test('room: full below the floor, near it below twice as much', (t) => {
  t.regex(
    freeSpace(stored({ freeBytes: 100 * MB - 1 }))[0]!.problem,
    /^n1 is out of disk space: 100 MB are free/,
  )
  t.is(freeSpace(stored({ freeBytes: 100 * MB }))[0]!.urgency, 'soon')
  t.is(freeSpace(stored({ freeBytes: 200 * MB - 1 })).length, 1)
  t.deepEqual(freeSpace(stored({ freeBytes: 200 * MB })), [])
  t.deepEqual(freeSpace(stored({ freeBytes: null })), [])
})

test('room: a forecast for a day, and none where nothing is known or nothing shrinks', (t) => {
  const freeBytes = 10 * GB + 100 * MB
  const inHours = (hours: number) => ({ freeBytes, shrinking: { bytes: 10 * GB, seconds: hours * 3_600 } })
  t.regex(
    freeSpace(stored(inHours(23)))[0]!.problem,
    /^n1 will be out of disk space in about 23 h, .* 10\.1 GB are free$/,
  )
  t.deepEqual(freeSpace(stored(inHours(24))), [])
  t.deepEqual(freeSpace(stored({ freeBytes, shrinking: null })), [])
  t.deepEqual(freeSpace(stored({ freeBytes, shrinking: { bytes: 0, seconds: 2_400 } })), [])
})

test('disk: the worst that is seen, alone', (t) => {
  const bad = {
    state: 'fenced',
    stalledSeconds: 4,
    stalledIn: 'write',
    tablesDamaged: 1,
    rowsDamaged: 2,
    fences: 3,
  } as const
  t.deepEqual(problems(disk(stored(bad))), ['n1 writes nothing: its storage is fenced'])
  t.deepEqual(problems(disk(stored({ ...bad, state: 'open' }))), [
    "n1's disk has not finished a write for 4 s",
  ])
  t.regex(disk(stored({ ...bad, state: 'open', stalledSeconds: 0 }))[0]!.problem, /damaged table/)
  t.regex(disk(stored({ rowsDamaged: 2 }))[0]!.problem, /damaged rows 2, reopened storage 0$/)
  t.regex(disk(survey({ ...well('n1'), incomplete: true }))[0]!.problem, /being refilled/)
  // The free-space check reports this instead.
  t.deepEqual(disk(stored({ state: 'fenced', freeBytes: 0 })), [])
})

test('tables: failing compaction, stalls and a late scrub are reported', (t) => {
  const sound: NonNullable<typeof STORAGE.tables> = {
    ...{ level0Tables: 3, backgroundErrors: 2, compactionFails: false, stall: 'none' },
    ...{ scrubbedMs: -9e6, scrubbingSeconds: 60, scrubPeriodSeconds: 3_600 },
  }
  const said = (more: Partial<typeof sound>) =>
    findingsOf(stored({ tables: { ...sound, ...more } }))
      .map(({ urgency, problem }) => `${urgency} ${problem}`)
      .join()
  t.is(said({ stall: 'stopped' }), '')
  t.regex(said({ compactionFails: true }), /^soon .*2 background errors, 3 tables in level 0.* will refuse/)
  t.regex(said({ stall: 'refused' }), /^now .* refuses writes/)
  t.regex(said({ stall: 'slowed', level0Tables: 21 }), /^soon n1 has slowed its writes/)
  t.regex(said({ scrubbingSeconds: 4_000 }), /^later .* the last ended 3 h ago/)
  t.is(scrubAgeSeconds(stored({ tables: sound })), 9_000)
  t.is(scrubAgeSeconds(stored({ tables: { ...sound, scrubbedMs: 0 } })), null)
})

test('memory: a process that has too little is reported before any load', (t) => {
  t.deepEqual(problems(findingsOf(survey(well('n1', { memoryShortage: 'it has 1 MiB' })))), [
    'n1 may be killed under load: it has 1 MiB',
  ])
})

test('clocks: urgent if one is far off, or if its node follows it', (t) => {
  const rated = (aheadMs: number, basis: 'agreed' | 'carried' | 'unknown', isInDoubt = false) => {
    const time = { basis, isInDoubt, hostAheadMs: aheadMs }
    const wrong = well('n2', { time }, { clock: { aheadMs, uncertainMs: 1 } })
    const found = clocks(survey(well('n1'), wrong, well('n3')))
    return found.map(({ urgency, problem }) => `${urgency} ${problem}`).join('\n')
  }
  t.regex(rated(5_000, 'agreed'), /^soon .*: it uses the other clocks/)
  t.regex(rated(-300_000, 'agreed'), /^now .*: it uses the other clocks/)
  t.regex(rated(5_000, 'carried', true), /^soon .*: no majority of the clocks agrees/)
  t.regex(rated(5_000, 'unknown'), /^now .* expire early there$/)
  t.regex(rated(0, 'unknown', true), /^now n2 cannot tell the time/)
  t.is(rated(0, 'unknown') + rated(0, 'carried'), '')
})

test('clocks: told when they are apart for more than a second and what the way may take', (t) => {
  const at = (name: string, aheadMs: number, uncertainMs: number) =>
    well(name, OWN_TIME, { clock: { aheadMs, uncertainMs } })
  t.deepEqual(clocks(survey(at('n1', 0, 50), at('n2', 1_100, 50), at('n3', -5, 50))), [])
  t.deepEqual(problems(clocks(survey(at('n1', 0, 50), at('n2', 1_101, 50), at('n3', -5, 50)))), [
    "n2's clock is 1.11 s ahead of n1's, give or take 0.10 s: values with a TTL expire early there",
  ])
  t.deepEqual(problems(clocks(survey(at('n1', 70_000, 5), at('n2', 64_000, 5), at('n3', 70_000, 5)))), [
    "n2's clock is 6.00 s behind n1's, give or take 0.01 s: values with a TTL expire late there",
  ])
  t.like(clocks(survey(at('n1', -9_000, 5), at('n2', 0, 5))), [{ members: ['n1', 'n2'] }])
  t.deepEqual(clocks(survey(at('n1', 5_000, 5))), [])
  t.deepEqual(clocks(survey({ ...member('n1'), report: undefined })), [])
})

test('builds, addresses and strangers', (t) => {
  t.deepEqual(builds(survey(well('n1'), well('n2'))), [])
  t.deepEqual(problems(builds(survey(well('n1'), well('n2', { build: '1.1.0' }), well('n3')))), [
    'Members run different builds: n1 and n3 with 1.0.0; n2 with 1.1.0',
  ])
  const twin = { ...well('n2'), address: 'n1:7400' }
  t.deepEqual(problems(addresses(survey(well('n1'), twin))), [
    'n1 and n2 tell clients the same address, n1:7400',
  ])
  const refused = [{ id: 'x', why: 'no-common-version' as const, reason: 'n9 is too new' }]
  t.deepEqual(problems(refusedNodes(survey(well('n1', {}, { refused }), well('n2', {}, { refused })))), [
    'n1 refuses a node: n9 is too new',
  ])
  t.regex(
    refusedNodes(survey(well('n1', {}, { refused })))[0]!.remedy,
    /^Start that node with the release of n1/,
  )
  const stranger = [{ ...refused[0]!, why: 'other-cluster' as const }]
  t.regex(refusedNodes(survey(well('n1', {}, { refused: stranger })))[0]!.remedy, /--join of its own cluster/)
})

test('hints: stuck only where everybody is up, near the limit always', (t) => {
  const held = (stillSeconds: number, bytes = 1) => ({ hints: { bytes, limitBytes: 4 * GB, stillSeconds } })
  const n1 = (stillSeconds: number) => well('n1', held(stillSeconds), { pendingHints: 7 })
  t.deepEqual(hints(survey(n1(299))), [])
  t.regex(hints(survey(n1(300)))[0]!.problem, /none of its 7 hints for 5 min/)
  t.deepEqual(hints(survey(well('n1', held(300)))), [])
  const gone = { ...member('n2', { liveness: 'down' }), report: undefined }
  t.deepEqual(hints(survey(n1(300), gone)), [])
  t.deepEqual(hints(survey(well('n1', held(0, 2 * GB)), gone)), [])
  t.is(hints(survey(well('n1', held(0, 2 * GB + 1)), gone)).length, 1)
})

test('comparisons and deletes: after half an hour, where everybody is up', (t) => {
  t.deepEqual(antiEntropy(survey(well('n1', { comparedSeconds: 1_799 }))), [])
  t.is(antiEntropy(survey(well('n1', { comparedSeconds: 1_800 }))).length, 1)
  const stopped = { tombstones: 3, reapingStoppedBy: [{ name: 'n2', reason: 'silent' as const }] }
  t.deepEqual(tombstoneGc(survey(well('n1', { reapingStillSeconds: 1_799 }, stopped))), [])
  t.deepEqual(tombstoneGc(survey(well('n1', { reapingStillSeconds: 1_800 }))), [])
  const stays = survey(well('n1', { reapingStillSeconds: 1_800, comparedSeconds: 1_800 }, stopped))
  t.deepEqual(problems(tombstoneGc(stays)), [
    'tombstone GC on n1 has removed nothing for 30 min: n2 (silent)',
  ])
  t.regex(tombstoneGc(stays)[0]!.remedy, /those members/)
  const withoutBlocker = survey(well('n1', { reapingStillSeconds: 1_800 }, { tombstones: 1 }))
  t.regex(tombstoneGc(withoutBlocker)[0]!.remedy, /frequent reads of its key/)
  const gone = { ...member('n2', { liveness: 'down' }), report: undefined }
  const withGone = { ...stays, members: [...stays.members, gone] }
  t.deepEqual([...tombstoneGc(withGone), ...antiEntropy(withGone)], [])
})

test('machines: open files, memory and swap, where the platform tells', (t) => {
  const given = (means: Partial<typeof MEANS>) => survey(well('n1', { means: { ...MEANS, ...means } }))
  t.regex(openFiles(given({ openFilesLimit: 1_024 }))[0]!.problem, /1024 files, .* 576 client connections/)
  t.deepEqual(openFiles(given({})), [])
  t.deepEqual(memory(given({ memoryBytes: 900 * MB })), [])
  t.is(memory(given({ memoryBytes: 900 * MB + 1 })).length, 1)
  t.deepEqual(memory(given({ swappedBytes: 64 * 1024 * 1024 })), [])
  t.regex(memory(given({ swappedBytes: 300 * MB }))[0]!.problem, /300 MB of its memory in swap/)
  const missingReports = survey(well('n1', { means: { ...MEANS, openFilesLimit: null, swappedBytes: null } }))
  t.deepEqual([...openFiles(missingReports), ...memory(missingReports)], [])
  t.deepEqual(
    [...openFiles(survey(well('n1', { means: null }))), ...memory(survey(well('n1', { means: null })))],
    [],
  )
})

test('processor cores: a busy member uses more, or needs others beside it', (t) => {
  const busy = (busyPercent: number | null) => well('n1', { busyPercent })
  t.deepEqual(
    [null, 84].flatMap((percent) => processor(survey(busy(percent), well('n2')))),
    [],
  )
  t.deepEqual(problems(processor(survey(busy(85), well('n2')))), [
    'n1 was busy for 85 % of the last ten minutes, and uses 1 of 2 processor cores',
  ])
  const both = processor(survey(well('n1'), well('n1/2', { busyPercent: 90 })))
  t.deepEqual(
    both.map(({ members, problem }) => [members, problem]),
    [[['n1'], 'n1 was busy for 90 % of the last ten minutes, with all processor cores that it may use']],
  )
  t.regex(both[0]!.remedy, /Add a node/)
})

test('links in the clear: whoever keeps them so is named, once', (t) => {
  const found = links(
    survey(well('n1', { inTheClear: ['id-n3'] }), well('n2', { inTheClear: ['id-n3'] }), well('n3')),
  )
  t.deepEqual(
    found.map(({ members }) => members),
    [['n3']],
  )
  t.deepEqual(links(survey(well('n1', { inTheClear: [] }), well('n2'))), [])
})

test('certificates: from two weeks before their end', (t) => {
  const day = 24 * 3_600_000
  const ending = (leftMs: number) =>
    survey(well('n1', { wallMs: 5 * day, certificateEndsMs: 5 * day + leftMs }))
  t.deepEqual(certificates(ending(14 * day)), [])
  t.deepEqual(problems(certificates(ending(14 * day - 1))), ["n1's certificate expires in 13 days"])
  t.deepEqual(problems(certificates(ending(day))), ["n1's certificate expires in 24 h"])
  t.is(certificates(ending(1))[0]!.urgency, 'soon')
  t.is(certificates(ending(0))[0]!.urgency, 'now')
  const ofClients = (leftMs: number) =>
    clientAuthorities(survey(well('n1', { wallMs: 5 * day, clientAuthoritiesEndMs: 5 * day + leftMs })))
  t.deepEqual(ofClients(14 * day), [])
  t.deepEqual(problems(ofClients(3 * day)), ["the CA of n1's clients expires in 3 days"])
  t.is(ofClients(0)[0]!.urgency, 'now')
  t.deepEqual(clientAuthorities(survey(well('n1'))), [])
})

test('certificates: a short-lived one is reported only within its own warning time', (t) => {
  const ending = (certificateEndsMs: number) =>
    certificates(survey(well('n1', { wallMs: 0, certificateEndsMs, certificateWarningMs: 6_000 })))
  t.deepEqual([ending(8_000).length, ending(5_000).length], [0, 1])
})

test('unsynced writes: one finding for all members, with the command that ends it', (t) => {
  const unsyncedLoss = { id: 'a', name: 'n1', members: ['n1', 'n2'], partitions: 8, of: 8, atMs: 0 }
  const found = unsyncedWrites(survey(well('n1', { unsyncedLoss }), well('n2', { unsyncedLoss })))
  t.is(found.length, 1)
  t.regex(`${found[0]!.problem} ${found[0]!.remedy}`, /writes may be missing.*acknowledge-loss n1$/)
})

test('a lost majority: one urgent finding, with the command that ends it', (t) => {
  const majorityLoss = { id: 'a', name: 'n1', members: ['n1', 'n2'], partitions: 8, of: 8, atMs: 0 }
  const found = findingsOf(survey(well('n1', { majorityLoss }), well('n2', { majorityLoss })))
  t.deepEqual(
    found.map(({ urgency }) => urgency),
    ['now'],
  )
  t.regex(`${found[0]!.problem} ${found[0]!.remedy}`, /writes may be lost.*acknowledge-loss n1$/)
})

test('ten members with failing listings give two findings: the cause, and the failures', (t) => {
  const withoutMajority = { partitions: 12, of: 256, members: ['n11', 'n11/2', 'n12'] }
  const members = Array.from({ length: 10 }, (_, at) => {
    const causes = [{ code: 'QUORUM_UNMET', requests: 4 + at }]
    const reads: ClientsJson = { kind: 'read', requests: 40, causes, lastFailedSeconds: 0, servedSince: 0 }
    return well(`n${at + 1}`, { withoutMajority, clients: [reads] })
  })
  const found = findingsOf(survey(members[0]!, ...members.slice(1)))
  t.is(found.length, 2)
  t.regex(found[0]!.problem, /^Listings, .* fail: without n11 and n12, 12 of 256 partitions/)
  t.regex(found[1]!.problem, /^4 of 40 reads at n1 failed .*; likewise n10, n2, .* and n9$/)
  t.is(found[1]!.members.length, 10)
})

test('who is let in: each sentence once, with all whom it concerns', (t) => {
  const none = { tls: undefined, requireAuth: false, requireClientCertificate: false }
  const open = exposure({ ...none, listen: { host: '10.0.0.1', port: 1 } })
  const demanding = exposure({ ...none, listen: { host: '0.0.0.0', port: 1 }, requireAuth: true })
  t.deepEqual([open.length, demanding.length], [2, 1])
  const tls = { certificate: 'c', key: 'k' }
  const known = { ...none, listen: { host: '10.0.0.1', port: 1 }, tls, requireClientCertificate: true }
  t.deepEqual(exposure(known), [])
  t.deepEqual(exposure({ ...none, listen: { host: '127.0.0.1', port: 1 } }), [])
  const found = exposed(
    survey(well('n1', { exposure: open }), well('n2', { exposure: demanding }), well('n3')),
  )
  t.deepEqual(
    found.map(({ members }) => members),
    [['n1'], ['n1', 'n2']],
  )
})

test('an open member is urgent only beside one that is known to be closed', (t) => {
  const open = well('n1', { exposure: [EXPOSURES.open] })
  const beside = (condition: Partial<ConditionJson>, address: string, tls = false) =>
    exposed(survey(open, { ...well('n2', condition), address, tls }))[0]!.urgency
  t.is(beside({ exposure: [], requiresAuth: true }, '127.0.0.1:1'), 'now')
  t.is(beside({ exposure: [], requiresAuth: false }, '10.0.0.2:1', true), 'later')
  t.is(beside({ exposure: [EXPOSURES.open], requiresAuth: false }, '10.0.0.2:1'), 'later')
})

test('a node that two clusters know says which, and what to do', (t) => {
  const knownElsewhere =
    'n7 knows this node, and there are two clusters. Stop the wrong one, and start it anew'
  t.like(clusters(survey(well('n1', { knownElsewhere })))[0], {
    problem: 'another cluster has n1 as a member: n7 knows this node, and there are two clusters',
    remedy: 'Stop the wrong one, and start it anew',
  })
})

test('what the processes of a member share is told once, of the member', (t) => {
  const late = { means: { ...MEANS, openFilesLimit: 256, memoryBytes: 500 * MB } }
  const two = survey(well('n1', late), well('n1/2', late), well('n2'))
  t.deepEqual(
    openFiles(two).map(({ members }) => members),
    [['n1']],
  )
  t.deepEqual(problems(memory(two)), ['n1 takes 1.00 GB of memory, and may have 1.00 GB'])
  const full = { storage: { ...STORAGE, freeBytes: 150 * MB } }
  const fuller = { storage: { ...STORAGE, freeBytes: 50 * MB } }
  t.regex(
    problems(freeSpace(survey(well('n1', full), well('n1/2', fuller)))).join('\n'),
    /^n1\/2 is out of disk space[^\n]*$/,
  )
  const ahead = (aheadMs: number, uncertainMs: number) => ({ clock: { aheadMs, uncertainMs } })
  const hurried = survey(
    well('n1', OWN_TIME, ahead(5_000, 90)),
    well('n1/2', OWN_TIME, ahead(5_000, 1)),
    well('n2'),
    well('n3'),
  )
  t.deepEqual(problems(clocks(hurried)), [
    "n1's clock is 5.00 s ahead of n3's, give or take 0.01 s: values with a TTL expire early there",
  ])
})

/** The members in `here` reach each other, and none of `gone`. */
function without(
  here: readonly string[],
  gone: readonly string[],
  condition: Partial<ConditionJson> = {},
  more: Partial<Report> = {},
): Survey {
  const misses = gone.map((name) => ({ ...member(name, { liveness: 'down' }), report: undefined }))
  const [asked, ...others] = here.map((name) => well(name, condition, { misses, ...more }))
  return survey(asked!, ...others, ...misses)
}

test('with several members or half of them away, the network comes first and no finding suggests removal', (t) => {
  const troubled = { reasons: ['too few'], hints: { bytes: 3 * GB, limitBytes: 4 * GB, stillSeconds: 0 } }
  for (const [here, gone] of [
    ['a', 'bc'],
    ['ab', 'cde'],
    ['abc', 'de'],
    ['a', 'b'],
  ] as const) {
    const found = findingsOf(without([...here], [...gone], troubled))
    t.regex(found[0]!.problem, /^There may be a network partition/)
    t.deepEqual(found[0]!.members, [...gone])
    t.notRegex(JSON.stringify(found), /remove|replace/)
  }
  const [one, ...others] = findingsOf(without(['n1', 'n2'], ['n3']))
  t.regex(one!.remedy, /gone for good\? Only then: .*rotunda remove n3$/)
  t.deepEqual(others, [])
})

test('advice to restart a member says to wait while another one is away', (t) => {
  const few = { means: { ...MEANS, openFilesLimit: 256 } }
  t.regex(
    findingsOf(without(['n1', 'n2'], ['n3'], few)).at(-1)!.remedy,
    /stop no member while n3 is unreachable/,
  )
  t.notRegex(findingsOf(without(['n1', 'n2'], [], few)).at(-1)!.remedy, /stop no member/)
})

test('a member with another secret is told once, and not as away', (t) => {
  const refused = [
    { id: 'id-n3', why: 'other-secret' as const, reason: 'n1 refuses n3: their secrets differ' },
  ]
  t.deepEqual(problems(findingsOf(without(['n1', 'n2'], ['n3'], {}, { refused }))), [refused[0]!.reason])
})

test("a stranger at a member's address is told, and the member as away", (t) => {
  const refused = [{ id: 'id-n3', why: 'stranger' as const, reason: 'A node of another cluster answers' }]
  const found = problems(findingsOf(without(['n1', 'n2'], ['n3'], {}, { refused })))
  t.is(found[0], refused[0]!.reason)
  t.regex(found[1]!, /^n3 /)
})

/** Members n1, n2, … with these keys. */
function withKeys(...all: NonNullable<ConditionJson['keys']>[]): Survey {
  const survey = without(
    all.map((_, at) => `n${at + 1}`),
    [],
  )
  const members = survey.members.map((one, at) => ({
    ...one,
    report: { ...one.report!, condition: { ...HEALTHY, keys: all[at]! } },
  }))
  return { ...survey, members }
}

test('a member whose secrets or CAs differ is named', (t) => {
  const usual = { secrets: ['b'], cas: ['y'] }
  t.deepEqual(keys(withKeys(usual, usual)), [])
  t.deepEqual(keysLines(withKeys(usual, usual)), ['Keys: secret b, CA y on all members'])
  t.deepEqual(keysLines(withKeys({ secrets: ['b'], cas: [] })), [])
  t.deepEqual(keys(withKeys({ secrets: ['a', 'b'], cas: [] }, { secrets: ['b', 'a'], cas: [] })), [])
  const missed = withKeys({ secrets: ['b', 'a'], cas: ['x'] }, usual, usual)
  t.deepEqual(problems(keys(missed)), [
    'n1 has the secrets a + b, unlike n2 and n3 with the secret b',
    'n1 has the CA x, unlike n2 and n3 with the CA y',
  ])
  t.deepEqual(keysLines(missed), ['Keys: secret b, CA y on n2 and n3; secrets a + b, CA x on n1'])
})

test('an unfinished rotation names each member that lacks a part of the new keys', (t) => {
  const rotating = (...cas: string[]) => ({ secrets: ['a', 'b'], cas, rotatesTo: 'y' })
  const halfway = withKeys(rotating('y'), rotating('y', 'x'), rotating('x'), { secrets: ['a'], cas: ['x'] })
  t.like(keys(halfway), [{ members: ['n2', 'n3', 'n4'] }])
  const [last] = keys(withKeys(rotating('y'), { secrets: ['b'], cas: ['y'] }))
  t.regex(last!.remedy, /finish it/)
})
