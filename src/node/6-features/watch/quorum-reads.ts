/**
 * The reads that watches need: one key, a page of a prefix or of a listing, and one of the keys changed since a cursor.
 * They are strict quorum reads. With a sloppy one, a fallback's "missing" would show a key as deleted, and no replica
 * would ever correct that.
 */

import { Fifo } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import type { LogPosition } from '../../../formats/record-fields.js'
import { checkObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { type Answers, AskAll, type Asking } from '../../../protocol/ask-all.js'
import { isAtomicBucket, isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { objectOfChosen, objectOfRead } from '../../../protocol/atomic/register.js'
import { ExplainMachine } from '../../../protocol/coordinator/explain.js'
import { type QuorumChoice, quorum } from '../../../protocol/coordinator/quorum.js'
import { type Effect, holdersOf } from '../../../protocol/effects.js'
import { rowKeyIn } from '../../../protocol/groups/layout.js'
import { countedOwners, digestToAsk } from '../../../protocol/membership/cutovers.js'
import { shortfallOf } from '../../../protocol/membership/majorities.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isMoving, scanQuorumOf, scopeOf } from '../../../protocol/membership/scope.js'
import { joined } from '../../../protocol/watch/changed-keys.js'
import { nameOfRange, nameOfRow } from '../../../protocol/watch/ranges.js'
import {
  type KeyRange,
  type Message,
  ReplicaStatus,
  type WatchGapAnswer,
  type WatchReplayed,
} from '../../../wire/messages.js'
import type { Failure, Listed, ListRequest } from '../../1-base/api/requests.js'
import type { Bugs } from '../../1-base/bugs.js'
import type { Service } from '../../1-base/service.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Coordinator } from '../../5-requests/coordinator.js'
import type { AtomicKeys } from '../atomic/atomic-keys.js'
import type { Listing } from '../listing/listing.js'
import type { SpareMembers } from '../listing/spare-members.js'

export interface QuorumReadsDeps {
  readonly bugs: Pick<Bugs, 'guard'>
  /** Called when a bug has left a read without its result. */
  onLost(): void
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
  readonly coordinator: Coordinator
  readonly atomicKeys: Pick<AtomicKeys, 'read'>
  readonly listing: Pick<Listing, 'begin'>
  readonly spareMembers: Pick<SpareMembers, 'leaveOut'>
  readonly conversations: Conversations
  readonly watchPageBytes: number
  /** True for this node too. */
  isConnected(member: string): boolean
  readonly peers: Pick<Peers, 'isUp' | 'health'>
  /** False while the pages that were read wait in too much memory. */
  hasRoom(): boolean
  perform(effect: Effect & { kind: 'learn' }): void
}

export interface KeyRead {
  readonly object: Uint8Array | undefined
  /** A majority of the owners has answered. */
  readonly isQuorum: boolean
}

export interface Row {
  readonly rowKey: Uint8Array
  readonly object: Uint8Array | undefined
}

interface MergedRow extends Row {
  readonly object: Uint8Array
  /** Members that have sent just these bytes. */
  readonly holders: string[]
}

/** `failed`: too few members have answered. */
export type Page<Item = Row> =
  | { readonly status: 'failed' }
  | {
      readonly status: 'ok'
      readonly items: readonly Item[]
      /** Of a scan: the key after which the next page begins, if there is one. */
      readonly next?: Uint8Array | undefined
      /** Of a replay: how far it has come in each member's log. */
      readonly upTo?: ReadonlyMap<string, LogPosition>
      /** Of a replay: the members whose logs do not reach back far enough. The page is empty then. */
      readonly lost?: readonly string[]
    }

export interface Replay {
  /** By member: its changes after this position are wanted. */
  readonly from: ReadonlyMap<string, LogPosition>
  /** Ends the replay at `until`, and leaves out the keys that were `read` after it. */
  readonly once:
    | { readonly until: ReadonlyMap<string, LogPosition>; readonly read: ReadonlySet<string> }
    | undefined
}

const FAILED: Page<never> = { status: 'failed' }
/** Keys that a replay reads at a time. The first step is smaller, because their size is unknown. */
const FIRST_KEYS = 4
const STEP_KEYS = 64

export class QuorumReads implements Service {
  /** Quorum reads since the start. */
  reads = 0
  readonly #deps: QuorumReadsDeps
  readonly #keyJobs: Jobs
  readonly #pageJobs: Jobs

  constructor(deps: QuorumReadsDeps) {
    this.#deps = deps
    this.#keyJobs = new Jobs(deps, limits.bulkConcurrency, always)
    this.#pageJobs = new Jobs(deps, limits.watchPagesAtOnce, deps.hasRoom)
  }

  /** Reads a key when its turn has come, if `begins` then returns true. */
  key(rowKey: Uint8Array, begins: () => boolean, done: (read: KeyRead) => void): void {
    this.#keyJobs.add(begins, (finish) => this.#readKey(rowKey, finish(done)))
  }

  /** The rows after the key `after`; an exact range has one page. `begins` is as for `key`. */
  scan(range: KeyRange, after: Uint8Array, begins: () => boolean, done: (page: Page) => void): void {
    if (!range.exact) return this.#pageJobs.add(begins, (finish) => this.#scan(range, after, finish(done)))
    const rowKey = rowKeyIn(this.#deps.membership, range.bucket, range.prefix)
    const r = scanQuorumOf(this.#deps.membership, range.bucket)
    const wasRead = ({ object, isQuorum }: KeyRead) =>
      done(isQuorum ? { status: 'ok', items: [{ rowKey, object }] } : FAILED)
    this.#keyJobs.add(begins, (finish) => this.#readKey(rowKey, finish(wasRead), r))
  }

  /** A page for live windows. `begins` is as for `key`. */
  list(
    request: Omit<ListRequest, 'deadlineMs'>,
    begins: () => boolean,
    done: (page: Listed | Failure) => void,
  ): void {
    const { listing, clock, bugs } = this.#deps
    this.#pageJobs.add(begins, (finish) =>
      bugs.guard(this.#deadlineMs, finish(done), (answer) =>
        listing.begin({ deadlineMs: this.#deadlineMs, ...request }, clock.monotonicMs(), answer),
      ),
    )
  }

  /** The present states of keys that these members have changed after these positions. */
  replay(range: KeyRange, { from, once }: Replay, begins: () => boolean, done: (page: Page) => void): void {
    this.#pageJobs.add(begins, (finish) =>
      this.#ask(
        {
          members: [...from.keys()],
          question: (id, member) => ({ type: 'watchReplay', id, range, from: from.get(member)! }),
          answerTypes: ['watchReplayed'],
        },
        (logs) => this.#readChanged(once === undefined ? logs : unreadPart(logs, once), finish(done)),
      ),
    )
  }

  /** Asks these members about a gap in the log of this one. */
  askAboutGap(
    member: string,
    members: readonly string[],
    done: (answers: ReadonlyMap<string, WatchGapAnswer>) => void,
  ): void {
    const { digest: ring } = this.#deps.membership.ring
    const question = (id: number) => ({ type: 'watchGap', id, ring, member }) as const
    this.#ask({ members, question, answerTypes: ['watchGapAnswer'] }, done)
  }

  tick(): void {
    this.#pageJobs.schedule()
  }

  /**
   * If the quorum read fails, all holders are asked for what they have. So they are while the partition moves: a
   * write may have reached only the new owners, which reads do not ask yet, and those will not tell of it again.
   */
  #readKey(rowKey: Uint8Array, done: (read: KeyRead) => void, r: QuorumChoice = 'quorum'): void {
    if (isAtomicRowKey(rowKey)) return this.#readAtomicKey(rowKey, done)
    const { clock, coordinator, conversations, membership } = this.#deps
    const order = {
      rowKey,
      r,
      sloppy: false,
      deadlineMs: this.#deadlineMs,
      forwarded: false,
    } as const
    this.reads++
    coordinator.read(order, (outcome) => {
      const isQuorum = outcome.status === 'ok'
      const object = isQuorum ? outcome.object : undefined
      const placement = coordinator.placement(rowKey)
      const holders = holdersOf(placement)
      const isEnough = isQuorum ? holders.length === placement.owners.length : outcome.code === 'OVERLOADED'
      if (isEnough) return done({ object, isQuorum })
      const all = { ring: placement.ring, owners: holders, beyond: [] }
      const machine = new ExplainMachine(
        conversations.nextId(),
        membership.self,
        rowKey,
        all,
        this.#deadlineMs,
      )
      conversations.begin(machine, clock.monotonicMs(), (answers) => {
        const held = 'status' in answers ? [] : answers.map((answer) => answer.object)
        done({ object: held.filter(isValid).reduce(joined, object), isQuorum })
      })
    })
  }

  #readAtomicKey(rowKey: Uint8Array, done: (read: KeyRead) => void): void {
    this.reads++
    this.#deps.atomicKeys.read(rowKey, this.#deadlineMs, (outcome) => {
      if (outcome.status === 'error' || outcome.result !== 'read')
        done({ object: undefined, isQuorum: false })
      else done({ object: objectOfRead(outcome.current, outcome.asOf ?? 0), isQuorum: true })
    })
  }

  /** A state of an atomic key may never be chosen. So the key is read, unless most of its owners hold the same row. */
  #readAtomicKeys(page: Page<MergedRow>, voters: readonly string[], done: (page: Page) => void): void {
    if (page.status === 'failed') return done(page)
    const { clock, membership } = this.#deps
    const items: Row[] = []
    let [left, hasFailed] = [1, false]
    const countDown = () => --left === 0 && done(hasFailed ? FAILED : { ...page, items })
    page.items.forEach(({ rowKey, object, holders }, index) => {
      const owners = membership.ring.ownersOf(rowKey)
      const votes = holders.filter((member) => owners.includes(member) && voters.includes(member))
      const chosen = votes.length >= quorum(owners.length) && objectOfChosen(object, clock.wallMs())
      items[index] = { rowKey, object: chosen || undefined }
      if (chosen) return
      left++
      this.key(rowKey, always, ({ object, isQuorum }) => {
        hasFailed ||= !isQuorum
        items[index] = { rowKey, object }
        countDown()
      })
    })
    countDown()
  }

  /**
   * Merges the rows of the scope's members, up to where the shortest unfinished answer ends. After the first page it asks
   * only a majority, as a listing does, and the others too if that fails or is slow.
   */
  #scan(range: KeyRange, after: Uint8Array, done: (page: Page) => void): void {
    const { clock, membership, peers, spareMembers } = this.#deps
    const [scope, r] = [scopeOf(membership, range), scanQuorumOf(membership, range.bucket)]
    const { ring } = scope
    const nowMs = clock.monotonicMs()
    const maySpare = after.length > 0 && r === 'quorum'
    const all = { scope, members: scope.members, voters: scope.owners }
    const members = maySpare ? spareMembers.leaveOut(all, nowMs) : scope.members
    const reserves = scope.members.filter((member) => !members.includes(member))
    const digest = digestToAsk(ring)
    const maxBytes = Math.ceil((this.#deps.watchPageBytes * ring.n) / scope.members.length)
    const question = (id: number) =>
      ({ type: 'watchScan', id, ring: digest, range, after, maxBytes }) as const
    const hasQuorum = (answers: Answers<'watchRows'>) => {
      const reports = new Map<string, Uint8Array>()
      for (const [from, { status, incomplete, state }] of answers)
        if (status === ReplicaStatus.ok && !incomplete) reports.set(from, state)
      const owners = countedOwners(scope, digest, { r, reports }) ?? scope.owners
      return shortfallOf(owners, r, (member) => reports.has(member)) === undefined
    }
    const answered = (answers: Answers<'watchRows'>) => {
      const pages = new Map(answers)
      for (const [from, { status, state }] of pages) {
        if (status === ReplicaStatus.stale)
          this.#deps.perform({ kind: 'learn', conversation: 0, from, state })
        if (status !== ReplicaStatus.ok) pages.delete(from)
      }
      const page = hasQuorum(answers) ? mergePages(range, pages) : FAILED
      if (!isAtomicBucket(range.bucket)) return done(page)
      // While a partition moves, one vote may be in two copies.
      const isAtRest = membership.ring === ring && !isMoving(scope)
      const voters = [...pages].filter(
        ([, { incomplete, state }]) => isAtRest && !incomplete && !state.length,
      )
      this.#readAtomicKeys(
        page,
        voters.map(([member]) => member),
        done,
      )
    }
    // With a quorum it waits for the others only for a while, and not for sick or suspected ones.
    const patientUntilMs = nowMs + limits.stragglerMs
    const mayAnswer = (id: string) => !peers.health.isSick(id) && (id === membership.self || peers.isUp(id))
    const isEnough: Asking<'watchRows'>['isEnough'] = (answers, awaited, atMs) =>
      (atMs >= patientUntilMs || !awaited.some(mayAnswer)) && hasQuorum(answers)
    this.#ask({ members, reserves, question, answerTypes: ['watchRows'], isEnough, patientUntilMs }, answered)
  }

  /** Reads the keys in the order of their changes until the page is full. A log is covered up to its first unread key. */
  #readChanged(logs: ReadonlyMap<string, WatchReplayed>, done: (page: Page) => void): void {
    if (logs.size === 0) return done(FAILED)
    const lost = [...logs].flatMap(([member, { isLost }]) => (isLost ? [member] : []))
    if (lost.length > 0) return done({ status: 'ok', items: [], lost })
    const changed = [...logs.values()].flatMap(({ keys }) =>
      keys.map(({ rowKey }, rank) => ({ rowKey, rank })),
    )
    changed.sort((one, other) => one.rank - other.rank)
    const unread = new Map(changed.map(({ rowKey }) => [nameOfRow(rowKey), Buffer.from(rowKey)]))
    const waiting = [...unread.values()]
    const items: Row[] = []
    let [bytes, hasFailed] = [0, false]
    const step = (count: number): void => {
      const rowKeys = bytes >= this.#deps.watchPageBytes ? [] : waiting.splice(0, count)
      if (rowKeys.length === 0) return done({ status: 'ok', items, upTo: covered(logs, unread) })
      let left = rowKeys.length
      for (const rowKey of rowKeys)
        this.key(rowKey, always, ({ object, isQuorum }) => {
          hasFailed ||= !isQuorum
          unread.delete(nameOfRow(rowKey))
          items.push({ rowKey, object })
          bytes += object?.length ?? 0
          if (--left > 0) return
          if (hasFailed) return done(FAILED)
          step(
            Math.min(STEP_KEYS, Math.ceil((this.#deps.watchPageBytes * items.length) / Math.max(1, bytes))),
          )
        })
    }
    step(FIRST_KEYS)
  }

  get #deadlineMs(): number {
    return this.#deps.clock.monotonicMs() + limits.defaultTimeoutMs
  }

  /** Leaves out the members that are not connected. At the deadline, the answers so far count. */
  #ask<Type extends Message['type']>(
    asking: Omit<Asking<Type>, 'deadlineMs'>,
    done: (answers: Answers<Type>) => void,
  ): void {
    const { clock, conversations, isConnected } = this.#deps
    const machine = new AskAll(conversations.nextId(), {
      ...asking,
      members: asking.members.filter(isConnected),
      reserves: asking.reserves?.filter(isConnected) ?? [],
      deadlineMs: this.#deadlineMs,
    })
    conversations.begin(machine, clock.monotonicMs(), (asked) =>
      done(asked.status === 'ok' ? asked.answers : new Map()),
    )
  }
}

