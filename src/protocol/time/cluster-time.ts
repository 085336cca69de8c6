/**
 * The cluster's time: the median of the members' wall clocks, carried forward by the monotonic clock.
 *
 * A node measures each peer's clock by a round trip, which gives a range. A member that has not answered may show any
 * time. The median then lies in a range too: a majority of the clocks is at or after its low end, and a majority at
 * or before its high end. One wrong clock among three or more moves neither end beyond the right ones.
 *
 *     all answer       n1 ▪▪   n2 ▪▪                   n3 ▪▪
 *                              └──┘                             agreed
 *     n2 is away       n1 ▪▪                           n3 ▪▪
 *                         └───────────────────────────────┘     carried: the time stays where it was
 *
 * The time moves only as far as it must to lie in that range. So a jump of one wall clock changes nothing, and a jump
 * of most clocks is followed. A single member follows its own clock.
 *
 * All clocks are kept as offsets from this node's monotonic clock. See docs/internals/correctness.md.
 */
import { limits } from '../../common/limits.js'
import type { ClockReading, TimeBasis } from '../../wire/time.js'
import { quorum } from '../coordinator/quorum.js'

/** A wall clock this close to the cluster's time is used as it is. A sudden change by more is a jump. */
export const CLOSE_MS = 50
/** Added to both ends of the median's range, so that clocks under NTP need no correction. */
const SLACK_MS = 10
/** How fast two monotonic clocks may drift apart. NTP slews each by at most half of this. */
const DRIFT = 1e-3
/** A smaller move of the time is no step. */
const STEP_MS = 100
const MAX_ERAS = 8

interface Range {
  readonly low: number
  readonly high: number
}

interface Sample extends Pick<ClockReading, 'basis' | 'hasStepped'> {
  /** The member that the peer is a process of. */
  readonly member: string
  readonly host: Range
  readonly cluster: Range
  readonly atMs: number
}

/** The times that this node gave out between two steps. */
interface Era {
  readonly fromMs: number
  readonly toMs: number
  readonly offsetMs: number
  /** When it is forgotten, on the monotonic clock. */
  readonly untilMs: number
}

export interface Voters {
  /** The member that this process belongs to. */
  readonly self: string
  /**
   * The number of members. Each has one vote, however many processes it has. Infinite if no majority
   * can be told, so that the time is unknown.
   */
  readonly count: number
}

export class ClusterTime {
  basis: TimeBasis = 'unknown'
  /** The cluster's time minus this host's wall clock. Exactly 0 while that clock is right. */
  correctionMs = 0
  /** True if no majority of the clocks agrees, and those in view disagree; or if the time is unknown and none is in view. */
  isInDoubt = false
  #hostOffsetMs: number
  readonly #samples = new Map<string, Sample>()
  /** From the earliest to the latest time that the clocks in view make plausible. */
  #doubt: Range
  #eras: Era[] = []
  #eraFromMs = Number.NEGATIVE_INFINITY
  #heard = 1

  /** `hostOffsetMs`: the wall clock minus the monotonic one. */
  constructor(hostOffsetMs: number) {
    this.#hostOffsetMs = hostOffsetMs
    this.#doubt = { low: Number.NEGATIVE_INFINITY, high: hostOffsetMs }
  }

  get hostOffsetMs(): number {
    return this.#hostOffsetMs
  }

  get offsetMs(): number {
    return this.#hostOffsetMs + this.correctionMs
  }

  /** The members whose clocks are in view, this one among them. */
  get heard(): number {
    return this.#heard
  }

  get hasStepped(): boolean {
    return this.#eras.length > 0
  }

  /** The offset of a time that has surely passed. Minus infinity if no second clock is in view. */
  get earliestOffsetMs(): number {
    return this.#doubt.low
  }

  /** The offset of a time that no member is known to be beyond. */
  get latestOffsetMs(): number {
    return this.#doubt.high
  }

