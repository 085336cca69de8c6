import test from 'ava'
import { makeRowKey, objectDigest } from '../../../../src/kernel/index.js'
import { InFlightTracker } from '../../../../src/node/1-base/in-flight-tracker.js'
import type { Input } from '../../../../src/protocol/effects.js'
import {
  allKeys,
  bothKeys,
  flushBarrier,
  type GcEffect,
  GcRound,
  hasKey,
  keysIn,
  noKeys,
} from '../../../../src/protocol/tombstone-gc/round.js'
import { GcWatchList } from '../../../../src/protocol/tombstone-gc/watch-list.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import { objectOf } from '../../../support/model/objects.js'

const STATE = new Uint8Array(16)
const key = (name: string) => makeRowKey(Buffer.from('b'), Buffer.from(name))
const candidate = (name: string, owners: string[]) => ({
  rowKey: key(name),
  isLive: false,
  digest: new Uint8Array(16),
  owners,
})

/** Four members, of whom d owns nothing; two keys. */
function begin() {
  const keys = [candidate('k1', ['a', 'b', 'c']), candidate('k2', ['a', 'b', 'c'])]
  const members = ['a', 'b', 'c', 'd']
  const round = new GcRound({ id: 7, self: 'a', members, state: STATE, keys, deadlineMs: 1_000 })
  const out: GcEffect[] = []
  round.start(out)
  return { round, out }
}

/** The recipient and type of each message sent since the last call. */
function sent(out: GcEffect[]): string[] {
  const found = out.flatMap((effect) =>
    effect.kind === 'send' ? [`${effect.message.type} ${effect.to}`] : [],
  )
  out.length = 0
  return found
}

function answer(
  round: GcRound,
  from: string,
  type: 'gcAnswer' | 'gcDropped',
  clean: number,
  out: GcEffect[],
  status: 0 | 2 | 4 = 0,
): void {
  round.step({ kind: 'answer', from, message: { type, id: 7, status, clean: Uint8Array.of(clean) } }, out)
}

test('nothing goes before every member has confirmed twice, and the coordinator drops last', (t) => {
  const { round, out } = begin()
  t.deepEqual(sent(out), ['gcAsk a', 'gcAsk b', 'gcAsk c', 'gcAsk d'])
  for (const member of ['a', 'b', 'c']) answer(round, member, 'gcAnswer', 3, out)
  t.deepEqual(sent(out), [])
  answer(round, 'd', 'gcAnswer', 3, out)
  t.deepEqual(sent(out), ['gcAgree a', 'gcAgree b', 'gcAgree c', 'gcAgree d'])
  for (const member of ['d', 'c', 'b']) answer(round, member, 'gcAnswer', 3, out)
  t.deepEqual(sent(out), [])
  answer(round, 'a', 'gcAnswer', 1, out)
  t.deepEqual(sent(out), ['gcDrop b', 'gcDrop c'])
  answer(round, 'b', 'gcDropped', 1, out)
  answer(round, 'c', 'gcDropped', 1, out)
  t.deepEqual(sent(out), ['gcDrop a'])
  answer(round, 'a', 'gcDropped', 1, out)
  t.deepEqual(out, [{ kind: 'ended', outcome: { collected: [0], stoppedBy: [] } }])
})

test('one member that is away, refuses or is silent stops the round and is named', (t) => {
  const stopped = (run: (round: GcRound, out: GcEffect[]) => void) => {
    const { round, out } = begin()
    sent(out)
    run(round, out)
    const [effect] = out
    return effect?.kind === 'ended' ? effect.outcome.stoppedBy : 'goes on'
  }
  t.deepEqual(
    stopped((round, out) => round.step({ kind: 'lost', to: 'd' }, out)),
    [{ member: 'd', reason: 'away' }],
  )
  t.deepEqual(
    stopped((round, out) => answer(round, 'c', 'gcAnswer', 3, out, 4)),
    [{ member: 'c', reason: 'stale' }],
  )
  t.deepEqual(
    stopped((round, out) => {
      for (const member of ['a', 'b', 'c']) answer(round, member, 'gcAnswer', 3, out)
      round.tick(1_000, out)
    }),
    [{ member: 'd', reason: 'silent' }],
  )
  // Repeated answers and answers of non-members are ignored.
  t.is(
    stopped((round, out) => {
      answer(round, 'd', 'gcAnswer', 3, out)
      round.step({ kind: 'lost', to: 'd' }, out)
      answer(round, 'e', 'gcAnswer', 0, out)
    }),
    'goes on',
  )
})

