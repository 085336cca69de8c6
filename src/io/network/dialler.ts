/** Outgoing peer connections: redialling, single attempts and backoff. */

import { backoffMs } from '../../common/backoff.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import { WireError } from '../../formats/bytes.js'
import type { Clock } from '../../ports/clock.js'
import type { Channel, DialFailure, Hello, HelloSource, NamedPeer } from '../../ports/network.js'
import type { Random } from '../../ports/random.js'
import { LINK_BYTES, NONCE_BYTES } from '../../wire/handshake.js'
import type { ConnectionOptions } from './connection.js'
import {
  checkCompatibility,
  DiallerHandshake,
  HandshakeError,
  type Keyring,
  refusalText,
} from './handshake.js'
import { Link, type LinkListener, type Links, type OpenDial } from './link.js'
import type { NetworkTiming } from './options.js'
import type { EndCause, Ending, PeerSocket } from './peer-socket.js'

/** A stopping or overloaded node also hangs up, but not at the proof several times in a row. */
const REFUSALS_OF_OTHER_SECRET = 2

export interface DiallerListener {
  /** An attempt failed. Not called where another link of the same two nodes won. */
  dialFailed(dialler: Dialler, outcome: Outcome & { readonly kind: 'failed' }): void
  /** The node at the address is identified: it is linked, or a link is under way. */
  reached(dialler: Dialler, peerId: string): void
}

/** Dials one address until there is a link with its node, and again with backoff whenever the link is lost. */
export class Dialler {
  readonly address: string
  readonly #expected: NamedPeer | undefined
  readonly #deps: LinkDeps
  readonly #listener: DiallerListener
  readonly #clock: Clock
  readonly #backoff: Backoff
  #reachedId: string | undefined
  #attempt: DialAttempt | undefined
  #timer: NodeJS.Timeout | undefined
  #stopped = false
  /** In a row. */
  #proofsRefused = 0
  #isStranger = false

  /** `expected` is the node that must answer; `undefined` accepts any. */
  constructor(
    deps: LinkDeps,
    listener: DiallerListener,
    clock: Clock,
    address: string,
    expected?: NamedPeer,
  ) {
    this.address = address
    this.#expected = expected
    this.#deps = deps
    this.#listener = listener
    this.#clock = clock
    const { backoffLeastMs, backoffMostMs } = deps.timing
    this.#backoff = new Backoff({ leastMs: backoffLeastMs, mostMs: backoffMostMs }, deps.random)
  }

  /** The node that lives there, as far as known. */
  get peerId(): string | undefined {
    return this.#expected?.id ?? this.#reachedId
  }

  /** The node at this address runs, and has another secret than this one. */
  get hasOtherSecret(): boolean {
    return this.#isRefused && !this.#isStranger
  }

  /** The same, but it is not the node that is expected there. */
  get findsStranger(): boolean {
    return this.#isRefused && this.#isStranger
  }

  get #isRefused(): boolean {
    return this.#proofsRefused >= REFUSALS_OF_OTHER_SECRET && !this.#linked()
  }

  /** Dials now, unless there is a link, or an attempt is under way. */
  dialNow(): void {
    this.#clearTimer()
    if (this.#stopped || this.#attempt !== undefined || this.#linked()) return
    this.#attempt = new DialAttempt(this.#deps, this.address, this.#expected, (outcome) =>
      this.#over(outcome),
    )
    this.#attempt.start()
  }

  /** The link with this node is gone; it was made at `sinceMs` (monotonic), or never complete. */
  linkLost(sinceMs: number | undefined): void {
    this.#proofsRefused = 0
    if (sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs >= this.#deps.timing.stableMs)
      this.#backoff.reset()
    this.#dialLater()
  }

  stop(): void {
    this.#stopped = true
    this.#clearTimer()
    this.#attempt?.abort()
  }

  #over(outcome: Outcome): void {
    this.#attempt = undefined
    this.#proofsRefused = outcome.kind === 'failed' && outcome.isProofRefused ? this.#proofsRefused + 1 : 0
    this.#isStranger = outcome.kind === 'failed' && outcome.isStranger
    // Retry soon, since a second refusal confirms that the secrets differ.
    if (this.#proofsRefused === 1) this.#backoff.reset()
    switch (outcome.kind) {
      case 'linked':
        this.#found(outcome.peerId)
        return
      case 'held':
        this.#found(outcome.peerId)
        if (!this.#linked()) this.#dialLater()
        return
      case 'failed':
        if (outcome.reason !== 'duplicate') this.#listener.dialFailed(this, outcome)
        else if (outcome.peerId !== undefined) this.#found(outcome.peerId)
        this.#dialLater()
        return
      case 'aborted':
        return
      default:
        outcome satisfies never
    }
  }

  #found(peerId: string): void {
    this.#reachedId = peerId
    this.#listener.reached(this, peerId)
  }

  #linked(): boolean {
    return this.peerId !== undefined && this.#deps.links.get(this.peerId) !== undefined
  }

  #dialLater(): void {
    if (this.#stopped || this.#attempt !== undefined || this.#timer !== undefined) return
    this.#timer = setTimeout(() => this.dialNow(), this.#backoff.nextMs())
    this.#timer.unref()
  }

  #clearTimer(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}

