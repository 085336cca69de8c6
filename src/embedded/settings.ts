/** The settings of `startNode`: the flags of `rotunda start` in camel case, with typed values. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Given, givenValue, keyNamed, parseSettings } from '../config/given.js'
import { type NodeConfig, nodeConfig } from '../config/node-config.js'
import { NODE_SETTINGS } from '../config/node-settings.js'
import type { SETTINGS, SettingKey } from '../config/settings.js'
import type { Logger } from '../io/log.js'

type Table = typeof SETTINGS
type Key = (typeof NODE_SETTINGS)[number]
type Value<Row> = Row extends { repeats: true }
  ? string | readonly string[]
  : Row extends { shape: string }
    ? string | number
    : boolean

export type NodeSettings = { readonly [Each in Exclude<Key, 'name'>]?: Value<Table[Each]> | undefined } & {
  readonly name: string
  /** A pino logger, or any object with its four level methods. Default: no logging, but a process warning for a bug. */
  readonly log?: Logger | undefined
  /** Gives up a start that waits for other nodes. */
  readonly signal?: AbortSignal | undefined
}

export interface Plan {
  readonly config: NodeConfig
  /** A directory made for this start, to be removed at its end. */
  readonly temporary: string | undefined
}

/** Throws UsageError. */
export function planOf({ log: _, signal: __, ...settings }: NodeSettings): Plan {
  const given = new Map<SettingKey, Given>()
  for (const [name, value] of Object.entries(settings)) {
    if (value === undefined) continue
    const key = keyNamed('the settings of startNode', name, NODE_SETTINGS)
    given.set(key, { origin: key, texts: givenValue(key, key, value) })
  }
  if (given.has('data') || settings.engine !== 'memory')
    return { config: nodeConfig(parseSettings(NODE_SETTINGS, given)), temporary: undefined }
  const temporary = mkdtempSync(join(tmpdir(), 'rotunda-'))
  given.set('data', { origin: 'data', texts: [temporary] })
  try {
    return { config: nodeConfig(parseSettings(NODE_SETTINGS, given)), temporary }
  } catch (error) {
    rmSync(temporary, { recursive: true, force: true })
    throw error
  }
}
