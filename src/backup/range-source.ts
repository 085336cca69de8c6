/**
 * Reads a hash range from a live cluster in chunks. Like a quorum read, it merges at least R complete owners, so it
 * sees every write that was acknowledged before its first read.
 *
 *     kept     hints, from every member. Read first: a hint replayed meanwhile is then found at its owner
 *     rows     full rows from one owner, which set the end of the chunk
 *     digests  from the other owners; one that differs is asked for its rows too
 *
 * All pages of a chunk must be read under the ring that the owners came from. Otherwise the chunk is read again under
 * the newer ring.
 *
 * `compare` reads digests from all owners instead, and fetches only the rows that differ from an earlier copy.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { forEachConcurrently } from '../common/concurrency.js'
import { Fault } from '../config/errors.js'
import { type CopiedPage, type CopiedRow, decodePage } from '../formats/backup-rows.js'
import { digestOf, joinObjects, partitionOf } from '../kernel/index.js'
import { successor } from '../node/1-base/storage/format.js'
import { earlierEnd } from '../protocol/anti-entropy/exchange.js'
import { quorum } from '../protocol/coordinator/quorum.js'
import type { Member, Members, RingSnapshot } from './members.js'
import { ascending, PAGE_ROWS, type Pages, RowCursor } from './sorted-rows.js'

const PAGE_MS = 20_000
const TRIES = 60
const RETRY_MS = 500
const NOTHING = new Uint8Array(0)
const HASH_BITS = 16
/** A comparison holds at most this many bytes of saved rows, and as many of fetched rows, plus the pages in flight. */
const COMPARED_BYTES = 4 * 1024 * 1024
const FETCHES_AT_ONCE = 4
/** If the owners differ on more runs of keys than this, it is cheaper to read the whole span at once. */
const MAX_DISPUTED_RUNS = 16

/** Row keys in [from, to). An empty `to` means no upper bound. */
interface Range {
  readonly from: Uint8Array
  readonly to: Uint8Array
}

interface Chunk extends Range {
  readonly rows: readonly CopiedRow[]
}

/**
 * The keys of a chunk, each with the digest on which all owners agree. The digest is empty if they differ, or if a hint
 * has the key.
 */
interface Survey extends Chunk {
  /** A complete owner, and the ring under which it was read. */
  readonly owner: Member
  readonly ring: RingSnapshot
}

export interface ComparedRow {
  readonly rowKey: Uint8Array
  /** The row's object in the earlier backup, and in the cluster. Undefined if that side lacks the row. */
  readonly saved: Uint8Array | undefined
  present: Uint8Array | undefined
  /** True if all owners that answered had the same object. */
  readonly isAgreed: boolean
}

/** The row keys that begin with this byte. */
export function boundsOf(first: number): Range {
  return { from: Uint8Array.of(first, 0), to: first === 0xff ? NOTHING : Uint8Array.of(first + 1, 0) }
}

/** One member's rows of a range. */
interface MemberRows {
  readonly rows: readonly CopiedRow[]
  readonly incomplete: boolean
  /** The row key at which the next page begins. Empty if the rows reach the end of the range. */
  readonly next: Uint8Array
}

/** The chunk is temporarily unreadable. */
class RetryLater extends Error {}

type Attempt<Part> = (from: Uint8Array, end: Uint8Array) => Promise<Part>

function unlessRetry(error: unknown): undefined {
  if (!(error instanceof RetryLater)) throw error
}

/** Compared rows whose changed objects are still to be fetched. */
class Comparison {
  readonly rows: ComparedRow[] = []
  /** The rows to fetch. No other row of the cluster lies between those of one run. */
  readonly runs: ComparedRow[][] = []
  #run: ComparedRow[] | undefined
  #bytes = 0

  get isFull(): boolean {
    return this.rows.length >= 2 * PAGE_ROWS || this.#bytes >= COMPARED_BYTES
  }