function always(): boolean {
  return true
}

function isValid(object: Uint8Array | undefined): boolean {
  return object !== undefined && checkObject(object) === 0
}

function mergePages(range: KeyRange, pages: Answers<'watchRows'>): Page<MergedRow> {
  const [end] = [...pages.values()]
    .flatMap(({ last }) => (last.length > 0 ? [last] : []))
    .sort(Buffer.compare)
  const lastName = end && nameOfRange({ ...range, prefix: end })
  const rows = new Map<string, MergedRow>()
  for (const [member, page] of pages)
    for (const { rowKey, object } of page.rows) {
      const name = nameOfRow(rowKey)
      if (lastName !== undefined && name > lastName) continue
      const known = rows.get(name)
      if (known === undefined) {
        // Copies: a view would keep a whole frame alive.
        if (isValid(object))
          rows.set(name, { rowKey: Buffer.from(rowKey), object: Buffer.from(object), holders: [member] })
      } else if (Buffer.compare(known.object, object) === 0) known.holders.push(member)
      else rows.set(name, { rowKey: known.rowKey, object: joined(known.object, object)!, holders: [] })
    }
  return {
    status: 'ok',
    items: [...rows.keys()].sort().map((name) => rows.get(name)!),
    next: end && Buffer.from(end),
  }
}

