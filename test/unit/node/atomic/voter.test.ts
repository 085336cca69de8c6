/** When an owner votes on an atomic key, and what must be known before it may. */
import test from 'ava'
import { WireError } from '../../../../src/formats/bytes.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { Adoptions } from '../../../../src/node/6-features/atomic/adoptions.js'
import { Electorates } from '../../../../src/node/6-features/atomic/electorates.js'
import { advanceFirstUse } from '../../../../src/node/6-features/atomic/first-use.js'
import { Tickets } from '../../../../src/node/6-features/atomic/tickets.js'
import { Voter } from '../../../../src/node/6-features/atomic/voter.js'
import { ANNOUNCED, floorOf, IN_USE } from '../../../../src/protocol/atomic/floor.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { encodeAccepted, encodePromise } from '../../../../src/protocol/atomic/register.js'
import type { LocalFault } from '../../../../src/protocol/effects.js'
import { withTransactions } from '../../../../src/protocol/transactions/first-use.js'
import type { AtomicAsk } from '../../../../src/wire/atomic.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import { objectOf } from '../../../support/model/objects.js'
import {
  AS_IS,
  B,
  C,
  FakeNode,
  FENCED,
  having,
  INCOMPLETE,
  NO_OWNER,
  OTHER_RING,
  type Twist,
  UNCONFIRMED,
  withRow,
} from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../../protocol/state-machines.js'

const ROW_KEY = makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from('k'))
const STATE = {
  version: 5,
  value: Buffer.from('v'),
  attributes: NOTHING,
  expiryMs: 0,
  wallMs: 0,
  names: NOTHING,
  horizon: 0,
}
const OLD = encodeAccepted(5, STATE)
const ACCEPT = { phase: 'accept', addsValue: true, object: encodeAccepted(1024, STATE) } as const

const OLD_PEER = { versions: { wireWith: () => 20 } }
const USES_TRANSACTIONS: Twist = ({ membership }) =>
  Object.assign(membership, { state: withTransactions(membership.state) })

function asked(fields: Partial<AtomicAsk>, twist = AS_IS, more = {}) {
  const node = new FakeNode()
  node.row = { ...node.row, object: OLD }
  twist(node)
  const electorates = new Electorates(node.membership as never)
  const suspect = () => node.logged.push('suspect')
  const voter = new Voter(
    node.deps({ electorates, durability: 'fsync', holdsWrites: () => false, suspect, ...more }),
  )
  const ask = {
    type: 'atomicAsk',
    id: 1,
    step: 1,
    phase: 'prepare',
    ballot: 1024,
    known: 0,
    addsValue: false,
  } as const
  voter.ask(B, {
    ...ask,
    electorate: electorates.of(ROW_KEY).digest,
    rowKey: ROW_KEY,
    object: NOTHING,
    ...fields,
  })
  return node
}

function committed(node: FakeNode, fault?: LocalFault | 'refused'): FakeNode {
  for (const { vote } of node.submitted) Object.assign(vote!, { before: node.row }).done(fault)
  return node
}

test('Voter answers after a durable commit, with a state only if the asker lacks it', (t) => {
  const node = asked({})
  t.deepEqual(node.messages, [])
  t.like(node.submitted[0], { durable: true, object: encodePromise(1024) })
  t.like(committed(node).messages[0], { promised: 1023, accepted: 5, hasState: true, object: OLD })
  t.like(asked({ phase: 'read', known: 5 }).messages[0], { promised: 5, object: NOTHING })
  t.like(committed(asked(ACCEPT)).messages[0], { promised: 5, object: NOTHING })
})

test('Voter abstains in every phase if it may have forgotten something', (t) => {
  const cases: [Twist, string, object?][] = [
    [AS_IS, 'ok'],
    [AS_IS, 'refused', { durability: 'os' }],
    [AS_IS, 'stale', { holdsWrites: () => true }],
    [AS_IS, 'ok', OLD_PEER],
    [USES_TRANSACTIONS, 'ok'],
    [USES_TRANSACTIONS, 'unavailable', OLD_PEER],
    [INCOMPLETE, 'unavailable'],
    [FENCED, 'unavailable'],
    [({ membership }) => Object.assign(membership, { isOut: true }), 'unavailable'],
    [UNCONFIRMED, 'stale'],
    [NO_OWNER, 'stale'],
    [having({ isFlooded: true }), 'overloaded'],
    [withRow({ known: false }), 'unknown'],
    [withRow({ incomplete: true }), 'unknown'],
    [withRow({ object: objectOf('x', {}) }), 'unknown'],
  ]
  for (const newer of [{ boot: 2 }, { revision: 1 }])
    cases.push([
      ({ membership }) =>
        Object.defineProperty(membership, 'own', { value: { ...membership.own, ...newer } }),
      'stale',
    ])
  for (const [twist, status, more] of cases)
    for (const fields of [{}, ACCEPT, { phase: 'read' } as const])
      t.is(committed(asked(fields, twist, more)).status, status, String(twist))
  t.is(asked({ phase: 'read' }, having({ isDurable: false })).status, 'unavailable')
  t.deepEqual(asked({ phase: 'read' }, withRow({ incomplete: true })).logged, ['suspect'])
  t.deepEqual(asked({ phase: 'read' }).logged, [])
})

