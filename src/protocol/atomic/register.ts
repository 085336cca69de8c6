/**
 * The row of an atomic key, a *register*: an ordinary object with two fixed actors (docs/internals/storage-format.md).
 *
 *   clock   = { ACCEPTED: 1…a, PROMISED: 1…p }
 *   sibling = the state that was accepted at ballot a, under the dot (ACCEPTED, a)
 *
 * The kernel's merge keeps the highest promise and the newest state. So transfers, anti-entropy, refills and backups
 * carry both without knowing of them.
 */

import { varintLength, writeVarint } from '../../common/encoding/varint.js'
import { limits } from '../../common/limits.js'
import type { AtomicValue, Hold } from '../../common/values/atomic-operation.js'
import { ACTOR_BYTES, KernelError, Reader } from '../../kernel/index.js'
import { type Names, NO_NAMES, readNames } from './names.js'

export interface RegisterState {
  /** The ballot of the last write. */
  readonly version: number
  /** Undefined: deleted. */
  readonly value: Uint8Array | undefined
  readonly attributes: Uint8Array
  /** In wall milliseconds; 0: never. */
  readonly expiryMs: number
  /** When the expiry was set; without one, when the value was written or deleted. */
  readonly wallMs: number
  readonly names: Names
  /** The latest writes whose names a caller has chosen. Other writes do not displace them. */
  readonly chosen?: Names | undefined
  /** The latest creates and voids (creates.ts). Other writes do not displace them. */
  readonly creates?: Names | undefined
  /** When the latest of those were decided, oldest first: wall milliseconds in six bytes each. */
  readonly createTimes?: Uint8Array | undefined
  /** Writes up to this version may be missing from `names`. */
  readonly horizon: number
  /** See holds.ts. */
  readonly hold?: Hold | undefined
}

export interface Register {
  readonly promised: number
  readonly accepted: number
  /** Undefined if the key was never written, or if its expired value was removed. */
  readonly state: RegisterState | undefined
  /** Stored with the state, and encoded as in receipts.ts. 0.2.0 skips them, and drops them where it writes. */
  readonly receipts?: Uint8Array | undefined
}

export interface Ballots extends Pick<Register, 'promised' | 'accepted'> {
  readonly hasState: boolean
}

export const NO_REGISTER: Register = { promised: 0, accepted: 0, state: undefined }

/** No node has these actors: a real one counts up from 0 in its last six bytes. */
const ACCEPTED = Buffer.from('accepted\xff\xff\xff\xff\xff\xff', 'latin1')
const PROMISED = Buffer.from('promised\xff\xff\xff\xff\xff\xff', 'latin1')

const FORMAT = 1
const TOMBSTONE = 1
const HAS_EXPIRY = 4
const HAS_EXTENSIONS = 8
const REGISTER_EXTENSION = 3
const RECEIPTS_EXTENSION = 4
const CHOSEN_EXTENSION = 5
const CREATES_EXTENSION = 6
const CREATE_TIMES_EXTENSION = 7
const HOLD_EXTENSION = 10
const NOTHING = new Uint8Array(0)

/** The value in a register's object, whether or not it has expired. */
export function atomicValueOf(object: Uint8Array | undefined): AtomicValue | undefined {
  return valueIn(decodeRegister(object).state)
}

export function valueIn(state: RegisterState | undefined): AtomicValue | undefined {
  if (state?.value === undefined) return undefined
  const { version, value, attributes, expiryMs } = state
  return { version, value, attributes, expiryMs }
}

/** The result of a get as an object, for watches. Equal results have equal bytes, and a merge keeps the later one. */
export function objectOfRead(current: AtomicValue | undefined, asOf: number): Uint8Array | undefined {
  if (current === undefined) return asOf > 0 ? encodeRemoved(asOf) : undefined
  return encodeAccepted(current.version, { ...current, wallMs: 0, names: NO_NAMES, horizon: 0 })
}

/** `objectOfRead` for a row that a majority holds. Undefined without a state, or if a round has to judge its expiry. */
export function objectOfChosen(object: Uint8Array, wallMs: number): Uint8Array | undefined {
  const state = ballotsIn(object) && decodeRegister(object).state
  if (state === undefined) return undefined
  const isInForce = state.expiryMs === 0 || (state.wallMs <= wallMs && wallMs < state.expiryMs)
  return isInForce ? objectOfRead(valueIn(state), state.version) : undefined
}

