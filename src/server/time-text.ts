/** Formats the times in answers. `Date` takes 2% of a get for that, so it formats only the day, which rarely changes. */

const DAY_MS = 86_400_000
const TWO_DIGITS = Array.from({ length: 100 }, (_, number) => String(number).padStart(2, '0'))

/** Returns a function that gives the text up to the second, with the day as `dayText` writes it. */
function toTheSecond(dayText: (day: Date) => string): (wallMs: number) => string {
  let lastDay = Number.NaN
  let lastText = ''
  return (wallMs) => {
    const day = Math.floor(wallMs / DAY_MS)
    if (day !== lastDay) {
      lastText = dayText(new Date(wallMs))
      lastDay = day
    }
    const seconds = Math.floor((wallMs - day * DAY_MS) / 1000)
    const minutes = Math.floor(seconds / 60)
    return `${lastText}${TWO_DIGITS[Math.floor(minutes / 60)]}:${TWO_DIGITS[minutes % 60]}:${TWO_DIGITS[seconds % 60]}`
  }
}

const httpSecond = toTheSecond((day) => day.toUTCString().slice(0, -'00:00:00 GMT'.length))
const isoSecond = toTheSecond((day) => day.toISOString().slice(0, -'00:00:00.000Z'.length))

/** RFC 9110, section 5.6.7. */
export function httpDate(wallMs: number): string {
  return `${httpSecond(wallMs)} GMT`
}

/** As `toISOString`, for whole milliseconds since 1970. */
export function isoTime(wallMs: number): string {
  const ms = wallMs % 1000
  return `${isoSecond(wallMs)}.${TWO_DIGITS[Math.floor(ms / 10)]}${ms % 10}Z`
}
