/** What a server spends on a request's token (with decoding the key) and on its fair share, without the network and the database. */
import { TokenSet } from '../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../src/server/access.js'
import { FairShares } from '../../src/server/fair-shares.js'
import type { Exchange } from '../../src/server/http/exchange.js'
import { authorize } from '../../src/server/http/server.js'
import { classify, keyOf } from '../../src/server/http/url.js'
import { narrowRequestOf } from '../../src/server/narrow-token.js'
import { type ServerOptions, ServerState } from '../../src/server/state.js'
import { keyField } from '../../src/server/websocket/fields.js'
import { authorizeOp, OPS } from '../../src/server/websocket/operations.js'
import * as option from '../support/harness/options.js'
import { options } from '../support/harness/run.js'

const { rounds } = options({ rounds: option.whole(15, 'rounds of each kind, of which the fastest counts') })
const CALLS = 20_000
/** More than a server caches. */
const MANY = 4_000

const storedTokens = Array.from({ length: MANY }, (_, at) => `rotunda_${String(at).padEnd(43, 'x')}`)
const grants = (['read', 'write'] as const).flatMap((scope) =>
  ['carts', 'orders'].map((prefix) => ({ scope, prefix, exact: true as const })),
)
const tokenBook = new TokenSet(
  storedTokens.map((token) => ({
    hash: hashOf(token),
    name: token,
    madeMs: 1,
    endsMs: 0,
    revoked: false,
    grants,
  })),
)
const server = new ServerState({
  database: { tokenBook, clusterId: 'c'.repeat(32) },
  clock: { wallMs: () => Date.now(), monotonicMs: () => performance.now() },
  secrets: [Buffer.from('a secret')],
  allowedHosts: [],
  requireAuth: true,
} as unknown as ServerOptions)
const { access } = server
const callerOf = (token: string) => access.callerBy(undefined, `Bearer ${token}`)
const allow = [
  { bucket: 'carts', key: 'alice', write: true },
  { bucket: 'orders', prefix: 'alice/' },
]
const narrowTokens = storedTokens.map(
  (_, at) =>
    access.narrow(callerOf(storedTokens[0]!), narrowRequestOf({ subject: `user${at}`, allow })).token,
)

/** The parser makes a new string of each header, so making one is part of the time. */
function overHttp(tokens: readonly string[]): (call: number) => void {
  const headers = tokens.map((token) => Buffer.from(`Bearer ${token}`))
  return (call) => {
    const target = classify('/v1/kv/carts/alice')
    const request = {
      socket: {},
      fields: { authorization: headers[call % headers.length]!.toString('latin1') },
    }
    authorize({ server, target, request } as unknown as Exchange, { needs: 'write', keys: 'key' })
    keyOf(target)
  }
}

function overWebSocket(token: string): () => void {
  const [caller, put] = [callerOf(token), OPS.get('put')!]
  return () => {
    const fields = { op: 'put', bucket: 'carts', key: 'alice' }
    authorizeOp(server, caller, put, fields)
    keyField(fields)
  }
}

const shares = new FairShares()
const KINDS: Readonly<Record<string, (call: number) => void>> = {
  'HTTP, a stored token': overHttp(storedTokens.slice(0, 1)),
  'HTTP, a narrow token': overHttp(narrowTokens.slice(0, 1)),
  'HTTP, stored tokens that are not cached': overHttp(storedTokens),
  'HTTP, narrow tokens that are not cached': overHttp(narrowTokens),
  'WebSocket, a stored token': overWebSocket(storedTokens[0]!),
  'WebSocket, a narrow token': overWebSocket(narrowTokens[0]!),
  'the share of a token': () => shares.release(shares.take('token')),
  'the share of a subject': () => shares.release(shares.take('token', 'alice')),
}

const fastestNs = new Map<string, number>()
for (let round = 0; round < rounds; round++)
  for (const [kind, run] of Object.entries(KINDS)) {
    const startMs = performance.now()
    for (let call = 0; call < CALLS; call++) run(call)
    const ns = ((performance.now() - startMs) * 1e6) / CALLS
    fastestNs.set(kind, Math.min(ns, fastestNs.get(kind) ?? ns))
  }
for (const [kind, ns] of fastestNs) console.log(`${ns.toFixed(0).padStart(6)} ns  ${kind}`)
