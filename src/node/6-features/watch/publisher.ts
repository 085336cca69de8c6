/**
 * A replica's side of watches. It logs the keys that it commits, and tells the nodes that have subscribed to them. It
 * also answers what has changed since a position, and which rows a range has.
 *
 * Replicas tell, and not coordinators: a coordinator may die right after its acknowledgement, and hints, repair and
 * transfers have none. Dropped rows are not told. Tombstone GC changes nothing that a read shows, and a watch that
 * missed the tombstone finds its key in the log and reads that it is gone.
 *
 * A subscription lives as long as its connection.
 */

import { empty } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import { ByteReader, ByteWriter } from '../../../formats/bytes.js'
import { unlessMalformed } from '../../../formats/records.js'
import { digestOf, ROW_FLAGS, rowFlags, rowObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import { rowKeyIn } from '../../../protocol/groups/layout.js'
import { cutoverReport, mayScan } from '../../../protocol/membership/cutovers.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import type { KeyOperation } from '../../../protocol/replica/key-operation.js'
import type { KeyCommit } from '../../../protocol/replica/key-queues.js'
import { ChangeLog } from '../../../protocol/watch/change-log.js'
import { logIdOf } from '../../../protocol/watch/log-history.js'
import { keptRange, RangeIndex, slotOfRange } from '../../../protocol/watch/ranges.js'
import {
  type ChangeNotice,
  type KeyRange,
  type Message,
  ReplicaStatus,
  type WatchGap,
  type WatchReplay,
  type WatchRows,
  type WatchScan,
  type WatchSubscribe,
} from '../../../wire/messages.js'
import { type Bugs, contained } from '../../1-base/bugs.js'
import { RECORDS, validStamp } from '../../1-base/records.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { ReopenReport } from '../../1-base/storage/index.js'
import type { Outbox } from '../../2-local/peers/outbox.js'
import { PageTime } from '../../2-local/replica/page-time.js'
import { type Replica, readEach } from '../../2-local/replica/replica.js'
import type { Started } from '../../2-local/startup.js'
import { ExpiryNotices } from './expiry-notices.js'
import { HistoryKeeper, type HistoryKeeperDeps } from './history-keeper.js'
import { Pacer } from './pacer.js'

export interface PublisherDeps extends HistoryKeeperDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly replica: Replica
  readonly outbox: Pick<Outbox, 'isCongested' | 'hold' | 'release'>
  readonly changeLogBytes: number
  readonly watchPageKeys: number
  /** Larger objects are told by their digest. */
  readonly inlineObjectBytes: number
  readonly syncTimes: { comparedAgoMs(self: string, member: string): number | undefined }
  reply(to: string, message: Message): void
}

interface Subscription {
  readonly id: number
  readonly peer: Subscriber
  readonly range: KeyRange
  readonly slot: number
  /** The number of its next batch. */
  number: number
  /** The position that its last batch gave, and the log's `appendedBytes` then. */
  toldSeq: number
  toldBytes: number
  notices: ChangeNotice[]
}

interface Subscriber {
  readonly id: string
  readonly subscriptions: Map<number, Subscription>
  /** Bytes of notices that were queued since its connection became congested. */
  queuedBytes: number
}

/** Subscriptions without changes are looked at this often, this many in turn, and this many of them get a position. */
const POSITIONS_EVERY_MS = 250
const POSITIONS_LOOKED_AT = 2_048
const POSITIONS_SENT = 128
const NOTHING = new Uint8Array(0)

