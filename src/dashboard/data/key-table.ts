/** A page of a bucket's keys with previews of their values, and the form that narrows it to a range or a query. */

import type { IndexJson } from '../../common/status/cluster-json.js'
import { bytesText, count } from '../../diagnostics/amounts.js'
import { fieldLabel, indexStateText } from '../../diagnostics/storage/indexes.js'
import { addressOf, go, type Place } from '../address.js'
import { type Child, checkbox, columnHead, html, submitted, textField } from '../dom.js'
import type { ListFollower } from './followers.js'
import { GROUPED, type Key, type Keys, nameOf, type Range, type Version } from './keys.js'
import { textIn } from './value-text.js'

const PREVIEW_BYTES = 240

export function rangeForm(place: Place, { range, indexes }: ListFollower): Node {
  const text = (name: keyof Range, words: string) => textField(words, { name, value: range[name] })
  const { prefix, cursor: _, ...filters } = range
  const inUse = Object.keys(filters).length
  const query = [
    indexChoice(indexes, range),
    text('equals', 'Equals'),
    text('from', 'From'),
    text('below', 'Below'),
    text('startsWith', 'Starts with'),
    ...indexes.map((one) => !one.ready && html('small', {}, `${fieldLabel(one)}: ${indexStateText(one)}`)),
  ]
  const reverse = checkbox('Reverse', { name: 'reverse', checked: range.reverse })
  return html(
    'form',
    { id: 'range', class: 'row fields', onsubmit: submitted((range) => go({ ...place, range })) },
    textField('', { name: 'prefix', value: prefix, placeholder: 'Search by key prefix' }),
    html('button', { class: 'quiet' }, 'Search'),
    html(
      'details',
      {},
      html(
        'summary',
        {},
        indexes.length > 0 ? 'Range and query' : 'Range',
        inUse > 0 && html('b', { class: 'tag' }, 'in use'),
      ),
      html('div', { class: 'row' }, text('start', 'From key'), text('end', 'Below key'), reverse),
      indexes.length > 0 && html('div', { id: 'query', class: 'row' }, query),
    ),
  )
}

function indexChoice(indexes: readonly IndexJson[], chosen: Range): Node {
  const options = indexes.map((one) => {
    const value = one.grouped ? GROUPED + one.field : one.field
    return html('option', { value, selected: value === chosen.index }, fieldLabel(one))
  })
  const none = html('option', { value: '' }, 'None')
  return html('label', {}, 'Index', html('select', { name: 'index' }, none, options))
}

export function keyTable(place: Place, { keys, values }: Keys): Node {
  const row = (key: Key, at: number) => {
    const href = addressOf({ ...place, key, isNew: false })
    const link = { href, title: nameOf(key), 'aria-current': href === addressOf(place) && 'true' }
    return html(
      'tr',
      {
        id: addressOf({ key }),
        onclick: ({ target }: Event) => target instanceof HTMLAnchorElement || location.assign(href),
      },
      html('th', { scope: 'row' }, html('a', link, nameOf(key))),
      html('td', {}, preview(values[at]!)),
      html('td', { class: 'size' }, bytesText(values[at]!.reduce((sum, { value }) => sum + value.length, 0))),
    )
  }
  const head = html('tr', {}, columnHead('Key'), columnHead('Value'), columnHead('Size', 'size'))
  return html('table', { class: 'keys' }, html('thead', {}, head), html('tbody', {}, keys.map(row)))
}

function preview(versions: readonly Version[]): Child {
  if (versions.length !== 1) return html('b', { class: 'tag is-soon' }, count(versions.length, 'sibling'))
  const { value, contentType, contentEncoding } = versions[0]!
  const text = contentEncoding === undefined ? textIn(value, PREVIEW_BYTES) : undefined
  if (text === undefined) return html('b', { class: 'tag' }, contentEncoding ?? contentType)
  return html('code', {}, text, value.length > PREVIEW_BYTES && '…')
}

export function emptyText({ cursor, reverse: _, ...bounds }: Range, page: Keys): string {
  if (page.cursor != null) return 'This page has no keys, but the next may have some.'
  if (cursor !== undefined) return 'There are no more keys.'
  return Object.keys(bounds).length > 0 ? 'No key matches.' : 'This bucket has no keys.'
}

/** A listing only goes forward, so this remembers from which page each cursor came. A reload forgets it. */
const earlier = new Map<string | undefined, string>()

export function pager(place: Place, { range, keys: page }: ListFollower): Node {
  const step = (words: string, cursor: string | undefined) => {
    const onclick = () => {
      if (cursor == null) return
      if (words === 'Next') earlier.set(cursor, range.cursor ?? '')
      go({ ...place, range: { ...range, cursor } })
    }
    // A disabled button would lose the focus.
    return html('button', { class: 'quiet', 'aria-disabled': `${cursor == null}`, onclick }, words)
  }
  return html(
    'nav',
    { id: 'pager', class: 'row', 'aria-label': 'Pages' },
    html('small', { role: 'status' }, page && `${count(page.keys.length, 'key')} shown`),
    range.cursor && !earlier.has(range.cursor)
      ? step('First', '')
      : step('Previous', earlier.get(range.cursor)),
    step('Next', page?.cursor),
  )
}
