/**
 * Carries the difference between two outputs over to the stored value, which may hold more than reads show:
 *
 *     stored    { name: 'hall',  plan: 'team', site: 'Bonn' }
 *     before    { name: 'hall',  plan: 'free', unit: 'C' }                 a fallback, an unknown field, a default
 *     after     { name: 'porch', plan: 'free', unit: 'C' }
 *     patched   { name: 'porch', plan: 'team', site: 'Bonn', unit: 'C' }
 *
 * A stored part is *unread* if a foreign value in its place changes no output, as with `plan` and `site`. It may be a newer
 * program's, so it stays unless the edit names this very field. An edit that would drop it is refused.
 */
import { setField } from '../../common/values/realms.js'
import { keepsValue } from '../../common/values/same-value.js'
import { Refusal, type SchemaRunner } from './schema-runner.js'
import {
  differences,
  type Fields,
  fingerprint,
  isBranch,
  isFields,
  isSame,
  isWithin,
  jsonTree,
  nameOf,
  namesIn,
  type Path,
  partAt,
  partOf,
  withPart,
} from './trees.js'

export interface PatchRules {
  /**
   * What gives way to the output besides the edited fields: fields that the schema reads under another name or spelling, also all
   * others that it reads, or also those behind a fallback.
   */
  readonly replaces?: 'renamed' | 'read' | 'shown' | undefined
  /** Where fields of the output that the stored value lacks are added. Default: everywhere. */
  readonly fills?: 'objects' | 'nothing' | undefined
  /** Fields that count as edited even if they read as before. */
  readonly named?: readonly Path[] | undefined
  /** The output cannot stand for what is stored, so an edited array is built of its stored elements. */
  readonly isOneWay?: boolean
  /** Called if an old name stays because its new name has another value. */
  readonly onConflict?: () => void
}

export const FOREIGN = [{ foreign: true }]

/** True if a field that both have is another value in each, and not only another spelling. */
function conflicts(stored: unknown, shown: unknown): boolean {
  const json = jsonTree(shown)
  return differences(stored, json).some((path) => {
    const [one, other] = [partAt(stored, path), partAt(json, path)]
    return other !== undefined && !keepsValue(one, other)
  })
}

/** The elements that were not edited keep their stored form. With `editsInPlace`, so do the other fields of an edited one. */
function inStoredForms(
  after: unknown[],
  stored: unknown[],
  before: unknown[],
  editsInPlace = false,
): unknown[] {
  const forms = new Map(before.map((one, at) => [fingerprint(one), stored[at]]))
  return after.map((one, at) => {
    const form = forms.get(fingerprint(one))
    if (form !== undefined || !editsInPlace) return form ?? one
    const edits = differences(before[at], one)
    const isPlain = edits.every((path) => isSame(partAt(stored[at], path), partAt(before[at], path)))
    return isPlain ? edits.reduce((all, path) => withPart(all, path, partAt(one, path)), stored[at]) : one
  })
}

export class Patch {
  readonly #runner: SchemaRunner
  readonly #stored: unknown
  readonly #before: unknown
  readonly #rules: PatchRules

  constructor(runner: SchemaRunner, stored: unknown, before: unknown, rules: PatchRules) {
    this.#runner = runner
    this.#stored = stored
    this.#before = before
    this.#rules = rules
  }

  /** Throws a Refusal. */
  to(after: unknown): Promise<unknown> {
    return this.#to(after, this.#stored, this.#before, [])
  }

