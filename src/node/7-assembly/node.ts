/** What a server can ask of a node. supervisor.ts starts and stops it. */

import type { ErrorCode } from '../../common/errors.js'
import { groupOfKey } from '../../common/groups.js'
import { limits } from '../../common/limits.js'
import type { RequestKind, ShortageJson } from '../../common/status/cluster-json.js'
import { keyHash } from '../../kernel/index.js'
import { type SavedBucket, savedBuckets } from '../../protocol/backups/bucket-list.js'
import { bucketProperties } from '../../protocol/buckets/buckets.js'
import { placesByGroup, rowKeyIn } from '../../protocol/groups/layout.js'
import type { IndexDefinition } from '../../protocol/indexes/definitions.js'
import type { PauseMark } from '../../protocol/liveness/pause-mark.js'
import { largestBuckets } from '../../protocol/replica/bucket-tally.js'
import type { TokenSet } from '../../protocol/tokens/tokens.js'
import { usesTransactions } from '../../protocol/transactions/first-use.js'
import type { BucketAmount } from '../../wire/space.js'
import type {
  ActivitySource,
  BucketView,
  Changed,
  Measurements,
  Recorded,
  Repaired,
  TokenHistory,
} from '../1-base/api/administration.js'
import type { ClusterView, Health, RingView } from '../1-base/api/cluster-view.js'
import type { Database } from '../1-base/api/database.js'
import type { Failure } from '../1-base/api/requests.js'
import { NO_CLUSTER } from '../1-base/api/view-codec.js'
import type { NodeOptions, NodePorts } from '../1-base/options.js'
import { ClusterClock } from '../3-cluster/time/cluster-clock.js'
import type { FirstToken } from '../3-cluster/tokens/first-token.js'
import type { TokenMonitor } from '../3-cluster/tokens/token-monitor.js'
import { plan } from '../4-upkeep/rebalance/planning.js'
import { LockWaiters } from '../6-features/atomic/lock-waiters.js'
import { placedIn } from '../6-features/backups/restorer.js'
import { withinTermLimit } from '../6-features/indexes/term-limit.js'
import { measurements } from './collect-metrics.js'
import { GATES, type GatedCall, passesGates, type RequestOf, unlessPaused } from './gates.js'
import { Supervisor } from './supervisor.js'
import { clusterView, explainPlacement, ringView } from './views.js'
import type { InnerPorts } from './wiring/base.js'
import { textsOf } from './wiring/conditions.js'
import type { NodeParts } from './wiring/parts.js'

export class RotundaNode implements Database {
  /** Starts and stops the node. */
  readonly supervisor: Supervisor
  readonly locks: LockWaiters
  /** Shows the cluster's time. The server stamps requests by it. */
  readonly clock: ClusterClock
  readonly #ports: InnerPorts
  #activitySource: ActivitySource | undefined

