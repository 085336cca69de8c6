/** The attributes of a value as fields of an answer. */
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
  if (last !== undefined && isSame(last.bytes, sibling.attributes))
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

/** For so few bytes, a loop is faster than a call of `Buffer.compare`. */
function isSame(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}
