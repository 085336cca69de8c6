/** A document as the value of a version (docs/internals/storage-format.md#document). */
import { limits } from '../../../common/limits.js'
import { Reader } from '../../../kernel/index.js'
import {
  type Creator,
  type Cut,
  type Document,
  type ExactUpdate,
  HASH_BYTES,
  type NameBlock,
  type NamedExpiry,
  type Naming,
  NEVER_MS,
  type Put,
  type Term,
  type Writer,
} from '../document.js'
import {
  NO_FIELDS,
  ORIGIN,
  readExtension,
  readField,
  type Source,
  Target,
  writeExtension,
  writeField,
} from '../fields.js'
import { NAME_BYTES } from '../names.js'
import { Output, readAmount } from './output.js'

const VERSION = 1
/** Numbers of changes and times stay far below this, so adding to them is exact. */
const MAX_NUMBER = 2 ** 52
/** The state of a put. */
const PUT_DELETED = 2

export interface Encoded {
  readonly value: Uint8Array
  /** The part of it that holds the fields. */
  readonly fieldBytes: number
}

/** The value lies in `buffer` if it fits. Throws KernelError if the document was decoded from malformed bytes. */
export function encodeDocument(document: Document, buffer: Buffer = Buffer.allocUnsafe(1024)): Encoded {
  const { writers, terms, names, cuts, time } = document
  const out = new Output(buffer)
  const target = new Target(out, [ORIGIN, ...terms.map(({ id }) => id)])
  const writerAt = (writer: number) => out.varint(writers.findIndex(({ id }) => id === writer))
  out.varint(VERSION)
  out.u48(document.origin)
  out.varint(time)
  out.varint(document.unswept)
  out.varint(writers.length)
  for (const { id, node, mark, seenUpTo, forgotten } of writers) {
    for (const hash of [id, node, mark]) out.u48(hash)
    out.varint(seenUpTo)
    out.varint(forgotten)
  }
  out.varint(terms.length)
  for (const { id, writer, seen, settled } of terms) {
    out.u48(id)
    writerAt(writer)
    out.varint(seen)
    out.varint(seen - settled)
  }
  out.varint(names.length)
  for (const block of names) {
    out.varint(target.positionOf(block.term) - 1)
    out.varint(block.from)
    out.varint(time - block.lastTime)
    out.varint(block.lastTime - block.firstTime)
    out.varint(block.names.length / NAME_BYTES)
    out.raw(block.names)
  }
  out.varint(cuts.length)
  for (const { path, writer, first, last, amount } of cuts) {
    out.varint(path)
    writerAt(writer)
    out.varint(last)
    out.varint(last - first)
    out.amount(amount)
  }
  writeBeginning(target, document)
  const fieldsAt = out.length
  writeField(document.root, target)
  return { value: out.written, fieldBytes: out.length - fieldsAt }
}

function writeBeginning(target: Target, document: Document): void {
  const { begunMs, puts, writers, creators, updates, expiry } = document
  const { out } = target
  const conditional = writers.filter(({ isConditional }) => isConditional)
  const conditionalPuts = puts.filter(({ isConditional }) => isConditional)
  const hasUpdates = updates.length > 0 || expiry !== undefined
  const hasDeleteRecord = conditional.length + creators.length + conditionalPuts.length > 0 || hasUpdates
  if (begunMs === 0 && puts.length === 0 && !hasDeleteRecord) return
  writeExtension(out, NO_FIELDS, () => {
    out.u48(begunMs)
    out.varint(puts.length)
    for (const { id, wallMs, expiryMs, isRemoved, isDeleted } of puts) {
      out.u48(id)
      out.varint(isDeleted ? PUT_DELETED : Number(isRemoved))
      out.varint(wallMs)
      out.varint(expiryMs === NEVER_MS ? 0 : expiryMs)
    }
    if (!hasDeleteRecord) return
    out.varint(conditional.length)
    for (const writer of conditional) out.varint(writers.indexOf(writer))
    out.varint(creators.length)
    for (const { id, written, deleted } of creators) {
      out.u48(id)
      out.varint(written)
      out.varint(deleted)
    }
    if (conditionalPuts.length === 0 && !hasUpdates) return
    out.varint(conditionalPuts.length)
    for (const put of conditionalPuts) out.varint(puts.indexOf(put))
    if (!hasUpdates) return
    out.varint(updates.length)
    for (const { term, number, ballot } of updates) {
      out.u48(term)
      out.varint(number)
      out.varint(ballot)
    }
    if (expiry === undefined && updates.every(({ trace }) => trace === undefined)) return
    for (const { trace } of updates) {
      const gap = out.gap()
      if (trace === undefined) continue
      writeField(trace, target)
      out.fill(gap, out.length - gap)
    }
    if (expiry !== undefined) writeExpiry(target, expiry)
  })
}

