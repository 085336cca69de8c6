/**
 * An edit, merge or deletion that waits for the user. It belongs to the state of the key that the user saw when it
 * began. If the key changes, the user's input stays, and nothing is written until they have decided what to do.
 * The text and the context always come from one read: a newer context with the older text would undo a write. A
 * document is the exception: its changes merge, so only those that the edit would undo need a decision.
 */
import { isJson } from '../../common/encoding/json-scan.js'
import { timeText } from '../../diagnostics/storage/replicas.js'
import { button, type Child, focus, html, mayDiscard, refusal, submitted } from '../dom.js'
import {
  hasDocument,
  InexactPutError,
  isStillDocument,
  lastToExpire,
  OverlapError,
  objectText,
  writeDocument,
} from './document-edit.js'
import { editable, rebased } from './draft.js'
import { Editor } from './editor.js'
import { ExpiryField } from './expiry-field.js'
import { FileField } from './file-field.js'
import { type Found, isSame, isSameVersion, read, remove, replace, type Version } from './keys.js'
import { shownValue, textIn } from './value-text.js'

export type Intent =
  { readonly to: 'keep' | 'edit' | 'upload'; readonly version: Version } | { readonly to: 'delete' }

interface Listener {
  changed(): void
  /** The key is no longer what the page shows. */
  outdated(): void
  /** `done` says what was done. Undefined if the user has cancelled. */
  ended(done: string | undefined): void
}

const WORDS = {
  edit: { title: 'The new value', does: 'Write', done: 'Written' },
  upload: { title: 'The new value', does: 'Write', done: 'Written' },
  keep: { title: 'The value to keep', does: 'Keep this one', done: 'Written' },
  delete: { title: 'Delete the key', does: 'Delete it', done: 'Deleted' },
} as const

const UNAPPLIED = 'Your edit cannot be merged, so the editor now has the current value. You had typed:'

const FROM_CURRENT = 'Continue from the current value'

const NO_CHANGE =
  'The document is in use, so it must stay a JSON object. Nothing was written. To store another kind of value, delete the key first.'

export class KeyAction {
  readonly #listener: Listener
  readonly #expiry: ExpiryField
  #intent: Intent
  /** The state that is to be replaced. */
  #seen: Found
  #editor: Editor | undefined
  readonly #file: FileField | undefined
  /** Typed texts that could not be applied to a newer value. */
  readonly #unapplied: string[] = []
  /** Why the last write was not made. */
  #refusal: Error | undefined
  #isWriting = false

  constructor(intent: Intent, seen: Found, listener: Listener) {
    this.#intent = intent
    this.#seen = seen
    this.#listener = listener
    this.#expiry = new ExpiryField(listener.changed)
    if (intent.to === 'edit') this.#editor = new Editor(editable(textIn(intent.version.value)!).shown, false)
    if (intent.to === 'upload') this.#file = new FileField(listener.changed, () => hasDocument(this.#seen))
  }

  get hasUnsavedText(): boolean {
    return Boolean(
      this.#editor?.isEdited ||
        this.#file?.isChosen ||
        this.#expiry.ttl !== undefined ||
        this.#unapplied.length,
    )
  }

