/**
 * A node that has a cluster. It creates the request path and the background services, and passes them the events of
 * peers, storage and time.
 */

import { limits } from '../common/limits.js'
import type { Channel, Hello } from '../ports/network.js'
import { withFloor } from '../protocol/atomic/floor.js'
import { Governor } from '../protocol/background/governor.js'
import { Membership } from '../protocol/membership/membership.js'
import { presentMembers } from '../protocol/membership/state.js'
import { ActorSource } from '../protocol/replica/actor-source.js'
import type { Message } from '../wire/messages.js'
import { WIRE_OF_PROGRESS, WIRE_OF_REMOVALS } from '../wire/versions.js'
import { AntiEntropy, exchangeSettings } from './anti-entropy/anti-entropy.js'
import { Adoptions } from './atomic/adoptions.js'
import { AtomicKeys } from './atomic/atomic-keys.js'
import { Electorates } from './atomic/electorates.js'
import { Backups } from './backup/backups.js'
import { BucketSettings } from './buckets/bucket-settings.js'
import type { Condition } from './cluster-view.js'
import { ExpiryBacklog } from './expiry/expiry-backlog.js'
import { AtomicAvailability } from './health/atomic-availability.js'
import { ClientOutcomes } from './health/client-outcomes.js'
import { PlacementWarnings } from './health/placement-warnings.js'
import { ReplicaAnswers } from './health/replica-answers.js'
import { Restarts } from './health/restarts.js'
import { Settling } from './health/settling.js'
import { HintReplay } from './hints/hint-replay.js'
import { IdentityService } from './identity/identity-service.js'
import { ProgressBook } from './identity/progress-book.js'
import { RollbackCheck } from './identity/rollback-check.js'
import { SecondCopy } from './identity/second-copy.js'
import { StartupMembers } from './joining/startup-members.js'
import { BucketNames } from './listing/bucket-names.js'
import { KeyLister } from './listing/key-lister.js'
import { Listing } from './listing/listing.js'
import { LossRegister } from './losses/loss-register.js'
import { MembershipService } from './membership/membership-service.js'
import { newCounts } from './metrics.js'
import type { InnerPorts, NodeOptions, StartFailure } from './options.js'
import { MemberProxy } from './peers/member-proxy.js'
import { PeerMonitor, Peers } from './peers/peers.js'
import { Rebalancer } from './rebalance/rebalancer.js'
import { Rebuilder } from './repair/rebuilder.js'
import { RefillProgress } from './repair/refill-progress.js'
import { TableRepair } from './repair/table-repair.js'
import { DiskStallMonitor } from './replica/disk-stall-monitor.js'
import { PrunableFingerprints } from './requests/prunable-fingerprints.js'
import { type NodeServices, RequestPath } from './requests/request-path.js'
import { Services } from './service.js'
import type { Started } from './startup.js'
import type { ReopenReport, StorageGuard } from './storage/index.js'
import { ClockComparison } from './time/clock-comparison.js'
import { TokenService } from './tokens/tokens.js'
import { gcTimings, TombstoneGc } from './tombstone-gc/tombstone-gc.js'
import { Trends } from './trends.js'
import type { Publisher } from './watch/publisher.js'
import type { QuorumReads } from './watch/quorum-reads.js'
import { watchServices } from './watch/services.js'
import type { Watches } from './watch/watches.js'

const BUSY_TICK_MS = 25
const IDLE_TICK_MS = 250

export interface RunningListener {
  fatal(failure: StartFailure): void
  coresChanged(names: readonly string[]): void
  condition(): Condition
  /** Why the node is not ready, or is about to stop. */
  unready(): readonly string[]
}

