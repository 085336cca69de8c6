/** The live windows that this node serves, and their bounds. Each (live-window.ts) is fed by the source of its prefix. */

import { limits } from '../../../common/limits.js'
import { noIndex } from '../../../protocol/coordinator/list.js'
import { type IndexDefinition, indexName } from '../../../protocol/indexes/definitions.js'
import { nameOfRange } from '../../../protocol/watch/ranges.js'
import type { KeyRange } from '../../../wire/messages.js'
import type { Failure, Watch, WindowRequest } from '../../1-base/api/requests.js'
import { BUG, type Bugs } from '../../1-base/bugs.js'
import type { Service } from '../../1-base/service.js'
import { LiveWindow } from './live-window.js'
import type { Watches } from './watches.js'
import { makeRoom } from './window-room.js'
import { type SourceHost, WindowSource } from './window-source.js'

export interface WindowsDeps {
  readonly bugs: Pick<Bugs, 'report'>
  readonly watches: Pick<Watches, 'begin' | 'onBug'>
  readonly reads: SourceHost['reads']
  /** The indexes that this node knows. It is another list after each change. */
  indexes(): readonly IndexDefinition[] | undefined
}

const overloaded = (message: string): Failure => ({ status: 'error', code: 'OVERLOADED', message })
const tooLarge = () =>
  overloaded(`The live windows of this node take ${limits.windowBytes / 2 ** 20} MiB of memory already.`)

export class Windows implements Service, SourceHost {
  readonly memory = { bytes: 0 }
  tickedMs = 0
  readonly reads: SourceHost['reads']
  readonly #deps: WindowsDeps
  /** By the name of their range. */
  readonly #sources = new Map<string, WindowSource>()
  /** With the name of its source. */
  readonly #windows = new Map<LiveWindow, string>()
  readonly #wakes: (() => void)[] = []
  #indexes: readonly IndexDefinition[] | undefined
  /** A window was refused for lack of memory since the last tick. */
  #isRoomWanted = false

  constructor(deps: WindowsDeps) {
    this.#deps = deps
    this.reads = deps.reads
  }

  get size(): number {
    return this.#windows.size
  }

  /** It keeps the bytes of the request. */
  begin(request: WindowRequest, wake: () => void): Watch | Failure {
    const { headroom = 1 } = request
    const factor = 1 + (headroom - 1) * limits.watchReserve
    if (this.size >= limits.windows * factor)
      return overloaded(`This node serves ${limits.windows} live windows already.`)
    if (this.memory.bytes >= limits.windowBytes * factor) {
      this.#isRoomWanted = true
      return tooLarge()
    }
    // Its index may be newer than the last tick, and gone by the next.
    this.#endDropped()
    const range = watchedRange(request)
    const name = nameOfRange(range)
    const known = this.#sources.get(name)
    const source = known ?? this.#addSource(name, range, headroom)
    if ('status' in source) return source
    const window = new LiveWindow(source, request, wake)
    source.add(window)
    this.#windows.set(window, name)
    if (known === undefined) this.#follow(source)
    return window
  }

  readonly wakeSoon = (wake: () => void): void => void this.#wakes.push(wake)

  wakeAll(): void {
    for (const wake of this.#wakes.splice(0)) wake()
  }

  closed(window: LiveWindow): void {
    const name = this.#windows.get(window)!
    this.#windows.delete(window)
    if (this.#sources.get(name)!.isEmpty) this.#sources.delete(name)
  }

  /** Each window follows a watch, and ends with it. */
  onBug(error: unknown): void {
    this.#deps.watches.onBug(error)
  }

  adopted(): void {
    for (const source of this.#sources.values()) if (source.isOutdated) source.end()
  }

  tick(nowMs: number): void {
    this.tickedMs = nowMs
    this.#endDropped()
    makeRoom(this.#windows, this.memory, this.#isRoomWanted, tooLarge)
    this.#isRoomWanted = false
    this.wakeAll()
  }

  #addSource(name: string, range: KeyRange, headroom: number): WindowSource | Failure {
    const watch = this.#deps.watches.begin({ ...range, initial: false, cursor: undefined, headroom }, () => {
      this.#follow(source)
      this.wakeAll()
    })
    if (watch.status === 'error') return watch
    const source: WindowSource = new WindowSource(this, watch)
    this.#sources.set(name, source)
    return source
  }

  #follow(source: WindowSource): void {
    try {
      source.follow()
    } catch (error) {
      this.#deps.bugs.report(error)
      source.end(BUG)
    }
  }

  /** An index that is missing here may only be too new, so it must have been there before. */
  #endDropped(): void {
    if (this.#deps.indexes() === this.#indexes) return
    const dropped = new Set(this.#indexes?.map(indexName))
    this.#indexes = this.#deps.indexes()
    for (const index of this.#indexes ?? []) dropped.delete(indexName(index))
    if (dropped.size === 0) return
    for (const window of this.#windows.keys()) {
      const { bucket, query } = window.listing
      if (query && dropped.has(indexName({ bucket, field: query.field, grouped: !!query.group })))
        window.end(noIndex(bucket, query))
    }
  }
}

/** All keys between two bounds begin with what these have in common. */
function watchedRange({ bucket, prefix, window: { start, end } }: WindowRequest): KeyRange {
  let common = 0
  while (common < start.length && start[common] === end[common]) common++
  const isNarrower = common > prefix.length && Buffer.compare(start.subarray(0, prefix.length), prefix) === 0
  return { bucket, prefix: isNarrower ? start.subarray(0, common) : prefix, exact: false }
}
