/** The key browser. It shows a key's siblings and the replicas that hold them, and lets the user resolve them. */
import { count } from '../diagnostics/amounts.js'
import {
  answerText,
  lettered,
  lifeText,
  type Replica,
  verdict,
  versionText,
} from '../diagnostics/replicas.js'
import { type Child, html } from './dom.js'
import {
  type Found,
  type Key,
  type Keys,
  listKeys,
  lookUp,
  nameOf,
  remove,
  replace,
  type Version,
} from './keys.js'
import { compacted, isJson, readable, reindented, sizeText, textIn } from './value-text.js'

/** The content below the form. */
type Shown =
  | { readonly is: 'nothing' }
  | { readonly is: 'busy'; readonly what: string }
  | { readonly is: 'failed'; readonly why: string }
  | { readonly is: 'keys'; readonly keys: Keys }
  | { readonly is: 'found'; readonly found: Found; readonly asks: Asks; readonly note: Note | undefined }

/** The outcome of the user's last action. */
interface Note {
  readonly mood: 'done' | 'refused'
  readonly text: string
}

/** An action that waits for confirmation. */
type Asks =
  | undefined
  | { readonly to: 'keep'; readonly version: Version }
  | { readonly to: 'edit'; readonly version: Version; readonly why: string | undefined }
  | { readonly to: 'delete' }

export class KeysPanel {
  readonly #changed: (found: Found | undefined) => void
  #shown: Shown = { is: 'nothing' }
  #edits = 0

