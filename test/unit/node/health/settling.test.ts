import test from 'ava'
import { Settling } from '../../../../src/node/4-upkeep/health/settling.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import {
  type Act,
  type ClusterState,
  factsOf,
  type MemberFacts,
  nextChange,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import type { SettlingReport } from '../../../../src/wire/standing.js'

const idOf = (name: string) => Buffer.from(name).toString('hex').padStart(32, '0')

function facts(name: string): MemberFacts {
  const [incarnation, session] = ['0'.repeat(16), '0'.repeat(16)]
  const life = { boot: 1, revision: 0, incarnation, session, incomplete: false }
  return { id: idOf(name), name, address: '', peerAddress: '', ...life }
}

function changed(state: ClusterState, name: string, act: Partial<Act>, record = withChange): ClusterState {
  const whole = { kind: 'join', member: idOf(name), weight: 1, zone: '', ...act } as const
  return record(withFacts(state, facts(name)), nextChange(state, idOf('a'), whole, 0))
}

function clusterOf(...others: string[]): ClusterState {
  const id = idOf('a')
  const founded: ClusterState = {
    birth: { clusterId: '0'.repeat(32), n: 3, partitions: 16, bornMs: 0 },
    changes: [{ stamp: 1, author: id, kind: 'join', member: id, weight: 1, zone: '', atMs: 0, after: [] }],
    buckets: [],
    facts: [facts('a')],
  }
  return others.reduce((state, name) => changed(state, name, {}, withChangeWithoutTransfer), founded)
}

/** A process that is ready, and not connected to any peer yet. */
function processOf(name: string, state = clusterOf('b', 'c')) {
  const self = idOf(name)
  const membership = { self, state, ring: new Ring(state), own: factsOf(state, self)!, confirmed: true }
  const linked = new Set<string>()
  const world = {
    unready: [] as string[],
    damage: [] as string[],
    isFull: false,
    hintsFor: '',
    sent: [] as SettlingReport[],
  }
  const peers = {
    get ids() {
      return [...linked]
    },
    isUp: (id: string) => linked.has(id),
    isStranger: () => false,
  }
  const settling = new Settling({
    membership,
    peers,
    unready: () => world.unready,
    damage: () => world.damage,
    takesRows: () => !world.isFull,
    hasOnlyCrashed: () => false,
    hasHintsFor: (id) => id === idOf(world.hintsFor),
    send: (_, message) => world.sent.push(message),
  })
  const connect = (peer: string) => {
    linked.add(idOf(peer))
    settling.peerUp(idOf(peer))
  }
  const lose = (peer: string) => {
    linked.delete(idOf(peer))
    settling.peerReports.forget(idOf(peer))
  }
  const hear = (peer: string, said: Partial<SettlingReport> = {}) =>
    settling.handlers.standing!(idOf(peer), { type: 'standing', id: 0, hasHints: false, reason: '', ...said })
  return { settling, membership, world, connect, lose, hear, why: () => settling.reasons.join('; ') }
}

test('a node is not settled while it is unready, unconfirmed, refilled or damaged', (t) => {
  const { membership, world, why } = processOf('a')
  const { own, state } = membership
  t.is(why(), '')
  const during = (part: object, change: object, reason: RegExp) => {
    const before = { ...part }
    Object.assign(part, change)
    t.regex(why(), reason)
    Object.assign(part, before)
  }
  during(world, { unready: ['the node is stopping'] }, /stopping/)
  during(world, { damage: ['a table is damaged'] }, /table/)
  during(membership, { confirmed: false }, /confirmed/)
  during(membership, { own: { ...own, incomplete: true } }, /refilled/)
  during(membership, { state: withFacts(state, { ...own, revision: 1, incomplete: true }) }, /refilled/)
  t.is(why(), '')
})

