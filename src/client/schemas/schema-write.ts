/**
 * Finds the bytes for one write through a schema. Every read runs the schema, so what is stored must be its input.
 * Programs hold its output, and Standard Schema has no way back. So a few likely inputs are read back on trial, and
 * the first that gives the wanted value is written.
 */
import { isDate } from '../../common/values/realms.js'
import { keepsValue, timeIn } from '../../common/values/same-value.js'
import { type Codec, issueText, type Schema } from '../codecs.js'
import { conversions, convertedTwice, type EarlierRead } from './converted-reads.js'
import { differingFields } from './differing-fields.js'
import { type Deviation, mapDeviations, withEdits } from './edits.js'
import { asCopyOf, type View } from './elements.js'
import { followsEdit, gapPaths, mapGaps, type Place, watched, withoutPath } from './gaps.js'
import { asFields, type Classes, classesIn, opened, withInputs } from './instances.js'
import {
  allParts,
  copyOf,
  counterparts,
  fieldOf,
  fingerprint,
  isFields,
  isInstance,
  isSame,
  jsonForm,
  jsonOf,
  jsonTree,
  mapFields,
  mapLeaves,
  restored,
  snapshotOf,
} from './trees.js'

/** Bytes to write, and what a read makes of them. */
export interface Encoded<Value = unknown> {
  readonly bytes: Uint8Array
  readonly value: Value
}

/** Why nothing can be written. */
export interface Refusal {
  readonly reason: string
  readonly issues?: readonly unknown[]
  readonly cause?: unknown
}

/** Dates and the like as text; dates as milliseconds. */
const FORMS: readonly ((leaf: unknown) => unknown)[] = [
  jsonForm,
  (leaf) => (isDate(leaf) ? leaf.getTime() : leaf),
]

function* otherForms(value: unknown): Generator<unknown> {
  for (const form of FORMS) {
    const converted = mapLeaves(value, form)
    if (!isSame(converted, value)) yield converted
  }
}

/** The input with the defaults of the output. Unless `keepsAll`, without the fields that the schema has dropped. */
function withDefaults(input: unknown, shown: unknown, keepsAll = false): unknown {
  const output = asFields(input, shown)
  if (Array.isArray(input) && Array.isArray(output))
    return counterparts(output, input).map((one, at) => withDefaults(input[at], one, keepsAll))
  if (!isFields(input) || !isFields(output)) return input === undefined ? output : input
  return mapFields([output, (keepsAll || output !== shown) && input], (name) =>
    withDefaults(fieldOf(input, name), fieldOf(output, name), keepsAll),
  )
}

/** False if it holds a Date or the like. */
function isPlain(value: unknown): boolean {
  return isSame(jsonTree(value), value)
}

/** True if the function has plainly returned the schema's input, such as a text for a Date. */
function isInput({ returned, read, isOfInput }: Deviation): boolean {
  const kindOf = (value: unknown) => (isFields(value) ? '' : Object.prototype.toString.call(value))
  return (
    returned !== undefined &&
    isPlain(returned) &&
    read !== undefined &&
    // A number may as well be meant as reads show it.
    ((isOfInput && typeof returned !== 'number') || kindOf(returned) !== kindOf(read))
  )
}

/** True if a read shows an instance for it, or a record that may hold it in private. */
function keepsInput({ returned, read, isOfInput }: Deviation): boolean {
  return read === undefined ? !!isOfInput : !isSame(withInputs(returned, read), read)
}

/** True if the edit has no effect, because the schema computes this field from others. */
function isDerived({ views, read }: Deviation): boolean {
  return read !== undefined && views.some(({ stored, shown }) => stored === undefined && isSame(shown, read))
}

function differences(stored: unknown, read: unknown): string[] {
  return gapPaths({ stored, read, views: [] })
}

function isNamed(path: string, named: readonly string[]): boolean {
  return named.some((field) => `${path}.`.startsWith(field ? `.${field}.` : '.'))
}

/** Bounds the search in a record with thousands of converted fields. Outer fields are tried first. */
const MAX_TRIALS = 64

export class SchemaWrite {
  readonly #schema: Schema
  readonly #codec: Codec
  /** Records of these classes are compared as plain objects. */
  readonly #classes: Classes
  /** Each step of a write looks at what would be stored. */
  readonly #decoded = new Map<Encoded, unknown>()
  /** The first of each kind. What the schema says helps more than what the codec says. */
  #ofSchema: Refusal | undefined
  #ofCodec: Refusal | undefined

