/**
 * Follows the objects of an array through the function of an `update`, so that each keeps the fields that the schema
 * hides, and the values behind its fallbacks.
 * Values cannot tell: `[{ n: 1 }, { n: 2 }]` becomes `[{ n: 2 }, { n: 3 }]` by two edits, or by a shift and a push.
 *
 * So while the function runs, such an object has a symbol that leads to its stored form. `{ ...element }` copies the
 * symbol, as it would copy the hidden fields themselves.
 */
import { keepsValue } from '../../common/values/same-value.js'
import { asFields } from './instances.js'
import {
  copyOf,
  counterparts,
  fieldOf,
  fingerprint,
  identifierOf,
  isFields,
  isInstance,
  isSame,
  origins,
} from './trees.js'

const STORED = Symbol('rotunda')
const storedForms = new WeakMap<object, unknown>()
/** The stored elements that have hidden fields. */
const hidingForms = new WeakSet<object>()

/** Stands for the stored form of an element that has none. */
const NEW = {}

/** One version, or a part of it. A key with siblings has several, the newest first. */
export interface View {
  readonly stored: unknown
  readonly shown: unknown
}

function hasParts(value: unknown): value is object {
  return isFields(value) || Array.isArray(value) || isInstance(value)
}

function partsOf(value: unknown): [name: string, part: unknown][] {
  return hasParts(value) ? Object.entries(value) : []
}

/**
 * Call before the function gets `shown`. Returns true if the schema hides a field. A change runs no function, so nothing
 * `isCopied`, and its elements need no symbol.
 */
export function markElements({ stored, shown: output }: View, isCopied = true): boolean {
  const shown = asFields(stored, output)
  if (isFields(stored) && isFields(shown))
    return Object.keys(stored)
      .map(
        (name) =>
          fieldOf(shown, name) === undefined ||
          markElements({ stored: stored[name], shown: shown[name] }, isCopied),
      )
      .includes(true)
  if (!Array.isArray(stored) || !Array.isArray(shown)) return false
  const views = counterparts(stored, shown).map((one, at) => ({ stored: one, shown: shown[at] }))
  const hiding = views.filter((view) => markElements(view, isCopied))
  for (const view of hiding) hidingForms.add(view.stored as object)
  const needsMarks = isCopied && (hiding.length > 0 || !keepsValue(stored, shown))
  // A fallback may be one object in several places.
  const objects = views.filter(
    (view) => isFields(asFields(view.stored, view.shown)) && !identifierOf(view.shown),
  )
  if (new Set(objects.map((view) => view.shown)).size === objects.length)
    for (const view of objects) {
      storedForms.set(view.shown, view.stored)
      // A frozen object takes no symbol. A function keeps the hidden fields out of logs.
      if (needsMarks) Reflect.set(view.shown, STORED, () => view.stored)
    }
  return hiding.length > 0
}

/** A copy whose elements were made from no stored one, however alike they are. */
export function markNew<Value>(value: Value): Value {
  const mark = (part: unknown): void => {
    for (const [, inner] of isInstance(part) ? [] : partsOf(part)) {
      if (Array.isArray(part) && isFields(inner)) storedForms.set(inner, NEW)
      mark(inner)
    }
  }
  const copy = copyOf(value)
  mark(copy)
  return copy as Value
}

/** Takes the symbols off again, and remembers where they led. */
export function unmarkElements(value: unknown, seen = new Set<unknown>()): void {
  if (typeof value !== 'object' || value === null || seen.has(value)) return
  seen.add(value)
  if (STORED in value) {
    storedForms.set(value, (value[STORED] as () => unknown)())
    Reflect.deleteProperty(value, STORED)
  }
  if (hasParts(value)) for (const part of Object.values(value)) unmarkElements(part, seen)
}

/** Lets the objects of `copy` stand for those at the same places in `original`. */
export function asCopyOf<Copy>(original: unknown, copy: Copy): Copy {
  const stored = storedForms.get(original as object)
  if (stored && isFields(copy)) storedForms.set(copy, stored)
  for (const [name, part] of isInstance(copy) ? [] : partsOf(copy)) asCopyOf(Object(original)[name], part)
  return copy
}

/** For each returned element, the one that it was made from, if any. Throws if hidden fields would depend on a guess. */
export function sourcesOf(known: readonly View[], returned: readonly unknown[]): (View | undefined)[] {
  const byStored = new Map(known.map((view) => [view.stored, view]))
  const isNew = returned.map((element) => storedForms.get(element as object) === NEW)
  const marked = returned.map((element) => byStored.get(storedForms.get(element as object)))
  const taken = new Set(marked)
  const left = known.filter((view) => !taken.has(view))
  const [before, after] = [
    left.map(({ shown }) => shown),
    returned.filter((_, at) => !marked[at] && !isNew[at]),
  ]
  const found = origins(before, after)
  if (left.some(({ stored }) => hidingForms.has(stored as object))) {
    const isCertain = certainty(
      known.map(({ shown }) => shown),
      returned,
    )
    if (found.some((from, to) => from !== undefined && !isCertain(before[from], after[to], from === to)))
      throw new Error(
        'objects in an array have fields that the schema does not know, and it is unclear which ones the function has kept. Copy them with { ...old }, give them an id, or remove and add in two updates',
      )
  }
  let next = 0
  return marked.map((view, at) => (isNew[at] ? undefined : (view ?? left[found[next++] ?? -1])))
}

/** A rebuilt element is known by its id, by a text that only it has, or by being unchanged. Equal numbers are often chance. */
function certainty(before: readonly unknown[], after: readonly unknown[]) {
  const textsOf = (element: unknown) => partsOf(element).filter(([, part]) => typeof part === 'string')
  const counts = new Map<string, number>()
  for (const element of [...before, ...after])
    for (const print of [element, ...textsOf(element)].map(fingerprint))
      counts.set(print, (counts.get(print) ?? 0) + 1)
  const isOnlyInBoth = (part: unknown) => counts.get(fingerprint(part)) === 2
  return (old: unknown, made: unknown, isInPlace: boolean): boolean =>
    Object(made) !== made ||
    identifierOf(made) !== '' ||
    textsOf(made).some((field) => fieldOf(old, field[0]) === field[1] && isOnlyInBoth(field)) ||
    (isSame(old, made) && ((isInPlace && after.length >= before.length) || isOnlyInBoth(made)))
}
