/** A node's entry points for the server. It also starts, joins and stops, as its life cycle (protocol/life-cycle.ts) decides. */

import type { ErrorCode } from '../common/errors.js'
import { groupOfKey, isGroupedBucket } from '../common/groups.js'
import { limits } from '../common/limits.js'
import type { RequestKind, ShortageJson } from '../common/status/cluster-json.js'
import { keyHash, splitRowKey } from '../kernel/index.js'
import type { Channel, Hello, NetworkSink } from '../ports/network.js'
import { atomicBucket, isAtomicBucket } from '../protocol/atomic/key-space.js'
import { type SavedBucket, savedBuckets } from '../protocol/backups/bucket-list.js'
import { bucketProperties } from '../protocol/buckets/buckets.js'
import { isSiteQuorum } from '../protocol/coordinator/quorum.js'
import { placesByGroup, rowKeyIn } from '../protocol/groups/layout.js'
import type { IndexDefinition } from '../protocol/indexes/definitions.js'
import { isYoung } from '../protocol/joining/bootstrap.js'
import { decideSwitch, LifeCycle, type LifeEvent } from '../protocol/life-cycle.js'
import { admittedVersions, speaksOf } from '../protocol/membership/versions.js'
import { largestBuckets } from '../protocol/replica/bucket-tally.js'
import { TokenSet } from '../protocol/tokens/tokens.js'
import type { BucketAmount } from '../wire/space.js'
import { announced, SPEAKS, WIRE_OF_WATCHES } from '../wire/versions.js'
import type {
  Activity,
  ActivitySource,
  BackupRecord,
  BucketRequest,
  BucketSet,
  BucketView,
  Changed,
  ChangeRequest,
  ClusterChangeRequest,
  Compacting,
  CompactRequest,
  CopiedRange,
  CopyRequest,
  Explained,
  ExplainRequest,
  IndexChange,
  IndexesListed,
  IndexesRequest,
  LossAcknowledged,
  LossAcknowledgement,
  Measurements,
  PaceRequest,
  PaceSet,
  Planned,
  PlanRequest,
  Recorded,
  Repaired,
  RepairRequest,
  Restored,
  RestoreRequest,
  TokenChange,
  TokenChanged,
  Usage,
  UsageRequest,
  Viewed,
  ViewRequest,
} from './administration.js'
import { LockWaiters } from './atomic/lock-waiters.js'
import { placedIn } from './backups/restorer.js'
import type { ClusterView, Condition, Health, RingView } from './cluster-view.js'
import { measurements } from './collect-metrics.js'
import type { Database } from './database.js'
import { mayHaveTooManyTerms, withinTermLimit } from './indexes/term-limit.js'
import { ForeignClusterCheck, Joiner, recoveryAdvice } from './joining/joiner.js'
import type { NodeOptions, NodePorts, StartFailure } from './options.js'
import { plan } from './rebalance/planning.js'
import { encodeStandalone, outlasts, RECORDS } from './records.js'
import { NO_EXPIRY, NO_SITES } from './refusals.js'
import type {
  AtomicDone,
  AtomicRequest,
  BucketNamesRequest,
  BucketsFound,
  DocumentRequest,
  Failure,
  Found,
  GetRequest,
  Listed,
  ListRequest,
  Watch,
  WatchRequest,
  WriteRequest,
  Written,
} from './requests.js'
import { RunningNode } from './running.js'
import { type Started, Startup } from './startup.js'
import {
  type GuardListener,
  type GuardStats,
  type OpenReport,
  type ReopenReport,
  StorageGuard,
} from './storage/index.js'
import { ClusterClock } from './time/cluster-clock.js'
import { NO_CLUSTER } from './view-codec.js'
import { clusterView, conditionOf, explainPlacement, reasonsNotReady, ringView, warningsOf } from './views.js'
import { type InnerPorts, type Lasting, lastingParts } from './wiring/base.js'

/** How long `stop` lets requests in flight finish. */
const DRAIN_MS = 5000
const DRAIN_STEP_MS = 10
const JOIN_TICK_MS = 50

const LOST_AT_START = 'The disk failed while the node was starting. Start the node again.'

const NOT_READY: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node is starting or stopping; nothing was done.',
}

const WAS_PAUSED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The node was paused for a while; nothing was written.',
}

const CHECKS_CLOCK: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message:
    "The node's clock has just jumped, and it asks the other members for the time; nothing was written.",
}

