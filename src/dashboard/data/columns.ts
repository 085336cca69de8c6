/** The top-level fields of a page's JSON objects, and which of them get a column. */
import { isJson, membersOf, partsOf } from '../../common/encoding/json-scan.js'
import { textIn } from './value-text.js'

const USUAL_COLUMNS = 5
/** Objects that are maps have ids as names, and can have thousands. */
const MAX_OFFERED = 40

export interface Columns {
  /** For each key, the JSON of its fields by name, for display. Undefined unless it has one value, which is an object. */
  readonly rows: readonly (ReadonlyMap<string, string> | undefined)[]
  /** In the order in which the values have them. */
  readonly offered: readonly string[]
  /** Those that are shown until the user chooses. */
  readonly usual: readonly string[]
}

export function columnsOf(values: readonly (readonly { readonly value: Uint8Array }[])[]): Columns {
  const rows = values.map(([only, sibling]) => {
    const text = only && !sibling ? textIn(only.value) : undefined
    return text?.trimStart().startsWith('{') && isJson(text) ? new Map(membersOf(text)) : undefined
  })
  const objects = rows.filter((row) => row !== undefined)
  const names = [...new Set(objects.flatMap((row) => [...row.keys()].slice(0, MAX_OFFERED)))]
  const ranks = new Map(names.map((name) => [name, rankOf(objects.map((row) => row.get(name)))]))
  const best = names.toSorted((one, other) => ranks.get(other)! - ranks.get(one)!)
  const first = (count: number) => names.filter((name) => best.slice(0, count).includes(name))
  const offered = first(MAX_OFFERED)
  for (const name of offered) dropCommonMembers(objects, name)
  const common = best.filter((name) => ranks.get(name)! > 0).length
  return { rows, offered, usual: first(Math.min(common, USUAL_COLUMNS)) }
}

/** A cell has little room. So of objects that differ, it shows `…` for the members that all have. */
function dropCommonMembers(objects: readonly Map<string, string>[], name: string): void {
  const rows = objects.filter((row) => row.get(name)?.startsWith('{'))
  const members = rows.map((row) => new Set(partsOf(row.get(name)!)))
  const own = members.map((all) => [...all].filter((one) => !members.every((other) => other.has(one))))
  if (own.every(({ length }) => length === 0)) return
  for (const [at, row] of rows.entries())
    if (own[at]!.length < members[at]!.size) row.set(name, `{${[...own[at]!, '…']}}`)
}

/** Fields that differ between rows come first, and single values before objects and arrays. 0 if few rows have it. */
function rankOf(cells: readonly (string | undefined)[]): number {
  const present = cells.filter((json) => json !== undefined)
  if (present.length < cells.length / 4) return 0
  return 1 + 2 * Number(new Set(cells).size > 1) + Number(!present.some((json) => /^[{[]/.test(json)))
}
