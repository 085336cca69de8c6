/** The requests and answers of locks. A lease is a number, which is also its holder's label. */
import type { Reply } from '../../support/processes/http.js'
import { type Answer, MISSING, type Request } from './calls.js'

/** Expiry is left to the simulator. */
const TTL_SECONDS = 365 * 24 * 3_600

/** The method and the query. */
export function lockRequest({ kind, value }: Request, waitMs: number): [string, string] {
  if (kind === 'acquire') return ['POST', `&ttl=${TTL_SECONDS}&wait=${waitMs}&label=${value}`]
  return kind === 'get' ? ['GET', ''] : [kind === 'renew' ? 'PUT' : 'DELETE', `&lease=${value}`]
}

/** Undefined for a failure. A lock that is only offered to a waiter has no label, and counts as free. */
export function lockAnswer({ kind }: Request, { status, body }: Reply): Answer | undefined {
  if (status === 204 || (status === 404 && kind === 'get')) return { outcome: 'ok', shown: MISSING }
  const json = JSON.parse(body.toString())
  if (status !== 200 && !/^LOCK_(HELD|LOST)$/.test(json.error.code)) return undefined
  // A release of its own lease has ended the wait.
  if (kind === 'acquire' && json.error?.code === 'LOCK_LOST') return undefined
  const { lease, label = lease, version } = json.error ?? json
  return {
    outcome: status === 200 ? 'ok' : 'refused',
    shown: label ? { value: Number(label), version } : MISSING,
  }
}
