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
 *
 * The client takes what has changed in batches. One that was made while the window was full, or had all keys that match,
 * ends a *step*: the client then has a state of the query. `ready` ends the first step.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { IndexQuery } from '../../../protocol/indexes/query.js'
import { hasTerm } from '../../../protocol/indexes/terms.js'
import type { Failure, ListRequest, Watch, WatchEvent, WindowRequest } from '../../1-base/api/requests.js'
import { type BacklogMemory, type Change, detach, sizeOf } from './backlog.js'
import { type Entry, SortedPositions } from './sorted-positions.js'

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
  /** The time of the last tick. */
  readonly tickedMs: number
  /** `done` gets no page if it is to be asked for again. */
  read(window: LiveWindow, after: string | undefined, limit: number, done: (page?: WindowPage) => void): void
  /** Calls `wake` when the present step is over. */
  wakeSoon(wake: () => void): void
  closed(window: LiveWindow): void
}

/** Measured: what a window takes at least, and each of its keys beside its bytes. */
const WINDOW_BYTES = 2_000
const ENTRY_BYTES = 160
/** No page is read while the client has this much to take. */
const AHEAD_BYTES = 1024 * 1024
/** After this many pages in one step, keys leave only in the next. Steady deletes would keep a step from ever ending. */
const PATIENT_PAGES = 2
/** A window has no cursor that could spare a later one its query. */
const NO_CURSOR = new Uint8Array(0)
const READY = { type: 'ready', cursor: NO_CURSOR } as const
const MARK = { type: 'cursor', cursor: NO_CURSOR } as const

const tooManyKeys = (): Failure => ({
  status: 'error',
  code: 'TOO_LARGE',
  message: `More than ${limits.windowKeys} keys match, which is too many for a live window. Give it a limit.`,
})

const tooManyBytes = (keys: number): Failure => ({
  status: 'error',
  code: 'TOO_LARGE',
  message: `This node has ${limits.windowBytes / 2 ** 20} MiB for live windows, which is too little for ${keys} of these keys. Give the window a lower limit, or the node more memory.`,
})

export class LiveWindow implements Watch {
  readonly status = 'ok'
  readonly listing: Pick<
    ListRequest,
    'bucket' | 'prefix' | 'start' | 'end' | 'reverse' | 'query' | 'goesBack'
  >
  readonly query: IndexQuery | undefined
  /** Equal for windows that can share their pages. */
  readonly name: string
  /** Its memory, with the values that other windows hold too. */
  bytes = 0
  isAmid = false
  readonly holder: WindowRequest['holder']
  readonly #host: WindowHost
  readonly #wake: () => void
  readonly #start: string
  readonly #end: string
  readonly #reverse: boolean
  readonly #limit: number | undefined
  /** `restart` waits for the first page, so that a query which fails shows nothing. */
  #phase: 'unread' | 'restarting' | 'filling' | 'ready' | 'closed' = 'unread'
  /** In the order in which it is read. */
  readonly #order: SortedPositions
  readonly #entries = new Map<string, Entry>()
  /** Its keys lie behind this position. */
  readonly #floor: string | undefined
  /** Undefined at the start of the range. */
  #edge: string | undefined
  /** No key lies beyond the edge. */
  #isWhole = false
  #isReading = false
  /** For the next batch. Keys leave first, so it never has more than the limit. */
  readonly #gone = new Set<string>()
  readonly #waiting = new Map<string, Placed>()
  /** The waiting keys that the client does not have yet. */
  readonly #unknown = new Set<string>()
  /** What is left of the batch, the next last. A text is the name of a key that has left. */
  #batch: (string | Placed | typeof READY | typeof MARK)[] = []
  #endsStep = false
  /** Of the waiting states and the batch. */
  #waitingBytes = 0
  /** The pages that have come in this step, and whether one has since the batch was made. */
  #pages = 0
  #hasRead = false
  /** The keys that leave when this step has ended. */
  readonly #leaving = new Set<string>()
  #unreadSinceMs: number
  #urgent: WatchEvent | undefined
  #isAsleep = false

