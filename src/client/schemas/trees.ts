/** Values as trees: plain objects and arrays are the branches, and everything else is a leaf. */
import { isBytes, isDate, isFields, isMap, isSet, setField } from '../../common/values/realms.js'
import { timeIn } from '../../common/values/same-value.js'

export type Fields = Record<string, unknown>

export { isFields }

/** True for an instance of a program's or a library's class. Built-in ones, such as a Map, have other tags. */
export function isInstance(value: unknown): value is Fields {
  return typeof value === 'object' && !isFields(value) && {}.toString.call(value) === '[object Object]'
}

/** Inherited names, such as `constructor`, are no fields. */
export function fieldOf(value: unknown, name: string): unknown {
  return isFields(value) && Object.hasOwn(value, name) ? value[name] : undefined
}

/** An object with these names, without those whose value is undefined. */
export function mapNames(names: Iterable<string>, valueAt: (name: string) => unknown): Fields {
  const fields = {}
  for (const name of names) {
    const value = valueAt(name)
    if (value !== undefined) setField(fields, name, value)
  }
  return fields
}

/** The field names of all `sources`, each once. */
function namesIn(sources: readonly unknown[]): string[] {
  let all: string[] = []
  for (const source of sources) {
    const names = isFields(source) ? Object.keys(source) : []
    // Mostly all have the same names in the same order.
    if (names.some((name, at) => name !== all[at]))
      all = all.length > 0 ? [...new Set([...all, ...names])] : names
  }
  return all
}

/** `mapNames` with the field names of all `sources`. */
export function mapFields(sources: readonly unknown[], valueAt: (name: string) => unknown): Fields {
  return mapNames(namesIn(sources), valueAt)
}

/** The fields that are not the same in both. An edit leaves most fields alone, so a walk should visit only these. */
export function differingNames(one: unknown, other: unknown): string[] {
  if (!isFields(one) || !isFields(other)) return namesIn([one, other])
  const [own, others] = [Object.keys(one), Object.keys(other)]
  const names = own.filter(
    (name, at) =>
      !isSame(one[name], name === others[at] || Object.hasOwn(other, name) ? other[name] : undefined),
  )
  others.forEach((name, at) => {
    if (name !== own[at] && !Object.hasOwn(one, name) && other[name] !== undefined) names.push(name)
  })
  return names
}

/** `over`, with the fields of `under` that it lacks, at any depth. */
export function overlaid(under: unknown, over: unknown): unknown {
  if (!isFields(under) || !isFields(over)) return over === undefined ? under : over
  return mapFields([under, over], (name) => overlaid(fieldOf(under, name), fieldOf(over, name)))
}

export function mapLeaves(value: unknown, map: (leaf: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((element) => mapLeaves(element, map))
  if (!isFields(value)) return map(value)
  const copy = {}
  for (const name of Object.keys(value)) setField(copy, name, mapLeaves(value[name], map))
  return copy
}

/** Shares only the instances of classes with the value. */
export function copyOf(value: unknown): unknown {
  return mapLeaves(value, (leaf) => {
    if (isBytes(leaf)) return Uint8Array.prototype.slice.call(leaf)
    if (isMap(leaf)) return new Map(copyOf([...leaf]) as [])
    if (isSet(leaf)) return new Set(copyOf([...leaf]) as [])
    return isDate(leaf) ? new Date(leaf.getTime()) : leaf
  })
}

/** What an instance of a class held at one time. Instances cannot be copied in general. */
class Snapshot {
  declare readonly instance: object
  declare readonly text: string
  constructor(instance: object) {
    this.instance = isDate(instance) ? new Date(instance.getTime()) : instance
    this.text = fingerprint(instance)
  }
}

/** A copy for comparisons, which later mutations of the value do not reach. */
export function snapshotOf(value: unknown): unknown {
  return mapLeaves(value, (leaf) => (typeof leaf === 'object' && leaf !== null ? new Snapshot(leaf) : leaf))
}

/** A snapshot as a value again. */
export function restored(snapshot: unknown): unknown {
  return mapLeaves(snapshot, (leaf) => (leaf instanceof Snapshot ? leaf.instance : leaf))
}

/** Equal values have equal fingerprints. The order of fields does not count, nor do undefined fields. */
export function fingerprint(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value !== 'object' || value === null) return typeof value + String(value)
  if (value instanceof Snapshot) return value.text
  if (Array.isArray(value)) return `[${value.map(fingerprint)}]`
  if (isFields(value)) {
    const names = Object.keys(value).filter((name) => value[name] !== undefined)
    return `{${names.sort().map((name) => JSON.stringify(name) + fingerprint(value[name]))}}`
  }
  if (isBytes(value)) return `<${value.join()}>`
  if (isDate(value)) return `<Date${value.getTime()}>`
  if (printing.has(value)) return '<circular>'
  printing.add(value)
  try {
    return instancePrint(value)
  } finally {
    printing.delete(value)
  }
}

const printing = new Set<object>()

function instancePrint(value: object): string {
  const content = isMap(value) || isSet(value) ? [...value] : (jsonOf(value) ?? { ...value })
  // A wrapper of a time may hold a zone that its JSON lacks. Without a `toString`, only its fields show that.
  const hasZone = typeof content === 'string' && timeIn(content) && value.toString === {}.toString
  return `<${hasZone ? Object.values(value) : value}${fingerprint(content)}>`
}

/** Undefined also if `toJSON` throws, as that of a secret may. */
export function jsonOf(value: unknown): unknown {
  try {
    return (value as { toJSON?(): unknown } | undefined)?.toJSON?.()
  } catch {
    return undefined
  }
}

