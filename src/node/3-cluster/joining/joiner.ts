/**
 * How a node finds its cluster.
 *
 * `Joiner` runs while the node has none. It dials the `--join` addresses and asks a member to admit it, until it is
 * accepted or refused for good. If no cluster exists and the node is on the list itself, it takes part in the
 * bootstrap. `ForeignClusterCheck` later notices if the node has ended up in the wrong cluster.
 */

import { isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import { ByteWriter, WireError } from '../../../formats/bytes.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { DialFailure, Hello, Network } from '../../../ports/network.js'
import type { Random } from '../../../ports/random.js'
import { Bootstrap, type BootstrapEffect, isStray } from '../../../protocol/joining/bootstrap.js'
import { SeenClusters } from '../../../protocol/joining/seen-clusters.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import {
  decodeBatch,
  encodeMessage,
  type JoinAnswer,
  type JoinRequest,
  type Message,
} from '../../../wire/messages.js'
import { WIRE_NEEDED } from '../../../wire/versions.js'

/** The retry delay is random, up to twice this, so that two joining nodes do not keep colliding. */
const ASK_EVERY_MS = 100
const ANSWER_MS = 12_000
const LOG_EVERY_MS = 5000
/** The first progress line comes sooner, because the operator may still be watching. */
const LOG_FIRST_MS = 1000
/** How often an address is dialled again that may lead to several nodes. */
const REDIAL_MS = 1000
/** The most members that are dialled back after they have dialled this node. */
const MAX_CALLERS = 8

interface JoinerDeps {
  readonly network: Network
  readonly random: Random
  readonly log: Log
  readonly request: Omit<JoinRequest, 'type' | 'id'>
  readonly addresses: readonly string[]
  /** Why this node must not found a cluster. Undefined if it may. */
  readonly unfit: string | undefined
  /** How long it waits for calls before it founds a cluster alone. */
  readonly awaitCallersMs: number
  /** The id of a cluster that has dialled this node as its member, if any. */
  readonly knownIn: string | undefined
  /** How long listed addresses that have not answered yet are waited for. They may lead to another cluster. */
  readonly hearMs: number
  /** Called when no cluster exists and this node is to found it. */
  begin(): void
  /** `storageInUse`: the sponsor's storage version. `progress`: its record of the members' progress, if it keeps one. */
  accepted(answer: JoinAnswer, storageInUse: number, progress: Uint8Array | undefined): void
  refused(reason: string): void
}

export class Joiner {
  readonly #deps: JoinerDeps
  readonly #up: string[] = []
  readonly #helloOf = new Map<string, Hello>()
  readonly #bootstrap: Bootstrap
  readonly #seen = new SeenClusters()
  /** Listed addresses that have neither answered nor failed. */
  readonly #untried = new Set<string>()
  readonly #callers = new Set<string>()
  /** The only cluster that this node may join, if that is settled. */
  #clusterId: string | undefined
  #firstMemberMs: number | undefined
  #asked = ''
  #progress: Uint8Array | undefined
  #id = 0
  #retryAtMs = 0
  #logAtMs = 0
  #redialAtMs = 0
  #reason = 'no member has answered yet'
  #over = false

