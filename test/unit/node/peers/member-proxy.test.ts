/** Proxied requests, with two nodes and the link between them. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ByteWriter } from '../../../../src/formats/bytes.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import { Services } from '../../../../src/node/1-base/service.js'
import {
  type Answered,
  MemberProxy,
  type MemberProxyDeps,
} from '../../../../src/node/2-local/peers/member-proxy.js'
import type { Effect } from '../../../../src/protocol/effects.js'
import {
  decodeBatch,
  encodeMessage,
  type MemberRequest,
  type Message,
  type ProxyMessage,
} from '../../../../src/wire/messages.js'

const VIEW: MemberRequest = { kind: 'view' }
const PAGE: MemberRequest = { kind: 'rows', from: new Uint8Array(0), to: new Uint8Array(0) }
const rows = (bytes: number): MemberRequest => {
  return { kind: 'restore', history: '', rounds: 0, reaped: 'hold', rows: Buffer.alloc(bytes) }
}

type Done = (outcome: Answered | Failure) => void

/** n1 is the proxy and n2 the target. Messages travel as bytes when the test says so. */
function pair() {
  const state = {
    nowMs: 0,
    isConnected: true,
    grants: true,
    spent: 0,
    /** Bytes that n2 can send before its window is full. */
    windowBytes: Number.POSITIVE_INFINITY,
  }
  const timers: (() => void)[] = []
  const sent: { to: 'n1' | 'n2'; message: ProxyMessage }[] = []
  /** The requests that n2 received, for the test to answer. */
  const asked: { request: MemberRequest; leftMs: number; done: Done }[] = []
  let ids = 0
  const facts = ['n1', 'n2'].map((id) => ({ id, name: id, address: `${id}:1` }))
  const changes = facts.map(({ id }) => ({ kind: 'join', member: id }))
  const node = (self: 'n1' | 'n2') => {
    const peer = self === 'n1' ? 'n2' : 'n1'
    const memberProxy: MemberProxy = new MemberProxy({
      clock: { monotonicMs: () => state.nowMs, wallMs: () => 0 },
      scheduler: { after: (_: number, work: () => void) => void timers.push(work) },
      membership: { state: { facts, changes } },
      peers: { isConnected: () => state.isConnected },
      governor: {
        may: () => state.grants,
        spend: (_: string, units: number) => {
          state.spent += units
        },
      },
      conversations: { nextId: () => ++ids },
      perform: ({ message }: Effect & { kind: 'send' }) =>
        sent.push({ to: peer, message: message as ProxyMessage }),
      post: (_: string, message: ProxyMessage, id: number) => {
        const bytes =
          message.type === 'proxyAnswer' && message.outcome.status === 'ok' ? message.outcome.body.length : 0
        if (bytes > state.windowBytes) setImmediate(() => memberProxy.step(id, { kind: 'unsent', to: peer }))
        else sent.push({ to: peer, message })
      },
      answer: (request: MemberRequest, deadlineMs: number, done: Done) =>
        asked.push({ request, leftMs: deadlineMs - state.nowMs, done }),
    } as unknown as MemberProxyDeps)
    return memberProxy
  }
  const nodes = { n1: node('n1'), n2: node('n2') }
  const slices = { run: <T>(_: string, slice: () => T): T => slice() }
  const services = { n1: new Services(slices, [nodes.n1]), n2: new Services(slices, [nodes.n2]) }
  /** Delivers all messages in transit. */
  const deliver = (): void => {
    for (const { to, message } of sent.splice(0)) {
      const writer = new ByteWriter()
      encodeMessage(writer, message)
      decodeBatch(writer.take(), (read: Message) =>
        services[to].routeOf(read.type)!.handle(to === 'n1' ? 'n2' : 'n1', read),
      )
    }
  }
  const ask = (request: MemberRequest, deadlineMs = 1_000, to = 'n2') => {
    const outcomes: (Answered | Failure)[] = []
    nodes.n1.pass(to, request, deadlineMs, (outcome) => outcomes.push(outcome))
    return outcomes
  }
  const turnTimers = (): void => {
    for (const work of timers.splice(0)) work()
  }
  return { ...nodes, state, sent, asked, deliver, ask, turnTimers }
}

const ok = (bytes: number): Answered => ({ status: 'ok', body: Buffer.alloc(bytes, 7) })
const codes = (outcomes: readonly (Answered | Failure)[]) =>
  outcomes.map((outcome) => (outcome.status === 'error' ? outcome.code : outcome.body.length))

test('a request is proxied to its member with the remaining time, and the answer is returned', (t) => {
  const { ask, asked, deliver, state, sent } = pair()
  state.nowMs = 300
  const outcomes = ask(PAGE)
  deliver()
  t.is(asked.length, 1)
  t.deepEqual(asked[0]!.request.kind, 'rows')
  t.is(asked[0]!.leftMs, 700)
  asked[0]!.done(ok(5))
  deliver()
  t.deepEqual(codes(outcomes), [5])
  deliver()
  t.deepEqual(sent, [])
})

