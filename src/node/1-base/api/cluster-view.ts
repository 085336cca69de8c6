/** Types for a node's view of itself, its cluster and its health. */

import type { ClusterJson, ConditionJson, MemberJson, MoveJson } from '../../../common/status/cluster-json.js'
import type { SupportedVersions } from '../../../formats/version-ranges.js'

/** A JSON type as the node produces it: undefined takes the place of null. */
type ViewOf<Json> = Json extends null ? undefined : { readonly [Name in keyof Json]: ViewOf<Json[Name]> }

export interface MemberView extends ViewOf<Omit<MemberJson, 'speaks'>> {
  readonly speaks: SupportedVersions
}

/** Members send this to each other as JSON, so its field names are part of the wire format. */
export interface ClusterView extends ViewOf<Omit<ClusterJson, 'q' | 'members' | 'features' | 'requests'>> {
  readonly partitions: number
  readonly members: readonly MemberView[]
  /** The node has not read its directory, which may well have a cluster. The other fields mean nothing. */
  readonly isUnknown?: boolean
  /** The cluster's first token would lock out callers of this process. */
  readonly hasOpenCallers?: boolean
}

export type Condition = ViewOf<ConditionJson>

export type MoveView = ViewOf<MoveJson>

export interface RingView {
  readonly partitions: number
  readonly n: number
  readonly ringDigest: string
  readonly members: readonly Pick<MemberView, 'id' | 'name' | 'address' | 'tls'>[]
  /** For each partition the indices into `members` of its owners, in order. */
  readonly owners: readonly (readonly number[])[]
}

export interface Health {
  /** The process is up and its event loop turns. */
  readonly live: boolean
  /** The node can coordinate a request now. */
  readonly ready: boolean
  /** Why the node is not ready; empty if it is. */
  readonly reasons: readonly string[]
  /** Problems that do not keep the node from serving. */
  readonly warnings: readonly string[]
}
