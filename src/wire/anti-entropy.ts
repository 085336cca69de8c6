/** Messages with which two owners compare their hash trees (types 40 to 47), and their codecs. */

import { type Digest64, WireError } from '../formats/bytes.js'
import {
  bytes,
  digest64,
  type Field,
  fixed,
  flag,
  record,
  repeated,
  rest,
  rowKey,
  shortBytes,
  u8,
  u16,
  u32,
} from '../formats/layout.js'
import { familyCodec, type ReplicaStatus, status } from './fields.js'

/**
 * Asks whether the trees of one chunk of partitions are equal. Chunks divide the partitions that both own, in order
 * (src/protocol/anti-entropy).
 */
export interface TreeRoots {
  readonly type: 'treeRoots'
  readonly id: number
  readonly ring: Digest64
  readonly chunk: number
  /** 16 bytes over the roots of all partitions of the chunk. */
  readonly digest: Uint8Array
}
export interface TreeRootsFound {
  readonly type: 'treeRootsFound'
  readonly id: number
  /** `same`, or `ok` with the answerer's roots. */
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** 16 bytes for each partition of the chunk. */
  readonly roots: Uint8Array
}
/** A node of a partition's hash tree, whose children are requested. */
export interface TreePosition {
  readonly partition: number
  /** 0 = the root. */
  readonly level: number
  readonly node: number
}
export interface TreeNodes {
  readonly type: 'treeNodes'
  readonly id: number
  readonly ring: Digest64
  readonly places: readonly TreePosition[]
}
export interface TreeNodesFound {
  readonly type: 'treeNodesFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** 16 bytes for each node, in the order requested. */
  readonly nodes: Uint8Array
}
export interface SegmentKeys {
  readonly type: 'segmentKeys'
  readonly id: number
  readonly ring: Digest64
  /** The row key to begin at; empty = the first. */
  readonly from: Uint8Array
  /** Numbers of segments, counted over the whole ring, rising. */
  readonly segments: readonly number[]
}
export interface SegmentKeysFound {
  readonly type: 'segmentKeysFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** Where the list goes on; empty = nothing more in these segments. */
  readonly next: Uint8Array
  /** Rising, each with the 16-byte digest of its object; all zero = unreadable here. */
  readonly keys: readonly { readonly rowKey: Uint8Array; readonly digest: Uint8Array }[]
}
export interface SegmentRows {
  readonly type: 'segmentRows'
  readonly id: number
  readonly ring: Digest64
  /** Each with the metadata of the asker's object; empty if it has none. */
  readonly keys: readonly { readonly rowKey: Uint8Array; readonly metadata: Uint8Array }[]
}
export interface SegmentRowsFound {
  readonly type: 'segmentRowsFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /**
   * Answers the first requested keys, at least one. `object` is empty unless the asker lacks part of it. `wants` is
   * set if the answerer lacks part of the asker's.
   */
  readonly rows: readonly { readonly wants: boolean; readonly object: Uint8Array }[]
}

export type EntropyMessage =
  | TreeRoots
  | TreeRootsFound
  | TreeNodes
  | TreeNodesFound
  | SegmentKeys
  | SegmentKeysFound
  | SegmentRows
  | SegmentRowsFound

const DIGEST_BYTES = 16
const digest = fixed(DIGEST_BYTES)

const treeNodes: Field<Uint8Array> = {
  write: rest.write,
  read(body) {
    if (body.left % DIGEST_BYTES !== 0) throw new WireError('the nodes of a tree have 16 bytes each')
    return rest.read(body)
  },
}

export const ENTROPY_CODEC = familyCodec<EntropyMessage>({
  treeRoots: { ring: digest64, chunk: u32, digest },
  treeRootsFound: { status, incomplete: flag, roots: treeNodes },
  treeNodes: { ring: digest64, places: repeated(record({ partition: u16, level: u8, node: u32 })) },
  treeNodesFound: { status, incomplete: flag, nodes: treeNodes },
  segmentKeys: { ring: digest64, from: shortBytes(), segments: repeated(u32) },
  segmentKeysFound: {
    status,
    incomplete: flag,
    next: shortBytes(),
    keys: repeated(record({ rowKey, digest })),
  },
  segmentRows: { ring: digest64, keys: repeated(record({ rowKey, metadata: bytes() })) },
  segmentRowsFound: { status, incomplete: flag, rows: repeated(record({ wants: flag, object: bytes() })) },
})
