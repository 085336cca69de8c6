/** A page of a bucket's keys in the key browser, and the form that narrows it to a range or a query. */

import type { IndexJson } from '../common/status/cluster-json.js'
import { bytesText, count } from '../diagnostics/amounts.js'
import { fieldLabel, indexStateText } from '../diagnostics/storage/indexes.js'
import { button, html } from './dom.js'
import { type Bucket, type Key, type Keys, nameOf, type Range, type Version } from './keys.js'
import { textIn } from './value-text.js'

const PREVIEW_LETTERS = 120
/** Marks the option of a grouped index. No field begins with a dot. */
const GROUPED = '.'

export function rangeForm(
  { bucket, atomic }: Bucket,
  range: Range,
  indexes: readonly IndexJson[],
  chosen: (range: Range) => void,
): Node {
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const given = [...new FormData(event.target as HTMLFormElement)].filter(([, value]) => value !== '')
    const asked: Range = Object.fromEntries(
      given.map(([name, value]) => [name, fieldValue(name, `${value}`)]),
    )
    chosen(
      asked.index?.startsWith(GROUPED) ? { ...asked, index: asked.index.slice(1), grouped: true } : asked,
    )
  }
  const text = (name: keyof Range, words: string) =>
    html(
      'label',
      {},
      words,
      html('input', {
        name,
        value: range[name],
        autocomplete: 'off',
        autocapitalize: 'off',
        spellcheck: 'false',
      }),
    )
  const choice = (name: 'reverse' | 'values', words: string) =>
    html('label', { class: 'choice' }, html('input', { name, type: 'checkbox', checked: range[name] }), words)
  return html(
    'form',
    // Another bucket gets an empty form.
    { id: `range-${atomic ? 'atomic' : 'plain'}-${bucket}`, class: 'row look-up range', onsubmit: submit },
    indexes.length > 0 &&
      html(
        'div',
        { id: 'query', class: 'row' },
        indexChoice(indexes, range),
        text('equals', 'Equals'),
        text('from', 'From'),
        text('below', 'Below'),
        text('startsWith', 'Starts with'),
        indexes.map(
          (one) => !one.ready && html('p', { class: 'note' }, `${fieldLabel(one)}: ${indexStateText(one)}`),
        ),
      ),
    html(
      'div',
      { id: 'bounds', class: 'row' },
      text('prefix', 'Prefix'),
      text('start', 'From key'),
      text('end', 'Below key'),
      choice('reverse', 'Reverse'),
      choice('values', 'Values'),
      html('button', { class: 'quiet' }, 'List'),
    ),
  )
}

function indexChoice(indexes: readonly IndexJson[], chosen: Range): Node {
  const options = indexes.map((one) =>
    html(
      'option',
      {
        value: one.grouped ? GROUPED + one.field : one.field,
        selected: one.field === chosen.index && one.grouped === chosen.grouped,
      },
      fieldLabel(one),
    ),
  )
  return html(
    'label',
    {},
    'Index',
    html('select', { name: 'index' }, html('option', { value: '' }, 'None'), options),
  )
}

/** A term needs quotes only if it is a text that would read as something else. */
function fieldValue(name: string, typed: string): string | true {
  if (name === 'reverse' || name === 'values') return true
  if (!/^(equals|from|below|startsWith)$/.test(name) || /^".*"$/.test(typed)) return typed
  const isLiteral = /^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$/.test(typed)
  return isLiteral && name !== 'startsWith' ? typed : JSON.stringify(typed)
}

export function keyList(
  bucket: Bucket,
  range: Range,
  { keys, values, cursor }: Keys,
  open: (key: Key) => void,
): Node {
  if (keys.length === 0) {
    const where = range.prefix || range.start || range.end ? ' in this range' : ''
    const none = `${bucket.atomic ? 'Atomic bucket' : 'Bucket'} ${bucket.bucket} has no ${range.index ? 'matching ' : ''}keys${where}.`
    const empty = range.index ? 'No key of this page matches.' : 'All keys of this page are deleted.'
    return html('p', { class: 'note' }, cursor == null ? none : empty)
  }
  const item = (key: Key, at: number) =>
    html(
      'li',
      { id: `key-${nameOf(key)}` },
      button(nameOf(key), () => open(key)),
      values && html('code', {}, preview(values[at]!)),
    )
  // What changes by itself is not read aloud.
  return html('ul', { class: values ? 'keys with-values' : 'keys', 'aria-live': 'off' }, keys.map(item))
}

function preview(versions: readonly Version[]): string {
  if (versions.length > 1) return count(versions.length, 'sibling')
  const [{ value, contentType, contentEncoding }] = versions as [Version]
  const text = contentEncoding === undefined ? textIn(value) : undefined
  if (text === undefined) return `${bytesText(value.length)} of ${contentType}`
  return text.length > PREVIEW_LETTERS ? `${text.slice(0, PREVIEW_LETTERS)} …` : text
}
