/**
 * Judges the pages of queries. Each key has one writer, who gives it up after a write that is in doubt. So its states are
 * a sequence, with each subset of the changes that it sends together, and a quorum read can only show the last one that was certain when the page was asked for, or a later one.
 *
 *   nothing is missed    a key is listed if each of these states puts it within the page
 *   nothing is made up   a listed key shows one of them, matches, and stands once, at its first matching term
 */
import { splitFields } from '../../../../src/common/index-fields.js'
import { filedTerms, indexedBy } from '../../../../src/protocol/indexes/extract.js'
import type { SimHost } from '../host.js'
import { readRow } from '../object-reader.js'
import { type Copies, isBeyondRepair, isOwner } from './copies.js'
import type { Excuse } from './excuses.js'
import { rowNameOf } from './row-book.js'
import { type Spread, whyMayMiss } from './spread.js'
import type { Violations } from './violation.js'

export const INDEXED = 'indexed~'
export const FIELDS = ['v', 'in.tags', 'n'] as const
export const TUPLES = ['.v,.n', '.n,.in.tags', '.in.tags,.v', '.v,.in.tags,.n'] as const

export function isIndexed(engineKey: string): boolean {
  return engineKey.includes(INDEXED)
}

type OneField = (typeof FIELDS)[number]
export type Field = OneField | (typeof TUPLES)[number]

export function fieldsIn(field: Field): OneField[] {
  return splitFields(field) as OneField[]
}

export type Term = null | boolean | number | string

export interface Value {
  readonly json: { readonly v?: Term; readonly in?: { readonly tags?: readonly Term[] }; readonly n?: number }
  readonly expiryMs?: number | undefined
}

/** The siblings of a key after a write. */
export interface State {
  readonly values: readonly Value[]
  /** Infinity unless it was acknowledged. */
  ackedMs: number
  /** Why quorum reads may miss it even so. */
  mayBeMissed?: Excuse | undefined
  /** Of the write that led to it, once that is acknowledged. */
  spread?: Spread | undefined
  /** After two increments that were sent together: the state with one of them. */
  readonly halfway?: State
  /** After changes that were sent together: the states with some of them. */
  readonly parts?: readonly State[]
  /** Why a majority of the owners may have no entry for their merge. */
  mayLackMerge?: Excuse | undefined
}

export interface Query {
  readonly field: Field
  /** The prefix is then a group. */
  readonly grouped?: boolean
  /** Of several fields, a list. */
  readonly equals?: Term | readonly Term[]
  readonly oneOf?: readonly (readonly Term[])[]
  readonly from?: number | string | undefined
  readonly below?: number | string | undefined
  readonly startsWith?: string
  /** Of the keys. */
  readonly prefix: string
  readonly reverse: boolean
}

export interface QueryPage {
  readonly query: Query
  readonly shown: readonly { readonly key: string; readonly values: readonly Value[] }[]
  /** It covers the positions behind `after`, up to and with `next`. */
  readonly after: string | undefined
  readonly next: string | undefined
  readonly begunMs: number
  /** The latest time that any clock has shown. */
  readonly latestWallMs: number
  /** Why it may lack any write. */
  readonly mayBeOld: Excuse | undefined
  /** It may rest on one owner of each key. */
  readonly isBelowMajority: boolean
}

const TERM_BYTES = 256
/** The tag of entries, and the id of a build. */
const ENTRY_HEAD = 7

export class IndexCheck {
  /** By key, the oldest first. */
  readonly states = new Map<string, State[]>()
  readonly #violations: Violations
  readonly #copies: Copies
  readonly #createdMs = new Map<string, number>()

  constructor(violations: Violations, copies: Copies) {
    this.#violations = violations
    this.#copies = copies
  }

  /** The key has not been written before. */
  created(key: string, nowMs: number): void {
    this.states.set(key, [{ values: [], ackedMs: 0 }])
    this.#createdMs.set(key, nowMs)
  }

