/** The same requests by HTTP, one `fetch` each, with nothing kept between them: for places where a WebSocket cannot live (workers, edge functions). */
import type { Platform } from './platform.js'
import type { Asked, Fields, Lost, Reply, Target, Targets } from './target.js'

const NOT_FOUND = 404
const NO_CONTENT = 204
const SEVERAL = 300
const META = 'rotunda-meta-'
const PING_MS = 2_000
/** A node that has its timeout from us answers by then, or says nothing at all. */
const PATIENCE = 1.1

function base64url(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return btoa(text).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (char) => char.charCodeAt(0))
}

const encoder = new TextEncoder()

function bytesOf(name: unknown): Uint8Array {
  return typeof name === 'string' ? encoder.encode(name) : (name as Uint8Array)
}

/** In base64url throughout: it reaches every key, and no proxy on the way rewrites it. */
function pathOf({ op, bucket, key, prefix }: Fields): string {
  if (op === 'ping') return '/health/live'
  if (op === 'buckets') return '/v1/buckets'
  const name = base64url(bytesOf(bucket))
  if (op !== 'list' && op !== 'clear') return `/v1/kv64/${name}/${base64url(bytesOf(key))}`
  const query = `?prefix=${base64url(bytesOf(prefix ?? ''))}`
  // With a cursor, also an empty one, a clear does one step.
  return op === 'list' ? `/v1/kv64/${name}${query}` : `/v1/buckets64/${name}/clear${query}&cursor=`
}

function urlOf(address: string, fields: Fields): string {
  const url = new URL(address.replace(/\/$/, '') + pathOf(fields))
  for (const name of ['r', 'w', 'timeout', 'limit', 'cursor', 'replace', 'ttl', 'expiresAt'])
    if (fields[name] !== undefined) url.searchParams.set(name, String(fields[name]))
  return url.href
}

/** Header values hold bytes: text beyond ASCII goes as its UTF-8. */
function headerOf(text: string): string {
  return String.fromCharCode(...encoder.encode(text))
}

function headersOf(
  { context, operation, contentType, meta = {} }: Fields,
  token: string | undefined,
): Headers {
  const headers = new Headers()
  if (token !== undefined) headers.set('Authorization', `Bearer ${token}`)
  if (context !== undefined) headers.set('Rotunda-Context', String(context))
  if (operation !== undefined) headers.set('Rotunda-Operation', String(operation))
  if (contentType !== undefined) headers.set('Content-Type', headerOf(String(contentType)))
  for (const [name, value] of Object.entries(meta as Record<string, string>))
    headers.set(META + name, headerOf(value))
  return headers
}

const METHODS: Readonly<Record<string, string>> = {
  ping: 'GET',
  get: 'GET',
  list: 'GET',
  buckets: 'GET',
  clear: 'POST',
  put: 'PUT',
  touch: 'PATCH',
  delete: 'DELETE',
}

const decoder = new TextDecoder()

function textOf(header: string | null): string {
  return decoder.decode(Uint8Array.from(header ?? '', (char) => char.charCodeAt(0)))
}

interface VersionJson {
  readonly value: string
}

/** What a WebSocket would have answered. */
async function replyOf(response: Response, { op }: Fields): Promise<Reply> {
  const { status, headers } = response
  const context = headers.get('Rotunda-Context') ?? undefined
  if (status === NO_CONTENT) return { status: 'written', context }
  if (status === NOT_FOUND && (op === 'get' || op === 'touch')) {
    await response.body?.cancel()
    return { status: 'missing', context }
  }
  if (status === SEVERAL) {
    const { versions } = (await response.json()) as { versions: VersionJson[] }
    return {
      status: 'siblings',
      context,
      versions: versions.map((one) => ({ ...one, value: fromBase64(one.value) })),
    }
  }
  if (!response.ok) return errorOf(response, op)
  if (op === 'ping') {
    await response.body?.cancel()
    return { status: 'pong' }
  }
  if (op === 'clear' || op === 'buckets') return { status: 'ok', ...((await response.json()) as object) }
  if (op === 'list') {
    const { keys, cursor } = (await response.json()) as {
      keys: (string | { key64: string })[]
      cursor: string | null
    }
    return {
      status: 'ok',
      cursor,
      keys: keys.map((key) => (typeof key === 'string' ? key : fromBase64(key.key64))),
    }
  }
  const value = new Uint8Array(await response.arrayBuffer())
  const meta = [...headers].filter(([name]) => name.startsWith(META))
  const version = {
    value,
    contentType: textOf(headers.get('Content-Type')),
    meta: Object.fromEntries(meta.map(([name, text]) => [name.slice(META.length), textOf(text)])),
    writtenAt: new Date(headers.get('Last-Modified') ?? 0).toISOString(),
    expiresAt: headers.get('Rotunda-Expires'),
  }
  return { status: 'value', context, versions: [version] }
}

