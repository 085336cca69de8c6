/** Types for a node's view of itself, its cluster and its health. */

import type {
  ClusterJson,
  ConditionJson,
  GcHistoryJson,
  GroupsJson,
  HotSpotJson,
  MemberJson,
  MoveJson,
} from '../common/status/cluster-json.js'
import type { RefillEstimate } from '../wire/standing.js'
import type { SupportedVersions } from '../wire/versions.js'

/** A JSON type as this build produces it: every field is present, and undefined takes the place of null. */
type ViewOf<Json> = Json extends null
  ? undefined
  : { readonly [Name in keyof Json]-?: Name extends 'hotSpot' ? HotSpotJson | undefined : ViewOf<Json[Name]> }

export interface MemberView
  extends ViewOf<Omit<MemberJson, 'replacedBy' | 'refill' | 'speaks' | 'hasLeft' | 'absence'>>,
    Pick<MemberJson, 'hasLeft' | 'absence'> {
  readonly refill?: RefillEstimate | undefined
  readonly replacedBy: string | undefined
  readonly speaks: SupportedVersions
}

/** Members send this to each other as JSON, so its field names are part of the wire format. */
export interface ClusterView
  extends ViewOf<Omit<ClusterJson, 'q' | 'members' | 'reapHistory' | 'features' | 'requests' | 'condition'>> {
  readonly condition: Condition | undefined
  readonly partitions: number
  readonly members: readonly MemberView[]
  readonly reapHistory: GcHistoryJson | undefined
  /** The node has not read its directory, which may well have a cluster. The other fields mean nothing. */
  readonly isUnknown?: boolean
}

export type Condition = ViewOf<Omit<ConditionJson, 'groups' | 'placement'>> &
  Pick<Required<ConditionJson>, 'placement'> & { readonly groups?: GroupsJson | undefined }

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
