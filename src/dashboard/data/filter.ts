/** Turns what a user has typed into the conditions of a query. The table shows `7` and `"7"` alike, so both are meant. */
import { escaped, INVISIBLE } from '../../common/encoding/json-scan.js'

export const RANGE_FIELDS = [
  'prefix',
  'start',
  'end',
  'reverse',
  'index',
  'equals',
  'from',
  'below',
  'startsWith',
  'cursor',
] as const
/** Which keys a page shows, as the user typed it. */
export type Range = { readonly [Name in (typeof RANGE_FIELDS)[number]]?: string }
/** Begins the name of a grouped index in a range. No field begins with a dot. */
export const GROUPED = '.'

export type Term = string | number | boolean | null

/** What the text is as JSON. Undefined unless that is a single value. */
function literal(typed: string): Term | undefined {
  try {
    const value = JSON.parse(typed)
    return typeof value === 'object' && value !== null ? undefined : value
  } catch {
    return undefined
  }
}

/** Without its double quotes, and with the characters that the table shows as escapes. */
export function textOf(typed: string): string {
  const value = literal(typed)
  if (typeof value === 'string') return value
  return typed.replace(/\\u[\da-f]{4}/g, (code) => {
    const char: string = JSON.parse(`"${code}"`)
    return char.replace(INVISIBLE, escaped) === code ? char : code
  })
}

/** An index cannot tell such a number from its neighbours, and refuses to. */
function isInexact(term: Term | undefined): boolean {
  return typeof term === 'number' && Math.abs(term) > Number.MAX_SAFE_INTEGER
}

/** All values that the table shows as this text, the likeliest first. */
export function termsOf(typed: string): Term[] {
  const value = literal(typed)
  return [...new Set([...(value === undefined || isInexact(value) ? [] : [value]), textOf(typed), typed])]
}

/** True if the range has bounds for the field, and all read as numbers. */
export function hasNumberBounds({ from, below }: Range): boolean {
  const bounds = [from, below].filter((bound) => bound !== undefined)
  return bounds.length > 0 && bounds.every((bound) => Number.isFinite(literal(bound)))
}

/** Why the form's fields make no query. The node would say the same in the words of its API. */
export function mistakeIn({
  prefix,
  start,
  end,
  index,
  equals,
  from,
  below,
  startsWith,
}: Range): string | undefined {
  const conditions = [
    equals && '“equals”',
    startsWith && '“Field starts with”',
    (from && '“Field from”') || (below && '“Field below”'),
  ].filter(Boolean)
  if (!index) return conditions[0] && `Choose a field under “Filter by” for ${conditions[0]}.`
  if (conditions.length > 1)
    return `${conditions[0]} and ${conditions[1]} cannot be combined. Empty one of them.`
  const isGrouped = index.startsWith(GROUPED)
  if (isGrouped && !/^[^/]*\/$/.test(prefix ?? ''))
    return 'This field is searched within one group. Type the group as “Key prefix”, with one slash at its end, such as acme/.'
  const bound = (!isGrouped && prefix && 'Key prefix') || (start && 'From key') || (end && 'Below key')
  if (!bound || equals) return undefined
  return `With a field chosen, “${bound}” needs a value in “equals”. Type one, or empty “${bound}”.`
}

/** Why a value that the table shows may not have been found. */
export function missHint({ equals = '' }: Range): string | undefined {
  if (isInexact(literal(equals))) return 'Only texts were searched: an index cannot find a number this large.'
  return /^\s*[[{]/.test(equals)
    ? 'A filter finds no whole list or object. Type one element of a list.'
    : undefined
}