function writeExpiry(target: Target, { named, touchMs, touchedUntilMs }: NamedExpiry): void {
  const { out } = target
  out.varint(named.length)
  for (const { term, number, endMs, write } of named) {
    out.varint(target.positionOf(term))
    out.varint(number)
    out.varint(endMs % NEVER_MS)
    out.u48(write.mark)
    out.varint(write.counter)
  }
  if (touchMs === 0) return
  out.varint(touchMs)
  out.varint(touchedUntilMs)
}

/** The origin of the document in these bytes; undefined if they do not begin like one. */
export function originOf(value: Uint8Array): number | undefined {
  return value[0] === VERSION && value.length > 6 ? new Reader(value, 'bad-object', 1).u48() : undefined
}

/** Throws KernelError for malformed bytes. Those of the fields are found only when they are used (see fields.ts). */
export function decodeDocument(value: Uint8Array): Document {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  const reader = new Reader(bytes, 'bad-object')
  const upTo = (most: number) => {
    const number = reader.varint()
    return number <= most ? number : reader.fail('A number is too high')
  }
  const list = <Entry>(most: number, read: () => Entry) => {
    const entries: Entry[] = []
    for (let left = upTo(most); left > 0; left--) entries.push(read())
    return entries
  }
  const idIn = (entries: readonly { id: number }[]) => entries[upTo(entries.length - 1)]!.id
  if (reader.byte() !== VERSION) reader.fail('Unknown version of a document')
  const origin = reader.u48()
  const time = upTo(MAX_NUMBER)
  const unswept = upTo(MAX_NUMBER)
  const writers = list(limits.documentEntries, (): Writer => {
    const [id, node, mark] = [reader.u48(), reader.u48(), reader.u48()]
    return { id, node, isConditional: false, mark, seenUpTo: upTo(MAX_NUMBER), forgotten: upTo(MAX_NUMBER) }
  })
  const terms = list(limits.documentEntries, (): Term => {
    const [id, writer, seen] = [reader.u48(), idIn(writers), upTo(MAX_NUMBER)]
    return { id, writer, seen, settled: seen - upTo(seen) }
  })
  const names = list(limits.documentEntries, (): NameBlock => {
    const [term, from, lastTime] = [idIn(terms), upTo(MAX_NUMBER), time - upTo(time)]
    const firstTime = lastTime - upTo(lastTime)
    return { term, from, names: reader.take(reader.varint() * NAME_BYTES), firstTime, lastTime }
  })
  const cuts = list(limits.documentEntries, (): Cut => {
    const [path, writer, last] = [reader.varint(), idIn(writers), upTo(MAX_NUMBER)]
    return { path, writer, first: last - upTo(last), last, amount: readAmount(reader) }
  })
  const ids = [ORIGIN, ...terms.map(({ id }) => id)]
  if (new Set(ids).size < ids.length) reader.fail('A term is listed twice')
  const source = { bytes, terms: ids }
  const extension = readExtension(reader)
  const { begunMs, puts } = readBeginning(extension)
  return {
    origin,
    puts,
    creators: readDeleteRecord(extension, writers, puts),
    updates: readUpdates(extension, source),
    expiry: readExpiry(extension, source),
    begunMs,
    time,
    unswept,
    writers,
    terms,
    names,
    cuts,
    root: readField(source, reader, 0),
  }
}

/** 0.2.0 wrote none of this. */
function readBeginning(reader: Reader | undefined): { begunMs: number; puts: Put[] } {
  if (reader === undefined) return { begunMs: 0, puts: [] }
  const begunMs = reader.u48()
  const puts: Put[] = []
  for (let left = reader.varint(); left > 0; left--) {
    if (puts.length === limits.documentEntries) reader.fail('Too many puts')
    const [id, state] = [reader.u48(), reader.varint()]
    const [wallMs, expiryMs] = [reader.varint(), reader.varint() || NEVER_MS]
    puts.push({ id, wallMs, expiryMs, isRemoved: state > 0, isDeleted: state === PUT_DELETED })
  }
  return { begunMs, puts }
}

