/**
 * Which buckets are placed by group (common/groups.ts). The name decides, with one exception: releases before 0.6.0
 * place every key by itself, so a bucket that was written while one of them was a member stays *ungrouped* for good.
 *
 * All members must agree on those buckets before the first row is placed by its group. That write takes the cluster
 * through these stages (node/3-cluster/groups/first-use.ts). Each begins when every member has finished the one before:
 *
 *     UNUSED ──▶ CLOSED ──▶ SEALED ──▶ IN_USE
 *
 *     UNUSED   members look for such buckets in their rows and hints, and mark them
 *     CLOSED   members look once more
 *     SEALED   members make no further marks, so whoever has heard from all has the same ones
 *     IN_USE   those marks are *kept*, and no others count
 *
 * A cluster that has never had an earlier release needs no search: it is IN_USE once a majority has CLOSED.
 * Reads never wait. A bucket whose placement can still change has no rows.
 */
import { isGroupedBucket } from '../../common/groups.js'
import { limits } from '../../common/limits.js'
import { makeRowKey } from '../../kernel/index.js'
import type { BucketRegister } from '../buckets/register.js'
import {
  earlierReleaseEntry,
  earlierReleaseIn,
  markEntry,
  markName,
  marksIn,
  raises,
  Stage,
  stageEntry,
  stageIn,
} from '../buckets/reserved-entries.js'
import { type ClusterState, isAwaited, type MemberFacts, withBucket } from '../membership/state.js'

export { Stage }

/** The wire version of 0.6.0. Stored facts with a lower one show that an earlier release has run here. */
const FIRST_WIRE_WITH_GROUPS = 16
/** The mark that stands for all buckets, if there are too many to name. */
export const EVERY_BUCKET = ''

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
}

const layouts = new WeakMap<ClusterState, Layout>()

export function layoutOf(state: ClusterState): Layout {
  const known = layouts.get(state)
  if (known !== undefined) return known
  const marks = marksIn(state.buckets)
  const kept = marks.filter(({ isKept }) => isKept)
  const { stage, keptMarks } = stageIn(state.buckets)
  // Gossip may bring the stage before the marks.
  const isInUse = stage === Stage.IN_USE && kept.length >= keptMarks
  const layout = {
    stage: isInUse ? Stage.IN_USE : Math.min(stage, Stage.SEALED),
    hadEarlierRelease:
      earlierReleaseIn(state.buckets) ||
      state.facts.some((facts) => !isAwaited(facts) && !knowsGroups(facts)),
    ungrouped: new Set((isInUse ? kept : marks).map(({ name }) => name)),
  }
  layouts.set(state, layout)
  return layout
}

export function knowsGroups({ speaks }: MemberFacts): boolean {
  return speaks !== undefined && speaks.wire.max >= FIRST_WIRE_WITH_GROUPS
}

/** True once the first write to a grouped bucket has begun. */
export function usesGroups(state: ClusterState): boolean {
  return stageIn(state.buckets).stage >= Stage.CLOSED
}

export function isMarked({ ungrouped }: Layout, bucket: Uint8Array): boolean {
  return ungrouped.size > 0 && (ungrouped.has(markName(bucket)) || ungrouped.has(EVERY_BUCKET))
}

export function placesByGroup(membership: LayoutSource, bucket: Uint8Array): boolean {
  if (!isGroupedBucket(bucket)) return false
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
  const name = layout.ungrouped.size < limits.ungroupedBuckets ? markName(bucket) : EVERY_BUCKET
  return raised(withEarlierRelease(state), markEntry({ name, isKept: false }))
}

/** Members' facts no longer tell of it after their upgrade. */
export function withEarlierRelease(state: ClusterState): ClusterState {
  return raised(state, earlierReleaseEntry())
}

export function withNextStage(state: ClusterState): ClusterState {
  const { stage, hadEarlierRelease, ungrouped } = layoutOf(state)
  if (stage < (hadEarlierRelease ? Stage.SEALED : Stage.CLOSED)) return raised(state, stageEntry(stage + 1))
  const kept = [...ungrouped].reduce((next, name) => raised(next, markEntry({ name, isKept: true })), state)
  return raised(kept, stageEntry(Stage.IN_USE, ungrouped.size))
}

function raised(state: ClusterState, entry: BucketRegister): ClusterState {
  return raises(state.buckets, entry) ? withBucket(state, entry) : state
}
