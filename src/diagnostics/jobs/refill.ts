/** Formats the progress of a member's refill, for `rotunda status`, the doctor and the dashboard. */
import type { MemberJson, RefillJson } from '../../common/status/cluster-json.js'
import { bytesText, duration } from '../amounts.js'

/** The refill of a member, from those of its processes. Undefined if none is refilled, or one does not tell. */
export function refillOf(
  processes: readonly Pick<MemberJson, 'incomplete' | 'refill'>[],
): RefillJson | undefined {
  const told = processes.filter(({ incomplete }) => incomplete).map(({ refill }) => refill)
  if (told.length === 0 || !told.every((refill) => refill !== undefined)) return undefined
  const sum = (of: (refill: RefillJson) => number) => told.reduce((total, refill) => total + of(refill), 0)
  const times = told.map(({ secondsLeft }) => secondsLeft)
  return {
    done: (processes.length - told.length + sum(({ done }) => done)) / processes.length,
    bytesPerSecond: sum(({ bytesPerSecond }) => bytesPerSecond),
    secondsLeft: times.every((seconds) => seconds !== null) ? Math.max(...times) : null,
  }
}

/** `42% done, 12.3 MB/s, about 5 min left`. */
export function refillText({ done, bytesPerSecond, secondsLeft }: RefillJson): string {
  const percent = Math.floor(Math.round(done * 1_000) / 10)
  const rate = bytesPerSecond > 0 ? `, ${bytesText(bytesPerSecond)}/s` : ''
  const left = secondsLeft === null ? 'time left unknown' : `about ${duration(secondsLeft)} left`
  return `${percent}% done${rate}, ${left}`
}