  constructor(ports: NodePorts, options: NodeOptions) {
    this.clock = new ClusterClock(ports.clock, ports.log, options.sharesClock)
    this.#ports = { ...ports, clock: this.clock }
    this.supervisor = new Supervisor(ports, options, this, () => this.#activitySource)
    this.locks = new LockWaiters({ ...this.#ports, bugs: this.supervisor.lasting.bugs, database: this })
  }

  get #parts(): NodeParts | undefined {
    return this.supervisor.running?.parts
  }

  get requestLimit(): number {
    return this.#parts?.requests.admission.limit ?? limits.requestsInFlight
  }

  get pauseMark(): PauseMark | undefined {
    return this.#enter()?.peerMonitor.pauseMark
  }

  get largestRowBytes(): number {
    return this.supervisor.guard.bounds.seenBytes
  }

  admits(inProgress: number, headroom: number): boolean {
    const sharing = this.#parts?.atomicKeys.sharing ?? 0
    return this.#parts?.requests.admission.admits(inProgress - sharing, headroom) ?? true
  }

  crowded(of: ShortageJson['of'], isRefused: boolean, heaviest?: ShortageJson['heaviest']): void {
    this.#parts?.clientOutcomes.crowded(of, isRefused, heaviest)
  }

  flooded(caller: string, underWay: number, isAlone: boolean): void {
    this.#parts?.clientOutcomes.flooded(caller, underWay, isAlone)
  }

  retryAfterSeconds(): number {
    return this.#parts?.requests.admission.retryAfterSeconds() ?? 1
  }

  /** Refusals during a start or stop are part of a planned restart. `health` reports a node that stays unready. */
  answered(kind: RequestKind, error: ErrorCode | undefined): void {
    if (error === 'NOT_READY' && this.supervisor.serving === undefined) return
    this.#parts?.clientOutcomes.count(kind, error)
  }

  countBug(): void {
    this.supervisor.lasting.bugs.count++
  }

  /**
   * Takes a request through its gates (gates.ts). `run` must answer through `timed` or `untimed`. The first reports the
   * latency of a success to the governor, which paces background work by it.
   */
  #admit<Call extends GatedCall, Outcome extends { readonly status: string }>(
    call: Call,
    request: RequestOf<Call>,
    done: (outcome: Outcome | Failure) => void,
    run: (parts: NodeParts, timed: typeof done, untimed: typeof done) => void,
  ): void {
    const [gates, running] = [GATES[call], this.supervisor.serving]
    if (running === undefined) {
      const retry = (): void => this[call](request as never, done as never)
      const refuse = () => done({ ...this.supervisor.notReady, ...gates.refusal })
      if (gates.neverWaits || gates.isUnsafeLate?.(request)) return refuse()
      return this.supervisor.hold(request.deadlineMs, retry, refuse)
    }
    const { parts } = running
    const beganMs = running.enter()
    const mark = parts.peerMonitor.pauseMark
    parts.bugs.guard<Outcome>(request.deadlineMs, done, (answer) => {
      const retry = (): void => this[call](request as never, answer as never)
      if (!passesGates(gates, request, running, mark, answer, retry)) return
      const timed: typeof done = (outcome) => {
        if (outcome.status === 'ok') parts.governor.served(this.clock.monotonicMs() - beganMs)
        answer(outcome)
      }
      const puts = gates.largePuts?.(request, parts.requests.replica.indexBuilds.hasTuples)
      if (puts === undefined) return run(parts, timed, answer)
      const write = unlessPaused(mark, answer, () => run(parts, timed, answer))
      const check = (at: number): void =>
        at === puts.length ? write() : withinTermLimit(parts.requests, puts[at]!, answer, () => check(at + 1))
      check(0)
    })
  }

  /** The only gate of all other requests. Undefined unless the node serves. */
  #enter(refuse?: (failure: Failure) => void): NodeParts | undefined {
    const running = this.supervisor.serving
    if (running === undefined) refuse?.(this.supervisor.notReady)
    else running.enter()
    return running?.parts
  }

  readonly get: Database['get'] = (request, done) =>
    this.#admit('get', request, done, ({ requests }, timed) => requests.coordinator.get(request, timed))

  readonly write: Database['write'] = (request, done) =>
    this.#admit('write', request, done, ({ requests }, timed) => requests.coordinator.write(request, timed))

