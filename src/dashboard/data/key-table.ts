/** A page of a bucket's keys with their fields or previews of their values. */

import { escaped, INVISIBLE } from '../../common/encoding/json-scan.js'
import { bytesText, count, longDuration } from '../../diagnostics/amounts.js'
import { timeText } from '../../diagnostics/storage/replicas.js'
import { addressOf, go, type Place } from '../address.js'
import { button, type Child, columnHead, html } from '../dom.js'
import { columnsOf } from './columns.js'
import { missHint, type Range } from './filter.js'
import type { ListFollower } from './followers.js'
import type { Key, Keys, Version } from './keys.js'
import { nameOf, visible } from './names.js'
import { cached, textIn } from './value-text.js'

const PREVIEW_LETTERS = 240

/** The name as `rotunda list` prints it. If that is in base64, its text comes first. */
export function shownName(name: Key): Child {
  const listed = nameOf(name)
  if (listed === name || typeof name !== 'string') return listed
  return html('span', { class: 'odd' }, `${visible(name)} `, html('small', {}, listed))
}

const columnsIn = cached(({ values }: Keys) => columnsOf(values))

/** The browser keeps the user's choice of columns for each bucket. */
function chosenColumns({ bucket }: Place, page: Keys, changed: () => void): [readonly string[], Child] {
  const { offered, usual } = columnsIn(page)
  const item = `rotunda-columns ${addressOf({ bucket })}`
  const own: string[] | null = JSON.parse(localStorage.getItem(item) ?? 'null')
  const all = [...new Set([...offered, ...(own ?? [])])]
  const chosen = all.filter((name) => (own ?? usual).includes(name))
  const choose = (names: readonly string[] | null) => {
    localStorage.setItem(item, JSON.stringify(names))
    changed()
  }
  const toggles = all.map((name) => {
    const isOn = chosen.includes(name)
    const onclick = () => choose(isOn ? chosen.filter((one) => one !== name) : [...chosen, name])
    return html('button', { class: 'quiet', 'aria-pressed': `${isOn}`, onclick }, visible(name))
  })
  const chooser = html(
    'details',
    { id: 'columns' },
    html('summary', {}, `Columns: ${chosen.length} of ${count(all.length, 'field')}`),
    html('div', { class: 'row' }, toggles, own !== null && button('Reset', () => choose(null), 'plain')),
  )
  return offered.length > 0 ? [chosen, chooser] : [[], undefined]
}

export function keyTable(place: Place, page: Keys, changed: () => void): Child[] {
  const { keys, values } = page
  const [columns, chooser] = chosenColumns(place, page, changed)
  const hasExpiry = values.flat().some(({ expiresAt }) => expiresAt !== undefined)
  const row = (key: Key, at: number) => {
    const href = addressOf({ ...place, key, isNew: false })
    const link = { href, 'aria-current': href === addressOf(place) && 'true' }
    const [versions, fields] = [values[at]!, columnsIn(page).rows[at]]
    return html(
      'tr',
      {
        id: addressOf({ key }),
        onclick: ({ target }: Event) => (target as Element).closest('a') || location.assign(href),
      },
      html('th', { scope: 'row' }, html('a', link, shownName(key))),
      fields && columns.length > 0
        ? columns.map((name) => html('td', {}, cell(fields.get(name))))
        : html('td', { class: 'preview', colspan: columns.length || 1 }, preview(versions)),
      hasExpiry && expiry(versions),
      html('td', { class: 'size' }, bytesText(versions.reduce((sum, { value }) => sum + value.length, 0))),
    )
  }
  const head = html(
    'tr',
    {},
    columnHead('Key'),
    columns.length > 0 ? columns.map((name) => columnHead(visible(name), 'field')) : columnHead('Value'),
    hasExpiry && columnHead('Expires', 'expiry'),
    columnHead('Size', 'size'),
  )
  const table = html('table', { class: 'keys' }, html('thead', {}, head), html('tbody', {}, keys.map(row)))
  return [chooser, html('div', { id: 'records' }, table)]
}

function shortened(text: string): string {
  return (
    text.slice(0, PREVIEW_LETTERS).replace(INVISIBLE, escaped) + (text.length > PREVIEW_LETTERS ? '…' : '')
  )
}

/** A string shows as its text, unless that would hide spaces. Other JSON shows as code. */
function cell(json: string | undefined): Child {
  if (json === undefined) return undefined
  const string: string = json.startsWith('"') ? JSON.parse(json) : ''
  const isText = /^\S(.*\S)?$/.test(string)
  const text = shortened(isText ? string : json)
  return html(isText ? 'span' : 'code', { title: text, class: /^[{[]/.test(json) && 'note' }, text)
}

const previewOf = cached(({ value, contentEncoding }: Version) => {
  const text = contentEncoding === undefined ? textIn(value) : undefined
  return text && shortened(text)
})

function preview(versions: readonly Version[]): Child {
  if (versions.length !== 1) return html('b', { class: 'tag is-soon' }, count(versions.length, 'sibling'))
  const [text, { contentType, contentEncoding }] = [previewOf(versions[0]!), versions[0]!]
  return text === undefined
    ? html('b', { class: 'tag' }, contentEncoding ?? contentType)
    : html('code', {}, text)
}

/** A key lasts as long as any of its versions. */
function expiry(versions: readonly Version[]): Node {
  const last = versions
    .map(({ expiresAt }) => expiresAt)
    .sort()
    .at(-1)
  const text = last ? `in ${longDuration((Date.parse(last) - Date.now()) / 1_000)}` : 'never'
  return html('td', { class: 'expiry', title: last && timeText(last) }, text)
}

export function emptyText({ cursor, reverse: _, ...bounds }: Range, page: Keys): string {
  if (page.cursor != null) return 'This page has no keys, but the next may have some.'
  if (cursor !== undefined) return 'There are no more keys.'
  return Object.keys(bounds).length > 0
    ? `No key matches. ${missHint(bounds) ?? ''}`.trim()
    : 'This bucket has no keys.'
}

export function pager(place: Place, { range, keys: page }: ListFollower): Node {
  const step = (words: string, cursor: string | undefined) => {
    const onclick = () => {
      if (cursor != null) go({ ...place, range: { ...range, cursor } })
    }
    // A disabled button would lose the focus.
    return html('button', { class: 'quiet', 'aria-disabled': `${cursor == null}`, onclick }, words)
  }
  return html(
    'nav',
    { id: 'pager', class: 'row', 'aria-label': 'Pages' },
    html('small', { role: 'status' }, page && `${count(page.keys.length, 'key')} shown`),
    step('First', range.cursor ? '' : undefined),
    step('Previous', page?.previous),
    step('Next', page?.cursor),
  )
}
