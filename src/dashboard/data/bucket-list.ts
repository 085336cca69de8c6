/** The buckets of both kinds that hold keys: the first page of each, narrowed by a prefix. */
import { addressOf } from '../address.js'
import { button, type Child, html, link, submitted } from '../dom.js'
import { Form } from '../form.js'
import { shownName } from './key-table.js'
import { type Bucket, bucketNamed, callNode } from './keys.js'

const SHORTCUTS = 8
const KINDS = [{}, { atomic: true }]

export class BucketList {
  /** Undefined until the node has answered. */
  all: readonly Bucket[] | undefined
  readonly #changed: () => void
  readonly #form = new Form({ prefix: '' }, () => {})
  /** That of the last search. */
  #prefix: string | undefined
  /** Why the list is incomplete. */
  #note: Child
  #loads = 0

  constructor(changed: () => void) {
    this.#changed = changed
  }

  has({ bucket, atomic }: Bucket): boolean {
    return this.all?.some((one) => one.bucket === bucket && one.atomic === atomic) === true
  }

  /** The bucket of the other kind, if it is known that only that one holds keys. */
  meantBy(named: Bucket): Bucket | undefined {
    return this.#note || this.has(named) ? undefined : this.all?.find(({ bucket }) => bucket === named.bucket)
  }

  get emptyText(): string {
    return this.all?.length === 0 && !this.#prefix
      ? 'No bucket that you may read has keys yet.'
      : 'Choose a bucket.'
  }

  async load(): Promise<void> {
    const [load, prefix] = [++this.#loads, this.#prefix]
    try {
      const pages = await Promise.all(KINDS.map((kind) => callNode({ op: 'buckets', prefix, ...kind })))
      if (load !== this.#loads) return
      const names = pages.map(({ buckets }) => buckets as unknown[])
      this.all = names
        .flatMap((all, at) =>
          all.flatMap((name) => (typeof name === 'string' ? bucketNamed(name, at > 0) : [])),
        )
        .sort((one, other) => one.bucket.localeCompare(other.bucket))
      const hasMore = pages.some(({ cursor }) => cursor !== null) || this.all.length < names.flat().length
      this.#note = hasMore && 'There are more. Search by prefix, or run "rotunda list".'
    } catch (error) {
      if (load !== this.#loads) return
      this.#note = `The buckets cannot be listed: ${(error as Error).message}`
    }
    this.#changed()
  }

  /** For the start page. */
  shortcuts(): Child {
    const { all = [] } = this
    const links = all.slice(0, SHORTCUTS).map((bucket) => bucketLink(bucket, { class: 'quiet' }))
    const more = all.length > SHORTCUTS && link('All buckets', addressOf({}))
    return all.length > 0 && html('p', { id: 'shortcuts', class: 'row note' }, 'Buckets', links, more)
  }

  panel(chosen: Bucket | undefined): Child[] {
    const onsubmit = submitted(() => {
      this.#prefix = this.#form.values.prefix || undefined
      void this.load()
    })
    const [{ all = [] }, prefix] = [this, this.#prefix]
    const current = addressOf({ bucket: chosen })
    const links = all.map((bucket) =>
      bucketLink(bucket, { 'aria-current': addressOf({ bucket }) === current && 'true' }),
    )
    // The way to a bucket that is empty, or cannot be listed.
    const unlisted =
      prefix && !all.some(({ bucket }) => bucket === prefix) && (all.length === 0 || this.#note)
    const refresh = button('Refresh', () => void this.load(), 'plain')
    return [
      html('div', { class: 'row title' }, html('h2', {}, 'Buckets'), refresh),
      html(
        'form',
        { class: 'fields', onsubmit },
        this.#form.input('prefix', '', { placeholder: 'Find a bucket' }),
      ),
      html('nav', { class: 'links', 'aria-label': 'Buckets' }, links),
      this.#note && html('small', {}, this.#note),
      unlisted && link(`Open ${prefix} anyway`, addressOf({ bucket: { bucket: prefix } })),
    ]
  }
}

function bucketLink(bucket: Bucket, attributes: object): Node {
  const tag = bucket.atomic && html('b', { class: 'tag' }, 'atomic')
  return html('a', { href: addressOf({ bucket }), ...attributes }, shownName(bucket.bucket), tag)
}
