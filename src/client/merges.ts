/**
 * Ready-made merge functions. Each is associative, commutative and idempotent, so all clients reach the same value, in
 * any order and however often they merge. (`newest` achieves this by comparing time, then value.)
 */

import { isBytes, isDate, isMap, isPlainObject, isSet } from '../common/values/realms.js'
import { jsonText } from './codecs.js'
import type { Version } from './errors.js'

/** Merges two or more siblings. `versions` has the same values with their time, content type and meta. */
export type Merge<Value> = (values: Value[], versions: readonly Version<Value>[]) => Value

/** Equal values get the same text: object members are sorted by name. */
export function canonicalText(value: unknown): string {
  // A text's own punctuation is marked, or `['a,string b']` would equal `['a', 'b']`.
  if (typeof value === 'string') return `string ${value.replace(/[,\]}]/g, '$&\\')}`
  if (typeof value !== 'object' || value === null) return `${typeof value} ${String(value)}`
  if (Array.isArray(value)) return `[${value.map(canonicalText).join()}]`
  if (!isPlainObject(value)) return instanceText(value)
  return `{${Object.keys(value)
    .sort()
    .map((name) => `${JSON.stringify(name)}:${canonicalText((value as Record<string, unknown>)[name])}`)
    .join()}}`
}

function instanceText(value: object): string {
  if (isDate(value)) return `Date ${value.getTime()}`
  if (isMap(value) || isSet(value)) return `${value.constructor.name} ${canonicalText([...value])}`
  if (isBytes(value)) return `bytes ${value.join()}`
  return jsonText({ ...value })
}

/** Last write wins, by the nodes' clocks; the other values are lost. Ties are broken by comparing the values as text. */
export function newest<Value>(_values: Value[], versions: readonly Version<Value>[]): Value {
  return versions.reduce((best, one) => {
    const later = one.writtenAt.getTime() - best.writtenAt.getTime()
    return later > 0 || (later === 0 && canonicalText(one.value) > canonicalText(best.value)) ? one : best
  }).value
}

/** The distinct members of all lists, in a fixed order. A removed member comes back if another sibling still has it. */
export function union<Member>(lists: readonly (readonly Member[])[]): Member[] {
  const byName = new Map(lists.flat().map((member) => [canonicalText(member), member]))
  return [...byName].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, member]) => member)
}

/** The greatest number, text, date or bigint. */
export function maximum<Value extends number | string | bigint | Date>(values: readonly Value[]): Value {
  return values.reduce((best, value) => (value > best ? value : best))
}

/**
 * A total order: numbers, bigints and dates by size, others by canonical text. That text begins with the type, so the
 * two rules agree.
 */
function ascending([name, one]: [string, unknown], [otherName, other]: [string, unknown]): number {
  const isNumeric = typeof one === 'number' || typeof one === 'bigint'
  if (isNumeric ? typeof other === typeof one : isDate(one) && isDate(other)) {
    if ((one as number) < (other as number)) return -1
    if ((one as number) > (other as number)) return 1
  }
  return name < otherName ? -1 : 1
}

/** Thrown by `perField`. A read turns it into a SiblingsError, with this message as its advice. */
export class UnmergedField extends Error {}

type FieldMerges<Value extends object> = {
  readonly [Name in keyof Value]?: (values: Exclude<Value[Name], undefined>[]) => Value[Name]
}

/**
 * Merges objects field by field: `perField({ items: union, seenAt: maximum })`. A field that is equal in all siblings
 * stays. Otherwise its function merges the values of the siblings that have it. If it has no function, the read rejects
 * with a SiblingsError.
 */
export function perField<Value extends object>(merges: FieldMerges<Value> = {}): (values: Value[]) => Value {
  return (values) => {
    const names = [...new Set(values.flatMap((value) => Object.keys(value)))].sort() as (keyof Value &
      string)[]
    const merged = names.map((name) => {
      const found = values.filter((value) => value[name] !== undefined).map((value) => value[name])
      const distinct = [...new Map(found.map((one) => [canonicalText(one), one])).entries()].sort(ascending)
      const alternatives = distinct.map(([, one]) => one)
      const merge = Object.hasOwn(merges, name) ? merges[name] : undefined
      // Where some siblings lack the field, it may have been added or removed.
      const differs = alternatives.length > 1 || (found.length > 0 && found.length < values.length)
      if (differs && merge === undefined)
        throw new UnmergedField(
          `the field ${JSON.stringify(name)} differs, and perField has no function for it: give it one, or use a document`,
        )
      return [name, alternatives.length > 1 ? merge!(alternatives as never) : alternatives[0]]
    })
    return Object.fromEntries(merged) as Value
  }
}
