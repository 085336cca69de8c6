/** One `change` through a schema, as the `update` that means the same: its operators act on the value that reads show. */
import { isSet } from '../../common/values/realms.js'
import { keepsValue } from '../../common/values/same-value.js'
import { CODECS, issuePath, type Schema } from '../codecs.js'
import { type Leaf, leavesOf, put, valueAt } from '../documents/operators.js'
import { RotundaError } from '../errors.js'
import { differingFields } from './differing-fields.js'
import { asCopyOf, markElements, markNew, type View } from './elements.js'
import { type Classes, classesIn, opened } from './instances.js'
import { type Refusal, SchemaWrite } from './schema-write.js'
import {
  copyOf,
  counterparts,
  type Fields,
  fingerprint,
  isFields,
  isSame,
  jsonTree,
  overlaid,
  snapshotOf,
} from './trees.js'

/** A leaf of the change, and what it has come to in the stored form. */
export interface Step extends Leaf {
  /** Of `increment`: the number that reads must show. */
  sum?: number
  /** Of `add`: the stored elements that were there already, and the number of new ones. */
  found?: unknown[]
  added?: number
  /** Of `remove`: the stored elements that stay, if one of them reads like one that goes. */
  kept?: unknown[]
}

export interface ChangeResult {
  readonly stored: Fields
  readonly steps: readonly Step[]
}

function printOf(value: unknown): string {
  return fingerprint(jsonTree(value))
}

function placesIn(array: readonly unknown[]): Map<string, number[]> {
  const places = new Map<string, number[]>()
  for (const [at, print] of array.map(printOf).entries())
    if (!places.get(print)?.push(at)) places.set(print, [at])
  return places
}

/** True if a read shows the value whole, though perhaps tidied or with defaults. A fallback does not. */
function readsAsItself(stored: unknown, shown: unknown): boolean {
  return differingFields(stored, shown).every(
    (one) => one.read === undefined || keepsValue(one.stored, one.read),
  )
}

/** True if only its numbers are converted, so that it could also be another value that reads show. */
function isAmbiguous(stored: unknown, shown: unknown): boolean {
  const converted = differingFields(stored, shown).filter(
    (one) => typeof one.stored === typeof one.read && !keepsValue(one.stored, one.read),
  )
  return converted.length > 0 && converted.every((one) => typeof one.stored === 'number')
}

function wrongType({ operator, path }: Leaf): RotundaError {
  const message = `the field ${path.join('.')} has a type that ${operator} cannot change; nothing was written`
  return new RotundaError({ code: 'WRONG_TYPE', message })
}

export class ChangeEdit {
  readonly #stored: Fields | undefined
  readonly #steps: Step[]
  readonly #classes: Classes
  readonly #views: View[]
  /** Undefined for a document that the schema refuses: its operators act on what is stored. */
  readonly #write: SchemaWrite | undefined
  /** What the function of the update would return. */
  readonly #value: Fields

