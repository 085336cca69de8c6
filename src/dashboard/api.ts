/** Requests to the public HTTP API of the node that served the dashboard. */

const TIMEOUT_MS = 5_000
const TOKEN = 'rotunda-token'

/** The node answered with an error. */
export class ApiError extends Error {
  readonly code: string
  readonly status: number

  constructor(status: number, code: string, message: string) {
    super(message)
    this.status = status
    this.code = code
  }
}

/** The node did not answer, or the answer did not come from a node. */
export class NoAnswerError extends Error {}

interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'PUT'
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array<ArrayBuffer>
  readonly withinMs?: number
}

/** The API token. It is kept for this tab only, until the tab closes. */
export const token = {
  get value(): string | undefined {
    return sessionStorage.getItem(TOKEN) ?? undefined
  },
  set value(text: string | undefined) {
    if (text === undefined) sessionStorage.removeItem(TOKEN)
    else sessionStorage.setItem(TOKEN, text)
  },
}

/** Throws ApiError or NoAnswerError. */
export async function ask<Answer>(path: string, question: RequestOptions = {}): Promise<Answer> {
  const text = await askText(path, question)
  try {
    return JSON.parse(text) as Answer
  } catch {
    throw new NoAnswerError('what answers there is no node of Rotunda')
  }
}

export async function askText(path: string, question: RequestOptions = {}): Promise<string> {
  const { method = 'GET', query = {}, body, headers: given, withinMs = TIMEOUT_MS } = question
  const url = new URL(path, document.baseURI)
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) url.searchParams.set(name, `${value}`)
  const headers: Record<string, string> = { Accept: 'application/json, text/plain', ...given }
  if (token.value !== undefined) headers.Authorization = `Bearer ${token.value}`
  try {
    const response = await fetch(url, {
      method,
      headers,
      ...(body !== undefined && { body }),
      cache: 'no-store',
      redirect: 'error',
      signal: AbortSignal.timeout(withinMs),
    })
    const text = await response.text()
    if (response.ok) return text
    throw parseApiError(response.status, text)
  } catch (error) {
    if (error instanceof ApiError) throw error
    throw new NoAnswerError((error as Error).message)
  }
}

function parseApiError(status: number, text: string): ApiError {
  try {
    const { error } = JSON.parse(text) as { error: { code: string; message: string } }
    return new ApiError(status, error.code, error.message)
  } catch {
    // The answer came from a proxy.
    return new ApiError(status, '', `${status} without a reason`)
  }
}
