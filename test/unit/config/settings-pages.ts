/** docs/reference/config.md and docs/reference/commands.md, made from the tables of settings and commands. A test keeps the files equal to these. */
import { COMMANDS } from '../../../src/cli/command-table.js'
import { defaultText, flagText } from '../../../src/cli/help.js'
import { operandText } from '../../../src/cli/resolve.js'
import { environmentVariable, type SettingKey, setting } from '../../../src/config/settings.js'

const settingsOf = (command: string) =>
  COMMANDS.find(({ name }) => name === command)!.settings.filter((key) => key !== 'config')

const flagList = (keys: readonly SettingKey[]) => keys.map((key) => `\`--${setting(key).flag}\``).join(', ')

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n')
}

/** The variable and the key of a setting whose flag means something else to another command. */
const otherNames = (key: SettingKey) => `\`${environmentVariable(setting(key))}\`, \`${key}\``

function settingsTable(keys: readonly SettingKey[]): string {
  const rows = keys.map((key) => {
    const { help, shape, longName } = setting(key)
    const names = longName === undefined ? '' : ` (${otherNames(key)})`
    return [`\`${flagText(key)}\`${names}`, help, shape === undefined ? '' : (defaultText(key) ?? '')]
  })
  return table(['flag', 'meaning', 'default'], rows)
}

export function settingsPage(): string {
  const [ofNodes, ofDev] = [settingsOf('start'), settingsOf('dev')]
  return SETTINGS.replace('NODES', settingsTable(ofNodes))
    .replace('DEV', settingsTable(ofDev.filter((key) => !ofNodes.includes(key))))
    .replace('SHARED', flagList(ofDev.filter((key) => ofNodes.includes(key))))
}

/** A flag that more commands than this take is explained once, below the table. */
const LISTED_MOST = 8

export function commandsPage(): string {
  const runsNodes = (name: string) => name === 'start' || name === 'dev'
  const taken = COMMANDS.flatMap(({ name }) => (runsNodes(name) ? [] : settingsOf(name)))
  const keys = [...new Set(taken)]
  const common = keys.filter((key) => taken.filter((one) => one === key).length > LISTED_MOST)
  const rows = COMMANDS.map(({ name, operands, summary }) => [
    `\`${`${name} ${operandText(operands)}`.trim()}\``,
    summary,
    runsNodes(name)
      ? '[settings](config.md)'
      : flagList(settingsOf(name).filter((key) => !common.includes(key))),
  ])
  const renamed = COMMANDS.flatMap(({ name, flagsOnly }) =>
    (runsNodes(name) ? [] : settingsOf(name))
      .filter((key) => setting(key).longName !== undefined && !flagsOnly?.includes(key))
      .map((key) => [`\`${name}\``, flagList([key]), otherNames(key)]),
  )
  const flagsOnly = COMMANDS.flatMap(({ name, flagsOnly: own }) =>
    own ? [[`\`${name}\``, flagList(own)]] : [],
  )
  return COMMANDS_PAGE.replace('TABLE', table(['command', 'does', 'its own flags'], rows))
    .replace('COMMON', settingsTable(common))
    .replace('RENAMED', table(['command', 'flag', 'variable and key'], renamed))
    .replace('FLAGS_ONLY', table(['command', 'only as flags'], flagsOnly))
}

const SETTINGS = `# Settings

<!-- Made from the table in src/config/settings.ts by test/unit/config/config.test.ts, which compares too (UPDATE_DOCS=1 writes it anew). -->

These are the settings of nodes; [commands](commands.md) has the others. Every setting can be given in three ways. A flag overrides the environment, and the environment overrides the file:

| | example |
| --- | --- |
| flag | \`--peer-listen 10.0.0.1:7500\` |
| environment variable | \`ROTUNDA_PEER_LISTEN=10.0.0.1:7500\` |
| key in the JSON file that \`--config\` or \`ROTUNDA_CONFIG\` names | \`"peerListen": "10.0.0.1:7500"\` |

\`\`\`json
{ "name": "n1", "data": "/var/lib/rotunda", "listen": "10.0.0.1:7400", "peerListen": "10.0.0.1:7500",
  "requireAuth": true, "secretFile": "/etc/rotunda/secret", "join": ["10.0.0.1:7500", "10.0.0.2:7500", "10.0.0.3:7500"] }
\`\`\`

Several commands can share one file, and each takes the keys that concern it. Unknown keys are refused; unknown variables that begin with \`ROTUNDA_\` only cause a warning. Paths are relative to the working directory.

## Sizes, durations and times

The flags of all commands accept these forms.

| kind | examples | rules |
| --- | --- | --- |
| size | \`4096\`, \`512Mi\`, \`1.5GiB\`, \`1G\`, \`2TB\` | Units with an i are powers of 1024, the others powers of 1000. A number alone is bytes. |
| duration | \`500ms\`, \`30s\`, \`1h30m\`, \`7d\`, \`4w\`, \`6mo\`, \`1y\`, \`"2 weeks"\` | \`m\` is minutes, \`mo\` 30 days, \`y\` 365 days. A number alone is seconds, but milliseconds for \`--timeout\`; \`--keep\` and \`--overdue-after\` need a unit. |
| time | \`2030-01-31\`, \`2030-01-31T13:00+01:00\`, \`"Thu Jan 31 12:00:00 UTC 2030"\`, \`@1896091200\` | ISO 8601, or the output of \`date\` (in English), \`date -R\` or \`date +%s\`. A date without a time means midnight UTC. A time of day needs a time zone. An abbreviation that several time zones share, such as CST, is accepted only on a machine that is set to one of them. |

## Nodes: \`rotunda start\`

NODES

## Development clusters: \`rotunda dev\`

DEV

These settings of a node apply to all nodes of the cluster: SHARED. The nodes talk to each other over loopback, without encryption unless you give \`--peer-links encrypted\`.
`