/** A leaf as JSON can hold it. */
export function jsonForm(leaf: unknown): unknown {
  return typeof leaf === 'bigint' ? `${leaf}` : isSet(leaf) ? [...leaf] : (jsonOf(leaf) ?? leaf)
}

/** A copy with each leaf as JSON can hold it. */
export function jsonTree(value: unknown): unknown {
  return mapLeaves(value, jsonForm)
}

/** True if a read shows the stored time. A date may also come from seconds, or from a text that is not ISO 8601. */
export function isSameTime(stored: unknown, read: unknown): boolean {
  const shown = jsonForm(read)
  const ms = typeof stored === 'number' ? stored * 1_000 : typeof stored === 'string' && Date.parse(stored)
  return timeIn(stored) === timeIn(shown) || (typeof shown === 'string' && ms === timeIn(shown))
}

/** The value and all its parts. The elements of an array share a `path`. */
export function allParts(input: unknown, path = ''): { path: string; input: unknown }[] {
  const inner = isFields(input) || Array.isArray(input) ? Object.entries(input) : []
  return [
    { path, input },
    ...inner.flatMap(([name, part]) => allParts(part, isFields(input) ? `${path}.${name}` : path)),
  ]
}

export function isSame(one: unknown, other: unknown): boolean {
  // Two instances whose state is all private may look alike, and differ.
  if (one instanceof Snapshot && isInstance(other) && !Object.keys(other)[0] && one.instance !== other)
    return false
  if (one === other || Object.is(one, other)) return true
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((element, at) => isSame(element, other[at]))
  if (isFields(one) && isFields(other))
    return (
      Object.keys(one).every((name) =>
        isSame(one[name], Object.hasOwn(other, name) ? other[name] : undefined),
      ) && Object.keys(other).every((name) => Object.hasOwn(one, name) || other[name] === undefined)
    )
  // An instance may be circular, so it is not read for a comparison with plain data.
  return isObjectLeaf(one) && isObjectLeaf(other) && fingerprint(one) === fingerprint(other)
}

function isObjectLeaf(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !isFields(value) && !Array.isArray(value)
}

/** An edited element is looked for this far from its place, so that long arrays take linear time. */
const MAX_SHIFT = 32
/** Elements that differ in such a field are different things, however alike they are otherwise. */
const IDENTIFIER = /^(_?id|uuid|key|sku)$/

/**
 * For each element of `after`, the index of the element of `before` that it was made from; undefined if it is new.
 * Equal elements pair up first, and then those that share the most fields.
 */
export function origins(before: readonly unknown[], after: readonly unknown[]): (number | undefined)[] {
  // Most edits leave a long start alone, and a comparison is much cheaper than fingerprints.
  const start = after.findIndex((element, at) => at >= before.length || !isSame(before[at], element))
  if (start < 0) return [...after.keys()]
  const rest = pairedUp(before.slice(start), after.slice(start))
  return [...Array(start).keys(), ...rest.map((from) => (from === undefined ? from : from + start))]
}

function pairedUp(before: readonly unknown[], after: readonly unknown[]): (number | undefined)[] {
  const equal = new Map<string, number[]>()
  const prints = before.map(fingerprint)
  const afterPrints = after.map(fingerprint)
  const stays = (at: number) => before.length === after.length && prints[at] === afterPrints[at]
  for (let at = before.length - 1; at >= 0; at--)
    if (!stays(at) && !equal.get(prints[at]!)?.push(at)) equal.set(prints[at]!, [at])
  const found = afterPrints.map((print, at) => (stays(at) ? at : equal.get(print)?.pop()))
  const taken = new Set(found)
  const left = [...before.keys()].filter((at) => !taken.has(at))
  const edited = [...after.keys()].filter((at) => found[at] === undefined)
  const identifiers = before.map(identifierOf)
  const byIdentifier = new Map(left.map((from) => [identifiers[from], from]))
  const pairs = edited.flatMap((to, rank) => {
    const identifier = identifierOf(after[to])
    const near = left.slice(Math.max(0, rank - MAX_SHIFT), rank + MAX_SHIFT)
    const named = byIdentifier.get(identifier)
    if (named === undefined) return []
    return (identifier ? [named, ...near] : near)
      .filter((from) => identifiers[from] === identifier)
      .map((from) => ({ from, to, score: likeness(before[from], after[to], from === to) }))
      .filter(({ score }) => score > 0)
  })
  pairs.sort((a, b) => b.score - a.score || Math.abs(a.from - a.to) - Math.abs(b.from - b.to))
  for (const { from, to } of pairs) {
    if (taken.has(from) || found[to] !== undefined) continue
    found[to] = from
    taken.add(from)
  }
  return found
}

export function identifierOf(element: unknown): string {
  if (!isFields(element)) return ''
  const [name] = Object.keys(element)
    .filter((one) => IDENTIFIER.test(one))
    .sort()
  return name === undefined ? '' : fingerprint(element[name])
}

/** The number of equal leaves. An element with one field has none left after an edit, so its place counts. */
function likeness(one: unknown, other: unknown, isInPlace = false): number {
  if (![one, other].every(isFields) && ![one, other].every(Array.isArray)) return Number(isSame(one, other))
  const names = Object.keys(one as Fields)
  const start = isInPlace && names.length === 1 ? 0.5 : 0
  return names.reduce((sum, name) => sum + likeness((one as Fields)[name], (other as Fields)[name]), start)
}

/** For each element of `array`, its counterpart on the other side of a schema, which may have sorted or filtered them. */
export function counterparts(others: readonly unknown[], array: readonly unknown[]): readonly unknown[] {
  const found = origins(others, array)
  if (others.length === array.length && found.includes(undefined)) return others
  return found.map((at) => others[at ?? -1])
}
