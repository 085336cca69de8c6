/**
 * Finds settings that were given, but would not count. Commands share the environment and the configuration file, so
 * most of those are no mistake. The ones here are refused if they would have narrowed what the command destroys, and
 * get a warning if they only look as if they were meant for it.
 */
import { UsageError } from '../config/errors.js'
import type { Given } from '../config/given.js'
import { editDistance } from '../config/nearest.js'
import { NODE_SETTINGS } from '../config/node-settings.js'
import {
  environmentVariable,
  type Invocation,
  type SettingKey,
  setting,
  settingKeys,
} from '../config/settings.js'
import type { Command } from './command-table.js'

export type Environment = Readonly<Record<string, string | undefined>>
type Layer = ReadonlyMap<SettingKey, Given>

const RANGE = ['prefix', 'start', 'end', 'limit', 'conflicts'] as const

/** The commands that replace or delete something. Each has what would narrow that, besides --dry-run. */
export const NARROWED_BY: Readonly<Record<string, readonly SettingKey[]>> = {
  restore: [...RANGE, 'bucket', 'at', 'writtenAfter', 'revive', 'noRevive', 'into'],
  clear: [...RANGE, 'atomic', 'key64', 'exact', 'writtenAfter'],
  import: [...RANGE, 'atomic', 'into'],
  put: ['atomic'],
  change: ['atomic', 'context'],
  delete: ['atomic'],
  backup: [],
  'atomic replace': [],
  'atomic delete': [],
  'index drop': ['atomic', 'grouped'],
  'ring split': [],
  'ring copies': [],
  leave: ['cancel'],
  remove: [],
  replace: [],
  'acknowledge-loss': [],
  'token revoke': [],
  'cluster remove': [],
}

/** Shorter names are one letter away from ordinary words: ROTUNDA_ENV is no misspelt ROTUNDA_END. */
const SHORTEST_MISSPELT = 'ROTUNDA_PREFIX'.length

export interface Sources {
  readonly flags: Layer
  readonly env: Environment
  /** What the environment and the file give, for any command. */
  readonly shared: Layer
}

/** Throws UsageError. */
export function refuseIgnored(command: Command, { flags, env, shared }: Sources): void {
  const narrowing = NARROWED_BY[command.name]
  for (const key of narrowing === undefined ? [] : [...narrowing, 'dryRun' as const]) {
    if (flags.has(key)) continue
    const [{ flag }, variable, given] = [setting(key), environmentVariable(setting(key)), shared.get(key)]
    const isTaken = command.settings.includes(key)
    if (given !== undefined && isOn(key, given) && (!isTaken || command.flagsOnly?.includes(key)))
      throw new UsageError(
        isTaken
          ? `${given.origin} would be ignored, because ${command.name} takes --${flag} only as a flag: give the flag, or remove the setting`
          : `${given.origin} would be ignored, because ${command.name} has no --${flag}: remove the setting for this command`,
      )
    if (!isTaken || given !== undefined) continue
    // ROTUNDA_PREFIX=$TENANT, where TENANT is not set.
    if (key === 'prefix' && env[variable] === '' && command.name !== 'import')
      throw new UsageError(`${variable} is empty; unset it to ${command.name} all keys`)
    const misspelt = Object.keys(env).find(
      (name) =>
        env[name] && variable.length >= SHORTEST_MISSPELT && editDistance(name.toUpperCase(), variable) <= 1,
    )
    if (misspelt !== undefined)
      throw new UsageError(
        `${misspelt} would be ignored, and may be meant as --${flag}: give that flag, or unset it`,
      )
  }
}

/** False for a switch that is turned off. */
function isOn(key: SettingKey, { texts }: Given): boolean {
  try {
    return setting(key).parse(texts[0]!) !== false
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    return true
  }
}

/** A warning for each setting that looks as if it counted. */
export function ignoredSettings(command: Command, invocation: Invocation, sources: Sources): string[] {
  const { flags, shared } = sources
  const { name, settings, flagsOnly = [] } = command
  const warnings = idleFlags(name, invocation).flatMap(([keys, why]) =>
    keys.flatMap((key) => (flags.has(key) ? `--${setting(key).flag} is ignored ${why}` : [])),
  )
  for (const key of settings.filter((one) => !invocation.given.has(one) && !isOfNodes(one))) {
    const { flag, shape } = setting(key)
    const given = shared.get(key)
    if (given !== undefined && flagsOnly.includes(key) && isOn(key, given))
      warnings.push(`${given.origin} is ignored: ${name} takes --${flag} only as a flag`)
    // Another command's flag of the same name. A node's value cannot be meant for a switch.
    for (const twin of settingKeys.filter((one) => one !== key && setting(one).flag === flag)) {
      const variable = environmentVariable(setting(twin))
      if (shared.get(twin)?.origin !== variable || (isOfNodes(twin) && shape !== undefined)) continue
      const instead = flagsOnly.includes(key) ? 'only as a flag' : `from ${environmentVariable(setting(key))}`
      warnings.push(`${variable} is ignored: ${name} takes --${flag} ${instead}`)
    }
  }
  return warnings
}

/** Commands often run in the environment of a node, or with its file. */
function isOfNodes(key: SettingKey): boolean {
  return (NODE_SETTINGS as readonly SettingKey[]).includes(key)
}

/** The flags that the rest of this command line leaves without effect, and why. */
function idleFlags(name: string, { settings, operands }: Invocation): [readonly SettingKey[], string][] {
  switch (name) {
    case 'backup':
      return settings.data === undefined
        ? [[['name', 'mysqlUrl', 'mysqlPasswordFile', 'mysqlCa'], 'without --data']]
        : [[['overdueAfter', 'url', 'cluster'], 'with --data, which asks no cluster']]
    case 'restore':
      return [
        [
          settings.overwrite || settings.into !== undefined ? [] : ['restoreAtomic'],
          'in a merge, which always includes atomic keys',
        ],
        [settings.bucket === undefined ? [] : ['overdueAfter'], 'with --bucket'],
      ]
    case 'export':
      return settings.from === undefined ? [] : [[['url', 'cluster'], 'with --from, which asks no cluster']]
    case 'ring plan':
      return [
        [['join', 'replace'].includes(operands[0]!) ? [] : ['weight', 'zone'], 'except for join and replace'],
        [operands[0] === 'split' ? [] : ['partitions'], 'except for split'],
      ]
    case 'start':
    case 'dev':
      return settings.engine === 'mysql' ? [] : [[['mysqlPasswordFile', 'mysqlCa'], 'without --engine mysql']]
    default:
      return []
  }
}
