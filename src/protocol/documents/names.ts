/**
 * The names of recent changes, by which a repeated change counts once.
 *
 * A node that knows the name does not apply the change again. One that does not know it makes a second attempt, with
 * another dot. When both attempts meet in a join, they have made the same cells in the same fields:
 *
 *     both cells are there       one stays
 *     one is missing             none stays: a writer saw this change, and then removed or replaced what it made
 */
import {
  type ChangeDot,
  type Document,
  HASH_BYTES,
  hashOf,
  hasSeen,
  type NameBlock,
  termOf,
  updated,
  writerOf,
} from './document.js'
import { arrayOf, elementsOf } from './encoding/json-text.js'
import { CELL, type Cell, mapCells } from './fields.js'

/** A new change is mistaken for one of 256 others once in 10^12 times. */
export const NAME_BYTES = HASH_BYTES
/** Names are forgotten a block at a time. */
const BLOCK_NAMES = 16
const TIME_STEPS_IN_MS = 256

export function nameOf(operation: Uint8Array): Buffer {
  const name = Buffer.allocUnsafe(NAME_BYTES)
  name.writeUIntBE(hashOf(operation), 0, NAME_BYTES)
  return name
}

export function knowsName(document: Document, name: Uint8Array): boolean {
  for (const { names } of document.names) {
    for (let at = 0; at < names.length; at += NAME_BYTES) {
      let same = 0
      while (same < NAME_BYTES && names[at + same] === name[same]) same++
      if (same === NAME_BYTES) return true
    }
  }
  return false
}

/** True if the change may still meet another attempt of it. */
export function isRemembered({ names }: Document, { term, number }: ChangeDot): boolean {
  return names.some((block) => block.term === term && block.from <= number && number <= lastIn(block))
}

function lastIn({ from, names }: NameBlock): number {
  return from + names.length / NAME_BYTES - 1
}

export function withName(document: Document, dot: ChangeDot, name: Uint8Array, wallMs: number): Document {
  const { term, number } = dot
  const time = Math.max(document.time + 1, Math.floor(wallMs) * TIME_STEPS_IN_MS)
  const open = document.names.find(
    (block) => block.term === term && lastIn(block) === number - 1 && number - block.from < BLOCK_NAMES,
  )
  const block =
    open === undefined
      ? { term, from: number, names: name, firstTime: time, lastTime: time }
      : { ...open, names: Buffer.concat([open.names, name]), lastTime: time }
  return { ...document, time, names: [...document.names.filter((other) => other !== open), block] }
}

/** A lower bound for the number of named changes in these blocks that came after `time`. */
function namesAfter(blocks: readonly NameBlock[], time: number): number {
  const later = ({ firstTime, lastTime, names }: NameBlock) =>
    firstTime > time ? names.length / NAME_BYTES : Number(lastTime > time)
  return blocks.reduce((sum, block) => sum + later(block), 0)
}

/** True if the name of a change from `wallMs` or later may have been forgotten. It mirrors `withoutOldNames`. */
export function mayHaveForgotten({ writers, names }: Document, wallMs: number, kept: number): boolean {
  return (
    writers.some(({ forgotten }) => forgotten > 0) && namesAfter(names, wallMs * TIME_STEPS_IN_MS) >= kept
  )
}

export function hasNameBefore({ names }: Document, wallMs: number): boolean {
  return names.some(({ firstTime }) => firstTime < wallMs * TIME_STEPS_IN_MS)
}

/** Forgets the blocks after which at least `kept` named changes came. */
export function withoutOldNames(document: Document, kept: number): Document {
  let { writers, names } = document
  while (names.length > 0 && namesAfter(names, names[0]!.lastTime) >= kept) {
    const oldest = names[0]!
    const writer = writerOf({ ...document, writers }, termOf(document, oldest.term)!.writer)!
    writers = updated(writers, writer.id, { forgotten: Math.max(writer.forgotten, lastIn(oldest)) })
    names = names.slice(1)
  }
  return names === document.names ? document : { ...document, writers, names }
}

/** The blocks of both, oldest first, without the names that one has forgotten. */
export function joinNames(a: Document, b: Document): NameBlock[] {
  const twinIn = ({ names }: Document, { term, from }: NameBlock) =>
    names.find((block) => block.term === term && block.from === from)
  const isNew = (block: NameBlock, own: Document, other: Document) =>
    !hasSeen(other, { term: block.term, number: lastIn(block) }, termOf(own, block.term)!.writer)
  const blocks = b.names
    .filter((block) => twinIn(a, block) === undefined && isNew(block, b, a))
    .map((block) => withoutForgotten(block, b, a))
  for (const block of a.names) {
    const twin = twinIn(b, block)
    if (twin !== undefined) blocks.push(joinBlocks(block, twin))
    else if (isNew(block, a, b)) blocks.push(withoutForgotten(block, a, b))
  }
  return blocks.sort((x, y) => x.lastTime - y.lastTime || x.term - y.term || x.from - y.from)
}

