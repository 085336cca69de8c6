/**
 * Watches the keys with a prefix. Its cursor has a *mark* in the change log of each member. It catches up in this order:
 *
 *     1. replay each log from its mark to where the member's feed began
 *     2. scan the keys, if it began with `restart`
 *
 * A client that falls too far behind keeps its progress. The watch goes back to its last cursor and takes no more states
 * from the topic. It finishes the two steps at the client's pace, then joins the topic again and replays the rest.
 * So it does in place of a state that may be older than its cursor.
 *
 *     live ── the backlog is full ──▶ paused ── both steps are done ──▶ rejoined ── the replay is done ──▶ live
 */
import { limits } from '../../../common/limits.js'
import type { LogPosition } from '../../../formats/record-fields.js'
import { hasMajorities } from '../../../protocol/membership/majorities.js'
import { BEGINNING } from '../../../protocol/watch/change-log.js'
import type { Basis } from '../../../protocol/watch/changed-keys.js'
import { decodeProgress, encodeProgress, type Progress, sameRules } from '../../../protocol/watch/cursor.js'
import { Gaps } from '../../../protocol/watch/gaps.js'
import type { WatchRequest } from '../../1-base/api/requests.js'
import type { Change } from './backlog.js'
import { sizeOf } from './backlog.js'
import { isFound, type Topic } from './topic.js'
import { type CatchUp, type GoodPage, type RestartReason, Watcher, type WatcherHost } from './watcher.js'

type Intake = 'live' | 'paused' | 'rejoined'

const FIRST_KEY = new Uint8Array(0)
const NO_ALLOWANCE = { keys: 0, bytes: 0 }

export class PrefixWatcher extends Watcher {
  /** Undefined until the members have answered the subscription. */
  #progress: Progress | undefined
  /** The first progress as a cursor, to go back to while the client has no later one. */
  #origin: Uint8Array | undefined
  readonly #isNew: boolean
  #showsAll = false
  #intake: Intake = 'live'
  /** By member with a live feed: the position after which its changes come through the topic. */
  #liveAfter: Map<string, LogPosition>
  /** The topic's `moment` since which it has given this watch every state. Pages read after it can be shared. */
  #liveSince: number | undefined
  /** Undefined while no member's log has one. */
  #gaps: Gaps | undefined
  /** True while a member is unreachable, so its changes are missing. Checked on every tick. */
  #awaitsMember = false
  /** What a page has added to the backlog, which does not count against a slow client. */
  #allowance = NO_ALLOWANCE
  /** Since the last replay began, it took an open key's state whose notices came before it joined the feed. */
  #tookEarlyState = false

  constructor(host: WatcherHost, topic: Topic, request: WatchRequest, wake: () => void) {
    super(host, topic, request, wake)
    this.#liveAfter = topic.positions()
    this.#isNew = request.cursor === undefined
    if (request.cursor === undefined) return
    topic.resumed()
    this.#origin = new Uint8Array(request.cursor)
    this.#goBackTo(this.#origin, 'cursor')
  }

  override feedChanged(member: string, position: LogPosition | undefined): void {
    if (position === undefined) this.#liveAfter.delete(member)
    else this.#liveAfter.set(member, position)
    // They were read before this position.
    if (position !== undefined) this.backlog.forgetNoted()
    this.advance()
  }