  constructor(changed: (found: Found | undefined) => void) {
    this.#changed = changed
    const [bucket, key] = location.hash.slice(1).split('/').map(decoded)
    // Deferred, because the caller has no reference to this panel yet.
    if (bucket) queueMicrotask(() => void (key ? this.#lookUp(bucket, key) : this.#list(bucket, '')))
  }

  /** The partition of the displayed key. */
  get partition(): number | undefined {
    return this.#shown.is === 'found' ? this.#shown.found.explained?.partition : undefined
  }

  /** Shows a key, or the keys of a bucket, that was chosen elsewhere on the page. */
  open(bucket: string, key?: Key): void {
    document.querySelector<HTMLInputElement>('#look-up-bucket')!.value = bucket
    document.querySelector<HTMLInputElement>('#look-up-key')!.value = ''
    const shown = key === undefined ? this.#list(bucket, '') : this.#lookUp(bucket, key)
    void shown.then(() => document.querySelector('#keys')?.scrollIntoView({ block: 'nearest' }))
  }

  panel(): Child[] {
    return [
      html('h2', {}, 'Look up a key'),
      this.#form(),
      html('div', { class: 'looked-up', 'aria-live': 'polite' }, this.#result()),
    ]
  }

  #form(): Node {
    const [bucket, key] = location.hash.slice(1).split('/').map(decoded)
    const submit = (event: SubmitEvent) => {
      event.preventDefault()
      const fields = new FormData(event.target as HTMLFormElement)
      const [inBucket, named] = [`${fields.get('bucket')}`, `${fields.get('key')}`]
      void (named === '' ? this.#list(inBucket, '') : this.#lookUp(inBucket, named))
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
      input('bucket', 'Bucket', bucket, true),
      input('key', 'Key, or nothing for a list', key, false),
      html('button', { class: 'main' }, 'Look up'),
    )
  }

  #result(): Child[] {
    const shown = this.#shown
    switch (shown.is) {
      case 'nothing':
        return []
      case 'busy':
        return [html('p', { class: 'note' }, shown.what)]
      case 'failed':
        return [html('p', { class: 'refused' }, shown.why)]
      case 'keys':
        return this.#keys(shown.keys)
      case 'found':
        return this.#found(shown.found, shown.asks, shown.note)
      default:
        return shown satisfies never
    }
  }

  #keys({ bucket, prefix, keys, cursor }: Keys): Child[] {
    if (keys.length === 0) return [html('p', { class: 'note' }, `Bucket ${bucket} has no keys.`)]
    const button = (key: Key) =>
      html(
        'li',
        {},
        html(
          'button',
          { type: 'button', class: 'quiet', onclick: () => void this.#lookUp(bucket, key) },
          nameOf(key),
        ),
      )
    const more = () => void this.#list(bucket, prefix, cursor)
    return [
      html('ul', { class: 'keys' }, keys.map(button)),
      cursor != null && html('button', { type: 'button', class: 'quiet', onclick: more }, 'More keys'),
    ]
  }

  #found(found: Found, asks: Asks, note: Note | undefined): Child[] {
    const { bucket, key, versions, explained } = found
    const { versions: known, held } = lettered(explained?.replicas ?? [])
    const letters = versions.map((version) => {
      const alike = known.filter(
        ({ version: { writtenAt, valueBytes } }) =>
          writtenAt === version.writtenAt && valueBytes === version.value.length,
      )
      return alike.length === 1 ? alike[0]!.letter : undefined
    })
    // Versions that a replica still holds, but that reads no longer return.
    const unshown = known.filter(({ letter }) => !letters.includes(letter))
    const cards = versions.map((version, index) => this.#version(found, version, letters[index], asks))
    return [
      note !== undefined && html('p', { class: note.mood, role: 'status' }, note.text),
      html(
        'p',
        { class: 'summary' },
        html('strong', {}, `${bucket}/${nameOf(key)} `),
        summary(versions.length),
      ),
      cards.length > 0 && html('div', { class: 'versions' }, cards),
      explained !== undefined && replicas(explained.replicas, explained.preferenceList, held),
      unshown.length > 0 &&
        html(
          'ul',
          { class: 'letters' },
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
      versions.length > 0 && this.#deletion(found, asks),
    ]
  }

  #version(found: Found, version: Version, letter: string | undefined, asks: Asks): Node {
    const { value, contentType, contentEncoding, meta } = version
    const { kind, text, isCut } = readable(value, contentType, contentEncoding)
    const marks = [
      contentType,
      contentEncoding,
      kind === 'bytes' && 'shown in hex',
      ...Object.entries(meta).map(([name, mark]) => `${name}: ${mark}`),
    ]
    const isEdited = asks?.to === 'edit' && asks.version === version
    return html(
      'article',
      { class: 'version' },
      html(
        'header',
        {},
        letter !== undefined && html('b', { class: 'letter' }, letter),
        html('span', {}, `${sizeText(value)}, ${lifeText(version)}`),
      ),
      html('small', {}, marks.filter(Boolean).join(' · ')),
      isEdited
        ? this.#editor(found, version, asks.why)
        : html('pre', { tabindex: 0, 'aria-label': 'The value' }, text),
      isCut &&
        !isEdited &&
        html('p', { class: 'note' }, 'This is its beginning. Download it to see the rest.'),
      !isEdited && this.#choices(found, version, asks),
    )
  }

  #choices(found: Found, version: Version, asks: Asks): Node {
    const button = (text: string, does: () => void) =>
      html('button', { type: 'button', class: 'quiet', onclick: does }, text)
    if (asks?.to === 'keep' && asks.version === version)
      return html(
        'div',
        { class: 'row' },
        html(
          'span',
          {},
          `The other ${found.versions.length === 2 ? 'one goes' : `${found.versions.length - 1} go`}.`,
        ),
        html(
          'button',
          { type: 'button', class: 'main', onclick: () => void this.#write(found, version) },
          'Keep this one',
        ),
        button('Cancel', () => this.#ask(undefined)),
      )
    const isText = version.contentEncoding === undefined && textIn(version.value) !== undefined
    return html(
      'div',
      { class: 'row' },
      found.versions.length > 1 && button('Keep this one …', () => this.#ask({ to: 'keep', version })),
      isText &&
        button(found.versions.length > 1 ? 'Merge by hand …' : 'Edit …', () =>
          this.#ask({ to: 'edit', version, why: undefined }),
        ),
      button('Download', () => download(found.key, version)),
    )
  }

  #editor(found: Found, version: Version, why: string | undefined): Node {
    const text = textIn(version.value)!
    const laidOut = reindented(text)
    const submit = (event: SubmitEvent) => {
      event.preventDefault()
      const typed = `${new FormData(event.target as HTMLFormElement).get('value')}`.replaceAll('\r\n', '\n')
      const wasJson = laidOut !== undefined
      if (wasJson && !isJson(typed))
        return this.#ask({
          to: 'edit',
          version,
          why: 'This is no JSON any more, and it was. Nothing was written.',
        })
      // Single-line JSON is written back as a single line.
      const written = wasJson && !text.includes('\n') ? compacted(typed) : typed
      void this.#write(found, { ...version, value: new TextEncoder().encode(written) })
    }
    return html(
      'form',
      { onsubmit: submit },
      html(
        'textarea',
        {
          id: `edit-${this.#edits}`,
          name: 'value',
          rows: 12,
          spellcheck: 'false',
          'aria-label': 'The new value',
        },
        laidOut ?? text,
      ),
      why !== undefined && html('p', { class: 'refused', role: 'alert' }, why),
      html(
        'p',
        { class: 'note' },
        found.versions.length > 1
          ? `It takes the place of all ${found.versions.length} versions.`
          : 'It takes the place of this version.',
      ),
      html(
        'div',
        { class: 'row' },
        html('button', { class: 'main' }, 'Write'),
        html('button', { type: 'button', class: 'quiet', onclick: () => this.#ask(undefined) }, 'Cancel'),
      ),
    )
  }

  #deletion(found: Found, asks: Asks): Node {
    const button = (text: string, name: string, does: () => void) =>
      html('button', { type: 'button', class: name, onclick: does }, text)
    if (asks?.to !== 'delete')
      return html(
        'div',
        { class: 'row' },
        button('Delete the key …', 'quiet', () => this.#ask({ to: 'delete' })),
      )
    return html(
      'div',
      { class: 'row' },
      html('span', {}, 'It is gone for all clients then.'),
      button('Delete it', 'danger', () => void this.#do(found, 'Deleted.', () => remove(found))),
      button('Cancel', 'quiet', () => this.#ask(undefined)),
    )
  }

  #ask(asks: Asks): void {
    if (this.#shown.is !== 'found') return
    if (asks?.to === 'edit' && asks.why === undefined) this.#edits++
    this.#show({ ...this.#shown, asks, note: undefined })
  }

  #write(found: Found, version: Version): Promise<void> {
    return this.#do(found, 'Written.', () => replace(found, version))
  }

  async #do(found: Found, done: string, what: () => Promise<void>): Promise<void> {
    try {
      await what()
      this.#show({
        is: 'found',
        found: await lookUp(found.bucket, found.key),
        asks: undefined,
        note: { mood: 'done', text: done },
      })
    } catch (error) {
      // Keeps the user's input.
      if (this.#shown.is === 'found')
        this.#show({ ...this.#shown, note: { mood: 'refused', text: (error as Error).message } })
    }
  }

  async #lookUp(bucket: string, key: Key): Promise<void> {
    if (typeof key === 'string')
      history.replaceState(null, '', `#${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`)
    // It may have been chosen from a list.
    const field = document.querySelector<HTMLInputElement>('#look-up-key')
    if (field !== null) field.value = nameOf(key)
    this.#show({ is: 'busy', what: 'Asking its owners …' })
    await lookUp(bucket, key).then(
      (found) => this.#show({ is: 'found', found, asks: undefined, note: undefined }),
      (error: Error) => this.#show({ is: 'failed', why: error.message }),
    )
  }

  async #list(bucket: string, prefix: string, cursor?: string): Promise<void> {
    history.replaceState(null, '', `#${encodeURIComponent(bucket)}`)
    await listKeys(bucket, prefix, cursor).then(
      (keys) => this.#show({ is: 'keys', keys }),
      (error: Error) => this.#show({ is: 'failed', why: error.message }),
    )
  }

  #show(shown: Shown): void {
    this.#shown = shown
    this.#changed(shown.is === 'found' ? shown.found : undefined)
  }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return ''
  }
}

function summary(versions: number): string {
  if (versions === 0) return 'holds nothing.'
  if (versions === 1) return 'has one value.'
  return `has ${count(versions, 'sibling')} that nobody has merged yet. Keep one, or write what they amount to.`
}

function replicas(
  all: readonly Replica[],
  preferences: readonly { readonly name: string; readonly owner: boolean }[],
  held: readonly (readonly string[])[],
): Node {
  const owners = new Set(preferences.filter(({ owner }) => owner).map(({ name }) => name))
  const head = (text: string) => html('th', { scope: 'col' }, text)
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
    { class: 'replicas' },
    html('thead', {}, html('tr', {}, head('Replica'), head('As'), head('Holds'))),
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
