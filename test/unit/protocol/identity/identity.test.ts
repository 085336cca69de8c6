/** The rules that tell a member from its clone, case by case. */
import test from 'ava'
import type { Hello, PeerView } from '../../../../src/common/network/hello.js'
import { answerHello } from '../../../../src/node/3-cluster/identity/handshake.js'
import {
  HANDSHAKE_CASES,
  type HandshakeAction,
  type HandshakeCaseName,
  type RollbackFacts,
} from '../../../../src/protocol/identity/handshake-cases.js'
import { type IdentityEffect, IdentityGuard } from '../../../../src/protocol/identity/identity.js'
import { SeenClusters } from '../../../../src/protocol/joining/seen-clusters.js'
import { Membership } from '../../../../src/protocol/membership/membership.js'
import type { ClusterState, MemberFacts, Start } from '../../../../src/protocol/membership/state.js'

const HEAR_MS = 2_000
const CLUSTER = 'c'.repeat(32)
const idOf = (member: number) => String(member).repeat(32)
const sessionOf = (member: number, boot: number) => `${member}${boot}`.padEnd(16, '0')

function factsOf(member: number, boot = 1): MemberFacts {
  const name = `n${member}`
  const where = { address: `${name}:1`, peerAddress: `${name}:2` }
  const session = sessionOf(member, boot)
  return {
    id: idOf(member),
    name,
    ...where,
    boot,
    revision: 0,
    incarnation: session,
    session,
    incomplete: false,
  }
}

function helloOf(member: number, more: Partial<Hello> = {}, view: Partial<PeerView> = {}): Hello {
  const { id: nodeId, name, peerAddress, boot, session, incarnation } = factsOf(member, more.boot)
  return {
    ...{ nodeId, clusterId: CLUSTER, name, peerAddress, boot, session, incarnation, isEstablished: true },
    ...{ wireMin: 1, wireMax: 11, storageMin: 1, storageMax: 1, build: '' },
    view: { boot: 1, session: sessionOf(1, 1), claim: 'none', isApart: false, ...view },
    ...more,
  }
}

const NO_ROLLBACK: RollbackFacts = {
  knowsLaterMark: false,
  knowsLostCommits: false,
  isBehindItsMark: false,
  isAtSavedAddress: false,
  isSelfOldCopy: false,
}

/** n1 of three members, just restarted. `gone`: further members, which it has removed. `cores`: further processes of n3. */
function restarted(
  own: Partial<MemberFacts> = {},
  earlier: readonly Start[] = [],
  gone: readonly number[] = [],
  cores: readonly number[] = [],
  members = [1, 2, 3],
) {
  const join = (member: number) =>
    ({
      stamp: member,
      author: idOf(1),
      kind: 'join',
      member: idOf(member),
      weight: 1,
      zone: '',
      atMs: 0,
    }) as const
  const state: ClusterState = {
    birth: { clusterId: CLUSTER, n: 3, partitions: 8, bornMs: 0 },
    changes: [
      ...[...members, ...gone].map(join),
      ...gone.map((member) => ({ ...join(member), stamp: 10 + member, kind: 'remove' }) as const),
      ...(cores.length > 0
        ? [{ ...join(3), stamp: 20, kind: 'cores', cores: cores.map(idOf) } as const]
        : []),
    ],
    facts: [...members, ...gone, ...cores].map((member) => factsOf(member)),
    buckets: [],
  }
  const linked = new Map<string, Hello>()
  const world = { nowMs: 0, answered: 0, isWaking: false, out: [] as IdentityEffect[] }
  const links = {
    get ids() {
      return [...linked.keys()]
    },
    helloOf: (id: string) => linked.get(id),
    isUp: (id: string) => linked.has(id),
    heardMs: () => world.nowMs,
    owesRoundTrip: () => world.isWaking,
    challengeAnswered: () => world.answered,
  }
  const membership = new Membership(state, { ...factsOf(1, 2), ...own })
  const guard = new IdentityGuard(membership, links, earlier, HEAR_MS, 0)
  const identity = {
    establish: () => guard.establish(world.nowMs),
    factsAbout: (hello: Hello, isDialled: boolean) => guard.factsAbout(hello, isDialled, world.nowMs),
    perform: (action: HandshakeAction, hello: Hello) => guard.perform(action, hello, world.nowMs, world.out),
  }
  const answer = (hello: Hello, isDialled: boolean, marks: Partial<RollbackFacts> = {}) =>
    answerHello(
      { identity, rollback: { factsAbout: () => ({ ...NO_ROLLBACK, ...marks }), perform() {} } },
      hello,
      isDialled,
    )
  return {
    guard,
    membership,
    answer,
    world,
    linked,
    link: (hello: Hello) => linked.set(hello.nodeId, hello),
    admits: (hello: Hello, isDialled: boolean) => answer(hello, isDialled).links,
    /** The kinds of all effects since the last call. */
    after(ms: number) {
      world.nowMs += ms
      guard.tick(world.nowMs, world.out)
      return world.out.splice(0).map(({ kind }) => kind)
    },
  }
}

