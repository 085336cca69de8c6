/** A member's side of listings, including this node's own: its next keys of a range, and the names of its buckets. */

import { compareShort, latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { DIGEST_BYTES, liveCount, objectDigest, versionDigest } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { senderOf } from '../../../protocol/coordinator/list.js'
import { pageDigest } from '../../../protocol/coordinator/page-digest.js'
import { showsConflict, visibleVersions } from '../../../protocol/documents/versions.js'
import { placesByGroup, rowKeyIn } from '../../../protocol/groups/layout.js'
import { indexName } from '../../../protocol/indexes/definitions.js'
import { isGroupedPosition, keyAt } from '../../../protocol/indexes/terms.js'
import { cutoverReport, mayScan } from '../../../protocol/membership/cutovers.js'
import { type Membership, propertiesOf } from '../../../protocol/membership/membership.js'
import { type Ring, sameDigest } from '../../../protocol/membership/ring.js'
import type { Ticket } from '../../../protocol/replica/read-gate.js'
import {
  type BucketRange,
  type KeyState,
  type ListFirstKeys,
  type ListIndex,
  type ListRange,
  type Message,
  ReplicaStatus,
} from '../../../wire/messages.js'
import type { PositionSpan } from '../../../wire/scans.js'
import { type Bugs, contained } from '../../1-base/bugs.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import {
  type FirstKey,
  hasEndedBy,
  type IndexPage,
  type IndexRange,
  type StorageGuard,
} from '../../1-base/storage/index.js'
import type { Build } from '../../2-local/replica/index-builds.js'
import { NotedRow } from '../../2-local/replica/noted-row.js'
import { PageTime } from '../../2-local/replica/page-time.js'
import {
  type ListedRow,
  type LocalRow,
  type Replica,
  readEach,
  readEachNow,
} from '../../2-local/replica/replica.js'

export interface KeyListerDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly replica: Replica
  readonly membership: Membership
  reply(to: string, message: Message): void
}

/** A further step scans this many more keys for each ended row so far. */
const STEP_GROWTH = 3
/** The part of the storage's queue of scans that waves may fill. Beyond it, each page scans one span at a time. */
const WAVE_SHARE = 1 / 32
const NOTHING = new Uint8Array(0)
const WHOLE_PREFIX = { start: NOTHING, end: NOTHING, reverse: false, valueBytes: 0, skipped: [] } as const
const EMPTY_PAGE = {
  type: 'keyPage',
  status: ReplicaStatus.ok,
  incomplete: true,
  state: NOTHING,
  keys: [],
  done: true,
} as const

