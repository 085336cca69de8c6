/**
 * Opens the storage, reads the node's identity, and resumes, founds or joins a cluster. A directory that is unreadable
 * or has lost its identity never starts as if it were empty.
 */

import { isCoreName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import { unlessMalformed } from '../../formats/records.js'
import { rangeText, type SupportedVersions } from '../../formats/version-ranges.js'
import type { EngineErrorKind } from '../../ports/engine.js'
import type { Trees } from '../../protocol/anti-entropy/trees.js'
import { decideResume, decideStart } from '../../protocol/life-cycle.js'
import { removalMessage } from '../../protocol/membership/replacement.js'
import type { ClusterState, MemberFacts, Start } from '../../protocol/membership/state.js'
import { isSoleMember, mergeStates, presentMembers, removed } from '../../protocol/membership/state.js'
import { decodeState, encodeState } from '../../protocol/membership/state-codec.js'
import { tableOf } from '../../protocol/membership/table.js'
import { asFacts } from '../../protocol/membership/versions.js'
import { GcHistory } from '../../protocol/tombstone-gc/history.js'
import type { JoinAnswer } from '../../wire/messages.js'
import { SPEAKS } from '../../wire/versions.js'
import type { NodeOptions, NodePorts, StartFailure } from '../1-base/options.js'
import type { Identity } from '../1-base/records.js'
import {
  DROPS_AT_SWITCH,
  decodeIdentity,
  decodeStandalone,
  decodeStarts,
  encodeIdentity,
  encodeStandalone,
  encodeStarts,
  INDEX_HAS_GAPS,
  NO_STAMP,
  READ_AT_START,
  RECORDS,
  SET,
  takenFor,
  validStamp,
} from '../1-base/records.js'
import type { OpenReport, StorageGuard, WriteOperation } from '../1-base/storage/index.js'
import { BucketCounts } from './replica/bucket-counts.js'
import { IndexBuilds } from './replica/index-builds.js'
import { UnseenRanges } from './replica/tombstones.js'
import { loadTrees, saysIndexHasGaps } from './replica/tree-store.js'

const DEFAULT_N = 3
const DEFAULT_PARTITIONS = 256

/** Remembers `newCluster`, so that later starts do not need it. */
const STANDALONE: WriteOperation = { type: 'system', name: RECORDS.standalone, value: encodeStandalone('') }
const FORGOT_OTHERS: WriteOperation = { type: 'system', name: RECORDS.forgotOthers, value: SET }
const INDEX_GAPS: WriteOperation = { type: 'system', name: RECORDS.trees, value: INDEX_HAS_GAPS }

/** Everything that a running node starts from. */
export interface Started {
  readonly report: OpenReport
  readonly state: ClusterState
  readonly own: MemberFacts
  /** The latest starts in this directory, this one last. */
  readonly starts: readonly Start[]
  readonly hasRows: boolean
  readonly freshlyJoined: boolean
  /** The event that begins this run's life cycle. */
  readonly event: 'lose' | 'ask' | 'greet'
  /** The membership was lost with other rows: nothing is served before a member was heard. */
  readonly forgotOthers: boolean
  /** Index rows may have been lost with a damaged table. */
  readonly indexHasGaps: boolean
  /** Progress of a rebuild that was under way. */
  readonly rebuild: Uint8Array | undefined
  /** What that rebuild had of each partition. */
  readonly copies: Uint8Array | undefined
  /** The partitions that were copied here for a move. */
  readonly arrived: Uint8Array | undefined
  readonly trees: Trees
  readonly treeTurn: Uint8Array | undefined
  /** Where tombstones of earlier starts may be. */
  readonly unseen: UnseenRanges
  readonly bucketCounts: BucketCounts
  readonly indexBuilds: IndexBuilds
  readonly wasCompacting: boolean
  /** Undefined where none is kept. */
  readonly history: GcHistory
  /** The change log that an earlier run has saved. */
  readonly changeLog: Uint8Array | undefined
  readonly logHistory: Uint8Array | undefined
  /** The record of the members' progress. */
  readonly progress: Uint8Array | undefined
  /** A separate cluster is intended, even if another one knows this node. */
  readonly isStandalone: boolean
}

export interface StartupListener {
  /** No cluster is known here: ask to join with this id, then call `joined`. */
  join(nodeId: string, report: OpenReport): void
  started(started: Started): void
  failed(failure: StartFailure): void
}

export class Startup {
  readonly #ports: NodePorts
  readonly #options: NodeOptions
  readonly #guard: StorageGuard
  readonly #listener: StartupListener
  #hasRows = false
  /** The node's own records by name, a damaged one as records.ts takes it. */
  readonly #records = new Map<string, Uint8Array | undefined>()
  #history: GcHistory | undefined
  #isStandalone = false
  /** The directory belonged to an abandoned cluster. */
  #isRejoining = false
  /** Why a record that the node cannot do without is unreadable. */
  #damage: string | undefined

  constructor(ports: NodePorts, options: NodeOptions, guard: StorageGuard, listener: StartupListener) {
    this.#ports = ports
    this.#options = options
    this.#guard = guard
    this.#listener = listener
  }

  begin(): void {
    this.#guard.open((failure, report) => {
      if (report === undefined) {
        const message = failure?.message ?? 'The storage could not be opened.'
        return this.#fail(`${message}${AFTER_OPENING[failure?.kind ?? 'unknown'] ?? ''}`)
      }
      this.#hasRows = report.hasRows
      this.#readRecords(() => this.#decide(report))
    })
  }

  /** Why this node must not found a cluster even if no seed has one; undefined if it may. */
  whyCannotFound(report: OpenReport): string | undefined {
    if (this.#options.place !== undefined)
      return 'this node is to take the place of a member, and does not start a cluster'
    if (this.#options.joinOnly)
      return 'this host belongs to a cluster, and waits for its members; if they are gone for good, start one host once with --new-cluster'
    return mayFound(report) ? undefined : 'this directory was used before, and its database is gone'
  }

  /** Replaces `begin` when the process has abandoned a cluster that it founded by mistake. The directory has no rows. */
  rejoin(report: OpenReport): void {
    this.#isRejoining = true
    this.#listener.join(this.#hex(16), report)
  }

  /** Saves the identity that the cluster assigned. From now on the node may get rows in the cluster's storage version. */
  joined(
    answer: JoinAnswer,
    storageInUse: number,
    progress: Uint8Array | undefined,
    report: OpenReport,
  ): void {
    this.#records.set(RECORDS.progress, progress)
    const { nodeId, bootBase } = answer
    const storage = Math.max(storageInUse, this.#speaks.storage.min)
    const identity = { nodeId, name: this.#options.name, bootBase, storage }
    const state = decodeState(answer.state)
    this.#saveIdentity(identity, state, () => this.#start(identity, state, report, report.incarnation, true))
  }

  /** A failure that may pass ends the start. The node would write over an intact record, as over a damaged one. */
  #readRecords(done: () => void): void {
    const record = READ_AT_START[this.#records.size]
    if (record === undefined) return done()
    this.#guard.readSystemOnce(record.name, (value, why = 'a write has failed') => {
      const reason = why.replaceAll(/\s+/g, ' ').trim()
      if (value === 'unreadable')
        return this.#fail(
          `The disk failed while the database was being read (${reason}). Start the node again.`,
        )
      if (value === 'damaged' && record.damaged === 'refuse') this.#damage ??= reason
      this.#records.set(record.name, takenFor(record, value === 'damaged' ? 'unreadable' : value))
      this.#readRecords(done)
    })
  }

  #decide(report: OpenReport): void {
    const records = this.#records
    this.#guard.bounds.resume(records.get(RECORDS.rowBounds), validStamp('rowBounds', report), report)
    const [identity, membership] = [records.get(RECORDS.identity), records.get(RECORDS.membership)]
    this.#history = knownHistory(
      records.get(RECORDS.gcHistory),
      records.get(RECORDS.gcHistoryBuckets),
      report,
    )
    const decision = decideStart({
      records: this.#damage !== undefined ? 'damaged' : identity && membership ? 'both' : 'not both',
      hasRows: this.#hasRows,
      wasEmptied: !mayFound(report),
      wantsToJoin: (this.#options.join.length > 0 || this.#options.joinOnly === true) && !this.#isNewCluster,
      mayBeKnown: this.#options.isUnknown !== true && !this.#isNewCluster,
    })
    if (decision === 'resume') this.#resume(identity!, membership!, report)
    else if (decision === 'join') this.#listener.join(this.#hex(16), report)
    else if (decision === 'found') this.found(this.#hex(16), report)
    else this.#fail(decision === 'no database' ? LOST : identityError(this.#damage))
  }

  get #isNewCluster(): boolean {
    return this.#options.newCluster === true
  }

  #resume(identityBytes: Uint8Array, stateBytes: Uint8Array, report: OpenReport): void {
    let identity: Identity
    let state: ClusterState
    try {
      identity = decodeIdentity(identityBytes)
      const unreadable = this.#unreadable(identity)
      if (unreadable !== undefined) return this.#fail(unreadable)
      state = decodeState(stateBytes)
    } catch (error) {
      return this.#fail(identityError((error as Error).message))
    }
    if (removed(state).includes(identity.nodeId))
      return this.#listener.failed({ kind: 'removed', message: removalMessage(state, identity.nodeId) })
    const wrong = this.#configConflict(identity, state)
    if (wrong !== undefined) return this.#listener.failed({ kind: 'config', message: wrong })
    const start = () => this.#start(identity, state, report, this.#hex(8), false)
    // An earlier run may have found that this cluster of one was founded by mistake.
    const mistake =
      presentMembers(state).length > 1 ? undefined : decodeStandalone(this.#records.get(RECORDS.standalone))
    this.#isStandalone = this.#isNewCluster || mistake === ''
    if (this.#isNewCluster) this.#write([STANDALONE], start)
    else if (mistake) this.#fail(mistake)
    else start()
  }

  get #speaks(): SupportedVersions {
    return this.#options.speaks ?? SPEAKS
  }

  /** An error message if this build cannot read the directory's storage version. */
  #unreadable({ storage }: Identity): string | undefined {
    const range = this.#speaks.storage
    if (storage >= range.min && storage <= range.max) return undefined
    const { build = '' } = this.#options
    const own = build === '' ? 'this build' : `this build (Rotunda ${build})`
    const word = storage > range.max ? 'a later' : 'an earlier'
    return `This data directory is of storage version ${storage}, and ${own} reads ${rangeText(range)}. It is left untouched: start it with ${word} build.`
  }

  /** An error message if the options contradict the directory. */
  #configConflict(identity: Identity, { birth, changes }: ClusterState): string | undefined {
    const { name, n, partitions } = this.#options
    const now = tableOf(birth, changes)
    if (identity.name !== name)
      return `This data directory belongs to the node named ${identity.name}, not ${name}. A node cannot be renamed: start it with --name ${identity.name} (under systemd: docs/operate/systemd.md#renaming-a-host).`
    // The configuration may give the current value or the initial one.
    if (n !== undefined && n !== birth.n && n !== now.copies)
      return `The cluster was created with n = ${birth.n}${laterText(birth.n, now.copies)}; it cannot be started with n = ${n}.`
    if (partitions !== undefined && partitions !== birth.partitions && partitions !== now.partitions) {
      const has = `${birth.partitions} partitions${laterText(birth.partitions, now.partitions)}`
      return `The cluster was created with ${has}; it cannot be started with ${partitions}.`
    }
    return undefined
  }

  /** Founds a cluster of one. If seeds were asked, `nodeId` is the id that they know. */
  found(nodeId: string, report: OpenReport): void {
    const { name, n = DEFAULT_N, partitions = DEFAULT_PARTITIONS, weight, zone } = this.#options
    const bad = birthProblem(n, partitions)
    if (bad !== undefined) return this.#listener.failed({ kind: 'config', message: bad })
    const identity = { nodeId, name, bootBase: 0, storage: this.#speaks.storage.min }
    const bornMs = Math.max(0, Math.floor(this.#ports.clock.wallMs()))
    const join = {
      stamp: 1,
      author: nodeId,
      kind: 'join',
      member: nodeId,
      weight,
      zone,
      atMs: bornMs,
      after: [],
    } as const
    const session = this.#hex(8)
    this.#history = new GcHistory(this.#hex(8), true, report.boot)
    const facts = this.#facts(identity, report, session, false)
    const state = {
      birth: { clusterId: this.#hex(16), n, partitions, bornMs },
      changes: [join],
      buckets: [],
      facts: [facts],
    }
    this.#isStandalone = this.#isNewCluster
    this.#saveIdentity(identity, state, () => this.#start(identity, state, report, session, true))
  }

  #start(
    identity: Identity,
    state: ClusterState,
    report: OpenReport,
    session: string,
    freshlyJoined: boolean,
  ): void {
    const before = state.facts.find(({ id }) => id === identity.nodeId)
    const { name, join, peerAddress } = this.#options
    const isSole = !freshlyJoined && !isCoreName(name) && isSoleMember(state, identity.nodeId)
    const { event, isRefilled: lost } = decideResume({
      knowsOthers: state.facts.length > 1,
      wasShared: report.shared,
      hadForgotten: this.#records.get(RECORDS.forgotOthers) !== undefined,
      hasLostRows: report.lost !== 'nothing',
      isToldOfOthers: isSole && join.some((address) => address !== peerAddress),
    })
    const forgotOthers = event === 'lose'
    if (event === 'ask') this.#ports.log.info('asking-seeds', { seconds: limits.askSeedsMs / 1_000 })
    const own = this.#facts(identity, report, session, before?.incomplete === true || lost)
    const history = this.#history ?? new GcHistory(this.#hex(8), false, report.boot)
    if (lost)
      this.#ports.log.warn('rebuilding', {
        reason: `the directory lost ${forgotOthers ? 'its members' : report.lost}`,
      })
    else if (freshlyJoined && before?.incomplete === true)
      this.#ports.log.warn('rebuilding', { reason: 'this member has come back with an empty directory' })
    const { partitions } = tableOf(state.birth, state.changes)
    const earlier = decodeStarts(this.#records.get(RECORDS.starts))
    const starts = [...earlier, own].slice(-limits.startsRemembered)
    // A lost tail may have taken the mark of a table repair with it, and the index rows that were written again.
    const hasGaps = report.lost === 'table' || report.lost === 'tail'
    const treesRecord = hasGaps ? INDEX_HAS_GAPS : this.#records.get(RECORDS.trees)
    loadTrees(this.#guard, this.#ports.log, partitions, report, treesRecord, (trees) => {
      // After the trees are loaded, which are valid only if nothing was written since they were saved.
      this.#guard.write([{ type: 'system', name: RECORDS.starts, value: encodeStarts(starts) }], () => {})
      // Otherwise only the side file knows of the others, and a failing disk may lose that next.
      if (forgotOthers) this.#guard.write([FORGOT_OTHERS], () => {})
      // The side file tells of a table repair only until the refill has begun.
      if (hasGaps) this.#guard.write([INDEX_GAPS], () => {})
      this.#listener.started({
        report,
        state,
        own,
        starts,
        hasRows: this.#hasRows,
        freshlyJoined,
        event,
        rebuild: lost ? undefined : this.#records.get(RECORDS.rebuild),
        forgotOthers,
        indexHasGaps: saysIndexHasGaps(treesRecord),
        trees,
        treeTurn: this.#records.get(RECORDS.treeTurn),
        unseen: UnseenRanges.resume(this.#records.get(RECORDS.tombstones), report),
        wasCompacting: this.#records.get(RECORDS.compaction) !== undefined,
        bucketCounts: BucketCounts.resume(this.#records.get(RECORDS.bucketCounts), report),
        indexBuilds: IndexBuilds.resume(this.#records.get(RECORDS.indexBuilds), report),
        history,
        copies: this.#records.get(RECORDS.copies),
        arrived: this.#records.get(RECORDS.arrived),
        changeLog: this.#records.get(RECORDS.changeLog),
        logHistory: this.#records.get(RECORDS.logHistory),
        progress: this.#records.get(RECORDS.progress),
        isStandalone: this.#isStandalone,
      })
    })
  }

  #facts(identity: Identity, report: OpenReport, session: string, incomplete: boolean): MemberFacts {
    const { name, address, peerAddress } = this.#options
    const boot = identity.bootBase + report.boot
    const { incarnation } = report
    return {
      id: identity.nodeId,
      name,
      address,
      peerAddress,
      boot,
      revision: 0,
      incarnation,
      session,
      incomplete,
      ...asFacts(this.#speaks, identity.storage),
    }
  }

  #saveIdentity(identity: Identity, state: ClusterState, done: () => void): void {
    this.#records.delete(RECORDS.starts)
    this.#records.delete(RECORDS.copies)
    this.#records.delete(RECORDS.arrived)
    const records = [
      // A first node has no --join, and could not start again without this record.
      { type: 'system', name: RECORDS.identity, value: encodeIdentity(identity), syncs: true },
      { type: 'system', name: RECORDS.membership, value: encodeState(mergeStates(state, state)) },
      ...(this.#isRejoining ? DROPS_AT_SWITCH : []),
      ...(this.#isStandalone ? [STANDALONE] : []),
    ] as const
    this.#write(records, done)
  }

  #write(records: readonly WriteOperation[], done: () => void): void {
    this.#guard.write(records, (fault) => {
      if (fault === undefined) done()
      else this.#fail(`The node could not save its identity: ${fault.message}.`)
    })
  }

  #fail(message: string): void {
    this.#listener.failed({ kind: 'fault', message })
  }

  #hex(bytes: number): string {
    return Buffer.from(this.#ports.random.bytes(bytes)).toString('hex')
  }
}