const LATER = { boot: 9, session: 'f'.repeat(16) }

const UNRECORDED = { boot: 1, session: 'e'.repeat(16) }
const MOVED = { peerAddress: 'new:2' }

interface Example {
  readonly hello: Hello
  readonly isDialled?: true
  readonly before?: (n1: ReturnType<typeof restarted>) => void
  /** n1 has always been the only member. */
  readonly sole?: Partial<MemberFacts>
  readonly marks?: Partial<RollbackFacts>
  readonly links?: true
  readonly actions?: readonly HandshakeAction[]
  readonly effects?: readonly IdentityEffect['kind'][]
  /** The objection that keeps n1 from serving afterwards. */
  readonly doubt?: string
}

const DISPLACED = 'note-displaced-session'

/** Where it can, an example also fits the cases below its own, so that a change of their order fails here. */
const EXAMPLES: Record<HandshakeCaseName, Example> = {
  'a joining node while this node is an old copy': {
    hello: helloOf(4, { clusterId: '' }),
    marks: { isSelfOldCopy: true },
  },
  'a joining node': { hello: helloOf(5, { clusterId: '' }, { claim: 'removed' }), links: true },
  'a member that has removed this node for good': {
    before: (n1) => {
      n1.admits(helloOf(2, {}, { claim: 'removed' }), true)
      n1.after(HEAR_MS)
    },
    hello: helloOf(2, {}, { claim: 'removed' }),
    isDialled: true,
    marks: { isSelfOldCopy: true },
    links: true,
    doubt: 'removed',
  },
  'a removed node that goes on serving': { hello: helloOf(5, {}, { claim: 'removed' }), effects: ['split'] },
  'a removed node that calls': {
    before: (n1) => n1.link(helloOf(5, { boot: 2 })),
    hello: helloOf(5, {}, LATER),
    links: true,
  },
  'a removed node that was probed': { hello: helloOf(5), isDialled: true },
  'a second process of a member': {
    before: (n1) => n1.link(helloOf(2)),
    hello: helloOf(2, { boot: 2 }, { claim: 'removed' }),
    effects: ['challenge'],
  },
  'a dialled member that has removed this node': {
    hello: helloOf(2, { boot: 0 }, { claim: 'removed' }),
    isDialled: true,
    doubt: 'removed',
  },
  'a caller that has removed this node': { hello: helloOf(2, {}, { claim: 'removed' }) },
  'an earlier start with a majority of its own': {
    hello: helloOf(2, { boot: 0 }, { ...LATER, isApart: true }),
    effects: ['split'],
  },
  'an earlier start': { hello: helloOf(2, { boot: 0 }, LATER), isDialled: true },
  'an objector that is believed': { hello: helloOf(2, {}, LATER), isDialled: true, doubt: 'later' },
  'a calling objector of another cluster': {
    before: (n1) => {
      n1.link(helloOf(3))
      n1.after(HEAR_MS)
    },
    hello: helloOf(2, {}, LATER),
    effects: ['split'],
  },
  'a calling objector that cannot be dialled': {
    before: (n1) => n1.guard.unreachable(idOf(2)),
    hello: helloOf(2, MOVED, LATER),
    effects: ['unverified'],
  },
  'a calling objector': { hello: helloOf(2, {}, LATER) },
  'an unverified caller that cannot be dialled': {
    before: (n1) => n1.guard.unreachable(idOf(2)),
    hello: helloOf(2, MOVED, UNRECORDED),
    effects: ['unverified'],
  },
  'an unverified caller': { hello: helloOf(4, {}, UNRECORDED) },
  'an unknown node that may belong to copies': { hello: helloOf(4, {}, { boot: 0 }), isDialled: true },
  'a dialled peer without an objection': {
    before: (n1) => n1.admits(helloOf(2, {}, LATER), true),
    hello: helloOf(2),
    isDialled: true,
    links: true,
  },
  'a peer that admits this new start': { hello: helloOf(2), links: true, actions: [DISPLACED] },
  'an unknown node while the first process may be an old copy': {
    sole: { name: 'n1/2' },
    hello: helloOf(4, {}, LATER),
  },
  'a member of a cluster of copies': {
    before: (n1) => {
      n1.link(helloOf(3))
      n1.guard.unreachable(idOf(2))
      n1.after(0)
    },
    hello: helloOf(2, { ...MOVED, boot: 2 }),
  },
  'a member of copies that are older than this node': {
    before: (n1) => n1.guard.unreachable(idOf(2)),
    hello: helloOf(2, { ...MOVED, boot: 2 }, { boot: 0, session: '0'.repeat(16) }),
  },
  'a member that calls from a new address': { hello: helloOf(2, MOVED) },
  'a member at a new address that has waited': {
    before: (n1) => {
      n1.admits(helloOf(2, MOVED), false)
      n1.after(HEAR_MS)
    },
    hello: helloOf(2, MOVED),
    links: true,
  },
  'a caller from elsewhere with a later mark': {
    hello: helloOf(2),
    marks: { knowsLaterMark: true, isBehindItsMark: true },
    actions: [DISPLACED],
  },
  'a doubtful caller of a sole member': {
    sole: {},
    before: (n1) => {
      n1.membership.confirm([])
      n1.after(60_000)
    },
    hello: helloOf(4, {}, UNRECORDED),
    marks: { knowsLaterMark: true },
    effects: ['split'],
  },
  'a peer that shows this node to be an old copy': {
    hello: helloOf(2),
    marks: { knowsLaterMark: true, knowsLostCommits: true, isAtSavedAddress: true },
    actions: [DISPLACED, 'note-self-is-old-copy'],
  },
  'a peer that knows of lost commits': {
    hello: helloOf(2),
    marks: { knowsLostCommits: true },
    links: true,
    actions: [DISPLACED, 'refill'],
  },
  'an old copy': {
    hello: helloOf(2),
    marks: { isBehindItsMark: true, knowsLostCommits: true, isSelfOldCopy: true },
    actions: [DISPLACED, 'refill', 'note-peer-is-old-copy'],
  },
  'a peer while this node is an old copy': { hello: helloOf(2), marks: { isSelfOldCopy: true } },
  'a member, known or new': { hello: helloOf(4), links: true },
}