export class KeyLister implements Service {
  readonly handlers: MessageHandlers = {
    listKeys: (asker, message) => this.#list(asker, { ...message, ...WHOLE_PREFIX }),
    listRange: (asker, message) => this.#list(asker, message),
    listIndex: (asker, message) => this.#listIndex(asker, message),
    listFirstKeys: (asker, message) =>
      this.#scanBuckets(message, (found, incomplete, scan) =>
        this.#firstKeys(asker, message, found, incomplete, scan),
      ),
  }
  readonly #deps: KeyListerDeps
  #spansInFlight = 0

  constructor(deps: KeyListerDeps) {
    this.#deps = deps
  }

  /** The asker gets no answer, and goes on as it does without any member. */
  readonly onBug = (error: unknown): void => this.#deps.bugs.report(error)

  #listIndex(asker: string, question: ListIndex): void {
    const { bucket, field, prefix } = question
    const build = this.#deps.replica.indexBuilds.of(
      indexName({ bucket, field, grouped: isGroupedPosition(prefix) }),
    )
    if (build?.isBuilt) return this.#list(asker, question, build)
    this.#deps.reply(asker, { ...EMPTY_PAGE, id: question.id, index: build ? 'building' : 'unknown' })
  }

  #list(asker: string, question: Question, build?: Build): void {
    const { membership } = this.#deps
    if (!mayScan(membership.ring, question.ring)) return this.#refuse(asker, question.id, ReplicaStatus.stale)
    const scan = this.#scan(new PageTime(this.#deps.clock, question.leftMs))
    const limit = Math.max(1, Math.min(question.limit, limits.listPageKeys + 1))
    const draft = { asker, question, build, scan, limit, keys: [], liveBytes: 0, ended: 0, last: undefined }
    this.#step(draft, unlessEmpty(question.after), undefined)
  }

  /** Adds the next keys to a page. It takes further steps only for the room that ended rows have left. */
  #step(draft: Draft, after: Uint8Array | undefined, lastBefore: Uint8Array | undefined): void {
    const { asker, question, build, scan, limit, keys, ended } = draft
    const { id, bucket, prefix, start, end, reverse, spans, omitsEnded } = question
    const range = {
      bucket,
      build: build?.id,
      prefix,
      start,
      end: unlessEmpty(end),
      after,
      reverse,
      maxRows: Math.min(limit - keys.length + STEP_GROWTH * ended, limits.listPageKeys + 1),
      isWanted: scan.time.isAwaited,
      isListing: true,
      endedByMs: omitsEnded ? this.#deps.clock.wallMs() : undefined,
      isAtOnce: question.digest !== undefined && spans === undefined,
    }
    this.#scanSpans(range, spans, (page) => {
      if (build !== undefined && page.damaged && !page.failed) build.isSuspect = true
      // The sweep of a dropped build may have overtaken the scan.
      if (!scan.time.isAwaited() || page.failed || build?.isDropped) {
        page.report?.([])
        if (scan.time.isAwaited()) this.#refuse(asker, id, ReplicaStatus.unavailable)
        return
      }
      this.#readRows(draft, page, range.endedByMs, (hasEnded) => {
        page.report?.(hasEnded)
        const isAllRead = hasEnded.length === page.keys.length
        const last = draft.last?.key
        const hasMoved = draft.ended > ended && compareShort(last!, lastBefore ?? NOTHING) !== 0
        const hasRoom = !isFull(draft) && draft.ended < limits.listEndedRows && scan.time.mayGrow(draft.ended)
        if (!hasMoved || !hasRoom || !isAllRead || page.next === undefined || page.damaged)
          this.#answer(draft, page.damaged, isAllRead && page.next === undefined)
        // It starts over as the rounds of a listing do. The storage knows the ended rows by now.
        else if (hasSeveralTerms(draft))
          this.#step({ ...draft, keys: [], liveBytes: 0, last: undefined }, after, last)
        else this.#step(draft, last, last)
      })
    })
  }

  /** Scans the spans in waves, until the page is full. Without spans, it scans the whole range. */
  #scanSpans(range: IndexRange, spans: ListIndex['spans'], done: (page: IndexPage) => void): void {
    const { guard } = this.#deps
    if (spans === undefined) return guard.scanIndex(range, contained(done, this.onBug))
    const { after, reverse } = range
    const isPassed = ({ prefix }: PositionSpan) =>
      after !== undefined && Buffer.compare(prefix, after.subarray(0, prefix.length)) === (reverse ? 1 : -1)
    const left = (reverse ? spans : spans.toReversed()).filter((span) => !isPassed(span))
    const keys: Uint8Array[] = []
    const pages: IndexPage[] = []
    const report = (hasEnded: readonly boolean[]): void => {
      const rest = [...hasEnded]
      for (const page of pages) {
        const own = rest.splice(0, page.keys.length)
        page.report?.(own)
      }
    }
    const count = left.length
    const take = (wave: readonly IndexPage[]): void => {
      let end: Omit<IndexPage, 'keys'> | undefined
      for (const page of wave) {
        const taken = end ? [] : page.keys.slice(0, range.maxRows - keys.length)
        keys.push(...taken)
        if (taken.length > 0) pages.push(page)
        else page.report?.([])
        if (end) continue
        const isWhole = taken.length === page.keys.length
        const isLast = left.length === 0 && page === wave.at(-1)
        if (isWhole && (isLast || page.next !== undefined || page.failed)) end = page
        else if (keys.length === range.maxRows || page.damaged) end = { ...page, next: keys.at(-1) }
      }
      if (end || left.length === 0)
        return done({ next: undefined, damaged: false, failed: false, ...end, keys, report })
      const maxRows = range.maxRows - keys.length
      // As many as will fill the page, if they are like those before.
      const wanted = Math.ceil(((count - left.length) * maxRows) / (keys.length + 1))
      const room = Math.floor(WAVE_SHARE * limits.storageQueueScans) - this.#spansInFlight
      const next = left.splice(-Math.max(1, Math.min(wanted, room))).reverse()
      this.#scanAll(
        next.map((span) => ({ ...range, ...span, end: unlessEmpty(span.end), maxRows })),
        take,
      )
    }
    take([])
  }

  #scanAll(ranges: readonly IndexRange[], done: (pages: readonly IndexPage[]) => void): void {
    const pages: IndexPage[] = []
    let left = ranges.length
    this.#spansInFlight += left
    for (const [at, range] of ranges.entries())
      this.#deps.guard.scanIndex(range, (page) => {
        pages[at] = page
        this.#spansInFlight--
        if (--left === 0) contained(done, this.onBug)(pages)
      })
  }

  #scan(time: PageTime): Scan {
    const { ring, gate } = this.#deps.membership
    return { ring, ticket: gate.ticket(), time }
  }

  /** A page of large values ends early, so that it is answered in time. `done` learns which of the rows had ended. */
  #readRows(
    draft: Draft,
    page: IndexPage,
    endedByMs: number | undefined,
    done: (hasEnded: readonly boolean[]) => void,
  ): void {
    const { membership } = this.#deps
    const { asker, question, build, scan, keys } = draft
    const { bucket, valueBytes, skipped, digest } = question
    const named = {
      bucket,
      keys: build ? page.keys.map(keyAt) : page.keys,
      byGroup: placesByGroup(membership, bucket),
    }
    const met = hasSeveralTerms(draft) ? new Set<string>() : undefined
    const stateOf = this.#statesIn(bucket, valueBytes > 0)
    const sends = (row: ListedRow) =>
      valueBytes > 0 &&
      (digest ? asker : senderOf(membership.ring.ownersOf(row.rowKey), asker, skipped)) === membership.self
    const hasEnded: boolean[] = []
    readEachNow(this.#deps, named, {
      kind: 'scan',
      bytesAtOnce: limits.listStepBytes,
      lane: page.keys.length > limits.quickScanRows ? 'job' : 'page',
      isWanted: (ahead = 0) => scan.time.mayGrow((draft.last ? 1 : 0) + ahead),
      each: (row, index) => {
        const key = page.keys[index]!
        const { object = NOTHING } = row
        const isEnded = endedByMs !== undefined && hasEndedBy(endedByMs, row, build !== undefined)
        hasEnded.push(isEnded)
        draft.last = { key, endedRow: isEnded ? row : undefined }
        if (isEnded) draft.ended++
        // A key with several terms is decided at its first entry.
        else if (met !== undefined && met.size === met.add(latin1(named.keys[index]!)).size)
          keys.push(unknownState(key))
        else {
          const state = stateOf(key, row)
          // Larger ones are read by key, and only if the page has room for them.
          const isSent = state.live && object.length <= limits.largeValueBytes && sends(row)
          keys.push(isSent ? withObject(state, object, row) : state)
          if (state.live) draft.liveBytes += object.length
        }
        return !isFull(draft)
      },
      done: () => done(hasEnded),
      failed: this.onBug,
    })
  }

  #answer({ asker, question, scan, keys, last }: Draft, isDamaged: boolean, done: boolean): void {
    const { membership, reply } = this.#deps
    const { id, ring, bucket, valueBytes, digest } = question
    if (!scan.time.isAwaited()) return
    // Under a newer ring, rows may have been dropped meanwhile.
    if (!mayScan(membership.ring, ring)) return this.#refuse(asker, id, ReplicaStatus.stale)
    // The last key tells how far the page reaches.
    if (!done && last?.endedRow) keys.push(this.#statesIn(bucket, valueBytes > 0)(last.key, last.endedRow))
    const isSame = Boolean(digest?.length) && compareShort(pageDigest({ keys, done }), digest!) === 0
    reply(asker, {
      type: 'keyPage',
      id,
      status: ReplicaStatus.ok,
      incomplete: !membership.gate.wasWhole(scan.ticket) || isDamaged,
      state: cutoverReport(membership.self, scan.ring, membership.ring),
      keys: isSame ? [] : keys,
      done,
      isSame: isSame || undefined,
    })
  }

  #scanBuckets(
    asked: BucketRange & Pick<ListFirstKeys, 'leftMs'>,
    done: (found: readonly FirstKey[], incomplete: boolean, scan: Scan) => void,
  ): void {
    const { clock, guard, membership } = this.#deps
    const scan = this.#scan(new PageTime(clock, asked.leftMs))
    const { ticket, time } = scan
    // Copies: the scan outlives the frame.
    const [from, to] = [Buffer.from(asked.from), Buffer.from(asked.to)]
    guard.scanBuckets(
      { from, to, limit: Math.min(asked.limit, limits.listPageBuckets) },
      contained((found) => {
        if (time.isAwaited())
          done(found ?? [], found === undefined || !membership.gate.wasWhole(ticket), scan)
      }, this.onBug),
      time.isAwaited,
    )
  }

  #firstKeys(
    asker: string,
    { id, ring }: ListFirstKeys,
    found: readonly FirstKey[],
    incomplete: boolean,
    { ticket, time }: Scan,
  ): void {
    const buckets = found.map(({ bucket, key }) => ({ bucket, first: unknownState(key) }))
    const rowKeys = found.map(({ bucket, key }) => rowKeyIn(this.#deps.membership, bucket, key))
    readEach(this.#deps, rowKeys, {
      kind: 'scan',
      bytesAtOnce: limits.listStepBytes,
      lane: 'page',
      // The asker lists the buckets whose first keys stay unknown.
      isWanted: () => time.mayGrow(buckets.length),
      each: (row, index) => {
        const { ring: now, gate } = this.#deps.membership
        if (!sameDigest(ring, now.digest) || !gate.counts(ticket, rowKeys[index]!)) return false
        buckets[index]!.first = this.#statesIn(found[index]!.bucket, false)(found[index]!.key, row)
        return true
      },
      done: () => this.#deps.reply(asker, { type: 'firstKeys', id, incomplete, buckets }),
      failed: this.onBug,
    })
  }

  /** `isExact`: the digest covers the whole object, so that it vouches for the expiry times of one that is sent. */
  #statesIn(bucket: Uint8Array, isExact: boolean): (key: Uint8Array, row: LocalRow) => KeyState {
    const { clock, membership } = this.#deps
    const [wallMs, newest] = [clock.wallMs(), propertiesOf(membership, bucket)?.newest === true]
    return (key, row) => {
      const { object, known, incomplete } = row
      if (!known || incomplete || object === undefined) return unknownState(key)
      const visible = visibleVersions(object, wallMs, newest)
      const digest = isExact && row instanceof NotedRow ? row.digest : newDigest(object, isExact)
      const values = liveCount(visible)
      return { key, live: values > 0, conflict: values > 1 && showsConflict(visible), digest }
    }
  }

  #refuse(to: string, id: number, status: ReplicaStatus): void {
    const state = status === ReplicaStatus.stale ? this.#deps.membership.encoded : NOTHING
    this.#deps.reply(to, { ...EMPTY_PAGE, id, status, state })
  }
}

