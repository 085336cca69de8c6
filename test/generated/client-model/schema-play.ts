/**
 * One seed with a generated schema. It checks four rules:
 *
 * 1. A stored value changes only where the caller has changed it, or has named its field.
 * 2. What a read gave means the same in a write, or the write is refused.
 * 3. A backfill changes no read, and no outcome of another call.
 * 4. A call takes its turn when it is made.
 */
import type { Any, Dice } from './dice.js'
import { isObject, print, same } from './model.js'
import { objectShape, type Path, type Sample, type Shape } from './shapes.js'
import { opened, outcomeOf, type Table } from './table.js'

const STEPS = 8

const partAt = (value: Any, path: Path): Any => path.reduce((part, name) => part?.[name], value)
const asJson = (value: unknown): Any => (value === undefined ? value : JSON.parse(JSON.stringify(value)))
const mirrorOf = (path: Path, leaf: unknown): Any =>
  path.reduceRight((inner, name) => ({ [name]: inner }), leaf)

/** Without the field that no schema knows, and with the day that does not exist as the time that it is read as. */
function meaningOf(value: unknown): string {
  const plain = (name: string, part: unknown) =>
    name === 'hidden' ? undefined : part === '2026-04-31' ? new Date(part).toJSON() : part
  return print(JSON.parse(JSON.stringify(value, plain)))
}

function editedAt(value: Any, [name, ...rest]: Path, edit: (part: Any) => unknown): Any {
  if (name === undefined) return edit(value)
  const part = editedAt(value[name], rest, edit)
  return Array.isArray(value) ? value.with(name as number, part) : { ...value, [name]: part }
}

/** A write, and the stored value after it. An update awaits `meanwhile` in its function. */
interface Write {
  readonly stored: unknown
  readonly afterBackfill?: unknown
  readonly isUpdate?: boolean
  /** The manual lets it fail with CODEC. */
  readonly mayBeRefused?: boolean
  /** It replaces a value with what a read gave, so only reads are compared. */
  readonly overwrites?: boolean
  send(bucket: Any, key: string, meanwhile?: () => unknown): Promise<unknown>
}

export class SchemaPlay {
  readonly #dice: Dice
  readonly #kind: string
  readonly #shape: Shape
  readonly #schema: Any
  readonly #raw: Any
  readonly #typed: Any
  readonly #rival: Any
  readonly #story: unknown[]

