/** Sends one HTTP request to a node, and turns connection errors and error responses into one-line messages. */

import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { ERRORS, type ErrorCode, type ErrorReason } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { coreIn, coreProtocol } from '../../common/network/core-address.js'
import { sharedLookup, wasSlowLookup } from '../../common/network/name-lookup.js'
import { VERSION } from '../../common/version.js'
import type { WrittenState } from '../../common/written.js'
import { Fault, UsageError } from '../../config/errors.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import { BACKLOG_MS, WAS_PAUSED } from '../../protocol/liveness/pause-mark.js'
import { printError } from '../terminal.js'
import { credentials, hasCaOfString, hasToken, tlsOptions } from './credentials.js'
import { whyUnmatched } from './ipv6.js'

export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'PATCH' | 'POST' | 'DELETE'
  /** Below the URL's own path, with its leading slash. */
  readonly path: string
  readonly query?: Readonly<Record<string, string | undefined>>
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array
  /** The node's deadline; a network margin is added. Default: limits.defaultTimeoutMs. */
  readonly timeoutMs?: number | undefined
  /** A deadline for the whole response, which overrides `timeoutMs`. */
  readonly withinMs?: number
  /** Trusts only these CAs (PEM), whatever the flags and NODE_TLS_REJECT_UNAUTHORIZED say. */
  readonly onlyCa?: string
  /** Reuses connections. Without it each request opens its own. */
  readonly agent?: Agent
  /** Ends the request when its answer is no longer needed. */
  readonly signal?: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Covers the round trip, and a node that notices its deadline late. */
const NETWORK_MARGIN_MS = 5_000
const PAUSED_ATTEMPTS = 5
/** The largest row, in a page of a backup or in base64. */
const LONGEST_ANSWER_BYTES = 1.5 * limits.restoredBytes

/** An `import` of these modules also loads Node's `fetch` and `WebSocket`, which is a fifth of a command's start. */
export function httpModuleOf({ protocol }: URL) {
  return protocol === 'https:'
    ? process.getBuiltinModule('node:https')
    : process.getBuiltinModule('node:http')
}

/** A node that was paused refuses the writes that have waited, since their senders may have given up. This one has not. */
export async function ask(url: URL, httpRequest: HttpRequest): Promise<HttpResponse> {
  for (let attempt = 1; ; attempt++, await sleep(BACKLOG_MS)) {
    const answer = await askOnce(url, httpRequest)
    const wasPaused = answer.status === 503 && errorBody(answer)?.message === WAS_PAUSED.message
    if (!wasPaused || attempt === PAUSED_ATTEMPTS) return answer
  }
}

async function askOnce(url: URL, httpRequest: HttpRequest): Promise<HttpResponse> {
  const { request } = httpModuleOf(url)
  const allowedMs =
    httpRequest.withinMs ?? (httpRequest.timeoutMs ?? limits.defaultTimeoutMs) + NETWORK_MARGIN_MS
  const signal = AbortSignal.timeout(allowedMs)
  let isLookingUp = false
  const lookup = sharedLookup((is) => {
    isLookingUp = is
  })
  const core = coreIn(`${url.pathname}/`)
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request(address(url, httpRequest), {
        method: httpRequest.method,
        headers: headers(httpRequest),
        agent: httpRequest.agent ?? false,
        ...(httpRequest.onlyCa ? { ca: httpRequest.onlyCa, rejectUnauthorized: true } : tlsOptions()),
        // A CA that is named is trusted, also without the root above it.
        ...((httpRequest.onlyCa ?? tlsOptions().ca) && { allowPartialTrustChain: true }),
        ...(core !== undefined && { ALPNProtocols: [coreProtocol(core), 'http/1.1'] }),
        signal,
        lookup,
        maxHeaderSize: 2 * limits.headBytes,
      })
      httpRequest.signal?.addEventListener('abort', () => sent.destroy(), { once: true })
      sent.once('response', resolve)
      sent.once('error', reject)
      sent.end(httpRequest.body)
    })
    const warning = response.headers['rotunda-warning']
    if (warning !== undefined) printError(`warning: ${warning}`)
    return { status: response.statusCode ?? 0, headers: response.headers, body: await wholeBody(response) }
  } catch (error) {
    if (isLookingUp && signal.aborted) {
      // Nothing was sent yet.
      if (httpRequest.withinMs === undefined && (await wasSlowLookup([url.hostname])))
        return askOnce(url, httpRequest)
      throw new Fault(`no name server has answered for ${url.hostname}: check them, or use an IP address`)
    }
    const { code } = error as NodeJS.ErrnoException
    const why = signal.aborted
      ? `${url.origin} did not answer within ${allowedMs} ms: is a Rotunda node running there?`
      : unreachable(url, error)
    // Other errors happen before the request is sent.
    const isOpen =
      httpRequest.method !== 'GET' && (signal.aborted || code === 'ECONNRESET' || code === 'EPIPE')
    throw new Fault(isOpen ? `${why} The request may still have been carried out.` : why, { cause: error })
  }
}

