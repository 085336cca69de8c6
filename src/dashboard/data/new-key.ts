/** The form that creates a key, and with it a bucket. */
import { isJson, withoutSpaces } from '../../common/encoding/json-scan.js'
import { go, type Place } from '../address.js'
import { button, html, mayDiscard, refusal, submitted } from '../dom.js'
import { Form } from '../form.js'
import { Editor } from './editor.js'
import { ExpiryField } from './expiry-field.js'
import { type Bucket, bucketNamed, read, replace } from './keys.js'

const JSON_TYPE = 'application/json'
const TEXT_TYPE = 'text/plain; charset=utf-8'

export class NewKey {
  #isEnded = false
  readonly #changed: () => void
  readonly #form: Form<'bucket' | 'atomic' | 'key' | 'type'>
  readonly #editor = new Editor('', false)
  readonly #expiry: ExpiryField
  #refusal: string | undefined
  #isWriting = false

  constructor(chosen: Bucket | undefined, changed: () => void) {
    this.#changed = changed
    const bucket = { bucket: chosen?.bucket ?? '', atomic: chosen?.atomic ? 'on' : '' }
    this.#form = new Form({ ...bucket, key: '', type: JSON_TYPE }, changed)
    this.#expiry = new ExpiryField(changed)
  }

  get hasUnsavedText(): boolean {
    return !this.#isEnded && Boolean(this.#form.values.key || this.#editor.text || this.#expiry.ttl)
  }

  panel({ bucket: chosen, range }: Place): Node {
    const form = this.#form
    return html(
      'form',
      { id: 'new-key', class: 'fields stack', onsubmit: submitted(() => void this.#create()) },
      form.input('bucket', 'Bucket, existing or new', { required: true }),
      form.checkbox('atomic', 'Atomic'),
      form.input('key', 'Key', { required: true }),
      form.select('type', 'Type', [
        [JSON_TYPE, 'JSON'],
        [TEXT_TYPE, 'Text'],
      ]),
      html('small', {}, 'Value'),
      this.#editor.panel('Value', this.#isWriting),
      this.#expiry.panel('As the bucket says'),
      html(
        'div',
        { id: 'decision', class: 'stack' },
        refusal(this.#refusal),
        html(
          'div',
          { id: 'confirmation', class: 'row' },
          html('button', { class: 'main', 'aria-disabled': `${this.#isWriting}` }, 'Create'),
          button('Cancel', () => mayDiscard(this.hasUnsavedText) && this.#end({ bucket: chosen, range })),
        ),
      ),
    )
  }

  #end(next: Place): void {
    this.#isEnded = true
    go(next)
  }

  async #create(): Promise<void> {
    if (this.#isWriting) return
    const { bucket, atomic, key, type } = this.#form.values
    const [{ text }, { ttl }] = [this.#editor, this.#expiry]
    this.#isWriting = true
    this.#refusal = undefined
    this.#changed()
    try {
      if (type === JSON_TYPE && !isJson(text))
        throw new Error('The value is not JSON. Correct it, or choose the type Text.')
      const found = await read(bucketNamed(bucket, atomic !== ''), key)
      if (found.versions.length > 0) throw new Error('This key exists already. Nothing was written.')
      const value = new TextEncoder().encode(type === JSON_TYPE ? withoutSpaces(text) : text)
      await replace(found, { value, contentType: type, meta: {} }, ttl)
      this.#end(found)
    } catch (error) {
      this.#refusal = (error as Error).message
      this.#isWriting = false
      this.#changed()
    }
  }
}
