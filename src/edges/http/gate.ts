/** What is asked of every request before any route sees it. */
import { limits } from '../../limits.js'
import { hostRefusal } from '../hosts.js'
import type { Exchange } from './exchange.js'

/** Bytes of a request line beside method and target: two spaces, the version and a line end; and of the line that ends the head. */
const LINE_AROUND_BYTES = 12 + 2

/** Refuses what no route may see: a closing node, heads and targets beyond their limits, other HTTP versions, foreign Hosts. */
export function checkHead(exchange: Exchange): boolean {
  const { edge, request, target } = exchange
  const { head, method = '', httpVersion } = request
  if (edge.refusing) refuseClosing(exchange)
  else if (method.length + target.url.length + LINE_AROUND_BYTES + head.linesBytes > limits.headBytes)
    exchange.fail('HEADERS_TOO_LARGE', { numbers: { limitBytes: limits.headBytes } })
  else if (target.url.length > limits.targetBytes)
    exchange.fail('URI_TOO_LONG', { numbers: { limitBytes: limits.targetBytes } })
  else if (httpVersion !== '1.1' && httpVersion !== '1.0') exchange.fail('BAD_REQUEST')
  else if (httpVersion === '1.0' && head.fields['transfer-encoding'] !== undefined)
    // HTTP/1.0 has none (RFC 9112, section 6.1): whoever stands before this node may have seen another end of the body.
    exchange.fail('BAD_REQUEST', { message: 'HTTP/1.0 has no Transfer-Encoding; send a Content-Length.' })
  else if (isElsewhere(exchange))
    exchange.fail('NOT_FOUND', { message: `Process ${target.core} of this member does not answer here now.` })
  else return checkHost(exchange)
  return false
}

/**
 * The processes of a member answer at one port, and a connection leads to one of them. Any of them serves buckets. What else is asked is about one process, and closes the connection: so the
 * next request finds its own way.
 */
function isElsewhere({ edge: { sharing }, target: { core, bucketAt }, response }: Exchange): boolean {
  if (bucketAt > 0) return false
  if (sharing?.hasOthers === true) response.shouldKeepAlive = false
  return core !== undefined && core !== (sharing?.number ?? 1)
}

/** Balancers ask under any name, or under none (HTTP/1.0): whoever is refused here would take the node for dead. */
const HEALTH = '/health/'

function needsResourcePolicy({ operation, request }: Exchange): boolean {
  // The operator's page probes the health of other members, whose names may be of another site.
  if (operation === 'health') return false
  // Under the policy Chromium would also block a developer's own page at another port of this host. Pages cannot set this header.
  return request.fields['sec-fetch-site'] !== 'same-site'
}

/** HTTP/1.1 has exactly one Host (RFC 9112, section 3.2); it must be a name of this node, and so must the authority of an absolute target. */
function checkHost(exchange: Exchange): boolean {
  const { edge, request, target } = exchange
  const { head, httpVersion } = request
  const { host = '' } = head.fields
  const { authority = host } = target
  const kind = edge.hosts.kindOf(host)
  exchange.isSameSiteOnly = kind === 'loopback' && needsResourcePolicy(exchange)
  if (head.hosts === 1 && kind !== 'refused' && (authority === host || edge.hosts.allows(authority)))
    return true
  if (head.hosts <= 1 && target.path.startsWith(HEALTH)) return true
  if (head.hosts > 1 || (head.hosts === 0 && httpVersion === '1.1'))
    exchange.fail('BAD_REQUEST', { message: 'A request has exactly one Host header.' })
  else exchange.fail('BAD_HOST', { message: hostRefusal(edge.hosts.allows(host) ? authority : host) })
  return false
}

/** The answer to everything while the edge closes. */
export function refuseClosing(exchange: Exchange): void {
  exchange.fail('NOT_READY', { message: 'This node is stopping; it did nothing for this request.' })
}
