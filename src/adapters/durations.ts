/** Times to live, as other libraries give them. */
import { limits } from '../common/limits.js'

/** The nearest time that the cluster takes. What is no number stays so, and the client refuses it. */
export function boundedTtlMs(ms: number): number {
  return Math.min(Math.max(ms, 1), limits.ttlSeconds * 1_000)
}

/** Seconds, as a number or as text. 0 and nothing mean that none was given. */
export function ttlMsOfSeconds(seconds: unknown): number | undefined {
  if (!seconds || Number(seconds) === 0) return undefined
  return seconds === Number.POSITIVE_INFINITY ? seconds : boundedTtlMs(Number(seconds) * 1_000)
}
