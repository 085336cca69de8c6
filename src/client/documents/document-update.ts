/** The operator `update`, by which a document's `update` writes only the fields that its function has changed. */

import { decoder } from '../../common/encoding/msgpack.js'
import { arrayEdit } from '../../common/values/array-edit.js'
import { jsonHash } from '../../common/values/json-hash.js'
import { jsonText, parseJson } from '../codecs.js'
import { canonicalText } from '../merges.js'
import type { Draft } from '../queue/key-work.js'
import { isSame, isWithin, partAt, withPart } from '../schemas/trees.js'
import { isObject } from './document-change.js'

type Fields = Record<string, unknown>

/**
 * The change that leads from one JSON to the other. Undefined unless both are objects.
 * `isBrief` leaves out what the node can do without.
 */
export function updateText(
  fromBytes: Uint8Array | undefined,
  toBytes: Uint8Array,
  read: Fields,
  isBrief = false,
  counts: Draft['counts'] = undefined,
): string | undefined {
  const stored = fromBytes ? decoder.decode(fromBytes) : '{}'
  const [from, made] = [parseJson(stored), parseJson(decoder.decode(toBytes))]
  if (!isObject(from) || !isObject(made)) return undefined
  const { to, defaults, increment } = withIncrements(from, made, read.defaults, counts)
  const [first = ''] = Object.keys(from)
  dropEqualFields(from, to)
  if (isBrief) shorten(from, to, read.digest as string | undefined)
  // Without `seen`, a field that is equal on both sides tells the node that the read had found a value.
  if (read.seen === undefined && fromBytes && !Object.hasOwn(to, first) && Object.keys(from).length === 0)
    for (const side of [from, to]) Object.defineProperty(side, first, { value: null, enumerable: true })
  return jsonText({ update: { from, to, ...read, defaults }, increment })
}

/** Takes the increments out of an update. As operators they all count, also if its `w` keeps it from being exact. */
function withIncrements(from: Fields, made: Fields, given: unknown, counts: Draft['counts']) {
  const all = [...(counts?.values() ?? [])]
  const sets = all.filter(({ start }) => start === undefined)
  let [to, defaults, increment]: unknown[] = [made, given]
  for (const { path, start } of all) {
    const [old, sum] = [partAt(from, path), partAt(made, path)]
    const base = old ?? start
    if (typeof base !== 'number' || typeof sum !== 'number' || base + (sum - base) !== sum) continue
    if (sum === base || sets.some((set) => isWithin(path, set.path))) continue
    to = withPart(to, path, base || old)
    if (old === undefined && (base !== 0 || partAt(defaults, path) !== undefined))
      defaults = withPart(defaults, path, base || undefined)
    increment = withPart(increment, path, sum - base)
  }
  return { to: to as Fields, defaults, increment }
}

/** An update with a digest that replaces all versions. */
export function wholeUpdateText(toBytes: Uint8Array, read: Fields): string {
  return `{"replaceAll":${decoder.decode(toBytes)},"update":${jsonText({ from: {}, to: {}, ...read })}}`
}

/** True if two updates append to or remove from an array, and the node would take both together for a rewrite, which does not merge. */
export function addUpToRewrite(...steps: (Uint8Array | undefined)[]): boolean {
  const hasRewrite = (values: unknown[]): boolean => {
    const last = values[2]
    if (isObject(last))
      return Object.keys(last).some((name) =>
        hasRewrite(values.map((value) => (value as Fields | undefined)?.[name])),
      )
    if (!Array.isArray(last)) return false
    const [read, between, made] = values.map((value) =>
      Array.isArray(value) ? value.map(canonicalText) : undefined,
    )
    return (
      arrayEdit(read, made!) === 'rewrite' &&
      arrayEdit(read, between ?? []) !== 'rewrite' &&
      arrayEdit(between, made!) !== 'rewrite'
    )
  }
  return hasRewrite(steps.map((bytes) => bytes && parseJson(decoder.decode(bytes))))
}

/** Goes through objects, and compares arrays whole. True if no field is left in either. */
function dropEqualFields(from: Fields, to: Fields): boolean {
  for (const name of Object.keys(from)) {
    if (!Object.hasOwn(to, name)) continue
    const [old, now] = [from[name], to[name]]
    if (isObject(old) && isObject(now) ? dropEqualFields(old, now) : isSame(old, now)) {
      delete from[name]
      delete to[name]
    }
  }
  return Object.keys(from).length + Object.keys(to).length === 0
}

/**
 * Drops old texts, and the elements that an append or a removal does not touch. The update does the same without them.
 * A rewrite needs the old array to find what others have done to it, which a `digest` rules out, and to show that it removes
 * something, which a fallback must refuse. The removal of a field that no document has shows that too.
 */
function shorten(from: Fields, to: Fields, digest: string | undefined): void {
  for (const [name, old] of Object.entries(from)) {
    const now = to[name]
    if (typeof old === 'string' && now !== '') from[name] = ''
    else if (isObject(old) && isObject(now)) shorten(old, now, digest)
    else if (Array.isArray(old) && Array.isArray(now)) {
      const sides = touchedElements(old, now)
      if (sides) [from[name], to[name]] = sides
      else if (digest && dropsFirstMoved(old, now)) from[name] = from[digest] = ''
    }
  }
}

function dropsFirstMoved(old: unknown[], now: unknown[]): boolean {
  const moved = old.find((element, at) => !isSame(element, now[at]))
  return !now.some((element) => isSame(element, moved))
}

/** Both arrays without most of the elements that stay. Undefined for a rewrite. */
function touchedElements(old: unknown[], now: unknown[]): unknown[][] | undefined {
  let kept = 0
  const gone: unknown[] = []
  for (const element of old)
    if (isSame(element, now[kept])) kept++
    else if (gone.push(element) > old.length - now.length) return undefined
  // One element stays, or a removal would look as if it emptied the array.
  const touched = new Set([now[0], ...gone, ...now.slice(kept)].map((element) => jsonHash(element)))
  const sides = [old, now].map((side) => side.filter((element) => touched.has(jsonHash(element))))
  const [read, made] = sides.map((side) => side.map(canonicalText))
  return arrayEdit(read, made!) === 'rewrite' ? undefined : sides
}
