/**
 * Which indexes exist. A definition is a bucket and a field, and has no name or type that could be redefined. Each is an
 * entry of a gossiped register of their own, so concurrent creations all hold. The last create or drop of one wins.
 */
import { latin1 } from '../../common/bytes.js'
import type { IndexDefinitionJson } from '../../common/cluster-json.js'
import { limits } from '../../common/limits.js'
import { bucketNameJson } from '../atomic/key-space.js'
import { type Entry, RegisterFormat } from '../membership/register.js'

export interface IndexDefinition {
  /** The stored name. */
  readonly bucket: Uint8Array
  readonly field: string
}

export const CREATED = Uint8Array.of(1)
export const DROPPED = Uint8Array.of(0)

export function isCreated({ value }: Entry): boolean {
  return value[0] === CREATED[0]
}

export const INDEX_REGISTER = new RegisterFormat({
  entries: limits.indexRegisterEntries,
  // In UTF-8 a byte of the bucket may take two.
  nameBytes: 2 * (1 + limits.bucketBytes) + limits.indexFieldBytes,
  valueBytes: 64,
  isKept: isCreated,
})

/** The name of its entry. */
export function indexName({ bucket, field }: IndexDefinition): string {
  return String.fromCharCode(bucket.length) + latin1(bucket) + field
}

export function definitionOf(name: string): IndexDefinition {
  const fieldAt = 1 + name.charCodeAt(0)
  return { bucket: Buffer.from(name.slice(1, fieldAt), 'latin1'), field: name.slice(fieldAt) }
}

export function definitionJson({ bucket, field }: IndexDefinition): IndexDefinitionJson {
  return { ...bucketNameJson(bucket), field }
}

export const FIELD_RULE = `names joined by dots, such as address.city, with at most ${limits.indexFieldBytes} bytes and no control characters`

/** Commands and the doctor print fields, so they have no control characters. */
export function isValidField(field: string): boolean {
  const isText = field.isWellFormed() && !/\p{Cc}/u.test(field)
  return isText && Buffer.byteLength(field) <= limits.indexFieldBytes && !field.split('.').includes('')
}
