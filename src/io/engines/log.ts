/**
 * Rotunda's own log-structured engine, made for cheap writes: a batch is one native call, one append and one sync.
 * All keys are in memory. The implementation is in crates/log.
 */

import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate } from '../../common/real-timers.js'
import { binding } from '../../kernel/binding.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type EngineErrorKind,
  type Rewrite,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { toCompletion } from '../files.js'
import { readThreads } from '../resources.js'
import { directoryBytes } from '../space.js'
import { lockDirectory } from './directory-lock.js'
import { Gate, refuse, toPromise } from './gate.js'
import { type RewriteSteps, rewriteOf, untilDeleted } from './rewrite.js'

const LOG_FILES = { name: 'the log engine', files: /^\d{10}-\d{10}-\d{10}\.(log|keys)(-new)?$/ }

const NOTHING = new Uint8Array(0)

export class LogEngine implements Engine {
  readonly name = 'log'
  readonly readThreads = readThreads()
  readonly filtersKeys = true
  readonly #directory: string
  readonly #minFreeBytes: number
  readonly #gate = new Gate()
  #log = 0
  #unlock = () => {}
  #trouble: string | null = null
  #tellTrouble: (reason: string | null) => void = () => {}

  /** `minFreeBytes`: the free space below which the node refuses rows. Near it the engine compacts sooner. */
  constructor(directory: string, minFreeBytes = 0) {
    this.#directory = directory
    this.#minFreeBytes = minFreeBytes
  }

  examine(done: Completion<boolean>): void {
    toCompletion(this.#examine(), done)
  }

  open(done: Completion<void>): void {
    toCompletion(this.#open(false), done)
  }

  openReadOnly(done: Completion<void>): void {
    toCompletion(this.#open(true), done)
  }

  onTrouble(tell: (reason: string | null) => void): void {
    this.#tellTrouble = tell
  }

  size(done: Completion<number>): void {
    toCompletion(directoryBytes(this.#directory), done)
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => toCompletion(this.#close(), done))
    else refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    if (!this.#gate.enter()) return refuse(done)
    const found = logGetNow(this.#log, keys as Uint8Array[])
    if (found === null) this.#gate.follow(native(logGet(this.#log, keys as Uint8Array[])), done)
    else
      setImmediate(() => {
        this.#gate.leave()
        done(undefined, found)
      })
  }

  batch(operations: readonly BatchOperation[], sync: boolean, done: Completion<void>): void {
    this.#gate.commit(() => this.#commit(operations, sync), done)
  }

  scan({ from, to, reverse = false, maxRows, maxBytes }: ScanRange, done: Completion<ScanResult>): void {
    if (!this.#gate.enter()) return refuse(done)
    const page = logScan(this.#log, from, to, reverse, maxRows, maxBytes)
    this.#gate.follow(
      native(page).then(([rows, ended]) => ({ rows: rowsOf(rows), done: ended })),
      done,
    )
  }

  rewrite(): Rewrite {
    return rewriteOf(this.#rewriteSegments(this.#log))
  }

  async *#rewriteSegments(log: number): RewriteSteps {
    const step = (begins: boolean) =>
      toPromise<number>((done) => this.#gate.run(async () => await native(logRewrite(log, begins)), done))
    const segments = (await readdir(this.#directory)).filter((name) => name.endsWith('.log'))
    const steps = await step(true)
    for (let left = steps; left > 0; left = await step(false)) yield 1 - left / steps
    yield* untilDeleted(this.#directory, segments)
  }

  /** Takes the lock, because a log that another process is writing would look damaged. */
  async #examine(): Promise<boolean> {
    const unlock = existsSync(join(this.#directory, 'LOCK'))
      ? lockDirectory(this.#directory, LOG_FILES)
      : () => {}
    try {
      return (await native(logExamine(this.#directory))) !== 0
    } finally {
      unlock()
    }
  }

  async #open(readOnly: boolean): Promise<void> {
    const unlock = lockDirectory(this.#directory, LOG_FILES)
    try {
      this.#log = await native(logOpen(this.#directory, readOnly, this.#minFreeBytes))
    } catch (error) {
      unlock()
      throw error
    }
    this.#unlock = unlock
    this.#trouble = null
    this.#gate.open()
  }

  async #close(): Promise<void> {
    try {
      await native(logClose(this.#log))
    } finally {
      this.#unlock()
    }
  }

  async #commit(operations: readonly BatchOperation[], sync: boolean): Promise<EngineError | undefined> {
    const parts: Uint8Array[] = []
    const deleted: number[] = []
    for (const operation of operations) {
      if (operation.type === 'put') parts.push(operation.key, operation.value)
      else {
        deleted.push(parts.length >> 1)
        parts.push(operation.key, NOTHING)
      }
    }
    try {
      await logCommit(this.#log, parts, deleted, sync)
    } catch (cause) {
      return logError(cause)
    }
    this.#checkCompaction()
    return undefined
  }

  /** Checking after commits is enough, because a failing compaction does no harm without writes. */
  #checkCompaction(): void {
    const trouble = logTrouble(this.#log)
    if ((trouble === null) !== (this.#trouble === null)) this.#tellTrouble(trouble)
    this.#trouble = trouble
  }
}

function native<T>(work: Promise<T>): Promise<T> {
  return work.catch((cause) => {
    throw logError(cause)
  })
}

/** Copies each row, because a view would keep the whole page alive. */
function rowsOf(page: Buffer): ScanRow[] {
  const rows: ScanRow[] = []
  for (let at = 0; at < page.length;) {
    const keyEnd = at + 8 + page.readUInt32LE(at)
    const end = keyEnd + page.readUInt32LE(at + 4)
    rows.push({
      key: new Uint8Array(page.subarray(at + 8, keyEnd)),
      value: new Uint8Array(page.subarray(keyEnd, end)),
    })
    at = end
  }
  return rows
}

/** These native calls work on other threads. Their arguments may be changed as soon as they return. */
const { logClose, logCommit, logExamine, logGet, logGetNow, logOpen, logRewrite, logScan, logTrouble } =
  binding

const KINDS: readonly string[] = [
  'full',
  'io',
  'corrupt',
  'unavailable',
  'closed',
] satisfies EngineErrorKind[]

/** Converts a rejection such as `full: No space left on device (os error 28)`. */
function logError(cause: unknown): EngineError {
  if (cause instanceof EngineError) return cause
  const text = cause instanceof Error ? cause.message : String(cause)
  const [, kind, message] = /^(\w+): (.*)$/s.exec(text) ?? []
  return new EngineError(
    kind !== undefined && KINDS.includes(kind) ? (kind as EngineErrorKind) : 'unknown',
    message ?? text,
    { cause },
  )
}
