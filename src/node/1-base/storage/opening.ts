/**
 * Opens a data directory and decides whether it has lost writes.
 *
 * The steps: read the side file, open the engine, inspect the database, assess both, and record the new boot in both
 * before any write is acknowledged. The new boot is recorded only after the assessment, so an unreadable directory
 * stays as it was.
 *
 * A new directory is first marked as `creating` in the side file. If that start is interrupted, the next one knows
 * that nothing was ever acknowledged, and does not report a total loss.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { checkRow, rowCommit } from '../../../kernel/index.js'
import type { SideFile } from '../../../ports/disk.js'
import type { EngineError, EngineErrorKind } from '../../../ports/engine.js'
import type { Random } from '../../../ports/random.js'
import type { InFlightBatch, WatermarkWriter } from './commit-queue.js'
import {
  type CommitMark,
  decodeMark,
  decodeWatermark,
  MARK_KEY,
  markOperation,
  rowKeyToEngine,
  type Watermark,
} from './format.js'
import type { FreeSpace } from './free-space.js'
import type { OwnedEngine } from './owned-engine.js'
import { type Lost, OpenFailure, type OpenReport, type ReopenReport } from './types.js'

interface OpeningDeps {
  readonly engine: OwnedEngine
  readonly sideFile: SideFile
  readonly watermark: WatermarkWriter
  readonly freeSpace: FreeSpace
  readonly random: Random
  /** Rows will be acknowledged before they are on the disk. */
  readonly buffered: boolean
  /** Batches are not synced: durability `os`. */
  readonly unsynced: boolean
}

export type Opened = (failure: OpenFailure | undefined, report: OpenReport | undefined) => void

const MESSAGES: Readonly<Record<EngineErrorKind, string>> = {
  full: 'There is no room on the disk to open the database',
  io: 'The disk failed while the database was being opened',
  corrupt: 'The database is damaged and cannot be opened',
  locked: 'Another process uses the data directory',
  unavailable: 'The database may not be opened',
  closed: 'The database was closed while it was being opened',
  unknown: 'The database cannot be opened',
}

export function openStorage(deps: OpeningDeps, done: Opened): void {
  new Opening(deps, done).readSlots()
}

export function newIncarnation(random: Random): string {
  return Buffer.from(random.bytes(8)).toString('hex')
}

class Opening {
  readonly #deps: OpeningDeps
  readonly #done: Opened
  #slots: readonly [Slot, Slot] = [undefined, undefined]
  #foundMark: Inspection['mark']
  #hasLogGap = false

  constructor(deps: OpeningDeps, done: Opened) {
    this.#deps = deps
    this.#done = done
  }

  readSlots(): void {
    this.#deps.sideFile.read((error, slots) => {
      if (error !== undefined) {
        this.#fail(error)
        return
      }
      this.#slots = [decodeSlot(slots[0]), decodeSlot(slots[1])]
      const last = newest(this.#slots)
      this.#deps.watermark.resume(last?.sequence ?? 0, last?.shared === true, last?.buffered === true)
      this.#examine()
    })
  }

  #examine(): void {
    this.#deps.engine.examine((error, hasLogGap) => {
      this.#hasLogGap = hasLogGap
      if (error !== undefined) this.#fail(error)
      else if (hasLogGap) this.#recordLogGap()
      else this.#openEngine(true)
    })
  }

  /**
   * Records the gap first, because opening the engine destroys the evidence. A missing side file already counts as a
   * loss.
   */
  #recordLogGap(): void {
    const last = newest(this.#slots)
    if (last === undefined) {
      this.#openEngine(true)
      return
    }
    this.#deps.watermark.record({ ...last, lost: worse('tail', last.lost) }, {}, (error) => {
      if (error !== undefined) this.#fail(error)
      else this.#openEngine(true)
    })
  }

  /** RocksDB needs space to open after an unclean stop. On a full disk the reserve provides it. */
  #openEngine(mayRelease: boolean): void {
    this.#deps.engine.open((error) => {
      if (error === undefined) this.#inspect()
      else if (error.kind === 'full' && mayRelease)
        this.#deps.freeSpace.release(() => this.#openEngine(false))
      else this.#fail(error)
    })
  }

  #inspect(): void {
    const lostPageCache = this.#deps.unsynced && this.#deps.sideFile.predatesHostStart === true
    inspect(this.#deps.engine, (error, inspection) => {
      if (error !== undefined) return this.#giveUp(error)
      this.#foundMark = inspection.mark
      this.#record(
        assessDirectory({ slots: this.#slots, hasLogGap: this.#hasLogGap, lostPageCache, ...inspection }),
      )
    })
  }

  #record(assessment: Assessment): void {
    const { watermark, random } = this.#deps
    const incarnation = assessment.incarnation ?? newIncarnation(random)
    const { lastCommit, boot, lost, fresh } = assessment
    watermark.writesAs(this.#deps.buffered)
    watermark.record({ commit: lastCommit, boot, incarnation, lost }, { creating: fresh }, (error) => {
      if (error !== undefined) this.#giveUp(error)
      else this.#mark(assessment, incarnation)
    })
  }

  #mark(assessment: Assessment, incarnation: string): void {
    const { boot, clean, fresh, shared, lost, hasRows } = assessment
    const lastCommit = assessment.lastCommit + 1
    this.#deps.engine.batch(
      [markOperation({ commit: lastCommit, boot, incarnation, hasRows }, this.#foundMark)],
      true,
      (error) => {
        if (error !== undefined) this.#giveUp(error)
        else this.#finish({ boot, incarnation, clean, fresh, shared, lost, hasRows, lastCommit })
      },
    )
  }

  /** Clears the `creating` flag of a new directory. */
  #finish(report: OpenReport): void {
    const { boot, incarnation, lastCommit, lost } = report
    if (!report.fresh) {
      this.#done(undefined, report)
      return
    }
    this.#deps.watermark.record({ boot, incarnation, commit: lastCommit, lost }, {}, (error) => {
      if (error !== undefined) this.#giveUp(error)
      else this.#done(undefined, report)
    })
  }

  #giveUp(error: EngineError): void {
    this.#deps.engine.close(() => this.#fail(error))
  }

  #fail(error: EngineError): void {
    const reason = error.message.replaceAll(/\s+/g, ' ').trim()
    const sentence = `${MESSAGES[error.kind]}; it was left as it is (${reason}).`
    this.#done(new OpenFailure(error.kind, sentence, { cause: error }), undefined)
  }
}