  constructor(table: Table, dice: Dice, name: string, story: unknown[]) {
    const [client, library] = [dice.pick(table.clients), dice.pick(['zod', 'valibot'] as const)]
    this.#dice = dice
    this.#kind = dice.pick(['bucket', 'documents', 'documents', 'documents', 'atomic'])
    this.#shape = objectShape(dice, dice.pick([2, 2, 3, 4]))
    this.#schema = this.#shape[library]()
    this.#raw = opened(table, client, this.#kind, name)
    this.#typed = opened(table, client, this.#kind, name, { schema: this.#schema })
    this.#rival = opened(table, table.rival, this.#kind, name, { schema: this.#schema })
    this.#story = story
    story.push([this.#kind, library, this.#shape.title])
  }

  async play(): Promise<void> {
    for (let step = 0; step < STEPS; step++) {
      const sample = this.#shape.sample(this.#dice, [])
      this.#story.splice(1, Number.POSITIVE_INFINITY, sample.stored)
      await this.#raw.set('k', sample.stored)
      const { value } = await this.#typed.get('k')
      same('get', value, this.#readOf(sample.stored))
      if (step < 2) await this.#backfill(sample)
      else await this.#besideBackfill(sample, this.#writeOf(sample, value))
    }
    await this.#raw.delete('k')
  }

  #readOf(stored: unknown): Any {
    return this.#schema['~standard'].validate(asJson(stored)).value
  }

  /** No call awaits the one before it. */
  async #backfill({ stored, filled, named }: Sample): Promise<void> {
    const field = this.#dice.pick(Object.keys(stored))
    this.#story.push(['normalize', field])
    const seen: unknown[] = []
    const calls = [true, [field]].flatMap((normalize) => [
      this.#typed.update('k', (old: unknown) => old, { normalize }),
      this.#raw.update('k', (old: unknown) => seen.push(old) && old),
    ])
    const [first, , second] = await Promise.all(calls)
    same('stored by normalize', seen[0], filled)
    same('stored for a named field', seen[1], { ...filled, [field]: named[field] })
    for (const { value } of [first, second]) same('the result', value, this.#readOf(stored))
  }

  /** The write alone, after a backfill, within one, and around one. */
  async #besideBackfill(sample: Sample, write: Write): Promise<void> {
    const once = (work: () => unknown, done?: unknown) => () => (done ??= work())
    const backfill = (meanwhile?: () => unknown) =>
      this.#rival.update(
        'k',
        async (old: unknown) => {
          await meanwhile?.()
          return old
        },
        { normalize: true },
      )
    const send = (meanwhile?: () => unknown) => write.send(this.#typed, 'k', meanwhile)
    const orders = {
      alone: send,
      after: () => backfill().then(() => send()),
      within: () => backfill(once(send)),
      ...(write.isUpdate && { around: () => send(once(backfill)) }),
    }
    for (const [order, run] of Object.entries(orders)) {
      this.#story.push(order)
      if (order !== 'alone') await this.#raw.set('k', sample.stored)
      const { error } = await outcomeOf(run())
      const hasStaleTotal = /total:1\b/.test(print(sample.stored))
      const allowed = [
        write.mayBeRefused && 'CODEC',
        order === 'around' && hasStaleTotal && 'DOCUMENT_CHANGED',
      ]
      if (error && !allowed.includes(error.code ?? '')) throw error
      const written = (order === 'after' && write.afterBackfill) || write.stored
      const [{ value }, wanted] = [await this.#raw.get('k'), error ? sample.stored : written]
      same('read', this.#readOf(value), this.#readOf(wanted))
      if (order === 'alone' && (error || !write.overwrites)) same('stored', value, asJson(wanted))
    }
  }

  #writeOf(sample: Sample, shown: Any): Write {
    const dice = this.#dice
    const { stored, spots } = sample
    if (spots.length === 0 || dice.oneIn(4)) return this.#writeBack(sample, shown)
    const { path, values } = dice.pick(spots)
    const [value, elements] = [values && dice.pick(values), partAt(shown, path)]
    if (values) {
      const isNew = print(value) !== print(elements)
      const edited = isNew ? editedAt(stored, path, () => value) : stored
      const wanted = path.at(-1) === 'price' ? editedAt(edited, path.with(-1, 'total'), () => 8) : edited
      return this.#update(['set', value], path, () => value, wanted, sample)
    }
    if (elements.length === 0) return this.#writeBack(sample, shown)
    const at = dice.below(elements.length)
    const isOther = (_: unknown, index: number) => print(elements[index]) !== print(elements[at])
    const without = (array: unknown[]) => array.filter(isOther)
    if (this.#kind !== 'documents' || path.some((name) => typeof name === 'number') || dice.oneIn(2)) {
      const [title, edit] = dice.pick(
        Object.entries({
          without,
          reverse: (array: unknown[]) => array.toReversed(),
          drop: (array: unknown[]) => array.toSpliced(at, 1),
        }),
      )
      return this.#update([title, at], path, edit, editedAt(stored, path, edit), sample)
    }
    const operator = dice.pick(['remove', 'remove', 'add'])
    const isUnique = without(elements).length === elements.length - 1
    const member =
      isUnique && !/total:1\b/.test(print(stored)) && dice.oneIn(3) ? partAt(stored, path)[at] : elements[at]
    const change = { [operator]: mirrorOf(path, [asJson(member)]) }
    this.#story.push(change)
    // A remove takes the same value in every form, but leaves what may be a fallback.
    const isOtherForm = (_: unknown, index: number) =>
      meaningOf(partAt(sample.filled, path)[index]) === meaningOf(elements[at])
    // The outcome of an operator follows the stored forms, which a backfill may have changed.
    const storedAfter = (before: unknown) =>
      editedAt(before, path, (array: unknown[]) => {
        const others = array.filter((one) => print(one) !== print(asJson(member)))
        const isStored = others.length < array.length
        if (operator === 'remove')
          return isStored
            ? array.filter((one, index) => others.includes(one) && !isOtherForm(one, index))
            : without(array)
        return array
      })
    return {
      stored: storedAfter(stored),
      afterBackfill: storedAfter(sample.filled),
      // Elements that read alike may be a value and a fallback.
      mayBeRefused: operator === 'remove' && !isUnique,
      send: (bucket, key) => bucket.change(key, change),
    }
  }

  #update(title: unknown, path: Path, edit: (part: Any) => unknown, stored: unknown, sample: Sample): Write {
    this.#story.push(['update', path, title])
    const options = this.#kind === 'documents' ? this.#dice.options(5, { rerun: [false] }) : {}
    const shown = this.#readOf(sample.stored)
    // A program cannot tell apart the elements that read alike, unless they are objects.
    const hasTwins = [...path, 0].some((_, depth) => {
      const array = partAt(shown, path.slice(0, depth))
      const leaves = Array.isArray(array)
        ? array.filter((one) => !isObject(one)).map((one) => print(one))
        : []
      return new Set(leaves).size < leaves.length
    })
    const send: Write['send'] = (bucket, key, meanwhile) =>
      bucket.update(
        key,
        async (old: unknown) => {
          await meanwhile?.()
          return editedAt(old, path, edit)
        },
        options,
      )
    const isUnchanged = print(editedAt(shown, path, edit)) === print(shown)
    // An array within an array carries no symbol.
    const mayBeRefused = this.#shape.title.includes('[][]') && print(sample.stored).includes('hidden')
    return {
      stored: isUnchanged ? sample.stored : stored,
      send,
      isUpdate: true,
      overwrites: hasTwins,
      mayBeRefused,
    }
  }

  /** Writes what a read gave, or a copy of it. */
  #writeBack({ stored }: Sample, shown: Any): Write {
    const ways: Record<string, Write['send']> = {
      itself: (bucket, key) => bucket.set(key, shown),
      copy: (bucket, key) => bucket.set(key, structuredClone(shown)),
      ...(this.#kind === 'documents' && {
        replace: (bucket, key) => bucket.change(key, { replace: asJson(shown) }),
        put: async (bucket, key) => bucket.put(key, shown, { context: (await bucket.get(key)).context }),
      }),
    }
    const [title, send] = this.#dice.pick(Object.entries(ways))
    this.#story.push(title)
    return { stored, send, overwrites: true, mayBeRefused: /seconds|split/.test(this.#shape.title) }
  }
}