export class RunningNode implements NodeServices {
  readonly membership: Membership
  readonly peers = new Peers()
  readonly counts = newCounts()
  readonly governor: Governor
  readonly startupMembers: StartupMembers
  readonly requests: RequestPath
  readonly services: Services
  readonly listing: Listing
  readonly bucketNames: BucketNames
  readonly buckets: BucketSettings
  readonly tokens: TokenService
  readonly backups: Backups
  readonly atomicKeys: AtomicKeys
  readonly membershipService: MembershipService
  readonly identity: IdentityService
  readonly rollback: RollbackCheck
  readonly prunable: PrunableFingerprints
  readonly rebuilder: Rebuilder
  readonly refillProgress: RefillProgress
  readonly tableRepair: TableRepair
  readonly hintReplay: HintReplay
  readonly transfers: Rebalancer
  readonly antiEntropy: AntiEntropy
  readonly tombstoneGc: TombstoneGc
  readonly expiryBacklog: ExpiryBacklog
  readonly publisher: Publisher
  readonly watchReads: QuorumReads
  readonly watches: Watches
  readonly trends = new Trends(this)
  readonly clientOutcomes: ClientOutcomes
  readonly replicaAnswers = new ReplicaAnswers(this.peers)
  readonly restarts: Restarts
  readonly placementWarnings: PlacementWarnings
  readonly atomicAvailability: AtomicAvailability
  readonly losses: LossRegister
  readonly secondCopy: SecondCopy
  readonly settling: Settling
  readonly clocks: ClockComparison
  readonly #peerMonitor: PeerMonitor
  readonly #ports: InnerPorts
  readonly #guard: StorageGuard
  readonly #started: Started
  #stopped = false
  #tickDueMs = 0
  #cancelTick: () => void = () => {}

