/**
 * Known bugs, put in on purpose. A checker that has never found anything proves nothing; each of these must be caught within a
 * thousand seeds, by an invariant that it breaks. `patches` are replacements in the compiled code under test (see canary-hooks);
 * one that no longer fits its file is an error, so a canary has to follow the code.
 */

import { ANTI_ENTROPY_CANARIES } from './anti-entropy.js'
import { ATOMIC_CANARIES } from './atomic.js'
import { BUFFERED_CANARIES } from './buffered.js'
import type { Canary } from './canary.js'
import { DOCUMENT_CANARIES } from './documents.js'
import { EXPIRY_CANARIES } from './expiry.js'
import { HINT_CANARIES } from './hints.js'
import { HISTORY_CANARIES } from './histories.js'
import { IDENTITY_CANARIES } from './identity.js'
import { PROTOCOL_CANARIES } from './protocol.js'
import { REBALANCE_CANARIES } from './rebalance.js'
import { ROLLBACK_CANARIES } from './rollback.js'
import { STORAGE_CANARIES } from './storage.js'
import { TOMBSTONE_GC_CANARIES } from './tombstone-gc.js'
import { WATCH_CANARIES } from './watch.js'

export type { Canary, Patch } from './canary.js'

export const CANARIES: readonly Canary[] = [
  ...PROTOCOL_CANARIES,
  ...HINT_CANARIES,
  ...STORAGE_CANARIES,
  ...BUFFERED_CANARIES,
  ...ANTI_ENTROPY_CANARIES,
  ...TOMBSTONE_GC_CANARIES,
  ...REBALANCE_CANARIES,
  ...HISTORY_CANARIES,
  ...EXPIRY_CANARIES,
  ...WATCH_CANARIES,
  ...IDENTITY_CANARIES,
  ...ROLLBACK_CANARIES,
  ...ATOMIC_CANARIES,
  ...DOCUMENT_CANARIES,
]

export function canaryNamed(name: string): Canary {
  const canary = CANARIES.find((candidate) => candidate.name === name)
  const names = CANARIES.map((known) => known.name).join(', ')
  if (canary === undefined) throw new Error(`no canary is named ${name}: ${names}`)
  return canary
}
