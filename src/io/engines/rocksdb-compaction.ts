import { clearTimeout, performance, setTimeout } from '../../real-timers.js'

/**
 * Compacts what many deletions leave behind. RocksDB does so by itself only where enough is written anew: until then an iterator
 * passes over every deleted row, also over those behind the end of its range (the binding knows no upper bound for iterators),
 * and their space on the disk stays taken.
 *
 * A part of the deleted keys is remembered. When there were many, they are cut into slices of the key space with equally many
 * deletions each, and a slice that is small on the disk for so many is compacted:
 *
 *     keys       a····b·············cdefghijklmnop····q········r
 *     slices     [--- large: left --][-small-][-small-][- large -]
 */
export interface CompactionDeps {
  /** Bytes that a range takes on the disk. */
  size(from: Buffer, to: Buffer): Promise<number>
  compact(from: Buffer, to: Buffer): Promise<void>
  /** True: there is room on the disk to write so many bytes anew before the old ones go. */
  hasFreeSpace(bytes: number): Promise<boolean>
}

export interface CompactionBounds {
  /** So many deletions since the last look are worth another one. */
  readonly deletions: number
  /** Keys that are remembered. */
  readonly sample: number
  readonly slices: number
  /** A range is compacted that has less than so many bytes for each deletion: they are written anew. */
  readonly bytesPerDeletion: number
  /** In one call, which a close has to wait for. */
  readonly bytesAtOnce: number
  /** It rests so many times as long as it has worked. */
  readonly rest: number
}

const MiB = 1024 * 1024

const BOUNDS: CompactionBounds = {
  deletions: 16_384,
  sample: 4_096,
  slices: 64,
  bytesPerDeletion: 8 * 1024,
  bytesAtOnce: 64 * MiB,
  rest: 4,
}

/** Tables at both ends of a range are written anew with it, on each of some levels. */
const BESIDE_BYTES = 256 * MiB

interface Range {
  readonly from: Buffer
  readonly to: Buffer
  readonly bytes: number
}

export class RocksdbCompaction {
  readonly #deps: CompactionDeps
  readonly #bounds: CompactionBounds
  /** One of so many deleted keys is remembered. */
  #oneOf = 1
  #sample: Buffer[] = []
  #sinceRun = 0
  #sinceKept = 0
  #working = false
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(deps: CompactionDeps, bounds: Partial<CompactionBounds> = {}) {
    this.#deps = deps
    this.#bounds = { ...BOUNDS, ...bounds }
  }

  /** This key is deleted now. */
  deleted(key: Buffer): void {
    this.#sinceRun++
    if (++this.#sinceKept >= this.#oneOf) {
      this.#sinceKept = 0
      this.#sample.push(Buffer.from(key))
      if (this.#sample.length > this.#bounds.sample) this.#thin()
    }
    if (this.#sinceRun >= this.#bounds.deletions) void this.#compact()
  }

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
  }

  #thin(): void {
    this.#sample = this.#sample.filter((_, index) => index % 2 === 0)
    this.#oneOf *= 2
  }

  async #compact(): Promise<void> {
    if (this.#working || this.#timer !== undefined || this.#stopped) return
    this.#working = true
    this.#sinceRun = 0
    const begunMs = performance.now()
    try {
      for (const { from, to, bytes } of await this.#crowded()) {
        if (this.#stopped || !(await this.#deps.hasFreeSpace(bytes + BESIDE_BYTES))) break
        await this.#deps.compact(from, to)
      }
    } catch {
      // The database has closed or failed: whoever writes to it hears why.
      this.#stopped = true
    }
    this.#working = false
    this.#rest((performance.now() - begunMs) * this.#bounds.rest)
  }

  #rest(ms: number): void {
    if (this.#stopped) return
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      if (this.#sinceRun >= this.#bounds.deletions) void this.#compact()
    }, ms)
    this.#timer.unref()
  }

  /** Ranges with many deletions for their size, neighbours joined. Their keys are forgotten; others may become many yet. */
  async #crowded(): Promise<Range[]> {
    const { slices, bytesPerDeletion, bytesAtOnce } = this.#bounds
    const keys = this.#sample.sort(Buffer.compare)
    const oneOf = this.#oneOf
    this.#sample = []
    const perSlice = Math.max(1, Math.ceil(keys.length / slices))
    const left: Buffer[] = []
    const ranges: Range[] = []
    for (let at = 0; at < keys.length; at += perSlice) {
      const slice = keys.slice(at, at + perSlice)
      // Up to the next slice, so that neighbours leave no gap.
      const range = {
        from: slice[0]!,
        to: keys[at + perSlice] ?? Buffer.concat([slice.at(-1)!, Buffer.of(0)]),
      }
      const bytes = await this.#deps.size(range.from, range.to)
      if (bytes > slice.length * oneOf * bytesPerDeletion) left.push(...slice)
      else add(ranges, { ...range, bytes }, bytesAtOnce)
    }
    this.#keep(left, oneOf)
    return ranges
  }

  /** Beside those that came meanwhile, which may have been thinned out. */
  #keep(keys: Buffer[], oneOf: number): void {
    const every = this.#oneOf / oneOf
    this.#sample.push(...keys.filter((_, index) => index % every === 0))
    while (this.#sample.length > this.#bounds.sample) this.#thin()
    if (this.#sample.length === 0) this.#oneOf = 1
  }
}

/** To the one before it where the two meet and are small enough together. */
function add(ranges: Range[], range: Range, most: number): void {
  const before = ranges.at(-1)
  if (before?.to.equals(range.from) && before.bytes + range.bytes <= most)
    ranges[ranges.length - 1] = { from: before.from, to: range.to, bytes: before.bytes + range.bytes }
  else ranges.push(range)
}