  override checkpoint(positions: ReadonlyMap<string, LogPosition>): void {
    const marks = this.#progress?.marks
    if (marks === undefined || this.isRestarting || this.#intake === 'paused') return
    for (const [member, position] of positions) {
      const mark = marks.get(member)
      if (mark?.log !== position.log || mark.seq >= position.seq || !this.#follows(member, mark)) continue
      marks.set(member, position)
      this.moved()
    }
  }

  override left(member: string): void {
    const progress = this.#progress
    if (progress === undefined || this.#intake === 'paused' || this.#gaps !== undefined) return
    if (!this.#follows(member, progress.marks.get(member) ?? BEGINNING)) return
    progress.marks.delete(member)
    progress.rules = { ...progress.rules, formerMembers: progress.rules.formerMembers + 1 }
    this.moved()
  }

  /** No member can tell what any other one that is gone had changed last, or what only it held. */
  override adopted(): void {
    const { feeds, rules } = this.topic
    for (const member of this.#liveAfter.keys()) if (!feeds.has(member)) this.#liveAfter.delete(member)
    if (this.#progress === undefined) return
    const lacksMember = [...this.#progress.marks.keys()].some((member) => !feeds.has(member))
    if (lacksMember || !sameRules(this.#progress.rules, rules)) this.restart('members')
  }

  protected override get isWaiting(): boolean {
    return super.isWaiting || this.#awaitsMember || this.#gaps !== undefined
  }

  /** Before the watch has marks, a feed may begin again, and nothing would replay what came after a state. */
  protected override get takesStates(): boolean {
    return this.#intake !== 'paused' && this.#progress !== undefined
  }

  protected reset(): void {
    this.#progress = undefined
    this.#origin = undefined
    this.#gaps = undefined
    this.#showsAll = true
    this.#intake = 'live'
    this.#liveAfter = this.topic.positions()
  }

  protected rewind(cursor = this.#origin): void {
    this.#intake = 'paused'
    this.#liveSince = undefined
    if (cursor !== undefined) this.#goBackTo(cursor, 'members')
  }

  protected catchUp(): CatchUp {
    if (!this.isReady && !this.topic.isSubscribed) return 'blocked'
    const progress = this.#progress ?? this.#begin()
    if (!this.#reviewGaps(progress)) return 'blocked'
    const behind = this.#behind(progress)
    if (behind.size > 0) return this.#replay(progress, behind)
    if (progress.scannedTo !== undefined) return this.#scan(progress, progress.scannedTo)
    if (this.#intake === 'paused' && this.isReady) return this.#rejoin()
    if (this.#intake === 'rejoined') this.#intake = 'live'
    this.backlog.forgetNoted()
    return 'caught-up'
  }

  protected cursor(): Uint8Array | undefined {
    const progress = this.#progress
    return (
      progress && encodeProgress({ ...progress, marks: this.#gaps?.before(progress.marks) ?? progress.marks })
    )
  }

  protected show(change: Change, basis: Basis): void {
    const { backlog, host } = this
    const isFull =
      backlog.waiting >= host.maxKeys + this.#allowance.keys ||
      backlog.bytes + sizeOf(change) > limits.watchQueueBytes + this.#allowance.bytes
    if (isFull) return this.dropWaiting()
    if (this.#mayPredateCursor(basis)) return this.dropWaiting()
    const { source, isOpen } = basis
    if (isOpen && !this.#follows(source!.member, source!.after)) this.#tookEarlyState = true
    backlog.add(change)
    this.wake()
    // Pages get half of each batch. With one page a batch, a slow client would spend nearly all its time on changes.
    if (backlog.paged > 0 && backlog.waiting > 2 * backlog.paged) this.readAhead()
  }

  /**
   * Marks from a cursor or a replay can be ahead of what the topic has heard. A client that took an older state and
   * left would keep it. So a final state must include what its last teller held at the mark, and the state of an open
   * key needs a notice after the mark, which leads a later watch to the key again.
   */
  #mayPredateCursor({ source, isOpen }: Basis): boolean {
    if (source === undefined) return isOpen
    const { member, after, upTo } = source
    const mark = this.#progress!.marks.get(member)
    if (mark?.log === upTo.log) return mark.seq > (isOpen ? after : upTo).seq
    return mark !== undefined && this.#liveAfter.get(member)?.log !== upTo.log
  }

  #begin(): Progress {
    const { topic } = this
    topic.resumed()
    this.#progress = {
      rules: topic.rules,
      marks: new Map([...topic.awayMarks(), ...this.#liveAfter]),
      scannedTo: this.#showsAll ? FIRST_KEY : undefined,
    }
    this.#origin = encodeProgress(this.#progress)
    this.#liveSince = this.#intake === 'live' ? topic.moment() : undefined
    return this.#progress
  }

  /** Restarts for this reason if the cursor is of no use. */
  #goBackTo(cursor: Uint8Array, reason: RestartReason): void {
    const { feeds, rules } = this.topic
    this.#gaps = undefined
    this.#progress = decodeProgress(cursor, [...feeds.keys()])
    if (this.#progress === undefined || !sameRules(this.#progress.rules, rules)) this.restart(reason)
  }

  #rejoin(): CatchUp {
    this.topic.resumed()
    this.backlog.forgetNoted()
    this.#intake = 'rejoined'
    this.#liveAfter = this.topic.positions()
    return this.catchUp()
  }

  /** The marks of the members that answer, and whose logs have changes that the topic will not bring. */
  #behind({ marks }: Progress): Map<string, LogPosition> {
    const behind = new Map<string, LogPosition>()
    this.#awaitsMember = false
    for (const member of this.#liveAfter.keys()) {
      const mark = marks.get(member) ?? BEGINNING
      const closesGap = this.#intake === 'live' && this.#gaps?.waitFor(member, mark, this.host.tickedMs)
      if (this.#follows(member, mark) && !closesGap) continue
      // A new watch has all acknowledged writes from a majority, so a sick member's log can follow after `ready`.
      const mayFollow = !this.isReady && (this.#isNew ? this.topic.isSick(member) : this.#canSpare(member))
      if (this.topic.isUp(member) && !mayFollow) behind.set(member, mark)
      else this.#awaitsMember = true
    }
    return behind
  }

  /** True if the member is sick or down, and the unbroken logs of healthy members name all acknowledged writes. */
  #canSpare(member: string): boolean {
    const { topic } = this
    const isWell = (one: string) => topic.isUp(one) && !topic.isSick(one)
    const tellsAll = (one: string) => isWell(one) && this.#liveAfter.has(one) && !this.#gaps?.has(one)
    return !isWell(member) && hasMajorities(topic.scope, tellsAll)
  }

  /** True if the member's live feed goes on where this mark ends. */
  #follows(member: string, mark: LogPosition): boolean {
    const after = this.#liveAfter.get(member)
    return after?.log === mark.log && after.seq <= mark.seq
  }

  /** After a pause each key is read once, however often the logs name it. Otherwise a slow client might never get through. */
  #replay(progress: Progress, from: ReadonlyMap<string, LogPosition>): CatchUp {
    const once =
      this.#intake !== 'live' ? { until: new Map(this.#liveAfter), read: this.backlog.noted } : undefined
    this.#tookEarlyState = false
    return this.readPage(
      (done) => this.topic.replay({ from, once }, done),
      ({ items, upTo = [], lost = [] }, overtaken) => {
        this.#addPage(items, overtaken)
        // A page that was read before this one may have older states of its keys.
        if (this.#liveSince !== undefined) this.#liveSince = this.topic.moment()
        // A state that won over the page's may be older, so marks stay before its notices.
        const isPartial = items.some(({ name }) => overtaken.has(name))
        if (isPartial && this.#tookEarlyState) return
        if (once !== undefined) this.backlog.note(once.read, items, this.host.maxKeys)
        for (const [member, position] of upTo) {
          if (!isPartial || !this.#follows(member, position)) progress.marks.set(member, position)
          else if (!this.#follows(member, from.get(member)!))
            progress.marks.set(member, this.#liveAfter.get(member)!)
        }
        if (lost.length > 0) this.#skipGaps(progress, lost)
      },
    )
  }

  #scan(progress: Progress, after: Uint8Array): CatchUp {
    if (this.#intake === 'live') this.#liveSince ??= this.topic.moment()
    return this.readPage(
      (done) => this.topic.scan(after, this.#liveSince, done),
      ({ items, next }, overtaken) => {
        this.#addPage(items.filter(isFound), overtaken)
        progress.scannedTo = next
      },
    )
  }

  #addPage(changes: GoodPage['items'], overtaken: ReadonlySet<string>): void {
    const before = this.backlog.bytes
    for (const change of changes) if (!overtaken.has(change.name)) this.backlog.add(change)
    this.backlog.paged += Math.max(1, changes.length)
    // The page before it may not be used up yet.
    this.#allowance = { keys: changes.length, bytes: 2 * Math.max(0, this.backlog.bytes - before) }
  }

  /** These members cannot replay their logs. Their marks move to their feeds, while cursors keep the old ones. */
  #skipGaps({ marks }: Progress, members: readonly string[]): void {
    for (const member of members) {
      const feedStart = this.#liveAfter.get(member)
      if (feedStart === undefined) continue
      this.#gaps ??= new Gaps()
      this.#gaps.found(member, marks.get(member) ?? BEGINNING, this.host.clock.monotonicMs())
      marks.set(member, feedStart)
      if (!this.isReady) this.host.hurryGapReport(member, () => this.advance())
    }
    if (this.#gaps?.areMinority(this.topic.owners) === false) this.restart(this.#reasonOfLoss)
  }

  /** False if the watch cannot go on yet, or has restarted. */
  #reviewGaps({ marks }: Progress): boolean {
    const gaps = this.#gaps
    if (gaps === undefined) return true
    const open = gaps.size
    const reportOn = (member: string) =>
      this.host.gapReportOn(member, this.topic.scope.members, !this.isReady)
    if (!gaps.review(reportOn, marks, this.host.clock.monotonicMs())) {
      this.restart(this.#reasonOfLoss)
      return false
    }
    if (gaps.size < open) this.moved()
    if (gaps.size === 0) this.#gaps = undefined
    // A member with a failing disk cannot say whether it has kept its rows.
    return this.isReady || gaps.inDoubt.every((member) => this.#canSpare(member))
  }

  get #reasonOfLoss(): RestartReason {
    return this.#intake !== 'live' ? 'slow' : this.isReady ? 'members' : 'cursor'
  }
}
