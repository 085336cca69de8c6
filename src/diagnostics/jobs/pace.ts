/** Says how fast data may move, and why. */
import type { Pace, PaceInEffectJson, PaceJson } from '../../common/status/cluster-json.js'
import { bytesText } from '../amounts.js'
import { isUp, processesByHost } from '../members.js'
import { timeText } from '../storage/replicas.js'
import type { Survey } from '../survey.js'

export const PACE_MEANINGS: Readonly<Record<Pace, string>> = {
  gentle: 'Refills, moves and hinted handoff slow down whenever clients do.',
  normal:
    "Refills, moves and hinted handoff keep a share of each node's time, and take more if clients allow.",
  urgent: 'Refills, moves and hinted handoff do not yield to clients.',
}

const LIMITS: Readonly<Record<PaceJson['limitedBy'], string>> = {
  nothing: 'nothing',
  clients: "clients' latency",
  pace: 'the gentle pace',
}

/** `urgent until 2030-01-31 14:00:00 UTC, then normal`. */
export function paceText({ pace, untilMs, afterwards }: PaceInEffectJson): string {
  return untilMs === null
    ? pace
    : `${pace} until ${timeText(new Date(untilMs).toISOString())}, then ${afterwards}`
}

export interface MemberPace {
  readonly name: string
  /** Null if it does not tell; `unknown` then says why. */
  readonly pace: PaceJson | null
  readonly unknown: 'down' | 'no-answer' | null
}

/** One for each member. Its slowest process speaks for it, and the transfer rate is that of all together. */
export function pacesOf({ members }: Survey): readonly MemberPace[] {
  return processesByHost(members).map((processes) => {
    const [first] = processes
    const told = processes.flatMap(({ report }) => report?.condition.pace ?? [])
    const [slowest] = told.sort((one, other) => one.share - other.share)
    if (slowest === undefined)
      return { name: first.name, pace: null, unknown: isUp(first) ? 'no-answer' : 'down' }
    const transferRate = slowest.transferRate && slowest.transferRate * processes.length
    return { name: first.name, pace: { ...slowest, transferRate }, unknown: null }
  })
}

/** A member's name, pace, share of time, and what limits it. */
export function paceRow({ name, pace, unknown }: MemberPace): string[] {
  if (pace === null) return [name, unknown === 'down' ? '(down)' : '(no answer)', '', '']
  const { share, limitedBy, transferRate } = pace
  const limits = [
    ...(limitedBy === 'nothing' && transferRate !== null ? [] : [LIMITS[limitedBy]]),
    ...(transferRate === null ? [] : [`--transfer-rate, ${bytesText(transferRate)}/s`]),
  ]
  return [name, pace.pace, `${Math.max(1, Math.round(share * 100))}%`, limits.join('; ')]
}
