/**
 * Starts a node, joins it to a cluster, and stops it, as its life cycle (protocol/life-cycle.ts) decides. A *run* lasts
 * from a start to a stop, a switch of clusters, or a loss of rows.
 *
 * The one way back after such a loss is a restart within the process. Trees, hints, counts and indexes are then derived
 * from the disk as at any start, and no service has to know what the loss has voided. Clients stay connected meanwhile,
 * and a load balancer has no warning. So requests wait, and the node shows what it last knew of its cluster. A client
 * that was shown no members would forget them.
 */

import { limits } from '../../common/limits.js'
import type { Channel, Hello, NetworkSink } from '../../ports/network.js'
import { isYoung } from '../../protocol/joining/bootstrap.js'
import { decideSwitch, LifeCycle, type LifeEvent, type Phase } from '../../protocol/life-cycle.js'
import { speaksOf } from '../../protocol/membership/versions.js'
import { UNKNOWN_TOKENS } from '../../protocol/tokens/tokens.js'
import { announced, SPEAKS } from '../../wire/versions.js'
import type { TokenHistory } from '../1-base/api/administration.js'
import type { ClusterView, RingView } from '../1-base/api/cluster-view.js'
import type { Database } from '../1-base/api/database.js'
import type { Failure } from '../1-base/api/requests.js'
import type { NodeOptions, NodePorts, StartFailure } from '../1-base/options.js'
import { encodeStandalone, outlasts, RECORDS } from '../1-base/records.js'
import {
  type GuardListener,
  type GuardStats,
  type OpenReport,
  type ReopenReport,
  StorageGuard,
} from '../1-base/storage/index.js'
import { type Started, Startup } from '../2-local/startup.js'
import { Joiner, recoveryAdvice } from '../3-cluster/joining/joiner.js'
import type { ClusterClock } from '../3-cluster/time/cluster-clock.js'
import type { LockWaiters } from '../6-features/atomic/lock-waiters.js'
import { RunningNode } from './running.js'
import { clusterView } from './views.js'
import { type InnerPorts, type Lasting, lastingParts, type NodeHooks } from './wiring/base.js'
import { textsOf } from './wiring/conditions.js'

/** How long `stop` lets requests in flight finish. */
const DRAIN_MS = 5000
const STEP_MS = 10
const JOIN_TICK_MS = 50

const LOST_AT_START = 'The disk failed while the node was starting. Start the node again.'

const NOT_READY: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node is starting or stopping; nothing was done.',
}

/** Plain data, which keeps no part of the closed run alive. */
interface LastKnown {
  readonly cluster: ClusterView
  readonly ring: RingView
  readonly zone: string | undefined
}

interface Supervised extends Pick<Database, 'cluster' | 'ring' | 'zone' | 'tokenBook' | 'tokenHistory'> {
  readonly clock: ClusterClock
  readonly locks: Pick<LockWaiters, 'interrupt'>
}

export class Supervisor {
  /** Called when the node must not go on; it refuses everything from then on and waits to be stopped. */
  onFatal: (failure: StartFailure) => void = () => {}
  /** Called with the names of the extra processes that this member should run, whenever they change. */
  onCores: (names: readonly string[]) => void = () => {}
  running: RunningNode | undefined
  started: Started | undefined
  guard: StorageGuard
  /** This node's handshake; used as it is until the node has a cluster. */
  hello: Hello
  /** In force until a run has read its own. */
  tokens = UNKNOWN_TOKENS
  tokenHistory: TokenHistory = 'unknown'
  readonly lasting: Lasting
  readonly #node: Supervised
  readonly #activitySource: NodeHooks['activitySource']
  readonly #ports: InnerPorts
  readonly #options: NodeOptions
  readonly #storagePorts: NodePorts
  #joiner: Joiner | undefined
  #life = new LifeCycle()
  readonly #whenClosed: (() => void)[] = []
  #isDraining = false
  #networkUp = false
  /** The run is being closed, and another will start. */
  #willRestart = false
  #holdsUntilMs = 0
  #lastKnown: LastKnown | undefined
  /** The id of the cluster that this node is switching to. */
  #knownIn: string | undefined
  /** The id of the cluster that it has given up for that one. Its last members may still call. */
  #givenUp: string | undefined
  #startDone: (failure?: StartFailure) => void = () => {}

