/** The same building blocks of a schema in four libraries. */
import { type } from 'arktype'
import * as Effect from 'effect/Effect'
import * as S from 'effect/Schema'
import * as Transformation from 'effect/SchemaTransformation'
import * as v from 'valibot'
import { z } from 'zod'
import type { Any } from './dice.js'

type Step = (value: Any) => Any

export interface Library {
  readonly text: Any
  readonly number: Any
  array(element: Any): Any
  /** It drops unknown fields. */
  object(fields: Any): Any
  withDefault(field: Any, make: () => unknown): Any
  /** With `encode` it is a codec, where the library has them. */
  converted(from: Any, decode: Step, encode?: Step): Any
  refined(from: Any, holds: Step): Any
  /** The library's own way to a class, and to a Standard Schema. */
  record?(fields: Any): Any
  standard?(schema: Any): Any
}

const ark: Any = type

export const LIBRARIES: Record<string, Library> = {
  zod: {
    text: z.string(),
    number: z.number(),
    array: z.array,
    object: z.object,
    withDefault: (field, make) => field.prefault(make),
    converted: (from, decode, encode) =>
      encode ? z.codec(from, z.any(), { decode, encode }) : from.transform(decode),
    refined: (from, holds) => from.refine(holds),
  },
  valibot: {
    text: v.string(),
    number: v.number(),
    array: v.array,
    object: v.object,
    withDefault: v.optional,
    converted: (from, decode) => v.pipe(from, v.transform(decode)),
    refined: (from, holds) => v.pipe(from, v.check(holds)),
  },
  arktype: {
    text: ark('string'),
    number: ark('number'),
    array: (element) => element.array(),
    object: (fields) => ark({ '+': 'delete', ...fields }),
    withDefault: (field, make) => field.default(make),
    converted: (from, decode) => from.pipe((value: unknown) => decode(value)),
    refined: (from, holds) => from.narrow(holds),
  },
  effect: {
    text: S.String,
    number: S.Number,
    array: S.Array,
    object: S.Struct,
    withDefault: (field, make) => field.pipe(S.withDecodingDefaultKey(Effect.sync(make))),
    converted: (from, decode, encode = (value) => value) =>
      from.pipe(S.decodeTo(S.Any, Transformation.transform({ decode, encode }))),
    refined: (from, holds) => from.check(S.makeFilter(holds)),
    record: (fields) => class extends (S.Class as Any)('Row')(fields) {},
    standard: S.toStandardSchemaV1,
  },
}
