/** `migrate`, for all three kinds of key: an exact update of each key, several at a time. */
import type { Caller } from '../caller.js'
import { hasCode, RotundaError } from '../errors.js'
import { badArgument, checkOption } from '../options/arguments.js'
import type { CallOptions } from '../options/call-options.js'
import { checkOptions, type OptionRow } from '../options/option-check.js'
import type { Migration } from '../schemas/schema-edit.js'
import { SKIP } from '../skip.js'
import type { Marked } from '../transport/target.js'
import { forMany, isOfEntry } from './bulk.js'
import type { ListOptions } from './listing.js'

type Key = string | Uint8Array

export interface MigrateOptions extends CallOptions {
  /** Only keys that begin with this. */
  readonly prefix?: string
  /** Also stores the fields that read as another value. That erases what a fallback hides. */
  readonly overwrite?: boolean | undefined
  /** Called after each key with the result so far. */
  readonly onProgress?: ((migrated: Migrated) => void) | undefined
}

/** Each key counts once, and as unchanged if it was deleted meanwhile. A key that is not text is bytes. */
export interface Migrated {
  readonly written: number
  readonly unchanged: number
  /** The keys with a stored field that reads as another value. That field has stayed, and the others are migrated. */
  readonly differing: readonly Key[]
  /** The keys that `get` rejects, or that would become too large. They are as they were. */
  readonly invalid: readonly Key[]
}

/** What a migration needs of its bucket. */
export interface Migratable {
  readonly takes: OptionRow
  readonly hasSchema: boolean
  keys(options: ListOptions): AsyncIterable<Key>
  update(
    key: Key,
    migration: Migration,
    options: CallOptions,
  ): Promise<Marked & { readonly value?: unknown; readonly skipped?: true | undefined }>
}

/** The function of its updates. */
export function unedited(value: unknown): unknown {
  return value === undefined ? SKIP : value
}

/** For a call that has written nothing because of what it read. Fallbacks may have lacked the key. */
export function unconfirmed(): RotundaError {
  const message = "too few of the key's owners answered to tell what it holds; nothing was written"
  return new RotundaError({ code: 'QUORUM_UNMET', message, isRetryable: true })
}

export async function migrateKeys(
  caller: Caller,
  bucket: Migratable,
  options: MigrateOptions,
): Promise<Migrated> {
  checkOptions(bucket.takes, options)
  if (!bucket.hasSchema) throw badArgument('migrate needs a bucket with a schema')
  const { overwrite = false, onProgress, ...range } = options
  const { prefix: _, ...each } = range
  checkOption('overwrite', overwrite, typeof overwrite === 'boolean', 'true or false')
  checkOption('onProgress', onProgress, typeof onProgress === 'function', 'a function')
  const result = { written: 0, unchanged: 0, differing: [] as Key[], invalid: [] as Key[] }
  const goOn = caller.closing.steps()
  const migrate = async (key: Key): Promise<void> => {
    const migration = { overwrites: overwrite, differs: false }
    try {
      const { skipped, sloppy } = await goOn(() => bucket.update(key, migration, each))
      if (skipped && sloppy) throw unconfirmed()
      if (migration.differs) result.differing.push(key)
      else result[skipped ? 'unchanged' : 'written']++
    } catch (error) {
      if (!isOfEntry(error, options) && !hasCode(error, 'TOO_LARGE')) throw error
      result.invalid.push(key)
    }
    onProgress?.({ ...result })
  }
  // A key that is no text goes to `onError`.
  await caller.closing.awaits(forMany(caller, each, bucket.keys({ ...range, onError: migrate }), migrate))
  return result
}
