/** The node's own records in its database: what the loss of each means, and the codecs of the simple ones. */

import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { counted, flag, record, repeated, text, u53 } from '../../formats/layout.js'
import { readVersioned, unlessMalformed, writeVersioned } from '../../formats/records.js'
import { UNKNOWN_PROGRESS } from '../../protocol/identity/rollback.js'
import type { Start } from '../../protocol/membership/state.js'
import type { Lost, OpenReport, RowRead, StorageGuard, WriteOperation } from './storage/index.js'
import { ROW_BOUNDS_RECORD } from './storage/row-bounds.js'

export interface OwnRecord {
  /** On the disk. A release ignores the names that it does not know, so no two records are ever merged. */
  readonly name: string
  /** By the start, which fails if the disk does; or by its service, which tries again. */
  readonly read: 'start' | 'later' | 'never'
  /**
   * What a damaged one is taken for. Unknown never means whole: `missing` fits only where the node is safe without the
   * record. Otherwise these are the bytes of the worst that it may have said, or the start is refused.
   */
  readonly damaged: 'refuse' | 'missing' | Uint8Array
  /**
   * When a running node loses rows, it writes the record again from memory, and also before a table repair. One that
   * `goes back` is written too, unless the database went back in time: it must then show that.
   */
  readonly loss: 'rewrite' | 'goes back' | 'may go'
  /** When the node gives up its cluster for another. */
  readonly switch: 'drop' | 'keep'
  /** It describes the rows, so it counts only at the next start, and not after a loss. See `validStamp`. */
  readonly until?: 'next commit' | 'next clean start' | 'next start'
}

/** The value of a record that is only a mark. */
export const SET = Uint8Array.of(1)
/** In place of the trees' mark: index rows may be missing. The scan that rebuilds the trees writes them again. */
export const INDEX_HAS_GAPS = Uint8Array.of(0)
/** The database may hold entries of indexes, and no build is known. */
const UNKNOWN_BUILDS = new Uint8Array(0)

const VITAL = { read: 'start', damaged: 'refuse', loss: 'rewrite', switch: 'keep' } as const
/** Without it, some work is done again. */
const SAVES_WORK = { read: 'start', damaged: 'missing', loss: 'may go', switch: 'drop' } as const
/** The other members have it too, and tell it again. */
const GOSSIPED = { ...SAVES_WORK, read: 'later', loss: 'rewrite' } as const
/** It is about the machine, and only shown. */
const DIAGNOSTIC = { ...GOSSIPED, switch: 'keep' } as const

export const OWN_RECORDS = {
  identity: { name: 'identity', ...VITAL },
  membership: { name: 'membership', ...VITAL },
  /** Set once data loss has left a membership that lists only this node. */
  forgotOthers: { name: 'forgot-members', ...SAVES_WORK, damaged: SET, loss: 'rewrite' },
  /** Whether a separate cluster was intended. Without it, the next member that calls reveals a mistake again. */
  standalone: { name: 'apart', ...SAVES_WORK, loss: 'rewrite' },
  /** The latest starts here. Without it, a member that knows an earlier start is linked only if this node dials it. */
  starts: { name: 'starts', ...SAVES_WORK, loss: 'rewrite' },
  /** How far this directory and those of the other members have come. */
  progress: { name: 'progress', ...SAVES_WORK, damaged: UNKNOWN_PROGRESS, loss: 'goes back' },
  /** How far the refill has come. The membership says whether there is one. */
  rebuild: { name: 'rebuild', ...SAVES_WORK },
  /** How much this replica has of each partition while it is refilled. Without it, none counts as whole. */
  copies: { name: 'copies', ...SAVES_WORK, loss: 'rewrite' },
  /** The partitions that have been copied here for a move under way. */
  arrived: { name: 'arrived', ...SAVES_WORK },
  /** The totals of the hints. */
  hints: { name: 'hints', ...DIAGNOSTIC },
  /** Describes the hash trees of a clean stop. */
  trees: { name: 'trees', ...SAVES_WORK, damaged: INDEX_HAS_GAPS, until: 'next commit' },
  /** Which tree the periodic rebuild takes next, and when. A start without saved trees rebuilds all of them. */
  treeTurn: { name: 'tree-turn', ...SAVES_WORK },
  /** Where tombstones are. */
  tombstones: { name: 'tombstones', ...SAVES_WORK, until: 'next commit' },
  /** The keys and bytes of each bucket. */
  bucketCounts: { name: 'usage', ...SAVES_WORK, until: 'next commit' },
  /** How large the rows of each bucket may be. */
  rowBounds: { name: ROW_BOUNDS_RECORD, ...SAVES_WORK, until: 'next start' },
  /** How far this node has built each index. */
  indexBuilds: {
    name: 'index-builds',
    ...SAVES_WORK,
    damaged: UNKNOWN_BUILDS,
    loss: 'rewrite',
    until: 'next start',
  },
  /** Set while `rotunda compact` runs. */
  compaction: { name: 'compaction', ...SAVES_WORK, damaged: SET, loss: 'rewrite' },
  /** The history of tombstone GC, and the same by bucket. A new history vouches for nothing earlier. */
  gcHistory: { name: 'reaped', ...SAVES_WORK, until: 'next start' },
  gcHistoryBuckets: { name: 'reaped-buckets', ...SAVES_WORK, until: 'next start' },
  /** For watches, which begin anew without them: the end of the change log, and the logs before it. */
  changeLog: { name: 'changes', ...SAVES_WORK, until: 'next clean start' },
  logHistory: { name: 'change-logs', ...SAVES_WORK, until: 'next start' },
  tokens: { name: 'tokens', ...GOSSIPED },
  /** The cluster register, and the definitions of indexes. */
  register: { name: 'register', ...GOSSIPED },
  indexes: { name: 'indexes', ...GOSSIPED },
  /** Partitions that removals left without a copy, and those of which every owner has lost rows. */
  losses: { name: 'losses', ...GOSSIPED },
  diskLosses: { name: 'disk-losses', ...GOSSIPED },
  /** Those with the causes `unsynced` and `majority`. */
  unsyncedLosses: { name: 'unsynced-losses', ...GOSSIPED },
  majorityLosses: { name: 'majority-losses', ...GOSSIPED },
  restarts: { name: 'restarts', ...DIAGNOSTIC },
  /** When each API token was last used. */
  tokenUses: { name: 'token-uses', ...DIAGNOSTIC },
  /** How far the scrub has come. */
  scrub: { name: 'scrub', ...DIAGNOSTIC },
  /** Never stored. A write to it completes once all earlier writes have. */
  barrier: { name: 'barrier', ...DIAGNOSTIC, read: 'never' },
} as const satisfies Record<string, OwnRecord>

