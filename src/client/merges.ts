/**
 * Ready-made merges for buckets. Each is a function of a set of values: associative, commutative and idempotent, so that whoever merges, in whatever order
 * and however often, ends with the same value. (`newest` is so by time and then by the value itself.)
 */

import { isBytes, isDate, isMap, isPlainObject, isSet } from '../realms.js'
import { jsonText } from './codecs.js'
import type { Version } from './errors.js'

/** Given all versions of a key (two or more), what they amount to. `versions` has the same values with time, type and meta. */
export type Merge<Value> = (values: Value[], versions: readonly Version<Value>[]) => Value

/** A name for a value by which the same one is known: object members in the order of their names. */
function canonicalText(value: unknown): string {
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

/** The one written last by the clocks of the nodes; of several at the same moment the one whose name is greatest. What others wrote at the same time is lost. */
export function newest<Value>(_values: Value[], versions: readonly Version<Value>[]): Value {
  return versions.reduce((best, one) => {
    const later = one.writtenAt.getTime() - best.writtenAt.getTime()
    return later > 0 || (later === 0 && canonicalText(one.value) > canonicalText(best.value)) ? one : best
  }).value
}

/** All members of lists, each once, in an order that does not depend on who had them. A member that one writer removed comes back if another version still has it. */
export function union<Member>(lists: readonly (readonly Member[])[]): Member[] {
  const byName = new Map(lists.flat().map((member) => [canonicalText(member), member]))
  return [...byName].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, member]) => member)
}

/** The greatest number, text, date or bigint. */
export function maximum<Value extends number | string | bigint | Date>(values: readonly Value[]): Value {
  return values.reduce((best, value) => (value > best ? value : best))
}

/** A total order of named values: two numbers, bigints or dates by size, all others by name. Names begin with the type, so the two rules agree. */
function ascending([name, one]: [string, unknown], [otherName, other]: [string, unknown]): number {
  const isNumeric = typeof one === 'number' || typeof one === 'bigint'
  if (isNumeric ? typeof other === typeof one : isDate(one) && isDate(other)) {
    if ((one as number) < (other as number)) return -1
    if ((one as number) > (other as number)) return 1
  }
  return name < otherName ? -1 : 1
}

type FieldMerges<Value extends object> = {
  readonly [Name in keyof Value]?: (values: Value[Name][]) => Value[Name]
}

/**
 * Objects field by field: `perField({ items: union, seenAt: maximum })`. A field that no version lacks and all have alike stays; one that is named here is merged by its
 * function; of any other the greatest is taken (numbers and dates by size, other values as text). A field that one version lacks is kept.
 */
export function perField<Value extends object>(merges: FieldMerges<Value> = {}): (values: Value[]) => Value {
  return (values) => {
    const names = [...new Set(values.flatMap((value) => Object.keys(value)))].sort() as (keyof Value &
      string)[]
    const merged = names.map((name) => {
      const found = values.filter((value) => value[name] !== undefined).map((value) => value[name])
      const distinct = [...new Map(found.map((one) => [canonicalText(one), one])).entries()].sort(ascending)
      const alternatives = distinct.map(([, one]) => one)
      const merge = merges[name]
      return [
        name,
        alternatives.length > 1 && merge !== undefined ? merge(alternatives) : alternatives.at(-1),
      ]
    })
    return Object.fromEntries(merged) as Value
  }
}
