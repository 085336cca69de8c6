/**
 * One seed with a schema as most programs have it: validation, defaults, tidied texts and dates, and seldom a conversion.
 * Each case makes a document, and one call. It must do what its caller expects. Only a conversion may be refused, a
 * removal from an array with unknown fields, and that of an element whose defaults are not stored.
 */
import assert from 'node:assert/strict'
import { z } from 'zod'
import type { Any, Dice } from './dice.js'
import { changed, print } from './model.js'
import { measured, opened, type Table } from './table.js'

const CASES = 12

/** An operator, its argument, and what the caller means by it if reads show that in another form. */
type Call = readonly [operator: string, given: unknown, meant?: unknown]

interface Kind {
  readonly schema: z.ZodType
  /** Undefined stands for a missing field. */
  readonly inputs: readonly unknown[]
  readonly calls: readonly Call[]
}

/** As of Day.js. */
class Time {
  readonly ms: number
  constructor(text: string) {
    this.ms = Date.parse(text)
  }
  toJSON() {
    return new Date(this.ms).toISOString()
  }
}

const [DAY, ZONED, LOCAL] = ['2030-01-02', '2030-01-02T10:00:00+09:00', '2030-03-04T10:00']
const iso = (text: string) => new Date(text).toISOString()
const time = z.string().transform((text) => new Time(text))
const lower = z.string().trim().toLowerCase()
const row = z.object({ sku: z.string(), qty: z.number().default(1) })
const counts = z.object({ unread: z.number().default(0), muted: z.boolean().default(false) })

const kind = (schema: z.ZodType, inputs: unknown[], ...calls: Call[]): Kind => ({ schema, inputs, calls })
const members = (...all: [given: unknown, meant?: unknown][]): Call[] =>
  all.flatMap(([given, meant = given]) => ['add', 'remove'].map((name): Call => [name, [given], [meant]]))
const times = [DAY, ZONED, LOCAL, iso(DAY)].map((text): [string, string] => [text, iso(text)])
const COUNTING: Call[] = [
  ['increment', 1],
  ['increment', -1],
  ['set', 5],
]
const TAGGING: Call[] = [...members(['a'], ['member']), ['set', ['b']]]

const KINDS: Record<string, Kind> = {
  title: kind(z.string(), ['Tea'], ['set', 'Gum']),
  note: kind(z.string().optional(), [undefined, 'a'], ['set', 'b'], ['set', null]),
  likes: kind(z.number().default(0), [undefined, 3], ...COUNTING),
  credits: kind(z.number().default(100), [undefined, 7], ...COUNTING),
  tags: kind(z.array(z.string()).default([]), [undefined, ['a']], ...TAGGING),
  roles: kind(z.array(z.string()).default(['member']), [undefined, ['a']], ...TAGGING),
  pinned: kind(
    z.boolean().default(false),
    [undefined, true],
    ['set', true],
    ['set', false],
    ['set', null, false],
  ),
  editor: kind(z.string().nullable().default(null), [undefined, 'ann'], ['set', 'bob'], ['set', null]),
  status: kind(
    z.enum(['open', 'done']).default('open'),
    [undefined, 'done'],
    ['set', 'done'],
    ['replace', 'open'],
  ),
  plan: kind(z.enum(['free', 'pro']).catch('free'), ['pro', 'free', 'team'], ['set', 'pro']),
  email: kind(lower, ['ann@x.org', 'Ann@X.org'], ['set', 'bob@x.org'], ['set', 'Bob@x.org', 'bob@x.org']),
  labels: kind(
    z.array(lower),
    [[], ['red'], ['Red'], ['Red', 'red']],
    ...members(['red'], ['Red', 'red'], ['blue']),
  ),
  at: kind(z.coerce.date(), [DAY, ZONED, iso(DAY), 5], ['set', iso(LOCAL)], ['set', DAY, iso(DAY)]),
  wrapped: kind(time, [ZONED, LOCAL, iso(DAY)], ['set', iso(LOCAL)]),
  days: kind(
    z.array(z.coerce.date()),
    [[], [DAY], [DAY, iso(DAY)], [LOCAL, iso(LOCAL), ZONED]],
    ...members(...times),
  ),
  visits: kind(
    z.array(z.object({ at: z.coerce.date() })),
    [[], [{ at: DAY }], [{ at: iso(DAY) }]],
    ...members([{ at: iso(DAY) }], [{ at: DAY }, { at: iso(DAY) }]),
  ),
  rows: kind(
    z.array(row).default([]),
    [undefined, [{ sku: 'tea' }], [{ sku: 'tea', qty: 1 }], [{ sku: 'tea', qty: 2, note: 'hidden' }]],
    ...members([{ sku: 'tea', qty: 1 }], [{ sku: 'tea', qty: 2 }], [{ sku: 'gum' }, { sku: 'gum', qty: 1 }]),
  ),
  rooms: kind(
    z.record(z.string(), counts).default({}),
    [{ a: {} }, { a: { unread: 2 } }],
    ['increment', { a: { unread: 1 } }],
    ['set', { a: { muted: true } }],
    ['set', { a: null }],
  ),
  look: kind(
    z.object({ theme: z.string().default('light'), size: z.number().default(12) }).prefault({}),
    [undefined, { theme: 'dark' }, { theme: 'dark', size: 9 }],
    ['set', { theme: 'dim' }],
    ['increment', { size: 1 }],
    ['replace', { size: 8 }, { theme: 'light', size: 8 }],
  ),
  price: kind(
    z.number().transform((cents) => cents / 100),
    [2_500],
    ['increment', 1],
    ['set', 30],
  ),
}

