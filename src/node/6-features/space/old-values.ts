/**
 * Finds what keeps a deleted, replaced or expired value alive on this node. A rewrite of the files would copy such a
 * value, so `rotunda compact` first waits until each of these checks passes.
 */
import { limits } from '../../../common/limits.js'
import { decodeObject, earliestExpiryMs, joinObjects } from '../../../kernel/index.js'
import { versionsToPurge } from '../../../protocol/documents/deletes/hidden-values.js'
import { shortfallOf } from '../../../protocol/membership/majorities.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { sameDigest } from '../../../protocol/membership/ring.js'
import { factsOf, presentMembers } from '../../../protocol/membership/state.js'
import { expiryKey, indexedExpiryMs } from '../../1-base/storage/format.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Replica } from '../../2-local/replica/replica.js'
import type { Cleanup } from '../../4-upkeep/rebalance/cleanup.js'
import type { Coordinator } from '../../5-requests/coordinator.js'
import { DocumentPurge, type DocumentPurgeDeps } from './document-purge.js'
import { REPORT, type SpaceReports } from './space-reports.js'

export interface OldValuesDeps extends DocumentPurgeDeps {
  readonly membership: Membership
  readonly peers: Pick<Peers, 'isUp'>
  readonly replica: Replica
  readonly coordinator: Pick<Coordinator, 'read' | 'changeDocument'>
  readonly cleanup: Pick<Cleanup, 'isClean' | 'dropped'>
  readonly reports: Pick<SpaceReports, 'ask'>
  readonly indexBuilder: {
    readonly hasOldEntries: boolean
    readonly counts: { readonly keysFiled: number; readonly entriesSwept: number }
  }
  /** See `SpaceReport.comparedAgoMs`. */
  comparedAgoMs(peer: string): number
}

export interface Obstacle {
  /** The end of the sentence "n1 waits for …". */
  readonly waitsFor: string
  /** Changes while the obstacle shrinks. */
  readonly progress?: string | number
  /** Waiting is not worth it. */
  readonly lasts?: boolean
}

export type Checked = (obstacle?: Obstacle) => void

const NOTHING = new Uint8Array(0)
const RETRY_MS = 25
const EXPIRY = 'the removal of expired values, which begins two minutes after their expiry'
const PURGE = 'a quorum to rewrite documents that were changed concurrently'
/** The rewrite may make that room, so it must not wait. */
const NO_ROOM: Obstacle = {
  waitsFor: 'disk space to rewrite documents that were changed concurrently',
  lasts: true,
}
const NO_ROOM_FOR_HINTS: Obstacle = { waitsFor: 'room to bring its hints up to date', lasts: true }
const UNREADABLE: Obstacle = { waitsFor: 'its database to be readable' }

export class OldValues {
  /** Set to end a pass over the rows or hints. */
  isCancelled = false
  readonly #deps: OldValuesDeps
  readonly #purge: DocumentPurge
  readonly #beganMs: number
  readonly #beganWallMs: number
  /** The processes from which this one has all writes that they had at the beginning. */
  readonly #compared = new Set<string>()
  /** The hints before this key are up to date. */
  #hintsFrom: Uint8Array = NOTHING

  constructor(deps: OldValuesDeps) {
    this.#deps = deps
    this.#purge = new DocumentPurge(deps, () => this.isCancelled)
    this.#beganMs = deps.clock.monotonicMs()
    this.#beganWallMs = deps.clock.wallMs()
    this.#compared.add(deps.membership.self)
  }

  /** Deletes do not reach the rows that a former owner has yet to drop. */
  inMovedRows(done: Checked): void {
    const { membership, cleanup } = this.#deps
    if (membership.ring.moving.size > 0) done({ waitsFor: 'the end of the rebalancing', lasts: true })
    else if (cleanup.isClean) done()
    else done({ waitsFor: 'the cleanup of rows that have moved away', progress: cleanup.dropped })
  }

  /** An entry holds a field of its value. */
  inIndexes(done: Checked): void {
    const { hasOldEntries, counts } = this.#deps.indexBuilder
    const progress = counts.keysFiled + counts.entriesSwept
    done(hasOldEntries ? { waitsFor: 'the removal of old entries of indexes', progress } : undefined)
  }