  constructor(ports: NodePorts, options: NodeOptions, node: Supervised, source: NodeHooks['activitySource']) {
    this.#node = node
    this.#activitySource = source
    this.#ports = { ...ports, clock: node.clock }
    this.#options = options
    this.#storagePorts = { ...ports, clock: node.clock }
    this.lasting = lastingParts(this.#ports)
    this.guard = this.#newGuard()
    const { name, peerAddress } = options
    this.hello = {
      nodeId: '',
      clusterId: '',
      name,
      peerAddress,
      boot: 0,
      incarnation: '',
      ...announced(options.speaks ?? SPEAKS),
      build: options.build ?? '',
    }
  }

  #newGuard(stats?: GuardStats): StorageGuard {
    const { durability, minFreeBytes, cacheBytes } = this.#options
    const listener: GuardListener = {
      fenced: () => this.running?.fenced(),
      reopened: (report) => this.running?.reopened(report),
      lostRows: (report) => this.#lostRows(report),
      stuck: (message) => this.#fatal({ kind: 'stuck', message }),
      unreadable: (rowKey) => this.running?.parts.rebuilder.unreadable(rowKey),
      incomplete: (rowKey) => this.running?.parts.rebuilder.suspect(rowKey),
    }
    return new StorageGuard(
      this.#storagePorts,
      { durability, minFreeBytes, cacheBytes, outlasts },
      listener,
      stats,
    )
  }