/** The services that DialAttempt and InboundHandshake use. */
export interface LinkDeps {
  readonly links: Links
  readonly random: Random
  readonly timing: NetworkTiming
  readonly listener: LinkListener
  keyring(): Keyring
  readonly hello: HelloSource
  admits(hello: Hello, isDialled: boolean): boolean
  connectionOptions(channel: Channel): ConnectionOptions
  /** Starts connecting. Throws TypeError for an invalid address. */
  connect(address: string, isEncrypted: boolean): PeerSocket
  /** A peer that is dialled at an address of its own. */
  isNamed(peerId: string): boolean
}

export type Outcome =
  | { readonly kind: 'linked'; readonly peerId: string }
  /** There is a link or another dial with this node already. */
  | { readonly kind: 'held'; readonly peerId: string }
  | {
      readonly kind: 'failed'
      readonly reason: DialFailure
      readonly text: string
      readonly peerId?: string
      /** Set if the node has authenticated. */
      readonly hello?: Hello
      /** The other side hung up on our proof of the secret, or its own proof was wrong. */
      readonly isProofRefused: boolean
      /** The proof went to an unknown node, in the place of the expected one. */
      readonly isStranger: boolean
    }
  | { readonly kind: 'aborted' }

/**
 * One attempt to make a link: connect control, prove both ways, then the same for data. Ends exactly once with an outcome,
 * within the handshake's deadline; after 'linked' it has no part in the link any more.
 */
export class DialAttempt implements OpenDial {
  readonly #deps: LinkDeps
  readonly #address: string
  readonly #expected: NamedPeer | undefined
  readonly #done: (outcome: Outcome) => void
  readonly #linkId: string
  readonly #deadline: NodeJS.Timeout
  /** How it connects. Both connections of a link are alike. */
  readonly #isEncrypted: boolean
  #challengedId: string | undefined
  #isStranger = false
  #link: Link | undefined
  /** The socket whose handshake is under way. */
  #socket: PeerSocket | undefined
  #over = false

  constructor(
    deps: LinkDeps,
    address: string,
    expected: NamedPeer | undefined,
    done: (outcome: Outcome) => void,
  ) {
    this.#deps = deps
    this.#address = address
    this.#expected = expected
    this.#done = done
    this.#isEncrypted = deps.hello().encrypts === true
    this.#linkId = Buffer.from(deps.random.bytes(LINK_BYTES)).toString('hex')
    this.#deadline = setTimeout(() => this.#timedOut(), deps.timing.handshakeMs)
    this.#deadline.unref()
    deps.links.opened(this)
  }

  get peerId(): string | undefined {
    return this.#challengedId ?? this.#expected?.id
  }

  get challenged(): boolean {
    return this.#challengedId !== undefined && this.#link === undefined
  }

  start(): void {
    this.#connect('control')
  }

  giveUp(): void {
    this.#finish({ kind: 'held', peerId: this.peerId! }, 'another link won')
  }

  abort(): void {
    this.#finish({ kind: 'aborted' }, 'not wanted any more')
  }

