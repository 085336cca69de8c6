/**
 * Keys that clients seldom write, so that no later write hides a row that a move or a repair has left out. They crowd
 * into a few narrow parts of the ring, where they fill several pages of one partition.
 */
import { partitionOfKey } from './check/final-check.js'
import type { Prng } from './prng.js'

/** The most partitions that a seed begins with. */
const PARTS = 64

export function drawColdKeys(prng: Prng, bucket: string, count: number): string[] {
  const first = prng.below(PARTS - 1)
  // Two are neighbours, so that a scan which overruns its partition finds rows.
  const parts = [first, first + 1, prng.below(PARTS), prng.below(PARTS)]
  const keys: string[] = []
  for (let number = 1_000; keys.length < count; number++)
    if (parts.includes(partitionOfKey(bucket, `k${number}`, PARTS))) keys.push(`k${number}`)
  return keys
}
