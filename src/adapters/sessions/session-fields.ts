/**
 * Merges sessions field by field, so that a slow request does not undo the changes of other requests.
 *
 * A save applies only the fields that its request has set or deleted, and stamps them with its revision. A save that has
 * not seen another one becomes its sibling, and a load takes each field from the sibling with the highest stamp:
 *
 *     { user: al@1 } ─ logout ─ { user: deleted@2 }
 *                    └─ slow ── { user: al@1, page: /x@3 }        the session is { page: /x }
 *
 * A revision exceeds all that its save has seen, so a change beats an unchanged copy whatever the clocks say.
 */
import { limits } from '../../common/limits.js'

export interface Stamps {
  /** The revision that last set or deleted each field, where that is not `rest`. */
  readonly fields: readonly (readonly [name: string, revision: number])[]
  /** The stamp of all other fields, present or not. */
  readonly rest: number
}

export interface Stamped<Data> {
  readonly data: Data
  readonly revision: number
  /** Absent if the session was written as a whole: then all fields have its revision. */
  readonly stamps?: Stamps | undefined
}

interface Field {
  /** Undefined if it is deleted. */
  readonly value: unknown
  readonly stamp: number
}

/** A session by its fields. */
interface Fields {
  readonly named: Map<string, Field>
  readonly rest: number
}

function fieldsOf({ data, revision, stamps }: Stamped<object>): Fields {
  const rest = stamps?.rest ?? revision
  const named = new Map<string, Field>(
    Object.entries(data).map(([name, value]) => [name, { value, stamp: rest }]),
  )
  for (const [name, stamp] of stamps?.fields ?? []) named.set(name, { value: named.get(name)?.value, stamp })
  return { named, rest }
}

/** Older deletions are not kept by name. They raise `rest`, so what they have deleted stays deleted. */
function sessionOf<Data>(fields: Fields, revision: number): Stamped<Data> {
  const all = [...fields.named]
  const deletions = all.filter(([, { value }]) => value === undefined).map(([, { stamp }]) => stamp)
  const rest = Math.max(fields.rest, deletions.sort((a, b) => b - a)[limits.sessionDeletedFields] ?? 0)
  const present = all.filter(([, { value }]) => value !== undefined)
  const stamped = all.filter(([, { value, stamp }]) => (value === undefined ? stamp > rest : stamp !== rest))
  return {
    data: Object.fromEntries(present.map(([name, { value }]) => [name, value])) as Data,
    revision,
    stamps: { fields: stamped.map(([name, { stamp }]) => [name, stamp]), rest },
  }
}

/** `changes` has undefined for a deleted field. */
export function withChanges<Data extends object>(
  session: Stamped<Data>,
  changes: Iterable<readonly [name: string, value: unknown]>,
  revision: number,
): Stamped<Data> {
  const fields = fieldsOf(session)
  for (const [name, value] of changes) fields.named.set(name, { value, stamp: revision })
  return sessionOf(fields, revision)
}

/** Of equal stamps, that of the earlier sibling in the list wins. */
export function mergedByField<Data extends object>(siblings: readonly Stamped<Data>[]): Stamped<Data> {
  if (siblings.length === 1) return siblings[0]!
  const all = siblings.map(fieldsOf)
  const latest = (name: string) =>
    all
      .map(({ named, rest }) => named.get(name) ?? { value: undefined, stamp: rest })
      .reduce((best, field) => (field.stamp > best.stamp ? field : best))
  const names = new Set(all.flatMap(({ named }) => [...named.keys()]))
  const named = new Map([...names].map((name) => [name, latest(name)]))
  const rest = Math.max(...all.map((fields) => fields.rest))
  return sessionOf({ named, rest }, Math.max(...siblings.map(({ revision }) => revision)))
}

export interface Edit {
  readonly changes: readonly (readonly [name: string, value: unknown])[]
  /** Says that they are stored. Until then, later saves repeat them. */
  stored(): void
}

/** Tracks which fields of a loaded session have changed. It keeps the given objects, so callers must not change them. */
export class Edits {
  #last: object
  /** By field, the save that has last changed it. */
  readonly #unstored = new Map<string, number>()
  #saves = 0
  #hasSetCookie = false

  constructor(loaded: object) {
    this.#last = loaded
  }

  /** Each request moves the cookie's expiry, so the caller says whether the cookie's life is new. */
  take(data: object, hasNewCookie: boolean): Edit {
    const save = ++this.#saves
    this.#hasSetCookie ||= hasNewCookie
    const [before, now] = [new Map(Object.entries(this.#last)), new Map(Object.entries(data))]
    const differs = (name: string) =>
      name === 'cookie'
        ? this.#hasSetCookie
        : JSON.stringify(before.get(name)) !== JSON.stringify(now.get(name))
    for (const name of new Set([...before.keys(), ...now.keys()]))
      if (differs(name)) this.#unstored.set(name, save)
    this.#last = data
    return {
      changes: [...this.#unstored.keys()].map((name) => [name, now.get(name)]),
      stored: () => {
        for (const [name, by] of this.#unstored) if (by <= save) this.#unstored.delete(name)
      },
    }
  }
}
