/** Which members a listing may leave out. */
import test from 'ava'
import { SpareMembers, type SpareMembersDeps } from '../../../../src/node/6-features/listing/spare-members.js'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'
import type { Scope } from '../../../../src/protocol/membership/scope.js'

interface Situation {
  readonly voters?: readonly string[]
  readonly near?: string
  /** Each of these names one member. */
  readonly justBack?: string
  readonly hinted?: string
  readonly refilling?: string
  readonly movingPartition?: number
  readonly partition?: number
}

/** Whom the member a asks in its next four listings. Each letter is a member. */
function asked({
  voters = ['abc'],
  near,
  justBack,
  hinted,
  refilling,
  movingPartition,
  partition,
}: Situation) {
  const members = [...new Set(voters.join(''))].sort()
  const facts = members.map((id) => ({ id, incomplete: id === refilling }))
  const spare = new SpareMembers({
    membership: { self: 'a', own: facts[0], state: { facts } },
    peers: {
      health: new MemberHealth(),
      upForMs: (member: string) => (member === justBack ? 1_000 : 1_001),
      near: (others: string[]) => others.filter((member) => near?.includes(member) ?? true),
    },
    steadyMs: 1_000,
    holdsHintsFor: (member: string) => member === hinted,
  } as unknown as SpareMembersDeps)
  const moving = new Set(movingPartition === undefined ? [] : [movingPartition])
  const task = {
    scope: { ring: { moving }, partition } as unknown as Scope,
    members,
    voters: voters.map((owners) => [...owners]),
  }
  return [...new Set([0, 1, 2, 3].map(() => spare.leaveOut(task, 0).toSorted().join('')))].sort()
}

test('SpareMembers leaves out a distant member, or else the others in turn, and never the node itself', (t) => {
  t.deepEqual(asked({}), ['ab', 'ac'])
  t.deepEqual(asked({ near: 'c' }), ['ac'])
  t.deepEqual(asked({ voters: ['a'] }), ['a'])
})

test('SpareMembers keeps a majority of every partition, and no more than that needs', (t) => {
  t.deepEqual(asked({ voters: ['abc', 'ade'], near: 'bd' }), ['abd'])
  t.deepEqual(asked({ voters: ['abc', 'bcd', 'cda', 'dab'] }), ['abc', 'abd', 'acd'])
  t.deepEqual(asked({ voters: ['ab'] }), ['ab'])
})

test('SpareMembers asks all while one may be behind', (t) => {
  for (const situation of [
    { justBack: 'b' },
    { hinted: 'c' },
    { refilling: 'a' },
    { refilling: 'b' },
    { movingPartition: 1 },
    { movingPartition: 1, partition: 1 },
  ])
    t.deepEqual(asked(situation), ['abc'], JSON.stringify(situation))
  t.deepEqual(asked({ movingPartition: 1, partition: 0 }), ['ab', 'ac'])
})