  /** `listed` is from a survey. */
  add(known: CopiedRow | undefined, listed: CopiedRow | undefined): void {
    const saved = known?.object
    const isSame = saved && listed && Buffer.compare(digestOf(saved), listed.object) === 0
    const isAgreed = listed?.object.length !== 0
    const row = { rowKey: (known ?? listed!).rowKey, saved, present: isSame ? saved : undefined, isAgreed }
    this.rows.push(row)
    this.#bytes += saved?.length ?? 0
    if (listed === undefined) return
    if (isSame || this.#run?.[0]?.isAgreed !== isAgreed) this.endRun()
    if (isSame) return
    if (this.#run === undefined) {
      this.#run = []
      this.runs.push(this.#run)
    }
    this.#run.push(row)
  }

  endRun(): void {
    this.#run = undefined
  }
}

export class RangeSource {
  /** Names of members that were unreachable for at least one page. */
  readonly absent = new Set<string>()
  readonly #members: Members
  readonly #only: ReadonlySet<string> | undefined
  #ring: RingSnapshot
  #turn = 0
  #needsHints: Promise<boolean> | undefined

  /** With `only` it reads as a client would: from these members, without hints, and without waiting for a quorum. */
  constructor(members: Members, ring: RingSnapshot, only?: ReadonlySet<string>) {
    this.#members = members
    this.#ring = ring
    this.#only = only
  }

  /** All rows whose keys begin with this byte, in order. */
  async *read(first: number): AsyncGenerator<readonly CopiedRow[]> {
    for await (const { rows } of this.#chunks(boundsOf(first), (from, to) => this.#attempt(from, to)))
      if (rows.length > 0) yield rows
  }

  /** The keys of the range in order, with what `saved` and the cluster have of them. `saved` lies within the range. */
  async *compare(
    range: Range,
    saved: Pages,
    which: 'all keys' | 'saved keys' = 'all keys',
  ): AsyncGenerator<readonly ComparedRow[]> {
    const cursor = new RowCursor(saved)
    try {
      for await (const survey of this.#chunks(range, (from, to) => this.#survey(from, to))) {
        let batch = new Comparison()
        const isInChunk = isBefore(survey.to)
        for (let at = 0; ;) {
          const next = cursor.row ?? (await cursor.fill())
          const [known, listed] = [next && isInChunk(next) ? next : undefined, survey.rows[at]]
          if (known === undefined && listed === undefined) break
          const order = known === undefined ? 1 : listed === undefined ? -1 : ascending(known, listed)
          if (order <= 0) cursor.advance()
          if (order >= 0) at++
          if (order > 0 && which === 'saved keys') batch.endRun()
          else batch.add(order <= 0 ? known : undefined, order >= 0 ? listed : undefined)
          if (!batch.isFull) continue
          yield* this.#fetch(batch, survey)
          batch = new Comparison()
        }
        yield* this.#fetch(batch, survey)
      }
    } finally {
      await cursor.close()
    }
  }

  /**
   * Digests do not reveal sizes, so this fetches page by page, and yields the finished rows whenever it holds enough
   * bytes.
   */
  async *#fetch({ rows, runs }: Comparison, survey: Survey): AsyncGenerator<readonly ComparedRow[]> {
    const [agreed, disputed] = [true, false].map((is) => runs.filter((run) => run[0]!.isAgreed === is))
    let left = [
      ...agreed!,
      ...(disputed!.length > MAX_DISPUTED_RUNS ? [disputed!.splice(0).flat()] : disputed!),
    ]
    // Otherwise the merged runs would keep their rows in memory after those are yielded.
    runs.length = 0
    let heldBytes = 0
    while (rows.length > 0) {
      left.sort((one, other) => Buffer.compare(one[0]!.rowKey, other[0]!.rowKey))
      await forEachConcurrently(left, FETCHES_AT_ONCE, async (run) => {
        // The first run always advances, because the rows that are held wait for it.
        for (
          let isDue = run === left[0];
          run.length > 0 && (isDue || heldBytes < COMPARED_BYTES);
          isDue = false
        ) {
          const fetched = await this.#fetchPage(run, survey)
          heldBytes += fetchedBytes(fetched)
        }
      })
      left = left.filter((run) => run.length > 0)
      const waiting = new Set(left.map((run) => run[0]))
      const finished = takeWhile(rows, (row) => !waiting.has(row))
      heldBytes -= fetchedBytes(finished)
      yield finished
    }
  }

  /**
   * Fetches the first rows of a run, and takes them out of it. One owner is enough for rows on which a quorum agreed.
   * The others are read like any chunk.
   */
  async #fetchPage(run: ComparedRow[], { owner, ring }: Survey): Promise<ComparedRow[]> {
    const range = { from: run[0]!.rowKey, to: successor(Buffer.from(run.at(-1)!.rowKey)) }
    const own = run[0]!.isAgreed
      ? await this.#pages(owner, 'rows', range, ring).catch(unlessRetry)
      : undefined
    const { rows, to } =
      own?.incomplete === false
        ? { rows: own.rows, to: own.next }
        : await this.#chunk(range.from, range.to, (from, to) => this.#attempt(from, to))
    const found = new Map(rows.map((row) => [nameOf(row), row.object]))
    const fetched = takeWhile(run, isBefore(to))
    for (const row of fetched) {
      const object = found.get(nameOf(row))
      // Copy the object, so that one small row does not keep its whole page in memory.
      row.present = object && Buffer.from(object)
    }
    return fetched
  }

  async *#chunks<Part extends Chunk>(range: Range, attempt: Attempt<Part>): AsyncGenerator<Part> {
    for (let { from } = range; from.length > 0 && !isAtEnd(from, range.to);) {
      const chunk = await this.#chunk(from, range.to, attempt)
      yield chunk
      from = chunk.to
    }
  }

