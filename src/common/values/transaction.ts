/** What a client asks of several atomic keys at once, and what it is told (docs/develop/transactions.md). */
import type { AtomicValue } from './atomic-operation.js'

export interface TransactionKey {
  /** As the client named it. */
  readonly bucket: Uint8Array
  readonly key: Uint8Array
}

export interface TransactionWrite {
  /** Undefined: the key is deleted. */
  readonly value: Uint8Array | undefined
  /** From the kernel's encodeAttributes. */
  readonly attributes: Uint8Array
  /** From the commit on. 0: the value has no expiry. */
  readonly ttlMs: number
  /** In wall milliseconds; it overrides `ttlMs`. */
  readonly expiryMs?: number | undefined
}

/** All that a transaction asks of one key. */
export interface TransactionPart extends TransactionKey {
  /** The version that the key must have, ABSENT or ANY. */
  readonly expects: number
  readonly write?: TransactionWrite | undefined
  /** The answer is to show its value. Only in a transaction without writes. */
  readonly reads?: boolean | undefined
}

/** Lists and indexes follow the order of the request's parts. */
export type TransactionResult =
  /** Now or in an earlier attempt. A part without a write has no entry. */
  | {
      readonly result: 'committed'
      readonly written: readonly (Pick<AtomicValue, 'version' | 'expiryMs'> | undefined)[]
    }
  /** Of a transaction without writes: at one moment all checks held, and the parts that read had these values. */
  | { readonly result: 'snapshot'; readonly values: readonly (AtomicValue | undefined)[] }
  /** The checks of these parts have failed. Others may have too. */
  | { readonly result: 'refused'; readonly failed: readonly number[] }