  /** `founders` is the number of nodes that have just founded the cluster together. */
  constructor(
    ports: InnerPorts,
    guard: StorageGuard,
    started: Started,
    options: NodeOptions,
    { fatal, coresChanged, condition, unready }: RunningListener,
    founders = 1,
  ) {
    this.#ports = ports
    this.#guard = guard
    this.#started = started
    const nowMs = ports.clock.monotonicMs()
    const membership = new Membership(started.state, started.own)
    this.membership = membership
    this.startupMembers = new StartupMembers(ports.clock, membership, options.awaitMembers, founders)
    this.placementWarnings = new PlacementWarnings(membership, options.given, ports.log)
    this.governor = new Governor(nowMs, limits.background)
    const requests = new RequestPath(ports, guard, this, started, options)
    this.requests = requests

    const { trees, indexHasGaps, history } = started
    const { clock, random, scheduler, log, audit, network } = ports
    const { peers, counts, governor } = this
    const { conversations, coordinator, replica, outbox, reads, throttle, perform, reply, post, wake } =
      requests
    this.#peerMonitor = new PeerMonitor(nowMs, {
      random,
      log,
      peers,
      counts,
      reply,
      probe: (to, message) => outbox.post(to, 'control', message),
      suspected: (to) => this.services.away({ kind: 'suspected', to }),
    })
    const { speaks, join: seeds, seedsAfterMs, cores } = options
    const membershipService = new MembershipService({
      clock,
      random,
      log,
      audit,
      scheduler,
      network,
      guard,
      membership,
      peers,
      outbox,
      replica,
      wake,
      fatal,
      speaks,
      seeds,
      seedsAfterMs,
      cores,
      coresChanged,
      adopted: (ringChanged) => this.services.adopted(ringChanged),
      confirmed: () => this.#confirmed(),
      accepting: (peer) => {
        if (wireWith(peer) >= WIRE_OF_PROGRESS) outbox.post(peer, 'control', progress.forNewMember)
      },
      overtaken: (from, rival) => this.identity.overtaken(from, rival),
    })
    this.membershipService = membershipService
    this.identity = new IdentityService({
      clock,
      log,
      network,
      guard,
      membership,
      peers,
      trees,
      fatal,
      starts: started.starts,
      challenge: (peer, number) => {
        this.#peerMonitor.challenge(peer, number)
        wake()
      },
      reclaim: (boot) => this.#reclaim(boot),
    })
    const wireInUse = () => membershipService.versions.inUse.wire
    this.buckets = new BucketSettings(membership, (bucket, properties) =>
      membershipService.setBucket(bucket, properties),
    )
    const wireWith = (peer: string) => membershipService.versions.wireWith(peer)
    const wentBack = () => {
      for (const peer of peers.ids) network.drop(peer, 'this database has lost the end of its log')
    }
    const progress = new ProgressBook({ guard, membership, peers, reply, wireWith, wentBack }, started)
    this.rollback = new RollbackCheck({
      ...{ clock, log, membership, peers, fatal },
      book: progress,
      hasMajority: (heardAfterMs) => this.identity.hasMajority(heardAfterMs),
      refill: () => this.#reclaim(membership.own.boot),
    })
    this.bucketNames = new BucketNames({ membership, conversations, perform, wireInUse, wireWith })
    this.tokens = new TokenService({
      clock,
      log,
      guard,
      peers,
      membership,
      outbox,
      others: () => presentMembers(membership.latest).flatMap(({ id }) => (id === membership.self ? [] : id)),
      wake,
      wireWith,
      wireInUse,
    })
    const adoptions = new Adoptions({ clock, membership, wireWith, reply })
    const raiseFloor = (floor: number) => {
      const raised = withFloor(membership.latest, membership.self, floor)
      if (raised !== membership.latest) membershipService.offer(raised)
    }
    const atomicKeys = new AtomicKeys({
      ...{ clock, random, guard, membership, peers, conversations, replica, reads, reply },
      forwards: this.requests.forwards,
      spareOwners: coordinator.spareOwners,
      ...{ outbox, wireInUse, wireWith, adoptions, raiseFloor },
      electorates: new Electorates(membership),
      admission: requests.admission,
      startupMembers: this.startupMembers,
      durability: options.durability,
      allLead: options.atomicAllLead === true,
      holdsWrites: () => membershipService.holdsWrites,
      suspect: (rowKey) => this.rebuilder.suspect(rowKey),
      refusedForUpgrade: () => this.atomicAvailability.refused(),
    })
    this.listing = new Listing({
      ...{ clock, membership, peers, coordinator, atomicKeys, conversations },
      ...{ perform, wireInUse, wireWith },
    })
    this.atomicKeys = atomicKeys
    this.clientOutcomes = new ClientOutcomes(clock)
    this.restarts = new Restarts({ clock, membership, guard })
    const send = (to: string, message: Message) => {
      outbox.post(to, 'control', message)
      wake()
    }
    const lacksMembership = () => this.lacksMembership
    this.clocks = new ClockComparison({ clock, membership, peers, lacksMembership, wireWith, send })
    const { durability } = options
    this.atomicAvailability = new AtomicAvailability({ clock, membership, peers, durability, wireWith, send })
    this.losses = new LossRegister({ clock, log, guard, membership, peers, send, wireWith })
    this.restarts.recordStart(started.report)
    this.losses.load()
    const registers = { tokens: this.tokens, losses: this.losses }
    this.secondCopy = new SecondCopy({ clock, guard, membership, peers, registers, send, wireWith })
    const afterMs = options.prunableAfterMs ?? limits.prunableAfterMs
    this.prunable = new PrunableFingerprints({ membership, peers, afterMs, wireInUse })
    const hintReplay = new HintReplay({
      clock,
      random,
      peers,
      membership,
      replica,
      conversations,
      coordinator,
      governor,
      guard,
    })
    this.hintReplay = hintReplay
    this.transfers = new Rebalancer({
      clock,
      log,
      guard,
      membership,
      conversations,
      replica,
      trees,
      governor,
      throttle,
      offer: (state) => membershipService.offer(state),
    })
    const { partitionTransfer } = this.transfers
    const refill = () => this.rebuilder.refill
    const canRepair = ports.engine.repair !== undefined
    this.tableRepair = new TableRepair({ clock, log, guard, membership, peers, canRepair })
    const antiEntropy = new AntiEntropy({
      clock,
      random,
      log,
      guard,
      membership,
      conversations,
      replica,
      peers,
      trees,
      indexHasGaps,
      governor,
      reads,
      throttle,
      reply,
      perform,
      ...exchangeSettings(options),
      hintReplay,
      partitionTransfer,
      refill,
      adoptions,
      scanFailed: (peer) => this.tableRepair.holdsUp(peer),
    })
    this.antiEntropy = antiEntropy
    const completed = () => membershipService.describeSelf({ incomplete: false })
    this.rebuilder = new Rebuilder(
      {
        clock,
        log,
        guard,
        membership,
        conversations,
        coordinator,
        peers,
        governor,
        trees,
        perform,
        mayCompare: () => antiEntropy.mayCompare,
        completed,
        losses: this.losses,
        durability,
        adoptions,
        revise: () => membershipService.describeSelf({}),
      },
      started,
    )
    this.refillProgress = new RefillProgress({
      ...{ clock, membership, peers, send, wireWith },
      rebuilder: this.rebuilder,
      bytesPulled: () => antiEntropy.counts.bytesPulled,
    })
    this.settling = new Settling({
      membership,
      peers,
      unready,
      // An only copy waits for nothing, and its clients have no other node for its readable keys.
      damage: () =>
        membership.ring.n === 1
          ? { tables: 0, rows: 0 }
          : { tables: guard.stats.tablesDamaged, rows: this.rebuilder.suspectRows },
      hasHintsFor: (peer) => hintReplay.hasHintsFor(peer),
      wireWith,
      send,
    })
    const hasExpiry = () => membershipService.versions.hasExpiry
    this.tombstoneGc = new TombstoneGc({
      clock,
      random,
      log,
      guard,
      membership,
      conversations,
      replica,
      peers,
      governor,
      trees,
      reads,
      reply,
      perform,
      ...gcTimings(options),
      isRemembered: (rowKey) => {
        atomicKeys.endStreak(rowKey)
        return this.watches.remembers(rowKey)
      },
      begun: history,
      progress,
      raiseFloor,
      hasExpiry,
      hasRemovals: () => wireInUse() >= WIRE_OF_REMOVALS,
    })
    const { tombstoneGc } = this
    this.expiryBacklog = new ExpiryBacklog({
      clock,
      guard,
      replica,
      governor,
      tombstoneGc,
      ...gcTimings(options),
    })
    const memberProxy = new MemberProxy({
      clock,
      scheduler,
      membership,
      peers,
      governor,
      conversations,
      perform,
      post,
      wireWith,
      answer: (...asked) => this.backups.answer(...asked),
    })
    this.backups = new Backups({ clock, scheduler, condition }, guard, this, memberProxy)
    const { publisher, watchReads, watches } = watchServices(
      {
        ...{ clock, scheduler, guard, membership, peers, requests, wireWith, atomicKeys },
        syncTimes: antiEntropy.syncTimes,
      },
      started,
      options,
    )
    this.publisher = publisher
    this.watchReads = watchReads
    this.watches = watches

    // Services get each event in this order.
    this.services = new Services(guard.slices, [
      // Failure detection comes first, so that the others know whether to keep waiting.
      this.#peerMonitor,
      this.clocks,
      new DiskStallMonitor(guard, ports.log),
      this.tableRepair,
      requests.inFlight,
      this.listing,
      this.bucketNames,
      new KeyLister({ clock, guard, replica, membership, reply }),
      this.buckets,
      this.tokens,
      this.clientOutcomes,
      this.replicaAnswers,
      this.restarts,
      this.placementWarnings,
      this.atomicAvailability,
      this.losses,
      this.secondCopy,
      memberProxy,
      this.identity,
      progress,
      this.rollback,
      membershipService,
      this.prunable,
      adoptions,
      atomicKeys,
      this.rebuilder,
      this.refillProgress,
      // These two share one rate limit, and hints have priority.
      hintReplay,
      this.transfers,
      // After transfers, because it runs the comparisons that they plan.
      antiEntropy,
      tombstoneGc,
      this.expiryBacklog,
      this.settling,
      this.backups,
      publisher,
      watchReads,
      watches,
      // Last, so that deferred requests resume after all others have handled the event.
      requests.deferred,
    ])
  }

  begin(): void {
    this.clocks.begin()
    this.requests.conversations.place(this.membership.ring, this.#ports.clock.monotonicMs())
    this.membershipService.begin(this.#started.freshlyJoined, this.#started.forgotOthers)
    this.#tickIn(BUSY_TICK_MS)
  }

  stop(): void {
    this.#stopped = true
    this.clocks.stop()
    this.membershipService.stop()
    this.watches.stop()
    this.requests.stop()
    this.#cancelTick()
  }

  /** Abandons the cluster while the process goes on. Waiting requests are answered first. */
  leave(): void {
    this.hintReplay.stop()
    this.requests.coordinator.refuseDeferred()
    this.atomicKeys.tick(Number.POSITIVE_INFINITY)
    this.buckets.tick(Number.POSITIVE_INFINITY)
    this.bucketNames.tick(Number.POSITIVE_INFINITY)
    this.tokens.tick(Number.POSITIVE_INFINITY)
    this.losses.tick(Number.POSITIVE_INFINITY)
    this.secondCopy.tick(Number.POSITIVE_INFINITY)
    this.membershipService.changes.expire(Number.POSITIVE_INFINITY)
    this.stop()
  }

  /** True if the membership was lost with other rows and no member has been heard yet. The node must not serve then. */
  get lacksMembership(): boolean {
    const { confirmed, ring } = this.membership
    return this.#started.forgotOthers && (!confirmed || ring.members.length === 1)
  }

  /** Why this node must not serve clients now, if a member objects to it. */
  get doubt(): string | undefined {
    return this.identity.doubt ?? this.rollback.doubt
  }

  /** Whether to link with this peer. */
  admits(hello: Hello, isDialled: boolean): boolean {
    return this.identity.admits(hello, isDialled) && this.rollback.admits(hello, isDialled)
  }

  get clock(): InnerPorts['clock'] {
    return this.#ports.clock
  }

  get nowMs(): number {
    return this.#ports.clock.monotonicMs()
  }

  get isIdle(): boolean {
    return this.requests.isIdle && this.listing.size === 0 && !this.atomicKeys.isBusy
  }

  /** Call at the start of each outside event. Detects process pauses and returns the time. */
  enter(): number {
    return this.#peerMonitor.enter(this.#ports.clock.monotonicMs())
  }

  /** True if the input read now may have waited through a pause. */
  mayReadBacklog(): boolean {
    return this.#peerMonitor.mayReadBacklog(this.enter())
  }

  peerUp(peer: string, hello: Hello): void {
    this.peers.connected(hello, this.enter())
    this.services.peerUp(peer, hello)
  }

  peerDown(peer: string): void {
    this.enter()
    this.peers.gone(peer)
    this.services.away({ kind: 'lost', to: peer })
  }

  frame(peer: string, channel: Channel, bytes: Uint8Array): void {
    if (this.#stopped) return
    const nowMs = this.enter()
    this.peers.heard(peer, nowMs)
    this.counts.framesIn++
    if (this.requests.receiveFrame(peer, bytes, channel)) this.#peerMonitor.answered(peer, nowMs)
  }

  /** The peer's connection takes data again. */
  drained(peer: string): void {
    if (!this.#stopped) this.requests.outbox.drained(peer)
  }

  fenced(): void {
    this.requests.wake()
  }

  reopened(report: ReopenReport): void {
    const { incarnation, lost } = report
    const { replica } = this.requests
    replica.renew(new ActorSource(incarnation, report.boot))
    replica.hints.reopened(lost)
    // First, because a rebuild compares trees if they can be built.
    if (lost !== 'nothing') this.antiEntropy.treeStore.lost(report.mended > 0)
    this.services.reopened(report)
    const isMissed = lost !== 'nothing' && this.membership.ring.members.length > 1
    // Last, because the guard stops reporting the loss once this is on disk.
    this.membershipService.describeSelf(isMissed ? { incarnation, incomplete: true } : { incarnation })
  }

  /**
   * Peers know no later run of this directory, so the actors of its incarnation can be reused. A single node cannot
   * check that, and does not reuse them.
   */
  #confirmed(): void {
    const { incarnation, boot } = this.#guard
    const { own, ring } = this.membership
    this.#ports.log.info('identity-confirmed', { boot: own.boot, incarnation })
    if (ring.members.length > 1) this.requests.replica.renew(new ActorSource(incarnation, boot))
  }

  /** A clone has run as this member, or the directory has gone back. Its actors may have been used, and it lacks writes. */
  #reclaim(boot: number): void {
    if (this.#stopped) return
    const incarnation = Buffer.from(this.#ports.random.bytes(8)).toString('hex')
    this.requests.replica.renew(new ActorSource(incarnation, boot))
    this.rebuilder.reopened({ lost: 'tail', mended: 0 })
    this.membershipService.describeSelf({ boot, incomplete: true })
  }

  #tickIn(delayMs: number): void {
    this.#tickDueMs = this.#ports.clock.monotonicMs() + delayMs
    this.#cancelTick = this.#ports.scheduler.after(delayMs, () => this.#tick())
  }

  #tick(): void {
    if (this.#stopped) return
    const nowMs = this.enter()
    const pausedMs = Math.max(0, nowMs - this.#tickDueMs)
    // Update the limits before the services use them.
    this.requests.admission.sample(pausedMs, nowMs)
    this.governor.tick(nowMs)
    this.services.tick(nowMs, pausedMs)
    this.trends.sample(nowMs, this.#guard.stats.freeBytes, this.#ports.host?.busyMs)
    this.#tickIn(this.services.isBusy ? BUSY_TICK_MS : IDLE_TICK_MS)
  }
}
