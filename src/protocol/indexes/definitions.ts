/**
 * Which indexes exist. A definition is a bucket, a field and whether it is grouped. It has no name that could be redefined.
 * Each is an entry of a gossiped register of their own, so concurrent creations all hold. The last create or drop of one wins.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { MAX_INDEX_FIELDS, splitFields } from '../../common/index-fields.js'
import { limits } from '../../common/limits.js'
import type { IndexDefinitionJson } from '../../common/status/cluster-json.js'
import { bucketNameJson } from '../atomic/key-space.js'
import { type Entry, RegisterFormat } from '../membership/register.js'

export interface IndexDefinition {
  /** The stored name. */
  readonly bucket: Uint8Array
  /** One field or several, as common/index-fields.ts spells them. */
  readonly field: string
  /** It sorts by the keys' groups first. */
  readonly grouped?: boolean | undefined
}

export const CREATED = Uint8Array.of(1)
/** 0.5.0 takes this for a drop, so it keeps and gossips the entry, and builds nothing. */
export const CREATED_GROUPED = Uint8Array.of(2)
/** Of several fields, grouped or not. 0.11.0 takes it for a drop. */
export const CREATED_TUPLES = Uint8Array.of(3)
export const DROPPED = Uint8Array.of(0)

export function isCreated({ value }: Entry): boolean {
  return value[0] === CREATED[0] || value[0] === CREATED_GROUPED[0] || value[0] === CREATED_TUPLES[0]
}

export const INDEX_REGISTER = new RegisterFormat({
  entries: limits.indexRegisterEntries,
  // In UTF-8 a byte of the bucket may take two.
  nameBytes: 2 * (1 + limits.bucketBytes) + limits.indexFieldBytes,
  valueBytes: 64,
  isKept: isCreated,
})

/** Added to the length of the bucket, with which a name begins. */
const GROUPED = 0x100

/** The name of its entry. */
export function indexName({ bucket, field, grouped }: IndexDefinition): string {
  return String.fromCharCode(bucket.length + (grouped ? GROUPED : 0)) + latin1(bucket) + field
}

export function definitionOf(name: string): IndexDefinition {
  const fieldAt = 1 + (name.charCodeAt(0) % GROUPED)
  const grouped = name.charCodeAt(0) >= GROUPED
  return {
    bucket: Buffer.from(name.slice(1, fieldAt), 'latin1'),
    field: name.slice(fieldAt),
    ...(grouped && { grouped }),
  }
}

export function definitionJson({ bucket, field, grouped }: IndexDefinition): IndexDefinitionJson {
  return { ...bucketNameJson(bucket), field, ...(grouped && { grouped }) }
}

export const FIELD_RULE = `names joined by dots, such as address.city, or 2 to ${MAX_INDEX_FIELDS} different such fields as .city,.status, with at most ${limits.indexFieldBytes} bytes and no control characters`

export function hasSeveralFields({ field }: Pick<IndexDefinition, 'field'>): boolean {
  return field[0] === '.'
}

/** Commands and the doctor print fields, so they have no control characters. */
export function isValidField(field: string): boolean {
  const isText = field.isWellFormed() && !/\p{Cc}/u.test(field)
  const fields = splitFields(field)
  const isListed =
    fields.length > 1 && fields.length <= MAX_INDEX_FIELDS && new Set(fields).size === fields.length
  if (!isText || Buffer.byteLength(field) > limits.indexFieldBytes) return false
  return (isListed || !hasSeveralFields({ field })) && fields.every((one) => !one.split('.').includes(''))
}
