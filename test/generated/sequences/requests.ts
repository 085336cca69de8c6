/** Draws valid requests that share a few keys, operations and digests, and the contexts and conditions of earlier answers. */
import { createHash } from 'node:crypto'
import { limits } from '../../../src/common/limits.js'
import type { Said } from '../../support/model/socket-client.js'
import type { Prng } from '../sim/prng.js'

const JSON_TYPE = 'application/json'
const OPERATIONS = ['chosen', 'chosen', 'other', 'made-up~', 'also-made-up~']
const KEYS = ['a', 'a', 'b']
export const LONGEST_TTL = 2

export const bytesOf = (json: unknown) => Buffer.from(JSON.stringify(json))

/** The `update` of a change that has read this answer. */
export function updateOf({ versions, seen, context }: Said, to: object, isExact: boolean): object {
  const body = Buffer.from(versions?.[0]?.value ?? [])
  const read = body[0] === '{'.charCodeAt(0) ? JSON.parse(body.toString()) : {}
  const digest = isExact ? createHash('md5').update(body).digest('hex') : undefined
  return { from: read, to, seen, context, digest, expiresAt: versions?.[0]?.expiresAt ?? undefined }
}

export class Requests {
  readonly bucket: string
  readonly #prng: Prng
  /** By kind and key, oldest first. */
  readonly #answers = new Map<string, Said[]>()
  readonly #sent: Said[] = []
  /** A few kinds, so that they meet each other often. */
  readonly #kinds: readonly ((key: string) => Said)[]
  readonly #namedShare: number
  readonly #owners: number

