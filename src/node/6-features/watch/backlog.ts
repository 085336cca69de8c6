/**
 * The changes that one watcher has not taken yet. New states of a key replace each other while they wait. The client
 * takes all that wait as one batch, so a cursor that was made at that moment is true at the batch's end.
 */
import { keptCopy } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'

/** A state to show. All watchers of the topic get the same one. */
export interface Change {
  readonly type: 'change'
  readonly name: string
  readonly key: Uint8Array
  readonly object: Uint8Array | undefined
  /** The number of backlogs that hold it. */
  holders: number
  /** Only for a single key. */
  readonly cursor: Buffer | undefined
}

/** The memory of all backlogs of a node. A change counts once, however many of them hold it. */
export interface BacklogMemory {
  bytes: number
}

/** What a place in a backlog costs. */
const PLACE_BYTES = 64

/** What a change costs beside its bytes. */
const CHANGE_BYTES = 256

export function sizeOf({ key, object }: Change): number {
  return CHANGE_BYTES + 2 * key.length + (object?.length ?? 0)
}

/** For a change that may wait long. As views of larger buffers, its bytes would keep far more alive than `sizeOf` says. */
export function detach(change: Change): void {
  const own = (bytes: Uint8Array) => (bytes.buffer.byteLength > 2 * bytes.length ? keptCopy(bytes) : bytes)
  Object.assign(change, { key: own(change.key), object: change.object && own(change.object) })
}

export class Backlog {
  /** Of the waiting changes and the batch. */
  bytes = 0
  notedBytes = 0
  /** How many of the waiting changes came from pages. */
  paged = 0
  readonly #memory: BacklogMemory
  #waiting = new Map<string, Change>()
  #batch: (Change | undefined)[] = []
  #taken = 0
  #noted: Set<string> | undefined

  constructor(memory: BacklogMemory) {
    this.#memory = memory
  }

  /** The number of changes that wait for the next batch. */
  get waiting(): number {
    return this.#waiting.size
  }

  /** The names of the keys that a replay need not read again. It is a new set after `forgetNoted`. */
  get noted(): ReadonlySet<string> {
    this.#noted ??= new Set()
    return this.#noted
  }

  /** Adds to `noted`, unless that is another set by now or has `maxKeys` names. */
  note(noted: ReadonlySet<string>, changes: readonly Change[], maxKeys: number): void {
    if (noted !== this.#noted) return
    for (const { name } of changes) {
      if (noted.size >= maxKeys || this.notedBytes >= limits.watchQueueBytes) return
      this.#noted.add(name)
      this.notedBytes += PLACE_BYTES + name.length
      this.#memory.bytes += PLACE_BYTES + name.length
    }
  }

  forgetNoted(): void {
    this.#noted = undefined
    this.#memory.bytes -= this.notedBytes
    this.notedBytes = 0
  }

  add(change: Change): void {
    const before = this.#waiting.get(change.name)
    this.#waiting.set(change.name, change)
    this.#count(change, 1)
    if (before !== undefined) this.#count(before, -1)
  }

  /** Call it only when the batch is used up. */
  beginBatch(): void {
    this.#batch = [...this.#waiting.values()]
    this.#taken = 0
    this.paged = 0
    this.#waiting = new Map()
  }

  /** The next change of the batch. */
  take(): Change | undefined {
    const change = this.#batch[this.#taken]
    if (change === undefined) return undefined
    this.#batch[this.#taken++] = undefined
    this.#count(change, -1)
    return change
  }

  /** Keeps only the batch. */
  dropWaiting(): void {
    for (const change of this.#waiting.values()) this.#count(change, -1)
    this.#waiting.clear()
    this.paged = 0
    this.forgetNoted()
  }

  clear(): void {
    while (this.take() !== undefined);
    this.dropWaiting()
  }

  #count(change: Change, by: 1 | -1): void {
    const size = sizeOf(change)
    const isShared = change.holders > (by === 1 ? 0 : 1)
    change.holders += by
    this.bytes += by * (size + PLACE_BYTES)
    this.#memory.bytes += by * (isShared ? PLACE_BYTES : size + PLACE_BYTES)
  }
}
