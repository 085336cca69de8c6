/** The answer that shows a key: one version as itself, several as a list, none as a 404. */
import { type Version, type Versions, versionsOf } from '../versions.js'
import { type Form, formFor } from './accept.js'
import { digestText, etagFor, noneMatchNames, type Shape } from './etag.js'
import type { Exchange } from './exchange.js'
import { httpDate } from './header-text.js'
import {
  CONTEXT,
  EXPIRES,
  latestWallMs,
  listed,
  multipart,
  tombstonesJson,
  VERSION_LIST,
  VERSIONS,
  versionHeaders,
  versionsJson,
  withExpires,
} from './representation.js'
import { type Json, TEXT } from './schema.js'
import { sendHeld } from './slow-readers.js'
import type { HeaderList } from './types.js'

export interface Reading {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly object: Uint8Array | undefined
  /** The node that answered fastest: the hint that the context carries. */
  readonly fastest: string
}

/** What the client wants to see. */
export interface Wish {
  /** ?versions=true: a list in any case, of all that is there: repeats and tombstones too. */
  readonly versions: boolean
  /** The Accept header: the form of a list. */
  readonly accept: string | undefined
  /** If-None-Match. */
  readonly noneMatch: string | undefined
}

/** On every answer of a value: it is never stored unchecked, sniffed for another type, or run as a page of this origin. */
const VALUE_HEADERS: readonly string[] = [
  'Cache-Control',
  'no-cache',
  'Vary',
  'Accept',
  'X-Content-Type-Options',
  'nosniff',
  'Content-Security-Policy',
  'sandbox',
]

const VARY = { description: 'Lists come in two forms.', schema: { const: 'Accept' } }

const LIST_HEADERS: Json = {
  ETag: {
    description: 'Digest of version vector, live siblings and form; the same from every node.',
    schema: TEXT,
  },
  'Rotunda-Context': CONTEXT,
  'Last-Modified': {
    description: 'When the (latest) version was taken, by the clock of the node that took it; for people.',
    schema: TEXT,
  },
  'Cache-Control': { description: 'Never used without asking again.', schema: { const: 'no-cache' } },
  Vary: VARY,
  'X-Content-Type-Options': {
    description: 'Browsers take the content type as it is.',
    schema: { const: 'nosniff' },
  },
  'Content-Security-Policy': {
    description: 'Browsers run nothing in a value.',
    schema: { const: 'sandbox' },
  },
}

const AS_PUT = { description: 'As it was put.', schema: TEXT }

const LISTS = {
  'application/json': { schema: VERSIONS },
  'multipart/mixed': { schema: { ...TEXT, description: 'One part for each version, with its own headers.' } },
}

/** What the OpenAPI document says of these answers. */
export const SHOWN: Readonly<Record<number, Json>> = {
  200: {
    description: 'One version: its bytes; with versions=true a list.',
    headers: {
      ...LIST_HEADERS,
      'Rotunda-Expires': EXPIRES,
      'Content-Encoding': AS_PUT,
      'Rotunda-Meta-{name}': AS_PUT,
    },
    content: { '*/*': { schema: { description: 'The bytes as they were put.' } }, ...LISTS },
  },
  300: {
    description: 'Several siblings. The context covers all of them.',
    headers: LIST_HEADERS,
    content: LISTS,
  },
}

export const SHOWN_UNCHANGED: Json = {
  description: 'The client has this already.',
  headers: { ...LIST_HEADERS, 'Rotunda-Expires': EXPIRES },
}

/** Of a 404. */
export const SHOWN_NOTHING = {
  headers: { 'Rotunda-Context': CONTEXT, Vary: VARY },
  schema: {
    description: 'With versions=true the tombstones of a deleted key are listed beside the error.',
    properties: { versions: VERSION_LIST },
  },
}

const OK = 200
const SEVERAL = 300
const NOT_MODIFIED = 304

/** Nothing live. Where a deletion or history is known the context says so, and who asked for all versions gets the tombstones. */
function answerNothing(exchange: Exchange, reading: Reading, versions: Versions, wish: Wish): void {
  if (reading.object === undefined || reading.object.length === 0) {
    exchange.fail('NOT_FOUND', { headers: ['Vary', 'Accept'] })
    return
  }
  const { bucket, key, fastest } = reading
  const context = exchange.edge.tokens.seal('context', bucket, key, fastest, versions.context)
  exchange.fail('NOT_FOUND', {
    headers: ['Vary', 'Accept', 'Rotunda-Context', context],
    beside: wish.versions ? tombstonesJson(bucket, key, context, versions.tombstones) : {},
  })
}

/** A list of versions in the form that the client prefers. */
function answerList(
  exchange: Exchange,
  { bucket, key }: Reading,
  siblings: readonly Version[],
  form: Form,
  answer: {
    readonly status: number
    readonly digest: string
    readonly context: string
    readonly headers: HeaderList
  },
): void {
  const { status, digest, context, headers } = answer
  headers.push('Last-Modified', httpDate(latestWallMs(siblings)))
  if (form === 'multipart') {
    const { contentType, body } = multipart(digest, siblings)
    headers.push('Content-Type', contentType)
    sendHeld(exchange, status, headers, body)
  } else {
    headers.push('Content-Type', 'application/json')
    sendHeld(exchange, status, headers, versionsJson(bucket, key, context, siblings))
  }
}

/** Shows what was read. */
export function answerVersions(exchange: Exchange, reading: Reading, wish: Wish): void {
  const { bucket, key, object, fastest } = reading
  const versions = versionsOf(object)
  const [first, second] = versions.live
  if (object === undefined || first === undefined) {
    answerNothing(exchange, reading, versions, wish)
    return
  }
  const form = second === undefined && !wish.versions ? undefined : formFor(wish.accept)
  const digest = digestText(object)
  const etag = etagFor(digest, shapeOf(form, wish.versions))
  const context = exchange.edge.tokens.seal('context', bucket, key, fastest, versions.context)
  const headers = ['ETag', etag, 'Rotunda-Context', context, ...VALUE_HEADERS]
  if (wish.noneMatch !== undefined && noneMatchNames(wish.noneMatch, etag)) {
    // A touch moves the end and keeps the tag.
    exchange.send(NOT_MODIFIED, form === undefined ? withExpires(headers, first.expiryMs) : headers)
  } else if (form === undefined) {
    headers.push(...versionHeaders(first))
    sendHeld(exchange, OK, headers, first.value)
  } else {
    const status = second === undefined ? OK : SEVERAL
    const siblings = listed(versions, wish.versions)
    answerList(exchange, reading, siblings, form, { status, digest, context, headers })
  }
}

function shapeOf(form: Form | undefined, tombstones: boolean): Shape {
  if (form === undefined) return 'value'
  return tombstones ? `${form}+tombstones` : form
}
