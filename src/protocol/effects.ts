/**
 * The contract between state machines and the node. A state machine runs one conversation: it gets an input and the
 * time, and appends effects. The node performs them and feeds the results back as inputs. State machines do no I/O.
 */
import type { Failure } from '../common/errors.js'
import type { Dot, Extension, Write } from '../kernel/index.js'
import type { Digest64, Message } from '../wire/messages.js'
import type { Zones } from './membership/zones.js'

/** Why local storage did not keep a row. */
export type LocalFault = 'unavailable' | 'full' | 'overloaded'

/** Shared, so that a request allocates no empty list. */
export const NO_NODES: readonly never[] = []

/** The owners of one key in the current ring. */
export interface Placement {
  readonly ring: Digest64
  /** Node ids in the order of the preference list. While the partition moves, these are the owners that serve reads. */
  readonly owners: readonly string[]
  /** While the partition moves, the other owner lists in which a write needs a quorum. */
  readonly others?: readonly (readonly string[])[]
  /** All nodes of these lists; absent: the owners. */
  readonly holders?: readonly string[]
  /** The fallbacks: the rest of the preference list. Computed on demand. */
  readonly beyond: readonly string[]
  /** Absent: all nodes are in one zone. */
  readonly zones?: Zones
}

/** The nodes that take a key's writes: its owners, and during a move its next owners too. */
export function holdersOf({ holders, owners }: Pick<Placement, 'holders' | 'owners'>): readonly string[] {
  return holders ?? owners
}

/** The fields of a write that the kernel stores. Only the key queue sets `incomplete`, when it overwrites an unreadable row. */
export interface WriteFields extends Write {
  /** With it, the write that is applied depends on the row. */
  readonly deriver?: Deriver
  /** Of the retry of a blind write: the wall time of its first attempt, which may still be on its way (retry-marks.ts). */
  readonly firstSentMs?: number | undefined
  /** A digest of what the caller gave (chosen-names.ts). */
  readonly content?: number | undefined
  /** Of a put: `expiryMs` is only what its client has read, and yields to the key's (replica/lineage.ts). */
  readonly keepsExpiry?: boolean | undefined
}

export interface DerivedWrite {
  readonly write: WriteFields
  readonly context: Uint8Array
  /** Of an exact update: its version has this dot, and covers all lower ones of that actor. */
  readonly dot?: Dot
  /** For the new version, by rising type. */
  readonly extensions?: readonly Extension[]
}

export interface Deriver {
  /**
   * Called once, in the key's queue, with its newest object (empty if there is none) and the actor that will mint the dot.
   * Returns CODES.ALREADY if the object has the write, or another negative code to refuse. If it throws, the write fails
   * with INTERNAL.
   */
  derive(object: Uint8Array, actor: Uint8Array): DerivedWrite | number
  /**
   * For a write of several operations: adds their retry marks and chosen names to the object that has them. It is called
   * before the object is sent, and again once the write `hasCounted`.
   */
  withNames?(object: Uint8Array, hasCounted: boolean): Uint8Array
}

export type Input =
  /** The local row. `known` is false where a row may exist that cannot be trusted; `counts` says whether it may count towards R. */
  | {
      readonly kind: 'row'
      readonly object: Uint8Array | undefined
      readonly known: boolean
      readonly counts: boolean
    }
  | { readonly kind: 'answer'; readonly from: string; readonly message: Message }
  /** The message was not sent: the peer is disconnected, silent or congested. */
  | { readonly kind: 'unsent'; readonly to: string }
  /** The connection broke after the message was sent: it may or may not have arrived. */
  | { readonly kind: 'lost'; readonly to: string }
  /** The message was sent, but this node now suspects the peer. It may still arrive and be answered. */
  | { readonly kind: 'suspected'; readonly to: string }
  /** The replica applied the write: `object` is the merged object. A negative code is the kernel's refusal, and `object` is empty or, with too many siblings, the unchanged one. */
  | {
      readonly kind: 'applied'
      readonly code: number
      readonly object: Uint8Array
      readonly actor: Uint8Array | undefined
    }
  /**
   * The local write or merge is as durable as the mode requires, or has failed. `buffered`: it is only in memory so
   * far. `met`: as in `KeyMerge`.
   */
  | {
      readonly kind: 'committed'
      readonly fault: LocalFault | undefined
      readonly buffered?: boolean
      readonly met?: Uint8Array
    }
  /**
   * The hint for a target. `gone`: there is certainly none. `unknown`: it cannot be read now. `object` and `number`
   * are valid only with `held`.
   */
  | {
      readonly kind: 'hint'
      readonly found: 'held' | 'gone' | 'unknown'
      readonly object: Uint8Array
      readonly number: number
    }
  /** The current placement, after a `learn` effect or a ring change. */
  | { readonly kind: 'placement'; readonly placement: Placement }
  /** `lateMs` has passed. */
  | { readonly kind: 'late' }

