/**
 * Remembers which keys lie in the ranges that listings have scanned. An iterator of RocksDB costs as much as the rest of
 * a page, and more where it steps over deleted keys.
 *
 * A *span* is a range of engine keys that is known in full. Commits change its keys, so it never goes stale:
 *
 *     engine   a  b  c  d  e  f  g  h
 *     spans      [b  c  d]      [g  h     )
 *
 * Keys are latin1 strings, which sort like their bytes. A span that has not been used lately is *packed* into one string,
 * where a key takes a few bytes. Its next use unpacks it. A commit drops it instead, so that writes stay cheap.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { BatchOperation } from '../../../ports/engine.js'
import { isIndexKey } from './format.js'

export interface TextRange {
  /** Included and excluded. */
  readonly from: string
  readonly to: string
  readonly reverse: boolean
  readonly maxRows: number
}

/** In the order of the scan. */
export interface FoundKeys {
  readonly keys: readonly string[]
  readonly done: boolean
  /** How far it reaches unless it is done. Default: to its last key. */
  readonly last?: string
}

interface Span {
  readonly from: string
  readonly to: string
  /** A string while it is packed. */
  keys: string[] | string
  /** Its neighbours in the order of use. A Set would slow down as it fills with deleted entries. */
  older?: Span
  newer?: Span
}

type OpenSpan = Span & { keys: string[] }

type Change = readonly [key: string, isPut: boolean]

/** What the heap needs beside the characters. */
const KEY_BYTES = 32
const SPAN_BYTES = 256

/** Spans in the order of their use, and the bytes that they take. */
class Shelf {
  bytes = 0
  readonly budget: number
  /** Closes the ring: its `newer` is the least recently used span. */
  readonly #ends: Span = { from: '', to: '', keys: [] }

  constructor(budget: number) {
    this.budget = budget
    this.clear()
  }

  /** The least recently used span, while they take too much. */
  get excess(): Span | undefined {
    return this.bytes > this.budget ? this.#ends.newer : undefined
  }

  add(span: Span): void {
    this.#append(span)
    this.bytes += bytesOf(span)
  }

  remove(span: Span): void {
    link(span.older!, span.newer!)
    this.bytes -= bytesOf(span)
  }

  used(span: Span): void {
    link(span.older!, span.newer!)
    this.#append(span)
  }

