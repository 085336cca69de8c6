/**
 * A client's judgement of its nodes, for both transports. Every answer and every loss teaches it.
 *
 * Its probes are pings. They time the way to a node, and bring the node's opinion of itself, which rests on probes of
 * its disk and of its links to the others. They are sent beside calls and watches, so an idle client sends none.
 */
import { HealthJudge, onProbation, PROBATION_MS, Standing } from '../../common/health-judge.js'
import type { Platform } from '../platform.js'
import type { Fields, Lost, Reply, Target } from './target.js'

/** Another node might have served the call. Overload is not among them, so that it does not spread. */
const NODE_ERRORS = /^(TIMEOUT|QUORUM_UNMET|NOT_READY|STORAGE_FULL)$/
/** A node that has been silent this long is avoided like a sick one. */
const SILENT_MS = 700
/** A shorter timeout says more about the caller than about the node. */
export const FAIR_TIMEOUT_MS = 1_000
/** A node that is cut off tells its watches so within this time. */
const CUT_OFF_MS = 2_500
/** The first part of a long answer, and the one that is on its way, take time that cannot be measured. */
const TIMES_EXCUSED = 3
/** The narrowest line that is expected: 256 kbit/s. */
const NARROW_BYTES_PER_MS = 32
/** One good node is enough, so each is compared with the quickest. */
const QUICKEST = 0

export const LEAVES_SICK_NODE = { status: 'lost', reason: 'the node is sick', mayHaveBegun: true } as const

/** It belongs to an address, and outlasts its connections. */
export class NodeStanding extends Standing {
  readonly reads = new LatencyTracker()
  readonly writes = new LatencyTracker()
  #isDown = false
  #saysSickSinceMs: number | undefined
  /** For how long parts of long answers have been arriving since its last probe was sent. */
  #downloadMs = 0
  /** The whole answers that have arrived in that time. */
  #aheadBytes = 0
  #isLastOfZone: (() => boolean) | undefined
  #forgetProbe: (() => void) | undefined

  /** Its last probe was lost, or a proxy could not deliver it. */
  get isDown(): boolean {
    return this.#isDown
  }

  override get saysSick(): boolean {
    return this.#saysSickSinceMs !== undefined
  }

  /**
   * Many short answers on a full line look like those of a slow node. That is reason enough to prefer another node,
   * but not to leave the zone.
   */
  override get excusedMs(): number {
    const aheadMs = this.#isLastOfZone?.() ? this.#aheadBytes / NARROW_BYTES_PER_MS : 0
    return TIMES_EXCUSED * this.#downloadMs + aheadMs
  }

  saysSickForMs(nowMs: number): number {
    return nowMs - (this.#saysSickSinceMs ?? nowMs)
  }

  /** Takes the opinion in any answer. */
  heard(isSick: boolean, nowMs: number): void {
    this.#saysSickSinceMs = isSick ? (this.#saysSickSinceMs ?? nowMs) : undefined
  }

  /** Takes the time between two parts of a long answer. A line that is slow but wide delivers them together. */
  downloaded(sinceMs: number, nowMs: number): void {
    if (this.askedMs !== undefined) this.#downloadMs += nowMs - Math.max(sinceMs, this.askedMs)
  }

  received(bytes: number): void {
    this.#aheadBytes += bytes
  }

  /** `isLastOfZone`: whether no other node of its zone is well. */
  pinged(forget: () => void, isLastOfZone?: () => boolean): void {
    this.#downloadMs = 0
    this.#aheadBytes = 0
    this.#isLastOfZone = isLastOfZone
    this.#forgetProbe = forget
  }

  forgetProbe(): void {
    if (this.askedMs !== undefined) this.#forgetProbe?.()
  }

  reached(): void {
    this.#isDown = false
  }

  unreached(nowMs: number): void {
    this.#isDown = true
    this.unanswered(Number.POSITIVE_INFINITY)
    this.fellSilent(nowMs)
  }
}

export interface Judged extends Target {
  readonly standing: NodeStanding
  readonly zone?: string | undefined
}

export class NodeHealth {
  readonly #platform: Platform
  readonly #judge = new HealthJudge<NodeStanding>(QUICKEST)
  #sickNodes = 0

  constructor(platform: Platform) {
    this.#platform = platform
  }

  get sickNodes(): number {
    return this.#sickNodes
  }

  /** Takes the end of any request. */
  learn({ standing }: Judged, { op }: Fields, reply: Reply | Lost, ms: number, nowMs: number): void {
    if (reply.status === 'lost' && !standing.isDown) this.#judge.hurry()
    if (reply.status === 'lost') return standing.doubt(nowMs)
    const { status, code, sick, sloppy } = reply
    standing.heard(sick === true, nowMs)
    this.#judge.took(standing, ms, nowMs)
    if (sloppy) standing.examine(nowMs)
    if (code === 'TIMEOUT' && ms >= FAIR_TIMEOUT_MS) standing.doubt(nowMs, PROBATION_MS)
    // Errors come quickly, and would make the node look near.
    else if (status === 'error') NODE_ERRORS.test(code as string) && standing.doubt(nowMs)
    else if (op === 'get' || op === 'put') (op === 'put' ? standing.writes : standing.reads).record(ms, nowMs)
  }