for (const [name] of HANDSHAKE_CASES)
  test(`handshake with ${name}`, (t) => {
    const {
      hello,
      isDialled = false,
      before,
      marks,
      links = false,
      actions,
      effects = [],
      doubt,
      sole,
    } = EXAMPLES[name]
    const n1 = sole ? restarted(sole, [], [], [], [1]) : restarted({}, [], [5])
    before?.(n1)
    const decision = n1.answer(hello, isDialled, marks)
    t.true(decision.cases.includes(name), decision.cases.join('; '))
    t.is(decision.links, links)
    if (actions !== undefined) t.deepEqual(decision.actions, actions)
    t.deepEqual(
      n1.world.out.map(({ kind }) => kind),
      [...effects],
    )
    t.is<string | undefined, string | undefined>(n1.guard.doubt?.claim, doubt)
  })

test('the marks of a peer that may be a clone change nothing', (t) => {
  const names = HANDSHAKE_CASES.map(([name]) => name)
  const alarming = {
    knowsLaterMark: true,
    knowsLostCommits: true,
    isBehindItsMark: true,
    isAtSavedAddress: true,
  }
  for (const name of names.slice(0, names.indexOf('a member at a new address that has waited'))) {
    const { hello, isDialled = false, before, marks, links, sole } = EXAMPLES[name]
    if (links) continue
    const [plain, alarmed] = [marks, { ...marks, ...alarming }].map((facts) => {
      const n1 = sole ? restarted(sole, [], [], [], [1]) : restarted({}, [], [5])
      before?.(n1)
      return n1.answer(hello, isDialled, facts)
    })
    t.deepEqual(alarmed, plain, name)
  }
})

