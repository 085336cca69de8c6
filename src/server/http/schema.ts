/** The JSON schemas of routes make the OpenAPI document, select the fields of answers, and validate requests. */

import {
  BASE64URL,
  described,
  type Json,
  NamedSchema,
  type ObjectSchema,
  object,
  type Schema,
  TEXT,
} from '../../common/json-schema.js'

export * from '../../common/json-schema.js'

/** A key in a transaction, or in its error. */
export const TRANSACTION_KEY = new NamedSchema(
  'TransactionKey',
  object(
    {},
    {
      bucket: TEXT,
      key: TEXT,
      bucket64: described(BASE64URL, 'Instead of bucket: any bytes, in base64url.'),
      key64: described(BASE64URL, 'Instead of key: any bytes, in base64url.'),
    },
  ),
)

/** Keeps only the properties that the schema names. Required ones that are undefined become null. */
export function project<Value>(
  { schema }: NamedSchema<ObjectSchema<Value>>,
  value: NoInfer<{ readonly [Name in keyof Value]: unknown }>,
): Value {
  return selected(schema, value) as Value
}

function selected(schema: Schema, value: unknown): unknown {
  if (schema instanceof NamedSchema) return selected(schema.schema, value)
  const { properties, required, items } = schema as Partial<ObjectSchema<unknown>>
  if (Array.isArray(value) && hasProperties(items)) return value.map((item) => selected(items, item))
  if (properties === undefined || value === undefined) return value
  const entries = Object.entries(properties).map(([name, of]) => {
    const one = selected(of, (value as Json)[name])
    return [name, one === undefined && required?.includes(name) ? null : one]
  })
  return Object.fromEntries(entries)
}

/** Lists of numbers can be long, so they are not copied. */
function hasProperties(items: unknown): items is Schema {
  return items instanceof NamedSchema || (items as Json | undefined)?.properties !== undefined
}

/** Validates a value. Objects are not supported: bodies are checked field by field, each with its own message. */
export function fits(schema: Json, value: unknown): boolean {
  for (const keyword in schema) if (!CHECKS[keyword]!(value as never, schema[keyword] as never)) return false
  return true
}

/** A check for each keyword. `type` must come first in a schema, because the others rely on it. */
const CHECKS: Readonly<Record<string, (value: never, wanted: never) => boolean>> = {
  type: isOfType,
  const: (value: unknown, wanted: unknown) => value === wanted,
  enum: (value: unknown, wanted: readonly unknown[]) => wanted.includes(value),
  anyOf: (value: unknown, schemas: readonly Json[]) => schemas.some((schema) => fits(schema, value)),
  minimum: (value: number, least: number) => value >= least,
  maximum: (value: number, most: number) => value <= most,
  minLength: (value: string, least: number) => value.length >= least,
  // Our limits are in bytes.
  maxLength: (value: string, most: number) => Buffer.byteLength(value) <= most,
  pattern: (value: string, pattern: string) => new RegExp(pattern).test(value),
  items: (value: unknown, schema: Json) => !Array.isArray(value) || value.every((item) => fits(schema, item)),
  minItems: (value: readonly unknown[], least: number) => value.length >= least,
  maxItems: (value: readonly unknown[], most: number) => value.length <= most,
  // Fields that take a time parse it themselves.
  format: () => true,
  description: () => true,
}

function isOfType(value: unknown, type: string): boolean {
  if (type === 'null') return value === null
  if (type === 'array') return Array.isArray(value)
  return type === 'integer' ? Number.isInteger(value) : typeof value === type
}