const COMMANDS_PAGE = `# Commands

<!-- Made from the table in src/cli/command-table.ts by test/unit/config/config.test.ts, which compares too (UPDATE_DOCS=1 writes it anew). -->

\`rotunda COMMAND --help\` explains each flag, with examples. The exit code is 0 for success, 1 for a failure, and 2 for invalid arguments. A closed pipe, as after \`| head -1\`, does not change it: the command finishes without output. Only \`list\`, \`watch\`, \`status --watch\` and \`export BUCKET -\` stop there, with 0.

The commands need nodes of 0.11.0 or later. While a member runs an older release, \`backup\`, \`restore\`, \`export\`, \`import\`, \`ok-to-stop\`, \`doctor\` and some others name it and exit with 1, if their token has the scope \`status\`. \`status\` names it too, and shows only the table of members. Use the command of that release, or [upgrade](../operate/upgrading.md).

TABLE

## Flags of most commands

COMMON

[Sizes, durations and times](config.md#sizes-durations-and-times) take units.

## Variables and the configuration file

Most flags can also be given as [an environment variable, or as a key in the configuration file](config.md). The name follows from the flag: \`--ttl\` of \`put\` is the variable \`ROTUNDA_TTL\`, and the key \`ttl\`. A few flags mean something else in one command than in the others. Their variables and keys have names of their own:

RENAMED

These are never taken from a variable or a file:

FLAGS_ONLY

Suppose you set \`ROTUNDA_PREFIX\` and run \`restore\`, which takes a prefix only as a flag. Ignoring the variable would restore more keys than you meant. So a command that replaces or deletes data refuses to run if it would ignore a setting that limits its effect: it does nothing, and ends with exit code 2. Other examples are \`ROTUNDA_DRY_RUN\` or \`ROTUNDA_START\` for \`clear\`, and an empty or misspelt \`ROTUNDA_PREFIX\` for both commands. Any other setting that seems meant for a command, but that the command does not use, only causes a warning.

## Saved clusters

**To save the address of a cluster**, use \`rotunda cluster add\`, and then \`--cluster NAME\` or \`rotunda cluster use NAME\`. The names are stored in \`~/.config/rotunda/clusters.json\` (below \`XDG_CONFIG_HOME\` or, on Windows, \`APPDATA\`).

## Which cluster a command asks

\`--url\` or \`--cluster\` decides. Without them, these sources can name a cluster, and the command ends with exit code 2 if two of them differ:

- \`ROTUNDA_URL\` or \`ROTUNDA_CLUSTER\`;
- \`url\` or \`cluster\` in the configuration file;
- \`rotunda cluster use\`, unless a file that is given with \`--config\` names a cluster.

Two sources name the same cluster if they share a URL. A source with \`join\` also names those hosts, with the scheme and port of its \`url\`.

A token, CA, client certificate or secret is used only for the cluster that it was given for:

| given | it is for |
| --- | --- |
| as a flag | the cluster that the command asks |
| with \`rotunda cluster add\` | that saved cluster |
| in the configuration file | the cluster that the file names. If \`rotunda init\` has made its CA, also a \`--url\` whose certificate that CA has signed, if no other credentials are given |
| in the environment | the cluster that \`ROTUNDA_URL\` or \`ROTUNDA_CLUSTER\` names, or else the file of \`ROTUNDA_CONFIG\` |
| in a file or environment that names no cluster | any address, but no saved cluster |

So in a shell that is set up for production, \`--cluster staging\` takes none of production's credentials. \`ROTUNDA_TOKEN=… rotunda status --url URL\` sends its token if nothing else in the environment names a cluster.
`
