/** Exponential backoff. It imports nothing, since the browser's client uses it too. */

/** The pause before a retry: `firstMs` after no earlier pause, doubled for each of the `pauses` so far, at most `maxMs`. */
export function backoffMs(pauses: number, firstMs: number, maxMs = Number.POSITIVE_INFINITY): number {
  return Math.min(firstMs * 2 ** pauses, maxMs)
}

/** Half to one and a half times the pause, so that callers that failed together do not retry together. `chance` is in [0, 1). */
export function jittered(pauseMs: number, chance: number): number {
  return pauseMs * (0.5 + chance)
}