test('two majorities that share a member but no process are one cluster', (t) => {
  const admitsN2 = (linked: readonly number[]) => {
    const n1 = restarted({}, [], [], [4])
    for (const process of linked) n1.link(helloOf(process))
    n1.guard.unreachable(idOf(2))
    n1.after(HEAR_MS)
    t.true(n1.guard.isEstablished)
    return n1.admits(helloOf(2, { ...MOVED, boot: 2 }), false)
  }
  t.true(admitsN2([3]), 'n2 may have its majority with the other process of n3')
  t.true(admitsN2([4]))
  t.false(admitsN2([3, 4]))
})

test('a second process is called a clone only when the first has answered since', (t) => {
  const n1 = restarted()
  n1.link(helloOf(2))
  const second = helloOf(2, { boot: 2 })
  t.false(n1.admits(second, false))
  t.is(n1.guard.viewOf(idOf(2), second).claim, 'linked')
  n1.world.answered = 1
  t.false(n1.admits(second, false))
  t.is(n1.guard.viewOf(idOf(2), second).claim, 'running')
  t.deepEqual(n1.after(0), ['challenge', 'clone-refused'])
  n1.linked.clear()
  t.false(n1.admits(second, false), 'it stays refused while the original restarts')
  t.true(n1.admits(helloOf(2, { boot: 2, session: 'a'.repeat(16) }), false))
})

test('a restarted member is admitted once its half-open link is gone, at a new address after the old has failed', (t) => {
  const n1 = restarted()
  n1.link(helloOf(2))
  const moved = helloOf(2, { boot: 2, peerAddress: 'new:2' })
  t.false(n1.admits(moved, false))
  n1.linked.clear()
  t.false(n1.admits(moved, false))
  n1.guard.unreachable(idOf(2))
  t.true(n1.admits(moved, false))
})

test('a node without a majority gives way to a member that it dialled, and never to a caller', (t) => {
  const n1 = restarted()
  for (const caller of [2, 4]) t.false(n1.admits(helloOf(caller, {}, LATER), false))
  t.deepEqual(n1.after(2 * HEAR_MS), [])
  t.false(n1.admits(helloOf(2, {}, LATER), true))
  t.deepEqual(n1.after(HEAR_MS), ['is-outdated'])
})

test('an old copy is noticed although it has been started more often than the member', (t) => {
  const n1 = restarted({ boot: 7 }, [{ boot: 2, session: 'a'.repeat(16) }])
  t.false(n1.admits(helloOf(2, {}, { boot: 2, session: sessionOf(1, 2) }), true))
  t.deepEqual(n1.after(HEAR_MS), ['is-outdated'])
})

test('a peer that knows a start in a gap of the record is admitted only when it was dialled', (t) => {
  const startOf = (boot: number) => ({ boot, session: sessionOf(1, boot) })
  const n1 = restarted(startOf(5), [2, 4, 5].map(startOf))
  const inGap = { boot: 3, session: 'f'.repeat(16) }
  const copy = helloOf(2, { boot: 2, peerAddress: 'copy:2' }, inGap)
  t.false(n1.admits(helloOf(2, {}, inGap), false))
  t.false(n1.admits(copy, false))
  t.deepEqual(n1.after(2 * HEAR_MS), [], 'a dial to the known address may still succeed')
  n1.guard.unreachable(idOf(2))
  t.false(n1.admits(copy, false))
  t.deepEqual(n1.after(2 * HEAR_MS), ['unverified'])
  t.true(n1.admits(copy, true))
  t.true(n1.admits(helloOf(3, {}, startOf(2)), false))
  t.true(n1.admits(helloOf(3, {}, startOf(1)), false), 'the saved membership has this start')
  t.true(n1.admits(helloOf(3, {}, { ...startOf(4), boot: 3 }), false), 'a session may have two counts')
  t.true(n1.admits(helloOf(3, {}, { ...inGap, boot: 0 }), false), 'it has not heard of this member yet')
  const refilled = restarted(startOf(5), [startOf(5)])
  t.false(refilled.admits(helloOf(3, {}, inGap), false), 'the record was lost with the disk')
})

