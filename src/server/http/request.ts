/**
 * Requests and their headers. Node's server creates `HttpRequest` in place of `IncomingMessage`, which saves work in
 * two ways:
 *
 * - The body goes straight to a sink, if one is set before the first byte. A Readable would cost three listeners, a
 *   buffer and four deferred callbacks, although a put's body usually arrives with its head. Later readers, such as
 *   `drainThen`, get the ordinary stream.
 * - `headers` holds only the headers that the server uses.
 */

import { isUtf8 } from 'node:buffer'
import { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { classify, SOCKET_PATH, type Target } from './url.js'

const FORWARDING = /^(?:forwarded$|via$|x-forwarded-|x-real-ip$)/i

export interface BodySink {
  chunk(bytes: Buffer): void
  end(): void
  /** The connection closed before the body was complete. */
  gone(): void
}

export class HttpRequest extends IncomingMessage {
  target: Target | undefined = undefined
  /** The client waits for "100 Continue" before it sends the body. */
  awaitsContinue = false
  /** The body ended without passing through the stream. */
  endedDirectly = false
  #head: Head | undefined = undefined
  #sink: BodySink | undefined = undefined
  /** Part of the body, or its end, went into the stream. */
  #streams = false
  /** A private field of Node: the body has a reader, so Node need not discard it. */
  declare _consuming: boolean

  get head(): Head {
    this.#head ??= new Head(this.rawHeaders)
    return this.#head
  }

  get fields(): HeadFields {
    return this.head.fields
  }

  get announcesBody(): boolean {
    const { fields } = this
    const length = fields['content-length']
    return (length !== undefined && length !== '0') || fields['transfer-encoding'] !== undefined
  }

  /** True if it has a header by which proxies mark what they pass on. */
  get isForwarded(): boolean {
    return this.rawHeaders.some((text, at) => at % 2 === 0 && FORWARDING.test(text))
  }

  /** This request, if some of its body is still to come. */
  get unread(): this | undefined {
    return !this.complete && this.announcesBody ? this : undefined
  }

  /**
   * True for a WebSocket upgrade at our path. Node sets `upgrade` for any offered protocol, such as h2c; those
   * requests are served as HTTP.
   */
  get opensSocket(): boolean {
    if (classify(this.url ?? '').path !== SOCKET_PATH) return false
    const { rawHeaders } = this
    for (let at = 0; at + 1 < rawHeaders.length; at += 2)
      if (rawHeaders[at]!.toLowerCase() === 'upgrade')
        return rawHeaders[at + 1]!.toLowerCase() === 'websocket'
    return false
  }

  /** Restores all headers, for the ws library. */
  withAllHeaders(): this {
    const headers: Record<string, string> = Object.create(null)
    for (let at = 0; at + 1 < this.rawHeaders.length; at += 2) {
      const name = this.rawHeaders[at]!.toLowerCase()
      headers[name] =
        headers[name] === undefined
          ? this.rawHeaders[at + 1]!
          : `${headers[name]}, ${this.rawHeaders[at + 1]}`
    }
    return Object.defineProperty(this, 'headers', { value: headers })
  }

  /** Passes the body to `sink` as it arrives, through the stream if that has begun. */
  sendTo(sink: BodySink): void {
    if (this.#streams || this.endedDirectly || this.destroyed) {
      this.on('data', (bytes: Buffer) => sink.chunk(bytes))
      this.on('end', () => sink.end())
      this.on('close', () => sink.gone())
      return
    }
    this.#sink = sink
    this._consuming = true
  }

  /** Sends the rest of the body into the stream. */
  leaveSink(): void {
    this.#sink = undefined
  }

  override push(chunk: Buffer | null): boolean {
    const sink = this.#sink
    if (chunk === null) {
      if (sink === undefined && (this.#streams || this.announcesBody)) return this.#stream(chunk)
      this.endedDirectly = true
      this._consuming = true
      this.#sink = undefined
      sink?.end()
    } else {
      if (sink === undefined) return this.#stream(chunk)
      sink.chunk(chunk)
    }
    return true
  }

  #stream(chunk: Buffer | null): boolean {
    this.#streams = true
    return super.push(chunk)
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    const sink = this.#sink
    this.#sink = undefined
    sink?.gone()
    super._destroy(error, done)
  }
}

const streamEnded = Object.getOwnPropertyDescriptor(Readable.prototype, 'readableEnded')!.get!

const upgrades = new WeakSet<HttpRequest>()

// Node's types declare these as properties, so the class cannot override them with accessors.
Object.defineProperties(HttpRequest.prototype, {
  upgrade: {
    get(this: HttpRequest) {
      return upgrades.has(this) && (this.method === 'CONNECT' || this.opensSocket)
    },
    set(this: HttpRequest, upgrade: boolean | null) {
      if (upgrade === true) upgrades.add(this)
    },
  },
  headers: {
    get(this: HttpRequest) {
      return this.fields
    },
  },
  readableEnded: {
    get(this: HttpRequest) {
      return this.endedDirectly || streamEnded.call(this)
    },
  },
})

// Headers are picked out in one pass over `rawHeaders`. Node would first build an object of all of them with lowercase
// names, copying unknown names such as ours several times.

/** Compares without case, trying the two common spellings first. */
function is(name: string, usual: string, lower: string): boolean {
  return name === usual || name === lower || (name.length === lower.length && name.toLowerCase() === lower)
}

/** Joins repeated headers (RFC 9110, section 5.3). */
function joined(before: string | undefined, value: string): string {
  return before === undefined ? value : `${before}, ${value}`
}

/** Does `name` begin with Rotunda-Meta-, in any case? */
export function isMeta(name: string): boolean {
  return (
    name.length >= META_PREFIX.length &&
    (name.charCodeAt(0) | 32) === 114 &&
    name.slice(0, META_PREFIX.length).toLowerCase() === META_PREFIX
  )
}

/** The headers that the server uses. Repeats are joined or dropped as in Node's `headers`. */
export class HeadFields {
  host: string | undefined = undefined
  expect: string | undefined = undefined
  accept: string | undefined = undefined
  connection: string | undefined = undefined
  'content-length': string | undefined = undefined
  'transfer-encoding': string | undefined = undefined
  'content-type': string | undefined = undefined
  'content-encoding': string | undefined = undefined
  'content-range': string | undefined = undefined
  'if-match': string | undefined = undefined
  'if-none-match': string | undefined = undefined
  'if-modified-since': string | undefined = undefined
  'if-unmodified-since': string | undefined = undefined
  'rotunda-context': string | undefined = undefined
  'rotunda-operation': string | undefined = undefined
  'rotunda-if-unchanged': string | undefined = undefined
  'rotunda-keep-expiry': string | undefined = undefined
  'rotunda-operation-digest': string | undefined = undefined
  'sec-fetch-site': string | undefined = undefined
  'last-event-id': string | undefined = undefined
  origin: string | undefined = undefined
  authorization: string | undefined = undefined
  'access-control-request-method': string | undefined = undefined
  'access-control-request-headers': string | undefined = undefined
}

export class Head {
  readonly fields = new HeadFields()
  /** The number of Host headers. With two, a proxy may have used the other one. */
  hosts = 0
  /** There are two different Content-Type lines. */
  hasTwoTypes = false
  /** There are Rotunda-Meta- lines. */
  hasMeta = false
  /** The size of all header lines, each with one space after the colon and a CRLF (RFC 9112, section 5). */
  linesBytes = 0

  constructor(rawHeaders: readonly string[]) {
    for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
      const name = rawHeaders[at]!
      const value = rawHeaders[at + 1]!
      this.linesBytes += name.length + value.length + 4
      this.#take(name, value)
    }
  }

  #take(name: string, value: string): void {
    const { fields } = this
    switch (name.length) {
      case 4:
        if (is(name, 'Host', 'host')) {
          this.hosts++
          fields.host ??= value
        }
        return
      case 6:
        if (is(name, 'Accept', 'accept')) fields.accept = joined(fields.accept, value)
        else if (is(name, 'Expect', 'expect')) fields.expect = joined(fields.expect, value)
        else if (is(name, 'Origin', 'origin')) fields.origin = joined(fields.origin, value)
        return
      case 8:
        if (is(name, 'If-Match', 'if-match')) fields['if-match'] = joined(fields['if-match'], value)
        return
      case 10:
        if (is(name, 'Connection', 'connection')) fields.connection = joined(fields.connection, value)
        return
      case 12:
        if (is(name, 'Content-Type', 'content-type')) this.#takeType(value)
        return
      case 14:
        if (is(name, 'Content-Length', 'content-length')) fields['content-length'] ??= value
        else if (is(name, 'Sec-Fetch-Site', 'sec-fetch-site'))
          fields['sec-fetch-site'] = joined(fields['sec-fetch-site'], value)
        else this.#takeMeta(name)
        return
      case 15:
        if (is(name, 'Rotunda-Context', 'rotunda-context'))
          fields['rotunda-context'] = joined(fields['rotunda-context'], value)
        else this.#takeMeta(name)
        return
      default:
        if (name.length > 12) this.#takeRare(name, value)
    }
  }

  #takeType(value: string): void {
    const { fields } = this
    if (fields['content-type'] === undefined) fields['content-type'] = value
    else if (fields['content-type'] !== value) this.hasTwoTypes = true
  }

  #takeMeta(name: string): void {
    if (!this.hasMeta) this.hasMeta = isMeta(name)
  }

  #takeRare(name: string, value: string): void {
    const { fields } = this
    if (is(name, 'Content-Encoding', 'content-encoding'))
      fields['content-encoding'] = joined(fields['content-encoding'], value)
    else if (is(name, 'Transfer-Encoding', 'transfer-encoding'))
      fields['transfer-encoding'] = joined(fields['transfer-encoding'], value)
    else if (is(name, 'Rotunda-Operation', 'rotunda-operation'))
      fields['rotunda-operation'] = joined(fields['rotunda-operation'], value)
    else if (is(name, 'Rotunda-If-Unchanged', 'rotunda-if-unchanged'))
      fields['rotunda-if-unchanged'] = joined(fields['rotunda-if-unchanged'], value)
    else if (is(name, 'Rotunda-Keep-Expiry', 'rotunda-keep-expiry'))
      fields['rotunda-keep-expiry'] = joined(fields['rotunda-keep-expiry'], value)
    else if (is(name, 'Rotunda-Operation-Digest', 'rotunda-operation-digest'))
      fields['rotunda-operation-digest'] = joined(fields['rotunda-operation-digest'], value)
    else if (is(name, 'If-None-Match', 'if-none-match'))
      fields['if-none-match'] = joined(fields['if-none-match'], value)
    else if (is(name, 'If-Modified-Since', 'if-modified-since')) fields['if-modified-since'] ??= value
    else if (is(name, 'If-Unmodified-Since', 'if-unmodified-since')) fields['if-unmodified-since'] ??= value
    else if (is(name, 'Content-Range', 'content-range'))
      fields['content-range'] = joined(fields['content-range'], value)
    else if (is(name, 'Last-Event-ID', 'last-event-id'))
      fields['last-event-id'] = joined(fields['last-event-id'], value)
    else if (is(name, 'Authorization', 'authorization')) fields.authorization ??= value
    else if (is(name, 'Access-Control-Request-Method', 'access-control-request-method'))
      fields['access-control-request-method'] = joined(fields['access-control-request-method'], value)
    else if (is(name, 'Access-Control-Request-Headers', 'access-control-request-headers'))
      fields['access-control-request-headers'] = joined(fields['access-control-request-headers'], value)
    else this.#takeMeta(name)
  }
}

