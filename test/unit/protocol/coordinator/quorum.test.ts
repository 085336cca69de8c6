import test from 'ava'
import {
  QuorumTally,
  quorum,
  resolveQuorum,
  withinZone,
} from '../../../../src/protocol/coordinator/quorum.js'
import { Relays } from '../../../../src/protocol/coordinator/relays.js'
import { WriteSender } from '../../../../src/protocol/coordinator/write-sender.js'
import type { Effect } from '../../../../src/protocol/effects.js'
import type { Change } from '../../../../src/protocol/membership/history.js'
import { Zones } from '../../../../src/protocol/membership/zones.js'
import { FIELDS, sent } from '../state-machines.js'

test('quorum is a majority', (t) => {
  t.deepEqual([1, 2, 3, 4, 5].map(quorum), [1, 2, 2, 3, 3])
})

test('names and numbers resolve within 1 … n, everything else is out of range', (t) => {
  t.is(resolveQuorum(undefined, 3), 2)
  t.is(resolveQuorum('one', 3), 1)
  t.is(resolveQuorum('all', 3), 3)
  t.is(resolveQuorum(3, 3), 3)
  t.is(resolveQuorum(4, 3), undefined)
  t.is(resolveQuorum(0, 3), undefined)
  t.is(resolveQuorum(1.5, 3), undefined)
})

test('a node counts once, however often it answers', (t) => {
  const tally = new QuorumTally(['a', 'b', 'c'], 2)
  tally.count('a')
  tally.count('a')
  t.is(tally.got, 1)
  t.false(tally.enough)
  tally.count('b')
  t.true(tally.enough)
})

test('hopeless as soon as those left cannot make it', (t) => {
  const tally = new QuorumTally(['a', 'b', 'c'], 2)
  tally.fail('a')
  t.false(tally.hopeless)
  tally.fail('b')
  t.true(tally.hopeless)
})

test('what failed may still count when it answers after all', (t) => {
  const tally = new QuorumTally(['a', 'b'], 2)
  tally.fail('a')
  tally.count('a')
  tally.count('b')
  t.true(tally.enough)
  tally.fail('a')
  t.true(tally.enough)
})

test('under another table only its owners count', (t) => {
  const tally = new QuorumTally(['a', 'b', 'c'], 2)
  tally.count('a')
  tally.count('b')
  tally.place(['b', 'c', 'd'])
  t.is(tally.got, 1)
  t.is(tally.open, 2)
  t.false(tally.enough)
  tally.count('d')
  t.true(tally.enough)
})

test('while N changes, a write needs the quorum of each list', (t) => {
  const tally = new QuorumTally(['a', 'b', 'c'], 2)
  tally.requireAlsoIn([['a', 'b', 'c', 'd', 'e']], 'quorum')
  for (const node of ['a', 'b']) tally.count(node)
  t.false(tally.enough)
  tally.count('e')
  t.true(tally.enough)
})

/** Capitals are in a second zone. */
const ZONES = Zones.of(
  [...'abcABC'].map((member) => ({ kind: 'join', member, zone: member < 'a' ? 'far' : 'near' }) as Change),
)
const placed = (owners: string, beyond = '') => ({
  ring: { high: 0, low: 0 },
  owners: [...owners],
  beyond: [...beyond],
  zones: ZONES,
})

test('zones needs a second zone, where a fallback counts only beside its owner', (t) => {
  for (const [beyond, sloppy, isMet] of [
    ['cB', true, true],
    ['cB', false, false],
    ['c', true, false],
  ] as const) {
    const placement = placed('abA', beyond)
    const tally = new QuorumTally(placement.owners, 2, sloppy)
    tally.requireTwoZones(placement)
    for (const owner of 'ab') tally.count(owner)
    t.like(tally, { enough: false, hopeless: false })
    tally.fail('A')
    t.is(tally.nextFallback('A', placement, 'a'), beyond.at(-1))
    t.like(tally, { enough: false, hopeless: !isMet })
    tally.countFallback(beyond.at(-1)!)
    t.like(tally, {
      enough: isMet,
      lacksSecondZone: !isMet,
      restsOnFallbacks: true,
      gotWithFallbacks: sloppy ? 3 : 2,
    })
  }
})

