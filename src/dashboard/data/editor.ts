/** The field for a value. Its text is kept here, and outlasts the text area. */
import { html } from '../dom.js'

let editors = 0

export class Editor {
  text: string
  /** The user has typed, or the text has an earlier edit. */
  isEdited: boolean
  /** With it, no text area is reused for another editor. So a redraw need not compare a large text. */
  readonly #id = `editor-${editors++}`

  constructor(text: string, isEdited: boolean) {
    this.text = text
    this.isEdited = isEdited
  }

  panel(label: string, isReadOnly: boolean): Node {
    const area = html('textarea', {
      id: this.#id,
      name: 'text',
      rows: 10,
      // Or the browser saves the text for Back with each letter.
      autocomplete: 'off',
      spellcheck: 'false',
      readonly: isReadOnly,
      'aria-label': label,
      oninput: ({ target }: Event) => {
        this.isEdited = true
        this.text = (target as HTMLTextAreaElement).value
      },
    })
    // Most are only compared with the one on screen, and then dropped.
    queueMicrotask(() => area.isConnected && area.setRangeText(this.text, 0, 0, 'start'))
    return area
  }
}
