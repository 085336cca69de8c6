/**
 * One seed with a generated schema that converts, fills, moves or wraps values. Each step reads a value, and writes:
 *
 * 1. The next read shows what the caller expects, or the call is refused.
 * 2. Other stored fields stay, and a refused call changes nothing.
 * 3. Where everything is stored as it reads, it refuses no plain data.
 * 4. A change does what the update does that applies its operator.
 */
import assert from 'node:assert/strict'
import type { Any, Dice } from './dice.js'
import { FIELDS, OBJECTS, privateState } from './field-kinds.js'
import { LIBRARIES, type Library } from './libraries.js'
import { isObject, print, same } from './model.js'
import { measured, opened, outcomeOf, type Table } from './table.js'

const STEPS = 24
/** After those, updates of one of the two numbers that a schema may swap. */
const NUMBER_STEPS = 2

const mapped = (fields: Any, map: (field: Any, name: string) => unknown): Any =>
  Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, map(field, name)]))
const asJson = (value: unknown): Any =>
  JSON.parse(JSON.stringify(value, (_, part) => (part instanceof Set ? [...part] : part)))

/** All that a value holds, as plain data. Times have one form, and so have the defaults of the slow clock. */
function content(value: Any, name = ''): Any {
  if (name === 'now' && value >= 1_000) return 'default'
  if (value instanceof Date || (typeof value === 'string' && value.startsWith('2026')))
    return new Date(value).toJSON()
  if (typeof value !== 'object' || value instanceof URL) return value?.href ?? value
  if (Symbol.iterator in value) return Array.from(value, (one) => content(one))
  const state = privateState.get(value) ?? value
  return typeof state === 'object' ? mapped(state, content) : { wrapped: state }
}

/** An input, with the defaults that its read has, and in its letter case. */
function filled(input: Any, read: Any): Any {
  if (input?.toLowerCase?.() === read && read) return read
  if (Array.isArray(input)) return input.map((one, at) => filled(one, read?.[at]))
  if (!isObject(input) || !isObject(read)) return input
  return { ...read, ...mapped(input, (one, name) => filled(one, read[name])) }
}

interface Part {
  readonly title: string
  readonly schema: Any
  input(): Any
}

interface Write {
  send(bucket: Any): Promise<unknown>
  /** The field that it writes. Default: all. */
  readonly field?: string
  /** What its caller expects of the next read. */
  readonly shown: Any
  /** What reads show if the schema takes it as its input, as it does in an update. */
  readonly orShown?: Any
  /** What must be stored afterwards. Such a call must not be refused. */
  readonly stored?: Any
  /** It gives inputs. */
  readonly input?: Any
  readonly givesInstances?: boolean
  readonly isChance?: boolean
  /** Of a change: it names one of several elements that read alike, which an update cannot. */
  readonly hasTwins?: boolean
  /** Of a change: what the update that means the same makes of the field. */
  readonly edit?: (part: Any) => unknown
}

export class LoudPlay {
  readonly #table: Table
  readonly #dice: Dice
  readonly #name: string
  readonly #story: unknown[]
  readonly #kind: string
  readonly #library: Library
  readonly #top: Part
  readonly #schema: Any
  #refusal: unknown

