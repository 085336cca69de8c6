import test from 'ava'
import type { ClusterJson, MemberJson } from '../../../src/common/status/cluster-json.js'
import type { BucketQuorums, OwnerLists } from '../../../src/diagnostics/quorums/bucket-quorums.js'
import { judgeStop } from '../../../src/diagnostics/quorums/ok-to-stop.js'
import { cannotStart, misnamedCertificate } from '../../../src/node/4-upkeep/health/placement-warnings.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { HEALTHY } from '../../support/model/healthy-condition.js'
import { rotunda } from '../../support/processes/run.js'
import { errorBody, isOneLine, json, node, type Reply } from './answering-server.js'

interface Told {
  /** What the asked node, a, has heard of each member. Ids are names. */
  readonly gossip?: Record<string, Partial<MemberJson>>
  /** What each says when it is asked; null: nothing. */
  readonly own?: Record<string, { incomplete?: boolean; condition?: object } | null>
  readonly lists?: OwnerLists
  readonly zones?: readonly string[]
  readonly majorityOnly?: boolean
  readonly n?: number
  readonly buckets?: readonly BucketQuorums[]
}

const FIVE: OwnerLists = [[['a', 'b', 'c']], [['b', 'c', 'd']], [['c', 'd', 'e']]]
const STORAGE = HEALTHY.storage

function judge(
  names: readonly string[],
  { gossip = {}, own = {}, lists = FIVE, zones = [], n = 3, buckets, majorityOnly = false }: Told = {},
) {
  const viewOf = (self: string) => {
    const members = [...new Set([...'abcde', ...Object.keys(gossip)])].map((name) => ({
      ...{ id: name, name, zone: name < 'c' ? 'east' : name, status: 'member', liveness: 'up' },
      speaks: { wire: [2, 13] },
      incomplete: name === self && own[self]?.incomplete === true,
      ...gossip[name],
    }))
    const cluster = {
      self,
      n,
      members,
      condition: { ...HEALTHY, ...own[self]?.condition },
    }
    return { cluster: cluster as unknown as ClusterJson, askedMs: 0, answeredMs: 0 }
  }
  return judgeStop(
    { members: names, zones, majorityOnly },
    viewOf('a'),
    lists,
    async (id) => (own[id!] === null ? undefined : viewOf(id!)),
    buckets,
  )
}

test('members may stop if every partition keeps a majority', async (t) => {
  t.like(await judge(['c']), { okToStop: true, members: ['c'] })
  t.like(await judge(['e', 'a', 'a']), { okToStop: true, members: ['a', 'e'] })
  t.like(await judge([], { zones: ['east'] }), { okToStop: false, members: ['a', 'b'], waitingHelps: false })
  t.like(await judge(['b'], { gossip: { b: { liveness: 'down' } } }), { okToStop: true })
  t.like(await judge(['e'], { gossip: { a: { liveness: 'down' } } }), { okToStop: true })
  await t.throwsAsync(judge(['x']), { code: 'NOT_FOUND', message: 'No member is named x.' })
  await t.throwsAsync(judge([], { zones: ['x'] }), { code: 'NOT_FOUND' })
})

test('a member that could not start again may not stop, and others may', async (t) => {
  const own = { b: { condition: { placement: cannotStart('b', 'no key') } } }
  const no = { okToStop: false, reasons: ['b could not start again: no key'], waitingHelps: false }
  t.like(await judge(['b'], { own }), no)
  t.like(await judge(['b'], { own, majorityOnly: true }), no)
  t.like(await judge(['c'], { own }), { okToStop: true })
  const alsoNeeded = await judge(['b'], { own, gossip: { c: { liveness: 'down' } } })
  t.deepEqual([alsoNeeded.reasons.at(-1), alsoNeeded.waitingHelps], [no.reasons[0], true])
  const placement = misnamedCertificate('b', 'host')
  t.like(await judge(['b'], { own: { b: { condition: { placement } } } }), { okToStop: true })
})

const UNCHECKED: Record<string, Told> = {
  'is suspected': { gossip: { b: { liveness: 'suspected' } } },
  'is silent but not suspected yet': { own: { b: null } },
  'is slow to read its files': { own: { b: { condition: { isCheckingFiles: true } } } },
}
for (const [what, told] of Object.entries(UNCHECKED))
  test(`a member that ${what} may stop only with --majority-only`, async (t) => {
    const { okToStop, reasons, waitingHelps } = await judge(['b'], told)
    t.deepEqual(
      [okToStop, reasons[0], waitingHelps],
      [false, 'b has not said yet whether it could start again', true],
    )
    t.like(await judge(['b'], { ...told, majorityOnly: true }), { okToStop: true })
  })

