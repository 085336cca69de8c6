/**
 * A member's side of tombstone GC rounds, including this node's own. It watches the keys, checks its rows and hints,
 * flushes its connections, and drops rows when told to.
 */

import { limits } from '../../../common/limits.js'
import { digestOf, rowObject } from '../../../kernel/index.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { mayForget } from '../../../protocol/atomic/floor.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { hintAgrees } from '../../../protocol/hints/expiry.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { GcHistory } from '../../../protocol/tombstone-gc/history.js'
import { addKey, hasKey, keysIn, noKeys } from '../../../protocol/tombstone-gc/round.js'
import {
  type ExpiryAsk,
  type GcAgree,
  type GcAsk,
  type GcDrop,
  type GcKey,
  type GcMessage,
  type RemovalAsk,
  ReplicaStatus,
} from '../../../wire/messages.js'
import type { InFlightTracker } from '../../1-base/in-flight-tracker.js'
import { RECORDS } from '../../1-base/records.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { FallbackRead } from '../../2-local/hints/hints.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import { type LocalRow, type Replica, readEach } from '../../2-local/replica/replica.js'
import type { ProgressBook } from '../../3-cluster/identity/progress-book.js'

const NOTHING = new Uint8Array(0)

export interface GcResponderDeps {
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Replica
  readonly trees: Pick<Trees, 'isEmpty' | 'shape'>
  readonly progress: Pick<ProgressBook, 'raiseMark' | 'saveMarks' | 'tell'>
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  /** True if a watch on this node remembers a state of the key, which it would merge with later ones. */
  isRemembered(rowKey: Uint8Array): boolean
  /** The record of keys that this node has confirmed; undefined if it keeps none. */
  history(): GcHistory
  now(): number
  /** The most rows to drop in one commit. */
  batchKeys(): number
  /** How long a round waits for others to share its flush (protocol/tombstone-gc/cadence.ts). */
  gatherMs(): number
  /** Values that end at this wall time or before may be removed, by this node's clock. */
  pastMs(): number
  reply(to: string, message: GcMessage): void
  /** Waits until all messages sent so far have arrived at all members but those named. `complete` is false if that is uncertain. */
  flush(without: readonly string[], done: (complete: boolean) => void): void
}

/** A round whose rows and hints this node has checked. */
interface Checked {
  readonly from: string
  readonly id: number
  readonly without: readonly string[]
}

interface Dropping {
  readonly coordinator: string
  readonly id: number
  readonly asked: readonly { readonly index: number; readonly key: GcKey }[]
  readonly gone: Uint8Array
  readonly batchKeys: number
  /** How many of `asked` have been submitted. */
  submitted: number
  /** What the present batch still waits for. */
  left: number
}

export class GcResponder {
  readonly #deps: GcResponderDeps
  readonly #dropping = new Map<number, { readonly dropping: Dropping; readonly index: number }>()
  #ticket = 0
  /** The rounds that wait for the next flush. A coordinator runs one at a time. */
  readonly #gathered: Checked[] = []
  #gatherUntilMs = 0

  constructor(deps: GcResponderDeps) {
    this.#deps = deps
  }

