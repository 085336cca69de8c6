/**
 * A live window: a watch of the first keys of a listing or query. It holds their positions, and a value only until its
 * client has taken it.
 *
 * It has exactly the matching keys up to its *edge*, which is how far its pages have read:
 *
 *     a  c  d │ f  g        limit 3
 *     a  b  c │ d  f  g     b is written: d leaves, and the edge moves in. Nothing is read
 *     a  c    │ d  f  g     b is deleted
 *     a  c  d │ f  g        a page from the edge fills it up
 *
 * So a change beyond the edge is ignored, unless a page is being read: window-source.ts lays it over that page.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { IndexQuery } from '../../../protocol/indexes/query.js'
import { hasTerm } from '../../../protocol/indexes/terms.js'
import type { Failure, ListRequest, Watch, WatchEvent, WindowRequest } from '../../1-base/api/requests.js'
import { type BacklogMemory, type Change, detach, sizeOf } from './backlog.js'

/** A state at one of its positions. All windows that show it there get the same one. */
export interface Placed extends Change {
  /** In latin1. */
  readonly position: string
  /** Empty in a listing, and in a page. */
  readonly term: string
}

export interface WindowPage {
  readonly items: readonly Placed[]
  /** The last position that was examined; undefined at the end of the range. */
  readonly next: string | undefined
  /** By key: the states that the watch has shown since the read began. They win over the page's. */
  readonly overtaken: ReadonlyMap<string, readonly Placed[]>
}

export interface WindowHost {
  readonly memory: BacklogMemory
  /** `done` gets no page if it is to be asked for again. */
  read(window: LiveWindow, after: string | undefined, limit: number, done: (page?: WindowPage) => void): void
  /** Calls `wake` when the present step is over. */
  wakeSoon(wake: () => void): void
  closed(window: LiveWindow): void
}

interface Entry {
  readonly name: string
  readonly position: string
}

/** Measured: what a window takes at least, and each of its keys beside its bytes. */
const WINDOW_BYTES = 2_000
const ENTRY_BYTES = 160
/** No page is read while the client has this much to take. */
const AHEAD_BYTES = 1024 * 1024
/** A window has no cursor that could spare a later one its query. */
const NO_CURSOR = new Uint8Array(0)

const tooManyKeys = (): Failure => ({
  status: 'error',
  code: 'TOO_LARGE',
  message: `More than ${limits.windowKeys} keys match, which is too many for a live window. Give it a limit.`,
})

export class LiveWindow implements Watch {
  readonly status = 'ok'
  readonly listing: Pick<ListRequest, 'bucket' | 'prefix' | 'start' | 'end' | 'reverse' | 'query'>
  readonly query: IndexQuery | undefined
  /** Equal for windows that can share their pages. */
  readonly name: string
  /** Its memory, with the values that other windows hold too. */
  bytes = 0
  readonly #host: WindowHost
  readonly #wake: () => void
  readonly #start: string
  readonly #end: string
  readonly #reverse: boolean
  readonly #limit: number | undefined
  /** `restart` waits for the first page, so that a query which fails shows nothing. */
  #phase: 'unread' | 'restarting' | 'filling' | 'ready' | 'closed' = 'unread'
  /** In the order of the listing. */
  readonly #order: Entry[] = []
  readonly #entries = new Map<string, Entry>()
  /** Undefined before the first page. */
  #edge: string | undefined
  /** No key lies beyond the edge. */
  #isWhole = false
  #isReading = false
  /** What the client has still to take. Keys leave first, so it never has more than the limit. */
  readonly #gone = new Set<string>()
  readonly #waiting = new Map<string, Placed>()
  /** The waiting keys that the client does not have yet. */
  readonly #unknown = new Set<string>()
  #waitingBytes = 0
  /** Once it has been full: how many states at most come before `ready`. Later changes must not put that off. */
  #beforeReady: number | undefined
  #urgent: WatchEvent | undefined
  #isAsleep = false

