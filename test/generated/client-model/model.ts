/** What a bucket holds according to the manual. It imports nothing of the product. */
import assert from 'node:assert/strict'
import type { Any } from './dice.js'

export function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

/** Equal for equal values. `asSets` ignores the order of elements. */
export function print(value: Any, asSets = false): string {
  if (typeof value !== 'object' || value === null)
    return typeof value === 'string'
      ? JSON.stringify(value)
      : `${value}${typeof value === 'bigint' ? 'n' : ''}`
  if (isObject(value))
    return `{${Object.keys(value)
      .filter((name) => value[name] !== undefined)
      .sort()
      .map((name) => `${name}:${print(value[name], asSets)}`)}}`
  if (value instanceof Date) return `Date(${+value})`
  const parts = Array.from(value, (part) => print(part, asSets))
  return `${value[Symbol.toStringTag] ?? ''}[${asSets ? parts.sort() : parts}]`
}

export function same(what: string, actual: unknown, expected: unknown, asSets = false): void {
  const [got, wanted] = [print(actual, asSets), print(expected, asSets)]
  if (got !== wanted) assert.fail(`${what}:\n  got    ${got}\n  wanted ${wanted}`)
}

export const inByteOrder = (one: string, other: string) =>
  Buffer.compare(Buffer.from(one), Buffer.from(other))

export const merge = (values: readonly Any[]) =>
  values.reduce((one, other) => (print(one) > print(other) ? one : other))

/** The code of the error that the manual gives a call. */
export class Refused {
  readonly code: string
  constructor(code: string) {
    this.code = code
  }
}

function withFields(object: Any, mirror: Any, settle: (old: Any, given: Any) => unknown): Any {
  const fields = new Map(Object.entries(object))
  for (const [name, given] of Object.entries(mirror)) fields.set(name, settle(fields.get(name), given))
  return Object.fromEntries([...fields].filter(([, value]) => value !== undefined))
}

function patched(old: Any, patch: Any): Any {
  return isObject(patch) ? withFields(isObject(old) ? old : {}, patch, patched) : (patch ?? undefined)
}

function operated(operator: string, old: Any, given: Any): Any {
  if (operator === 'remove' && (old ?? null) === null) return old
  const empty = isObject(given) ? {} : operator === 'increment' ? 0 : []
  const value = old ?? empty
  if (Object.getPrototypeOf(value) !== Object.getPrototypeOf(empty)) throw new Refused('WRONG_TYPE')
  if (isObject(given)) return withFields(value, given, (inner, part) => operated(operator, inner, part))
  if (operator === 'increment') return value + given
  const members = new Map(given.map((one: unknown) => [print(one), one]))
  if (operator === 'remove') return value.filter((one: unknown) => !members.has(print(one)))
  for (const one of value) members.delete(print(one))
  return [...value, ...members.values()]
}

/** The document after a change, by the table of operators in docs/develop/documents.md. */
export function changed(old: Any, change: Any): Any {
  const removes = (patch: Any): boolean =>
    patch === null || (isObject(patch) && print(patch) !== '{}' && Object.values(patch).every(removes))
  const used = Object.keys(change).filter((name) => print(change[name]) !== '{}')
  const onlyRemoves =
    used.length > 0 && used.every((name) => name === 'remove' || (name === 'set' && removes(change.set)))
  if (old === undefined && onlyRemoves) return undefined
  const written = patched({ ...old, ...change.replace }, change.set ?? {})
  return ['increment', 'remove', 'add'].reduce(
    (document, name) => operated(name, document, change[name] ?? {}),
    written,
  )
}

export interface Sibling {
  readonly value: Any
  /** Whole days to live, so that the time that a seed takes does not count. */
  days: number
}

/** One key. */
export class Entry {
  siblings: Sibling[] = []
  /** The last version that an atomic write has returned. */
  version = 0
  /** An update has returned that version again, so a later one must have shared its write. */
  awaitsSharedWrite = false
  /** An `add` has left the order of an array open. */
  isUnordered = false
  /** The last read, for writes with its context. */
  read: { context: string | null; seen: Sibling[] } = { context: null, seen: [] }

  get found(): boolean {
    return this.siblings.length > 0
  }

  get value(): Any {
    return this.found ? merge(this.siblings.map(({ value }) => value)) : undefined
  }

  get days(): number | undefined {
    return this.found ? Math.max(...this.siblings.map(({ days }) => days)) : undefined
  }

  /** Undefined deletes. */
  write(value: unknown, days = Number.POSITIVE_INFINITY, replaced = this.siblings): void {
    this.siblings = this.siblings.filter((one) => !replaced.includes(one))
    if (value !== undefined) this.siblings.push({ value, days })
  }
}
