/** What the audit log is told of a request: gathered while it is carried out, and written with its answer, whether anybody is still there to take that or not. */
import { isUtf8 } from 'node:buffer'
import type { Audit, Principal } from '../../ports/audit.js'
import type { Permission } from '../access.js'
import type { HttpRequest } from './request.js'
import { bucketOf, type Target } from './url.js'

/** By whom it may be asked decides it, so that no route can be forgotten. */
export function isAdministrative(needs: Permission): boolean {
  return needs === 'admin' || needs === 'operator'
}

export class AuditEntry {
  readonly #audit: Audit
  /** One of many requests that make up an act. */
  isPart: boolean
  readonly #from: string | null
  by: Principal = null
  /** Of its body, nothing that is secret. */
  what: unknown

  constructor(audit: Audit, request: Pick<HttpRequest, 'socket'>, isPart: boolean) {
    this.#audit = audit
    this.isPart = isPart
    // A connection that is cut has no address any more.
    this.#from = request.socket.remoteAddress ?? null
  }

  ended({ method }: Pick<HttpRequest, 'method'>, target: Target, outcome: string): void {
    const { by, what } = this
    const bucket = target.path.includes('{bucket}') ? nameOf(target) : undefined
    const act = `${method} ${target.path}`
    this.#audit.record({ act, by, from: this.#from, bucket, what, outcome }, this.isPart)
  }
}

/** What is no text is shown by its bytes. */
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