/** Something between us and the node may have answered in its own words: then nobody knows what became of a write. */
async function errorOf(response: Response, op: unknown): Promise<Reply> {
  const text = await response.text()
  const isWrite = op !== 'get' && op !== 'list'
  try {
    const { error } = JSON.parse(text)
    if (typeof error.code === 'string') {
      const mayBe = isWrite && response.status >= 500 && !['OVERLOADED', 'NOT_READY'].includes(error.code)
      return { status: 'error', ...error, written: mayBe ? 'maybe' : 'no' }
    }
  } catch {
    // No answer of a node.
  }
  const message = `HTTP ${response.status} from something that is no node of Rotunda`
  return { status: 'error', code: 'QUORUM_UNMET', message, written: isWrite ? 'maybe' : 'no' }
}

class HttpTarget implements Target {
  readonly address: string
  /** There is nothing to probe: a request that takes too long is given up by its own deadline. */
  readonly lastHeardMs = Number.POSITIVE_INFINITY
  readonly #platform: Platform
  readonly #token: (() => Promise<string>) | undefined

  constructor(platform: Platform, address: string, token: (() => Promise<string>) | undefined) {
    this.#platform = platform
    this.address = address
    this.#token = token
  }

  ask(fields: Fields, done: (reply: Reply | Lost) => void): () => void {
    const aborter = new AbortController()
    const late = this.#platform.later(Number(fields.timeout ?? PING_MS) * PATIENCE, () =>
      aborter.abort(new Error('no answer in time')),
    )
    let isForgotten = false
    this.#fetched(fields, aborter.signal)
      .catch((error): Lost => {
        const { message, cause } = error as Error
        const reason = cause instanceof Error && cause.message !== '' ? cause.message : message
        return { status: 'lost', reason, mayHaveBegun: true }
      })
      .then((reply) => {
        late.cancel()
        if (!isForgotten) done(reply)
      })
    return () => {
      isForgotten = true
      aborter.abort()
    }
  }

  probe(): void {}

  async #fetched(fields: Fields, signal: AbortSignal): Promise<Reply> {
    const token = await this.#token?.()
    const request: RequestInit = {
      method: METHODS[fields.op as string]!,
      headers: headersOf(fields, token),
      signal,
    }
    // What a token opens is for nobody but the address that it was given for.
    if (token !== undefined) request.redirect = 'manual'
    if (fields.value !== undefined) request.body = fields.value as NonNullable<RequestInit['body']>
    // Node's types do not know it; browsers would otherwise answer from memory.
    const uncached = { ...request, cache: 'no-store' } as RequestInit
    const reply = await replyOf(await this.#platform.fetch(urlOf(this.address, fields), uncached), fields)
    // Builds without expiry refuse the parameter, and keep every value for ever anyway.
    if (reply.code === 'BAD_PARAM' && fields.op === 'put' && fields.ttl === 'none')
      return this.#fetched({ ...fields, ttl: undefined }, signal)
    return reply
  }
}

export class HttpTargets implements Targets {
  readonly #targets: readonly Target[]
  #turn = 0
  readonly troubles = []

  constructor(platform: Platform, urls: readonly string[], token: (() => Promise<string>) | undefined) {
    this.#targets = urls.map((url) => new HttpTarget(platform, url, token))
  }

  choose({ tried }: Asked): Target {
    const first = this.#turn++
    const inTurn = this.#targets.map((_, index) => this.#targets[(first + index) % this.#targets.length]!)
    return inTurn.find((target) => !tried.includes(target)) ?? inTurn[0]!
  }

  wait(): () => void {
    return () => {}
  }
}
