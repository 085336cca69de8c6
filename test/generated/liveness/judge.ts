/** Holds played states to the promise for sick members (docs/reference/guarantees.md). */
import { type Call, ONSET_MS, type Played } from './play.js'

const SLOW_MS = 300
const LONGEST_AT_ONSET_MS = 2_500
export const QUICK_SHARE = 0.999
/** The share of drawn states that may have a longer call at the onset. About 1 % do, for the causes that the promise names. */
export const LONG_ONSET_SHARE = 0.03

const told = ({ kind, way, atMs, ms, error = '' }: Call) =>
  `${kind} by ${way} at ${Math.round(atMs)} ms took ${Math.round(ms)} ms ${error}`.trim()

export function judge({ calls, backMs }: Played) {
  const lasting = calls.filter(({ atMs }) => atMs >= ONSET_MS)
  const timed = lasting.filter(({ mayWait, needsSickOwner }) => !mayWait && !needsSickOwner)
  const atSickOwners = lasting.filter(({ mayWait, needsSickOwner }) => !mayWait && needsSickOwner)
  const first = calls.filter(
    ({ atMs, kind, needsSickOwner }) => atMs < ONSET_MS && !needsSickOwner && /^(get|put|change)$/.test(kind),
  )
  const isSlow = ({ ms }: Call) => ms > SLOW_MS
  const long = first.filter(({ ms }) => ms > LONGEST_AT_ONSET_MS)
  const isExcused = ({ ms, attempts, mayBeDelayed }: Call) =>
    mayBeDelayed || ms <= attempts * LONGEST_AT_ONSET_MS
  return {
    broken: [
      ...[...first, ...lasting].filter(({ error }) => error).map((call) => `failed: ${told(call)}`),
      ...long.filter((call) => !isExcused(call)).map((call) => `long without a cause: ${told(call)}`),
      ...(backMs > 60_000 ? ['a member lacks its share of calls a minute after its fault'] : []),
    ],
    longAtOnset: long.map((call) => `long at the onset: ${told(call)}, in ${call.attempts} attempts`),
    slow: timed.filter(isSlow).map((call) => `slow: ${told(call)}`),
    timed: timed.length,
    atSickOwners: atSickOwners.length,
    slowAtSickOwners: atSickOwners.filter(isSlow).length,
    longestAtOnsetMs: Math.max(0, ...first.map(({ ms }) => ms)),
    marked: calls.filter(({ isMarked }) => isMarked).length,
    backMs,
  }
}