/** Cuts the answers to what a replay with `once` wants. */
function unreadPart(logs: ReadonlyMap<string, WatchReplayed>, { until, read }: NonNullable<Replay['once']>) {
  return new Map(
    [...logs].map(([member, log]) => {
      const end = until.get(member)
      if (end?.log !== log.upTo.log) return [member, log]
      const keys = log.keys.filter(({ seq, rowKey }) => seq <= end.seq && !read.has(nameOfRow(rowKey)))
      return [member, { ...log, keys, upTo: log.upTo.seq < end.seq ? log.upTo : end }]
    }),
  )
}

function covered(logs: ReadonlyMap<string, WatchReplayed>, unread: ReadonlyMap<string, unknown>) {
  return new Map(
    [...logs].map(([member, { upTo, keys }]) => {
      const first = keys.find(({ rowKey }) => unread.has(nameOfRow(rowKey)))
      return [member, first === undefined ? upTo : { log: upTo.log, seq: Math.max(0, first.seq - 1) }]
    }),
  )
}

/** Wraps a job's callback so that calling it frees the job's place. */
type Finish = <Result>(done: (result: Result) => void) => (result: Result) => void

/** Runs a few jobs at a time, in order, and never from within `add`. Watches and their open keys bound the queue. */
class Jobs {
  readonly #deps: QuorumReadsDeps
  readonly #waiting = new Fifo<{ readonly begins: () => boolean; readonly run: (finish: Finish) => void }>()
  readonly #mayBegin: () => boolean
  #free: number
  #isScheduled = false

