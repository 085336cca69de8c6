/** Looks at the token of a request before its route does anything. */
import { type Access, Caller, claimsProof, type Needs } from '../access.js'
import type { Exchange } from './exchange.js'
import { bucketOf } from './target.js'
import type { EdgeSocket } from './types.js'

export interface Guarded {
  readonly needs: Needs
  /** Whoever knows the cluster's secret may ask as well; the proof is checked when the body is there (route.ts). */
  readonly takesProof?: boolean
}

/** What is asked at paths and by methods that there are not. */
export const UNKNOWN: Guarded = { needs: 'status' }

/** Throws UNAUTHENTICATED or FORBIDDEN, and BAD_KEY of a bucket that is none. */
export function authorize(exchange: Exchange, { needs, takesProof = false }: Guarded): void {
  const { edge, request, target } = exchange
  const { access }: { access: Access } = edge
  if (needs === 'nothing') return
  const { certificate } = request.socket as EdgeSocket
  const { audited } = exchange
  if (audited !== undefined) audited.by = access.doerOf(new Caller(certificate))
  if (needs !== 'operator' && access.isOpenTo(certificate)) return
  access.demandCertificate(certificate)
  const { authorization } = request.fields
  if (takesProof && claimsProof(authorization)) {
    exchange.owesProof = true
    return
  }
  const caller = access.callerBy(certificate, authorization)
  exchange.caller = caller
  // Now, since he may be about to revoke the token that he shows.
  if (audited !== undefined) audited.by = access.doerOf(caller)
  const isOfBucket = caller.isNamed && target.path.includes('{bucket}')
  access.demand(caller, needs, isOfBucket ? bucketOf(target) : undefined)
}
