/**
 * Resolves a command's settings from flags, ROTUNDA_ variables, the configuration file and saved clusters. The result
 * is frozen. Invalid input throws UsageError.
 */
import { parseArgs } from 'node:util'
import { isConnectionString } from '../common/network/connection-string.js'
import { UsageError } from '../config/errors.js'
import { type Given, givenValue, keyNamed, parsed, parseSettings, withOrigin } from '../config/given.js'
import { nearest } from '../config/nearest.js'
import {
  environmentVariable,
  type Invocation,
  LOCK_VERSION_VARIABLE,
  type SettingKey,
  setting,
  settingKeys,
} from '../config/settings.js'
import { placeText, readFileOrPipe, readTextFile, TextFileError } from '../io/text-file.js'
import { chooseCluster } from './choose-cluster.js'
import { COMMANDS, type Command } from './command-table.js'
import { type Environment, ignoredSettings, refuseIgnored } from './ignored-settings.js'
import { type JsonMember, JsonSyntaxError, parseJsonObject } from './json-object.js'
import { TOKEN_VARIABLE } from './remote/credentials.js'
import { clustersPath, load } from './saved-clusters.js'
import { type ClusterSources, conflictWithChoice } from './target-cluster.js'

interface SettingSources {
  readonly env: Environment
  readonly readBytes: (path: string) => Uint8Array
}

const processSources: SettingSources = { env: process.env, readBytes: readFileOrPipe }

export function resolve(command: Command, args: readonly string[], from = processSources): Invocation {
  const { flags, operands } = readArguments(command, args)
  const environment = fromEnvironment(settingKeys, from.env)
  const warnings = unknownVariables(from.env)
  const read = (file: Given | undefined): Map<SettingKey, Given> =>
    file === undefined ? new Map() : configurationFile(pathOf(file), file.origin, from.readBytes)
  const named = command.settings.includes('config') ? environment.get('config') : undefined
  const file = read(flags.get('config') ?? named)
  // Every root shell of a host names its file, which has the directory and the database of the real node.
  if (command.name === 'dev' && file.has('joinOnly')) file.clear()
  const sources = { flags, env: from.env, shared: new Map([...file, ...environment]) }
  refuseIgnored(command, sources)
  for (const key of command.flagsOnly ?? []) {
    environment.delete(key)
    file.delete(key)
  }
  const tokenText = from.env[TOKEN_VARIABLE]
  const clusterSources: ClusterSources = {
    ...{ flags, environment, file },
    fileOfEnvironment: () => (flags.has('config') ? read(named) : file),
    token: tokenText ? { origin: TOKEN_VARIABLE, texts: [tokenText] } : undefined,
    saved: () => load(clustersPath(from.env), from.readBytes),
    readBytes: from.readBytes,
  }
  const readsFiles = flags.has('data') || flags.has('from')
  const choice =
    command.settings.includes('url') && !readsFiles
      ? chooseCluster(clusterSources, command.settings)
      : { layers: [flags, environment, file], token: undefined, warnings: [] }
  const given = new Map(choice.layers.toReversed().flatMap((layer) => [...layer]))
  // Such a command asks no cluster.
  if (readsFiles && given.get('url')?.texts.some(isConnectionString)) given.delete('url')
  const ofString = { token: given.get('tokenFile')?.content, ca: given.get('ca')?.content }
  const token = ofString.token ?? choice.token?.texts[0]
  const resolveAgain = (name?: string, others = args) =>
    resolve(COMMANDS.find((one) => one.name === name) ?? command, others, from)
  const invocation = {
    ...parseSettings(command.settings, given),
    operands,
    warnings,
    token,
    ofString,
    texts: (key: SettingKey) => given.get(key)?.texts ?? [],
    resolveAgain,
  }
  warnings.push(...ignoredSettings(command, invocation, sources), ...choice.warnings)
  if (command.name === 'cluster use' && operands[0] !== undefined)
    warnings.push(...conflictWithChoice(clusterSources, operands[0]))
  return invocation
}

function pathOf(file: Given): string {
  return parsed('config', file)[0] as string
}

