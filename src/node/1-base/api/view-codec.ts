/** A cluster view as bytes, for one member to send to another. */

import { WireError } from '../../../formats/bytes.js'
import type { ClusterView } from './cluster-view.js'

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

/** Encodes a view for another member. Fields that are undefined are left out. */
export function encodeView(view: ClusterView): Buffer {
  return Buffer.from(JSON.stringify(view))
}

/** Throws WireError. */
export function decodeView(bytes: Uint8Array): ClusterView {
  try {
    return { ...NO_CLUSTER, ...(JSON.parse(Buffer.from(bytes).toString()) as Partial<ClusterView>) }
  } catch {
    throw new WireError('a view of the cluster is not JSON')
  }
}
