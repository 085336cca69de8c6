/** What a client asks of an atomic key, and what it is told (docs/develop/atomic-keys.md). */
import type { LockStep } from './lock-value.js'

/** The version that a condition names for a key that is missing, deleted or expired. */
export const ABSENT = 0

/** Stands for the version in a write that has no condition. */
export const ANY = -1

/** Of a named create that its client has sent before. See protocol/atomic/creates.ts. */
export interface Retry {
  /** By the client's clock, so each attempt of a create has a greater one. */
  readonly ageMs: number
  /** The wall time of the first attempt, as the node that got this one reckons it. */
  readonly firstSentMs: number
}

/** One attempt of a transaction. */
export interface Holder {
  /** The key of its record. */
  readonly transaction: Uint8Array
  /** The version of the pending record. */
  readonly attempt: number
}

/** See protocol/atomic/holds.ts. */
export interface Hold extends Holder {
  /** The ballot that stored it. The transaction's write gets it as its version. */
  readonly stamp: number
  /** False if the transaction only reads the key, so that gets need not wait. */
  readonly writes: boolean
}

/** What a write leaves in a key. */
export interface AtomicContent {
  /** Undefined: deleted. */
  readonly value: Uint8Array | undefined
  readonly attributes: Uint8Array
  /** In wall milliseconds; 0: never. */
  readonly expiryMs: number
}

export type AtomicOperation =
  | { readonly kind: 'get' }
  | {
      readonly kind: 'put'
      /** The version that the key must have; ABSENT for a create, ANY for a set. */
      readonly expects: number
      readonly value: Uint8Array
      /** From the kernel's encodeAttributes. */
      readonly attributes: Uint8Array
      /** 0: the value has no expiry. */
      readonly ttlMs: number
      /** In wall milliseconds; it overrides `ttlMs`. A write that keeps an expiry names it, so that it does not drift. */
      readonly expiryMs?: number
      /** The client's operation id (1 to 64 bytes), by which a repeat counts once. */
      readonly name: Uint8Array | undefined
      readonly retry?: Retry
      /** The value is a transaction's record, which may be larger than others. */
      readonly isRecord?: true
    }
  | {
      readonly kind: 'delete'
      /** With ANY it is refused only if the key is missing. */
      readonly expects: number
      readonly name: Uint8Array | undefined
      /** Only with ANY. The result is `taken`, unless it is a repeat. */
      readonly takes?: boolean
    }
  /** `by` is a safe integer. `ttlMs` applies only if the key is missing. */
  | { readonly kind: 'increment'; readonly by: number; readonly ttlMs: number }
  | ({ readonly kind: 'lock' } & LockStep)
  | (Omit<Hold, 'stamp'> & {
      readonly kind: 'hold'
      readonly expects: number
      /** The result is to have the value. */
      readonly reads: boolean
      /** Without it, another hold gives the result `blocked`. */
      readonly waits: boolean
    })
  /** Ends the hold with this stamp, or with 0 any of the holder. Only then is `write` applied. */
  | (Holder & { readonly kind: 'release'; readonly stamp: number; readonly write: AtomicContent | undefined })

export interface AtomicValue {
  readonly version: number
  readonly value: Uint8Array
  readonly attributes: Uint8Array
  /** In wall milliseconds; 0: never. */
  readonly expiryMs: number
}

export type AtomicResult =
  /** Of a get. `asOf` is for watches: no write up to this version is newer than the answer, and all later ones are. */
  | { readonly result: 'read'; readonly current: AtomicValue | undefined; readonly asOf?: number }
  /** The put or delete succeeded, now or in an earlier attempt. `expiryMs` is 0 if there is none, or if the value was replaced since. */
  | { readonly result: 'written'; readonly version: number; readonly expiryMs: number }
  /** A delete that `takes` has removed this value. */
  | { readonly result: 'taken'; readonly version: number; readonly removed: AtomicValue }
  /** The key after the step of a lock, and after those that were decided with it. */
  | { readonly result: 'stepped'; readonly current: AtomicValue | undefined; readonly asOf: number }
  /** The condition failed. `forgotten`: the key no longer knows whether an earlier attempt of this write succeeded. */
  | { readonly result: 'refused'; readonly current: AtomicValue | undefined; readonly forgotten: boolean }
  /** Of an increment. */
  | {
      readonly result: 'counted'
      readonly count: number
      readonly version: number
      readonly expiryMs: number
    }
  /** Of an increment: the value is no safe integer, or the sum would be none. Nothing was written. */
  | { readonly result: 'uncountable'; readonly why: 'no-integer' | 'overflow' }
  | { readonly result: 'held'; readonly stamp: number; readonly current: AtomicValue | undefined }
  /** The hold is not there any more. */
  | { readonly result: 'released' }
  /** Another transaction holds the key. The node that leads the key lets all requests wait, but a hold without `waits`. */
  | { readonly result: 'blocked'; readonly hold: Hold }
