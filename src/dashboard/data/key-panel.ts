/** The chosen key. It shows its siblings and the replicas that hold them as they change, and lets the user resolve them. */
import { bytesText, count } from '../../diagnostics/amounts.js'
import {
  answerText,
  lettered,
  lifeText,
  type Replica,
  timeText as utcText,
  verdict,
  versionText,
} from '../../diagnostics/storage/replicas.js'
import { button, type Child, columnHead, focus, html, timeText } from '../dom.js'
import { KeyFollower } from './followers.js'
import { type Intent, KeyAction } from './key-action.js'
import { type Bucket, type Found, type Key, mayWrite, type Version } from './keys.js'
import { nameOf } from './names.js'
import { comparison } from './siblings.js'
import { shownValue } from './value-text.js'

export class KeyPanel {
  readonly follower: KeyFollower
  readonly #draw: () => void
  #action: KeyAction | undefined
  /** The outcome of the user's last action. */
  #done: string | undefined
  /** The key has had a value since it was looked up. */
  #hadValue = false

  constructor(bucket: Bucket, key: Key, changed: () => void) {
    this.follower = new KeyFollower(bucket, key, changed)
    this.#draw = changed
  }

  get hasUnsavedText(): boolean {
    return this.#action?.hasUnsavedText === true
  }

  panel(): Child[] {
    const { found, explained, failure } = this.follower
    if (found === undefined)
      return [html('p', { class: failure ? 'refused' : 'note' }, failure ?? 'Loading …')]
    const { bucket, versions } = found
    this.#hadValue ||= versions.length > 0
    const { versions: known, held } = lettered(explained?.replicas ?? [])
    const letterOf = (version: Version) => {
      const alike = known.filter(
        ({ version: { writtenAt, number, valueBytes } }) =>
          (bucket.atomic ? number === version.version : writtenAt === version.writtenAt) &&
          valueBytes === version.value.length,
      )
      return alike.length === 1 ? alike[0]!.letter : undefined
    }
    const letters = versions.map(letterOf)
    // Versions that a replica still holds, but that reads no longer return.
    const unshown = known.filter(({ letter }) => !letters.includes(letter))
    const cards = versions.map((version) =>
      this.#version(found, version, description(version, versions, letterOf, version.expiresAt)),
    )
    // The form has a field for the expiry, which need not be that of the version.
    const action = this.#action?.panel(found, (version, among) => description(version, among, letterOf))
    return [
      this.#done !== undefined && html('p', { class: 'done', role: 'status' }, this.#done),
      html(
        'p',
        { id: 'summary', role: 'status', class: versions.length > 1 ? 'notice is-soon' : 'note' },
        `This ${bucket.atomic ? 'atomic ' : ''}key ${summary(versions.length, this.#hadValue)}`,
      ),
      (action !== undefined || cards.length > 0) &&
        html('div', { id: 'versions', class: 'stack' }, action, cards),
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
          'small',
          {},
          `${verdict(explained.replicas, held)} Partition ${explained.partition}, marked in the cluster’s ring.`,
        ),
      versions.length > 0 &&
        action === undefined &&
        mayWrite(bucket) &&
        html(
          'div',
          { id: 'deletion', class: 'row' },
          button('Delete the key …', () => this.#begin({ to: 'delete' }, found), 'quiet refused'),
        ),
    ]
  }

  #version(found: Found, version: Version, described: readonly Child[]): Node {
    const { kind, text, isCut } = shownValue(version)
    const fate = this.#action?.fateOf(version)
    const hasSiblings = found.versions.length > 1
    const begin = (words: string, to: 'keep' | 'edit' | 'upload') =>
      this.#action === undefined &&
      mayWrite(found.bucket) &&
      button(words, () => this.#begin({ to, version }, found))
    return html(
      'article',
      { class: 'version' },
      fate && html('b', { class: fate === 'stays' ? 'done' : 'refused' }, `This one ${fate}`),
      described,
      html('pre', { tabindex: 0, 'aria-label': 'The value' }, text),
      isCut && html('p', { class: 'note' }, 'Only the start is shown. Download it to see the rest.'),
      html(
        'div',
        { class: 'row' },
        hasSiblings && begin('Keep this one …', 'keep'),
        kind !== 'bytes' && begin(hasSiblings ? 'Merge by hand …' : 'Edit …', 'edit'),
        (kind === 'bytes' || isCut) && begin('Replace …', 'upload'),
        button('Download', () => download(found.key, version)),
      ),
    )
  }

  #begin(intent: Intent, found: Found): void {
    const action: KeyAction = new KeyAction(intent, found, {
      changed: () => this.#draw(),
      outdated: () => this.follower.refresh(),
      ended: (done) => {
        if (this.#action !== action) return
        this.#action = undefined
        // With the time, because later changes by others show below it.
        this.#done = done && `${done} at ${timeText(Date.now())}.`
        // Also where the key cannot be watched.
        if (done !== undefined) this.follower.refresh()
        this.#draw()
        focus('#key h2')
      },
    })
    this.#action = action
    this.#done = undefined
    this.#draw()
    focus('.action textarea, #confirmation .quiet')
    // The button that was pressed may be far below.
    for (const part of ['#action', '#action h3'])
      document.querySelector(part)?.scrollIntoView({ block: 'nearest' })
  }
}

/** Its letter, origin and headers, and where it differs from the first of its siblings. */
function description(
  version: Version,
  among: readonly Version[],
  letterOf: (version: Version) => string | undefined,
  expiresAt?: string,
): Child[] {
  const { value, contentType, contentEncoding, meta } = version
  const marks = [
    version.document && 'document',
    contentType,
    contentEncoding,
    shownValue(version).kind === 'bytes' && 'shown in hex',
    ...Object.entries(meta).map(([name, mark]) => `${name}: ${mark}`),
  ]
  const [letter, other] = [letterOf(version), among.find((one) => one !== version)]
  return [
    html(
      'p',
      {},
      letter !== undefined && html('b', { class: 'letter' }, letter),
      html('span', {}, ` ${bytesText(value.length)}, ${originText({ ...version, expiresAt })}`),
    ),
    html('small', {}, marks.filter(Boolean).join(' · ')),
    other &&
      comparison(version, other, letterOf(other) ?? `the ${other === among[0] ? 'first' : 'second'} sibling`),
  ]
}

function originText({ writtenAt, version, expiresAt }: Version): string {
  if (writtenAt !== undefined) return lifeText({ writtenAt, ...(expiresAt && { expiresAt }) })
  return `version ${version}${expiresAt === undefined ? '' : `, expires ${utcText(expiresAt)}`}`
}

function summary(versions: number, hadValue: boolean): string {
  if (versions === 0)
    return hadValue ? 'holds nothing any more: it was deleted or has expired.' : 'holds nothing.'
  if (versions === 1) return 'has one value.'
  return `has ${count(versions, 'sibling')} from concurrent writes. Keep one, or merge them.`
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
    { class: 'replicas' },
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
