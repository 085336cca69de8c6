/**
 * One seed with a generated schema, in one of four libraries. Each step stores a value without the schema, and writes through it:
 *
 * 1. After a write that resolves, a read gives what it returned, and that has what its caller meant.
 * 2. After one that rejects, the bytes are unchanged.
 * 3. Only `set` erases a field that the schema does not know, and only `overwrite` or an edit a value behind a fallback.
 * 4. A schema that gives its output back unchanged refuses only an edit that could drop such a field or value.
 */
import assert from 'node:assert/strict'
import type { Any, Dice } from './dice.js'
import { FIELDS, OBJECTS, privateState } from './field-kinds.js'
import { LIBRARIES, type Library } from './libraries.js'
import { isObject, print, same } from './model.js'
import { opened, outcomeOf, type Table } from './table.js'

const STEPS = 24

const mapped = (fields: Any, map: (field: Any, name: string) => unknown): Any =>
  Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, map(field, name)]))
const asJson = (value: unknown): Any => JSON.parse(JSON.stringify(value))
const timesIn = (value: unknown, text: string) => print(value).split(text).length - 1

/** All that a value holds, as plain data. `isVague` gives all defaults of the clock one form. */
function content(value: Any, isVague = false, name = ''): Any {
  if (isVague && name === 'now' && value >= 1_000) return 'default'
  if (typeof value !== 'object' || value instanceof Date) return value
  if (value instanceof URL) return value.href
  if (Symbol.iterator in value) return Array.from(value, (one) => content(one, isVague))
  const state = privateState.get(value) ?? value
  return typeof state === 'object'
    ? mapped(state, (part, field) => content(part, isVague, field))
    : { wrapped: state }
}

interface Part {
  readonly title: string
  readonly schema: Any
  /** The schema gives its output back unchanged. */
  readonly isOrdinary: boolean
  input(): Any
}

interface Write {
  /** Resolves with what the call has returned, if that has a value. */
  send(bucket: Any): Promise<Any>
  /** The fields that its caller expects of the next read. */
  readonly meant: Any
  /** It gives these fields, or all, another value. */
  readonly edits: readonly string[] | 'all'
  readonly overwrites?: boolean
}

export class RulePlay {
  readonly #table: Table
  readonly #dice: Dice
  readonly #name: string
  readonly #story: unknown[]
  readonly #kind: string
  readonly #library: Library
  readonly #top: Part
  readonly #schema: Any

