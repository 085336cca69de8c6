/**
 * A node that has no cluster yet asks its way in: it connects to the addresses it was given and asks one of the nodes there, again and
 * again until it is accepted or refused for good. Where there is no cluster and it stands on the list itself, it agrees with the others on who begins one.
 */

import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import type { Hello, Network } from '../../ports/network.js'
import type { Random } from '../../ports/random.js'
import { Bootstrap, type BootstrapEffect, isStray } from '../../protocol/membership/bootstrap.js'
import { ByteWriter, WireError } from '../../wire/bytes.js'
import {
  decodeBatch,
  encodeMessage,
  type JoinAnswer,
  type JoinRequest,
  type Message,
} from '../../wire/messages.js'
import type { RunningNode } from '../running.js'

/** Shared out at random between this and twice as much, so that two that wait do not meet again and again. */
const ASK_EVERY_MS = 100
const ANSWER_MS = 12_000
const LOG_EVERY_MS = 5000
/** The first word of what it waits for comes sooner: whoever has just started it may be looking. */
const LOG_FIRST_MS = 1000
/** An address that may lead to others, too, is dialled again so often. */
const REDIAL_MS = 1000
/** Members that called here, and are dialled in turn. */
const MAX_CALLERS = 8

interface JoinerDeps {
  readonly network: Network
  readonly random: Random
  readonly log: Log
  readonly request: Omit<JoinRequest, 'type' | 'id'>
  readonly addresses: readonly string[]
  /** Why this node must begin no cluster; undefined: it may. */
  readonly unfit: string | undefined
  /** The cluster that has called this node, and knows it as its member; undefined: none has. */
  readonly knownIn: string | undefined
  /** Nobody has a cluster, and this node begins one. */
  begin(): void
  /** `storageInUse`: the storage version of the member that let it in. */
  accepted(answer: JoinAnswer, storageInUse: number): void
  refused(reason: string): void
}

export class Joiner {
  readonly #deps: JoinerDeps
  readonly #up: string[] = []
  readonly #storageOf = new Map<string, number>()
  readonly #bootstrap: Bootstrap
  readonly #callers = new Set<string>()
  #asked = ''
  #id = 0
  #retryAtMs = 0
  #logAtMs = 0
  #redialAtMs = 0
  #reason = 'no member has answered yet'
  #over = false

