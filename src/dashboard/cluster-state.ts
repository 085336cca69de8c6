/** What the page knows of the cluster, put together from the events that its node pushes. */

import type { ClusterEventJson, ClusterJson, RingJson } from '../common/status/cluster-json.js'
import { findingsOf, notJoinedFinding } from '../diagnostics/checks.js'
import type { Finding } from '../diagnostics/finding.js'
import { bytesToArrive, TransferMeter, type TransferProgress } from '../diagnostics/jobs/rebalance.js'
import { aged, type Survey, surveyMembers, type View } from '../diagnostics/survey.js'
import { needsOtherToken } from './api.js'
import { type Reading, readingOf, SHOWN_MS, type Traffic, trafficBetween } from './traffic.js'

export interface Snapshot {
  readonly cluster: ClusterJson
  readonly ring: RingJson
  readonly look: Survey | undefined
  readonly findings: readonly Finding[]
  /** The progress of rebalancing. Undefined if no partition moves, or if it is unknown. */
  readonly arrived: TransferProgress | undefined
  /** Oldest first. */
  readonly traffic: readonly Traffic[]
  /** The node's clock at its last answer. */
  readonly atMs: number
  /** The age of the oldest report of another member. The node asks few of them at a time. */
  readonly oldestReportSeconds: number
  /** When the node answered last. */
  readonly answeredMs: number
  /** True if the node has stopped answering. */
  readonly isLost: boolean
}

export type State =
  | { readonly is: 'asking' }
  /** `refused`: the node's reason for rejecting the token. */
  | { readonly is: 'locked'; readonly refused: string | undefined }
  | { readonly is: 'silent'; readonly sinceMs: number; readonly reason: string }
  | ({ readonly is: 'seen' } & Snapshot)

/** Every second event. Rates over shorter intervals would be noisy. */
const READING_MS = 3_500
/** The node counts as down after this many failures in a row, since one may be that of a proxy or of another window. */
const MISSED = 2

export class ClusterState {
  readonly #changed: (state: State) => void
  #state: State = { is: 'asking' }
  #ring: RingJson | undefined
  #reading: Reading | undefined
  #traffic: readonly Traffic[] = []
  /** The latest view of each other member, by id. */
  readonly #views = new Map<string, View>()
  #arrivals = new TransferMeter()
  #missed = 0

  constructor(changed: (state: State) => void) {
    this.#changed = changed
  }

  get state(): State {
    return this.#state
  }

  async take(event: ClusterEventJson): Promise<void> {
    const { cluster, atMs, ring = this.#ring } = event
    if (ring === undefined) return
    this.#ring = ring
    this.#missed = 0
    this.#takeViews(event)
    this.#read(event)
    const own = { cluster, askedMs: atMs, answeredMs: atMs }
    const look = await surveyMembers(own, async (id) => aged(this.#views.get(id!), atMs))
    this.#set({
      is: 'seen',
      cluster,
      ring,
      look: typeof look === 'string' ? undefined : look,
      findings: typeof look === 'string' ? [notJoinedFinding(look)] : findingsOf(look),
      arrived: this.#arrived(cluster),
      traffic: this.#traffic,
      atMs,
      oldestReportSeconds:
        Math.max(0, ...[...this.#views.values()].map((view) => atMs - view.answeredMs)) / 1_000,
      answeredMs: Date.now(),
      isLost: false,
    })
  }

  fail(error: Error): void {
    const state = this.#state
    // The node may start again, and count past this reading.
    this.#reading = undefined
    if (needsOtherToken(error)) {
      this.#forget()
      this.#set({ is: 'locked', refused: error.message })
    } else if (state.is === 'seen') {
      this.#set({ ...state, isLost: ++this.#missed >= MISSED })
    } else {
      const sinceMs = state.is === 'silent' ? state.sinceMs : Date.now()
      this.#set({ is: 'silent', sinceMs, reason: error.message })
    }
  }

  #set(state: State): void {
    this.#state = state
    this.#changed(state)
  }

  /** Clears the cached state, so that a user without a token does not see earlier data. */
  #forget(): void {
    this.#ring = undefined
    this.#traffic = []
    this.#views.clear()
  }

  #takeViews({ ring, views }: ClusterEventJson): void {
    if (ring !== undefined) this.#views.clear()
    for (const [id, view] of Object.entries(views)) {
      if (view === null) this.#views.delete(id)
      else this.#views.set(id, view)
    }
  }

  #read({ atMs, cluster, requests }: ClusterEventJson): void {
    if (this.#reading !== undefined && Math.abs(atMs - this.#reading.atMs) < READING_MS) return
    // Behind a balancer the next stream may come from another member.
    const processes = Object.entries(requests).map(
      ([core, counted]) => [`${cluster.self}/${core}`, counted] as const,
    )
    const reading = readingOf(atMs, new Map(processes))
    const traffic = this.#reading && trafficBetween(this.#reading, reading)
    this.#reading = reading
    this.#traffic = [...this.#traffic, ...(traffic ? [traffic] : [])].filter(
      (one) => one.sinceMs > atMs - SHOWN_MS && one.atMs <= atMs,
    )
  }

  /** Only a new owner knows which partitions it has received. */
  #arrived({ move }: ClusterJson): TransferProgress | undefined {
    if (move == null) this.#arrivals = new TransferMeter()
    const others = [...this.#views.values()].map(({ cluster }) => (cluster as ClusterJson).move)
    this.#arrivals.look(performance.now(), bytesToArrive(move, others))
    return this.#arrivals.arrived
  }
}