/** The JSON answer, which has at least these members. The node is told `timeoutMs` too. */
export async function askJson<T extends object>(
  url: URL,
  request: HttpRequest,
  members: readonly (keyof T)[],
): Promise<T> {
  const query = { ...request.query, timeout: request.timeoutMs?.toString() }
  return json<T>(await ask(url, { ...request, query }), url, members)
}

/** For the routes that change the cluster. The node is told `timeoutMs` too. */
export function postJson(url: URL, path: string, content: object, timeoutMs?: number): Promise<HttpResponse> {
  const query = { timeout: timeoutMs?.toString() }
  return ask(url, { method: 'POST', path, query, body: Buffer.from(JSON.stringify(content)), timeoutMs })
}

function address(url: URL, { path, query = {} }: HttpRequest): URL {
  // Assigning to pathname would resolve `..` in keys; those go through /v1/kv64 (see keys.ts), so that nothing is swallowed here.
  const full = new URL(`${url.origin}${url.pathname.replace(/\/$/, '')}${path}`)
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) full.searchParams.set(name, value)
  full.username = url.username
  full.password = url.password
  return full
}

function headers({ method, headers: own = {}, body }: HttpRequest): Record<string, string> {
  const all: Record<string, string> = { 'User-Agent': `rotunda/${VERSION}`, ...credentials() }
  for (const [name, value] of Object.entries(own)) if (value !== undefined) all[name] = value
  if (method === 'PUT' || method === 'POST') all['Content-Length'] = String(body?.length ?? 0)
  return all
}

async function wholeBody(response: IncomingMessage): Promise<Buffer> {
  const parts: Buffer[] = []
  let bytes = 0
  for await (const part of response as AsyncIterable<Buffer>) {
    bytes += part.length
    if (bytes > LONGEST_ANSWER_BYTES)
      throw new Error(`the answer is longer than ${LONGEST_ANSWER_BYTES} bytes`)
    parts.push(part)
  }
  return Buffer.concat(parts)
}

/** Why no answer came from a URL, and what to do about it, in one line. */
export function unreachable(url: URL, error: unknown): string {
  const { code = '', message } = error as NodeJS.ErrnoException
  const { origin, hostname } = url
  switch (code) {
    case 'ECONNREFUSED':
      return url.port === ''
        ? `nothing listens at ${origin}, and --url names no port: the default port of a node is 7400`
        : `nothing listens at ${origin}: start that node (for development: "rotunda dev"), or name another with --url or ROTUNDA_URL`
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return `the host ${hostname} is not known here: check --url or ROTUNDA_URL`
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
    case 'ETIMEDOUT':
      return `there is no route to ${origin} (${code}): check --url, the network and its firewalls`
    case 'ECONNRESET':
    case 'EPIPE':
      return `${origin} broke off the connection: is it a node of Rotunda, and still up?`
    case 'EPROTO':
      return url.protocol === 'https:'
        ? `${origin} does not speak TLS: write http:// in --url`
        : `${origin} cannot be asked: ${message}`
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
      return hasCaOfString()
        ? `the certificate of ${origin} is not from the CA in the connection string: if the cluster's keys were rotated, make a new string on a member: rotunda token create NAME --scope SCOPES --connection-string`
        : `the certificate of ${origin} is not trusted here: name the file of its CA with --ca, or in NODE_EXTRA_CA_CERTS`
    case 'ERR_TLS_CERT_ALTNAME_INVALID':
      return (
        whyUnmatched(hostname) ??
        `the certificate of ${origin} is for other names than ${hostname}: use one of them in --url`
      )
    case 'CERT_HAS_EXPIRED':
      return `the certificate of ${origin} has expired: renew it; the node reloads it automatically`
    default:
      return code.startsWith('HPE_')
        ? `the server at ${origin} does not speak HTTP: check the port in --url`
        : `${origin} cannot be asked: ${message || code || 'unknown reason'}`
  }
}

/** A node's error, as JSON or as the client's `RotundaError`. */
interface AnsweredError {
  readonly code: string
  readonly message: string
  readonly reason?: ErrorReason | undefined
  /** Absent for a read. */
  readonly written?: WrittenState
}

interface ErrorBody extends AnsweredError {
  readonly [number: string]: unknown
}

/** Next steps for errors whose message names none. */
const ADVICE: Partial<Record<ErrorCode, string>> = {
  UNAUTHENTICATED: 'name a file with a token by --token-file, or set ROTUNDA_TOKEN',
  NOT_FOUND: 'list the members with "rotunda status"',
  QUORUM_UNMET: 'see which nodes are up with "rotunda status"',
  NOT_READY: 'see the log of that node, or ask one that serves with "rotunda status"',
  STORAGE_FULL: 'see which disks are full with "rotunda doctor"',
  OVERLOADED: 'try again in a moment',
  BAD_CONTEXT: 'read the key again and use the context of that answer',
  TOO_MANY_SIBLINGS: 'see them with "rotunda get --versions"',
  TIMEOUT: 'read the key to see, or allow more with --timeout',
}