  constructor(deps: JoinerDeps) {
    this.#deps = deps
    const { request, addresses, unfit, awaitCallersMs } = deps
    this.#bootstrap = new Bootstrap({
      self: request.nodeId,
      ownAddress: request.peerAddress,
      list: addresses,
      unfit,
      awaitCallersMs,
    })
    this.#clusterId = deps.knownIn
    for (const address of addresses) if (!this.#bootstrap.isOwn(address)) this.#untried.add(address)
    for (const address of this.#untried) deps.network.dial(address)
  }

  /** Why the node is still waiting, as a sentence without a full stop. */
  get waitsFor(): string {
    const conflict = this.#conflict
    if (conflict !== undefined) return conflict
    if (this.#trusted.length > 0) return `the node waits to be let into the cluster: ${this.#reason}`
    if (this.#deps.knownIn !== undefined)
      return 'the node is switching to the cluster that knows it as a member, and waits for one of its nodes to answer'
    return `no cluster has been found yet: ${this.#bootstrap.waitsFor}`
  }

  get #conflict(): string | undefined {
    return this.#clusterId === undefined ? this.#seen.conflict : undefined
  }

  /** The number of nodes that bootstrapped together, or 1 if there was no bootstrap. */
  get founders(): number {
    return this.#bootstrap.isListed ? this.#bootstrap.nodes : 1
  }

  peerUp(peer: string, hello: Hello): void {
    this.#seen.met(hello)
    if (hello.clusterId === '') {
      const { name, peerAddress } = hello
      return this.#run((out) => this.#bootstrap.newcomerUp(peer, { name, peerAddress }, out))
    }
    if (this.#up.includes(peer)) return
    this.#bootstrap.memberUp(peer)
    this.#up.push(peer)
    this.#helloOf.set(peer, hello)
    this.#retryAtMs = 0
  }

  peerDown(peer: string): void {
    const at = this.#up.indexOf(peer)
    if (at >= 0) this.#up.splice(at, 1)
    if (this.#asked === peer) this.#asked = ''
    this.#seen.lost(peer)
    this.#bootstrap.peerDown(peer)
  }

  /** The handshake of a dial, whether or not a link follows. */
  dialAnswered(hello: Hello): void {
    this.#seen.answered(hello)
  }

  dialReached(address: string, peer: string): void {
    this.#untried.delete(address)
    this.#seen.listed(peer)
    this.#bootstrap.reached(address, peer)
    // A worker's list starts with its own member, which has chosen already.
    const { request, addresses } = this.#deps
    if (isCoreName(request.name) && address === addresses[0]) this.#clusterId ??= this.#seen.clusterOf(peer)
  }

  /**
   * A member has dialled this address and asked for this node's name, so this node is that member without its disk. It
   * dials back if all nodes share one `--join` list. A list that omits this node may point to another cluster on
   * purpose.
   */
  sought({ name, peerAddress, clusterId }: Hello): void {
    this.#bootstrap.sought({ name, peerAddress })
    const isMeant = this.#bootstrap.isListed || clusterId === this.#deps.knownIn
    if (this.#over || !isMeant || this.#callers.size >= MAX_CALLERS) return
    if (this.#callers.has(peerAddress) || this.#deps.addresses.includes(peerAddress)) return
    this.#callers.add(peerAddress)
    this.#deps.network.dial(peerAddress)
  }

  dialFailed(address: string, reason: DialFailure, text: string): void {
    this.#untried.delete(address)
    if (reason === 'same-node') return this.#bootstrap.reached(address, this.#deps.request.nodeId)
    this.#bootstrap.failed(address, text)
    if (reason === 'bad-proof' || reason === 'other-cluster' || reason === 'no-common-version')
      this.#end(() => this.#deps.refused(`Cannot join through ${address}: ${reason}: ${text}`))
  }

  frame(peer: string, bytes: Uint8Array): void {
    try {
      decodeBatch(bytes, (message) => {
        if (message.type === 'joinAnswer' && peer === this.#asked && message.id === this.#id)
          this.#answered(message, this.#helloOf.get(peer)?.storageMin ?? 1)
        else if (message.type === 'progressKnown' && peer === this.#asked) this.#progress = message.record
        else if (message.type === 'birth') this.#run((out) => this.#bootstrap.hear(peer, message, out))
      })
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.#deps.network.drop(peer, error.message)
    }
  }

  tick(nowMs: number): void {
    if (this.#over) return
    this.#run((out) => this.#bootstrap.tick(nowMs, out))
    if (this.#over) return
    if (nowMs >= this.#redialAtMs) this.#redial(nowMs)
    if (nowMs >= this.#logAtMs) {
      if (this.#conflict !== undefined && this.#seen.hasOneId) this.#meetAgain()
      if (this.#logAtMs > 0)
        this.#deps.log.info('waiting-to-join', { through: this.#deps.addresses, reason: this.waitsFor })
      this.#logAtMs = nowMs + (this.#logAtMs > 0 ? LOG_EVERY_MS : LOG_FIRST_MS)
    }
    if (this.#retryAtMs === -1) this.#backOff(nowMs)
    this.#seen.tick(nowMs)
    const sponsors = nowMs < this.#retryAtMs ? [] : this.#sponsors(nowMs)
    if (sponsors.length === 0) return
    this.#retryAtMs = nowMs + ANSWER_MS
    this.#ask(sponsors[this.#deps.random.below(sponsors.length)]!)
  }

  /** The members that may be asked now. None while it is unclear which cluster is meant. */
  #sponsors(nowMs: number): readonly string[] {
    const members = this.#trusted
    if (members.length === 0) return []
    this.#firstMemberMs ??= nowMs
    const mayHearMore = this.#untried.size > 0 && nowMs - this.#firstMemberMs < this.#deps.hearMs
    const clusterId = this.#clusterId ?? (mayHearMore ? undefined : this.#seen.meant)
    return clusterId === undefined ? [] : members.filter((peer) => this.#seen.clusterOf(peer) === clusterId)
  }

  /**
   * The members that `--join` leads to. One that has only called may belong to a copy of the cluster, which has the
   * same id. It is asked only if there is no other, and the list is one that members share or may lead anywhere.
   */
  get #trusted(): readonly string[] {
    const listed = this.#up.filter((peer) => this.#seen.isListed(peer))
    const isOpen = this.#bootstrap.isListed || this.#bootstrap.indirectAddresses.length > 0
    return listed.length === 0 && isOpen ? this.#up : listed
  }

  /** A load balancer may have connected this node to another new one, although a member is behind it too. */
  #redial(nowMs: number): void {
    this.#redialAtMs = nowMs + REDIAL_MS
    if (this.#up.length > 0) return
    this.#dialAgain(this.#bootstrap.indirectAddresses)
  }

  /**
   * Two members of one cluster name different members if one joined or left between their handshakes, and then look like
   * the sides of a split. New handshakes tell.
   */
  #meetAgain(): void {
    for (const peer of [...this.#up]) this.#deps.network.drop(peer, 'a joining node asks for a new handshake')
    this.#dialAgain([...this.#deps.addresses, ...this.#callers].filter((one) => !this.#bootstrap.isOwn(one)))
  }

  #dialAgain(addresses: readonly string[]): void {
    for (const address of addresses) {
      this.#deps.network.undial(address)
      this.#deps.network.dial(address)
    }
  }

  /** Stops dialling. */
  close(): void {
    this.#over = true
    for (const address of [...this.#deps.addresses, ...this.#callers]) this.#deps.network.undial(address)
  }

  #run(step: (out: BootstrapEffect[]) => void): void {
    if (this.#over) return
    const out: BootstrapEffect[] = []
    step(out)
    for (const effect of out) {
      if (effect.kind === 'tell') this.#send(effect.to, effect.message)
      else this.#end(() => this.#deps.begin())
    }
  }

  #send(peer: string, message: Message): boolean {
    const writer = new ByteWriter(512)
    encodeMessage(writer, message)
    return this.#deps.network.send(peer, 'control', [writer.take()]) === 'sent'
  }

  #ask(peer: string): void {
    this.#asked = peer
    this.#id = this.#deps.random.below(0x7fff_ffff) + 1
    const { request } = this.#deps
    const isImplied =
      request.place?.of === request.name && this.#helloOf.get(peer)!.wireMax < WIRE_NEEDED.ownPlace
    const place = isImplied ? undefined : request.place
    if (!this.#send(peer, { type: 'joinRequest', id: this.#id, ...request, place })) this.#retryAtMs = 0
  }

  #answered(answer: JoinAnswer, storageInUse: number): void {
    this.#asked = ''
    if (answer.verdict === 'accepted')
      this.#end(() => this.#deps.accepted(answer, storageInUse, this.#progress))
    else if (answer.verdict === 'later') {
      this.#reason = answer.reason
      this.#retryAtMs = -1
      this.#deps.log.debug('join-later', { reason: answer.reason })
    } else this.#end(() => this.#deps.refused(answer.reason))
  }

  #end(tell: () => void): void {
    if (this.#over) return
    this.close()
    tell()
  }

  /** Delays the next request, because other nodes may be joining too. */
  #backOff(nowMs: number): void {
    this.#retryAtMs = nowMs + ASK_EVERY_MS + this.#deps.random.below(ASK_EVERY_MS)
  }
}

/**
 * Detects that another cluster counts this node as its member. Its members dial the address they
 * know, find another identity there, and name the member they expected. Either this node's own cluster is a mistake,
 * or an operator has to choose between the two.
 */
export class ForeignClusterCheck {
  readonly #clock: Clock
  readonly #log: Log
  #warning = ''
  #heardMs = Number.NEGATIVE_INFINITY

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock
    this.#log = log
  }

  /** Why this node must abandon its cluster. Undefined if it stays. */
  reasonToAbandon({ name, peerAddress }: Hello, membership: Membership): string | undefined {
    const known = `${name} (${peerAddress}) knows this node as a member of its cluster`
    if (isStray(membership.state, this.#clock.wallMs()))
      return `${known}, but this node has started or joined another one on an empty disk`
    const isNew = this.warning === undefined
    this.#warning = `${known}, and this one is of another: there are two clusters where there should be one. Which one is wrong? Both may hold writes: save them with "rotunda backup OUT". Then stop its members, set their directories aside, start them on empty ones with --join, and restore the backup`
    this.#heardMs = this.#clock.monotonicMs()
    if (isNew) this.#log.error('known-elsewhere', { reason: this.#warning })
    return undefined
  }

  /** Set if the other cluster has called in the last few minutes. */
  get warning(): string | undefined {
    return this.#clock.monotonicMs() - this.#heardMs < limits.refusedNodeMs ? this.#warning : undefined
  }
}

/** Advice for a node that has stored keys in the wrong cluster. Only the operator knows whether they matter. */
export function recoveryAdvice(mistake: string, through: string): string {
  return `${mistake}. It has stored keys there, so it does not switch automatically. Set its data directory aside, do not delete it, and start the node under the same --name with --join ${through} and an empty one: the other members refill it, and "rotunda backup --data DIR OUT" reads the old one. Or start it with --new-cluster if what it holds is what is wanted.`
}