test('an owner that keeps its row keeps the conductor from letting go', (t) => {
  const { round, out } = begin()
  for (const member of ['a', 'b', 'c', 'd']) answer(round, member, 'gcAnswer', 3, out)
  for (const member of ['a', 'b', 'c', 'd']) answer(round, member, 'gcAnswer', 3, out)
  answer(round, 'b', 'gcDropped', 3, out)
  answer(round, 'c', 'gcDropped', 2, out)
  const last = out.at(-1)
  t.true(last?.kind === 'send' && last.message.type === 'gcDrop' && last.to === 'a')
  t.deepEqual(last?.kind === 'send' && last.message.type === 'gcDrop' && [...last.message.clean], [2])
})

test('a key that nobody finds clean ends the round; so does another membership', (t) => {
  const { round, out } = begin()
  for (const member of ['a', 'b', 'c', 'd']) answer(round, member, 'gcAnswer', 0, out)
  t.deepEqual(out.at(-1), { kind: 'ended', outcome: { collected: [], stoppedBy: [] } })
  const other = begin()
  other.round.abandon(other.out)
  t.is(other.out.at(-1)?.kind, 'ended')
})

test('whatever touches a key spoils it for the rounds that watch it, and for no other', (t) => {
  const gcWatchList = new GcWatchList()
  const keys = [candidate('k1', []), candidate('k2', [])]
  gcWatchList.begin('a', 7, STATE, keys, 0)
  gcWatchList.begin('b', 9, STATE, [candidate('k3', [])], 0)
  gcWatchList.touched(key('k2'))
  gcWatchList.touched(key('another'))
  t.deepEqual(keysIn(gcWatchList.cleanOf('a', 7)!.clean, 2), [0])
  t.deepEqual(keysIn(gcWatchList.cleanOf('b', 9)!.clean, 1), [0])
  t.is(gcWatchList.cleanOf('a', 8), undefined)
  // A key that the coordinator has ruled out stays out.
  t.deepEqual(keysIn(gcWatchList.cleanOf('a', 7, Uint8Array.of(2))!.clean, 2), [])
  gcWatchList.begin('a', 8, STATE, keys, 0)
  t.is(gcWatchList.cleanOf('a', 7), undefined)
  t.deepEqual(keysIn(gcWatchList.cleanOf('a', 8)!.clean, 2), [0, 1])
  gcWatchList.tick(60_000)
  t.is(gcWatchList.cleanOf('a', 8), undefined)
})

test('a key of two rounds stays watched for the one that goes on', (t) => {
  const gcWatchList = new GcWatchList()
  const keys = [candidate('k1', []), candidate('k2', [])]
  gcWatchList.begin('a', 7, STATE, keys, 0)
  gcWatchList.begin('b', 9, STATE, keys, 0)
  gcWatchList.touched(key('k1'))
  t.deepEqual(keysIn(gcWatchList.cleanOf('a', 7)!.clean, 2), [1])
  t.deepEqual(keysIn(gcWatchList.cleanOf('b', 9)!.clean, 2), [1])
  gcWatchList.end('a')
  gcWatchList.touched(key('k2'))
  t.deepEqual(keysIn(gcWatchList.cleanOf('b', 9)!.clean, 2), [])
})

test('a key that is collected again is known from then on, and many others push it out', (t) => {
  const gcWatchList = new GcWatchList()
  const object = objectOf('x', { value: 'v' })
  const digest = new Uint8Array(16)
  objectDigest(object, digest)
  const collect = (name: string, nowMs: number) => {
    gcWatchList.begin('a', 7, STATE, [{ rowKey: key(name), digest }], nowMs)
    gcWatchList.collect('a', 7, allKeys(1), nowMs)
  }
  collect('again', 0)
  collect('again', 20_000)
  gcWatchList.tick(30_000)
  t.true(gcWatchList.isCollected(key('again'), object))
  for (let index = 0; index < 16_384; index++) collect(`k${index}`, 30_000)
  t.false(gcWatchList.isCollected(key('again'), object))
  t.true(gcWatchList.isCollected(key('k0'), object))
})

test('what was agreed to go is known for a while, that very state only', (t) => {
  const gcWatchList = new GcWatchList()
  const object = objectOf('x', { value: 'v' })
  const digest = new Uint8Array(16)
  objectDigest(object, digest)
  gcWatchList.begin('a', 7, STATE, [{ rowKey: key('k1'), digest }], 0)
  t.false(gcWatchList.isCollected(key('k1'), object))
  t.is(gcWatchList.collect('a', 8, allKeys(1), 0), undefined)
  t.is(gcWatchList.collect('a', 7, allKeys(1), 0)?.length, 1)
  t.true(gcWatchList.isCollected(key('k1'), object))
  t.false(gcWatchList.isCollected(key('k2'), object))
  t.false(gcWatchList.isCollected(key('k1'), objectOf('y', { value: 'v' })))
  gcWatchList.tick(30_000)
  t.false(gcWatchList.isCollected(key('k1'), object))
})

