/**
 * All links of one client: to the URLs that it was given, which are never forgotten, and to the nodes that the cluster tells of. An advertised address is used
 * only when the very member answers there; behind a port mapping or a balancer it may lead elsewhere, or nowhere.
 */
import type { ClientEvent } from './client.js'
import { type Hello, Link, type LinkEvents } from './link.js'
import type { Platform, Timer } from './platform.js'
import type { Asked, Fields, Reply, Target, Targets } from './target.js'
import { type Member, Topology, type TopologyMessage } from './topology.js'

export interface LinksOptions {
  readonly urls: readonly string[]
  /** Also connect to addresses that members advertise. */
  readonly direct: boolean
  readonly timeoutMs: number
  readonly token: (() => Promise<string>) | undefined
  readonly tell: (event: ClientEvent) => void
}

interface Place {
  readonly address: string
  /** The member that is to answer there; undefined: a URL that was given. */
  readonly member: string | undefined
  /** Several while connections race. */
  links: Link[]
  failures: number
  notBeforeMs: number
  trouble: string
}

const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 5_000
/** An address at which somebody else answered is tried again after this. */
const ELSEWHERE_PAUSE_MS = 60_000
/** Connections of one client. */
const MOST_LINKS = 64
/** Connections that may race to one address. */
const MOST_RACING = 4
/** Calls under way for each open link: what a node takes on one connection. */
const CALLS_PER_LINK = 1_024
const LOOK_MS = 50
/** So long a node may take to hang up. */
const CLOSE_MS = 1_000

export class Links implements Targets, LinkEvents {
  readonly #platform: Platform
  readonly #options: LinksOptions
  readonly #places: Place[]
  readonly #links = new Set<Link>()
  /** Calls that wait for a link with room, in their order. */
  readonly #waiting = new Set<() => void>()
  #looking: Timer | undefined
  #topology: Topology | undefined
  /** The link over which changes of the topology come. */
  #informant: Link | undefined
  #turn = 0
  #whenClosed: (() => void) | undefined
  cluster = ''

  constructor(platform: Platform, options: LinksOptions) {
    this.#platform = platform
    this.#options = options
    this.#places = options.urls.map((address) => placeOf(address, undefined))
  }

