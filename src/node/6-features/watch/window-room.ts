/**
 * Which live windows end when they take too much memory. They grow after they were admitted: by their keys, and by the
 * values that a slow client has not taken.
 */
import { limits } from '../../../common/limits.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { BacklogMemory } from './backlog.js'
import type { LiveWindow } from './live-window.js'

/** `isWanted`: a window was refused. Stalled ones then give way, even if the memory is not overdrawn. */
export function makeRoom(
  all: ReadonlyMap<LiveWindow, unknown>,
  memory: BacklogMemory,
  isWanted: boolean,
  failure: () => Failure,
): void {
  // Above this many bytes no window is admitted, not even from the reserve for callers with few windows.
  const mostBytes = limits.windowBytes * (1 + limits.watchReserve)
  if (isWanted)
    for (const window of inTurn([...all.keys().filter(isStalled)], ({ bytes }) => bytes))
      if (memory.bytes >= limits.windowBytes) window.end(failure())
  if (memory.bytes < mostBytes) return
  // One page does not count. It may be larger than a small node's room, and its window could then never begin.
  const loading = all.keys().reduce((best, window) => (claimOf(window) > claimOf(best) ? window : best))
  const freeBytes = (window: LiveWindow) =>
    window === loading && window.unreadMs < limits.socketUnreadMs ? window.pageBytes : 0
  if (memory.bytes - freeBytes(loading) < mostBytes) return
  for (const window of inTurn([...all.keys()], (one) => one.bytes - freeBytes(one)))
    if (memory.bytes - freeBytes(loading) > limits.windowBytes) window.end(failure())
}

function isStalled({ unreadMs }: LiveWindow): boolean {
  return unreadMs >= limits.socketStalledMs
}

/** The claim to have its page left out of the count. It fades while the client takes nothing. */
function claimOf({ pageBytes, unreadMs }: LiveWindow): number {
  return pageBytes / (1_000 + unreadMs)
}

/**
 * The order in which they end: always one of the token that holds most, and there of the subject or host that does. A
 * caller loses its stalled windows first, then those that are not ready, so that they do not take turns with the others.
 */
function inTurn(windows: LiveWindow[], bytesOf: (window: LiveWindow) => number): LiveWindow[] {
  const rankOf = (window: LiveWindow) => (isStalled(window) ? 2 : window.isReady ? 0 : 1)
  const byHolder = (sorted: LiveWindow[], holderOf: (window: LiveWindow) => string | undefined) => {
    const sums = new Map<string | undefined, number>()
    /** What its holder has when its turn has come. */
    const held = new Map<LiveWindow, number>()
    for (const window of sorted.toReversed()) {
      const holder = holderOf(window)
      held.set(window, (sums.get(holder) ?? 0) + bytesOf(window))
      sums.set(holder, held.get(window)!)
    }
    return sorted.sort((one, other) => held.get(other)! - held.get(one)!)
  }
  windows.sort((one, other) => rankOf(other) - rankOf(one) || bytesOf(other) - bytesOf(one))
  const withinTokens = byHolder(windows, ({ holder }) => holder && `${holder.token} ${holder.part}`)
  return byHolder(withinTokens, ({ holder }) => holder?.token)
}