const UNCOUNTED: Record<string, [Told, string]> = {
  'is down': [{ gossip: { b: { liveness: 'down' } } }, 'b is down'],
  'is silent but not suspected yet': [{ own: { b: null } }, 'b does not answer'],
  drains: [{ own: { b: { condition: { reasons: ['it stops'] } } } }, 'b is not ready: it stops'],
  'is empty, though gossip calls it complete': [
    { own: { b: { condition: { unsettled: ['it is empty'] } } } },
    'b is not settled: it is empty',
  ],
  'is removed': [
    { gossip: { b: { status: 'removed' } } },
    'b is removed, and its partitions are still being copied',
  ],
}

for (const [what, [told, reason]] of Object.entries(UNCOUNTED))
  test(`an owner does not count if it ${what}`, async (t) => {
    t.deepEqual(await judge(['a'], told), {
      okToStop: false,
      members: ['a'],
      reasons: ['without a, 1 of 3 partitions have no majority of owners that are up and complete', reason],
      waitingHelps: true,
    })
  })

const FULL = { condition: { storage: { ...STORAGE, isFull: true } } }
const IMPAIRED: Record<string, NonNullable<Told['own']>> = {
  'the disk of b is full': { b: FULL },
  'the link from e to b keeps breaking': {
    e: { condition: { poorLinks: [{ id: 'b', trouble: 'breaks' }] } },
  },
  'b runs with durability os, and never votes on atomic keys': {
    b: { condition: { atomic: { unserved: 0, of: 3, blockers: [{ name: 'b', reason: 'os' }] } } },
  },
}

for (const [reason, own] of Object.entries(IMPAIRED))
  test(`only b may stop if ${reason}`, async (t) => {
    t.deepEqual((await judge(['a'], { own })).reasons, [
      'without a, 1 of 3 partitions have no majority of owners that can serve every call',
      reason,
    ])
    t.true((await judge(['b'], { own })).okToStop)
  })

test('a member may not stop while one that it reaches is up, but cannot be asked', async (t) => {
  t.deepEqual((await judge(['a'], { own: { e: null } })).reasons, [
    'e cannot be asked, and may serve clients with the help of a',
  ])
})

test('a member may stop if all disks are full', async (t) => {
  t.true((await judge(['a'], { own: { a: FULL, b: FULL, c: FULL, d: FULL, e: FULL } })).okToStop)
})

test('a member may not stop if a slow disk must take over, even if its own is as slow', async (t) => {
  const slow = { condition: { storage: { ...STORAGE, slowMs: 900 } } }
  for (const own of [{ b: slow }, { a: slow, b: slow }])
    t.deepEqual((await judge(['a'], { own })).reasons, [
      'without a, 1 of 3 partitions have no majority of owners that can serve every call',
      'the disk of b takes 900 ms for a write',
      'calls may time out on a slow disk: to accept that, add --majority-only',
    ])
  t.true((await judge(['b'], { own: { b: slow } })).okToStop)
})

/** Each partition is on the first two members of each zone. */
function inSites(sites: readonly string[], properties: BucketQuorums['properties'], copies = 2): Told {
  const gossip = Object.fromEntries(sites.flatMap((zone) => [...zone].map((name) => [name, { zone }])))
  const owners = sites.flatMap((zone) => [...zone.slice(0, copies)])
  return { gossip, lists: [[owners]], n: owners.length, buckets: [{ bucket: 'shop', properties }] }
}