  /** What keeping a sibling does to this one. Undefined for other actions, and for a version that came later. */
  fateOf(version: Version): 'stays' | 'is discarded' | undefined {
    const intent = this.#intent
    const isIt = (one: Version) => (one.document && version.document) || isSameVersion(one, version)
    if (intent.to !== 'keep' || !this.#seen.versions.some(isIt)) return undefined
    const documents = this.#seen.versions.filter(({ document }) => document).length
    return (documents > 1 ? isSameVersion(intent.version, version) : isIt(intent.version))
      ? 'stays'
      : 'is discarded'
  }

  /** `found` is the state that the page shows beside it. `describe` tells a version from its siblings. */
  panel(found: Found, describe: (version: Version, among: readonly Version[]) => Child[]): Node {
    const [intent, error] = [this.#intent, this.#refusal]
    const { title, does } = WORDS[intent.to]
    const merges = intent.to !== 'delete' && isStillDocument(this.#seen, found)
    // While it writes, the change may be its own.
    const hasChanged = !this.#isWriting && !merges && !isSame(found, this.#seen)
    const overlaps = merges && error instanceof OverlapError
    return html(
      'form',
      { id: 'action', class: 'version action', onsubmit: submitted(() => void this.#write(false)) },
      html('h3', {}, title),
      this.#editor?.panel(title, this.#isWriting),
      intent.to === 'keep' && [
        ...describe(intent.version, this.#seen.versions),
        html('pre', { tabindex: 0, 'aria-label': title }, shownValue(intent.version).text),
      ],
      intent.to === 'upload' && this.#file!.panel(intent.version),
      intent.to !== 'delete' && this.#expiry.panel(this.#usualExpiry(intent.version, found)),
      html('p', { class: 'note' }, this.#effect()),
      html(
        'div',
        { id: 'decision', class: 'stack' },
        !overlaps && refusal(error?.message),
        (hasChanged || overlaps) && this.#choices(found, overlaps ? error : undefined),
        html(
          'div',
          { id: 'confirmation', class: 'row' },
          html(
            'button',
            { class: intent.to === 'delete' ? 'danger' : 'main', disabled: hasChanged || this.#isWriting },
            does,
          ),
          button('Cancel', () => mayDiscard(this.hasUnsavedText) && this.#listener.ended(undefined)),
        ),
      ),
      this.#unapplied.length > 0 && html('p', { class: 'notice is-soon', role: 'alert' }, UNAPPLIED),
      this.#unapplied.map((text) => html('pre', { tabindex: 0, 'aria-label': 'Your earlier text' }, text)),
    )
  }

  /** What `#send` stores if the user chooses none. */
  #usualExpiry(version: Version, found: Found): string {
    const giver = expiryGiver(version, found)
    if (giver === undefined || this.#seen.versions.length === 0) return 'As the bucket says'
    const isOwn = found.versions.length === 1 || (!hasDocument(found) && isSameVersion(giver, version))
    const when = giver.expiresAt === undefined ? 'never' : timeText(giver.expiresAt)
    return `${isOwn ? 'As before' : 'With the last sibling'}: ${when}`
  }

  #effect(): string {
    const intent = this.#intent
    if (intent.to === 'delete') return 'This deletes the key for all clients.'
    const { length } = this.#seen.versions
    if (length === 0) return 'It creates the key again.'
    if (intent.to === 'keep' && !intent.version.document)
      return `The other ${length === 2 ? 'sibling is' : `${length - 1} siblings are`} discarded.`
    if (intent.to === 'upload' && intent.version.document)
      return `A file replaces every field${length > 1 ? ' and all siblings' : ''}. It undoes what other clients have changed since you downloaded it.`
    if (length === 1 && intent.version.document)
      return 'Only the fields that you edit are written. Other clients’ changes stay.'
    const place = `It takes the place of ${length === 1 ? 'one version' : `${length} versions`}`
    return `${place}${intent.version.document ? ', with this document’s changes until then' : ''}.`
  }

  #choices(found: Found, overlap: OverlapError | undefined): Node {
    const isGone = found.versions.length === 0
    const isDeletion = this.#intent.to === 'delete'
    const what = isGone ? 'The key was deleted or has expired' : 'The key has changed'
    const words = isGone ? 'Create it again' : FROM_CURRENT
    const onward =
      isGone !== isDeletion ? button(words, () => this.#accept(found)) : !isGone && this.#continuation(found)
    const [anyway, effect] = this.#anyway(found, overlap)
    return html(
      'div',
      { class: 'notice is-soon stack' },
      html('p', { role: 'alert' }, overlap?.message ?? `${what} since you began.`),
      html('div', { class: 'row' }, onward, anyway && button(anyway, () => this.#force())),
      effect && html('small', {}, effect),
    )
  }

  /** The way out for a key that changes faster than anybody can confirm: the words of its button, and what it does. */
  #anyway(found: Found, overlap: OverlapError | undefined): string[] {
    if (found.versions.length === 0 || found.bucket.atomic) return []
    if (this.#intent.to === 'delete')
      return [
        isStillDocument(this.#seen, found) ? 'Delete it with its changes' : 'Delete only what I saw before',
      ]
    if (overlap instanceof InexactPutError)
      return ['Write anyway', 'A change that arrives during your write then becomes a sibling.']
    if (overlap) return ['Write anyway', 'Writing anyway overwrites those changes. It makes no sibling.']
    if (hasDocument(found)) return []
    return [
      'Write anyway',
      'Writing anyway makes a sibling. In a bucket that shows only the newest version, it hides the other write.',
    ]
  }

  /** The button that moves an outdated edit to this state. */
  #continuation(found: Found): Child {
    const intent = this.#intent
    if (intent.to === 'delete' || intent.to === 'keep' || this.#isWriting || isSame(found, this.#seen))
      return false
    const successor = successorOf(intent.version, this.#seen, found)
    const [first, second] = found.versions
    const theirs = successor && successor.contentEncoding === undefined ? textIn(successor.value) : undefined
    const isMoved = intent.to === 'upload' ? successor !== undefined : theirs !== undefined
    const words = isMoved && !second ? FROM_CURRENT : `Continue with your ${this.#file ? 'file' : 'text'}`
    return button(words, () => {
      if (theirs !== undefined && this.#editor) this.#rebase(textIn(intent.version.value)!, theirs)
      else if (this.#editor) this.#editor.isEdited = true
      // The write to a document is the difference from it.
      const version = isMoved ? successor! : !second && first!.document ? first! : intent.version
      this.#intent = { to: intent.to, version }
      this.#accept(found)
    })
  }

  #rebase(base: string, theirs: string): void {
    const merged = rebased(base, this.#text(base), theirs)
    // The merged text may have other line ends than the version.
    const shown = merged && editable(merged).shown
    const fits = shown !== undefined && editable(theirs).toStored(shown) === merged
    const { isEdited, text } = this.#editor!
    if (!fits && isEdited) this.#unapplied.push(text)
    this.#editor = new Editor(fits ? shown : editable(theirs).shown, fits && isEdited)
  }

  #accept(found: Found): void {
    this.#seen = found
    this.#refusal = undefined
    this.#listener.changed()
    focus('.action textarea, #confirmation .quiet')
  }

  /** Its button does not submit the form, so the browser has not checked the fields. */
  #force(): void {
    if (document.querySelector<HTMLFormElement>('#action')!.reportValidity()) void this.#write(true)
  }

  async #write(isForced: boolean): Promise<void> {
    if (this.#isWriting) return
    const mayMakeSibling = isForced && this.#refusal instanceof InexactPutError
    this.#isWriting = true
    this.#refusal = undefined
    this.#listener.changed()
    try {
      await this.#send(isForced, mayMakeSibling)
      this.#listener.ended(WORDS[this.#intent.to].done)
    } catch (error) {
      this.#isWriting = false
      this.#refusal = error as Error
      this.#listener.changed()
    }
  }

  async #send(isForced: boolean, mayMakeSibling: boolean): Promise<void> {
    const [intent, seen, { ttl }] = [this.#intent, this.#seen, this.#expiry]
    const version = intent.to !== 'delete' && this.#edited(intent.version)
    const text = version && version.contentEncoding === undefined && objectText(version.value)
    if (intent.to !== 'delete' && hasDocument(seen) && text)
      if (await writeDocument({ seen, version: intent.version, text, ttl, isForced, mayMakeSibling })) return
    const now = await read(seen.bucket, seen.key)
    // No context stays current for a document that is in use.
    if (!version && isForced && isStillDocument(seen, now))
      return await remove({ ...now, context: undefined })
    // The page may lag, and in a bucket that shows only the newest version the context protects nothing.
    const isCurrent = isSame(now, seen)
    if (!isCurrent && (!isForced || (version && hasDocument(now)))) {
      this.#listener.outdated()
      throw new Error(
        version && isStillDocument(seen, now)
          ? NO_CHANGE
          : 'Another client changed the key first. Nothing was written.',
      )
    }
    if (intent.to === 'delete' || !version) return await remove(seen)
    const { expiresAt } = expiryGiver(intent.version, now) ?? version
    // The newer context covers touches too. A sibling gets the expiry that was shown, whatever came between.
    const kept = { ...version, expiresAt }
    await (isCurrent ? replace(now, kept, ttl) : replace(seen, kept, ttl, { keepExpiry: undefined }))
  }

  /** The stored text with the user's edit. */
  #text(stored: string): string {
    return this.#editor?.isEdited ? editable(stored).toStored(this.#editor.text) : stored
  }

  /** The version that the form shows. Throws if JSON has become something else. */
  #edited(version: Version): Version {
    if (this.#intent.to === 'keep') return version
    const edited = this.#file?.appliedTo(version) ?? {
      ...version,
      value: new TextEncoder().encode(this.#text(textIn(version.value)!)),
    }
    if (shownValue(version).kind === 'json' && !isJson(textIn(edited.value) ?? ''))
      throw new Error(
        `The value was JSON, and your ${this.#file ? 'file' : 'text'} is not. Nothing was written.`,
      )
    return edited
  }
}

/** The version whose expiry a write of `chosen` keeps: that one as it is now, or else the last to expire. */
function expiryGiver(chosen: Version, now: Found): Version | undefined {
  if (now.versions.length === 0) return undefined
  const own = !hasDocument(now) && now.versions.find((one) => isSameVersion(one, chosen))
  return own || lastToExpire(now)
}

/**
 * What has become of a version, if that is certain. Only there can an edit of it be applied: a sibling never had its
 * fields, and a merge would take them for deleted.
 */
function successorOf(version: Version, seen: Found, { versions }: Found): Version | undefined {
  const own = versions.find((one) => isSameVersion(one, version))
  if (own !== undefined) return own
  if (seen.versions.length <= 1 && versions.length === 1) return versions[0]
  const documents = versions.filter(({ document }) => document)
  return version.document && documents.length === 1 ? documents[0] : undefined
}
