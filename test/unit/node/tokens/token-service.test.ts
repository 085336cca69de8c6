/** The token service of several members, with clocks, disks and a network that the test controls. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { TokenService, type TokenServiceDeps } from '../../../../src/node/3-cluster/tokens/tokens.js'
import type { Hello } from '../../../../src/ports/network.js'
import {
  decodeTokens,
  encodeTokens,
  parseScope,
  recordBytes,
  revoked,
  type TokenRecord,
} from '../../../../src/protocol/tokens/tokens.js'
import type { Message } from '../../../../src/wire/messages.js'

const YEAR_MS = 365 * 24 * 3_600_000
const TODAY_MS = 50 * YEAR_MS

function token(number: number, more: Partial<TokenRecord> = {}): TokenRecord {
  const hash = number.toString(16).padStart(64, '0')
  return {
    hash,
    name: 'shop',
    madeMs: TODAY_MS,
    endsMs: 0,
    revoked: false,
    grants: grants('read', 'write'),
    ...more,
  }
}

const grants = (...scopes: string[]) => scopes.map((scope) => parseScope(scope)!)

class Members {
  readonly disks = new Map<string, Uint8Array>()
  /** Their messages are lost, but they count as up. */
  readonly silent = new Set<string>()
  wallMs = TODAY_MS
  /** They ask for the tokens at a start, as nodes with a server do. */
  inquire = false
  readonly #ids: readonly string[]
  readonly #services = new Map<string, TokenService>()
  readonly #sent: [from: string, to: string, message: Message][] = []
  #nowMs = 0

  constructor(...ids: string[]) {
    this.#ids = ids
    this.restart()
  }

  /** What each member lists. */
  get live(): (readonly TokenRecord[])[] {
    return [...this.#services.values()].map(({ book }) => book.live)
  }

  /** The records that each member gossips. */
  get gossiped(): number[] {
    return [...this.#services.values()].map(({ book }) => book.records.length)
  }

  /** What each member knows of the cluster's tokens. */
  get history(): string[] {
    return [...this.#services.values()].map(({ hasHeard, stored }) =>
      hasHeard ? (stored.length > 0 ? 'some' : 'none') : 'unknown',
    )
  }

  connect(from: string, to: string): void {
    this.#services.get(from)!.peerUp(to, {} as Hello)
  }

  restart(): void {
    for (const id of this.#ids) this.#services.set(id, new TokenService(this.#partsOf(id)))
  }

  /** Makes all requests at the same moment. Each answer is 'ok' or the refusal. */
  ask(requests: Record<string, TokenRecord>, kind: 'add' | 'revoke' = 'add'): string[] {
    const answers: string[] = []
    for (const [at, [id, record]] of Object.entries(requests).entries())
      this.#services.get(id)!.change({ kind, record, deadlineMs: this.#nowMs + 5_000 }, (outcome) => {
        answers[at] = outcome.status === 'ok' ? 'ok' : (outcome.message ?? outcome.code)
      })
    this.run()
    return answers
  }

  run(): void {
    for (let second = 0; second < 6; second++) {
      while (this.#sent.length > 0) {
        const [from, to, message] = this.#sent.shift()!
        const handlers = this.#services.get(to)!.handlers as Record<
          string,
          (from: string, message: Message) => void
        >
        if (!this.silent.has(from) && !this.silent.has(to)) handlers[message.type]!(from, message)
      }
      this.#nowMs += 1_000
      for (const service of this.#services.values()) service.tick(this.#nowMs)
    }
  }

  #partsOf(self: string): TokenServiceDeps {
    const ignore = () => {}
    return {
      clock: { monotonicMs: () => this.#nowMs, wallMs: () => this.wallMs },
      log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
      guard: {
        readSystem: (_name, done) => done(this.disks.get(self)),
        write: ([record], done) => {
          this.disks.set(self, (record as { value: Uint8Array }).value)
          done(undefined)
        },
      },
      membership: { self },
      peers: { ids: this.#ids.filter((id) => id !== self), isUp: () => true },
      outbox: { post: (to, _channel, message) => this.#sent.push([self, to, message]) > 0 },
      others: () => this.#ids.filter((id) => id !== self),
      wake: ignore,
      start: this.inquire ? { hadHeard: false, isOver: () => false, knowsMembers: () => true } : undefined,
    }
  }
}

test('a change of a known token is refused, and a repeated request succeeds', (t) => {
  const members = new Members('a', 'b')
  members.ask({ b: token(1) })
  const changes = [
    { grants: grants('read') },
    { endsMs: TODAY_MS + 9 },
    { name: 'x' },
    { byCertificate: true as const },
  ]
  for (const change of changes)
    t.regex(members.ask({ b: token(1, { ...change, madeMs: TODAY_MS + 1 }) })[0]!, /cannot be changed/)
  t.deepEqual(members.ask({ b: token(1, { madeMs: TODAY_MS + 1, grants: grants('write', 'read') }) }), ['ok'])
  t.deepEqual(members.live, [[token(1)], [token(1)]])
})

test('of concurrent requests for one name or one hash, one succeeds', (t) => {
  for (const rival of [token(2), token(1, { grants: grants('read') })]) {
    const members = new Members('a', 'b', 'c')
    const [first, second] = members.ask({ b: token(1), c: rival })
    t.is(first, 'ok')
    t.regex(second!, /nothing was changed/)
    t.deepEqual(members.live, [[token(1)], [token(1)], [token(1)]])
  }
})

test('both sides of a partition make tokens, and the later record of a hash wins', (t) => {
  const members = new Members('a', 'b')
  members.silent.add('a')
  // The earlier time has the greater first byte.
  const later = token(1, { madeMs: 256, grants: grants('read') })
  t.deepEqual(members.ask({ a: token(1, { madeMs: 255 }), b: later }), ['ok', 'ok'])
  members.silent.clear()
  members.run()
  t.deepEqual(members.live, [[later], [later]])
})

test('tokens and revocations outlast clocks that were ten years ahead', (t) => {
  for (const members of [new Members('a'), new Members('a', 'b')]) {
    const [kept, gone] = [
      token(1, { endsMs: TODAY_MS + YEAR_MS }),
      token(2, { name: 'x', endsMs: TODAY_MS + YEAR_MS }),
    ]
    const meanwhile = token(3, { name: 'meanwhile' })
    members.ask({ a: kept })
    members.ask({ a: gone }, 'revoke')
    members.wallMs += 10 * YEAR_MS
    members.run()
    t.deepEqual(members.live.flat(), [])
    members.restart()
    members.ask({ a: meanwhile })
    members.restart()
    members.wallMs = TODAY_MS
    members.run()
    for (const live of members.live) t.deepEqual(live, [kept, meanwhile])
    t.regex(members.ask({ a: gone })[0]!, /was revoked/)
  }
})

test('retired tokens free their names and places, and only the oldest leave the disk', (t) => {
  const members = new Members('a')
  const long = grants(`read:${'b'.repeat(200)}`)
  const old = Array.from({ length: limits.tokens + 1 }, (_, at) =>
    token(at + 1, { endsMs: at + 1, grants: long }),
  )
  members.disks.set('a', encodeTokens(old))
  members.restart()
  t.deepEqual(members.ask({ a: token(0) }), ['ok'])
  const disk = members.disks.get('a')!
  t.true(disk.length <= limits.retiredTokensBytes)
  t.deepEqual(decodeTokens(disk).at(-1), old.at(-1))
})

test('no token is lost to a prefix of 256 bytes that an earlier build stored', (t) => {
  const members = new Members('a', 'b')
  const odd = token(2, {
    name: 'odd',
    grants: [{ scope: 'read', prefix: 'b'.repeat(256) }, ...grants('write')],
  })
  members.disks.set('a', encodeTokens([token(1), odd]))
  members.restart()
  members.run()
  for (const live of members.live) t.deepEqual(live, [token(1), { ...odd, grants: grants('write') }])
})

const many = (count: number, more: Partial<TokenRecord> = {}) =>
  Array.from({ length: count }, (_, at) => token(at + 1, { name: `t${at}`, ...more }))

test('revocations stay in the gossip while a member is down', (t) => {
  const members = new Members('a', 'b', 'c')
  members.disks.set('a', encodeTokens(many(300).map(revoked)))
  members.disks.set('c', encodeTokens(many(300)))
  members.silent.add('c')
  members.restart()
  members.run()
  t.deepEqual(members.gossiped, [300, 300, 300])
  members.silent.clear()
  members.run()
  members.run()
  t.deepEqual(members.gossiped, [0, 0, 0])
})

test('a token whose revocation was retired comes back neither by an old copy nor by a repeated request', (t) => {
  const members = new Members('a', 'b', 'c')
  members.disks.set('a', encodeTokens(many(300).map(revoked)))
  members.restart()
  members.run()
  t.deepEqual(members.gossiped, [0, 0, 0])
  members.disks.set('b', encodeTokens(many(300)))
  members.disks.delete('c')
  members.restart()
  members.silent.add('b')
  members.connect('a', 'c')
  members.run()
  members.silent.add('a')
  t.regex(members.ask({ c: many(1)[0]! })[0]!, /was revoked/)
  members.silent.delete('b')
  members.run()
  t.deepEqual(members.live, [[], [], []])
})

test('only valid tokens count against the limit, and a refusal names the limit that was reached', (t) => {
  const next = (records: readonly TokenRecord[]): string => {
    const members = new Members('a', 'b')
    members.silent.add('b')
    members.disks.set('a', encodeTokens(records))
    members.restart()
    return members.ask({ a: token(0) })[0]!
  }
  t.is(next(many(limits.tokens - 1)), 'ok')
  t.regex(next(many(limits.tokens)), /at most 4096 valid tokens/)
  t.is(next(many(limits.tokens).map(revoked)), 'ok')
  t.is(next(many(limits.tokens, { endsMs: TODAY_MS })), 'ok')
  const long = many(2_000, { grants: grants(`read=${'é'.repeat(110)}`, 'write') })
  t.is(recordBytes(long[0]!), encodeTokens([long[0]!]).length - encodeTokens([]).length)
  t.regex(next(long), /2000 valid tokens fill the 512 KiB/)
  t.regex(
    next(many(14_500).map(revoked)),
    /0 valid ones, 14500 revoked ones, which are freed once every member is up/,
  )
})

/** Members that start on these disks. The others are new. */
function starting(disks: Record<string, readonly TokenRecord[]>, silent: readonly string[] = []): Members {
  const members = new Members('a', 'b', 'c')
  for (const [id, records] of Object.entries(disks)) members.disks.set(id, encodeTokens(records))
  for (const id of silent) members.silent.add(id)
  members.inquire = true
  members.restart()
  members.run()
  return members
}

test('new members do not convince each other that there are no tokens', (t) => {
  const members = starting({ a: [token(1)] }, ['a'])
  t.deepEqual(members.history, ['some', 'unknown', 'unknown'])
  members.silent.clear()
  members.run()
  t.deepEqual(members.history, ['some', 'some', 'some'])
})

test('a new member hears that there are no tokens, and remembers it when it starts alone', (t) => {
  const members = starting({ a: [] }, ['c'])
  t.deepEqual(members.history, ['none', 'none', 'unknown'])
  members.silent.add('a')
  members.restart()
  members.run()
  t.deepEqual(members.history, ['none', 'none', 'unknown'])
})

test('members that have all lost their record agree that there are no tokens', (t) => {
  t.deepEqual(starting({}).history, ['none', 'none', 'none'])
})

test('a single node with a damaged record does not take it for no tokens', (t) => {
  const members = new Members('a')
  members.disks.set('a', Uint8Array.of(255))
  members.inquire = true
  for (const _ of ['start', 'restart']) {
    members.restart()
    members.run()
    t.deepEqual(members.history, ['unknown'])
  }
})

test('a new member hears of a token that has long expired', (t) => {
  const members = starting({ a: [token(1, { endsMs: TODAY_MS - YEAR_MS })] })
  t.deepEqual(members.history, ['some', 'some', 'some'])
  t.deepEqual(members.live, [[], [], []])
})