function decodeSlot(bytes: Uint8Array | undefined): Slot {
  return bytes === undefined ? undefined : decodeWatermark(bytes)
}

const NOTHING = new Uint8Array(0)

export interface Inspection {
  readonly mark: CommitMark | 'damaged' | undefined
  /** The database holds nothing at all. */
  readonly empty: boolean
}

type Inspected = (error: EngineError | undefined, inspection: Inspection) => void

/** Reads the commit mark of a newly opened database, and checks whether the database is empty. */
export function inspect(engine: OwnedEngine, done: Inspected): void {
  engine.getMany([MARK_KEY], (error, records) => {
    const record = error === undefined ? records[0] : undefined
    if (error?.kind === 'corrupt') done(undefined, { mark: 'damaged', empty: false })
    else if (error !== undefined) done(error, { mark: undefined, empty: false })
    else if (record === undefined) lookForRows(engine, done)
    else done(undefined, { mark: decodeMark(MARK_KEY, record), empty: false })
  })
}

/** A database without a mark is new or has lost it. One that cannot be scanned counts as non-empty. */
function lookForRows(engine: OwnedEngine, done: Inspected): void {
  engine.scan({ from: NOTHING, maxRows: 1, maxBytes: 1 }, (error, result) => {
    const empty = error === undefined && result.rows.length === 0
    done(error?.kind === 'corrupt' ? undefined : error, { mark: undefined, empty })
  })
}

/**
 * Finds out how much of a failed batch is in the reopened database. A partial batch means that the engine broke
 * atomicity.
 */
export function findBatch(
  engine: OwnedEngine,
  flight: InFlightBatch | undefined,
  mark: Inspection['mark'],
  done: (found: ReopenReport['failedBatch']) => void,
): void {
  if (flight === undefined) {
    done('none')
    return
  }
  const commit = mark === undefined || mark === 'damaged' ? 0 : mark.commit
  const rowKeys = rowKeysOf(flight)
  engine.getMany(rowKeys.map(rowKeyToEngine), (error, rows) => {
    if (error !== undefined) return done('partly')
    const there = rows.filter((row, index) => isOfCommit(rowKeys[index]!, row, flight.commit)).length
    // A higher mark comes from an earlier attempt to reopen, and says nothing about this batch.
    if (there === rowKeys.length && commit >= flight.commit) done('whole')
    else done(there === 0 && commit !== flight.commit ? 'absent' : 'partly')
  })
}

/** The keys that hold a row once this batch has been applied. */
export function rowKeysOf(flight: InFlightBatch): readonly Uint8Array[] {
  const rowKeys = new Map<string, Uint8Array>()
  for (const { operations } of flight.writes) {
    for (const operation of operations) {
      if (operation.type === 'row') rowKeys.set(latin1(operation.rowKey), operation.rowKey)
      else if (operation.type === 'drop') rowKeys.delete(latin1(operation.rowKey))
    }
  }
  return [...rowKeys.values()]
}