  constructor(schema: Schema, codec: Codec, classes: Classes = new Map()) {
    this.#classes = classes
    this.#schema = schema
    this.#codec = codec
  }

  /** For a write of a whole value. Each field is stored as the schema's output if that reads as itself, and else as the input. */
  async whole(value: unknown, earlier?: EarlierRead): Promise<Encoded | Refusal> {
    const given = copyOf(value)
    const checked = await this.asInput(given, [])
    // It is no input, so it may be an output, as `get` gave it.
    if ('reason' in checked) {
      const found =
        (await this.#inverted([], given)) ?? (earlier?.isItself && (await this.#writtenBack(earlier, given)))
      return found && 'bytes' in found ? found : checked
    }
    const { input, output: wanted } = checked
    const isWanted = (read: unknown) => isSame(read, wanted)
    const data = isSame(input, wanted) ? wanted : withInputs(input, wanted)
    const plain = await this.#firstForm(data, isWanted)
    if (plain && isSame(data, wanted)) return plain
    const readBefore = earlier && (await this.#writtenBack(earlier, given, wanted))
    if (readBefore) return readBefore
    if (plain) return plain
    for (const stored of [withDefaults(input, data), input, withDefaults(input, data, true)]) {
      const found = await this.#firstForm(stored, isWanted)
      if (!found) continue
      const top = this.placeOf(found)
      // A field that the schema renames is not stored under both names.
      const renames = gapPaths(top, ({ read }) => read === undefined).length > 0
      return this.#closed(
        found,
        top,
        (gap) => gap.read !== undefined && !(renames && gap.stored === undefined),
      )
    }
    // A schema that gives another output each time can only be asked whether it accepts the value.
    const accepted = (await this.#readBack(withDefaults(input, wanted))) ?? (await this.#readBack(input))
    return accepted ?? this.#unreadable()
  }

  /** The object that a read gave is an output. Another one with the same converted value may be meant either way. */
  async #writtenBack(
    { bytes, isItself }: EarlierRead,
    given: unknown,
    wanted?: unknown,
  ): Promise<Encoded | Refusal | undefined> {
    const stored = this.#codec.decode(new Uint8Array(bytes))
    const shown = (await this.#validated(copyOf(stored)))?.value
    if (!isItself) return convertedTwice(conversions(stored, shown), conversions(given, wanted))
    return this.edited([{ stored, shown: opened(shown, classesIn(stored, shown, this.#classes)) }], given)
  }

  #unreadable(): Refusal {
    const { reason, ...rest } = this.#ofSchema ?? this.#ofCodec!
    const advice = 'The schema must accept the stored form, such as an ISO text for a Date in JSON'
    return { reason: `it could not be read back: ${reason}. ${advice}`, ...rest }
  }

  /** For an update: the stored value with the function's edits, and with what the schema makes of them. */
  async edited(views: readonly View[], result: unknown): Promise<Encoded | Refusal> {
    const returned = this.opened(result)
    const found = await this.#onlyEdits(views, returned, result)
    if ('reason' in found) {
      // The `toJSON` of a record may give its input.
      const toJson = (leaf: unknown) => (isFields(jsonOf(leaf)) ? jsonOf(leaf) : leaf)
      const inverted = await this.#inverted(views, result, (output) => this.opened(mapLeaves(output, toJson)))
      return inverted && isSame(inverted.value, result) ? inverted : found
    }
    const top = this.placeOf(found, views, returned)
    if (gapPaths(top, followsEdit).length === 0) return found
    // A random default, or the present time, differs without any edit.
    const unsteady = await this.#differences(views, (stored) => stored)
    // A field that the schema now drops stays stored, unless the schema had computed it.
    const kept: string[] = []
    for (const path of gapPaths(top, (gap) => gap.read === undefined && followsEdit(gap))) {
      const lost = await this.#differences(views, (stored) => withoutPath(stored, path))
      if (lost.some((one) => !unsteady.includes(one))) kept.push(path)
    }
    const stays = (gap: Place, path: string) =>
      gap.read === undefined ? kept.includes(path) : gap.returned !== undefined && unsteady.includes(path)
    return this.#closed(found, top, (gap, path) => followsEdit(gap) && !stays(gap, path), unsteady)
  }

  /**
   * Also stores what reads show elsewhere, where that loses nothing or the field is `named`. Any other difference may be a
   * fallback for a value that the schema does not understand.
   */
  async normalized(found: Encoded, named: readonly string[]): Promise<Encoded> {
    const top = this.placeOf(found)
    const inputs = new Set<string>()
    const again = await this.#validated(watched(top.stored, inputs))
    const unsteady = differences(top.read, again?.value)
    // A schema that falls back for a whole object may not get to all of its fields. It reads them in the fallback.
    await this.#validated(
      watched(
        mapGaps(top, (gap) => gap.read ?? gap.stored),
        inputs,
      ),
    )
    const isDue = ({ stored, read }: Place, path: string) =>
      isNamed(path, named) ||
      (read !== undefined && (keepsValue(stored, read) || (!!again && path !== '' && !inputs.has(path))))
    return this.#closed(found, top, isDue, unsteady)
  }

  /** Also stores what reads show in the `named` fields, and nowhere else. */
  async settled(found: Encoded, named: readonly string[]): Promise<Encoded> {
    const top = this.placeOf(found)
    const isDue = (_: Place, path: string) => isNamed(path, named)
    if (named.length === 0 || gapPaths(top, isDue).length === 0) return found
    const again = await this.#validated(copyOf(top.stored))
    return this.#closed(found, top, isDue, differences(top.read, again?.value))
  }

  /** A write may read back rightly, and yet store a secret or lose a value. `views` are what it builds on. */
  async guarded(
    found: Encoded | Refusal,
    views: readonly View[],
    result?: unknown,
  ): Promise<Encoded | Refusal> {
    if ('reason' in found) return found
    const { stored, read } = this.placeOf(found)
    const converted = (from: unknown, to: unknown) =>
      differingFields(from, to).filter((one) => one.stored !== undefined)
    const all = converted(stored, read).filter(
      (one) =>
        typeof one.stored === 'string' && typeof one.read === 'string' && !keepsValue(one.stored, one.read),
    )
    const old = new Set(
      all[0] &&
        views.flatMap((view) => allParts(view.stored)).map(({ path, input }) => path + fingerprint(input)),
    )
    const texts = all.filter((one) => !old.has(one.path + fingerprint(one.stored)))
    if (texts[0] && !(await this.#inverted([], found.value))) {
      // Within a class, a text may still be stored as reads show it.
      const shown = new Map(texts.map((one) => [one.stored, one.read]))
      const tidy = await this.#readBack(mapLeaves(stored, (leaf) => shown.get(leaf) ?? leaf))
      const classes = classesIn(stored, found.value)
      const defaults = differingFields(stored, read).filter((one) => one.stored === undefined)
      const changed = tidy && differences(opened(found.value, classes), opened(tidy.value, classes))
      if (changed?.every((path) => defaults.some((one) => one.path === path))) return tidy!
      return {
        reason: `the schema turns ${texts[0].path.slice(1) || 'the value'} into another text, as a hash does, so it would be stored as you gave it. Convert it before the write and let the schema only validate, or use z.codec in a schema without one-way transforms`,
      }
    }
    const [view] = views
    if (result === undefined || !view) return found
    // The schema may move values between fields, as when it sorts a low and a high one. An edit of one can then lose the other.
    const shifted = converted(this.opened(result), read)
    if (shifted.length === 0) return found
    const top = { stored: view.stored, read: restored(view.shown), views: [] }
    const before = differingFields(top.stored, top.read)
    const moved = shifted.filter(
      ({ path }) => !before.some((one) => one.path === path && one.stored === undefined),
    )
    if (moved.length === 0 || before.every((one) => one.stored === undefined || one.read === undefined))
      return found
    const asShown = (except: readonly string[]) =>
      mapGaps(top, (gap, path) =>
        typeof gap.stored === typeof gap.read && isPlain(gap.read) && !except.includes(path)
          ? gap.read
          : gap.stored,
      )
    // Fields that would be converted a second time stay as they are.
    const tidy = asShown(differences(top.read, (await this.#validated(copyOf(asShown([]))))?.value))
    const meant = await this.edited([{ ...view, stored: tidy }], result).catch(() => undefined)
    if (!meant || 'reason' in meant) return found
    const unsteady = differences(read, (await this.#validated(copyOf(stored)))?.value)
    const lost = differences(read, this.opened(meant.value)).find(
      (path) => moved.some((one) => one.path === path) && !unsteady.includes(path),
    )
    return lost
      ? {
          reason: `${lost.slice(1)} depends on fields that are not stored as reads show them. First run a backfill that names them`,
        }
      : found
  }

  opened(value: unknown): unknown {
    return this.#classes.size > 0 ? asCopyOf(value, opened(value, this.#classes)) : value
  }

  placeOf(found: Encoded, views: readonly View[] = [], returned?: unknown): Place {
    if (!this.#decoded.has(found)) this.#decoded.set(found, this.#codec.decode(new Uint8Array(found.bytes)))
    return { stored: this.#decoded.get(found), read: this.opened(found.value), views, returned }
  }

  /** The paths at which the old versions, after this change, read otherwise than they did. */
  async #differences(views: readonly View[], change: (stored: unknown) => unknown): Promise<string[]> {
    const paths = views.map(async ({ stored, shown }) =>
      differences(shown, (await this.#validated(copyOf(change(stored))))?.value),
    )
    return (await Promise.all(paths)).flat()
  }

  /** Stores what a read shows in the gaps that are due, as far as the value then reads the same. */
  async #closed(
    found: Encoded,
    top: Place,
    isDue: (gap: Place, path: string) => boolean,
    unsteady: readonly string[] = [],
  ): Promise<Encoded> {
    const isOpen = (gap: Place, path: string) => {
      const read = withInputs(gap.stored, gap.read)
      return isDue(gap, path) && ![read, ...otherForms(read)].some((form) => isSame(form, gap.stored))
    }
    let [best, closed, trials] = [found, new Set<string>(), 0]
    const close = async (paths: string[]): Promise<void> => {
      if (paths.length === 0 || ++trials > MAX_TRIALS) return
      const all = new Set([...closed, ...paths])
      const trial = await this.#firstForm(
        mapGaps(top, (gap, path) => (all.has(path) && isOpen(gap, path) ? gap.read : gap.stored)),
        (read) => differences(top.read, read).every((path) => unsteady.includes(path)),
      )
      if (trial) [best, closed] = [trial, all]
      else if (paths.length > 1)
        for (const half of [paths.splice(0, paths.length >> 1), paths]) await close(half)
    }
    const depthOf = (path: string) => path.split('.').length
    await close(gapPaths(top, isOpen).sort((one, other) => depthOf(one) - depthOf(other)))
    return best
  }

  async #onlyEdits(views: readonly View[], returned: unknown, result: unknown): Promise<Encoded | Refusal> {
    const exact = await this.#firstForm(withEdits(views, returned, true), (read) => isSame(read, returned))
    if (exact) return exact
    const inverted = await this.#inverted(views, result)
    if (inverted) return inverted
    const checked = await this.asInput(returned, views)
    if ('reason' in checked) return checked
    return (await this.#normalized({ path: [], views, returned, read: checked.output })) ?? this.#unreadable()
  }

  /** The first form that the schema accepts, and whose converted leaves it gives back as they were. */
  async asInput(
    returned: unknown,
    views: readonly View[],
  ): Promise<{ input: unknown; output: unknown } | Refusal> {
    const refusals: Refusal[] = []
    const stored = withEdits(views, returned)
    for await (const [input] of this.#formsOf(stored)) {
      this.#ofSchema = undefined
      const output = await this.#validated(copyOf(input))
      const isLost = (one: Deviation) => one.read !== undefined && !isPlain(one.returned)
      if (!output) refusals.push(this.#ofSchema!)
      else if (
        input === stored ||
        !deviationsIn({ path: [], views, returned, read: output.value }).some(isLost)
      )
        return { input, output: output.value }
    }
    // The form with the fewest issues names the real mistake, and not a Date that would have been converted.
    return refusals.sort((one, other) => (one.issues?.length ?? 1) - (other.issues?.length ?? 1))[0]!
  }

  /**
   * The schema may tidy an edit, as `trim` does: the tidy value is written, since it reads as itself. An edit that
   * changes on every pass, such as seconds to milliseconds, is refused.
   */
  async #normalized(top: Deviation): Promise<Encoded | Refusal | undefined> {
    const all = deviationsIn(top)
    let wrong = all.find(isDerived)
    const tidied = (keeps: (deviation: Deviation) => boolean) =>
      asCopyOf(
        top.returned,
        mapDeviations(top, (one) => (keeps(one) ? one.returned : one.read)),
      )
    const wanted = tidied(() => false)
    const isWanted = (read: unknown) => {
      const [first] = deviationsIn({ ...top, returned: wanted, read })
      wrong = first ?? wrong
      return !first
    }
    if (!wrong)
      for (const edit of [
        tidied(keepsInput),
        tidied(isInput),
        tidied((one) => isInput(one) || one.returned === undefined),
      ]) {
        const found = await this.#firstForm(withEdits(top.views, edit), isWanted)
        if (found) return (all[0] && (await this.#withMoved(top, found))) ?? found
      }
    const place = (wrong ?? all[0])?.path.join('.')
    if (place === undefined) return undefined
    return {
      reason: `the schema converts ${place || 'the value'}, so a read would not give what the function returned. Write its stored form through a bucket without the schema, or use a two-way schema such as z.codec`,
    }
  }

  /** Tidying may move a value to another field, as when 90 minutes become 30 and one more hour. Both must then be stored. */
  async #withMoved(top: Deviation, found: Encoded): Promise<Encoded | undefined> {
    const { stored, read } = this.placeOf(found)
    const lost = differences(top.read, read)
    const moved = mapGaps({ ...top, stored }, (gap, path) =>
      lost.includes(path) && gap.stored !== undefined && followsEdit(gap)
        ? (gap.read ?? gap.stored)
        : gap.stored,
    )
    const paths = differences(stored, moved)
    // A default, such as the present time, may differ in any two reads.
    lost.push(...gapPaths({ ...top, stored }, (gap) => gap.stored === undefined))
    return this.#firstForm(moved, (again) =>
      differences(top.read, again).every((path) => lost.includes(path) && !paths.includes(path)),
    )
  }

  /** Runs the schema backwards. Zod can, unless it has a one-way transform. */
  async #inverted(
    views: readonly View[],
    result: unknown,
    inputOf = (this.#schema as { encodeAsync?(output: unknown): unknown }).encodeAsync?.bind(this.#schema),
  ): Promise<Encoded | undefined> {
    if (!inputOf) return undefined
    const returned = this.opened(result)
    try {
      const inputs = views.map(async ({ stored, shown }) => {
        // The function may have changed the records that it got.
        const again = this.#classes.size > 0 && (await this.#validated(copyOf(stored)))
        return { stored, shown: snapshotOf(await inputOf(again ? again.output : restored(shown))) }
      })
      const stored = withEdits(await Promise.all(inputs), asCopyOf(returned, await inputOf(result)))
      return await this.#firstForm(stored, (read) => !deviationsIn({ path: [], views, returned, read })[0])
    } catch {
      return undefined
    }
  }

  /** The text of a wrapper cannot stand for it if another text reads alike, as with a secret that prints as stars. */
  async *#formsOf(value: unknown): AsyncGenerator<[unknown]> {
    // In a list, since a generator would await a promise that was given by mistake.
    yield [value]
    const wrappers = new Set<unknown>()
    // A time hides nothing, and would not be valid with a mark.
    const isText = (json: unknown) => typeof json === 'string' && Number.isNaN(timeIn(json))
    mapLeaves(value, (leaf) => isInstance(leaf) && isText(jsonOf(leaf)) && wrappers.add(leaf.constructor))
    for (const wrapper of wrappers) {
      const readWith = (mark: string) =>
        this.#validated(
          mapLeaves(value, (leaf) =>
            Object(leaf).constructor === wrapper ? mark + jsonOf(leaf) : jsonForm(leaf),
          ),
        )
      const [one, other] = [await readWith(''), await readWith('1')]
      // Other fields may differ by themselves, as a default time does.
      const [own, others] = [one, other].map((read) =>
        allParts(read?.value).filter(({ input }) => Object(input).constructor === wrapper),
      )
      if (one && (own![0] ? isSame(own, others) : isSame(one.value, other?.value))) return
    }
    for (const form of otherForms(value)) yield [form]
  }

  async #firstForm(stored: unknown, isRight: (read: unknown) => boolean): Promise<Encoded | undefined> {
    for await (const [form] of this.#formsOf(stored)) {
      const trial = await this.#readBack(form)
      if (trial && isRight(this.opened(trial.value))) return trial
    }
    return undefined
  }

  async #readBack(stored: unknown): Promise<Encoded | undefined> {
    try {
      const bytes = this.#codec.encode(stored)
      const read = await this.#validated(this.#codec.decode(new Uint8Array(bytes)))
      return read && { bytes, value: read.output }
    } catch (cause) {
      this.#ofCodec ??= { reason: (cause as Error)?.message, cause }
      return undefined
    }
  }

  /** `value` is the `output` with its records opened. */
  async #validated(input: unknown): Promise<{ value: unknown; output: unknown } | undefined> {
    try {
      const result = await this.#schema['~standard'].validate(input)
      if (result.issues === undefined) return { value: this.opened(result.value), output: result.value }
      this.#ofSchema ??= { reason: issueText(result), issues: result.issues }
    } catch (cause) {
      this.#ofSchema ??= { reason: `the schema threw ${cause}`, cause }
    }
    return undefined
  }
}

/** Defaults are left out. */
function deviationsIn(top: Deviation): Deviation[] {
  const all: Deviation[] = []
  mapDeviations(top, (one) => one.returned !== undefined && all.push(one))
  return all
}
