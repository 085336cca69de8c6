/**
 * Takes backups of the cluster while clients work, and restores one now and then. Restores are not allowed to write
 * values that may have been deleted since.
 */

import { decodePage } from '../../../../src/formats/backup-rows.js'
import type {
  CopiedRange,
  CopyRequest,
  Restored,
  RestoreRequest,
} from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import { type Backup, type BackupRow, backupRow, distinct, type Mark } from '../backup.js'
import type { GcHistoryCheck } from '../check/gc-history-check.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { isQuiet } from '../quiet-keys.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

const AGAIN_MS = 400
const PATIENCE_MS = 4_000
const NOTHING = new Uint8Array(0)

/** The rows of one member; undefined if it could not return them all. */
type Shown = readonly BackupRow[] | undefined

export class BackupScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly histories: GcHistoryCheck
  readonly #scheduler: ScenarioScheduler
  /** Finished backups. */
  readonly backups: Backup[] = []

  constructor(world: World, prng: Prng, counters: Counters, histories: GcHistoryCheck) {
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.histories = histories
    this.#scheduler = new ScenarioScheduler(world.timeline, 'archivist')
  }

  start(): void {
    const { backups } = this.#world.config
    if (backups === 0) return
    this.histories.watch()
    for (let number = 1; number <= backups; number += 1)
      this.#scheduler.later(this.#world.sometime(this.#prng) / 2, () => this.#take(number))
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** Reads the history marks, then all rows of all members. Retries until enough members were read under one ring. */
  #take(number: number): void {
    const { timeline } = this.#world
    const begunMs = timeline.nowMs
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.#take(number))
    const readable = this.#world.up().filter(({ mayShowOldCopy }) => !mayShowOldCopy)
    const view = this.#prng.pick(this.#world.hosts).node?.cluster()
    const members = (view?.members ?? []).filter(({ status }) => status !== 'removed')
    const asked = readable.filter(({ node }) => members.some(({ id }) => id === node?.cluster().self))
    // A majority of every key's owners is needed: an absent one may hold the only copy.
    const mayBeAway = Math.floor((Math.min(view?.n ?? 0, members.length) - 1) / 2)
    const isEnough = (got: number): boolean => got > 0 && got >= members.length - mayBeAway
    if (view === undefined || !isEnough(asked.length)) return again()
    const marks = new Map(asked.flatMap((host) => markOf(host)))
    this.#readAll(asked, view.ringDigest, (shown) => {
      if (!isEnough(shown.length)) return again()
      const backup = { number, begunMs, marks, rows: distinct(shown.flat()) }
      this.backups.push(backup)
      this.histories.taken(backup)
      this.#counters.count('backups taken')
      this.#scheduler.tell(`backup ${number} is whole: ${backup.rows.length} rows of ${shown.length} members`)
      this.#restoreLater(backup)
    })
  }

  #readAll(
    hosts: readonly SimHost[],
    ring: string,
    done: (shown: readonly (readonly BackupRow[])[]) => void,
  ) {
    const shown: (readonly BackupRow[])[] = []
    let left = hosts.length
    for (const host of hosts) {
      this.#read(host, ring, (rows) => {
        if (rows !== undefined) shown.push(rows)
        left -= 1
        if (left === 0 && !this.#scheduler.isOver) done(shown)
      })
    }
  }

  /** Reads fallback rows first: once replayed they are with the owners, which are read afterwards. */
  #read(host: SimHost, ring: string, done: (rows: Shown) => void): void {
    this.#pages(host, 'kept', ring, NOTHING, [], (kept) => {
      if (kept === undefined) done(undefined)
      else this.#pages(host, 'rows', ring, NOTHING, kept, done)
    })
  }

  #pages(
    host: SimHost,
    of: CopyRequest['of'],
    ring: string,
    from: Uint8Array,
    before: readonly BackupRow[],
    done: (rows: Shown) => void,
  ): void {
    copy(this.#world, host, { of, from, to: undefined }, (outcome) => {
      if (outcome?.status !== 'ok') return done(undefined)
      const page = decodePage(outcome.page)
      if (page.incomplete || page.ring !== ring) return done(undefined)
      const own = page.rows
        .filter(({ rowKey }) => !isQuiet(Buffer.from(rowKey).toString('latin1')))
        .map(({ rowKey, object }) => backupRow(Uint8Array.from(rowKey), Uint8Array.from(object)))
      const rows = [...before, ...own]
      if (page.next.length === 0) done(rows)
      else this.#pages(host, of, ring, Uint8Array.from(page.next), rows, done)
    })
  }

  #restoreLater(backup: Backup): void {
    this.#scheduler.later(this.#prng.exponential(this.#world.config.spanMs / 3), () => {
      this.#restore(backup)
      this.#restoreLater(backup)
    })
  }

  /** All rows at once, through some member. */
  #restore(backup: Backup): void {
    const host = this.#prng.pick(this.#world.hosts)
    if (host.state !== 'up' || host.isStopped) return
    if (isMember(host)) this.histories.judge(host)
    this.#scheduler.tell(`backup ${backup.number} is brought back through ${host.name}`)
    restore(this.#world, host, backup, backup.rows, (outcome) => {
      if (outcome?.status !== 'ok') return
      this.#counters.count('restores')
      countRows(this.#counters, outcome)
    })
  }
}