/** An unreadable history counts as none. Its successor has a new name and vouches for nothing earlier. */
function knownHistory(
  bytes: Uint8Array | undefined,
  buckets: Uint8Array | undefined,
  report: OpenReport,
): GcHistory | undefined {
  if (bytes === undefined || validStamp('gcHistory', report) === NO_STAMP) return undefined
  return unlessMalformed(() => GcHistory.resume(bytes, report.boot, buckets))
}

function identityError(why = 'one of the two is missing'): string {
  return `${UNREADABLE} cannot be read (${why.replaceAll(/\s+/g, ' ').trim()}). ${WHAT_TO_DO}`
}

function laterText(before: number, now: number): string {
  return before === now ? '' : `, and has ${now} now`
}

function birthProblem(n: number, partitions: number): string | undefined {
  if (!Number.isInteger(n) || n < 1 || n > limits.replicas)
    return `n must be 1 to ${limits.replicas}, not ${n}.`
  const isPower = Number.isInteger(partitions) && partitions >= 1 && (partitions & (partitions - 1)) === 0
  if (!isPower || partitions > limits.partitions)
    return `The number of partitions must be a power of two up to ${limits.partitions}, not ${partitions}.`
  return undefined
}

const UNREADABLE =
  'The data directory holds data, but no record of its node: the identity or membership record in its database'
const START_EMPTY =
  'start the node under the same --name with --join and an empty directory: the other members refill it, and a single node needs a restore of a backup.'
/** What to do if the storage does not open. The other failures say it themselves. */
const AFTER_OPENING: Partial<Record<EngineErrorKind, string>> = {
  corrupt: ` Keep the directory, and ${START_EMPTY}`,
  full: ' Free some space, and start the node again.',
  io: " Check the disk and the system's log, and start the node again.",
}
const WHAT_TO_DO = `It is left untouched. Set it aside, do not delete it, and ${START_EMPTY} "rotunda backup --data DIR OUT" reads what the old one holds.`
const LOST =
  'The database in this directory is empty, although it was used before. Start with --join to be refilled by the other members, or on a new directory.'

/**
 * Whether a directory without a cluster may found one. It may not if its node was a member and the database has lost
 * that. With no more commits than starts, only boot records were written, so no data was lost (as after a kill with
 * durability `buffered`).
 */
function mayFound({ lost, lastCommit, boot }: OpenReport): boolean {
  return lost === 'nothing' || (lost === 'tail' && lastCommit <= boot)
}