  /** `shown` is the schema's output for `stored`. Both are undefined if the document is missing. */
  constructor(schema: Schema | undefined, stored: Fields | undefined, shown: unknown, change: Fields) {
    this.#stored = stored
    this.#steps = leavesOf(schema ? change : (jsonTree(change) as Fields))
    this.#classes = classesIn(stored, shown)
    const snapshot = opened(shown, this.#classes, snapshotOf)
    // As a plain copy: a field that the result lacks is removed, also if a getter has served it.
    this.#views = stored ? [{ stored, shown: this.#classes.size > 0 ? copyOf(snapshot) : snapshot }] : []
    this.#write = schema && new SchemaWrite(schema, CODECS.json, this.#classes)
    this.#value = Object(opened(shown, this.#classes))
    markElements({ stored, shown: this.#value }, false)
  }

  /** Throws WRONG_TYPE, as a node would. */
  async result(): Promise<ChangeResult | Refusal> {
    const [value, steps, write] = [this.#value, this.#steps, this.#write]
    for (const step of steps) {
      const { operator, path, argument } = step
      if (operator === 'replace') put(value, path, markNew(argument))
      else if (operator !== 'set') this.#prepare(step)
      else if (!isFields(argument) || !isFields(valueAt(value, path)))
        put(value, path, markNew(argument ?? undefined))
    }
    const defaults = await this.#defaults()
    for (const step of steps) {
      const { operator, path, argument } = step
      if (operator === 'replace' || operator === 'set' || isFields(argument)) continue
      const old = valueAt(value, path) ?? valueAt(defaults, path) ?? undefined
      if (operator === 'increment') {
        step.sum = Number(old ?? 0) + (argument as number)
        if (typeof (old ?? 0) !== 'number' || Math.abs(step.sum) > Number.MAX_SAFE_INTEGER)
          throw wrongType(step)
        put(value, path, step.sum)
      } else if (old !== undefined || operator === 'add') {
        if (old !== undefined && !Array.isArray(old) && !isSet(old)) throw wrongType(step)
        const refusal = await this.#editArray(step, [...(old ?? [])])
        if (refusal) return refusal
      }
    }
    return write ? this.#written(write) : { stored: jsonTree(value) as Fields, steps }
  }

  #copy(): Fields {
    return asCopyOf(this.#value, opened(this.#value, this.#classes) as Fields)
  }

  /** Makes the objects on the way to an operand. */
  #prepare(step: Step): void {
    const { operator, path, argument } = step
    const parents = isFields(argument) ? path : path.slice(0, -1)
    for (let depth = 1; depth <= parents.length; depth++) {
      const above = path.slice(0, depth)
      const parent = valueAt(this.#value, above) ?? null
      if (parent === null && operator !== 'remove') put(this.#value, above, {})
      else if (parent !== null && !isFields(parent)) throw wrongType(step)
    }
  }

  /**
   * What a read would show before `increment`, `remove` and `add`, if one of them meets a missing field. A field that the
   * schema then misses begins at 0 or [], and one that `set` has removed becomes null.
   */
  async #defaults(): Promise<unknown> {
    const open = this.#steps.filter(({ path }) => valueAt(this.#value, path) === undefined)
    if (!this.#write || open.length === 0) return undefined
    let read = await this.#write.asInput(this.#value, this.#views)
    if ('reason' in read) {
      const faults = new Set(Array.from(read.issues ?? [], (issue) => issuePath(issue as object)))
      const missed = open.filter(({ path }) => faults.has(path.join('.')))
      const trial = this.#copy()
      // A union names only the object that lacks the field.
      for (const { operator, path, argument } of missed.length > 0 ? missed : open) {
        if (operator === 'set') put(this.#value, path, null)
        if (operator !== 'remove') put(trial, path, argument)
      }
      read = await this.#write.asInput(trial, this.#views)
      if ('reason' in read) return undefined
      for (const { path } of missed.length > 0 ? missed : open) put(Object(read.output), path, undefined)
    }
    return read.output
  }

  /** A member means the elements that read as it, that are stored as it, or that read as it would. */
  async #editArray(step: Step, array: unknown[]): Promise<Refusal | undefined> {
    const { operator, path } = step
    const members = step.argument as unknown[]
    const [storedArray, shownArray] = [this.#stored, this.#views[0]?.shown].map((one) => valueAt(one, path))
    const isConverted = Array.isArray(storedArray) && !isSame(storedArray, shownArray)
    const stored = isConverted ? counterparts(storedArray, array) : array
    const [asShown, asStored] = [placesIn(array), placesIn(isConverted ? stored : [])]
    const given = members.map((member) => asShown.get(printOf(member)) ?? asStored.get(printOf(member)))
    const isKnown = given.every(Boolean)
    const tidiedMembers = isKnown ? members : await this.#tidied(path, array, members)
    const tidied = tidiedMembers.map(printOf)
    const meant = given.map(
      (places, at) =>
        places ?? asShown.get(tidied[at]!) ?? ((operator === 'remove' && asStored.get(tidied[at]!)) || []),
    )
    if (operator === 'add') {
      // 2500 may be the cents that are stored, or new euros.
      const isInput = (member: unknown, [at]: number[]) =>
        !asShown.has(printOf(member)) && at !== undefined && isAmbiguous(stored[at], array[at])
      if (members.some((member, at) => isInput(member, given[at] ?? []))) return unconverted(path)
      step.found = meant.flatMap((places) => places.slice(0, 1).map((place) => stored[place]))
      const prints = new Set<string>()
      const added = members.filter(
        (_, at) => meant[at]!.length === 0 && !prints.has(tidied[at]!) && prints.add(tidied[at]!),
      )
      step.added = added.length
      return put(this.#value, path, [...array, ...markNew(added)])
    }
    // The same value goes in all its forms. A value behind a fallback is another one.
    const formOf = (at: number) =>
      !isConverted || readsAsItself(stored[at], array[at]) || fingerprint(stored[at])
    const gone = new Set<number>()
    let leavesTwin = false
    for (const places of meant.filter(({ length }) => length > 0)) {
      const form = formOf(places[0]!)
      if (places.some((at) => formOf(at) !== form)) return unclear(path)
      for (const at of asShown.get(printOf(array[places[0]!]))!)
        if (formOf(at) === form) gone.add(at)
        else leavesTwin = true
    }
    if (leavesTwin) step.kept = stored.filter((_, at) => !gone.has(at))
    // A default that is not stored may have been another in the caller's read, as the present time is.
    const differsInDefaults = (member: unknown, at: number) => {
      const defaults = differingFields(stored[at], array[at]).filter((one) => one.stored === undefined)
      return differingFields(member, array[at]).every((one) => defaults.some(({ path }) => path === one.path))
    }
    const missed = isConverted ? tidiedMembers.filter((_, at) => meant[at]!.length === 0) : []
    if (
      missed.some((member) => array.some((_, at) => !gone.has(at) && differsInDefaults(jsonTree(member), at)))
    )
      return unclear(path)
    return put(
      this.#value,
      path,
      array.filter((_, at) => !gone.has(at)),
    )
  }

  /** Each member as a read would show it. If that is another value, it only gets the defaults. */
  async #tidied(path: readonly string[], array: unknown[], members: unknown[]): Promise<readonly unknown[]> {
    // The schema may ask for a number of elements.
    for (const others of this.#write ? [[], array.slice(members.length), array] : []) {
      const [trial, given] = [this.#copy(), [...others, ...members]]
      put(trial, path, [...others, ...markNew(members)])
      const read = await this.#write!.asInput(trial, this.#views).catch(() => undefined)
      const shown = read && 'output' in read && valueAt(read.output, path)
      if (!Array.isArray(shown)) continue
      return counterparts(shown, given)
        .slice(others.length)
        .map((one, at) =>
          one !== undefined && readsAsItself(members[at], one) ? one : overlaid(one, members[at]),
        )
    }
    return members
  }

  async #written(write: SchemaWrite): Promise<ChangeResult | Refusal> {
    const steps = this.#steps
    const edited = await write.edited(this.#views, this.#value)
    if ('reason' in edited) return edited
    // An update cannot tell a value that was written from one that was left alone. A change can, and stores it.
    const named = steps.filter(({ operator, path, argument }) =>
      operator === 'replace' || (operator === 'set' && !isFields(argument))
        ? true
        : operator !== 'remove' && valueAt(this.#stored, path) === undefined,
    )
    const settled = await write.settled(edited, named.map(({ path }) => path.join('.')).filter(Boolean))
    const guarded = await write.guarded(settled, this.#views, this.#value)
    if ('reason' in guarded) return guarded
    const { stored, read } = write.placeOf(guarded) as { stored: Fields; read: unknown }
    for (const { operator, path, argument, sum, added, kept: twins } of steps) {
      const [kept, shown] = [valueAt(stored, path), valueAt(read, path)]
      // A schema that coerces would make 1970 or 0 of the null that stands for a removed field.
      if (operator === 'set' && valueAt(this.#value, path) === null && (shown ?? null) !== null)
        return { reason: `the schema requires ${path.join('.')}, and takes null for another value` }
      if (twins && Array.isArray(kept)) put(stored, path, [...twins, ...kept.slice(twins.length)])
      const isTwice = (element: unknown, at: number, all: unknown[]) =>
        at >= all.length - added! && all.some((other, place) => place !== at && isSame(other, element))
      if (added && Array.isArray(shown) && !isSame(shown, valueAt(this.#value, path)) && shown.some(isTwice))
        return unconverted(path)
      // A field that reads do not show, such as a renamed one, keeps its stored value also within `replace`.
      const isPassedOver = (inner: Leaf) =>
        valueAt(shown, inner.path) === undefined &&
        !isSame(valueAt(kept, inner.path) ?? inner.argument, inner.argument)
      const isDropped =
        shown === undefined
          ? operator !== 'remove' && !isSame(kept ?? null, argument)
          : isFields(argument) && leavesOf({ set: argument }).some(isPassedOver)
      if (isDropped || (sum !== undefined && shown !== sum && shown !== kept))
        return {
          reason: `the schema ${isDropped ? 'drops' : 'converts'} ${path.join('.')}. Declare the field as it is stored, or change it through a bucket without the schema`,
        }
    }
    return { stored, steps }
  }
}

function unconverted(path: readonly string[]): Refusal {
  return { reason: `the schema converts ${path.join('.')}. Add the element as reads show it` }
}

function unclear(path: readonly string[]): Refusal {
  return {
    reason: `it is unclear which stored element of ${path.join('.')} to remove. Run a backfill that names this field, or remove the stored element through a bucket without the schema`,
  }
}