function markOf({ node }: SimHost): [string, Mark][] {
  const { self, reapHistory } = node?.cluster() ?? {}
  if (self === undefined || reapHistory === undefined) return []
  return [[self, { history: reapHistory.history, rounds: reapHistory.rounds }]]
}

export function countRows(counters: Counters, { written, known, held, failed }: Restored): void {
  for (const [name, count] of Object.entries({ written, known, held, failed }))
    if (count > 0) counters.count(`restored rows ${name}`, count)
}

/** Restores rows through this member. Calls `done` once, with undefined if no answer comes. */
export function restore(
  world: World,
  host: SimHost,
  { marks }: Backup,
  rows: readonly BackupRow[],
  done: (outcome: Restored | Failure | undefined) => void,
): void {
  send(world, host, 'restore', done, (asked, member, deadlineMs, answered) => {
    const mark = marks.get(host.node?.cluster().self ?? '')
    const request: RestoreRequest = { member, rows, mark, allowReaped: false, deadlineMs }
    asked.node?.restore(request, answered)
  })
}

function copy(
  world: World,
  host: SimHost,
  request: Omit<CopyRequest, 'deadlineMs'>,
  done: (outcome: CopiedRange | Failure | undefined) => void,
): void {
  send(world, host, 'copy', done, (asked, member, deadlineMs, answered) => {
    asked.node?.copy({ ...request, member, deadlineMs }, answered)
  })
}

type Ask<T> = (
  asked: SimHost,
  member: string | undefined,
  deadlineMs: number,
  answered: (outcome: T | Failure) => void,
) => void

/** Sends a request to this member, directly or through another one. */
function send<T extends { readonly status: 'ok' }>(
  world: World,
  host: SimHost,
  what: string,
  done: (outcome: T | Failure | undefined) => void,
  ask: Ask<T>,
): void {
  const { timeline, config } = world
  let isOver = false
  const end = (outcome: T | Failure | undefined): void => {
    if (!isOver) {
      isOver = true
      done(outcome)
    }
  }
  const itself = (): void => enter(host, what, undefined, ask, end)
  const others = config.passing ? world.up().filter((other) => other !== host) : []
  // Draws no random number, so that other draws are unchanged.
  const other = others[Math.floor(timeline.nowMs) % others.length]
  if (other === undefined) itself()
  else
    enter(other, what, host.node?.cluster().self, ask, (outcome) => {
      if (outcome.status === 'error' && outcome.code === 'NOT_PASSED_ON') itself()
      else end(outcome)
    })
  timeline.after(2 * PATIENCE_MS, 'archivist', () => end(undefined))
}

function enter<T>(
  asked: SimHost,
  what: string,
  member: string | undefined,
  ask: Ask<T>,
  answered: (outcome: T | Failure) => void,
): void {
  asked.process?.enter(what, () => ask(asked, member, asked.clock.monotonicMs() + PATIENCE_MS, answered))
}

/** A node that has left may still run. It refuses restores, so its GC history does not matter. */
export function isMember({ node }: SimHost): boolean {
  const { self, members = [] } = node?.cluster() ?? {}
  return members.some(({ id, status }) => id === self && status !== 'removed')
}
