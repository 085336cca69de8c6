/** Formats sizes, durations and counts. */

export { bytesText } from '../common/encoding/bytes-text.js'
export { count } from '../common/status/wording.js'

export function duration(seconds: number): string {
  const whole = Math.max(1, Math.round(seconds))
  if (whole < 120) return `${whole} s`
  return whole < 7_200 ? `${Math.round(whole / 60)} min` : `${Math.round(whole / 3_600)} h`
}

const DAY_SECONDS = 86_400

/** As `duration`, but in days from two days on. */
export function longDuration(seconds: number): string {
  return seconds < 2 * DAY_SECONDS ? duration(seconds) : `${Math.floor(seconds / DAY_SECONDS)} days`
}
