/**
 * Makes the events of `GET /v1/cluster` as a stream, once for all of its viewers.
 *
 * A round asks the two members whose views are oldest and sends only these, so its cost does not grow with the square
 * of the cluster. It asks up to two more that disagree with this node on who is up, and all when a member comes or
 * goes. A viewer that is behind is skipped, and gets the complete state once it reads again.
 */

import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../common/real-timers.js'
import type {
  ClusterEventJson,
  ClusterJson,
  MemberJson,
  RingJson,
  ViewJson,
} from '../../common/status/cluster-json.js'
import type { Viewed } from '../../node/1-base/api/administration.js'
import type { ClusterView } from '../../node/1-base/api/cluster-view.js'
import { logBug, type ServerState } from '../state.js'
import { topologySignature } from '../websocket/operations.js'
import { eventText } from './event-text.js'

/** How often access is checked, and whether members or ring have changed. A change starts a round at once. */
const TICK_MS = 250
/** Counters change all the time, so rounds come at least this often. They also show that the node is alive. */
const ROUND_MS = 2_000
const PEERS_PER_ROUND = 2
const PEERS_AT_ONCE = 16
/** A round waits this long for other members. Later answers go into the next one. */
const WAIT_MS = 1_000

export interface Viewer {
  readonly hasRoom: boolean
  write(text: string): void
  /** Ends the stream if its token is no longer good. */
  checkAccess(): void
  /** Ends the stream because of a bug of ours. */
  abort(): void
}

/** The node's state as JSON. */
export interface FeedSource {
  cluster(): ClusterJson
  ring(): RingJson
  viewOf(peer: ClusterView): ClusterJson
  requests(): Promise<ClusterEventJson['requests']>
}

/** It lives from the first viewer to the last. */
export class ClusterFeed {
  readonly #server: ServerState
  readonly #source: FeedSource
  readonly #ticks: NodeJS.Timeout
  /** True for those that have got the last event. */
  readonly #viewers = new Map<Viewer, boolean>()
  /** The latest views of the members that are up, oldest first, and those that no event has had yet. */
  readonly #views = new Map<string, ViewJson>()
  readonly #unsent = new Map<string, ViewJson | null>()
  /** Members that are to be asked, and those whose answer is due. */
  readonly #queued = new Set<string>()
  readonly #asked = new Set<string>()
  #signature = ''
  #ring: RingJson | undefined
  #roundMs = Number.NEGATIVE_INFINITY
  #isInRound = false
  /** The last event with the complete state. It is encoded when somebody needs it. */
  #complete: (() => string) | undefined

  constructor(server: ServerState, source: FeedSource) {
    this.#server = server
    this.#source = source
    this.#ticks = setInterval(() => this.#tick(), TICK_MS).unref()
  }

  get viewers(): number {
    return this.#viewers.size
  }

  add(viewer: Viewer): void {
    this.#viewers.set(viewer, this.#complete !== undefined)
    if (this.#complete === undefined) this.#tick()
    else viewer.write(this.#complete())
  }

  remove(viewer: Viewer): void {
    this.#viewers.delete(viewer)
    if (this.viewers > 0) return
    clearInterval(this.#ticks)
    this.#queued.clear()
  }

  #tick(): void {
    for (const viewer of this.#viewers.keys()) viewer.checkAccess()
    if (this.#isInRound || this.viewers === 0) return
    this.#isInRound = true
    this.#round().then(
      () => {
        this.#isInRound = false
      },
      (error: Error) => {
        logBug(this.#server, 'cluster', error)
        for (const viewer of this.#viewers.keys()) viewer.abort()
      },
    )
  }

  async #round(): Promise<void> {
    const { clock, database } = this.#server
    const signature = topologySignature(database)
    const hasChanged = signature !== this.#signature
    if (!hasChanged && clock.monotonicMs() - this.#roundMs < ROUND_MS - TICK_MS / 2) return
    this.#signature = signature
    this.#roundMs = clock.monotonicMs()
    const [requests] = await Promise.all([this.#source.requests(), this.#askPeers(hasChanged)])
    if (this.viewers > 0) this.#send(requests)
  }

  /** Asks all, or else those without a view and a few others. */
  async #askPeers(all: boolean): Promise<void> {
    const { members } = this.#server.database.cluster()
    const up = new Set(members.filter(({ liveness }) => liveness === 'up').map(({ id }) => id))
    for (const id of this.#views.keys()) if (!up.has(id)) this.#note(id, null)
    const idle = [...up].filter((id) => !this.#asked.has(id))
    for (const id of idle) if (all || !this.#views.has(id)) this.#queued.add(id)
    const oldestFirst = [...this.#views].filter(([id]) => !this.#asked.has(id))
    const oldest = oldestFirst.splice(0, PEERS_PER_ROUND)
    const missed = missedIn(members)
    const disagreeing = oldestFirst.filter(([, { cluster }]) => missedIn(cluster.members) !== missed)
    for (const [id] of [...oldest, ...disagreeing.slice(0, PEERS_PER_ROUND)]) this.#queued.add(id)
    const askers = Array.from({ length: PEERS_AT_ONCE - this.#asked.size }, () => this.#askQueued())
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, WAIT_MS).unref()
    })
    await Promise.race([Promise.all(askers), late])
    clearTimeout(timer)
  }

  async #askQueued(): Promise<void> {
    const { clock, database } = this.#server
    for (const member of this.#queued) {
      this.#queued.delete(member)
      this.#asked.add(member)
      const askedMs = clock.wallMs()
      const request = { member, deadlineMs: clock.monotonicMs() + limits.defaultTimeoutMs }
      const outcome = await new Promise<Viewed | Failure>((done) => database.view(request, done))
      this.#asked.delete(member)
      const answeredMs = clock.wallMs()
      this.#note(
        member,
        outcome.status === 'ok'
          ? { cluster: this.#source.viewOf(outcome.cluster), askedMs, answeredMs }
          : null,
      )
    }
  }

  #note(id: string, view: ViewJson | null): void {
    const wasKnown = this.#views.delete(id)
    if (view !== null) this.#views.set(id, view)
    if (view !== null || wasKnown) this.#unsent.set(id, view)
  }

  #send(requests: ClusterEventJson['requests']): void {
    const cluster = this.#source.cluster()
    const hasNewRing = cluster.ringDigest !== this.#ring?.ringDigest
    if (hasNewRing) this.#ring = this.#source.ring()
    const event = { type: 'cluster', atMs: this.#server.clock.wallMs(), cluster, requests } as const
    const complete = encoder({ ...event, ring: this.#ring!, views: Object.fromEntries(this.#views) })
    const changes = hasNewRing ? complete : encoder({ ...event, views: Object.fromEntries(this.#unsent) })
    this.#complete = complete
    this.#unsent.clear()
    for (const [viewer, isCurrent] of this.#viewers) {
      const { hasRoom } = viewer
      this.#viewers.set(viewer, hasRoom)
      if (hasRoom) viewer.write(isCurrent ? changes() : complete())
    }
  }
}

function encoder(event: ClusterEventJson): () => string {
  let text: string | undefined
  return () => (text ??= eventText(event.type, event))
}

/** The members that a node does not reach, as one text. */
function missedIn(members: readonly Pick<MemberJson, 'id' | 'status' | 'liveness'>[]): string {
  const missed = members.filter(
    ({ status, liveness }) => status !== 'removed' && !['up', 'self'].includes(liveness),
  )
  return missed
    .map(({ id }) => id)
    .sort()
    .join()
}
