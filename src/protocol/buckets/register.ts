/** A bucket's properties, and the register that holds them in the membership state (buckets.ts). */
import type { QuorumChoice } from '../coordinator/quorum.js'

/** The defaults for requests to a bucket. */
export interface BucketProperties {
  readonly r: QuorumChoice | undefined
  readonly w: QuorumChoice | undefined
  /** Whether fallbacks count towards a quorum. Default: true. */
  readonly sloppy: boolean | undefined
  /** `resolve: newest`: reads show only the version written last, and puts without a context replace. */
  readonly newest?: boolean
  /** The time to live of puts that name none. */
  readonly ttlMs?: number
}

export interface BucketRegister {
  /** The bucket's bytes, one character each. */
  readonly bucket: string
  readonly stamp: number
  /** The member that recorded the setting. */
  readonly author: string
  /** Undefined: dropped. */
  readonly properties: BucketProperties | undefined
}