  /** This replica may have missed a delete. Hint replay and anti-entropy bring it from all members that are up. */
  inStaleRows(done: Checked): void {
    const { clock, membership, peers, reports, comparedAgoMs } = this.#deps
    const { ring, self, state, gate } = membership
    const ticket = gate.ticket()
    const refill = { waitsFor: 'the end of its refill', lasts: true }
    if (!gate.wasWhole(ticket)) return done(refill)
    const others = presentMembers(state).filter(({ id }) => !this.#compared.has(id))
    const asked = others.filter(({ id, incomplete }) => peers.isUp(id) && !incomplete).map(({ id }) => id)
    const nowMs = clock.monotonicMs()
    reports.ask(asked, { ...REPORT, asker: self }, nowMs + limits.defaultTimeoutMs, (answers) => {
      if (!gate.wasWhole(ticket)) return done(refill)
      for (const [id, report] of answers) {
        if (typeof report === 'string' || report.hasHints) continue
        // Under another ring the peer compares other partitions with this node, or none.
        if (!sameDigest(report.holders, ring.holdersDigest)) continue
        if (Math.max(report.comparedAgoMs, comparedAgoMs(id)) <= nowMs - this.#beganMs) this.#compared.add(id)
      }
      const isCompared = (id: string) => this.#compared.has(id)
      const lasts = asked.every(isCompared)
      const owned = ring.owners.filter((owners) => owners.includes(self))
      if (lasts && shortfallOf(owned, 'quorum', isCompared) === undefined) return done()
      const missing = (lasts ? others.map(({ id }) => id) : asked).filter((id) => !isCompared(id))
      const names = missing
        .map((id) => factsOf(state, id)?.name)
        .sort()
        .slice(0, 5)
      done({
        waitsFor: `a comparison with ${names.join(', ')}, in case it has missed a delete`,
        progress: missing.length,
        lasts: lasts || ring.moving.size > 0,
      })
    })
  }

  inExpiredRows(done: Checked): void {
    const to = expiryKey(indexedExpiryMs(this.#beganWallMs) + 1, NOTHING)
    this.#deps.guard.scanRecords(
      'expiry',
      { from: NOTHING, to, maxRows: 1, keysOnly: true },
      ({ records: [first], failed }) =>
        done(failed ? UNREADABLE : first && { waitsFor: EXPIRY, progress: first.key.join() }),
    )
  }

  inChangedDocuments(done: Checked): void {
    const purge = this.#purge
    purge.run((outcome) => {
      const progress = purge.from.join()
      if (outcome === 'purged') return done()
      if (outcome === 'unreadable') return done({ ...UNREADABLE, progress })
      if (outcome === 'full') return done(NO_ROOM)
      if (outcome === 'refused') return done({ waitsFor: PURGE, progress })
      done({ waitsFor: 'clients to resolve the siblings of documents', lasts: true })
    })
  }

  inDeletedDocuments(done: Checked): void {
    const { cursor, countedPlaces, tally } = this.#deps.replica.bucketCounts
    if (cursor !== undefined) done({ waitsFor: 'the count of its rows', progress: countedPlaces })
    else if (tally.hiddenRows > 0)
      done({ waitsFor: 'tombstone GC of documents that were deleted during a change' })
    else done()
  }

  /** A hint keeps a value until its owner is back. The delete may have gone to another fallback, or to none. */
  inHints(done: Checked): void {
    const { guard, replica, governor, scheduler } = this.#deps
    if (replica.hints.isEmpty || this.isCancelled) return done()
    if (!replica.hints.isCounted)
      return done({ waitsFor: 'the count of its hints', progress: replica.hints.count.hints })
    const maxRows = Math.min(limits.listPageReads, guard.rowsAtOnce)
    if (!governor.take('handoff', maxRows)) return void scheduler.after(RETRY_MS, () => this.inHints(done))
    guard.scanRecords(
      'fallback',
      { from: this.#hintsFrom, maxRows, keysOnly: true },
      ({ records, next, failed }) => {
        let open = records.length + 1
        let found: Obstacle | undefined
        const ended: Checked = (obstacle) => {
          found ??= obstacle
          if (--open > 0) return
          if (found !== undefined || next === undefined)
            return done(found && { ...found, progress: this.#hintsFrom.join() })
          this.#hintsFrom = next
          this.inHints(done)
        }
        for (const { key } of records) this.#refreshHint(key, ended)
        ended(failed ? UNREADABLE : undefined)
      },
    )
  }

  /** Merges what the owners hold into a hint, if that takes a value out of it. */
  #refreshHint(rowKey: Uint8Array, done: Checked): void {
    const { clock, guard, replica, coordinator } = this.#deps
    replica.hints.readObject(rowKey, (hinted) => {
      if (hinted === undefined) return done()
      if (typeof hinted === 'string') return done(UNREADABLE)
      const deadlineMs = clock.monotonicMs() + limits.defaultTimeoutMs
      coordinator.read({ rowKey, r: 'quorum', sloppy: false, deadlineMs, forwarded: false }, (outcome) => {
        if (outcome.status === 'error')
          return done({
            waitsFor: 'a quorum of the owners of its hinted keys',
            lasts: outcome.code === 'QUORUM_UNMET',
          })
        const object = (outcome.object && joinObjects(hinted, outcome.object)) ?? hinted
        const expiryMs = earliestExpiryMs(object)
        if (expiryMs > 0 && expiryMs <= this.#beganWallMs) return done({ waitsFor: EXPIRY })
        if (versionsToPurge(decodeObject(object).siblings).length > 0)
          return this.#purge.send(rowKey, (refusal) =>
            done(refusal === 'full' ? NO_ROOM : { waitsFor: PURGE }),
          )
        const kept = new Set(valuesIn(object))
        if (valuesIn(hinted).every((dot) => kept.has(dot))) return done()
        const written = (fault: unknown) => done(fault ? { waitsFor: 'its disk to take writes' } : undefined)
        const refusal = guard.refusal(false, () => object.length <= hinted.length)
        if (refusal !== undefined) return written(refusal)
        const growth = object.length - hinted.length
        if (growth > 0 && replica.hints.refusal(growth, false) === 'full') return done(NO_ROOM_FOR_HINTS)
        const unasked = { conversation: 0, peer: '', messageId: 0, targets: [] }
        replica.hints.submit(rowKey, { kind: 'keep', ...unasked, object, done: written })
      })
    })
  }
}

function valuesIn(object: Uint8Array): string[] {
  return decodeObject(object).siblings.flatMap(({ dot, tombstone }) =>
    tombstone ? [] : [`${dot.actor.join()} ${dot.counter}`],
  )
}
