/**
 * The HTTP transport: one stateless `fetch` for each request. It is for runtimes that cannot keep a WebSocket, such as
 * workers and edge functions.
 */

import { md5Top32 } from '../../common/encoding/md5.js'
import { encoder } from '../../common/encoding/msgpack.js'
import type { ErrorCode } from '../../common/errors.js'
import { isPlainNotFound } from '../../common/older-answers.js'
import { isAtomicRequest, operationNamed } from '../../common/operations.js'
import { concatBytes } from '../codecs.js'
import { answerTimer } from '../deadline.js'
import { LONG_BODY_BYTES, type Platform, type Timer } from '../platform.js'
import { DISTANCE_PINGS, HomeZone, inZoneOfKey } from './home-zone.js'
import { LEAVES_SICK_NODE, NodeHealth, NodeStanding } from './node-health.js'
import { isDenoConnectError, rejectsCacheOption } from './runtime-errors.js'
import {
  creditFor,
  type Fields,
  type Lost,
  markedAs,
  type Reply,
  type Stream,
  type Target,
  type TargetQuery,
  type Targets,
} from './target.js'
import { noTokenText } from './token-source.js'

const OK = 200
const NOT_FOUND = 404
const NO_CONTENT = 204
const MULTIPLE_CHOICES = 300
const LINE_FEED = 10
/** The cause of a request that was not sent, because the `token` function has failed. */
const NO_TOKEN = 'NO_TOKEN'
const META = 'rotunda-meta-'
/** Each request in flight takes a connection, and a process has a limit on those. */
const MAX_FETCHES = 256
const PING_MS = 2_000
/** A node writes to a stream every 15 seconds. One that is silent for this many pings is broken, though a node answers them. */
const MAX_SILENT_PINGS = 20
/** Node's `fetch` and some browsers end a request after 300 seconds without an answer. */
const REPEAT_WAIT_MS = 240_000
/** A live node answers within the timeout that it was sent, so a small margin is enough. */
const TIMEOUT_FACTOR = 1.05

/** A longer cursor of a watch goes in a header, where earlier builds take more. A short one needs no CORS preflight. */
const URL_CURSOR_CHARS = 1_024
/** Half of the size that a node accepts for a request's headers. */
const MAX_CURSOR_CHARS = 32_768
/** The statuses with which proxies refuse headers that are too long. nginx takes 8 KiB for a line. */
const HEAD_REFUSED = [400, 414, 431]
/** An invalid cursor, sent on purpose: the node answers it with a `restart`. */
const UNUSABLE_CURSOR = '0'

/**
 * The codes from status 500 on that lack `mayBeWritten` in the table of errors, whose sentences would add a kilobyte to
 * the browser bundle. A test compares the two.
 */
export const NEVER_WRITTEN: readonly ErrorCode[] = [
  'NOT_IMPLEMENTED',
  'STORAGE_DAMAGED',
  'OVERLOADED',
  'NOT_READY',
  'NOT_PASSED_ON',
]

/** One character for each byte, as in `btoa` and in headers. */
function latin1(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return text
}

function fromLatin1(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0))
}