  /** While `mayBegin` is false the jobs wait for a later `schedule`. */
  constructor(deps: QuorumReadsDeps, atOnce: number, mayBegin: () => boolean) {
    this.#mayBegin = mayBegin
    this.#deps = deps
    this.#free = atOnce
  }

  add(begins: () => boolean, run: (finish: Finish) => void): void {
    this.#waiting.push({ begins, run })
    this.schedule()
  }

  #run(job: (finish: Finish) => void): void {
    const { bugs, clock, onLost } = this.#deps
    const ended = (outcome: 'read' | Failure): void => {
      this.#free++
      this.schedule()
      if (outcome !== 'read') onLost()
    }
    this.#free--
    bugs.guard(clock.monotonicMs() + limits.defaultTimeoutMs, ended, (end) =>
      job((done) => (result) => {
        end('read')
        done(result)
      }),
    )
  }

  schedule(): void {
    if (this.#isScheduled || this.#free === 0 || this.#waiting.length === 0 || !this.#mayBegin()) return
    this.#isScheduled = true
    this.#deps.scheduler.afterTurn(() => {
      this.#isScheduled = false
      // Counted first, because a job may finish at once.
      for (let left = this.#free; left > 0 && this.#waiting.length > 0;) {
        const { begins, run } = this.#waiting.shift()!
        if (!begins()) continue
        left--
        this.#run(run)
      }
    })
  }
}
