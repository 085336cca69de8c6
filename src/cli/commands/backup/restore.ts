/**
 * `rotunda restore DIR`: merges every key of a backup into the cluster by causality, so newer values stay. Values that
 * may have been deleted since the backup are skipped unless --allow-reaped is given.
 *
 * A progress file beside the backup lets an interrupted restore resume. It is deleted at the end.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Fault } from '../../../config/errors.js'
import type { Invocation } from '../../../config/settings.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import type { HistoryMark } from '../../../protocol/tombstone-gc/history.js'
import { decodeRows, encodeRows } from '../../../wire/backup-rows.js'
import { forEachConcurrently } from '../../concurrency.js'
import { jsonOrUndefined } from '../../json-object.js'
import { ask, json } from '../../remote/http.js'
import { printError, printJson, printLine } from '../../terminal.js'
import * as manifests from './manifest.js'
import { type Manifest, replaceFile } from './manifest.js'
import { type Member, Members } from './members.js'
import { count, keysOf, ProgressBar } from './progress-bar.js'
import { type Block, RANGES, rangeName, readRangeFile, type Verdict } from './range-file.js'

/** Ranges in flight, so that reading files overlaps with requests. */
const CONCURRENCY = 4

interface DamagedFile {
  readonly name: string
  readonly damage: readonly string[]
  /** The number of rows in intact blocks. */
  readonly intact: number
  readonly restored: boolean
}

/** The output of --json. */
interface Report {
  readonly keys: number
  readonly written: number
  /** Their owners had them already. */
  readonly known: number
  /** Left out: they may have been deleted since. */
  readonly held: number
  /** Atomic keys that were left out, because a member runs a build without them. */
  readonly unsupported: number
  /** Ranges that an earlier run had done. */
  readonly skipped: number
  /** A member could tell what may have been deleted since. */
  readonly canTell: boolean
  readonly damaged: readonly DamagedFile[]
}

interface Restore {
  readonly directory: string
  readonly manifest: manifests.Manifest
  readonly salvage: boolean
  readonly target: RestoreTarget
  readonly progress: RestoreProgress
  readonly bar: ProgressBar
  readonly counts: { keys: number; written: number; known: number; held: number; unsupported: number }
  readonly damaged: DamagedFile[]
}

export async function restore({ settings, operands }: Invocation): Promise<number> {
  const [directory] = operands as [string]
  const { allowReaped, salvage, url } = settings
  const manifest = await found(directory, salvage)
  const members = await Members.find(url)
  try {
    const of = { backup: manifest.backup, cluster: members.clusterId, allowReaped }
    const target = await RestoreTarget.find(members, manifest, allowReaped)
    if (manifest.atomicFloor !== undefined) await target.raiseFloor(manifest.atomicFloor)
    const progress = await RestoreProgress.load(directory, of)
    const skipped = progress.size
    if (skipped > 0) printError(`continuing where it stopped: ${skipped} of ${RANGES} ranges are done`)
    const bar = new ProgressBar('Restore', RANGES)
    const counts = { keys: 0, written: 0, known: 0, held: 0, unsupported: 0 }
    const work = { directory, manifest, salvage, target, progress, bar, counts, damaged: [] }
    try {
      await forEachConcurrently(Array(RANGES).keys(), CONCURRENCY, (range) => restoreRange(work, range))
    } finally {
      bar.stop()
    }
    await progress.end()
    const { canTell } = target
    const { damaged } = work as Restore
    return await told({ ...counts, skipped, canTell, damaged }, settings.json)
  } finally {
    members.close()
  }
}

async function found(directory: string, salvage: boolean): Promise<manifests.Manifest> {
  const manifest = await manifests.load(directory)
  if (manifest === undefined) throw new Fault(`${directory} holds no backup: it has no manifest`)
  if (manifest.ended === null && !salvage)
    throw new Fault(
      `the backup in ${directory} is unfinished: "rotunda backup" continues it, and --salvage restores what is there`,
    )
  return manifest
}

async function restoreRange(work: Restore, range: number): Promise<void> {
  const { directory, manifest, salvage, target, progress, bar, counts, damaged } = work
  const before = progress.heldOf(range)
  if (before !== undefined) {
    counts.held += before
    bar.step()
    return
  }
  const path = join(directory, rangeName(range))
  // Verify the whole file before restoring any of it.
  const verdict = await readRangeFile(path)
  const damage = [...verdict.damage, ...contradictions(manifest, range, verdict)]
  const isOurs = verdict.head?.backup === manifest.backup && verdict.head.range === range
  if (damage.length > 0) {
    const restored = salvage && isOurs
    damaged.push({ name: rangeName(range), damage, intact: verdict.intact, restored })
    if (!restored) return bar.step()
  }
  let [held, unsupported] = [0, 0]
  await readRangeFile(path, async (block) => {
    const supported = target.supportedOf(block)
    const outcome = await target.send(supported)
    unsupported += block.count - supported.count
    counts.keys += block.count
    counts.written += outcome.written
    counts.known += outcome.known
    held += outcome.held
    bar.read(block.count, block.rows.length)
  })
  counts.held += held
  counts.unsupported += unsupported
  // A later run must come back for those.
  if (unsupported === 0) await progress.done(range, held)
  bar.step()
}