  async #chunk<Part extends Chunk>(from: Uint8Array, end: Uint8Array, attempt: Attempt<Part>): Promise<Part> {
    let why = ''
    for (let tries = 0; tries < (this.#only === undefined ? TRIES : 2); tries++) {
      try {
        return await attempt(from, end)
      } catch (error) {
        if (!(error instanceof RetryLater)) throw error
        why = error.message
      }
      if (tries > 0 && this.#only === undefined) await sleep(RETRY_MS)
      this.#ring = await this.#members.ring()
    }
    throw new Fault(`the rows from ${hex(from.subarray(0, 2))} on cannot be read: ${why}`)
  }

  async #attempt(from: Uint8Array, end: Uint8Array): Promise<Chunk> {
    const { to, first, others, hints } = await this.#quorum({ from, to: end }, 'rows')
    const further = [...others.flatMap(({ rows }) => rows), ...hints]
    const rows = further.length === 0 ? first.rows : joined(first.rows, further)
    return { from, to, rows: rows.filter(isBefore(to)) }
  }

  async #survey(from: Uint8Array, end: Uint8Array): Promise<Survey> {
    const { to, first, others, hints, owner, ring } = await this.#quorum({ from, to: end }, 'digests')
    const lists = others
      .map(({ rows }) => rows)
      .filter((rows) => !isAlike(first.rows, rows, (digest) => digest))
    const rows = lists.length + hints.length === 0 ? first.rows : agreedOn([first.rows, ...lists], hints)
    return { from, to, rows, owner, ring }
  }

  /**
   * Reads one chunk from the start of the range. The other owners' rows are included only where they differ from the
   * first owner's.
   */
  async #quorum({ from, to: end }: Range, of: 'rows' | 'digests') {
    this.#needsHints ??= this.#mayMissHints()
    const needsHints = await this.#needsHints
    const ring = this.#ring
    const partition = partitionOf(from, Math.log2(ring.q))
    const whole = { from, to: earlierEnd(endOfPartition(partition, ring.q), end) }
    const hints = needsHints ? await this.#hints(whole) : { ...whole, rows: [] }
    const owners = this.#ownersOf(ring, partition).filter(({ id }) => this.#only?.has(id) ?? true)
    const { owner, page: first, to } = await this.#firstPage(owners, of, { from, to: hints.to }, ring)
    const answers = await Promise.all(
      owners.map(async (other) => {
        if (other === owner) return first
        return of === 'rows'
          ? this.#compared(other, { from, to }, ring, first)
          : this.#pages(other, of, { from, to }, ring)
      }),
    )
    const complete = owners.filter((_, index) => answers[index]?.incomplete === false)
    const needed = quorum(ring.owners[partition]!.length)
    if (complete.length < needed)
      throw new RetryLater(`${complete.length} of their owners can be read, and ${needed} are needed`)
    const others = answers.flatMap((one) => (one === undefined || one === first ? [] : [one]))
    // An owner with more bytes than the first shortens the chunk.
    const reach = others.flatMap(({ next }) => (next.length === 0 ? [] : [next])).reduce(earlierEnd, to)
    return { to: reach, first, others, hints: hints.rows.filter(isBefore(reach)), owner: complete[0]!, ring }
  }

  /** Rotates the first owner, to spread the reads of full rows. */
  #ownersOf({ owners }: RingSnapshot, partition: number): Member[] {
    const ids = owners[partition]!
    this.#turn++
    return ids.flatMap((_, index) => this.#members.member(ids[(index + this.#turn) % ids.length]!) ?? [])
  }

  /** If no member has a hint at the start, all earlier writes are at their owners. That saves a request for each member and chunk. */
  async #mayMissHints(): Promise<boolean> {
    if (this.#only !== undefined) return false
    const all = { from: boundsOf(0).from, to: NOTHING }
    for (const member of this.#members.all) {
      const page = await this.#page(member, 'kept', all)
      if (page?.incomplete !== false || page.rows.length + page.next.length > 0) return true
    }
    return false
  }

  /** The hints of all members, up to the end of the shortest page. */
  async #hints({ from, to }: Range): Promise<Chunk> {
    const pages = await Promise.all(
      this.#members.all.map((member) => this.#soundPage(member, 'kept', { from, to })),
    )
    const ends = pages.flatMap((page) => (page === undefined || page.next.length === 0 ? [] : [page.next]))
    const reach = ends.reduce(earlierEnd, to)
    return { from, to: reach, rows: pages.flatMap((page) => page?.rows ?? []).filter(isBefore(reach)) }
  }

  /** Retries once: a record being written is briefly unreadable, a damaged one stays so. */
  async #soundPage(member: Member, of: string, range: Range): Promise<CopiedPage | undefined> {
    const page = await this.#page(member, of, range)
    if (page?.incomplete !== true) return page
    await sleep(RETRY_MS)
    const again = await this.#page(member, of, range)
    if (again?.incomplete === true) this.absent.add(member.name)
    return again
  }

  async #firstPage(owners: readonly Member[], of: string, range: Range, ring: RingSnapshot) {
    for (const owner of owners) {
      const page = await this.#page(owner, of, range)
      if (page === undefined) continue
      if (page.ring !== ring.digest) throw new RetryLater('the table of owners keeps changing')
      return { owner, page, to: page.next.length === 0 ? range.to : page.next }
    }
    throw new RetryLater('none of their owners can be reached')
  }

  /** Another owner's rows if they differ from the first owner's. Undefined if it is down. */
  async #compared(
    owner: Member,
    range: Range,
    ring: RingSnapshot,
    first: CopiedPage,
  ): Promise<MemberRows | undefined> {
    const digests = await this.#pages(owner, 'digests', range, ring)
    if (digests === undefined || isAlike(first.rows, digests.rows)) return digests && { ...digests, rows: [] }
    return this.#pages(owner, 'rows', range, ring)
  }

  /** All digests of the range, or one page of its rows. */
  async #pages(
    owner: Member,
    of: string,
    { from, to }: Range,
    ring: RingSnapshot,
  ): Promise<MemberRows | undefined> {
    const rows: CopiedRow[] = []
    let incomplete = false
    let at = from
    for (;;) {
      const page = await this.#page(owner, of, { from: at, to })
      if (page === undefined) return undefined
      if (page.ring !== ring.digest) throw new RetryLater('the table of owners keeps changing')
      for (const row of page.rows) rows.push(row)
      incomplete ||= page.incomplete
      if (page.next.length === 0 || of === 'rows') return { rows, incomplete, next: page.next }
      at = page.next
    }
  }

  async #page(member: Member, of: string, { from, to }: Range): Promise<CopiedPage | undefined> {
    const answer = await this.#members.ask(member, {
      method: 'GET',
      path: '/v1/cluster/backup',
      query: { of, from: hex(from), to: to.length === 0 ? undefined : hex(to), timeout: String(PAGE_MS) },
      timeoutMs: PAGE_MS,
    })
    if (answer !== undefined) return decodePage(answer.body)
    // A member that has left meanwhile has transferred its data.
    if (await this.#members.isThere(member)) this.absent.add(member.name)
    return undefined
  }
}