export class Publisher implements Service {
  readonly handlers: MessageHandlers = {
    watchSubscribe: (from, message) => this.#subscribe(from, message),
    watchCancel: (from, { id }) => this.#remove(this.#subscribers.get(from)?.subscriptions.get(id)),
    watchReplay: (from, message) => this.#replay(from, message),
    watchGap: (from, message) => this.#answerGap(from, message),
    watchScan: (from, message) => this.#scan(from, message),
  }
  /** Called for each subscription that there is no room for. */
  onRefused: (() => void) | undefined
  readonly #deps: PublisherDeps
  readonly #subscribers = new Map<string, Subscriber>()
  readonly #index = new RangeIndex<Subscription>()
  readonly #found: Subscription[] = []
  /** The subscriptions that have notices to send. */
  #pending: Subscription[] = []
  /** Notices ride on the frames that requests send anyway. This sends those that no frame has taken. */
  readonly #release: Pacer
  /** The subscriptions of prefixes, in the order in which they are looked at for a position. */
  readonly #ofPrefixes = new Set<Subscription>()
  /** The estimated memory of all subscriptions. */
  #bytes = 0
  #log: ChangeLog
  readonly #history: HistoryKeeper
  /** Undefined until a watch has used this member. Till then there is no cursor to serve. */
  #expiry: ExpiryNotices | undefined
  #positionsDueMs = 0
  /** The subscriptions to look at before all have been since the log was at `#lookedAtSeq`. */
  #leftToLookAt = 0
  #lookedAtSeq = 0

  constructor(deps: PublisherDeps, started: Started) {
    const { own, report, hasRows, changeLog: saved } = started
    this.#deps = deps
    this.#release = new Pacer(deps, () => {
      if (deps.outbox.release(this.#release.isUnderLoad)) this.#release.ask()
    })
    const id = logIdOf(own)
    const isFirst = report.lost === 'nothing' && !hasRows && own.boot === report.boot
    const resumed = saved && this.#resume(id, saved, validStamp('changeLog', report))
    this.#log = resumed ?? new ChangeLog(id, deps.changeLogBytes, isFirst)
    this.#history = new HistoryKeeper(deps, started, this.#log.head)
  }

  /** Replicas must tell of an expiry at about the same time, or the key is read. */
  get isBusy(): boolean {
    return this.#subscribers.size > 0 && this.#expiry?.isBusy === true
  }

  /** The share of their budget that the subscriptions take. */
  get fullness(): number {
    return this.#bytes / limits.watchSubscriptionBytes
  }