  constructor(host: WindowHost, { bucket, prefix, window, holder }: WindowRequest, wake: () => void) {
    const { start, end, reverse, query, limit, page } = window
    const goesBack = page?.goesBack === true
    this.#host = host
    this.holder = holder
    this.#unreadSinceMs = host.tickedMs
    this.#wake = () => {
      if (this.#phase !== 'closed' || this.#urgent !== undefined) wake()
    }
    this.listing = { bucket, prefix, start, end, reverse, query, goesBack }
    this.#order = new SortedPositions(reverse !== goesBack)
    this.#edge = page?.after && latin1(page.after)
    this.#floor = page?.behind ? latin1(page.behind) : this.#edge
    // A position that is not sealed may only narrow what the cursor allows.
    if (this.#floor !== undefined && this.#isBeforeEdge(this.#floor)) this.#floor = this.#edge
    this.query = query
    this.#start = latin1(start)
    this.#end = latin1(end)
    this.#reverse = reverse
    this.#limit = limit
    const terms = query?.only && [...query.only]
    this.name = JSON.stringify([latin1(prefix), this.#start, this.#end, reverse, goesBack, query, terms])
    this.#count(WINDOW_BYTES + 3 * this.name.length)
  }

  get isOpen(): boolean {
    return this.#phase !== 'closed'
  }

  get isReady(): boolean {
    return this.#phase === 'ready'
  }

  /** For how long its client could have taken an event, and has not. */
  get unreadMs(): number {
    return this.#isAsleep ? 0 : this.#host.tickedMs - this.#unreadSinceMs
  }

  /** Of the values that wait for its client: as many bytes as one page may have brought. */
  get pageBytes(): number {
    return Math.min(this.#waitingBytes, AHEAD_BYTES + limits.valueBytesCeiling)
  }

  next(): WatchEvent | undefined {
    const event = this.#next()
    this.#unreadSinceMs = this.#host.tickedMs
    this.#isAsleep = event === undefined
    this.#fill()
    return event
  }

  close(): void {
    this.#urgent = undefined
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    for (const name of this.#waiting.keys()) this.#unqueue(name)
    for (const left of this.#batch.splice(0)) if (isPlaced(left)) this.#hold(left, -1)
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
  #fill(aheadBytes = AHEAD_BYTES): void {
    const room = (this.#limit ?? limits.windowKeys + 1) - this.#entries.size
    const isHeld = this.#isReading || this.#waitingBytes > aheadBytes || this.#phase === 'closed'
    if (room <= 0 || this.#isWhole || isHeld) return
    const after = this.#edge
    this.#isReading = true
    this.#host.read(this, after, room, (page) => {
      this.#isReading = false
      if (this.#phase === 'closed') return
      // If the edge has moved in, keys between it and the page are missing.
      if (page !== undefined && this.#edge === after) this.#addPage(page)
      this.#settle()
    })
  }

  #addPage({ items, next, overtaken }: WindowPage): void {
    this.#edge = next ?? this.#edge
    this.#isWhole = next === undefined
    this.#hasRead = true
    this.#pages++
    for (const item of items) {
      const { name, position } = item
      // If the page's state of a key that is here is newer, the watch has still to show it.
      if (this.#has(name) || !this.#isBehindFloor(position)) continue
      if (!overtaken.has(name)) this.#put(item)
      else if (this.#keepsKeys) {
        this.#put(item)
        this.#leaving.add(name)
      }
    }
    // Those before the old edge were taken when they came.
    for (const [name, places] of overtaken) if (!this.#has(name)) this.#apply(name, places)
    if (this.#phase === 'unread') this.#phase = 'restarting'
  }

  #has(name: string): boolean {
    return this.#entries.has(name) && !this.#leaving.has(name)
  }

  get #keepsKeys(): boolean {
    return this.#pages >= PATIENT_PAGES && this.#limit !== undefined
  }

  /** False if it does not touch the window. */
  #apply(name: string, places: readonly Placed[]): boolean {
    const placed = this.#matchOf(name, places)
    const isWithin =
      placed !== undefined &&
      (this.#isWhole || this.#isBeforeEdge(placed.position)) &&
      this.#isBehindFloor(placed.position)
    if (isWithin) this.#put(placed)
    else if (!this.#entries.has(name)) return false
    else if (this.#keepsKeys) this.#leaving.add(name)
    else this.#remove(name)
    return true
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
    return this.#edge !== undefined && !this.#order.precedes(this.#edge, position)
  }

  #isBehindFloor(position: string): boolean {
    return this.#floor === undefined || this.#order.precedes(this.#floor, position)
  }

  #put(placed: Placed): void {
    const { name, position } = placed
    const before = this.#entries.get(name)
    this.#leaving.delete(name)
    if (before === undefined) this.#unknown.add(name)
    if (before?.position !== position) {
      if (before !== undefined) this.#unlist(before)
      const entry = { name, position }
      this.#entries.set(name, entry)
      this.#order.add(entry)
      this.#count(bytesOf(entry))
    }
    const replaced = this.#waiting.get(name)
    if (replaced !== undefined) this.#hold(replaced, -1)
    if (placed.holders === 0) detach(placed)
    this.#waiting.set(name, placed)
    this.#hold(placed, 1)
  }

  #remove(name: string): void {
    this.#unlist(this.#entries.get(name)!)
    this.#entries.delete(name)
    this.#leaving.delete(name)
    if (!this.#unknown.has(name)) this.#gone.add(name)
    this.#unqueue(name)
  }

  #unlist(entry: Entry): void {
    this.#order.delete(entry)
    this.#count(-bytesOf(entry))
  }

  #unqueue(name: string): void {
    const placed = this.#waiting.get(name)
    if (placed !== undefined) this.#hold(placed, -1)
    this.#waiting.delete(name)
    this.#unknown.delete(name)
  }

  #settle(): void {
    const entries = this.#entries
    if (entries.size > limits.windowKeys && this.#limit === undefined) return this.end(tooManyKeys())
    while (entries.size > this.#limit!) {
      this.#remove(this.#order.last!.name)
      this.#edge = this.#order.last!.position
      this.#isWhole = false
    }
    if (this.bytes - this.#waitingBytes > limits.windowBytes) return this.end(tooManyBytes(entries.size))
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
    if (this.#batch.length === 0) this.#beginBatch()
    const taken = this.#batch.pop()
    if (taken === undefined) return undefined
    if (taken === READY) this.#phase = 'ready'
    this.isAmid = this.isReady && !(this.#endsStep && this.#batch.length === 0)
    if (isPlaced(taken)) this.#hold(taken, -1)
    if (typeof taken !== 'string') return taken
    return {
      type: 'change',
      key: Buffer.from(taken, 'latin1'),
      object: undefined,
      holders: 0,
      cursor: undefined,
    }
  }

  #beginBatch(): void {
    const endsStep = this.#isWhole || this.#entries.size === this.#limit
    this.#endsStep = endsStep
    this.#batch = [...this.#gone, ...this.#waiting.values()]
    for (const names of [this.#gone, this.#waiting, this.#unknown]) if (names.size > 0) names.clear()
    // Without a change, a mark tells that the step is over, or that the first one is getting on.
    const needsMark = this.#batch.length === 0 && (this.isReady ? endsStep && this.isAmid : this.#hasRead)
    if (endsStep && !this.isReady) this.#batch.push(READY)
    else if (needsMark) this.#batch.push(MARK)
    this.#batch.reverse()
    // Steady writes of large values must not keep the step's pages from being read.
    if (!endsStep && !this.#hasRead) this.#fill(Number.POSITIVE_INFINITY)
    this.#hasRead = false
    if (!endsStep) return
    this.#pages = 0
    if (this.#leaving.size === 0) return
    for (const name of this.#leaving) this.#remove(name)
    if (this.#batch.length === 0) this.#beginBatch()
  }

  #rouse(): void {
    if (!this.#isAsleep) return
    this.#isAsleep = false
    this.#unreadSinceMs = this.#host.tickedMs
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

function isPlaced(taken: string | WatchEvent): taken is Placed {
  return typeof taken !== 'string' && taken.type === 'change'
}

function bytesOf({ name, position }: Entry): number {
  return ENTRY_BYTES + 2 * name.length + position.length
}