function fetchedBytes(rows: readonly ComparedRow[]): number {
  return rows.reduce((sum, { saved, present }) => sum + (present === saved ? 0 : (present?.length ?? 0)), 0)
}

/** Removes the leading items that pass the test, and returns them. */
function takeWhile<Item>(items: Item[], test: (item: Item) => boolean): Item[] {
  const end = items.findIndex((item) => !test(item))
  return items.splice(0, end < 0 ? items.length : end)
}

function isAlike(rows: readonly CopiedRow[], digests: readonly CopiedRow[], digest = digestOf): boolean {
  return (
    rows.length === digests.length &&
    rows.every(({ rowKey, object }, index) => {
      const other = digests[index]!
      return Buffer.compare(rowKey, other.rowKey) === 0 && Buffer.compare(digest(object), other.object) === 0
    })
  )
}

/** The keys of all lists and hints in order, with an empty digest unless all lists have the same and no hint has the key. */
function agreedOn(lists: readonly (readonly CopiedRow[])[], hints: readonly CopiedRow[]): CopiedRow[] {
  const found = new Map<string, CopiedRow & { votes: number }>()
  for (const row of lists.flat()) {
    const known = found.get(nameOf(row))
    if (known === undefined) found.set(nameOf(row), { ...row, votes: 1 })
    else if (Buffer.compare(known.object, row.object) === 0) known.votes++
  }
  for (const hint of hints) found.set(nameOf(hint), { ...hint, votes: 0 })
  return [...found.values()]
    .map(({ rowKey, object, votes }) => ({ rowKey, object: votes === lists.length ? object : NOTHING }))
    .sort(ascending)
}

