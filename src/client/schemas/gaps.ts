/**
 * Where a read shows something else than is stored: a default, a computed field, a converted or a dropped one. Indexes
 * see only what is stored, so a write closes the gaps that it has caused.
 */
import { returnedField, untouched, viewsOfElements, viewsOfField } from './edits.js'
import type { View } from './elements.js'
import {
  counterparts,
  differingNames,
  fieldOf,
  isFields,
  isSame,
  mapFields,
  mapNames,
  restored,
} from './trees.js'

/** A part of a value: as it would be stored and read, and what the function of an update got and returned for it. */
export interface Place {
  readonly stored: unknown
  readonly read: unknown
  readonly views: readonly View[]
  readonly returned?: unknown
}

function placeOfField({ stored, read, views, returned }: Place, name: string): Place {
  return {
    stored: fieldOf(stored, name),
    read: fieldOf(read, name),
    views: viewsOfField(views, name),
    returned: returnedField(views, returned, name),
  }
}

/** The stored value, with each gap replaced by what `settle` gives for it. The elements of an array share a `path`. */
export function mapGaps(place: Place, settle: (gap: Place, path: string) => unknown, path = ''): unknown {
  const { stored, read, views } = place
  if (isFields(stored) && isFields(read)) {
    const names = new Set(differingNames(stored, read))
    if (names.size === 0) return stored
    return mapFields([stored, read], (name) =>
      names.has(name) ? mapGaps(placeOfField(place, name), settle, `${path}.${name}`) : fieldOf(stored, name),
    )
  }
  if (isSame(stored, read)) return stored
  if (!Array.isArray(stored) || !Array.isArray(read) || stored.length !== read.length)
    return settle(place, path)
  const reads = counterparts(read, stored)
  // A list of plain values that the schema has sorted is one gap.
  if (!read.some(isFields) && !isSame(reads, read)) return settle(place, path)
  // An array that was left alone has its stored order, and an edited one has the function's.
  const left = untouched(views, place.returned)?.shown
  const shown = Array.isArray(left) ? counterparts(left, stored) : undefined
  const returned = shown ?? (Array.isArray(place.returned) ? place.returned : [])
  const sources =
    shown?.map((one, at) => [{ stored: stored[at], shown: one }]) ?? viewsOfElements(views, returned)
  return reads.map((one, at) =>
    mapGaps(
      { stored: stored[at], read: one, views: sources[at] ?? [], returned: returned[at] },
      settle,
      path,
    ),
  )
}

export function gapPaths(place: Place, counts = (_gap: Place, _path: string) => true): string[] {
  const paths = new Set<string>()
  mapGaps(place, (gap, path) => counts(gap, path) && paths.add(path))
  return [...paths]
}

export function withoutPath(value: unknown, removed: string, path = ''): unknown {
  if (path === removed) return undefined
  if (Array.isArray(value)) return value.map((element) => withoutPath(element, removed, path))
  if (!isFields(value)) return value
  return mapFields([value], (name) => withoutPath(value[name], removed, `${path}.${name}`))
}

/** A copy that notes the path of each field that is read. */
export function watched(value: unknown, paths: Set<string>, path = ''): unknown {
  if (Array.isArray(value)) return value.map((element) => watched(element, paths, path))
  if (!isFields(value)) return value
  const copy = {}
  for (const name of Object.keys(value)) {
    let field = watched(value[name], paths, `${path}.${name}`)
    const get = () => paths.add(`${path}.${name}`) && field
    const set = (other: unknown) => {
      field = other
    }
    Object.defineProperty(copy, name, { get, set, enumerable: true, configurable: true })
  }
  return copy
}

/** True if the function has given this place no value, and yet has changed what is read or stored there. */
export function followsEdit({ stored, read, views, returned }: Place): boolean {
  if (returned !== undefined) return !!untouched(views, returned) && !untouched(views, read)
  return !untouched(views, read) || (stored === undefined && views.some((view) => view.stored !== undefined))
}

/** The defaults that an update stores for the first time, or edits as an array. Undefined if there are none. */
export function newDefaults(place: Place): unknown {
  const { stored, read, views, returned } = place
  if (stored === undefined) return undefined
  if (views[0]?.stored === undefined) {
    const shown = restored(views[0]?.shown)
    if (returned === undefined || isSame(shown, read)) return stored
    if (Array.isArray(shown) && Array.isArray(stored) && (shown.length === 0 || isSame(stored, read)))
      return shown
  }
  const fields = mapNames(differingNames(stored, views[0]?.stored), (name) =>
    newDefaults(placeOfField(place, name)),
  )
  return Object.keys(fields).length > 0 ? fields : undefined
}

/** What `normalize` has stored in the places that the update's function left alone. Undefined if there are none. */
export function tidiedFields(before: unknown, edited: unknown, normalized: unknown): unknown {
  if (isSame(edited, normalized)) return undefined
  if (!isFields(edited) || !isFields(normalized)) return isSame(before, edited) ? normalized : undefined
  const fields = mapFields([normalized], (name) =>
    tidiedFields(fieldOf(before, name), fieldOf(edited, name), normalized[name]),
  )
  return Object.keys(fields).length > 0 ? fields : undefined
}
