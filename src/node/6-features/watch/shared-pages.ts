/**
 * The pages that the watchers of one topic read, so that many of them cost the members about as much as one.
 *
 * A read serves all who asked for the same page before it began. A page of a scan also serves, for some seconds, each
 * watcher that has taken all the topic's states since before the read. It leaves out the keys that the topic has shown
 * since, because those watchers have them.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import { type Change, sizeOf } from './backlog.js'
import type { Page, Row } from './quorum-reads.js'

export type PageTaker = (page: Page<Change>) => void
/** Reads a page when its turn has come, if `begins` then returns true. */
export type PageRead = (begins: () => boolean, done: (page: Page) => void) => void

export interface SharedPagesDeps {
  readonly clock: Clock
  /** The kept pages of all topics of the node. */
  readonly memory: { bytes: number }
  watchers(): number
  /** `isOvertaken`: the topic has shown the key since the read began. */
  changeOf(row: Row, isOvertaken: (name: string) => boolean): Change
  /** A page was kept, and ticks must come until it is dropped. */
  kept(): void
}

/** The reads of one page, one after the other. */
interface Reading {
  /** Served by the next read. */
  readonly waiting: PageTaker[]
  running: Running | undefined
}

interface Running {
  readonly began: number
  /** The keys shown meanwhile. Its states of them may be deleted and collected. */
  readonly overtaken: Set<string>
  /** Watchers that came after it began. */
  readonly late: PageTaker[]
}

interface Kept {
  readonly after: Uint8Array
  readonly next: Uint8Array | undefined
  readonly items: readonly Change[]
  /** The moments at which its read began and ended. */
  readonly began: number
  readonly ended: number
  readonly bytes: number
  readonly untilMs: number
}

const KEEP_MS = 5_000

export class SharedPages {
  readonly #deps: SharedPagesDeps
  /** By the name of the page. */
  readonly #readings = new Map<string | symbol, Reading>()
  /** Oldest first. */
  readonly #kept: Kept[] = []
  /** The moment at which each key was last shown, while pages are kept. */
  readonly #shown = new Map<string, number>()
  #moment = 0

  constructor(deps: SharedPagesDeps) {
    this.#deps = deps
  }

  get keepsSome(): boolean {
    return this.#kept.length > 0
  }

  /** A number that is greater than all earlier ones. */
  moment(): number {
    return ++this.#moment
  }

  /** The topic has given its watchers a state of this key. */
  shown(name: string): void {
    for (const { running } of this.#readings.values()) running?.overtaken.add(name)
    if (this.#kept.length === 0) return
    this.#shown.set(name, this.moment())
    if (this.#shown.size > limits.watchOpenKeys) this.clear()
  }

  /** The page after the key `after`. `liveSince`: the moment since which the watcher has taken all states. */
  scan(after: Uint8Array, liveSince: number | undefined, read: PageRead, done: PageTaker): void {
    const name = `scan ${latin1(after)}`
    const isLater = ({ began }: Kept | Running) => liveSince !== undefined && liveSince < began
    const kept = this.#kept.findLast((page) => isLater(page) && goesOnAfter(page, after))
    if (kept !== undefined) {
      const isNeeded = ({ name, key }: Change) =>
        Buffer.compare(key, after) > 0 && (this.#shown.get(name) ?? 0) < kept.ended
      return done({ status: 'ok', items: kept.items.filter(isNeeded), next: kept.next })
    }
    const running = this.#readings.get(name)?.running
    if (running !== undefined && isLater(running)) running.late.push(done)
    else this.read(name, read, done, after)
  }

  /** A page that is read from now on. `after` is only for a scan. */
  read(name: string | symbol, read: PageRead, done: PageTaker, after?: Uint8Array): void {
    const known = this.#readings.get(name)
    if (known !== undefined) return void known.waiting.push(done)
    const reading: Reading = { waiting: [done], running: undefined }
    this.#readings.set(name, reading)
    const again = (): void => {
      if (reading.waiting.length === 0) this.#readings.delete(name)
      else this.#readOnce(reading, read, after, again)
    }
    again()
  }

  tick(nowMs: number): void {
    while (this.#kept.length > 0 && this.#kept[0]!.untilMs <= nowMs) this.#dropOldest()
  }

  clear(): void {
    while (this.#kept.length > 0) this.#dropOldest()
  }

  #readOnce(reading: Reading, read: PageRead, after: Uint8Array | undefined, again: () => void): void {
    let served: PageTaker[] = []
    const begins = (): boolean => {
      served = reading.waiting.splice(0)
      reading.running = { began: this.moment(), overtaken: new Set(), late: [] }
      return this.#deps.watchers() > 0
    }
    read(begins, (page) => {
      const { began, overtaken, late } = reading.running!
      reading.running = undefined
      again()
      if (page.status !== 'ok') {
        for (const take of [...served, ...late]) take(page)
        return
      }
      const isOvertaken = (name: string) => overtaken.has(name)
      const all = { ...page, items: page.items.map((row) => this.#deps.changeOf(row, isOvertaken)) }
      const rest = { ...all, items: all.items.filter(({ name }) => !isOvertaken(name)) }
      if (after !== undefined && this.#deps.watchers() > served.length + late.length)
        this.#keep({ after, next: page.next, items: rest.items, began })
      for (const take of served) take(all)
      for (const take of late) take(rest)
    })
  }

  #keep(page: Pick<Kept, 'after' | 'next' | 'items' | 'began'>): void {
    const { memory, clock, kept } = this.#deps
    const bytes = page.items.reduce((sum, change) => sum + sizeOf(change), PAGE_BYTES)
    const fits = () => memory.bytes + bytes <= limits.watchKeptPageBytes
    while (!fits() && this.#kept.length > 0) this.#dropOldest()
    if (!fits()) return
    memory.bytes += bytes
    this.#kept.push({ ...page, ended: this.moment(), bytes, untilMs: clock.monotonicMs() + KEEP_MS })
    kept()
  }

  #dropOldest(): void {
    this.#deps.memory.bytes -= this.#kept.shift()!.bytes
    if (this.#kept.length === 0) this.#shown.clear()
  }
}

/** What a kept page counts for beside its items. It bounds the pages that a lookup goes through. */
const PAGE_BYTES = 16 * 1024

function goesOnAfter({ after, next }: Kept, key: Uint8Array): boolean {
  return Buffer.compare(after, key) <= 0 && (next === undefined || Buffer.compare(key, next) < 0)
}
