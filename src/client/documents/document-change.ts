/** A change of a document: its operators, and their types. */
import { badArgument } from '../options/arguments.js'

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

/** A type as a document can hold it: no value fits where it has a Date, bigint, Map, Set or bytes. */
export type Json<Value> = Value extends NotJson
  ? JsonHasNoSuchValue
  : Value extends string | number | boolean
    ? Value
    : Value extends readonly (infer Member)[]
      ? Value extends unknown[]
        ? Json<Member>[]
        : readonly Json<Member>[]
      : Value extends object
        ? { [Field in keyof Value]: Json<Value[Field]> }
        : Value

/** A JSON merge patch (RFC 7396) of a value: objects are patched field by field, and `null` removes a field. */
export type MergePatch<Value> = Value extends NotJson | JsonHasNoSuchValue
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
    : Value extends readonly unknown[] | NotJson
      ? never
      : Value extends object
        ? { readonly [Field in keyof Value]?: Increments<Value[Field]> | undefined }
        : never

/** The arrays of a value, each with some members. */
export type Members<Value> = unknown extends Value
  ? readonly unknown[] | AnyFields<readonly unknown[]>
  : Value extends readonly (infer Member)[]
    ? readonly Member[]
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
