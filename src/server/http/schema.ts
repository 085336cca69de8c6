/** Schemas: the OpenAPI document shows them, and what a request brings as JSON is checked by the same ones. */

export type Json = Readonly<Record<string, unknown>>

/** A schema that the document has once, under this name; elsewhere it refers to it. */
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

export interface ObjectSchema<Always extends string> extends Json {
  readonly required: readonly Always[]
  readonly properties: Schemas
}

export const TEXT = { type: 'string' } as const
export const FLAG = { type: 'boolean' } as const
export const COUNT = { type: 'integer', minimum: 0 } as const
/** null: not known. */
export const AMOUNT = { type: ['number', 'null'], minimum: 0 } as const
export const BASE64URL = { type: 'string', pattern: '^[A-Za-z0-9_-]+$' } as const
export const TIME = { type: 'string', format: 'date-time' } as const

/** An object that has the first always, and the others sometimes. */
export function object<Always extends string = never>(
  always: Readonly<Record<Always, Schema>>,
  sometimes: Schemas = {},
): ObjectSchema<Always> {
  const required = Object.keys(always) as Always[]
  return { type: 'object', required, properties: { ...always, ...sometimes } }
}

/** The same with nothing beside them. */
export function closedObject<Always extends string = never>(
  always: Readonly<Record<Always, Schema>>,
  sometimes?: Schemas,
): ObjectSchema<Always> {
  return { ...object(always, sometimes), additionalProperties: false }
}

export function listOf(items: Schema, description?: string): Json {
  return { type: 'array', ...(description === undefined ? {} : { description }), items }
}

/** What the schema shows of an object: nothing that it does not name, and null for what should be there and is undefined. */
export function project<Always extends string>(
  { schema }: NamedSchema<ObjectSchema<Always>>,
  value: Readonly<Record<Always, unknown>>,
): unknown {
  return selected(schema, value)
}

function selected(schema: Schema, value: unknown): unknown {
  if (schema instanceof NamedSchema) return selected(schema.schema, value)
  const { properties, required, items } = schema as Partial<ObjectSchema<string>>
  if (Array.isArray(value) && hasProperties(items)) return value.map((item) => selected(items, item))
  if (properties === undefined || value === undefined) return value
  const entries = Object.entries(properties).map(([name, of]) => {
    const one = selected(of, (value as Json)[name])
    return [name, one === undefined && required?.includes(name) ? null : one]
  })
  return Object.fromEntries(entries)
}

/** Lists of numbers can be long, and are shown as they are. */
function hasProperties(items: unknown): items is Schema {
  return items instanceof NamedSchema || (items as Json | undefined)?.properties !== undefined
}

/** Is a value as its schema says? Not for objects: of a body each field is looked at by itself, and refused in a sentence of its own. */
export function fits(schema: Json, value: unknown): boolean {
  for (const keyword in schema) if (!CHECKS[keyword]!(value as never, schema[keyword] as never)) return false
  return true
}

/** What a keyword wants of a value. The type comes first in a schema, so those after it find a value of that type. */
const CHECKS: Readonly<Record<string, (value: never, wanted: never) => boolean>> = {
  type: isOfType,
  const: (value: unknown, wanted: unknown) => value === wanted,
  enum: (value: unknown, wanted: readonly unknown[]) => wanted.includes(value),
  anyOf: (value: unknown, schemas: readonly Json[]) => schemas.some((schema) => fits(schema, value)),
  minimum: (value: number, least: number) => value >= least,
  maximum: (value: number, most: number) => value <= most,
  minLength: (value: string, least: number) => value.length >= least,
  // What is bounded here is bounded in bytes.
  maxLength: (value: string, most: number) => Buffer.byteLength(value) <= most,
  pattern: (value: string, pattern: string) => new RegExp(pattern).test(value),
  items: (value: unknown, schema: Json) => !Array.isArray(value) || value.every((item) => fits(schema, item)),
  minItems: (value: readonly unknown[], least: number) => value.length >= least,
  maxItems: (value: readonly unknown[], most: number) => value.length <= most,
  // A time is read by whoever takes one.
  format: () => true,
  description: () => true,
}

function isOfType(value: unknown, type: string): boolean {
  if (type === 'null') return value === null
  if (type === 'array') return Array.isArray(value)
  return type === 'integer' ? Number.isInteger(value) : typeof value === type
}