test('zones holds for each list of a moving partition that has two zones', (t) => {
  const tally = new QuorumTally([...'abA'], 2)
  tally.requireAlsoIn([[...'abB'], [...'abc']], 'zones')
  tally.requireTwoZones(placed('abA'))
  for (const owner of 'abA') tally.count(owner)
  t.false(tally.enough)
  tally.count('B')
  t.like(tally, { enough: true, allAnswered: false })
})

test('local borrows only when its zone has failed, with half of it and a majority of all', (t) => {
  const cases = [
    ['ab', '', true, false],
    ['aAB', '', false, false],
    ['aAB', 'b', true, false],
    ['aA', 'b', false, false],
    ['aA', 'bBC', false, true],
    ['ABC', 'ab', false, true],
  ] as const
  for (const [counted, failed, enough, hopeless] of cases) {
    const placement = placed('abABC', 'c')
    const tally = new QuorumTally(placement.owners, 3, true)
    tally.requireLocal(placement, 'near')
    for (const owner of counted) tally.count(owner)
    for (const owner of failed) tally.fail(owner)
    t.like(tally, { enough, hopeless })
    t.deepEqual(
      [...'Aa'].map((owner) => tally.nextFallback(owner, placement, 'a')),
      [undefined, 'c'],
    )
  }
  t.deepEqual(withinZone(placed('ab'), 'far').owners, ['a', 'b'])
})

test('owners behind a relay get a write directly once the relay has failed or is late', (t) => {
  for (const [failed, nowMs, expected] of [
    ['', 59, ''],
    ['b', 20, ''],
    ['', 60, 'C'],
    ['A', 20, 'C'],
  ] as const) {
    const placement = placed('abABC')
    const sender = new WriteSender(FIELDS, {
      id: 1,
      self: 'a',
      placement,
      needed: 2,
      durableBy: 'self',
      canRelay: () => true,
    })
    const tally = new QuorumTally(['a', 'b'], 2)
    const out: Effect[] = []
    t.deepEqual([sender.chooseRelays(tally, 20), sender.lateMs], [['B', 'C'], 60])
    tally.count('B')
    tally.fail(failed)
    sender.checkRelays(tally, nowMs, out)
    t.deepEqual([sent(out), sender.chooseRelays(tally, 20)], [expected ? ['C:replicaWrite'] : [], []])
  }
  t.deepEqual(new Relays({ ...placed('aAB'), others: [['c']] }, ['A', 'B'], 0, 1).behind, [])
})

test('a far fallback of a near owner makes no second zone, and without zones the words change nothing', (t) => {
  const placement = placed('abA', 'B')
  const tally = new QuorumTally(placement.owners, 2, true)
  tally.requireTwoZones(placement)
  tally.count('a')
  for (const owner of 'bA') tally.fail(owner)
  tally.countFallback(tally.nextFallback('b', placement, 'a')!)
  t.false(tally.enough)
  const { zones: _, ...plain } = placement
  tally.place(plain.owners, 1)
  tally.requireLocal(plain, 'near')
  tally.requireTwoZones(plain)
  t.true(tally.enough)
})

test('a sloppy quorum does without a pending list only if that is out of reach, and needs no more copies', (t) => {
  const verdictOf = (sloppy: boolean, pending: string, failed: string) => {
    const tally = new QuorumTally([...'abc'], 2, sloppy)
    tally.requireAlsoIn([[...pending]], 'quorum')
    for (const node of 'ab') tally.count(node)
    for (const node of failed) tally.fail(node)
    if (tally.enough) return tally.restsOnFallbacks ? 'marked' : 'unmarked'
    return tally.hopeless ? 'fails' : 'waits'
  }
  t.is(verdictOf(true, 'abd', 'd'), 'unmarked')
  t.is(verdictOf(true, 'ade', 'd'), 'waits')
  t.is(verdictOf(true, 'ade', 'de'), 'marked')
  t.is(verdictOf(false, 'ade', 'de'), 'fails')
  t.is(verdictOf(true, 'abdef', 'def'), 'fails')
})
