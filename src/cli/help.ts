/** Generates --help and docs/config.md from the tables of commands and settings. */

import { VERSION } from '../common/version.js'
import { environmentVariable, type SettingKey, setting } from '../config/settings.js'
import { COMMANDS, type Command } from './command-table.js'
import { operandText } from './resolve.js'
import { wrapped } from './terminal.js'

export function overview(): string {
  const widest = Math.max(...COMMANDS.map(({ name }) => name.length))
  const line = ({ name, summary }: Command) =>
    `  ${name.padEnd(widest)}  ${wrapped(summary, ' '.repeat(widest + 4)).trimStart()}`
  return `Rotunda ${VERSION}: a key-value database that stays writable when nodes fail.

Usage: rotunda COMMAND [FLAGS]

${COMMANDS.map(line).join('\n')}

${NOTES.map((note) => wrapped(note, '')).join('\n')}
`
}

const NOTES = [
  'rotunda COMMAND --help shows what a command takes; rotunda --version prints the version.',
  'Every flag can also be given as an environment variable (--peer-listen as ROTUNDA_PEER_LISTEN) and as a key of the JSON file that --config names ("peerListen"). A flag overrides the environment, which overrides the file.',
  'Exit codes: 0 success, 1 failure, 2 invalid arguments or configuration.',
]

export function commandHelp(command: Command): string {
  const operands = operandText(command.operands)
  const usage = ['rotunda', command.name, operands, '[FLAGS]'].filter((part) => part !== '').join(' ')
  const notes = command.notes.map((note) => `${wrapped(note, '')}\n`).join('')
  const examples = command.examples.map((example) => `${typed(example)}\n`).join('')
  return `${command.summary}\n\nUsage: ${usage}\n\nExamples:\n${examples}\n${flagLines(command.settings)}\n${notes === '' ? '' : `\n${notes}`}`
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

function defaultText(key: SettingKey): string | undefined {
  const { fallback, without } = setting(key)
  return fallback ?? without
}

/** Renders docs/config.md: node settings first, then the others with the commands that take them. */
export function configurationPage(): string {
  const takenBy = (commands: readonly Command[]) => [
    ...new Set(commands.flatMap(({ settings }) => settings).filter((key) => key !== 'config')),
  ]
  const ofNodes = takenBy(COMMANDS.filter(({ name }) => name === 'start'))
  const ofDev = takenBy(COMMANDS.filter(({ name }) => name === 'dev'))
  const ofOthers = takenBy(COMMANDS).filter((key) => !ofNodes.includes(key) && !ofDev.includes(key))
  const shared = ofDev.filter((key) => ofNodes.includes(key)).map((key) => `\`--${setting(key).flag}\``)
  return PAGE.replace('NODES', settingsTable(ofNodes))
    .replace('DEV', settingsTable(ofDev.filter((key) => !ofNodes.includes(key))))
    .replace('SHARED', shared.join(', '))
    .replace('OTHERS', settingsTable(ofOthers, true))
}

/** More commands than this are not named one by one. */
const NAMED_MOST = 5

function settingsTable(keys: readonly SettingKey[], withCommands = false): string {
  const rows = keys.map((key) => {
    const { help, shape, longName } = setting(key)
    const variable = longName === undefined ? '' : ` (\`${environmentVariable(setting(key))}\`, \`${key}\`)`
    const names = COMMANDS.filter(({ settings }) => settings.includes(key)).map(({ name }) => name)
    const commands = names.length > NAMED_MOST ? 'most' : names.join(', ')
    const assumed = shape === undefined ? '' : (defaultText(key) ?? '')
    const cells = [`\`${flagText(key)}\`${variable}`, ...(withCommands ? [commands] : []), help, assumed]
    return cells.map((cell) => cell.replaceAll('|', '\\|'))
  })
  const head = ['flag', ...(withCommands ? ['commands'] : []), 'meaning', 'default']
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

const PAGE = `# Settings

<!-- Made from the table in src/config/settings.ts by test/unit/config.test.ts, which compares too (UPDATE_DOCS=1 writes it anew). -->

Every setting can be given in three ways. A flag overrides the environment, and the environment overrides the file:

| | example |
| --- | --- |
| flag | \`--peer-listen 10.0.0.1:7500\` |
| environment variable | \`ROTUNDA_PEER_LISTEN=10.0.0.1:7500\` |
| key in the JSON file that \`--config\` or \`ROTUNDA_CONFIG\` names | \`"peerListen": "10.0.0.1:7500"\` |

\`\`\`json
{ "name": "n1", "data": "/var/lib/rotunda", "listen": "10.0.0.1:7400", "peerListen": "10.0.0.1:7500",
  "secretFile": "/etc/rotunda/secret", "join": ["10.0.0.1:7500", "10.0.0.2:7500", "10.0.0.3:7500"] }
\`\`\`

Several commands can share one file, and each takes the keys that concern it. Unknown keys are refused; unknown variables that begin with \`ROTUNDA_\` only cause a warning. Paths are relative to the working directory. Sizes can end with KiB, MiB or GiB.

## Nodes: \`rotunda start\`

NODES

## Development clusters: \`rotunda dev\`

DEV

These settings of a node apply to all nodes of the cluster: SHARED. The nodes talk to each other over loopback, without encryption unless you give \`--peer-links encrypted\`.

## Other commands

\`rotunda COMMAND --help\` lists what a command takes.

OTHERS

**To save the address of a cluster**, use \`rotunda cluster add\`, and then \`--cluster NAME\` or \`rotunda cluster use NAME\`. The names are stored in \`~/.config/rotunda/clusters.json\` (below \`XDG_CONFIG_HOME\` or, on Windows, \`APPDATA\`). A token that is saved with a cluster is sent to that cluster only.
`