  /** Phase one. Starts watching before it reads, so that a change in between disqualifies the key. */
  ask(from: string, message: GcAsk | ExpiryAsk | RemovalAsk): void {
    const { id, state, keys } = message
    const without = message.type === 'removalAsk' ? message.without : []
    const pastMs = this.#deps.pastMs()
    const early = keys.filter(({ expiry }) => expiry !== undefined && expiry.expiryMs > pastMs)
    // Refuse the whole round, so that the coordinator waits for this clock and does not move on to later ends.
    const isTooEarly = early.length > 0 && early.length === keys.length
    const refused = keys.length > limits.gcKeys || isTooEarly ? ReplicaStatus.refused : this.#refusal(state)
    if (refused !== undefined) {
      this.#reply(from, id, refused, NOTHING)
      return
    }
    const { replica, conversations, reads } = this.#deps
    const { gcWatchList } = replica
    gcWatchList.begin(from, id, state, keys, this.#deps.now())
    for (const { rowKey, onlyReads } of conversations.machines()) gcWatchList.touched(rowKey, onlyReads)
    for (const { rowKey } of keys) if (replica.isBusy(rowKey)) gcWatchList.touched(rowKey)
    for (const { rowKey } of early) gcWatchList.touched(rowKey)
    reads.after(() => this.#checkRows(keys, () => this.#gather({ from, id, without }, keys.length)))
  }

  get isGathering(): boolean {
    return this.#gathered.length > 0
  }

  tick(nowMs: number): void {
    if (this.isGathering && nowMs >= this.#gatherUntilMs) this.#mark(this.#gathered.splice(0))
  }

  /** A large round is worth a flush of its own, and its coordinator may have a backlog. */
  #gather(round: Checked, keys: number): void {
    const nowMs = this.#deps.now()
    if (!this.isGathering) this.#gatherUntilMs = nowMs + this.#deps.gatherMs()
    if (keys >= limits.gcKeys / 2) this.#gatherUntilMs = nowMs
    this.#gathered.push(round)
    this.tick(nowMs)
  }

  /** Phase two. The flushes of phase one have brought the GC marks of all members, which are saved first. */
  agree(from: string, message: GcAgree): void {
    const confirm = () => this.#confirm(from, message)
    if (this.#forgetsDots(from, message.id))
      this.#deps.progress.saveMarks(this.#onceSaved(from, message.id, confirm))
    else confirm()
  }

  /** Confirms the keys that are still untouched. They are saved in the GC history before the answer is sent. */
  #confirm(from: string, { id, clean }: GcAgree): void {
    const history = this.#deps.history()
    const { gcWatchList } = this.#deps.replica
    // Only now, because the flush has brought the last notices of older states.
    for (const { rowKey } of gcWatchList.cleanOf(from, id)?.keys ?? [])
      if (this.#deps.isRemembered(rowKey)) gcWatchList.touched(rowKey, true)
    const found = gcWatchList.cleanOf(from, id, clean)
    const confirmedKeys = keysIn(found?.clean ?? NOTHING, found?.keys.length ?? 0).filter((index) => {
      const { expiry, skipsHistory } = found!.keys[index]!
      return expiry === undefined && !skipsHistory
    })
    if (confirmedKeys.length === 0) {
      this.#answer(from, id, clean)
      return
    }
    history.recordRound(confirmedKeys.map((index) => found!.keys[index]!.rowKey))
    // Check again after the write: a key touched meanwhile is no longer confirmed.
    this.saveHistory(history, (isSaved) => {
      if (isSaved) this.#answer(from, id, clean)
      else this.#reply(from, id, ReplicaStatus.unavailable, NOTHING)
    })
  }

  saveHistory(history: GcHistory, done: (isSaved: boolean) => void): void {
    const { bytes, buckets, written } = history.record()
    const record = { type: 'system', name: RECORDS.gcHistory, value: bytes } as const
    const byBucket = { type: 'system', name: RECORDS.gcHistoryBuckets, value: buckets } as const
    this.#deps.guard.write([record, byBucket], (fault) => {
      if (fault === undefined) written()
      done(fault === undefined)
    })
  }

  drop(from: string, { id, clean }: GcDrop): void {
    const { replica, guard } = this.#deps
    const asked = replica.gcWatchList.collect(from, id, clean, this.#deps.now())
    if (asked === undefined || guard.state !== 'open') {
      const status = asked === undefined ? ReplicaStatus.missing : ReplicaStatus.unavailable
      this.#deps.reply(from, { type: 'gcDropped', id, status, clean: NOTHING })
      return
    }
    const batchKeys = this.#deps.batchKeys()
    this.#dropBatch({
      coordinator: from,
      id,
      asked,
      gone: noKeys(limits.gcKeys),
      batchKeys,
      submitted: 0,
      left: 0,
    })
  }

  /** `gone`: the row is durably dropped or was absent. False if it no longer matches the agreed state. */
  dropFinished(ticket: number, gone: boolean): void {
    const found = this.#dropping.get(ticket)
    if (found === undefined) return
    this.#dropping.delete(ticket)
    if (gone) addKey(found.dropping.gone, found.index)
    this.#oneLess(found.dropping)
  }

