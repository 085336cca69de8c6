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

/** The first bytes of the encodings that can be recognised. */
const SIGNATURES = new Map([
  ['gzip', [0x1f, 0x8b]],
  ['x-gzip', [0x1f, 0x8b]],
  ['zstd', [0x28, 0xb5, 0x2f, 0xfd]],
])
const NO_ENCODING = 'none'

/** Undefined if the bytes cannot tell. */
function isEncoded(value: Uint8Array, encoding: string): boolean | undefined {
  return SIGNATURES.get(encoding.toLowerCase())?.every((byte, at) => value[at] === byte)
}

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

  /** The version as it is, if no file is chosen. Throws if the file lacks its encoding. */
  appliedTo(version: Version): Version {
    if (this.#file === undefined) return version
    const { contentEncoding: _, ...rest } = version
    if (this.#isDocument) return { ...rest, value: this.#file.value, contentType: 'application/json' }
    const { contentType, contentEncoding: typed } = this.#form.values
    const contentEncoding = typed.trim() === NO_ENCODING ? '' : typed.trim()
    if (isEncoded(this.#file.value, contentEncoding) === false)
      throw new Error(
        `The file is not ${contentEncoding}. Compress it, or give the encoding ${NO_ENCODING}. Nothing was written.`,
      )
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
          form.input('contentEncoding', 'Content encoding', {
            placeholder: version.contentEncoding
              ? `${version.contentEncoding} or ${NO_ENCODING}`
              : NO_ENCODING,
            required: version.contentEncoding !== undefined,
            'aria-label': undefined,
          }),
        ),
    ]
  }

  async #take(file: File, { contentType, contentEncoding = '' }: Version): Promise<void> {
    try {
      if (file.size > limits.valueBytesCeiling)
        throw new Error(`It has ${bytesText(file.size)}, which is more than any node stores.`)
      const value = new Uint8Array(await file.arrayBuffer())
      this.#file = { name: file.name, value, isObject: objectText(value) !== undefined }
      // Where the bytes cannot tell whether the file has the value's encoding, the user must.
      const hasEncoding = contentEncoding !== '' && isEncoded(value, contentEncoding)
      const isKnown = hasEncoding === false && !UNKNOWN_TYPES.includes(file.type)
      this.#form.fill({
        contentType: isKnown ? file.type : contentType,
        contentEncoding: hasEncoding === undefined ? '' : hasEncoding ? contentEncoding : NO_ENCODING,
      })
      this.#refusal = undefined
    } catch (error) {
      this.#refusal = `${visible(file.name)} was not taken. ${(error as Error).message}`
    }
    this.#changed()
  }
}