  constructor(table: Table, dice: Dice, name: string, story: unknown[]) {
    const [title, library] = dice.pick(Object.entries(LIBRARIES))
    this.#table = table
    this.#dice = dice
    this.#name = name
    this.#story = story
    this.#kind = dice.pick(['bucket', 'documents', 'documents', 'documents', 'atomic'])
    this.#library = library
    this.#top = this.#object(true)
    this.#schema = library.standard?.(this.#top.schema) ?? this.#top.schema
    story.push([this.#kind, title, this.#top.title])
  }

  #field(title: string): Part {
    const { schema, inputs } = FIELDS[title]!
    return { title, schema: schema(this.#library), input: () => this.#dice.pick(inputs) }
  }

  #list({ title, schema, input }: Part): Part {
    const distinct = () => new Map(this.#dice.some(0, 3, input).map((one) => [print(one), one]))
    return { title: `${title}[]`, schema: this.#library.array(schema), input: () => [...distinct().values()] }
  }

  #object(isTop = false): Part {
    const dice = this.#dice
    const kind = dice.oneIn(3) ? 'plain' : dice.pick(Object.keys(OBJECTS))
    const names = dice.some(0, 2, () => dice.pick(Object.keys(FIELDS)))
    const parts: Record<string, Part> = Object.fromEntries(names.map((name) => [name, this.#field(name)]))
    if (isTop && dice.oneIn(3)) parts.inner = this.#object()
    if (isTop)
      parts.list = this.#list(
        dice.oneIn(2)
          ? this.#object()
          : this.#field(dice.pick(['text', 'lower', 'fallback', 'cents', 'hash'])),
      )
    const { text, number } = this.#library
    return {
      title: `${kind} {${Object.values(parts).map(({ title }) => title)}}`,
      schema: OBJECTS[kind]!(this.#library, {
        name: text,
        low: number,
        high: number,
        ...mapped(parts, (one) => one.schema),
      }),
      input: () =>
        asJson({
          name: `n${dice.below(1e6)}`,
          low: dice.pick([1, 2, 4, 9]),
          high: dice.pick([4, 5]),
          ...mapped(parts, (one) => one.input()),
          ...dice.options(5, { hidden: ['p', 'q'] }),
        }),
    }
  }

  #readOf(stored: unknown): Any {
    // Valibot gives a value beside its issues.
    const { value, issues } = this.#schema['~standard'].validate(asJson(stored))
    return issues ? undefined : value
  }

  #readsAsStored(stored: unknown): boolean {
    return print(content(stored)) === print(content(this.#readOf(stored)))
  }

  async play(): Promise<void> {
    const client = this.#dice.pick(this.#table.clients)
    const raw = client[this.#kind](this.#name)
    const { '~standard': standard, encodeAsync } = this.#schema
    for (let step = 0; step < STEPS + NUMBER_STEPS; step++) {
      // The client remembers nothing of a new schema object, so no earlier read has an effect on this step.
      const schema = { '~standard': standard, encodeAsync: encodeAsync?.bind(this.#schema) }
      const typed = opened(this.#table, client, this.#kind, this.#name, { schema })
      const before = this.#top.input()
      this.#story.splice(1, Number.POSITIVE_INFINITY, before)
      await raw.set('k', before)
      const write = this.#writeOf(before, (await typed.get('k')).value, step >= STEPS)
      const call = await measured(this.#table, this.#name, () => write.send(typed))
      const after = (await raw.get('k')).value
      const isExact = !call.error && this.#isExact(write, before, after)
      const story = [...this.#story, after]
      this.#table.record(`${this.#name}${step}`, {
        ...call,
        isExact,
        isChance: write.isChance,
        isChange: !!write.edit,
        givesInput: !!write.hasTwins || (!!write.input && (!!write.edit || this.#top.title.includes('hash'))),
        story,
      })
      if (!this.#table.isJudged) continue
      this.#judge(write, before, after, call.error)
      if (write.edit && !write.isChance && !write.hasTwins)
        await this.#compareWithUpdate(write, raw, typed, before, call.error ? undefined : after)
    }
    await raw.delete('k')
  }

  /** A change may do more than the update: it knows which fields its caller has named, and which elements are new. */
  async #compareWithUpdate(
    { field, edit, input }: Write,
    raw: Any,
    typed: Any,
    before: Any,
    after: Any,
  ): Promise<void> {
    await raw.set('twin', before)
    const { error } = await outcomeOf(
      typed.update('twin', (old: Any) => ({ ...old, [field!]: edit!(old[field!]) })),
    )
    const updated = (await raw.get('twin')).value
    const [ofChange, ofUpdate] = [after ?? before, updated].map((one) => content(this.#readOf(one)))
    this.#story.push(['update', error?.message, updated])
    // An update of a class takes its edit for an input, and so stores cents where the function has counted euros.
    // Nor can it remove a field that a getter serves.
    const hasGetters = /inner|list/.test(field!) && /getters/.test(this.#top.title.replace(/^[^{]*/, ''))
    const isMeant = (!/class/.test(this.#top.title) || after) && !(hasGetters && input)
    // It keeps a hashed text that an old element has. For a change, all given elements are new.
    if (!error && isMeant && !/unclear|drops|converts list\.\d+\.hash/.test(`${this.#refusal}`))
      same('the update', ofChange, ofUpdate, true)
  }

  #isExact(write: Write, before: Any, after: Any): boolean {
    try {
      this.#compare(write, before, after)
      return true
    } catch (error) {
      if (error instanceof assert.AssertionError) return false
      throw error
    }
  }

  #judge(write: Write, before: Any, after: Any, error: Any): void {
    const { shown, stored, input, givesInstances } = write
    this.#story.push(after, error?.message)
    this.#refusal = error
    const isPlain = [before, input ?? before, error ? shown : after].every((one) => this.#readsAsStored(one))
    if (error) {
      if (
        error.code !== 'CODEC' ||
        (isPlain && !givesInstances) ||
        (stored && !/unclear/.test(error.message))
      )
        throw error
      same('stored after a refusal', after, before)
    } else this.#compare(write, before, after)
  }

  #compare({ field, orShown, stored, input, ...write }: Write, before: Any, after: Any): void {
    if (stored) same('stored', after, stored, true)
    const read = content(this.#readOf(after))
    const shown = orShown && print(read, true) === print(orShown, true) ? orShown : write.shown
    const moves = /^(swapped|renamed)/.test(this.#top.title)
    // Values that the schema moves count as one field.
    const groupOf = (name: string) => (moves && /^(low|high|top)$/.test(name) ? '(low|high|top)' : name)
    for (const name of Object.keys({ ...before, ...after, ...shown })) {
      if (field && groupOf(name) !== groupOf(field)) same(`stored ${name}`, after[name], before[name])
      same(name, read?.[name], shown[name], true)
    }
    if (input || !field) assert.ok(!print(after).includes('***'), 'the text of a secret is stored')
  }

  #writeOf(before: Any, output: Any, isOfNumber: boolean): Write {
    const dice = this.#dice
    const [shown, input] = [content(output), this.#top.input()]
    const other = this.#readOf(input)
    const field = dice.pick(Object.keys(shown).filter((name) => name in input))
    const way = dice.pick(['copy', 'new instance', 'in place'])
    const edited = (old: Any, name: string, value: unknown) => {
      const state = privateState.get(old) ?? old
      if (way === 'in place') return Object.assign(state, { [name]: value }) && old
      return way === 'copy' || isObject(old)
        ? { ...old, [name]: value }
        : new old.constructor({ ...state, [name]: value }, { disableChecks: true })
    }
    const update = (
      name: string,
      edit: (part: Any) => unknown,
      editData = edit,
      isCertain = true,
    ): Write => ({
      field: name,
      send: (bucket) => bucket.update('k', (old: Any) => edited(old, name, edit(old[name]))),
      shown: content(this.#readOf({ ...before, [name]: editData(before[name]) })),
      stored: isCertain && { ...before, [name]: editData(before[name]) },
    })
    if (isOfNumber) {
      const [name, value] = [dice.pick(['low', 'high'].filter((one) => one in shown)), dice.below(12)]
      const wanted = { ...before, low: shown.low, high: shown.high ?? shown.top, [name]: value }
      this.#story.push(['update a number', way, name, value])
      return {
        ...update(name, () => value, undefined, false),
        shown: content(this.#readOf(wanted)),
        input: wanted,
      }
    }
    const named = (one: Any) => ({ ...one, name: 'new' })
    const hasRows = isObject(before.list[0])
    const writes: Record<string, false | (() => Write)> = {
      'set an input': () => ({ send: (bucket) => bucket.set('k', input), shown: content(other), input }),
      'set what was read': () => ({
        send: (bucket) => bucket.set('k', output),
        shown,
        givesInstances: this.#top.title.includes('class'),
      }),
      backfill: () => ({
        send: (bucket) => bucket.update('k', (old: Any) => old, { normalize: true }),
        shown,
      }),
      'update the name': () => update('name', () => 'new'),
      'update an inner name':
        !!before.inner && (() => update('inner', (one) => edited(one, 'name', 'new'), named)),
      'update the name of an element':
        hasRows &&
        way !== 'new instance' &&
        (() =>
          update(
            'list',
            ([one, ...rest]) => [...rest, edited(one, 'name', 'new')],
            ([one, ...rest]) => [...rest, named(one)],
          )),
      'drop an element': hasRows && (() => update('list', (all) => all.slice(1))),
      'update to an output':
        !/low|high/.test(field) &&
        (() => ({
          ...update(
            field,
            () => other[field],
            () => input[field],
            false,
          ),
          input,
          givesInstances: field === 'list' && /class.*\[\]/.test(this.#top.title),
        })),
      ...(this.#kind === 'documents' && this.#changesOf(before, output, input, field)),
    }
    const [title, make] = dice.pick(Object.entries(writes).filter(([, one]) => one))
    this.#story.push([title, way, field], input)
    return (make as () => Write)()
  }

  #changeOf(output: Any, operator: string, name: string, argument: Any, expected: unknown): Write {
    const shown = content(output)
    this.#story.push({ [operator]: asJson({ [name]: argument }) })
    const send = (bucket: Any) => bucket.change('k', { [operator]: asJson({ [name]: argument }) })
    const isChance = /now:\d{4}/.test(print(asJson(argument)))
    const isMember = (one: unknown) =>
      print(content(one)) === print((expected as []).at(-1)) || (expected as []).length === shown[name].length
    const edit = {
      increment: (old: number) => old + argument,
      replace: () => argument ?? output[name],
      add: (all: unknown[]) => (all.some(isMember) ? all : [...all, ...asJson(argument)]),
      remove: (all: unknown[]) =>
        all.filter((one) => (expected as []).some((kept) => print(kept) === print(content(one)))),
    }[operator]!
    return { field: name, send, isChance, edit, shown: { ...shown, [name]: expected } }
  }

  #changesOf(before: Any, output: Any, input: Any, field: string): Record<string, false | (() => Write)> {
    const [dice, shown] = [this.#dice, content(output)]
    const change = this.#changeOf.bind(this, output)
    const list = shown.roles && dice.oneIn(2) ? 'roles' : 'list'
    const meant = filled(content(input), content(this.#readOf(input)))
    const at = dice.below(shown[list].length || 1)
    const without = (all: unknown[], gone: unknown) => all.filter((one) => print(one) !== print(gone))
    // The same text in another case goes too. A value behind a fallback does not.
    const isOther = (_: unknown, index: number) =>
      print(before[list][index]).toLowerCase() !== print(before[list][at]).toLowerCase()
    const sent = (element: Any) => privateState.get(element) ?? element
    const add = (element: unknown, seen: unknown) =>
      change(
        'add',
        list,
        [element],
        without(shown[list], seen).length < shown[list].length ? shown[list] : [...shown[list], seen],
      )
    const counter = dice.pick(
      Object.keys(before)
        .concat('credits')
        .filter((name) => typeof shown[name] === 'number'),
    )
    const withField = (name: string, value: unknown) => ({ ...shown, [name]: value })
    const other = content(this.#readOf(input))
    const sorted = { ...before, low: shown.low, high: shown.high ?? shown.top }
    const numbers = { ...sorted, [counter]: shown[counter] + 1 }
    return {
      increment: () => ({
        ...change('increment', counter, 1, shown[counter] + 1),
        orShown: /low|high/.test(counter) && content(this.#readOf(numbers)),
        input: /^swapped/.test(this.#top.title) && numbers,
      }),
      replace: () => ({
        ...change('replace', field, input[field], meant[field]),
        input,
        orShown: /low|high/.test(field)
          ? content(this.#readOf({ ...sorted, [field]: input[field] }))
          : withField(field, other[field]),
      }),
      'add an input':
        input[list]?.length > 0 &&
        (() => {
          const isThere = without(shown[list], other[list][0]).length < shown[list].length
          const orShown = isThere ? shown : withField(list, [...shown[list], other[list][0]])
          return { ...add(input[list][0], meant[list][0]), input, orShown, hasTwins: isThere }
        }),
      'add what was read':
        at in shown[list] &&
        (() => {
          const write = add(sent(output[list][at]), shown[list][at])
          // An element with another time is another element.
          return { ...write, orShown: write.isChance && withField(list, [...shown[list], shown[list][at]]) }
        }),
      'remove what was read':
        at in shown[list] &&
        (() => change('remove', list, [sent(output[list][at])], without(shown[list], shown[list][at]))),
      'remove what is stored':
        before[list]?.length > 0 &&
        (() => ({
          ...change('remove', list, [before[list][at]], shown[list].filter(isOther)),
          stored: { ...before, [list]: before[list].filter(isOther) },
          // An update cannot tell apart the texts that read alike.
          hasTwins: without(shown[list], shown[list][at]).length < shown[list].length - 1,
        })),
    }
  }
}
