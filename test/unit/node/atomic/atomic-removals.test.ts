/** Removals that would take the majority of the owners of atomic keys. */
import test from 'ava'
import { majorityLossForecast } from '../../../../src/diagnostics/storage/losses.js'
import type { ChangeRequest } from '../../../../src/node/1-base/api/administration.js'
import { MembershipChanges } from '../../../../src/node/3-cluster/membership/changes.js'
import { ANNOUNCED, withFloor } from '../../../../src/protocol/atomic/floor.js'
import {
  AGREEMENT_MS,
  areJoining,
  majorityLossText,
  partitionsLosingMajority,
} from '../../../../src/protocol/atomic/removals.js'
import { Sponsor, type SponsorView } from '../../../../src/protocol/joining/sponsor.js'
import { Membership, type MembershipEffect } from '../../../../src/protocol/membership/membership.js'
import { placeholderFacts, withReplacement } from '../../../../src/protocol/membership/replacement.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import {
  type ClusterState,
  factsOf,
  nextChange,
  removed,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import type { JoinPrepare, JoinRequest } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { idOf } from '../../../support/model/moving-cluster.js'

const IDS = [1, 2, 3, 4, 5].map(idOf)
const [N1, N2, N3, N4, N5] = IDS as [string, string, string, string, string]
const REACHED = [N1, N2, N3]
const VIEW: SponsorView = {
  empty: false,
  wallMs: 1,
  isUp: (id) => REACHED.includes(id),
  speaks: () => SPEAKS,
}

function cluster(n = 3): ClusterState {
  const birth = { clusterId: idOf(0xabc), n, partitions: 64, bornMs: 1 }
  return IDS.reduce<ClusterState>(
    (state, member, at) => {
      const join = nextChange(state, N1, { kind: 'join', member, weight: 1, zone: '' }, 0)
      return withFacts(withChangeWithoutTransfer(state, join), {
        ...placeholderFacts(member, `n${at + 1}`),
        boot: 1,
      })
    },
    { birth, changes: [], facts: [], buckets: [] },
  )
}

const marked = (state: ClusterState) => withFloor(state, N1, ANNOUNCED)
const removal = (state: ClusterState, member: string) =>
  nextChange(state, N1, { kind: 'remove', member, weight: 1, zone: '' }, 0)
const without = (state: ClusterState, member: string) => withChange(state, removal(state, member))
const losing = (state: ClusterState, member: string) =>
  partitionsLosingMajority({ state, ring: new Ring(state) }, [member])
const shared = (state: ClusterState, ...ids: string[]) =>
  new Ring(state).owners.filter((owners) => ids.every((id) => owners.includes(id))).length

const PLAIN = cluster()
const ATOMIC = marked(PLAIN)

test('the second owner cannot go until the partitions of the first have been copied', (t) => {
  t.is(losing(ATOMIC, N4), 0)
  t.true(shared(ATOMIC, N4, N5) > 0)
  t.is(losing(without(ATOMIC, N4), N5), shared(ATOMIC, N4, N5))
  t.is(losing(withChangeWithoutTransfer(ATOMIC, removal(ATOMIC, N4)), N5), 0)
  t.is(losing(without(PLAIN, N4), N5), 0, 'a cluster without atomic keys')
})

test('an owner that is being refilled, or has not joined yet, does not count', (t) => {
  const refilling = withFacts(ATOMIC, { ...factsOf(ATOMIC, N4)!, revision: 1, incomplete: true })
  t.is(losing(refilling, N5), shared(ATOMIC, N4, N5))
  t.is(losing(refilling, N4), 0)
  const reserved = withReplacement(ATOMIC, N1, { old: N4, newcomer: placeholderFacts(idOf(9), 'n9') }, 0)
  t.is(losing(reserved, N5), shared(ATOMIC, N4, N5))
  t.is(losing(reserved, idOf(9)), 0)
})

test('with one or two copies, every removal takes a majority', (t) => {
  for (const n of [1, 2]) t.is(losing(marked(cluster(n)), N4), shared(cluster(n), N4))
})

