const UNITS = ['B', 'KB', 'MB', 'GB', 'TB'] as const

/** Three significant digits. */
export function bytesText(bytes: number): string {
  let [value, unit] = [bytes, 0]
  // A value that would round to 1000 uses the next unit.
  for (; value >= 999.5 && unit < UNITS.length - 1; unit++) value /= 1_000
  return `${unit === 0 ? Math.round(value) : value.toPrecision(3)} ${UNITS[unit]}`
}
