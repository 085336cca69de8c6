import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import {
  agreedState,
  type ListEffect,
  ListMachine,
  type ListTask,
} from '../../../../src/protocol/coordinator/list.js'
import { type KeyState, ReplicaStatus } from '../../../../src/wire/messages.js'
import { objectOf } from '../../../support/model/objects.js'

const NOTHING = new Uint8Array(0)
const OBJECT = objectOf('x', { value: 'v' })

/** Every member is an owner of every key. `pages`: by member, and `goesOn` names those that have more. */
function played(pages: Record<string, KeyState[]>, task: Partial<ListTask> = {}, goesOn = '') {
  const members = Object.keys(pages)
  const machine = new ListMachine({
    ...{ id: 1, members, voters: [members], r: 'quorum', partitionOf: () => 0 },
    ...{ question: { type: 'ping', id: 1 }, reverse: false, limit: 1_000, deadlineMs: 1 },
    ...task,
  })
  const out: ListEffect[] = []
  for (const [from, keys] of Object.entries(pages)) {
    const page = { id: 1, status: ReplicaStatus.ok, incomplete: false, state: NOTHING, keys }
    const message = { type: 'keyPage', ...page, done: !goesOn.includes(from) } as const
    machine.step({ kind: 'answer', from, message }, out)
  }
  return { machine, out }
}

/** A key for each letter. Capitals stand for deleted keys. */
function held(letters: string, more: Partial<KeyState> = {}): KeyState[] {
  return [...letters].map((letter) => ({
    key: Buffer.from(letter.toLowerCase()),
    live: letter !== letter.toUpperCase(),
    digest: new Uint8Array(16),
    ...more,
  }))
}

function told([effect]: ListEffect[]): string {
  if (effect?.kind !== 'done' || effect.outcome.status !== 'ok') return `${effect?.kind}`
  return `${effect.outcome.entries.map(({ key }) => key).join('')}, next ${effect.outcome.next}`
}

test('keys whose replicas differ are read a few at a time, and all are listed', (t) => {
  const keys = Array.from({ length: 100 }, (_, key) => Buffer.from(`${1000 + key}`))
  const page = (at: number) => keys.map((key) => ({ key, live: true, digest: new Uint8Array(16).fill(at) }))
  const { machine, out } = played({ a: page(0), b: page(1) })
  for (let effect = out[0]; effect?.kind === 'read-key'; effect = out[0]) {
    t.true(out.length <= limits.listPageReads)
    out.shift()
    machine.keyRead(effect.key, { status: 'ok', object: OBJECT }, out)
  }
  t.is(told(out), `${keys.join('')}, next undefined`)
})

test('a page ends where the shortest unfinished answer does, in both directions', (t) => {
  t.is(told(played({ x: held('abcd'), y: held('ab') }, {}, 'xy').out), 'ab, next b')
  t.is(told(played({ x: held('dcba'), y: held('dc') }, { reverse: true }, 'xy').out), 'dc, next c')
})

test('a page that runs out of time ends before its first undecided key', (t) => {
  const { machine } = played({ x: held('abcd'), y: held('bd') })
  const out: ListEffect[] = []
  machine.cutShort(out)
  t.is(out.length, 0)
  machine.keyRead(Buffer.from('a'), { status: 'ok', object: OBJECT }, out)
  machine.expire(out)
  t.is(told(out), 'ab, next b')
})

test('deleted keys take no room', (t) => {
  const task = { limit: 2, conflicts: false }
  const of = (letters: string) => told(played({ x: held(letters), y: held(letters) }, task).out)
  t.is(of('ABcDeFg'), 'ce, next e')
  t.is(of('ABcDE'), 'c, next undefined')
})

test('a value is taken from one owner only if the others vouch for it', (t) => {
  const task = { visible: (stored: Uint8Array) => stored }
  const x = held('a', { object: OBJECT })
  t.like(played({ x, y: held('a') }, task).out[0], { outcome: { entries: [{ object: OBJECT }] } })
  t.is(told(played({ x, y: held('a', { digest: new Uint8Array(16).fill(1) }) }, task).out), 'read-key')
  t.is(told(played({ x, y: [] }, task).out), 'read-key')
  t.is(told(played({ x: held('a'), y: held('a') }, task).out), 'read-key', 'no owner has sent it')
})

test('a listing of conflicts examines as many keys as its limit, and trusts only marks that all agree on', (t) => {
  const keys = [...held('a', { conflict: false }), ...held('bc', { conflict: true })]
  const listed = (y = keys) => told(played({ x: keys, y }, { conflicts: true, limit: 2 }).out)
  t.deepEqual([listed(), listed(held('abc', { conflict: false }))], ['b, next b', 'read-key'])
})

test('a key is read unless enough owners hold it alike, and a failed read ends the listing once', (t) => {
  const undigested = held('a', { digest: NOTHING })
  for (const [x, y] of [
    [held('a'), held('A')],
    [undigested, undigested],
  ])
    t.is(told(played({ x: x!, y: y! }).out), 'read-key')
  t.is(agreedState(held('a'), 2), undefined)
  const { machine } = played({ x: held('ab'), y: [] })
  const out: ListEffect[] = []
  machine.step({ kind: 'lost', to: 'z' }, out)
  machine.keyRead(Buffer.from('a'), OVERLOADED, out)
  machine.expire(out)
  t.deepEqual(out, [{ kind: 'done', conversation: 1, outcome: OVERLOADED }])
})

test('a page does not count if it is stale, incomplete, or does not tell how far it reaches', (t) => {
  const page = {
    type: 'keyPage',
    id: 1,
    status: ReplicaStatus.ok,
    incomplete: false,
    state: NOTHING,
    keys: [],
    done: true,
  } as const
  const answers = [{ status: ReplicaStatus.stale }, { incomplete: true }, { done: false }].map(
    (fields) => ({ kind: 'answer', from: 'y', message: { ...page, ...fields } }) as const,
  )
  for (const input of [
    ...answers,
    ...(['unsent', 'lost', 'suspected'] as const).map((kind) => ({ kind, to: 'y' })),
  ]) {
    const { machine, out } = played({ x: held('a') }, { members: ['x', 'y'], voters: [['x', 'y']] })
    machine.step(input, out)
    t.like(out.at(-1), { outcome: { code: 'QUORUM_UNMET' } })
    t.is(machine.isStale, input === answers[0])
  }
})

test('a key that its read finds deleted or missing is not listed', (t) => {
  const { machine } = played({ x: held('abc'), y: [] })
  const out: ListEffect[] = []
  for (const [key, object] of Object.entries({
    a: objectOf('x', { tombstone: true }),
    b: undefined,
    c: OBJECT,
  }))
    machine.keyRead(Buffer.from(key), { status: 'ok', object }, out)
  t.is(told(out), 'c, next undefined')
})

test('a query lists a key where its value stands, if that is within the page', (t) => {
  const at = (term: string, key: string) => Buffer.from(`\x05${term}\0${key}`)
  const x = [at('c', '1'), at('e', '2')].flatMap((key) => held('k', { key, object: OBJECT }))
  const listed = (term: string) => {
    const place = (key: Uint8Array) => (`${key}` === '1' ? at(term, '1') : undefined)
    const task = { visible: (stored: Uint8Array) => stored, query: { place, after: at('b', '0') } }
    return told(played({ x, y: x }, task, 'x').out).split(',')[0]
  }
  t.deepEqual([...'abdf'].map(listed), ['', `${at('b', '1')}`, `${at('d', '1')}`, ''])
})
