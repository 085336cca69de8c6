/**
 * The background rate limit (paper 6.5): a feedback loop on the p99 of client latency. Without clients, background
 * work runs as fast as it can. When it makes them more than 1.5 times slower it backs off, but never below a rate at
 * which it finishes.
 *
 *     after each window:   p99 ≤ 1.25 × quiet     the limit grows by a quarter
 *                          p99 > 1.5 × quiet      it shrinks in proportion, at most to a quarter
 *                          hardly any requests    it grows fourfold
 *                          limit not used         it falls to twice the actual rate, or to its start, so new work begins gently
 *
 * The quiet p99 is learned from windows with almost no background work. It changes over the day, so after thirty
 * windows without a quiet one, a probe pauses background work for a window. At the lowest limit that happens after
 * ten, since clients may then be slow for other reasons. A window that is quiet by chance raises the estimate only a
 * little: a peer's work may have slowed it.
 *
 * The limit is in units per second and applies to each task separately, so none can starve another. A unit is about
 * the work of one client request. A task asks whether it may go on and reports its cost. Any debt is paid off before
 * its next step.
 *
 * That loop alone would starve repair: any page of rows delays some request, so the limit falls to its lowest. But how
 * long a copy is missing decides whether data is lost. So work that restores copies or moves partitions keeps a share
 * of the node's time, and the loop governs only what lies above it. Pages of rows are charged the time that they really
 * take here, disk included, so the share holds on any hardware. The operator's pace can lift or remove the share.
 */

import type { Pace } from '../../common/status/cluster-json.js'

export const TASKS = [
  'handoff',
  'exchange',
  'rebuild',
  'trees',
  'reaping',
  'backup',
  'restore',
  'scrub',
] as const
export type BackgroundTask = (typeof TASKS)[number]

export interface Moving {
  /** The share of this node's time, 0 to 1, that refills, moves and hinted handoff may take now. */
  readonly share: number
  readonly limitedBy: 'nothing' | 'clients' | 'pace'
}

export interface PageSize {
  readonly maxRows: number
  readonly maxBytes: number
}

/** Clients wait while a page is read or merged, so it is smaller beside them. */
const PAGE: PageSize = { maxRows: 1_024, maxBytes: 512 * 1024 }
const PAGE_BESIDE_CLIENTS: PageSize = { maxRows: 256, maxBytes: 256 * 1024 }
const GENTLE_PAGE: PageSize = { maxRows: 64, maxBytes: 128 * 1024 }
/** The cost of a row of a page, on each side. */
const UNITS_PER_ROW = 0.5

/** The cost of a cleanup page: up to 64 rows, each written to all its owners and dropped here. */
export const CLEANUP_UNITS = 64

export interface GovernorOptions {
  /** The lowest and highest rate limit of a task, in units per second. */
  readonly least: number
  readonly most: number
  /** A window lasts this long, or until it has enough samples. It ends after `longestMs` even with too few. */
  readonly windowMs: number
  readonly longestMs: number
}

/** Samples needed for a p99. */
const MIN_SAMPLES = 100
/** The node counts as idle with fewer samples per window. */
const IDLE_SAMPLES = 8
const TOO_SLOW = 1.5
const FAST_ENOUGH = 1.25
const GROWTH = 1.25
const LARGEST_CUT = 0.25
/** The starting limit as a multiple of the lowest: on an idle node, and on a busy one. */
const START = 8
const START_BESIDE_CLIENTS = 2
/** Windows without a quiet one before a probe. */
const PROBE_EVERY = 30
const PROBE_EVERY_AT_MIN_RATE = 10
/**
 * Weights in the quiet p99: of a new quiet window, and of a slower one that was no probe. The first windows are simply
 * averaged.
 */
const WEIGHT = 1 / 8
const WEIGHT_OF_SLOWER = 1 / 32
/** A window is quiet if background work used at most this share of the lowest limit. */
const QUIET_SHARE = 1 / 2
/** Unused tokens accumulate for this long. */
const BURST_MS = 100
/** The share of time that moving data keeps at the normal pace. */
const KEPT_SHARE = 0.5
/** Bounds of the time that pages have saved or overdrawn. One stalled write must not stop them for long. */
const MOST_CREDIT_MS = 25
const MOST_DEBT_MS = 500
/** `hurry` holds for this long. */
const HURRY_MS = 5_000
const UNLIMITED = 1e9

export class Governor {
  pace: Pace = 'normal'
  readonly #options: GovernorOptions
  #rateLimit: number
  #quietMs = 0
  #quietWindows = 0
  #noisyWindows = 0
  readonly #tokens = new Map<BackgroundTask, number>()
  readonly #spentBy = new Map<BackgroundTask, number>()
  /** Client latencies in this window. */
  readonly #latencies = new DurationHistogram()
  #spent = 0
  #beganMs: number
  #tickedMs: number
  #p99Ms = 0
  /** The last window had enough answers: clients are at work. */
  #isBusy = false
  #probing = false
  #wasIdle = true
  /** The share of moving data beside clients, at the normal pace. */
  #share = KEPT_SHARE
  #hurriesUntilMs = Number.NEGATIVE_INFINITY
  #pagesAtWork = 0
  #creditMs = 0
  #creditedMs: number