test('after a start a node waits for the hints of the members that it reaches, and only then', (t) => {
  const { settling, world, connect, lose, hear, why } = processOf('a', clusterOf('b', 'c', 'd'))
  world.unready = ['the other members have not been reached yet']
  settling.tick()
  connect('b')
  connect('c')
  world.unready = []
  t.regex(why(), /missed, from b, c$/, 'silence does not mean that there are none')
  hear('b', { hasHints: true })
  lose('c')
  t.regex(why(), /missed, from b$/)
  hear('b')
  t.is(why(), '')
  connect('c')
  hear('c', { hasHints: true })
  t.is(why(), '', 'the end of a network partition must not unsettle both sides')
})

test('a node tells a new peer of its hints, and when they are replayed', (t) => {
  const { settling, world, connect } = processOf('a')
  world.hintsFor = 'b'
  connect('b')
  settling.tick()
  world.hintsFor = ''
  settling.tick()
  settling.tick()
  t.deepEqual(
    world.sent.map(({ hasHints }) => hasHints),
    [true, false],
  )
})

test('a member is settled when each of its processes has said so on its present connection', (t) => {
  const act = { kind: 'cores', cores: [idOf('a/2')] } as const
  const state = withFacts(changed(clusterOf('b', 'c'), 'a', act, withChangeWithoutTransfer), facts('a/2'))
  const { settling, world, connect, lose, hear, why } = processOf('a', state)
  t.is(why(), 'its process a/2 does not answer')
  connect('a/2')
  hear('a/2', { reason: 'it is empty' })
  t.is(why(), 'in its process a/2, it is empty')
  hear('a/2')
  t.is(why(), '')
  lose('a/2')
  connect('a/2')
  t.is(why(), 'its process a/2 does not answer')
  world.damage = ['a table is damaged']
  settling.tick()
  t.regex(world.sent.at(-1)!.reason, /table/)
})

test('a node that joins is not settled, but those that take over from a leaving one are', (t) => {
  const joining = changed(clusterOf('b', 'c'), 'd', {})
  t.regex(processOf('d', joining).why(), /^it is joining, and 12 of its partitions/)
  t.regex(processOf('d', changed(joining, 'b', { kind: 'weight', weight: 2 })).why(), /joining/)
  t.is(processOf('a', joining).why(), '')
  const leaving = changed(clusterOf('b', 'c', 'd'), 'd', { kind: 'leave' })
  t.true(new Ring(leaving).moving.size > 0)
  for (const name of ['a', 'b', 'c']) t.is(processOf(name, leaving).why(), '')
})

test('a full node that waits for hints is not settled, but passes the readiness probe', (t) => {
  const { settling, world, connect, hear, why } = processOf('a')
  connect('b')
  hear('b', { hasHints: true })
  t.regex(settling.reasonsForReadiness.join(), /missed, from b$/)
  world.isFull = true
  t.regex(why(), /missed, from b$/)
  t.deepEqual(settling.reasonsForReadiness, [])
})

test('an unsettled node passes the readiness probe if all lack the same, or if it lacks least', (t) => {
  const passes = (name: string, reasons: Record<string, string>, isRefilled = false) => {
    const { settling, membership, world, connect, hear } = processOf(name)
    if (isRefilled) membership.own = { ...membership.own, incomplete: true }
    else world.damage = ['a table is damaged']
    for (const [peer, reason] of Object.entries(reasons)) {
      connect(peer)
      hear(peer, { reason })
    }
    return settling.reasonsForReadiness.length === 0
  }
  t.true(passes('b', { a: 'damage:', c: 'damage:' }))
  t.true(passes('b', { a: 'rows:', c: 'service:' }))
  t.false(passes('b', { a: 'damage:', c: 'rows:' }), 'one of two equals stays')
  t.false(passes('b', { a: 'damage:', c: 'hints:' }))
  t.false(passes('a', { b: 'damage:', c: '' }), 'c is settled, or of an earlier release')
  t.true(passes('a', { b: 'rows:', c: 'rows:' }, true))
  t.false(passes('b', { a: 'rows:', c: 'rows:' }, true), 'a drain must not empty all volumes in turn')
})
