import type { LocalFault } from '../../../protocol/effects.js'
import type { StorageFault } from './types.js'

/** What the protocol is told of a fault of the storage. */
export function localFault(kind: StorageFault['kind'] | undefined): LocalFault | undefined {
  if (kind === undefined) return undefined
  return kind === 'full' || kind === 'overloaded' ? kind : 'unavailable'
}