function base64url(bytes: Uint8Array): string {
  return btoa(latin1(bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

function fromBase64(text: string): Uint8Array {
  return fromLatin1(atob(text.replaceAll('-', '+').replaceAll('_', '/')))
}

function bytesOf(name: unknown): Uint8Array {
  return typeof name === 'string' ? encoder.encode(name) : (name as Uint8Array)
}

/** Uses base64url, which can express every key and which proxies do not rewrite. */
function pathOf(fields: Fields): string {
  const { op, bucket, key, prefix } = fields
  const path = operationNamed(op)?.path
  if (path === undefined) return '/health/live'
  if (path === 'narrow') return '/v1/tokens/narrow'
  if (path === 'buckets') return `/v1/buckets?prefix=${encodeURIComponent(String(prefix ?? ''))}`
  const name = base64url(bytesOf(bucket))
  if (path === 'indexes') return `/v1/buckets64/${name}/indexes`
  // A URL parser would remove a field of dots, and reach the bucket itself.
  if (path === 'index')
    return `/v1/buckets64/${name}/indexes/${encodeURIComponent(`${fields.index}`.replace(/^\.+$/, ''))}`
  const keys = `/v1/${path === 'lock' ? 'locks' : isAtomicRequest(fields) ? 'atomic' : 'kv'}64/${name}`
  if (key !== undefined) return `${keys}/${base64url(bytesOf(key))}`
  const query = `?prefix=${base64url(bytesOf(prefix ?? ''))}`
  // With a cursor, also an empty one, a clear does one step.
  return path === 'clear' ? `/v1/buckets64/${name}/clear${query}&cursor=` : keys + query
}

function urlOf(address: string, fields: Fields): string {
  const url = new URL(address.replace(/\/$/, '') + pathOf(fields))
  for (const name of operationNamed(fields.op)?.parameters ?? [])
    if (name !== 'prefix' && fields[name] !== undefined)
      url.searchParams.set(
        name,
        /^(start|end)$/.test(name) ? base64url(bytesOf(fields[name])) : String(fields[name]),
      )
  return url.href
}

/** Header values hold bytes: text beyond ASCII goes as its UTF-8. */
function headerOf(text: string): string {
  return latin1(encoder.encode(text))
}

function headersOf(
  { op, context, version, operation, contentType, lastEventId, meta = {} }: Fields,
  token: string | undefined,
): Headers {
  const headers = new Headers()
  if (op === 'watch') headers.set('Accept', 'text/event-stream')
  if (lastEventId !== undefined) headers.set('Last-Event-ID', String(lastEventId))
  if (token !== undefined) headers.set('Authorization', `Bearer ${token}`)
  if (context !== undefined) headers.set('Rotunda-Context', String(context))
  if (op === 'atomic.create') headers.set('If-None-Match', '*')
  if (version !== undefined) headers.set('If-Match', `"${version}"`)
  if (operation !== undefined) headers.set('Rotunda-Operation', String(operation))
  if (contentType !== undefined) headers.set('Content-Type', headerOf(String(contentType)))
  for (const [name, value] of Object.entries(meta as Record<string, string>))
    headers.set(META + name, headerOf(value))
  return headers
}

const decoder = new TextDecoder()

function textOf(header: string | null): string {
  return decoder.decode(fromLatin1(header ?? ''))
}

interface VersionsJson {
  readonly versions?: readonly { readonly value: string; readonly deleted?: true; readonly repeat?: true }[]
}

function versionsIn({ versions }: VersionsJson): unknown {
  return versions?.flatMap((one) =>
    one.deleted || one.repeat ? [] : { ...one, value: fromBase64(one.value) },
  )
}

function lostBy(error: Error): Lost {
  const { message, cause } = error
  const reason = cause instanceof Error && cause.message !== '' ? cause.message : message
  // Browsers do not say why a fetch has failed. Node tells it in the cause, Bun in the error, and Deno only in words.
  if (isDenoConnectError(reason)) return { status: 'lost', reason, mayHaveBegun: false }
  const { code, syscall } = Object(cause ?? error)
  const isUnsent =
    code === NO_TOKEN ||
    /^(connect|getaddrinfo)$/.test(syscall) ||
    /^(ECONNREFUSED|UND_ERR_CONNECT_TIMEOUT)$/.test(code)
  return { status: 'lost', reason, mayHaveBegun: !isUnsent }
}

/** The value of an atomic key in an event or a refusal. */
function atomicValueIn({ value }: { readonly value?: string }): Uint8Array | undefined {
  return value === undefined ? undefined : fromBase64(value)
}

/** Converts a server-sent event to the reply format of the WebSocket protocol. Undefined for a comment. */
function replyIn(event: string): Reply | undefined {
  const lines = event.split('\n')
  const field = (start: string): string | undefined =>
    lines.find((line) => line.startsWith(start))?.slice(start.length)
  const data = JSON.parse(field('data: ') ?? 'null')
  if (data === null) return undefined
  const key = data.key64 ? fromBase64(data.key64) : data.key
  return {
    ...data,
    status: data.type,
    cursor: field('id: '),
    key,
    versions: versionsIn(data),
    value: atomicValueIn(data),
  }
}

/** Converts an HTTP response to the reply format of the WebSocket protocol. */
async function replyOf(response: Response, fields: Fields, arriving: () => void): Promise<Reply> {
  const { op } = fields
  const { status, headers } = response
  const context = headers.get('Rotunda-Context') ?? undefined
  // Older builds send no Rotunda-Api, but all their answers about a value have a context.
  const isMarked = context !== undefined || headers.has('Rotunda-Api')
  // Strips the quotes, and anything added for the representation or by a compressing proxy.
  const etag = /"([\w-]{22})/.exec(headers.get('ETag') ?? '')?.[1]
  if (!response.ok && status !== MULTIPLE_CHOICES) return errorOf(response, op, context)
  if (operationNamed(op)?.path === 'atomic') return atomicReplyOf(response, fields, arriving)
  if (operationNamed(op)?.path === 'lock') {
    const json = await jsonOf(response)
    // A redirect can turn a write into a GET, whose answer has no lease.
    return isMarked && (json?.lease || status === NO_CONTENT)
      ? { status: 'ok', ...json }
      : foreignReply(response)
  }
  if (
    op === 'ping' ||
    op === 'list' ||
    op === 'index.list' ||
    op === 'clear' ||
    op === 'buckets' ||
    op === 'narrow'
  ) {
    const json = await jsonOf(response, arriving)
    if (op === 'ping') return json?.live === true ? { status: 'pong' } : foreignReply(response)
    if (op !== 'list') return isMarked && json ? { status: 'ok', ...json } : foreignReply(response)
    if (!Array.isArray(json?.keys) || json.cursor === undefined) return foreignReply(response)
    const keys = json.keys.map((key) => (typeof key === 'string' ? key : fromBase64(key.key64)))
    const entries = (json.entries as (VersionsJson & { value?: string })[] | undefined)?.map((entry) => ({
      ...entry,
      versions: versionsIn(entry),
      value: atomicValueIn(entry),
    }))
    return { status: 'ok', cursor: json.cursor, keys, entries, positions: json.positions }
  }
  // A redirect can turn a write into a GET, or lead to another page of a node.
  if (op === 'get' || fields.return ? context === undefined : !isMarked || status !== NO_CONTENT) {
    await response.body?.cancel()
    return foreignReply(response)
  }
  if (status === NO_CONTENT) return { status: 'written', context, expiresAt: headers.get('Rotunda-Expires') }
  const counted = headers.get('Rotunda-Tombstones')
  const tombstones = counted === null ? undefined : Number(counted)
  if (status === MULTIPLE_CHOICES) {
    const versions = versionsIn((await jsonOf(response, arriving)) ?? {})
    return versions ? { status: 'siblings', context, etag, versions, tombstones } : foreignReply(response)
  }
  const value = await bodyOf(response, arriving)
  const meta = [...headers].filter(([name]) => name.startsWith(META))
  const version = {
    value,
    contentType: textOf(headers.get('Content-Type')),
    meta: Object.fromEntries(meta.map(([name, text]) => [name.slice(META.length), textOf(text)])),
    writtenAt: new Date(headers.get('Last-Modified') ?? 0).toISOString(),
    expiresAt: headers.get('Rotunda-Expires'),
  }
  return {
    status: 'value',
    context,
    etag,
    versions: [version],
    tombstones,
    seen: headers.get('Rotunda-Seen') ?? undefined,
  }
}

async function atomicReplyOf(response: Response, fields: Fields, arriving: () => void): Promise<Reply> {
  const { op } = fields
  const { status, headers } = response
  const version = Number(/"(\d+)/.exec(headers.get('ETag') ?? '')?.[1])
  const isValue = op === 'atomic.get' || fields.return !== undefined
  const hasBody = isValue || op === 'atomic.increment'
  const isMarked = headers.has('Rotunda-Api')
  if (isMarked && !version && status === NO_CONTENT) return { status: 'missing' }
  // A redirect can turn a write into a GET.
  if (!version || !isMarked || hasBody !== (status === OK)) {
    await response.body?.cancel()
    return foreignReply(response)
  }
  const value = await bodyOf(response, arriving)
  const written = { status: 'written', version, expiresAt: headers.get('Rotunda-Expires') }
  if (isValue) return { ...written, status: 'value', value, contentType: textOf(headers.get('Content-Type')) }
  return hasBody ? { ...written, count: Number(decoder.decode(value)) } : written
}

function isOfType({ headers }: Response, type: string): boolean {
  return headers.get('Content-Type')?.split(';')[0]?.trim().toLowerCase() === type
}

/** Calls `arriving` for each piece of a long body. React Native has no streams. */
async function bodyOf(response: Response, arriving?: () => void): Promise<Uint8Array> {
  const isShort = Number(response.headers.get('Content-Length') ?? Number.NaN) <= LONG_BODY_BYTES
  const reader = isShort ? undefined : response.body?.getReader()
  if (reader === undefined) return new Uint8Array(await response.arrayBuffer())
  const pieces: Uint8Array[] = []
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return concatBytes(pieces)
    pieces.push(value)
    arriving?.()
  }
}

/** Undefined for any other kind of answer, which is not read: it may have no end. */
async function jsonOf(
  response: Response,
  arriving?: () => void,
): Promise<Record<string, unknown> | undefined> {
  if (!isOfType(response, 'application/json')) return void (await response.body?.cancel())
  const text = decoder.decode(await bodyOf(response, arriving))
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** A gateway or a sign-in page has answered. It may have passed a write on before. */
function foreignReply({ status }: Response): Reply {
  const message = `HTTP ${status} from a server that is not a Rotunda node`
  return { status: 'error', code: 'QUORUM_UNMET', message, written: 'maybe' }
}

async function errorOf(response: Response, op: unknown, context: string | undefined): Promise<Reply> {
  const { status, headers } = response
  const error = (await jsonOf(response))?.error as
    | { code: ErrorCode; message: string; value?: string }
    | undefined
  // Gateways have errors of the same shape. Browsers hide the header from pages of other origins.
  const isMarked = headers.has('Rotunda-Request-Id') || response.type === 'cors'
  if (!isMarked || typeof error?.code !== 'string') return foreignReply(response)
  // Other 404s mean a wrong path, such as one that still has a gateway's prefix.
  if (status === NOT_FOUND && /value|atomic/.test(`${operationNamed(op)?.path}`) && isPlainNotFound(error))
    return { status: 'missing', context }
  const mayBe = status >= 500 && !NEVER_WRITTEN.includes(error.code)
  return { status: 'error', written: mayBe ? 'maybe' : 'no', ...error, value: atomicValueIn(error) }
}

class HttpTarget implements Target {
  readonly address: string
  /** There is nothing to probe: a request that takes too long is given up by its own deadline. */
  readonly lastHeardMs = Number.POSITIVE_INFINITY
  readonly hasPool = true
  /** The zone and the round trip are learned from the node's answers. */
  zone: string | undefined
  roundTripMs = Number.POSITIVE_INFINITY
  readonly standing = new NodeStanding()
  readonly #all: HttpTargets
  #pingsLeft = DISTANCE_PINGS
  #isMeasuring = false
  #knowsCacheOption = true
  readonly #platform: Platform
  readonly #token: (() => Promise<string>) | undefined

  constructor(
    platform: Platform,
    address: string,
    token: (() => Promise<string>) | undefined,
    all: HttpTargets,
  ) {
    this.#all = all
    this.#platform = platform
    this.address = address
    this.#token = token
  }

  ask(fields: Fields, done: (reply: Reply | Lost) => void, arriving?: () => void): () => void {
    return Number(fields.wait) > REPEAT_WAIT_MS
      ? this.#waitLong(fields, done)
      : this.#askOnce(fields, done, arriving)
  }

  /**
   * Repeats a wait for a lock while its last request is still open, so that the repeat inherits the place in the queue.
   * Only the newest request counts: it also finds a grant that an earlier one got.
   */
  #waitLong(fields: Fields, done: (reply: Reply | Lost) => void): () => void {
    const endMs = this.#platform.monotonicMs() + Number(fields.wait)
    const open: (() => void)[] = []
    let timer: Timer | undefined
    const forgetAll = (): void => {
      timer?.cancel()
      for (const forget of open) forget()
    }
    const send = (): void => {
      if (open.length > 1) open.shift()!()
      const wait = Math.max(1, Math.ceil(endMs - this.#platform.monotonicMs()))
      const forget = this.#askOnce({ ...fields, wait }, (reply) => {
        if (forget !== open.at(-1)) return
        forgetAll()
        done(open.length > 1 ? { ...reply, written: 'maybe', mayHaveBegun: true } : reply)
      })
      open.push(forget)
      if (wait > REPEAT_WAIT_MS) timer = this.#platform.later(REPEAT_WAIT_MS, send)
    }
    send()
    return forgetAll
  }

  /** The time limit begins again with each piece of a long answer. `fetch` does not show how far a request has got. */
  #askOnce(fields: Fields, done: (reply: Reply | Lost) => void, arriving?: () => void): () => void {
    const aborter = new AbortController()
    const giveUp = () => aborter.abort(new Error('no answer in time'))
    // A wait for a lock goes on while the node answers pings.
    const ping = () =>
      this.ask({ op: 'ping' }, ({ status }) => {
        if (status === 'lost') giveUp()
        else if (!isOver) late = startTimer()
      })
    const startTimer = () =>
      fields.wait
        ? answerTimer(this.#platform, PING_MS, ping)
        : answerTimer(this.#platform, Number(fields.timeout ?? PING_MS) * TIMEOUT_FACTOR, giveUp)
    const sinceMs = this.#platform.monotonicMs()
    let isOver = false
    let late = startTimer()
    let isForgotten = false
    this.#send(fields, aborter.signal, () => {
      late.cancel()
      late = startTimer()
      arriving?.()
    })
      .catch(lostBy)
      .then((reply) => {
        isOver = true
        late.cancel()
        const nowMs = this.#platform.monotonicMs()
        // A hedge may have overtaken it.
        if (isForgotten) return void (fields.op !== 'ping' && this.standing.examine(nowMs))
        this.#all.health.learn(this, fields, reply, nowMs - sinceMs, nowMs)
        done(reply)
      })
    return () => {
      isForgotten = true
      aborter.abort()
    }
  }

  /** Sends the next of a few pings. Its first request included a new connection and a quorum, and may remain the only one. */
  measure(): void {
    if (this.zone === undefined || this.#isMeasuring || this.#pingsLeft === 0) return
    this.#pingsLeft--
    this.#isMeasuring = true
    this.ask({ op: 'ping' }, () => {
      this.#isMeasuring = false
    })
  }

  /** Does the watch's flow control on this side: while the window is used up, the response is not read. */
  watch(fields: Fields, send: (reply: Reply | Lost) => void): Stream {
    const aborter = new AbortController()
    let windowBytes = fields.window as number
    let resume: (() => void) | undefined
    let silentPings = 0
    let isClosed = false
    let isAnswered = true
    let forgetPing: (() => void) | undefined
    const ping = (): void => {
      if (this.#all.shouldLeave(this)) return send(LEAVES_SICK_NODE)
      if (windowBytes > 0 && ++silentPings > (isAnswered ? MAX_SILENT_PINGS : 1)) {
        send(lostBy(new Error('it has stopped answering')))
        return
      }
      isAnswered = false
      forgetPing?.()
      forgetPing = this.ask({ op: 'ping' }, ({ status }) => {
        isAnswered = status !== 'lost'
      })
      timer = this.#platform.later(PING_MS, ping)
    }
    let timer = this.#platform.later(PING_MS, ping)
    const read = async (): Promise<Reply> => {
      const response = await this.#requestEvents(fields, aborter.signal)
      if (!response.ok) return errorOf(response, fields.op, undefined)
      if (!isOfType(response, 'text/event-stream')) return foreignReply(response)
      const reader = response.body!.getReader()
      const utf8 = new TextDecoder()
      let rest = ''
      for (;;) {
        while (windowBytes <= 0)
          await new Promise<void>((resolve) => {
            resume = resolve
          })
        const { done, value } = await reader.read()
        if (done) throw new Error('the connection was closed')
        silentPings = 0
        rest += utf8.decode(value, { stream: true })
        // A large value must not be searched again for each of its parts.
        if (!value.includes(LINE_FEED)) continue
        const events = rest.split('\n\n')
        rest = events.pop()!
        for (const reply of events.map(replyIn)) {
          if (reply?.status === 'change') windowBytes -= creditFor(reply)
          if (reply !== undefined) send(reply)
        }
      }
    }
    void read()
      .catch(lostBy)
      .then((last) => isClosed || send(last))
    return {
      credit(bytes) {
        windowBytes += bytes
        resume?.()
      },
      close() {
        isClosed = true
        timer.cancel()
        forgetPing?.()
        aborter.abort()
      },
    }
  }

  probe(): void {}

  /** Bypasses the browser cache, if the runtime knows the option. */
  async #fetchUncached(url: string, request: RequestInit): Promise<Response> {
    try {
      if (this.#knowsCacheOption)
        return await this.#platform.fetch(url, { ...request, cache: 'no-store' } as RequestInit)
    } catch (error) {
      if (!rejectsCacheOption(error as Error)) throw error
      this.#knowsCacheOption = false
    }
    return this.#platform.fetch(url, request)
  }

  async #request(fields: Fields, signal: AbortSignal): Promise<Response> {
    // A health probe must time the node, not the `token` function.
    if (fields.op !== 'ping' || this.standing.askedMs === undefined || !this.#all.token)
      this.#all.token = await this.#token?.().catch((cause) => {
        this.#all.token = undefined
        throw new Error(noTokenText(cause), { cause: { code: NO_TOKEN } })
      })
    const { token } = this.#all
    const request: RequestInit = {
      method: operationNamed(fields.op)?.method ?? 'GET',
      headers: headersOf(fields, token),
      signal,
    }
    // An authenticated request must not be redirected to another address.
    if (token !== undefined) request.redirect = 'manual'
    if (fields.value !== undefined) request.body = fields.value as NonNullable<RequestInit['body']>
    if (fields.op === 'narrow')
      request.body = JSON.stringify({ ...fields, op: undefined, timeout: undefined })
    const sinceMs = this.#platform.monotonicMs()
    const response = await this.#fetchUncached(urlOf(this.address, fields), request)
    this.zone = response.headers.get('Rotunda-Zone') ?? this.zone
    this.roundTripMs = Math.min(this.roundTripMs, this.#platform.monotonicMs() - sinceMs)
    return response
  }

  /** A cursor that cannot be sent, or that a proxy refuses for its length, leads to a `restart`. */
  async #requestEvents(fields: Fields, signal: AbortSignal): Promise<Response> {
    const cursor = String(fields.cursor)
    if (cursor.length <= URL_CURSOR_CHARS) return this.#request(fields, signal)
    if (cursor.length <= MAX_CURSOR_CHARS && /^[!-~]+$/.test(cursor)) {
      const response = await this.#request({ ...fields, cursor: undefined, lastEventId: cursor }, signal)
      if (!HEAD_REFUSED.includes(response.status)) return response
      await response.body?.cancel()
    }
    return this.#request({ ...fields, cursor: UNUSABLE_CURSOR }, signal)
  }

  async #send(fields: Fields, signal: AbortSignal, arriving: () => void): Promise<Reply> {
    const response = await this.#request(fields, signal)
    const reply = await replyOf(response, fields, arriving)
    // Builds without expiry refuse the parameter, and keep every value for ever anyway.
    if (reply.code === 'BAD_PARAM' && fields.op === 'put' && fields.ttl === 'none')
      return this.#send({ ...fields, ttl: undefined }, signal, arriving)
    // Other statuses prove nothing: a gateway may just not route the path of pings.
    if (fields.op === 'ping' && response.status >= 500) return { ...reply, isUnreached: true }
    const has = (mark: string) => response.headers.has(`Rotunda-${mark}`)
    return markedAs(
      { status: '', sloppy: has('Sloppy'), unordered: has('Unordered') },
      has('Sick') ? { ...reply, sick: true } : reply,
    )
  }
}

export class HttpTargets implements Targets {
  readonly health: NodeHealth
  /** That of the latest request. A node wants none for a probe, but a gateway may. */
  token: string | undefined
  readonly #platform: Platform
  readonly #targets: readonly HttpTarget[]
  readonly #home: HomeZone
  #turn = 0
  readonly connectErrors = []
  readonly capacity = MAX_FETCHES

  constructor(
    platform: Platform,
    urls: readonly string[],
    token: (() => Promise<string>) | undefined,
    zone?: string,
  ) {
    this.health = new NodeHealth(platform)
    this.#platform = platform
    this.#home = new HomeZone(zone)
    this.#targets = urls.map((url) => new HttpTarget(platform, url, token, this))
  }

  choose({ fields, isWrite, tried, areBusy }: TargetQuery): Target {
    // Watches of the same keys share their work on one node.
    const first = fields.op === 'watch' ? md5Top32(bytesOf(pathOf(fields))) : this.#turn++
    const { health } = this
    health.probe(this.#targets, this.#platform.monotonicMs())
    if (this.#home.given === undefined && this.#targets.length > 1)
      for (const target of this.#targets) target.measure()
    const up = this.#targets.filter(({ standing }) => !standing.isDown)
    const isLocal = this.#home.isLocal(fields)
    const zone = this.#home.among(up.length > 0 ? up : this.#targets, isLocal)
    const isWatch = fields.op === 'watch'
    const home = health.withoutSick(zone, this.#targets, isLocal && !isWatch)
    // A key keeps its zone for as long as that has a healthy node.
    const kept = inZoneOfKey(zone, fields).filter((target) => home.includes(target))
    const able = kept.length > 0 ? kept : inZoneOfKey(home, fields)
    const ofKey = isWatch ? able : health.nearest(able, isWrite)
    const inTurn = ofKey.map((_, index) => ofKey[(first + index) % ofKey.length]!)
    const others = areBusy ? [] : [...health.withoutSick(this.#targets), ...up, ...this.#targets]
    return [...inTurn, ...home, ...others].find((target) => !tried.includes(target)) ?? inTurn[0]!
  }

  shouldLeave(target: HttpTarget): boolean {
    return this.health.shouldLeave(target, this.#targets)
  }

  async close(): Promise<void> {
    if (this.#platform.isolatesRequests) return
    for (const { standing } of this.#targets) standing.forgetProbe?.()
  }

  wait(): () => void {
    return () => {}
  }
}
