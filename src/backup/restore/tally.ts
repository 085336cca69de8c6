/** Counts what a restore does to each key. */

import { isUtf8 } from 'node:buffer'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { shownKey } from '../../io/plain-json.js'
import { splitRowKey } from '../../kernel/index.js'
import { atomicBucketName, isAtomicBucket, isAtomicRowKey } from '../../protocol/atomic/key-space.js'
import { EFFECTS, type RestoreEffect } from '../../server/restore-effects.js'

/**
 * Besides the effects on readers:
 *
 * - `keys`: read from the backup. `written`: sent, and now on a quorum. `known`: their owners had them already.
 * - `held`: left out, because they may have been deleted since.
 * - `atomic`: atomic keys, left out without --atomic.
 * - `failed`: an overwrite could not write them.
 * - `undated`: gone without a trace, so that --written-after cannot tell when. Also counted as `returned` or `deleted`.
 * - `spared`: written after the restore began, and therefore not pruned. Also counted as `newer`.
 * - `left`: written since --written-after, and left as they are, because the backup has no value for them.
 * - `notCompared`: restored while too few owners could be read, so that the effect is unknown.
 */
export const COUNTS = [
  'keys',
  'written',
  'known',
  'held',
  'atomic',
  'failed',
  'undated',
  'spared',
  'left',
  'notCompared',
  ...EFFECTS,
] as const
export type Counts = Partial<Record<(typeof COUNTS)[number], number>>

const EXAMPLES = 5
/** An operator has to repair these by hand, so examples are not enough. */
export const NAMED_LEFT_KEYS = 10_000
const SUGGESTED_BUCKETS = 3

/** Some keys of each effect, and the buckets in which keys stay deleted. */
export class Examples {
  readonly keys = Object.fromEntries(EFFECTS.map((effect) => [effect, [] as string[]]))
  readonly left: string[] = []
  /** By name: whether atomic keys are among them. */
  readonly deletedIn = new Map<string, boolean>()

  readonly atomicEffects = new Set<RestoreEffect>()

  note(effect: RestoreEffect, row: CopiedRow): void {
    if (isAtomicRowKey(row.rowKey)) this.atomicEffects.add(effect)
    const keys = this.keys[effect]!
    if (keys.length >= EXAMPLES && effect !== 'deleted') return
    const { name, isAtomic } = bucketOf(row)
    if (keys.length < EXAMPLES) keys.push(shownRow(row))
    if (effect === 'deleted' && (this.deletedIn.has(name) || this.deletedIn.size < SUGGESTED_BUCKETS))
      this.deletedIn.set(name, isAtomic || this.deletedIn.get(name) === true)
  }
}

function bucketOf({ rowKey }: CopiedRow): { name: string; isAtomic: boolean } {
  const { bucket } = splitRowKey(rowKey)
  const isAtomic = isAtomicBucket(bucket)
  return { name: textOf(isAtomic ? atomicBucketName(bucket) : bucket), isAtomic }
}

export function shownRow(row: CopiedRow): string {
  const { name, isAtomic } = bucketOf(row)
  return `${shownKey(name, textOf(splitRowKey(row.rowKey).key))}${isAtomic ? ' (atomic)' : ''}`
}

function textOf(bytes: Uint8Array): string {
  return isUtf8(bytes)
    ? Buffer.from(bytes).toString()
    : `base64url:${Buffer.from(bytes).toString('base64url')}`
}

export class Tally {
  readonly counts: Counts = {}
  readonly examples: Examples

  constructor(examples: Examples) {
    this.examples = examples
  }

  add(name: keyof Counts, amount: number): void {
    if (amount !== 0) this.counts[name] = (this.counts[name] ?? 0) + amount
  }

  addAll(counts: Counts): void {
    for (const name of COUNTS) this.add(name, counts[name] ?? 0)
  }

  note(effect: RestoreEffect, row: CopiedRow): void {
    this.add(effect, 1)
    this.examples.note(effect, row)
  }

  noteLeft(row: CopiedRow): void {
    this.add('left', 1)
    if (this.examples.left.length < NAMED_LEFT_KEYS) this.examples.left.push(shownRow(row))
  }
}