test('members may stop only if every bucket can meet its own quorums', async (t) => {
  const cases: [Told, string, boolean][] = [
    [inSites(['abc', 'de'], { r: 'local', w: 'local', sloppy: false }), 'a', true],
    [inSites(['abc', 'de'], { r: 'local', w: 'local' }), 'd', true],
    [inSites(['ab', 'cd', 'ef'], { r: 'local' }), 'ab', true],
    [inSites(['abg', 'cd', 'ef'], { r: 'local' }), 'ab', false],
    [inSites(['ab', 'cd', 'e'], { r: 'local' }, 1), 'a', false],
    [inSites(['ab', 'cd', 'e'], { r: 'local' }, 1), 'e', true],
    [inSites(['abcde'], { w: 'all' }, 3), 'a', true],
    [inSites(['abcde'], { w: 'all' }, 3), 'ade', false],
    [inSites(['abcde'], { w: 3, sloppy: false }, 3), 'a', false],
    [inSites(['abcde'], { r: 'one', w: 2, sloppy: false }, 3), 'a', true],
    [inSites(['abcd', 'e'], { w: 'zones' }), 'a', true],
    [inSites(['abcd', 'e'], { w: 'zones' }), 'e', false],
  ]
  for (const [told, names, okToStop] of cases)
    t.like(await judge([...names], told), { okToStop, waitingHelps: okToStop }, JSON.stringify([told, names]))
  t.is(
    (await judge(['a'], inSites(['abcde'], { w: 'all', sloppy: false }, 3))).reasons[0],
    'without a, 1 of 1 partitions cannot meet w=all with sloppy=false of the bucket "shop"',
  )
})

test('a bucket that lacks only a member that is down is waited for', async (t) => {
  const told = inSites(['abg', 'cd', 'ef'], { w: 'local', sloppy: false })
  const verdict = await judge(['a'], { ...told, own: { b: null } })
  t.like(verdict, { okToStop: false, waitingHelps: true })
  t.is(verdict.reasons[1], 'b does not answer')
})

test('a member may not stop if queries that work would fail without it', async (t) => {
  const lacks = (id: string) => ({
    condition: { unbuiltIndexes: [{ id, field: 'status', done: 0, secondsLeft: 9, problem: null }] },
  })
  const own = { b: lacks('1') }
  t.deepEqual(await judge(['c'], { own }), {
    okToStop: false,
    members: ['c'],
    reasons: ['without c, queries fail while b has not built the index on status: 0 % done, about 9 s left'],
    waitingHelps: true,
  })
  for (const name of 'be') t.true((await judge([name], { own })).okToStop, name)
  t.true((await judge(['c'], { own, majorityOnly: true })).okToStop)
  t.true((await judge(['c'], { own: { ...own, c: lacks('1') } })).okToStop, 'they do not work yet')
  t.false((await judge(['c'], { own: { ...own, c: lacks('2') } })).okToStop)
})

test('the processes of a member stop together', async (t) => {
  const told = { gossip: { 'b/2': {}, c: { liveness: 'down' } }, lists: [[['a', 'b/2', 'c']]] } as const
  t.like(await judge(['b'], told), { okToStop: false, members: ['b'] })
  t.like(await judge(['c'], told), { okToStop: true })
})

test('with N of 1 or 2 no owner can be spared, and waiting does not help', async (t) => {
  for (const owners of [['a'], ['a', 'b']]) {
    const { okToStop, waitingHelps, reasons } = await judge(['a'], { n: owners.length, lists: [[owners]] })
    t.false(okToStop || waitingHelps)
    t.is(reasons[1], `with N = ${owners.length} a majority needs every owner`)
  }
})

test('the pending owners of a moving partition must keep a majority that takes writes', async (t) => {
  const lists = [[[...'abc'], [...'abd']]]
  t.true(
    (await judge(['a'], { lists, own: { d: { condition: { unsettled: ['it is joining'] } } } })).okToStop,
  )
  t.false((await judge(['a'], { lists, gossip: { d: { liveness: 'down' } } })).okToStop)
})

test('--wait asks again after a node or its proxy was unavailable', async (t) => {
  t.timeout(120_000)
  const stopping = { status: 503, headers: json, body: errorBody('NOT_READY') }
  const verdict = JSON.stringify({ okToStop: true, members: ['a'], reasons: [], waitingHelps: true })
  const replies: Reply[] = [
    stopping,
    stopping,
    { status: 502 },
    {
      status: 200,
      headers: json,
      body: JSON.stringify({ self: 'a', members: [], versions: { wire: SPEAKS.wire.max } }),
    },
    stopping,
    { status: 200, headers: json, body: verdict },
  ]
  const { url } = await node(() => replies.shift()!)
  isOneLine(t, await rotunda(['ok-to-stop', 'a', '--url', url]), 1, /NOT_READY/)
  const { code, stderr } = await rotunda(['ok-to-stop', 'a', '--wait', '--url', url])
  t.is(code, 0, stderr)
  t.is(replies.length, 0)
})
