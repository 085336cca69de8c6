/** What members say to each other before tombstones go (types 48 to 54 and 60; src/protocol/reaping says why). */
import type { ReplicaStatus } from './messages.js'

/** A tombstone, as the digest of the object in which nothing but tombstones is left. */
export interface ReapKey {
  readonly rowKey: Uint8Array
  /** 16 bytes. */
  readonly digest: Uint8Array
  /** The row stays, and only its expired values go. */
  readonly expiry?: Expiry | undefined
  /** The key only ever had one version, which has expired. No backup can bring it back, so the history of tombstone GC leaves it out. */
  readonly skipsHistory?: boolean
}

/** Which values of a row have expired. */
export interface Expiry {
  /** Those that end at this wall time or before. */
  readonly endMs: number
  /** The bucket has `resolve: newest`: values hidden behind an expired one go too. */
  readonly newest: boolean
}

/** "Have you nothing of these keys but this?" Asked of every member. */
export interface ReapAsk {
  readonly type: 'reapAsk'
  readonly id: number
  /** 16 bytes: digest of the asker's whole membership state. */
  readonly state: Uint8Array
  readonly keys: readonly ReapKey[]
}
/** The same question, with `expiry` and `skipsHistory` of its keys. Wire version 9. */
export interface ExpiryAsk extends Omit<ReapAsk, 'type'> {
  readonly type: 'expiryAsk'
}
/** To `ReapAsk` and `ReapAgree`. */
export interface ReapAnswer {
  readonly type: 'reapAnswer'
  readonly id: number
  readonly status: ReplicaStatus
  /** One bit for each key of the round, the lowest of the first byte first: it is clean here. */
  readonly clean: Uint8Array
}
/** "All members were clean of these of the keys: have you heard nothing of them since?" */
export interface ReapAgree {
  readonly type: 'reapAgree'
  readonly id: number
  readonly clean: Uint8Array
}
/** "It is certain: let go of these of the keys, unless they have changed." Asked of owners. */
export interface ReapDrop {
  readonly type: 'reapDrop'
  readonly id: number
  readonly clean: Uint8Array
}
export interface ReapDropped {
  readonly type: 'reapDropped'
  readonly id: number
  readonly status: ReplicaStatus
  /** Keys that have no row here any more. */
  readonly clean: Uint8Array
}
/** "You have now all that I sent before this." It overtakes nothing. */
export interface ReapFlush {
  readonly type: 'reapFlush'
  readonly id: number
}
export interface ReapFlushed {
  readonly type: 'reapFlushed'
  readonly id: number
}

export type ReapMessage =
  | ReapAsk
  | ExpiryAsk
  | ReapAnswer
  | ReapAgree
  | ReapDrop
  | ReapDropped
  | ReapFlush
  | ReapFlushed
