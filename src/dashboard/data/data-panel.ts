/** The view Data: the buckets, a table of keys, and the chosen key beside it. It shows what the address names. */
import type { ClusterJson, UsageJson } from '../../common/status/cluster-json.js'
import { count } from '../../diagnostics/amounts.js'
import { addressOf, go, type Place, placeOf, viewOf } from '../address.js'
import { button, type Child, focus, html, link } from '../dom.js'
import { BucketList } from './bucket-list.js'
import { ConflictsPanel } from './conflicts-panel.js'
import { FilterForm } from './filter-form.js'
import { type Follower, ListFollower } from './followers.js'
import { KeyPanel } from './key-panel.js'
import { emptyText, keyTable, pager, shownName } from './key-table.js'
import { type Found, mayWrite } from './keys.js'
import { nameOf } from './names.js'
import { NewKey } from './new-key.js'

export class DataPanel {
  readonly buckets: BucketList
  readonly conflicts: ConflictsPanel
  /** It stays while another view is shown. */
  place: Place = {}
  readonly #changed: () => void
  #list: ListFollower | undefined
  #filter: FilterForm | undefined
  #key: KeyPanel | undefined
  /** It stays while it has unsaved text. */
  #newKey: NewKey | undefined
  /** The last state that the list of conflicts was told of. */
  #lookedUp: Found | undefined
  #running: readonly (Follower | undefined)[] = []
  /** The chosen key, and those that were left with unsaved text, by address. */
  readonly #panels = new Map<string, KeyPanel>()
  /** What the replicas, the watches and the filter depend on. Undefined while the node does not answer. */
  #cluster: string | undefined