/** n1, n2 and n3, each with its own state. They do not gossip, and cannot reach n4 and n5. */
function majoritySide(...states: [ClusterState, ClusterState, ClusterState]) {
  const clock = { wallMs: () => 1, monotonicMs: () => 0 }
  const nodes = REACHED.map((id, at) => {
    const membership = new Membership(states[at]!, factsOf(states[at]!, id)!)
    membership.confirm([])
    return { membership, sponsor: new Sponsor(membership) }
  })
  const answerOf = (voter: string, { id, nodeId, ring }: JoinPrepare) => {
    const verdict = nodes[REACHED.indexOf(voter)]!.sponsor.prepare(nodeId, ring, VIEW, 0)
    return { type: 'joinPrepared', id, verdict, state: new Uint8Array(0) } as const
  }
  /** The refusal, or the members that the node has removed by now. */
  const change = (at: number, request: Omit<ChangeRequest, 'deadlineMs'>) => {
    const { membership, sponsor } = nodes[at]!
    const questions: [string, JoinPrepare][] = []
    const changes = new MembershipChanges({
      moveBlockers: () => [],
      shortageOf: () => undefined,
      ...{ membership, clock, removals: sponsor.removals, log: { info() {} }, confirm() {} },
      peers: { isConnected: VIEW.isUp },
      newId: () => idOf(9),
      offer: (state) => membership.offer(state, []),
      send: (to, message) => questions.push([to, message as JoinPrepare]),
    })
    let refusal: string | undefined
    changes.record({ ...request, deadlineMs: 1_000 }, (outcome) => {
      if (outcome.status === 'error') refusal = `${outcome.code}: ${outcome.message}`
    })
    for (const [voter, question] of questions) changes.voted(voter, answerOf(voter, question))
    return refusal ?? removed(membership.latest).join()
  }
  /** The same for a node that starts with `--replace`. */
  const askForPlace = (at: number, of: string) => {
    const { membership, sponsor } = nodes[at]!
    const request = {
      ...{ type: 'joinRequest', id: 1, nodeId: idOf(9), name: 'n9', address: '', peerAddress: '' },
      ...{
        boot: 1,
        incarnation: 'a'.repeat(16),
        weight: 1,
        zone: '',
        place: { of, weight: true, zone: true },
      },
    } as JoinRequest
    const out: MembershipEffect[] = []
    sponsor.request(idOf(9), request, VIEW, 0, out)
    for (const effect of out) {
      if (effect.kind !== 'tell') continue
      const { to, message } = effect
      if (message.type === 'joinAnswer') return `${message.verdict}: ${message.reason}`
      if (message.type === 'joinPrepare') sponsor.prepared(to, answerOf(to, message), VIEW, out)
    }
    return removed(membership.latest).join()
  }
  return { change, askForPlace }
}

test('remove, replace and start --replace are refused with the command that forces them', (t) => {
  const state = without(ATOMIC, N4)
  const side = () => majoritySide(state, state, state)
  const why = `Without n5, the atomic keys of ${shared(ATOMIC, N4, N5)} of 64 partitions would lose the majority`
  t.regex(
    side().change(0, { kind: 'remove', member: 'n5' }),
    RegExp(`^QUORUM_UNMET: ${why}.*remove n5 --force$`),
  )
  t.regex(
    side().change(0, { kind: 'replace', member: 'n5', by: 'n9' }),
    RegExp(`${why}.*replace n5 n9 --force$`),
  )
  t.regex(side().askForPlace(0, 'n5'), RegExp(`^later: ${why}.*replace n5 n9 --force$`))
  t.is(side().change(0, { kind: 'remove', member: 'n5', force: true }), `${N4},${N5}`)
})

test('two owners that are named together are refused like the second of them', (t) => {
  const side = () => majoritySide(ATOMIC, ATOMIC, ATOMIC)
  t.regex(
    side().change(0, { kind: 'remove', member: 'n4,n5' }),
    /^QUORUM_UNMET: Without n4,n5, .*remove n4,n5 --force$/,
  )
  t.is(side().change(0, { kind: 'remove', member: 'n4,n5', force: true }), `${N4},${N5}`)
})

test('the removal of members that own nothing yet is not said to lose writes', (t) => {
  const joiners = [idOf(6), idOf(7)]
  const state = joiners.reduce((before, member, at) => {
    const join = nextChange(before, N1, { kind: 'join', member, weight: 1, zone: '' }, 0)
    return withFacts(withChange(before, join), { ...placeholderFacts(member, `n${at + 6}`), boot: 1 })
  }, ATOMIC)
  const view = { state, ring: new Ring(state) }
  t.deepEqual([areJoining(view, joiners), areJoining(view, [idOf(6), N5])], [true, false])
  t.regex(
    majorityLossText(view, joiners, 'n6,n7', 'remove n6,n7 --force')!,
    /loses no data: rotunda remove n6,n7 --force$/,
  )
  t.regex(majorityLossForecast('n6,n7', { partitions: 9, of: 64, joining: true }), /no write is lost/)
})

test('two nodes cannot each remove one of two owners at the same time', (t) => {
  const { change, askForPlace } = majoritySide(ATOMIC, ATOMIC, ATOMIC)
  t.is(change(0, { kind: 'remove', member: 'n4' }), N4)
  t.regex(
    change(1, { kind: 'remove', member: 'n5' }),
    /^NOT_READY: Another member was just put up for removal/,
  )
  t.regex(askForPlace(2, 'n5'), /^later: Another member was just put up for removal/)

  const plain = majoritySide(PLAIN, PLAIN, PLAIN)
  t.is(plain.change(0, { kind: 'remove', member: 'n4' }), N4)
  t.is(plain.change(1, { kind: 'remove', member: 'n5' }), N5)
})

test('one voter that knows of atomic keys is enough', (t) => {
  const unaware = without(PLAIN, N4)
  const side = () => majoritySide(unaware, unaware, marked(unaware))
  t.regex(side().change(0, { kind: 'remove', member: 'n5' }), /^NOT_READY/)
  t.regex(side().askForPlace(0, 'n5'), /^later/)
})

test('a vote for a removal that was never recorded stops counting', (t) => {
  const membership = new Membership(ATOMIC, factsOf(ATOMIC, N1)!)
  const { removals } = new Sponsor(membership)
  t.true(removals.agree(membership, N4, 0))
  t.false(removals.agree(membership, N5, AGREEMENT_MS - 1))
  t.true(removals.agree(membership, N5, AGREEMENT_MS))
})
