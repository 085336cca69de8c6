/**
 * An edit, merge or deletion that waits for the user. It belongs to the state of the key that the user saw when it
 * began. If the key changes, the user's input stays, and nothing is written until they have decided what to do.
 */
import { isJson, withoutSpaces } from '../common/encoding/json-scan.js'
import { timeText } from '../diagnostics/storage/replicas.js'
import { button, type Child, html } from './dom.js'
import { type Found, isSame, read, remove, replace, type Version } from './keys.js'
import { readable, reindented, textIn } from './value-text.js'

export type Intent = { readonly to: 'keep' | 'edit'; readonly version: Version } | { readonly to: 'delete' }

interface Listener {
  changed(): void
  /** The key is no longer what the page shows. */
  outdated(): void
  /** `done` says what was done. Undefined if the user has cancelled. */
  ended(done: string | undefined): void
}

const WORDS = {
  edit: { title: 'The new value', does: 'Write', done: 'Written' },
  keep: { title: 'The value to keep', does: 'Keep this one', done: 'Written' },
  delete: { title: 'Delete the key', does: 'Delete it', done: 'Deleted' },
} as const

let actions = 0

export class KeyAction {
  readonly #id = `action-${actions++}`
  readonly #listener: Listener
  #intent: Intent
  /** The state that is to be replaced. */
  #seen: Found
  /** Restores the editor if the page had to show something else for a while. */
  #typed: string | undefined
  #refusal: string | undefined
  #isWriting = false

  constructor(intent: Intent, seen: Found, listener: Listener) {
    this.#intent = intent
    this.#seen = seen
    this.#listener = listener
  }

  /** `found` is the state that the page shows beside it. */
  panel(found: Found): Node {
    const { to } = this.#intent
    // While it writes, the change may be its own.
    const hasChanged = !this.#isWriting && !isSame(found, this.#seen)
    const submit = (event: SubmitEvent) => {
      event.preventDefault()
      void this.#write(true)
    }
    return html(
      'form',
      { id: this.#id, class: 'version action', onsubmit: submit },
      html('h3', {}, WORDS[to].title),
      this.#value(),
      html('p', { class: 'note' }, this.#effect()),
      html(
        'div',
        { class: 'row' },
        html(
          'button',
          { class: to === 'delete' ? 'danger' : 'main', disabled: hasChanged || this.#isWriting },
          WORDS[to].does,
        ),
        button('Cancel', () => this.#listener.ended(undefined)),
      ),
      this.#refusal !== undefined && html('p', { class: 'refused', role: 'alert' }, this.#refusal),
      hasChanged && this.#choices(found),
    )
  }

  #value(): Child {
    const intent = this.#intent
    if (intent.to === 'delete') return undefined
    const { value, contentType, contentEncoding } = intent.version
    const label = { 'aria-label': WORDS[intent.to].title }
    if (intent.to === 'keep')
      return html('pre', { tabindex: 0, ...label }, readable(value, contentType, contentEncoding).text)
    const text = textIn(value)!
    const oninput = ({ target }: Event) => {
      this.#typed = (target as HTMLTextAreaElement).value
    }
    return html(
      'textarea',
      { rows: 12, spellcheck: 'false', oninput, ...label },
      this.#typed ?? reindented(text) ?? text,
    )
  }

  #effect(): string {
    const intent = this.#intent
    if (intent.to === 'delete') return 'This deletes the key for all clients.'
    const { length } = this.#seen.versions
    const { expiresAt } = intent.version
    const place = length === 1 ? 'takes the place of one version' : `takes the place of ${length} versions`
    const end = expiresAt === undefined ? 'does not expire' : `expires ${timeText(expiresAt)}`
    return `It ${length === 0 ? 'creates the key again' : place}, and ${end}.`
  }

  #choices(found: Found): Node {
    const isGone = found.versions.length === 0
    const isDeletion = this.#intent.to === 'delete'
    const what = isGone ? 'The key was deleted or has expired' : 'The key has changed'
    // The way out for a key that changes faster than anybody can confirm.
    const anyway = !isGone &&
      !found.bucket.atomic && [
        button(isDeletion ? 'Delete only what I saw before' : 'Write anyway', () => void this.#write(false)),
        !isDeletion &&
          html(
            'small',
            {},
            'The newer value then stays as a sibling, unless the bucket shows only the newest version.',
          ),
      ]
    return html(
      'div',
      { class: 'changed' },
      html('p', { role: 'alert' }, `${what} since you began.`),
      !(isGone && isDeletion) &&
        html(
          'div',
          { class: 'row' },
          button('Continue from the current value', () => this.#accept(found)),
          anyway,
        ),
    )
  }

  #accept(found: Found): void {
    const intent = this.#intent
    // An edit keeps the key's expiry, and the one from before may have passed.
    if (intent.to !== 'delete') {
      const { expiresAt: _, ...version } = intent.version
      const ends = found.versions.map(({ expiresAt }) => expiresAt)
      const expiresAt = ends.includes(undefined) ? undefined : ends.sort().at(-1)
      this.#intent = { ...intent, version: expiresAt === undefined ? version : { ...version, expiresAt } }
    }
    this.#seen = found
    this.#refusal = undefined
    this.#listener.changed()
  }

  async #write(onlyIfUnchanged: boolean): Promise<void> {
    if (this.#isWriting) return
    const [intent, seen] = [this.#intent, this.#seen]
    this.#isWriting = true
    this.#refusal = undefined
    this.#listener.changed()
    try {
      const version =
        intent.to === 'edit' ? this.#edited(intent.version) : intent.to === 'keep' && intent.version
      // The page may lag, and in a bucket that shows only the newest version the context protects nothing.
      if (onlyIfUnchanged && !isSame(await read(seen.bucket, seen.key), seen)) {
        this.#listener.outdated()
        throw new Error('Another client changed the key first. Nothing was written.')
      }
      await (version === false ? remove(seen) : replace(seen, version))
      this.#listener.ended(WORDS[intent.to].done)
    } catch (error) {
      this.#isWriting = false
      this.#refusal = (error as Error).message
      this.#listener.changed()
    }
  }

  /** Throws if JSON has become something else. */
  #edited(version: Version): Version {
    const typed = document.querySelector<HTMLTextAreaElement>(`#${this.#id} textarea`)!.value
    const text = textIn(version.value)!
    const wasJson = isJson(text)
    if (wasJson && !isJson(typed))
      throw new Error('The value was JSON, and your text is not. Nothing was written.')
    // Single-line JSON is written back as a single line.
    const written = wasJson && !text.includes('\n') ? withoutSpaces(typed) : typed
    return { ...version, value: new TextEncoder().encode(written) }
  }
}
