/** The encoding of a membership change, shared by the state, gossip deltas and table digests. */
import { limits } from '../../common/limits.js'
import { asFlag, type ByteReader, type ByteWriter, WireError } from '../../formats/bytes.js'
import type { Change, ChangeKind } from './history.js'

/** The numbers are the kernel's. */
const KINDS = new Map<number, ChangeKind>([
  [0, 'join'],
  [1, 'leave'],
  [2, 'remove'],
  [3, 'weight'],
  [4, 'zone'],
  [5, 'replace'],
  [6, 'split'],
  [7, 'copies'],
  [8, 'cores'],
])
const NUMBERS = new Map([...KINDS].map(([number, kind]) => [kind, number]))
const TEXT_BYTES = 1024
/** A length and 32 hex digits. */
const ID_BYTES = 2 + 32
/** A stamp and an id. */
const LINK_BYTES = 8 + ID_BYTES
const ID = /^[0-9a-f]{32}$/

/** `links`: include `after` and `seen`, which the earliest formats lack. */
export function encodeChange(writer: ByteWriter, change: Change, links: boolean): void {
  writer.u53(change.stamp)
  writer.text(change.author)
  writer.u8(NUMBERS.get(change.kind)!)
  if (change.amount !== undefined) writer.u32(change.amount)
  else {
    writer.text(change.member)
    writer.f64(change.weight)
    writer.text(change.zone)
  }
  if (change.replaced !== undefined) writer.text(change.replaced)
  if (change.cores !== undefined) {
    writer.u8(change.cores.length)
    for (const core of change.cores) writer.text(core)
  }
  writer.u53(change.atMs)
  if (!links) return
  const { after, seen } = change
  writer.u16(after === undefined ? 0 : after.length + 1)
  for (const mark of after ?? []) {
    writer.u53(mark.stamp)
    writer.text(mark.author)
  }
  writer.u8(seen === undefined ? 0 : 1)
  if (seen !== undefined) writer.u53(seen)
}

export function decodeChange(reader: ByteReader, links: boolean): Change {
  const stamp = reader.u53()
  const author = readId(reader)
  const kind = KINDS.get(reader.u8())
  if (kind === undefined) throw new WireError('a kind of change is unknown')
  const act = kind === 'split' || kind === 'copies' ? decodeAmount(reader, kind) : decodeMember(reader)
  const replaced = kind === 'replace' ? { replaced: readId(reader) } : {}
  const cores = kind === 'cores' ? { cores: decodeCores(reader) } : {}
  const change = { stamp, author, kind, ...act, ...replaced, ...cores, atMs: reader.u53() }
  return links ? { ...change, ...decodeLinks(reader) } : change
}

function decodeMember(reader: ByteReader): Pick<Change, 'member' | 'weight' | 'zone'> {
  const member = readId(reader)
  const weight = reader.f64()
  if (!(weight > 0 && Number.isFinite(weight))) throw new WireError('a weight is a positive number')
  return { member, weight, zone: reader.text(TEXT_BYTES) }
}

function decodeCores(reader: ByteReader): readonly string[] {
  const count = reader.u8()
  if (count >= limits.cores) throw new WireError(`a member has at most ${limits.cores} processes`)
  return Array.from({ length: reader.fitting(count, ID_BYTES) }, () => readId(reader))
}

function decodeAmount(
  reader: ByteReader,
  kind: 'split' | 'copies',
): Pick<Change, 'member' | 'weight' | 'zone' | 'amount'> {
  const amount = reader.u32()
  const isSound = kind === 'split' ? isPartitionCount(amount) : amount >= 1 && amount <= limits.replicas
  if (!isSound) throw new WireError(`a change says ${amount} ${kind === 'split' ? 'partitions' : 'copies'}`)
  return { member: '', weight: 1, zone: '', amount }
}

export function isPartitionCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= limits.partitions && (count & (count - 1)) === 0
}

function decodeLinks(reader: ByteReader): Pick<Change, 'after' | 'seen'> {
  const count = reader.u16()
  const after = Array.from({ length: reader.fitting(Math.max(0, count - 1), LINK_BYTES) }, () => {
    return { stamp: reader.u53(), author: readId(reader) }
  })
  const seen = asFlag(reader.u8()) ? { seen: reader.u53() } : {}
  return { ...(count > 0 ? { after } : {}), ...seen }
}

export function readId(reader: ByteReader): string {
  const text = reader.text(64)
  if (!ID.test(text)) throw new WireError('an id has 32 hex digits')
  return text
}