  readonly changeDocument: Database['changeDocument'] = (request, done) =>
    this.#admit('changeDocument', request, done, ({ requests }, timed) =>
      requests.coordinator.changeDocument(request, timed),
    )

  readonly atomic: Database['atomic'] = (request, done) =>
    this.#admit('atomic', request, done, ({ atomicKeys }, timed, untimed) =>
      // The wait for a turn says nothing about the node's load.
      atomicKeys.request(request, request.waitedMs === undefined ? timed : untimed),
    )

  /** Its time includes the waits for other transactions, so the governor does not get it. */
  readonly transaction: Database['transaction'] = (request, done) =>
    this.#admit('transaction', request, done, ({ transactions }, _, untimed) =>
      transactions.request(request, untimed),
    )

  readonly list: Database['list'] = (request, done) => {
    // Long pages are bulk work, as of an export. Their times would hide how long other clients wait.
    const isShort = request.limit <= limits.listPageKeysDefault
    this.#admit('list', request, done, ({ listing }, timed, untimed) =>
      listing.begin(request, this.clock.monotonicMs(), isShort ? timed : untimed),
    )
  }

  readonly bucketNames: Database['bucketNames'] = (request, done) =>
    this.#admit('bucketNames', request, done, ({ bucketNames }, _, untimed) => bucketNames(request, untimed))

  readonly watch: Database['watch'] = (request, wake) => {
    const parts = this.#enter()
    if (parts === undefined) return this.supervisor.notReady
    return 'window' in request ? parts.windows.begin(request, wake) : parts.watches.begin(request, wake)
  }

  readonly explain: Database['explain'] = (request, done) => {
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
    return this.supervisor.hello.clusterId
  }

  get nodeId(): string {
    return this.supervisor.hello.nodeId
  }

  get isSick(): boolean {
    return this.#parts?.healthProbes.isSick === true
  }

  /** For test clusters, where one test's faults must not reach the next. */
  forgetSickness(): void {
    this.#parts?.healthProbes.forgetAll()
  }

  get zone(): string | undefined {
    const membership = this.#parts?.membership
    if (membership === undefined) return this.supervisor.lastKnown?.zone
    return membership.ring.hasZones ? membership.ring.zones.of(membership.self) : undefined
  }

  bucket(bucket: Uint8Array): BucketView | undefined {
    return this.#parts?.buckets.view(bucket)
  }

  readonly setBucket: Database['setBucket'] = (request, done) =>
    this.#admit('setBucket', request, done, ({ buckets, secondCopy }, _, untimed) =>
      buckets.put(request, secondCopy.after('membership', request, untimed, { isForAll: true })),
    )

  readonly changeIndex: Database['changeIndex'] = (request, done) => {
    const parts = this.#enter(done)
    parts?.indexes.change(request, parts.secondCopy.after('indexes', request, done))
  }

  readonly listIndexes: Database['listIndexes'] = (request, done) =>
    this.#enter(done)?.indexes.list(request, done)

  indexes(): readonly IndexDefinition[] | undefined {
    return this.#parts?.indexes.definitions
  }

  get tokenBook(): TokenSet {
    const tokens = this.#parts?.tokens
    return tokens?.isLoaded ? tokens.book : this.supervisor.tokens
  }

  get tokenHistory(): TokenHistory {
    const { running, tokenHistory } = this.supervisor
    if (running === undefined) return tokenHistory
    if (running.parts.tokens.stored.length > 0) return 'some'
    return running.hasServed ? 'none' : tokenHistory
  }

  get notReady(): Failure {
    return this.supervisor.notReady
  }

  get firstToken(): FirstToken | undefined {
    return this.#parts?.firstToken
  }

  get tokenMonitor(): TokenMonitor | undefined {
    return this.#parts?.tokenMonitor
  }

  readonly changeToken: Database['changeToken'] = (request, done) => {
    const parts = this.#enter(done)
    parts?.firstToken.check(request, done, () =>
      parts.tokens.change(request, parts.secondCopy.after('tokens', request, done)),
    )
  }

  readonly view: Database['view'] = (request, done) => this.#enter(done)?.backups.view(request, done)

  /** A repair ends with a start of its member. The answer waits for that, since a restore is likely to follow. */
  readonly repair: Database['repair'] = (request, done) => {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const member = request.member ?? this.nodeId
    const incarnation = () =>
      this.supervisor.serving?.parts.membership.state.facts.find(({ id }) => id === member)?.incarnation
    const before = incarnation()
    const answer = (outcome: Repaired | Failure): void => {
      const isBehind = outcome.status === 'ok' && outcome.tables > 0 && incarnation() === before
      const [again, finish] = [() => answer(outcome), () => done(outcome)]
      if (isBehind || !this.supervisor.serving) this.supervisor.retryUntil(request.deadlineMs, again, finish)
      else finish()
    }
    parts.backups.repair(request, answer)
  }

  reportActivityOf(source: ActivitySource): void {
    this.#activitySource = source
  }

  readonly activity: Database['activity'] = (deadlineMs, done) =>
    this.#enter(done)?.activity.survey(deadlineMs, done)

  readonly usage: Database['usage'] = (request, done) => this.#enter(done)?.usage.survey(request, done)

  readonly compact: Database['compact'] = (request, done) => this.#enter(done)?.usage.compact(request, done)

  ownBuckets(): readonly BucketAmount[] {
    const counts = this.supervisor.started?.bucketCounts
    if (counts === undefined || counts.cursor !== undefined) return []
    return largestBuckets(counts.tally.buckets(this.clock.wallMs()), limits.usageMetricBuckets)
  }

  readonly copy: Database['copy'] = (request, done) => this.#enter(done)?.backups.copy(request, done)

  readonly restore: Database['restore'] = (request, done) =>
    this.#admit('restore', request, done, ({ backups, membership }, _, untimed) =>
      backups.restore({ ...request, rows: placedIn(membership, request.rows) }, untimed),
    )

  readonly recordBackup: Database['recordBackup'] = (request, done) =>
    this.#enter(done)?.backups.record(request, done)

  /** With those that a failing disk has kept this node from saving. They are in effect at the other members. */
  savedBuckets(): readonly SavedBucket[] | undefined {
    return this.#parts && savedBuckets(bucketProperties(this.#parts.membership.latest.buckets))
  }

  get usesTransactions(): boolean {
    return this.#parts !== undefined && usesTransactions(this.#parts.membership.latest)
  }

  readonly change: Database['change'] = (request, done) => {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const confirm = parts.secondCopy.after('membership', request, done)
    parts.membershipService.changes.record(request, (outcome) => confirm(namingStalledDisk(outcome, parts)))
  }

  readonly acknowledgeLoss: Database['acknowledgeLoss'] = (request, done) => {
    const parts = this.#enter(done)
    parts?.losses.acknowledge(request, parts.secondCopy.after('losses', request, done))
  }

  readonly setPace: Database['setPace'] = (request, done) => {
    const parts = this.#enter(done)
    if (parts === undefined) return
    const answer = (outcome: Recorded | Failure) =>
      done(outcome.status === 'ok' ? parts.pace.answerTo(outcome) : outcome)
    parts.pace.set(request, parts.secondCopy.after('register', request, answer))
  }

  readonly plan: Database['plan'] = (request) => {
    const parts = this.#enter()
    if (parts === undefined) return this.supervisor.notReady
    return plan(
      request,
      parts.membership,
      parts.antiEntropy.treeStore.trees,
      parts.peers,
      (after) => parts.jobs.demandsOf(after),
      parts.partitionSizes.large,
      this.tokenBook.live,
    )
  }

  /** Its cluster may be closed, so it shows no more than a node without one: why it waits. */
  get #hidesCluster(): boolean {
    const { running } = this.supervisor
    return running?.lacksTokens === true && running.phase === 'greeting'
  }

  cluster(): ClusterView {
    const { lastKnown, running, phase } = this.supervisor
    if (lastKnown !== undefined) return lastKnown.cluster
    if (running === undefined)
      return { ...NO_CLUSTER, waitsFor: this.supervisor.reasons()[0], isUnknown: phase !== 'joining' }
    if (this.#hidesCluster)
      return { ...NO_CLUSTER, waitsFor: running.refusal, isUnknown: !running.parts.tokens.isLoaded }
    const view = clusterView(running.parts)
    return running.phase === 'lost' ? { ...view, waitsFor: running.refusal } : view
  }

  ring(): RingView {
    const known = this.supervisor.lastKnown?.ring ?? (this.#parts && ringView(this.#parts.membership))
    return known ?? { partitions: 0, n: 0, ringDigest: '', members: [], owners: [] }
  }

  ownerLists(): (readonly (readonly string[])[])[] {
    const ring = this.#parts?.membership.ring
    return ring?.owners.map((_, partition) => ring.listsOf(partition)) ?? []
  }

  unsettled(isForReadiness = false): readonly string[] {
    const parts = this.#parts
    return (isForReadiness ? parts?.readiness.probe() : parts?.settling.reasons) ?? this.supervisor.unready()
  }

  health(): Health {
    const reasons = this.supervisor.reasons()
    const [parts, { warning }] = [this.#parts, this.supervisor.lasting.foreignCluster]
    const warnings = parts ? textsOf('warning', parts) : warning ? [warning] : []
    return { live: true, ready: reasons.length === 0, reasons, warnings }
  }

  measurements(): Measurements {
    const all = measurements(
      this.supervisor.guard,
      this.#hidesCluster ? undefined : this.#parts,
      this.#ports.network,
    )
    return new Map(all).set('lock_waiters', this.locks.size)
  }

  /** The root of each partition's hash tree as hex, '' while it is being built: nodes that hold the same rows have the same. */
  treeRoots(): string[] {
    const trees = this.#parts?.antiEntropy.treeStore.trees
    if (trees === undefined) return []
    const root = (partition: number) =>
      trees.isReady(partition) ? trees.roots([partition]).toString('hex') : ''
    return Array.from({ length: trees.shape.partitions }, (_, partition) => root(partition))
  }
}

function namingStalledDisk(outcome: Changed | Failure, { guard, options }: NodeParts): Changed | Failure {
  const seconds = Math.round(guard.stalledMs / 1_000)
  if (outcome.status === 'ok' || seconds === 0 || !/^(TIMEOUT|NOT_READY)$/.test(outcome.code)) return outcome
  const disk = `The disk of ${options.name} has not finished a ${guard.stalledIn} for ${seconds} s.`
  return { ...outcome, message: `${outcome.message} ${disk}` }
}
