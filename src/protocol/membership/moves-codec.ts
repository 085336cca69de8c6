/**
 * The encoding of `Moves`. Ids and owner lists are written once and then referred to by number, because most of the up
 * to 65,536 partitions share their lists.
 *
 *     dictionary          ids, lists, and the current owners of all partitions
 *     transfer records    each with two blocks of numbers: transferred, and cutover acknowledged
 *     members that left
 *
 * During rebalancing, nearly the same data is encoded and decoded again and again. So recent dictionaries and blocks
 * are cached, and only new parts are processed. Both directions share the cache: equal bytes give the same objects.
 */
import { limits } from '../../common/limits.js'
import { type ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import {
  type CurrentOwners,
  listText,
  type Moves,
  sameList,
  type TransferRecord,
  transferOrder,
} from './moves.js'

/** An id is referred to by two bytes. */
const MAX_IDS = 0xffff
const TABLE = /^[0-9a-f]{16}$/
const TRANSFERRED_BYTES = 8
const ACKED_BYTES = 4
const CACHED_DICTIONARIES = 4

/** Numbers strings in the order of their first use. */
class StringTable {
  readonly all: string[]
  readonly #numbers: Map<string, number>

  constructor(all: Iterable<string> = []) {
    this.all = [...all]
    this.#numbers = new Map(this.all.map((text, number) => [text, number]))
  }

  of(text: string): number {
    return this.#numbers.getOrInsertComputed(text, () => this.all.push(text) - 1)
  }

  known(text: string): number | undefined {
    return this.#numbers.get(text)
  }
}

/** The two blocks of a node's latest transfer record under one table, decoded and as bytes. */
interface Blocks {
  readonly transferred: TransferRecord['transferred']
  readonly transferredBytes: Buffer
  readonly cutoverAcked: TransferRecord['cutoverAcked']
  readonly ackedBytes: Buffer
  readonly record: TransferRecord
}

/**
 * Blocks by table and node. A real cluster needs a few hundred KiB at most. The cache is cleared if a faulty peer
 * pushes it past `limits.movesBytes`.
 */
class BlockCache {
  readonly #byName = new Map<string, Blocks>()
  #bytes = 0

  get(name: string): Blocks | undefined {
    return this.#byName.get(name)
  }

  set(name: string, blocks: Blocks): void {
    this.#bytes += bytesOf(blocks) - bytesOf(this.#byName.get(name))
    this.#byName.set(name, blocks)
    if (this.#byName.size <= limits.members && this.#bytes <= limits.movesBytes) return
    this.#byName.clear()
    this.#bytes = 0
  }
}

function bytesOf(blocks: Blocks | undefined): number {
  return blocks === undefined ? 0 : blocks.transferredBytes.length + blocks.ackedBytes.length
}

interface Dictionary {
  readonly start: Buffer
  readonly ids: StringTable
  readonly lists: StringTable
  /** The owner lists, by number. */
  readonly listed: readonly (readonly string[])[]
  readonly current: readonly CurrentOwners[]
  /**
   * How many leading lists are current owners, and how many leading ids occur in lists. Undefined if the dictionary is
   * not canonical: those entries are not first, not in order of use, or repeated.
   */
  readonly first: { readonly lists: number; readonly ids: number } | undefined
  readonly blocks: BlockCache
}

/** Oldest first. */
const dictionaries: Dictionary[] = []

function remember(dictionary: Dictionary): Dictionary {
  dictionaries.push(dictionary)
  if (dictionaries.length > CACHED_DICTIONARIES) dictionaries.shift()
  return dictionary
}

const encodings = new WeakMap<Moves, Uint8Array>()

/** `Moves` is immutable, so one encoding serves the disk, gossip and comparisons. */
export function encodeMoves(writer: ByteWriter, moves: Moves): void {
  writer.raw(encodings.getOrInsertComputed(moves, encoded))
}

function encoded(moves: Moves): Uint8Array {
  const { transfers, left } = moves
  const dictionary = dictionaryOf(moves)
  const writer = new ByteWriter(dictionary.start.length + 1024)
  writer.raw(dictionary.start)
  writer.u32(transfers.length)
  for (const record of transfers) encodeRecord(writer, record, dictionary)
  writeIds(writer, left, dictionary.ids)
  return writer.take()
}

/** The lists of current owners, in order of first use. */
const currentLists = new WeakMap<readonly CurrentOwners[], Lists>()
/** The lists that a node has transferred to, in partition order. */
const transferredLists = new WeakMap<TransferRecord['transferred'], Lists>()

/** Distinct lists, keyed by `listText`. */
type Lists = ReadonlyMap<string, readonly string[]>

function listsOfCurrent(current: readonly CurrentOwners[]): Lists {
  return currentLists.getOrInsertComputed(
    current,
    () => new Map(current.map(({ list }) => [listText(list), list])),
  )
}

function listsOfTransferred(transferred: TransferRecord['transferred']): Lists {
  return transferredLists.getOrInsertComputed(transferred, () => {
    const lists = new Map<string, readonly string[]>()
    for (const partition of ascending(transferred.keys(), transferred.size)) {
      const list = transferred.get(partition)!
      lists.set(listText(list), list)
    }
    return lists
  })
}

function dictionaryOf(moves: Moves): Dictionary {
  const { current, transfers, left } = moves
  const known = dictionaries.findLast((one) => one.current === current && fits(one, moves))
  if (known !== undefined) return known
  const all = new Map(listsOfCurrent(current))
  const firstLists = all.size
  // Partition order, not the order of recording, so that equal states have equal bytes.
  for (const { transferred } of transfers)
    for (const [text, list] of listsOfTransferred(transferred)) if (!all.has(text)) all.set(text, list)
  const [lists, listed] = [new StringTable(all.keys()), [...all.values()]]
  const ids = new StringTable()
  for (const list of listed) for (const id of list) ids.of(id)
  const first = { lists: firstLists, ids: ids.all.length }
  for (const { by, gone } of transfers) for (const id of [by, ...gone]) ids.of(id)
  for (const id of left) ids.of(id)
  const start = encodeDictionary(ids, lists, listed, current)
  return remember({ start, ids, lists, listed, current, first, blocks: new BlockCache() })
}

/** True if these moves, which have the dictionary's current owners, use the same lists and ids in the same order. */
function fits({ first, lists, ids }: Dictionary, { transfers, left }: Moves): boolean {
  if (first === undefined) return false
  const nextList = new OrderCheck(lists, first.lists)
  const nextId = new OrderCheck(ids, first.ids)
  for (const { by, gone, transferred } of transfers) {
    for (const text of listsOfTransferred(transferred).keys()) if (!nextList.takes(text)) return false
    if (!nextId.takes(by) || !gone.every((id) => nextId.takes(id))) return false
  }
  return left.every((id) => nextId.takes(id)) && nextList.isAtEnd && nextId.isAtEnd
}

/** Checks that the strings of a table, from number `first` on, are first used in the order of their numbers. */
class OrderCheck {
  readonly #texts: StringTable
  #next: number

  constructor(texts: StringTable, first: number) {
    this.#texts = texts
    this.#next = first
  }

  get isAtEnd(): boolean {
    return this.#next === this.#texts.all.length
  }

  takes(text: string): boolean {
    const number = this.#texts.known(text)
    if (number === undefined || number > this.#next) return false
    if (number === this.#next) this.#next++
    return true
  }
}

/** Computes `first` for a decoded dictionary. */
function canonicalPrefix(
  ids: readonly string[],
  listed: readonly (readonly string[])[],
  current: readonly CurrentOwners[],
): Dictionary['first'] {
  const texts = [...listsOfCurrent(current).keys()]
  const used = [...new Set(listed.flat())]
  const isOrdered = texts.every((text, i) => listText(listed[i]!) === text)
  const isOnce = new Set(listed.map(listText)).size === listed.length
  return isOrdered && isOnce && used.every((id, i) => ids[i] === id)
    ? { lists: texts.length, ids: used.length }
    : undefined
}

function encodeDictionary(
  ids: StringTable,
  lists: StringTable,
  listed: readonly (readonly string[])[],
  current: readonly CurrentOwners[],
): Buffer {
  const writer = new ByteWriter(1024 + current.length * TRANSFERRED_BYTES)
  writer.u32(ids.all.length)
  for (const id of ids.all) writer.raw(Buffer.from(id, 'hex'))
  writer.u32(listed.length)
  for (const list of listed) writeIds(writer, list, ids)
  for (const { level, list } of current) {
    writer.u32(level)
    writer.u32(lists.of(listText(list)))
  }
  return writer.take()
}

function nameOf({ level, table, by }: Pick<TransferRecord, 'level' | 'table' | 'by'>): string {
  return `${level} ${table} ${by}`
}

function encodeRecord(writer: ByteWriter, record: TransferRecord, { ids, lists, blocks }: Dictionary): void {
  const { by, level, table, gone, transferred, cutoverAcked } = record
  const name = nameOf(record)
  const known = blocks.get(name)
  const transferredBytes =
    known?.transferred === transferred ? known.transferredBytes : transferredBlock(transferred, lists)
  const ackedBytes = known?.cutoverAcked === cutoverAcked ? known.ackedBytes : ackedBlock(cutoverAcked)
  blocks.set(name, { transferred, transferredBytes, cutoverAcked, ackedBytes, record })
  writer.u16(ids.of(by))
  writer.u32(level)
  writer.text(table)
  writeIds(writer, gone, ids)
  writer.u32(transferred.size)
  writer.raw(transferredBytes)
  writer.u32(cutoverAcked.size)
  writer.raw(ackedBytes)
}

function transferredBlock(transferred: TransferRecord['transferred'], lists: StringTable): Buffer {
  const block = Buffer.alloc(transferred.size * TRANSFERRED_BYTES)
  let at = 0
  for (const partition of ascending(transferred.keys(), transferred.size)) {
    at = block.writeUInt32LE(partition, at)
    at = block.writeUInt32LE(lists.of(listText(transferred.get(partition)!)), at)
  }
  return block
}

function ackedBlock(cutoverAcked: TransferRecord['cutoverAcked']): Buffer {
  const block = Buffer.alloc(cutoverAcked.size * ACKED_BYTES)
  let at = 0
  for (const partition of ascending(cutoverAcked, cutoverAcked.size)) at = block.writeUInt32LE(partition, at)
  return block
}

function ascending(partitions: Iterable<number>, count: number): Uint32Array {
  const all = new Uint32Array(count)
  let at = 0
  for (const partition of partitions) all[at++] = partition
  return all.sort()
}

function writeIds(writer: ByteWriter, all: readonly string[], ids: StringTable): void {
  writer.u16(all.length)
  for (const id of all) writer.u16(ids.of(id))
}

/** Throws WireError for anything that encodeMoves does not write. */
export function decodeMoves(reader: ByteReader, partitions: number): Moves {
  const dictionary = readDictionary(reader, partitions)
  const transfers: TransferRecord[] = []
  for (let left = reader.count(20); left > 0; left--) transfers.push(decodeRecord(reader, dictionary))
  if (transfers.some((one, i) => i > 0 && transferOrder(transfers[i - 1]!, one) >= 0))
    throw new WireError('partition transfers are out of order')
  return { current: dictionary.current, transfers, left: readIds(reader, dictionary.ids.all) }
}

function readDictionary(reader: ByteReader, partitions: number): Dictionary {
  const known = dictionaries.findLast(
    ({ current, start }) => current.length === partitions && reader.skipIfNext(start),
  )
  if (known !== undefined) return known
  const from = reader.at
  const ids: string[] = []
  for (let left = reader.count(16); left > 0; left--) ids.push(reader.raw(16).toString('hex'))
  // Not `limits.members`: the ids include every process that has ever left.
  if (ids.length > MAX_IDS || new Set(ids).size < ids.length)
    throw new WireError('members are named twice, or there are too many')
  const listed: (readonly string[])[] = []
  for (let left = reader.count(4); left > 0; left--) listed.push(readList(reader, ids))
  const current: CurrentOwners[] = []
  for (let p = 0; p < partitions; p++)
    current.push({ level: reader.u32(), list: lookUp(listed, reader.u32()) })
  // Copied, because the bytes are part of a frame that may be large.
  const start = Buffer.from(reader.since(from))
  const lists = new StringTable(listed.map(listText))
  const first = canonicalPrefix(ids, listed, current)
  return remember({
    start,
    ids: new StringTable(ids),
    lists,
    listed,
    current,
    first,
    blocks: new BlockCache(),
  })
}

function decodeRecord(reader: ByteReader, { ids, listed, current, blocks }: Dictionary): TransferRecord {
  const by = lookUp(ids.all, reader.u16())
  const level = reader.u32()
  const table = reader.text(16)
  if (!TABLE.test(table)) throw new WireError('the name of a table has 16 hex digits')
  const gone = readIds(reader, ids.all)
  const transferredBytes = reader.raw(reader.count(TRANSFERRED_BYTES) * TRANSFERRED_BYTES)
  const ackedBytes = reader.raw(reader.count(ACKED_BYTES) * ACKED_BYTES)
  const name = nameOf({ by, level, table })
  const known = blocks.get(name)
  const isTransferredKnown = known?.transferredBytes.equals(transferredBytes) === true
  const isAckedKnown = known?.ackedBytes.equals(ackedBytes) === true
  if (isTransferredKnown && isAckedKnown && sameList(known.record.gone, gone)) return known.record
  const transferred = isTransferredKnown
    ? known.transferred
    : readTransferred(transferredBytes, current.length, listed)
  const cutoverAcked = isAckedKnown ? known.cutoverAcked : readAcked(ackedBytes, current.length)
  const record = { by, level, table, gone, transferred, cutoverAcked }
  blocks.set(name, {
    transferred,
    transferredBytes: isTransferredKnown ? known.transferredBytes : Buffer.from(transferredBytes),
    cutoverAcked,
    ackedBytes: isAckedKnown ? known.ackedBytes : Buffer.from(ackedBytes),
    record,
  })
  return record
}

function readTransferred(
  bytes: Buffer,
  partitions: number,
  listed: readonly (readonly string[])[],
): TransferRecord['transferred'] {
  const transferred = new Map<number, readonly string[]>()
  let last = -1
  for (let at = 0; at < bytes.length; at += TRANSFERRED_BYTES) {
    last = checkAscending(last, bytes.readUInt32LE(at), partitions)
    transferred.set(last, lookUp(listed, bytes.readUInt32LE(at + 4)))
  }
  return transferred
}

function readAcked(bytes: Buffer, partitions: number): TransferRecord['cutoverAcked'] {
  const cutoverAcked = new Set<number>()
  let last = -1
  for (let at = 0; at < bytes.length; at += ACKED_BYTES) {
    last = checkAscending(last, bytes.readUInt32LE(at), partitions)
    cutoverAcked.add(last)
  }
  return cutoverAcked
}

function readList(reader: ByteReader, ids: readonly string[]): readonly string[] {
  const list = readIds(reader, ids)
  if (list.length === 0 || list.length > limits.replicas)
    throw new WireError(`a partition has 1 to ${limits.replicas} owners`)
  return list
}

function readIds(reader: ByteReader, ids: readonly string[]): readonly string[] {
  return Array.from({ length: reader.fitting(reader.u16(), 2) }, () => lookUp(ids, reader.u16()))
}

function lookUp<T>(all: readonly T[], number: number): T {
  const one = all[number]
  if (one === undefined) throw new WireError('a number names nothing')
  return one
}

/** Partitions must ascend, or one state would have two encodings. */
function checkAscending(last: number, partition: number, partitions: number): number {
  if (partition >= partitions) throw new WireError('a partition is out of range')
  if (partition <= last) throw new WireError('partitions are out of order')
  return partition
}
