/** The node's system records in its database, such as identity, membership and rebuild progress. */

import type { Start } from '../protocol/membership/state.js'
import { asFlag, ByteReader, ByteWriter, WireError } from '../wire/bytes.js'

export const RECORDS = {
  identity: 'identity',
  membership: 'membership',
  rebuild: 'rebuild',
  hints: 'hints',
  trees: 'trees',
  /** Where tombstones are, for the next start. Written with the trees' record. Earlier builds ignore it. */
  tombstones: 'tombstones',
  /** The keys and bytes of each bucket. Written with the trees' record. Earlier builds ignore it. */
  bucketCounts: 'usage',
  /** Set while `rotunda compact` runs. Earlier builds ignore it. */
  compaction: 'compaction',
  gcHistory: 'reaped',
  /** The history of tombstone GC by bucket. Earlier builds ignore it. */
  gcHistoryBuckets: 'reaped-buckets',
  /** Whether a separate cluster was intended although another knows this node as a member. Earlier builds ignore it. */
  standalone: 'apart',
  /** Set once data loss has left a membership that lists only this node. Earlier builds ignore it. */
  forgotOthers: 'forgot-members',
  /** API tokens. Earlier builds ignore it. */
  tokens: 'tokens',
  /** The end of the change log, for watches. Written at a clean stop. Earlier builds ignore it. */
  changeLog: 'changes',
  /** This node's recent restarts. Earlier builds ignore it. */
  restarts: 'restarts',
  /** Partitions that removals left without a copy. Earlier builds ignore it. */
  losses: 'losses',
  /** Partitions of which every owner has lost rows. Earlier builds ignore it. */
  diskLosses: 'disk-losses',
  /** Those with the cause `unsynced`, which builds before 0.5.0 cannot read. */
  unsyncedLosses: 'unsynced-losses',
  /** Those with the cause `majority`, which builds before 0.6.0 cannot read. */
  majorityLosses: 'majority-losses',
  /** How much this replica has of each partition while it is refilled. Earlier builds ignore it. */
  copies: 'copies',
  /** The partitions that have been copied here for a move under way. Earlier builds ignore it. */
  arrived: 'arrived',
  /** The latest starts in this directory. Earlier builds ignore it. */
  starts: 'starts',
  /** The change logs through which this member has kept its rows, for watches. Earlier builds ignore it. */
  logHistory: 'change-logs',
  /** How far this directory and those of the other members have come. Earlier builds ignore it. */
  progress: 'progress',
  /** The cluster register. Earlier builds ignore it. */
  register: 'register',
  /** The definitions of indexes, and how far this node has built them. Earlier builds ignore both. */
  indexes: 'indexes',
  indexBuilds: 'index-builds',
  /** How far the scrub has come. Earlier builds ignore it. */
  scrub: 'scrub',
  /** Never stored. A write to it completes once all earlier writes have. */
  barrier: 'barrier',
} as const

export interface Identity {
  /** 32 hex digits; for the life of this directory, or of the member whose place it took. */
  readonly nodeId: string
  readonly name: string
  /** Added to the directory's own boot counter: boots of earlier directories under the same identity. */
  readonly bootBase: number
  /** The highest storage version in which anything was written here. */
  readonly storage: number
}

/** `reason` tells the operator why the node must not run; '' if the separate cluster was intended. */
export function encodeStandalone(reason: string): Uint8Array {
  const writer = new ByteWriter(512)
  writer.u8(1)
  writer.text(reason)
  return writer.take()
}

/** Undefined if the record is missing or unreadable. The next peer that calls then reveals the mistake again. */
export function decodeStandalone(bytes: Uint8Array | 'unreadable' | undefined): string | undefined {
  if (bytes === undefined || bytes === 'unreadable') return undefined
  try {
    const reader = new ByteReader(bytes)
    return reader.u8() === 1 ? reader.text() : undefined
  } catch (error) {
    if (error instanceof WireError) return undefined
    throw error
  }
}