  /** A look-up goes on, and the next attempt gets its answer (name-lookup.ts). */
  #timedOut(): void {
    const isLookingUp = this.#socket?.isLookingUp()
    this.#fail(
      'deadline',
      isLookingUp ? 'the look-up of its name is slow: a name server may be down' : 'took too long',
    )
  }

  #connect(channel: Channel, address = this.#address): void {
    let socket: PeerSocket
    try {
      socket = this.#deps.connect(address, this.#isEncrypted)
    } catch (error) {
      this.#fail('unreachable', (error as Error).message)
      return
    }
    this.#socket = socket
    let opened = false
    socket.onOpen = () => {
      opened = true
      this.#begin(socket, channel, address)
    }
    socket.onEnd = (ending) => {
      if (!opened) return this.#fail('unreachable', noPeerText(ending))
      const reason = failureOf(ending.cause)
      const isDoubt = reason === 'refused' && this.challenged
      this.#fail(reason, isDoubt ? `it rejected our proof: the two secrets may differ` : ending.text)
    }
  }

  #begin(socket: PeerSocket, channel: Channel, address: string): void {
    const keyring = this.#deps.keyring().boundTo(socket.binding)
    const handshake = new DiallerHandshake(keyring, channel, this.#deps.random.bytes(NONCE_BYTES))
    socket.onMessage = (bytes) =>
      this.#reading(() => {
        if (channel === 'data' && this.#redialIfMisrouted(handshake.challenged(bytes), address)) return
        this.#challenge(socket, channel, handshake, bytes)
      })
    socket.send(handshake.begin())
  }

  /**
   * Behind a load balancer the data connection may reach another node than the control connection. It then redials the
   * right node at its own address.
   */
  #redialIfMisrouted(peerId: string, address: string): boolean {
    const { peerId: wantedId, hello } = this.#link!
    if (peerId === wantedId || address === hello.peerAddress) return false
    const socket = this.#socket!
    this.#socket = undefined
    socket.onEnd = () => {}
    socket.end('abandoned', 'another node listens there')
    this.#connect('data', hello.peerAddress)
    return true
  }

  #challenge(socket: PeerSocket, channel: Channel, handshake: DiallerHandshake, bytes: Uint8Array): void {
    const peerId = handshake.challenged(bytes)
    const mine = this.#deps.hello(peerId)
    if (peerId === mine.nodeId) return this.#fail('same-node', 'this address leads back to this node')
    const expectedId = this.#link?.peerId ?? this.#expected?.id
    if (expectedId !== undefined && expectedId !== peerId)
      return this.#reportWrongNode(socket, channel, handshake, mine, peerId)
    if (channel === 'control') {
      if (!this.#deps.links.mayProve(this, peerId))
        return this.#finish({ kind: 'held', peerId }, 'already linked')
      this.#challengedId = peerId
    }
    socket.onMessage = (answer) => this.#reading(() => this.#answer(socket, channel, handshake, mine, answer))
    socket.send(handshake.prove({ link: this.#linkId, hello: mine }))
  }

  /**
   * Another node answered. If it is unknown here, it is told which member was expected: it may be that member after
   * losing its disk, in a new cluster or in none. No link results, whatever it answers.
   */
  #reportWrongNode(
    socket: PeerSocket,
    channel: Channel,
    handshake: DiallerHandshake,
    mine: Hello,
    peerId: string,
  ): void {
    const wrong = (hello?: Hello): void => {
      const who = hello === undefined ? peerId : `${hello.name}, ${peerId}`
      this.#fail('wrong-node', `another node (${who}) listens there`, hello)
    }
    const { links, isNamed } = this.#deps
    const seeks = this.#expected?.name
    const isKnown = isNamed(peerId) || links.get(peerId) !== undefined
    if (channel === 'data' || seeks === undefined || isKnown) return wrong()
    this.#isStranger = true
    socket.onMessage = (answer) =>
      this.#reading(() => {
        const { hello } = handshake.answered(answer)
        const judgement = checkCompatibility(mine, hello)
        if (judgement === 'welcome') wrong(hello)
        else this.#fail(judgement, refusalText(judgement, mine, hello), hello)
      })
    socket.send(handshake.prove({ link: this.#linkId, hello: mine, seeks }))
  }

  #answer(
    socket: PeerSocket,
    channel: Channel,
    handshake: DiallerHandshake,
    mine: Hello,
    bytes: Uint8Array,
  ): void {
    const { verdict, hello } = handshake.answered(bytes)
    let judgement = verdict === 'welcome' ? checkCompatibility(mine, hello) : verdict
    const isAsked = channel === 'control' && (judgement === 'welcome' || judgement === 'duplicate')
    if (isAsked && !this.#deps.admits(hello, true)) judgement = 'duplicate'
    if (judgement !== 'welcome') return this.#fail(judgement, refusalText(judgement, mine, hello), hello)
    socket.trust()
    this.#socket = undefined
    if (channel === 'control') {
      this.#addHalfOpenLink(socket, hello)
      this.#connect('data')
    } else {
      this.#link!.attach(socket, this.#deps.connectionOptions('data'))
      this.#complete()
    }
  }

  #addHalfOpenLink(socket: PeerSocket, hello: Hello): void {
    const { links, listener } = this.#deps
    const acceptedOrder = links.nextOrder()
    const link = new Link(
      { id: this.#linkId, hello, dialledBySelf: true, acceptedOrder },
      this.#watching(listener),
    )
    this.#link = link
    link.attach(socket, this.#deps.connectionOptions('control'))
    links.add(link, this)
  }

  /** The network's listener, and this attempt's while the link is not complete. */
  #watching(listener: LinkListener): LinkListener {
    return {
      ...listener,
      linkEnded: (link, ending) => {
        listener.linkEnded(link, ending)
        this.#fail(failureOf(ending.cause), ending.text)
      },
    }
  }

  #complete(): void {
    const link = this.#link!
    this.#report({ kind: 'linked', peerId: link.peerId })
    link.bringUp()
  }

  #reading(read: () => void): void {
    try {
      read()
    } catch (error) {
      if (error instanceof HandshakeError) this.#fail(error.fault, error.message)
      else if (error instanceof WireError) this.#fail('malformed', error.message)
      else throw error
    }
  }

  #fail(reason: DialFailure, text: string, hello?: Hello): void {
    const { peerId } = this
    const whom = { ...(peerId === undefined ? {} : { peerId }), ...(hello === undefined ? {} : { hello }) }
    const isStranger = this.#isStranger
    const isProofRefused = (this.challenged || isStranger) && (reason === 'refused' || reason === 'bad-proof')
    this.#finish({ kind: 'failed', reason, text, isProofRefused, isStranger, ...whom }, text)
  }

  #finish(outcome: Outcome, text: string): void {
    if (this.#over) return
    this.#report(outcome)
    this.#socket?.end('abandoned', text)
    this.#link?.end('abandoned', text)
  }

  #report(outcome: Outcome): void {
    if (this.#over) return
    this.#over = true
    clearTimeout(this.#deadline)
    this.#deps.links.closed(this)
    this.#done(outcome)
  }
}

