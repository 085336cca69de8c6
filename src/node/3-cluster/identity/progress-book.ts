/**
 * Keeps this directory's GC mark and what the other members have told of their progress, on the disk, and tells them
 * its own. protocol/identity/rollback.ts explains why.
 */
import type { GcMark, Progress } from '../../../common/network/hello.js'
import { unlessMalformed } from '../../../formats/records.js'
import {
  decodeProgressRecord,
  encodeProgressRecord,
  hasLostCommits,
  isBehind,
  laterMark,
  latestStarts,
  NO_PROGRESS,
  type ProgressRecord,
  REFILLED,
  type Resumption,
  UNKNOWN_PROGRESS,
} from '../../../protocol/identity/rollback.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, isSoleMember, presentMembers } from '../../../protocol/membership/state.js'
import type { Message } from '../../../wire/messages.js'
import { RECORDS } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Started } from '../../2-local/startup.js'

const TELL_EVERY_MS = 1_000
/** Only the starts since the last contact with a member matter. */
const STARTS = 32
const NO_RECORD: ProgressRecord = { members: new Map(), starts: [] }

interface ProgressBookDeps {
  readonly guard: Pick<StorageGuard, 'write' | 'lastCommit' | 'boot' | 'stats'>
  readonly membership: Pick<Membership, 'self' | 'own' | 'state' | 'latest'>
  readonly peers: { readonly ids: readonly string[] }
  /** Sends on the channel of the flush barrier. */
  reply(to: string, message: Message): void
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
  /** Set once lost commits were noticed. */
  #hasNoticed = false
  /**
   * This node's revision at that time, until it has saved that it is incomplete. Meanwhile it keeps `#starts` and tells
   * nothing, so that its peers can show it the loss again after a crash.
   */
  #unsavedAfter: number | undefined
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
    this.#heard = new Map(record.members)
    this.#heard.delete(self)
    // A node that has just joined has its sponsor's record, whose entry is about an earlier directory.
    this.#mark = this.#markIn(freshlyJoined ? NO_RECORD : record)
    this.#nextMark = this.#mark
    const isRefilled = freshlyJoined || (report.lost !== 'nothing' && !isSoleMember(state, self))
    const earlier = record.starts.map(({ boot, commit }) => ({ boot: Math.min(boot, own.boot), commit }))
    const starts = [...earlier, { boot: own.boot, commit: report.lastCommit }]
    this.#starts = isRefilled ? [{ boot: own.boot, commit: REFILLED }] : latestStarts(starts, STARTS)
    if (state.facts.length > 1) this.#save(false)
  }

  get mark(): GcMark {
    return this.#mark
  }

  /** Above all marks of earlier runs. */
  get #newMark(): GcMark {
    return { since: this.#deps.membership.own.boot, rounds: 0 }
  }

  /** A directory without a mark counts from its first boot. */
  #markIn(record: ProgressRecord): GcMark {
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
    this.#unsavedAfter = this.#deps.membership.own.revision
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
    const { guard, membership, reply } = this.#deps
    if (this.#unsavedAfter !== undefined) return
    const progress = { ...this.#mark, boot: membership.own.boot, commit: guard.lastCommit }
    for (const peer of peers) reply(peer, { type: 'progressMade', id: 0, progress })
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
    if (this.#unsavedAfter === undefined) return
    const saved = factsOf(state, self)
    if (saved?.boot !== own.boot || saved.revision <= this.#unsavedAfter) return
    this.#unsavedAfter = undefined
    this.#starts = [{ boot: own.boot, commit: REFILLED }]
    this.#isDirty = true
    this.tell(this.#deps.peers.ids)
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

function readable(bytes: Uint8Array | undefined): ProgressRecord {
  if (bytes === undefined) return NO_RECORD
  return unlessMalformed(() => decodeProgressRecord(bytes)) ?? decodeProgressRecord(UNKNOWN_PROGRESS)
}