/** True if both objects have a state, and a get would show the same of each. */
export function showAlike(one: Uint8Array | undefined, other: Uint8Array): boolean {
  try {
    const [a, b] = [decodeRegister(one).state, decodeRegister(other).state]
    if (a === undefined || b === undefined) return false
    const shown = (state: RegisterState) => objectOfRead(valueIn(state), state.version) ?? NOTHING
    return Buffer.compare(shown(a), shown(b)) === 0
  } catch (error) {
    if (!(error instanceof KernelError)) throw error
    return false
  }
}

/** The promise in a row's object; 0 if it is no register. */
export function promiseIn(object: Uint8Array): number {
  return ballotsIn(object)?.promised ?? 0
}

/** Undefined for an ordinary object. Only a build without atomic keys can have stored one under such a name. */
export function ballotsIn(object: Uint8Array | undefined): Ballots | undefined {
  try {
    const { promised, accepted, sibling } = readHead(object)
    return { promised, accepted, hasState: sibling !== undefined }
  } catch (error) {
    if (!(error instanceof KernelError)) throw error
    return undefined
  }
}

/** What the kernel's merge makes of two registers. Under one ballot a removed state stays removed. */
export function joinRegisters(a: Register, b: Register): Register {
  const newest = a.accepted > b.accepted || (a.accepted === b.accepted && a.state === undefined) ? a : b
  const promised = Math.max(a.promised, b.promised)
  return newest.promised === promised ? newest : { ...newest, promised }
}

/** Throws KernelError `bad-object` for an object that is no register. No bytes are a register without ballots. */
export function decodeRegister(object: Uint8Array | undefined): Register {
  const { promised, accepted, sibling } = readHead(object)
  return sibling ? readSibling(sibling, promised, accepted) : { promised, accepted, state: undefined }
}

function readHead(object: Uint8Array | undefined): {
  promised: number
  accepted: number
  sibling?: Reader | undefined
} {
  if (object === undefined || object.length === 0) return NO_REGISTER
  const reader = new Reader(object, 'bad-object')
  if (reader.byte() !== FORMAT || reader.byte() !== 0 || reader.byte() !== FORMAT) notARegister()
  const entries = reader.varint()
  if (entries < 1 || entries > 2) notARegister()
  const accepted = entries === 2 ? readBallot(reader, ACCEPTED) : 0
  const promised = readBallot(reader, PROMISED)
  const siblings = reader.varint()
  if (siblings > 1 || accepted > promised) notARegister()
  const sibling = siblings === 1 ? reader.within(reader.varint()) : undefined
  if (reader.left > 0) notARegister()
  return { promised, accepted, sibling }
}

function readBallot(reader: Reader, actor: Uint8Array): number {
  readActor(reader, actor)
  const ballot = reader.varint()
  if (ballot === 0 || reader.varint() !== 0) notARegister()
  return ballot
}

function readActor(reader: Reader, actor: Uint8Array): void {
  for (let at = 0; at < ACTOR_BYTES; at++) if (reader.byte() !== actor[at]) notARegister()
}

function readSibling(reader: Reader, promised: number, accepted: number): Register {
  const flags = reader.byte()
  if ((flags & ~(TOMBSTONE | HAS_EXPIRY)) !== HAS_EXTENSIONS) notARegister()
  readActor(reader, ACCEPTED)
  if (accepted === 0 || reader.varint() !== accepted) notARegister()
  const wallMs = reader.u48()
  if (reader.byte() !== 0) notARegister()
  const expiryMs = flags & HAS_EXPIRY ? reader.u48() : 0
  const attributes = reader.sized()
  const extensions = reader.within(reader.varint())
  if (extensions.varint() !== REGISTER_EXTENSION) notARegister()
  const fields = extensions.within(extensions.varint())
  const version = fields.varint()
  const horizon = fields.varint()
  const names = readNames(fields)
  const value = flags & TOMBSTONE ? undefined : reader.take(reader.left)
  if (reader.left > 0) notARegister()
  const state: { -readonly [Field in keyof RegisterState]: RegisterState[Field] } = {
    version,
    value,
    attributes,
    expiryMs,
    wallMs,
    names,
    horizon,
  }
  let receipts: Uint8Array | undefined
  while (extensions.left > 0) {
    const type = extensions.varint()
    const bytes = extensions.within(extensions.varint())
    if (type === RECEIPTS_EXTENSION) receipts = bytes.take(bytes.left)
    else if (type === CHOSEN_EXTENSION) state.chosen = readNames(bytes)
    else if (type === CREATES_EXTENSION) state.creates = readNames(bytes)
    else if (type === CREATE_TIMES_EXTENSION) state.createTimes = bytes.take(bytes.left)
    else if (type === HOLD_EXTENSION) state.hold = readHold(bytes)
  }
  return receipts === undefined ? { promised, accepted, state } : { promised, accepted, state, receipts }
}

