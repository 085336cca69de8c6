/** Turns a connection string into the settings that it stands for, so that the rules for each of them apply. */
import { isConnectionString, parseConnectionString } from '../common/network/connection-string.js'
import { UsageError } from '../config/errors.js'
import type { Given } from '../config/given.js'
import type { SettingKey } from '../config/settings.js'

type Layer = ReadonlyMap<SettingKey, Given>

/**
 * `tokenFile` and `ca` of the result hold their content in place of a path. `token`: ROTUNDA_TOKEN, if the layer is the
 * environment. Throws UsageError, which quotes nothing of the string.
 */
export function withStringExpanded(layer: Layer, token?: Given): Layer {
  const url = layer.get('url')
  if (!url?.texts.some(isConnectionString)) return layer
  const { origin, texts } = url
  if (texts.length > 1) throw new UsageError(`${origin} takes a connection string only as its one address`)
  const parsed = parseConnectionString(texts[0]!)
  if (typeof parsed === 'string') throw new UsageError(`the connection string in ${origin} ${parsed}`)
  const expanded = new Map(layer).set('url', { origin, texts: parsed.urls })
  const add = (key: SettingKey, what: string, content: string, other = layer.get(key)) => {
    if (other !== undefined)
      throw new UsageError(`the connection string in ${origin} has a ${what}: remove ${other.origin}`)
    expanded.set(key, { origin: `the ${what} in ${origin}`, texts: [], content })
  }
  add('tokenFile', 'token', parsed.token, layer.get('tokenFile') ?? token)
  if (parsed.ca !== undefined) add('ca', 'CA', parsed.ca)
  return expanded
}
