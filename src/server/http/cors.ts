/**
 * CORS (Fetch standard, section 3.2). Pages of the origins that may open a WebSocket get the same by HTTP: buckets,
 * their keys, and the state of the cluster. They cannot read tokens, backups or metrics. Cookies are never allowed.
 */
import { allowsOrigin, originRefusal } from '../access.js'
import type { ServerState } from '../state.js'
import { varyBy } from './headers.js'
import type { HttpRequest } from './request.js'
import type { HeaderList } from './types.js'
import { isForBuckets, type Target } from './url.js'

/** The part of an `Exchange` that CORS uses. */
interface CorsExchange {
  readonly server: Pick<ServerState, 'allowedOrigins'>
  readonly request: HttpRequest
  readonly target: Target
  send(status: number, headers: HeaderList): void
  fail(code: 'FORBIDDEN', details: { readonly message: string }): void
}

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

function isOpenToPages(target: Target): boolean {
  return isForBuckets(target) || OPEN_PATHS.has(target.path)
}

function isAllowed({ server, request }: CorsExchange, origin: string): boolean {
  return allowsOrigin(server.allowedOrigins, origin, request.fields.host, request.socket)
}

/**
 * Lets an allowed page read this answer. Answers to requests without Origin need no `Vary: Origin`, because no cache
 * may use them without asking again.
 */
export function addCorsHeaders(exchange: CorsExchange, headers: HeaderList): void {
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
export function answersPreflight(exchange: CorsExchange, methods: readonly string[] | undefined): boolean {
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