/** The members that have answered a flush when it ends. Undefined if it goes on. */
function flushed(others: string[], inputs: Input[], isLate = false): string[] | undefined {
  const flush = flushBarrier(5, others, 1_000)
  const out: Parameters<typeof flush.start>[1] = []
  flush.start(0, out)
  for (const input of inputs) flush.step(input, 0, out)
  if (isLate) flush.expire(1_000, out)
  const end = out.find((effect) => effect.kind === 'done')
  return end && [...end.outcome.answers.keys()]
}

test('a flush is complete when all others have answered, and fails with the first that is away', (t) => {
  const answer = (from: string): Input => ({ kind: 'answer', from, message: { type: 'gcFlushed', id: 5 } })
  t.is(flushed(['b', 'c'], [answer('b'), answer('b'), answer('z')]), undefined)
  t.deepEqual(flushed(['b', 'c'], [answer('b'), answer('c')]), ['b', 'c'])
  for (const kind of ['unsent', 'lost', 'suspected'] as const)
    t.deepEqual(flushed(['b', 'c'], [{ kind, to: 'b' }, answer('b'), answer('c')]), [])
  t.is(flushed(['b', 'c'], [answer('b'), { kind: 'lost', to: 'b' }]), undefined)
  t.deepEqual(flushed([], []), [])
})

test('a drain waits for what is under way, and not for what begins afterwards', (t) => {
  const drain = new InFlightTracker()
  const over: string[] = []
  drain.after(() => over.push('nothing'))
  t.deepEqual(over, ['nothing'])
  const [first, second] = [drain.enter(), drain.enter()]
  drain.after(() => over.push('both'))
  const later = drain.enter()
  drain.leave(second)
  t.deepEqual(over, ['nothing'])
  drain.after(() => over.push('all'))
  drain.leave(first)
  t.deepEqual(over, ['nothing', 'both'])
  drain.leave(later)
  t.deepEqual(over, ['nothing', 'both', 'all'])
})

test('sets of keys: any bytes of a peer will do', (t) => {
  const keys = allKeys(10)
  t.deepEqual([...keys], [0xff, 0x03])
  t.deepEqual(keysIn(bothKeys(keys, Uint8Array.of(0x81)), 10), [0, 7])
  t.deepEqual(keysIn(bothKeys(keys, new Uint8Array(100).fill(0xff)), 10).length, 10)
  t.false(hasKey(noKeys(3), 1))
  t.false(hasKey(new Uint8Array(0), 500))
})

test('a flush fails at its deadline, and heeds only the members that it waits for', (t) => {
  const inputs: Input[] = [
    { kind: 'lost', to: 'z' },
    { kind: 'answer', from: 'b', message: { type: 'pong', id: 5 } },
  ]
  t.deepEqual([flushed(['b'], inputs), flushed(['b'], inputs, true)], [undefined, []])
})

test('the last step goes to members that are no owners only if they may remove hints', (t) => {
  const expiry = { expiryMs: 1, newest: false }
  const cases = [
    [undefined, {}, 'gcAsk', 'a'],
    [undefined, { expiry }, 'expiryAsk', 'a'],
    [undefined, { skipsHistory: true }, 'expiryAsk', 'a'],
    [[], { expiry }, 'removalAsk', 'b'],
  ] as const
  for (const [without, fields, type, to] of cases) {
    const keys = [candidate('x', ['a']), { ...candidate('y', ['a']), ...fields }]
    const round = new GcRound({
      id: 1,
      self: 'a',
      members: ['a', 'b'],
      without,
      state: STATE,
      keys,
      deadlineMs: 1,
    })
    const out: GcEffect[] = []
    const message = { type: 'gcAnswer', id: 1, status: ReplicaStatus.ok, clean: allKeys(2) } as const
    round.start(out)
    round.step({ kind: 'lost', to: 'z' }, out)
    round.step({ kind: 'answer', from: 'z', message: { ...message, clean: noKeys(2) } }, out)
    for (const from of `abab${to}`) round.step({ kind: 'answer', from, message }, out)
    t.like([out[0], out.at(-1)], [{ message: { type } }, { to, message: { type: 'gcDrop' } }])
  }
})