  constructor(deps: JoinerDeps) {
    this.#deps = deps
    const { request, addresses, unfit } = deps
    this.#bootstrap = new Bootstrap({
      self: request.nodeId,
      ownAddress: request.peerAddress,
      list: addresses,
      unfit,
    })
    for (const address of addresses) if (!this.#bootstrap.isOwn(address)) deps.network.dial(address)
  }

  /** What it waits for, in a sentence without its end. */
  get waitsFor(): string {
    if (this.#up.length > 0) return `the node waits to be let into the cluster: ${this.#reason}`
    if (this.#deps.knownIn !== undefined)
      return 'the node goes over to the cluster that knows it as a member, and waits for one of its nodes to answer'
    return `no cluster has been found yet: ${this.#bootstrap.waitsFor}`
  }

  /** How many nodes the cluster begins with, where they agreed on that; else 1. */
  get founders(): number {
    return this.#bootstrap.isListed ? this.#bootstrap.nodes : 1
  }

  peerUp(peer: string, hello: Hello): void {
    if (hello.clusterId === '') {
      const { name, peerAddress, births = false } = hello
      return this.#run((out) => this.#bootstrap.newcomerUp(peer, { name, peerAddress, births }, out))
    }
    if (this.#up.includes(peer)) return
    this.#bootstrap.memberUp(peer)
    this.#up.push(peer)
    this.#storageOf.set(peer, hello.storageMin)
    this.#retryAtMs = 0
  }

  peerDown(peer: string): void {
    const at = this.#up.indexOf(peer)
    if (at >= 0) this.#up.splice(at, 1)
    if (this.#asked === peer) this.#asked = ''
    this.#bootstrap.peerDown(peer)
  }

  dialReached(address: string, peer: string): void {
    this.#bootstrap.reached(address, peer)
  }

  /**
   * A member of a cluster seeks a node of this one's name here: this is that member, come back without its disk. Where the list is one for all nodes it says the same as they do; where it is only
   * whom to join, it may be meant to lead to another cluster.
   */
  sought({ peerAddress, clusterId }: Hello): void {
    const isMeant = this.#bootstrap.isListed || clusterId === this.#deps.knownIn
    if (this.#over || !isMeant || this.#callers.size >= MAX_CALLERS) return
    if (this.#callers.has(peerAddress) || this.#deps.addresses.includes(peerAddress)) return
    this.#callers.add(peerAddress)
    this.#deps.network.dial(peerAddress)
  }

  dialFailed(address: string, reason: string): void {
    if (reason.startsWith('same-node')) return this.#bootstrap.reached(address, this.#deps.request.nodeId)
    this.#bootstrap.failed(address, reason.replace(/^[a-z-]+: /, ''))
    if (/^(bad-proof|other-cluster|no-common-version)/.test(reason))
      this.#end(() => this.#deps.refused(`Cannot join through ${address}: ${reason}`))
  }

  frame(peer: string, bytes: Uint8Array): void {
    try {
      decodeBatch(bytes, (message) => {
        if (message.type === 'joinAnswer' && peer === this.#asked && message.id === this.#id)
          this.#answered(message, this.#storageOf.get(peer) ?? 1)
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
      if (this.#logAtMs > 0)
        this.#deps.log.info('waiting-to-join', { through: this.#deps.addresses, reason: this.waitsFor })
      this.#logAtMs = nowMs + (this.#logAtMs > 0 ? LOG_EVERY_MS : LOG_FIRST_MS)
    }
    if (this.#retryAtMs === -1) this.#backOff(nowMs)
    if (nowMs < this.#retryAtMs || this.#up.length === 0) return
    this.#retryAtMs = nowMs + ANSWER_MS
    this.#ask(this.#up[this.#deps.random.below(this.#up.length)]!)
  }

  /** Behind a balancer there may be a member, while this node holds a connection with another one that has no cluster either. */
  #redial(nowMs: number): void {
    this.#redialAtMs = nowMs + REDIAL_MS
    if (this.#up.length > 0) return
    for (const address of this.#bootstrap.indirectAddresses) {
      this.#deps.network.undial(address)
      this.#deps.network.dial(address)
    }
  }

  /** Nothing is dialled any more. */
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
    if (!this.#send(peer, { type: 'joinRequest', id: this.#id, ...this.#deps.request })) this.#retryAtMs = 0
  }

  #answered(answer: JoinAnswer, storageInUse: number): void {
    this.#asked = ''
    if (answer.verdict === 'accepted') this.#end(() => this.#deps.accepted(answer, storageInUse))
    else if (answer.verdict === 'refused') this.#end(() => this.#deps.refused(answer.reason))
    else {
      this.#reason = answer.reason
      this.#retryAtMs = -1
      this.#deps.log.debug('join-later', { reason: answer.reason })
    }
  }

  #end(tell: () => void): void {
    if (this.#over) return
    this.close()
    tell()
  }

  /** Not at once: others may be joining, too. */
  #backOff(nowMs: number): void {
    this.#retryAtMs = nowMs + ASK_EVERY_MS + this.#deps.random.below(ASK_EVERY_MS)
  }
}

/**
 * Whether another cluster knows this node as its member. Its members dial the address that they know, find this node there under another identity, and say whom they seek.
 * Either this node's own cluster is a mistake then, or people have to decide between the two.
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

  /** Why this node's cluster must be given up, in words; undefined: it goes on. */
  reasonToAbandon({ name, peerAddress }: Hello, { membership, peers }: RunningNode): string | undefined {
    const { state, self } = membership
    const hearsOthers = peers.ids.length > 0
    const known = `${name} (${peerAddress}) knows this node as a member of its cluster`
    if (isStray({ state, self, hearsOthers, wallMs: this.#clock.wallMs() }))
      return `${known}, but this node has begun or joined another one on an empty disk`
    const isNew = this.warning === undefined
    this.#warning = `${known}, and this one is of another: there are two clusters where there should be one. Which one is wrong? Both may hold writes: save them with "rotunda backup". Then stop its members, set their directories aside, start them on empty ones with --join, and restore the backup`
    this.#heardMs = this.#clock.monotonicMs()
    if (isNew) this.#log.error('known-elsewhere', { reason: this.#warning })
    return undefined
  }

  /** Of the last minutes. */
  get warning(): string | undefined {
    return this.#clock.monotonicMs() - this.#heardMs < limits.refusedNodeMs ? this.#warning : undefined
  }
}

/** Of a node that has taken keys in the cluster that it gives up: what they are worth only people know. */
export function recoveryAdvice(mistake: string, through: string): string {
  return `${mistake}. It has taken keys there, so it does not change over by itself. Set its data directory aside, do not delete it, and start the node under the same --name with --join ${through} and an empty one: the other members fill it again, and "rotunda backup --data DIR OUT" reads the old one. Or start it with --new-cluster if what it holds is what is wanted.`
}
