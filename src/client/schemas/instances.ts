/**
 * Instances of classes in a schema's output. One that shows the fields of a stored object is a *record*, and is edited
 * field by field, like a plain object. Any other, such as a URL or an amount of money, is a *wrapper* of its input.
 */
import { isDate } from '../../common/values/realms.js'
import {
  counterparts,
  type Fields,
  fieldOf,
  isFields,
  isInstance,
  isSameTime,
  jsonOf,
  mapFields,
  mapLeaves,
} from './trees.js'

/** The record that a plain copy was made of. */
export const recordOf = new WeakMap<object, object>()

/** For the prototype of each record, the names that are stored. Getters may serve them. */
export type Classes = Map<unknown, Set<string>>

/** A method is no field, nor is a getter that throws, or that makes one more instance of its class. */
function propertyOf(record: Fields, name: string): unknown {
  try {
    const value = record[name]
    const isMade = Object(value).constructor === record.constructor && value !== record[name]
    return typeof value === 'function' || isMade ? undefined : value
  } catch {
    return undefined
  }
}

function fieldsOf(record: Fields, stored: Iterable<string>): Fields {
  const json = jsonOf(record)
  const own = Object.keys(isFields(json) ? json : record)
  const names = [...(own[0] ? own : Object.getOwnPropertyNames(Object.getPrototypeOf(record))), ...stored]
  return Object.fromEntries(
    names.map((name) => [name, name in record ? propertyOf(record, name) : fieldOf(json, name)]),
  )
}

/** The fields of `shown` if it is a record, and else itself. */
export function asFields(stored: unknown, shown: unknown): unknown {
  if (!isFields(stored) || !isInstance(shown)) return shown
  const names = Object.keys(stored)
  const fields = fieldsOf(shown, names)
  return names.length === 0 || names.some((name) => fields[name] !== undefined) ? fields : shown
}

export function classesIn(stored: unknown, shown: unknown, classes: Classes = new Map()): Classes {
  if (!isFields(stored) && !Array.isArray(stored)) return classes
  const [fields, names] = [asFields(stored, shown), Object.keys(stored)]
  const prototype = fields !== shown && Object.getPrototypeOf(shown)
  if (prototype) classes.set(prototype, new Set([...(classes.get(prototype) ?? []), ...names]))
  for (const name of names) classesIn(Object(stored)[name], Object(fields)[name], classes)
  return classes
}

/** A copy with plain objects for the records, and with what `map` gives for the leaves. */
export function opened(
  value: unknown,
  classes: Classes,
  map = (leaf: unknown) => leaf,
  outer: readonly unknown[] = [],
): unknown {
  return mapLeaves(value, (leaf) => {
    // A record may refer to one that holds it.
    const names = isInstance(leaf) && !outer.includes(leaf) && classes.get(Object.getPrototypeOf(leaf))
    if (!names) return map(leaf)
    const copy = opened(fieldsOf(leaf, names), classes, map, [...outer, leaf])
    recordOf.set(copy as Fields, leaf)
    return copy
  })
}

/** The output, with the input wherever the schema has made an instance of it. Only a time is known to lose nothing. */
export function withInputs(input: unknown, output: unknown): unknown {
  if (input === undefined || Object(output) !== output || isDate(output) || isSameTime(input, output))
    return output
  if (isFields(output)) return mapFields([output], (name) => withInputs(fieldOf(input, name), output[name]))
  if (!Array.isArray(output)) return Object(input).constructor === Object(output).constructor ? output : input
  return Array.isArray(input)
    ? counterparts(input, output).map((one, at) => withInputs(one, output[at]))
    : output
}
