/** Generates schemas, each in Zod and in Valibot, with stored values and what docs/develop/schemas.md lets a backfill make of them. */
import * as v from 'valibot'
import { z } from 'zod'
import type { Any, Dice } from './dice.js'

export type Path = (string | number)[]

/** A part of a value that a program may edit. */
export interface Spot {
  readonly path: Path
  /** Values that read as themselves there. None for an array, whose elements are edited. */
  readonly values?: readonly unknown[]
}

export interface Sample {
  readonly stored: Any
  /** After `normalize: true`. */
  readonly filled: Any
  /** After a `normalize` that names the field. */
  readonly named: Any
  readonly spots: Spot[]
}

export interface Shape {
  readonly title: string
  readonly zod: () => Any
  readonly valibot: () => Any
  sample(dice: Dice, path: Path): Sample
}

/** A case is the stored, filled and named value. Each defaults to the one before it. */
function leaf(title: string, zod: Any, valibot: Any, values: unknown[], ...cases: unknown[][]): Shape {
  const sample = (dice: Dice, path: Path) => {
    const possible = cases.filter(([stored]) => stored !== undefined || typeof path.at(-1) === 'string')
    const [stored, filled = stored, named = filled] = dice.pick(possible)
    return { stored, filled, named, spots: values.length > 0 ? [{ path, values }] : [] }
  }
  return { title, zod: () => zod, valibot: () => valibot, sample }
}

function transformed(
  title: string,
  read: (stored: Any) => unknown,
  values: unknown[],
  ...cases: unknown[][]
): Shape {
  const type = typeof cases[0]![0] as 'string'
  return leaf(
    title,
    z[type]().transform(read),
    v.pipe({ string: v.string, number: v.number }[type](), v.transform(read)),
    values,
    ...cases,
  )
}

const MAY = '2026-05-01T00:00:00.000Z'
const FALLBACK = { type: 'a', size: 0 } as const
const LEAVES = [
  leaf('text', z.string(), v.string(), ['new'], ['a'], ['b'], ['A']),
  leaf(
    'default',
    z.number().default(1),
    v.optional(v.number(), 1),
    [1, 8],
    [undefined, 1],
    [undefined, 1],
    [1],
    [2],
  ),
  leaf('nullable', z.string().nullable(), v.nullable(v.string()), [null, 'new'], [null], ['a']),
  leaf(
    'email',
    z.string().trim().toLowerCase(),
    v.pipe(v.string(), v.trim(), v.toLowerCase()),
    ['new'],
    [' Ann', 'ann'],
    ['ann'],
    ['BOB', 'bob'],
  ),
  leaf(
    'vat',
    z.literal([0.07, 0.19]).catch(0.19),
    v.fallback(v.picklist([0.07, 0.19]), 0.19),
    [0.07],
    [0.16, 0.16, 0.19],
    [0.07],
    [0.19],
  ),
  leaf(
    'language',
    z.enum(['C', 'Go']).catch('C'),
    v.fallback(v.picklist(['C', 'Go']), 'C'),
    ['Go'],
    ['C#', 'C#', 'C'],
    ['c', 'C'],
    ['Go'],
  ),
  leaf(
    'number',
    z.coerce.number(),
    v.pipe(v.any(), v.transform(Number)),
    [8],
    ['1.50', 1.5],
    [2],
    ['', '', 0],
    ['0.10000000000000000001', '0.10000000000000000001', 0.1],
  ),
  leaf(
    'boolean',
    z.coerce.boolean(),
    v.pipe(v.any(), v.transform(Boolean)),
    [false],
    [1, true],
    ['false', 'false', true],
    [false],
  ),
  leaf(
    'date',
    z.coerce.date(),
    v.pipe(
      v.any(),
      v.transform((time) => new Date(time)),
    ),
    [new Date(8)],
    [MAY],
    ['2026-05-01T02:00:00+02:00', MAY],
    ['2026-04-31', '2026-04-31', MAY],
  ),
  leaf(
    'either',
    z.union([z.number(), z.string().trim()]),
    v.union([v.number(), v.pipe(v.string(), v.trim())]),
    [8, 'new'],
    [1],
    ['a ', 'a'],
  ),
  leaf(
    'fallback object',
    z
      .discriminatedUnion('type', [z.object({ type: z.literal('a'), size: z.number() })])
      .catch(() => ({ ...FALLBACK })),
    v.fallback(v.variant('type', [v.object({ type: v.literal('a'), size: v.number() })]), () => ({
      ...FALLBACK,
    })),
    [],
    [{ type: 'a', size: 3 }],
    [{ type: 'b', size: 7 }, undefined, FALLBACK],
  ),
  transformed('seconds', (seconds) => seconds * 1_000, [], [5], [7]),
  transformed('rounded', Math.round, [8], [1.4, 1.4, 1], [2]),
  transformed('digits', (text) => text.replace(/\D/g, ''), ['8'], ['1-2', '1-2', '12'], ['3']),
  transformed('split', (text) => text.split(','), [], ['x,y'], ['z']),
]

