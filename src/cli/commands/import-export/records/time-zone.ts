/** Finds the moment at which the clocks of a time zone show a given time. */

const DAY_MS = 86_400_000
/** Intl is slow, so the offset at the start of each day is kept, for up to this many days. */
const MAX_CACHED_DAYS = 50_000

/** Milliseconds east of UTC of an offset such as `+01:00` or `-00:53:28` in the text; 0 without one. */
export function offsetIn(text: string): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([-+−])(\d\d):(\d\d)(?::(\d\d))?$/.exec(text) ?? []
  return (sign === '+' ? 1_000 : -1_000) * (+hours * 3_600 + +minutes * 60 + +seconds)
}

export class TimeZone {
  /** Formats a moment with its offset. */
  readonly #format: Intl.DateTimeFormat
  readonly #offsets = new Map<number, number>()

  /** A name, or an offset such as `+01:00`. */
  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  }

  /** `clockMs` is the time as if it were UTC. There is no moment if the clocks skip it, and two if they repeat it. */
  momentsOf(clockMs: number): number[] {
    const day = Math.floor(clockMs / DAY_MS)
    const [before, after] = [this.#offsetOn(day - 1), this.#offsetOn(day + 2)]
    if (before === after) return [clockMs - before]
    return [clockMs - before, clockMs - after].filter(
      (ms) => ms + offsetIn(this.#format.format(ms)) === clockMs,
    )
  }

  /** The first moment of a day whose midnight the clocks skip. */
  afterSkipped(midnightMs: number): number {
    return midnightMs - this.#offsetOn(midnightMs / DAY_MS - 1)
  }

  #offsetOn(day: number): number {
    if (this.#offsets.size >= MAX_CACHED_DAYS) this.#offsets.clear()
    if (!this.#offsets.has(day)) this.#offsets.set(day, offsetIn(this.#format.format(day * DAY_MS)))
    return this.#offsets.get(day)!
  }
}