/** These replace the advice of the code. Undefined: the message has its own. */
const ADVICE_BY_REASON: Partial<Record<ErrorReason, string | undefined>> = {
  'see-doctor': undefined,
  'index-building': undefined,
  'no-such-token': 'list the tokens with "rotunda token list"',
  'no-index': 'see "rotunda index create --help"',
  'certificate-refused': undefined,
  'no-certificate': 'send one with --cert FILE and --key FILE',
  'connection-lost': 'read the key to see',
}

/** Formats an error of the client library in the same way. */
export function withAdvice(error: AnsweredError): string {
  const next = adviceFor(error)
  return `${error.code}: ${error.message.replace(/\.$/, '')}${next === undefined ? '' : `; ${next}`}`
}

function adviceFor({ code, reason, written }: AnsweredError): string | undefined {
  if (reason !== undefined && Object.hasOwn(ADVICE_BY_REASON, reason)) return ADVICE_BY_REASON[reason]
  if (code === 'UNAUTHENTICATED' && hasToken())
    return 'use another token, or make a new one: docs/operate/tokens.md#a-lost-admin-token'
  if (code === 'TIMEOUT' && written !== 'maybe') return 'allow more with --timeout'
  return ADVICE[code as ErrorCode]
}

/** The error to throw for an unexpected response. */
export function refusal(answer: HttpResponse, url: URL): Error {
  const error = errorBody(answer)
  if (error === undefined) return noNode(answer, url)
  if (isOfNoPath(error, url)) return noPath(url)
  const { code, message } = error
  // It has its numbers and its advice, and ends with a command to copy.
  if (['needs-force', 'last-copy', 'one-copy'].includes(`${error.reason}`))
    return new Fault(`${code}: ${message}`)
  const numbers = Object.entries(error).filter(([, value]) => typeof value === 'number')
  const isSaid = numbers.length === 0 || (code === 'QUORUM_UNMET' && /\d of \d/.test(message))
  const facts = isSaid ? '' : ` (${numbers.map(([name, value]) => `${name} ${value}`).join(', ')})`
  const next = adviceFor(error)
  const told = `${message.replace(/\.$/, '')}${facts}`
  const line = `${code}: ${told}${next === undefined ? '.' : `; ${next}`}`
  return answer.status === 400 ? new UsageError(line) : new Fault(line)
}

/** Other servers return 200 and 204 too, but a node always adds a context. */
export function isFromNode({ headers }: HttpResponse): boolean {
  return headers['rotunda-context'] !== undefined
}

/** The address belongs to another server, or is a node's peer port. */
function noNode({ status }: HttpResponse, { origin }: URL): Fault {
  return new Fault(
    `${origin} does not answer like a node of Rotunda (HTTP ${status}): check --url; nodes serve clients where --listen says, at port 7400 by default`,
  )
}

/** With a wrong base path, a request matches no route or is taken for a key. */
function isOfNoPath({ code, message, reason }: ErrorBody, { pathname }: URL): boolean {
  if (reason === 'no-route') return true
  const isOfKey = code === 'BAD_KEY' || code === 'METHOD_NOT_ALLOWED' || message === ERRORS.NOT_FOUND.sentence
  return isOfKey && /\/v1(\/|$)/.test(pathname)
}

function noPath({ origin, pathname }: URL): Fault {
  if (pathname === '/')
    return new Fault(`${origin} has no route for this command: check its release with "rotunda status"`)
  const [before] = pathname.split(/\/v1(?:\/|$)/) as [string]
  const meant = before === pathname ? '' : ` (${origin}${before})`
  return new Fault(
    `Rotunda has no route at ${origin}${pathname}: check --url, which must end before /v1${meant}`,
  )
}

/** The error code, if the response is a node's error. */
export function codeOf(answer: HttpResponse): string | undefined {
  return answer.status < 400 ? undefined : errorBody(answer)?.code
}

export function errorBody({ headers, body }: HttpResponse): ErrorBody | undefined {
  if (!headers['content-type']?.startsWith('application/json')) return undefined
  const error = (jsonOrUndefined(body.toString()) as { error?: Partial<ErrorBody> } | undefined)?.error
  return typeof error?.code === 'string' && typeof error.message === 'string'
    ? (error as ErrorBody)
    : undefined
}

/** 300 lists siblings, and 404 may list tombstones. */
const STATUSES_WITH_JSON = [200, 300, 404]

/** The JSON object of a successful answer, which has at least these members. */
export function json<T extends object>(answer: HttpResponse, url: URL, members: readonly (keyof T)[]): T {
  const content = STATUSES_WITH_JSON.includes(answer.status)
    ? jsonOrUndefined(answer.body.toString())
    : undefined
  const fits = typeof content === 'object' && content !== null && members.every((name) => name in content)
  if (!fits) throw refusal(answer, url)
  return content as T
}
