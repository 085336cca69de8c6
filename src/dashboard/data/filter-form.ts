/** The form that narrows the table of keys to a range or a query. */
import type { IndexJson } from '../../common/status/cluster-json.js'
import { typedFields } from '../../common/typed-fields.js'
import { fieldLabel, indexStateText } from '../../diagnostics/storage/indexes.js'
import { go, type Place } from '../address.js'
import { html, refusal, submitted } from '../dom.js'
import { Form } from '../form.js'
import { EQUALS, equalsOf, fieldsOf, GROUPED, mistakeIn, type Range } from './filter.js'
import type { ListFollower } from './followers.js'

const EMPTY = {
  prefix: '',
  index: '',
  equals: '',
  equals2: '',
  equals3: '',
  equals4: '',
  start: '',
  end: '',
  reverse: '',
  from: '',
  below: '',
  startsWith: '',
}

export class FilterForm {
  readonly #form: Form<keyof typeof EMPTY>
  readonly #changed: () => void
  /** Why the last search was not made. Typing removes it. */
  #mistake: string | undefined

  constructor({ cursor: _, ...range }: Range, changed: () => void) {
    this.#changed = changed
    this.#form = new Form({ ...EMPTY, ...range }, () => {
      this.#mistake = undefined
      changed()
    })
  }

  panel(place: Place, { indexes }: ListFollower): Node {
    const form = this.#form
    const { index, start, end, reverse, from, below, startsWith } = form.values
    const folded = [start, end, reverse, from, below, startsWith]
    const chosen = fieldsOf(form.values).slice(0, EQUALS.length)
    const isSeveral = chosen.length > 1
    const next = isSeveral && chosen[equalsOf(form.values).length]
    const hasQuery = indexes.length > 0 || index !== ''
    const fields = indexes.map((one) => [indexName(one), fieldLabel(one)] as const)
    const onsubmit = submitted(() => {
      const { index, equals, from, below, startsWith } = form.values
      // A condition is meant for the only index.
      if (!index && (equals || from || below || startsWith) && indexes.length === 1)
        form.fill({ index: indexName(indexes[0]!) })
      // Their boxes are gone since another index was chosen.
      for (const name of EQUALS.slice(fieldsOf(form.values).length)) form.fill({ [name]: '' })
      this.#mistake = mistakeIn(form.values)
      if (this.#mistake === undefined) go({ ...place, range: form.values })
      this.#changed()
    })
    return html(
      'form',
      { id: 'range', class: 'row fields', onsubmit },
      form.input('prefix', '', { placeholder: 'Key prefix' }),
      hasQuery &&
        html(
          'div',
          { id: 'query', class: isSeveral ? 'row several' : 'row' },
          form.select('index', '', [['', 'Filter by …'], ...fields], { 'aria-label': 'Filter by field' }),
          chosen.map((field, at) =>
            form.input(
              EQUALS[at]!,
              '',
              isSeveral ? { placeholder: field, 'aria-label': `${field} equals` } : { placeholder: 'equals' },
            ),
          ),
        ),
      html('button', { id: 'search', class: 'quiet' }, 'Search'),
      html(
        'details',
        {},
        html('summary', {}, 'Range', folded.some(Boolean) && html('b', { class: 'tag' }, 'in use')),
        html(
          'div',
          { class: 'row' },
          form.input('start', 'From key'),
          form.input('end', 'Below key'),
          form.checkbox('reverse', 'Reverse'),
        ),
        hasQuery &&
          html(
            'div',
            { class: 'row' },
            form.input('from', 'Field from'),
            form.input('below', 'Field below'),
            form.input('startsWith', 'Field starts with'),
          ),
        next && html('small', {}, `“Field” is ${next}, the first without a value.`),
      ),
      refusal(this.#mistake, 'mistake'),
      indexes.map((one) => !one.ready && html('small', {}, `${fieldLabel(one)}: ${indexStateText(one)}`)),
    )
  }
}

function indexName({ field, grouped }: IndexJson): string {
  return (grouped ? GROUPED : '') + typedFields(field)
}
