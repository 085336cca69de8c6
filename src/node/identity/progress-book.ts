/**
 * Keeps this directory's GC mark and what the other members have told of their progress, on the disk, and tells them
 * its own. protocol/identity/rollback.ts explains why.
 */
import type { GcMark, Progress } from '../../common/hello.js'
import {
  decodeProgressRecord,
  encodeProgressRecord,
  hasLostCommits,
  isBehind,
  laterMark,
  NO_PROGRESS,
  type ProgressRecord,
  type Resumption,
} from '../../protocol/identity/rollback.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { factsOf, presentMembers } from '../../protocol/membership/state.js'
import { WireError } from '../../wire/bytes.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF_PROGRESS } from '../../wire/versions.js'
import { RECORDS } from '../records.js'
import type { MessageHandlers, Service } from '../service.js'
import type { Started } from '../startup.js'
import type { ReopenReport, RowRead, StorageGuard } from '../storage/index.js'

const TELL_EVERY_MS = 1_000
/** Only the starts since the last contact with a member matter. */
const STARTS = 32
const NO_RECORD: ProgressRecord = { members: new Map(), starts: [] }

interface ProgressBookDeps {
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem' | 'lastCommit' | 'boot' | 'stats'>
  readonly membership: Pick<Membership, 'self' | 'own' | 'state' | 'latest'>
  readonly peers: { readonly ids: readonly string[] }
  /** Sends on the channel of the flush barrier. */
  reply(to: string, message: Message): void
  wireWith(peer: string): number
  /** The open database has gone back behind its own mark. */
  wentBack(): void
}

export class ProgressBook implements Service {
  readonly handlers: MessageHandlers = {
    progressMade: (from, { progress }) => this.#hear(from, progress),
  }
  readonly #deps: ProgressBookDeps
  readonly #heard: Map<string, Progress>
  #starts: readonly Resumption[]
  /** The mark that is on the disk, and the highest that is being written. */
  #mark: GcMark
  #nextMark: GcMark
  /** Set once lost commits were noticed. `#starts` stays until the node has saved that it is incomplete. */
  #hasNoticed = false
  #isDirty = false
  /** Counts the marks heard, and those of them that are synced. */
  #marksHeard = 0
  #marksSynced = 0
  #rowsTold = 0
  #tellAtMs = 0

  constructor(deps: ProgressBookDeps, started: Pick<Started, 'progress' | 'report' | 'freshlyJoined'>) {
    this.#deps = deps
    const { own, self, state } = deps.membership
    const { report, freshlyJoined } = started
    const record = readable(started.progress)
    this.#heard = new Map(record?.members)
    this.#heard.delete(self)
    // A node that has just joined has its sponsor's record, whose entry is about an earlier directory.
    this.#mark = this.#markIn(freshlyJoined ? NO_RECORD : record)
    this.#nextMark = this.#mark
    const isRefilled = freshlyJoined || report.lost !== 'nothing'
    const starts = [...(record?.starts ?? []), { boot: own.boot, commit: report.lastCommit }]
    this.#starts = isRefilled ? [] : starts.slice(-STARTS)
    if (state.facts.length > 1) this.#save(false)
  }

  get mark(): GcMark {
    return this.#mark
  }

  /** Above all marks of earlier runs. */
  get #newMark(): GcMark {
    return { since: this.#deps.membership.own.boot, rounds: 0 }
  }

