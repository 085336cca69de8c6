/** Turns what a user has typed into the conditions of a query. The table shows `7` and `"7"` alike, so both are meant. */
import { escaped, INVISIBLE } from '../../common/encoding/json-scan.js'
import { parseTypedFields } from '../../common/typed-fields.js'

/** For each field of an index, the name of its value in a range. */
export const EQUALS = ['equals', 'equals2', 'equals3', 'equals4'] as const

export const RANGE_FIELDS = [
  'prefix',
  'start',
  'end',
  'reverse',
  'index',
  ...EQUALS,
  'from',
  'below',
  'startsWith',
  'cursor',
] as const
/** Which keys a page shows, as the user typed it. */
export type Range = { readonly [Name in (typeof RANGE_FIELDS)[number]]?: string }
/** Begins the name of a grouped index in a range. No field begins with a dot. */
export const GROUPED = '.'

/** The fields of the index of a range. */
export function fieldsOf({ index = '' }: Range): string[] {
  return parseTypedFields(index.startsWith(GROUPED) ? index.slice(1) : index)
}

/** What was typed for the first fields, up to the first that has nothing. */
export function equalsOf(range: Range): string[] {
  const typed = EQUALS.map((name) => range[name] ?? '')
  return typed.slice(0, [...typed, ''].indexOf(''))
}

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

/** Each combination of the terms that the values for the first fields may stand for. */
export function headsOf(range: Range): Term[][] {
  return equalsOf(range).reduce<Term[][]>(
    (heads, typed) => heads.flatMap((head) => termsOf(typed).map((term) => [...head, term])),
    [[]],
  )
}

/** True if the range has bounds for the field, and all read as numbers. */
export function hasNumberBounds({ from, below }: Range): boolean {
  const bounds = [from, below].filter((bound) => bound !== undefined)
  return bounds.length > 0 && bounds.every((bound) => Number.isFinite(literal(bound)))
}

/** Why the form's fields make no query. The node would say the same in the words of its API. */
export function mistakeIn(range: Range): string | undefined {
  const { prefix, start, end, index, from, below, startsWith } = range
  const [fields, filled] = [fieldsOf(range), equalsOf(range).length]
  const [open, isSeveral] = [fields[filled], fields.length > 1]
  const conditions = [
    open === undefined ? '“equals”' : '',
    startsWith && '“Field starts with”',
    (from && '“Field from”') || (below && '“Field below”'),
  ].filter(Boolean)
  if (!index) return conditions[0] && `Choose a field under “Filter by” for ${conditions[0]}.`
  if (EQUALS.slice(fields.length).some((name) => range[name]))
    return 'The address has more values than the index has fields. Press Search.'
  if (EQUALS.slice(filled).some((name) => range[name]))
    return `The fields are searched in their order. Type a value for ${open}, or empty those after it.`
  if (isSeveral && open === undefined && conditions.length > 1)
    return `${conditions[1]} applies to the first field without a value. Empty it, or the value for ${fields.at(-1)}.`
  if (conditions.length > 1)
    return `${conditions[0]} and ${conditions[1]} cannot be combined. Empty one of them.`
  const isGrouped = index.startsWith(GROUPED)
  if (isGrouped && !prefix?.includes('/'))
    return 'This field is searched within one group. Begin “Key prefix” with the group, such as acme/.'
  const bound = (!isGrouped && prefix && 'Key prefix') || (start && 'From key') || (end && 'Below key')
  if (!bound || open === undefined) return undefined
  if (isSeveral) return `“${bound}” needs a value for each field. Type one for ${open}, or empty “${bound}”.`
  return `With a field chosen, “${bound}” needs a value in “equals”. Type one, or empty “${bound}”.`
}

/** Why a value that the table shows may not have been found. */
export function missHint(range: Range): string | undefined {
  const typed = equalsOf(range)
  if (typed.map(literal).some(isInexact))
    return 'Only texts were searched: an index cannot find a number this large.'
  return typed.some((one) => /^\s*[[{]/.test(one))
    ? 'A filter finds no whole list or object. Type one element of a list.'
    : undefined
}
