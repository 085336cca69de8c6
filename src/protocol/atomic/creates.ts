/**
 * The latest creates of an atomic key. Unlike a version, the condition of a create can hold again: an attempt that was held
 * up could create the key after its retry was refused. So the refusal of a retry leaves a *void* among the creates.
 *
 *     attempt 1            held up
 *     a rival creates
 *     attempt 2, age 400   refused; voids the attempts up to age 400
 *     the rival deletes
 *     attempt 1 arrives    refused, although the key is missing
 *
 * A void has the age in place of a version. An attempt with a greater age shows that the client has not heard the refusal,
 * so it may still create the key. A void's id is inverted, since 0.11.0 takes each id that it finds for a write.
 */
import { limits } from '../../common/limits.js'
import type { Retry } from '../../common/values/atomic-operation.js'
import { isFull, lastVersionNamed, NO_NAMES, withName } from './names.js'
import type { RegisterState } from './register.js'

const TIME_BYTES = 6

/** The first create of a key needs no time: that of the next is later. */
export function withCreate(
  state: RegisterState,
  id: Uint8Array,
  version: number,
  wallMs: number,
): RegisterState {
  const creates = withName(state.creates ?? NO_NAMES, id, version).names
  if (state.creates === undefined) return { ...state, creates }
  const time = Buffer.alloc(TIME_BYTES)
  time.writeUIntBE(Math.ceil(wallMs), 0, TIME_BYTES)
  const kept = state.createTimes?.subarray((1 - limits.atomicNames) * TIME_BYTES) ?? NO_NAMES
  return { ...state, creates, createTimes: Buffer.concat([kept, time]) }
}

export function withVoid(state: RegisterState, id: Uint8Array, retry: Retry, wallMs: number): RegisterState {
  return withCreate(state, inverted(id), retry.ageMs, wallMs)
}

/** The attempts of this create up to that age are void. Undefined if none is. */
export function voidAgeOf({ creates }: RegisterState, id: Uint8Array): number | undefined {
  return creates && lastVersionNamed(creates, inverted(id))
}

/** True if the key may have dropped a create that came after the retry's first attempt. */
export function mayHaveForgotten(state: RegisterState, { ageMs, firstSentMs }: Retry): boolean {
  // The row of a deleted key may be gone by then.
  if (ageMs + limits.repeatClockMarginMs >= limits.atomicRestMs) return true
  const { creates = NO_NAMES, createTimes, wallMs } = state
  if (!isFull(creates)) return false
  // 0.11.0 drops the times where it writes. No create is later than the last write.
  const oldestMs =
    createTimes && createTimes.length >= TIME_BYTES
      ? Buffer.from(createTimes).readUIntBE(0, TIME_BYTES)
      : wallMs
  return oldestMs >= firstSentMs - limits.repeatClockMarginMs
}

function inverted(id: Uint8Array): Uint8Array {
  return Uint8Array.from(id, (byte) => ~byte)
}
