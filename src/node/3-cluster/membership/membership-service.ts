/**
 * Runs the membership protocol on a node: saves each state before it is adopted, gossips it, and keeps connections to
 * all members.
 */

import { hostName, isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import type { RefusedNode } from '../../../common/status/cluster-json.js'
import type { SupportedVersions } from '../../../formats/version-ranges.js'
import type { Audit } from '../../../ports/audit.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Hello, Network } from '../../../ports/network.js'
import type { Random } from '../../../ports/random.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { withFloor } from '../../../protocol/atomic/floor.js'
import type { BucketProperties } from '../../../protocol/buckets/register.js'
import { Sponsor, type SponsorView } from '../../../protocol/joining/sponsor.js'
import type { Membership, MembershipEffect } from '../../../protocol/membership/membership.js'
import { turnoutOf } from '../../../protocol/membership/removal-vote.js'
import { removalMessage } from '../../../protocol/membership/replacement.js'
import {
  type ClusterState,
  factsOf,
  isAwaited,
  isSoleMember,
  type MemberFacts,
  presentMembers,
  removed,
} from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { JoinAnswer, Message } from '../../../wire/messages.js'
import { SPEAKS } from '../../../wire/versions.js'
import type { StartFailure } from '../../1-base/options.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Outbox } from '../../2-local/peers/outbox.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { VersionNegotiation } from '../../2-local/peers/version-negotiation.js'
import type { Replica } from '../../2-local/replica/replica.js'
import { JoinAddresses } from '../joining/join-addresses.js'
import { OwnCores } from '../joining/own-cores.js'
import { SeedDialer } from '../joining/seed-dialer.js'
import type { StartupMembers } from '../joining/startup-members.js'
import { type ChangesDeps, MembershipChanges } from './changes.js'
import { judgeDeparture, LEFT } from './departure.js'

const PERSIST_AGAIN_MS = 500
/** A node that has left exits after this time if a peer knows that it left. Otherwise it waits again. */
const LEAVE_WAIT_MS = 1_000

interface MembershipServiceDeps extends Pick<ChangesDeps, 'moveBlockers' | 'shortageOf'> {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly audit?: Audit | undefined
  readonly scheduler: Scheduler
  readonly network: Network
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly outbox: Outbox
  readonly replica: Replica
  /** The versions that this node supports. Default: those of this build. */
  readonly speaks: SupportedVersions | undefined
  /** Addresses at which other members may be found. */
  readonly seeds: readonly string[]
  readonly seedsAfterMs: number | undefined
  /** The number of processes that this member should have. Undefined keeps the present number. */
  readonly cores: number | undefined
  readonly startupMembers: Pick<StartupMembers, 'isTooSmall'>
  lacksMembership(): boolean
  /** True until the node begins to serve. */
  isStarting(): boolean
  coresChanged(names: readonly string[]): void
  wake(): void
  adopted(ringChanged: boolean): void
  confirmed(): void
  /** Called just before a joining node is told that it is accepted. */
  accepting(peer: string): void
  overtaken(from: string, rival: MemberFacts): void
  fatal(failure: StartFailure): void
}

export class MembershipService implements Service {
  readonly handlers: MessageHandlers
  readonly #deps: MembershipServiceDeps
  readonly #sponsor: Sponsor
  readonly changes: MembershipChanges
  readonly versions: VersionNegotiation
  readonly seeds: SeedDialer
  readonly #cores: OwnCores
  readonly #addresses: JoinAddresses
  #stopped = false
  #changesLogged = 0
  /** Set once it has left. True if this run has recorded that itself, and so holds nothing. */
  #hasHandedOver: boolean | undefined
  #mayBeOldCopy = true

  constructor(deps: MembershipServiceDeps) {
    this.#deps = deps
    this.#sponsor = new Sponsor(deps.membership)
    this.handlers = { ...this.#gossip(), ...this.#joining() }
    const { membership, clock, log, peers, network, guard, fatal } = deps
    const newId = () => Buffer.from(deps.random.bytes(16)).toString('hex')
    const offer = (state: ClusterState) => this.offer(state)
    const send = (to: string, message: Message) => this.#run((out) => out.push({ kind: 'tell', to, message }))
    const confirm = () => this.#run((out) => membership.confirm(out))
    const { removals } = this.#sponsor
    this.changes = new MembershipChanges({
      membership,
      clock,
      log,
      peers,
      removals,
      newId,
      offer,
      send,
      confirm,
      moveBlockers: deps.moveBlockers,
      shortageOf: deps.shortageOf,
    })
    const { speaks = SPEAKS, seeds: addresses, seedsAfterMs: afterMs, lacksMembership } = deps
    this.seeds = new SeedDialer({ network, membership, peers, addresses, afterMs, lacksMembership })
    this.#addresses = new JoinAddresses(network, membership)
    const describe = (now: SupportedVersions) => this.describeSelf({ speaks: now })
    this.versions = new VersionNegotiation({
      clock,
      log,
      guard,
      membership,
      peers,
      speaks,
      describe,
      isStarting: deps.isStarting,
      fatal,
    })
    this.#cores = new OwnCores({
      wanted: deps.cores,
      onChanged: deps.coresChanged,
      startupMembers: deps.startupMembers,
      membership,
      clock,
      log,
      newId,
      offer,
    })
  }

  get holdsWrites(): boolean {
    return this.#sponsor.holdsWrites
  }

  /** True until the processes that this member is about to add are in the ring. */
  get addsCores(): boolean {
    return this.#cores.isAboutToAdd
  }

  /** Nodes that this one does not talk to, and why. */
  get refusedNodes(): readonly RefusedNode[] {
    const { membership, network } = this.#deps
    const strangers = network.withStranger?.() ?? []
    const ids = new Set([...(network.withOtherSecret?.() ?? []), ...strangers])
    const withOtherSecret = membership.state.facts
      .filter(({ id, name }) => ids.has(id) && !isCoreName(name))
      .map(({ id, name, peerAddress }) => {
        if (strangers.includes(id)) {
          const reason = `A node of another cluster, with another secret, answers at ${name}'s address ${peerAddress}`
          return { id, name, peerAddress, build: '', why: 'stranger', reason } as const
        }
        const reason = `${hostName(membership.own.name)} refuses ${name}: their secrets differ`
        return { id, name, peerAddress, build: '', why: 'other-secret', reason } as const
      })
    return [...withOtherSecret, ...this.versions.refusedNodes]
  }

  /** Connects to the members. A sole or newly joined member confirms its own identity. */
  begin(freshlyJoined: boolean): void {
    const { membership, guard } = this.#deps
    this.#connect()
    if (membership.hasLeft) this.#beginLeaving()
    if (membership.ring.members.length > 1) guard.sharedWithOthers()
    // The answer to a join may hold this node's facts as they are, and then no further state is adopted.
    if (freshlyJoined) this.#noteSavedLoss()
    if (freshlyJoined || this.#isAlone) this.#run((out) => membership.confirm(out))
    if (freshlyJoined) this.changes.correct()
  }

  get #isAlone(): boolean {
    return presentMembers(this.#deps.membership.state).length === 1 && !this.#deps.lacksMembership()
  }

  get waits(): MembershipChanges['waits'] {
    return this.changes.waits
  }

  abort(): void {
    this.changes.abort()
  }

  stop(): void {
    this.#stopped = true
  }

  peerUp(peer: string, hello: Hello): void {
    this.versions.peerUp(hello)
    if (!this.#deps.peers.isStranger(peer)) this.#run((out) => this.#deps.membership.greet(peer, out))
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#addresses.peerDown(to)
    this.#run((out) => this.#sponsor.peerDown(to, out))
  }

  tick(nowMs: number): void {
    const { membership, peers, random, clock } = this.#deps
    this.#noteCheck()
    this.changes.advanceVote(nowMs)
    this.versions.tick()
    // Workers would serve clients.
    if (!this.#deps.lacksMembership()) this.#cores.tick()
    this.seeds.tick(nowMs)
    this.#run((out) => {
      if (!membership.confirmed && this.#isAlone) membership.confirm(out)
      membership.tick(nowMs, peers.ids, random.below(0x1_0000_0000), out)
      this.#sponsor.tick(nowMs, clock.wallMs(), out)
    })
  }

  /** Merges a state into this node's. It takes effect once it is on the disk. */
  offer(state: ClusterState): void {
    this.#run((out) => this.#deps.membership.offer(state, out))
  }

  describeSelf(change: Partial<MemberFacts>): void {
    this.#run((out) => this.#deps.membership.describeSelf(change, out))
  }

  /** Sets or drops a bucket's properties. Returns the stamp of the change. */
  setBucket(bucket: string, properties: BucketProperties | undefined): number {
    let stamp = 0
    this.#run((out) => {
      stamp = this.#deps.membership.setBucket(bucket, properties, out)
    })
    return stamp
  }

  /**
   * Merges the state of a peer whose ring differs, and sends the peer what it lacks. True if a newer state is about to
   * be adopted.
   */
  learn(from: string, state: Uint8Array): boolean {
    const { membership } = this.#deps
    this.#run((out) => membership.compareWith(from, state, out))
    return membership.isAdopting
  }

  #gossip(): MessageHandlers {
    const { membership } = this.#deps
    const hear = (from: string, message: Message) =>
      this.#run((out) => membership.message(from, message, out))
    return { gossipDigest: hear, gossipState: hear, gossipSummary: hear, gossipNews: hear }
  }

  /** The handlers of the join protocol. */
  #joining(): MessageHandlers {
    const sponsor = this.#sponsor
    const { clock, membership } = this.#deps
    const nowMs = () => clock.monotonicMs()
    return {
      joinRequest: (from, message) =>
        this.#addresses.check(from, message, (answer) => {
          if (this.#stopped) return
          if (answer !== undefined) this.#run((out) => out.push({ kind: 'tell', to: from, message: answer }))
          else this.#run((out) => sponsor.request(from, message, this.#view(), nowMs(), out))
        }),
      joinPrepare: (from, { id, nodeId, ring }) => {
        const verdict = sponsor.prepare(nodeId, ring, this.#view(), nowMs())
        const state = verdict === 'stale' ? membership.encoded : EMPTY
        const message = { type: 'joinPrepared', id, verdict, state } as const
        this.#run((out) => out.push({ kind: 'tell', to: from, message }))
      },
      joinPrepared: (from, message) => {
        if (message.id !== 0) this.changes.voted(from, message)
        else this.#run((out) => sponsor.prepared(from, message, this.#view(), out))
      },
      joinAbort: (_, { nodeId }) => this.#run(() => sponsor.aborted(nodeId)),
    }
  }

  /**
   * An old copy gets no link with a member that knows better (protocol/identity/rollback.ts). `membership.confirmed`
   * says less: the processes of one member confirm each other, and are reverted together.
   */
  #noteCheck(): void {
    if (!this.#mayBeOldCopy) return
    const { membership, peers } = this.#deps
    const { state, self } = membership
    const host = hostOf(state, self)
    const others = presentMembers(state).filter((one) => !isAwaited(one) && hostOf(state, one.id) !== host)
    this.#mayBeOldCopy = others.length > 0 && !others.some(({ id }) => peers.isConnected(id))
  }

  /** Raises the floor of atomic keys. A lower one changes nothing. */
  raiseFloor(floor: number): void {
    const { latest, self } = this.#deps.membership
    const raised = withFloor(latest, self, floor)
    if (raised !== latest) this.offer(raised)
  }

  #view(): SponsorView {
    const { replica, clock, peers } = this.#deps
    this.#noteCheck()
    return {
      empty: replica.isEmpty,
      mayBeOldCopy: this.#mayBeOldCopy,
      lacksMembership: this.#deps.lacksMembership(),
      isMoveStalled: this.#deps.moveBlockers().length > 0,
      wallMs: clock.wallMs(),
      isUp: (peer) => peers.isConnected(peer),
      speaks: (peer) => versionsFromHello(peers.helloOf(peer)),
    }
  }

  #run(step: (out: MembershipEffect[]) => void): void {
    const out: MembershipEffect[] = []
    step(out)
    for (const effect of out) this.#perform(effect)
    this.#deps.wake()
  }

  #perform(effect: MembershipEffect): void {
    const { outbox } = this.#deps
    switch (effect.kind) {
      case 'persist':
        this.#persist(effect.state)
        return
      case 'adopted':
        this.#adopted(effect.ringChanged)
        return
      case 'tell':
        if (effect.message.type === 'joinAnswer') this.#answering(effect.to, effect.message)
        outbox.post(effect.to, 'control', effect.message)
        return
      case 'spread':
        this.#spread(effect.news)
        return
      case 'overtaken':
        this.#deps.overtaken(effect.from, effect.rival)
        return
      case 'freed':
        this.#deps.log.info('bucket-properties-freed', { buckets: effect.buckets })
        return
      case 'confirmed':
        this.#deps.confirmed()
        return
      default:
        effect satisfies never
    }
  }

  /** Audits an accepted join. The new node has proved that it knows the cluster's secret. */
  #answering(peer: string, { verdict, nodeId }: JoinAnswer): void {
    if (verdict !== 'accepted') return
    const { audit, membership, accepting } = this.#deps
    accepting(peer)
    const facts = membership.state.facts.find(({ id }) => id === nodeId)
    const what = { member: nodeId, name: facts?.name, peerAddress: facts?.peerAddress }
    audit?.record({ act: 'join', by: { secret: true }, from: null, what, outcome: 'done' })
  }

  #spread(news: () => Message): void {
    const { outbox, peers, random } = this.#deps
    const partners = randomSample(peers.ids, limits.gossipPartners, random)
    if (partners.length === 0) return
    const message = news()
    for (const peer of partners) outbox.post(peer, 'control', message)
  }

  #persist(state: Uint8Array): void {
    const { guard, membership, scheduler, log } = this.#deps
    // A founder that forgot its first member in a power cut would go on as a second cluster.
    const { state: before, latest, self } = membership
    const isFirst = before.facts.length === 1 || (isSoleMember(before, self) && !isSoleMember(latest, self))
    const syncs = isFirst && latest.facts.length > 1
    guard.write([{ type: 'system', name: RECORDS.membership, value: state, syncs }], (fault) => {
      if (this.#stopped) return
      if (fault === undefined) this.#run((out) => membership.persisted(out))
      else {
        log.warn('membership-not-written', { reason: fault.message })
        scheduler.after(PERSIST_AGAIN_MS, () => {
          if (!this.#stopped) this.#persist(state)
        })
      }
    })
  }

  #adopted(ringChanged: boolean): void {
    const { membership, guard } = this.#deps
    this.#connect()
    this.versions.adopted()
    this.#noteSavedLoss()
    if (membership.hasLeft) this.#beginLeaving()
    if (removed(membership.state).includes(membership.self)) {
      // A cancel that comes too late ends in a removal.
      if (membership.hasLeft) this.#exit()
      else this.#deps.fatal({ kind: 'removed', message: removalMessage(membership.state, membership.self) })
      return
    }
    if (membership.ring.members.length > 1) guard.sharedWithOthers()
    if (ringChanged) this.#logRing()
    this.#run((out) => this.#sponsor.adopted(out))
    this.#deps.adopted(ringChanged)
    this.changes.adopted()
  }

  /** Each cutover changes the ring, but only the beginning and the end of a move are news. */
  #logRing(): void {
    const { state, ring } = this.#deps.membership
    const last = state.changes.at(-1)
    const isNews = state.changes.length !== this.#changesLogged || ring.moving.size === 0
    this.#changesLogged = state.changes.length
    this.#deps.log[isNews ? 'info' : 'debug']('ring-changed', {
      change: last?.kind,
      member: last && factsOf(state, last.member)?.name,
      partitionsMoving: ring.moving.size,
      members: ring.members.length,
      n: ring.n,
    })
  }

  /** Once a loss is saved in this node's facts, the guard stops reporting it. A later start then resumes the refill. */
  #noteSavedLoss(): void {
    const { membership, guard } = this.#deps
    if (factsOf(membership.state, membership.self)?.incomplete === true) guard.lossRecorded()
  }

  /** This node has left. It must not exit before a peer knows, or the others would wait for it for ever. */
  #beginLeaving(): void {
    if (this.#hasHandedOver !== undefined) return
    this.#hasHandedOver = this.#deps.replica.isRetired
    this.#deps.replica.retire()
    this.#exitOnceAcknowledged()
  }

  #exit(): void {
    const { guard, fatal } = this.#deps
    if (this.#hasHandedOver) fatal(LEFT)
    else judgeDeparture(guard, fatal)
  }

  #exitOnceAcknowledged(): void {
    const { scheduler, log } = this.#deps
    scheduler.after(LEAVE_WAIT_MS, () => {
      if (this.#stopped) return
      if (this.#mayExit()) return this.#exit()
      log.warn('leaving-unheard', { peers: this.#deps.peers.ids.length })
      this.#exitOnceAcknowledged()
    })
  }

  /**
   * The word of a peer in a cut-off minority is not enough: the others may have removed that peer, which then stops
   * without telling them. Half of the members that stay are a majority together with this node.
   */
  #mayExit(): boolean {
    const { membership, peers } = this.#deps
    const reached = peers.ids.filter((id) => peers.isUp(id))
    const { got, members } = turnoutOf(membership.state, reached)
    return membership.isKnownToHaveLeft && 2 * got >= members
  }

  #connect(): void {
    const { membership, network } = this.#deps
    const others = presentMembers(membership.state).filter(({ id }) => id !== membership.self)
    // A reserved place has no address yet.
    const dialled = others.filter(({ peerAddress }) => peerAddress !== '')
    network.setPeers(dialled.map(({ id, peerAddress, name }) => ({ id, address: peerAddress, name })))
    this.#deps.outbox.keepOnly(new Set(others.map(({ id }) => id)))
  }
}

const EMPTY = new Uint8Array(0)

function versionsFromHello(hello: Hello | undefined): SupportedVersions {
  if (hello === undefined) return SPEAKS
  const { wireMin, wireMax, storageMin, storageMax } = hello
  return { wire: { min: wireMin, max: wireMax }, storage: { min: storageMin, max: storageMax } }
}

/** A uniform sample of `count` items. If there are no more than that, returns all in order and draws nothing. */
export function randomSample<T>(
  all: readonly T[],
  count: number,
  random: Pick<Random, 'below'>,
): readonly T[] {
  if (all.length <= count) return all
  const left = [...all]
  return Array.from({ length: count }, (_, at) => {
    const chosen = at + random.below(left.length - at)
    const one = left[chosen]!
    left[chosen] = left[at]!
    left[at] = one
    return one
  })
}