  clear(): void {
    link(this.#ends, this.#ends)
    this.bytes = 0
  }

  #append(span: Span): void {
    link(this.#ends.older!, span)
    link(span, this.#ends)
  }
}

export class RangeCache {
  readonly #open: Shelf
  readonly #packed: Shelf
  /** Sorted spans that neither overlap nor touch, in chunks, so that an insertion moves few. No chunk is empty. */
  #chunks: Span[][] = []
  /** For each scan under way, the commits in its range. Its snapshot may lack them. */
  readonly #scans = new Map<TextRange, Change[]>()

  /** Packed spans have a budget of their own. */
  constructor(budget: number, packedBudget = 0) {
    this.#open = new Shelf(budget)
    this.#packed = new Shelf(packedBudget)
  }

  get bytes(): number {
    return this.#open.bytes + this.#packed.bytes
  }

  get isEmpty(): boolean {
    return this.#chunks.length === 0 && this.#scans.size === 0
  }

  /** What a scan would give; undefined if that is not known. */
  find(range: TextRange): FoundKeys | undefined {
    const found = this.knownPart(range)
    return found?.done || found?.keys.length === range.maxRows ? found : undefined
  }

  /** What a scan would give before it reaches the `unknownPart`. */
  knownPart(range: TextRange): FoundKeys | undefined {
    const span = this.#atStartOf(range)
    if (span === undefined) return undefined
    const { from, to, reverse, maxRows } = range
    const keys = this.#use(span)
    const [first, end] = [placeOf(keys, from), placeOf(keys, to)]
    const done = span.from <= from && to <= span.to && end - first <= maxRows
    if (reverse) return { keys: keys.slice(Math.max(first, end - maxRows), end).reverse(), done }
    return { keys: keys.slice(first, Math.min(end, first + maxRows)), done }
  }

  /** The range without its known beginning. The head of a queue then costs no walk over all that has left it. */
  unknownPart(range: TextRange): TextRange {
    const span = this.#atStartOf(range)
    if (span === undefined) return range
    return range.reverse ? { ...range, to: span.from } : { ...range, from: span.to }
  }

  /** Call before a scan. The returned function must get its result, or undefined if that cannot be trusted. */
  expect(range: TextRange): (found: FoundKeys | undefined) => void {
    if (this.#open.budget > 0 && range.from < range.to && this.#scans.size < limits.rangeCacheScans)
      this.#scans.set(range, [])
    return (found) => {
      const changes = this.#scans.get(range)
      this.#scans.delete(range)
      if (changes === undefined || found === undefined) return
      const span = spanOf(range, found)
      for (const change of changes) if (holds(span, change[0])) apply(span, change)
      this.#add(span)
    }
  }

  /** True if no key of an expected range has been written since, except in this part. */
  grewOnlyIn(range: TextRange, part: TextRange): boolean {
    return this.#scans.get(range)?.every(([key, isPut]) => !isPut || holds(part, key)) === true
  }

  committed(batch: readonly BatchOperation[]): void {
    if (this.isEmpty) return
    for (const { type, key } of batch) if (isIndexKey(key)) this.changed([latin1(key), type === 'put'])
  }

  /** Also discards the scans under way. */
  clear(): void {
    this.#chunks = []
    this.#open.clear()
    this.#packed.clear()
    this.#scans.clear()
  }

  changed(change: Change): void {
    const [key] = change
    for (const [range, changes] of this.#scans)
      if (holds(range, key) && changes.push(change) > limits.rangeCacheSpanKeys) this.#scans.delete(range)
    const span = this.#firstReaching(key).span
    if (span === undefined || !holds(span, key)) return
    if (!isOpen(span)) return this.#remove(span)
    this.#open.bytes += apply(span, change) * (key.length + KEY_BYTES)
    if (span.keys.length > limits.rangeCacheSpanKeys) this.#remove(span)
    this.#evict()
  }

  /** Joins it with the spans that it meets. */
  #add(added: OpenSpan): void {
    const met: Span[] = []
    const next = () => this.#firstReaching(added.from).span
    for (let span = next(); span !== undefined && span.from <= added.to; span = next()) {
      met.push(span)
      this.#remove(span)
    }
    const [first = added, last = added] = [met[0], met.at(-1)]
    const [lower, upper] = [keysOf(first), keysOf(last)]
    const before = lower.slice(0, placeOf(lower, added.from))
    const keys = before.concat(added.keys, upper.slice(placeOf(upper, added.to)))
    const from = first.from < added.from ? first.from : added.from
    const to = last.to > added.to ? last.to : added.to
    const spans = split({ from, to, keys }, before.length, before.length + added.keys.length)
    const { chunk, chunkAt, at } = this.#firstReaching(from)
    chunk.splice(at, 0, ...spans)
    this.#chunks[chunkAt] = chunk
    if (chunk.length > limits.rangeCacheChunkSpans)
      this.#chunks.splice(chunkAt + 1, 0, chunk.splice(chunk.length >> 1))
    for (const span of spans) this.#open.add(span)
    this.#evict()
  }

  /** Returns its keys. */
  #use(span: Span): readonly string[] {
    const keys = keysOf(span)
    if (isOpen(span)) this.#open.used(span)
    else {
      this.#packed.remove(span)
      span.keys = keys
      this.#open.add(span)
      this.#evict()
    }
    return keys
  }

  #evict(): void {
    for (let span = this.#open.excess; span !== undefined; span = this.#open.excess) {
      if (this.#packed.budget === 0) this.#remove(span)
      else {
        this.#open.remove(span)
        span.keys = packed(span.from, keysOf(span))
        this.#packed.add(span)
      }
    }
    for (let span = this.#packed.excess; span !== undefined; span = this.#packed.excess) this.#remove(span)
  }

  #remove(span: Span): void {
    const { chunk, chunkAt, at } = this.#firstReaching(span.to)
    chunk.splice(at, 1)
    if (chunk.length === 0) this.#chunks.splice(chunkAt, 1)
    const shelf = isOpen(span) ? this.#open : this.#packed
    shelf.remove(span)
  }

  #atStartOf({ from, to, reverse }: TextRange): Span | undefined {
    const start = reverse ? to : from
    const span = this.#firstReaching(start).span
    return span !== undefined && span.from <= start ? span : undefined
  }

  /** The first span that ends at or after the key, and its place. Without one, the place after the last span. */
  #firstReaching(key: string): { span: Span | undefined; chunk: Span[]; chunkAt: number; at: number } {
    const last = this.#chunks.at(-1)
    const chunkAt = firstWhere(this.#chunks, (chunk) => chunk === last || chunk.at(-1)!.to >= key)
    const chunk = this.#chunks[chunkAt] ?? []
    const at = firstWhere(chunk, ({ to }) => to >= key)
    return { span: chunk[at], chunk, chunkAt, at }
  }
}

function link(older: Span, newer: Span): void {
  older.newer = newer
  newer.older = older
}

function isOpen(span: Span): span is OpenSpan {
  return typeof span.keys !== 'string'
}

/** Each key is [bytes shared with the one before: u8][length of the rest: u16][the rest]. `from` precedes the first. */
function packed(from: string, keys: readonly string[]): string {
  const bytes = Buffer.allocUnsafe(keys.reduce((sum, key) => sum + 3 + key.length, 0))
  let [before, at] = [from, 0]
  for (const key of keys) {
    const most = Math.min(0xff, before.length, key.length)
    let shared = 0
    while (shared < most && key.charCodeAt(shared) === before.charCodeAt(shared)) shared++
    bytes[at] = shared
    at = bytes.writeUInt16BE(key.length - shared, at + 1)
    for (let rest = shared; rest < key.length; rest++) bytes[at++] = key.charCodeAt(rest)
    before = key
  }
  return bytes.toString('latin1', 0, at)
}

function keysOf({ from, keys: text }: Span): string[] {
  if (typeof text !== 'string') return text
  const keys: string[] = []
  for (let [key, at] = [from, 0]; at < text.length;) {
    const end = at + 3 + ((text.charCodeAt(at + 1) << 8) | text.charCodeAt(at + 2))
    key = key.slice(0, text.charCodeAt(at)) + text.slice(at + 3, end)
    keys.push(key)
    at = end
  }
  return keys
}

function spanOf({ from, to, reverse }: TextRange, { keys, done, last = keys.at(-1)! }: FoundKeys): OpenSpan {
  if (reverse) return { from: done ? from : last, to, keys: keys.toReversed() }
  return { from, to: done ? to : `${last}\0`, keys: [...keys] }
}

/** Cuts a span that is too long, well away from the keys from `first` to `end`. Each cut forgets one key. */
function split({ from, to, keys }: OpenSpan, first: number, end: number): Span[] {
  const margin = Math.floor(limits.rangeCacheSpanKeys / 4)
  const isLong = keys.length > limits.rangeCacheSpanKeys
  const cuts = [first - margin, end + margin].filter((at) => isLong && at > 0 && at < keys.length - 1)
  return [-1, ...cuts].map((cut, at) => ({
    from: cut < 0 ? from : `${keys[cut]}\0`,
    to: at < cuts.length ? keys[cuts[at]!]! : to,
    keys: keys.slice(cut + 1, cuts[at]),
  }))
}

function holds({ from, to }: Span | TextRange, key: string): boolean {
  return from <= key && key < to
}

/** Returns by how much the number of keys has changed. */
function apply({ keys }: OpenSpan, [key, isPut]: Change): number {
  const at = placeOf(keys, key)
  if ((keys[at] === key) === isPut) return 0
  if (isPut) keys.splice(at, 0, key)
  else keys.splice(at, 1)
  return isPut ? 1 : -1
}

function bytesOf({ from, to, keys }: Span): number {
  const bytes = SPAN_BYTES + from.length + to.length
  if (typeof keys === 'string') return bytes + keys.length
  return keys.reduce((sum, key) => sum + key.length + KEY_BYTES, bytes)
}

function placeOf(keys: readonly string[], key: string): number {
  return firstWhere(keys, (other) => other >= key)
}

/** A binary search. It gives the length if no item is reached. */
function firstWhere<Item>(items: readonly Item[], isReached: (item: Item) => boolean): number {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isReached(items[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
