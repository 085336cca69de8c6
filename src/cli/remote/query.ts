/** The flags of a query, for `rotunda list` and `rotunda watch`, and the fields of an index. */
import { joinFields, splitFields } from '../../common/index-fields.js'
import { parseTypedFields } from '../../common/typed-fields.js'
import { UsageError } from '../../config/errors.js'
import { type Settings, setting } from '../../config/settings.js'
import { jsonOrUndefined } from '../../io/plain-json.js'

/** The settings by their parameters. */
const CONDITIONS = {
  equals: 'equals',
  oneOf: 'oneOf',
  from: 'fromTerm',
  below: 'below',
  startsWith: 'startsWith',
} as const

/** The text that nodes take. That is also accepted as it is, since --json prints it. Throws UsageError. */
export function fieldOf(typed: string): string {
  const fields = typed.startsWith('.') ? splitFields(typed) : parseTypedFields(typed)
  const field = typed.startsWith('.') ? typed : joinFields(fields)
  if (splitFields(field).length !== fields.length)
    throw new UsageError('among several fields, none may have a name that ends with a comma before a dot')
  // "Price, EUR" may be one field, and "city, status" two.
  if (field !== typed && fields.slice(1).some((one) => one.startsWith(' ')))
    throw new UsageError(
      'FIELD has a space after a comma: leave it out between fields, as in city,status, or write \\, for a comma in the name of one',
    )
  return field
}

/** What was probably meant by terms without quotes: `bonn,5` or `[bonn,5]` for several fields. */
function suggested(text: string, isList: boolean): string {
  const parts = isList ? text.replace(/^\[(.*)\]$/, '$1').split(',') : [text]
  const terms = parts.map((part) =>
    isList && jsonOrUndefined(part) !== undefined ? part : JSON.stringify(part),
  )
  return (isList ? `[${terms}]` : `${terms}`).replaceAll("'", "'\\''")
}

/** The parameter `index` and its conditions. Throws UsageError. */
export function queryOf(settings: Settings): Record<string, string | undefined> {
  const condition = Object.values(CONDITIONS).find((key) => settings[key] !== undefined)
  if (condition && !settings.index) throw new UsageError(`--${setting(condition).flag} needs --index FIELD`)
  if (settings.grouped && !settings.index) throw new UsageError('--grouped needs --index FIELD')
  const index = settings.index && fieldOf(settings.index)
  const hasSeveral = splitFields(index ?? '').length > 1
  const terms = Object.entries(CONDITIONS).map(([parameter, key]) => {
    const text = settings[key]
    if (text === undefined) return [parameter, text]
    const term = jsonOrUndefined(text)
    if (key === 'startsWith' ? typeof term === 'string' : term !== undefined) return [parameter, text]
    const example = hasSeveral ? '[["bonn","open"],["bonn","paid"]]' : '["open","paid"]'
    if (key === 'oneOf') throw new UsageError(`--one-of takes a JSON array in quotes, such as '${example}'`)
    const isList = hasSeveral && key === 'equals'
    const [{ flag }, quoted] = [setting(key), suggested(text, isList)]
    throw new UsageError(
      `--${flag} takes JSON, and a shell removes bare double quotes: for ${isList ? 'the first fields' : 'a text'}, write --${flag} '${quoted}'`,
    )
  })
  return { index, ...Object.fromEntries(terms) }
}