function nameOf({ rowKey }: Pick<CopiedRow, 'rowKey'>): string {
  return Buffer.from(rowKey).toString('latin1')
}

/** One row for each key, in order. */
function joined(rows: readonly CopiedRow[], further: readonly CopiedRow[]): CopiedRow[] {
  const found = new Map<string, CopiedRow>()
  for (const row of [...rows, ...further]) {
    const name = nameOf(row)
    const known = found.get(name)
    found.set(name, known === undefined ? row : { ...row, object: join(known.object, row.object) })
  }
  return [...found.values()].sort(ascending)
}

export function join(one: Uint8Array, other: Uint8Array): Uint8Array {
  const joined = joinObjects(one, other)
  if (joined === undefined) throw new RetryLater('an owner sent a damaged object')
  return joined
}

/** Empty for the last partition. */
function endOfPartition(partition: number, q: number): Uint8Array {
  const start = (partition + 1) << (HASH_BITS - Math.log2(q))
  return partition + 1 === q ? NOTHING : Uint8Array.of(start >>> 8, start & 255)
}

function isAtEnd(from: Uint8Array, end: Uint8Array): boolean {
  return end.length > 0 && Buffer.compare(from, end) >= 0
}

function isBefore(to: Uint8Array): (row: Pick<CopiedRow, 'rowKey'>) => boolean {
  return ({ rowKey }) => to.length === 0 || Buffer.compare(rowKey, to) < 0
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}