  /**
   * Opens the storage, then resumes, founds or joins a cluster (retrying until accepted). Calls `done` once, as a
   * member or with a failure.
   */
  start(done: (failure?: StartFailure) => void): void {
    this.#startDone = (failure) => {
      // `done` has been called, so a failure of a second startup in this process is reported as fatal.
      this.#startDone = (later) => {
        if (failure === undefined && later !== undefined) this.#fatal(later)
      }
      done(failure)
    }
    this.#newStartup(this.#options.join).begin()
  }

  #newStartup(addresses: readonly string[]): Startup {
    const startup = new Startup(this.#ports, this.#options, this.guard, {
      join: (nodeId, report) => this.#join(startup, nodeId, report, addresses),
      started: (started) => this.#begin(started),
      failed: (failure) => this.#startDone(failure),
    })
    return startup
  }

  #lostRows(report: ReopenReport): void {
    const running = this.running
    if (this.#life.isOver) return
    if (running === undefined || this.#life.phase === 'switching')
      return this.#fatal({ kind: 'fault', message: LOST_AT_START })
    const node = this.#node
    this.#lastKnown = { cluster: whileRestarting(node.cluster()), ring: node.ring(), zone: node.zone }
    this.tokens = node.tokenBook
    this.tokenHistory = node.tokenHistory
    this.#willRestart = true
    this.#holdsUntilMs = this.#ports.clock.monotonicMs() + limits.restartHoldMs
    this.#endRun(() => this.#startAgain())
    running.parts.tableRepair.ended(report)
  }

  #startAgain(): void {
    if (!this.#willRestart) return
    this.#willRestart = false
    this.running!.leave()
    this.running = undefined
    this.#life = new LifeCycle()
    this.guard = this.#newGuard(this.guard.stats)
    this.#newStartup(this.#options.join).begin()
  }

  /** Defined from a loss of rows until the next run has tried its members. Before that it would show them all as down. */
  get lastKnown(): LastKnown | undefined {
    this.#forgetEndedRestart()
    return this.#lastKnown
  }

  /** Also call it before a stop or a failure. After it, a restart that is long over could not be told from one in progress. */
  #forgetEndedRestart(): void {
    if (this.#lastKnown && this.running && !this.#life.isOver && this.running.phase !== 'greeting')
      this.#lastKnown = undefined
  }

  /** Has a request tried again soon, or refuses it. The server's limit of requests in flight bounds those that wait. */
  hold(deadlineMs: number, retry: () => void, refuse: () => void): void {
    this.retryUntil(Math.min(this.#holdsUntilMs, deadlineMs - limits.restartReserveMs), retry, refuse)
  }

  retryUntil(untilMs: number, retry: () => void, giveUp: () => void): void {
    const { clock, scheduler } = this.#ports
    if ((this.#life.isOver && !this.#willRestart) || clock.monotonicMs() >= untilMs) giveUp()
    else scheduler.after(STEP_MS, () => (clock.monotonicMs() < untilMs ? retry() : giveUp()))
  }

  /** The node will stop soon. It still serves, but other members must not count on it. */
  drain(): void {
    this.#isDraining = true
  }

  /** Refuses new requests, lets those in flight finish, writes what is queued, closes storage and network. */
  stop(done: () => void): void {
    this.#willRestart = false
    this.#forgetEndedRestart()
    this.#endRun(done)
  }

  #endRun(done: () => void): void {
    if (this.#whenClosed.push(done) > 1) return
    // First, so that the waiters can still leave their queues.
    this.#node.locks.interrupt()
    this.#on('stop')
    this.#joiner?.close()
    this.running?.parts.hintReplay.stop()
    this.running?.parts.watches.stop()
    this.running?.parts.requests.forwards.refuseWrites()
    // A node that has ended, as after a leave, reads no frames. It would wait in vain for the answers to its pings.
    const isQuiet = (running: RunningNode) =>
      running.isIdle && (this.#life.phase === 'ended' || running.parts.requests.forwards.pollStop())
    this.#afterRequests(
      () => this.running === undefined || isQuiet(this.running),
      () => this.#close(),
    )
  }

  #afterRequests(haveEnded: () => boolean, then: () => void): void {
    const { clock, scheduler } = this.#ports
    const untilMs = clock.monotonicMs() + DRAIN_MS
    const look = (): void => {
      if (haveEnded() || clock.monotonicMs() >= untilMs) then()
      else scheduler.after(STEP_MS, look)
    }
    look()
  }

  get phase(): Phase {
    return this.#life.phase
  }

  /** As `reasons`, but a node that is about to stop is not counted on either. */
  unready(): string[] {
    return this.#isDraining ? ['the node is stopping'] : this.reasons()
  }

  /** Why the node cannot coordinate requests; empty if it can. */
  reasons(): string[] {
    const running = this.running
    if (running === undefined) return [this.#joinWaitsFor ?? this.#life.refusal(undefined)!]
    const { refusal } = running
    return refusal === undefined ? textsOf('unready', running.parts) : [refusal]
  }

  get #joinWaitsFor(): string | undefined {
    return this.#life.phase === 'joining' ? this.#joiner?.waitsFor : undefined
  }

  get serving(): RunningNode | undefined {
    return this.running?.refusal === undefined ? this.running : undefined
  }

  /** While the node waits for other nodes, the error says why. */
  get notReady(): Failure {
    const waitsFor = this.#joinWaitsFor
    if (waitsFor !== undefined)
      return { ...NOT_READY, message: `The node is not a member yet: ${waitsFor}; nothing was done.` }
    if (!this.#life.lacksMembership && !this.#life.waitsForTokens) return NOT_READY
    return { ...NOT_READY, message: `The node does not serve: ${this.reasons()[0]}; nothing was done.` }
  }

  #on(event: LifeEvent, mistake?: string): void {
    this.#life.on(event, this.#ports.clock.monotonicMs(), mistake)
  }

  #join(startup: Startup, nodeId: string, report: OpenReport, addresses: readonly string[]): void {
    const { whyUnreachable, isUnknown } = this.#options
    if (whyUnreachable !== undefined) return this.#startDone({ kind: 'config', message: whyUnreachable })
    this.#on('join')
    this.tokenHistory = 'unknown'
    this.#lastKnown = undefined
    const { incarnation, boot } = report
    this.hello = { ...this.hello, nodeId, clusterId: '', boot, incarnation }
    this.#listen(() => {
      const { name, address, peerAddress, zone, weight, place } = this.#options
      this.#joiner = new Joiner({
        network: this.#ports.network,
        random: this.#ports.random,
        log: this.#ports.log,
        request: { nodeId, name, address, peerAddress, zone, weight, boot, incarnation, place },
        addresses: addresses.length > 0 ? addresses : [peerAddress],
        awaitCallersMs: isUnknown ? 0 : limits.awaitCallersMs,
        unfit: startup.whyCannotFound(report),
        knownIn: this.#knownIn,
        hearMs: limits.hearMembersMs,
        begin: () => startup.found(nodeId, report),
        accepted: (...told) => startup.joined(...told, report),
        refused: (message) => this.#startDone({ kind: 'fault', message, isRefusal: true }),
      })
      this.#tickJoiner()
    })
  }

  #tickJoiner(): void {
    if (this.#joiner === undefined || this.#life.phase !== 'joining') return
    this.#joiner.tick(this.#ports.clock.monotonicMs())
    this.#ports.scheduler.after(JOIN_TICK_MS, () => this.#tickJoiner())
  }

  #begin(started: Started): void {
    if (this.#life.isOver) return
    const [ports, options, founders] = [this.#ports, this.#options, this.#joiner?.founders ?? 1]
    const inputs = { ports, guard: this.guard, started, options, founders, ...this.lasting }
    const running: RunningNode = new RunningNode(inputs, this.#life, {
      fatal: (failure) => this.#fatal(failure),
      coresChanged: (names) => this.onCores(names),
      unready: () => this.unready(),
      isStopping: () => this.#isDraining || this.#life.isOver,
      view: () => clusterView(running.parts),
      activitySource: this.#activitySource,
    })
    const { id: nodeId, boot, incarnation } = started.own
    this.hello = { ...this.hello, nodeId, boot, incarnation, clusterId: started.state.birth.clusterId }
    this.#listen(() => {
      this.#joiner = undefined
      this.started = started
      this.running = running
      running.begin()
      this.#startDone()
    })
  }

  /**
   * A node that has just joined is listening already. Its connections use the old identity, so they are closed and
   * made again.
   */
  #listen(done: () => void): void {
    const { network } = this.#ports
    if (this.#networkUp) {
      for (const peer of this.#strangers) network.drop(peer, 'this node has joined, and connects again')
      this.#strangers.clear()
      done()
      return
    }
    network.start(
      (peerId, theirs) => this.#describe(peerId, theirs),
      this.#sink(),
      (error) => {
        this.#networkUp = error === undefined
        if (error === undefined) done()
        else this.#startDone({ kind: 'fault', message: error })
      },
    )
  }

  /** Peers connected while this node had no cluster. */
  readonly #strangers = new Set<string>()

  #describe(peerId: string | undefined, theirs: Hello | undefined): Hello {
    if (this.running === undefined) return this.hello
    const { membership, identity, rollback } = this.running.parts
    const { boot, incarnation } = membership.own
    const speaks = speaksOf(membership.own)
    const hello = { ...this.hello, boot, incarnation, ...announced(speaks) }
    return peerId === undefined
      ? hello
      : { ...hello, ...identity.introduce(peerId, theirs), ...rollback.introduce(peerId) }
  }

  #sink(): NetworkSink {
    return {
      admits: (hello, isDialled) => {
        if (isDialled) this.#joiner?.dialAnswered(hello)
        return this.#life.phase !== 'ended' && (this.running?.admits(hello, isDialled) ?? true)
      },
      peerUp: (peer, hello) => {
        if (this.running !== undefined) this.running.peerUp(peer, hello)
        else {
          this.#strangers.add(peer)
          this.#joiner?.peerUp(peer, hello)
        }
      },
      peerDown: (peer) => {
        if (this.#strangers.delete(peer)) this.#joiner?.peerDown(peer)
        else this.running?.peerDown(peer)
      },
      frame: (peer, channel, bytes) => this.#frame(peer, channel, bytes),
      drained: (peer) => this.running?.drained(peer),
      peerDialFailed: (peer) => this.running?.peerDialFailed(peer),
      dialFailed: (address, reason, text) => {
        this.#joiner?.dialFailed(address, reason, text)
        this.running?.seedFailed(address, reason)
      },
      dialReached: (address, peer) => {
        this.#joiner?.dialReached(address, peer)
        this.running?.seedReached(address, peer)
      },
      stranger: (hello) => {
        if (this.started?.isStandalone === false) this.running?.parts.identity.metStranger(hello)
      },
      sought: (caller, name) => this.#sought(caller, name),
      refused: (hello, why, reason) =>
        this.running?.parts.membershipService.versions.refused(hello, why, reason),
    }
  }

  #frame(peer: string, channel: Channel, bytes: Uint8Array): void {
    if (this.#life.phase === 'ended') return
    if (this.running !== undefined) this.running.frame(peer, channel, bytes)
    else this.#joiner?.frame(peer, bytes)
  }

  /** A peer expected a node called `name` at this address. That may be this node before it lost its disk. */
  #sought(caller: Hello, name: string): void {
    const { clusterId } = this.hello
    if (name !== this.#options.name || caller.clusterId === '' || caller.clusterId === clusterId) return
    if (caller.clusterId === this.#givenUp) return
    if (this.running === undefined) return this.#joiner?.sought(caller)
    if (this.started!.isStandalone || this.#life.phase === 'switching') return
    const mistake = this.lasting.foreignCluster.reasonToAbandon(caller, this.running.parts.membership)
    if (mistake !== undefined) this.#abandonCluster(mistake, caller, this.running)
  }

  /** This node founded its cluster by mistake. It drains its requests, and then joins the caller's cluster if it may. */
  #abandonCluster(mistake: string, caller: Hello, running: RunningNode): void {
    this.#on('switch', mistake)
    const { log, clock } = this.#ports
    const { requests, membership } = running.parts
    log.warn('cluster-given-up', { reason: mistake, through: caller.peerAddress })
    const leave = (): void => {
      if (this.#life.isOver) return
      const hasJustFormed = this.#options.join.length > 0 && isYoung(membership.state, clock.wallMs())
      const way = decideSwitch(requests.replica.isEmpty, hasJustFormed)
      if (way === 'join') this.#switchCluster(caller, running)
      else if (way === 'stop') this.#failPermanently(recoveryAdvice(mistake, caller.peerAddress))
      else
        this.#fatal({
          kind: 'superseded',
          message: `${mistake}.`,
          join: [caller.peerAddress],
          unmerged: 'second-cluster',
        })
    }
    this.#afterRequests(() => this.#life.isOver || running.isIdle, leave)
  }

  #switchCluster({ peerAddress, clusterId }: Hello, running: RunningNode): void {
    const { network } = this.#ports
    this.#knownIn = clusterId
    this.#givenUp = this.hello.clusterId
    running.leave()
    this.running = undefined
    network.setPeers([])
    for (const peer of running.parts.peers.allIds) network.drop(peer, 'the cluster is given up')
    const { incarnation, boot } = this.guard
    const report = { ...this.started!.report, incarnation, boot }
    this.#newStartup([...new Set([...this.#options.join, peerAddress])]).rejoin(report)
  }

  /** Saves the reason, so that the next start fails at once, before serving requests. */
  #failPermanently(message: string): void {
    const record = { type: 'system', name: RECORDS.standalone, value: encodeStandalone(message) } as const
    this.guard.write([record], () => this.#fatal({ kind: 'fault', message }))
  }

  #fatal(failure: StartFailure): void {
    if (this.#life.phase === 'ended' && !(this.#willRestart && failure.kind === 'stuck')) return
    this.#willRestart = false
    this.#forgetEndedRestart()
    this.#on('end')
    this.running?.stop()
    this.#ports.log[failure.kind === 'left' && !failure.unmerged ? 'info' : 'error']('must-stop', {
      reason: failure.message,
    })
    this.onFatal(failure)
  }

  #close(): void {
    this.#on('end')
    this.running?.stop()
    const close = () =>
      this.guard.close(() => {
        this.#networkUp = false
        for (const done of this.#whenClosed.splice(0)) done()
      })
    const save = () => {
      const running = this.running
      if (running === undefined) close()
      // The trees come last, because they are valid only if nothing is written after them.
      else running.parts.publisher.save(() => running.parts.antiEntropy.treeStore.save(close))
    }
    // Stop the network first: messages that arrive now would be lost, and closing the storage can be slow.
    if (this.#networkUp) this.#ports.network.stop(save)
    else save()
  }
}

/** Two things are no longer as they were: the node is not ready, and it lacks rows. */
function whileRestarting({ members, condition, ...view }: ClusterView): ClusterView {
  const reasons = ['the node is restarting after a loss of rows']
  return {
    ...view,
    members: members.map((one) => (one.id === view.self ? { ...one, incomplete: true } : one)),
    condition: condition && { ...condition, reasons, unsettled: reasons },
  }
}
