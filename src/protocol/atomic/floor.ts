/**
 * The *floor* is a gossiped maximum. Tombstone GC removes the row of an atomic key only if its promise is at most the
 * floor, and every new ballot is above the floor. So versions go on growing after a key was forgotten.
 *
 * Its two lowest values record that the cluster uses atomic keys at all.
 */
import { limits } from '../../common/limits.js'
import { liveCount } from '../../kernel/index.js'
import { floorEntry, floorIn } from '../buckets/reserved-entries.js'
import { type ClusterState, withBucket } from '../membership/state.js'
import { decodeRegister, promiseIn } from './register.js'

/** A member was asked for the first atomic write. */
export const ANNOUNCED = 1
/** A majority of the members knows that. Any majority that may remove members then knows it too. */
export const IN_USE = 2

/** Ballots follow the clock up to here, the year 2112. A clock that is far ahead leaves 2^52 versions. */
const CLOCK_CAP = 2 ** 52

/** A restore takes no higher ballot or floor, so that it cannot use up the versions. */
export const HIGHEST_RESTORED = 1.5 * CLOCK_CAP

export function floorOf({ buckets }: ClusterState): number {
  return floorIn(buckets)
}

export function usesAtomicKeys(state: ClusterState): boolean {
  return floorOf(state) >= ANNOUNCED
}

/** Raises the floor. A lower one changes nothing. */
export function withFloor(state: ClusterState, author: string, floor: number): ClusterState {
  if (floor <= floorOf(state)) return state
  return withBucket(state, floorEntry(floor, author))
}

/** True if tombstone GC may drop this object of an atomic key. One with a value is never pruned, and a hold must end first. */
export function mayForget(state: ClusterState, object: Uint8Array): boolean {
  const promised = promiseIn(object)
  if (liveCount(object) > 0 || promised > floorOf(state)) return false
  return promised === 0 || decodeRegister(object).state?.hold === undefined
}

/** The clock in microseconds. Safety needs no clock: it keeps versions growing after data was lost. */
export function clockBallot(wallMs: number): number {
  return Math.min(Math.max(0, Math.floor(wallMs)) * 1_000, CLOCK_CAP)
}

/** Room for a million prepared ballots of one key. */
const LEAP = 2 ** 30

/**
 * A floor above the versions that a loss of data may have taken; 0 if the clock is above them anyway. New machines may
 * have set the cluster's time, `wallMs`, back. So it goes by `fastestMs`, the latest time that any member shows.
 */
export function floorAfterLoss(floor: number, wallMs: number, fastestMs: number): number {
  if (floor < IN_USE) return 0
  // Versions have counted up from a floor that is ahead of all clocks.
  if (floor > clockBallot(fastestMs + 2 * limits.clockSkewMs)) return Math.min(floor + LEAP, HIGHEST_RESTORED)
  const isCovered = fastestMs <= wallMs + limits.clockSkewMs || floor >= clockBallot(fastestMs)
  return isCovered ? 0 : clockBallot(fastestMs + limits.clockSkewMs)
}
