/**
 * CORS (Fetch standard, section 3.2). Pages of the origins that may open a WebSocket get the same by HTTP: buckets,
 * their keys, and the state of the cluster. They cannot read tokens, backups or metrics. Cookies are never allowed.
 */
import { allowsOrigin, originRefusal } from '../access.js'
import type { Exchange } from './exchange.js'
import type { HeaderList } from './types.js'
import type { Target } from './url.js'

const NO_CONTENT = 204
const OPEN_PATHS = new Set([
  '/v1/buckets',
  '/v1/cluster',
  '/v1/cluster/ring',
  '/health/live',
  '/health/ready',
  '/health/settled',
])
/** The wildcard stands for `Rotunda-Meta-*`, whose names clients choose. */
const EXPOSED =
  'ETag, Retry-After, WWW-Authenticate, Rotunda-Api, Rotunda-Context, Rotunda-Expires, Rotunda-First, Rotunda-Request-Id, Rotunda-Seen, Rotunda-Sick, Rotunda-Sloppy, Rotunda-Tombstones, Rotunda-Unordered, *'
/** Browsers keep the answer to a preflight this long, also after the origin was taken off the list. */
const MAX_AGE_SECONDS = 600

function isOpenToPages({ bucketAt, path }: Target): boolean {
  return bucketAt > 0 || OPEN_PATHS.has(path)
}

function isAllowed({ server, request }: Exchange, origin: string): boolean {
  return allowsOrigin(server.allowedOrigins, origin, request.fields.host, request.socket)
}

/** Adds a request header to those on which the answer depends. */
export function varyBy(headers: HeaderList, name: string): void {
  const at = headers.findIndex((text, index) => text === 'Vary' && index % 2 === 0)
  if (at === -1) headers.push('Vary', name)
  else if (!headers[at + 1]!.includes(name)) headers[at + 1] += `, ${name}`
}

/**
 * Lets an allowed page read this answer. Answers to requests without Origin need no `Vary: Origin`, because no cache
 * may use them without asking again.
 */
export function addCorsHeaders(exchange: Exchange, headers: HeaderList): void {
  const { origin } = exchange.request.fields
  if (origin === undefined || !isOpenToPages(exchange.target)) return
  varyBy(headers, 'Origin')
  if (isAllowed(exchange, origin))
    headers.push('Access-Control-Allow-Origin', origin, 'Access-Control-Expose-Headers', EXPOSED)
}

/**
 * Answers the request if it is a preflight, and says so. A preflight carries no token. `methods`: those of its path, if
 * there is such a path.
 */
export function answersPreflight(exchange: Exchange, methods: readonly string[] | undefined): boolean {
  const { request, target } = exchange
  const { origin, 'access-control-request-headers': names } = request.fields
  if (origin === undefined || request.fields['access-control-request-method'] === undefined) return false
  if (!isOpenToPages(target)) return false
  if (isAllowed(exchange, origin))
    exchange.send(NO_CONTENT, [
      ...['Access-Control-Allow-Methods', methods?.join(', ') ?? 'GET'],
      ...(names ? ['Access-Control-Allow-Headers', names] : []),
      ...['Access-Control-Max-Age', String(MAX_AGE_SECONDS)],
    ])
  else exchange.fail('FORBIDDEN', { message: originRefusal(origin) })
  return true
}
