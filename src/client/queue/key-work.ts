/**
 * The kinds of work in a key's queue (key-queue.ts), and which of them may share a turn.
 *
 *   kind        calls                   adjacent calls of this kind                             if
 *   get         get, versions           are sent side by side                                   always
 *               an atomic request
 *   touch       touch                   are sent side by side                                   always
 *   put         put                     are sent side by side                                   there is a backlog
 *   overwrite   set, delete             share a request: the last stands for all (`standsFor`)  their options are equal
 *   update      update, atomic too      share a read and a write: each builds on the last       their options are equal
 *               a change with a schema
 *   change      a document's change     share a request, as far as they combine exactly         their options are equal
 *   alone       other atomic calls      never share
 *               a transaction
 *
 * A `get` between two `set`s joins their turn, and is answered with the value before it (`readsBack`).
 *
 * A call that the program has named with `operation` shares nothing: its name must reach the node, and stand for it alone.
 *
 * A new kind needs a type here, a case in `mayShareTurn`, and one in `KeyQueue.#perform`. The compiler asks for both cases.
 */
import type { Deadline } from '../deadline.js'
import type { CallReply, Fields, Written } from '../transport/target.js'

/** Work that is one request. */
interface Request<Kind> {
  readonly kind: Kind
  /** Resolves with undefined unless it writes a version. A write that stands for others gets a deadline in place of its own. */
  send(shared?: Deadline): Promise<Written | undefined>
}

interface Shared {
  /** The options that one request has for all its calls, such as `w`, as a text. Undefined if the call shares with none. */
  readonly options: string | undefined
}

/** What a read would show after a `set` of a plain key. */
export interface SetValue {
  readonly value: Uint8Array
  readonly contentType: string
  /** Unique, like that of a stored version. */
  readonly etag: string
  /** The field of the request. */
  readonly ttl: unknown
  /** Set from the node's answer. */
  expiresAt: string | null | undefined
}

export interface Get extends Request<'get'>, Shared {
  /** Set before the call resolves, by `send` or by the queue. */
  reply?: CallReply
}

export interface Overwrite extends Request<'overwrite'>, Shared {
  readonly sets?: SetValue | undefined
  /** The size of a set's value, 0 until it is encoded. A delete has none. */
  valueBytes?: number
}

export type SingleRequest = Get | Request<'touch'> | Request<'put'> | Request<'alone'> | Overwrite

/** The result of an update, not written yet. */
export interface Draft {
  readonly value: Uint8Array
  readonly contentType: string
  /** The request fields `ttl` or `expiresAt`. */
  readonly expiry: Fields
  /** False if `expiry` only keeps what was read. */
  readonly namesExpiry: boolean
  /** Of a document: the schema's defaults in `value` that were not stored before, and what `migrate` stores. They must not undo a concurrent write. */
  readonly defaults?: unknown
  /** Of changes through a schema: the fields that they have incremented or set. */
  readonly counts?: ReadonlyMap<string, Count> | undefined
}

export interface Count {
  readonly path: readonly string[]
  /** The number that reads showed before the first increment. Undefined if the field was set. */
  readonly start: number | undefined
}

/** What the first draft of a write was built on: the versions that were read, or the draft that was written since. */
export interface Base {
  readonly versions: readonly { readonly value: Uint8Array }[]
  /** Of an atomic key: its version. */
  readonly context: string | undefined
  /** Which changes of a document the read had seen. */
  readonly seen?: unknown
  /** The context of the read, if it found a value. It names the life of a document. */
  readonly life?: string | undefined
  /** The fields that name the write (update-attempts.ts). */
  readonly attempt?: Fields | undefined
  /** Write only if a read would still return these versions. */
  readonly reruns?: boolean
  /** Of a change: the field `return` of its request. The result of the write then has the `reply`. */
  readonly returns?: 'body' | undefined
  /** An earlier run was in vain. */
  readonly hasRivals: boolean
}

/** Calls the program's function of an update, so that the calls which it makes do not wait for it. */
export type RunCallback = <Result>(callback: () => Result, timeoutMs: number) => Result

export interface Update extends Shared {
  readonly kind: 'update'
  read(): Promise<CallReply>
  /** Builds on `before` if there is one, else on what was read. Undefined if the function declines to write. */
  draft(read: CallReply, before: Draft | undefined, run: RunCallback): Promise<Draft | undefined>
  readonly holds: 'values' | 'documents' | 'atomic'
  /** Single requests of its atomic key pass it, since its function may await them. */
  readonly letsPass?: boolean
  /** For errors: what its caller can do in place of an exact update. */
  readonly advice?: string
  /** `write` may reject with STALE_READ. It is then read and drafted again. */
  readonly reruns: boolean
  /** The key as the refusal of the last write has shown it. */
  refusal?: CallReply | undefined
  /** Resolves with undefined if an earlier call with its `operation` has counted. It is then read and drafted again too. */
  write(draft: Draft, base: Base, deadline: Deadline): Promise<Written | undefined>
}

export interface DocumentChange extends Shared {
  readonly kind: 'change'
  /** Its JSON. */
  readonly text: string
  /** Sends this change, or its combination with later ones. */
  send(text: string, deadline: Deadline, isCombined: boolean): Promise<CallReply>
  /** Set by the queue before the call resolves. */
  reply?: CallReply
}

export type Work = SingleRequest | Update | DocumentChange

/** True if `next` may go in the turn that `first` begins. */
export function mayShareTurn(first: Work, next: Work, isBacklog: boolean): boolean {
  switch (first.kind) {
    case 'get':
    case 'touch':
      return next.kind === first.kind
    case 'put':
      // The order of two puts matters only in a bucket with `resolve: newest`.
      return next.kind === first.kind && isBacklog
    case 'overwrite':
    case 'update':
    case 'change':
      return next.kind === first.kind && next.options === first.options && first.options !== undefined
    case 'alone':
      return false
  }
}

/** Every node takes a value of this size. */
export const SMALL_VALUE_BYTES = 1024

export function valueBytesOf(work: Work | undefined): number {
  return (work?.kind === 'overwrite' && work.valueBytes) || 0
}

/**
 * How many of the first calls of a turn one request can stand for. No set stands for a delete, which ends the life of a
 * document. Nor does a write stand for a larger one that the node may refuse: it has only taken `takenBytes` so far.
 * Calls that have ended are undefined.
 */
export function standsFor(turn: readonly (Work | undefined)[], takenBytes: number): number {
  const sizes = turn.map(valueBytesOf)
  const isDelete = turn.map((work) => work?.kind === 'overwrite' && work.valueBytes === undefined)
  sizes.length = isDelete.lastIndexOf(true) + 1 || turn.length
  const largest = Math.max(...sizes)
  return largest > takenBytes ? sizes.lastIndexOf(largest) + 1 : sizes.length
}

export function valueSetBy(work: Work): SetValue | undefined {
  return work.kind === 'overwrite' ? work.sets : undefined
}

/** True if `next` is a read that can be answered with the value of `write`. A read with another quorum must ask the nodes. */
export function readsBack(write: Work, next: Work): boolean {
  return next.kind === 'get' && write.kind === 'overwrite' && !!write.sets && next.options === write.options
}

/** True if both set a value with the same time to live. The answer to one then tells the expiry of the other. */
export function expireAlike(one: Work, other: Work): boolean {
  const value = valueSetBy(other)
  return value !== undefined && value.ttl === valueSetBy(one)?.ttl
}

/** True if the function of an update may make such a call without waiting for any such function. */
export function mayBeNested({ kind }: Work): boolean {
  return kind === 'get' || kind === 'put'
}