/** A value as a reader takes it. To a reader, a null field is a missing one. */
const seen = (value: unknown): Any => JSON.parse(JSON.stringify(value, (_, part) => part ?? undefined))

export class OrdinaryPlay {
  readonly #table: Table
  readonly #dice: Dice
  readonly #name: string
  readonly #story: unknown[]

  constructor(table: Table, dice: Dice, name: string, story: unknown[]) {
    this.#table = table
    this.#dice = dice
    this.#name = name
    this.#story = story
  }

  async play(): Promise<void> {
    const client = this.#dice.pick(this.#table.clients)
    for (let at = 0; at < CASES; at++) await this.#case(client, `k${at}`)
  }

  async #case(client: Any, key: string): Promise<void> {
    const dice = this.#dice
    const names = dice.some(1, 5, () => dice.pick(Object.keys(KINDS)))
    const fields = (of: (kind: Kind) => unknown): Any =>
      Object.fromEntries(names.map((name) => [name, of(KINDS[name]!)]))
    const schema = z.object({ id: z.string(), ...fields((one) => one.schema) })
    const [raw, typed] = [{}, { schema }].map((options) =>
      opened(this.#table, client, 'documents', this.#name, options),
    )
    const input = seen({ id: key, ...fields(({ inputs }) => dice.pick(inputs)) })
    const [origin, field] = [dice.pick(['set', 'first change', 'older program']), names[0]!]
    const [operator, given, meant = given] = dice.pick(KINDS[field]!.calls)
    const readsFirst = origin !== 'first change' || dice.oneIn(2)
    const change = { [operator]: { [field]: given } }
    this.#story.splice(0, Number.POSITIVE_INFINITY, origin, input, readsFirst, change)

    const shown = seen(schema.parse(input))
    const made = await measured(this.#table, this.#name, () =>
      origin === 'first change'
        ? typed.change(key, { replace: input })
        : (origin === 'set' ? typed : raw).set(key, input),
    )
    // No write stores a price that would be converted again, and no change gives way to a fallback or loses a field.
    const isLossy = origin === 'first change' && /team|hidden/.test(print(input))
    const isRefused = made.error?.code === 'CODEC' && (isLossy || names.includes('price'))
    assert.ok(isRefused || !isLossy || !this.#table.isJudged, 'a part of the change has vanished')
    if (isRefused) await raw.set(key, input)
    else assert.ifError(made.error)
    if (origin === 'set') {
      // An index finds what is stored. The client of 0.11.0 kept a time that was given as a number.
      const { value } = await raw.get(key)
      const isStored = (name: string) => value[name] === shown[name] || value[name] === 5
      const isExact = !isRefused && ['at', 'wrapped', 'email'].every(isStored)
      this.#table.record(`${this.#name}${key} set`, {
        ...made,
        isExact,
        mayBeRefused: isRefused,
        story: [input, value],
      })
      assert.ok(isExact || isRefused || !this.#table.isJudged, `set has stored ${print(value)}`)
    }
    if (readsFirst) await typed.get(key)
    const call = await measured(this.#table, this.#name, () => typed.change(key, change))
    const value = seen((await typed.get(key)).value)
    const wanted = changed(shown, { [operator]: { [field]: meant } })
    const isExact = !call.error && print(value, true) === print(wanted, true)
    const story = [...this.#story, value]
    const isUnclear = field === 'rows' && operator === 'remove' && (origin === 'older program' || isRefused)
    const mayBeRefused = field === 'price' || isUnclear
    this.#table.record(`${this.#name}${key}`, { ...call, isExact, isChange: true, mayBeRefused, story })
    if (!this.#table.isJudged || (mayBeRefused && call.error?.code === 'CODEC')) return
    assert.ifError(call.error)
    assert.ok(isExact, `${print(value)}, and not ${print(wanted)}`)
  }
}