  /** Of the URLs that were given. */
  get troubles(): readonly { readonly address: string; readonly reason: string }[] {
    return this.#places.flatMap(({ member, address, trouble }) =>
      member === undefined ? { address, reason: trouble || 'no answer yet' } : [],
    )
  }

  get token(): (() => Promise<string>) | undefined {
    return this.#options.token
  }

  get open(): readonly Link[] {
    return [...this.#links].filter(({ state }) => state === 'open')
  }

  get isReachable(): boolean {
    return this.open.some((link) => link.isUsable)
  }

  get capacity(): number {
    let open = 0
    for (const { state } of this.#links) if (state === 'open') open++
    return CALLS_PER_LINK * Math.max(1, open)
  }

  /** Hangs up; resolves when all sockets have gone. */
  async close(): Promise<void> {
    this.#looking?.cancel()
    if (this.#links.size === 0) return
    const gone = new Promise<void>((resolve) => {
      this.#whenClosed = resolve
    })
    for (const link of this.#links) link.close()
    const cut = this.#platform.later(CLOSE_MS, () => {
      for (const link of this.#links) link.abandon('closed')
    })
    await gone
    cut.cancel()
  }

  choose({ fields, isWrite, tried }: Asked): Target | undefined {
    const nowMs = this.#platform.monotonicMs()
    const links: Link[] = []
    for (const link of this.#links) {
      if (!link.hasRoom) continue
      if (link.isStale(nowMs)) link.probe()
      else links.push(link)
    }
    if (links.length < this.#places.length) this.#dialDue()
    if (links.length === 0) return undefined
    const fresh = tried.length === 0 ? links : links.filter((link) => !tried.includes(link))
    const owners = this.#near(this.#ownersAmong(fresh, fields), isWrite)
    if (isWrite && owners.length > 0) return owners[0]
    return this.#leastBusy(owners.length > 0 ? owners : fresh.length > 0 ? this.#near(fresh, isWrite) : links)
  }

  wait(again: () => void): () => void {
    this.#waiting.add(again)
    this.#lookSoon()
    return () => this.#waiting.delete(again)
  }

  accepts(link: Link, { node, cluster }: Hello): string | undefined {
    const place = this.#placeOf(link)
    if (cluster === '') return 'the node has no cluster yet'
    if (place?.member !== undefined && (cluster !== this.cluster || node !== place.member)) {
      place.notBeforeMs = this.#platform.monotonicMs() + ELSEWHERE_PAUSE_MS
      return 'another node answers there'
    }
    // A cluster that was made anew behind the same URLs is taken when nothing is left of the old one.
    const isAlone = ![...this.#links].some((other) => other !== link && other.hello !== undefined)
    if (cluster !== this.cluster && !isAlone) return 'the node belongs to another cluster'
    this.cluster = cluster
    return undefined
  }

  opened(link: Link): void {
    const place = this.#placeOf(link)
    if (place !== undefined) Object.assign(place, { failures: 0, trouble: '' })
    this.#options.tell({ type: 'connected', address: link.address, node: link.hello!.name })
    for (const other of place?.links ?? []) if (other !== link) other.retire()
    this.#informant ??= this.#askTopology(link)
    this.stirred()
  }

  closed(link: Link, reason: string): void {
    this.#links.delete(link)
    if (this.#links.size === 0) this.#whenClosed?.()
    const place = this.#placeOf(link)
    if (place !== undefined) place.links = place.links.filter((other) => other !== link)
    const isReplaced = place?.links.some((other) => other.isUsable)
    if (place !== undefined && !isReplaced) this.#rest(place, reason)
    if (this.#informant === link) {
      const [other] = this.open
      this.#informant = other && this.#askTopology(other)
    }
    if (link.wasOpen || !isReplaced)
      this.#options.tell({ type: 'disconnected', address: link.address, reason })
    this.stirred()
  }

  /** An address that failed is left alone for a while, longer each time. */
  #rest(place: Place, trouble: string): void {
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** place.failures, LONGEST_PAUSE_MS)
    const untilMs = this.#platform.monotonicMs() + pauseMs * (0.5 + this.#platform.random())
    place.trouble = trouble
    place.failures++
    place.notBeforeMs = Math.max(place.notBeforeMs, untilMs)
  }

  stirred(): void {
    for (const again of this.#waiting) {
      if (!this.open.some(({ hasRoom }) => hasRoom)) return
      this.#waiting.delete(again)
      again()
    }
  }

  /** What took one connection (a NAT, a sleep) may have taken all. Probing them together costs one wait, not one each. */
  stalled(): void {
    this.#dialDue()
    for (const link of this.open) if (link.underWay === 0) link.probe()
  }

  told(_link: Link, message: Reply & { readonly op: string }): void {
    if (message.op === 'topology') this.#learn(message as unknown as TopologyMessage)
  }

  #askTopology(link: Link): Link {
    link.ask({ op: 'topology' }, (reply) => {
      if (reply.status === 'ok') this.#learn(reply as unknown as TopologyMessage)
    })
    return link
  }

  #learn(message: TopologyMessage): void {
    const before = this.#topology
    this.#topology = new Topology(message)
    if (before?.ringDigest !== message.ringDigest)
      this.#options.tell({ type: 'topology', members: message.members.map(({ name }) => name) })
    if (!this.#options.direct) return
    const present = new Set(message.members.map((member) => `${member.id} ${this.#urlOf(member)}`))
    for (const place of [...this.#places]) {
      const isGone = place.member !== undefined && !present.has(`${place.member} ${place.address}`)
      if (!isGone) continue
      this.#places.splice(this.#places.indexOf(place), 1)
      for (const link of place.links) link.close()
    }
    for (const member of message.members) {
      const url = this.#urlOf(member)
      const isKnown = this.#places.some((place) => place.member === member.id || place.address === url)
      if (!isKnown) this.#places.push(placeOf(url, member.id))
    }
  }

  /**
   * By TLS where the member speaks it. Where it does not say so, something before it may: so a client that was given nothing but https:// never speaks in the clear, and reaches
   * those that know no TLS yet over the others.
   */
  #urlOf({ address, tls = address.endsWith('/') }: Member): string {
    const isSecure = tls || this.#options.urls.every((url) => url.startsWith('https:'))
    return `${isSecure ? 'https' : 'http'}://${address.replace(/\/$/, '')}`
  }

  /** A member that answers at a URL that was given needs no second link. Connections race only while none works. */
  #mayDial({ member, links }: Place): boolean {
    if (links.length > 0)
      return links.length < MOST_RACING && links.every((link) => link.isStalled) && !this.isReachable
    if (member === undefined) return true
    return this.open.length < MOST_LINKS && !this.open.some(({ hello }) => hello?.node === member)
  }

  /** Connects where that is due. */
  #dialDue(): void {
    if (this.#whenClosed !== undefined) return
    const nowMs = this.#platform.monotonicMs()
    for (const place of this.#places) {
      if (nowMs < place.notBeforeMs || !this.#mayDial(place)) continue
      const link = new Link(this.#platform, place.address, this.#options.timeoutMs, this)
      place.links.push(link)
      this.#links.add(link)
    }
  }

  #placeOf(link: Link): Place | undefined {
    return this.#places.find((place) => place.links.includes(link))
  }

  /** Links to owners of the key, in the order of its preference list; those that the cluster sees answering first. */
  #ownersAmong(links: readonly Link[], { bucket, key }: Fields): readonly Link[] {
    if (key === undefined || this.#topology === undefined) return []
    const up: Link[] = []
    const down: Link[] = []
    for (const owner of this.#topology.ownersOf(bucket as string | Uint8Array, key as string | Uint8Array)) {
      const link = links.find(({ hello }) => hello?.node === owner.id)
      if (link !== undefined) (isUp(owner) ? up : down).push(link)
    }
    return up.length > 0 ? up : down
  }

  /** Without those that answer much later than the nearest does; now and then one of them alone, to see whether it still does. */
  #near(links: readonly Link[], isWrite: boolean): readonly Link[] {
    const nearestMs = links.reduce(
      (least, link) => Math.min(least, link.timesOf(isWrite).leastMs),
      Number.POSITIVE_INFINITY,
    )
    const far = links.filter((link) => link.timesOf(isWrite).isFar(nearestMs))
    if (far.length === 0) return links
    const nowMs = this.#platform.monotonicMs()
    const tried = far.find((link) => link.timesOf(isWrite).mayTry(nowMs))
    return tried === undefined ? links.filter((link) => !far.includes(link)) : [tried]
  }

  #leastBusy(links: readonly Link[]): Link {
    const first = this.#turn++ % links.length
    let best = links[first]!
    for (const link of links) if (link.underWay < best.underWay) best = link
    return best
  }

  /** While somebody waits, addresses are dialled as their pauses end. */
  #lookSoon(): void {
    this.#dialDue()
    this.#looking ??= this.#platform.later(LOOK_MS, () => {
      this.#looking = undefined
      if (this.#waiting.size > 0) this.#lookSoon()
    })
  }
}

function placeOf(address: string, member: string | undefined): Place {
  return { address, member, links: [], failures: 0, notBeforeMs: 0, trouble: '' }
}

function isUp({ liveness }: Member): boolean {
  return liveness === 'up' || liveness === 'self'
}
