/** One HTTP request to a node, for the commands that ask one; nothing is kept open, nothing is tried twice. */
import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { limits } from '../limits.js'
import { VERSION } from '../version.js'
import { credentials } from './credentials.js'
import { trusted } from './trusted.js'
import { unreachable } from './unreachable.js'

/** The command could not be carried out: one line on standard error, exit code 1. */
export class Fault extends Error {
  override name = 'Fault'
}

export interface Question {
  readonly method: 'GET' | 'PUT' | 'PATCH' | 'POST' | 'DELETE'
  /** Below the URL's own path, with its leading slash. */
  readonly path: string
  readonly query?: Readonly<Record<string, string | undefined>>
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array
  /** The node's own deadline; some more is allowed for the way. Default: limits.defaultTimeoutMs. */
  readonly timeoutMs?: number | undefined
  /** The whole answer must be here by then, whatever the node's deadline is. */
  readonly withinMs?: number
  /** Keeps connections between questions; without it each has its own. */
  readonly agent?: Agent
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** The way there and back, and a node that is slow to notice its own deadline. */
const WAY_MS = 5_000
/** All siblings of a key in base64, twice over. */
const LONGEST_ANSWER_BYTES = 4 * limits.siblingBytes

export async function ask(url: URL, question: Question): Promise<Answer> {
  const { request } = url.protocol === 'https:' ? await import('node:https') : await import('node:http')
  const allowedMs = question.withinMs ?? (question.timeoutMs ?? limits.defaultTimeoutMs) + WAY_MS
  const signal = AbortSignal.timeout(allowedMs)
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request(address(url, question), {
        method: question.method,
        headers: headers(question),
        agent: question.agent ?? false,
        ...trusted(),
        signal,
        maxHeaderSize: 2 * limits.headBytes,
      })
      sent.once('response', resolve)
      sent.once('error', reject)
      sent.end(question.body)
    })
    return { status: response.statusCode ?? 0, headers: response.headers, body: await wholeBody(response) }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why = signal.aborted
      ? `${url.origin} did not answer within ${allowedMs} ms: is a node of Rotunda there, and up?`
      : unreachable(url, error)
    // Anything else comes before the request is on its way.
    const isOpen = question.method !== 'GET' && (signal.aborted || code === 'ECONNRESET' || code === 'EPIPE')
    throw new Fault(isOpen ? `${why} What was asked may have been done all the same.` : why)
  }
}

function address(url: URL, { path, query = {} }: Question): URL {
  // Assigning to pathname would resolve `..` in keys; those go through /v1/kv64 (see kv-path.ts), so that nothing is swallowed here.
  const full = new URL(`${url.origin}${url.pathname.replace(/\/$/, '')}${path}`)
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) full.searchParams.set(name, value)
  full.username = url.username
  full.password = url.password
  return full
}

function headers({ method, headers: own = {}, body }: Question): Record<string, string> {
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
