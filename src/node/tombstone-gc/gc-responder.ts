/** What this node does for rounds of reaping that a member conducts, its own among them: watches keys, looks at them, flushes, lets go of rows. */
import { digestOf } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { GcHistory } from '../../protocol/tombstone-gc/history.js'
import { addKey, keysIn, noKeys } from '../../protocol/tombstone-gc/round.js'
import {
  type ExpiryAsk,
  type GcAgree,
  type GcAsk,
  type GcDrop,
  type GcKey,
  type GcMessage,
  ReplicaStatus,
} from '../../wire/messages.js'
import { RECORDS } from '../records.js'
import { type LocalRow, type Replica, readEach } from '../replica/replica.js'
import type { Conversations } from '../requests/conversations.js'
import type { InFlightTracker } from '../requests/replica-handler.js'
import type { StorageGuard } from '../storage/index.js'

const NOTHING = new Uint8Array(0)

export interface GcResponderDeps {
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly conversations: Conversations
  readonly replica: Replica
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  /** Where it is written down for which keys this node has vouched; undefined: nowhere. */
  history(): GcHistory | undefined
  now(): number
  /** Values that end at this wall time or before may be removed, by this node's clock. */
  pastMs(): number
  reply(to: string, message: GcMessage): void
  /** Everything that was sent until now has arrived at all members; false: that is not certain. */
  flush(done: (complete: boolean) => void): void
}

interface Dropping {
  readonly coordinator: string
  readonly id: number
  readonly gone: Uint8Array
  left: number
}

export class GcResponder {
  readonly #deps: GcResponderDeps
  readonly #dropping = new Map<number, { readonly dropping: Dropping; readonly index: number }>()
  #ticket = 0

  constructor(deps: GcResponderDeps) {
    this.#deps = deps
  }

  /** Watches first and looks then: what happens between the two spoils the key. */
  ask(from: string, { id, state, keys }: GcAsk | ExpiryAsk): void {
    const pastMs = this.#deps.pastMs()
    const early = keys.filter(({ expiry }) => expiry !== undefined && expiry.endMs > pastMs)
    // Refused as a whole, so that the asker waits for this clock and does not go on to even later ends.
    const isTooEarly = early.length > 0 && early.length === keys.length
    const refused = keys.length > limits.gcKeys || isTooEarly ? ReplicaStatus.refused : this.#refusal(state)
    if (refused !== undefined) {
      this.#reply(from, id, refused, NOTHING)
      return
    }
    const { replica, conversations, reads } = this.#deps
    const { gcWatchList } = replica
    gcWatchList.begin(from, id, state, keys, this.#deps.now())
    for (const rowKey of conversations.rowKeys()) gcWatchList.touched(rowKey)
    for (const { rowKey } of keys) if (replica.isBusy(rowKey)) gcWatchList.touched(rowKey)
    for (const { rowKey } of early) gcWatchList.touched(rowKey)
    reads.after(() => this.#checkRows(keys, () => this.#flush(from, id)))
  }

  /** After every member was clean: has anything happened here since? What may go because of the answer is written down before it is given. */
  agree(from: string, { id, clean }: GcAgree): void {
    const history = this.#deps.history()
    const found = this.#deps.replica.gcWatchList.cleanOf(from, id, clean)
    const confirmedKeys = keysIn(found?.clean ?? NOTHING, found?.keys.length ?? 0).filter((index) => {
      const { expiry, skipsHistory } = found!.keys[index]!
      return expiry === undefined && !skipsHistory
    })
    if (history === undefined || confirmedKeys.length === 0) {
      this.#answer(from, id, clean)
      return
    }
    history.recordRound(confirmedKeys.map((index) => found!.keys[index]!.rowKey))
    // Looked at anew behind the write: a key that was touched meanwhile is no longer vouched for.
    this.saveHistory(history, (isSaved) => {
      if (isSaved) this.#answer(from, id, clean)
      else this.#reply(from, id, ReplicaStatus.unavailable, NOTHING)
    })
  }

  /** Writes it down. */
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
    const dropping = { coordinator: from, id, gone: noKeys(limits.gcKeys), left: asked.length }
    if (asked.length === 0) this.#dropped(dropping)
    const submit = (which: number) => {
      const { index, key } = asked[which]!
      this.#ticket++
      this.#dropping.set(this.#ticket, { dropping, index })
      replica.submit(key.rowKey, {
        kind: 'drop',
        digest: key.digest,
        ticket: this.#ticket,
        expiry: key.expiry,
      })
    }
    guard.slices.each('reaping', asked.length, submit, () => {})
  }

  /** A row went, durably, or had gone already; or it is not as it was agreed upon any more. */
  dropFinished(ticket: number, gone: boolean): void {
    const found = this.#dropping.get(ticket)
    if (found === undefined) return
    this.#dropping.delete(ticket)
    const { dropping, index } = found
    if (gone) addKey(dropping.gone, index)
    dropping.left--
    if (dropping.left === 0) this.#dropped(dropping)
  }

  #dropped({ coordinator, id, gone }: Dropping): void {
    this.#deps.reply(coordinator, { type: 'gcDropped', id, status: ReplicaStatus.ok, clean: gone })
  }

  #checkRows(keys: readonly GcKey[], done: () => void): void {
    const { replica, membership } = this.#deps
    const { gcWatchList } = replica
    readEach(
      this.#deps,
      keys.map(({ rowKey }) => rowKey),
      {
        kind: 'reaping',
        each: (row, index) => {
          const key = keys[index]!
          const isOwner = membership.ring.ownersOf(key.rowKey).includes(membership.self)
          const matches = replica.isDurable(key.rowKey) && isAgreed(row, key, isOwner)
          if (!matches) gcWatchList.touched(key.rowKey)
        },
        done: () => this.#checkHints(keys, done),
      },
    )
  }

  #checkHints(keys: readonly GcKey[], done: () => void): void {
    const { gcWatchList, hints } = this.#deps.replica
    let left = keys.length
    if (left === 0) done()
    for (const { rowKey } of keys) {
      hints.holds(rowKey, (holds) => {
        if (holds) gcWatchList.touched(rowKey)
        if (--left === 0) done()
      })
    }
  }

  #flush(from: string, id: number): void {
    this.#deps.flush((complete) => {
      if (complete) this.#answer(from, id)
      else this.#reply(from, id, ReplicaStatus.unavailable, NOTHING)
    })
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

  /** Why this node can vouch for nothing now. One that lost rows may hold again what it had let go of. */
  #refusal(state: Uint8Array): ReplicaStatus | undefined {
    const { membership, guard } = this.#deps
    if (Buffer.compare(state, membership.digest) !== 0) return ReplicaStatus.stale
    const isSound = guard.state === 'open' && !membership.own.incomplete && membership.confirmed
    return isSound ? undefined : ReplicaStatus.unavailable
  }
}

/** Nothing here, or at an owner just what was asked about, whether that is a tombstone or a value under a crowded clock. */
function isAgreed({ object, known, incomplete }: LocalRow, { digest }: GcKey, isOwner: boolean): boolean {
  if (!known || incomplete) return false
  if (object === undefined) return true
  return isOwner && Buffer.compare(digestOf(object), digest) === 0
}
