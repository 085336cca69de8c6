/**
 * The names of a plain key's latest exact updates, by which a repeat finds out whether its first attempt counted. They
 * are part of the version that the last one wrote, so they go when a higher ballot drops it:
 *
 *     version B:9     horizon 4     names  x at 7, y at 9      x and y count, and no other update after B:4
 *
 * The list is that of atomic keys, with ballots for versions. A blind write replaces it with the version.
 */
import { encodeVarint } from '../../common/encoding/varint.js'
import {
  clockIn,
  type Dot,
  decodeObject,
  digestOf,
  highestCounter,
  Reader,
  type Sibling,
  siblingExtensions,
} from '../../kernel/index.js'
import { CHOSEN_BYTES, NAME_BYTES, type Names, NO_NAMES, readNames, withName } from '../atomic/names.js'
import { isBallotActor } from './ballots.js'

export const NAMES_EXTENSION = 7

export interface UpdateNames {
  readonly names: Names
  /** Updates up to this ballot may be missing from `names`. */
  readonly horizon: number
}

/** The id of an update. With a `content` (chosen-names.ts), it tells the runs of one name apart. */
export function idOf(operation: Uint8Array, content: number | undefined): Uint8Array {
  const id = Buffer.from(digestOf(operation).subarray(0, NAME_BYTES))
  if (content !== undefined) id.writeUIntBE(content >>> 8, CHOSEN_BYTES, NAME_BYTES - CHOSEN_BYTES)
  return id
}

/** An object, with the names in each version that an exact update wrote. */
export interface NamedRow {
  readonly object: Uint8Array
  readonly clock: Uint8Array
  readonly siblings: readonly Sibling[]
  readonly updates: readonly (UpdateNames & { readonly version: Sibling })[]
}

/** The object is empty if the key is unknown. */
export function namedRow(object: Uint8Array): NamedRow {
  if (object.length === 0) return { object, clock: object, siblings: [], updates: [] }
  const { clock, siblings } = decodeObject(object)
  const lists = siblingExtensions(object, NAMES_EXTENSION)
  const updates = siblings.flatMap((version, at) =>
    isBallotActor(version.dot.actor) ? { version, ...namesOf(version, lists[at]) } : [],
  )
  return { object, clock, siblings, updates }
}

/** A version without a list names at most its own write. */
function namesOf({ dot, operation }: Sibling, list: Uint8Array | undefined): UpdateNames {
  if (list !== undefined) {
    const reader = new Reader(list, 'bad-object')
    return { horizon: reader.varint(), names: readNames(reader) }
  }
  if (operation.length === 0) return { names: NO_NAMES, horizon: dot.counter }
  return withUpdate({ names: NO_NAMES, horizon: dot.counter - 1 }, idOf(operation, undefined), dot)
}

export function withUpdate({ names, horizon }: UpdateNames, id: Uint8Array, { counter }: Dot): UpdateNames {
  const next = withName(names, id, counter)
  return { names: next.names, horizon: Math.max(horizon, next.dropped) }
}

export function encodeNames({ names, horizon }: UpdateNames): Uint8Array {
  return Buffer.concat([encodeVarint(horizon), names])
}

/** What a row remembers of the updates under one actor of ballots. */
export function namesUnder(actor: Uint8Array, { clock, updates }: NamedRow): UpdateNames {
  const own = updates.find(({ version }) => Buffer.compare(version.dot.actor, actor) === 0)
  return own ?? { names: NO_NAMES, horizon: highestCounter(clock, actor) }
}

/** True if the row names all its updates that came after the read with this context. */
export function namesAllSince(context: Uint8Array, row: NamedRow): boolean {
  const read = clockIn(context)
  return clockIn(row.clock).every(({ actor }) => {
    const entry = read.find((other) => Buffer.compare(other.actor, actor) === 0)
    return !isBallotActor(actor) || namesUnder(actor, row).horizon <= (entry?.contiguous ?? 0)
  })
}
