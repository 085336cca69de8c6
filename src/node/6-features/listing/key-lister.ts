/** A member's side of listings, including this node's own: its next keys of a range, and the names of its buckets. */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { DIGEST_BYTES, liveCount, makeRowKeys, objectDigest, versionDigest } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { senderOf } from '../../../protocol/coordinator/list.js'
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
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { FirstKey, IndexPage, IndexRange, StorageGuard } from '../../1-base/storage/index.js'
import type { Build } from '../../2-local/replica/index-builds.js'
import { PageTime } from '../../2-local/replica/page-time.js'
import { type LocalRow, type Replica, readEach, readEachNow } from '../../2-local/replica/replica.js'

export interface KeyListerDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly replica: Replica
  readonly membership: Membership
  reply(to: string, message: Message): void
}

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

  constructor(deps: KeyListerDeps) {
    this.#deps = deps
  }

  #listIndex(asker: string, question: ListIndex): void {
    const { bucket, field, prefix } = question
    const build = this.#deps.replica.indexBuilds.of(
      indexName({ bucket, field, grouped: isGroupedPosition(prefix) }),
    )
    if (build?.isBuilt) return this.#list(asker, question, build)
    this.#deps.reply(asker, { ...EMPTY_PAGE, id: question.id, index: build ? 'building' : 'unknown' })
  }

  #list(asker: string, question: Question, build?: Build): void {
    const { id, ring, bucket, prefix, start, end, reverse, after, limit } = question
    if (!mayScan(this.#deps.membership.ring, ring)) return this.#refuse(asker, id, ReplicaStatus.stale)
    const maxRows = Math.max(1, Math.min(limit, limits.listPageKeys + 1))
    const time = new PageTime(this.#deps.clock, question.leftMs)
    const range = {
      bucket,
      build: build?.id,
      prefix,
      start,
      end: unlessEmpty(end),
      after: unlessEmpty(after),
      reverse,
      maxRows,
      isWanted: time.isAwaited,
      isListing: true,
    }
    const scan = this.#scan(time)
    this.#scanSpans(range, question.spans, (page) => {
      if (build !== undefined && page.damaged && !page.failed) build.isSuspect = true
      if (!time.isAwaited()) return
      // The sweep of a dropped build may have overtaken the scan.
      if (page.failed || build?.isDropped) this.#refuse(asker, id, ReplicaStatus.unavailable)
      else this.#readRows(asker, question, page, build !== undefined, scan)
    })
  }

  /** Scans one span after the other, until the page is full. Without spans, it scans the whole range. */
  #scanSpans(range: IndexRange, spans: ListIndex['spans'], done: (page: IndexPage) => void): void {
    const { guard } = this.#deps
    if (spans === undefined) return guard.scanIndex(range, done)
    const { after, reverse } = range
    const isPassed = ({ prefix }: PositionSpan) =>
      after !== undefined && Buffer.compare(prefix, after.subarray(0, prefix.length)) === (reverse ? 1 : -1)
    const left = (reverse ? spans : spans.toReversed()).filter((span) => !isPassed(span))
    const keys: Uint8Array[] = []
    const take = (page: IndexPage): void => {
      keys.push(...page.keys)
      const span = left.pop()
      if (span === undefined || page.next !== undefined || page.failed) return done({ ...page, keys })
      if (keys.length === range.maxRows || page.damaged) return done({ ...page, keys, next: keys.at(-1) })
      const maxRows = range.maxRows - keys.length
      guard.scanIndex({ ...range, ...span, end: unlessEmpty(span.end), maxRows }, take)
    }
    take({ keys: [], next: undefined, damaged: false, failed: false })
  }

  #scan(time: PageTime): Scan {
    const { ring, gate } = this.#deps.membership
    return { ring, ticket: gate.ticket(), time }
  }

  /** A page of large values ends early, so that it is answered in time. */
  #readRows(
    asker: string,
    { id, ring, bucket, start, valueBytes, skipped }: Question,
    page: IndexPage,
    isQuery: boolean,
    { ring: began, ticket, time }: Scan,
  ): void {
    const { membership, reply } = this.#deps
    const rowKeys = makeRowKeys(
      bucket,
      isQuery ? page.keys.map(keyAt) : page.keys,
      placesByGroup(membership, bucket),
    )
    // Only a range of terms can have a key twice, and it always has a start.
    const met = isQuery && start.length > 0 ? new Set<string>() : undefined
    const stateOf = this.#statesIn(bucket, valueBytes > 0)
    const sends = (rowKey: Uint8Array) =>
      valueBytes > 0 && senderOf(membership.ring.ownersOf(rowKey), asker, skipped) === membership.self
    const keys: KeyState[] = []
    let liveBytes = 0
    readEachNow(this.#deps, rowKeys, {
      kind: 'scan',
      bytesAtOnce: limits.listStepBytes,
      lane: rowKeys.length > limits.quickScanRows ? 'job' : 'page',
      isWanted: (ahead = 0) => time.mayGrow(keys.length + ahead),
      each: (row, index) => {
        // A key with several terms is decided at its first entry.
        if (met !== undefined && met.size === met.add(latin1(rowKeys[index]!)).size) {
          keys.push(unknownState(page.keys[index]!))
          return true
        }
        const state = stateOf(page.keys[index]!, row)
        const { object = NOTHING } = row
        // Larger ones are read by key, and only if the page has room for them.
        const isSent = state.live && object.length <= limits.largeValueBytes && sends(rowKeys[index]!)
        keys.push(isSent ? withObject(state, object) : state)
        if (state.live) liveBytes += object.length
        return valueBytes === 0 || liveBytes < Math.min(valueBytes, limits.listValueBytes)
      },
      done: () => {
        if (!time.isAwaited()) return
        // Under a newer ring, rows may have been dropped meanwhile.
        if (!mayScan(this.#deps.membership.ring, ring)) return this.#refuse(asker, id, ReplicaStatus.stale)
        const incomplete = !membership.gate.wasWhole(ticket) || page.damaged
        const done = page.next === undefined && keys.length === rowKeys.length
        reply(asker, {
          type: 'keyPage',
          id,
          status: ReplicaStatus.ok,
          incomplete,
          state: cutoverReport(membership.self, began, membership.ring),
          keys,
          done,
        })
      },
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
      (found) => {
        if (time.isAwaited())
          done(found ?? [], found === undefined || !membership.gate.wasWhole(ticket), scan)
      },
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
    })
  }

  /** `isExact`: the digest covers the whole object, so that it vouches for the expiry times of one that is sent. */
  #statesIn(bucket: Uint8Array, isExact: boolean): (key: Uint8Array, row: LocalRow) => KeyState {
    const { clock, membership } = this.#deps
    const [wallMs, newest] = [clock.wallMs(), propertiesOf(membership, bucket)?.newest === true]
    return (key, { object, known, incomplete }) => {
      if (!known || incomplete || object === undefined) return unknownState(key)
      const visible = visibleVersions(object, wallMs, newest)
      // From the pool: a small array of its own would have to leave the heap for each native call.
      const digest = Buffer.allocUnsafe(DIGEST_BYTES)
      if (isExact) objectDigest(object, digest)
      else versionDigest(object, digest)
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

function unknownState(key: Uint8Array): KeyState {
  return { key, live: false, conflict: false, digest: NOTHING }
}

/** A spread would cost more than the digest. */
function withObject({ key, live, conflict = false, digest }: KeyState, object: Uint8Array): KeyState {
  return { key, live, conflict, digest, object }
}

function unlessEmpty(bound: Uint8Array): Uint8Array | undefined {
  return bound.length > 0 ? bound : undefined
}
