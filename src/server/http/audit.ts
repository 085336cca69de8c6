/**
 * A request's audit log entry. It is filled in along the way and written with the response, even if the client has
 * gone.
 */
import { isUtf8 } from 'node:buffer'
import type { Audit, Principal } from '../../ports/audit.js'
import type { Permission } from '../access.js'
import type { HttpRequest } from './request.js'
import { bucketOf, type Target } from './url.js'

/** The permission decides whether a route is audited, so none can be forgotten. */
export function isAdministrative(needs: Permission): boolean {
  return needs === 'admin' || needs === 'operator'
}

export class AuditEntry {
  readonly #audit: Audit
  /** The request is one of many that make up one action, such as a backup. */
  isPart: boolean
  readonly #from: string | null
  by: Principal = null
  /** The request's arguments, without secrets. */
  what: unknown

  constructor(audit: Audit, request: Pick<HttpRequest, 'socket'>, isPart: boolean) {
    this.#audit = audit
    this.isPart = isPart
    // Read it now: a closed socket has no address.
    this.#from = request.socket.remoteAddress ?? null
  }

  ended({ method }: Pick<HttpRequest, 'method'>, target: Target, outcome: string): void {
    const { by, what } = this
    const bucket = target.path.includes('{bucket}') ? nameOf(target) : undefined
    const act = `${method} ${target.path}`
    this.#audit.record({ act, by, from: this.#from, bucket, what, outcome }, this.isPart)
  }
}

/** The name as text, or as base64url if it is not UTF-8. */
export function auditedName(name: Uint8Array): string {
  const bytes = Buffer.from(name)
  return isUtf8(bytes) ? bytes.toString() : `base64url:${bytes.toString('base64url')}`
}

function nameOf(target: Target): string | undefined {
  try {
    return auditedName(bucketOf(target))
  } catch {
    return undefined
  }
}
