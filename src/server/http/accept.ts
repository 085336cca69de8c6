/**
 * Content negotiation (RFC 9110, section 12.5.1). The Accept header chooses the format of a list, a stream of events,
 * or the page. No request is refused for it: a client that accepts nothing on offer gets the default.
 */
import type { HeadFields } from './request.js'

export const EVENT_STREAM = 'text/event-stream'
const JSON_TYPE = 'application/json'

/** How several versions are put into one body. */
export type ListFormat = 'json' | 'multipart'

interface MediaRange {
  readonly name: string
  /** 0 to 1; 0 means not wanted. */
  readonly quality: number
  /** It has a parameter that none of our answers has, such as `level=1`. */
  readonly isNarrowed: boolean
}

interface Preference {
  readonly quality: number
  /** 3 named exactly, 2 by its type, 1 by the wildcard for all, 0 not at all. */
  readonly precision: number
}

const NAMED = 3
const BY_TYPE = 2
const MAX_RANGES = 64
/** It may hold commas and semicolons. One that is never closed runs to the end. */
const QUOTED = /"(?:[^"\\]|\\.?)*"?/gs

function rangesIn(accept: string): MediaRange[] {
  return accept
    .toLowerCase()
    .replace(QUOTED, (text) => text.replace(/[",;]/g, ''))
    .split(',', MAX_RANGES)
    .map((part) => {
      const [name = '', ...parameters] = part.split(';').map((text) => text.replace(/[ \t]/g, ''))
      const weight = parameters.find((text) => text.startsWith('q='))
      const quality = weight === undefined ? 1 : Number(weight.slice(2))
      return {
        name,
        quality: quality >= 0 && quality <= 1 ? quality : 0,
        isNarrowed: parameters.some((text) => text !== '' && text !== weight && text !== 'charset=utf-8'),
      }
    })
}

function precisionFor({ name }: MediaRange, type: string): number {
  if (name === type) return NAMED
  if (name === `${type.slice(0, type.indexOf('/'))}/*`) return BY_TYPE
  return name === '*/*' ? 1 : 0
}

/** The most precise range decides. A narrowed one can ask for a type where no other range does, and cannot refuse it. */
function preferenceFor(ranges: readonly MediaRange[], type: string): Preference {
  let best: Preference = { quality: 0, precision: 0 }
  const narrowed = ranges.filter(({ isNarrowed, quality }) => isNarrowed && quality > 0)
  for (const range of [...ranges.filter(({ isNarrowed }) => !isNarrowed), ...narrowed]) {
    const precision = precisionFor(range, type)
    if (precision > best.precision) best = { quality: range.quality, precision }
  }
  return best
}

/**
 * True if `type` is asked for precisely enough, and the route's usual answer is not wanted more. `usual` is undefined for a
 * stored value, which may have any type.
 */
function prefers(accept: string, type: string, usual: string | undefined, leastPrecision: number): boolean {
  const ranges = rangesIn(accept)
  const { quality, precision } = preferenceFor(ranges, type)
  if (precision < leastPrecision || quality === 0) return false
  if (usual !== undefined) return quality >= preferenceFor(ranges, usual).quality
  return ranges.every((range) => range.name === type || range.quality <= quality)
}

/** True if a GET or HEAD prefers events to the stored value, or else to JSON. A wildcard does not ask for events. */
export function asksForEvents(
  method: string | undefined,
  { accept }: HeadFields,
  isOfValue: boolean,
): boolean {
  if (accept === undefined || (method !== 'GET' && method !== 'HEAD') || !/event-stream/i.test(accept))
    return false
  return prefers(accept, EVENT_STREAM, isOfValue ? undefined : JSON_TYPE, NAMED)
}

/** True if a GET or HEAD asks for HTML by name, as browsers do, or for any text. */
export function asksForPage(method: string | undefined, { accept }: HeadFields): boolean {
  return (
    (method === 'GET' || method === 'HEAD') &&
    accept !== undefined &&
    prefers(accept, 'text/html', JSON_TYPE, BY_TYPE)
  )
}

/** JSON unless the client prefers multipart/mixed, by quality or, where that is equal, by naming it more precisely. */
export function negotiateListFormat(accept: string | undefined): ListFormat {
  if (accept === undefined || accept === '*/*') return 'json'
  const ranges = rangesIn(accept)
  const multipart = preferenceFor(ranges, 'multipart/mixed')
  const json = preferenceFor(ranges, JSON_TYPE)
  if (multipart.quality === 0) return 'json'
  if (multipart.quality !== json.quality) return multipart.quality > json.quality ? 'multipart' : 'json'
  return multipart.precision > json.precision ? 'multipart' : 'json'
}
