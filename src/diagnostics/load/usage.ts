/** The words that `rotunda usage` and the dashboard share. */
import type {
  BucketNameJson,
  CompactionJson,
  IndexDefinitionJson,
  MemberUsageJson,
  UsageJson,
} from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { bytesText } from '../amounts.js'
import { fieldLabel } from '../storage/indexes.js'

export function bucketLabel({ bucket, bucket64, atomic }: BucketNameJson): string {
  return `${bucket64 === undefined ? bucket : `base64url:${bucket64}`}${atomic ? ' (atomic)' : ''}`
}

export function indexLabel(index: IndexDefinitionJson): string {
  return `${fieldLabel(index)} of ${bucketLabel(index)}`
}

export function sizeText(bytes: number | null): string {
  return bytes === null ? 'unknown' : bytesText(bytes)
}

/** Sentences on the members that were told to compact. Those in the same state share one. */
export function compactionNotes(members: readonly MemberUsageJson[]): string[] {
  const namesByState = new Map<string, string[]>()
  for (const { name, compaction } of members) {
    if (compaction === undefined) continue
    const state = stateText(compaction)
    namesByState.set(state, [...(namesByState.get(state) ?? []), name])
  }
  return Array.from(namesByState, ([state, names]) => `Compaction of ${joinNames(names)} ${state}.`)
}

function stateText({ state, done, waitsFor, problems }: CompactionJson): string {
  if (state === 'ended')
    return problems.length === 0 ? 'is complete' : `is incomplete: ${problems.join('; ')}`
  return waitsFor === null ? `is at ${Math.floor(100 * done)} %` : `waits for ${waitsFor}`
}

/** Sentences on what the figures lack, and on compaction. */
export function usageNotes({ buckets, members, coverage, hasMore }: UsageJson): string[] {
  const notes = members.flatMap(({ problem }) => (problem === undefined ? [] : [`${problem}.`]))
  const why = 'are down, being refilled, or still counting their rows after a start'
  if (coverage === 0) notes.push(`Buckets cannot be shown now: the members ${why}.`)
  else if (coverage < 1)
    notes.push(
      `The buckets are estimated from ${Math.max(1, Math.floor(100 * coverage))} % of the partitions. The owners of the others ${why}.`,
    )
  else if (buckets.length === 0) notes.push('No bucket that you may read holds a value.')
  if (hasMore) notes.push('Smaller buckets are left out.')
  return [...notes, ...compactionNotes(members)]
}
