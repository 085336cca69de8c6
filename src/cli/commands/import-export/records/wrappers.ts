/** The JSON of MongoDB and DynamoDB, which wraps values in objects that name their types: `{"$oid": "…"}`, `{"N": "5"}`. */
import { parseTime } from '../../../../common/encoding/iso-time.js'
import { membersOf, objectOf, partsOf } from '../../../../common/encoding/json-scan.js'
import { isObject } from '../../../../protocol/documents/change.js'
import { InvalidEntry } from '../entry.js'
import { isBeyondJson, numberIn } from './numbers.js'
import { quoted } from './record.js'

type Unwrap = (json: string) => string

const same: Unwrap = (json) => json

function refuse(json: string, wanted: string): never {
  throw new InvalidEntry(`${quoted(json)} is not ${wanted}`, 'give --dialect plain, which keeps the wrappers')
}

function number(json: string): string {
  const digits = json.replaceAll('"', '')
  return numberIn(digits, 'point') ?? (isBeyondJson(digits) ? `"${digits}"` : refuse(digits, 'a number'))
}

function eachElement(json: string, unwrap: Unwrap): string {
  return json[0] === '[' ? `[${partsOf(json).map(unwrap)}]` : refuse(json, 'an array')
}

function eachMember(json: string, unwrap: Unwrap): string {
  if (json[0] !== '{') refuse(json, 'an object')
  return objectOf(membersOf(json).map(([name, value]) => [name, unwrap(value)]))
}

function date(json: string): string {
  const time = JSON.parse(fromMongo(json))
  const ms = typeof time === 'number' ? time : typeof time === 'string' ? parseTime(time) : undefined
  return `"${new Date(ms ?? Number.NaN).toJSON() ?? refuse(json, 'a time')}"`
}

/** Bytes stay base64, unless they are a UUID. */
function binary(json: string): string {
  const { base64, subType } = JSON.parse(json) ?? {}
  if (typeof base64 !== 'string') refuse(json, 'binary data')
  if (subType !== '04' && subType !== '4') return JSON.stringify(base64)
  return `"${Buffer.from(base64, 'base64')
    .toString('hex')
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')}"`
}

/** Types that JSON has nothing for, such as regular expressions, keep their wrappers. */
export const MONGO_TYPES: ReadonlyMap<string, Unwrap> = new Map(
  Object.entries({
    $oid: same,
    $uuid: same,
    $symbol: same,
    $date: date,
    $binary: binary,
    $numberInt: number,
    $numberLong: number,
    $numberDouble: number,
    $numberDecimal: number,
  }),
)

/** Throws InvalidEntry. */
export function fromMongo(json: string): string {
  if (json[0] === '"' || !json.includes('"$')) return json
  if (json[0] === '[') return eachElement(json, fromMongo)
  const members = membersOf(json)
  const unwrap = members.length === 1 && MONGO_TYPES.get(members[0]![0])
  return unwrap ? unwrap(members[0]![1]) : objectOf(members.map(([name, value]) => [name, fromMongo(value)]))
}

const DYNAMO_TYPES: ReadonlyMap<string, Unwrap> = new Map(
  Object.entries<Unwrap>({
    S: same,
    B: same,
    BOOL: same,
    SS: same,
    BS: same,
    N: number,
    NULL: () => 'null',
    NS: (json) => eachElement(json, number),
    L: (json) => eachElement(json, attribute),
    M: (json) => eachMember(json, attribute),
  }),
)

function attribute(json: string): string {
  const members = json[0] === '{' ? membersOf(json) : []
  const unwrap = members.length === 1 && DYNAMO_TYPES.get(members[0]![0])
  return unwrap ? unwrap(members[0]![1]) : refuse(json, 'a value of DynamoDB, such as {"S": "text"}')
}

/** An export to S3 has each item within `Item`. Throws InvalidEntry. */
export function fromDynamo(json: string): string {
  const members = new Map(membersOf(json))
  if (members.get('Items')?.[0] === '[')
    throw new InvalidEntry(`it is the answer of a scan: import the output of jq -c '.Items[]' FILE`)
  return eachMember((members.size === 1 && members.get('Item')) || json, attribute)
}

export function isDynamoItem(record: unknown): boolean {
  if (!isObject(record)) return false
  const values = Object.values(record)
  const isWrapped = (value: unknown) => isObject(value) && DYNAMO_TYPES.has(Object.keys(value).join())
  const item = values.length === 1 && isObject(record.Item) ? Object.values(record.Item) : values
  return item.length > 0 && item.every(isWrapped)
}
