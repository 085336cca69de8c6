/**
 * Holds played states to the promise for sick members (docs/reference/guarantees.md).
 *
 * After the onset of the faults, no call may fail and nearly all must be quick, except those that the
 * promise lets wait. During the onset, calls of single keys may be slow, but may not fail. No exact or atomic
 * increment may be lost. Without a sick member, no result may be marked, and only a hedged read may leave
 * its site.
 */
import { type Call, ONSET_MS, type Played } from './play.js'

const SLOW_MS = 300
/** For each attempt that meets a sick member. */
const LONGEST_AT_ONSET_MS = 2_500
export const QUICK_SHARE = 0.999
/** The share of drawn states that may have a longer call at the onset. Each needs a cause that the promise names. */
export const LONG_ONSET_SHARE = 0.03
/** The share of drawn states whose ordered count may be set back once after the onset. */
export const LATE_TAKEOVER_SHARE = 0.02
/** With these a node falls silent, and a client waits out its limit for silence. */
const FREEZING = /pause|blackout|flapping/
const JUDGED_AT_ONSET = /^(get|put|set|delete|change|update|plain update)$/

/** The write of a document gets no short attempt. */
const mayBeCutShort = ({ kind }: Call) => !/^(update|change)$/.test(kind)

const told = ({ kind, way, atMs, ms, error = '' }: Call) =>
  `${kind} by ${way} at ${Math.round(atMs)} ms took ${Math.round(ms)} ms ${error}`.trim()

export function judge(played: Played) {
  const { state, calls, increments, rewritten, backMs } = played
  const hasSick = state.faults.length > 0 && state.faults.length < state.zones.length
  const lasting = calls.filter(({ atMs }) => atMs >= ONSET_MS)
  const timed = lasting.filter(({ mayWait, needsSickOwner }) => hasSick && !mayWait && !needsSickOwner)
  const atSickOwners = lasting.filter(({ mayWait, needsSickOwner }) => !mayWait && needsSickOwner)
  const first = calls.filter(
    ({ atMs, kind, needsSickOwner }) => atMs < ONSET_MS && !needsSickOwner && JUDGED_AT_ONSET.test(kind),
  )
  const isSlow = ({ ms }: Call) => ms > SLOW_MS
  const long = first.filter(({ ms }) => hasSick && ms > LONGEST_AT_ONSET_MS)
  const isExcused = ({ ms, attempts, delayedMs }: Call) => ms <= attempts * LONGEST_AT_ONSET_MS + delayedMs
  // If all members are slow, calls may run out of time.
  const mustWork = hasSick ? [...first, ...lasting] : state.habits ? calls : []
  const lost = increments.filter(({ isLost }) => isLost)
  const mayBeLost = ({ kind, atMs, isSloppy }: (typeof lost)[0]) =>
    kind === 'ordered' && hasSick && (atMs < ONSET_MS || isSloppy)
  const wronglyLost = lost.filter((one) => !mayBeLost(one))
  // At a takeover, one late write sets the count back once. Two owners that order side by side do so again and again.
  const setbacks = wronglyLost.filter(
    (one) => !wronglyLost.includes(increments[increments.indexOf(one) - 1]!),
  )
  const isTakeover = hasSick && setbacks.length === 1 && wronglyLost.every(({ kind }) => kind === 'ordered')
  const lostLines = wronglyLost.map(({ kind, atMs }) => `lost: an increment (${kind}) at ${atMs} ms`)
  const marked = [...calls, ...increments].filter(({ isMarked }) => isMarked).length
  const undone = rewritten.filter((one) => one === 'wrong').length
  return {
    broken: [
      ...mustWork.filter(({ error }) => error).map((call) => `failed: ${told(call)}`),
      ...long.filter((call) => !isExcused(call)).map((call) => `long without a cause: ${told(call)}`),
      ...(isTakeover ? [] : lostLines),
      ...(undone > 0 ? [`${undone} late attempts have undone a later write`] : []),
      ...(backMs > 60_000 ? ['a member lacks its share of calls a minute after its fault'] : []),
      ...(state.habits ? harmOf(played, marked) : []),
    ],
    lateTakeover: isTakeover ? lostLines : [],
    // An update is a read and a write.
    longAtOnset: long
      .filter(({ kind, ms }) => kind !== 'update' || ms > 2 * LONGEST_AT_ONSET_MS)
      .map((call) => `long at the onset: ${told(call)}, in ${call.attempts} attempts`),
    slow: timed.filter(isSlow).map((call) => `slow: ${told(call)}`),
    timed: timed.length,
    atSickOwners: atSickOwners.length,
    slowAtSickOwners: atSickOwners.filter(isSlow).length,
    longestAtOnsetMs: Math.max(0, ...first.flatMap(({ kind, ms }) => (kind === 'update' ? [] : ms))),
    longestCutShortMs: Math.max(0, ...first.filter(mayBeCutShort).map(({ ms }) => ms)),
    hasFrozen: state.faults.flat().some((fault) => FREEZING.test(fault)),
    failed: calls.filter(({ error }) => error).length,
    increments: increments.length,
    lost: lost.length,
    lostExact: lost.filter(({ kind }) => kind !== 'ordered').length,
    wronglyLost: wronglyLost.length,
    siblings: rewritten.filter((one) => one === 'siblings').length,
    undone,
    marked,
    left: played.left.length,
    hedgedAway: played.hedgedAway,
    unready: played.unready.length,
    requests: played.requests,
    backMs,
  }
}

/** What must not happen while no member is sick. */
function harmOf({ state, left, unready, increments }: Played, marked: number): string[] {
  // A slow link delays calls, so one of its ends may leave the service.
  const mayBeUnready = state.habits!.includes('slow-link')
  return [
    ...(increments.some(({ kind }) => kind !== 'atomic') ? [] : ['no increment was acknowledged']),
    ...(marked > 0 ? [`${marked} results are marked sloppy or unordered`] : []),
    ...left.map((request) => `left its site: ${request}`),
    ...(mayBeUnready ? [] : [...new Set(unready)].map((why) => `not ready: ${why}`)),
  ]
}
