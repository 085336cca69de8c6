/** What the coordinator and its parts pass to each other. */

import type { Failure, Found, QuorumChoice, Written } from '../1-base/api/requests.js'

/** A read from a client or a forwarding node, with the bucket's defaults filled in. */
export interface CoordinatedRead {
  readonly rowKey: Uint8Array
  readonly r: QuorumChoice | undefined
  /** With `local`: the zone of the node that the client asked. */
  readonly zone?: string | undefined
  readonly sloppy: boolean
  readonly deadlineMs: number
  /** Another node forwarded it, so it is not forwarded again. */
  readonly forwarded: boolean
}

export type WriteDone = (outcome: Written | Failure) => void
export type ReadDone = (outcome: Found | Failure) => void
