/**
 * An edit, merge or deletion that waits for the user. It belongs to the state of the key that the user saw when it
 * began. If the key changes, the user's input stays, and nothing is written until they have decided what to do.
 * The text and the context always come from one read: a newer context with the older text would undo a write.
 */
import { isJson } from '../../common/encoding/json-scan.js'
import { timeText } from '../../diagnostics/storage/replicas.js'
import { button, type Child, focus, html, submitted } from '../dom.js'
import { editable, rebased } from './draft.js'
import { type Found, isSame, read, remove, replace, type Version } from './keys.js'
import { readable, textIn } from './value-text.js'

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

const OVERLAP = 'Your edit cannot be merged, so the editor now has the current value. You had typed:'

let actions = 0

export class KeyAction {
  /** A new id replaces the editor, which otherwise keeps its text. */
  #id = `action-${actions++}`
  readonly #listener: Listener
  #intent: Intent
  /** The state that is to be replaced. */
  #seen: Found
  /** Restores the editor if the page had to show something else for a while. */
  #typed: string | undefined
  /** Typed text that could not be applied to a newer value. */
  #unapplied: string | undefined
  #refusal: string | undefined
  #isWriting = false

  constructor(intent: Intent, seen: Found, listener: Listener) {
    this.#intent = intent
    this.#seen = seen
    this.#listener = listener
  }

  get hasUnsavedText(): boolean {
    return (this.#typed ?? this.#unapplied) !== undefined
  }

  /** `found` is the state that the page shows beside it. */
  panel(found: Found): Node {
    const { to } = this.#intent
    // While it writes, the change may be its own.
    const hasChanged = !this.#isWriting && !isSame(found, this.#seen)
    return html(
      'form',
      { id: this.#id, class: 'version action', onsubmit: submitted(() => void this.#write(true)) },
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
      this.#unapplied !== undefined && [
        html('p', { class: 'notice is-soon', role: 'alert' }, OVERLAP),
        html('pre', { tabindex: 0, 'aria-label': 'Your earlier text' }, this.#unapplied),
      ],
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
      this.#typed ?? editable(text).shown,
    )
  }

  #effect(): string {
    const intent = this.#intent
    if (intent.to === 'delete') return 'This deletes the key for all clients.'
    const { length } = this.#seen.versions
    if (length === 0) return 'It creates the key again, with the bucket’s default TTL if there is one.'
    const { expiresAt } = intent.version
    const place = length === 1 ? 'takes the place of one version' : `takes the place of ${length} versions`
    const end = expiresAt === undefined ? 'does not expire' : `expires ${timeText(expiresAt)}`
    return `It ${place}, and ${end}.`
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
            'Writing anyway makes a sibling. In a bucket that shows only the newest version, it hides the other write.',
          ),
      ]
    const words = isGone ? 'Create it again' : 'Continue from the current value'
    const onward =
      isGone !== isDeletion
        ? button(words, () => this.#accept(found))
        : found.versions.length === 1 && this.continuation(words, found, found.versions[0]!)
    return html(
      'div',
      { class: 'notice is-soon stack' },
      html('p', { role: 'alert' }, `${what} since you began.`),
      html('div', { class: 'row' }, onward, anyway),
    )
  }

  /** The button that moves an outdated edit to this version, if that is text. */
  continuation(words: string, found: Found, version: Version): Child {
    const intent = this.#intent
    const theirs = version.contentEncoding === undefined ? textIn(version.value) : undefined
    if (intent.to !== 'edit' || theirs === undefined || this.#isWriting || isSame(found, this.#seen))
      return false
    return button(words, () => {
      const base = textIn(intent.version.value)!
      const merged = rebased(base, this.#text(base), theirs)
      // The merged text may have other line ends than the version.
      const shown = merged && editable(merged).shown
      const fits = shown !== undefined && editable(theirs).toStored(shown) === merged
      if (!fits) this.#unapplied = this.#typed
      this.#typed = fits ? shown : undefined
      this.#intent = { to: 'edit', version }
      this.#accept(found)
    })
  }

  #accept(found: Found): void {
    // The expiry of a key that is gone may have passed.
    if (this.#intent.to !== 'delete' && found.versions.length === 0) {
      const { expiresAt: _, ...version } = this.#intent.version
      this.#intent = { ...this.#intent, version }
    }
    this.#id = `action-${actions++}`
    this.#seen = found
    this.#refusal = undefined
    this.#listener.changed()
    focus('.action textarea, .action .quiet')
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

  /** The stored text with the user's edit. */
  #text(stored: string): string {
    return this.#typed === undefined ? stored : editable(stored).toStored(this.#typed)
  }

  /** Throws if JSON has become something else. */
  #edited(version: Version): Version {
    const stored = textIn(version.value)!
    const text = this.#text(stored)
    if (readable(version.value, version.contentType).kind === 'json' && !isJson(text))
      throw new Error('The value was JSON, and your text is not. Nothing was written.')
    return { ...version, value: new TextEncoder().encode(text) }
  }
}