/**
 * A block may have grown since `other` forgot it. Its old names must not return: `other` may have applied a repeat on top
 * of the first attempt, and `withoutRepeats` would take the cells of both.
 */
function withoutForgotten(block: NameBlock, own: Document, other: Document): NameBlock {
  const forgotten = writerOf(other, termOf(own, block.term)!.writer)?.forgotten ?? 0
  const count = Math.min(forgotten, termOf(other, block.term)?.seen ?? 0) - block.from + 1
  return count <= 0 ? block : { ...block, names: Uint8Array.from(block.names).fill(0, 0, count * NAME_BYTES) }
}

/** The longer block, with the zeros of both. */
function joinBlocks(a: NameBlock, b: NameBlock): NameBlock {
  if (Buffer.compare(a.names, b.names) === 0) return a
  const [short, long] = a.names.length < b.names.length ? [a, b] : [b, a]
  return { ...long, names: long.names.map((byte, at) => byte & (short.names[at] ?? 0xff)) }
}

/** Leaves one attempt of each change. Only a join can bring several together. */
export function withoutRepeats(document: Document): Document {
  const attemptsOf = repeatedChanges(document)
  if (attemptsOf.size === 0) return document
  const attempts = (dot: ChangeDot) => attemptsOf.get(`${dot.term} ${dot.number}`)
  const once = (cell: Cell, cells: readonly Cell[]): Cell[] => {
    const dots = cell.kind === CELL.TOTAL ? undefined : attempts(cell)
    if (dots === undefined) return [cell]
    const copies = cells.filter((other) => other.kind === cell.kind && attempts(other) === dots)
    return copies.length === dots.length && cell === copies[0] ? [copies.reduce(joinCopies)] : []
  }
  const names = namesWhere(document, (dot) => {
    const first = attempts(dot)?.[0] ?? dot
    return first.term === dot.term && first.number === dot.number
  })
  const root = mapCells(document.root, (cells) => cells.flatMap((cell) => once(cell, cells)))
  return { ...document, names, root }
}

/** The blocks, with zeros for the names of all other changes. */
export function namesWhere({ names }: Document, isKept: (dot: ChangeDot) => boolean): NameBlock[] {
  return names.map((block) => ({
    ...block,
    names: block.names.map((byte, at) =>
      isKept({ term: block.term, number: block.from + Math.floor(at / NAME_BYTES) }) ? byte : 0,
    ),
  }))
}

function nameIn({ term, from, names }: NameBlock, dot: ChangeDot): Uint8Array | undefined {
  const at = (dot.number - from) * NAME_BYTES
  return term === dot.term && at >= 0 && at < names.length ? names.subarray(at, at + NAME_BYTES) : undefined
}

/** The document with the name that `other` remembers for this change, or with its zeros. */
export function withNameLike(document: Document, dot: ChangeDot, other: Document): Document {
  const [own, theirs] = [document, other].map(({ names }) => names.find((block) => nameIn(block, dot)))
  const name = theirs && nameIn(theirs, dot)
  if (own === undefined || name === undefined || Buffer.compare(name, nameIn(own, dot)!) === 0)
    return document
  const block = { ...own, names: Uint8Array.from(own.names) }
  nameIn(block, dot)!.set(name)
  return { ...document, names: document.names.with(document.names.indexOf(own), block) }
}

/** For each dot of a change with several attempts: the dots of all, in order. Every node keeps the first. */
function repeatedChanges(document: Document): Map<string, ChangeDot[]> {
  const firsts = new Map<number, ChangeDot>()
  const repeated = new Map<number, ChangeDot[]>()
  for (const { term, from, names } of document.names) {
    for (let at = 0; at < names.length; at += NAME_BYTES) {
      let name = 0
      for (let index = at; index < at + NAME_BYTES; index++) name = name * 256 + names[index]!
      if (name === 0) continue
      const dot = { term, number: from + at / NAME_BYTES }
      const first = firsts.get(name)
      if (first === undefined) firsts.set(name, dot)
      else repeated.set(name, [...(repeated.get(name) ?? [first]), dot])
    }
  }
  const attemptsOf = new Map<string, ChangeDot[]>()
  for (const dots of repeated.values()) {
    dots.sort((a, b) => a.term - b.term || a.number - b.number)
    for (const { term, number } of dots) attemptsOf.set(`${term} ${number}`, dots)
  }
  return attemptsOf
}

/** Two copies of a cell differ if members were removed from an array, or an old release has dropped the role. What one lacks is gone. */
export function joinCopies(one: Cell, b: Cell): Cell {
  const a = one.role === b.role ? one : { ...one, role: undefined }
  if (a.text === b.text || !a.text.startsWith('[')) return a
  const left = new Set(elementsOf(b.text))
  return { ...a, text: arrayOf(elementsOf(a.text).filter((element) => left.has(element))) }
}