  /** Of the view that an `earlier` token had, only the unsaved text is taken over. */
  constructor(changed: () => void, isInTrouble: boolean, earlier?: DataPanel) {
    this.#changed = changed
    if (earlier !== undefined) {
      this.#newKey = earlier.#newKey
      for (const [address, panel] of earlier.#panels)
        if (panel.hasUnsavedText) this.#panels.set(address, panel)
    }
    this.buckets = new BucketList(() => this.#listed())
    this.conflicts = new ConflictsPanel(changed, isInTrouble)
    // Deferred, because the caller has no reference to this view yet.
    queueMicrotask(() => this.navigate())
  }

  /** The partition of the chosen key. */
  get partition(): number | undefined {
    return this.#key?.follower.explained?.partition
  }

  /** Changes whenever the keys were listed anew. */
  get listing(): object | undefined {
    return this.#list?.keys
  }

  get #form(): NewKey | undefined {
    return this.place.isNew ? this.#newKey : undefined
  }

  get hasUnsavedText(): boolean {
    return [this.#newKey, ...this.#panels.values()].some((panel) => panel?.hasUnsavedText)
  }

  /** Runs exactly these followers. Those that run already are not disturbed. */
  follow(followers: readonly (Follower | undefined)[]): void {
    for (const one of this.#running) if (!followers.includes(one)) one?.stop()
    for (const one of followers) if (!this.#running.includes(one)) one?.start()
    this.#running = followers
  }

  resume(): void {
    for (const follower of this.#running) follower?.start()
  }

  /** Called whenever the page is drawn. Undefined while the node does not answer. */
  consider(cluster: ClusterJson | undefined): void {
    const members = cluster?.members.map(({ id, liveness }) => `${id} ${liveness}`)
    const now = cluster && `${cluster.ringDigest} ${cluster.transfers > 0} ${cluster.indexDigest} ${members}`
    if (now !== this.#cluster && now !== undefined) this.resume()
    this.#cluster = now
    const found = this.#key?.follower.found
    if (found && found !== this.#lookedUp) this.conflicts.lookedUp(found)
    this.#lookedUp = found
  }

  /** Shows what the address names now. */
  navigate(): void {
    const isShown = viewOf(location.hash) === 'data'
    const [list, detail] = [this.#list, this.#form ?? this.#key]
    const row = document.querySelector<HTMLElement>('.keys [aria-current]')
    if (isShown) this.#open(placeOf(location.hash))
    // Turning pages and choosing keys needs no new list of buckets.
    const { bucket } = this.place
    const isWithinView = this.#running.length > 0 && location.hash.startsWith('#/')
    if (!(isWithinView && bucket && this.buckets.has(bucket))) void this.buckets.load()
    this.follow(isShown ? [this.#list, this.#key?.follower] : [])
    this.#changed()
    if (detail === (this.#form ?? this.#key)) return
    if (!focus('#new-key :invalid') && !focus('#key h2') && list === this.#list) row?.focus()
  }

  #open(place: Place): void {
    const { bucket, range = {}, key, isNew } = place
    const list = this.#list
    const form = this.#form
    const isSameBucket = addressOf({ bucket: this.place.bucket }) === addressOf({ bucket })
    this.place = place
    if (addressOf(list ?? {}) !== addressOf({ bucket, range })) {
      this.#list = bucket && new ListFollower(bucket, range, this.#changed)
      this.#filter = new FilterForm(range, this.#changed)
    }
    // The form keeps its fields for queries until the node has answered.
    if (list && isSameBucket) this.#list!.indexes = list.indexes
    if (!this.#newKey?.hasUnsavedText)
      this.#newKey = isNew ? (isSameBucket && form) || new NewKey(bucket, this.#changed) : undefined
    const chosen = addressOf({ bucket, key })
    for (const [address, panel] of this.#panels)
      if (address !== chosen && !panel.hasUnsavedText) this.#panels.delete(address)
    if (bucket && key && !this.#panels.has(chosen))
      this.#panels.set(chosen, new KeyPanel(bucket, key, this.#changed))
    this.#key = isNew ? undefined : this.#panels.get(chosen)
  }

  /** Completes the address: without a bucket it means the first, and the short form may mean the other kind. */
  #listed(): void {
    const place = placeOf(location.hash)
    const { bucket = place.isNew ? undefined : this.buckets.all?.[0] } = place
    if (bucket && viewOf(location.hash) === 'data' && !(place.bucket && location.hash.startsWith('#/'))) {
      location.replace(addressOf({ ...place, bucket: this.buckets.meantBy(bucket) ?? bucket }))
    }
    this.#changed()
  }

  panel(usage: UsageJson | undefined): Node {
    const { bucket } = this.place
    const title = html(
      'div',
      { id: 'heading', class: 'row title' },
      html(
        'h1',
        {},
        bucket ? shownName(bucket.bucket) : 'Data',
        bucket?.atomic && html('b', { class: 'tag' }, 'atomic'),
        html('small', { class: 'total' }, this.#list && totalText(this.#list, usage)),
      ),
      mayWrite(bucket)
        ? link('New key', addressOf({ ...this.place, key: undefined, isNew: true }), 'main')
        : html('small', {}, 'Your token may not write here.'),
    )
    const keys = this.#list ? this.#keys(this.#list) : html('p', { class: 'empty' }, this.buckets.emptyText)
    return html(
      'div',
      { id: 'data' },
      html('section', { id: 'buckets', class: 'stack' }, this.buckets.panel(bucket)),
      html('section', { id: 'keys', class: 'card stack' }, this.#unsaved(), title, keys),
      this.#detail(),
      html('section', { id: 'conflicts', class: 'stack' }, this.conflicts.panel()),
    )
  }

  /** Leads back to the texts that are not on screen. */
  #unsaved(): Child {
    const links = [...this.#panels]
      .filter(([, panel]) => panel !== this.#key && panel.hasUnsavedText)
      .map(([address, { follower }]) =>
        link(`${nameOf(follower.bucket.bucket)}/${nameOf(follower.key)}`, address),
      )
    if (this.#newKey?.hasUnsavedText && !this.#form)
      links.push(link('a new key', addressOf({ ...this.place, key: undefined, isNew: true })))
    return links.length > 0 && html('p', { id: 'unsaved', class: 'notice row' }, 'Not written yet:', links)
  }

  #keys(list: ListFollower): Child[] {
    const { place } = this
    return [
      this.#filter!.panel(place, list),
      ...(list.keys?.keys.length
        ? keyTable(place, list.keys, this.#changed)
        : [html('p', { class: 'empty' }, this.#noKeys(list))]),
      html('div', { id: 'foot', class: 'row title' }, list.keys && this.#liveness(list), pager(place, list)),
    ]
  }

  #noKeys({ bucket, range, keys, failure }: ListFollower): Child[] {
    if (keys === undefined && failure === undefined) return ['Loading …']
    const twin = this.buckets.meantBy(bucket)
    if (keys && twin)
      return [
        `Its keys are ${twin.atomic ? 'atomic' : 'plain'}.`,
        link('Show them', addressOf({ bucket: twin })),
      ]
    return [
      keys ? emptyText(range, keys) : html('span', { class: 'refused' }, failure),
      // A read may work where a listing fails, and shows the replicas of a missing key.
      range.prefix &&
        link(`Look up the key ${range.prefix}`, addressOf({ bucket, range, key: range.prefix })),
    ]
  }

  #detail(): Child {
    const { bucket, range, key } = this.place
    const [panel, form] = [this.#key, this.#form?.panel(this.place)]
    if (panel === undefined && form === undefined) return undefined
    const onkeydown = (event: KeyboardEvent) => {
      if (event.key === 'Escape' && !(event.target as Element).closest('form')) go({ bucket, range })
    }
    const title = html(
      'h2',
      { tabindex: -1 },
      form ? 'New key' : [html('small', {}, shownName(bucket!.bucket)), shownName(key!)],
    )
    return html(
      'section',
      { id: 'key', class: 'card stack', onkeydown },
      html('div', { class: 'row title' }, title, link('Close', addressOf({ bucket, range }), 'quiet')),
      form ?? panel?.panel(),
      panel?.follower.found && this.#liveness(panel.follower),
    )
  }

  #liveness(follower: Follower): Node {
    const content =
      follower.isLive && this.#cluster !== undefined
        ? [html('span', { class: 'pulse', 'aria-hidden': 'true' }), 'Live']
        : [`Not live. ${follower.failure ?? ''}`, button('Look again', () => follower.start(), 'plain')]
    return html('small', { class: 'row' }, content)
  }
}

/** The number of keys in the bucket. It is exact if one page has them all. */
function totalText({ bucket, range, keys }: ListFollower, usage: UsageJson | undefined): string | undefined {
  if (keys && keys.cursor == null && Object.keys(range).length === 0) return count(keys.keys.length, 'key')
  const counted = usage?.buckets.find((one) => one.bucket === bucket.bucket && one.atomic === !!bucket.atomic)
  return counted && `about ${counted.keys.toLocaleString('en')} ${counted.keys === 1 ? 'key' : 'keys'}`
}