  page(page: QueryPage, where: string): void {
    const object = (what: string) => this.#violations.add('queries', `${where} ${what}`)
    const listed = new Set<string>()
    let { after } = page
    for (const { key, values } of page.shown) {
      const place = placeIn({ ...page, after }, key, values)
      if (place === undefined)
        object(`shows ${key} out of place, or without a match: ${textOfValues(values)}`)
      if (listed.has(key)) object(`shows ${key} twice`)
      if (
        !this.#whyOld(page, key) &&
        !this.#possible(page, key).some((one) => textOfValues(one) === textOfValues(values))
      )
        object(`shows ${key} as ${textOfValues(values)}, and it is ${this.#inWords(page, key)}`)
      listed.add(key)
      after = place ?? after
    }
    for (const key of this.states.keys()) {
      if (listed.has(key) || this.#whyOld(page, key) || this.#whyNoEntry(page, key)) continue
      if (this.#possible(page, key).every((values) => placeIn(page, key, values)))
        object(`lacks ${key}, which is ${this.#inWords(page, key)}`)
    }
  }

  /** Judges the page again without one of its keys, and with a key that only an overwritten value puts there. */
  falsify(page: QueryPage): void {
    const { shown, query } = page
    this.#violations.falsify(
      'queries',
      shown,
      (left) => this.page({ ...page, shown: shown.filter((one) => one !== left) }, ''),
      ({ key }) => this.#whyNoEntry(page, key) ?? this.#whyUncertain(page, key),
    )
    const placeOf = ({ key, values }: QueryPage['shown'][number]) => placeIn(page, key, values)
    const ghosts = [...this.states]
      .filter(([key]) => !shown.some((one) => one.key === key))
      .flatMap(([key, states]) => states.slice(-2, -1).map(({ values }) => ({ key, values })))
    this.#violations.falsify(
      'stale queries',
      ghosts.filter(placeOf),
      (ghost) => {
        const sorted = [...shown, ghost].sort((a, b) => (isBehind(query, placeOf(a)!, placeOf(b)!) ? 1 : -1))
        this.page({ ...page, shown: sorted }, '')
      },
      ({ key }) => this.#whyUncertain(page, key),
    )
  }

  /** Each state builds on those before it, so crashes count from the key's first write, and one owner needs them all. */
  #whyOld({ begunMs, mayBeOld, isBelowMajority }: QueryPage, key: string): Excuse | undefined {
    const excuse = this.#copies.excuseFor(this.#createdMs.get(key) ?? 0, mayBeOld)
    if (excuse !== undefined || !isBelowMajority) return excuse
    const read = { begunMs, mayBeOld: undefined, isBelowMajority }
    const mayBeMissed = ({ spread }: State) => whyMayMiss(spread, read, 'small quorums')
    return this.states.get(key)?.slice(1).some(mayBeMissed) ? 'small quorums' : undefined
  }

  #since({ begunMs }: QueryPage, key: string): State[] {
    const states = this.states.get(key) ?? []
    return states.slice(states.findLastIndex(({ ackedMs, mayBeMissed }) => ackedMs < begunMs && !mayBeMissed))
  }

  /** All that a quorum read could show of the key while the page was made. */
  #possible(page: QueryPage, key: string): Value[][] {
    return this.#since(page, key).flatMap(({ values }) =>
      values.reduce<Value[][]>(
        (all, value) => all.flatMap((some) => [[...some, value], ...(mayBeOver(page, value) ? [some] : [])]),
        [[]],
      ),
    )
  }

  /** Owners that have only some of the concurrent changes may have no entry within the page. */
  #whyNoEntry(page: QueryPage, key: string): Excuse | undefined {
    const states = this.#since(page, key)
    const isOutside = ({ values }: State) => !placeIn(page, key, values)
    if (fieldsIn(page.query.field).length > 1)
      return states.find(({ parts, mayLackMerge }) => mayLackMerge && parts!.some(isOutside))?.mayLackMerge
    return states.some(({ halfway }) => halfway && isOutside(halfway)) ? 'concurrent increments' : undefined
  }

  #whyUncertain(page: QueryPage, key: string): Excuse | undefined {
    const [certain, later] = this.#since(page, key)
    const whyOld = this.#whyOld(page, key)
    if (whyOld) return whyOld
    if (later?.mayBeMissed) return later.mayBeMissed
    if (later) return Number.isFinite(later.ackedMs) ? 'changed during the query' : 'not acknowledged'
    return certain?.values.some((value) => mayBeOver(page, value)) ? 'expired' : undefined
  }

  #inWords(page: QueryPage, key: string): string {
    return this.#possible(page, key).map(textOfValues).join(' or ')
  }
}

function mayBeOver({ latestWallMs }: QueryPage, { expiryMs }: Value): boolean {
  return expiryMs !== undefined && expiryMs <= latestWallMs
}

function termsOf({ json }: Value, field: OneField): Term[] {
  return [field === 'in.tags' ? json.in?.tags : json[field]].flat().filter((term) => term !== undefined)
}

/** The same for equal values, in any order of siblings and members. */
export function textOfValues(values: readonly Value[]): string {
  const texts = values.map((value) => JSON.stringify(FIELDS.map((field) => termsOf(value, field).sort())))
  return shortened(`{${[...new Set(texts)].sort()}}`)
}

export function shortened(text: string): string {
  return text.replaceAll(/x{200}x*/g, ({ length }) => `x*${length}`)
}

/** Undefined stands for a field that is missing. */
type Tuple = readonly (Term | undefined)[]