/** Marks the conditional ones among `writers` and `puts`. Documents stored before 0.5.0 lack this part. */
function readDeleteRecord(reader: Reader | undefined, writers: Writer[], puts: Put[]): Creator[] {
  const creators: Creator[] = []
  if (reader === undefined || reader.left === 0) return creators
  for (let left = reader.varint(); left > 0; left--) {
    const at = reader.varint()
    writers[at] = {
      ...(writers[at] ?? reader.fail('A conditional writer is not listed')),
      isConditional: true,
    }
  }
  for (let left = reader.varint(); left > 0; left--) {
    if (creators.length === limits.documentEntries) reader.fail('Too many creators')
    creators.push({ id: reader.u48(), written: reader.varint(), deleted: reader.varint() })
  }
  for (let left = reader.left === 0 ? 0 : reader.varint(); left > 0; left--) {
    const at = reader.varint()
    puts[at] = { ...(puts[at] ?? reader.fail('A conditional put is not listed')), isConditional: true }
  }
  return creators
}

/** Documents that no exact update has written lack this part. 0.11.0 wrote no traces, and drops them. */
function readUpdates(reader: Reader | undefined, source: Source): ExactUpdate[] {
  const updates: ExactUpdate[] = []
  if (reader === undefined || reader.left === 0) return updates
  for (let left = reader.varint(); left > 0; left--) {
    if (updates.length === limits.documentEntries) reader.fail('Too many updates')
    updates.push({ term: reader.u48(), number: reader.varint(), ballot: reader.varint() })
  }
  if (reader.left === 0) return updates
  return updates.map(({ term, number, ballot }) => {
    const length = reader.varint() - 1
    return {
      term,
      number,
      ballot,
      trace: length < 0 ? undefined : readField(source, reader.within(length), 0),
    }
  })
}

/** 0.11.0 wrote none of this, and drops it. */
function readExpiry(reader: Reader | undefined, { terms }: Source): NamedExpiry | undefined {
  if (reader === undefined || reader.left === 0) return undefined
  const time = () => Math.min(reader.varint(), NEVER_MS)
  const named: Naming[] = []
  for (let left = reader.varint(); left > 0; left--) {
    if (named.length === limits.documentEntries) reader.fail('Too many namings')
    const term = terms[reader.varint()] ?? reader.fail('The term of a naming is not listed')
    const [number, endMs] = [reader.varint(), time() || NEVER_MS]
    named.push({ term, number, endMs, write: { mark: reader.u48(), counter: reader.varint() } })
  }
  const isTouched = reader.left > 0
  return { named, touchMs: isTouched ? time() : 0, touchedUntilMs: isTouched ? time() : 0 }
}

/** The attributes of a document's tombstone (tombstone.ts). */
export interface Carried {
  readonly skips: readonly Skip[]
  /** An encoded document, or no bytes. */
  readonly remains: Uint8Array
}

/** After its write with the mark `from`, a node has written nothing but tombstones, up to the one with the mark `to`. */
export interface Skip {
  readonly from: number
  readonly to: number
}

const CARRIED_VERSION = 2
const SKIP_BYTES = 2 * HASH_BYTES
const CARRIES_NOTHING: Carried = { skips: [], remains: new Uint8Array(0) }

export function encodeCarried({ skips, remains }: Carried): Uint8Array {
  const out = new Output(Buffer.allocUnsafe(2 + skips.length * SKIP_BYTES + remains.length + 16))
  out.raw(Uint8Array.of(CARRIED_VERSION, skips.length))
  for (const { from, to } of skips) for (const mark of [from, to]) out.u48(mark)
  out.raw(remains)
  return out.written
}

/** Any other bytes carry nothing. */
export function decodeCarried(attributes: Uint8Array): Carried {
  const [version, count = 0] = attributes
  const end = 2 + count * SKIP_BYTES
  if (version !== CARRIED_VERSION || attributes.length < end) return CARRIES_NOTHING
  const reader = new Reader(attributes, 'bad-object', 2)
  const skips = Array.from({ length: count }, () => ({ from: reader.u48(), to: reader.u48() }))
  return { skips, remains: attributes.subarray(end) }
}
