/** A node's entry points for the server. It also starts, joins and stops, as its life cycle (protocol/life-cycle.ts) decides. */

import type { ErrorCode } from '../common/errors.js'
import { groupOfKey } from '../common/groups.js'
import { limits } from '../common/limits.js'
import type { RequestKind, ShortageJson } from '../common/status/cluster-json.js'
import { keyHash } from '../kernel/index.js'
import type { Channel, Hello, NetworkSink } from '../ports/network.js'
import { type SavedBucket, savedBuckets } from '../protocol/backups/bucket-list.js'
import { bucketProperties } from '../protocol/buckets/buckets.js'
import { placesByGroup, rowKeyIn } from '../protocol/groups/layout.js'
import type { IndexDefinition } from '../protocol/indexes/definitions.js'
import { isYoung } from '../protocol/joining/bootstrap.js'
import { decideSwitch, LifeCycle, type LifeEvent } from '../protocol/life-cycle.js'
import { admittedVersions, speaksOf } from '../protocol/membership/versions.js'
import { largestBuckets } from '../protocol/replica/bucket-tally.js'
import type { TokenSet } from '../protocol/tokens/tokens.js'
import type { BucketAmount } from '../wire/space.js'
import { announced, SPEAKS } from '../wire/versions.js'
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
import type { ClusterView, Health, RingView } from './cluster-view.js'
import { measurements } from './collect-metrics.js'
import type { Database } from './database.js'
import { GATES, type GatedCall, passGates, type RequestOf, refusalAt } from './gates.js'
import { Joiner, recoveryAdvice } from './joining/joiner.js'
import type { NodeOptions, NodePorts, StartFailure } from './options.js'
import { plan } from './rebalance/planning.js'
import { encodeStandalone, outlasts, RECORDS } from './records.js'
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
import { Restart } from './restart.js'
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
import type { TokenMonitor } from './tokens/token-monitor.js'
import { NO_CLUSTER } from './view-codec.js'
import { clusterView, explainPlacement, ringView } from './views.js'
import { type InnerPorts, type Lasting, lastingParts } from './wiring/base.js'
import { textsOf } from './wiring/conditions.js'
import type { NodeParts } from './wiring/parts.js'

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
  readonly #restart: Restart
  #isDraining = false
  #networkUp = false
  #started: Started | undefined
  /** The id of the cluster that this node is switching to. */
  #knownIn: string | undefined
  /** The id of the cluster that it has given up for that one. Its last members may still call. */
  #givenUp: string | undefined
  #startDone: (failure?: StartFailure) => void = () => {}

  constructor(ports: NodePorts, options: NodeOptions) {
    this.clock = new ClusterClock(ports.clock, ports.log, options.sharesClock)
    this.#ports = { ...ports, clock: this.clock }
    this.#options = options
    this.locks = new LockWaiters({ ...this.#ports, database: this })
    this.#lasting = lastingParts(this.#ports)
    this.#storagePorts = ports
    this.#guard = this.#newGuard()
    this.#restart = new Restart({
      ...this.#ports,
      node: this,
      isOver: () => this.#life.isOver,
      endRun: (done) => this.#endRun(done),
      startRun: () => this.#startAgain(),
    })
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
      lostRows: (report) => this.#lostRows(report),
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

  #lostRows(report: ReopenReport): void {
    const running = this.#running
    if (this.#life.isOver) return
    if (running === undefined || this.#life.phase === 'switching')
      return this.#fatal({ kind: 'fault', message: LOST_AT_START })
    this.#restart.begin()
    running.parts.tableRepair.ended(report)
  }

  #startAgain(): void {
    this.#running!.leave()
    this.#running = undefined
    this.#life = new LifeCycle()
    this.#guard = this.#newGuard(this.#guard.stats)
    this.#newStartup(this.#options.join).begin()
  }

  /** The node will stop soon. It still serves, but other members must not count on it. */
  drain(): void {
    this.#isDraining = true
  }

  /** Refuses new requests, lets those in flight finish, writes what is queued, closes storage and network. */
  stop(done: () => void): void {
    this.#restart.callOff(this.#running)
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
    return this.#guard.bounds.seenBytes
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

  /**
   * Takes a request through its gates (gates.ts). `timed` answers like `done`, and reports the latency of a success to
   * the governor, which paces background work by it.
   */
  #admit<Call extends Exclude<GatedCall, 'watch'>, Outcome extends { readonly status: string }>(
    call: Call,
    request: RequestOf<Call>,
    done: (outcome: Outcome | Failure) => void,
    run: (parts: NodeParts, timed: typeof done) => void,
  ): void {
    const [gates, running] = [GATES[call], this.#serving()]
    const retry = (): void => this[call](request as never, done as never)
    if (running === undefined) {
      const refuse = () => done({ ...this.#notReady, ...gates.refusal })
      if (gates.neverWaits || gates.isUnsafeLate?.(request)) return refuse()
      return this.#restart.hold(request.deadlineMs, retry, refuse)
    }
    const [{ parts }, beganMs] = [running, running.enter()]
    const timed: typeof done = (outcome) => {
      if (outcome.status === 'ok') parts.governor.served(this.clock.monotonicMs() - beganMs)
      done(outcome)
    }
    passGates(gates, request, running, { refuse: done, retry, run: () => run(parts, timed) })
  }

  /** The only gate of all other requests. Undefined unless the node serves. */
  #enter(refuse?: (failure: Failure) => void): NodeParts | undefined {
    const running = this.#serving()
    if (running === undefined) refuse?.(this.#notReady)
    else running.enter()
    return running?.parts
  }

  get(request: GetRequest, done: (outcome: Found | Failure) => void): void {
    this.#admit('get', request, done, ({ requests }, timed) => requests.coordinator.get(request, timed))
  }

  write(request: WriteRequest, done: (outcome: Written | Failure) => void): void {
    this.#admit('write', request, done, ({ requests }, timed) => requests.coordinator.write(request, timed))
  }

  changeDocument(request: DocumentRequest, done: (outcome: Written | Failure) => void): void {
    this.#admit('changeDocument', request, done, ({ requests }, timed) =>
      requests.coordinator.changeDocument(request, timed),
    )
  }

  atomic(request: AtomicRequest, done: (outcome: AtomicDone | Failure) => void): void {
    this.#admit('atomic', request, done, ({ atomicKeys }, timed) => atomicKeys.request(request, timed))
  }

  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void {
    // Long pages are bulk work, as of an export. Their times would hide how long other clients wait.
    const isShort = request.limit <= limits.listPageKeysDefault
    this.#admit('list', request, done, ({ listing }, timed) =>
      listing.begin(request, this.clock.monotonicMs(), isShort ? timed : done),
    )
  }

  bucketNames(request: BucketNamesRequest, done: (outcome: BucketsFound | Failure) => void): void {
    this.#admit('bucketNames', request, done, ({ bucketNames }) => bucketNames.ask(request, done))
  }

  watch(request: WatchRequest, wake: () => void): Watch | Failure {
    const parts = this.#enter()
    if (parts === undefined) return this.#notReady
    return refusalAt(GATES.watch, request, this.#running!) ?? parts.watches.begin(request, wake)
  }

  explain(request: ExplainRequest, done: (outcome: Explained | Failure) => void): void {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const { bucket, key, deadlineMs } = request
    const rowKey = rowKeyIn(parts.membership, bucket, key)
    const group = placesByGroup(parts.membership, bucket) ? groupOfKey(key) : undefined
    const where = explainPlacement(parts.membership, rowKey)
    parts.requests.coordinator.explain(rowKey, deadlineMs, (answers) =>
      done({ ...where(keyHash(bucket, group ?? key), answers), ...(group && { group }) }),
    )
  }

  get clusterId(): string {
    return this.#hello.clusterId
  }

  get nodeId(): string {
    return this.#hello.nodeId
  }

  get isSick(): boolean {
    return this.#running?.parts.healthProbes.isSick === true
  }

  /** For test clusters, where one test's faults must not reach the next. */
  forgetSickness(): void {
    this.#running?.parts.healthProbes.forgetAll()
  }

  get zone(): string | undefined {
    const membership = this.#running?.parts.membership
    if (membership === undefined) return this.#lastKnown?.zone
    return membership.ring.hasZones ? membership.ring.zones.of(membership.self) : undefined
  }

  bucket(bucket: Uint8Array): BucketView | undefined {
    return this.#running?.parts.buckets.view(bucket)
  }

  setBucket(request: BucketRequest, done: (outcome: BucketSet | Failure) => void): void {
    this.#admit('setBucket', request, done, ({ buckets, secondCopy }) =>
      buckets.put(request, secondCopy.after('membership', request, done)),
    )
  }

  changeIndex(request: IndexChange, done: (outcome: Recorded | Failure) => void): void {
    const parts = this.#enter(done)
    parts?.indexes.change(request, parts.secondCopy.after('indexes', request, done))
  }

  listIndexes(request: IndexesRequest, done: (outcome: IndexesListed | Failure) => void): void {
    this.#enter(done)?.indexes.list(request, done)
  }

  indexes(): readonly IndexDefinition[] | undefined {
    return this.#running?.parts.indexes.definitions
  }

  get tokenBook(): TokenSet {
    const tokens = this.#running?.parts.tokens
    return tokens?.isLoaded ? tokens.book : this.#restart.tokens
  }

  get tokenMonitor(): TokenMonitor | undefined {
    return this.#running?.parts.tokenMonitor
  }

  changeToken(request: TokenChange, done: (outcome: TokenChanged | Failure) => void): void {
    const parts = this.#enter(done)
    parts?.tokens.change(request, parts.secondCopy.after('tokens', request, done))
  }

  view(request: ViewRequest, done: (outcome: Viewed | Failure) => void): void {
    this.#enter(done)?.backups.view(request, done)
  }

  /** A repair ends with a start of its member. The answer waits for that, since a restore is likely to follow. */
  repair(request: RepairRequest, done: (outcome: Repaired | Failure) => void): void {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const member = request.member ?? this.nodeId
    const incarnation = () =>
      this.#serving()?.parts.membership.state.facts.find(({ id }) => id === member)?.incarnation
    const before = incarnation()
    const answer = (outcome: Repaired | Failure): void => {
      const isBehind = outcome.status === 'ok' && outcome.tables > 0 && incarnation() === before
      const [again, finish] = [() => answer(outcome), () => done(outcome)]
      if (isBehind || !this.#serving()) this.#restart.retryUntil(request.deadlineMs, again, finish)
      else finish()
    }
    parts.backups.repair(request, answer)
  }

  reportActivityOf(source: ActivitySource): void {
    this.#activitySource = source
  }

  activity(deadlineMs: number, done: (outcome: Activity | Failure) => void): void {
    this.#enter(done)?.activity.survey(deadlineMs, done)
  }

  usage(request: UsageRequest, done: (outcome: Usage | Failure) => void): void {
    this.#enter(done)?.usage.survey(request, done)
  }

  compact(request: CompactRequest, done: (outcome: Compacting | Failure) => void): void {
    this.#enter(done)?.usage.compact(request, done)
  }

  ownBuckets(): readonly BucketAmount[] {
    const counts = this.#started?.bucketCounts
    if (counts === undefined || counts.cursor !== undefined) return []
    return largestBuckets(counts.tally.buckets(this.clock.wallMs()), limits.usageMetricBuckets)
  }

  copy(request: CopyRequest, done: (outcome: CopiedRange | Failure) => void): void {
    this.#enter(done)?.backups.copy(request, done)
  }

  restore(request: RestoreRequest, done: (outcome: Restored | Failure) => void): void {
    this.#admit('restore', request, done, ({ backups, membership }) =>
      backups.restore({ ...request, rows: placedIn(membership, request.rows) }, done),
    )
  }

  recordBackup(request: BackupRecord, done: (outcome: Recorded | Failure) => void): void {
    this.#enter(done)?.backups.record(request, done)
  }

  /** With those that a failing disk has kept this node from saving. They are in effect at the other members. */
  savedBuckets(): readonly SavedBucket[] | undefined {
    return this.#running && savedBuckets(bucketProperties(this.#running.parts.membership.latest.buckets))
  }

  change(request: ChangeRequest | ClusterChangeRequest, done: (outcome: Changed | Failure) => void): void {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const confirm = parts.secondCopy.after('membership', request, done)
    parts.membershipService.changes.record(request, (outcome) => confirm(this.#namingStalledDisk(outcome)))
  }

  #namingStalledDisk(outcome: Changed | Failure): Changed | Failure {
    const seconds = Math.round(this.#guard.stalledMs / 1_000)
    if (outcome.status === 'ok' || seconds === 0 || !/^(TIMEOUT|NOT_READY)$/.test(outcome.code))
      return outcome
    const disk = `The disk of ${this.#options.name} has not finished a ${this.#guard.stalledIn} for ${seconds} s.`
    return { ...outcome, message: `${outcome.message} ${disk}` }
  }

  acknowledgeLoss(request: LossAcknowledgement, done: (outcome: LossAcknowledged | Failure) => void): void {
    const parts = this.#enter(done)
    parts?.losses.acknowledge(request, parts.secondCopy.after('losses', request, done))
  }

  setPace(request: PaceRequest, done: (outcome: PaceSet | Failure) => void): void {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const answer = (outcome: Recorded | Failure) =>
      done(outcome.status === 'ok' ? parts.pace.answerTo(outcome) : outcome)
    parts.pace.set(request, parts.secondCopy.after('register', request, answer))
  }

  plan(request: PlanRequest): Planned | Failure {
    const parts = this.#enter()
    if (parts === undefined) return this.#notReady
    return plan(
      request,
      parts.membership,
      parts.antiEntropy.treeStore.trees,
      parts.peers,
      (after) => parts.jobs.demandsOf(after),
      parts.partitionSizes.large,
    )
  }

  get #lastKnown() {
    return this.#restart.lastKnown(this.#running)
  }

  cluster(): ClusterView {
    const running = this.#running
    if (this.#lastKnown !== undefined) return this.#lastKnown.cluster
    if (running === undefined)
      return { ...NO_CLUSTER, waitsFor: this.#reasons()[0], isUnknown: this.#life.phase !== 'joining' }
    const view = clusterView(running.parts)
    return running.phase === 'lost' ? { ...view, waitsFor: running.refusal } : view
  }

  ring(): RingView {
    if (this.#lastKnown !== undefined) return this.#lastKnown.ring
    if (this.#running !== undefined) return ringView(this.#running.parts.membership)
    return { partitions: 0, n: 0, ringDigest: '', members: [], owners: [] }
  }

  ownerLists(): (readonly (readonly string[])[])[] {
    const ring = this.#running?.parts.membership.ring
    return ring?.owners.map((_, partition) => ring.listsOf(partition)) ?? []
  }

  unsettled(isForReadiness = false): readonly string[] {
    const parts = this.#running?.parts
    return (isForReadiness ? parts?.readiness.probe() : parts?.settling.reasons) ?? this.#unready()
  }

  health(): Health {
    const reasons = this.#reasons()
    const [parts, { warning }] = [this.#running?.parts, this.#lasting.foreignCluster]
    const warnings = parts ? textsOf('warning', parts) : warning ? [warning] : []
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

  #unready(): string[] {
    return this.#isDraining ? ['the node is stopping'] : this.#reasons()
  }

  #reasons(): string[] {
    const running = this.#running
    if (running === undefined) return [this.#joinWaitsFor ?? this.#life.refusal(undefined)!]
    const { refusal } = running
    return refusal === undefined ? textsOf('unready', running.parts) : [refusal]
  }

  get #joinWaitsFor(): string | undefined {
    return this.#life.phase === 'joining' ? this.#joiner?.waitsFor : undefined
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
    this.#restart.forget()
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
    const view = () => clusterView(running.parts)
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
      isStopping: () => this.#isDraining || this.#life.isOver,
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
    const mistake = this.#lasting.foreignCluster.reasonToAbandon(caller, this.#running.parts.membership)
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
    if (this.#life.phase === 'ended' && !(this.#restart.isPending && failure.kind === 'stuck')) return
    this.#restart.callOff(this.#running)
    this.#on('end')
    this.#running?.stop()
    this.#ports.log[failure.kind === 'left' && !failure.unmerged ? 'info' : 'error']('must-stop', {
      reason: failure.message,
    })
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
