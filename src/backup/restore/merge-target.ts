/**
 * Merges the rows of a backup into the cluster by causality, so newer values stay.
 *
 * Each page is first compared with the cluster by digests. That tells what readers will see, and rows that their owners
 * have already are not sent. The others go through members whose GC history shows what may have been collected since
 * the backup began. In the original cluster these are the members of that time; in any other, its founders.
 */

import { Fault } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { type CopiedRow, encodeRows } from '../../formats/backup-rows.js'
import { joinObjects, partitionOf, splitRowKey } from '../../kernel/index.js'
import { successor } from '../../node/1-base/storage/format.js'
import type { SavedBucket } from '../../protocol/backups/bucket-list.js'
import type { HistoryMark } from '../../protocol/tombstone-gc/history.js'
import { effectOfMerge } from '../../server/restore-effects.js'
import type { Manifest } from '../files/manifest.js'
import type { Member, MemberRequest, Members, RingSnapshot } from '../members.js'
import { type ComparedRow, RangeSource } from '../range-source.js'
import type { Page } from '../sorted-rows.js'
import type { Tally } from './tally.js'

interface Outcome {
  readonly written: number
  readonly known: number
  readonly held: number
  readonly failed: number
}

interface Route {
  readonly member: Member
  readonly mark: HistoryMark | undefined
}

const BATCH_MS = 60_000
/** Attempts for rows that were refused or missed their quorum. */
export const TRIES = 5

export interface RestoreTarget {
  /** Some member has the needed GC history. Otherwise every key is treated as possibly deleted. */
  readonly canTell: boolean
  /** Resolves once each row has reached a quorum or is counted as left out or failed. Otherwise throws Fault. */
  restore(rows: Page, tally: Tally): Promise<void>
}

/** What a request of a restore says about the whole, for the audit log. */
export function describingQuery({ backup }: Manifest, { bucket, into, prefix, dryRun }: Settings) {
  return { backup, bucket: into ?? bucket, prefix, dryRun: dryRun ? 'true' : undefined }
}

export function rowsRequest(path: string, query: MemberRequest['query'], rows: Page): MemberRequest {
  return {
    method: 'POST',
    path,
    query: { ...query, timeout: String(BATCH_MS) },
    headers: { 'Content-Type': 'application/octet-stream' },
    body: encodeRows(rows),
    timeoutMs: BATCH_MS,
  }
}

interface MergeDeps {
  readonly members: Members
  readonly manifest: Manifest
  readonly settings: Settings
  /** The properties that the buckets have during the restore. */
  readonly buckets: readonly SavedBucket[]
}

export class MergeTarget implements RestoreTarget {
  readonly canTell: boolean
  readonly #deps: MergeDeps
  readonly #routes: readonly Route[]
  readonly #ring: RingSnapshot
  readonly #source: RangeSource
  /** Buckets with `resolve: newest`. */
  readonly #newest: ReadonlySet<string>
  #turn = 0

