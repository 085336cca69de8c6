/** Reads the definitions of indexes for a backup, and creates those that a cluster lacks. Entries are never copied. */

import type { IndexDefinitionJson } from '../common/status/cluster-json.js'
import { Fault, UsageError } from '../config/errors.js'
import type { Members } from './members.js'

export async function indexesIn(members: Members): Promise<readonly IndexDefinitionJson[]> {
  const answer = await members.askAny({ method: 'GET', path: '/v1/cluster/backup/buckets' })
  return members.json<{ indexes: IndexDefinitionJson[] }>(answer, ['indexes']).indexes
}

export interface RestoredIndexes {
  readonly created: IndexDefinitionJson[]
  readonly failed: (IndexDefinitionJson & { readonly reason: string })[]
}

/** It does not wait for their builds. */
export async function restoreIndexes(
  members: Members,
  saved: readonly IndexDefinitionJson[],
  isDryRun: boolean,
): Promise<RestoredIndexes> {
  const outcome: RestoredIndexes = { created: [], failed: [] }
  if (saved.length === 0) return outcome
  const present = new Set((await indexesIn(members)).map(pathOf))
  for (const index of saved.filter((one) => !present.has(pathOf(one)))) {
    try {
      if (!isDryRun) await members.askAny({ method: 'PUT', path: pathOf(index) })
      outcome.created.push(index)
    } catch (error) {
      if (!(error instanceof Fault || error instanceof UsageError)) throw error
      outcome.failed.push({ ...index, reason: error.message })
    }
  }
  return outcome
}

function pathOf({ bucket, bucket64, atomic, field, grouped }: IndexDefinitionJson): string {
  const name = bucket64 ?? Buffer.from(bucket).toString('base64url')
  return `/v1/buckets64/${name}/indexes/${encodeURIComponent(field)}?atomic=${atomic}${grouped ? '&grouped=true' : ''}`
}
