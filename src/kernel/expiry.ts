/** Versions that have an end (crates/kernel/src/object/expiry.rs). Times are wall milliseconds. All throw KernelError for bytes that are no object. */
import { binding } from './binding.js'
import { KernelError, outcome } from './codes.js'
import { earliestEndMs, siblingCount } from './object.js'

/**
 * The object as readers see it: without ended values, and with `newest` without all but the value written last.
 * Its clock still covers what is hidden, so it is for answers only and must never be merged into a replica.
 */
export function visibleObject(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  const endMs = earliestEndMs(object)
  const hidesSome = (endMs > 0 && endMs <= nowMs) || (newest && siblingCount(object) > 1)
  return hidesSome ? rewritten(object, (out) => binding.visibleObject(object, nowMs, newest, out)) : object
}

/** The object without the values that had ended by `nowMs`. With `newest`, also without those hidden behind such a value. */
export function withoutEnded(object: Uint8Array, nowMs: number, newest: boolean): Uint8Array {
  return rewritten(object, (out) => binding.withoutEnded(object, nowMs, newest, out))
}

/** The object with every end between `nowMs` and `endMs` raised to `endMs`. */
export function touchObject(object: Uint8Array, nowMs: number, endMs: number): Uint8Array {
  return rewritten(object, (out) => binding.touchObject(object, nowMs, endMs, out))
}

function rewritten(object: Uint8Array, write: (out: Buffer) => number): Uint8Array {
  const out = Buffer.allocUnsafe(object.length)
  const length = outcome(write(out))
  if (length <= 0) throw new KernelError('bad-object', 'These bytes are no object.')
  return out.subarray(0, length)
}
