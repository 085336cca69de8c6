/** Values as trees: plain objects and arrays are the branches, and everything else is a leaf. */
import { isBytes, isDate, isFields, isMap, isSet, setField } from '../../common/values/realms.js'
import { keepsValue, timeIn } from '../../common/values/same-value.js'
import { isLongInteger } from '../codecs.js'

export type Fields = Record<string, unknown>
/** The names of fields and the indexes of elements that lead to a part. */
export type Path = readonly (string | number)[]

export { isFields }

export function isBranch(value: unknown): value is object {
  return Array.isArray(value) || isFields(value)
}

/** Inherited names, such as `constructor`, are no fields. */
export function partOf(value: unknown, step: string | number): unknown {
  if (typeof step === 'number') return Array.isArray(value) ? value[step] : undefined
  return isFields(value) && Object.hasOwn(value, step) ? value[step] : undefined
}

export function partAt(value: unknown, path: Path): unknown {
  return path.reduce(partOf, value)
}

/** A copy with this part, and with the objects on the way to it. Undefined removes a field. */
export function withPart(value: unknown, [step, ...rest]: Path, part: unknown): unknown {
  if (step === undefined) return part
  const inner = withPart(partOf(value, step), rest, part)
  if (typeof step === 'number') return (value as unknown[]).with(step, inner)
  return mapFields([value, { [step]: true }], (name) => (name === step ? inner : partOf(value, name)))
}

/** The field names of all `sources`, each once. */
export function namesIn(sources: readonly unknown[]): Set<string> {
  return new Set(sources.flatMap((source) => (isFields(source) ? Object.keys(source) : [])))
}

/** An object with the names of all `sources`, without those whose value is undefined. */
export function mapFields(sources: readonly unknown[], fieldFor: (name: string) => unknown): Fields {
  const fields = {}
  for (const name of namesIn(sources)) {
    const value = fieldFor(name)
    if (value !== undefined) setField(fields, name, value)
  }
  return fields
}

/** `over`, with the fields of `under` that it lacks, at any depth. */
export function overlaid(under: unknown, over: unknown): unknown {
  if (!isFields(under) || !isFields(over)) return over === undefined ? under : over
  return mapFields([over, under], (name) => overlaid(partOf(under, name), partOf(over, name)))
}

/** The path is reused for the next leaf. */
export function mapLeaves(
  value: unknown,
  map: (leaf: unknown, path: Path) => unknown,
  path: (string | number)[] = [],
): unknown {
  if (!isBranch(value)) return map(value, path)
  const below = (part: unknown, step: string | number) => {
    path.push(step)
    const mapped = mapLeaves(part, map, path)
    path.pop()
    return mapped
  }
  if (Array.isArray(value)) return value.map(below)
  const copy = {}
  for (const [name, part] of Object.entries(value)) setField(copy, name, below(part, name))
  return copy
}

/** Shares only the instances of classes with the value. */
export function copyOf(value: unknown): unknown {
  return mapLeaves(value, (leaf) => {
    if (typeof leaf !== 'object') return leaf
    if (isBytes(leaf)) return Uint8Array.prototype.slice.call(leaf)
    if (isMap(leaf)) return new Map(copyOf([...leaf]) as [])
    if (isSet(leaf)) return new Set(copyOf([...leaf]) as [])
    return isDate(leaf) ? new Date(leaf.getTime()) : leaf
  })
}

/** Undefined if it throws, as the `toJSON` or a getter of a secret may. */
function tried(read: () => unknown): unknown {
  try {
    return read()
  } catch {
    return undefined
  }
}

function jsonOf(leaf: unknown): unknown {
  return tried(() => (leaf as { toJSON?(): unknown } | undefined)?.toJSON?.())
}

