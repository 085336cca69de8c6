/** Where a request for an atomic key runs, and what its client is told when a round or a forward fails. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import { WireError } from '../../../../src/formats/bytes.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import { ForwardHandler } from '../../../../src/node/5-requests/forward-handler.js'
import { AtomicKeys } from '../../../../src/node/6-features/atomic/atomic-keys.js'
import { Electorates } from '../../../../src/node/6-features/atomic/electorates.js'
import { ANNOUNCED, floorOf, IN_USE } from '../../../../src/protocol/atomic/floor.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { A, AS_IS, B, C, D, FakeNode, type Twist } from '../../../support/scripted/fake-node.js'
import { begin, KEY } from '../../protocol/state-machines.js'

const NAME = { bucket: Buffer.from('b'), key: Buffer.from('k') }
const GET = { kind: 'get' } as const
const INCREMENT = { kind: 'increment', by: 1, ttlMs: 0 } as const
const RENEW = { kind: 'lock', step: 'renew', lease: 'x', ttlMs: 1 } as const
const COUNTED = { status: 'ok', result: 'counted' }
const NOT_APPLIED = { status: 'ok', result: 'read' }
const failed = (code: string, more = {}) => ({ status: 'error', code, ...more })

function serving(owners = [B, C, D], more = {}) {
  const node = new FakeNode()
  node.ring.setOwners(owners)
  node.membership.setFloor(IN_USE)
  const startupMembers = { isTooSmall: false }
  const parts = {
    electorates: new Electorates(node.membership as never),
    startupMembers,
    startingCores: new Set(),
  }
  const raiseFloor = (to: number) => node.membership.setFloor(to)
  const forwards = new ForwardHandler(node.deps())
  const keys = new AtomicKeys(
    node.deps({
      ...parts,
      forwards,
      raiseFloor,
      ...more,
    }),
  )
  /** A `?` marks an unknown outcome. */
  const answers: string[] = []
  const ask = (operation: AtomicOperation, deadlineMs = 5_000) =>
    keys.request({ ...NAME, operation, deadlineMs }, (told) =>
      answers.push(told.status === 'ok' ? told.result : `${told.code}${told.begun === false ? '' : '?'}`),
    )
  /** Ends the oldest conversation, and says what it was. */
  const end = (result?: object) => {
    const { machine, done } = node.begun.shift()!
    const [first] = begin(machine)
    if (result !== undefined) done(result)
    if (first?.kind !== 'send' || first.message.type !== 'forwardAtomic') return 'round'
    return `${first.to[0]}:${first.message.operation.kind}${first.message.ticket ? '+ticket' : ''}`
  }
  return { node, keys, startupMembers, answers, ask, end }
}

test('AtomicKeys forwards to the first able owner ahead of it, with a ticket for a write', (t) => {
  const cases: [string[], AtomicOperation, Twist, string][] = [
    [[B, A, C], INCREMENT, AS_IS, 'b:increment+ticket'],
    [[B, A, C], GET, AS_IS, 'round'],
    [[B, A, C], INCREMENT, ({ down }) => down.add(B), 'round'],
    [[B, C, D], GET, ({ down }) => down.add(B).add(C), 'd:get'],
    [[B, C, D], GET, ({ peers }) => Object.assign(peers, { isStopping: (id: string) => id === B }), 'c:get'],
    [[B, C, D], RENEW, AS_IS, 'b:lock+ticket'],
    [[B, C, D], INCREMENT, ({ down }) => down.add(D), 'b:increment+ticket'],
  ]
  for (const [owners, operation, twist, expected] of cases) {
    const { node, ask, end } = serving(owners)
    twist(node)
    ask(operation)
    t.is(end(), expected, String(twist))
  }
})

test('AtomicKeys sends a write again only if it was certainly not applied', (t) => {
  const cases: [AtomicOperation, object[], string][] = [
    [INCREMENT, [failed('STORAGE_FULL')], 'STORAGE_FULL?'],
    [INCREMENT, [failed('TIMEOUT', { begun: false })], 'TIMEOUT'],
    [INCREMENT, [failed('TIMEOUT'), COUNTED], 'b:get+ticket counted'],
    [INCREMENT, [failed('QUORUM_UNMET'), NOT_APPLIED, COUNTED], 'b:get+ticket b:increment+ticket counted'],
    [INCREMENT, [failed('QUORUM_UNMET'), failed('TIMEOUT')], 'b:get+ticket QUORUM_UNMET?'],
    [INCREMENT, [failed('REPEAT_TOO_LATE'), failed('QUORUM_UNMET')], 'b:increment QUORUM_UNMET?'],
    [INCREMENT, [failed('QUORUM_UNMET', { begun: false }), failed('TIMEOUT')], 'round TIMEOUT'],
    [INCREMENT, [{ status: 'unreached' }, failed('TIMEOUT')], 'round TIMEOUT'],
    [RENEW, [failed('TIMEOUT'), failed('OVERLOADED')], 'b:get+ticket TIMEOUT?'],
    [RENEW, [failed('TIMEOUT'), failed('TIMEOUT'), COUNTED], 'b:get+ticket b:lock+ticket counted'],
    [RENEW, [failed('TIMEOUT'), failed('TIMEOUT'), OVERLOADED], 'b:get+ticket b:lock+ticket TIMEOUT?'],
  ]
  for (const [operation, results, expected] of cases) {
    const { node, keys, ask, end, answers } = serving()
    ask(operation)
    t.is([...results.map(end).slice(1), ...answers].join(' '), expected)
    t.deepEqual([node.begun.length, keys.isBusy], [0, false])
  }
})

