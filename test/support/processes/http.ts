/** Plain HTTP for tests. It tries nothing twice, except a write that was refused because a loaded host had paused the node. */
import { Agent, type IncomingHttpHeaders, request } from 'node:http'
import { request as requestSecurely } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'

export interface Reply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export interface Ask {
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
  /** After this the request is given up and rejects. Default 10 s. */
  readonly timeoutMs?: number
  /** Keep connections open between requests. Without it each request has its own. */
  readonly agent?: Agent
  /** The CA to trust for https. */
  readonly ca?: string | undefined
}

/** A loaded host pauses nodes, and they refuse the writes that arrived meanwhile. Those are sent again. */
const WAS_PAUSED = 'The node was paused'

/** Plain HTTP or TLS, as the URL says. Rejects where no whole answer came: refused, reset, timed out. */
export async function http(method: string, url: string, ask: Ask = {}): Promise<Reply> {
  const signal = AbortSignal.timeout(ask.timeoutMs ?? 10_000)
  for (; ; await sleep(100)) {
    const reply = await attempt(method, url, ask, signal)
    if (reply.status !== 503 || !reply.body.includes(WAS_PAUSED)) return reply
  }
}

/** `fetch` for a write to a real node. */
export async function fetchWrite(url: string, init: RequestInit): Promise<Response> {
  for (let left = 100; ; left--, await sleep(100)) {
    const response = await fetch(url, init)
    const wasPaused = response.status === 503 && (await response.clone().text()).includes(WAS_PAUSED)
    if (!wasPaused || left === 0) return response
  }
}

function attempt(method: string, url: string, ask: Ask, signal: AbortSignal): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const isSecure = url.startsWith('https:')
    const sent = (isSecure ? requestSecurely : request)(
      url,
      {
        method,
        ...(isSecure
          ? { agent: false, ca: ask.ca }
          : { agent: ask.agent ?? new Agent({ keepAlive: false }) }),
        headers: {
          ...(ask.body !== undefined && { 'Content-Length': Buffer.byteLength(ask.body) }),
          ...ask.headers,
        },
        signal,
      },
      (response) => {
        const parts: Buffer[] = []
        response.on('data', (part: Buffer) => parts.push(part))
        response.once('error', reject)
        response.once('end', () =>
          resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(parts) }),
        )
      },
    )
    sent.once('error', reject)
    sent.end(ask.body)
  })
}

/** The URL of a key. */
export function kv(base: string, bucket: string, key: string, query = ''): string {
  return `${base}/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}${query}`
}
