/**
 * Notices a data directory that has gone back in time: a machine reverted to a snapshot, or a log that lost its end.
 * To the node itself that looks like a crash. Only the other members can tell, so each remembers the others' *progress*.
 *
 *     n1   ── put k ── snapshot ── delete k ── round 8 ── (k is collected) ── reverted: k is back, mark 7
 *     n2   ──────────────────────────────────── "n1 is at 8" ──────────────── hello: "you were at 8", no link
 *
 * 1. The *GC mark* counts the rounds of tombstone GC that a directory has answered. A member raises it on its disk after
 *    it has checked its rows, and tells all others before its flush. They save it before they confirm. So when a
 *    tombstone goes, every member knows a mark of every other that no copy with the deleted value has reached.
 * 2. A directory behind such a mark is an *old copy*. It gets no link, and is set aside.
 * 3. An old copy is kept if it may be the last copy of a partition. It waits while that cannot be told. The member that
 *    refuses it gives this advice, because the old copy knows neither today's ring nor which others are old too.
 * 4. Members also tell their commit number, every second while they write rows. A directory that is only behind that has
 *    lost writes and votes, but holds nothing that was collected. It is refilled in place, as after a lost tail.
 * 5. The only member of a cluster is a quorum by itself, so its marks and commits go on after a revert, and its writes
 *    may outbid those of the real majority. It is an old copy whenever a member that it does not know has heard of
 *    commits that it lacks, or if it has never known another member. It then shows no mark, and rule 3 applies.
 *
 * A crash takes back neither number: both are told only once they are durable. With durability `os` a power cut can take
 * back commits, but no mark, which is always synced.
 */
import type { GcMark, HelloMarks, Progress } from '../../common/network/hello.js'
import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { PROGRESS } from '../../formats/record-fields.js'
import type { Ring } from '../membership/ring.js'

export const NO_PROGRESS: Progress = { since: 0, rounds: 0, boot: 0, commit: 0 }

export function isBehind(mark: GcMark, other: GcMark): boolean {
  return (mark.since - other.since || mark.rounds - other.rounds) < 0
}

export function laterMark(one: GcMark, other: GcMark): GcMark {
  const { since, rounds } = isBehind(one, other) ? other : one
  return { since, rounds }
}

/** A start of this directory, and the first commit of that run. */
export interface Resumption {
  readonly boot: number
  readonly commit: number
}

/** In place of a first commit: the directory was refilled in that run, which makes up for all that earlier runs had. */
export const REFILLED = Number.MAX_SAFE_INTEGER

/** True if a start has used a commit number again that an earlier run had told. */
export function hasLostCommits(starts: readonly Resumption[], heard: Progress): boolean {
  const later = starts.filter(({ boot }) => boot > heard.boot)
  return (
    later.some(({ commit }) => commit <= heard.commit) && later.every(({ commit }) => commit !== REFILLED)
  )
}

/** At most `most` starts. The first one stands for those that are left out. */
export function latestStarts(starts: readonly Resumption[], most: number): readonly Resumption[] {
  const older = starts.slice(0, 1 - most)
  if (older.length < 2) return starts
  const commit = Math.min(...older.map((start) => start.commit))
  return [{ boot: older.at(-1)!.boot, commit }, ...starts.slice(older.length)]
}

/** What another owner is worth to an old copy. `unknown`: it does not answer. */
export type OtherCopy = 'sound' | 'none' | 'unknown'

/** Rule 3, for the old copy of `member`. */
export function adviceFor(
  member: string,
  { owners, holders }: Pick<Ring, 'owners' | 'holders'>,
  copyOf: (owner: string) => OtherCopy,
): HelloMarks['advice'] {
  let advice: HelloMarks['advice'] = 'set-aside'
  for (const [partition, list] of owners.entries()) {
    if (!holders[partition]!.includes(member)) continue
    const copies = list.filter((owner) => owner !== member).map(copyOf)
    if (copies.includes('sound')) continue
    if (!copies.includes('unknown')) return 'keep'
    advice = 'wait'
  }
  return advice
}

export interface ProgressRecord {
  /** By node id. The directory's own entry holds its mark. */
  readonly members: ReadonlyMap<string, Progress>
  /** The latest starts, from the last refill of this directory on. */
  readonly starts: readonly Resumption[]
}

const VERSION = 1
const ID_BYTES = 16
const NUMBER_BYTES = 8

export function encodeProgressRecord({ members, starts }: ProgressRecord): Uint8Array {
  const writer = new ByteWriter(512)
  writer.u8(VERSION)
  writer.u32(starts.length)
  for (const { boot, commit } of starts) {
    writer.u53(boot)
    writer.u53(commit)
  }
  for (const [id, progress] of members) {
    writer.raw(Buffer.from(id, 'hex'))
    PROGRESS.write(writer, progress)
  }
  return writer.take()
}

/** Stands for a damaged record: a directory that has answered no round, and may have lost any commit before this start. */
export const UNKNOWN_PROGRESS = encodeProgressRecord({
  members: new Map(),
  starts: [{ boot: Number.MAX_SAFE_INTEGER, commit: 1 }],
})

/** Throws WireError for any invalid input. */
export function decodeProgressRecord(bytes: Uint8Array): ProgressRecord {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of the record of progress is unknown')
  const starts = Array.from({ length: reader.count(2 * NUMBER_BYTES) }, () => {
    return { boot: reader.u53(), commit: reader.u53() }
  })
  const members = new Map<string, Progress>()
  while (reader.left > 0) {
    const id = reader.raw(ID_BYTES).toString('hex')
    if (members.has(id)) throw new WireError('the record of progress has a member twice')
    members.set(id, PROGRESS.read(reader))
  }
  return { members, starts }
}
