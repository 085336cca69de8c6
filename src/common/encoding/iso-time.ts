/** Times in ISO 8601, as people and other programs write them. */

/** The last time with a year of four digits. Many parsers read no later one. */
export const LAST_TIME_MS = Date.UTC(9999, 11, 31, 23, 59, 59, 999)

/** Earlier builds exported the year 10000 as `+010000`. */
const DAY = /^(?:\d{4}|\+010000)-\d\d-\d\d/
/** RFC 3339, and what SQL databases, `date` and `strftime` print: `2031-03-04 08:30:00 +0000`. */
const TIME_OF_DAY = /^[T ](\d\d:\d\d)(?:(:\d\d)(?:[.,](\d+))?)? ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/i

/** True if the text begins with a day that the calendar has. `Date.parse` takes 30 February for a day in March. */
export function beginsWithDay(text: string): boolean {
  const day = DAY.exec(text)?.[0]
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) === true
}

/**
 * Milliseconds since 1970 of a time with its zone, or of a day at midnight UTC. Undefined for any other text.
 * A time that its zone puts after LAST_TIME_MS counts as that.
 */
export function parseTime(text: string): number | undefined {
  if (!beginsWithDay(text)) return undefined
  const [day] = DAY.exec(text)!
  const time = TIME_OF_DAY.exec(text.slice(day.length) || 'T00:00Z')
  if (time === null) return undefined
  const [, minute, second = ':00', fraction = '', zoneHours = '+00', zoneMinutes = '00'] = time
  const ms = Date.parse(
    `${day}T${minute}${second}.${fraction.padEnd(3, '0').slice(0, 3)}${zoneHours}:${zoneMinutes}`,
  )
  return Number.isNaN(ms) ? undefined : Math.min(ms, LAST_TIME_MS)
}
