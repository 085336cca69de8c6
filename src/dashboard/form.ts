/**
 * The one state of a form. Its fields are drawn from `values`, and so is its request: no code reads a field back from
 * the screen, where an element may outlast the form that it was drawn for.
 */
import { type Attributes, html } from './dom.js'

/** An option of a select. */
export type Choice = readonly [value: string, words: string]

export class Form<Name extends string> {
  readonly #changed: () => void
  #values: Readonly<Record<Name, string>>

  constructor(values: Readonly<Record<Name, string>>, changed: () => void) {
    this.#values = values
    this.#changed = changed
    this.fill(values)
  }

  /** A new object after each change. A checkbox is `on` or empty. */
  get values(): Readonly<Record<Name, string>> {
    return this.#values
  }

  /** Sets fields without a redraw. Line ends are dropped, as an input would hide them. */
  fill(values: Readonly<Partial<Record<Name, string>>>): void {
    const shown = Object.entries(values).map(([name, text]) => [name, `${text}`.replace(/[\r\n]/g, '')])
    this.#values = { ...this.#values, ...Object.fromEntries(shown) }
  }

  /** The browser does not correct its text. Without `words`, its placeholder labels it. */
  input(name: Name, words: string, attributes: Attributes = {}): Node {
    const exact = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' }
    const own = { 'aria-label': attributes.placeholder, value: this.#values[name], ...this.#bound(name) }
    return html('label', {}, words, html('input', { ...exact, ...own, ...attributes }))
  }

  checkbox(name: Name, words: string): Node {
    const box = html('input', { type: 'checkbox', checked: this.#values[name] !== '', ...this.#bound(name) })
    return html('label', { class: 'choice' }, box, words)
  }

  /** The present value stays an option, or the browser would show the first in its place. */
  select(name: Name, words: string, choices: readonly Choice[], attributes: Attributes = {}): Node {
    const now = this.#values[name]
    const all = choices.some(([value]) => value === now) ? choices : [...choices, [now, now]]
    const options = all.map(([value, text]) => html('option', { value, selected: value === now }, text))
    return html('label', {}, words, html('select', { ...this.#bound(name), ...attributes }, options))
  }

  #bound(name: Name): Attributes {
    const take = ({ target }: Event) => {
      const { type, checked, value } = target as HTMLInputElement
      const text = type === 'checkbox' && !checked ? '' : value
      if (text === this.#values[name]) return
      this.#values = { ...this.#values, [name]: text }
      this.#changed()
    }
    return { name, oninput: take, onchange: take }
  }
}