  get subscriptions(): number {
    let sum = 0
    for (const { subscriptions } of this.#subscribers.values()) sum += subscriptions.size
    return sum
  }

  /** Called with rows that reads can see now. */
  committed(commits: readonly KeyCommit[]): void {
    try {
      for (const commit of commits) {
        const { rowKey, row, expiryMs } = commit
        if (row === undefined) continue
        if (!this.#isFilling(commit) && !changesOnlyBallots(commit)) this.#changed(rowKey, row)
        this.#expiry?.committed(rowKey, row, expiryMs)
      }
      this.#flush()
    } catch (error) {
      for (const { rowKey } of commits) this.#log.append(rowKey)
      this.onBug(error)
    }
  }

  /** A notice may be lost, so all subscribers replay the log. */
  readonly onBug = (error: unknown): void => {
    this.#deps.bugs.report(error)
    empty(this.#found)
    for (const subscriber of [...this.#subscribers.values()]) this.#drop(subscriber)
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    for (const subscription of this.#subscribers.get(to)?.subscriptions.values() ?? [])
      this.#remove(subscription)
  }

  /** Rows may have come or gone without a commit. No position holds for the new log. */
  reopened({ incarnation }: ReopenReport): void {
    const { membership, changeLogBytes } = this.#deps
    this.#log = new ChangeLog(logIdOf({ ...membership.own, incarnation }), changeLogBytes, false)
    this.#history.update(this.#log.head)
    this.#expiry?.forgetRemainders()
    for (const subscriber of [...this.#subscribers.values()]) this.#drop(subscriber)
  }

  adopted(): void {
    const { firstSeq } = this.#history
    this.#history.update(this.#log.head)
    if (this.#history.firstSeq !== firstSeq) this.#leftToLookAt = this.#ofPrefixes.size
  }

  tick(nowMs: number): void {
    this.#expiry?.tick((rowKey, expiry) => this.#expired(rowKey, expiry))
    this.#flush()
    this.#history.tick(nowMs)
    if (nowMs < this.#positionsDueMs) return
    this.#positionsDueMs = nowMs + POSITIONS_EVERY_MS
    this.#sendPositions()
  }

  /** Saves the log for the next start. No further row may be submitted. */
  save(done: () => void): void {
    const { guard } = this.#deps
    const expiry = this.#expiry
    if (expiry === undefined || guard.state !== 'open') return done()
    // This write completes after all queued rows.
    guard.write([{ type: 'system', name: RECORDS.changeLog, value: undefined }], (fault) => {
      if (fault !== undefined) return done()
      const writer = new ByteWriter()
      writer.u53(guard.boot)
      writer.u53(expiry.toldUpToMs)
      this.#log.save(writer, limits.savedChangeLogBytes)
      guard.write([{ type: 'system', name: RECORDS.changeLog, value: writer.take() }], () => done())
    })
  }

  /** Undefined if the record is malformed, or another run came between, perhaps of a build without the log. */
  #resume(id: number, saved: Uint8Array, stamp: number): ChangeLog | undefined {
    return unlessMalformed(() => {
      const reader = new ByteReader(saved)
      if (reader.u53() !== stamp) return undefined
      const toldUpToMs = reader.u53()
      const log = ChangeLog.resume(id, this.#deps.changeLogBytes, reader)
      this.#expiry = new ExpiryNotices(this.#deps, toldUpToMs)
      return log
    })
  }

  /**
   * True if the commit only fills a replica that reads do not count on yet. Telling it would show every key of a
   * partition again whenever a member joins or a disk is refilled.
   *
   * A refill copies rows that other owners have told of. A pending owner may be alone with a write, but if most of its
   * list are owners already, one of them gets that write by anti-entropy or by the next transfer, and tells.
   */
  #isFilling({ rowKey, operations }: KeyCommit): boolean {
    const { ring, self, gate } = this.#deps.membership
    if (!gate.isWhole && operations.every(isFetched)) return true
    if (ring.moving.size === 0) return false
    const { owners, others = [] } = ring.placementOf(rowKey)
    const mostlyStays = (list: readonly string[]) =>
      list.filter((member) => owners.includes(member)).length >= quorum(list.length)
    return others.length > 0 && !owners.includes(self) && others.every(mostlyStays)
  }

  #changed(rowKey: Uint8Array, row: Uint8Array): void {
    if (!this.#logAndFind(rowKey)) return
    const notice = this.#noticeOf(rowKey, row)
    for (const subscription of this.#found) this.#queue(subscription, notice)
    empty(this.#found)
  }

  /** `expiry` is empty, or an encoded `RowExpiry`. */
  #expired(rowKey: Uint8Array, expiry: Uint8Array): void {
    if (!this.#logAndFind(rowKey)) return
    for (const subscription of this.#found)
      this.#queue(subscription, { rowKey, kind: 'expired', bytes: expiry })
    empty(this.#found)
  }

  /** True if the key has subscriptions, which are in `#found` then. */
  #logAndFind(rowKey: Uint8Array): boolean {
    this.#log.append(rowKey)
    if (this.#subscribers.size > 0) this.#index.find(rowKey, this.#found)
    return this.#found.length > 0
  }

  #queue(subscription: Subscription, notice: ChangeNotice): void {
    if (subscription.notices.push(notice) === 1) this.#pending.push(subscription)
  }

  /**
   * Tells subscriptions without changes how far the log has come, but only where their cursors would grow too old: the
   * log may soon forget other changes of their bucket, or the history begins after them.
   */
  #sendPositions(): void {
    const log = this.#log
    if (this.#leftToLookAt === 0 && this.#lookedAtSeq !== log.head.seq) {
      this.#leftToLookAt = this.#ofPrefixes.size
      this.#lookedAtSeq = log.head.seq
    }
    const agedBytes = Math.min(this.#deps.changeLogBytes, limits.savedChangeLogBytes) / 4
    let [looks, sends] = [POSITIONS_LOOKED_AT, POSITIONS_SENT]
    for (const subscription of this.#ofPrefixes) {
      if (this.#leftToLookAt === 0 || looks-- === 0 || sends === 0) return
      this.#leftToLookAt--
      this.#ofPrefixes.delete(subscription)
      this.#ofPrefixes.add(subscription)
      const { slot, toldSeq, toldBytes } = subscription
      const isAging = log.hasChanged(slot, toldSeq) && log.appendedBytes - toldBytes >= agedBytes
      if (!isAging && toldSeq >= this.#history.firstSeq) continue
      sends--
      this.#send(subscription)
    }
  }

  #noticeOf(rowKey: Uint8Array, row: Uint8Array): ChangeNotice {
    const object = rowObject(row)
    // A row that was written over an unreadable one may lack versions, so the subscriber has to read the key.
    const isWhole = (rowFlags(row) & ROW_FLAGS.INCOMPLETE) === 0
    return isWhole && object.length <= this.#deps.inlineObjectBytes
      ? { rowKey, kind: 'object', bytes: object }
      : { rowKey, kind: 'digest', bytes: digestOf(object) }
  }

  #flush(): void {
    if (this.#pending.length === 0) return
    const pending = this.#pending
    this.#pending = []
    for (const subscription of pending) this.#send(subscription)
  }

  #send(subscription: Subscription): void {
    const { outbox, membership, reply } = this.#deps
    const { id, peer, notices } = subscription
    if (!peer.subscriptions.has(id)) return
    peer.queuedBytes = outbox.isCongested(peer.id) ? peer.queuedBytes + bytesOf(notices) : 0
    if (peer.queuedBytes > limits.watchNoticeBytesWaiting) return this.#drop(peer)
    const upTo = this.#log.head
    subscription.notices = []
    subscription.toldSeq = upTo.seq
    subscription.toldBytes = this.#log.appendedBytes
    // Notices leave in the turn of their commit.
    const incomplete = !membership.gate.isWhole
    const batch = {
      type: 'watchChanges',
      id,
      number: subscription.number++,
      upTo,
      incomplete,
      notices,
    } as const
    if (peer.id === membership.self) return reply(peer.id, batch)
    outbox.hold(peer.id, batch)
    this.#release.count(notices.length)
    this.#release.ask()
  }

  #subscribe(from: string, { id, range }: WatchSubscribe): void {
    const peer = this.#subscribers.get(from) ?? { id: from, subscriptions: new Map(), queuedBytes: 0 }
    if (peer.subscriptions.has(id)) return
    if (
      peer.subscriptions.size >= Math.floor(limits.watches * (1 + limits.watchReserve)) ||
      this.fullness >= 1
    ) {
      this.onRefused?.()
      return this.#deps.reply(from, { type: 'watchDropped', id })
    }
    this.#expiry ??= new ExpiryNotices(this.#deps, this.#deps.clock.wallMs())
    const subscription = {
      id,
      peer,
      range: keptRange(range),
      slot: slotOfRange(range),
      number: 0,
      toldSeq: 0,
      toldBytes: 0,
      notices: [],
    }
    this.#bytes += sizeOf(subscription)
    if (!range.exact) this.#ofPrefixes.add(subscription)
    this.#subscribers.set(from, peer)
    peer.subscriptions.set(id, subscription)
    this.#index.add(subscription)
    this.#send(subscription)
  }

  #remove(subscription: Subscription | undefined): void {
    if (subscription === undefined) return
    const { id, peer } = subscription
    this.#index.delete(subscription)
    this.#ofPrefixes.delete(subscription)
    this.#bytes -= sizeOf(subscription)
    peer.subscriptions.delete(id)
    if (peer.subscriptions.size === 0) this.#subscribers.delete(peer.id)
  }

  /** The subscriber will subscribe again, and replay what it missed. */
  #drop(peer: Subscriber): void {
    for (const subscription of [...peer.subscriptions.values()]) {
      this.#remove(subscription)
      this.#deps.reply(peer.id, { type: 'watchDropped', id: subscription.id })
    }
  }

  #replay(asker: string, { id, range, from }: WatchReplay): void {
    const found = this.#log.replay(range, from, this.#deps.watchPageKeys)
    const { upTo, keys } = found ?? { upTo: this.#log.head, keys: [] }
    this.#deps.reply(asker, { type: 'watchReplayed', id, isLost: found === undefined, upTo, keys })
  }

  #answerGap(asker: string, { id, ring, member }: WatchGap): void {
    const { membership, guard, syncTimes, reply } = this.#deps
    const { self, confirmed } = membership
    // Until it is confirmed, the directory may be an old copy.
    const isSure = confirmed && guard.state === 'open' && sameDigest(ring, membership.ring.digest)
    reply(asker, {
      type: 'watchGapAnswer',
      id,
      status: isSure ? ReplicaStatus.ok : ReplicaStatus.unavailable,
      head: this.#log.head,
      comparedAgoMs: syncTimes.comparedAgoMs(self, member),
      logs: member === self ? this.#history.logs : [],
    })
  }

  #scan(asker: string, { id, ring, range: { bucket, prefix }, after, maxBytes }: WatchScan): void {
    const { guard, membership, reply } = this.#deps
    const answer = (fields: Partial<WatchRows> & Pick<WatchRows, 'status'>) =>
      reply(asker, {
        type: 'watchRows',
        id,
        incomplete: true,
        last: NOTHING,
        rows: [],
        state: NOTHING,
        ...fields,
      })
    const [began, ticket] = [membership.ring, membership.gate.ticket()]
    const isStale = () => !mayScan(membership.ring, ring)
    const refuseStale = () => answer({ status: ReplicaStatus.stale, state: membership.encoded })
    if (isStale()) return refuseStale()
    const start = after.length > 0 ? { after } : {}
    // The asker waits this long for the page of a watch.
    const time = new PageTime(this.#deps.clock, limits.defaultTimeoutMs)
    guard.scanIndex(
      {
        bucket,
        prefix,
        ...start,
        maxRows: this.#deps.watchPageKeys,
        isWanted: time.isAwaited,
        isListing: true,
      },
      contained(({ keys, next, ...page }) => {
        // A page that goes on but shows no key does not tell how far it reaches.
        if (page.failed || (next !== undefined && keys.length === 0))
          return answer({ status: ReplicaStatus.unavailable })
        const rowKeys = keys.map((key) => rowKeyIn(membership, bucket, key))
        const rows: WatchRows['rows'][number][] = []
        let [read, bytes, incomplete] = [0, 0, page.damaged]
        readEach(this.#deps, rowKeys, {
          kind: 'scan',
          lane: next === undefined && after.length === 0 ? 'page' : 'job',
          isWanted: (ahead = 0) => time.mayGrow(read + ahead),
          each: ({ object, known, ...row }, index) => {
            const rowKey = rowKeys[index]!
            if (object !== undefined) rows.push({ rowKey, object })
            // Only holders count towards a quorum. A bad row that a move has left behind is never recovered.
            if (row.incomplete || !known)
              incomplete ||= membership.ring.holdersOf(rowKey).includes(membership.self)
            read++
            bytes += object?.length ?? 0
            return bytes < Math.min(maxBytes, limits.watchPageBytes)
          },
          done: () => {
            if (!time.isAwaited()) return answer({ status: ReplicaStatus.unavailable })
            // Under a newer ring, rows may have been dropped meanwhile.
            if (isStale()) return refuseStale()
            const last = read < keys.length || next !== undefined ? keys[read - 1]! : NOTHING
            answer({
              status: ReplicaStatus.ok,
              incomplete: incomplete || !membership.gate.wasWhole(ticket),
              last,
              rows,
              state: cutoverReport(membership.self, began, membership.ring),
            })
          },
          failed: this.#deps.bugs.report,
        })
      }, this.#deps.bugs.report),
    )
  }
}

/** True for a merge that this node has asked for itself. */
function isFetched(operation: KeyOperation): boolean {
  return operation.kind === 'merge' && operation.peer === '' && operation.durable !== true
}

/** Measured, with its place in the index. */
function sizeOf({ range }: Subscription): number {
  return 800 + 2 * (range.bucket.length + range.prefix.length)
}

/** With an allowance for the message itself. */
function bytesOf(notices: readonly ChangeNotice[]): number {
  return notices.reduce((sum, { rowKey, bytes }) => sum + rowKey.length + bytes.length, 64)
}

/**
 * A watch that read an atomic key at each promise would outbid the write that asked for it. And a read may accept the
 * state again: if that led to the next read, the key would never rest.
 */
function changesOnlyBallots({ operations }: KeyCommit): boolean {
  for (const operation of operations)
    if (operation.kind !== 'merge' || !operation.vote?.keepsState()) return false
  return operations.length > 0
}