const NO_WATCHES: Failure = {
  status: 'error',
  code: 'BAD_PARAM',
  message: 'Watches work once every member is upgraded, and one still runs an older build.',
}

const NO_PLAIN_WRITE: Failure = {
  status: 'error',
  code: 'BAD_KEY',
  message: 'This bucket name is reserved for atomic keys; nothing was written.',
}

export class RotundaNode implements Database {
  /** Called when the node must not go on; it refuses everything from then on and waits to be stopped. */
  onFatal: (failure: StartFailure) => void = () => {}
  /** Called with the names of the extra processes that this member should run, whenever they change. */
  onCores: (names: readonly string[]) => void = () => {}
  readonly locks: LockWaiters
  /** Shows the cluster's time. The server stamps requests by it. */
  readonly clock: ClusterClock
  readonly #ports: InnerPorts
  readonly #options: NodeOptions
  readonly #storagePorts: NodePorts
  #guard: StorageGuard
  #running: RunningNode | undefined
  #activitySource: ActivitySource | undefined
  #joiner: Joiner | undefined
  /** This node's handshake; used as it is until the node has a cluster. */
  #hello: Hello
  #life = new LifeCycle()
  readonly #lasting: Lasting
  readonly #whenClosed: (() => void)[] = []
  /** The run is being closed after a loss of rows. A stop or a failure calls the next start off. */
  #startsAgain = false
  /** Until then, requests wait for that start. */
  #holdsUntilMs = 0
  /** Clients stay connected while the node starts again, and must not be told that their tokens are invalid. */
  #earlierTokens = new TokenSet()
  #isDraining = false
  #networkUp = false
  #started: Started | undefined
  /** The id of the cluster that this node is switching to. */
  #knownIn: string | undefined
  /** The id of the cluster that it has given up for that one. Its last members may still call. */
  #givenUp: string | undefined
  readonly #foreignCluster: ForeignClusterCheck
  #startDone: (failure?: StartFailure) => void = () => {}

  constructor(ports: NodePorts, options: NodeOptions) {
    this.clock = new ClusterClock(ports.clock, ports.log, options.sharesClock)
    this.#ports = { ...ports, clock: this.clock }
    this.#options = options
    this.locks = new LockWaiters({ ...this.#ports, database: this })
    this.#foreignCluster = new ForeignClusterCheck(ports)
    this.#lasting = lastingParts(this.clock)
    this.#storagePorts = ports
    this.#guard = this.#newGuard()
    const { name, peerAddress } = options
    this.#hello = {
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
      fenced: () => this.#running?.fenced(),
      reopened: (report) => this.#running?.reopened(report),
      lostRows: (report) => this.#startAgain(report),
      stuck: (message) => this.#fatal({ kind: 'stuck', message }),
      unreadable: (rowKey) => this.#running?.parts.rebuilder.unreadable(rowKey),
      incomplete: (rowKey) => this.#running?.parts.rebuilder.suspect(rowKey),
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
    const startup = new Startup(this.#ports, this.#options, this.#guard, {
      join: (nodeId, report) => this.#join(startup, nodeId, report, addresses),
      started: (started) => this.#begin(started),
      failed: (failure) => this.#startDone(failure),
    })
    return startup
  }

  /**
   * The one way back after a loss of rows: a stop and a start within the process. Trees, hints, counts and indexes are
   * then derived from the disk as at any start, and no service has to know what the loss has voided.
   */
  #startAgain(report: ReopenReport): void {
    const running = this.#running
    if (this.#life.isOver) return
    if (running === undefined || this.#life.phase === 'switching')
      return this.#fatal({ kind: 'fault', message: LOST_AT_START })
    this.#earlierTokens = this.tokenBook
    this.#startsAgain = true
    this.#holdsUntilMs = this.clock.monotonicMs() + limits.restartHoldMs
    this.#endRun(() => {
      if (!this.#startsAgain) return
      this.#startsAgain = false
      running.leave()
      this.#running = undefined
      this.#life = new LifeCycle()
      this.#guard = this.#newGuard(this.#guard.stats)
      this.#newStartup(this.#options.join).begin()
    })
    running.parts.tableRepair.ended(report)
  }

  /**
   * True if the request waits for the start after a loss, and will be given to `serve` again. A load balancer has no
   * warning of that start. The server's limit of requests in flight bounds those that wait.
   *
   * Requests that are refused after a pause must not wait, because a starting node notices no pause.
   */
  #holds<Request extends { readonly deadlineMs: number }, Done extends (failure: Failure) => void>(
    serve: (request: Request, done: Done) => void,
    request: Request,
    done: Done,
  ): boolean {
    const untilMs = Math.min(this.#holdsUntilMs, request.deadlineMs - limits.restartReserveMs)
    if (!this.#goesOn || this.clock.monotonicMs() >= untilMs) return false
    this.#ports.scheduler.after(DRAIN_STEP_MS, () => {
      if (this.clock.monotonicMs() < untilMs) serve.call(this, request, done)
      else done(this.#notReady)
    })
    return true
  }

  get #goesOn(): boolean {
    return this.#startsAgain || !this.#life.isOver
  }

