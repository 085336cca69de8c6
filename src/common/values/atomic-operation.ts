/** What a client asks of an atomic key, and what it is told (docs/develop/atomic-keys.md). */
import type { LockStep } from './lock-value.js'

/** The version that a condition names for a key that is missing, deleted or expired. */
export const ABSENT = 0

/** Stands for the version in a write that has no condition. */
export const ANY = -1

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
