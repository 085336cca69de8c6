/** Builds JSON schemas that also tell the compiler the type of their values, so that a field is declared only once. */

export type Json = Readonly<Record<string, unknown>>

export interface SchemaOf<Value> extends Json {
  /** Never set: only `ValueOf` reads it. */
  readonly valueType?: Value
}

/** A schema that the OpenAPI document defines once and refers to by name. */
export class NamedSchema<Content extends Json = Json> {
  readonly name: string
  readonly schema: Content

  constructor(name: string, schema: Content) {
    this.name = name
    this.schema = schema
  }
}

export type Schema = Json | NamedSchema
export type Schemas = Readonly<Record<string, Schema>>

/** The type of the values that a schema describes. It is `unknown` for a schema that was written without these helpers. */
export type ValueOf<Of> =
  Of extends NamedSchema<infer Content>
    ? ValueOf<Content>
    : Of extends SchemaOf<infer Value>
      ? Value
      : unknown

export interface ObjectSchema<Value> extends SchemaOf<Value> {
  readonly required: readonly string[]
  readonly properties: Schemas
}

/** An optional field may be undefined, since JSON then leaves it out. */
type Fields<Always, Sometimes> = Merged<
  { readonly [Name in keyof Always]: ValueOf<Always[Name]> } & {
    readonly [Name in keyof Sometimes]?: ValueOf<Sometimes[Name]> | undefined
  }
>

/** Makes editors and the compiler's errors show plain fields. */
type Merged<Parts> = Parts extends object ? { [Name in keyof Parts]: Parts[Name] } : never

export const TEXT: SchemaOf<string> = { type: 'string' }
export const FLAG: SchemaOf<boolean> = { type: 'boolean' }
export const NUMBER: SchemaOf<number> = { type: 'number' }
export const INTEGER: SchemaOf<number> = { type: 'integer' }
export const COUNT: SchemaOf<number> = { type: 'integer', minimum: 0 }
export const FRACTION: SchemaOf<number> = { type: 'number', minimum: 0, maximum: 1 }
/** null: not known. */
export const AMOUNT: SchemaOf<number | null> = { type: ['number', 'null'], minimum: 0 }
export const BASE64URL: SchemaOf<string> = { type: 'string', pattern: '^[A-Za-z0-9_-]+$' }
export const TIME: SchemaOf<string> = { type: 'string', format: 'date-time' }
export const BYTES: Json = { type: 'string', format: 'binary' }

export function described<Value>(schema: SchemaOf<Value>, description: string | undefined): SchemaOf<Value> {
  return description === undefined ? schema : { ...schema, description }
}

/** An object with required and optional properties. */
export function object<Always extends Schemas, Sometimes extends Schemas = Record<never, Schema>>(
  always: Always,
  sometimes?: Sometimes,
): ObjectSchema<Fields<Always, Sometimes>> {
  return { type: 'object', required: Object.keys(always), properties: { ...always, ...sometimes } }
}

/** Like `object`, without additional properties. */
export const closedObject: typeof object = (always, sometimes) => ({
  ...object(always, sometimes),
  additionalProperties: false,
})

export function listOf<Item extends Schema>(
  items: Item,
  description?: string,
): SchemaOf<readonly ValueOf<Item>[]> {
  return described({ type: 'array', items }, description)
}

export function enumOf<const Word>(words: readonly Word[], description?: string): SchemaOf<Word> {
  return described({ enum: words }, description)
}

export function keyOf<Word extends string>(
  table: Record<Word, unknown>,
  description?: string,
): SchemaOf<Word> {
  return enumOf(Object.keys(table) as Word[], description)
}

/** The schema must have one `type`, or a name. */
export function orNull<Of extends Schema>(schema: Of, description?: string): SchemaOf<ValueOf<Of> | null> {
  const nullable: Json =
    schema instanceof NamedSchema
      ? { oneOf: [{ type: 'null' }, schema] }
      : { ...schema, type: [schema.type, 'null'] }
  return described<never>(nullable, description)
}
