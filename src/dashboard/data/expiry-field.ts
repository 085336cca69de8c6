/** The part of a form that sets or removes an expiry. */
import { html } from '../dom.js'
import { type Choice, Form } from '../form.js'
import type { Ttl } from './keys.js'

const UNITS: readonly Choice[] = [
  ['1', 'seconds'],
  ['60', 'minutes'],
  ['3600', 'hours'],
  ['86400', 'days'],
]

export class ExpiryField {
  readonly #form: Form<'expiry' | 'amount' | 'unit'>

  constructor(changed: () => void) {
    this.#form = new Form({ expiry: '', amount: '1', unit: '3600' }, changed)
  }

  /** Undefined if the user has chosen nothing. */
  get ttl(): Ttl | undefined {
    const { expiry, amount, unit } = this.#form.values
    return expiry === 'after' ? Number(amount) * Number(unit) : expiry === 'none' ? 'none' : undefined
  }

  /** `usual` says what happens without a choice. */
  panel(usual: string): Node {
    const form = this.#form
    const amount = { type: 'number', min: 0.001, step: 'any', required: true, 'aria-label': 'Time to live' }
    return html(
      'div',
      { id: 'expiry', class: 'row fields' },
      form.select('expiry', 'Expires', [
        ['', usual],
        ['none', 'Never'],
        ['after', 'In …'],
      ]),
      form.values.expiry === 'after' && [
        form.input('amount', '', amount),
        form.select('unit', '', UNITS, { 'aria-label': 'Unit' }),
      ],
    )
  }
}