function tuplesOf(value: Value, field: Field): Tuple[] {
  return fieldsIn(field).reduce<Tuple[]>(
    (heads, one, at) => {
      const terms = termsOf(value, one)
      return heads.flatMap((head) =>
        (at > 0 && terms.length === 0 ? [undefined] : terms).map((term) => [...head, term]),
      )
    },
    [[]],
  )
}

function matches(query: Query, tuple: Tuple): boolean {
  const heads = query.oneOf ?? [query.equals === undefined ? [] : [query.equals].flat()]
  return heads.some(
    (head) => head.every((term, at) => term === tuple[at]) && isWithin(query, tuple[head.length]),
  )
}

function isWithin({ from, below, startsWith }: Query, term: Term | undefined): boolean {
  if (startsWith !== undefined) return typeof term === 'string' && term.startsWith(startsWith)
  if ((from ?? below) === undefined) return true
  if (typeof term !== typeof (from ?? below)) return false
  return (from === undefined || term! >= from) && (below === undefined || term! < below)
}

/** The position of a key with these values, if it lies within the page. */
function placeIn(
  { query, after, next }: QueryPage,
  key: string,
  values: readonly Value[],
): string | undefined {
  const tuples = values.flatMap((value) => tuplesOf(value, query.field)).filter((one) => matches(query, one))
  const whole = (tuple: Tuple) => tuple.map((term) => sortable(term)).join('')
  const tuple = tuples.sort((a, b) => (whole(a) < whole(b) ? -1 : 1)).at(query.reverse ? -1 : 0)
  if (tuple === undefined || !key.startsWith(query.prefix)) return undefined
  const first = positionOf(filed(tuple), key, query.grouped)
  return (!after || isBehind(query, first, after)) && !(next && isBehind(query, first, next))
    ? first
    : undefined
}

function positionOf(term: string, key: string, grouped = false): string {
  return grouped ? `\x07${key.replace('/', () => `/${term}`)}` : term + key
}

function isBehind({ reverse }: Query, one: string, other: string): boolean {
  return reverse ? one < other : one > other
}

/** As a position begins. Several fields have a tag, and share twice the room of one. */
function filed(tuple: Tuple): string {
  if (tuple.length === 1) return sortable(tuple[0], TERM_BYTES)
  const textBytes = Math.floor((2 * TERM_BYTES) / tuple.length) - 2
  return String.fromCharCode(6 + tuple.length) + tuple.map((term) => sortable(term, textBytes)).join('')
}

/** In latin1. The texts of seeds have no control characters. */
function sortable(term: Term | undefined, textBytes?: number): string {
  if (term === undefined) return '\0'
  if (typeof term === 'string') return `\x05${Buffer.from(term).toString('latin1', 0, textBytes)}\0`
  if (typeof term !== 'number') return String.fromCharCode(1 + [null, false, true].indexOf(term))
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleBE(term)
  return String.fromCharCode(4, ...bytes.map((byte, at) => byte ^ (term < 0 ? 0xff : at === 0 ? 0x80 : 0)))
}

/**
 * Where the entries on a disk are not those of its rows under these fields, in words. The product extracts the terms:
 * whether those are the right ones, the pages show. Given all `hosts`, it asks for no entries of rows that no build can read.
 */
export function entryFaults(
  host: SimHost,
  fields: readonly Field[],
  groupedFields: readonly Field[] = [],
  hosts?: readonly SimHost[],
): string[] {
  const { name, disk } = host
  const surplus = new Map<string, number>()
  const optional = new Set<string>()
  const count = (position: string, by: number) => surplus.set(position, (surplus.get(position) ?? 0) + by)
  for (const engineKey of disk.keys()) {
    if (engineKey[0] === 'e') count(engineKey.slice(ENTRY_HEAD), 1)
    const key = isIndexed(engineKey) ? rowNameOf(engineKey)?.key : undefined
    if (key === undefined) continue
    const paths = fields.concat(key.includes('/') ? groupedFields : []).map(indexedBy)
    // No repair comes for a damaged row that a move has left behind, or whose key no other node has.
    const isUnreadable =
      hosts !== undefined &&
      disk.damaged.has(engineKey) &&
      (!isOwner(host, host.node?.ring(), engineKey) || isBeyondRepair(hosts, engineKey))
    for (const [at, terms] of filedTerms(readRow(disk.get(engineKey)!).objectBytes, paths).entries())
      for (const term of terms) {
        const position = positionOf(term, key, at >= fields.length)
        count(position, -1)
        if (isUnreadable) optional.add(position)
      }
  }
  return [...surplus].flatMap(([position, more]) =>
    more === 0 || (more < 0 && optional.has(position))
      ? []
      : `${name} ${more > 0 ? 'has a stray' : 'lacks the'} entry ${shortened(JSON.stringify(position))}`,
  )
}