function readArguments(command: Command, args: readonly string[]) {
  const flags = new Map<SettingKey, Given>()
  const operands: string[] = []
  for (const token of tokens(command, args)) {
    if (token.kind === 'positional') operands.push(token.value)
    if (token.kind === 'option') addFlag(command, flags, token)
  }
  countOperands(command, operands)
  for (const [index, text] of operands.entries()) {
    const { name, check } = command.operands[index] ?? command.operands.at(-1)!
    if (check !== undefined) withOrigin(name, () => check(text))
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
  if (before !== undefined && !repeats && !command.repeated?.includes(key))
    throw new UsageError(`--${flag} is given twice`)
  const text = shape === undefined ? (token.value ?? 'true') : token.value
  const swallowed = !token.inlineValue && text?.startsWith('--') && isFlag(command, text)
  if (text === undefined || swallowed) throw new UsageError(`--${flag} needs a value: --${flag} ${shape}`)
  flags.set(key, { origin: `--${flag}`, texts: [...(before?.texts ?? []), text] })
}

function isFlag(command: Command, text: string): boolean {
  const name = text.slice(2).split('=', 1)[0]
  return command.settings.some((key) => setting(key).flag === name)
}

/** The commands that do the same for an atomic key. */
const ATOMIC_TWINS: Readonly<Record<string, string>> = {
  get: 'get',
  put: 'create',
  delete: 'delete',
  change: 'increment',
  touch: 'replace',
}

function unknownFlag(command: Command, rawName: string): UsageError {
  const elsewhere = COMMANDS.filter(({ settings }) =>
    settings.some((key) => `--${setting(key).flag}` === rawName),
  )
  if (elsewhere.length > 0) {
    const names = elsewhere.map(({ name }) => name)
    const few = names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names
    const twin = rawName === '--atomic' ? ATOMIC_TWINS[command.name] : undefined
    const advice = twin === undefined ? '' : `; use "rotunda atomic ${twin}"`
    return new UsageError(`${command.name} takes no ${rawName}, which belongs to: ${few.join(', ')}${advice}`)
  }
  const known = command.settings.map((key) => `--${setting(key).flag}`)
  const hint = rawName.startsWith('--') ? '' : ' (an operand that begins with a hyphen goes after --)'
  return new UsageError(
    `unknown flag ${rawName}${hint}; the nearest that ${command.name} knows is ${nearest(rawName, known)}`,
  )
}

function countOperands({ name, operands: wanted, settings }: Command, operands: readonly string[]): void {
  const least = wanted.filter(({ optional }) => !optional).length
  if (operands.length >= least && (operands.length <= wanted.length || wanted.at(-1)?.repeats)) return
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
  if (settings.includes('url') && isConnectionString(operand))
    throw new UsageError(`${name} takes a connection string in ROTUNDA_URL, or as --url`)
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
    : `${name} got an extra argument, ${shown}; usage: rotunda ${name} ${operandText(wanted)}`
}

export function operandText(operands: Command['operands']): string {
  const texts = operands.map(({ name, optional, repeats, followsDashes }) => {
    const text = `${followsDashes ? '-- ' : ''}${name}${repeats ? '...' : ''}`
    return optional ? `[${text}]` : text
  })
  return texts.join(' ')
}

/** An empty variable counts as unset. */
function fromEnvironment(keys: readonly SettingKey[], env: Environment): Map<SettingKey, Given> {
  const found = new Map<SettingKey, Given>()
  for (const key of keys) {
    const variable = environmentVariable(setting(key))
    const text = env[variable]
    if (text && !isOfKubernetes(variable, text)) found.set(key, { origin: variable, texts: [text] })
  }
  return found
}

/** A warning for each ROTUNDA_ variable that matches no setting. */
function unknownVariables(env: Environment): string[] {
  const known = [
    TOKEN_VARIABLE,
    LOCK_VERSION_VARIABLE,
    ...settingKeys.map((key) => environmentVariable(setting(key))),
  ]
  // Names of variables have no case on Windows.
  const isKnown = (name: string) => known.includes(process.platform === 'win32' ? name.toUpperCase() : name)
  return Object.entries(env)
    .filter(([name, text = '']) => /^rotunda_/i.test(name) && !isKnown(name) && !isOfKubernetes(name, text))
    .map(([name]) => `${name} is ignored: the nearest known name is ${nearest(name, known)}`)
}

/**
 * For services called `rotunda` or `rotunda-…`, Kubernetes injects ROTUNDA_SERVICE_HOST, ROTUNDA_PORT=tcp://…,
 * ROTUNDA_PORT_7400_TCP_ADDR and so on (kubernetes.io, "Accessing the Service").
 */
function isOfKubernetes(name: string, text: string): boolean {
  const isAddress = /^ROTUNDA_(\w+_)?PORT$/.test(name) && /^(tcp|udp|sctp):\/\//.test(text)
  return isAddress || OF_A_SERVICE.test(name)
}

const OF_A_SERVICE =
  /^ROTUNDA_(\w+_)?(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/

/** Bounds the memory that a wrong path can cost. Real configurations are smaller. */
const MAX_FILE_BYTES = 1024 * 1024

/** Every setting except the file itself. */
const fileKeys = settingKeys.filter((key) => key !== 'config')

/** Reads the file: one JSON object keyed by setting, which several commands may share. */
export function configurationFile(
  path: string,
  origin: string,
  readBytes: (path: string) => Uint8Array,
): Map<SettingKey, Given> {
  const text = readConfigText(path, origin, readBytes)
  const found = new Map<SettingKey, Given>()
  for (const { name, value, at } of parseConfigText(path, text)) {
    const place = `${path} (${placeText(text.slice(0, at))})`
    const key = keyNamed(place, name, fileKeys)
    if (found.has(key)) throw new UsageError(`${place} gives ${key} twice: remove one`)
    const where = `${key} in ${place}`
    found.set(key, { origin: where, texts: givenValue(where, key, value) })
  }
  return found
}

function readConfigText(path: string, origin: string, readBytes: (path: string) => Uint8Array): string {
  try {
    return readTextFile(path, MAX_FILE_BYTES, readBytes)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new UsageError(`the configuration file ${path}, named by ${origin}, ${error.message}`)
  }
}

function parseConfigText(path: string, text: string): readonly JsonMember[] {
  const example = '{"listen": "127.0.0.1:7400"}'
  if (!/^\s*[{/#]/.test(text))
    throw new UsageError(`the configuration file ${path} must hold one JSON object, such as ${example}`)
  try {
    return parseJsonObject(text)
  } catch (error) {
    if (!(error instanceof JsonSyntaxError)) throw error
    throw new UsageError(`${path} is not JSON (${placeText(text.slice(0, error.at))}): ${error.message}`)
  }
}
