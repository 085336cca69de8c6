/**
 * The field for a value. A browser needs hundreds of milliseconds for each letter typed into a megabyte, so a large text
 * is split over several text areas. The text is kept here, and outlasts them.
 */
import { button, html } from '../dom.js'
import { splitText } from './draft.js'

const PART_LETTERS = 12_000
/** A text area with more, as after a paste, is split. */
const MAX_LETTERS = 4 * PART_LETTERS

let editors = 0

export class Editor {
  /** The user has typed, or the text has an earlier edit. */
  isEdited: boolean
  readonly #changed: () => void
  /** A new id replaces the text areas, which otherwise keep their text. */
  #id = ''
  #parts: string[] = []
  #maySplit = true

  constructor(text: string, isEdited: boolean, changed: () => void) {
    this.isEdited = isEdited
    this.#changed = changed
    this.#fill(text)
  }

  get text(): string {
    return this.#parts.join('')
  }

  panel(label: string, isReadOnly: boolean): Node {
    const { length } = this.#parts
    const areas = this.#parts.map((part, at) => {
      const area = html('textarea', {
        name: 'text',
        rows: 10,
        // Or the browser saves all parts for Back with each letter.
        autocomplete: 'off',
        spellcheck: 'false',
        readonly: isReadOnly,
        'aria-label': length > 1 ? `${label}, part ${at + 1} of ${length}` : label,
        oninput: ({ target }: Event) => this.#typed(at, target as HTMLTextAreaElement),
      })
      // Most are only compared with the one on screen, and then dropped.
      queueMicrotask(() => area.isConnected && area.setRangeText(part, 0, 0, 'start'))
      return area
    })
    if (length === 1) return html('div', { id: this.#id }, areas)
    const join = () => {
      this.#maySplit = false
      this.#fill(this.text)
      this.#changed()
    }
    return html(
      'div',
      { id: this.#id, class: 'stack' },
      html('div', { class: 'parts' }, areas),
      html('small', {}, `Shown in ${length} parts, for quick typing. `, button('Show as one', join, 'plain')),
    )
  }

  #fill(text: string): void {
    this.#id = `editor-${editors++}`
    this.#parts = this.#maySplit && text.length > MAX_LETTERS ? splitText(text, PART_LETTERS) : [text]
  }

  #typed(at: number, { value, selectionEnd }: HTMLTextAreaElement): void {
    this.isEdited = true
    this.#parts[at] = value
    if (!this.#maySplit || value.length <= MAX_LETTERS) return
    let caret = this.#parts.slice(0, at).join('').length + selectionEnd
    this.#fill(this.text)
    this.#changed()
    queueMicrotask(() => {
      for (const area of document.querySelectorAll<HTMLTextAreaElement>(`#${this.#id} textarea`)) {
        if (caret <= area.textLength) {
          area.setSelectionRange(caret, caret)
          return area.focus()
        }
        caret -= area.textLength
      }
    })
  }
}
