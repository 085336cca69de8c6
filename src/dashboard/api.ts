/** The node that has given this page, asked by the routes that everybody has. */

const TIMEOUT_MS = 5_000
const TOKEN = 'rotunda-token'

/** It answered, and did not do it. */
export class ApiError extends Error {
  readonly code: string
  readonly status: number

  constructor(status: number, code: string, message: string) {
    super(message)
    this.status = status
    this.code = code
  }
}

/** It did not answer, or something else did. */
export class NoAnswerError extends Error {}

interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'PUT'
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array<ArrayBuffer>
  readonly withinMs?: number
}

/** Of this tab alone, and gone with it. */
export const token = {
  get value(): string | undefined {
    return sessionStorage.getItem(TOKEN) ?? undefined
  },
  set value(text: string | undefined) {
    if (text === undefined) sessionStorage.removeItem(TOKEN)
    else sessionStorage.setItem(TOKEN, text)
  },
}

/** Throws Refusal and Silence. */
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
    // Something that stands before the node.
    return new ApiError(status, '', `${status} without a reason`)
  }
}
