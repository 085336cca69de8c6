/** Generates --help from the tables of commands and settings. */

import { VERSION } from '../common/version.js'
import { environmentVariable, type SettingKey, setting } from '../config/settings.js'
import { COMMANDS, type Command } from './command-table.js'
import { operandText } from './resolve.js'
import { wrapped } from './terminal.js'

/** The first words of the commands for each task, in the order of the overview. */
const TASKS = {
  'Get started': 'dev put get list delete status',
  'Work with data': 'change touch watch clear index explain',
  'Use atomic keys and locks': 'atomic lock',
  'Import, export and back up': 'import export backup backups restore',
  'Set up hosts': 'init invite join rotate',
  'Run and check a cluster': 'start doctor ok-to-stop top usage bench compact',
  'Resize a cluster': 'ring leave weight zone pace',
  'Recover from failures': 'replace remove repair acknowledge-loss',
  'Set up access and your shell': 'token cluster completion',
}

export function overview(): string {
  const widest = Math.max(...COMMANDS.map(({ name }) => name.length))
  const line = ({ name, summary }: Command) =>
    `  ${name.padEnd(widest)}  ${wrapped(summary, ' '.repeat(widest + 4)).trimStart()}`
  const commandsOf = (word: string) => COMMANDS.filter(({ name }) => name.split(' ')[0] === word)
  const groups = Object.entries(TASKS).map(
    ([task, words]) => `${task}:\n${words.split(' ').flatMap(commandsOf).map(line).join('\n')}`,
  )
  return `Rotunda ${VERSION}: a key-value database that stays writable when nodes fail.

Usage: rotunda COMMAND [FLAGS]

${groups.join('\n\n')}

${NOTES.map((note) => wrapped(note, '')).join('\n')}
`
}

const NOTES = [
  'rotunda COMMAND --help shows what a command takes; rotunda --version prints the version.',
  'A flag can also be given as an environment variable (--peer-listen as ROTUNDA_PEER_LISTEN) and as a key of the JSON file that --config names ("peerListen"); the help of a command names its exceptions. A flag overrides the environment, which overrides the file.',
  'Exit codes: 0 success, 1 failure, 2 invalid arguments or configuration.',
]

export function commandHelp(command: Command): string {
  const operands = operandText(command.operands)
  const [own, passedOn] = operands.split(/ (?=-- )/)
  const usage = ['rotunda', command.name, own, '[FLAGS]', passedOn].filter(Boolean).join(' ')
  const notes = [...command.notes, ...variableNotes(command)].map((note) => `${wrapped(note, '')}\n`).join('')
  const examples = command.examples.map((example) => `${typed(example)}\n`).join('')
  return `${command.summary}\n\nUsage: ${usage}\n\nExamples:\n${examples}\n${flagLines(command.settings)}\n${notes === '' ? '' : `\n${notes}`}`
}

/** The flags that have no variable and key in the file, or ones of another name. */
function variableNotes({ settings, flagsOnly = [] }: Command): string[] {
  const flagOf = (key: SettingKey) => `--${setting(key).flag}`
  const renamed = settings.filter((key) => setting(key).longName !== undefined && !flagsOnly.includes(key))
  return [
    ...renamed.map(
      (key) => `The variable for ${flagOf(key)} is ${environmentVariable(setting(key))}, and its key ${key}.`,
    ),
    ...(flagsOnly.length === 0
      ? []
      : [
          `Only as flags, not from variables or the configuration file: ${flagsOnly.map(flagOf).join(', ')}.`,
        ]),
  ]
}

const LONGEST_EXAMPLE = 78

/** Wraps a long example with shell line continuations. */
function typed(example: string): string {
  if (example.length <= LONGEST_EXAMPLE) return `  ${example}`
  // A flag stays with its value.
  const lines = wrapped(example.replace(/ (?!--)/g, '\u00a0'), ' '.repeat(8))
    .replaceAll('\u00a0', ' ')
    .split('\n')
  return `  ${lines.map((line) => line.trim()).join(' \\\n      ')}`
}

function flagLines(keys: readonly SettingKey[]): string {
  const flags = keys.map((key) => flagText(key))
  const widest = Math.max(...flags.map((flag) => flag.length))
  const indent = ' '.repeat(widest + 4)
  return keys
    .map((key, index) => {
      return `  ${flags[index]!.padEnd(widest)}  ${wrapped(description(key), indent).trimStart()}`
    })
    .join('\n')
}

export function flagText(key: SettingKey): string {
  const { flag, shape } = setting(key)
  return shape === undefined ? `--${flag}` : `--${flag} ${shape}`
}

function description(key: SettingKey): string {
  const { help, shape } = setting(key)
  const assumed = shape === undefined ? undefined : defaultText(key)
  return assumed === undefined ? help : `${help} Default: ${assumed}.`
}

export function defaultText(key: SettingKey): string | undefined {
  const { fallback, without } = setting(key)
  return fallback ?? without
}
