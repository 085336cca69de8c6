/** Streams of rows in key order: reading one row by row, merging several, and sorting more rows than fit in memory. */

import { randomBytes } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { withPath } from '../config/errors.js'
import { type CopiedRow, decodeRows, encodeRows, rowBytes } from '../formats/backup-rows.js'

export type Page = readonly CopiedRow[]
export type Pages = AsyncIterable<Page> | Iterable<Page>
type Order = (one: CopiedRow, other: CopiedRow) => number

export const ascending: Order = (one, other) => Buffer.compare(one.rowKey, other.rowKey)
const descending: Order = (one, other) => ascending(other, one)

/** A restore sends each page as one request, and the node checks all its rows in one turn. */
export const PAGE_ROWS = 1024
export const PAGE_BYTES = 512 * 1024

/** Regroups the rows into full pages. A row above the byte limit gets a page of its own. */
export async function* inFullPages(pages: Pages): AsyncGenerator<Page> {
  let [full, bytes] = [[] as CopiedRow[], 0]
  for await (const page of pages)
    for (const row of page) {
      if (full.length >= PAGE_ROWS || (full.length > 0 && bytes + rowBytes(row) > PAGE_BYTES)) {
        yield full
        ;[full, bytes] = [[], 0]
      }
      full.push(row)
      bytes += rowBytes(row)
    }
  if (full.length > 0) yield full
}

/** Reads pages row by row. Only `fill` waits, so most steps cost no promise. */
export class RowCursor {
  readonly #pages: AsyncGenerator<Page>
  #page: Page = []
  #at = 0

  constructor(pages: Pages) {
    this.#pages = (async function* () {
      yield* pages
    })()
  }

  /** Undefined at the end of a page: call `fill` to continue. */
  get row(): CopiedRow | undefined {
    return this.#page[this.#at]
  }

  get lastOfPage(): CopiedRow | undefined {
    return this.#page.at(-1)
  }

  advance(): void {
    this.#at++
  }

  /** The current row, from the next page if needed. Undefined after the last. */
  async fill(): Promise<CopiedRow | undefined> {
    while (this.row === undefined) {
      const next = await this.#pages.next()
      if (next.done) return undefined
      this.#page = next.value
      this.#at = 0
    }
    return this.row
  }

  /** Skips the rows before this key, and returns its row if there is one. */
  async seek(rowKey: Uint8Array): Promise<CopiedRow | undefined> {
    for (; ; this.advance()) {
      const row = this.row ?? (await this.fill())
      const order = row === undefined ? 1 : Buffer.compare(row.rowKey, rowKey)
      if (order >= 0) return order === 0 ? row : undefined
    }
  }

  async close(): Promise<void> {
    await this.#pages.return(undefined)
  }
}

/** One row for each key. Where sources share a key, `combine` gets the object of the earlier source first. */
export async function* mergeSorted(
  sources: readonly Pages[],
  combine: (earlier: Uint8Array, later: Uint8Array) => Uint8Array = (_, later) => later,
  order = ascending,
): AsyncGenerator<Page> {
  if (sources.length === 1) return yield* sources[0]!
  const cursors = sources.map((source) => new RowCursor(source))
  try {
    for (;;) {
      for (const cursor of cursors) if (cursor.row === undefined) await cursor.fill()
      const unfinished = cursors.filter(({ row }) => row !== undefined)
      if (unfinished.length === 0) return
      // Rows up to the earliest end of a page can be merged now, because later pages have only larger keys.
      const bound = unfinished
        .map(({ lastOfPage }) => lastOfPage!)
        .reduce((a, b) => (order(a, b) <= 0 ? a : b))
      const rows: CopiedRow[] = []
      for (const cursor of unfinished)
        for (; cursor.row !== undefined && order(cursor.row, bound) <= 0; cursor.advance())
          rows.push(cursor.row)
      const page: CopiedRow[] = []
      for (const row of rows.sort(order)) {
        const last = page.at(-1)
        if (last === undefined || order(last, row) !== 0) page.push(row)
        else page[page.length - 1] = { rowKey: row.rowKey, object: combine(last.object, row.object) }
      }
      yield page
    }
  } finally {
    for (const cursor of cursors) await cursor.close()
  }
}

/** What a sorter holds in memory, and how many files it merges at once. */
const SORT_BOUNDS = { rows: 65_536, bytes: 16 * 1024 * 1024, files: 32 }

/** An external merge sort of rows with distinct keys. Its temporary files are unlinked as soon as they are open. */
export class RowSorter {
  readonly #isReversed: boolean
  readonly #bounds: typeof SORT_BOUNDS
  /** Sorted files, by how often their rows have been merged. */
  readonly #levels: FileHandle[][] = []
  #rows: CopiedRow[] = []
  #bytes = 0

  constructor(isReversed = false, bounds = SORT_BOUNDS) {
    this.#isReversed = isReversed
    this.#bounds = bounds
  }

  async add(rows: Page): Promise<void> {
    for (const row of rows) {
      // Copy the row, so that a few rows do not keep the blocks that they came from in memory.
      const bytes = Buffer.concat([row.rowKey, row.object])
      this.#rows.push({
        rowKey: bytes.subarray(0, row.rowKey.length),
        object: bytes.subarray(row.rowKey.length),
      })
      this.#bytes += bytes.length
    }
    if (this.#rows.length >= this.#bounds.rows || this.#bytes >= this.#bounds.bytes)
      await this.#spill([this.#take()], 0)
  }

  /** May be called again. */
  sorted(): AsyncGenerator<Page> {
    const held = this.#rows.sort(this.#isReversed ? descending : ascending)
    return this.#merge([[held], ...this.#levels.flat().map((file) => this.#read(file))])
  }

  async close(): Promise<void> {
    for (const file of this.#levels.splice(0).flat()) await file.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #take(): Page {
    const rows = this.#rows
    this.#rows = []
    this.#bytes = 0
    return rows.sort(this.#isReversed ? descending : ascending)
  }

  #merge(sources: readonly Pages[]): AsyncGenerator<Page> {
    return mergeSorted(sources, undefined, this.#isReversed ? descending : ascending)
  }

  async #spill(pages: Pages, level: number): Promise<void> {
    const path = join(tmpdir(), `rotunda-sort-${randomBytes(8).toString('hex')}`)
    const file = await open(path, 'wx+', 0o600)
    this.#levels[level] ??= []
    const files = this.#levels[level]
    files.push(file)
    await rm(path)
    for await (const page of inFullPages(pages)) {
      const rows = encodeRows(this.#isReversed ? page.toReversed() : page)
      const length = Buffer.alloc(4)
      length.writeUInt32LE(rows.length)
      await file.writeFile(Buffer.concat([length, rows])).catch((error) => {
        throw withPath(error, path)
      })
    }
    if (files.length < this.#bounds.files) return
    await this.#spill(this.#merge(files.map((one) => this.#read(one))), level + 1)
    for (const merged of files.splice(0)) await merged.close()
  }

  async *#read(file: FileHandle): AsyncGenerator<Page> {
    const length = Buffer.alloc(4)
    for (let at = 0; (await file.read(length, 0, 4, at)).bytesRead > 0; at += 4 + length.readUInt32LE()) {
      const bytes = Buffer.allocUnsafe(length.readUInt32LE())
      const { bytesRead } = await file.read(bytes, 0, bytes.length, at + 4)
      if (bytesRead < bytes.length) throw new Error('a temporary file ends too early')
      const rows = decodeRows(bytes)
      yield this.#isReversed ? rows.reverse() : rows
    }
  }
}
