/** Lists the buckets and searches them for keys with siblings. It takes a page of each bucket in turn, so a large one does not hide the others. */
import { callNode, type Key } from './keys.js'

export interface SearchedBucket {
  readonly name: string
  conflicts: Key[]
  /** Undefined before the first page, null after the last. */
  cursor: string | null | undefined
}

/** Members read the value of every key of a page. */
const KEYS_A_PAGE = 200
/** More than this is work for a program. */
const MOST_CONFLICTS = 200
const MOST_BUCKETS = 1_000

export class ConflictSearch {
  readonly buckets: SearchedBucket[] = []
  /** Buckets whose names are no text, which the page cannot open. */
  unnamed = 0
  #cursor: string | null | undefined
  readonly #queue: SearchedBucket[] = []

  get conflicts(): number {
    return this.buckets.reduce((sum, { conflicts }) => sum + conflicts.length, 0)
  }

  get isDone(): boolean {
    return this.#cursor === null && this.#queue.length === 0
  }

  get hasMoreBuckets(): boolean {
    return typeof this.#cursor === 'string'
  }

  get canGoOn(): boolean {
    if (this.conflicts >= MOST_CONFLICTS) return false
    return this.#queue.length > 0 || (this.#cursor !== null && this.buckets.length < MOST_BUCKETS)
  }

  /** Makes one request. After a failure the next step repeats it. */
  async step(): Promise<void> {
    const [bucket] = this.#queue
    if (bucket === undefined) return await this.#listBuckets()
    const { name, cursor } = bucket
    const page = await callNode({ op: 'list', bucket: name, cursor, conflicts: true, limit: KEYS_A_PAGE })
    bucket.conflicts.push(...(page.keys as Key[]))
    bucket.cursor = page.cursor as string | null
    this.#queue.shift()
    if (bucket.cursor !== null) this.#queue.push(bucket)
  }

  async #listBuckets(): Promise<void> {
    const page = await callNode({ op: 'buckets', cursor: this.#cursor })
    this.#cursor = page.cursor as string | null
    const all = page.buckets as unknown[]
    const found = all
      .filter((name) => typeof name === 'string')
      .map((name) => ({ name, conflicts: [], cursor: undefined }))
    this.unnamed += all.length - found.length
    this.buckets.push(...found)
    this.#queue.push(...found)
  }
}
