/**
 * A transaction's *hold* on an atomic key (protocol/transactions/commit.ts). While it is there the key keeps its value and
 * version: it neither takes a write nor expires, and GC leaves its row alone.
 */
import type { AtomicOperation, Hold, Holder } from '../../common/values/atomic-operation.js'
import { isAtomicRowKey } from './key-space.js'
import { ballotsIn, decodeRegister } from './register.js'

export function isSameHolder(one: Holder, other: Holder): boolean {
  return one.attempt === other.attempt && Buffer.compare(one.transaction, other.transaction) === 0
}

/** A late duplicate of a hold has another stamp, so a write is applied only once. */
export function isReleaseOf(
  hold: Hold,
  operation: AtomicOperation,
): operation is Extract<AtomicOperation, { kind: 'release' }> {
  if (operation.kind !== 'release' || !isSameHolder(hold, operation)) return false
  return operation.stamp === 0 || operation.stamp === hold.stamp
}

/** The hold in any row's object. */
export function holdIn(rowKey: Uint8Array, object: Uint8Array): Hold | undefined {
  return isAtomicRowKey(rowKey) && ballotsIn(object) ? decodeRegister(object).state?.hold : undefined
}

/** True for what only transactions ask of a key. */
export function isOfTransaction(operation: AtomicOperation): boolean {
  return operation.kind === 'hold' || operation.kind === 'release' || 'isRecord' in operation
}

/** True for a step that ends a transaction. Neither a full disk nor a full queue refuses it, since others wait for it. */
export function endsTransaction(operation: AtomicOperation): boolean {
  return operation.kind === 'release' || ('isRecord' in operation && operation.ttlMs > 0)
}