  constructor(table: Table, dice: Dice, name: string, story: unknown[]) {
    const [title, library] = dice.pick(Object.entries(LIBRARIES))
    this.#table = table
    this.#dice = dice
    this.#name = name
    this.#story = story
    this.#kind = dice.pick(['bucket', 'documents', 'documents', 'atomic'])
    this.#library = library
    this.#top = this.#object(dice.oneIn(2), true)
    this.#schema = library.standard?.(this.#top.schema) ?? this.#top.schema
    story.push([this.#kind, title, this.#top.title])
  }

  #field(title: string): Part {
    const { schema, inputs, isOrdinary } = FIELDS[title]!
    return { title, isOrdinary, schema: schema(this.#library), input: () => this.#dice.pick(inputs) }
  }

  #object(isOrdinary: boolean, isTop = false): Part {
    const dice = this.#dice
    const some = (kinds: Record<string, { isOrdinary: boolean }>) =>
      dice.pick(Object.keys(kinds).filter((name) => kinds[name]!.isOrdinary || !isOrdinary))
    const kind = dice.oneIn(3) ? 'plain' : some(OBJECTS)
    const parts: Record<string, Part> = Object.fromEntries(
      dice.some(0, 3, () => some(FIELDS)).map((name) => [name, this.#field(name)]),
    )
    if (isTop && dice.oneIn(2)) parts.inner = this.#object(isOrdinary)
    if (isTop) {
      const element = dice.oneIn(2)
        ? this.#object(isOrdinary)
        : this.#field(
            dice.pick([
              'text',
              'lower',
              'fallback',
              'date',
              ...(isOrdinary ? [] : ['cents', 'hash', 'secret']),
            ]),
          )
      const input = () => dice.some(0, 3, element.input)
      parts.list = {
        ...element,
        title: `${element.title}[]`,
        schema: this.#library.array(element.schema),
        input,
      }
    }
    const { text, number } = this.#library
    const fields = { name: text, low: number, high: number, ...mapped(parts, (one) => one.schema) }
    return {
      title: `${kind} {${Object.values(parts).map(({ title }) => title)}}`,
      isOrdinary: [OBJECTS[kind]!, ...Object.values(parts)].every((one) => one.isOrdinary),
      schema: OBJECTS[kind]!.schema(this.#library, fields),
      input: () => {
        const input = {
          name: `n${dice.below(1e6)}`,
          low: dice.pick([1, 2, 4, 9]),
          high: dice.pick([4, 5]),
          ...mapped(parts, (one) => one.input()),
          ...dice.options(4, { hidden: ['p', 'q'] }),
        }
        return asJson((dice.oneIn(2) && OBJECTS[kind]!.older?.(input)) || input)
      },
    }
  }

  #readOf(stored: unknown): Any {
    return this.#schema['~standard'].validate(asJson(stored)).value
  }

  async play(): Promise<void> {
    const client = this.#dice.pick(this.#table.clients)
    const raw = client[this.#kind](this.#name)
    const texts = client[this.#kind === 'atomic' ? 'atomic' : 'bucket'](this.#name, { codec: 'text' })
    const typed = opened(this.#table, client, this.#kind, this.#name, { schema: this.#schema })
    for (let step = 0; step < STEPS; step++) {
      const before = this.#top.input()
      this.#story.splice(1, Number.POSITIVE_INFINITY, before)
      await raw.set('k', before)
      const [bytes, write] = [(await texts.get('k')).value, this.#writeOf(this.#readOf(before))]
      const { result, error } = await outcomeOf(write.send(typed))
      const after = (await texts.get('k')).value
      this.#story.push(after, error?.message)
      if (!error) this.#checkWritten(write, before, JSON.parse(after), result, (await typed.get('k')).value)
      else if (error.code !== 'CODEC' || error.isStored || !this.#mayRefuse(write, before)) throw error
      else same('the bytes after a refusal', after, bytes)
    }
    await raw.delete('k')
  }

  #mayRefuse({ edits }: Write, before: Any): boolean {
    if (!this.#top.isOrdinary) return true
    return edits !== 'all' && edits.some((name) => /hidden|billing/.test(print(before[name])))
  }

  #checkWritten({ meant, edits, overwrites }: Write, before: Any, after: Any, result: Any, read: Any): void {
    // A change stores no default in an array, and nor does an update beside a one-way field that would then not read back.
    const isVague = !this.#top.isOrdinary || result?.found
    if (result?.value !== undefined)
      same('a read after the write', content(read, isVague), content(result.value, isVague))
    const shown = content(read, true)
    for (const [name, value] of Object.entries(content(meant, true))) same(name, shown[name], value)
    assert.ok(!print(after).includes('***'), 'the text of a secret is stored')
    if (edits === 'all') return assert.equal(timesIn(after, 'hidden'), 0, 'set has stored an unknown field')
    assert.equal(timesIn(after, 'hidden'), timesIn(before, 'hidden'), 'an unknown field is gone')
    for (const name of overwrites ? [] : Object.keys(before).filter((one) => !edits.includes(one)))
      assert.equal(timesIn(after[name], 'billing'), timesIn(before[name], 'billing'), 'a fallback is stored')
  }

  #writeOf(shown: Any): Write {
    const dice = this.#dice
    const input = this.#top.input()
    const other = this.#readOf(input)
    // These depend on each other, and have writes of their own.
    const plain = Object.keys(content(shown)).filter((name) => !/^(low|high|top|sum|v)$/.test(name))
    const field = dice.pick(plain)
    const others = (name: string) =>
      Object.fromEntries(plain.filter((one) => one !== name).map((one) => [one, shown[one]]))
    const isInPlace = dice.oneIn(2)
    const edited = (old: Any, name: string, value: unknown) =>
      isInPlace
        ? Object.assign(privateState.get(old) ?? old, { [name]: value }) && old
        : { ...old, [name]: value }
    const write = (name: string, value: unknown, send: Write['send']): Write => ({
      send,
      meant: content({ ...others(name), [name]: value }),
      edits: [name],
    })
    const update = (name: string, edit: (part: Any) => unknown) =>
      write(name, edit(this.#readOf(this.#story[1])[name]), (bucket) =>
        bucket.update('k', (old: Any) => edited(old, name, edit(old[name]))),
      )
    const change = (operator: string, name: string, argument: unknown, value: unknown) =>
      write(name, value, (bucket) =>
        bucket.change('k', { [operator]: { [name]: argument } }, { return: true }),
      )
    const migration = (overwrite: boolean): Write => ({
      send: async (bucket) => {
        same('the invalid keys', (await bucket.migrate({ overwrite })).invalid, [])
        assert.equal((await bucket.migrate({ overwrite })).written, 0, 'a second migration writes')
      },
      meant: shown,
      edits: [],
      overwrites: overwrite,
    })
    const [isChanged, first] = [this.#kind === 'documents', shown.list[0]]
    const isFirst = (one: unknown) => print(content(one)) === print(content(first))
    const writes: Record<string, false | (() => Write)> = {
      'set an input': () => ({ send: (bucket) => bucket.set('k', input), meant: other, edits: 'all' }),
      // Zod alone can tell an output from an input.
      'set what was read':
        this.#top.isOrdinary &&
        (() => ({ send: (bucket) => bucket.set('k', shown), meant: shown, edits: 'all' })),
      migrate: () => migration(false),
      'migrate and overwrite': () => migration(true),
      'update the name': () => update('name', () => 'new'),
      'update to an output': () => update(field, () => other[field]),
      'update a number': () => update('low', () => 0),
      'update an inner name': !!shown.inner && (() => update('inner', (one) => edited(one, 'name', 'new'))),
      'update the name of an element':
        isObject(first) && (() => update('list', ([one, ...rest]) => [edited(one, 'name', 'new'), ...rest])),
      append: () => update('list', (all) => [...all, ...other.list]),
      reverse: () => update('list', (all) => all.toReversed()),
      'drop an element': () => update('list', (all) => all.slice(1)),
      increment: isChanged && (() => change('increment', 'low', -1, shown.low - 1)),
      replace: isChanged && (() => change('replace', field, other[field], other[field])),
      remove:
        isChanged &&
        first !== undefined &&
        !/now/.test(this.#top.title) &&
        (() =>
          change(
            'remove',
            'list',
            [first],
            shown.list.filter((one: unknown) => !isFirst(one)),
          )),
    }
    const [title, make] = dice.pick(Object.entries(writes).filter(([, one]) => one))
    this.#story.push([title, isInPlace ? 'in place' : 'a copy', field], input)
    return (make as () => Write)()
  }
}
