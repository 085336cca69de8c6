/**
 * The audit log: one line of JSON for each administrative action, in its own file or as the log event `audit`.
 *
 * - Each write reopens the file, so it can be rotated or deleted at any time. Actions are rare enough for that.
 * - Callers never wait. Lines that cannot be written go to the node's log, and the failure is counted and logged.
 * - Refused callers must not fill the disk: equal refusals are only counted for a minute, and the number of distinct
 *   ones is limited.
 */
import { stat } from 'node:fs/promises'
import { limits } from '../common/limits.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../common/real-timers.js'
import type { Audit, AuditEntry } from '../ports/audit.js'
import type { Log } from '../ports/log.js'
import { appendDurably } from './durable-file.js'
import { plainJson } from './plain-json.js'
import { whyUnreadable } from './text-file.js'

export class AuditLogError extends Error {
  override name = 'AuditLogError'
}

export interface AuditLogOptions {
  /** Absolute; undefined: the acts go into `log`. */
  readonly path: string | undefined
  readonly node: string
  readonly log: Log
  /** How long equal entries are counted instead of written. */
  readonly countedMs?: number
}

const COUNTED_MS = 60_000

function lineOf(fields: object): string {
  return `${plainJson(JSON.stringify(fields))}\n`
}

/** Throws AuditLogError where no line could be written. */
export async function checkAuditLog(path: string): Promise<void> {
  try {
    await appendDurably(path, '')
    // Windows opens a directory for appending.
    if ((await stat(path)).isDirectory()) throw Object.assign(new Error(path), { code: 'EISDIR' })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why =
      code === 'ENOENT'
        ? 'is in a directory that does not exist'
        : whyNotWritten(error as NodeJS.ErrnoException)
    throw new AuditLogError(`the audit log ${path} ${why}: name another file with --audit-log`)
  }
}

function whyNotWritten(error: NodeJS.ErrnoException): string {
  return whyUnreadable(error)
    .replace('may not be read', 'may not be written')
    .replace('be read', 'be written')
}

interface Line extends AuditEntry {
  readonly time: string
  readonly node: string
  readonly more?: number
}

interface Counted {
  readonly act: AuditEntry
  /** Repeats since its first line. */
  more: number
}

export class AuditLog implements Audit {
  readonly #options: AuditLogOptions
  readonly #counted = new Map<string, Counted>()
  #counting: NodeJS.Timeout | undefined
  /** Refusals that did not fit into `#counted`. */
  #overflow = 0
  #waiting: Line[] = []
  #writing: Promise<void> | undefined
  /** The last line may be half there: the disk was full. */
  #isTorn = false
  #isFailing = false
  notWritten = 0

  constructor(options: AuditLogOptions) {
    this.#options = options
  }

  record(act: AuditEntry, isPart = false): void {
    if (act.outcome === 'done' && !isPart) return this.#add(act)
    const kind = JSON.stringify(act)
    const known = this.#counted.get(kind)
    if (known !== undefined) {
      known.more++
      return
    }
    // Anonymous callers get only half the slots, so that they cannot crowd out known ones.
    const most = act.by === null ? limits.auditKinds / 2 : limits.auditKinds
    if (act.outcome !== 'done' && this.#counted.size >= most) {
      this.#overflow++
      return
    }
    this.#counted.set(kind, { act, more: 0 })
    this.#counting ??= setInterval(() => this.#flushCounted(), this.#options.countedMs ?? COUNTED_MS).unref()
    this.#add(act)
  }

  /** Resolves when everything is written, or after `withinMs`. */
  async close(withinMs: number): Promise<void> {
    this.#flushCounted()
    clearInterval(this.#counting)
    let late: NodeJS.Timeout | undefined
    const patience = new Promise<void>((resolve) => {
      late = setTimeout(resolve, withinMs)
    })
    await Promise.race([this.#writing, patience])
    clearTimeout(late)
  }

  #flushCounted(): void {
    const counted = [...this.#counted.values()]
    this.#counted.clear()
    for (const { act, more } of counted) if (more > 0) this.#add({ ...act, more })
    if (this.#overflow > 0)
      this.#add({ act: 'others', by: null, from: null, outcome: 'refused', more: this.#overflow })
    this.#overflow = 0
    if (counted.length > 0) return
    clearInterval(this.#counting)
    this.#counting = undefined
  }

  #add(act: AuditEntry & { readonly more?: number }): void {
    const { path, node, log } = this.#options
    if (path === undefined) return log.info('audit', { ...act })
    const line = { time: new Date().toISOString(), node, ...act }
    if (this.#waiting.length >= limits.auditWaiting) return this.#lose([line], 'it takes nothing')
    this.#waiting.push(line)
    this.#writing ??= this.#write(path).finally(() => {
      this.#writing = undefined
    })
  }

  async #write(path: string): Promise<void> {
    while (this.#waiting.length > 0) {
      const lines = this.#waiting
      this.#waiting = []
      try {
        await appendDurably(path, (this.#isTorn ? '\n' : '') + lines.map(lineOf).join(''))
        this.#isTorn = false
        this.#isFailing = false
      } catch (error) {
        this.#isTorn = true
        this.#lose(lines, whyNotWritten(error as NodeJS.ErrnoException))
      }
    }
  }

  /** Falls back to the node's log, which may be on another disk. */
  #lose(lines: readonly Line[], why: string): void {
    const { path, log } = this.#options
    this.notWritten += lines.length
    if (!this.#isFailing) log.error('audit-not-written', { reason: `the audit log ${path} ${why}` })
    this.#isFailing = true
    // That log has a time and the node's name of its own.
    for (const { time: at, node: _, ...act } of lines) log.warn('audit', { at, ...act })
  }
}
