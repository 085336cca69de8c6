/** Formats sizes, durations and counts. */

const UNITS = ['B', 'KB', 'MB', 'GB', 'TB'] as const

/** Three significant digits. */
export function bytesText(bytes: number): string {
  let [value, unit] = [bytes, 0]
  // A value that would round to 1000 uses the next unit.
  for (; value >= 999.5 && unit < UNITS.length - 1; unit++) value /= 1_000
  return `${unit === 0 ? Math.round(value) : value.toPrecision(3)} ${UNITS[unit]}`
}

export function duration(seconds: number): string {
  const whole = Math.max(1, Math.round(seconds))
  if (whole < 120) return `${whole} s`
  return whole < 7_200 ? `${Math.round(whole / 60)} min` : `${Math.round(whole / 3_600)} h`
}

/** `1 partition`, `2 partitions`. */
export function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`
}
