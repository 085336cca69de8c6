/** The workloads of the load generator, with the keys and values by which they verify every answer. */
import { type Answer, writeGet, writePut } from './connection.js'
import { XorShift } from './xorshift.js'

/** The request that one connection has in flight. */
export interface Turn {
  readonly host: string
  readonly random: XorShift
  readonly out: Buffer
  key: number
  version: number
  writing: boolean
}

/** Generates requests and checks their answers. */
export interface Workload {
  /** Writes the next request into `turn.out`; gives its length, 0 when there is nothing more to do. */
  next(turn: Turn): number
  /** Describes the fault in an answer. Undefined if it is correct. */
  check(turn: Turn, answer: Answer): string | undefined
  /** The request was told to come back later, so nothing was done. Unless this returns true, that is a fault. */
  takeBack?(turn: Turn): boolean
}

/** `unsure`: a put failed, so ask before the next one. `unread`: the context is known, the value is not. */
type Knowledge = 'sure' | 'unsure' | 'unread'

/** The generator's state for each key. A key is reserved while in use, so it never has two requests in flight. */
export class KeySet {
  readonly size: number
  /** The last version sent, 0 = none. */
  readonly versions: Uint32Array
  readonly contexts: string[]
  readonly knowledge: Knowledge[]
  readonly #taken: Uint8Array

  constructor(size: number) {
    this.size = size
    this.versions = new Uint32Array(size)
    this.contexts = new Array<string>(size).fill('')
    this.knowledge = new Array<Knowledge>(size).fill('sure')
    this.#taken = new Uint8Array(size)
  }

  /** Reserves a random free key. There must be more keys than connections. */
  take(random: XorShift): number {
    let key = random.below(this.size)
    while (this.#taken[key] === 1) key = (key + 1) % this.size
    this.#taken[key] = 1
    return key
  }

  giveBack(key: number): void {
    this.#taken[key] = 0
  }
}

const POOL_BYTES = 1 << 16
export const SMALLEST_VALUE_BYTES = 16

/**
 * Values that can be verified without being stored. Eight bytes hold the key and version, which also select the slice
 * of a random pool that follows. They do not compress, and a misplaced value is detected.
 */
export class Values {
  readonly bytes: number
  readonly #pool: Buffer

  constructor(bytes: number) {
    this.bytes = bytes
    this.#pool = Buffer.allocUnsafeSlow(POOL_BYTES + bytes)
    const random = new XorShift(0x5eed)
    for (let i = 0; i < this.#pool.length; i++) this.#pool[i] = random.next()
  }

  /** Writes the value of (key, version) into `out` at `offset`. */
  write(key: number, version: number, out: Buffer, offset: number): void {
    out.writeUInt32LE(key, offset)
    out.writeUInt32LE(version, offset + 4)
    const from = placeInPool(key, version)
    this.#pool.copy(out, offset + 8, from, from + this.bytes - 8)
  }

  /** The version of `key` that these bytes are, or undefined where they are none. */
  versionOf(key: number, value: Buffer): number | undefined {
    if (value.length !== this.bytes || value.readUInt32LE(0) !== key) return undefined
    const version = value.readUInt32LE(4)
    const from = placeInPool(key, version)
    const same = this.#pool.compare(value, 8, this.bytes, from, from + this.bytes - 8) === 0
    return same ? version : undefined
  }
}

function placeInPool(key: number, version: number): number {
  return (Math.imul(key, 0x9e3779b1) ^ Math.imul(version, 0x85ebca6b)) >>> 16
}

const BUCKET = 'bench'

interface KeyedOptions {
  readonly keys: KeySet
  readonly values: Values
  /** 0 = only puts … 1 = only gets. */
  readonly shareOfGets: number
  /** Clients honour Retry-After. */
  readonly mayBeShed?: boolean
}

/**
 * Puts and gets over one set of keys: each put carries the context last received for its key. With R + W > N a get must show
 * the version last acknowledged, whichever node it asks, so every value is compared.
 */
export class KeyedWorkload implements Workload {
  readonly #options: KeyedOptions

  constructor(options: KeyedOptions) {
    this.#options = options
  }

  next(turn: Turn): number {
    const { keys, shareOfGets } = this.#options
    turn.key = keys.take(turn.random)
    const wantsGet = shareOfGets === 1 || turn.random.below(1000) < shareOfGets * 1000
    turn.writing = !wantsGet && keys.knowledge[turn.key] !== 'unsure'
    return turn.writing
      ? writeNextVersion(turn, this.#options)
      : writeGet(turn.out, turn.host, BUCKET, turn.key)
  }

  check(turn: Turn, answer: Answer): string | undefined {
    const { keys } = this.#options
    const wrong = turn.writing ? learnFromPut(turn, answer, keys) : this.#learnFromGet(turn, answer)
    keys.giveBack(turn.key)
    return wrong
  }

  takeBack({ key, writing }: Turn): boolean {
    const { keys, mayBeShed } = this.#options
    if (!mayBeShed) return false
    if (writing) keys.versions[key]!--
    keys.giveBack(key)
    return true
  }

  #learnFromGet(turn: Turn, answer: Answer): string | undefined {
    const { keys, values } = this.#options
    const { key } = turn
    if (answer.status !== 200 && answer.status !== 300) return `get: ${described(answer)}`
    keys.contexts[key] = answer.context
    if (keys.knowledge[key] !== 'sure') {
      keys.knowledge[key] = 'unread'
      return undefined
    }
    if (answer.status === 300) return `get of key ${key}: siblings where every put had its context`
    const version = values.versionOf(key, answer.body)
    if (version === undefined) return `get of key ${key}: not the bytes of any of its versions`
    if (version === keys.versions[key]) return undefined
    return `get of key ${key}: version ${version} after ${keys.versions[key]} was acknowledged`
  }
}

/** Puts each key once and ends. */
export class FillWorkload implements Workload {
  readonly #keys: KeySet
  readonly #values: Values
  #next = 0

  constructor(keys: KeySet, values: Values) {
    this.#keys = keys
    this.#values = values
  }

  next(turn: Turn): number {
    if (this.#next === this.#keys.size) return 0
    turn.key = this.#next++
    turn.writing = true
    return writeNextVersion(turn, { keys: this.#keys, values: this.#values })
  }

  check(turn: Turn, answer: Answer): string | undefined {
    return learnFromPut(turn, answer, this.#keys)
  }
}

function writeNextVersion(turn: Turn, { keys, values }: Pick<KeyedOptions, 'keys' | 'values'>): number {
  const { key } = turn
  turn.version = ++keys.versions[key]!
  const written = { bucket: BUCKET, key, version: turn.version, context: keys.contexts[key]! }
  return writePut(turn.out, turn.host, written, values)
}

function learnFromPut(turn: Turn, answer: Answer, keys: KeySet): string | undefined {
  if (answer.status === 204) {
    keys.contexts[turn.key] = answer.context
    keys.knowledge[turn.key] = 'sure'
    return undefined
  }
  keys.knowledge[turn.key] = 'unsure'
  return `put: ${described(answer)}`
}

function described(answer: Answer): string {
  return `${answer.status} ${answer.body.toString('latin1', 0, 200)}`
}
