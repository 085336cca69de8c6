/** The part of a form that replaces a value by the bytes of a file. */
import { limits } from '../../common/limits.js'
import { bytesText } from '../../diagnostics/amounts.js'
import { type Child, html, refusal } from '../dom.js'
import { Form } from '../form.js'
import { objectText } from './document-edit.js'
import type { Version } from './keys.js'
import { visible } from './names.js'

/** A browser gives these for a file that it knows nothing of. */
const UNKNOWN_TYPES = ['', 'application/octet-stream']

export class FileField {
  readonly #changed: () => void
  readonly #hasDocument: () => boolean
  readonly #form: Form<'contentType' | 'contentEncoding'>
  #file: { readonly name: string; readonly value: Uint8Array; readonly isObject: boolean } | undefined
  #refusal: string | undefined

  constructor(changed: () => void, hasDocument: () => boolean) {
    this.#changed = changed
    this.#hasDocument = hasDocument
    this.#form = new Form({ contentType: '', contentEncoding: '' }, changed)
  }

  get isChosen(): boolean {
    return this.#file !== undefined
  }

  /** A document has no type or encoding to choose. */
  get #isDocument(): boolean {
    return this.#file?.isObject === true && this.#hasDocument()
  }

  /** The version as it is, if no file is chosen. */
  appliedTo(version: Version): Version {
    if (this.#file === undefined) return version
    const { contentEncoding: _, ...rest } = version
    if (this.#isDocument) return { ...rest, value: this.#file.value, contentType: 'application/json' }
    const { contentType, contentEncoding } = this.#form.values
    return { ...rest, value: this.#file.value, contentType, ...(contentEncoding && { contentEncoding }) }
  }

  panel(version: Version): Child[] {
    const [file, form] = [this.#file, this.#form]
    // The input only opens the dialog, since no redraw could give it its file again.
    const onchange = ({ target }: Event) => {
      const input = target as HTMLInputElement
      const chosen = input.files?.[0]
      input.value = ''
      if (chosen) void this.#take(chosen, version)
    }
    const input = html('input', { type: 'file', class: 'aloud', onchange })
    const size = bytesText((file ?? version).value.length)
    return [
      html(
        'div',
        { id: 'file', class: 'row' },
        html('label', { class: 'quiet' }, 'Choose a file …', input),
        file ? `${visible(file.name)}, ${size}` : `Without one, the present ${size} stay.`,
      ),
      refusal(this.#refusal, 'file-refusal'),
      file &&
        !this.#isDocument &&
        html(
          'div',
          { id: 'file-type', class: 'row fields' },
          form.input('contentType', 'Content type', { required: true }),
          form.input('contentEncoding', 'Content encoding', { placeholder: 'none', 'aria-label': undefined }),
        ),
    ]
  }

  async #take(file: File, { contentType, contentEncoding = '' }: Version): Promise<void> {
    try {
      if (file.size > limits.valueBytesCeiling)
        throw new Error(`It has ${bytesText(file.size)}, which is more than any node stores.`)
      const value = new Uint8Array(await file.arrayBuffer())
      this.#file = { name: file.name, value, isObject: objectText(value) !== undefined }
      const isKnown = contentEncoding === '' && !UNKNOWN_TYPES.includes(file.type)
      this.#form.fill({ contentType: isKnown ? file.type : contentType, contentEncoding })
      this.#refusal = undefined
    } catch (error) {
      this.#refusal = `${visible(file.name)} was not taken. ${(error as Error).message}`
    }
    this.#changed()
  }
}
