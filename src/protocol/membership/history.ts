/** A cluster's birth and changes: the part of the membership state (state.ts) from which the placement table follows. */
import type { ChangeMark } from '../../kernel/index.js'

export interface Birth {
  /** 32 hex digits. */
  readonly clusterId: string
  /** The initial replication factor. The effective one is at most the number of members. */
  readonly n: number
  /** The initial number of partitions. */
  readonly partitions: number
  /** Wall time, for people. */
  readonly bornMs: number
}

export type ChangeKind =
  'join' | 'leave' | 'remove' | 'weight' | 'zone' | 'replace' | 'split' | 'copies' | 'cores'

export interface Change {
  readonly stamp: number
  readonly author: string
  readonly kind: ChangeKind
  /** For `replace`: the new member. Empty for `split` and `copies`, which concern the whole cluster. */
  readonly member: string
  readonly weight: number
  readonly zone: string
  /** Wall time, for people. */
  readonly atMs: number
  /** The latest changes that the author had seen. Absent in early formats. */
  readonly after?: readonly ChangeMark[]
  /** For `remove` and `replace`: the removed member's highest stamp that the author had seen. Later ones are void. */
  readonly seen?: number
  /** For `split`: the minimum number of partitions. For `copies`: the new N. */
  readonly amount?: number
  /** For `replace`: the dead member whose partitions the new one takes. */
  readonly replaced?: string
  /** For `cores`: the member's processes from now on, besides the one with its id. */
  readonly cores?: readonly string[]
}

export interface History {
  readonly birth: Birth
  /** Sorted by changeOrder, without repetition. */
  readonly changes: readonly Change[]
}