const mapped = <From>(fields: Record<string, From>, map: (field: From, name: string) => unknown): Any =>
  Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, map(field, name)]))

const withTotal = (object: Any) => ({ ...object, total: 2 * object.price })

/** It may have an id, a field that the schema does not know, and a computed `total`, whose stored value it reads or not. */
export function objectShape(dice: Dice, depth: number): Shape {
  const fields = Object.fromEntries(
    dice.some(1, 3, () => [dice.pick(['a', 'b', 'c']), shapeOf(dice, depth - 1)]),
  )
  const total = dice.pick([undefined, undefined, 'unread', 'declared'])
  const hasId = dice.oneIn(2)
  const entries = (library: Any, of: 'zod' | 'valibot') => ({
    ...mapped(fields, (shape: Shape) => shape[of]()),
    ...(hasId && { id: library.number() }),
    ...(total && { price: library.number() }),
    ...(total === 'declared' && { total: library.optional(library.number()) }),
  })
  const read = total ? withTotal : undefined
  return {
    title: `{${Object.keys(fields).map((name) => `${name}: ${fields[name]!.title}`)}${total ? `, total: ${total}` : ''}}`,
    zod: () => (read ? z.object(entries(z, 'zod')).transform(read) : z.object(entries(z, 'zod'))),
    valibot: () =>
      read ? v.pipe(v.object(entries(v, 'valibot')), v.transform(read)) : v.object(entries(v, 'valibot')),
    sample(dice, path) {
      const parts: Record<string, Sample> = mapped(fields, (shape: Shape, name) =>
        shape.sample(dice, [...path, name]),
      )
      const own = { ...(hasId && { id: dice.below(1e9) }), ...(total && { price: 3, total: 6 }) }
      const [hidden, old] = [
        dice.options(3, { hidden: ['p', 'q'] }),
        total && dice.pick([undefined, undefined, 6, 1]),
      ]
      return {
        stored: { ...mapped(parts, ({ stored }) => stored), ...own, ...hidden, total: old },
        filled: {
          ...mapped(parts, ({ filled }) => filled),
          ...own,
          ...hidden,
          ...(total === 'declared' && old && { total: old }),
        },
        named: { ...mapped(parts, ({ named }) => named), ...own },
        spots: [
          ...Object.values(parts).flatMap(({ spots }) => spots),
          ...(total ? [{ path: [...path, 'price'], values: [4] }] : []),
        ],
      }
    },
  }
}

function arrayShape(element: Shape): Shape {
  return {
    title: `${element.title}[]`,
    zod: () => z.array(element.zod()),
    valibot: () => v.array(element.valibot()),
    sample(dice, path) {
      const parts = Array.from({ length: dice.below(4) }, (_, at) => element.sample(dice, [...path, at]))
      const [stored, filled, named] = (['stored', 'filled', 'named'] as const).map((form) =>
        parts.map((part) => part[form]),
      )
      return { stored, filled, named, spots: [{ path }, { path }, ...parts.flatMap(({ spots }) => spots)] }
    },
  }
}

/** A union of an object with null, which may also be missing. */
function optionalShape(object: Shape): Shape {
  return {
    title: `${object.title}?`,
    zod: () => z.union([z.null(), object.zod()]).optional(),
    valibot: () => v.optional(v.union([v.null(), object.valibot()])),
    sample(dice, path) {
      const sample = dice.oneIn(5)
        ? { stored: null, filled: null, named: null, spots: [] }
        : object.sample(dice, path)
      const values = typeof path.at(-1) === 'string' ? [null, undefined] : [null]
      return { ...sample, spots: [{ path, values }, ...sample.spots] }
    },
  }
}

function shapeOf(dice: Dice, depth: number): Shape {
  if (depth <= 0 || dice.oneIn(3)) return dice.pick(LEAVES)
  return dice.pick([
    () => objectShape(dice, depth),
    () => optionalShape(objectShape(dice, depth)),
    () => arrayShape(objectShape(dice, depth)),
    () => arrayShape(shapeOf(dice, depth - 1)),
  ])()
}