function isOfCommit(rowKey: Uint8Array, row: Uint8Array | undefined, commit: number): boolean {
  return row !== undefined && checkRow(rowKey, row) === 0 && rowCommit(row) === commit
}

export interface DirectoryState extends Inspection {
  readonly slots: readonly [Slot, Slot]
  /** The engine has left out writes from the middle of its log. */
  readonly hasLogGap: boolean
  /** Unsynced batches may be gone, also those that came too late for the watermark to show it. */
  readonly lostPageCache?: boolean
}

/** One slot of the side file. Undefined if it was never written. */
export type Slot = Watermark | 'damaged' | undefined

interface Assessment extends Omit<OpenReport, 'incarnation'> {
  /** `undefined`: a new one is needed. */
  readonly incarnation: string | undefined
  /** A loss found now, or by an earlier start and not yet recorded by the node. */
  readonly lost: Lost
  /** Batches are numbered from here on; no row has a higher number. */
  readonly lastCommit: number
}

/**
 * Skipped when the mark is unreadable and the highest commit number is unknown. The watermark is at most about 250 ms
 * old, and no node commits this many batches in that time.
 */
const UNKNOWN_COMMITS = 1_000_000

/**
 * The only place that decides whether a node keeps its incarnation. It does so only if database, commit mark and
 * watermark agree on a clean stop. Otherwise it takes a new one, so that it cannot reuse a dot that it has forgotten.
 */
export function assessDirectory(found: DirectoryState): Assessment {
  const watermark = newest(found.slots)
  const mark = found.mark === 'damaged' ? undefined : found.mark
  const fresh = isFresh(found, watermark)
  const clean =
    watermark !== undefined && mark !== undefined && watermark.clean && samePosition(watermark, mark)
  const lostNow = fresh ? 'nothing' : lostIn(found, watermark, clean)
  const known = Math.max(watermark?.commit ?? 0, mark?.commit ?? 0)
  const boot = Math.max(watermark?.boot ?? 0, mark?.boot ?? 0) + 1
  const keeps = clean && lostNow === 'nothing' && boot % limits.bootsOfAnIncarnation !== 0
  return {
    boot,
    incarnation: keeps ? watermark.incarnation : undefined,
    clean,
    fresh,
    shared: watermark?.shared === true,
    lost: worse(lostNow, watermark?.lost ?? 'nothing'),
    hasRows: mark?.hasRows ?? !found.empty,
    lastCommit: mark === undefined && !found.empty ? known + UNKNOWN_COMMITS : known,
  }
}

/**
 * True for an empty database without a side file, and for an interrupted first start that wrote at most its first
 * mark.
 */
function isFresh({ slots, mark, empty }: DirectoryState, watermark: Watermark | undefined): boolean {
  // A start writes both slots before it ends. With one never written, the other was torn by the first start.
  if (watermark === undefined) return empty && slots.includes(undefined)
  if (!watermark.creating) return false
  return empty || (mark !== undefined && mark !== 'damaged' && mark.commit === watermark.commit + 1)
}

/** Rows acknowledged from memory survive only a clean stop, whatever the commit numbers say. */
function lostIn(found: DirectoryState, watermark: Watermark | undefined, clean: boolean): Lost {
  if (found.empty) return 'everything'
  if (found.hasLogGap || watermark === undefined || found.mark === undefined || found.mark === 'damaged')
    return 'tail'
  if (watermark.buffered && !clean) return 'tail'
  if (found.lostPageCache && !clean) return 'tail'
  return found.mark.commit < watermark.commit ? 'tail' : 'nothing'
}

const LOSSES: readonly Lost[] = ['nothing', 'tail', 'table', 'everything']

export function worse(one: Lost, other: Lost): Lost {
  return LOSSES.indexOf(one) > LOSSES.indexOf(other) ? one : other
}

/** Returns the newest readable slot. */
export function newest(slots: readonly [Slot, Slot]): Watermark | undefined {
  const [first, second] = slots.map((slot) => (slot === 'damaged' ? undefined : slot))
  if (first === undefined || second === undefined) return first ?? second
  return first.sequence > second.sequence ? first : second
}

/** If the newer slot is damaged, the older one may wrongly say `clean`. The mark of the later boot reveals that. */
function samePosition(watermark: Watermark, mark: CommitMark): boolean {
  return (
    watermark.boot === mark.boot &&
    watermark.commit === mark.commit &&
    watermark.incarnation === mark.incarnation
  )
}