/** Detects a file that is intact but does not match the manifest. */
function contradictions(
  { backup, ranges }: manifests.Manifest,
  range: number,
  { head, end }: Verdict,
): string[] {
  if (end === undefined) return []
  if (head?.backup !== backup || head.range !== range)
    return ['it belongs to another backup or another range']
  const told = ranges[range]
  return told === undefined || told.file === end.file ? [] : ['it does not match the manifest']
}

/** Prints the report. Returns exit code 1 if part of the backup was not restored. */
async function told(report: Report, json: boolean): Promise<number> {
  const { keys, written, known, held, unsupported, canTell, damaged } = report
  if (json) await printJson(report)
  else
    await printLine(
      `${keysOf(keys)} read, ${count(written)} restored${known > 0 ? `, ${count(known)} known already` : ''}`,
    )
  for (const { name, damage, intact, restored } of damaged) {
    const what = restored
      ? `${keysOf(intact)} of it ${intact === 1 ? 'was' : 'were'} restored`
      : 'nothing of it was restored; --salvage restores what can be read'
    printError(`${name} is damaged (${damage.join('; ')}): ${what}`)
  }
  if (held > 0) printError(heldText(held, canTell))
  if (unsupported > 0)
    printError(
      `${count(unsupported)} atomic ${unsupported === 1 ? 'key was' : 'keys were'} left out, because a member runs an older build: upgrade all members, and restore again`,
    )
  return held > 0 || unsupported > 0 || damaged.length > 0 ? 1 : 0
}

function heldText(held: number, canTell: boolean): string {
  const keys =
    held === 1 ? '1 key was left out: its value' : `${count(held)} keys were left out: their values`
  const why = canTell
    ? 'may have been deleted since the backup started: tombstone GC has since removed tombstones near them'
    : 'may have been deleted since the backup started: no member has been in the cluster long enough to tell'
  return `${keys} ${why}. Nothing of them was written; --allow-reaped restores them too`
}

/**
 * Rows go through members whose GC history shows what may have been collected since the backup began. In the original
 * cluster these are the members of that time; in any other, its founders.
 */

interface Outcome {
  readonly written: number
  readonly known: number
  readonly held: number
  readonly failed: number
}

type Rows = Pick<Block, 'count' | 'rows'>

interface Route {
  readonly member: Member
  readonly mark: HistoryMark | undefined
}

const BATCH_MS = 60_000
/** Attempts for rows that were refused or missed their quorum. */
const TRIES = 5

class RestoreTarget {
  readonly #members: Members
  readonly #routes: readonly Route[]
  /** Some member has the needed GC history. Otherwise every key is treated as possibly deleted. */
  readonly canTell: boolean
  readonly #allowReaped: boolean
  #turn = 0

  private constructor(members: Members, routes: readonly Route[], canTell: boolean, allowReaped: boolean) {
    this.#members = members
    this.#routes = routes
    this.canTell = canTell
    this.#allowReaped = allowReaped
  }

  static async find(members: Members, manifest: Manifest, allowReaped: boolean): Promise<RestoreTarget> {
    const routes = await Promise.all(
      members.all.map(async (member) => {
        const history = await members.history(member)
        const noted = manifest.members.find(({ id }) => id === member.id)
        // A data directory does not know the other members' rounds, so all of them count.
        const isSameRun = history?.run !== undefined && history.run === noted?.run
        const known = isSameRun ? { history: history.history, rounds: 0 } : (noted?.reapHistory ?? undefined)
        const mark = known?.history === history?.history ? known : undefined
        return { member, mark, isHere: history !== undefined, knowsAll: history?.fromFoundation === true }
      }),
    )
    const here = routes.filter(({ isHere }) => isHere)
    const able = here.filter(({ mark, knowsAll }) => mark !== undefined || knowsAll)
    if (here.length === 0)
      throw new Fault('no member of the cluster can be asked: check them with "rotunda status"')
    return new RestoreTarget(members, able.length > 0 ? able : here, able.length > 0, allowReaped)
  }