  private constructor(deps: MergeDeps, ring: RingSnapshot, here: readonly Route[], able: readonly Route[]) {
    this.#deps = deps
    this.#ring = ring
    this.canTell = able.length > 0
    this.#routes = this.canTell ? able : here
    this.#source = new RangeSource(deps.members, ring, new Set(here.map(({ member }) => member.id)))
    this.#newest = new Set(
      deps.buckets.flatMap(({ bucket, properties }) => (properties.resolve ? [bucket] : [])),
    )
  }

  static async find(deps: MergeDeps): Promise<MergeTarget> {
    const { members, manifest } = deps
    const ring = await members.ring()
    const routes = await Promise.all(
      members.all.map(async (member) => {
        const history = (await members.view(member))?.reapHistory
        const noted = manifest.members.find(({ id }) => id === member.id)
        // A data directory does not know the other members' rounds, so all of them count.
        const isSameRun = history != null && history.run === noted?.run
        const known = isSameRun ? { history: history.history, rounds: 0 } : (noted?.reapHistory ?? undefined)
        const mark = known?.history === history?.history ? known : undefined
        return { member, mark, isHere: history !== undefined, knowsAll: history?.fromFoundation === true }
      }),
    )
    const here = routes.filter(({ isHere }) => isHere)
    if (here.length === 0)
      throw new Fault('no member of the cluster can be asked: check them with "rotunda status"')
    return new MergeTarget(
      deps,
      ring,
      here,
      here.filter(({ mark, knowsAll }) => mark !== undefined || knowsAll),
    )
  }

  async restore(rows: Page, tally: Tally): Promise<void> {
    // A node only counts the rows that it holds back, so each kind goes in a request of its own.
    const [returned, changed, others]: [CopiedRow[], CopiedRow[], CopiedRow[]] = [[], [], []]
    const { nowMs } = this.#deps.members
    let compared = 0
    for await (const some of this.#compare(rows))
      for (const { rowKey, saved, present, isAgreed } of some) {
        compared++
        const row = { rowKey, object: saved! }
        const effect = effectOfMerge(row.object, present, nowMs, this.#resolvesNewest(rowKey))
        if (effect === 'returned') returned.push(row)
        else if (effect === 'changed') changed.push(row)
        else {
          tally.note(effect, row)
          if (isAgreed && contains(present, row.object)) tally.add('known', 1)
          else others.push(row)
        }
      }
    await this.#sendNew(returned, tally, ['returned', 'deleted'])
    await this.#sendNew(changed, tally, ['changed', 'newer'])
    await this.#send(others, tally)
    const held = await this.#send(rows.slice(compared), tally)
    tally.addAll({ deleted: held, notCompared: rows.length - compared - held })
  }

  /** Ends early if too few owners can be read. Owners that are being refilled still take rows. */
  async *#compare(rows: Page): AsyncGenerator<readonly ComparedRow[]> {
    const range = { from: rows[0]!.rowKey, to: successor(Buffer.from(rows.at(-1)!.rowKey)) }
    try {
      yield* this.#source.compare(range, [rows], 'saved keys')
    } catch (error) {
      if (!(error instanceof Fault) || this.#deps.settings.dryRun) throw error
    }
  }

  #resolvesNewest(rowKey: Uint8Array): boolean {
    return this.#newest.size > 0 && this.#newest.has(Buffer.from(splitRowKey(rowKey).bucket).toString())
  }

  async #sendNew(
    rows: Page,
    tally: Tally,
    [ifWritten, ifHeld]: ['returned', 'deleted'] | ['changed', 'newer'],
  ) {
    const held = await this.#send(rows, tally)
    if (held === 0 || held === rows.length)
      for (const row of rows) tally.note(held === 0 ? ifWritten : ifHeld, row)
    else tally.addAll({ [ifWritten]: rows.length - held, [ifHeld]: held })
  }

  /** Returns how many rows were held back. */
  async #send(rows: Page, tally: Tally): Promise<number> {
    const { members, manifest, settings } = this.#deps
    const { allowReaped, dryRun } = settings
    if (rows.length === 0 || (dryRun && allowReaped)) return 0
    let last: Outcome | undefined
    for (let tries = 0; tries < TRIES; tries++) {
      const { member, mark } = this.#routeFor(rows[0]!, tries)
      const query = {
        history: mark?.history,
        rounds: mark?.rounds.toString(),
        reaped: allowReaped ? 'allow' : undefined,
        ...describingQuery(manifest, settings),
      }
      const answer = await members.ask(member, rowsRequest('/v1/cluster/restore', query, rows))
      if (answer === undefined) continue
      last = members.json<Outcome>(answer, ['written', 'known', 'held', 'failed'])
      if (last.failed > 0) continue
      tally.addAll({ written: dryRun ? 0 : last.written, known: last.known, held: last.held })
      return last.held
    }
    if (last === undefined) throw new Fault('no member takes the rows: check them with "rotunda status"')
    throw new Fault(
      `${last.failed} of ${rows.length} rows did not reach a quorum of their owners: see which nodes are up with "rotunda status"`,
    )
  }

  /** The first attempt goes to an owner, which saves sending one of the copies. */
  #routeFor({ rowKey }: CopiedRow, tries: number): Route {
    const owners = this.#ring.owners[partitionOf(rowKey, Math.log2(this.#ring.q))]!
    const near = tries === 0 ? this.#routes.filter(({ member }) => owners.includes(member.id)) : []
    const routes = near.length > 0 ? near : this.#routes
    return routes[this.#turn++ % routes.length]!
  }
}

function contains(present: Uint8Array | undefined, saved: Uint8Array): boolean {
  if (present === undefined) return false
  const joined = present === saved ? present : joinObjects(present, saved)
  return joined !== undefined && Buffer.compare(joined, present) === 0
}