  /** A directory without a mark counts from its first boot. One whose record is damaged says nothing about its age. */
  #markIn(record: ProgressRecord | undefined): GcMark {
    if (record === undefined) return this.#newMark
    const { membership, guard } = this.#deps
    const { since = membership.own.boot - guard.boot + 1, rounds = 0 } =
      record.members.get(membership.self) ?? {}
    return { since, rounds }
  }

  heardOf(member: string): Progress {
    return this.#heard.get(member) ?? NO_PROGRESS
  }

  /** True if a peer has heard of commits that this directory lacks, until `noteLoss`. A machine may be reverted with its memory. */
  isNewLoss(heard: Progress): boolean {
    const { membership, guard } = this.#deps
    const isRewound = heard.boot === membership.own.boot && heard.commit > guard.lastCommit
    return !this.#hasNoticed && (isRewound || hasLostCommits(this.#starts, heard))
  }

  noteLoss(): void {
    this.#hasNoticed = true
  }

  /** Counts a round. Call it after the rows were checked. */
  raiseMark(done: (isSaved: boolean) => void): void {
    this.#nextMark = { since: this.#nextMark.since, rounds: this.#nextMark.rounds + 1 }
    this.#save(true, done)
  }

  /** An old copy that is kept takes a mark that no member objects to. */
  overtake(heard: GcMark, done: (isSaved: boolean) => void): void {
    this.#nextMark = [this.#newMark, heard].reduce(laterMark, this.#nextMark)
    this.#save(true, done)
  }

  /** Calls back when the marks heard so far are on the disk. */
  saveMarks(done: (isSaved: boolean) => void): void {
    if (this.#marksSynced === this.#marksHeard) done(true)
    else this.#save(true, done)
  }

  tell(peers: readonly string[]): void {
    const { guard, membership, reply, wireWith } = this.#deps
    const progress = { ...this.#mark, boot: membership.own.boot, commit: guard.lastCommit }
    for (const peer of peers)
      if (wireWith(peer) >= WIRE_OF_PROGRESS) reply(peer, { type: 'progressMade', id: 0, progress })
  }

  /** For a node that joins: it must be able to refuse an old copy from its first handshake on. */
  get forNewMember(): Message {
    return { type: 'progressKnown', id: 0, record: this.#encode(this.#mark, []) }
  }

  peerUp(peer: string): void {
    if (this.#deps.peers.ids.includes(peer)) this.tell([peer])
  }

  adopted(): void {
    const { state, self, own } = this.#deps.membership
    if (!this.#hasNoticed || this.#starts.length === 0) return
    const saved = factsOf(state, self)
    if (saved?.boot !== own.boot || !saved.incomplete) return
    this.#starts = []
    this.#isDirty = true
  }

  /** Table repair may take the record, but brings no old row back. A log that has lost its end may do both. */
  reopened({ lost, mended }: ReopenReport): void {
    if (lost === 'nothing') return
    if (lost === 'everything' || mended > 0) return this.#save(true)
    this.#deps.guard.readSystem(RECORDS.progress, (bytes) => {
      const found = this.#markIn(readable(bytes))
      if (bytes === 'unreadable' || !isBehind(found, this.#mark)) return this.#save(true)
      this.#mark = found
      this.#nextMark = found
      this.#deps.wentBack()
    })
  }

  /** Only rows count as progress. Otherwise each member's saving of the others' would keep them all writing. */
  tick(nowMs: number): void {
    if (nowMs < this.#tellAtMs) return
    this.#tellAtMs = nowMs + TELL_EVERY_MS
    const { guard, peers } = this.#deps
    if (guard.stats.rowsWritten !== this.#rowsTold) this.tell(peers.ids)
    this.#rowsTold = guard.stats.rowsWritten
    if (this.#isDirty) this.#save(false)
  }

  #hear(from: string, progress: Progress): void {
    const before = this.heardOf(from)
    if (isBehind(before, progress)) this.#marksHeard++
    this.#heard.set(from, { ...progress, ...laterMark(before, progress) })
    this.#isDirty = true
  }

  /** A mark counts only once it is synced. */
  #save(syncs: boolean, done: (isSaved: boolean) => void = () => {}): void {
    const [mark, marksHeard] = [this.#nextMark, this.#marksHeard]
    const value = this.#encode(mark, this.#starts)
    this.#isDirty = false
    this.#deps.guard.write([{ type: 'system', name: RECORDS.progress, value, syncs }], (fault) => {
      if (fault !== undefined) this.#isDirty = true
      else if (syncs) {
        this.#mark = laterMark(this.#mark, mark)
        this.#marksSynced = marksHeard
      }
      done(fault === undefined)
    })
  }

  #encode(mark: GcMark, starts: readonly Resumption[]): Uint8Array {
    const { latest, self } = this.#deps.membership
    const members = new Map(presentMembers(latest).map(({ id }) => [id, this.heardOf(id)]))
    return encodeProgressRecord({ members: members.set(self, { ...NO_PROGRESS, ...mark }), starts })
  }
}

/** Empty if there is none, undefined if it is damaged. */
function readable(bytes: RowRead): ProgressRecord | undefined {
  if (bytes === undefined) return NO_RECORD
  try {
    return bytes === 'unreadable' ? undefined : decodeProgressRecord(bytes)
  } catch (error) {
    if (error instanceof WireError) return undefined
    throw error
  }
}
