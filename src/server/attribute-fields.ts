/** The attributes of a value as fields of an answer. */
import { DEFAULT_CONTENT_TYPE, type Sibling } from '../kernel/index.js'
import { asText } from './http/request.js'
import { attributesOf } from './values.js'

export function attributeFields(sibling: Pick<Sibling, 'attributes'>) {
  const { contentType, contentEncoding, meta } = attributesOf(sibling)
  return {
    contentType: contentType === '' ? DEFAULT_CONTENT_TYPE : asText(contentType),
    contentEncoding: contentEncoding === '' ? undefined : asText(contentEncoding),
    meta: Object.fromEntries(meta.map(([name, text]) => [name, asText(text)])),
  }
}
