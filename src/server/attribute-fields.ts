/** The attributes of a value as fields of an answer. */
import { compareShort } from '../common/encoding/bytes.js'
import { DEFAULT_CONTENT_TYPE, type Sibling } from '../kernel/index.js'
import { asText } from './http/request.js'
import { attributesOf } from './values.js'

interface AttributeFields {
  readonly contentType: string
  readonly contentEncoding: string | undefined
  readonly meta: Record<string, string>
}

/** The last attributes without meta. Most values have only a content type, and few differ in it. */
let last: (AttributeFields & { readonly bytes: Uint8Array }) | undefined

export function attributeFields(sibling: Pick<Sibling, 'attributes'>): AttributeFields {
  if (last !== undefined && compareShort(last.bytes, sibling.attributes) === 0)
    return { contentType: last.contentType, contentEncoding: last.contentEncoding, meta: {} }
  const { contentType, contentEncoding, meta } = attributesOf(sibling)
  const fields = {
    contentType: contentType === '' ? DEFAULT_CONTENT_TYPE : asText(contentType),
    contentEncoding: contentEncoding === '' ? undefined : asText(contentEncoding),
    meta: Object.fromEntries(meta.map(([name, text]) => [name, asText(text)])),
  }
  if (meta.length === 0) last = { ...fields, bytes: new Uint8Array(sibling.attributes) }
  return fields
}
