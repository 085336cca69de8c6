/** A change of a document: its operators, and their types. */
import { isFields } from '../../common/values/realms.js'
import { RotundaError } from '../errors.js'
import { badArgument } from '../options/arguments.js'
import type { Primitive } from '../schemas/types.js'

/** Where a document has no type, an operator may name any field. */
interface AnyFields<Leaf> {
  readonly [field: string]: Leaf | AnyFields<Leaf> | undefined
}

/** JSON would give these back as something else, so a write refuses them. */
type NotJson = Date | bigint | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | Uint8Array

/** The compiler's error for such a value shows this name. As an interface, it could not be written into a program's declarations. */
type JsonHasNoSuchValue = {
  readonly 'store a string or a number instead': never
}

/** A type as a document can hold it: no value fits where it has a Date, Map, Set or bytes, or a bigint that cannot be a number. */
export type Json<Value, Union = Value> = Value extends NotJson
  ? [Value, number] extends [bigint, Union]
    ? Value
    : JsonHasNoSuchValue
  : Value extends Primitive
    ? Value
    : Value extends readonly (infer Member)[]
      ? Value extends unknown[]
        ? Json<Member>[]
        : readonly Json<Member>[]
      : Value extends object
        ? { [Field in keyof Value]: Json<Value[Field]> }
        : Value

/** A JSON merge patch (RFC 7396) of a value: objects are patched field by field, and `null` removes a field. */
export type MergePatch<Value> = Value extends Primitive | NotJson | JsonHasNoSuchValue
  ? Value
  : Value extends readonly (infer Member)[]
    ? readonly Member[]
    : Value extends object
      ? { readonly [Field in keyof Value]?: MergePatch<Value[Field]> | null | undefined }
      : Value

/** The numbers of a value, each with an amount. */
export type Increments<Value> = unknown extends Value
  ? number | AnyFields<number>
  : Value extends number
    ? number
    : Value extends Primitive | readonly unknown[] | NotJson
      ? never
      : Value extends object
        ? { readonly [Field in keyof Value]?: Increments<Value[Field]> | undefined }
        : never

/** The arrays of a value, each with some members. */
export type Members<Value> = unknown extends Value
  ? readonly unknown[] | AnyFields<readonly unknown[]>
  : Value extends readonly (infer Member)[]
    ? readonly Member[]
    : Value extends Primitive | NotJson
      ? never
      : Value extends object
        ? { readonly [Field in keyof Value]?: Members<Value[Field]> | undefined }
        : never

/** Each operator mirrors the document, down to the fields that it changes. They are applied in this order. */
export interface Change<Document> {
  /** Gives each named field exactly this value: what was below it goes, and `null` is stored as a value. */
  readonly replace?: { readonly [Field in keyof Document]?: Document[Field] | undefined } | undefined
  /** Sets fields, and removes those that are `null`. Of two concurrent values the later one stays. */
  readonly set?: MergePatch<Document> | undefined
  /** Adds to numbers, from 0 if the field is missing. Concurrent increments all count. */
  readonly increment?: Increments<Document> | undefined
  /** Removes members from sets. A member that is added concurrently stays. */
  readonly remove?: Members<Document> | undefined
  /** Adds members to sets, which are shown as arrays. */
  readonly add?: Members<Document> | undefined
}

export const OPERATORS = ['replace', 'set', 'increment', 'remove', 'add'] as const
export type Operator = (typeof OPERATORS)[number]

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Throws a TypeError unless these are operators. The node checks what is in them. */
export function checkOperators(change: unknown): void {
  const wanted = 'a change is an object with replace, set, increment, add or remove'
  if (!isObject(change)) throw badArgument(wanted)
  for (const [name, fields] of Object.entries(change)) {
    if (!OPERATORS.includes(name as Operator)) throw badArgument(`${wanted}, not ${name}`)
    if (fields !== undefined && !isObject(fields))
      throw badArgument(`${name} takes an object that mirrors the document`)
  }
}

/** One field that an operator changes. */
export interface Operand {
  readonly operator: Operator
  readonly path: readonly string[]
  /** An object only in `replace`, or if it is empty. */
  readonly argument: unknown
}

/** In the order in which they are applied. Throws BAD_PARAM, as a node would. */
export function operandsOf(change: Partial<Record<Operator, unknown>>): Operand[] {
  const below = (operator: Operator, mirror: unknown, above: readonly string[]): Operand[] =>
    Object.entries(mirror ?? {}).flatMap(([name, argument]) => {
      const path = [...above, name]
      if (argument === undefined) return []
      const inner = operator !== 'replace' && isFields(argument) ? below(operator, argument, path) : []
      if (inner.length > 0) return inner
      const fits = operator === 'increment' ? typeof argument === 'number' : Array.isArray(argument)
      if (fits || operator === 'replace' || operator === 'set' || isFields(argument))
        return [{ operator, path, argument }]
      const message = `${operator} takes ${operator === 'increment' ? 'a number' : 'an array'} for ${path.join('.')}; nothing was written`
      throw new RotundaError({ code: 'BAD_PARAM', message })
    })
  return OPERATORS.flatMap((operator) => below(operator, change[operator], []))
}