type Table = typeof OWN_RECORDS
type KeyWith<Fields> = { [Key in keyof Table]: Table[Key] extends Fields ? Key : never }[keyof Table]

export const RECORDS = Object.fromEntries(
  Object.entries(OWN_RECORDS).map(([key, { name }]) => [key, name]),
) as { readonly [Key in keyof Table]: Table[Key]['name'] }

const ALL: readonly OwnRecord[] = Object.values(OWN_RECORDS)

export const READ_AT_START = ALL.filter(({ read }) => read === 'start')

export const DROPS_AT_SWITCH: readonly WriteOperation[] = ALL.flatMap(({ name, switch: does }) =>
  does === 'drop' ? { type: 'system', name, value: undefined } : [],
)

/** See `GuardOptions.outlasts`. */
export function outlasts(name: string, lost: Lost): boolean {
  const loss = ALL.find((one) => one.name === name)?.loss
  return loss === 'rewrite' || (loss === 'goes back' && lost !== 'tail')
}

/** What was read, or what the table takes a damaged record for. */
export function takenFor({ damaged }: OwnRecord, read: RowRead): Uint8Array | undefined {
  if (read !== 'unreadable') return read
  return typeof damaged === 'string' ? undefined : damaged
}

/** Reads a record while the node runs. */
export function readRecord(
  guard: Pick<StorageGuard, 'readSystem'>,
  name: string,
  done: (bytes: Uint8Array | undefined) => void,
): void {
  guard.readSystem(name, (read) => done(takenFor(ALL.find((one) => one.name === name)!, read)))
}

/** No record has this stamp. */
export const NO_STAMP = -1

/**
 * The commit or boot number that such a record must carry to count at this start. Any other was written before a run
 * that did not keep it, perhaps of an earlier release.
 */
export function validStamp(key: KeyWith<{ until: string }>, report: OpenReport): number {
  const { until } = OWN_RECORDS[key]
  if (report.lost !== 'nothing' || (until !== 'next start' && !report.clean)) return NO_STAMP
  return (until === 'next commit' ? report.lastCommit : report.boot) - 1
}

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

/** Undefined if the record is missing or malformed. */
export function decodeStandalone(bytes: Uint8Array | undefined): string | undefined {
  if (bytes === undefined) return undefined
  const reader = new ByteReader(bytes)
  return unlessMalformed(() => (reader.u8() === 1 ? reader.text() : undefined))
}

const STARTS = repeated(record<Start>({ boot: u53, session: text(16) }))

export function encodeStarts(starts: readonly Start[]): Uint8Array {
  return writeVersioned(1, STARTS, starts)
}

/** Empty if the record is missing or malformed. */
export function decodeStarts(bytes: Uint8Array | undefined): readonly Start[] {
  if (bytes === undefined) return []
  return readVersioned(bytes, 1, STARTS.read) ?? []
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
const RESTARTS = counted(record<Restart>({ atMs: u53, crashed: flag }), RESTART_BYTES)

export function encodeRestarts(restarts: readonly Restart[]): Uint8Array {
  return writeVersioned(1, RESTARTS, restarts)
}

/** Throws WireError for any invalid input. */
export function decodeRestarts(bytes: Uint8Array): readonly Restart[] {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== 1) throw new WireError('the version of the restarts is unknown')
  const restarts = RESTARTS.read(reader)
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

const SCRUB_ROUND = record<ScrubRound>({ beganMs: u53, endedMs: u53, after: u53, last: u53 })

export function encodeScrubRound(round: ScrubRound): Uint8Array {
  const whole = (ms: number) => Math.max(0, Math.floor(ms))
  return writeVersioned(1, SCRUB_ROUND, {
    ...round,
    beganMs: whole(round.beganMs),
    endedMs: whole(round.endedMs),
  })
}

/** Undefined if the record is missing or malformed. */
export function decodeScrubRound(bytes: Uint8Array | undefined): ScrubRound | undefined {
  return bytes && readVersioned(bytes, 1, SCRUB_ROUND.read)
}

/** Decodes a record that the node can do without. A missing or malformed one is empty. */
export function listIn<Item>(
  bytes: Uint8Array | undefined,
  decode: (bytes: Uint8Array) => readonly Item[],
): readonly Item[] {
  if (bytes === undefined) return []
  return unlessMalformed(() => decode(bytes)) ?? []
}
