/** A page of a bucket's keys in the key browser, and the form that narrows it to a range. */
import { bytesText, count } from '../diagnostics/amounts.js'
import { button, html } from './dom.js'
import { type Bucket, type Key, type Keys, nameOf, type Range, type Version } from './keys.js'
import { textIn } from './value-text.js'

const PREVIEW_LETTERS = 120

export function rangeForm({ bucket, atomic }: Bucket, range: Range, chosen: (range: Range) => void): Node {
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const given = [...new FormData(event.target as HTMLFormElement)].filter(([, value]) => value !== '')
    chosen(Object.fromEntries(given.map(([name, value]) => [name, /reverse|values/.test(name) || value])))
  }
  const text = (name: 'prefix' | 'start' | 'end', words: string) =>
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
    text('prefix', 'Prefix'),
    text('start', 'From key'),
    text('end', 'Below key'),
    choice('reverse', 'Reverse'),
    choice('values', 'Values'),
    html('button', { class: 'quiet' }, 'List'),
  )
}

export function keyList(
  bucket: Bucket,
  range: Range,
  { keys, values, cursor }: Keys,
  open: (key: Key) => void,
): Node {
  if (keys.length === 0) {
    const where = range.prefix || range.start || range.end ? ' in this range' : ''
    const none = `${bucket.atomic ? 'Atomic bucket' : 'Bucket'} ${bucket.bucket} has no keys${where}.`
    return html('p', { class: 'note' }, cursor == null ? none : 'All keys of this page are deleted.')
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