/** Explains the errors of an address that is not a peer port. */
export function noPeerText({ code, text }: Ending): string {
  if (code === 'ECONNREFUSED') return `nothing listens there (${text})`
  // ws has no code for an HTTP answer that is no upgrade.
  const isOther = code?.startsWith('HPE_') || text.startsWith('Unexpected server response')
  return isOther ? `this is not a node's peer port, --peer-listen (${text})` : text
}

function failureOf(cause: EndCause): DialFailure {
  switch (cause) {
    case 'malformed':
    case 'oversize':
      return 'malformed'
    case 'deadline':
      return 'deadline'
    case 'broken':
      return 'unreachable'
    default:
      return 'refused'
  }
}

export interface BackoffOptions {
  readonly leastMs: number
  readonly mostMs: number
}

/**
 * Exponential backoff with full jitter: each wait is uniform between the least and a ceiling that doubles with every failure.
 * Without the jitter all nodes that lost the same peer would come back to it at the same instant.
 */
export class Backoff {
  readonly #options: BackoffOptions
  readonly #random: Random
  #failures = 0

  constructor(options: BackoffOptions, random: Random) {
    this.#options = options
    this.#random = random
  }

  /** How long to wait after one more failure. */
  nextMs(): number {
    const { leastMs, mostMs } = this.#options
    const ceilingMs = backoffMs(++this.#failures, leastMs, mostMs)
    return leastMs + this.#random.below(Math.max(1, ceilingMs - leastMs + 1))
  }

  /** Call it after a connection that lasted. A short-lived one counts as a failure. */
  reset(): void {
    this.#failures = 0
  }
}
