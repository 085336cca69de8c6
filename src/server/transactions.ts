/** Transactions, for HTTP and WebSocket alike: the lists of a request, its handler, and the fields of its answer. */
import { latin1 } from '../common/encoding/bytes.js'
import { type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { ABSENT, ANY, type AtomicValue } from '../common/values/atomic-operation.js'
import { isBytes } from '../common/values/realms.js'
import type { TransactionKey, TransactionPart, TransactionWrite } from '../common/values/transaction.js'
import type { TransactionDone, TransactionRequest } from '../node/1-base/api/requests.js'
import type { Caller } from './access.js'
import { atomicValueBytes, valueFields, versionFields } from './atomic.js'
import type { Start } from './buckets.js'
import type { Holder } from './fair-shares.js'
import { EXPIRES_AT, quoted, TTL } from './parameter.js'
import { type ServerState, startOnce } from './state.js'
import { AGE_WITHOUT_OPERATION, refuseTwoExpiries, textOrBytes } from './values.js'
import {
  attributesField,
  bucketField,
  type Fields,
  flagField,
  isWithin,
  keyField,
  refuseField,
  valueField,
} from './websocket/fields.js'

/** The lists of a request, merged. */
export interface TransactionLists {
  /** One for each key: those of `writes` or `reads` in their order, then those that are only checked. */
  readonly parts: readonly TransactionPart[]
  /** How many parts are written, or read. */
  readonly shown: number
  readonly writes: boolean
}

export type Transaction = TransactionLists & Omit<TransactionRequest, 'caller'> & Pick<Holder, 'from'>

export type Transacted = { readonly status: 'ok' } & (
  | { readonly result: 'committed'; readonly written: readonly Pick<AtomicValue, 'version' | 'expiryMs'>[] }
  | { readonly result: 'snapshot'; readonly values: readonly (AtomicValue | undefined)[] }
  | { readonly result: 'refused'; readonly failed: readonly TransactionKey[] }
)

const OF_VALUE = ['value', 'contentType', 'contentEncoding', 'meta', 'ttl', 'expiresAt']

/** The fields of an entry, by list. */
const TAKES = {
  checks: new Set(['bucket', 'key', 'version']),
  writes: new Set(['bucket', 'key', 'delete', ...OF_VALUE]),
  reads: new Set(['bucket', 'key']),
}

type ListName = keyof typeof TAKES
type Part = { -readonly [Name in keyof TransactionPart]: TransactionPart[Name] }

const NOTHING = new Uint8Array(0)
const DELETION: TransactionWrite = { value: undefined, attributes: NOTHING, ttlMs: 0 }

const TOO_MANY_KEYS: Failure = {
  status: 'error',
  code: 'OVERLOADED',
  message: 'The transactions under way at this node have too many keys; this one did nothing.',
}

function refuse(message: string): never {
  throw new RotundaError('BAD_PARAM', `${message}; nothing was written.`)
}

/** Its label in metrics. It may be asked before the fields are checked. */
export function labelOfTransaction({ writes }: Fields): 'transaction' | 'snapshot' {
  return Array.isArray(writes) && writes.length > 0 ? 'transaction' : 'snapshot'
}

/** Throws BAD_PARAM, BAD_KEY, TOO_LARGE or HEADERS_TOO_LARGE. */
export function listsOf(server: Pick<ServerState, 'valueBytes'>, fields: Fields): TransactionLists {
  const [checks, writes, reads] = [
    listIn(fields, 'checks'),
    listIn(fields, 'writes'),
    listIn(fields, 'reads'),
  ]
  if (writes.length > 0 && reads.length > 0)
    refuse('A transaction takes reads or writes, not both: read first, then check the versions')
  const parts = new Map<string, Part>()
  const maxBytes = atomicValueBytes(server)
  merge(parts, 'writes', writes, (part, entry) => (part.write = writeOf(entry, maxBytes)))
  merge(parts, 'reads', reads, (part) => (part.reads = true))
  merge(parts, 'checks', checks, (part, entry) => (part.expects = expectedBy(entry)))
  if (parts.size === 0) refuse('A transaction needs checks, writes or reads')
  if (parts.size > limits.transactionKeys) throw tooManyKeys(parts.size)
  const all = [...parts.values()]
  const gotBytes = all.reduce((sum, { write }) => sum + (write?.value?.length ?? 0), 0)
  const limitBytes = limits.transactionValueBytes
  if (gotBytes > limitBytes)
    throw new RotundaError(
      'TOO_LARGE',
      `The values of a transaction have at most ${limitBytes} bytes together, these ${gotBytes}; nothing was written.`,
      { limitBytes, gotBytes },
    )
  return { parts: all, shown: writes.length + reads.length, writes: writes.length > 0 }
}

function tooManyKeys(count: number): RotundaError {
  const message = `A transaction has at most ${limits.transactionKeys} keys, this one ${count}; nothing was written.`
  return new RotundaError('TOO_LARGE', message)
}

function listIn(fields: Fields, name: ListName): readonly unknown[] {
  const list = fields[name] ?? []
  if (!Array.isArray(list)) refuseField(name, 'a list')
  if (list.length > limits.transactionKeys) throw tooManyKeys(list.length)
  return list
}

/** Calls `take` with each entry of a list and the part of its key. Errors name the entry. */
function merge(
  parts: Map<string, Part>,
  name: ListName,
  list: readonly unknown[],
  take: (part: Part, entry: Fields) => void,
): void {
  const listed = new Set<Part>()
  for (const [at, given] of list.entries()) {
    try {
      const entry = entryOf(given, TAKES[name])
      const [bucket, key] = [bucketField({ bucket: entry.bucket, atomic: true }), keyField(entry)]
      const id = `${bucket.length}/${latin1(bucket)}${latin1(key)}`
      const part = parts.getOrInsert(id, { bucket, key, expects: ANY, write: undefined, reads: false })
      if (listed.has(part)) refuse('This key is in the list twice')
      listed.add(part)
      take(part, entry)
    } catch (error) {
      if (!(error instanceof RotundaError)) throw error
      throw new RotundaError(error.code, `${name}[${at}]: ${error.message}`, error.numbers)
    }
  }
}

function entryOf(given: unknown, known: ReadonlySet<string>): Fields {
  if (typeof given !== 'object' || given === null || Array.isArray(given) || isBytes(given))
    refuse('An entry is a map with a bucket and a key')
  for (const name in given)
    if (!known.has(name)) refuse(`Unknown field ${quoted(name)}; it takes ${[...known].join(', ')}`)
  return given as Fields
}

/** A version that was left out by mistake must not stand for a missing key. */
function expectedBy({ version }: Fields): number {
  if (version === null) return ABSENT
  if (isWithin(version, 1, Number.MAX_SAFE_INTEGER)) return version
  return refuseField('version', 'the version that the key must have, or null if it must be missing')
}

function writeOf(entry: Fields, maxBytes: number): TransactionWrite {
  if (flagField(entry, 'delete', false)) {
    // Generated clients send an empty `meta` with every write.
    const given = { ...entry, meta: Object.keys(entry.meta ?? {})[0] } as Fields
    const surplus = OF_VALUE.find((name) => (given[name] ?? null) !== null)
    return surplus === undefined ? DELETION : refuse(`A delete takes no ${surplus}`)
  }
  const [ttlMs, expiryMs] = [TTL.readField(entry, 'ttl'), EXPIRES_AT.readField(entry, 'expiresAt')]
  refuseTwoExpiries(ttlMs, expiryMs)
  return {
    value: valueField(entry, maxBytes),
    attributes: attributesField(entry),
    ttlMs: typeof ttlMs === 'number' ? ttlMs : 0,
    expiryMs,
  }
}

export function transaction(
  { access, database, keyShares }: ServerState,
  caller: Caller | undefined,
  { parts, shown, writes, operation, ageMs, deadlineMs, from }: Transaction,
): Start<Transacted> {
  if (ageMs !== undefined && operation === undefined)
    throw new RotundaError('BAD_PARAM', `A transaction ${AGE_WITHOUT_OPERATION}`)
  if (caller !== undefined)
    for (const { bucket, key, expects, write, reads } of parts) {
      if (write !== undefined) access.authorize(caller, 'write', bucket, key, 'atomic')
      if (reads || expects !== ANY) access.authorize(caller, 'read', bucket, key, 'atomic')
    }
  // A read is never too late.
  const request = { parts, operation, caller: nameOf(caller), ageMs: writes ? ageMs : undefined, deadlineMs }
  const start: Start<TransactionDone> = (done) => database.transaction(request, done)
  return (done) => {
    const release = keyShares.take({ caller, from }, parts.length)
    if (release === undefined)
      return done({ ...TOO_MANY_KEYS, numbers: { retryAfterSeconds: database.retryAfterSeconds() } })
    startOnce(start, release, (outcome) => {
      if (outcome.status === 'ok') done(transacted(outcome, parts, shown))
      else done(writes ? outcome : { ...outcome, written: 'no' })
    })
  }
}

/** It outlasts the renewal of a narrow token, since `hash` is that of its parent. */
function nameOf(caller: Caller | undefined): string {
  if (caller?.hash === undefined) return caller?.isNamed ? `certificate ${caller.certificate!.name}` : ''
  return caller.narrow === undefined ? caller.hash : `${caller.hash} ${caller.narrow.subject}`
}

function transacted(outcome: TransactionDone, parts: readonly TransactionPart[], shown: number): Transacted {
  if (outcome.result === 'refused') return { ...outcome, failed: outcome.failed.map((at) => parts[at]!) }
  if (outcome.result === 'snapshot') return { ...outcome, values: outcome.values.slice(0, shown) }
  return { ...outcome, written: outcome.written.slice(0, shown).map((one) => one!) }
}

/** The answer to a transaction whose checks have passed. */
export function transactedFields(
  outcome: Exclude<Transacted, { result: 'refused' }>,
): { readonly status: string } & Fields {
  if (outcome.result === 'committed')
    return { status: 'committed', written: outcome.written.map(versionFields) }
  const values = outcome.values.map((current) =>
    current === undefined ? { status: 'missing' } : { status: 'value', ...valueFields(current) },
  )
  return { status: 'snapshot', values }
}

export const CHECK_FAILED = 'A check of the transaction has failed; nothing was written.'

/** The further fields of CONDITION_FAILED. */
export function failedFields(failed: readonly TransactionKey[]): Fields {
  return { failed: failed.map(({ bucket, key }) => ({ bucket: textOrBytes(bucket), key: textOrBytes(key) })) }
}
