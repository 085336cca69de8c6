/** Turns the texts that were given for settings into their values, for the command and for `startNode`. */
import { UsageError } from './errors.js'
import { nearest } from './nearest.js'
import { type Invocation, type SettingKey, type Settings, setting, settingKeys } from './settings.js'

/** The unparsed input for a setting. */
export interface Given {
  /** For error messages: "--data", "ROTUNDA_DATA", "data in rotunda.json (line 3, column 5)". */
  readonly origin: string
  readonly texts: readonly string[]
  /** For a setting that names a file: what a connection string holds in its place. There are no texts then. */
  readonly content?: string
}

/** Finds a setting by its key (`peerListen`) or flag (`peer-listen`). */
export function keyNamed(place: string, name: string, keys: readonly SettingKey[]): SettingKey {
  const key = keys.find((each) => each === name || (setting(each).longName ?? setting(each).flag) === name)
  if (key !== undefined) return key
  throw new UsageError(
    `unknown key ${JSON.stringify(name)} in ${place}; the nearest known one is "${nearest(name, keys)}"`,
  )
}

/** Converts a JSON value to the text that a flag would have. */
export function givenValue(where: string, key: SettingKey, value: unknown): readonly string[] {
  const { repeats, shape } = setting(key)
  const values = repeats && Array.isArray(value) ? value : [value]
  return values.map((each: unknown) => {
    const fits = shape === undefined ? typeof each === 'boolean' : ['string', 'number'].includes(typeof each)
    if (fits) return String(each)
    const wanted =
      shape === undefined ? 'true or false' : repeats ? 'a string, or a list of them' : 'a string or a number'
    throw new UsageError(`${where} wants ${wanted}, not ${JSON.stringify(each)}`)
  })
}

/** Every setting parsed, as given or by default. Those that are not `known` get their default. */
export function parseSettings(
  known: readonly SettingKey[],
  given: ReadonlyMap<SettingKey, Given>,
): Pick<Invocation, 'settings' | 'given'> {
  const values = settingKeys.map((key) => [key, settingValue(known, key, given.get(key))] as const)
  const settings = Object.fromEntries(values)
  // A shared file also has the settings of other commands.
  const own = new Set(known.filter((key) => given.has(key)))
  return { settings: withUrls(settings as Settings, settings.url as URL[]), given: own }
}

export function withUrls(settings: Settings, urls: readonly URL[]): Settings {
  return Object.freeze({ ...settings, url: urls[0]!, urls })
}

function settingValue(known: readonly SettingKey[], key: SettingKey, given: Given | undefined): unknown {
  const { parse, fallback, repeats } = setting(key)
  if (given === undefined || !known.includes(key)) {
    return fallback === undefined ? (repeats ? [] : undefined) : parse(fallback)
  }
  const values = parsed(key, given)
  return repeats ? values.flat() : values[0]
}

export function parsed(key: SettingKey, { origin, texts }: Given): unknown[] {
  return withOrigin(origin, () => texts.map(setting(key).parse))
}

/** Prefixes a usage error with the origin of the value. */
export function withOrigin<T>(origin: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    throw new UsageError(`${origin} ${error.message}`)
  }
}
