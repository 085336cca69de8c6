/** The part of the ring that a listing or watch of a range must ask: one partition within a group, else all of them. */
import { groupOfRange, type KeyBounds } from '../../common/groups.js'
import { makeRowKey } from '../../kernel/index.js'
import { isAtomicBucket } from '../atomic/key-space.js'
import { type QuorumChoice, quorum, quorumOf } from '../coordinator/quorum.js'
import { type LayoutSource, placesByGroup } from '../groups/layout.js'
import { clampQuorum, type Membership, propertiesOf } from './membership.js'
import type { Ring } from './ring.js'

export interface Scope {
  readonly ring: Ring
  /** Undefined for the whole ring. */
  readonly partition: number | undefined
  /** The nodes that may hold its keys. */
  readonly members: readonly string[]
  /** For each of its partitions: the nodes that reads ask. */
  readonly owners: Ring['owners']
}

const scopes = new WeakMap<Ring, Map<number | undefined, Scope>>()

/** Ranges of one ring and partition get the same object, so it can be the key of a cache. */
export function scopeOf(
  membership: LayoutSource & { readonly ring: Ring },
  range: KeyBounds & { readonly bucket: Uint8Array },
): Scope {
  const { ring } = membership
  const group = placesByGroup(membership, range.bucket) ? groupOfRange(range) : undefined
  const partition = group && ring.partitionOf(makeRowKey(range.bucket, group))
  const known = scopes.getOrInsertComputed(ring, () => new Map())
  return known.getOrInsertComputed(partition, () => {
    const { members, owners } =
      partition === undefined
        ? ring
        : { members: ring.holders[partition]!, owners: [ring.owners[partition]!] }
    return { ring, partition, members, owners }
  })
}

export function isMoving({ ring, partition }: Scope): boolean {
  return partition === undefined ? ring.moving.size > 0 : ring.moving.has(partition)
}

/**
 * The R of a listing or of a watch's first state. A bucket's R above a majority holds for them too, since it may make
 * up for a low W. A lower one is for single reads: a listing that rests on one owner would miss keys.
 */
export function scanQuorumOf(membership: Membership, bucket: Uint8Array): QuorumChoice {
  const { n } = membership.ring
  const r = isAtomicBucket(bucket) ? undefined : clampQuorum(propertiesOf(membership, bucket)?.r, n)
  return r !== undefined && quorumOf(r, n) > quorum(n) ? r : 'quorum'
}
