/** The flags of a query, for `rotunda list` and `rotunda watch`. */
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

/** The parameter `index` and its conditions. Throws UsageError. */
export function queryOf(settings: Settings): Record<string, string | undefined> {
  const condition = Object.values(CONDITIONS).find((key) => settings[key] !== undefined)
  if (condition && !settings.index) throw new UsageError(`--${setting(condition).flag} needs --index FIELD`)
  if (settings.grouped && !settings.index) throw new UsageError('--grouped needs --index FIELD')
  const terms = Object.entries(CONDITIONS).map(([parameter, key]) => {
    const text = settings[key]
    if (text === undefined) return [parameter, text]
    const term = jsonOrUndefined(text)
    if (key === 'startsWith' ? typeof term === 'string' : term !== undefined) return [parameter, text]
    if (key === 'oneOf')
      throw new UsageError(`--one-of takes a JSON array in quotes, such as '["open","paid"]'`)
    const [{ flag }, quoted] = [setting(key), JSON.stringify(text).replaceAll("'", "'\\''")]
    throw new UsageError(
      `--${flag} takes JSON, and a shell removes bare double quotes: for a text, write --${flag} '${quoted}'`,
    )
  })
  return { index: settings.index, ...Object.fromEntries(terms) }
}
