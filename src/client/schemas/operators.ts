/** A change through a schema is the update that applies its operators to the value that reads show. This is its function. */
import { isSet } from '../../common/values/realms.js'
import { keepsValue } from '../../common/values/same-value.js'
import type { Operand } from '../documents/document-change.js'
import { RotundaError } from '../errors.js'
import { type Accepted, Refusal, type Run } from './schema-runner.js'
import {
  fingerprint,
  isFields,
  isSame,
  isWithin,
  jsonTree,
  keepsGiven,
  nameOf,
  partAt,
  withPart,
} from './trees.js'

/** What the schema makes of a value that the function might return. */
type Read = (value: unknown) => Promise<Run>

const printOf = (value: unknown) => fingerprint(jsonTree(value))

function wrongType({ operator, path }: Operand): RotundaError {
  const message = `${nameOf(path)} has a type that ${operator} cannot change; nothing was written`
  return new RotundaError({ code: 'WRONG_TYPE', message })
}

/** `start` is the value that `increment`, `remove` and `add` have found, with its defaults. Throws WRONG_TYPE, as a node would. */
export async function applied(operands: readonly Operand[], shown: unknown, read: Read) {
  const start = await withDefaults(operands.reduce(prepared, shown ?? {}), operands, read)
  let value = start
  for (const operand of operands) {
    const { operator, path, argument } = operand
    const old = partAt(value, path) ?? undefined
    if (operator === 'replace' || operator === 'set' || isFields(argument)) continue
    if (operator === 'increment') {
      const sum = typeof (old ?? 0) === 'number' ? Number(old ?? 0) + Number(argument) : Number.NaN
      if (!(Math.abs(sum) <= Number.MAX_SAFE_INTEGER)) throw wrongType(operand)
      value = withPart(value, path, sum)
    } else if (old !== undefined || operator === 'add') {
      if (old !== undefined && !Array.isArray(old) && !isSet(old)) throw wrongType(operand)
      const elements = await withMembers(value, [...(old ?? [])], operand, read)
      value = withPart(value, path, isSet(old) ? new Set(elements) : elements)
    }
  }
  return { start, value }
}

/** Applies `replace` and `set`, and makes the objects on the way to the operands of the others. */
function prepared(value: unknown, operand: Operand): unknown {
  const { operator, path, argument } = operand
  const old = partAt(value, path)
  if (operator === 'replace') return withPart(value, path, argument)
  // A merge patch makes the objects on its way, also to a field that it removes.
  if (operator === 'set')
    return isFields(argument) && isFields(old) ? value : withPart(value, path, argument ?? undefined)
  const parent = isFields(argument) ? path : path.slice(0, -1)
  if (parent.some((_, at) => !isFields(partAt(value, parent.slice(0, at + 1)) ?? {})))
    throw wrongType(operand)
  return operator === 'remove' || isFields(partAt(value, parent)) ? value : withPart(value, parent, {})
}

/** An operator that meets a missing field builds on its default. A required field that `set` has removed becomes null. */
async function withDefaults(given: unknown, operands: readonly Operand[], read: Read): Promise<unknown> {
  let value = given
  let open = operands.filter(({ path }) => partAt(value, path) === undefined)
  if (open.length === 0) return value
  let run = await read(value)
  if (run.reason !== undefined) {
    const { paths } = run
    const named = open.filter(({ path }) => paths.some((one) => isSame(one, path)))
    // A union names only the object that lacks the field.
    const required = named[0] ? named : open.filter(({ path }) => paths.some((one) => isWithin(path, one)))
    let trial = value
    for (const { operator, path, argument } of required) {
      if (operator === 'set') value = withPart(value, path, null)
      if (operator !== 'remove') trial = withPart(trial, path, argument)
    }
    open = open.filter((operand) => !required.includes(operand))
    run = await read(trial)
  }
  for (const { operator, path } of open) {
    const shown = run.reason === undefined && operator !== 'set' ? partAt(run.output, path) : undefined
    if (shown !== undefined) value = withPart(value, path, shown)
  }
  return value
}

/** A member stands for the elements that read as it would: 'Red' for 'red', or an object for the one with its defaults. */
async function withMembers(
  value: unknown,
  elements: unknown[],
  operand: Operand,
  read: Read,
): Promise<unknown[]> {
  const { operator, path } = operand
  const prints = new Set(elements.map(printOf))
  const members = operand.argument as unknown[]
  const others = members.filter((member) => !prints.has(printOf(member)))
  let tidied = others
  // The schema may ask for a number of elements.
  for (const head of others.length > 0 ? [[], elements.slice(others.length), elements] : []) {
    const run = await read(withPart(value, path, [...head, ...others])).catch(() => undefined)
    if (!run || run.reason !== undefined) continue
    const shown = jsonTree(partAt(run.output, path))
    if (Array.isArray(shown) && shown.length === head.length + others.length)
      tidied = shown.slice(head.length)
    break
  }
  if (operator === 'add') {
    const isNew = (print: string) => !prints.has(print) && !!prints.add(print)
    // A schema that sorts them gives them in another order.
    const added = tidied.filter((one) => isNew(printOf(one)))
    return [...elements, ...(added.length === others.length ? others : added)]
  }
  const found = tidied.filter((one) => prints.has(printOf(one)))
  if (found.some((one) => !others.some((member) => keepsGiven(member, one))))
    throw new Refusal(
      `the schema reads an element to remove from ${nameOf(path)} as another one. Give it as reads show it`,
    )
  const gone = new Set([...members, ...found].map(printOf))
  return elements.filter((element) => !gone.has(printOf(element)))
}

/** Refuses a change whose operators would resolve without their effect. `returned` is the result of `applied`. */
export function checkEffects(
  operands: readonly Operand[],
  before: Accepted,
  returned: unknown,
  after: Accepted,
): void {
  for (const { operator, path, argument } of operands) {
    const [stored, old, given, kept, now] = [
      before.input,
      before.output,
      returned,
      after.input,
      after.output,
    ].map((value) => partAt(value, path))
    // A default that is not stored may have been another in the caller's read, as a generated id is.
    const mayBeMeant = (one: unknown) => [argument].flat().some((member) => keepsValue(one, jsonTree(member)))
    if (
      operator === 'remove' &&
      Array.isArray(stored) &&
      isSame(old, given) &&
      stored.some((one, at) => !isSame(one, partAt(old, [at])) && mayBeMeant(one))
    )
      throw new Refusal(
        `it is unclear which element to remove from ${nameOf(path)}, since reads show it otherwise than it is stored. Run migrate(), and name it as reads show it`,
      )
    // A schema that coerces would make 1970 or 0 of the null that stands for a removed field.
    if (operator === 'set' && given === null && (now ?? null) !== null)
      throw new Refusal(`the schema requires ${nameOf(path)}, and takes null for another value`)
    const removes = operator === 'remove' || argument === null
    if (old === undefined && now === undefined && (kept !== undefined || !removes))
      throw new Refusal(
        `the schema drops ${nameOf(path)}. Name the field as reads show it, or ${removes ? 'remove it through a bucket without the schema' : 'give it in an update'}`,
      )
  }
}
