/** Sizes, durations and times as people type them. Every flag of these kinds is read here; parsers.ts adds its bounds. */
import { parseTime } from '../common/encoding/iso-time.js'

const AMOUNT = String.raw`\d{1,15}(?:\.\d{1,6})?`
const SIZE = new RegExp(`^(${AMOUNT}) ?(?:([kmgtp])(i?))?b?$`, 'i')

/** Bytes of `4096`, `512Mi`, `1.5GiB` or `1G`. As in Kubernetes, a unit with an i is a power of 1024, the others of 1000. */
export function sizeBytes(text: string): number | undefined {
  const [, amount, prefix, binary] = SIZE.exec(text) ?? []
  if (amount === undefined) return undefined
  if (prefix === undefined) return amount.includes('.') ? undefined : Number(amount)
  return Math.round(Number(amount) * (binary ? 1024 : 1000) ** ('kmgtp'.indexOf(prefix.toLowerCase()) + 1))
}

const DAY_MS = 86_400_000

/** Longest first. Lower case only: `6M` means months to systemd and minutes to others. */
const DURATION_UNITS = [
  { ms: 365 * DAY_MS, word: 'year', short: ['y'] },
  { ms: 30 * DAY_MS, word: 'month', short: ['mo'] },
  { ms: 7 * DAY_MS, word: 'week', short: ['w'] },
  { ms: DAY_MS, word: 'day', short: ['d'] },
  { ms: 3_600_000, word: 'hour', short: ['h'] },
  { ms: 60_000, word: 'minute', short: ['m', 'min'] },
  { ms: 1_000, word: 'second', short: ['s', 'sec'] },
  { ms: 1, word: 'millisecond', short: ['ms'] },
]

const BARE_AMOUNT = new RegExp(`^${AMOUNT}$`)
const DURATION_PART = new RegExp(`(${AMOUNT}) ?([a-z]+)(?: (?=\\d))?`, 'gy')

/**
 * Whole milliseconds of `30s`, `1h30m`, `4w` or `6 months`. A number alone counts in units of `bareMs`, and is refused
 * without it. Units must descend, which refuses `1m15d`: restic reads that as a month and a half.
 */
export function durationMs(text: string, bareMs?: number): number | undefined {
  if (BARE_AMOUNT.test(text)) return bareMs === undefined ? undefined : Math.round(Number(text) * bareMs)
  let [totalMs, lastUnitMs, read] = [0, Number.POSITIVE_INFINITY, 0]
  for (const [part, amount, name] of text.matchAll(DURATION_PART)) {
    const unit = DURATION_UNITS.find(({ word, short }) => [...short, word, `${word}s`].includes(name!))
    if (unit === undefined || unit.ms >= lastUnitMs) return undefined
    totalMs += Number(amount) * unit.ms
    lastUnitMs = unit.ms
    read += part.length
  }
  return read > 0 && read === text.length ? Math.round(totalMs) : undefined
}

/** Spells a duration out in the longest unit that divides it: `6 minutes`, `36 hours`, `1 year`. */
export function durationWords(ms: number): string {
  const unit = DURATION_UNITS.find((each) => ms >= each.ms && ms % each.ms === 0) ?? DURATION_UNITS.at(-1)!
  const amount = ms / unit.ms
  return `${amount} ${unit.word}${amount === 1 ? '' : 's'}`
}

/** Hours east of UTC, by the names that the tz database gives to zones. It gives all other zones as numbers. */
const ZONES: readonly (readonly [hours: number, names: string])[] = [
  [-11, 'SST'],
  [-10, 'HST'],
  [-9, 'AKST HDT'],
  [-8, 'PST AKDT'],
  [-7, 'MST PDT'],
  [-6, 'CST MDT'],
  [-5, 'EST CDT CST'],
  [-4, 'AST EDT CDT'],
  [-3.5, 'NST'],
  [-3, 'ADT'],
  [-2.5, 'NDT'],
  [0, 'UTC GMT WET Z'],
  [1, 'CET WEST BST IST WAT'],
  [2, 'EET CEST IST CAT SAST'],
  [3, 'MSK EEST IDT EAT'],
  [5, 'PKT'],
  [5.5, 'IST'],
  [7, 'WIB'],
  [8, 'CST PST HKT AWST WITA'],
  [9, 'JST KST WIT'],
  [9.5, 'ACST'],
  [10, 'AEST CHST'],
  [10.5, 'ACDT'],
  [11, 'AEDT'],
  [12, 'NZST'],
  [13, 'NZDT'],
]

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun),? /i
const CLOCK = / (\d\d?)(:\d\d(?::\d\d)?)(?: ([ap])m)? ([a-z]{1,4}|[+-]\d\d(?::?\d\d)?)(?= |$)/i

/**
 * Milliseconds since 1970 of a time in ISO 8601, of seconds since 1970, or of what `date`, `date -R` and systemd print
 * in English. A time of day needs its zone, so that a command means the same on every machine.
 */
export function timeMs(text: string): number | undefined {
  if (/^@?\d{10}$/.test(text)) return Number(text.replace('@', '')) * 1_000
  return parseTime(text) ?? printedTimeMs(text.replace(/\s+/g, ' ').replace(WEEKDAY, ''))
}

function printedTimeMs(text: string): number | undefined {
  const [clock, hour, rest, half, zone] = CLOCK.exec(text) ?? []
  if (clock === undefined || (half !== undefined && Number(hour) > 12)) return undefined
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0)
  const local = `${isoDay(text.replace(clock, ''))}T${twoDigits(hours)}${rest}`
  if (/^[+-]/.test(zone!)) return parseTime(`${local}${zone}`)
  const asUtcMs = parseTime(`${local}Z`)
  if (asUtcMs === undefined) return undefined
  const readings = ZONES.filter(([, names]) => names.split(' ').includes(zone!.toUpperCase())).map(
    ([hoursEast]) => asUtcMs - hoursEast * 3_600_000,
  )
  // A name of several zones, such as CST, counts only if this machine is in one of them.
  return readings.find(
    (ms) => readings.length === 1 || ms - new Date(ms).getTimezoneOffset() * 60_000 === asUtcMs,
  )
}

/** Turns `Jan 31 2030` and `31 Jan 2030` into `2030-01-31`. Other text stays as it is. */
function isoDay(text: string): string {
  const [, day, name, year] =
    /^(\d\d?) ([a-z]{3}) (\d{4})$/i.exec(text.replace(/^([a-z]{3}) (\d\d?) /i, '$2 $1 ')) ?? []
  if (name === undefined) return text
  return `${year}-${twoDigits(MONTHS.indexOf(name.toLowerCase()) + 1)}-${twoDigits(Number(day))}`
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0')
}