  /** The offset of the clock in view that is furthest ahead, or of the cluster's time before it stepped back. */
  get fastestOffsetMs(): number {
    const hosts = [...this.#samples.values()].map(({ host }) => host.high)
    return Math.max(
      this.offsetMs,
      this.#hostOffsetMs,
      ...hosts,
      ...this.#eras.map(({ offsetMs }) => offsetMs),
    )
  }

  /**
   * The offset by which a lease that began at `writtenMs` ends. After a step, leases from before it keep their length
   * for a while, in which their holders renew them.
   */
  leaseOffsetMs(writtenMs: number): number {
    let offsetMs = this.basis === 'unknown' ? this.#doubt.low : this.offsetMs
    for (const era of this.#eras)
      if (writtenMs >= era.fromMs - limits.clockSkewMs && writtenMs <= era.toMs + limits.clockSkewMs)
        offsetMs = Math.min(offsetMs, era.offsetMs)
    return offsetMs
  }

  /**
   * Takes the answer to a question that was sent at `askedMs`. It counts from the next `update` on. False if it was too
   * slow to tell anything.
   */
  measured(peer: string, member: string, reading: ClockReading, askedMs: number, nowMs: number): boolean {
    const before = this.#samples.get(peer)
    const rangeOf = (ms: number, known: Range | undefined): Range => {
      const range = { low: ms - nowMs, high: ms + 1 - askedMs }
      // A slow answer does not undo what a quick one has shown.
      return (known && overlap(range, widened(known, DRIFT * (nowMs - before!.atMs)))) ?? range
    }
    const host = rangeOf(reading.hostMs, before?.host)
    const cluster = rangeOf(reading.clusterMs, before?.cluster)
    const { basis, hasStepped } = reading
    const isUseful = [host, cluster].every(({ low, high }) => high - low <= limits.clockSkewMs)
    if (isUseful) this.#samples.set(peer, { member, host, cluster, basis, hasStepped, atMs: nowMs })
    else this.forget(peer)
    return isUseful
  }

  /** True if a reading that has just arrived does not fit the peer's last measurement. */
  isNews(peer: string, { hostMs, clusterMs, basis }: ClockReading, nowMs: number): boolean {
    const known = this.#samples.get(peer)
    if (known === undefined || (known.basis === 'unknown' && basis !== 'unknown')) return true
    const differs = (ms: number, { low, high }: Range) =>
      ms - nowMs > high + CLOSE_MS || ms - nowMs < low - (high - low) - STEP_MS
    return differs(hostMs, known.host) || differs(clusterMs, known.cluster)
  }

  forget(peer: string): void {
    this.#samples.delete(peer)
  }

  /** The host may have been suspended, which stops the monotonic clock. Then every measurement is off. */
  forgetAll(): void {
    this.#samples.clear()
  }

  /** Computes the time anew. Returns by how much it has stepped, or 0. */
  update(voters: Voters, hostOffsetMs: number, nowMs: number): number {
    const beforeMs = this.offsetMs
    const canKnow = Number.isFinite(voters.count)
    if (!canKnow) this.basis = 'unknown'
    const samples = [...this.#samples.values()]
    const clocks = new Map(samples.map(({ member, host }) => [member, host]))
    clocks.set(voters.self, { low: hostOffsetMs, high: hostOffsetMs })
    const median = medianOf([...clocks.values()], voters.count)
    const informed = samples.filter(({ basis }) => canKnow && basis !== 'unknown')

    const bounds = widened(median.range, SLACK_MS)
    let offsetMs = clamped(this.#proposal(informed, median.isAgreed, hostOffsetMs), bounds)
    if (Math.abs(hostOffsetMs - offsetMs) <= CLOSE_MS && contains(bounds, hostOffsetMs))
      offsetMs = hostOffsetMs

    const isKnown = this.basis !== 'unknown' || informed.length > 0
    this.basis = median.isAgreed ? 'agreed' : isKnown ? 'carried' : 'unknown'
    this.#hostOffsetMs = hostOffsetMs
    this.correctionMs = offsetMs - hostOffsetMs
    this.#heard = clocks.size
    this.#doubt = this.#doubtAmong([...clocks.values()], informed, bounds)
    const isAlone = this.basis === 'unknown' && this.#doubt.low === Number.NEGATIVE_INFINITY
    this.isInDoubt = isAlone || (!median.isAgreed && areApart([...clocks.values()]))
    this.#eras = this.#eras.filter(({ untilMs }) => nowMs < untilMs)
    if (Math.abs(offsetMs - beforeMs) <= STEP_MS) return 0
    // If a peer has had this time all along, this node was wrong, and no lease goes by its old time.
    const hasCaughtUp = informed.some(
      ({ cluster, hasStepped }) => !hasStepped && contains(widened(cluster, CLOSE_MS), offsetMs),
    )
    if (!hasCaughtUp) this.#endEra(beforeMs, nowMs)
    return offsetMs - beforeMs
  }

  /**
   * The time to go on with, if the median allows it. Peers that see a majority know best. The latest time wins, because
   * a monotonic clock loses time when its host is suspended, and never gains much. If the last answer won, the time would
   * flip between two peers that disagree, and each step would ask them again.
   */
  #proposal(informed: readonly Sample[], isAgreed: boolean, hostOffsetMs: number): number {
    const own = this.basis === 'unknown' ? hostOffsetMs : this.offsetMs
    if (informed.length === 0) return own
    const witnesses = isAgreed ? [] : informed.filter(({ basis }) => basis === 'agreed')
    const { cluster } = (witnesses.length > 0 ? witnesses : informed).reduce((one, other) =>
      other.cluster.low > one.cluster.low ? other : one,
    )
    if (contains(widened(cluster, SLACK_MS), own)) return own
    if (witnesses.length > 0 || this.basis === 'unknown') return (cluster.low + cluster.high) / 2
    return Math.max(own, cluster.low)
  }

  /** Of two clocks one is right, as long as only one of the cluster's is wrong. */
  #doubtAmong(clocks: readonly Range[], informed: readonly Sample[], bounds: Range): Range {
    const { offsetMs } = this
    const lows = clocks.map(({ low }) => low)
    const lowest = clocks.length > 1 ? Math.min(...lows) : Number.NEGATIVE_INFINITY
    const low = this.basis === 'agreed' ? offsetMs : Math.min(offsetMs, Math.max(bounds.low, lowest))
    const later = this.basis === 'unknown' ? lows : informed.map(({ cluster }) => cluster.low - CLOSE_MS)
    return { low, high: Math.max(offsetMs, ...later) }
  }

  #endEra(offsetMs: number, nowMs: number): void {
    const untilMs = nowMs + limits.clockStepGraceMs
    this.#eras.push({ fromMs: this.#eraFromMs, toMs: nowMs + offsetMs, offsetMs, untilMs })
    this.#eraFromMs = nowMs + this.offsetMs
    if (this.#eras.length <= MAX_ERAS) return
    // The two oldest become one, which ends no lease sooner than either.
    const [first, second, ...rest] = this.#eras as [Era, Era, ...Era[]]
    const [fromMs, toMs] = [Math.min(first.fromMs, second.fromMs), Math.max(first.toMs, second.toMs)]
    this.#eras = [
      { fromMs, toMs, offsetMs: Math.min(first.offsetMs, second.offsetMs), untilMs: first.untilMs },
      ...rest,
    ]
  }
}

/** Where the median of `count` clocks lies, of which some are measured; and whether a majority of them agrees. */
function medianOf(clocks: readonly Range[], count: number): { range: Range; isAgreed: boolean } {
  const majority = quorum(count)
  if (clocks.length < majority)
    return { range: { low: Number.NEGATIVE_INFINITY, high: Number.POSITIVE_INFINITY }, isAgreed: false }
  const lows = clocks.map(({ low }) => low).sort((a, b) => a - b)
  const highs = clocks.map(({ high }) => high).sort((a, b) => a - b)
  const range = { low: lows[clocks.length - majority]!, high: highs[majority - 1]! }
  return { range, isAgreed: range.high - range.low <= limits.clockSkewMs }
}

function areApart(clocks: readonly Range[]): boolean {
  const spreadMs = Math.max(...clocks.map(({ low }) => low)) - Math.min(...clocks.map(({ high }) => high))
  return spreadMs > limits.clockSkewMs
}

function widened({ low, high }: Range, byMs: number): Range {
  return { low: low - byMs, high: high + byMs }
}

function overlap(one: Range, other: Range): Range | undefined {
  const [low, high] = [Math.max(one.low, other.low), Math.min(one.high, other.high)]
  return low <= high ? { low, high } : undefined
}

function contains({ low, high }: Range, ms: number): boolean {
  return low <= ms && ms <= high
}

function clamped(ms: number, { low, high }: Range): number {
  return Math.min(Math.max(ms, low), high)
}
