/** Reads the properties of buckets for a backup, and sets those that a cluster lacks. */

import { Fault, UsageError } from '../config/errors.js'
import type { SavedBucket } from '../protocol/backups/bucket-list.js'
import type { Members } from './members.js'

export async function propertiesIn(members: Members): Promise<readonly SavedBucket[]> {
  const answer = await members.askAny({ method: 'GET', path: '/v1/cluster/backup/buckets' })
  return members.json<{ buckets: SavedBucket[] }>(answer, ['buckets']).buckets
}

export interface RestoredProperties {
  /** Names of buckets. */
  readonly set: readonly string[]
  readonly failed: readonly { readonly bucket: string; readonly reason: string }[]
}

/** A bucket that has any properties keeps them all. `present` is the result of `propertiesIn`. */
export async function restoreProperties(
  members: Members,
  saved: readonly SavedBucket[],
  present: readonly SavedBucket[],
  isDryRun: boolean,
): Promise<RestoredProperties> {
  const known = new Set(present.map(({ bucket }) => bucket))
  const [set, failed] = [[] as string[], [] as RestoredProperties['failed'][number][]]
  for (const { bucket, properties } of saved.filter((one) => !known.has(one.bucket))) {
    try {
      if (!isDryRun) await put(members, bucket, properties)
      set.push(bucket)
    } catch (error) {
      if (!(error instanceof Fault || error instanceof UsageError)) throw error
      failed.push({ bucket, reason: error.message })
    }
  }
  return { set, failed }
}

async function put(members: Members, bucket: string, properties: SavedBucket['properties']): Promise<void> {
  // The new cluster may keep fewer copies.
  const [r, w] = [properties.r, properties.w].map((quorum) =>
    typeof quorum === 'number' && quorum > members.settings.n ? 'all' : quorum,
  )
  await members.askAny({
    method: 'PUT',
    path: `/v1/buckets/${encodeURIComponent(bucket)}`,
    headers: { 'Content-Type': 'application/json' },
    body: Buffer.from(JSON.stringify({ ...properties, r, w })),
  })
}