  /** Keeps the versions of atomic keys growing, also of those that the backup's cluster had forgotten. */
  async raiseFloor(floor: number): Promise<void> {
    const { url, supportsAtomicKeys } = this.#members
    if (!supportsAtomicKeys) return
    const answer = await ask(url, {
      method: 'POST',
      path: '/v1/cluster/restore',
      query: { floor: String(floor), timeout: String(BATCH_MS) },
      headers: { 'Content-Type': 'application/octet-stream' },
      body: new Uint8Array(0),
      timeoutMs: BATCH_MS,
    })
    json<Outcome>(answer, url, ['written'])
  }

  /** An older build would take atomic keys for plain ones. */
  supportedOf(block: Rows): Rows {
    if (this.#members.supportsAtomicKeys) return block
    const plain = decodeRows(block.rows).filter(({ rowKey }) => !isAtomicRowKey(rowKey))
    return { count: plain.length, rows: encodeRows(plain) }
  }

  /** Resolves once each row has reached a quorum or was skipped. Otherwise throws Fault. */
  async send({ count, rows }: Rows): Promise<Outcome> {
    let last: Outcome | undefined
    for (let tries = 0; tries < TRIES; tries++) {
      const { member, mark } = this.#routes[this.#turn++ % this.#routes.length]!
      const answer = await this.#members.ask(member, {
        method: 'POST',
        path: '/v1/cluster/restore',
        query: {
          history: mark?.history,
          rounds: mark?.rounds.toString(),
          reaped: this.#allowReaped ? 'allow' : undefined,
          timeout: String(BATCH_MS),
        },
        headers: { 'Content-Type': 'application/octet-stream' },
        body: rows,
        timeoutMs: BATCH_MS,
      })
      if (answer === undefined) continue
      last = json<Outcome>(answer, this.#members.url, ['written', 'known', 'held', 'failed'])
      if (last.failed === 0) return last
    }
    if (last === undefined) throw new Fault('no member takes the rows: check them with "rotunda status"')
    throw new Fault(
      `${last.failed} of ${count} rows did not reach a quorum of their owners: see which nodes are up with "rotunda status"`,
    )
  }
}

/** Older progress is ignored: rows restored a day ago may have been lost again. */
const MAX_PROGRESS_AGE_MS = 24 * 3_600_000

interface SavedProgress {
  readonly backup: string
  readonly cluster: string
  readonly allowReaped: boolean
  readonly begunMs: number
  /** Ranges that are done, and how many of their keys were left out. */
  readonly done: Readonly<Record<string, number>>
}

type RestoreOf = Pick<SavedProgress, 'backup' | 'cluster' | 'allowReaped'>

class RestoreProgress {
  readonly #path: string
  readonly #of: RestoreOf
  readonly #begunMs: number
  readonly #done = new Map<number, number>()
  #saving: Promise<void> = Promise.resolve()
  /** If the backup directory is not writable, the restore goes on without saving progress. */
  #canSave = true

  private constructor(path: string, of: RestoreOf, saved: SavedProgress | undefined) {
    this.#path = path
    this.#of = of
    this.#begunMs = saved?.begunMs ?? Date.now()
    for (const [range, held] of Object.entries(saved?.done ?? {})) this.#done.set(Number(range), held)
  }

  static async load(directory: string, of: RestoreOf): Promise<RestoreProgress> {
    const path = join(directory, `restore-${of.cluster.slice(0, 16)}.progress`)
    const saved = jsonOrUndefined(await readFile(path, 'utf8').catch(() => '')) as SavedProgress | undefined
    const isOurs =
      saved?.backup === of.backup &&
      saved.cluster === of.cluster &&
      saved.allowReaped === of.allowReaped &&
      Date.now() - saved.begunMs < MAX_PROGRESS_AGE_MS
    return new RestoreProgress(path, of, isOurs ? saved : undefined)
  }

  get size(): number {
    return this.#done.size
  }

  /** Keys that were left out in this range; undefined: it is not done. */
  heldOf(range: number): number | undefined {
    return this.#done.get(range)
  }

  async done(range: number, held: number): Promise<void> {
    this.#done.set(range, held)
    this.#saving = this.#saving.then(() => this.#save())
    await this.#saving
  }

  async end(): Promise<void> {
    await this.#saving
    await rm(this.#path, { force: true }).catch(() => {})
  }

  async #save(): Promise<void> {
    if (!this.#canSave) return
    const saved: SavedProgress = { ...this.#of, begunMs: this.#begunMs, done: Object.fromEntries(this.#done) }
    await replaceFile(this.#path, JSON.stringify(saved)).catch(() => {
      this.#canSave = false
    })
  }
}
