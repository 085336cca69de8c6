/**
 * Polls the cluster through one node. The cost of a poll does not grow with the cluster: it fetches the node's view,
 * and those of one or two other members. Polling stops while the tab is hidden.
 */

import type { ClusterJson, RingJson } from '../cluster-json.js'
import { findingsOf, notJoinedFinding } from '../diagnostics/checks.js'
import type { Finding } from '../diagnostics/finding.js'
import { coresOf } from '../diagnostics/members.js'
import { bytesToArrive, TransferMeter, type TransferProgress } from '../diagnostics/rebalance.js'
import { type Survey, surveyMembers, type View } from '../diagnostics/survey.js'
import { ApiError, ask } from './api.js'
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

const POLL_MS = 2_000
/** Rates over shorter intervals would be noisy. */
const POLLS_PER_READING = 2
/** Applies to every poll after the first. */
const PEERS_PER_POLL = 2
/** The node counts as down after this many failed polls, since one may just be late. */
const MISSED = 2

export class Poller {
  readonly #changed: (state: State) => void
  #state: State = { is: 'asking' }
  #ring: RingJson | undefined
  #reading: Reading | undefined
  #traffic: readonly Traffic[] = []
  /** The latest view of each other member, by id. */
  readonly #views = new Map<string, View>()
  #arrivals = new TransferMeter()
  #livenessKey = ''
  #polls = 0
  #missed = 0
  #wake: () => void = () => {}

  constructor(changed: (state: State) => void) {
    this.#changed = changed
    document.addEventListener('visibilitychange', () => this.#wake())
  }

  get state(): State {
    return this.#state
  }

  pollNow(): void {
    this.#wake()
  }

  async run(): Promise<never> {
    for (;;) {
      if (!document.hidden) {
        this.#state = await this.#poll().then(
          (seen) => ({ is: 'seen', ...seen }) as const,
          (error: Error) => this.#failed(error),
        )
        this.#changed(this.#state)
      }
      await this.#pause()
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = document.hidden ? undefined : setTimeout(resolve, POLL_MS)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #failed(error: Error): State {
    if (error instanceof ApiError && error.code === 'UNAUTHENTICATED') {
      this.#forget()
      return { is: 'locked', refused: error.message }
    }
    this.#missed++
    const state = this.#state
    if (state.is === 'seen') return { ...state, isLost: state.isLost || this.#missed >= MISSED }
    const sinceMs = state.is === 'silent' ? state.sinceMs : Date.now()
    return { is: 'silent', sinceMs, reason: error.message }
  }

  /** Clears the cached state, so that a user without a token does not see earlier data. */
  #forget(): void {
    this.#ring = undefined
    this.#reading = undefined
    this.#traffic = []
    this.#views.clear()
  }

  async #poll(): Promise<Snapshot> {
    const own = await viewOf(undefined)
    const cluster = own.cluster as ClusterJson
    if (cluster.ringDigest !== this.#ring?.ringDigest || this.#ring === undefined)
      this.#ring = await ask<RingJson>('v1/cluster/ring')
    if (this.#polls++ % POLLS_PER_READING === 0) await this.#read(cluster)
    await this.#fetchPeerViews(cluster)
    const look = await surveyMembers(own, async (id) => aged(this.#views.get(id!)))
    this.#missed = 0
    return {
      cluster,
      ring: this.#ring,
      look: typeof look === 'string' ? undefined : look,
      findings: typeof look === 'string' ? [notJoinedFinding(look)] : findingsOf(look),
      arrived: this.#arrived(cluster),
      traffic: this.#traffic,
      answeredMs: own.answeredMs,
      isLost: false,
    }
  }

  async #read({ self, requests, members }: ClusterJson): Promise<void> {
    if (requests === null) return
    const counted = new Map([[self, requests]])
    const others = coresOf(members, self).filter(({ id, liveness }) => id !== self && liveness === 'up')
    await Promise.all(others.map(({ id }) => this.#fetchView(id)))
    for (const { id } of others) {
      const { requests: more } = (this.#views.get(id)?.cluster ?? {}) as Partial<ClusterJson>
      if (more != null) counted.set(id, more)
    }
    const reading = readingOf(performance.now(), counted)
    const traffic = this.#reading && trafficBetween(this.#reading, reading)
    this.#reading = reading
    if (traffic === undefined) return
    const recent = this.#traffic.filter(({ atMs }) => atMs > traffic.atMs - SHOWN_MS)
    this.#traffic = [...recent, traffic]
  }

  /**
   * Fetches all views if membership or liveness changed. Otherwise refreshes the oldest, starting with members that
   * cannot reach a peer.
   */
  async #fetchPeerViews({ self, members }: ClusterJson): Promise<void> {
    const up = members.filter(({ id, liveness }) => id !== self && liveness === 'up')
    const company = members.map(({ id, liveness }) => `${id} ${liveness}`).join()
    for (const id of this.#views.keys()) if (up.every((other) => other.id !== id)) this.#views.delete(id)
    const isNew = company !== this.#livenessKey
    this.#livenessKey = company
    const order = up
      .map(({ id }) => ({ id, heardMs: urgency(this.#views.get(id)) }))
      .sort((one, other) => one.heardMs - other.heardMs)
    const unheard = order.filter(({ heardMs }) => heardMs === 0).length
    const asked = isNew ? order : order.slice(0, Math.max(unheard, PEERS_PER_POLL))
    for (let from = 0; from < asked.length; from += AT_ONCE)
      await Promise.all(asked.slice(from, from + AT_ONCE).map(({ id }) => this.#fetchView(id)))
  }

  /** Only a new owner knows which partitions it has received. */
  #arrived({ move }: ClusterJson): TransferProgress | undefined {
    if (move == null) this.#arrivals = new TransferMeter()
    const others = [...this.#views.values()].map(({ cluster }) => (cluster as ClusterJson).move)
    this.#arrivals.look(performance.now(), bytesToArrive(move, others))
    return this.#arrivals.arrived
  }

  async #fetchView(id: string): Promise<void> {
    const view = await viewOf(id).catch(() => undefined)
    if (view === undefined) this.#views.delete(id)
    else this.#views.set(id, view)
  }
}

const AT_ONCE = 8

/** The lowest is asked first. */
function urgency(view: View | undefined): number {
  if (view === undefined) return 0
  const { members, self } = view.cluster
  const misses = members.some(
    ({ id, status, liveness }) => id !== self && status !== 'removed' && liveness !== 'up',
  )
  return misses ? 1 : view.answeredMs
}

async function viewOf(member: string | undefined): Promise<View> {
  const askedMs = wallMs()
  const cluster = await ask<ClusterJson>('v1/cluster', { query: { member } })
  return { cluster, askedMs, answeredMs: wallMs() }
}

/** A wall clock that does not jump during a request. */
function wallMs(): number {
  return performance.timeOrigin + performance.now()
}

/** Adds the age of a cached view to the silence times in it. */
function aged(view: View | undefined): View | undefined {
  if (view === undefined) return undefined
  const seconds = Math.round((wallMs() - view.answeredMs) / 1_000)
  const members = view.cluster.members.map((member) => {
    const { silentSeconds } = member
    return silentSeconds == null || member.liveness === 'up'
      ? member
      : { ...member, silentSeconds: silentSeconds + seconds }
  })
  return { ...view, cluster: { ...view.cluster, members } }
}