export function encodeStarts(starts: readonly Start[]): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(1)
  for (const { boot, session } of starts) {
    writer.u53(boot)
    writer.text(session)
  }
  return writer.take()
}

/** Empty if the record is missing or unreadable. Other members' knowledge is then judged by its boot count alone. */
export function decodeStarts(bytes: Uint8Array | 'unreadable' | undefined): readonly Start[] {
  if (bytes === undefined || bytes === 'unreadable') return []
  try {
    const reader = new ByteReader(bytes)
    const starts: Start[] = []
    if (reader.u8() === 1)
      while (reader.left > 0) starts.push({ boot: reader.u53(), session: reader.text(16) })
    return starts
  } catch (error) {
    if (error instanceof WireError) return []
    throw error
  }
}

/** Version 2 adds the storage version. Storage version 1 is still written as version 1. */
const VERSION = 2

export function encodeIdentity(identity: Identity): Uint8Array {
  const writer = new ByteWriter(128)
  writer.u8(identity.storage === 1 ? 1 : VERSION)
  writer.text(identity.nodeId)
  writer.text(identity.name)
  writer.u53(identity.bootBase)
  if (identity.storage > 1) writer.u16(identity.storage)
  return writer.take()
}

/** Throws WireError for any invalid input. */
export function decodeIdentity(bytes: Uint8Array): Identity {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version < 1 || version > VERSION) throw new WireError('the version of the identity is unknown')
  const identity = { nodeId: reader.text(64), name: reader.text(1024), bootBase: reader.u53() }
  const storage = version === 1 ? 1 : reader.u16()
  if (storage < 1) throw new WireError('there is no such storage version')
  reader.end()
  return { ...identity, storage }
}

export interface Restart {
  /** Wall time. */
  readonly atMs: number
  /** The stop before it was not clean. */
  readonly crashed: boolean
}

const RESTART_BYTES = 8 + 1

export function encodeRestarts(restarts: readonly Restart[]): Uint8Array {
  const writer = new ByteWriter(128)
  writer.u8(1)
  writer.u32(restarts.length)
  for (const { atMs, crashed } of restarts) {
    writer.u53(atMs)
    writer.u8(crashed ? 1 : 0)
  }
  return writer.take()
}

/** Throws WireError for any invalid input. */
export function decodeRestarts(bytes: Uint8Array): readonly Restart[] {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== 1) throw new WireError('the version of the restarts is unknown')
  const restarts = Array.from({ length: reader.count(RESTART_BYTES) }, () => {
    return { atMs: reader.u53(), crashed: asFlag(reader.u8()) }
  })
  reader.end()
  return restarts
}

/** One pass of the scrub over all tables. It is over when `after` has reached `last`. */
export interface ScrubRound {
  /** Wall times: when it began, and when the last whole round ended, or 0. */
  readonly beganMs: number
  readonly endedMs: number
  /** Table numbers: the last that it has read, and the last that there was when it began. */
  readonly after: number
  readonly last: number
}

export function encodeScrubRound({ beganMs, endedMs, after, last }: ScrubRound): Uint8Array {
  const writer = new ByteWriter(64)
  writer.u8(1)
  for (const field of [beganMs, endedMs, after, last]) writer.u53(Math.max(0, Math.floor(field)))
  return writer.take()
}

/** Throws WireError for any invalid input. */
export function decodeScrubRound(bytes: Uint8Array): ScrubRound {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== 1) throw new WireError('the version of the scrub is unknown')
  const round = { beganMs: reader.u53(), endedMs: reader.u53(), after: reader.u53(), last: reader.u53() }
  reader.end()
  return round
}

/** Decodes a record that the node can do without, because peers know it too. A missing or damaged one is empty. */
export function listIn<Item>(
  bytes: Uint8Array | 'unreadable' | undefined,
  decode: (bytes: Uint8Array) => readonly Item[],
): readonly Item[] {
  if (bytes === undefined || bytes === 'unreadable') return []
  try {
    return decode(bytes)
  } catch (error) {
    if (error instanceof WireError) return []
    throw error
  }
}
