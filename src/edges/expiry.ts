/** Expiry as clients ask for it and are told of it, over HTTP and WebSocket alike. */
import { RotundaError } from '../errors.js'
import { limits } from '../limits.js'
import type { ClusterView } from '../node/cluster-view.js'
import { WIRE_OF_EXPIRY } from '../wire/versions.js'
import { versionsOf } from './versions.js'

export const TTL_SECONDS = { type: 'number', minimum: 0.001, maximum: limits.ttlSeconds } as const
export const TTL_WORDS = `seconds from 0.001 to ${limits.ttlSeconds} (ten years)`
export const TIME_WORDS = 'a time after 1970 in ISO 8601 with its zone, such as 2030-01-31T12:00:00Z'

const ISO_TIME = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/

/** A time to live in milliseconds; undefined if `seconds` is none, or out of range. */
export function ttlMsOf(seconds: unknown): number | undefined {
  const { minimum, maximum } = TTL_SECONDS
  const isValid = typeof seconds === 'number' && seconds >= minimum && seconds <= maximum
  return isValid ? Math.round(seconds * 1_000) : undefined
}

/** A time in wall milliseconds; undefined if the text is none. */
export function timeMsOf(text: string): number | undefined {
  const day = ISO_TIME.exec(text)?.[1]
  const timeMs = Date.parse(text)
  if (day === undefined || !(timeMs > 0)) return undefined
  // Date.parse takes 30 February for a day in March.
  return new Date(day).toISOString().startsWith(day) ? timeMs : undefined
}

/** `WriteRequest.expiryMs` for what a put names. Throws BAD_PARAM if it names both. */
export function expiryOf(
  wallMs: number,
  ttlMs: number | 'none' | undefined,
  expiresAtMs: number | undefined,
): number | undefined {
  if (ttlMs === undefined) return expiresAtMs
  if (expiresAtMs !== undefined)
    throw new RotundaError('BAD_PARAM', 'A put takes ttl or expiresAt, not both. Nothing was written.')
  return ttlMs === 'none' ? 0 : wallMs + ttlMs
}

/** The end of a version as answers show it; undefined if it has none. */
export function expiresAt(expiryMs: number | undefined): string | undefined {
  return expiryMs === undefined ? undefined : new Date(expiryMs).toISOString()
}

/** When the last live version of an object ends; undefined if one of them never does. */
export function lastEndMs(object: Uint8Array): number | undefined {
  const ends = versionsOf(object).live.map(({ expiryMs }) => expiryMs ?? Number.POSITIVE_INFINITY)
  const lastMs = Math.max(...ends)
  return Number.isFinite(lastMs) ? lastMs : undefined
}

/** What clients may use because every member can honour it. */
export function featuresOf({ versions }: Pick<ClusterView, 'versions'>): readonly string[] {
  return versions.wire >= WIRE_OF_EXPIRY ? ['expiry'] : []
}
