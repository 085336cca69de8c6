/** From a node's answer that is no success to the line that a person reads. */
import { ERRORS, type ErrorCode, NOTHING_AT_PATH } from '../errors.js'
import { type Answer, Fault } from './ask.js'
import { UsageError } from './usage-error.js'

interface ErrorBody {
  readonly code: string
  readonly message: string
  readonly [number: string]: unknown
}

/** What a person can do next, where the node's own sentence does not say it. */
const NEXT: Partial<Record<ErrorCode, string>> = {
  UNAUTHENTICATED:
    'name a file with one by --token-file, or set ROTUNDA_TOKEN; "rotunda token create" makes the first with --secret-file',
  NOT_FOUND: 'see who is there with "rotunda status"',
  QUORUM_UNMET: 'see which nodes are up with "rotunda status"',
  NOT_READY: 'see how things are with "rotunda status"',
  OVERLOADED: 'try again in a moment',
  BAD_CONTEXT: 'read the key again and use the context of that answer',
  TOO_MANY_SIBLINGS: 'see them with "rotunda get --versions"',
  TIMEOUT: 'read the key to see, or allow more with --timeout',
}

/** The same sentence for an error that the client library met. */
export function withAdvice(code: string, message: string): string {
  const next = nextOf(code, message)
  return `${code}: ${message.replace(/\.$/, '')}${next === undefined ? '' : `; ${next}`}`
}

function nextOf(code: string, message: string): string | undefined {
  if (message.includes('"rotunda doctor"')) return undefined
  // More time would not have helped.
  if (code === 'TIMEOUT' && message.includes('connection to it was lost')) return 'read the key to see'
  return NEXT[code as ErrorCode]
}

/** A token would not help. The other sentences about certificates say what does. */
function nextOfCertificate(message: string): string | undefined {
  return /none was shown/.test(message) ? 'show one with --cert FILE and --key FILE' : undefined
}

/** The error to throw for an answer outside of what the command expects. */
export function refusal(answer: Answer, url: URL): Error {
  const error = errorBody(answer)
  if (error === undefined) return noNode(answer, url)
  if (isOfNoPath(error, url)) return noPath(url)
  const { code, message } = error
  // It has its numbers and its advice, and ends with a command to copy.
  if (message.endsWith(' --force')) return new Fault(`${code}: ${message}`)
  const numbers = Object.entries(error).filter(([, value]) => typeof value === 'number')
  const facts =
    numbers.length === 0 ? '' : ` (${numbers.map(([name, value]) => `${name} ${value}`).join(', ')})`
  const next = /certificate/.test(message) ? nextOfCertificate(message) : nextOf(code, message)
  const told = `${message.replace(/\.$/, '')}${facts}`
  const line = `${code}: ${told}${next === undefined ? '.' : `; ${next}`}`
  return answer.status === 400 ? new UsageError(line) : new Fault(line)
}

/** What nodes say of a key that is there, or that was written, always has a context; other servers say 200 and 204 too. */
export function isOfNode({ headers }: Answer): boolean {
  return headers['rotunda-context'] !== undefined
}

/** Something else answers there, or a node to other nodes. */
function noNode({ status }: Answer, { origin }: URL): Fault {
  return new Fault(
    `${origin} does not answer like a node of Rotunda (HTTP ${status}): check --url; nodes serve clients where --listen says, at port 7400 by default`,
  )
}

/** Below a wrong path a command meets nothing, or what is taken for a key. */
function isOfNoPath({ code, message }: ErrorBody, { pathname }: URL): boolean {
  if (code === 'NOT_FOUND') return message === NOTHING_AT_PATH || message === ERRORS.NOT_FOUND.sentence
  return /\/v1(\/|$)/.test(pathname) && (code === 'BAD_KEY' || code === 'METHOD_NOT_ALLOWED')
}

function noPath({ origin, pathname }: URL): Fault {
  const [before] = pathname.split(/\/v1(?:\/|$)/) as [string]
  const meant = before === pathname ? '' : ` (${origin}${before})`
  return new Fault(
    `nothing of Rotunda's is at ${origin}${pathname}: check --url, which ends where /v1 begins${meant}`,
  )
}

/** The code of an answer that is an error of a node. */
export function codeOf(answer: Answer): string | undefined {
  return answer.status < 400 ? undefined : errorBody(answer)?.code
}

function errorBody({ headers, body }: Answer): ErrorBody | undefined {
  if (!headers['content-type']?.startsWith('application/json')) return undefined
  const error = (parse(body) as { error?: Partial<ErrorBody> } | undefined)?.error
  return typeof error?.code === 'string' && typeof error.message === 'string'
    ? (error as ErrorBody)
    : undefined
}

function parse(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString()) ?? undefined
  } catch {
    return undefined
  }
}

/** What was asked for, or for a key of which only deletions are left, those. */
const SHOWING = [200, 300, 404]

/** The JSON object of a successful answer, which has at least these members. */
export function json<T extends object>(answer: Answer, url: URL, members: readonly (keyof T)[]): T {
  const content = SHOWING.includes(answer.status) ? parse(answer.body) : undefined
  const fits = typeof content === 'object' && content !== null && members.every((name) => name in content)
  if (!fits) throw refusal(answer, url)
  return content as T
}
