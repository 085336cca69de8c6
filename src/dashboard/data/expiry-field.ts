/** The part of a form that sets or removes an expiry. It keeps the user's choice while the form is not on screen. */
import { html } from '../dom.js'
import type { Ttl } from './keys.js'

const UNIT_SECONDS = { seconds: 1, minutes: 60, hours: 3_600, days: 86_400 }

export class ExpiryField {
  readonly #changed: () => void
  readonly #typed = { expiry: '', amount: '1', unit: `${UNIT_SECONDS.hours}` }

  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** Undefined if the user has chosen nothing. */
  get ttl(): Ttl | undefined {
    const { expiry, amount, unit } = this.#typed
    return expiry === 'after' ? Number(amount) * Number(unit) : expiry === 'none' ? 'none' : undefined
  }

  /** `usual` says what happens without a choice. */
  panel(usual: string): Node {
    const typed = this.#typed
    const oninput = ({ target }: Event) => {
      const { name, value } = target as HTMLInputElement
      Object.assign(typed, { [name]: value })
      this.#changed()
    }
    const select = (name: 'expiry' | 'unit', label: string, options: object) =>
      html(
        'select',
        { name, 'aria-label': label },
        Object.entries(options).map(([words, value]) =>
          html('option', { value, selected: `${value}` === typed[name] }, words),
        ),
      )
    const amount = { name: 'amount', type: 'number', min: 0.001, step: 'any', required: true }
    return html(
      'div',
      { id: 'expiry', class: 'row fields', oninput },
      html(
        'label',
        {},
        'Expires',
        select('expiry', 'Expires', { [usual]: '', Never: 'none', 'In …': 'after' }),
      ),
      typed.expiry === 'after' && [
        html('label', {}, html('input', { ...amount, value: typed.amount, 'aria-label': 'Time to live' })),
        html('label', {}, select('unit', 'Unit', UNIT_SECONDS)),
      ],
    )
  }
}
