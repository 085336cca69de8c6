/**
 * Carries the edits of an `update` over to the stored value. Its function sees only what the schema shows:
 *
 *     stored     { name: 'hall',  interval: 5,    site: 'Bonn' }
 *     shown      { name: 'hall',  interval: 5000, unit: 'C' }       converted, dropped, filled
 *     returned   { name: 'porch', interval: 5000, unit: 'C' }
 *     written    { name: 'porch', interval: 5,    site: 'Bonn' }
 */
import { STRING_OR_NUMBER } from '../../common/encoding/json-scan.js'
import { decoder, encoder } from '../../common/encoding/msgpack.js'
import { jsonText } from '../codecs.js'
import { sourcesOf, type View } from './elements.js'
import { recordOf } from './instances.js'
import { counterparts, fieldOf, isFields, isSame, mapFields } from './trees.js'

export function viewsOfField(views: readonly View[], name: string): View[] {
  return views.map(({ stored, shown }) => ({ stored: fieldOf(stored, name), shown: fieldOf(shown, name) }))
}

export function viewsOfElements(views: readonly View[], returned: readonly unknown[]): View[][] {
  const all = views.flatMap(({ stored, shown }) =>
    Array.isArray(stored) && Array.isArray(shown)
      ? counterparts(stored, shown).map((one, at) => ({ stored: one, shown: shown[at] }))
      : [],
  )
  const known = all.filter(({ stored }) => stored !== undefined)
  const sources = sourcesOf(known, returned)
  // An inner array that resembles no old one may still have elements of those that are gone.
  const taken = new Set(sources)
  const gone = known.filter((view) => !taken.has(view) && !isSame(view.stored, view.shown))
  return sources.map((view, at) => (view ? [view] : Array.isArray(returned[at]) ? gone : []))
}

/** The view that showed this very value. One that stores it comes before one that got it as a default. */
export function untouched(views: readonly View[], returned: unknown): View | undefined {
  const equal = views.filter(({ shown }) => isSame(shown, returned))
  return equal.find(({ stored }) => stored !== undefined) ?? equal[0]
}

/** `{ ...record }` leaves out getters and private fields. That is no removal, so they count as they were shown. */
export function returnedField([view]: readonly View[], returned: unknown, name: string): unknown {
  const record = isFields(returned) && !Object.hasOwn(returned, name) && recordOf.get(view?.shown as object)
  return fieldOf(record && !Object.keys(record).includes(name) ? view!.shown : returned, name)
}

/** The stored value with the edits. `isSparse`: a default object gets only its edited fields, and elements that the schema filters out stay. */
export function withEdits(views: readonly View[], returned: unknown, isSparse = false): unknown {
  if (views.length === 0) return returned
  const objects = isFields(returned)
    ? views.filter(({ stored, shown }) => isFields(stored) && isFields(shown))
    : []
  const byField = (of: readonly View[]) =>
    mapFields([returned, ...of.map(({ stored }) => stored)], (name) =>
      withEdits(viewsOfField(of, name), returnedField(of, returned, name), isSparse),
    )
  if (objects.length > 0) return byField(objects)
  const view = untouched(views, returned)
  // The returned instance of a class may differ in private state.
  if (view) return isSame(view.stored, returned) ? returned : view.stored
  if (!Array.isArray(returned)) return isSparse && isFields(returned) ? byField(views) : returned
  const elements = viewsOfElements(views, returned).map((of, at) => withEdits(of, returned[at], isSparse))
  const { stored, shown } = views[0]!
  if (isSparse && Array.isArray(stored) && Array.isArray(shown) && shown.length < stored.length)
    for (const [at, one] of counterparts(shown, stored).entries())
      if (one === undefined) elements.splice(at, 0, stored[at])
  return elements
}

/** A place that the function has edited, and that a read would show differently. */
export interface Deviation {
  readonly path: readonly (string | number)[]
  readonly views: readonly View[]
  /** Undefined for a default in an object that the function has made. */
  readonly returned: unknown
  readonly read: unknown
  /** The function has returned a plain object where reads give a record, so its edits are the schema's input. */
  readonly isOfInput?: boolean
}

/** The returned value, with each deviation replaced by what `settle` gives for it. */
export function mapDeviations(place: Deviation, settle: (deviation: Deviation) => unknown): unknown {
  const { path, views, returned, read } = place
  if (untouched(views, returned) || (returned === undefined && views.length > 0)) return returned
  if (isFields(returned) && isFields(read)) {
    const objects = views.filter(({ shown }) => isFields(shown))
    const isOfInput = recordOf.has(read) ? !recordOf.has(returned) : !!place.isOfInput
    return mapFields([returned, read], (name) => {
      const field = { isOfInput, returned: fieldOf(returned, name), read: fieldOf(read, name) }
      return mapDeviations({ path: [...path, name], views: viewsOfField(objects, name), ...field }, settle)
    })
  }
  if (isSame(returned, read)) return returned
  if (!Array.isArray(returned) || !Array.isArray(read) || returned.length !== read.length)
    return settle(place)
  const reads = counterparts(read, returned)
  return viewsOfElements(views, returned).map((of, at) =>
    mapDeviations(
      { ...place, path: [...path, at], views: of, returned: returned[at], read: reads[at] },
      settle,
    ),
  )
}

const LONG_NUMBER = /[\d.]{16}/

/** JSON.parse rounds long numbers. This gives those that were not edited their stored digits again. */
export function withStoredDigits(versions: readonly Uint8Array[], edited: Uint8Array): Uint8Array {
  const texts = versions.map((bytes) => decoder.decode(bytes))
  if (!texts.some((text) => LONG_NUMBER.test(text))) return edited
  const json = decoder.decode(edited)
  let mark = '#0#'
  for (let n = 1; json.includes(mark); n++) mark = `#${n}#`
  const quoted = (token: string) =>
    token[0] !== '"' && LONG_NUMBER.test(token) && `${+token}` !== token ? `"${mark}${token}"` : token
  const marked = texts.map((text) => text.replace(STRING_OR_NUMBER, quoted))
  if (marked.every((text, at) => text === texts[at])) return edited
  const views = texts.map((text, at) => ({ stored: JSON.parse(marked[at]!), shown: JSON.parse(text) }))
  const exact = jsonText(withEdits(views, JSON.parse(json)))
  return encoder.encode(exact.replace(new RegExp(`"${mark}([^"]+)"`, 'g'), '$1'))
}