test('an objector that a majority has outlasted is reported once for each call, and never ends this one', (t) => {
  const n1 = restarted()
  n1.link(helloOf(3))
  const twin = helloOf(2, { boot: 2 }, { ...LATER, claim: 'running' })
  t.false(n1.admits(twin, true))
  t.deepEqual([n1.after(100), n1.after(100)], [['split'], []])
  n1.linked.clear()
  n1.admits(twin, true)
  t.deepEqual(n1.after(HEAR_MS), ['split'])
})

test('a restart does not end a node whose majority has outlasted its forced removal', (t) => {
  const n1 = restarted()
  n1.link(helloOf(3))
  t.false(n1.admits(helloOf(2, {}, { claim: 'removed' }), true))
  const alone = restarted()
  alone.guard.unreachable(idOf(3))
  t.true(alone.admits(helloOf(2, {}, { claim: 'removed' }), true), 'without one it learns of the removal')
})

test('two nodes that know nothing of each other do not link', (t) => {
  const n1 = restarted()
  t.false(n1.admits(helloOf(4, {}, { boot: 0 }), true))
  t.true(n1.admits(helloOf(4), false), 'a new member knows the others')
})

test('of two processes with a majority each, the one that moved away from the other ends', (t) => {
  const effects = (own: Partial<MemberFacts>, rivalAt: string) => {
    const n1 = restarted(own)
    n1.link(helloOf(2))
    n1.after(HEAR_MS)
    n1.guard.overtaken(idOf(2), { ...factsOf(1), ...LATER, peerAddress: rivalAt }, HEAR_MS, n1.world.out)
    return n1.after(0)
  }
  t.deepEqual(effects({}, 'copy:2'), ['refute'])
  t.deepEqual(effects({ peerAddress: 'copy:2' }, 'n1:2'), ['is-clone'])
})

test('a process that wakes from a freeze refutes nobody until its links are shown to work', (t) => {
  const n1 = restarted()
  n1.link(helloOf(2))
  n1.after(HEAR_MS)
  const hearsOfRival = () => {
    n1.guard.overtaken(idOf(2), { ...factsOf(1), ...LATER, peerAddress: 'copy:2' }, HEAR_MS, n1.world.out)
    return n1.after(0)
  }
  n1.world.isWaking = true
  t.deepEqual(hearsOfRival(), [])
  n1.world.isWaking = false
  t.deepEqual(hearsOfRival(), ['refute'])
})

test('a joining node waits at the sides of a split, but not at members that only object to it', (t) => {
  const conflictAt = (claim: PeerView['claim']) => {
    const seen = new SeenClusters()
    seen.met(helloOf(2, { summary: { members: 'n2', keys: 0 } }, { claim }))
    seen.met(helloOf(3, { summary: { members: 'n2, n3', keys: 0 } }, { claim }))
    return seen.conflict
  }
  t.regex(conflictAt('none')!, /2 clusters, the side of n2 /)
  t.is(conflictAt('removed'), undefined)
})

test('a joining node goes by its list, and a restart of a listed node does not decide for it', (t) => {
  const seen = new SeenClusters()
  seen.met(helloOf(4, { clusterId: 'd'.repeat(32) }))
  seen.met(helloOf(2))
  seen.listed(idOf(2))
  t.is(seen.meant, CLUSTER, 'the other cluster has only called')
  seen.listed(idOf(4))
  seen.lost(idOf(2))
  seen.tick(0)
  seen.tick(10_000)
  t.is(seen.meant, undefined)
  t.regex(seen.conflict!, /cluster c+ \(n2 at n2:2\) and cluster d+ \(n4 at n4:2\)/)
})

test('a member at a new address is admitted again if its link ended before any gossip', (t) => {
  const n1 = restarted()
  n1.link(helloOf(3))
  n1.after(HEAR_MS)
  n1.guard.linked(helloOf(2, { ...MOVED, boot: 2 }))
  n1.guard.unreachable(idOf(2))
  t.true(n1.admits(helloOf(2, { ...MOVED, boot: 2 }), false))
  t.false(n1.admits(helloOf(2, { ...MOVED, boot: 3 }), false), 'another start has its majority elsewhere')
})
