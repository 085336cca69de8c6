/** The terms of a value as its bucket reads it, which a schema, a merge or a codec can make other than the stored ones. */

import { decoder } from '../../common/encoding/msgpack.js'
import { isDate, isFields, isSet } from '../../common/values/realms.js'
import { type KeyState, type RawVersion, versionsOf } from '../transport/target.js'
import type { Asked } from './conditions.js'

export type Scalar = null | boolean | number | string
/** The terms of each field of an index. */
export type Terms = readonly (readonly Scalar[])[]

/** A key in the answer to a query or in a live window. */
export type Entry = KeyState & { readonly value?: Uint8Array | undefined }

export function bytesIn(entry: Entry): Uint8Array[] {
  return entry.value ? [entry.value] : versionsOf(entry).map(({ value }: RawVersion) => value)
}

/** What an index sees in these bytes. */
export function storedJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch {
    return undefined
  }
}

export function isScalar(part: unknown): part is Scalar {
  return part === null || /^(boolean|number|string)$/.test(typeof part)
}

/** As a node finds them. */
export function storedTerms(json: unknown, field: string): Scalar[] {
  const part = field.split('.').reduce((outer, name) => (isFields(outer) ? outer[name] : undefined), json)
  return [part].flat().filter(isScalar)
}

export function partAt(value: unknown, field: string): unknown {
  return field.split('.').reduce((outer, name) => Object(outer)[name], value)
}

/** What a program finds at a field, or its elements. Unlike a node, it also looks into the elements of arrays on the way. */
export function partsAt(value: unknown, field: string): unknown[] {
  const elementsOf = (part: unknown) => (Array.isArray(part) || isSet(part) ? [...part] : [part])
  let parts = [value]
  for (const name of field.split('.'))
    parts = parts
      .flatMap((part) => (Array.isArray(part) && !Object.hasOwn(part, name) ? part : [part]))
      .map((part) =>
        typeof part === 'object' ? (part as Record<string, unknown> | null)?.[name] : undefined,
      )
  return parts.flatMap((part) => (part === undefined ? [] : elementsOf(part)))
}

/**
 * The terms of a field of `value`. `stored` gives those of each version. They stand in for a part that has no term of its
 * own, such as a Date, and for a field that reads do not show at all.
 */
export function readTerms(value: unknown, field: string, stored: () => Scalar[][]): Scalar[] {
  const parts = partsAt(value, field)
  if (parts.length > 0 && parts.every(isScalar)) return parts
  const versions = stored()
  const all = versions.flat()
  if (partAt(value, field) === undefined && versions.every(({ length }) => length > 0)) return all
  return parts.flatMap((part) => {
    if (isScalar(part)) return [part]
    const own = isDate(part) && versions.length > 1 ? all.filter((term) => isTimeOf(term, +part)) : all
    if (own.length > 0) return own
    const json = typeof part === 'bigint' ? Number(part) : Object(part).toJSON?.()
    return isScalar(json) ? [json] : []
  })
}

function isTimeOf(term: Scalar, ms: number): boolean {
  return typeof term === 'number'
    ? term === ms || Math.round(term * 1_000) === ms
    : Date.parse(`${term}`) === ms
}

/** `asked` has no Dates. `termsAt` is called only for the fields that it is about. */
export function matches(
  { heads = [[]], bounds }: Asked,
  termsAt: (at: number) => readonly Scalar[],
): boolean {
  const { from, below, startsWith } = bounds as Record<string, Scalar | undefined>
  const next = heads[0]?.length ?? 0
  const first = Array.from({ length: next }, (_, at) => termsAt(at))
  if (!heads.some((head) => head.every((term, at) => first[at]!.includes(term as Scalar)))) return false
  const bound = from ?? below ?? startsWith
  if (bound === undefined) return next > 0 || termsAt(0).length > 0
  return termsAt(next).some(
    (term) =>
      typeof term === typeof bound &&
      (from === undefined || !isBelow(term, from)) &&
      (below === undefined || isBelow(term, below)) &&
      (startsWith === undefined || (term as string).startsWith(startsWith as string)),
  )
}

/** Texts sort by code points, as their UTF-8 does. */
function isBelow(one: Scalar, other: Scalar): boolean {
  if (typeof one !== 'string' || typeof other !== 'string') return one! < other!
  let at = 0
  while (at < one.length && one[at] === other[at]) at++
  return (one.codePointAt(at) ?? -1) < (other.codePointAt(at) ?? -1)
}
