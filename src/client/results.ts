/** The results of reads and updates of plain keys and documents. */
import type { Version } from './errors.js'
import type { Marked, Written } from './transport/target.js'

export interface Present<Value> extends Marked {
  readonly found: true
  readonly value: Value
  /** Pass this to a write to replace the versions that were read. */
  readonly context: string
  /** Unlike the context, this is equal in all reads of the same versions. */
  readonly etag?: string
  /** When the value expires; absent if it never does. A merged value expires with the last of its versions. */
  readonly expiresAt?: Date
}

export interface Absent extends Marked {
  readonly found: false
  readonly etag?: undefined
  readonly expiresAt?: undefined
  readonly value?: undefined
  /** Covers the tombstone. Null if the key is unknown. */
  readonly context: string | null
}

export type Read<Value> = Present<Value> | Absent

export interface Versions<Value> extends Marked {
  readonly versions: readonly Version<Value>[]
  /** As in the result of `get`. */
  readonly etag?: string
  /** Covers all versions. Null if the key is unknown. */
  readonly context: string | null
  /** The deletes that were concurrent with these versions, and so left them. Absent without versions. */
  readonly tombstones?: number
}

export interface Updated<Value> extends Written {
  readonly value: Value
  readonly skipped?: undefined
}
