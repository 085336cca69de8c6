/** A cluster view as bytes, for one member to send to another. */

import { WireError } from '../wire/bytes.js'
import { clientAddress } from '../wire/client-address.js'
import type { ClusterView, MemberView } from './cluster-view.js'

export const NO_CLUSTER: ClusterView = {
  clusterId: '',
  self: '',
  n: 0,
  r: 0,
  w: 0,
  partitions: 0,
  ringDigest: '',
  members: [],
  versions: { wire: 0, storage: 0 },
  refused: [],
  pendingHints: 0,
  tombstones: 0,
  reapingStoppedBy: [],
  transfers: 0,
  toHandOver: 0,
  move: undefined,
  stalls: [],
  reapHistory: undefined,
  waitsFor: undefined,
  condition: undefined,
}

/** Encodes a view for another member. Fields that a build omits are decoded as in NO_CLUSTER. */
export function encodeView(view: ClusterView): Buffer {
  return Buffer.from(JSON.stringify(view))
}

/** Throws WireError. */
export function decodeView(bytes: Uint8Array): ClusterView {
  try {
    const view = { ...NO_CLUSTER, ...(JSON.parse(Buffer.from(bytes).toString()) as Partial<ClusterView>) }
    return { ...view, members: view.members.map(ofAnyBuild) }
  } catch {
    throw new WireError('a view of the cluster is not JSON')
  }
}

/** Earlier builds have no `tls` field and pass addresses on as advertised. */
function ofAnyBuild(member: MemberView): MemberView {
  return member.tls === undefined ? { ...member, ...clientAddress(member.address) } : member
}
