/**
 * Restates schemas for the generators of typed clients. They take a schema without `type` for any value, a number
 * without `format` for 32 bits, and a union for a class of its own, which they cannot put into a URL.
 */
import { FLAG, type Json, NamedSchema, type Schema, type Schemas, TEXT } from './schema.js'

const INT32_MAX = 2 ** 31 - 1

/**
 * Adds types and formats at every depth; named schemas are left as they are. Only the objects of requests stay closed,
 * because a client must outlast an upgrade that adds a field to an answer.
 */
export function typed(schema: Schema, isOfRequest = false): Schema {
  if (schema instanceof NamedSchema) return schema
  const result: Record<string, unknown> = { ...withoutNullUnion(withType(schema)) }
  const inner = (part: Schema) => typed(part, isOfRequest)
  if (!isOfRequest) result.additionalProperties ||= undefined
  result.format ??= formatOf(result)
  for (const keyword of ['items', 'additionalProperties'])
    if (typeof result[keyword] === 'object') result[keyword] = inner(result[keyword] as Schema)
  for (const keyword of ['anyOf', 'oneOf', 'allOf'])
    result[keyword] = (result[keyword] as Schema[] | undefined)?.map(inner)
  result.properties &&= Object.fromEntries(
    Object.entries(result.properties as Schemas).map(([name, property]) => [name, inner(property)]),
  )
  return result
}

function withType(schema: Json): Json {
  const values = 'const' in schema ? [schema.const] : (schema.enum as unknown[] | undefined)
  if (values === undefined || schema.type !== undefined) return schema
  const type = typeof values.find((value) => value !== null)
  // A constant flag becomes an enum in Java, which does not compile.
  if (type === 'boolean') return { ...FLAG, description: schema.description }
  return { type: values.includes(null) ? [type, 'null'] : type, ...schema }
}

/** Turns "any of X and null" into a nullable X. */
function withoutNullUnion(schema: Json): Json {
  const { anyOf, ...rest } = schema
  const [first, second, third] = (anyOf ?? []) as Json[]
  if (second?.type !== 'null' || third !== undefined || first instanceof NamedSchema) return schema
  const value = withType(first!)
  if (Array.isArray(value.anyOf)) return { ...rest, anyOf: [...value.anyOf, second] }
  const words = value.enum as unknown[] | undefined
  return { ...value, ...rest, type: [value.type, 'null'], enum: words && [...words, null] }
}

function formatOf({ type, maximum, contentEncoding }: Json): string | undefined {
  const types = [type].flat()
  if (types.includes('integer')) return Number(maximum) <= INT32_MAX ? 'int32' : 'int64'
  if (types.includes('number')) return 'double'
  return contentEncoding === 'base64' ? 'byte' : undefined
}

/** The description and the one type of a query parameter. A choice between words and numbers is a text. */
export function typedParameter(description: string, { default: given, ...schema }: Json): Json {
  // Generated clients send every default, which a request of another kind at the same route would refuse.
  const said = String(given ?? '') === '' ? description : `${description} Default: ${given}.`
  if (Array.isArray(schema.anyOf))
    return { description: `${said} It takes ${schema.anyOf.map(inWords).join(' or ')}.`, schema: TEXT }
  return { description: said, schema }
}

function inWords({ const: word, enum: words, minimum, maximum }: Json): string {
  return minimum === undefined ? [words ?? word].flat().join(', ') : `a number from ${minimum} to ${maximum}`
}
