/**
 * Known bugs, put in on purpose. A checker or a test that has never failed proves nothing, so each of these must be
 * caught. `patches` are replacements in the compiled code (canary-hooks.ts). One that no longer fits its file is an
 * error, so a canary has to follow the code.
 */

import { ANTI_ENTROPY_CANARIES } from './anti-entropy.js'
import { ATOMIC_CANARIES } from './atomic.js'
import { BUFFERED_CANARIES } from './buffered.js'
import type { Canary } from './canary.js'
import { CLAIM_CANARIES } from './claims.js'
import { DOCUMENT_CANARIES } from './documents.js'
import { EXPIRY_CANARIES } from './expiry.js'
import { GROUP_CANARIES } from './groups.js'
import { CANARIES_OF_ROWS } from './guarantees.js'
import { HINT_CANARIES } from './hints.js'
import { HISTORY_CANARIES } from './histories.js'
import { IDENTITY_CANARIES } from './identity.js'
import { INDEX_CANARIES } from './indexes.js'
import { LISTING_CANARIES } from './listings.js'
import { PROTOCOL_CANARIES } from './protocol.js'
import { RARE_CANARIES } from './rare.js'
import { READINESS_CANARIES } from './readiness.js'
import { REBALANCE_CANARIES } from './rebalance.js'
import { REPAIR_CANARIES } from './repairs.js'
import { RESTORE_CANARIES } from './restores.js'
import { ROLLBACK_CANARIES } from './rollback.js'
import { SITE_CANARIES } from './sites.js'
import { SPACE_CANARIES } from './space.js'
import { STORAGE_CANARIES } from './storage.js'
import { TENANT_CANARIES } from './tenants.js'
import { TIME_CANARIES } from './time.js'
import { TOMBSTONE_GC_CANARIES } from './tombstone-gc.js'
import { TRANSACTION_CANARIES } from './transactions.js'
import { UPDATE_CANARIES } from './updates.js'
import { WATCH_CANARIES } from './watch.js'
import { WHOLENESS_CANARIES } from './wholeness.js'
import { WINDOW_CANARIES } from './windows.js'

export type { Canary, Patch, SeedCanary, TestCanary } from './canary.js'

export const CANARIES: readonly Canary[] = [
  ...Object.values(CANARIES_OF_ROWS).flat(),
  ...PROTOCOL_CANARIES,
  ...HINT_CANARIES,
  ...STORAGE_CANARIES,
  ...REPAIR_CANARIES,
  ...READINESS_CANARIES,
  ...BUFFERED_CANARIES,
  ...ANTI_ENTROPY_CANARIES,
  ...TOMBSTONE_GC_CANARIES,
  ...REBALANCE_CANARIES,
  ...CLAIM_CANARIES,
  ...HISTORY_CANARIES,
  ...EXPIRY_CANARIES,
  ...TIME_CANARIES,
  ...WATCH_CANARIES,
  ...IDENTITY_CANARIES,
  ...ROLLBACK_CANARIES,
  ...WHOLENESS_CANARIES,
  ...ATOMIC_CANARIES,
  ...TRANSACTION_CANARIES,
  ...DOCUMENT_CANARIES,
  ...UPDATE_CANARIES,
  ...RESTORE_CANARIES,
  ...LISTING_CANARIES,
  ...GROUP_CANARIES,
  ...INDEX_CANARIES,
  ...WINDOW_CANARIES,
  ...TENANT_CANARIES,
  ...SITE_CANARIES,
  ...SPACE_CANARIES,
  ...RARE_CANARIES,
]

export function canaryNamed(name: string): Canary {
  const canary = CANARIES.find((candidate) => candidate.name === name)
  const names = CANARIES.map((known) => known.name).join(', ')
  if (canary === undefined) throw new Error(`no canary is named ${name}: ${names}`)
  return canary
}