/** A leaf as JSON can hold it. Of the classes, only a time and a URL are known to print all that they hold. */
export function jsonForm(leaf: unknown): unknown {
  if (typeof leaf === 'bigint') return isLongInteger(`${leaf}`) ? leaf : `${leaf}`
  if (typeof leaf !== 'object') return leaf
  if (isSet(leaf)) return jsonTree([...leaf])
  const json = jsonOf(leaf)
  const isWhole = typeof json === 'string' && (!Number.isNaN(timeIn(json)) || json === (leaf as URL).href)
  return isWhole ? json : leaf
}

export function jsonTree(value: unknown): unknown {
  return mapLeaves(value, jsonForm)
}

/**
 * `keepsValue` for what a call has given. There, a time without a zone is a time of this machine. A stored one may have
 * been meant for another zone.
 */
export function keepsGiven(given: unknown, shown: unknown): boolean {
  const [json, other] = [jsonTree(given), jsonTree(shown)]
  const zoned = (leaf: unknown, path: Path) => {
    const isLocal =
      typeof leaf === 'string' && Number.isNaN(timeIn(leaf)) && !Number.isNaN(timeIn(`${leaf}Z`))
    const part = partAt(other, path)
    return isLocal && Date.parse(leaf) === timeIn(part) ? part : leaf
  }
  return keepsValue(mapLeaves(json, zoned), other)
}

/** Equal values have equal fingerprints. The order of fields does not count, nor do undefined fields. */
export function fingerprint(value: unknown, outer: readonly object[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value !== 'object' || value === null) return typeof value + String(value)
  if (Array.isArray(value)) return `[${value.map((element) => fingerprint(element, outer))}]`
  if (isFields(value)) {
    const names = Object.keys(value).filter((name) => value[name] !== undefined)
    return `{${names.sort().map((name) => JSON.stringify(name) + fingerprint(value[name], outer))}}`
  }
  if (isBytes(value)) return `<${value.join()}>`
  if (isDate(value)) return `<Date${value.getTime()}>`
  // An instance may refer to itself, and a getter may make another one.
  if (outer.includes(value) || outer.length > 8) return '<>'
  return `<${tried(() => `${value}`)}${fingerprint(contentOf(value), [...outer, value])}>`
}

/** What an instance shows of itself. Its fields and getters may hold more than its JSON, such as the zone of a time. */
function contentOf(instance: object): unknown {
  if (isMap(instance) || isSet(instance)) return [...instance]
  const json = jsonOf(instance)
  if (json !== undefined && instance.toString !== {}.toString) return json
  const names = Object.getOwnPropertyNames(Object.getPrototypeOf(instance))
  const shown = names.map((name) => tried(() => (instance as Fields)[name]))
  const isData = (part: unknown) => typeof part !== 'function' && part?.constructor !== instance.constructor
  return [json, { ...instance }, shown.filter(isData)]
}

export function isSame(one: unknown, other: unknown): boolean {
  if (one === other || Object.is(one, other)) return true
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((element, at) => isSame(element, other[at]))
  if (isFields(one) && isFields(other))
    return (
      Object.keys(one).every((name) => isSame(one[name], partOf(other, name))) &&
      Object.keys(other).every((name) => Object.hasOwn(one, name) || other[name] === undefined)
    )
  return isInstance(one) && isInstance(other) && fingerprint(one) === fingerprint(other)
}

/** True for a leaf that is an object, such as a Date. */
export function isInstance(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !isBranch(value)
}

/** The innermost places at which they differ. Arrays of different lengths differ as a whole. */
export function differences(one: unknown, other: unknown, path: Path = []): Path[] {
  if (isSame(one, other)) return []
  const isPaired = Array.isArray(one) && Array.isArray(other) && one.length === other.length
  if (!isPaired && !(isFields(one) && isFields(other))) return [path]
  return [...(isPaired ? one.keys() : namesIn([one, other]))].flatMap((step) =>
    differences(partOf(one, step), partOf(other, step), [...path, step]),
  )
}

/** True if `path` is `above`, or lies below it. */
export function isWithin(path: Path, above: Path): boolean {
  return above.every((step, at) => step === path[at])
}

/** For messages. */
export function nameOf(path: Path): string {
  return path.length > 0 ? `the field ${path.join('.')}` : 'the value'
}
