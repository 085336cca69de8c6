/** The key browser. It shows a key's siblings and the replicas that hold them as they change, and lets the user resolve them. */
import type { ClusterJson } from '../common/status/cluster-json.js'
import { bytesText, count } from '../diagnostics/amounts.js'
import {
  answerText,
  type Explained,
  lettered,
  lifeText,
  type Replica,
  timeText as utcText,
  verdict,
  versionText,
} from '../diagnostics/storage/replicas.js'
import { button, type Child, columnHead, html, timeText } from './dom.js'
import { KeyFollower, ListFollower } from './followers.js'
import { type Intent, KeyAction } from './key-action.js'
import { keyList, rangeForm } from './key-list.js'
import { type Bucket, type Found, type Key, type Keys, nameOf, type Range, type Version } from './keys.js'
import { readable, textIn } from './value-text.js'

/** What changes by itself is not read aloud; the summary above it is. */
const QUIET = { 'aria-live': 'off' }

export class KeysPanel {
  readonly #changed: (found: Found | undefined) => void
  /** The content below the form. */
  #shown: KeyFollower | ListFollower | undefined
  #action: KeyAction | undefined
  /** The outcome of the user's last action. */
  #done: string | undefined
  /** The key has had a value since it was looked up. */
  #hadValue = false
  /** Scrolls to the result once it is there. */
  #scrolls = false
  /** What the replicas and the watch depend on. Empty while the node does not answer. */
  #cluster: string | undefined
  readonly #resume = () => this.#shown?.start()

