/** Requests to the public HTTP API of the node that served the dashboard. */

const TIMEOUT_MS = 5_000
const SESSION = 'rotunda-session'
/** Browsers round their clocks. */
const CLOCK_SLACK_MS = 200
const EVENT_STREAM = 'text/event-stream'
const NO_NODE = 'the server there is not a Rotunda node'

/** The node answered with an error. */
export class ApiError extends Error {
  readonly code: string
  readonly status: number
  readonly reason: string | undefined

  constructor(status: number, code: string, message: string, reason?: string) {
    super(message)
    this.status = status
    this.code = code
    this.reason = reason
  }
}

/** True if only another token helps. The node refuses the cluster's status to narrow tokens. */
export function needsOtherToken(error: Error): boolean {
  return error instanceof ApiError && (error.code === 'UNAUTHENTICATED' || error.code === 'FORBIDDEN')
}

/** The node did not answer, or the answer did not come from a node. */
export class NoAnswerError extends Error {}

/** True unless the request is known to have changed nothing. A proxy's own 502 or 504 does not tell. */
export function mayBeDone(error: Error): boolean {
  return (
    !(error instanceof ApiError) || (error.status >= 500 && ['', 'TIMEOUT', 'INTERNAL'].includes(error.code))
  )
}

interface RequestOptions {
  readonly method?: 'GET' | 'POST'
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  readonly withinMs?: number
  readonly signal?: AbortSignal
}

/**
 * The API token. Each node is another origin, whose storage no sign-out elsewhere can clear. So the token lives in this
 * document, and passes only to one that takes its place, as in a reload. Back never finds a session.
 */
export const token = { value: inheritedToken() }

/**
 * Call it when the document is left. If that may be for a reload, the token stays in the storage until the next
 * document of this origin takes or drops it.
 */
export function bequeathToken(mayBeReload: boolean): void {
  if (token.value !== undefined && mayBeReload)
    sessionStorage.setItem(SESSION, `${Date.now()} ${history.length} ${token.value}`)
  token.value = undefined
}

function inheritedToken(): string | undefined {
  const [leftMs, entries, text] = sessionStorage.getItem(SESSION)?.split(' ') ?? []
  sessionStorage.removeItem(SESSION)
  // A document is left only after the next has begun to load.
  const isNext = Number(leftMs) >= Date.now() - performance.now() - CLOCK_SLACK_MS
  // While the node restarts, the browser's error page comes between. Unlike a visit elsewhere, it adds no entry.
  return isNext || (isReloaded() && Number(entries) === history.length) ? text : undefined
}

/** Chromium reports the reload of an error page as a replacement. */
function isReloaded(): boolean {
  const [timing] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
  const { navigation } = globalThis as { navigation?: { activation?: NavigationActivation | null } }
  return timing?.type === 'reload' || navigation?.activation?.navigationType === 'replace'
}

/** Throws ApiError or NoAnswerError. */
export async function ask<Answer>(path: string, question: RequestOptions = {}): Promise<Answer> {
  const { withinMs = TIMEOUT_MS, signal } = question
  const late = AbortSignal.timeout(withinMs)
  const response = await send(path, question, signal === undefined ? late : AbortSignal.any([late, signal]))
  const text = await response.text().catch(noAnswer)
  try {
    return JSON.parse(text) as Answer
  } catch {
    throw new NoAnswerError(NO_NODE)
  }
}

/** The data of server-sent events, as our nodes write them. It always ends with one of the errors above. */
export async function* askEvents<Data>(path: string, signal: AbortSignal): AsyncGenerator<Data, never> {
  const { headers, body } = await send(path, { headers: { Accept: EVENT_STREAM } }, signal)
  if (body === null || headers.get('Content-Type')?.startsWith(EVENT_STREAM) !== true)
    throw new NoAnswerError(NO_NODE)
  const reader = body.pipeThrough(new TextDecoderStream()).getReader()
  for (let begun = ''; ;) {
    const { value } = await reader.read().catch(noAnswer)
    if (value === undefined) throw new NoAnswerError('it has closed the connection')
    const lines = value.split('\n')
    lines[0] = begun + lines[0]
    begun = lines.pop()!
    for (const line of lines) {
      if (!line.startsWith('data:')) continue
      const data = JSON.parse(line.slice('data:'.length))
      if (data.type === 'error') throw new ApiError(200, data.code, data.message)
      yield data
    }
  }
}

async function send(path: string, question: RequestOptions, signal: AbortSignal): Promise<Response> {
  const { method = 'GET', query = {}, body, headers: given } = question
  const url = new URL(path, document.baseURI)
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) url.searchParams.set(name, `${value}`)
  const headers: Record<string, string> = { Accept: 'application/json, text/plain', ...given }
  if (token.value !== undefined) headers.Authorization = `Bearer ${token.value}`
  const response = await fetch(url, {
    method,
    headers,
    ...(body !== undefined && { body }),
    cache: 'no-store',
    redirect: 'error',
    signal,
  }).catch(noAnswer)
  if (response.ok) return response
  throw parseApiError(response.status, await response.text().catch(noAnswer))
}

function noAnswer(error: Error): never {
  throw new NoAnswerError(error.message)
}

function parseApiError(status: number, text: string): ApiError {
  try {
    const { error } = JSON.parse(text) as { error: { code: string; message: string; reason?: string } }
    return new ApiError(status, error.code, error.message, error.reason)
  } catch {
    // The answer came from a proxy.
    return new ApiError(status, '', `${status} without a reason`)
  }
}