  async #to(after: unknown, stored: unknown, before: unknown, path: Path): Promise<unknown> {
    if (isSame(stored, before)) return after
    const { replaces, fills, named, isOneWay } = this.#rules
    const isNamed = after !== undefined && named?.some((one) => isWithin(path, one) || isWithin(one, path))
    const isEdited = isNamed || !isSame(before, after)
    if (stored === undefined) return isEdited || fills !== 'nothing' ? after : undefined
    if (isFields(stored) && isFields(before) && isFields(after)) {
      const mayBeFallback = !isEdited && replaces !== 'shown' && conflicts(stored, before)
      const lacks = () => Object.keys(after).some((name) => !Object.hasOwn(stored, name))
      if (mayBeFallback && lacks() && !(await this.#isRead(path))) return stored
      return this.#toFields(after, stored, before, path)
    }
    if (Array.isArray(stored) && Array.isArray(before) && Array.isArray(after)) {
      if (isSame(before, after.slice(0, before.length)))
        return [...(await this.#kept(stored, before, path)), ...after.slice(before.length)]
      await this.#checkDrop(stored, before, path)
      return isOneWay || (fills && !replaces) ? inStoredForms(after, stored, before, isOneWay) : after
    }
    if (!isEdited) return (await this.#givesWay(stored, before, path)) ? after : stored
    if (stored !== null && (isBranch(stored) || isBranch(before))) await this.#checkDrop(stored, before, path)
    return after
  }

  async #toFields(after: Fields, stored: Fields, before: Fields, path: Path): Promise<Fields> {
    const fields = {}
    for (const name of namesIn([stored, after])) {
      const part = await this.#toPart(name, after, stored, before, path)
      if (part !== undefined) setField(fields, name, part)
    }
    return fields
  }

  /** An array whose elements are not edited. */
  async #kept(stored: unknown[], shown: unknown[], path: Path): Promise<unknown[]> {
    if (await this.#givesWay(stored, shown, path)) return shown
    if (stored.length !== shown.length || (this.#rules.fills && !this.#rules.replaces)) return stored
    const elements = []
    for (const [at, one] of stored.entries()) {
      const lacks = differences(one, shown[at]).some((inner) => partAt(one, inner) === undefined)
      const isDue = (lacks || this.#rules.replaces) && (await this.#readsAs(one, shown[at], path))
      elements.push(isDue ? await this.#toPart(at, shown, stored, shown, path) : one)
    }
    return elements
  }

  /** The schema may have sorted the array. So an element that conflicts with the one in its place is read alone. */
  async #readsAs(element: unknown, shown: unknown, path: Path): Promise<boolean> {
    if (!conflicts(element, shown)) return true
    const run = await this.#runner.run(withPart(this.#stored, path, [element]))
    const alone = run.reason === undefined ? partAt(run.output, [...path, 0]) : undefined
    return differences(alone, shown).every((inner) => partAt(element, inner) === undefined)
  }

  /** For a part that is not edited. */
  async #givesWay(stored: unknown, shown: unknown, path: Path): Promise<boolean> {
    const { replaces } = this.#rules
    if (!replaces) return false
    if (replaces === 'renamed' && shown !== undefined) return keepsValue(stored, jsonTree(shown))
    if (await this.#unreadIn(stored, jsonTree(shown), path, replaces !== 'shown' || shown === undefined))
      return false
    const renamed = replaces === 'renamed' && (await this.#newNameOf(path))
    if (!renamed) return true
    // An older program may have written it since.
    const run = await this.#runner.run(withPart(this.#stored, renamed, undefined))
    if (isSame(partAt(Object(run).output, renamed), partAt(this.#before, renamed))) return true
    this.#rules.onConflict?.()
    return false
  }

  async #checkDrop(stored: unknown, shown: unknown, path: Path): Promise<void> {
    const unread = await this.#unreadIn(stored, jsonTree(shown), path, true)
    if (!unread) return
    const ways = `${Array.isArray(stored) ? 'Only append to the array' : 'Edit single fields'}, declare that data in the schema, or use set or a bucket without the schema`
    throw new Refusal(
      `${nameOf(unread)} holds data that the schema does not show, and this edit of ${nameOf(path)} would drop it. ${ways}`,
    )
  }

  /** The first unread part. An element that the schema filters out counts as one. */
  async #unreadIn(
    stored: unknown,
    shown: unknown,
    path: Path,
    countsFallbacks: boolean,
  ): Promise<Path | undefined> {
    if (stored === undefined || isSame(stored, shown)) return undefined
    const isList = Array.isArray(stored) && Array.isArray(shown)
    if (isList && countsFallbacks && stored.length > shown.length) return path
    if (!(await this.#isRead(path))) return countsFallbacks || shown === undefined ? path : undefined
    const prints = new Set(isList ? shown.map((one) => fingerprint(one)) : [])
    for (const step of Array.isArray(stored) ? stored.keys() : namesIn([stored])) {
      const part = partOf(stored, step)
      if (isList && prints.has(fingerprint(part))) continue
      const unread = await this.#unreadIn(part, partOf(shown, step), [...path, step], countsFallbacks)
      if (unread) return unread
    }
    return undefined
  }

  /** A field that the schema only checks and then drops is unread too: the output must depend on it, if need be without its new name. */
  async #isRead(path: Path): Promise<boolean> {
    const [runner, stored] = [this.#runner, this.#stored]
    if (partAt(this.#before, path) !== undefined) {
      // A fallback may be a transform that takes any text.
      for (const part of typeof partAt(stored, path) === 'string' ? [FOREIGN, 'foreign'] : [FOREIGN])
        if (!(await runner.matters(stored, path, part))) return false
      return true
    }
    if (await runner.matters(stored, path, FOREIGN))
      return (await runner.matters(stored, path, undefined)) || !!(await this.#newNameOf(path))
    // A new name may hide the old one even from the checks. Two runs without all shown fields spare a search for each unknown one.
    const bare = this.#shownBeside(path).reduce((all, one) => withPart(all, one, undefined), stored)
    const runs = [await runner.run(bare), await runner.run(withPart(bare, path, FOREIGN))]
    return !isSame(Object(runs[0]).paths, Object(runs[1]).paths) && !!(await this.#newNameOf(path))
  }

  /** For a field that the output does not depend on: the one without which it would. */
  async #newNameOf(path: Path): Promise<Path | undefined> {
    const [runner, stored] = [this.#runner, this.#stored]
    if (await runner.matters(stored, path, undefined)) return undefined
    for (const other of this.#shownBeside(path))
      if (await runner.matters(withPart(stored, other, undefined), path, undefined)) return other
    return undefined
  }

  #shownBeside(path: Path): Path[] {
    const parent = path.slice(0, -1)
    const paths = Array.from(namesIn([partAt(this.#before, parent)]), (name) => [...parent, name])
    return paths.filter((one) => partAt(this.#stored, one) !== undefined)
  }

  #toPart(step: string | number, after: unknown, stored: unknown, before: unknown, path: Path) {
    return this.#to(partOf(after, step), partOf(stored, step), partOf(before, step), [...path, step])
  }
}
