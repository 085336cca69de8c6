/**
 * Which buckets are placed by group (common/groups.ts). The name decides, with one exception: releases before 0.6.0
 * place every key by itself, so a bucket that was written while one of them was a member stays *ungrouped* for good.
 *
 * All members must agree on those buckets before the first row is placed by its group. That write takes the cluster
 * through these stages (node/groups/first-use.ts). Each begins when every member has finished the one before:
 *
 *     UNUSED ──▶ CLOSED ──▶ SEALED ──▶ IN_USE
 *
 *     UNUSED   members look for such buckets in their rows and hints, and mark them
 *     CLOSED   earlier releases are barred, and members look once more
 *     SEALED   members make no further marks, so whoever has heard from all has the same ones
 *     IN_USE   those marks are *kept*, and no others count
 *
 * A cluster that has never had an earlier release needs no search: it is IN_USE once a majority has CLOSED.
 * Reads never wait. A bucket whose placement can still change has no rows.
 *
 * Stage and marks are the stamps of reserved entries among the bucket properties, which earlier builds carry too.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { isGroupedBucket } from '../../common/groups.js'
import { limits } from '../../common/limits.js'
import { makeRowKey } from '../../kernel/index.js'
import { WIRE_OF } from '../../wire/versions.js'
import { atomicBucket } from '../atomic/key-space.js'
import { type ClusterState, isAwaited, type MemberFacts, withBucket } from '../membership/state.js'

export const Stage = { UNUSED: 0, CLOSED: 1, SEALED: 2, IN_USE: 3 } as const

/** From IN_USE on, its stamp also counts the kept marks, because gossip may bring it before them. */
const STAGE = latin1(atomicBucket(Buffer.from('groups')))
const EARLIER = latin1(atomicBucket(Buffer.from('before groups')))
const MARK = latin1(atomicBucket(Buffer.from('ungrouped ')))
const [FOUND, KEPT] = [1, 2]
/** A mark has room for this much of a name. Longer names that begin alike share one. */
const MARKED_BYTES = 236
/** The mark that stands for all buckets, if there are too many to name. */
export const EVERY_BUCKET = ''
/** The same on every member, so that equal entries are equal bytes. */
const AUTHOR = '0'.repeat(32)

export interface Layout {
  readonly stage: number
  /** An earlier release is or was a member. */
  readonly hadEarlierRelease: boolean
  /** The stored names that are marked, in latin1. */
  readonly ungrouped: ReadonlySet<string>
}

/** A node's membership, as far as placement needs it. */
export interface LayoutSource {
  readonly state: ClusterState
  readonly own: MemberFacts
}

const layouts = new WeakMap<ClusterState, Layout>()

export function layoutOf(state: ClusterState): Layout {
  const known = layouts.get(state)
  if (known !== undefined) return known
  const marks = state.buckets.filter(({ bucket }) => bucket.startsWith(MARK))
  const kept = marks.filter(({ stamp }) => stamp === KEPT)
  const stamp = stampOf(state, STAGE)
  const isInUse = stamp >= Stage.IN_USE && kept.length >= stamp - Stage.IN_USE
  const layout = {
    stage: isInUse ? Stage.IN_USE : Math.min(stamp, Stage.SEALED),
    hadEarlierRelease:
      stampOf(state, EARLIER) > 0 || state.facts.some((facts) => !isAwaited(facts) && !knowsGroups(facts)),
    ungrouped: new Set((isInUse ? kept : marks).map(({ bucket }) => bucket.slice(MARK.length))),
  }
  layouts.set(state, layout)
  return layout
}

export function knowsGroups({ speaks }: MemberFacts): boolean {
  return speaks !== undefined && speaks.wire.max >= WIRE_OF.groups
}

/** True if earlier releases are barred. */
export function usesGroups(state: ClusterState): boolean {
  return stampOf(state, STAGE) >= Stage.CLOSED
}

export function isMarked({ ungrouped }: Layout, bucket: Uint8Array): boolean {
  return ungrouped.size > 0 && (ungrouped.has(markOf(bucket)) || ungrouped.has(EVERY_BUCKET))
}

export function placesByGroup(membership: LayoutSource, bucket: Uint8Array): boolean {
  if (!isGroupedBucket(bucket) || !knowsGroups(membership.own)) return false
  const layout = layoutOf(membership.state)
  return (layout.stage >= Stage.SEALED || !layout.hadEarlierRelease) && !isMarked(layout, bucket)
}

/** The row key under which this cluster stores a key. */
export function rowKeyIn(membership: LayoutSource, bucket: Uint8Array, key: Uint8Array): Buffer {
  return makeRowKey(bucket, key, placesByGroup(membership, bucket))
}

export function withMark(state: ClusterState, bucket: Uint8Array): ClusterState {
  const layout = layoutOf(state)
  if (layout.stage >= Stage.SEALED || isMarked(layout, bucket)) return state
  const name = layout.ungrouped.size < limits.ungroupedBuckets ? markOf(bucket) : EVERY_BUCKET
  return raised(withEarlierRelease(state), MARK + name, FOUND)
}

/** Members' facts no longer tell of it after their upgrade. */
export function withEarlierRelease(state: ClusterState): ClusterState {
  return raised(state, EARLIER, 1)
}

export function withNextStage(state: ClusterState): ClusterState {
  const { stage, hadEarlierRelease, ungrouped } = layoutOf(state)
  if (stage < (hadEarlierRelease ? Stage.SEALED : Stage.CLOSED)) return raised(state, STAGE, stage + 1)
  const kept = [...ungrouped].reduce((next, name) => raised(next, MARK + name, KEPT), state)
  return raised(kept, STAGE, Stage.IN_USE + ungrouped.size)
}

function markOf(bucket: Uint8Array): string {
  return latin1(bucket).slice(0, MARKED_BYTES)
}

function stampOf({ buckets }: ClusterState, entry: string): number {
  return buckets.findLast(({ bucket }) => bucket === entry)?.stamp ?? 0
}

function raised(state: ClusterState, bucket: string, stamp: number): ClusterState {
  if (stampOf(state, bucket) >= stamp) return state
  return withBucket(state, { bucket, stamp, author: AUTHOR, properties: undefined })
}
