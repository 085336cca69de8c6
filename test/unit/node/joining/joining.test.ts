/** Hosts that join while a member has not yet learned, or cannot save, an earlier change about them. */
import test from 'ava'
import { MembershipChanges } from '../../../../src/node/3-cluster/membership/changes.js'
import { Sponsor, type SponsorView } from '../../../../src/protocol/joining/sponsor.js'
import { Membership, type MembershipEffect } from '../../../../src/protocol/membership/membership.js'
import {
  placeholderFacts,
  staleReservation,
  withReplacement,
} from '../../../../src/protocol/membership/replacement.js'
import {
  type ClusterState,
  type MemberFacts,
  mergeStates,
  nextChange,
  removed,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import type { JoinAnswer, JoinRequest } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'

const idOf = (number: number) => number.toString(16).padStart(32, '0')
const [N1, N2, N3, N4] = [idOf(1), idOf(2), idOf(3), idOf(4)]
const PLACE = idOf(9)
const VIEW: SponsorView = { empty: true, wallMs: 1, isUp: () => true, speaks: () => SPEAKS }

/** Every start has a session of its own. */
function factsOf(id: string, name: string, session = id.slice(16)): MemberFacts {
  return {
    ...{ id, name, address: `${name}:1`, peerAddress: `${name}:2`, boot: 1, revision: 0 },
    ...{ incarnation: session, session, incomplete: false },
  }
}

function joined(state: ClusterState, facts: MemberFacts, with_ = withChangeWithoutTransfer): ClusterState {
  const act = { kind: 'join', member: facts.id, weight: 1, zone: '' } as const
  return withFacts(with_(state, nextChange(state, N1, act, 1)), facts)
}

const birth = { clusterId: 'c'.repeat(32), n: 3, partitions: 8, bornMs: 1 }
const THREE = [N1, N2, N3].reduce((state, id, at) => joined(state, factsOf(id, `n${at + 1}`)), {
  birth,
  changes: [],
  facts: [],
  buckets: [],
} as ClusterState)

/** The place of n3 is kept for n4. */
const KEPT = withReplacement(THREE, N1, { old: N3, newcomer: placeholderFacts(PLACE, 'n4') }, 1)

function promised(): { membership: Membership; sponsor: Sponsor } {
  const membership = new Membership(THREE, THREE.facts[1]!)
  const sponsor = new Sponsor(membership)
  sponsor.prepare(N4, membership.ring.digest, VIEW, 0)
  return { membership, sponsor }
}

test('a promise that lapses voids the newcomer of whom nothing was heard', (t) => {
  const { membership, sponsor } = promised()
  t.true(sponsor.holdsWrites)
  sponsor.tick(10_000, 1, [])
  t.deepEqual(removed(mergeStates(membership.latest, joined(THREE, factsOf(N4, 'n4')))), [N4])
  t.false(sponsor.holdsWrites)
})

test('a promise holds on while the outcome is known and cannot be written', (t) => {
  const { membership, sponsor } = promised()
  const out: MembershipEffect[] = []
  membership.offer(joined(THREE, factsOf(N4, 'n4')), out)
  sponsor.tick(60_000, 1, out)
  t.true(sponsor.holdsWrites, 'it goes by the old table still')
  membership.persisted(out)
  sponsor.adopted(out)
  t.false(sponsor.holdsWrites)
  t.deepEqual(removed(membership.latest), [])
  t.true(membership.ring.members.includes(N4))
})

const withRemoval = (state: ClusterState, member: string) =>
  withChange(state, nextChange(state, N2, { kind: 'remove', member, weight: 1, zone: '' }, 1))

/** n4 asks n1 to join an empty cluster, and n2 has prepared. */
function preparing(state: ClusterState) {
  const [first, second] = state.facts.map((facts) => new Membership(state, facts)) as [Membership, Membership]
  const [sponsor, member] = [new Sponsor(first), new Sponsor(second)]
  const request: JoinRequest = {
    ...{ type: 'joinRequest', id: 1, nodeId: N4, name: 'n4', address: 'n4:1', peerAddress: 'n4:2' },
    ...{ zone: '', weight: 1, boot: 1, incarnation: 'f'.repeat(16) },
  }
  const out: MembershipEffect[] = []
  let nodeId = ''
  const deliver = () => {
    for (const effect of out.splice(0)) {
      if (effect.kind !== 'tell' || effect.to !== N2) continue
      const { message } = effect
      if (message.type === 'joinAbort') member.aborted(message.nodeId)
      if (message.type !== 'joinPrepare') continue
      nodeId = message.nodeId
      member.prepare(nodeId, message.ring, VIEW, 0)
    }
  }
  const answer = (from: string, verdict: 'ready' | 'busy' | 'data', view = VIEW) => {
    sponsor.prepared(from, { type: 'joinPrepared', id: 0, verdict, state: new Uint8Array(0) }, view, out)
    deliver()
  }
  sponsor.request('x', request, VIEW, 0, out)
  deliver()
  answer(N2, 'ready')
  const admitted = () => first.latest.facts.find(({ name }) => name === 'n4')?.id
  return { membership: first, member, nodeId, answer, admitted }
}

test('a failed round releases the members, however many ids of the node have timed out', (t) => {
  let state = THREE
  for (let timeouts = 0; timeouts < 4; timeouts++) {
    const { member, nodeId, answer } = preparing(state)
    t.true(member.holdsWrites)
    answer(N3, 'busy')
    t.false(member.holdsWrites)
    state = withRemoval(state, nodeId)
  }
  const { nodeId, answer, admitted } = preparing(state)
  answer(N3, 'ready')
  t.is(admitted(), nodeId)
})

test('a node that is to get rows never joins under a prepared id', (t) => {
  for (const state of [THREE, withRemoval(THREE, N4)]) {
    const { nodeId, answer, admitted } = preparing(state)
    answer(N3, 'data')
    t.regex(admitted() ?? '', /^[0-9a-f]{32}$/)
    t.not(admitted(), nodeId)
  }
})

test('a node does not join without a transfer if its sponsor has got rows during the round', (t) => {
  const { membership, nodeId, answer, admitted } = preparing(THREE)
  answer(N3, 'ready', { ...VIEW, empty: false })
  membership.persisted([])
  t.not(admitted(), nodeId)
  t.true(membership.ring.moving.size > 0)
})

test('a member is not replaced if it comes back during the vote', (t) => {
  for (const isBack of [false, true]) {
    const membership = new Membership(THREE, THREE.facts[0]!)
    const sponsor = new Sponsor(membership)
    const place = { of: 'n3', weight: false, zone: false, force: false }
    const request = {
      ...factsOf(N4, 'n4'),
      type: 'joinRequest',
      id: 1,
      nodeId: N4,
      zone: '',
      weight: 1,
      place,
    } as const
    const without = { ...VIEW, isUp: (id: string) => id !== N3 }
    sponsor.request('x', request, without, 0, [])
    sponsor.prepared(
      N2,
      { type: 'joinPrepared', id: 0, verdict: 'ready', state: new Uint8Array(0) },
      isBack ? VIEW : without,
      [],
    )
    t.deepEqual(removed(membership.latest), isBack ? [] : [N3])
  }
})

test('a round fails if a member has timed out before the last one answers', (t) => {
  const { membership, nodeId, answer, admitted } = preparing(THREE)
  membership.offer(withRemoval(THREE, nodeId), [])
  membership.persisted([])
  answer(N3, 'ready')
  t.is(admitted(), undefined)
})

/** n3 asks n1 to let it in again with an empty disk. n1 has heard these facts of n3, and has not saved them yet. */
function returning(heard: Partial<MemberFacts>) {
  const membership = new Membership(THREE, THREE.facts[0]!)
  membership.offer(withFacts(THREE, { ...factsOf(N3, 'n3'), ...heard }), [])
  const request: JoinRequest = {
    ...{ type: 'joinRequest', id: 1, nodeId: N4, name: 'n3', address: 'n3:1', peerAddress: 'n3:2' },
    ...{ zone: '', weight: 1, boot: 1, incarnation: 'f'.repeat(16) },
  }
  new Sponsor(membership).request('x', request, { ...VIEW, isUp: () => false }, 0, [])
  return membership.latest.facts.find(({ id }) => id === N3)
}

test('a member that returns without its disk counts on from a boot that is not saved yet', (t) => {
  t.like(returning({ boot: 5 }), { boot: 6, incarnation: 'f'.repeat(16) })
})

test('a node that another member has just let in is not let in again', (t) => {
  t.like(returning({ boot: 2, incarnation: 'f'.repeat(16) }), { boot: 2 })
})

test('a node that starts again before it hears of its admission keeps its own boot', (t) => {
  const request: JoinRequest = {
    ...{ type: 'joinRequest', id: 1, nodeId: N4, name: 'n3', address: 'n3:1', peerAddress: 'n3:2' },
    ...{ zone: '', weight: 1, boot: 2, incarnation: factsOf(N3, 'n3').incarnation },
  }
  const out: MembershipEffect[] = []
  new Sponsor(new Membership(THREE, THREE.facts[0]!)).request('x', request, VIEW, 0, out)
  t.like(out, [{ message: { verdict: 'accepted', nodeId: N3, bootBase: 0 } }])
})

test('a place is kept in vain for a host that is in already under another id', (t) => {
  t.is(staleReservation(KEPT, N1), undefined)
  const twice = mergeStates(KEPT, joined(THREE, factsOf(N4, 'n4'), withChange))
  t.is(staleReservation(twice, N4)?.id, PLACE)
  t.is(staleReservation(twice, N1), undefined, 'that host says so itself')
  t.is(staleReservation(KEPT, PLACE), undefined, 'its own')
})

test('what one start was given twice it gives up once, and another host of that name keeps what it has', (t) => {
  const inVain = (facts: MemberFacts) =>
    staleReservation(mergeStates(withFacts(KEPT, facts), joined(THREE, factsOf(N4, 'n4'), withChange)), N4)
  t.is(inVain(factsOf(PLACE, 'n4', factsOf(N4, 'n4').session))?.id, PLACE)
  t.is(inVain({ ...factsOf(PLACE, 'n4'), peerAddress: 'other:2' }), undefined)
})

/** The change service of a node that is connected to `there`. */
function changesAt(membership: Membership, there: readonly string[], told: unknown[] = []) {
  return new MembershipChanges({
    moveBlockers: () => [],
    shortageOf: () => undefined,
    membership,
    clock: { wallMs: () => 1, monotonicMs: () => 0 },
    log: { info: (event, fields) => told.push([event, fields]) },
    peers: { isConnected: (id) => there.includes(id) },
    removals: new Sponsor(membership).removals,
    newId: () => idOf(99),
    offer: (next) => membership.offer(next, []),
    send: () => {},
    confirm: () => membership.confirm([]),
  })
}

test('a host that a place is kept for in vain has the place removed, once', (t) => {
  const state = mergeStates(KEPT, joined(THREE, factsOf(N4, 'n4'), withChange))
  const membership = new Membership(state, factsOf(N4, 'n4'))
  const told: unknown[] = []
  const changes = changesAt(membership, [N1, N2], told)
  changes.adopted()
  t.deepEqual(told, [], 'an old copy of its directory says nothing')
  membership.confirm([])
  changes.adopted()
  changes.adopted()
  t.deepEqual(removed(membership.latest), [N3, PLACE])
  t.deepEqual(told, [['place-given-up', { member: 'n4', id: PLACE }]])
})

test('a node that a removed member has admitted joins again, and owns partitions', (t) => {
  const act = { kind: 'join', member: N4, weight: 2, zone: 'b' } as const
  const byRemoved = withFacts(withChange(THREE, nextChange(THREE, N3, act, 1)), factsOf(N4, 'n4'))
  const membership = new Membership(mergeStates(KEPT, byRemoved), factsOf(N4, 'n4'))
  const told: [string][] = []
  const changes = changesAt(membership, [N1, N2], told)
  membership.confirm([])
  changes.adopted()
  changes.adopted()
  const { ring } = new Membership(membership.latest, factsOf(N4, 'n4'))
  t.deepEqual(ring.table.hosts, [N1, N2, N4])
  t.is(ring.table.n, 3)
  t.like(
    membership.latest.changes.find(({ author }) => author === N4),
    act,
  )
  t.deepEqual(
    told.map(([event]) => event),
    ['join-renewed', 'place-given-up'],
  )
})

/** n4 was let in by n1, lost its disk, and was let in anew by n2, which had not heard of that. */
const [ONCE, AGAIN] = [idOf(14), idOf(24)]
const TWICE = mergeStates(
  joined(THREE, factsOf(ONCE, 'n4'), withChange),
  joined(THREE, factsOf(AGAIN, 'n4'), withChange),
)

test('a host that was let in twice, without its disk the second time, gives up the member that it is no more', (t) => {
  t.is(staleReservation(TWICE, AGAIN)?.id, ONCE)
  t.is(staleReservation(TWICE, N1), undefined, 'that host says so itself')
  const elsewhere = { ...factsOf(ONCE, 'n4'), revision: 1, peerAddress: 'other:2' }
  t.is(staleReservation(withFacts(TWICE, elsewhere), AGAIN), undefined, 'it may be another machine')
})

test('a process that is leaving keeps the place that is reserved for the next one of its name', (t) => {
  const withCore = (state: ClusterState, facts: MemberFacts) => {
    const act = { kind: 'cores', member: N1, weight: 1, zone: '', cores: [facts.id] } as const
    return withFacts(withChange(state, nextChange(state, N1, act, 1)), facts)
  }
  const state = withCore(withCore(THREE, factsOf(ONCE, 'n1/2')), placeholderFacts(AGAIN, 'n1/2'))
  t.is(staleReservation(state, ONCE), undefined)
})

test('the last member that owns anything is not given up', (t) => {
  const going = [N1, N2, N3, AGAIN].reduce((state, member) => {
    const act = { kind: 'leave', member, weight: 1, zone: '' } as const
    return withChange(state, nextChange(state, N1, act, 1))
  }, TWICE)
  t.is(staleReservation(going, AGAIN), undefined)
})

test('if two members share a name, remove and replace take the one that is down, and leave the one that is up', (t) => {
  const asked = (kind: 'remove' | 'leave' | 'replace', there: readonly string[]) => {
    const membership = new Membership(TWICE, TWICE.facts[0]!)
    membership.confirm([])
    let refusal = ''
    changesAt(membership, there).record(
      { kind, member: 'n4', by: 'n5', force: true, deadlineMs: 1 },
      (outcome) => {
        refusal = outcome.status === 'error' ? (outcome.reason ?? outcome.message ?? outcome.code) : ''
      },
    )
    return refusal || membership.latest.changes.at(-1)
  }
  t.like(asked('remove', [N2, N3, ONCE]), { kind: 'remove', member: AGAIN })
  t.like(asked('remove', [N2, N3, AGAIN]), { kind: 'remove', member: ONCE })
  t.like(asked('replace', [N2, N3, AGAIN]), { kind: 'replace', replaced: ONCE })
  t.is(asked('leave', [N2, N3, AGAIN]), 'still-moving')
  const which = `2 members are named n4: say which one by its id, ${ONCE} or ${AGAIN}.`
  t.is(asked('remove', [N2, N3]), which)
  t.is(asked('replace', [N2, N3]), which)
  t.is(asked('leave', [N2, N3, ONCE, AGAIN]), which)
})

test('a node cannot join under a name that two members share while one of them is up', (t) => {
  const request: JoinRequest = {
    type: 'joinRequest',
    ...{ id: 1, nodeId: idOf(34), name: 'n4', address: 'n4:1', peerAddress: 'n4:2' },
    ...{ zone: '', weight: 1, boot: 1, incarnation: 'f'.repeat(16) },
  }
  const answered = (there: readonly string[]) => {
    const out: MembershipEffect[] = []
    const view = { ...VIEW, empty: false, isUp: (id: string) => there.includes(id) }
    new Sponsor(new Membership(TWICE, TWICE.facts[0]!)).request('x', request, view, 0, out)
    return out
  }
  for (const there of [[ONCE], [AGAIN]])
    t.like(answered(there)[0], { kind: 'tell', message: { type: 'joinAnswer', verdict: 'refused' } })
  t.like(answered([])[0], { kind: 'persist' }, 'it comes back as one of them')
})

/** Asks n1, which is connected to `there`, to remove n3. */
function removal(there: readonly string[], { force = false, isConfirmed = true } = {}) {
  const membership = new Membership(THREE, THREE.facts[0]!)
  if (isConfirmed) membership.confirm([])
  const changes = changesAt(membership, there)
  let refusal = ''
  changes.record({ kind: 'remove', member: 'n3', force, deadlineMs: 5_000 }, (outcome) => {
    if (outcome.status === 'error') refusal = `${outcome.code} ${outcome.reason} ${outcome.message}`
  })
  return {
    answer: (verdict: 'ready' | 'busy', id = 1) =>
      changes.voted(N2, { type: 'joinPrepared', id, verdict, state: new Uint8Array(0) }),
    end() {
      changes.advanceVote(2_500)
      return removed(membership.latest).includes(N3) ? 'removed' : refusal
    },
  }
}

test('a removal needs the answers of a majority, or force', (t) => {
  t.regex(removal([]).end(), /^QUORUM_UNMET needs-force .*would be lost.*rotunda remove n3 --force$/)
  t.regex(removal([N2]).end(), /^QUORUM_UNMET/, 'a connection is no answer')
  const [agreed, outdated] = [removal([N2]), removal([N2])]
  agreed.answer('ready')
  t.is(agreed.end(), 'removed')
  outdated.answer('ready', 7)
  t.regex(outdated.end(), /^QUORUM_UNMET/)
  t.is(removal([], { force: true, isConfirmed: false }).end(), 'removed')
})

test('a member that another one reaches, or that comes back during the vote, is not removed', (t) => {
  const there = [N2]
  const [reached, noticedLate, back] = [removal([N2]), removal([N2]), removal(there)]
  reached.answer('busy')
  t.regex(reached.end(), /n3 is alive: n2 reaches it/)
  noticedLate.answer('busy')
  noticedLate.answer('ready')
  t.is(noticedLate.end(), 'removed')
  there.push(N3)
  back.answer('ready')
  t.regex(back.end(), /n3 is alive/)
})

test('a node that starts with --replace waits for a majority', (t) => {
  const request: JoinRequest = {
    ...{ type: 'joinRequest', id: 1, nodeId: N4, name: 'n4', address: 'n4:1', peerAddress: 'n4:2' },
    ...{
      zone: '',
      weight: 1,
      boot: 1,
      incarnation: 'f'.repeat(16),
      place: { of: 'n3', weight: true, zone: true },
    },
  }
  const effects = (isUp: SponsorView['isUp']) => {
    const out: MembershipEffect[] = []
    new Sponsor(new Membership(THREE, THREE.facts[0]!)).request('x', request, { ...VIEW, isUp }, 0, out)
    return out
  }
  t.regex(JSON.stringify(effects(() => false)), /"later".*rotunda replace n3 n4 --force/)
  t.like(
    effects((id) => id === N2),
    [{ to: N2, message: { type: 'joinPrepare' } }],
  )
})

test('a node that would replace the last copy of a partition waits for the operator', (t) => {
  const request: JoinRequest = {
    ...{ type: 'joinRequest', id: 1, nodeId: N4, name: 'n4', address: 'n4:1', peerAddress: 'n4:2' },
    ...{ zone: '', weight: 1, boot: 1, incarnation: 'f'.repeat(16) },
    place: { of: 'n3', weight: true, zone: true },
  }
  const answers = (n: number) => {
    const empty: ClusterState = { birth: { ...birth, n }, changes: [], facts: [], buckets: [] }
    const state = THREE.facts.reduce((before, facts) => joined(before, facts), empty)
    const sponsor = new Sponsor(new Membership(state, state.facts[0]!))
    const out: MembershipEffect[] = []
    const view = { ...VIEW, isUp: (id: string) => id === N2 }
    for (const nowMs of [0, 1]) sponsor.request('x', request, view, nowMs, out)
    return out.flatMap((effect) => (effect.kind === 'tell' ? effect.message : []))
  }
  const declined = answers(1)
  t.like(declined, [{ verdict: 'later' }, { verdict: 'later' }])
  t.regex(
    (declined[1] as JoinAnswer).reason,
    /^n3 has the last copy of [23] of 8 partitions.*rotunda replace n3 n4 --lose-data$/,
  )
  t.like(answers(2)[0], { type: 'joinPrepare' })
})