test('Voter compares the voters before and after its commit', (t) => {
  const early = asked({ electorate: OTHER_RING })
  t.deepEqual(early.submitted, [])
  t.like(early.messages[0], { status: ReplicaStatus.stale, object: early.membership.encoded })
  for (const facts of [{ boot: 2 }, { revision: 1 }]) {
    const late = asked({})
    late.membership.setFacts(C, facts)
    t.is(committed(late).status, 'stale')
  }
})

test('Voter on a full disk takes promises and deletes, but no value', (t) => {
  const deletes = { ...ACCEPT, object: encodeAccepted(1024, { ...STATE, value: undefined }) }
  const statuses = [{}, deletes, { ...ACCEPT, addsValue: false }, ACCEPT].map(
    (fields) => committed(asked(fields, having({ fault: 'full' }))).status,
  )
  t.deepEqual(statuses, ['ok', 'ok', 'ok', 'full'])
  t.is(committed(asked({}), 'full').status, 'full')
  t.is(committed(asked({}), 'refused').status, 'unavailable')
})

test('Voter tells watches of each accept that shows another state', (t) => {
  const again = { ...ACCEPT, addsValue: false }
  const other = { ...again, object: encodeAccepted(1024, { ...STATE, version: 6 }) }
  const keeps = (fields: object, twist = AS_IS) =>
    committed(asked(fields, twist)).submitted[0]!.vote!.keepsState()
  t.deepEqual([keeps({}), keeps(again), keeps(other), keeps(ACCEPT)], [true, true, false, false])
  for (const object of [undefined, objectOf('x', {})]) t.false(keeps(again, withRow({ object })))
})

test('Voter refuses malformed requests', (t) => {
  for (const fields of [{ ballot: 0 }, { rowKey: KEY }, { ...ACCEPT, ballot: 7 }])
    t.throws(() => asked(fields), { instanceOf: WireError })
})

test('Adoptions allows a refill only from a peer that has saved the present start', (t) => {
  const node = new FakeNode()
  const adoptions = new Adoptions(node.deps())
  const hears = (boot: number, revision: number, floor = 0) => {
    adoptions.replyHandlers.adoptionAnswer!(B, { type: 'adoptionAnswer', id: 0, boot, revision, floor })
    return [adoptions.mayRefillFrom(B), adoptions.knowsOfAtomicKeys(B)]
  }
  t.true(adoptions.mayRefillFrom(B))
  node.membership.setFloor(ANNOUNCED)
  t.deepEqual([...hears(0, 0), ...hears(1, 1)], [false, false, false, false])
  t.deepEqual(node.told(), ['b:adoptionAsk'])
  t.deepEqual(hears(1, 0, ANNOUNCED), [true, true])
  adoptions.away({ kind: 'lost', to: B })
  t.false(adoptions.mayRefillFrom(B))
})

test('advanceFirstUse waits until a majority has saved the announcement', (t) => {
  const node = new FakeNode()
  const knowing = new Set<string>()
  const deps = node.deps({
    adoptions: { knowsOfAtomicKeys: (id: string) => knowing.has(id) },
    raiseFloor: (to: number) => node.membership.setFloor(to),
  })
  const advance = () => advanceFirstUse(deps)?.code ?? floorOf(node.membership.state)
  node.down.add(B).add(C)
  t.is(advance(), 'QUORUM_UNMET')
  node.down.delete(B)
  t.deepEqual([advance(), advance()], [ANNOUNCED, ANNOUNCED])
  knowing.add(B)
  t.is(advance(), IN_USE)
})

test('Tickets names the oldest ticket that is still open', (t) => {
  const tickets = new Tickets(
    { wallMs: () => 7.5 },
    { ...new FakeNode().random, below: (bound) => bound - 1 },
  )
  const [first, second] = [tickets.issue(), tickets.issue()]
  tickets.close(second)
  const third = tickets.issue()
  t.deepEqual(third, { node: 2 ** 48 - 1, number: 2, oldestOpen: 0, sentMs: 7 })
  for (const ticket of [first, third]) tickets.close(ticket)
  t.is(tickets.issue().oldestOpen, 3)
  t.not(tickets.signature().node, first.node)
})
