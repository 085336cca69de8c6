/** The interface between calls and transports. A target is a node that a request can be sent to. */

import { NO_GROUPED_INDEXES, NO_INDEXES, NO_RERUN } from '../../common/needs-upgrade.js'
import { type AnsweredError, lacksOp, lacksParameter } from '../../common/older-answers.js'
import { isAtomicRequest, operationNamed } from '../../common/operations.js'

/** Request fields, named as in the WebSocket protocol. The transport adds `id`. */
export type Fields = Readonly<Record<string, unknown>>

/** A node's answer. Status 'error' comes with `code`, `message` and, for a write, `written`. */
export type Reply = { readonly status: string } & Readonly<Record<string, unknown>>

/** The connection broke before an answer came. */
export interface Lost {
  readonly status: 'lost'
  readonly reason: string
  /** True if the node may have begun the request. */
  readonly mayHaveBegun: boolean
}

/** One version of a key, as a node sends it. */
export interface RawVersion {
  readonly value: Uint8Array
  readonly contentType: string
  readonly meta: Readonly<Record<string, string>>
  readonly writtenAt: string
  readonly expiresAt?: string | null
}

export function versionsOf(reply: Reply): readonly RawVersion[] {
  return (reply.versions ?? []) as readonly RawVersion[]
}

/** What the results of reads and writes of plain keys and documents can have. */
export interface Marked {
  /**
   * Too few owners of the key could be reached, and a fallback counted in their place. A read may then lack
   * acknowledged writes, and later reads may lack a write until its hints are replayed. Absent otherwise.
   */
  readonly sloppy?: true
  /**
   * Of a write with `rerun`: the key's first owner did not decide it, as in a failover. It may be merged with a concurrent
   * write, so two increments may count as one. Absent otherwise.
   */
  readonly unordered?: true
}

/** Gives `result` the marks that `source` has. */
export function markedAs<Result extends object>(
  source: Marked | Reply | undefined,
  result: Result,
): Result & Marked {
  const marked: Result & Marked = source?.sloppy === true ? { ...result, sloppy: true } : result
  return source?.unordered === true ? { ...marked, unordered: true } : marked
}

export interface Written extends Marked {
  readonly context: string
}

export function writtenIn(reply: Reply): Written {
  return markedAs(reply, { context: reply.context as string })
}

export function valueBytesIn(reply: Reply): number {
  const atomicBytes = (reply.value as Uint8Array | undefined)?.length ?? 0
  return versionsOf(reply).reduce((bytes, { value }) => bytes + value.length, atomicBytes)
}

/** How many bytes of a watch's flow-control window a `change` uses. */
export function creditFor(change: Reply): number {
  return 256 + valueBytesIn(change)
}

/** A node without atomic keys or indexes knows neither their ops nor their paths. This gives the error that upgraded members give. */
export function asUpgradeError<Answer extends Reply | Lost>(fields: Fields, reply: Answer): Answer {
  const error = reply as AnsweredError
  if (error.code === 'BAD_PARAM' && lacksParameter(error, 'ordered')) return { ...reply, ...NO_RERUN }
  const isUnknown =
    error.code === 'NOT_FOUND' ||
    (error.code === 'BAD_PARAM' && (lacksOp(error) || lacksParameter(error, 'atomic', 'index', 'grouped')))
  if (isUnknown && (fields.index !== undefined || fields.op === 'index.list'))
    return { ...reply, ...(fields.grouped ? NO_GROUPED_INDEXES : NO_INDEXES) }
  if (!isUnknown || !isAtomicRequest(fields)) return reply
  // A node of 0.2.0 has the atomic key of a lock, which the caller can write itself.
  if (operationNamed(fields.op)?.path === 'lock') return { status: 'unsupported' } as Answer
  return {
    ...reply,
    code: 'NOT_READY',
    reason: undefined,
    message: 'Atomic keys work once every member is upgraded.',
  }
}

/** A watch on one node. */
export interface Stream {
  /** Lets the node send this many more bytes. */
  credit(bytes: number): void
  /** Must be called, also after an error or a loss. May be repeated. No answer follows. */
  readonly close: () => void
}

export interface Target {
  readonly address: string
  /** When it was last heard, on the platform's monotonic clock. */
  readonly lastHeardMs: number
  /** True while a probe is unanswered. */
  readonly isSuspected?: boolean
  /** The client's judgement of its node. */
  readonly standing?: { readonly isDoubted: boolean }
  /** Each request has a connection of its own, so a second one may get through where the first hangs. */
  readonly hasPool?: boolean
  /**
   * Calls `done` once, asynchronously. Returns a function that cancels that call. It may call `arriving` for the pieces
   * of a long answer.
   */
  ask(fields: Fields, done: (reply: Reply | Lost) => void, arriving?: () => void): () => void
  /**
   * Calls `send` with each answer of a watch, perhaps at once. The last one is an error or a loss, also if the node
   * falls silent. An open stream keeps the process alive.
   */
  watch(fields: Fields, send: (reply: Reply | Lost) => void): Stream
  /** Pings the node. If it does not answer in time, its pending requests are lost. */
  probe(): void
}

/** The input for choosing a target. */
export interface TargetQuery {
  readonly fields: Fields
  readonly isWrite: boolean
  /** The targets that this call has already tried. */
  readonly tried: readonly Target[]
  /** True if the tried targets are only overloaded, or slow with a `local` read. The call then stays in their zone. */
  readonly areBusy?: boolean
}

export interface Targets {
  /** Returns the next target, or undefined if none is available now. */
  choose(asked: TargetQuery): Target | undefined
  /** Calls `again` once, when a target may be available. Returns a function that cancels the wait. */
  wait(again: () => void): () => void
  /** The target's node cannot serve a watch. Tries in the background whether its address also leads to another node. */
  lookBehind?(target: Target): void
  /**
   * A request that was sent at `sentMs` was FORBIDDEN. Resolves when later ones carry a token that was asked for since
   * then, and rejects if there is none. Not needed where each request asks for its own.
   */
  renewToken?(sentMs: number): Promise<void>
  /** False while no connection works. */
  readonly isReachable?: boolean
  /** The reasons to list in an UNREACHABLE error. */
  readonly connectErrors: readonly { readonly address: string; readonly reason: string }[]
}