/**
 * The node that must have a write on disk before it is acknowledged. None has to if W copies in memory are enough, or
 * if a buffering node is alone.
 */
export type DurableBy = 'self' | 'another' | 'nobody'

/**
 * With `hintFor`, the object is stored as a hint for these owners and not in the local row. An empty object means that
 * the local row is to be replayed.
 */
/** `Outcome`: what the state machine answers with. */
export type Effect<Outcome = unknown> =
  | { readonly kind: 'send'; readonly conversation: number; readonly to: string; readonly message: Message }
  | { readonly kind: 'read'; readonly conversation: number; readonly rowKey: Uint8Array }
  | {
      readonly kind: 'write'
      readonly conversation: number
      readonly rowKey: Uint8Array
      readonly write: WriteFields
      readonly context: Uint8Array
      /** An object that is merged first. If that throws, the write fails. */
      readonly base?: Uint8Array | undefined
      readonly hintFor?: readonly string[] | undefined
    }
  /**
   * `conversation` 0: no result is awaited. `completes`: the row was exchanged with enough owners to count again.
   * `durable`: it is committed only once on disk, whatever the durability mode.
   */
  | {
      readonly kind: 'merge'
      readonly conversation: number
      readonly rowKey: Uint8Array
      readonly object: Uint8Array
      readonly completes?: boolean
      readonly durable?: boolean
      /** No client waits for it. */
      readonly isOfJob?: true
      readonly hintFor?: readonly string[] | undefined
    }
  /** Reads the hint for the target. The result is a `hint` input. */
  | {
      readonly kind: 'read-hint'
      readonly conversation: number
      readonly rowKey: Uint8Array
      readonly target: string
    }
  /**
   * Deletes the hint with this number, which the target now holds durably, unless there is a newer one. The result is
   * `committed`.
   */
  | {
      readonly kind: 'release'
      readonly conversation: number
      readonly rowKey: Uint8Array
      readonly target: string
      readonly number: number
    }
  /** Exchanges membership with a peer that has a different ring. The result is a `placement` input. */
  | {
      readonly kind: 'learn'
      readonly conversation: number
      readonly from: string
      readonly state: Uint8Array
    }
  /** All owners have this object on their disks. */
  | { readonly kind: 'fully-replicated'; readonly conversation: number; readonly object: Uint8Array }
  /** The client's answer. The conversation may go on (repair of stragglers) until `close`. */
  | { readonly kind: 'done'; readonly conversation: number; readonly outcome: Outcome }
  | { readonly kind: 'close'; readonly conversation: number }

/** An effect that the node performs, as opposed to the end of a conversation. */
export type IoEffect = Exclude<Effect, { kind: 'done' | 'close' }>

export interface StateMachine<Outcome = unknown> {
  readonly id: number
  /** Absent in a conversation of a service. That one is no request in flight, and closes when it answers. */
  readonly rowKey?: Uint8Array
  /** When `expire` is due, on the node's monotonic clock. */
  readonly deadlineMs: number
  /** When to send `late`, so that it can hedge; Infinity or absent: never. It may change with each step. */
  readonly lateMs?: number
  /** Size of the value that it holds; absent if negligible. */
  readonly heldBytes?: number
  /** Read when it answers: what it still waits for is expected to take a while. */
  readonly isPatient?: boolean
  /** It makes no new state of the key. A read repair only passes on what replicas hold. */
  readonly onlyReads?: boolean
  /** The members that it has chosen and that are late by now. Later requests avoid them (liveness/member-health.ts). */
  overdue?(nowMs: number): readonly string[]
  /** The nodes that could stand in for this replica. Undefined if its reply is not awaited. */
  fallbacksFor?(node: string): readonly string[] | undefined
  start(nowMs: number, out: Effect<Outcome>[]): void
  step(input: Input, nowMs: number, out: Effect<Outcome>[]): void
  /** Called at the deadline. It must answer, if it has not, and close. */
  expire(nowMs: number, out: Effect<Outcome>[]): void
}

export type KeyMachine = StateMachine & { readonly rowKey: Uint8Array }

export type { Failure }
