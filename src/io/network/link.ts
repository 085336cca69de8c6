/**
 * One link for each pair of nodes, though both dial.
 *
 * A *link* is the pair of connections (control, then data) that one node dialled to another. Both nodes dial whenever
 * they have no link, so two links can be under way at once, and both ends must discard the same one. Neither may
 * decide by facts that only it can see. Two rules suffice:
 *
 *  1. *Dialler, on the challenge* (`mayProve`): it now knows whom it reached. If it holds a link with that node, or has another
 *     dial with it past this point, it gives this one up. So a proof always says: when I sent this I held no link with you.
 *  2. *Acceptor, on a proof* (`mayAccept`): it takes the link in, in place of any older one, unless
 *      - its own dial to that node is past the challenge and its id is the lower one: the dial of the lower id wins; or
 *      - it holds a link that it dialled itself, and the other side's yes to that one came after this dial was challenged: the
 *        proof may have been sent before that yes, and says nothing against the link.
 *
 * Why both ends keep the same one: of two dials past the challenge the higher id's is refused by the lower (rule 2)
 * and the lower's is accepted by the higher, which gives its own up. Why nothing is lost when one end has restarted or
 * dropped a link that the other still holds: its next dial is challenged after the yes to the old link, so its proof
 * counts against that link and replaces it, without waiting until the dead one is noticed. Where rule 2 refuses too
 * much, the dialler comes again with backoff and is then challenged late enough.
 *
 * Order is counted by each node for itself, with one number for each challenge that it sends and each yes that it
 * receives.
 */
import { limits } from '../../common/limits.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import type { Channel, Hello, SendResult } from '../../ports/network.js'
import type { Verdict } from '../../wire/handshake.js'
import { Connection, type ConnectionOptions } from './connection.js'
import { checkCompatibility } from './handshake.js'
import type { EndCause, Ending, PeerSocket } from './peer-socket.js'

export interface LinkOrigin extends HeldLink {
  /** Chosen by the dialler; names both connections. */
  readonly id: string
  readonly hello: Hello
}

export interface LinkListener {
  linkUp(link: Link): void
  linkFrame(link: Link, channel: Channel, bytes: Uint8Array): void
  /** Its data connection is no longer congested. */
  linkDrained(link: Link): void
  /** Exactly once for each link, whether or not it was ever up. */
  linkEnded(link: Link, ending: Ending): void
}

/**
 * Both connections with one peer, which live and end together.
 *
 * The dialler knows that a link is up when the second answer arrives; the acceptor, when it then hears anything on either
 * connection (the dialler pings at once). So neither ever sends on a link that the other does not yet take for one.
 */
export class Link implements LinkOrigin {
  readonly id: string
  readonly hello: Hello
  readonly dialledBySelf: boolean
  readonly acceptedOrder: number
  readonly #listener: LinkListener
  readonly #connections: { control?: Connection; data?: Connection } = {}
  #state: 'half' | 'up' | 'ended' = 'half'
  #deadline: NodeJS.Timeout | undefined

  constructor(origin: LinkOrigin, listener: LinkListener) {
    this.id = origin.id
    this.hello = origin.hello
    this.dialledBySelf = origin.dialledBySelf
    this.acceptedOrder = origin.acceptedOrder
    this.#listener = listener
  }

  get peerId(): string {
    return this.hello.nodeId
  }

  get state(): 'half' | 'up' | 'ended' {
    return this.#state
  }

  /** Both connections are alike. */
  get isEncrypted(): boolean {
    return this.#connections.control?.socket.isEncrypted === true
  }

