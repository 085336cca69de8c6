/** The kinds of field and of object from which rule-play.ts builds its schemas. */
import type { Any } from './dice.js'
import type { Library } from './libraries.js'

export interface FieldKind {
  schema(library: Library): Any
  /** Undefined stands for a missing field. */
  readonly inputs: readonly Any[]
  /** The schema gives its output back unchanged. */
  readonly isOrdinary: boolean
}

interface ObjectKind {
  schema(library: Library, fields: Any): Any
  readonly isOrdinary: boolean
  /** An input as an older release has stored it. */
  older?(input: Any): Any
}

/** What an instance holds in private, for the model's eyes only. */
export const privateState = new WeakMap<object, Any>()

class Wrapper {
  constructor(state: unknown) {
    privateState.set(this, state)
  }
}
class Secret extends Wrapper {
  toJSON() {
    return '***'
  }
}
class Euros extends Wrapper {
  toJSON() {
    return privateState.get(this) / 100
  }
}

const field = (schema: FieldKind['schema'], ...inputs: unknown[]): FieldKind => ({
  schema,
  inputs,
  isOrdinary: true,
})
const converted = (decode: (input: Any) => unknown, ...inputs: unknown[]) =>
  field((of) => of.converted(typeof inputs[0] === 'string' ? of.text : of.number, decode), ...inputs)

/** As with the present time, two reads may or may not get the same default. */
function slowClock(): () => number {
  let reads = 0
  return () => 1_000 + (reads++ >> 2)
}

const ORDINARY_FIELDS: Record<string, FieldKind> = {
  text: field((of) => of.text, 'a', 'B'),
  number: field((of) => of.number, 1, 2),
  credits: field((of) => of.withDefault(of.number, () => 100), undefined, 100, 7),
  now: field((of) => of.withDefault(of.number, slowClock()), undefined, 5, 6),
  roles: field(
    (of) => of.withDefault(of.array(of.text), () => ['member']),
    undefined,
    ['member'],
    ['a', 'b'],
  ),
  lower: converted((text) => text.toLowerCase(), 'ann', 'Ann', 'bob'),
  fallback: converted((role) => (role === 'editor' ? role : 'viewer'), 'viewer', 'billing', 'editor'),
  date: converted((text) => new Date(text), '2026-05-01T00:00:00.000Z', '2026-06-01T02:00:00+02:00'),
  time: converted((ms) => new Date(ms), 5, 1e12),
  url: converted((text) => new URL(text), 'https://a.example/', 'HTTPS://B.example'),
  set: field((of) => of.converted(of.array(of.text), (all) => new Set(all)), ['a'], ['b', 'c']),
}

const ONE_WAY_FIELDS: Record<string, FieldKind> = {
  hash: converted((text) => `#${text}`, 'one', 'two'),
  cents: converted((cents) => cents / 100, 2_500, 300),
  codec: field(
    (of) =>
      of.converted(
        of.number,
        (seconds) => seconds * 1_000,
        (ms) => ms / 1_000,
      ),
    5,
    7,
  ),
  opaque: converted((text) => new Wrapper(text), 'one', 'two'),
  secret: converted((text) => new Secret(text), 'one', 'two'),
  euros: converted((cents) => new Euros(cents), 2_500, 300),
}

export const FIELDS = { ...ORDINARY_FIELDS }
for (const [name, kind] of Object.entries(ONE_WAY_FIELDS)) FIELDS[name] = { ...kind, isOrdinary: false }

function asClass(of: Library, fields: Any, hasToJson = false): Any {
  class Row {
    constructor(given: object) {
      Object.assign(this, given)
    }
  }
  class JsonRow extends Row {
    toJSON() {
      return { ...this }
    }
  }
  return of.converted(of.object(fields), (given) => new (hasToJson ? JsonRow : Row)(given))
}

function withGetters(of: Library, fields: Any): Any {
  class Row extends Wrapper {}
  for (const name of Object.keys(fields))
    Object.defineProperty(Row.prototype, name, {
      get() {
        return privateState.get(this)[name]
      },
    })
  return of.converted(of.object(fields), (given) => new Row(given))
}

const ordinary = (schema: ObjectKind['schema']): ObjectKind => ({ schema, isOrdinary: true })
const oneWay = (schema: ObjectKind['schema']): ObjectKind => ({ schema, isOrdinary: false })
const reshaped = (reshape: (object: Any) => unknown) => (of: Library, fields: Any) =>
  of.converted(of.object(fields), reshape)

/** Each object has a text `name`, and the numbers `low` and `high`. */
export const OBJECTS: Record<string, ObjectKind> = {
  plain: ordinary((of, fields) => of.object(fields)),
  refined: ordinary((of, fields) => of.refined(of.object(fields), ({ low, high }) => low + high < 1_000)),
  computed: ordinary(reshaped((one) => ({ ...one, sum: one.low + one.high }))),
  swapped: ordinary(reshaped((one) => (one.low > one.high ? { ...one, low: one.high, high: one.low } : one))),
  'with an old name': {
    ...ordinary((of, fields) =>
      reshaped(({ min, ...one }) => (min === 99 ? one : { ...one, low: min }))(of, {
        ...fields,
        low: of.withDefault(of.number, () => 0),
        min: of.withDefault(of.number, () => 99),
      }),
    ),
    older: ({ low, ...one }) => ({ ...one, min: low }),
  },
  'with an old version': {
    ...ordinary((of, fields) =>
      reshaped((one) => (one.v === 1 ? { ...one, v: 2, low: 100 * one.low } : one))(of, {
        ...fields,
        v: of.withDefault(of.number, () => 2),
      }),
    ),
    older: (one) => ({ ...one, v: 1 }),
  },
  renamed: oneWay(reshaped(({ high, ...rest }) => ({ ...rest, top: high }))),
  class: oneWay((of, fields) => of.record?.(fields) ?? asClass(of, fields)),
  'class with toJSON': oneWay((of, fields) => asClass(of, fields, true)),
  'class with getters': oneWay(withGetters),
}
