/**
 * Refills this replica after data loss. It compares hash trees with the other owners, after copying the partitions
 * that it has nothing of. It also recovers single rows that are unreadable or were written over unreadable
 * ones. Where other owners have lost rows too, it reports what that may have cost.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { Copy } from '../../../formats/record-fields.js'
import type { Log } from '../../../ports/log.js'
import { TreeRefill } from '../../../protocol/anti-entropy/refill.js'
import { sharedPartitions } from '../../../protocol/anti-entropy/schedule.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { usesAtomicKeys } from '../../../protocol/atomic/floor.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import type { Placement } from '../../../protocol/effects.js'
import { copiesOf } from '../../../protocol/losses/losses.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type ClusterState, factsOf, removed } from '../../../protocol/membership/state.js'
import { OwnCopies } from '../../../protocol/replica/own-copies.js'
import {
  BY_TREES,
  decodeCovered,
  encodeCovered,
  isByTrees,
  Rebuild,
} from '../../../protocol/replica/rebuild.js'
import { RecoverRowMachine } from '../../../protocol/replica/recover-row.js'
import type { Message } from '../../../wire/messages.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { Durability, Lost, StorageGuard } from '../../1-base/storage/index.js'
import { keyFields } from '../../1-base/storage/key-fields.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Replica } from '../../2-local/replica/replica.js'
import type { Started } from '../../2-local/startup.js'
import type { LossRegister } from '../losses/loss-register.js'
import type { PageReceiver } from '../streaming/page-receiver.js'
import { RefillMeter } from './refill-meter.js'

const ROW_DEADLINE_MS = 5000
const ROW_RETRY_MS = 5000
const REGISTER_RETRY_MS = 500
const ROWS_AT_ONCE = 16
const NO_DIGEST = new Uint8Array(0)
/** The most keys queued for recovery. Other rows stay marked on disk and are noticed at their next read. */
const SUSPECT_ROWS = 100_000

interface RebuilderDeps {
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly coordinator: { placement(rowKey: Uint8Array): Placement }
  readonly peers: Peers
  readonly receiver: Pick<PageReceiver, 'refillBy' | 'lost'>
  readonly replica: Pick<Replica, 'submit'>
  readonly trees: Trees
  readonly losses: Pick<LossRegister, 'found' | 'whenSaved'>
  readonly durability: Durability
  /** True if this node can build hash trees and may compare them. */
  mayCompare(): boolean
  /** True while the node waits to hear who the other members are. The refill begins with their ring. */
  awaitsMembers(): boolean
  completed(): void
  readonly adoptions: { mayRefillFrom(peer: string): boolean }
  /** Gives this node's facts a new revision. */
  revise(): void
  send(to: string, message: Message): void
}