test('AtomicKeys decides an acquisition and a release of one turn in one round', (t) => {
  const { node, keys, ask, end, answers } = serving([A, B, C])
  ask({ kind: 'lock', step: 'acquire', lease: 'y', attempt: '1', label: '', ttlMs: 1, queues: true })
  ask({ kind: 'lock', step: 'release', lease: 'x' })
  node.timeline.advance(1)
  end(failed('QUORUM_UNMET'))
  t.deepEqual([keys.counts.rounds, answers], [1, ['QUORUM_UNMET', 'QUORUM_UNMET']])
})

test('AtomicKeys makes no inquiry after the deadline', (t) => {
  const { node, ask, end, answers } = serving()
  ask(INCREMENT)
  node.timeline.advance(5_000)
  end(failed('TIMEOUT'))
  t.deepEqual([answers, node.begun], [['TIMEOUT?'], []])
})

test('AtomicKeys takes the first certain answer about an overdue write', (t) => {
  const [owner, inquiry] = [0, 1]
  const cases: [[number, object][], string[], number][] = [
    [
      [
        [owner, COUNTED],
        [inquiry, NOT_APPLIED],
      ],
      ['counted'],
      2,
    ],
    [
      [
        [owner, OVERLOADED],
        [inquiry, COUNTED],
      ],
      ['counted'],
      2,
    ],
    [
      [
        [owner, OVERLOADED],
        [inquiry, failed('TIMEOUT')],
      ],
      ['OVERLOADED?'],
      2,
    ],
    [
      [
        [inquiry, failed('TIMEOUT')],
        [owner, OVERLOADED],
      ],
      ['OVERLOADED?'],
      2,
    ],
    [
      [
        [inquiry, NOT_APPLIED],
        [owner, failed('REPEAT_TOO_LATE')],
      ],
      [],
      3,
    ],
  ]
  for (const [results, expected, conversations] of cases) {
    const { node, keys, ask, answers } = serving()
    ask(INCREMENT)
    begin(node.begun[owner]!.machine)
    for (let tick = 0; tick < 41; tick++) node.tick(keys, 50)
    for (const [at, result] of results) node.begun[at]!.done(result)
    t.deepEqual([answers, node.begun.length, keys.counts.inquiries], [expected, conversations, 1])
  }
})

test('AtomicKeys holds writes until the cluster has formed, and ends each request at its deadline', (t) => {
  const { node, keys, startupMembers, ask, end, answers } = serving([A, B, C])
  startupMembers.isTooSmall = true
  for (const operation of [GET, GET, INCREMENT]) ask(operation, 100)
  ask(INCREMENT)
  node.tick(keys, 99)
  t.deepEqual([answers, keys.isBusy, keys.sharing], [[], true, 1])
  node.tick(keys, 1)
  end({ status: 'unsettled' })
  t.deepEqual([answers, node.begun], [['TIMEOUT', 'TIMEOUT', 'TIMEOUT'], []])
  startupMembers.isTooSmall = false
  keys.adopted()
  end({ status: 'decided', requests: [], verdicts: [] })
  t.deepEqual([answers.length, keys.isBusy, keys.sharing, keys.counts.rounds], [4, false, 0, 2])
})

test('AtomicKeys bounds the requests of a key, and all requests', (t) => {
  for (const [owners, most] of [
    [[A, B, C], limits.keyQueueOperations + 1],
    [[B, C, D], limits.requestsInFlight],
  ] as const) {
    const { ask, answers } = serving([...owners])
    for (let count = 0; count <= most; count++) ask(GET)
    t.deepEqual(answers, ['OVERLOADED'])
  }
})

test('AtomicKeys runs a forwarded request itself, once, and says that a refused one has not begun', (t) => {
  const { node, keys, end } = serving()
  const rowKey = makeRowKey(atomicBucket(NAME.bucket), NAME.key)
  const message = { type: 'forwardAtomic', id: 1, leftMs: 100, rowKey, operation: RENEW } as const
  for (const id of [1, 1, 2, 3]) keys.handlers.forwardAtomic!(B, { ...message, id })
  t.is(end(failed('QUORUM_UNMET')), 'round')
  t.like(node.messages, [
    { id: 3, outcome: { code: 'OVERLOADED', begun: false } },
    { id: 1, outcome: { begun: false } },
  ])
  t.throws(() => keys.handlers.forwardAtomic!(B, { ...message, rowKey: KEY }), { instanceOf: WireError })
})

test('AtomicKeys lets a restore go on only when its floor is adopted', (t) => {
  const { node, keys } = serving()
  t.true(keys.advanceFloor(50))
  t.false(serving([A], { raiseFloor() {} }).keys.advanceFloor(50))
  node.membership.state = { ...node.membership.state, buckets: [] }
  t.false(keys.advanceFloor(50))
  t.is(floorOf(node.membership.state), ANNOUNCED)
})
