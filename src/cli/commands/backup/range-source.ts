/**
 * Reads a hash range from a live cluster in chunks. Like a quorum read, it merges at least R complete owners, so it
 * sees every write that was acknowledged earlier.
 *
 *     kept     hints, from every member. Read first: a hint replayed meanwhile is then found at its owner
 *     rows     full rows from one owner, which set the end of the chunk
 *     digests  from the other owners; one that differs is asked for its rows too
 *
 * All pages of a chunk must be read under the ring that the owners came from. Otherwise the chunk is read again under
 * the newer ring.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { Fault } from '../../../config/errors.js'
import { digestOf, joinObjects, partitionOf } from '../../../kernel/index.js'
import { earlierEnd } from '../../../protocol/anti-entropy/exchange.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import { type CopiedPage, type CopiedRow, decodePage } from '../../../wire/backup-rows.js'
import type { Member, Members, RingSnapshot } from './members.js'

const PAGE_MS = 20_000
const TRIES = 60
const RETRY_MS = 500
const NOTHING = new Uint8Array(0)
const HASH_BITS = 16

/** Row keys in [from, to). An empty `to` means no upper bound. */
interface Range {
  readonly from: Uint8Array
  readonly to: Uint8Array
}

interface Chunk extends Range {
  readonly rows: readonly CopiedRow[]
}

/** One member's rows of a range. */
interface MemberRows {
  readonly rows: readonly CopiedRow[]
  readonly incomplete: boolean
}

/** The chunk is temporarily unreadable. */
class RetryLater extends Error {}

export class RangeSource {
  /** Names of members that were unreachable for at least one page. */
  readonly absent = new Set<string>()
  readonly #members: Members
  #ring: RingSnapshot
  #turn = 0

  constructor(members: Members, ring: RingSnapshot) {
    this.#members = members
    this.#ring = ring
  }

  /** All rows whose keys begin with this byte, in order. */
  async *read(first: number): AsyncGenerator<readonly CopiedRow[]> {
    const end = first === 0xff ? NOTHING : Uint8Array.of(first + 1, 0)
    let from: Uint8Array = Uint8Array.of(first, 0)
    while (from.length > 0 && !isAtEnd(from, end)) {
      const chunk = await this.#chunk(from, end)
      if (chunk.rows.length > 0) yield chunk.rows
      from = chunk.to
    }
  }

  async #chunk(from: Uint8Array, end: Uint8Array): Promise<Chunk> {
    let why = ''
    for (let tries = 0; tries < TRIES; tries++) {
      try {
        return await this.#attempt(from, end)
      } catch (error) {
        if (!(error instanceof RetryLater)) throw error
        why = error.message
      }
      if (tries > 0) await sleep(RETRY_MS)
      this.#ring = await this.#members.ring()
    }
    throw new Fault(
      `the rows from ${Buffer.from(from.subarray(0, 2)).toString('hex')} on cannot be read: ${why}`,
    )
  }

  async #attempt(from: Uint8Array, end: Uint8Array): Promise<Chunk> {
    const ring = this.#ring
    const partition = partitionOf(from, Math.log2(ring.q))
    const whole = { from, to: earlierEnd(endOfPartition(partition, ring.q), end) }
    const hints = await this.#hints(whole)
    const owners = this.#ownersOf(ring, partition)
    const first = await this.#firstPage(owners, { from, to: hints.to }, ring)
    const { to } = first
    const others = owners.filter((owner) => owner !== first.owner)
    const shown = await Promise.all(
      others.map((owner) => this.#compared(owner, { from, to }, ring, first.page)),
    )
    const complete = shown.filter((one) => one !== undefined && !one.incomplete).length
    const needed = quorum(ring.owners[partition]!.length)
    const got = complete + (first.page.incomplete ? 0 : 1)
    if (got < needed) throw new RetryLater(`${got} of their owners can be read, and ${needed} are needed`)
    const further = [...shown.flatMap((one) => one?.rows ?? []), ...hints.rows.filter(isBefore(to))]
    return { from, to, rows: further.length === 0 ? first.page.rows : joined(first.page.rows, further) }
  }

  /** Rotates the first owner, to spread the reads of full rows. */
  #ownersOf({ owners }: RingSnapshot, partition: number): Member[] {
    const ids = owners[partition]!
    this.#turn++
    return ids.flatMap((_, index) => this.#members.member(ids[(index + this.#turn) % ids.length]!) ?? [])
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

  async #firstPage(owners: readonly Member[], range: Range, ring: RingSnapshot) {
    for (const owner of owners) {
      const page = await this.#page(owner, 'rows', range)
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
      if (page.next.length === 0) return { rows, incomplete }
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

function isAlike(rows: readonly CopiedRow[], digests: readonly CopiedRow[]): boolean {
  return (
    rows.length === digests.length &&
    rows.every(({ rowKey, object }, index) => {
      const other = digests[index]!
      return (
        Buffer.compare(rowKey, other.rowKey) === 0 && Buffer.compare(digestOf(object), other.object) === 0
      )
    })
  )
}

/** One row for each key, in order. */
function joined(rows: readonly CopiedRow[], further: readonly CopiedRow[]): CopiedRow[] {
  const found = new Map<string, CopiedRow>()
  for (const row of [...rows, ...further]) {
    const name = Buffer.from(row.rowKey).toString('latin1')
    const known = found.get(name)
    found.set(name, known === undefined ? row : { ...row, object: join(known.object, row.object) })
  }
  return [...found.values()].sort((one, other) => Buffer.compare(one.rowKey, other.rowKey))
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

function isBefore(to: Uint8Array): (row: CopiedRow) => boolean {
  return ({ rowKey }) => to.length === 0 || Buffer.compare(rowKey, to) < 0
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}