function readHold(reader: Reader): Hold {
  const transaction = reader.take(limits.transactionIdBytes)
  return { transaction, attempt: reader.varint(), stamp: reader.varint(), writes: reader.byte() !== 0 }
}

function encodeHold({ transaction, attempt, stamp, writes }: Hold): Uint8Array {
  const out = new Writer(transaction.length + varintLength(attempt) + varintLength(stamp) + 1)
  return out.raw(transaction).varint(attempt).varint(stamp).varint(Number(writes)).bytes
}

function notARegister(): never {
  throw new KernelError('bad-object', 'This object is not that of an atomic key.')
}

/** The object that promises `ballot` when it is merged into a row. */
export function encodePromise(ballot: number): Uint8Array {
  const out = new Writer(4 + entryBytes(ballot) + 1)
  return out.head(1).entry(PROMISED, ballot).varint(0).bytes
}

/** The object that takes away every state up to `ballot`, as the removal of an expired value does. */
export function encodeRemoved(ballot: number): Uint8Array {
  const out = new Writer(4 + 2 * entryBytes(ballot) + 1)
  return out.head(2).entry(ACCEPTED, ballot).entry(PROMISED, ballot).varint(0).bytes
}

/** The object that accepts `state` at `ballot` when it is merged into a row. */
export function encodeAccepted(ballot: number, state: RegisterState, receipts?: Uint8Array): Uint8Array {
  const { value = NOTHING, attributes, expiryMs, names, chosen, creates, createTimes } = state
  const hold = state.hold && encodeHold(state.hold)
  const fields = varintLength(state.version) + varintLength(state.horizon) + names.length
  const extensions =
    1 +
    sizedBytes(fields) +
    extensionBytes(receipts) +
    extensionBytes(chosen) +
    extensionBytes(creates) +
    extensionBytes(createTimes) +
    extensionBytes(hold)
  const head = 1 + ACTOR_BYTES + varintLength(ballot) + 6 + 1 + (expiryMs > 0 ? 6 : 0)
  const sibling = head + sizedBytes(attributes.length) + sizedBytes(extensions) + value.length
  const flags = HAS_EXTENSIONS | (state.value === undefined ? TOMBSTONE : 0) | (expiryMs > 0 ? HAS_EXPIRY : 0)

  const out = new Writer(4 + 2 * entryBytes(ballot) + 1 + sizedBytes(sibling))
  out.head(2).entry(ACCEPTED, ballot).entry(PROMISED, ballot).varint(1).varint(sibling)
  out.varint(flags).raw(ACCEPTED).varint(ballot).u48(state.wallMs).varint(0)
  if (expiryMs > 0) out.u48(expiryMs)
  out.varint(attributes.length).raw(attributes)
  out.varint(extensions).varint(REGISTER_EXTENSION).varint(fields).varint(state.version).varint(state.horizon)
  out.raw(names).extension(RECEIPTS_EXTENSION, receipts).extension(CHOSEN_EXTENSION, chosen)
  out.extension(CREATES_EXTENSION, creates).extension(CREATE_TIMES_EXTENSION, createTimes)
  return out.extension(HOLD_EXTENSION, hold).raw(value).bytes
}

const sizedBytes = (length: number) => varintLength(length) + length
const extensionBytes = (bytes?: Uint8Array) => (bytes === undefined ? 0 : 1 + sizedBytes(bytes.length))
const entryBytes = (ballot: number) => ACTOR_BYTES + varintLength(ballot) + 1

/** Fills a buffer of known length with the fields of an object. */
class Writer {
  readonly bytes: Buffer
  #at = 0

  constructor(length: number) {
    this.bytes = Buffer.allocUnsafe(length)
  }

  /** The object's format and flags, then the clock's format and number of entries. */
  head(entries: number): this {
    return this.varint(FORMAT).varint(0).varint(FORMAT).varint(entries)
  }

  entry(actor: Uint8Array, ballot: number): this {
    return this.raw(actor).varint(ballot).varint(0)
  }

  extension(type: number, bytes: Uint8Array | undefined): this {
    return bytes === undefined ? this : this.varint(type).varint(bytes.length).raw(bytes)
  }

  varint(number: number): this {
    this.#at = writeVarint(this.bytes, this.#at, number)
    return this
  }

  u48(number: number): this {
    this.#at = this.bytes.writeUIntBE(number, this.#at, 6)
    return this
  }

  raw(bytes: Uint8Array): this {
    this.bytes.set(bytes, this.#at)
    this.#at += bytes.length
    return this
  }
}