/** The ring under which a scan has begun, and its time. */
interface Scan {
  readonly ring: Ring
  readonly ticket: Ticket
  readonly time: PageTime
}

type Question = Omit<ListRange, 'type'> & Pick<ListIndex, 'spans'>

/** A page that is being filled. */
interface Draft {
  readonly asker: string
  readonly question: Question
  readonly build: Build | undefined
  readonly scan: Scan
  readonly limit: number
  readonly keys: KeyState[]
  liveBytes: number
  /** The number of rows that were read and left out. */
  ended: number
  /** The last key whose row was read. */
  last: { readonly key: Uint8Array; readonly endedRow: LocalRow | undefined } | undefined
}

function isFull({ question: { valueBytes }, limit, keys, liveBytes }: Draft): boolean {
  return keys.length === limit || (valueBytes > 0 && liveBytes >= Math.min(valueBytes, limits.listValueBytes))
}

/** Only a range of terms can have a key twice, and it always has a start. */
function hasSeveralTerms({ build, question }: Draft): boolean {
  return build !== undefined && question.start.length > 0
}

function unknownState(key: Uint8Array): KeyState {
  return { key, live: false, conflict: false, digest: NOTHING }
}

function newDigest(object: Uint8Array, isExact: boolean): Uint8Array {
  // From the pool: a small array of its own would have to leave the heap for each native call.
  const digest = Buffer.allocUnsafe(DIGEST_BYTES)
  if (isExact) objectDigest(object, digest)
  else versionDigest(object, digest)
  return digest
}

/** A spread would cost more than the digest. */
function withObject(
  { key, live, conflict = false, digest }: KeyState,
  object: Uint8Array,
  row: ListedRow,
): KeyState {
  return { key, live, conflict, digest, object, note: row instanceof NotedRow ? row : undefined }
}

function unlessEmpty(bound: Uint8Array): Uint8Array | undefined {
  return bound.length > 0 ? bound : undefined
}
