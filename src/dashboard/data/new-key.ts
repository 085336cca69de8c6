/** The form that creates a key, and with it a bucket. */
import { isJson, withoutSpaces } from '../../common/encoding/json-scan.js'
import { go, type Place } from '../address.js'
import { button, checkbox, fieldsOf, html, mayDiscard, submitted, textField } from '../dom.js'
import { Editor } from './editor.js'
import { ExpiryField } from './expiry-field.js'
import { bucketNamed, read, replace } from './keys.js'

const JSON_TYPE = 'application/json'
const TEXT_TYPE = 'text/plain; charset=utf-8'

export class NewKey {
  #isEnded = false
  readonly #changed: () => void
  readonly #editor: Editor
  readonly #expiry: ExpiryField
  /** Restores the form after another view was shown. */
  #typed: Record<string, string> | undefined
  #refusal: string | undefined
  #isWriting = false

  constructor(changed: () => void) {
    this.#changed = changed
    this.#editor = new Editor('', false, changed)
    this.#expiry = new ExpiryField(changed)
  }

  get hasUnsavedText(): boolean {
    return !this.#isEnded && Boolean(this.#typed?.key || this.#editor.text)
  }

  panel({ bucket: chosen, range }: Place): Node {
    const { bucket, atomic } = this.#typed ?? chosen ?? {}
    const { key, type } = this.#typed ?? {}
    const oninput = ({ currentTarget }: Event) => {
      this.#typed = fieldsOf(currentTarget)
    }
    const onsubmit = submitted((fields) => void this.#create(fields))
    const types = [
      html('option', { value: JSON_TYPE }, 'JSON'),
      html('option', { value: TEXT_TYPE, selected: type === TEXT_TYPE }, 'Text'),
    ]
    return html(
      'form',
      { id: 'new-key', class: 'fields stack', oninput, onsubmit },
      textField('Bucket, existing or new', { name: 'bucket', value: bucket, required: true }),
      checkbox('Atomic', { name: 'atomic', checked: atomic }),
      textField('Key', { name: 'key', value: key, required: true }),
      html('label', {}, 'Type', html('select', { name: 'type' }, types)),
      html('small', {}, 'Value'),
      this.#editor.panel('Value', this.#isWriting),
      this.#expiry.panel('As the bucket says'),
      this.#refusal && html('p', { class: 'refused', role: 'alert' }, this.#refusal),
      html(
        'div',
        { id: 'confirmation', class: 'row' },
        html('button', { class: 'main', 'aria-disabled': `${this.#isWriting}` }, 'Create'),
        button('Cancel', () => mayDiscard(this.hasUnsavedText) && this.#end({ bucket: chosen, range })),
      ),
    )
  }

  #end(next: Place): void {
    this.#isEnded = true
    go(next)
  }

  async #create({ bucket = '', atomic, key = '', type = '' }: Record<string, string>): Promise<void> {
    if (this.#isWriting) return
    const { text } = this.#editor
    this.#isWriting = true
    this.#changed()
    try {
      if (type === JSON_TYPE && !isJson(text))
        throw new Error('The value is not JSON. Correct it, or choose the type Text.')
      const found = await read(bucketNamed(bucket, atomic !== undefined), key)
      if (found.versions.length > 0) throw new Error('This key exists already. Nothing was written.')
      const value = new TextEncoder().encode(type === JSON_TYPE ? withoutSpaces(text) : text)
      await replace(found, { value, contentType: type, meta: {} }, this.#expiry.ttl)
      this.#end(found)
    } catch (error) {
      this.#refusal = (error as Error).message
      this.#isWriting = false
      this.#changed()
    }
  }
}