  /** The node will stop soon. It still serves, but other members must not count on it. */
  drain(): void {
    this.#isDraining = true
  }

  /** Refuses new requests, lets those in flight finish, writes what is queued, closes storage and network. */
  stop(done: () => void): void {
    this.#startsAgain = false
    this.#endRun(done)
  }

  #endRun(done: () => void): void {
    if (this.#whenClosed.push(done) > 1) return
    // First, so that the waiters can still leave their queues.
    this.locks.interrupt()
    this.#on('stop')
    this.#joiner?.close()
    this.#running?.parts.hintReplay.stop()
    this.#running?.parts.watches.stop()
    this.#running?.parts.requests.forwards.refuseWrites()
    const untilMs = this.#ports.clock.monotonicMs() + DRAIN_MS
    const drain = (): void => {
      const running = this.#running
      // A node that has ended, as after a leave, reads no frames. It would wait in vain for the answers to its pings.
      const hasEnded = this.#life.phase === 'ended'
      const idle =
        running === undefined || (running.isIdle && (hasEnded || running.parts.requests.forwards.pollStop()))
      if (!idle && this.#ports.clock.monotonicMs() < untilMs)
        this.#ports.scheduler.after(DRAIN_STEP_MS, drain)
      else this.#close()
    }
    drain()
  }

  get requestLimit(): number {
    return this.#running?.parts.requests.admission.limit ?? limits.requestsInFlight
  }

  get largestRowBytes(): number {
    return this.#guard.largest.bytes
  }

  admits(inProgress: number, headroom: number): boolean {
    const sharing = this.#running?.parts.atomicKeys.sharing ?? 0
    return this.#running?.parts.requests.admission.admits(inProgress - sharing, headroom) ?? true
  }

  crowded(of: ShortageJson['of'], isRefused: boolean, heaviest?: ShortageJson['heaviest']): void {
    this.#running?.parts.clientOutcomes.crowded(of, isRefused, heaviest)
  }

  flooded(caller: string, underWay: number, isAlone: boolean): void {
    this.#running?.parts.clientOutcomes.flooded(caller, underWay, isAlone)
  }

  retryAfterSeconds(): number {
    return this.#running?.parts.requests.admission.retryAfterSeconds() ?? 1
  }

  /** Refusals during a start or stop are part of a planned restart. `health` reports a node that stays unready. */
  answered(kind: RequestKind, error: ErrorCode | undefined): void {
    if (error === 'NOT_READY' && this.#serving() === undefined) return
    this.#running?.parts.clientOutcomes.count(kind, error)
  }

  get(request: GetRequest, done: (outcome: Found | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined && this.#holds(this.get, request, done)) return
    if (running === undefined) return done(this.#notReady)
    running.parts.requests.coordinator.get(request, this.#timed(running, done))
  }

  write(request: WriteRequest, done: (outcome: Written | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined && request.operation === undefined && this.#holds(this.write, request, done))
      return
    if (running === undefined) return done(this.#notReady)
    if (isAtomicBucket(request.bucket)) return done(NO_PLAIN_WRITE)
    // Clients retry a write with an operation id on another node. Applied here after a pause, it could replace newer
    // values.
    if (request.operation !== undefined && running.mayReadBacklog()) return done(WAS_PAUSED)
    if (this.#cannotStamp(request)) return done(CHECKS_CLOCK)
    if (running.parts.groups.mustHold(request.bucket))
      return running.parts.groups.hold({ ...request, retry: () => this.write(request, done), refuse: done })
    const [{ requests }, timed] = [running.parts, this.#timed(running, done)]
    if (!mayHaveTooManyTerms(request.value)) requests.coordinator.write(request, timed)
    else withinTermLimit(requests, request, done, () => requests.coordinator.write(request, timed))
  }

  changeDocument(request: DocumentRequest, done: (outcome: Written | Failure) => void): void {
    const running = this.#serving()
    if (
      running === undefined &&
      request.operation === undefined &&
      this.#holds(this.changeDocument, request, done)
    )
      return
    if (running === undefined) return done(this.#notReady)
    if (request.operation !== undefined && running.mayReadBacklog()) return done(WAS_PAUSED)
    if (this.#cannotStamp(request)) return done(CHECKS_CLOCK)
    if (running.parts.groups.mustHold(request.bucket))
      return running.parts.groups.hold({
        ...request,
        retry: () => this.changeDocument(request, done),
        refuse: done,
      })
    running.parts.requests.coordinator.changeDocument(request, this.#timed(running, done))
  }

  atomic(request: AtomicRequest, done: (outcome: AtomicDone | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined && request.operation.kind === 'get' && this.#holds(this.atomic, request, done))
      return
    if (running === undefined) return done({ ...this.#notReady, begun: false })
    // The request may have waited through the pause, beyond its client's deadline.
    if (request.operation.kind !== 'get' && running.mayReadBacklog())
      return done({ ...WAS_PAUSED, begun: false })
    if (request.operation.kind !== 'get' && this.clock.isChecking)
      return done({ ...CHECKS_CLOCK, begun: false })
    if (request.operation.kind !== 'get' && isGroupedBucket(request.bucket)) {
      const [{ groups }, bucket] = [running.parts, atomicBucket(request.bucket)]
      if (groups.mustHold(bucket))
        return groups.hold({ ...request, bucket, retry: () => this.atomic(request, done), refuse: done })
    }
    const [{ requests, atomicKeys }, timed] = [running.parts, this.#timed(running, done)]
    const { operation } = request
    if (!('value' in operation) || !mayHaveTooManyTerms(operation.value))
      return atomicKeys.request(request, timed)
    const put = { ...request, bucket: atomicBucket(request.bucket), value: operation.value }
    withinTermLimit(requests, put, done, () => atomicKeys.request(request, timed))
  }

  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined && !request.precedesWrites && this.#holds(this.list, request, done)) return
    if (running === undefined) return done(this.#notReady)
    if (request.precedesWrites && running.mayReadBacklog()) return done(WAS_PAUSED)
    // Long pages are bulk work, as of an export. Their times would hide how long other clients wait.
    const isShort = request.limit <= limits.listPageKeysDefault
    running.parts.listing.begin(request, running.enter(), isShort ? this.#timed(running, done) : done)
  }

  bucketNames(request: BucketNamesRequest, done: (outcome: BucketsFound | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined && this.#holds(this.bucketNames, request, done)) return
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.bucketNames.ask(request, done)
  }

  watch(request: WatchRequest, wake: () => void): Watch | Failure {
    const running = this.#serving()
    if (running === undefined) return this.#notReady
    running.enter()
    const isUpgraded = running.parts.membershipService.versions.inUse.wire >= WIRE_OF_WATCHES
    return isUpgraded ? running.parts.watches.begin(request, wake) : NO_WATCHES
  }

  explain(request: ExplainRequest, done: (outcome: Explained | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    const { bucket, key, deadlineMs } = request
    const rowKey = rowKeyIn(running.parts.membership, bucket, key)
    const group = placesByGroup(running.parts.membership, bucket) ? groupOfKey(key) : undefined
    const where = explainPlacement(running.parts.membership, rowKey)
    running.parts.requests.coordinator.explain(rowKey, deadlineMs, (answers) =>
      done({ ...where(keyHash(bucket, group ?? key), answers), ...(group && { group }) }),
    )
  }

  get clusterId(): string {
    return this.#hello.clusterId
  }

  get nodeId(): string {
    return this.#hello.nodeId
  }

  get zone(): string | undefined {
    const membership = this.#running?.parts.membership
    return membership?.ring.hasZones ? membership.ring.zones.of(membership.self) : undefined
  }

  bucket(bucket: Uint8Array): BucketView | undefined {
    return this.#running?.parts.buckets.view(bucket)
  }

  setBucket(request: BucketRequest, done: (outcome: BucketSet | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    const needsExpiry = request.properties?.newest === true || request.properties?.ttlMs !== undefined
    if (needsExpiry && !running.parts.membershipService.versions.hasExpiry) return done(NO_EXPIRY)
    const needsSites = isSiteQuorum(request.properties?.r) || isSiteQuorum(request.properties?.w)
    if (needsSites && !running.parts.membershipService.versions.hasSites) return done(NO_SITES)
    running.parts.buckets.put(request, running.parts.secondCopy.after('membership', request, done))
  }

  changeIndex(request: IndexChange, done: (outcome: Recorded | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.indexes.change(request, running.parts.secondCopy.after('indexes', request, done))
  }

  listIndexes(request: IndexesRequest, done: (outcome: IndexesListed | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.indexes.list(request, done)
  }

  indexes(): readonly IndexDefinition[] | undefined {
    return this.#running?.parts.indexes.definitions
  }

  get tokenBook(): TokenSet {
    const tokens = this.#running?.parts.tokens
    return tokens?.isLoaded ? tokens.book : this.#earlierTokens
  }

  changeToken(request: TokenChange, done: (outcome: TokenChanged | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.tokens.change(request, running.parts.secondCopy.after('tokens', request, done))
  }

  view(request: ViewRequest, done: (outcome: Viewed | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) done(this.#notReady)
    else running.parts.backups.view(request, done)
  }

  /** A repair ends with a start of its member. The answer waits for that, since a restore is likely to follow. */
  repair(request: RepairRequest, done: (outcome: Repaired | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    const member = request.member ?? this.nodeId
    const incarnation = () =>
      this.#serving()?.parts.membership.state.facts.find(({ id }) => id === member)?.incarnation
    const before = incarnation()
    const answer = (outcome: Repaired | Failure): void => {
      const isBehind = outcome.status === 'ok' && outcome.tables > 0 && incarnation() === before
      if (this.#goesOn && (isBehind || !this.#serving()) && this.clock.monotonicMs() < request.deadlineMs)
        this.#ports.scheduler.after(DRAIN_STEP_MS, () => answer(outcome))
      else done(outcome)
    }
    running.parts.backups.repair(request, answer)
  }

  reportActivityOf(source: ActivitySource): void {
    this.#activitySource = source
  }

  activity(deadlineMs: number, done: (outcome: Activity | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.activity.survey(deadlineMs, done)
  }

  usage(request: UsageRequest, done: (outcome: Usage | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.usage.survey(request, done)
  }

  compact(request: CompactRequest, done: (outcome: Compacting | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.usage.compact(request, done)
  }

  ownBuckets(): readonly BucketAmount[] {
    const counts = this.#started?.bucketCounts
    if (counts === undefined || counts.cursor !== undefined) return []
    return largestBuckets(counts.tally.buckets(this.clock.wallMs()), limits.usageMetricBuckets)
  }

  copy(request: CopyRequest, done: (outcome: CopiedRange | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) done(this.#notReady)
    else running.parts.backups.copy(request, done)
  }

  restore(request: RestoreRequest, done: (outcome: Restored | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    const { groups, membership, backups } = running.parts
    const buckets = request.isDryRun ? [] : request.rows.map(({ rowKey }) => splitRowKey(rowKey).bucket)
    const bucket = buckets.find((one) => groups.mustHold(one))
    if (bucket !== undefined)
      return groups.hold({ ...request, bucket, retry: () => this.restore(request, done), refuse: done })
    backups.restore({ ...request, rows: placedIn(membership, request.rows) }, done)
  }

  recordBackup(request: BackupRecord, done: (outcome: Recorded | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) done(this.#notReady)
    else running.parts.backups.record(request, done)
  }

  /** With those that a failing disk has kept this node from saving. They are in effect at the other members. */
  savedBuckets(): readonly SavedBucket[] | undefined {
    return this.#running && savedBuckets(bucketProperties(this.#running.parts.membership.latest.buckets))
  }

  change(request: ChangeRequest | ClusterChangeRequest, done: (outcome: Changed | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    const confirm = running.parts.secondCopy.after('membership', request, done)
    running.parts.membershipService.changes.record(request, (outcome) =>
      confirm(this.#namingStalledDisk(outcome)),
    )
  }

  #namingStalledDisk(outcome: Changed | Failure): Changed | Failure {
    const seconds = Math.round(this.#guard.stalledMs / 1_000)
    if (outcome.status === 'ok' || seconds === 0 || !/^(TIMEOUT|NOT_READY)$/.test(outcome.code))
      return outcome
    const disk = `The disk of ${this.#options.name} has not finished a write for ${seconds} s.`
    return { ...outcome, message: `${outcome.message} ${disk}` }
  }

  acknowledgeLoss(request: LossAcknowledgement, done: (outcome: LossAcknowledged | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    running.parts.losses.acknowledge(request, running.parts.secondCopy.after('losses', request, done))
  }

  setPace(request: PaceRequest, done: (outcome: PaceSet | Failure) => void): void {
    const running = this.#serving()
    if (running === undefined) return done(this.#notReady)
    running.enter()
    const answer = (outcome: Recorded | Failure) =>
      done(outcome.status === 'ok' ? running.parts.pace.answerTo(outcome) : outcome)
    running.parts.pace.set(request, running.parts.secondCopy.after('register', request, answer))
  }

  plan(request: PlanRequest): Planned | Failure {
    const running = this.#serving()
    if (running === undefined) return this.#notReady
    return plan(
      request,
      running.parts.membership,
      running.parts.antiEntropy.treeStore.trees,
      running.parts.peers,
      (after) => running.parts.jobs.demandsOf(after),
      running.parts.partitionSizes.large,
    )
  }

  cluster(): ClusterView {
    const running = this.#running
    if (running !== undefined) return clusterView(running.parts, () => this.#condition(running))
    return { ...NO_CLUSTER, waitsFor: this.#reasons().join('; ') }
  }

  ring(): RingView {
    if (this.#running !== undefined) return ringView(this.#running.parts.membership)
    return { partitions: 0, n: 0, ringDigest: '', members: [], owners: [] }
  }

  ownerLists(): (readonly (readonly string[])[])[] {
    const ring = this.#running?.parts.membership.ring
    return ring?.owners.map((_, partition) => ring.listsOf(partition)) ?? []
  }

  unsettled(isForReadiness = false): readonly string[] {
    const settling = this.#running?.parts.settling
    return (isForReadiness ? settling?.reasonsForReadiness : settling?.reasons) ?? this.#unready()
  }

  health(): Health {
    const reasons = this.#reasons()
    const running = this.#running
    const warnings =
      running === undefined
        ? []
        : warningsOf(this.#guard, running.parts.membership, running.parts.rebuilder.suspectRows)
    const { warning } = this.#foreignCluster
    for (const one of [warning, running?.parts.rollback.warning]) if (one !== undefined) warnings.push(one)
    for (const { why, reason } of running?.parts.identity.conflicts ?? [])
      if (why === 'split') warnings.push(reason)
    return { live: true, ready: reasons.length === 0, reasons, warnings }
  }

  measurements(): Measurements {
    const all = measurements(this.#guard, this.#running?.parts, this.#ports.network)
    return new Map(all).set('lock_waiters', this.locks.size)
  }

  /** The root of each partition's hash tree as hex, '' while it is being built: nodes that hold the same rows have the same. */
  treeRoots(): string[] {
    const trees = this.#running?.parts.antiEntropy.treeStore.trees
    if (trees === undefined) return []
    const root = (partition: number) =>
      trees.isReady(partition) ? trees.roots([partition]).toString('hex') : ''
    return Array.from({ length: trees.shape.partitions }, (_, partition) => root(partition))
  }

  #condition(running: RunningNode): Condition {
    return conditionOf({
      running: running.parts,
      guard: this.#guard,
      ports: this.#ports,
      options: this.#options,
      reasons: this.#unready(),
      knownElsewhere: this.#foreignCluster.warning,
    })
  }

  #unready(): string[] {
    return this.#isDraining ? ['the node is stopping'] : this.#reasons()
  }

  #reasons(): string[] {
    const running = this.#running
    if (running === undefined) return [this.#joinWaitsFor ?? this.#life.refusal(undefined)!]
    const { refusal } = running
    return refusal === undefined ? reasonsNotReady(running.parts, this.#guard) : [refusal]
  }

  get #joinWaitsFor(): string | undefined {
    return this.#life.phase === 'joining' ? this.#joiner?.waitsFor : undefined
  }

  /** Reports the latency of successful requests to the governor, which paces background work by it. */
  #timed<Outcome extends { readonly status: string }>(
    running: RunningNode,
    done: (outcome: Outcome) => void,
  ): (outcome: Outcome) => void {
    const beganMs = running.enter()
    return (outcome) => {
      if (outcome.status === 'ok') running.parts.governor.served(this.#ports.clock.monotonicMs() - beganMs)
      done(outcome)
    }
  }

  /** True if the write stores an expiry, and the time is in doubt for a moment. */
  #cannotStamp({ bucket, expiryMs }: Pick<WriteRequest, 'bucket' | 'expiryMs'>): boolean {
    return expiryMs !== 0 && this.clock.isChecking && (expiryMs ?? this.bucket(bucket)?.ttlMs) !== undefined
  }

  #serving(): RunningNode | undefined {
    return this.#running?.refusal === undefined ? this.#running : undefined
  }

  /** While the node waits for other nodes, the error says why. */
  get #notReady(): Failure {
    const waitsFor = this.#joinWaitsFor
    if (waitsFor !== undefined)
      return { ...NOT_READY, message: `The node is not a member yet: ${waitsFor}; nothing was done.` }
    if (!this.#life.lacksMembership) return NOT_READY
    return { ...NOT_READY, message: `The node does not serve: ${this.#reasons()[0]}; nothing was done.` }
  }

  #on(event: LifeEvent, mistake?: string): void {
    this.#life.on(event, this.#ports.clock.monotonicMs(), mistake)
  }

  #join(startup: Startup, nodeId: string, report: OpenReport, addresses: readonly string[]): void {
    this.#on('join')
    const { incarnation, boot } = report
    this.#hello = { ...this.#hello, nodeId, clusterId: '', boot, incarnation, births: true }
    this.#listen(() => {
      const { name, address, peerAddress, zone, weight, place } = this.#options
      this.#joiner = new Joiner({
        network: this.#ports.network,
        random: this.#ports.random,
        log: this.#ports.log,
        request: { nodeId, name, address, peerAddress, zone, weight, boot, incarnation, place },
        addresses,
        unfit: startup.whyCannotFound(report),
        knownIn: this.#knownIn,
        hearMs: limits.hearMembersMs,
        lastChanceMs: this.#options.lastChanceMs ?? 0,
        begin: () => startup.found(nodeId, report),
        accepted: (...told) => startup.joined(...told, report),
        refused: (message) => this.#startDone({ kind: 'fault', message }),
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
    const fatal = (failure: StartFailure) => this.#fatal(failure)
    const coresChanged = (names: readonly string[]) => this.onCores(names)
    const unready = () => this.#unready()
    const view = () => clusterView(running.parts, () => this.#condition(running))
    const activitySource = () => this.#activitySource
    const founders = this.#joiner?.founders ?? 1
    const inputs = {
      ports: this.#ports,
      guard: this.#guard,
      started,
      options: this.#options,
      founders,
      ...this.#lasting,
    }
    const running: RunningNode = new RunningNode(inputs, this.#life, {
      fatal,
      coresChanged,
      unready,
      view,
      activitySource,
    })
    const { id: nodeId, boot, incarnation } = started.own
    const { births: _, ...hello } = this.#hello
    this.#hello = { ...hello, nodeId, boot, incarnation, clusterId: started.state.birth.clusterId }
    this.#listen(() => {
      this.#joiner = undefined
      this.#started = started
      this.#running = running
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
    if (this.#running === undefined) return this.#hello
    const { membership, identity, rollback } = this.#running.parts
    const { boot, incarnation } = membership.own
    const speaks = admittedVersions(membership.state, speaksOf(membership.own))
    const hello = { ...this.#hello, boot, incarnation, ...announced(speaks) }
    return peerId === undefined
      ? hello
      : { ...hello, ...identity.introduce(peerId, theirs), ...rollback.introduce(peerId) }
  }

  #sink(): NetworkSink {
    return {
      admits: (hello, isDialled) => {
        if (isDialled) this.#joiner?.dialAnswered(hello)
        return this.#life.phase !== 'ended' && (this.#running?.admits(hello, isDialled) ?? true)
      },
      peerUp: (peer, hello) => {
        if (this.#running !== undefined) this.#running.peerUp(peer, hello)
        else {
          this.#strangers.add(peer)
          this.#joiner?.peerUp(peer, hello)
        }
      },
      peerDown: (peer) => {
        if (this.#strangers.delete(peer)) this.#joiner?.peerDown(peer)
        else this.#running?.peerDown(peer)
      },
      frame: (peer, channel, bytes) => this.#frame(peer, channel, bytes),
      drained: (peer) => this.#running?.drained(peer),
      peerDialFailed: (peer) => this.#running?.peerDialFailed(peer),
      dialFailed: (address, reason, text) => {
        this.#joiner?.dialFailed(address, reason, text)
        this.#running?.seedFailed(address, reason)
      },
      dialReached: (address, peer) => {
        this.#joiner?.dialReached(address, peer)
        this.#running?.seedReached(address, peer)
      },
      stranger: (hello) => {
        if (this.#started?.isStandalone === false) this.#running?.parts.identity.metStranger(hello)
      },
      sought: (caller, name) => this.#sought(caller, name),
      refused: (hello, why, reason) =>
        this.#running?.parts.membershipService.versions.refused(hello, why, reason),
    }
  }

  #frame(peer: string, channel: Channel, bytes: Uint8Array): void {
    if (this.#life.phase === 'ended') return
    if (this.#running !== undefined) this.#running.frame(peer, channel, bytes)
    else this.#joiner?.frame(peer, bytes)
  }

  /** A peer expected a node called `name` at this address. That may be this node before it lost its disk. */
  #sought(caller: Hello, name: string): void {
    const { clusterId } = this.#hello
    if (name !== this.#options.name || caller.clusterId === '' || caller.clusterId === clusterId) return
    if (caller.clusterId === this.#givenUp) return
    if (this.#running === undefined) return this.#joiner?.sought(caller)
    if (this.#started!.isStandalone || this.#life.phase === 'switching') return
    const mistake = this.#foreignCluster.reasonToAbandon(caller, this.#running.parts.membership)
    if (mistake !== undefined) this.#abandonCluster(mistake, caller, this.#running)
  }

  /** This node founded its cluster by mistake. It drains its requests, and then joins the caller's cluster if it may. */
  #abandonCluster(mistake: string, caller: Hello, running: RunningNode): void {
    this.#on('switch', mistake)
    const { log, clock, scheduler } = this.#ports
    const { requests, membership } = running.parts
    log.warn('cluster-given-up', { reason: mistake, through: caller.peerAddress })
    const untilMs = clock.monotonicMs() + DRAIN_MS
    const drain = (): void => {
      if (this.#life.isOver) return
      if (!running.isIdle && clock.monotonicMs() < untilMs) return void scheduler.after(DRAIN_STEP_MS, drain)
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
    drain()
  }

  #switchCluster({ peerAddress, clusterId }: Hello, running: RunningNode): void {
    const { network } = this.#ports
    this.#knownIn = clusterId
    this.#givenUp = this.#hello.clusterId
    running.leave()
    this.#running = undefined
    network.setPeers([])
    for (const peer of running.parts.peers.allIds) network.drop(peer, 'the cluster is given up')
    const { incarnation, boot } = this.#guard
    const report = { ...this.#started!.report, incarnation, boot }
    this.#newStartup([...new Set([...this.#options.join, peerAddress])]).rejoin(report)
  }

  /** Saves the reason, so that the next start fails at once, before serving requests. */
  #failPermanently(message: string): void {
    const record = { type: 'system', name: RECORDS.standalone, value: encodeStandalone(message) } as const
    this.#guard.write([record], () => this.#fatal({ kind: 'fault', message }))
  }

  #fatal(failure: StartFailure): void {
    if (this.#life.phase === 'ended' && !(this.#startsAgain && failure.kind === 'stuck')) return
    this.#startsAgain = false
    this.#on('end')
    this.#running?.stop()
    this.#ports.log[failure.kind === 'left' ? 'info' : 'error']('must-stop', { reason: failure.message })
    this.onFatal(failure)
  }

  #close(): void {
    this.#on('end')
    this.#running?.stop()
    const close = () =>
      this.#guard.close(() => {
        this.#networkUp = false
        for (const done of this.#whenClosed.splice(0)) done()
      })
    const save = () => {
      const running = this.#running
      if (running === undefined) close()
      // The trees come last, because they are valid only if nothing is written after them.
      else running.parts.publisher.save(() => running.parts.antiEntropy.treeStore.save(close))
    }
    // Stop the network first: messages that arrive now would be lost, and closing the storage can be slow.
    if (this.#networkUp) this.#ports.network.stop(save)
    else save()
  }
}
