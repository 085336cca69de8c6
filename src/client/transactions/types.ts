/** What the function of `db.transaction` works with. See docs/develop/transactions.md. */
import type { AtomicBucket } from '../atomic/atomic.js'
import type { Writable } from '../schemas/types.js'

export type TransactionRead<Value> =
  | {
      readonly found: true
      readonly value: Value
      /** Absent if the transaction itself has set the value. */
      readonly version?: number
      /** Absent if the value never expires. */
      readonly expiresAt?: Date
    }
  | {
      readonly found: false
      readonly value?: undefined
      readonly version?: undefined
      readonly expiresAt?: undefined
    }

export interface TransactionSetOptions {
  /**
   * The value expires this long after the commit: from 1 ms to ten years, or `Infinity` for never. Default: a key that the
   * transaction has read keeps its expiry, and any other never expires.
   */
  readonly ttlMs?: number | undefined
}

/**
 * An atomic bucket, by members that show the type of its values exactly. From all its members, that of a bucket of the
 * other package would be inferred as `Value | undefined`.
 */
type BucketOf<Value> = Pick<AtomicBucket<Value>, 'entries' | 'lock'>

/** One run of a transaction's function. Each method takes a bucket of the same client's `atomic`. */
export interface Transaction {
  /** Gives the same each time, until the transaction writes the key. Then it gives what was written. */
  get<Value>(bucket: BucketOf<Value>, key: string | Uint8Array): Promise<TransactionRead<Value>>
  /** A `get` of each key. Those that the transaction has not used yet are read at one moment. */
  getMany<Value>(
    bucket: BucketOf<Value>,
    keys: readonly (string | Uint8Array)[],
  ): Promise<TransactionRead<Value>[]>
  /**
   * Notes a write for the commit. After a `get` of the key it is stored as the result of an `update` is, so fields that
   * the schema does not know stay.
   */
  set<Value, Input>(
    bucket: AtomicBucket<Value, Input>,
    key: string | Uint8Array,
    value: NoInfer<Writable<Value, Input>>,
    options?: TransactionSetOptions,
  ): void
  /** Notes a delete for the commit. The key may be missing. */
  delete<Value, Input>(bucket: AtomicBucket<Value, Input>, key: string | Uint8Array): void
}