  constructor(bucket: string, prng: Prng, owners: number) {
    this.bucket = bucket
    this.#prng = prng
    this.#owners = owners
    this.#namedShare = prng.pick([0.3, 0.9])
    const [plain, atomic] = [this.#plainKinds(), this.#atomicKinds()]
    const kinds = prng.pick([plain, plain, plain, atomic, [...plain, ...atomic]])
    this.#kinds = [kinds[0]!, ...prng.shuffled(kinds.slice(1)).slice(0, prng.whole(2, 6))]
  }

  /** Its keys, for each kind. */
  get keys(): string[] {
    return [...new Set(KEYS)]
  }

  next(): Said {
    const prng = this.#prng
    if (this.#sent.length > 0 && prng.chance(0.15)) return this.#repeat(prng.pick(this.#sent.slice(-4)))
    const key = prng.pick(KEYS)
    const fields = Object.entries({ bucket: this.bucket, key, ...prng.pick(this.#kinds)(key) })
    const request = Object.fromEntries(fields.filter(([, value]) => value !== undefined))
    this.#sent.push(request)
    return request
  }

  answered({ op, key, writes, reads }: Said, answer: Said): void {
    if (answer.status === 'error') return
    if (op === 'transaction') {
      for (const [at, one] of (answer.written ?? answer.values ?? []).entries())
        this.answered({ op: 'atomic.get', key: (writes ?? reads)[at].key }, one)
      return
    }
    const name = `${/^(atomic|lock)\./.exec(op)?.[1] ?? 'plain'} ${key}`
    this.#answers.set(name, [...(this.#answers.get(name) ?? []), answer])
  }

  #repeat(request: Said): Said {
    const takesAge =
      request.operation !== undefined && /^(put|delete|touch|change|transaction)$/.test(request.op)
    return takesAge && this.#prng.chance(0.7) ? { ...request, age: this.#age() } : request
  }

  #plainKinds(): ((key: string) => Said)[] {
    const prng = this.#prng
    const context = (key: string) => this.#earlier('plain', key).context
    const put = (fields: Said) => ({ op: 'put', ...this.#value(), ...this.#write(true), ...fields })
    const change = (operators: object) => ({
      op: 'change',
      value: bytesOf(operators),
      contentType: JSON_TYPE,
      ...this.#write(true),
      ttl: this.#maybe(0.2, [0.3, LONGEST_TTL, 'none']),
      ordered: this.#maybe(0.2, [true]),
      create: this.#maybe(0.1, [false]),
      return: this.#maybe(0.3, [true]),
    })
    const update = (key: string, isExact: boolean) => {
      const defaults = this.#maybe(0.1, [{ m: 0 }])
      return change({
        update: { ...updateOf(this.#earlier('plain', key), this.#document(), isExact), defaults },
      })
    }
    const operators = [
      { increment: { n: 1 } },
      { set: { m: null } },
      { set: { n: { deep: 1 } } },
      { add: { list: [1] } },
      { remove: { list: [1] } },
      { replace: { list: [2] } },
    ]
    return [
      () => ({ op: 'get', r: this.#maybe(0.3, ['one', 'all']) }),
      (key) => put({ context: context(key) }),
      () => put({ replace: true }),
      (key) => {
        const operation = this.#maybe(0.7, OPERATIONS.slice(-2))
        const age = operation && prng.chance(0.3) ? this.#age() : undefined
        return put({ context: context(key), ifUnchanged: true, operation, age, operationDigest: undefined })
      },
      (key) => {
        const { context, seen } = this.#earlier('plain', key)
        return put({
          context,
          seen: context && seen,
          value: bytesOf(this.#document()),
          contentType: JSON_TYPE,
        })
      },
      (key) => ({
        op: 'delete',
        ...this.#write(false),
        context: prng.chance(0.5) ? context(key) : undefined,
        ordered: this.#maybe(0.3, [true]),
      }),
      () => ({ op: 'touch', ...this.#write(false), ttl: prng.pick([0.3, LONGEST_TTL]) }),
      () => change(prng.pick(operators)),
      () => change({ ...prng.pick(operators), ...prng.pick(operators) }),
      () => change({ replaceAll: this.#document() }),
      (key) => update(key, false),
      (key) => update(key, true),
      (key) => update(key, true),
      () => ({ op: 'clear', key: undefined, prefix: this.#maybe(0.5, ['a']), w: this.#w() }),
      () => ({ op: 'list', key: undefined, values: this.#maybe(0.5, [true]) }),
    ]
  }

  #atomicKinds(): ((key: string) => Said)[] {
    const prng = this.#prng
    const operation = () => this.#maybe(this.#namedShare, OPERATIONS)
    const condition = (key: string) => {
      const { version } = this.#earlier('atomic', key)
      return version && prng.chance(0.8) ? { version } : { unconditional: true }
    }
    const leased = (op: string, key: string) => {
      const { lease } = this.#earlier('lock', key)
      return lease === undefined ? { op: 'lock.holder' } : { op, lease }
    }
    const some = () => this.keys.filter(() => prng.chance(0.7)).map((key) => ({ bucket: this.bucket, key }))
    const transaction = (key: string, list: 'writes' | 'reads', entryOf: () => Said) => {
      const keys = [key, ...this.keys.filter((other) => other !== key && prng.chance(0.7))]
      return {
        op: 'transaction',
        bucket: undefined,
        key: undefined,
        operation: operation(),
        checks: some().map((one) => ({ ...one, version: this.#earlier('atomic', one.key).version ?? null })),
        [list]: keys.map((key) => ({ bucket: this.bucket, key, ...entryOf() })),
      }
    }
    const write = () => (prng.chance(0.2) ? { delete: true } : this.#value())
    return [
      () => ({ op: 'atomic.get' }),
      (key) => transaction(key, 'writes', write),
      (key) => transaction(key, 'writes', write),
      (key) => transaction(key, 'reads', () => ({})),
      () => ({ op: 'atomic.create', ...this.#value(), operation: operation() }),
      (key) => ({ op: 'atomic.replace', ...this.#value(), ...condition(key), operation: operation() }),
      (key) => ({ op: 'atomic.delete', ...condition(key), operation: operation() }),
      () => ({ op: 'atomic.delete', unconditional: true, return: true, operation: operation() }),
      () => ({ op: 'atomic.increment', increment: prng.pick([1, -1, 5]), ttl: this.#ttl() }),
      () => ({
        op: 'lock.acquire',
        ttl: prng.pick([1, LONGEST_TTL]),
        wait: this.#maybe(0.5, [300]),
        operation: operation(),
      }),
      (key) => leased('lock.renew', key),
      (key) => leased('lock.release', key),
      () => ({ op: 'list', key: undefined, atomic: true, values: this.#maybe(0.5, [true]) }),
    ]
  }

  /** Mostly the latest answer about the key. */
  #earlier(kind: string, key: string): Said {
    const answers = this.#answers.get(`${kind} ${key}`) ?? [{}]
    return this.#prng.chance(0.7) ? answers.at(-1)! : this.#prng.pick([{}, ...answers])
  }

  #write(takesDigest: boolean): Said {
    const operation = this.#maybe(this.#namedShare, OPERATIONS)
    return {
      operation,
      operationDigest: operation && takesDigest ? this.#maybe(0.3, ['one', 'two']) : undefined,
      age: operation && this.#prng.chance(0.2) ? this.#age() : undefined,
      w: this.#w(),
    }
  }

  #value(): Said {
    const prng = this.#prng
    const large = prng.chance(0.03) ? 'x'.repeat(limits.largeValueBytes) : undefined
    const value = bytesOf(large ?? prng.pick([this.#document(), this.#document(), 7, 'text']))
    return { value, contentType: this.#maybe(0.8, [JSON_TYPE]), ttl: this.#ttl() }
  }

  #document(): object {
    return this.#prng.pick([{}, { n: 1 }, { n: 2, m: 'text' }, { n: { deep: 2 }, list: [1, 2] }])
  }

  #w() {
    return this.#maybe(0.3, ['one', 'all', 'local', this.#owners])
  }

  #ttl() {
    return this.#maybe(0.2, [0.3, LONGEST_TTL])
  }

  #age(): number {
    return this.#prng.pick([0, 50, 3_000, 50_000])
  }

  #maybe<const Choice>(chance: number, choices: readonly Choice[]): Choice | undefined {
    return this.#prng.chance(chance) ? this.#prng.pick(choices) : undefined
  }
}