export class Rebuilder implements Service {
  readonly task = 'rebuild'
  readonly handlers: MessageHandlers = {
    onlyCrashed: (from, { isSo }) => {
      if (isSo && this.#deps.membership.own.incomplete) this.#onlyCrashed.add(from)
      else this.#onlyCrashed.delete(from)
    },
  }
  /** Counts unreadable or incomplete rows that were recovered. */
  rowsRecovered = 0
  /** What this replica has of each partition. It only matters while the replica is incomplete. */
  readonly copies: OwnCopies
  readonly meter = new RefillMeter()
  readonly #deps: RebuilderDeps
  /** `revision`: this node's, when the row was first found damaged. */
  readonly #suspects = new Map<string, { readonly rowKey: Uint8Array; readonly revision: number }>()
  /** Unreadable rows that no peer has. True if a majority of the other owners has lost nothing, and lacks the key. */
  readonly #nowhere = new Map<string, boolean>()
  #knewAtomicKeys: boolean
  #recovering = 0
  #rowsAgainMs = 0
  #rebuild: Rebuild | undefined
  #refill: TreeRefill | undefined
  /** Most of the rows are here: only the end of the log was lost. */
  #byTrees: boolean
  /** False if all that was lost is what a crash may take in this durability mode. */
  #hasLostDurableRows: boolean
  /** The members, this one included, that are known to be refilled only because a crash took their unsynced writes. */
  readonly #onlyCrashed = new Set<string>()
  #savedCopies = -1
  #savedCovered = 0
  /** Counts the refills that were begun. */
  #begun = 0
  #sources: { readonly state: ClusterState; readonly lists: readonly (readonly string[])[] } | undefined

  constructor(deps: RebuilderDeps, started: Started) {
    const { rebuild: progress, report, forgotOthers, freshlyJoined } = started
    const { state, own, ring } = deps.membership
    this.#deps = deps
    this.#knewAtomicKeys = usesAtomicKeys(state)
    this.copies = copiesAtStart(started)
    this.copies.resize(ring.partitions)
    this.#hasLostDurableRows = !this.copies.areWhole
    this.#byTrees = isByTrees(progress) && this.copies.hasAll
    if (report.lost !== 'nothing') this.#lost(report.lost)
    // Of a refill that a restart has interrupted, the cause is not known.
    if (own.incomplete && !this.#hasLostDurableRows && factsOf(state, own.id)?.incomplete === false)
      this.#onlyCrashed.add(own.id)
    if (own.incomplete) this.#saveCopies()
    else if (report.lost !== 'nothing' && !freshlyJoined) this.#lostAlone()
    const wasUnderWay = report.lost === 'nothing' && !freshlyJoined
    // A node that has forgotten its peers must learn the membership first.
    if (own.incomplete && !forgotOthers) this.#begin(progress, wasUnderWay)
  }

  get isBusy(): boolean {
    return this.#rebuild !== undefined || this.#refill !== undefined
  }

  /** See `Rebuild.isCopying`. */
  get isCopying(): boolean {
    return this.#rebuild?.isCopying === true
  }

  /** Set while the replica is refilled by comparing trees. */
  get refill(): TreeRefill | undefined {
    return this.#refill
  }

  get hasOnlyCrashed(): boolean {
    return this.#onlyCrashed.has(this.#deps.membership.self)
  }

  get suspectRows(): number {
    return this.#suspects.size
  }

  peerUp(peer: string): void {
    this.#onlyCrashed.delete(peer)
    if (this.hasOnlyCrashed) this.#tellOfCrash(peer, true)
  }

  #tellOfCrash(peer: string, isSo: boolean): void {
    this.#deps.send(peer, { type: 'onlyCrashed', id: 0, isSo })
  }

  /** Other members know of writes that this directory lacks. Starts a refill. */
  lacksWrites(): void {
    const { receiver, membership, peers } = this.#deps
    if (this.#onlyCrashed.delete(membership.self))
      for (const peer of peers.ids) this.#tellOfCrash(peer, false)
    receiver.lost()
    this.#lost('tail')
    if (this.#deps.awaitsMembers()) this.#saveCopies()
    else if (membership.ring.members.length < 2) this.#lostAlone()
    else this.#begin(undefined)
  }

  /** Only the mode `fsync` promises that a log keeps its end. */
  #lost(lost: Lost): void {
    if (lost !== 'tail' || this.#deps.durability === 'fsync') {
      this.#hasLostDurableRows = true
      this.copies.lost(lost === 'everything' ? Copy.none : Copy.part)
    }
    this.#byTrees = this.copies.hasAll
  }

  /** A sole member cannot be refilled, so it reports its loss at once. */
  #lostAlone(): void {
    const { guard, losses } = this.#deps
    this.#report(undefined)
    losses.whenSaved(() => {
      if (this.#deps.membership.ring.members.length < 2) guard.lossRecorded()
    })
  }

  /**
   * Plans the rebuild anew if the owners have changed, or if it began without the care that atomic keys need. Whole
   * partitions are kept. What a majority has confirmed is not: it may be no majority of the new owners.
   */
  adopted(ringChanged: boolean): void {
    const { state, own, ring } = this.#deps.membership
    // Rows that were kept for a move, or under a higher N, may have to go now.
    if (ringChanged && ring.n === 2 && ring.moving.size === 0) this.#nowhere.clear()
    const isFirstUse = !this.#knewAtomicKeys && usesAtomicKeys(state)
    this.#knewAtomicKeys ||= isFirstUse
    if (own.incomplete && (ringChanged || (isFirstUse && this.isBusy))) this.#begin(undefined, this.isBusy)
  }

  #begin(progress: Uint8Array | undefined, resumed = false): void {
    const { membership, log, mayCompare } = this.#deps
    const { ring, self } = membership
    const gone = removed(membership.state)
    // Each partition held here is refilled from the owners that serve its reads.
    const mine = ring.holders.filter((holders) => holders.includes(self))
    const { copies } = this
    copies.resize(ring.partitions)
    this.#saveCopies()
    this.#begun++
    this.#refill = undefined
    if (this.#byTrees && mayCompare()) this.#compareTrees()
    else {
      const sourcesOf = (partition: number) => this.#sourcesOf(partition)
      const task = { self, ring, removed: gone, copies, sourcesOf, mayCompare: mayCompare() }
      this.#savedCovered = decodeCovered(progress)
      this.#copyBy(new Rebuild(task, this.#savedCovered))
      // The progress of an earlier refill says nothing about what has been lost since.
      if (progress === undefined) this.#saveProgress(undefined)
    }
    const by = this.#refill === undefined ? 'scans' : 'trees'
    log.info('rebuild-begun', { partitions: mine.length, by, resumed })
  }

  #copyBy(rebuild: Rebuild | undefined): void {
    const { receiver, adoptions } = this.#deps
    this.#rebuild = rebuild
    receiver.refillBy(
      rebuild && {
        wantedFrom: (partition) => rebuild.wantedFrom(partition),
        copied: (result) => rebuild.copied(result),
        refused: (partition, peer) => rebuild.refused(partition, peer),
        mayAsk: (peer) => adoptions.mayRefillFrom(peer),
        fetched: (rows) => this.meter.fetched(rows),
        idle: () => this.#review(rebuild),
      },
    )
  }

  #review(rebuild: Rebuild): void {
    const state = rebuild.review()
    if (state === 'streamed') this.#compareTrees()
    else if (state === 'complete') this.#complete()
  }

