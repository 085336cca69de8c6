/** The buckets, and the keys in them that have conflicts. */

import { count } from '../diagnostics/amounts.js'
import { button, type Child, html, timeText } from './dom.js'
import { type Bucket, callNode, type Found, type Key, nameOf } from './keys.js'

interface SearchedBucket {
  readonly name: string
  conflicts: Key[]
  /** Undefined before the first page, null after the last. */
  cursor: string | null | undefined
}

/** Members read the value of every key of a page. */
const KEYS_PER_PAGE = 200
/** More conflicts than this should be resolved by a program. */
const MAX_CONFLICTS = 200
const MAX_BUCKETS = 1_000

/** Lists the buckets and searches them for keys with siblings. It takes a page of each bucket in turn, so a large one does not hide the others. */
class ConflictSearch {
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
    if (this.conflicts >= MAX_CONFLICTS) return false
    return this.#queue.length > 0 || (this.#cursor !== null && this.buckets.length < MAX_BUCKETS)
  }

  /** Makes one request. After a failure the next step repeats it. */
  async step(): Promise<void> {
    const [bucket] = this.#queue
    if (bucket === undefined) return await this.#listBuckets()
    const { name, cursor } = bucket
    const page = await callNode({ op: 'list', bucket: name, cursor, conflicts: true, limit: KEYS_PER_PAGE })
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

/** The automatic search is short, so that opening the dashboard does not load the cluster. */
const FIRST_SEARCH_MS = 2_000

type Open = (bucket: Bucket, key?: Key) => void

export class BucketsPanel {
  readonly #changed: () => void
  readonly #open: Open
  #search = new ConflictSearch()
  #isSearching = false
  #untilMs = 0
  #failure: string | undefined
  /** The first page of the buckets of atomic keys. They have no conflicts to search for. */
  #atomic: { readonly names: readonly string[]; readonly hasMore: boolean } = { names: [], hasMore: false }
  #searchedAt = ''
  readonly #hasAtomicKeys: boolean

  /** `isInTrouble`: the cluster has something urgent, so only its buckets are listed. */
  constructor(changed: () => void, open: Open, isInTrouble: boolean, hasAtomicKeys: boolean) {
    this.#hasAtomicKeys = hasAtomicKeys
    this.#changed = changed
    this.#open = open
    queueMicrotask(() => void this.#run(isInTrouble ? 0 : FIRST_SEARCH_MS))
  }

  /** Takes a key off the list once a look-up shows it merged or deleted. */
  lookedUp({ bucket, key, versions }: Found): void {
    const searched = this.#search.buckets.find(({ name }) => name === bucket.bucket && !bucket.atomic)
    if (searched !== undefined && versions.length < 2)
      searched.conflicts = searched.conflicts.filter((other) => nameOf(other) !== nameOf(key))
  }

  /** For the top of the page. */
  notice(): Child {
    const reveal = () => document.querySelector('#buckets')?.scrollIntoView()
    return (
      this.#search.conflicts > 0 &&
      html('p', { class: 'row conflict-notice' }, this.#found(), button('See which', reveal))
    )
  }

  panel(): Child[] {
    const { buckets, unnamed, hasMoreBuckets } = this.#search
    const item = (bucket: Bucket) =>
      html(
        'li',
        {},
        button(`${bucket.bucket}${bucket.atomic ? ' (atomic)' : ''}`, () => this.#open(bucket)),
      )
    const names = [
      ...buckets.map(({ name }) => item({ bucket: name })),
      ...this.#atomic.names.map((bucket) => item({ bucket, atomic: true })),
    ]
    return [
      html('h2', {}, 'Buckets and conflicts'),
      names.length > 0 && html('ul', { class: 'keys' }, names),
      (hasMoreBuckets || unnamed > 0) &&
        html('p', { class: 'note' }, 'There are more buckets: "rotunda list" shows all.'),
      this.#atomic.hasMore &&
        html('p', { class: 'note' }, 'There are more atomic buckets: "rotunda list --atomic" shows all.'),
      ...buckets.filter(({ conflicts }) => conflicts.length > 0).map((bucket) => this.#conflicts(bucket)),
      html(
        'div',
        { class: 'row' },
        this.#failure === undefined
          ? html('span', { class: 'note' }, this.#summary())
          : html('span', { class: 'refused' }, this.#failure),
        this.#action(),
      ),
    ]
  }

  #conflicts({ name, conflicts }: SearchedBucket): Node {
    const keys = conflicts.map((key) =>
      html(
        'li',
        {},
        button(nameOf(key), () => this.#open({ bucket: name }, key)),
      ),
    )
    return html(
      'div',
      { class: 'conflicts' },
      html('h3', {}, `${count(keys.length, 'conflict')} in ${name}`),
      html('ul', { class: 'keys' }, keys),
    )
  }

  #found(): string {
    const { conflicts, isDone } = this.#search
    if (conflicts === 0) return isDone ? 'No conflicts.' : 'No conflicts found so far.'
    return `${isDone ? '' : 'At least '}${count(conflicts, 'key')} ${conflicts === 1 ? 'has' : 'have'} siblings to merge.`
  }

  #summary(): string {
    const { buckets, isDone, canGoOn } = this.#search
    if (isDone && buckets.length + this.#atomic.names.length === 0)
      return `No bucket that you may read held keys at ${this.#searchedAt}.`
    if (isDone) return `${this.#found()} Searched at ${this.#searchedAt}.`
    const searched = buckets.filter(({ cursor }) => cursor === null).length
    const rest = this.#isSearching
      ? 'Searching …'
      : canGoOn
        ? ''
        : '"rotunda list BUCKET --conflicts" finds all.'
    return `${this.#found()} ${searched} of ${count(buckets.length, 'bucket')} searched to the end. ${rest}`
  }

  #action(): Node {
    if (this.#isSearching)
      return button('Stop', () => {
        this.#untilMs = 0
      })
    return button(this.#search.canGoOn ? 'Search the rest' : 'Search again', () => {
      if (!this.#search.canGoOn) this.#search = new ConflictSearch()
      void this.#run(Number.POSITIVE_INFINITY)
    })
  }

  async #listAtomic(): Promise<void> {
    const page = await callNode({ op: 'buckets', atomic: true })
    const all = page.buckets as unknown[]
    const names = all.filter((name) => typeof name === 'string')
    this.#atomic = { names, hasMore: page.cursor !== null || names.length < all.length }
  }

  async #run(forMs: number): Promise<void> {
    this.#isSearching = true
    this.#failure = undefined
    this.#untilMs = performance.now() + forMs
    try {
      do {
        this.#changed()
        await this.#search.step()
      } while (this.#search.canGoOn && performance.now() < this.#untilMs)
      if (this.#hasAtomicKeys) await this.#listAtomic()
    } catch (error) {
      this.#failure = (error as Error).message
    }
    this.#isSearching = false
    this.#searchedAt = timeText(Date.now())
    this.#changed()
  }
}