test('a failure of the member is returned unchanged', (t) => {
  const { ask, asked, deliver } = pair()
  const outcomes = ask(PAGE)
  deliver()
  asked[0]!.done({ status: 'error', code: 'NOT_READY', message: 'Not now.', numbers: { n: 3 } })
  deliver()
  t.like(outcomes[0]!, { status: 'error', code: 'NOT_READY', message: 'Not now.', numbers: { n: 3 } })
})

test('a request for an unreachable member fails at once, and nothing is sent', (t) => {
  const { ask, state, sent } = pair()
  state.isConnected = false
  t.like(ask(VIEW)[0]!, { code: 'NOT_PASSED_ON' })
  t.regex((ask(VIEW)[0] as Failure).message!, /^n2 cannot be reached/)
  t.regex((ask(VIEW, 1_000, 'n9')[0] as Failure).message!, /knows no member/)
  t.deepEqual(sent, [])
})

test('after a broken link a request counts as not done, but the outcome of restored rows is unknown', (t) => {
  const { ask, deliver, n1, state } = pair()
  const [page, restored] = [ask(PAGE), ask(rows(10))]
  deliver()
  state.isConnected = false
  n1.away({ kind: 'lost', to: 'n2' })
  t.deepEqual(codes([...page, ...restored]), ['NOT_PASSED_ON', 'TIMEOUT'])
})

test('a request that times out before it is sent counts as not done, and a late answer is ignored', (t) => {
  const { ask, asked, deliver, n1, state, turnTimers } = pair()
  const left = ask(PAGE)
  deliver()
  state.grants = false
  const waits = ask(PAGE)
  state.nowMs = 1_000
  n1.waits.expire(state.nowMs)
  t.deepEqual(codes([...left, ...waits]), ['TIMEOUT', 'OVERLOADED'])
  state.grants = true
  turnTimers()
  asked[0]!.done(ok(5))
  deliver()
  deliver()
  t.is(asked.length, 1)
  t.is(left.length, 1)
})

test('pages wait for the rate limit, and are charged by their size', (t) => {
  const { ask, asked, deliver, state, turnTimers } = pair()
  state.grants = false
  const outcomes = ask(PAGE)
  deliver()
  turnTimers()
  t.is(asked.length, 0)
  state.grants = true
  turnTimers()
  deliver()
  asked[0]!.done(ok(2 * limits.peerPieceBytes))
  deliver()
  t.deepEqual(codes(outcomes), [2 * limits.peerPieceBytes])
  t.is(state.spent, 2)
})

test('pages use only part of the window: the next is sent when the previous one is acknowledged', (t) => {
  const { ask, asked, deliver, sent } = pair()
  const outcomes = Array.from({ length: 6 }, () => ask(PAGE))
  deliver()
  for (const { done } of asked) done(ok(1_500_000))
  const pages = () => sent.filter(({ message }) => message.type === 'proxyAnswer').length
  t.is(pages(), 2)
  t.is(codes(outcomes.flat()).length, 0)
  // Two answers arrive and are acknowledged, then two more are sent.
  deliver()
  deliver()
  t.is(codes(outcomes.flat()).length, 2)
  t.is(pages(), 2)
  for (let turns = 0; turns < 6; turns++) deliver()
  t.deepEqual(codes(outcomes.flat()), Array(6).fill(1_500_000))
})

test('rows for another member are limited to the same part of the window', (t) => {
  const { ask, asked, deliver } = pair()
  const outcomes = [ask(rows(3_000_000)), ask(rows(3_000_000)), ask(VIEW)]
  deliver()
  t.deepEqual(
    asked.map(({ request }) => request.kind),
    ['restore', 'view'],
  )
  asked[0]!.done(ok(1))
  deliver()
  deliver()
  t.is(asked.length, 3)
  t.deepEqual(outcomes.map(codes), [[1], [], []])
})

test('an answer is sent again until its deadline if client traffic fills the window', async (t) => {
  const { ask, asked, deliver, state, turnTimers, n2 } = pair()
  const turn = () => new Promise((resolve) => setImmediate(resolve))
  const [first, second] = [ask(PAGE), ask(PAGE, 2_000)]
  deliver()
  state.windowBytes = 1_000
  for (const { done } of asked) done(ok(5_000))
  await turn()
  state.nowMs = 1_500
  n2.tick(state.nowMs)
  state.windowBytes = 10_000
  turnTimers()
  deliver()
  t.deepEqual([codes(first), codes(second)], [[], [5_000]])
})

test('requests beyond the limit for one member are refused, and so are those too large for a message', (t) => {
  const { ask, asked, deliver } = pair()
  const begun = Array.from({ length: limits.proxiedAtOnce }, () => ask(PAGE))
  t.deepEqual(codes(ask(PAGE)), ['OVERLOADED'])
  t.deepEqual(codes(ask(rows(limits.peerMessageBytes + 1))), ['NOT_PASSED_ON'])
  deliver()
  asked[0]!.done(ok(limits.peerMessageBytes + 1))
  deliver()
  t.deepEqual(codes(begun[0]!), ['NOT_PASSED_ON'])
  t.deepEqual(codes(ask(PAGE)), [])
})