  #compareTrees(): void {
    const { ring, self, state } = this.#deps.membership
    this.#copyBy(undefined)
    this.#refill = new TreeRefill(self, ring, sharedPartitions(ring.holders, self), removed(state))
    this.#saveCopies()
    this.#saveProgress(BY_TREES)
  }

  /**
   * A row that no peer had is not asked for again until it is overwritten. Peers that cannot read it either would ask
   * back each time, and its tree would be rebuilt too often for the partition to move.
   */
  unreadable(rowKey: Uint8Array): void {
    if (!this.#nowhere.has(latin1(rowKey))) this.suspect(rowKey)
  }

  /** True if the key of this unreadable row is missing on the other owners, so that no repair will come. */
  isMissingElsewhere(rowKey: Uint8Array): boolean {
    return this.#nowhere.get(latin1(rowKey)) === true
  }

  /** Queues a row for recovery that is unreadable or was written over an unreadable one. */
  suspect(rowKey: Uint8Array): void {
    const { ring, self, own } = this.#deps.membership
    if (!ring.holdersOf(rowKey).includes(self) || this.#suspects.size >= SUSPECT_ROWS) return
    const name = latin1(rowKey)
    if (this.#suspects.has(name)) return
    // A copy: a view would keep a whole frame or page alive.
    this.#suspects.set(name, { rowKey: new Uint8Array(rowKey), revision: own.revision })
  }

  tick(nowMs: number): void {
    this.#checkRefill()
    if (this.isBusy) this.#saveCopies()
    if (this.#rebuild !== undefined && this.#rebuild.covered !== this.#savedCovered) {
      this.#savedCovered = this.#rebuild.covered
      this.#saveProgress(encodeCovered(this.#savedCovered))
    }
    if (this.#suspects.size > 0 && nowMs >= this.#rowsAgainMs) this.#recoverRows(nowMs)
  }

  #checkRefill(): void {
    if (this.#refill === undefined) return
    if (this.#refill.isComplete) this.#endRefill(this.#refill)
    else if (!this.#deps.mayCompare()) this.#begin(undefined)
  }

  /** An exchange does not tell whether an incomplete owner has a partition whole. A scan does, so it comes before a report. */
  #endRefill(refill: TreeRefill): void {
    const { ring, self } = this.#deps.membership
    const isInDoubt = (owners: readonly string[], partition: number) =>
      owners.includes(self) && this.copies.of(partition) !== Copy.whole && refill.soundOwners(partition) === 0
    if (!ring.owners.some(isInDoubt)) return this.#complete()
    this.#byTrees = false
    this.#begin(undefined)
  }

  /** Does not wait for the disk: stale progress only costs copying a partition twice. */
  #saveProgress(value: Uint8Array | undefined): void {
    this.#deps.guard.write([{ type: 'system', name: RECORDS.rebuild, value }], () => {})
  }

  /** Written before the facts that make this node incomplete or complete, and kept after the refill. */
  #saveCopies(): void {
    const { copies } = this
    if (this.#savedCopies === copies.revision) return
    this.#savedCopies = copies.revision
    this.#deps.guard.write([{ type: 'system', name: RECORDS.copies, value: copies.encode() }], (fault) => {
      if (fault !== undefined) this.#savedCopies = -1
    })
  }

  /** The nodes that should have all of a partition: its owners, and those that it was transferred to. */
  #sourcesOf(partition: number): readonly string[] {
    const { state, ring } = this.#deps.membership
    if (!ring.moving.has(partition)) return ring.owners[partition]!
    if (this.#sources?.state !== state) this.#sources = { state, lists: copiesOf(state) }
    return [...new Set([...ring.owners[partition]!, ...this.#sources.lists[partition]!])]
  }

  /** Reports the partitions that the refill could not make whole. They then count as whole. */
  #report(refill: Rebuild | TreeRefill | undefined): void {
    const { membership, losses } = this.#deps
    const { ring, self } = membership
    const { copies } = this
    copies.resize(ring.partitions)
    const soundOwners = (partition: number) => refill?.soundOwners(partition) ?? 0
    const all = [...ring.owners.keys()]
    const mine = all.filter((partition) => this.#sourcesOf(partition).includes(self))
    const withCopy = (copy: Copy) =>
      mine.filter((one) => (soundOwners(one) > 0 ? Copy.whole : copies.of(one)) === copy)
    losses.found('disks', withCopy(Copy.none))
    losses.found('damage', withCopy(Copy.part))
    const isShort = (partition: number) => mayMissWrites(ring.owners[partition]!, soundOwners(partition))
    if (this.#hasLostDurableRows) {
      // An owner that has only crashed keeps its votes. It lacks at most the writes of a moment, whose disk was this one.
      const keepsSynced = (one: number) => {
        const owners = ring.owners[one]!
        const isKept = (owner: string) => this.#onlyCrashed.has(owner) || refill?.isSound(one, owner)
        return !mayMissWrites(owners, owners.filter(isKept).length)
      }
      const short = withCopy(Copy.whole).filter(isShort)
      losses.found(
        'majority',
        short.filter((one) => !keepsSynced(one)),
      )
      losses.found('unsynced', short.filter(keepsSynced))
    } else
      losses.found(
        'unsynced',
        withCopy(Copy.whole).filter((one) => soundOwners(one) === 0 && this.#acknowledgesUnsynced(one)),
      )
    this.#hasLostDurableRows = false
    for (const partition of all) copies.gained(partition, Copy.whole)
  }

  /** True if writes of this partition are acknowledged before any disk has them. */
  #acknowledgesUnsynced(partition: number): boolean {
    const { durability, membership } = this.#deps
    const owners = membership.ring.owners[partition]!
    if (durability === 'fsync' || !owners.includes(membership.self)) return false
    return durability !== 'buffered' || owners.length === 1
  }

  #complete(): void {
    this.#report(this.#rebuild ?? this.#refill)
    this.#copyBy(undefined)
    this.#refill = undefined
    // After a crash, a node that is complete would not find the loss again.
    const begun = this.#begun
    this.#deps.losses.whenSaved(() => {
      if (begun !== this.#begun) return
      this.#byTrees = false
      this.#onlyCrashed.clear()
      this.#saveCopies()
      this.#saveProgress(undefined)
      // A short refill may end before its node's facts were ever saved as incomplete.
      this.#deps.guard.lossRecorded()
      this.#deps.log.info('rebuild-complete')
      this.#deps.completed()
    })
  }

  #recoverRows(nowMs: number): void {
    const { conversations, coordinator, membership } = this.#deps
    this.#rowsAgainMs = nowMs + ROW_RETRY_MS
    // A row that fails at once is queued again while this loop runs.
    let left = this.#suspects.size
    for (const [name, { rowKey, revision }] of this.#suspects) {
      if (this.#recovering >= ROWS_AT_ONCE || left-- === 0) break
      const asked = isAtomicRowKey(rowKey) ? this.#sourcesOfRegister(rowKey, revision) : 'majority'
      if (asked === undefined) {
        this.#rowsAgainMs = nowMs + REGISTER_RETRY_MS
        continue
      }
      this.#recovering++
      const placement = coordinator.placement(rowKey)
      const machine = new RecoverRowMachine(
        conversations.nextId(),
        membership.self,
        rowKey,
        placement,
        nowMs + ROW_DEADLINE_MS,
        asked,
      ).withoutMembers(removed(membership.state))
      conversations.begin(machine, nowMs, (outcome) => {
        this.#recovering--
        if (outcome === 'recovered') this.#recovered(rowKey, placement.owners, machine.soundOwners)
        // An owner that is being refilled is asked again. Its refill may need the row left out of the tree.
        const isOpen = outcome === 'nowhere' ? machine.awaitsRefill : outcome !== 'recovered'
        if (outcome === 'nowhere' && !(isOpen && this.#nowhere.has(name)))
          this.#giveUp(name, rowKey, machine.soundOwners >= quorum(placement.owners.length - 1))
        if (isOpen) {
          // It goes last, so that rows whose owners are away hold up no others.
          if (this.#suspects.delete(name)) this.#suspects.set(name, { rowKey, revision })
          return
        }
        this.#suspects.delete(name)
        this.#rowsAgainMs = 0
      })
    }
  }

  #recovered(rowKey: Uint8Array, owners: readonly string[], sound: number): void {
    const { membership, losses } = this.#deps
    const partitions = [membership.ring.partitionOf(rowKey)]
    this.rowsRecovered++
    this.#nowhere.delete(latin1(rowKey))
    if (!membership.ring.holdersOf(rowKey).includes(membership.self)) return
    if (sound === 0) losses.found('damage', partitions)
    else if (mayMissWrites(owners, sound)) losses.found('majority', partitions)
  }

  /**
   * A damaged row of an atomic key has lost votes. This node takes a new revision, and recovers the row from owners
   * that know of it. Undefined while there are too few of them.
   */
  #sourcesOfRegister(rowKey: Uint8Array, damagedAt: number): readonly string[] | undefined {
    const { membership, peers, adoptions, revise } = this.#deps
    if (membership.own.revision === damagedAt) revise()
    const others = membership.ring.ownersOf(rowKey).filter((owner) => owner !== membership.self)
    const sources = others.filter((owner) => peers.isUp(owner) && adoptions.mayRefillFrom(owner))
    const remaining = others.filter((owner) => !removed(membership.state).includes(owner))
    return sources.length >= Math.min(remaining.length, quorum(others.length)) ? sources : undefined
  }

  /**
   * No peer has this unreadable row, but the hash tree may still include it, which makes comparisons unsound. The
   * rebuilt tree leaves it out and notes it as unreadable.
   */
  #giveUp(name: string, rowKey: Uint8Array, isMissing: boolean): void {
    if (this.#nowhere.size >= SUSPECT_ROWS) this.#nowhere.clear()
    this.#nowhere.set(name, isMissing)
    this.#deps.trees.invalidate(rowKey)
    const { ring, self } = this.#deps.membership
    const owners = ring.ownersOf(rowKey)
    const isInEveryQuorum =
      owners.length === 2 && owners.includes(self) && !ring.moving.has(ring.partitionOf(rowKey))
    if (isMissing && isInEveryQuorum && !isAtomicRowKey(rowKey)) this.#drop(name, rowKey)
  }

  /**
   * Of two owners, every quorum needs both. So this row would fail all listings, queries and watches of its range for
   * ever. The other owner has every write that a quorum has acknowledged, but not one with `w=one`. With more owners
   * the row stays, since quorums do without it and it may become readable again.
   */
  #drop(name: string, rowKey: Uint8Array): void {
    const { replica, log, membership, losses } = this.#deps
    const partition = membership.ring.partitionOf(rowKey)
    const done = (): void => void this.#nowhere.delete(name)
    // Each report names its key, also if a write replaces the row before it is dropped.
    log.warn('row-given-up', { partition, ...keyFields(rowKey) })
    losses.found('damage', [partition])
    losses.whenSaved(() =>
      replica.submit(rowKey, { kind: 'drop', digest: NO_DIGEST, ticket: 0, ifDamaged: true, done }),
    )
  }
}

/** True if the owners that have lost rows could have been the whole quorum of a write. */
function mayMissWrites(owners: readonly string[], sound: number): boolean {
  return owners.length - sound >= quorum(owners.length)
}

/** A member that is incomplete without a record of its copies has come back with an empty directory. */
function copiesAtStart({ state, own, copies, rebuild }: Started): OwnCopies {
  if (factsOf(state, own.id)?.incomplete !== true) return new OwnCopies(Copy.whole)
  return (copies && OwnCopies.decode(copies)) ?? new OwnCopies(isByTrees(rebuild) ? Copy.part : Copy.none)
}
