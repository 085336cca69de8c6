/** From arguments, environment and configuration file to one frozen set of settings, or a UsageError. */
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { type SettingKey, type Settings, setting, settingKeys } from '../config.js'
import { withCluster } from './clusters/named.js'
import { clustersPath, load } from './clusters/remembered.js'
import { COMMANDS, type Command } from './commands.js'
import { configurationFile } from './configuration-file.js'
import { type Environment, fromEnvironment, unknownVariables } from './environment.js'
import type { Given } from './given.js'
import { nearest } from './nearest.js'
import { UsageError } from './usage-error.js'

export interface Invocation {
  readonly settings: Settings
  /** The settings that someone gave, in any of the three ways. */
  readonly given: ReadonlySet<SettingKey>
  /** As many as the command wants, at least those that are not optional. */
  readonly operands: readonly string[]
  /** Sentences about what was given, works, and is hardly meant. */
  readonly warnings: readonly string[]
}

export interface Surroundings {
  readonly env: Environment
  readonly readBytes: (path: string) => Uint8Array
}

const machine: Surroundings = { env: process.env, readBytes: (path) => readFileSync(path) }

export function resolve(command: Command, args: readonly string[], from = machine): Invocation {
  const { flags, operands } = readArguments(command, args)
  const environment = fromEnvironment(command.settings, from.env)
  const warnings = unknownVariables(from.env)
  const file = flags.get('config') ?? environment.get('config')
  const inFile =
    file === undefined
      ? new Map<SettingKey, Given>()
      : configurationFile(pathOf(file), file.origin, from.readBytes, (sentence) => warnings.push(sentence))
  for (const key of command.flagsOnly ?? []) {
    environment.delete(key)
    inFile.delete(key)
  }
  const layers = [flags, environment, inFile]
  const loadClusters = () => load(clustersPath(from.env), from.readBytes)
  const all = command.settings.includes('cluster') ? withCluster(layers, loadClusters) : layers
  const given = new Map(all.toReversed().flatMap((layer) => [...layer]))
  return { ...settled(command, given), operands, warnings }
}

/** Every setting parsed, as given or by default. */
export function settled(
  command: Pick<Command, 'settings'>,
  given: ReadonlyMap<SettingKey, Given>,
): Pick<Invocation, 'settings' | 'given'> {
  const values = settingKeys.map((key) => [key, settingValue(command, key, given.get(key))] as const)
  return { settings: Object.freeze(Object.fromEntries(values)) as Settings, given: new Set(given.keys()) }
}

function pathOf(file: Given): string {
  return parsed('config', file)[0] as string
}

function settingValue(
  command: Pick<Command, 'settings'>,
  key: SettingKey,
  given: Given | undefined,
): unknown {
  const { parse, fallback, repeats } = setting(key)
  if (given === undefined || !command.settings.includes(key)) {
    return fallback === undefined ? (repeats ? [] : undefined) : parse(fallback)
  }
  const values = parsed(key, given)
  return repeats ? values.flat() : values[0]
}

function parsed(key: SettingKey, { origin, texts }: Given): unknown[] {
  return under(origin, () => texts.map(setting(key).parse))
}

/** What is wrong is told with what it is in. */
function under<T>(origin: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    throw new UsageError(`${origin} ${error.message}`)
  }
}

function readArguments(command: Command, args: readonly string[]) {
  const flags = new Map<SettingKey, Given>()
  const operands: string[] = []
  for (const token of tokens(command, args)) {
    if (token.kind === 'positional') operands.push(token.value)
    if (token.kind === 'option') addFlag(command, flags, token)
  }
  countOperands(command, operands)
  for (const [index, { name, check }] of command.operands.entries()) {
    const text = operands[index]
    if (text !== undefined && check !== undefined) under(name, () => check(text))
  }
  return { flags, operands }
}

type Token = ReturnType<typeof tokens>[number]

function tokens(command: Command, args: readonly string[]) {
  const options = Object.fromEntries(
    command.settings.map((key) => {
      const { flag, shape } = setting(key)
      return [flag, { type: shape === undefined ? ('boolean' as const) : ('string' as const) }]
    }),
  )
  return parseArgs({ args: [...args], options, strict: false, allowPositionals: true, tokens: true }).tokens
}

function addFlag(
  command: Command,
  flags: Map<SettingKey, Given>,
  token: Extract<Token, { kind: 'option' }>,
): void {
  const key = command.settings.find((each) => setting(each).flag === token.name)
  if (key === undefined) throw unknownFlag(command, token.rawName)
  const { flag, shape, repeats } = setting(key)
  const before = flags.get(key)
  if (before !== undefined && !repeats) throw new UsageError(`--${flag} is given twice`)
  const text = shape === undefined ? (token.value ?? 'true') : token.value
  const swallowed = !token.inlineValue && text?.startsWith('--') && isFlag(command, text)
  if (text === undefined || swallowed) throw new UsageError(`--${flag} needs a value: --${flag} ${shape}`)
  flags.set(key, { origin: `--${flag}`, texts: [...(before?.texts ?? []), text] })
}

function isFlag(command: Command, text: string): boolean {
  const name = text.slice(2).split('=', 1)[0]
  return command.settings.some((key) => setting(key).flag === name)
}

function unknownFlag(command: Command, rawName: string): UsageError {
  const elsewhere = COMMANDS.filter(({ settings }) =>
    settings.some((key) => `--${setting(key).flag}` === rawName),
  )
  if (elsewhere.length > 0) {
    const names = elsewhere.map(({ name }) => name)
    const few = names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names
    return new UsageError(`${command.name} takes no ${rawName}, which belongs to: ${few.join(', ')}`)
  }
  const known = command.settings.map((key) => `--${setting(key).flag}`)
  const hint = rawName.startsWith('--') ? '' : ' (an operand that begins with a hyphen goes after --)'
  return new UsageError(
    `unknown flag ${rawName}${hint}; the nearest that ${command.name} knows is ${nearest(rawName, known)}`,
  )
}

function countOperands({ name, operands: wanted, settings }: Command, operands: readonly string[]): void {
  const least = wanted.filter(({ optional }) => !optional).length
  if (operands.length >= least && operands.length <= wanted.length) return
  if (operands.length < least) {
    throw new UsageError(
      `${name} needs ${wanted[operands.length]!.name}; usage: rotunda ${name} ${operandText(wanted)}`,
    )
  }
  // Word processors and some web pages make one dash of two hyphens.
  const dashed = operands.find((each) => /^[\u2010-\u2015\u2212]/.test(each))
  if (dashed !== undefined)
    throw new UsageError(`${JSON.stringify(dashed)} begins with a dash; flags begin with two hyphens: --`)
  const operand = operands[wanted.length]!
  if (settings.includes('url') && /^https?:\/\//i.test(operand))
    throw new UsageError(`${name} takes an address as --url ${operand}`)
  throw new UsageError(surplus(name, wanted, operand))
}

function surplus(name: string, wanted: Command['operands'], operand: string): string {
  const shown = JSON.stringify(operand)
  const longer = COMMANDS.map((each) => each.name).filter((each) => each.startsWith(`${name} `))
  if (longer.length > 0)
    return `unknown command "${name} ${operand}"; the nearest known one is ${nearest(`${name} ${operand}`, longer)}`
  return wanted.length === 0
    ? `${name} takes no operand such as ${shown}`
    : `${name} does not know what to do with ${shown}; usage: rotunda ${name} ${operandText(wanted)}`
}

export function operandText(operands: Command['operands']): string {
  return operands.map(({ name, optional }) => (optional ? `[${name}]` : name)).join(' ')
}