  /** Sends the probes that are due. With one node there is nothing to choose. */
  probe(nodes: readonly Judged[], nowMs: number): void {
    if (nodes.length < 2) return
    const standings = nodes.map(({ standing }) => standing)
    this.#sickNodes = standings.filter((one) => one.saysSick || one.isOnProbation).length
    for (const standing of this.#judge.due(nowMs, standings)) {
      const node = nodes[standings.indexOf(standing)]!
      const forget = node.ask({ op: 'ping' }, (reply) => {
        if (standing.askedMs !== nowMs) return
        if (reply.status === 'lost' || 'isUnreached' in reply)
          return standing.unreached(this.#platform.monotonicMs())
        standing.reached()
        this.#judge.probed(standing, this.#platform.monotonicMs())
      })
      const beside = nodes.filter((other) => other !== node && other.zone === node.zone)
      standing.pinged(forget, () => node.zone !== undefined && beside.every((one) => one.standing.isDoubted))
    }
  }

  /**
   * Leaves out the sick nodes of `home`. If it has no others, a call goes to the healthy ones among `all`, as if
   * they were down. One that `staysHome` could miss its own writes there.
   */
  withoutSick<Node extends Judged>(home: readonly Node[], all = home, staysHome = false): readonly Node[] {
    if (!home.some(({ standing }) => standing.isDoubted || standing.saysSick)) return home
    const nowMs = this.#platform.monotonicMs()
    const struck = onProbation(all.map(({ standing }) => standing))
    // Disks tend to fill up together, and the last good node cannot do the work of all.
    const areEnoughWell = 3 * all.filter(({ standing }) => !standing.saysSick).length >= all.length
    const rankOf = ({ standing }: Node): number => {
      if (standing.isDown || standing.silentForMs(nowMs) >= SILENT_MS) return 3
      return standing.saysSick && areEnoughWell ? 2 : Number(struck.includes(standing))
    }
    const least = Math.min(...(staysHome ? home : all).map(rankOf))
    const isBest = (node: Node) => rankOf(node) === least
    return (home.some(isBest) ? home : all).filter(isBest)
  }

  /** For the pings of a watch: true if it should move from `node` to another. */
  shouldLeave(node: Judged, all: readonly Judged[]): boolean {
    const [nowMs, { standing }] = [this.#platform.monotonicMs(), node]
    this.probe(all, nowMs)
    if (!standing.isDoubted && standing.saysSickForMs(nowMs) < CUT_OFF_MS) return false
    return all.includes(node) && !this.withoutSick(all).includes(node)
  }

  /**
   * Leaves out doubted nodes, and those that are healthy but further than the nearest. Now and then it returns just a
   * far one, to measure it again.
   */
  nearest<Node extends Judged>(nodes: readonly Node[], isWrite: boolean): readonly Node[] {
    const timesOf = ({ standing }: Node) => (isWrite ? standing.writes : standing.reads)
    const trusted = nodes.filter(({ standing }) => !standing.isDoubted)
    // Under overload most are doubted, and the rest must not get all calls.
    if (3 * trusted.length <= nodes.length) return nodes
    const nearestMs = trusted.reduce(
      (ms, node) => Math.min(ms, timesOf(node).minMs),
      Number.POSITIVE_INFINITY,
    )
    const far = trusted.filter((node) => timesOf(node).isFar(nearestMs))
    if (far.length === 0) return trusted
    const nowMs = this.#platform.monotonicMs()
    const tried = far.find((node) => timesOf(node).mayTry(nowMs))
    return tried === undefined ? trusted.filter((node) => !far.includes(node)) : [tried]
  }
}

const WINDOW_MS = 500
/** A slow node gets single calls, to see if it has recovered. The pause between them doubles: most slowness is brief. */
const FIRST_TRIAL_MS = 250
const TRIAL_MS = 5_000
/** A node is far if it is slower than the nearest both by this factor and by FAR_MS. */
const FAR_TIMES = 2
const FAR_MS = 10

/**
 * A node's recent latency for reads or for writes. It takes the minimum, so that occasional pauses and queues do not
 * count.
 */
export class LatencyTracker {
  /** The minimum of the current window. */
  #minMs = Number.POSITIVE_INFINITY
  #previousMinMs = Number.POSITIVE_INFINITY
  #windowEndsMs = 0
  #nextTrialMs = 0
  #pauseMs = FIRST_TRIAL_MS

  /** Infinity if there are no samples. */
  get minMs(): number {
    return Math.min(this.#minMs, this.#previousMinMs)
  }

  record(ms: number, nowMs: number): void {
    if (nowMs < this.#windowEndsMs) {
      this.#minMs = Math.min(this.#minMs, ms)
      return
    }
    // Samples older than two windows are dropped.
    this.#previousMinMs = nowMs < this.#windowEndsMs + WINDOW_MS ? this.#minMs : Number.POSITIVE_INFINITY
    this.#minMs = ms
    this.#windowEndsMs = nowMs + WINDOW_MS
  }

  isFar(nearestMs: number): boolean {
    const { minMs } = this
    return minMs !== Number.POSITIVE_INFINITY && minMs > Math.max(FAR_TIMES * nearestMs, nearestMs + FAR_MS)
  }

  /** True if the next trial is due. */
  mayTry(nowMs: number): boolean {
    if (nowMs < this.#nextTrialMs) return false
    if (nowMs > this.#nextTrialMs + TRIAL_MS) this.#pauseMs = FIRST_TRIAL_MS
    this.#nextTrialMs = nowMs + this.#pauseMs
    this.#pauseMs = Math.min(2 * this.#pauseMs, TRIAL_MS)
    return true
  }
}