  constructor(host: WindowHost, { bucket, prefix, window }: WindowRequest, wake: () => void) {
    const { start, end, reverse, query, limit } = window
    this.#host = host
    this.#wake = () => {
      if (this.#phase !== 'closed' || this.#urgent !== undefined) wake()
    }
    this.listing = { bucket, prefix, start, end, reverse, query }
    this.query = query
    this.#start = latin1(start)
    this.#end = latin1(end)
    this.#reverse = reverse
    this.#limit = limit
    const terms = query?.only && [...query.only]
    this.name = JSON.stringify([latin1(prefix), this.#start, this.#end, reverse, query, terms])
    this.#count(WINDOW_BYTES + 3 * this.name.length)
  }

  get isOpen(): boolean {
    return this.#phase !== 'closed'
  }

  next(): WatchEvent | undefined {
    const event = this.#next()
    this.#isAsleep = event === undefined
    this.#fill()
    return event
  }

  close(): void {
    this.#urgent = undefined
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    for (const name of this.#waiting.keys()) this.#unqueue(name)
    this.#count(-this.bytes)
    this.#host.closed(this)
  }

  end(failure: Failure): void {
    if (this.#phase === 'closed') return
    this.close()
    this.tell({ type: 'error', failure })
  }

  /** The event comes before all others. */
  tell(event: WatchEvent): void {
    this.#urgent = event
    this.#rouse()
  }

  /** Takes the state of a key, at each of its terms, the lowest first. A missing key has none. */
  changed(name: string, places: readonly Placed[]): void {
    if (this.#apply(name, places)) this.#settle()
  }

  /** Asks for a page, if there is room for more keys. */
  #fill(): void {
    const room = (this.#limit ?? limits.windowKeys + 1) - this.#order.length
    const isHeld = this.#isReading || this.#waitingBytes > AHEAD_BYTES || this.#phase === 'closed'
    if (room <= 0 || this.#isWhole || isHeld) return
    const after = this.#edge
    this.#isReading = true
    this.#host.read(this, after, room, (page) => {
      this.#isReading = false
      if (this.#phase === 'closed') return
      // If the edge has moved in, keys between it and the page are missing.
      if (page !== undefined && this.#edge === after) this.#addPage(page, room)
      this.#settle()
    })
  }

  #addPage({ items, next, overtaken }: WindowPage, room: number): void {
    this.#edge = next ?? this.#edge
    this.#isWhole = next === undefined
    // If the page's state of a key that is here is newer, the watch has still to show it.
    for (const item of items) if (!overtaken.has(item.name) && !this.#entries.has(item.name)) this.#put(item)
    // Those before the old edge were taken when they came.
    for (const [name, places] of overtaken) if (!this.#entries.has(name)) this.#apply(name, places)
    if (this.#phase === 'unread') this.#phase = 'restarting'
    if (this.#isWhole || items.length === room) this.#beforeReady ??= this.#waiting.size
  }

  /** False if it does not touch the window. */
  #apply(name: string, places: readonly Placed[]): boolean {
    const placed = this.#matchOf(name, places)
    const isWithin = placed !== undefined && (this.#isWhole || this.#isBeforeEdge(placed.position))
    if (isWithin) this.#put(placed)
    return isWithin || this.#remove(name)
  }

  /** The first that matches, in the direction of the listing. */
  #matchOf(name: string, places: readonly Placed[]): Placed | undefined {
    if (name < this.#start || (this.#end !== '' && name >= this.#end)) return undefined
    for (let at = 0; at < places.length; at++) {
      const placed = places[this.#reverse ? places.length - 1 - at : at]!
      if (this.query === undefined || hasTerm(this.query, placed.term)) return placed
    }
    return undefined
  }

  #isBeforeEdge(position: string): boolean {
    return this.#edge !== undefined && !this.#precedes(this.#edge, position)
  }

  #precedes(one: string, other: string): boolean {
    return this.#reverse ? one > other : one < other
  }

  /** The index of the first entry that does not precede the position. */
  #indexOf(position: string): number {
    let [low, high] = [0, this.#order.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#precedes(this.#order[middle]!.position, position)) low = middle + 1
      else high = middle
    }
    return low
  }

  #put(placed: Placed): void {
    const { name, position } = placed
    const before = this.#entries.get(name)
    if (before === undefined) this.#unknown.add(name)
    if (before?.position !== position) {
      if (before !== undefined) this.#unlist(before)
      const entry = { name, position }
      this.#entries.set(name, entry)
      this.#order.splice(this.#indexOf(position), 0, entry)
      this.#count(bytesOf(entry))
    }
    const replaced = this.#waiting.get(name)
    if (replaced !== undefined) this.#hold(replaced, -1)
    if (placed.holders === 0) detach(placed)
    this.#waiting.set(name, placed)
    this.#hold(placed, 1)
  }

  #remove(name: string): boolean {
    const entry = this.#entries.get(name)
    if (entry === undefined) return false
    this.#unlist(entry)
    this.#entries.delete(name)
    if (!this.#unknown.has(name)) this.#gone.add(name)
    this.#unqueue(name)
    return true
  }

  #unlist(entry: Entry): void {
    this.#order.splice(this.#indexOf(entry.position), 1)
    this.#count(-bytesOf(entry))
  }

  #unqueue(name: string): void {
    const placed = this.#waiting.get(name)
    if (placed !== undefined) this.#hold(placed, -1)
    this.#waiting.delete(name)
    this.#unknown.delete(name)
  }

  #settle(): void {
    if (this.#order.length > limits.windowKeys && this.#limit === undefined) return this.end(tooManyKeys())
    while (this.#order.length > this.#limit!) {
      this.#remove(this.#order.at(-1)!.name)
      this.#edge = this.#order.at(-1)!.position
      this.#isWhole = false
    }
    // Writes may fill it while a page is read, and that page is then dropped.
    if (this.#order.length === this.#limit) this.#beforeReady ??= this.#waiting.size
    this.#fill()
    this.#rouse()
  }

  #next(): WatchEvent | undefined {
    const urgent = this.#urgent
    this.#urgent = undefined
    if (urgent !== undefined || this.#phase === 'closed' || this.#phase === 'unread') return urgent
    if (this.#phase === 'restarting') {
      this.#phase = 'filling'
      return { type: 'restart' }
    }
    for (const name of this.#gone) {
      this.#gone.delete(name)
      return {
        type: 'change',
        key: Buffer.from(name, 'latin1'),
        object: undefined,
        holders: 0,
        cursor: undefined,
      }
    }
    const isFilled = this.#phase === 'filling' && this.#beforeReady !== undefined
    if (isFilled && (this.#waiting.size === 0 || this.#beforeReady!-- === 0)) {
      this.#phase = 'ready'
      return { type: 'ready', cursor: NO_CURSOR }
    }
    const [placed] = this.#waiting.values()
    if (placed !== undefined) this.#unqueue(placed.name)
    return placed
  }

  #rouse(): void {
    if (!this.#isAsleep) return
    this.#isAsleep = false
    this.#host.wakeSoon(this.#wake)
  }

  #count(bytes: number): void {
    this.bytes += bytes
    this.#host.memory.bytes += bytes
  }

  /** The node counts a value once, however many windows hold it. */
  #hold(placed: Placed, by: 1 | -1): void {
    const bytes = by * sizeOf(placed)
    if (placed.holders === (by === 1 ? 0 : 1)) this.#host.memory.bytes += bytes
    placed.holders += by
    this.bytes += bytes
    this.#waitingBytes += bytes
  }
}

function bytesOf({ name, position }: Entry): number {
  return ENTRY_BYTES + 2 * name.length + position.length
}
