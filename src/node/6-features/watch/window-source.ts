/**
 * What the live windows of one prefix share: a watch of its changes, and the pages of equal windows.
 *
 * The watch is ready before the first page is read, so each write is in a page, or is shown by the watch, or both. A
 * state from the watch wins over a page that was being read meanwhile, as in watcher.ts.
 *
 * After any failure the windows end. Their clients open them again, which costs one page each.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { type IndexQuery, isAside, positionAt, termsFor } from '../../../protocol/indexes/query.js'
import { isMoving } from '../../../protocol/membership/scope.js'
import type { Failure, Listed } from '../../1-base/api/requests.js'
import { type BacklogMemory, type Change, sizeOf } from './backlog.js'
import type { LiveWindow, Placed, WindowHost, WindowPage } from './live-window.js'
import type { QuorumReads } from './quorum-reads.js'
import { isFound } from './topic.js'
import type { Watcher } from './watcher.js'

export interface SourceHost extends Pick<WindowHost, 'memory' | 'tickedMs' | 'wakeSoon' | 'closed'> {
  readonly reads: Pick<QuorumReads, 'list'>
  /** Calls what `wakeSoon` has gathered. */
  wakeAll(): void
}

type Taker = (page?: WindowPage) => void

interface Reading {
  readonly takers: Map<LiveWindow, Taker>
  /** The states shown since it began. Undefined if they were too many, so that the page is of no use. */
  overtaken: Map<string, Change> | undefined
  bytes: number
}

const AGAIN: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The members or the rules of the bucket have changed. Open the live window again.',
}

export class WindowSource implements WindowHost {
  readonly memory: BacklogMemory
  readonly wakeSoon: WindowHost['wakeSoon']
  readonly #host: SourceHost
  readonly #watch: Watcher
  /** By `orderOf`. The terms of a change are found once for each. */
  readonly #windows = new Map<
    string,
    { readonly query: IndexQuery | undefined; readonly all: Set<LiveWindow> }
  >()
  /** Starts the reads that wait for the watch. Undefined once it is ready. */
  #early: (() => void)[] | undefined = []
  /** By the name of the page: the reads that have not begun. Each serves all who ask until then. */
  readonly #queued = new Map<string, Reading>()
  readonly #running = new Set<Reading>()
  #hasReadInMove = false

  constructor(host: SourceHost, watch: Watcher) {
    this.#host = host
    this.#watch = watch
    this.memory = host.memory
    this.wakeSoon = host.wakeSoon
  }

  get tickedMs(): number {
    return this.#host.tickedMs
  }

  get isEmpty(): boolean {
    return this.#windows.size === 0
  }

  /** A write may have reached only a partition's new owners. Pages did not count them, and they will not tell of it again. */
  get isOutdated(): boolean {
    return this.#hasReadInMove && !isMoving(this.#watch.topic.scope)
  }

  add(window: LiveWindow): void {
    const { query } = window
    this.#windows.getOrInsertComputed(orderOf(query), () => ({ query, all: new Set() })).all.add(window)
  }

  closed(window: LiveWindow): void {
    const order = orderOf(window.query)
    const { all } = this.#windows.get(order)!
    all.delete(window)
    if (all.size === 0) this.#windows.delete(order)
    if (this.isEmpty) this.#watch.close()
    this.#host.closed(window)
  }

  end(failure = AGAIN): void {
    for (const { all } of this.#windows.values()) for (const window of all) window.end(failure)
  }

  /** Takes all that the watch has. */
  follow(): void {
    for (let event = this.#watch.next(); event !== undefined; event = this.#watch.next())
      if (event.type === 'change') this.#changed(event as Change)
      else if (event.type === 'error') this.end(event.failure)
      // The watch would go on with all keys of the prefix.
      else if (event.type === 'restart') this.end()
      else if (event.type === 'isolated')
        for (const { all } of this.#windows.values()) for (const window of all) window.tell(event)
      else if (event.type === 'ready') {
        for (const start of this.#early ?? []) start()
        this.#early = undefined
      }
  }

  read(window: LiveWindow, after: string | undefined, room: number, done: Taker): void {
    const limit = Math.min(room, limits.watchPageKeys, limits.listPageKeys)
    const name = `${limit} ${window.name}${after ?? ''}`
    const queued = this.#queued.get(name)
    if (queued !== undefined) return void queued.takers.set(window, done)
    const reading: Reading = { takers: new Map([[window, done]]), overtaken: new Map(), bytes: 0 }
    this.#queued.set(name, reading)
    const begins = (): boolean => {
      this.#queued.delete(name)
      if (![...reading.takers.keys()].some(({ isOpen }) => isOpen)) return false
      // The page may lack a state that the watch has shown already. Its other replicas will tell of it.
      this.#watch.topic.resumed()
      this.#hasReadInMove ||= isMoving(this.#watch.topic.scope)
      this.#running.add(reading)
      return true
    }
    const from = after === undefined ? undefined : Buffer.from(after, 'latin1')
    const request = { ...window.listing, after: from, limit, values: true }
    const start = () =>
      this.#host.reads.list(request, begins, (page) => this.#wasRead(reading, window.query, page))
    if (this.#early === undefined) start()
    else this.#early.push(start)
  }

  #changed(shown: Change): void {
    // The topic names a change by its row.
    const change = { ...shown, name: latin1(shown.key) }
    const { name } = change
    for (const reading of this.#running) {
      reading.bytes += sizeOf(change)
      reading.overtaken?.set(name, change)
      if (reading.bytes > limits.watchQueueBytes) reading.overtaken = undefined
    }
    for (const { query, all } of this.#windows.values()) {
      const places = placesOf(change, query)
      for (const window of all) window.changed(name, places)
    }
  }

  #wasRead(reading: Reading, query: IndexQuery | undefined, listed: Listed | Failure): void {
    // States that wait in the watch are older than the page's, or as new.
    this.follow()
    this.#running.delete(reading)
    const { takers, overtaken } = reading
    if (listed.status === 'error') for (const window of takers.keys()) window.end(listed)
    else if (!this.isEmpty) {
      const page = overtaken && this.#pageOf(listed, overtaken, query)
      for (const take of takers.values()) take(page)
    }
    this.#host.wakeAll()
  }

  #pageOf(listed: Listed, overtaken: ReadonlyMap<string, Change>, query: IndexQuery | undefined): WindowPage {
    const { keys, positions = keys, objects, partial, next } = listed
    const items = keys.map((key, at) => {
      const object = objects![at]!
      this.#watch.topic.expectExpiry(key, object, partial?.has(object) === true)
      return placed({ name: latin1(key), key, object }, latin1(positions[at]!))
    })
    return {
      items,
      next: next && latin1(next),
      overtaken: new Map([...overtaken].map(([name, change]) => [name, placesOf(change, query)])),
    }
  }
}

function orderOf(query: IndexQuery | undefined): string {
  return query === undefined ? '' : `${query.group ? 'grouped' : 'plain'} ${isAside(query)} ${query.field}`
}

function placesOf(change: Change, query: IndexQuery | undefined): Placed[] {
  if (!isFound(change)) return []
  if (query === undefined) return [placed(change, change.name)]
  const terms = termsFor(query, change.object!).sort()
  return terms.map((term) => placed(change, latin1(positionAt(term, change.key, query.group)), term))
}

function placed(
  { name, key, object }: Pick<Change, 'name' | 'key' | 'object'>,
  position: string,
  term = '',
): Placed {
  return { type: 'change', name, key, object, holders: 0, cursor: undefined, position, term }
}