  constructor(nowMs: number, options: GovernorOptions) {
    this.#options = options
    this.#rateLimit = this.#start
    this.#beganMs = nowMs
    this.#tickedMs = nowMs
    this.#creditedMs = nowMs
    for (const task of TASKS) this.#tokens.set(task, 1)
    for (const task of TASKS) this.#spentBy.set(task, 0)
  }

  /** Units a second for each task. */
  get rateLimit(): number {
    return this.#probing ? 0 : this.#rateLimit
  }

  get moving(): Moving {
    if (this.pace === 'gentle') return { share: this.#rateLimit / this.#options.most, limitedBy: 'pace' }
    if (this.yieldsToClients && this.#share < 1) return { share: this.#share, limitedBy: 'clients' }
    return { share: 1, limitedBy: 'nothing' }
  }

  /** True if clients are at work, and moving data should delay them little. */
  get yieldsToClients(): boolean {
    return this.pace !== 'urgent' && (!this.#wasIdle || this.#latencies.total >= IDLE_SAMPLES)
  }

  /** The most that one page may hold now. A larger row goes alone. */
  get pageSize(): PageSize {
    if (this.pace === 'gentle') return GENTLE_PAGE
    return this.yieldsToClients ? PAGE_BESIDE_CLIENTS : PAGE
  }

  /** Exchanges and tree scans serve a refill or a move now. For a few seconds they count as moving data. */
  hurry(): void {
    this.#hurriesUntilMs = this.#tickedMs + HURRY_MS
  }

  /** May a page of rows be asked for, or read for a peer? */
  mayPage(nowMs: number): boolean {
    this.#credit(nowMs)
    return this.pace === 'gentle' ? this.may('rebuild') : this.#creditMs >= 0 || this.moving.share === 1
  }

  /** This node begins to read or to merge a page. Pages that overlap are charged their time once. */
  pageBegan(nowMs: number): void {
    this.#credit(nowMs)
    this.#pagesAtWork++
  }

  pageEnded(nowMs: number, rows: number): void {
    this.#credit(nowMs)
    this.#pagesAtWork--
    this.spend('rebuild', 1 + rows * UNITS_PER_ROW)
  }

  #credit(nowMs: number): void {
    const gain = this.moving.share - Math.min(1, this.#pagesAtWork)
    const creditMs = this.#creditMs + gain * Math.max(0, nowMs - this.#creditedMs)
    this.#creditMs = Math.max(-MOST_DEBT_MS, Math.min(MOST_CREDIT_MS, creditMs))
    this.#creditedMs = nowMs
  }

  /** The p99 of clients' requests without background work, in ms; 0 while it is not known. */
  get quietMs(): number {
    return this.#quietMs
  }

  /** The p99 of the last window that had enough samples. */
  get p99Ms(): number {
    return this.#p99Ms
  }

  /** Records a client request's latency. Cheap enough to call for each. */
  served(tookMs: number): void {
    this.#latencies.add(tookMs)
  }

  /** Units so far. */
  spentBy(task: BackgroundTask): number {
    return this.#spentBy.get(task)!
  }

  /** May this task take a step now? */
  may(task: BackgroundTask): boolean {
    return this.#tokens.get(task)! > 0
  }

  spend(task: BackgroundTask, units: number): void {
    this.#tokens.set(task, this.#tokens.get(task)! - units)
    this.#spentBy.set(task, this.spentBy(task) + units)
    this.#spent += units
  }

  /** `may`, and if so `spend`. */
  take(task: BackgroundTask, units: number): boolean {
    if (!this.may(task)) return false
    this.spend(task, units)
    return true
  }

  /** Call often, and always before running background work. */
  tick(nowMs: number): void {
    const passedMs = Math.max(0, nowMs - this.#tickedMs)
    this.#tickedMs = nowMs
    const { windowMs, longestMs } = this.#options
    const lastedMs = nowMs - this.#beganMs
    const { total } = this.#latencies
    const enough = total >= MIN_SAMPLES || total < IDLE_SAMPLES
    if (lastedMs >= longestMs || (lastedMs >= windowMs && enough)) this.#closeWindow(lastedMs, nowMs)
    this.#refill(passedMs)
  }

  /** Also discards tokens saved under a higher limit, so that a probe is quiet from its start. */
  #refill(passedMs: number): void {
    for (const [task, tokens] of this.#tokens) {
      const limit = this.#limitOf(task)
      const most = limit === 0 ? 0 : Math.max(1, (limit * BURST_MS) / 1_000)
      this.#tokens.set(task, Math.min(most, tokens + (limit * passedMs) / 1_000))
    }
  }

  /** Moving data that is not paged turns its share into units. The highest limit stands for two nodes' time. */
  #limitOf(task: BackgroundTask): number {
    const isHurried = this.#tickedMs < this.#hurriesUntilMs && (task === 'exchange' || task === 'trees')
    const movesData = task === 'rebuild' || task === 'handoff' || isHurried
    if (this.pace === 'gentle' || !movesData) return this.rateLimit
    const { share } = this.moving
    if (share === 1 || task === 'rebuild') return UNLIMITED
    return Math.max(this.rateLimit, (share * this.#options.most) / 2)
  }

  #closeWindow(lastedMs: number, nowMs: number): void {
    const { total } = this.#latencies
    const known = total >= MIN_SAMPLES
    const isIdle = total * this.#options.windowMs < IDLE_SAMPLES * lastedMs
    if (known) this.#p99Ms = this.#latencies.quantile(0.99)
    this.#isBusy = known
    this.#wasIdle = isIdle
    const quiet = this.#spent <= (QUIET_SHARE * this.#options.least * lastedMs) / 1_000
    if (known && quiet) this.#updateBaseline()
    else if (known) this.#noisyWindows++
    const isFastEnough = known && this.#p99Ms <= FAST_ENOUGH * this.#quietMs
    this.#share = isFastEnough && !quiet ? Math.min(1, this.#share * GROWTH) : KEPT_SHARE
    const spentRate = (this.#spent * 1_000) / lastedMs
    const used = spentRate >= this.rateLimit / 4
    const hasProbed = this.#probing
    if (hasProbed) this.#noisyWindows = 0
    else if (known && !quiet && this.#isTooSlow) this.#cut(spentRate)
    else if (!used) this.#set(Math.min(this.#rateLimit, Math.max(this.#start, 2 * spentRate)))
    else if (isIdle) this.#set(this.#rateLimit * 4)
    else if (isFastEnough) this.#set(this.#rateLimit * GROWTH)
    const every = this.#rateLimit > this.#options.least ? PROBE_EVERY : PROBE_EVERY_AT_MIN_RATE
    // Never probe twice in a row. With too few requests for a p99, probing would otherwise stop all work for good.
    this.#probing = !hasProbed && (this.#noisyWindows >= every || (known && this.#quietWindows === 0))
    this.#latencies.clear()
    this.#spent = 0
    this.#beganMs = nowMs
  }

  get #start(): number {
    const start = this.#isBusy ? START_BESIDE_CLIENTS : START
    return Math.min(this.#options.most, this.#options.least * start)
  }

  #updateBaseline(): void {
    this.#quietWindows++
    this.#noisyWindows = 0
    const slower = !this.#probing && this.#p99Ms > this.#quietMs
    const weight = Math.max(slower ? WEIGHT_OF_SLOWER : WEIGHT, 1 / this.#quietWindows)
    this.#quietMs += weight * (this.#p99Ms - this.#quietMs)
  }

  get #isTooSlow(): boolean {
    return this.#quietMs > 0 && this.#p99Ms > TOO_SLOW * this.#quietMs
  }

  /** Cuts from the actual rate if that is lower. Lowering an unused limit would have no effect. */
  #cut(spentUnits: number): void {
    const share = (FAST_ENOUGH * this.#quietMs) / this.#p99Ms
    this.#set(Math.min(this.#rateLimit, spentUnits) * Math.max(share, LARGEST_CUT))
  }

  #set(rateLimit: number): void {
    this.#rateLimit = Math.min(this.#options.most, Math.max(this.#options.least, rateLimit))
  }
}

const SMALLEST_MS = 1 / 16
const STEPS = 8
const BUCKETS = 24 * STEPS

/** Eight buckets per doubling, from 1/16 ms up. It gives any quantile to within a tenth, for one increment per sample. */
export class DurationHistogram {
  readonly #counts = new Uint32Array(BUCKETS)
  #total = 0
  #longestMs = 0

  add(tookMs: number): void {
    const bucket = tookMs <= SMALLEST_MS ? 0 : Math.ceil(Math.log2(tookMs / SMALLEST_MS) * STEPS)
    this.#counts[Math.min(bucket, BUCKETS - 1)]!++
    this.#total++
    if (tookMs > this.#longestMs) this.#longestMs = tookMs
  }

  get total(): number {
    return this.#total
  }

  get longestMs(): number {
    return this.#longestMs
  }

  /** The upper bound of the quantile's bucket in ms; 0 without samples. */
  quantile(fraction: number): number {
    if (this.#total === 0) return 0
    const rank = Math.ceil(this.#total * fraction)
    let seen = 0
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      seen += this.#counts[bucket]!
      if (seen >= rank) return SMALLEST_MS * 2 ** (bucket / STEPS)
    }
    return SMALLEST_MS * 2 ** (BUCKETS / STEPS)
  }

  clear(): void {
    this.#counts.fill(0)
    this.#total = 0
    this.#longestMs = 0
  }
}
