/** The interface between calls and transports. A target is a node that a request can be sent to. */

import type { ErrorCode, ErrorReason } from '../../common/errors.js'
import type { Standing } from '../../common/health-judge.js'

/** Request fields, named as in the WebSocket protocol. The transport adds `id`. */
export type Fields = Readonly<Record<string, unknown>>

/** A node's answer, in the form of the WebSocket protocol. */
export type Reply = CallReply | ChangeReply | CursorReply

/** The answer to any request but a watch. */
export type CallReply = SuccessReply | ErrorReply

/** Further fields depend on the op, such as the keys of a listing, or on the code of the error. */
interface Answer extends Marked, Fields {
  /** The node takes itself for sick. */
  readonly sick?: true
}

/** A key as a node shows it. A missing atomic key has no `version`. */
export interface KeyState extends Marked {
  /** Of plain keys and documents. */
  readonly context?: string | undefined
  readonly etag?: string | undefined
  readonly versions?: readonly RawVersion[] | undefined
  readonly tombstones?: number | undefined
  /** Which changes of a document the read has seen. */
  readonly seen?: string | undefined
  /** Of atomic keys. A refusal has no value if the token may not read. */
  readonly version?: number
  readonly value?: Uint8Array | undefined
  readonly contentType?: string
  readonly expiresAt?: string | null
}

export interface SuccessReply extends Answer, KeyState {
  readonly status: 'value' | 'siblings' | 'missing' | 'written' | 'committed' | 'snapshot' | 'ok' | 'pong'
}

/** With CONDITION_FAILED it shows the key as it is. */
export interface ErrorReply extends Answer, KeyState {
  readonly status: 'error'
  readonly code: ErrorCode
  readonly message: string
  readonly reason?: ErrorReason | undefined
  readonly written?: 'no' | 'maybe'
  readonly retryAfterSeconds?: number
  /** The key no longer knows whether an earlier attempt of this write was applied. */
  readonly forgotten?: true
  /** Set by the client on the refusal of a retry whose first attempt got no answer. */
  readonly isRepeat?: true
  /** Likewise, if it is a create that had to go without its age. An earlier attempt may yet create the key. */
  readonly isInDoubt?: boolean
  /** Set by the client on TRANSACTION_CONFLICT: the failure of an earlier attempt, which has aborted the transaction. */
  readonly after?: ErrorReply
}

/** A watched key has changed. */
export interface ChangeReply extends Answer, KeyState {
  readonly status: 'change'
  readonly key: string | Uint8Array
  readonly found: boolean
  readonly cursor?: string
  /** In a live window: a text that sorts as its listing does. */
  readonly position?: string
  /** In a live window: the next state of its query needs further changes, or a `cursor`. */
  readonly more?: true
  /** The cluster's time, if the value expires. */
  readonly atMs?: number
}

/** How far a watch has got. */
export interface CursorReply extends Answer {
  readonly status: 'cursor' | 'restart' | 'ready'
  readonly cursor?: string
  /** The node is cut off from the others. */
  readonly isolated?: true
}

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
  /** These two are absent from a version that the client has made itself. */
  readonly meta?: Readonly<Record<string, string>>
  readonly writtenAt?: string
  readonly expiresAt?: string | null | undefined
}

export function versionsOf({ versions }: KeyState): readonly RawVersion[] {
  return versions ?? []
}

/** What the results of reads and writes of plain keys and documents can have. */
export interface Marked {
  /**
   * Too few owners of the key could be reached, and a fallback counted in their place. A read may then lack
   * acknowledged writes, and later reads may lack a write until its hints are replayed. Absent otherwise.
   */
  readonly sloppy?: true
  /**
   * Of an update whose `w` is `local` or below a majority: the key's first owner did not decide it, as in a failover. It may
   * be merged with a concurrent write, so two increments may count as one. Absent otherwise.
   */
  readonly unordered?: true
}

/** Gives `result` the marks that `source` has. */
export function markedAs<Result extends object>(source: Marked | undefined, result: Result): Result & Marked {
  const marked: Result & Marked = source?.sloppy === true ? { ...result, sloppy: true } : result
  return source?.unordered === true ? { ...marked, unordered: true } : marked
}

export interface Written extends Marked {
  /** Pass this to the next write of the key to replace this one. */
  readonly context: string
}

export function writtenIn(reply: KeyState): Written {
  return markedAs(reply, { context: reply.context! })
}

export function valueBytesIn(reply: KeyState): number {
  const atomicBytes = reply.value?.length ?? 0
  return versionsOf(reply).reduce((bytes, { value }) => bytes + value.length, atomicBytes)
}

/** How many bytes of a watch's flow-control window a `change` uses. */
export function creditFor(change: KeyState): number {
  return 256 + valueBytesIn(change)
}

/** A watch on one node. */
export interface Stream {
  /** When a part of a long answer last came: one of its own, or one that they wait behind. */
  readonly lastPartMs?: number
  /** Lets the node send this many more bytes. */
  credit(bytes: number): void
  /** Must be called, also after an error or a loss. May be repeated. No answer follows. */
  readonly close: () => void
}

export interface Target {
  readonly address: string
  /** When it was last heard, on the platform's monotonic clock. */
  readonly lastHeardMs: number
  /** When a part of a long frame last came, if all answers share one connection. */
  readonly lastPartMs?: number
  /** True while a probe is unanswered. */
  readonly isSuspected?: boolean
  /** The client's judgement of its node. */
  readonly standing?: Pick<Standing, 'isDoubted' | 'doubt'>
  /** Each request has a connection of its own, so a second one may get through where the first hangs. */
  readonly hasPool?: boolean
  /**
   * Calls `done` once, asynchronously. Returns a function that cancels that call. It may call `arriving` for the pieces
   * of a long answer. A silent node gets `patienceMs`, or else the request's timeout, unless probes decide that.
   */
  ask(
    fields: Fields,
    done: (reply: Reply | Lost) => void,
    arriving?: () => void,
    patienceMs?: number,
  ): () => void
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
  /** True if the tried targets are only overloaded, or the call itself may be why they are late. It then stays in their zone. */
  readonly areBusy?: boolean
}

export interface Targets {
  /** Returns the next target, or undefined if none is available now. */
  choose(asked: TargetQuery): Target | undefined
  /** Calls `again` once, when a target may be available. Returns a function that cancels the wait. */
  wait(again: () => void): () => void
  /** How many nodes are sick, as of the last choice. */
  readonly sickNodes?: number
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