  get sockets(): PeerSocket[] {
    return Object.values(this.#connections).map(({ socket }) => socket)
  }

  has(channel: Channel): boolean {
    return this.#connections[channel] !== undefined
  }

  /** Bytes that wait for this peer on one channel. */
  waitingBytes(channel: Channel): number {
    return this.#connections[channel]?.waitingBytes ?? 0
  }

  get isCongested(): boolean {
    return this.#connections.data?.isCongested === true
  }

  /** Takes over a proven socket. */
  attach(socket: PeerSocket, options: ConnectionOptions): void {
    const { channel } = options
    const connection = new Connection(socket, options)
    this.#connections[channel] = connection
    connection.onFrame = (bytes) => {
      if (this.#heard()) this.#listener.linkFrame(this, channel, bytes)
    }
    if (channel === 'data') connection.onDrain = () => this.#listener.linkDrained(this)
    socket.onPing = () => this.#heard()
    socket.onEnd = (ending) => this.#end(ending, (other) => other.end(ending.cause, ending.text))
  }

  /** Ends the link unless it is up by then. */
  completeWithin(deadlineMs: number): void {
    this.#deadline = setTimeout(() => this.end('deadline', 'the second connection did not come'), deadlineMs)
    this.#deadline.unref()
  }

  /** Both sides have proven themselves on both channels. */
  bringUp(): void {
    if (this.#state !== 'half') return
    this.#state = 'up'
    clearTimeout(this.#deadline)
    if (this.dialledBySelf) this.#connections.control?.socket.ping()
    this.#listener.linkUp(this)
  }

  send(channel: Channel, parts: readonly Uint8Array[], inOrder: boolean): SendResult {
    if (this.#state !== 'up') return 'down'
    return this.#connections[channel]!.send(parts, inOrder)
  }

  tick(): void {
    if (this.#state === 'up') this.#connections.control?.tick()
    if (this.#state === 'up') this.#connections.data?.tick()
  }

  end(cause: EndCause, text: string): void {
    this.#end({ cause, text }, (socket) => socket.end(cause, text))
  }

  /** Whether what was heard belongs to a link that is up. */
  #heard(): boolean {
    if (this.#state === 'up') return true
    if (this.#state === 'ended') return false
    if (!this.dialledBySelf && this.has('data')) {
      this.bringUp()
      return this.state === 'up'
    }
    return this.#heardTooEarly()
  }

  #heardTooEarly(): boolean {
    this.end('malformed', 'something was sent before both connections were proven')
    return false
  }

  #end(ending: Ending, close: (socket: PeerSocket) => void): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    clearTimeout(this.#deadline)
    const { control, data } = this.#connections
    if (control !== undefined) close(control.socket)
    if (data !== undefined) close(data.socket)
    delete this.#connections.control
    delete this.#connections.data
    this.#listener.linkEnded(this, ending)
  }
}

/** A dial of our own, as far as the table of links cares. */
export interface OpenDial {
  /** The node it is with, once known: expected from the start, or told by the challenge. */
  readonly peerId: string | undefined
  /** Past its challenge and not yet answered. */
  readonly challenged: boolean
  /** Another link with that node won. */
  giveUp(): void
}

/** Which links and which dials this node has: at most one link and one dial past its challenge for each peer. */
export class Links {
  readonly #links = new Map<string, Link>()
  readonly #dials = new Set<OpenDial>()
  #order = 0

  /** One number for each challenge sent and each yes received. */
  nextOrder(): number {
    return ++this.#order
  }

  get(peerId: string): Link | undefined {
    return this.#links.get(peerId)
  }

  all(): IterableIterator<Link> {
    return this.#links.values()
  }

  opened(dial: OpenDial): void {
    this.#dials.add(dial)
  }

  closed(dial: OpenDial): void {
    this.#dials.delete(dial)
  }

  /** Rule 1, for a dial that has just been challenged by `peerId`. */
  mayProve(dial: OpenDial, peerId: string): boolean {
    return mayProve(this.#links.has(peerId), this.#challengedDial(peerId, dial))
  }

  /** What to answer to the proof of a control connection. */
  judgeControl(mine: Hello, theirs: Hello, challengeOrder: number): Verdict {
    const verdict = checkCompatibility(mine, theirs)
    if (verdict !== 'welcome') return verdict
    const held = this.#links.get(theirs.nodeId)
    if (held === undefined && this.#links.size >= limits.members) return 'too-many-peers'
    const ownDialChallenged = this.#challengedDial(theirs.nodeId)
    const dial = { selfId: mine.nodeId, peerId: theirs.nodeId, challengeOrder, ownDialChallenged, held }
    return mayAccept(dial) ? 'welcome' : 'duplicate'
  }

  /** What to answer to the proof of a data connection. */
  judgeData(theirs: Hello, linkId: string): Verdict {
    const link = this.#links.get(theirs.nodeId)
    const fits = link !== undefined && link.id === linkId && !link.dialledBySelf && !link.has('data')
    return fits ? 'welcome' : 'no-such-link'
  }

  /** Takes a link in; an older one with the same node ends, and so does every dial of ours to it but `own`. */
  add(link: Link, own?: OpenDial): void {
    this.#links.get(link.peerId)?.end('replaced', 'replaced by a newer connection')
    this.#links.set(link.peerId, link)
    for (const dial of this.#dials) if (dial !== own && dial.peerId === link.peerId) dial.giveUp()
  }

  remove(link: Link): void {
    if (this.#links.get(link.peerId) === link) this.#links.delete(link.peerId)
  }

  #challengedDial(peerId: string, except?: OpenDial): boolean {
    for (const dial of this.#dials)
      if (dial !== except && dial.challenged && dial.peerId === peerId) return true
    return false
  }
}

/** A link that a node holds, as far as the rules care. */
export interface HeldLink {
  readonly dialledBySelf: boolean
  /** When the other side accepted. Used only if `dialledBySelf`. */
  readonly acceptedOrder: number
}

/** Rule 1. */
export function mayProve(holdsLink: boolean, otherDialChallenged: boolean): boolean {
  return !holdsLink && !otherDialChallenged
}

export interface IncomingDial {
  readonly selfId: string
  readonly peerId: string
  readonly challengeOrder: number
  /** Has a dial of our own to that node come past its challenge, without an answer yet? */
  readonly ownDialChallenged: boolean
  readonly held: HeldLink | undefined
}

/** Rule 2. */
export function mayAccept(dial: IncomingDial): boolean {
  if (dial.ownDialChallenged && dial.selfId < dial.peerId) return false
  const { held } = dial
  return held === undefined || !held.dialledBySelf || held.acceptedOrder < dial.challengeOrder
}