  constructor(changed: (found: Found | undefined) => void) {
    this.#changed = changed
    document.addEventListener('visibilitychange', this.#resume)
    const { bucket, key } = inAddress()
    // Deferred, because the caller has no reference to this panel yet.
    if (bucket.bucket) queueMicrotask(() => (key ? this.#lookUp(bucket, key) : this.#list(bucket)))
  }

  close(): void {
    document.removeEventListener('visibilitychange', this.#resume)
    this.#shown?.stop()
    this.#shown = undefined
  }

  /** Called whenever the page is drawn. Undefined while the node does not answer. */
  consider(cluster: ClusterJson | undefined): void {
    const members = cluster?.members.map(({ id, liveness }) => `${id} ${liveness}`)
    const now =
      cluster === undefined
        ? ''
        : `${cluster.ringDigest} ${cluster.transfers > 0} ${cluster.features} ${members}`
    if (now !== this.#cluster && cluster !== undefined) this.#shown?.start()
    this.#cluster = now
  }

  /** The partition of the displayed key. */
  get partition(): number | undefined {
    return this.#shown instanceof KeyFollower ? this.#shown.explained?.partition : undefined
  }

  /** Shows a key, or the keys of a bucket, that was chosen elsewhere on the page. */
  open(bucket: Bucket, key?: Key): void {
    document.querySelector<HTMLInputElement>('#look-up-bucket')!.value = bucket.bucket
    document.querySelector<HTMLInputElement>('#look-up-atomic')!.checked = bucket.atomic === true
    document.querySelector<HTMLInputElement>('#look-up-key')!.value = ''
    if (key === undefined) this.#list(bucket)
    else this.#lookUp(bucket, key)
    this.#scrolls = true
  }

  panel(): Child[] {
    const shown = this.#shown
    return [
      html('h2', {}, 'Look up a key'),
      this.#form(),
      shown instanceof ListFollower &&
        rangeForm(shown.bucket, shown.range, shown.indexes, (range) => this.#list(shown.bucket, range)),
      html('div', { class: 'looked-up', 'aria-live': 'polite' }, this.#result()),
    ]
  }

  #form(): Node {
    const { bucket, key } = inAddress()
    const submit = (event: SubmitEvent) => {
      event.preventDefault()
      const fields = new FormData(event.target as HTMLFormElement)
      const inBucket = bucketNamed(`${fields.get('bucket')}`, fields.has('atomic'))
      const named = `${fields.get('key')}`
      if (named === '') this.#list(inBucket)
      else this.#lookUp(inBucket, named)
    }
    const input = (name: string, words: string, value: string | undefined, isRequired: boolean) =>
      html(
        'label',
        {},
        words,
        html('input', {
          id: `look-up-${name}`,
          name,
          value,
          required: isRequired,
          autocomplete: 'off',
          autocapitalize: 'off',
          spellcheck: 'false',
        }),
      )
    return html(
      'form',
      { class: 'row look-up', onsubmit: submit },
      input('bucket', 'Bucket', bucket.bucket, true),
      input('key', 'Key, or empty to list keys', key, false),
      html(
        'label',
        { class: 'choice' },
        html('input', { id: 'look-up-atomic', name: 'atomic', type: 'checkbox', checked: bucket.atomic }),
        'Atomic',
      ),
      html('button', { class: 'main' }, 'Look up'),
    )
  }

  #result(): Child[] {
    const shown = this.#shown
    if (shown === undefined) return []
    const content =
      shown instanceof KeyFollower
        ? shown.found && this.#found(shown.found, shown.explained)
        : shown.keys && this.#keys(shown, shown.keys)
    if (content !== undefined) return [...content, this.#liveness(shown)]
    return [
      shown.failure === undefined
        ? html('p', { class: 'note' }, 'Asking its owners …')
        : html('p', { class: 'refused' }, shown.failure),
    ]
  }

  #liveness(shown: KeyFollower | ListFollower): Node {
    const { isLive, failure } = shown
    if (isLive && this.#cluster !== '')
      return html(
        'p',
        { id: 'liveness', class: 'row note' },
        html('span', { class: 'pulse', 'aria-hidden': 'true' }),
        'Changes show here as they happen.',
      )
    return html(
      'p',
      { id: 'liveness', class: 'row note', ...QUIET },
      `Changes do not show here now. ${failure ?? ''}`,
      button('Look again', () => shown.start()),
    )
  }

  #keys({ bucket, range }: ListFollower, page: Keys): Child[] {
    return [
      keyList(bucket, range, page, (key) => this.#lookUp(bucket, key)),
      page.cursor != null && button('More keys', () => this.#list(bucket, range, page.cursor)),
    ]
  }

  #found(found: Found, explained: Explained | undefined): Child[] {
    const { bucket, key, versions } = found
    const { versions: known, held } = lettered(explained?.replicas ?? [])
    const letters = versions.map((version) => {
      const alike = known.filter(
        ({ version: { writtenAt, number, valueBytes } }) =>
          (bucket.atomic ? number === version.version : writtenAt === version.writtenAt) &&
          valueBytes === version.value.length,
      )
      return alike.length === 1 ? alike[0]!.letter : undefined
    })
    // Versions that a replica still holds, but that reads no longer return.
    const unshown = known.filter(({ letter }) => !letters.includes(letter))
    const cards = versions.map((version, index) => this.#version(found, version, letters[index]))
    const action = this.#action?.panel(found)
    return [
      this.#done !== undefined && html('p', { class: 'done', role: 'status' }, this.#done),
      html(
        'p',
        { class: 'summary' },
        html('strong', {}, `${bucket.atomic ? 'The atomic key ' : ''}${bucket.bucket}/${nameOf(key)} `),
        summary(versions.length, this.#hadValue),
      ),
      (action !== undefined || cards.length > 0) &&
        html('div', { id: 'versions', class: 'versions', ...QUIET }, action, cards),
      explained !== undefined && replicas(explained.replicas, explained.preferenceList, held),
      unshown.length > 0 &&
        html(
          'ul',
          { class: 'letters', ...QUIET },
          unshown.map(({ letter, version }) =>
            html('li', {}, html('b', { class: 'letter' }, letter), versionText(version)),
          ),
        ),
      explained !== undefined &&
        html(
          'p',
          { class: 'note' },
          `${verdict(explained.replicas, held)} Partition ${explained.partition}, marked in the ring.`,
        ),
      versions.length > 0 &&
        action === undefined &&
        html(
          'div',
          { id: 'deletion', class: 'row' },
          button('Delete the key …', () => this.#begin({ to: 'delete' }, found)),
        ),
    ]
  }

  #version(found: Found, version: Version, letter: string | undefined): Node {
    const { value, contentType, contentEncoding, meta } = version
    const { kind, text, isCut } = readable(value, contentType, contentEncoding)
    const marks = [
      contentType,
      contentEncoding,
      kind === 'bytes' && 'shown in hex',
      ...Object.entries(meta).map(([name, mark]) => `${name}: ${mark}`),
    ]
    const hasSiblings = found.versions.length > 1
    const isText = contentEncoding === undefined && textIn(value) !== undefined
    const begin = (words: string, to: 'keep' | 'edit') =>
      this.#action === undefined && button(words, () => this.#begin({ to, version }, found))
    return html(
      'article',
      { class: 'version' },
      html(
        'header',
        {},
        letter !== undefined && html('b', { class: 'letter' }, letter),
        html('span', {}, `${bytesText(value.length)}, ${originText(version)}`),
      ),
      html('small', {}, marks.filter(Boolean).join(' · ')),
      html('pre', { tabindex: 0, 'aria-label': 'The value' }, text),
      isCut && html('p', { class: 'note' }, 'Only the start is shown. Download it to see the rest.'),
      html(
        'div',
        { class: 'row' },
        hasSiblings && begin('Keep this one …', 'keep'),
        isText && begin(hasSiblings ? 'Merge by hand …' : 'Edit …', 'edit'),
        button('Download', () => download(found.key, version)),
      ),
    )
  }

  #begin(intent: Intent, found: Found): void {
    const action: KeyAction = new KeyAction(intent, found, {
      changed: () => this.#draw(),
      outdated: () => this.#shown?.start(),
      ended: (done) => {
        if (this.#action !== action) return
        this.#action = undefined
        // With the time, because later changes by others show below it.
        this.#done = done && `${done} at ${timeText(Date.now())}.`
        // Also where the key cannot be watched.
        if (done !== undefined) this.#shown?.start()
        this.#draw()
      },
    })
    this.#action = action
    this.#done = undefined
    this.#draw()
    document.querySelector<HTMLElement>('.action textarea, .action .quiet')?.focus()
  }

  #lookUp(bucket: Bucket, key: Key): void {
    if (typeof key === 'string') showInAddress(bucket, key)
    // It may have been chosen from a list.
    const field = document.querySelector<HTMLInputElement>('#look-up-key')
    if (field !== null) field.value = nameOf(key)
    this.#follow(new KeyFollower(bucket, key, () => this.#arrived()))
  }

  #list(bucket: Bucket, range: Range = {}, cursor?: string): void {
    showInAddress(bucket)
    const follower = new ListFollower(bucket, range, cursor, () => this.#arrived())
    // The form keeps its fields for queries until the node has answered.
    if (this.#shown instanceof ListFollower && this.#shown.bucket === bucket)
      follower.indexes = this.#shown.indexes
    this.#follow(follower)
  }

  #follow(follower: KeyFollower | ListFollower): void {
    this.#shown?.stop()
    this.#shown = follower
    this.#action = undefined
    this.#done = undefined
    this.#hadValue = false
    follower.start()
    this.#draw()
  }

  #arrived(): void {
    this.#hadValue ||= (this.#state?.versions.length ?? 0) > 0
    this.#draw()
    if (this.#scrolls) document.querySelector('#keys')?.scrollIntoView({ block: 'nearest' })
    this.#scrolls = false
  }

  get #state(): Found | undefined {
    return this.#shown instanceof KeyFollower ? this.#shown.found : undefined
  }

  #draw(): void {
    this.#changed(this.#state)
  }
}

function bucketNamed(bucket: string, isAtomic: boolean): Bucket {
  return isAtomic ? { bucket, atomic: true } : { bucket }
}

const ATOMIC_MARK = '?atomic'

/** The page's address names what is shown: `#BUCKET/KEY`, followed by ATOMIC_MARK for atomic keys. */
function inAddress(): { readonly bucket: Bucket; readonly key: string | undefined } {
  const isAtomic = location.hash.endsWith(ATOMIC_MARK)
  const [name = '', key] = location.hash
    .slice(1, isAtomic ? -ATOMIC_MARK.length : undefined)
    .split('/')
    .map(decoded)
  return { bucket: bucketNamed(name, isAtomic), key }
}

function showInAddress({ bucket, atomic }: Bucket, ...key: string[]): void {
  history.replaceState(
    null,
    '',
    `#${[bucket, ...key].map(encodeURIComponent).join('/')}${atomic ? ATOMIC_MARK : ''}`,
  )
}

function originText({ writtenAt, version, expiresAt }: Version): string {
  if (writtenAt !== undefined) return lifeText({ writtenAt, ...(expiresAt && { expiresAt }) })
  return `version ${version}${expiresAt === undefined ? '' : `, expires ${utcText(expiresAt)}`}`
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return ''
  }
}

function summary(versions: number, hadValue: boolean): string {
  if (versions === 0)
    return hadValue ? 'holds nothing any more: it was deleted or has expired.' : 'holds nothing.'
  if (versions === 1) return 'has one value.'
  return `has ${count(versions, 'sibling')} that have not been merged yet. Keep one, or write a merged value.`
}

function replicas(
  all: readonly Replica[],
  preferences: readonly { readonly name: string; readonly owner: boolean }[],
  held: readonly (readonly string[])[],
): Node {
  const owners = new Set(preferences.filter(({ owner }) => owner).map(({ name }) => name))
  const row = (replica: Replica, index: number) =>
    html(
      'tr',
      {},
      html('th', { scope: 'row' }, replica.name),
      html('td', {}, replica.hint ? 'holds a hint' : owners.has(replica.name) ? 'owner' : ''),
      html(
        'td',
        {},
        replica.answer === 'ok'
          ? held[index]!.map((letter) => html('b', { class: 'letter' }, letter))
          : answerText(replica),
      ),
    )
  return html(
    'table',
    { class: 'replicas', ...QUIET },
    html('thead', {}, html('tr', {}, columnHead('Replica'), columnHead('As'), columnHead('Holds'))),
    html('tbody', {}, all.map(row)),
  )
}

/** Downloads the bytes already loaded, because a link to the node would need the token. */
function download(key: Key, { value, contentType }: Version): void {
  const url = URL.createObjectURL(
    new Blob([value as Uint8Array<ArrayBuffer>], { type: 'application/octet-stream' }),
  )
  const extension = /json/.test(contentType) ? '.json' : /^text\//.test(contentType) ? '.txt' : ''
  const name = nameOf(key).replace(/[^\w.-]+/g, '_')
  html('a', { href: url, download: name.includes('.') ? name : `${name}${extension}` }).click()
  setTimeout(() => URL.revokeObjectURL(url), 10_000)
}