  /**
   * Submits the next drops, or answers if all are done. A large round goes in batches, each with a commit that clients
   * cause anyway. So their writes never wait behind more than one batch.
   */
  #dropBatch(dropping: Dropping): void {
    const { coordinator, id, asked, gone, batchKeys, submitted } = dropping
    const batch = asked.slice(submitted, submitted + batchKeys)
    if (batch.length === 0) {
      this.#deps.reply(coordinator, { type: 'gcDropped', id, status: ReplicaStatus.ok, clean: gone })
      return
    }
    dropping.submitted += batch.length
    // The batch also waits for its last slice, since a drop may finish at once.
    dropping.left = 1
    this.#deps.guard.slices.each(
      'reaping',
      batch.length,
      (at) => this.#submit(dropping, batch[at]!.index, batch[at]!.key),
      () => this.#oneLess(dropping),
    )
  }

  #submit(dropping: Dropping, index: number, { rowKey, digest, expiry, removal }: GcKey): void {
    const { replica } = this.#deps
    const isElsewhere = removal !== undefined && !this.#owns(rowKey)
    const hasHints = removal !== undefined && replica.hints.count.hints > 0
    // Other copies go only if they are as they were when they agreed. Each drop counts as a change, so this comes first.
    const isUntouched = (isElsewhere || hasHints) && this.#isUntouched(dropping, index)
    if (expiry && hasHints && isUntouched) {
      const ticket = this.#ticketFor(dropping, index)
      replica.hints.submit(rowKey, { kind: 'expire', ticket, expiry, left: removal.left })
    }
    if (isElsewhere && !(isUntouched && this.#mayHold(rowKey))) return
    const mayWait = dropping.asked.length > dropping.batchKeys
    replica.submit(rowKey, {
      kind: 'drop',
      digest,
      ticket: this.#ticketFor(dropping, index),
      expiry,
      left: isElsewhere && removal.left.length > 0 ? removal.left : undefined,
      mayWait,
    })
  }

  #isUntouched({ coordinator, id }: Dropping, index: number): boolean {
    return hasKey(this.#deps.replica.gcWatchList.cleanOf(coordinator, id)?.clean ?? NOTHING, index)
  }

  #ticketFor(dropping: Dropping, index: number): number {
    dropping.left++
    this.#dropping.set(++this.#ticket, { dropping, index })
    return this.#ticket
  }

  #oneLess(dropping: Dropping): void {
    if (--dropping.left === 0) this.#dropBatch(dropping)
  }

  #owns(rowKey: Uint8Array): boolean {
    const { ring, self } = this.#deps.membership
    return ring.holdersOf(rowKey).includes(self)
  }

  /** False if the hash tree shows that this node has no row of the key's partition. */
  #mayHold(rowKey: Uint8Array): boolean {
    const { trees } = this.#deps
    return !trees.isEmpty(trees.shape.partitionOf(rowKey))
  }

  /**
   * In a large cluster, most members have no row of a key. For expired values the tree is proof enough. A delete asks the
   * disk: a row that the tree has missed would bring the value back.
   */
  #mustRead({ rowKey, expiry, skipsHistory }: GcKey): boolean {
    if (expiry === undefined && !skipsHistory) return true
    return this.#mayHold(rowKey) || !this.#deps.replica.isDurable(rowKey)
  }

  #checkRows(keys: readonly GcKey[], done: () => void): void {
    const { replica } = this.#deps
    const { gcWatchList } = replica
    const read = keys.filter((key) => this.#mustRead(key))
    readEach(
      this.#deps,
      read.map(({ rowKey }) => rowKey),
      {
        kind: 'reaping',
        each: (row, index) => {
          const key = read[index]!
          const matches = replica.isDurable(key.rowKey) && isAgreed(row, key, this.#owns(key.rowKey))
          if (!matches || this.#keepsPromise(key, row)) gcWatchList.touched(key.rowKey)
        },
        done: () => this.#checkHints(keys, done),
      },
    )
  }

  /** The removal of an expired value leaves the promise in the row. */
  #keepsPromise({ rowKey, expiry }: GcKey, { object }: LocalRow): boolean {
    if (object === undefined || expiry !== undefined || !isAtomicRowKey(rowKey)) return false
    return !mayForget(this.#deps.membership.state, object)
  }

  #checkHints(keys: readonly GcKey[], done: () => void): void {
    const { gcWatchList, hints } = this.#deps.replica
    let left = keys.length
    if (left === 0) done()
    for (const key of keys) {
      hints.find(key.rowKey, (record) => {
        if (!isHintAgreed(record, key)) gcWatchList.touched(key.rowKey)
        if (--left === 0) done()
      })
    }
  }

  /**
   * After these rounds, an earlier copy of this directory could bring values back (protocol/identity/rollback.ts). Not so
   * after the removal of expired values, whose dots stay in the clock.
   */
  #mark(rounds: readonly Checked[]): void {
    const forgetting = rounds.filter(({ from, id }) => this.#forgetsDots(from, id))
    if (forgetting.length === 0) return this.#flush(rounds)
    this.#deps.progress.raiseMark((isSaved) => {
      const failed = isSaved ? [] : forgetting
      for (const { from, id } of failed) this.#reply(from, id, ReplicaStatus.unavailable, NOTHING)
      this.#flush(rounds.filter((round) => !failed.includes(round)))
    })
  }

  #forgetsDots(from: string, id: number): boolean {
    const { keys = [], clean = NOTHING } = this.#deps.replica.gcWatchList.cleanOf(from, id) ?? {}
    return keysIn(clean, keys.length).some((index) => keys[index]!.expiry === undefined)
  }

  #onceSaved(from: string, id: number, done: () => void): (isSaved: boolean) => void {
    return (isSaved) => (isSaved ? done() : this.#reply(from, id, ReplicaStatus.unavailable, NOTHING))
  }

  /** Rounds share a flush if they leave out the same members. */
  #flush(rounds: readonly Checked[]): void {
    if (rounds.length === 0) return
    const { without } = rounds[0]!
    const alike = rounds.filter((round) => round.without.join() === without.join())
    this.#deps.flush(without, (complete) => {
      for (const { from, id } of alike) {
        if (complete) this.#answer(from, id)
        else this.#reply(from, id, ReplicaStatus.unavailable, NOTHING)
      }
    })
    this.#flush(rounds.filter((round) => !alike.includes(round)))
  }

  #answer(from: string, id: number, asked?: Uint8Array): void {
    const found = this.#deps.replica.gcWatchList.cleanOf(from, id, asked)
    const refused = found === undefined ? ReplicaStatus.missing : this.#refusal(found.state)
    this.#reply(from, id, refused ?? ReplicaStatus.ok, found?.clean ?? NOTHING)
  }

  #reply(to: string, id: number, status: ReplicaStatus, clean: Uint8Array): void {
    this.#deps.reply(to, {
      type: 'gcAnswer',
      id,
      status,
      clean: status === ReplicaStatus.ok ? clean : NOTHING,
    })
  }

  /** The reason why this node can confirm nothing now, if any. A node that lost rows may hold collected ones again. */
  #refusal(state: Uint8Array): ReplicaStatus | undefined {
    const { membership, guard } = this.#deps
    if (Buffer.compare(state, membership.digest) !== 0) return ReplicaStatus.stale
    const { gate, confirmed } = membership
    // A refill within a round changes the state's digest, so this needs no earlier ticket.
    const isSound = guard.state === 'open' && gate.isWhole && confirmed
    return isSound ? undefined : ReplicaStatus.unavailable
  }
}

/** Any hint stops tombstone GC. One without a row stands for this node's own row, which is checked already. */
function isHintAgreed(record: FallbackRead, key: GcKey): boolean {
  if (record === undefined) return true
  if (typeof record === 'string' || key.removal === undefined) return false
  return record.row.length === 0 || hintAgrees(rowObject(record.row), key)
}

/**
 * True if this node has no row, or is an owner with exactly the proposed object, be it a tombstone or a live value. A
 * former owner's row is judged like a hint: both may wait long for an owner that is down.
 */
function isAgreed({ object, known, incomplete }: LocalRow, key: GcKey, isOwner: boolean): boolean {
  if (!known || incomplete) return false
  if (object === undefined) return true
  return isOwner ? Buffer.compare(digestOf(object), key.digest) === 0 : hintAgrees(object, key)
}
