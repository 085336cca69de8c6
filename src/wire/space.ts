import { limits } from '../common/limits.js'
import { ByteReader, ByteWriter, type Digest64 } from '../formats/bytes.js'
import { choice, counted, digest64, type Field, f64, flag, record, text, u32 } from '../formats/layout.js'

/** A process that takes part in a count of buckets, and the places of the ring whose rows it has counted. */
export interface Counter {
  readonly id: string
  readonly places: number
}

export interface SpaceRequest {
  readonly wants: 'report' | 'compaction' | 'cancellation'
  /** The id of a process that wants to know if it has all writes of this one, or ''. */
  readonly asker: string
  /** If there are any, the report has this process's part of their count. */
  readonly counters: readonly Counter[]
}

export interface BucketAmount {
  /** The stored name, in latin1. */
  readonly name: string
  readonly keys: number
  readonly bytes: number
}

export interface CompactionReport {
  readonly state: 'none' | 'running' | 'ended'
  readonly done: number
  /** The end of the sentence "n1 waits for …", or ''. */
  readonly waitsFor: string
  /** Ends of sentences about the process. */
  readonly problems: readonly string[]
}

export const NO_COMPACTION: CompactionReport = { state: 'none', done: 0, waitsFor: '', problems: [] }

/** One index at one process. */
export interface IndexReport {
  /** See protocol/indexes/definitions.ts. */
  readonly name: string
  readonly isBuilt: boolean
  /** Estimates: the share of the keys that is filed, the time for the others (-1: unknown), and the entries' size. */
  readonly done: number
  readonly secondsLeft: number
  readonly bytes: number
  /** The end of the sentence "n1 waits for …", or ''. */
  readonly waitsFor: string
}

export interface SpaceReport {
  /** The size of the database, and the free space for rows. -1: unknown. */
  readonly bytes: number
  readonly freeBytes: number
  /** False if the member's other processes have free space of their own. */
  readonly sharesDisk: boolean
  /** See `Counter`. */
  readonly places: number
  readonly buckets: readonly BucketAmount[]
  /** True if small buckets are left out. */
  readonly hasMore: boolean
  readonly compaction: CompactionReport
  /** The age of the last complete exchanges with the asker that this process has led. 0 if it leads none. */
  readonly comparedAgoMs: number
  /** True if it holds hints for the asker. */
  readonly hasHints: boolean
  readonly indexes: readonly IndexReport[]
  /** The `Ring.holdersDigest` for which `comparedAgoMs` holds. */
  readonly holders: Digest64
}

const ID = text(64)
const SENTENCE = text(8_192)

export const SPACE_REQUEST = record<SpaceRequest>({
  wants: choice('report', 'compaction', 'cancellation'),
  asker: ID,
  counters: counted(record({ id: ID, places: u32 }), 6),
})

const REPORT: Field<SpaceReport> = record<SpaceReport>({
  bytes: f64,
  freeBytes: f64,
  sharesDisk: flag,
  places: u32,
  buckets: counted(record({ name: text(2 * limits.bucketBytes), keys: f64, bytes: f64 }), 18),
  hasMore: flag,
  compaction: record<CompactionReport>({
    state: choice('none', 'running', 'ended'),
    done: f64,
    waitsFor: SENTENCE,
    problems: counted(SENTENCE, 2),
  }),
  comparedAgoMs: f64,
  hasHints: flag,
  indexes: counted(
    record<IndexReport>({
      name: SENTENCE,
      isBuilt: flag,
      done: f64,
      secondsLeft: f64,
      bytes: f64,
      waitsFor: SENTENCE,
    }),
    29,
  ),
  holders: digest64,
})

export function encodeSpaceReport(report: SpaceReport): Uint8Array {
  const writer = new ByteWriter(256)
  REPORT.write(writer, report)
  return writer.take()
}

/** Later releases may append fields. Throws WireError. */
export function decodeSpaceReport(body: Uint8Array): SpaceReport {
  return REPORT.read(new ByteReader(body))
}