// Node reads and writes header values as Latin-1, so those that came over HTTP keep their bytes. Those that came over
// WebSocket may hold any text, and must never break a response head.

const NOT_PRINTABLE_ASCII = /[^\t\x20-\x7e]/
/** Matches a byte that is illegal in a header value. */
const BREAKS_HEAD = /[^\t\x20-\x7e\x80-\xff]/
const BEYOND_LATIN1 = /[\u0100-\uffff]/

/** The text as a header value, or undefined if it cannot be one. Text beyond Latin-1 is encoded as UTF-8. */
export function asHeader(text: string): string | undefined {
  if (!NOT_PRINTABLE_ASCII.test(text)) return text
  const bytes = BEYOND_LATIN1.test(text) ? Buffer.from(text, 'utf8').toString('latin1') : text
  return BREAKS_HEAD.test(bytes) ? undefined : bytes
}

/** Decodes a header value as UTF-8 if it is valid, since most clients send that. */
export function asText(header: string): string {
  if (!NOT_PRINTABLE_ASCII.test(header) || BEYOND_LATIN1.test(header)) return header
  const bytes = Buffer.from(header, 'latin1')
  return isUtf8(bytes) ? bytes.toString('utf8') : header
}

export const META_PREFIX = 'rotunda-meta-'
