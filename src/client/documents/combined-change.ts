/**
 * Combines consecutive changes of one document into one change with the same effect.
 *
 * A node applies the operators of a change in the order of OPERATORS, whatever order the calls had. So the changes are
 * collected field by field, and the combination ends where that order would show:
 *
 *   increment a: 1, increment a: 2             →   increment a: 3
 *   add a: [x, y], remove a: [y, z]            →   remove a: [y, z], add a: [x]
 *   set a: 5, increment a: 2                   →   set a: 5, increment a: 2
 *   set a: 5, increment a: 2, set a: null      →   set a: null
 *   increment a: 2, set a: 5                   →   two changes: if `a` is a text, the first must be refused
 *
 * A combination that the node refuses does no harm, since the queue then sends its parts. But it must never succeed
 * where one of its parts would have been refused.
 */
import { isRemoval } from '../../common/values/removals.js'
import { jsonText, parseJson } from '../codecs.js'
import { canonicalText } from '../merges.js'
import { isObject, OPERATORS, type Operator } from './document-change.js'

/** A combination grows until its parts have this much JSON, which is far below the limit of a change. */
const MAX_COMBINED_CHARS = 256 * 1024

/** Stands for an argument that is an object: the operator goes on in the fields below. */
const BELOW = Symbol()

/** The members of `add` or `remove`, by their canonical text. */
type Members = Map<string, unknown>

/** The argument that each operator has for one field. */
interface Field {
  replace?: unknown
  set?: unknown
  increment?: number | typeof BELOW
  remove?: Members | typeof BELOW
  add?: Members | typeof BELOW
  readonly fields: Map<string, Field>
}

/**
 * The combination of the first `count` changes, which are as many as combine. All are JSON texts that have passed
 * `checkOperators`.
 */
export function combine(texts: readonly string[]): { text: string; count: number } {
  if (texts.length === 1) return { text: texts[0]!, count: 1 }
  const root: Field = { fields: new Map() }
  let chars = 0
  const end = texts.findIndex((text) => {
    chars += text.length
    if (chars > MAX_COMBINED_CHARS) return true
    const change = parseJson(text) as Partial<Record<Operator, object>>
    return !OPERATORS.every((operator) => !change[operator] || takeFields(root, operator, change[operator]))
  })
  // A part of the change that did not fit is in `root`, so begin again without it.
  if (end >= 0) return combine(texts.slice(0, end || 1))
  const change = OPERATORS.map((operator) => [operator, argumentOf(root, operator)])
  const combined = Object.fromEntries(change)
  // A value that a later change removes must still create a missing document.
  const creator = isRemoval(combined) ? texts.findLastIndex((text) => !isRemoval(JSON.parse(text))) : -1
  return creator < 0
    ? { text: jsonText(combined), count: texts.length }
    : combine(texts.slice(0, Math.min(creator + 1, texts.length - 1)))
}

/** `known`: see `mayBeRefused`. */
function takeFields(parent: Field, operator: Operator, argument: object, known?: unknown): boolean {
  parent[operator] = BELOW
  return Object.entries(argument).every(([name, inner]) => {
    if (!parent.fields.has(name)) parent.fields.set(name, { fields: new Map() })
    return take(parent.fields, name, operator, inner, knownBelow(known, name))
  })
}

/** Adds a later argument for one of the `fields`. False if no single change says both. */
function take(
  fields: Field['fields'],
  name: string,
  operator: Operator,
  argument: unknown,
  known: unknown,
): boolean {
  const field = fields.get(name)!
  const { set, increment, remove, add } = field
  const goesBelow = isObject(argument)
  if (operator === 'replace' || (operator === 'set' && !goesBelow)) {
    fields.set(name, { [operator]: argument, fields: new Map() })
    return !mayBeRefused(field, known)
  }
  if (operator === 'set') {
    // No merge patch says "remove this field, then make it an object". And it would give an earlier operator its object.
    const fits = set === undefined ? !mayBeRefused(field, known) : set === BELOW
    return fits && takeFields(field, operator, argument as object, knownAfterSet(field, known))
  }
  // These three must agree on the type of the field.
  const earlier = increment ?? remove ?? add
  if (earlier !== undefined && (earlier === BELOW) !== goesBelow) return false
  if (goesBelow) return takeFields(field, operator, argument)
  if (operator === 'increment') {
    if (typeof argument !== 'number' || (remove ?? add)) return false
    field.increment = ((increment as number) ?? 0) + argument
    // Sums of fractions depend on their order.
    return increment === undefined || [increment, argument, field.increment].every(Number.isSafeInteger)
  }
  if (!Array.isArray(argument) || increment !== undefined) return false
  field[operator] ??= new Map()
  for (const member of argument) {
    const text = canonicalText(member)
    ;(field.add as Members | undefined)?.delete(text)
    ;(field[operator] as Members).set(text, member)
  }
  return true
}

/**
 * True unless the field's `increment`, `remove` and `add` are certain to fit, so that a later value may replace them.
 * `known`: what earlier operators have left in the field; null if it is missing, undefined if they do not tell.
 */
function mayBeRefused(field: Field, known: unknown): boolean {
  const argument = field.increment ?? field.remove ?? field.add
  if (argument === undefined) return false
  const value = knownAfterSet(field, known)
  if (argument === BELOW)
    return (
      !(field.set === BELOW || value === null || isObject(value)) ||
      [...field.fields].some(([name, inner]) => mayBeRefused(inner, knownBelow(value, name)))
    )
  if (field.set === BELOW) return true
  if (argument instanceof Map) return value !== null && !Array.isArray(value)
  return (value !== null && typeof value !== 'number') || !Number.isSafeInteger((value ?? 0) + argument)
}

/** A `set` that goes below is left to the fields there. */
function knownAfterSet({ replace, set }: Field, known: unknown): unknown {
  if (set !== undefined && set !== BELOW) return set
  return replace === undefined ? known : replace
}

function knownBelow(known: unknown, name: string): unknown {
  if (known === undefined) return undefined
  return isObject(known) && Object.hasOwn(known, name) ? known[name] : null
}

function argumentOf(field: Field, operator: Operator): unknown {
  const argument = field[operator]
  if (argument !== BELOW) return argument instanceof Map ? [...argument.values()] : argument
  return Object.fromEntries([...field.fields].map(([name, inner]) => [name, argumentOf(inner, operator)]))
}
