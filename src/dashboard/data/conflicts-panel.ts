/** The keys that have siblings, in all buckets. */

import { count } from '../../diagnostics/amounts.js'
import { addressOf } from '../address.js'
import { button, type Child, html, link, timeText } from '../dom.js'
import { callNode, type Found, type Key } from './keys.js'
import { nameOf } from './names.js'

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
  #cursor: string | null | undefined
  readonly #queue: SearchedBucket[] = []

  get conflicts(): number {
    return this.buckets.reduce((sum, { conflicts }) => sum + conflicts.length, 0)
  }

  get isDone(): boolean {
    return this.#cursor === null && this.#queue.length === 0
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
    this.buckets.push(...found)
    this.#queue.push(...found)
  }
}

/** The automatic search is short, so that opening the dashboard does not load the cluster. */
const FIRST_SEARCH_MS = 2_000

export class ConflictsPanel {
  readonly #changed: () => void
  #search = new ConflictSearch()
  #isSearching = false
  #untilMs = 0
  #failure: string | undefined
  #searchedAt = ''

  /** `isInTrouble`: the cluster has something urgent, so no keys are searched unasked. */
  constructor(changed: () => void, isInTrouble: boolean) {
    this.#changed = changed
    queueMicrotask(() => void this.#run(isInTrouble ? 0 : FIRST_SEARCH_MS))
  }

  /** Puts a key on the list or takes it off, by what a look-up has shown. */
  lookedUp({ bucket, key, versions }: Found): void {
    const searched = this.#search.buckets.find(({ name }) => name === bucket.bucket && !bucket.atomic)
    if (searched === undefined) return
    const others = searched.conflicts.filter((other) => nameOf(other) !== nameOf(key))
    if (versions.length < 2) searched.conflicts = others
    else if (searched.cursor === null && others.length === searched.conflicts.length)
      searched.conflicts.push(key)
  }

  /** For the start page. */
  notice(): Child {
    const [first] = this.#places()
    return (
      first &&
      html('p', { class: 'notice is-soon' }, `${this.#found()} `, link('See which', addressOf(first)))
    )
  }

  panel(): Child[] {
    const links = this.#places().map((one) =>
      link(`${nameOf(one.bucket.bucket)}/${nameOf(one.key)}`, addressOf(one)),
    )
    return [
      html('div', { class: 'row title' }, html('h2', {}, 'Conflicts'), this.#action()),
      html('small', { class: this.#failure && 'refused' }, this.#failure ?? this.#summary()),
      links.length > 0 && html('nav', { class: 'links', 'aria-label': 'Conflicts' }, links),
    ]
  }

  #places(): Pick<Found, 'bucket' | 'key'>[] {
    return this.#search.buckets.flatMap(({ name, conflicts }) =>
      conflicts.map((key) => ({ bucket: { bucket: name }, key })),
    )
  }

  #found(): string {
    const { conflicts, isDone } = this.#search
    if (conflicts === 0) return isDone ? 'No conflicts.' : 'No conflicts found so far.'
    return `${isDone ? '' : 'At least '}${count(conflicts, 'key')} ${conflicts === 1 ? 'has' : 'have'} siblings to merge.`
  }

  #summary(): string {
    const { buckets, isDone, canGoOn } = this.#search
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
    const { canGoOn } = this.#search
    const toggle = () => {
      this.#untilMs = 0
      if (this.#isSearching) return
      if (!canGoOn) this.#search = new ConflictSearch()
      void this.#run(Number.POSITIVE_INFINITY)
    }
    return button(this.#isSearching ? 'Stop' : canGoOn ? 'Search the rest' : 'Search again', toggle, 'plain')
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
    } catch (error) {
      this.#failure = (error as Error).message
    }
    this.#isSearching = false
    this.#searchedAt = timeText(Date.now())
    this.#changed()
  }
}
