/** `rotunda completion SHELL`: generates a completion script from the tables of commands and settings. */

import { UsageError } from '../../config/errors.js'
import { type Invocation, setting } from '../../config/settings.js'
import { COMMANDS, type Command } from '../command-table.js'
import { print } from '../terminal.js'

const SHELLS: Readonly<Record<string, () => string>> = { bash, zsh, fish }

export async function completion({ operands }: Invocation): Promise<number> {
  const [shell] = operands as [string]
  const script = Object.hasOwn(SHELLS, shell) ? SHELLS[shell] : undefined
  if (script === undefined)
    throw new UsageError(`SHELL is ${Object.keys(SHELLS).join(', ')}, not ${JSON.stringify(shell)}`)
  await print(script())
  return 0
}

function flagsOf({ settings }: Command): string[] {
  return [...settings.map((key) => `--${setting(key).flag}`), '--help']
}

const FIRST_WORDS = [...new Set(COMMANDS.map(({ name }) => name.split(' ')[0]!))]
/** First words that are no commands by themselves. */
const GROUPS = FIRST_WORDS.filter((first) => !COMMANDS.some(({ name }) => name === first))

/** The subcommands of a command. */
function secondWords(first: string): string[] {
  return COMMANDS.filter(({ name }) => name.startsWith(`${first} `)).map(({ name }) => name.split(' ')[1]!)
}

function bash(): string {
  // "ring split" goes before "ring".
  const longestFirst = COMMANDS.toSorted((one, other) => other.name.length - one.name.length)
  const cases = longestFirst.map((command) => {
    const pattern = command.name.includes(' ') ? `"${command.name}"` : `"${command.name} "*`
    return `    ${pattern}) words='${[...secondWords(command.name), ...flagsOf(command)].join(' ')}' ;;`
  })
  for (const first of GROUPS) cases.push(`    "${first} "*) words='${secondWords(first).join(' ')}' ;;`)
  return `# eval "$(rotunda completion bash)"
_rotunda() {
  local words current="\${COMP_WORDS[COMP_CWORD]}"
  if [ "$COMP_CWORD" -eq 1 ]; then
    words='${FIRST_WORDS.join(' ')} --help --version'
  else case "\${COMP_WORDS[1]} \${COMP_WORDS[2]}" in
${cases.join('\n')}
  esac; fi
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o default -F _rotunda rotunda
`
}

function zsh(): string {
  return `#compdef rotunda
# source <(rotunda completion zsh)
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }
autoload -U +X bashcompinit && bashcompinit
${bash().split('\n').slice(1).join('\n')}`
}

function fish(): string {
  const quoted = (text: string) => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
  const lines = COMMANDS.flatMap((command) => {
    const [first, second] = command.name.split(' ') as [string, string?]
    const begun = `__fish_seen_subcommand_from ${first}`
    const name =
      second === undefined
        ? `complete -c rotunda -f -n __fish_use_subcommand -a ${first} -d ${quoted(command.summary)}`
        : `complete -c rotunda -f -n ${quoted(begun)} -a ${second} -d ${quoted(command.summary)}`
    const condition = second === undefined ? begun : `${begun}; and __fish_seen_subcommand_from ${second}`
    const flags = command.settings.map((key) => {
      const { flag, shape, help } = setting(key)
      const value = shape === undefined ? '' : ' -r'
      return `complete -c rotunda -n ${quoted(condition)} -l ${flag}${value} -d ${quoted(help)}`
    })
    return [name, ...flags]
  })
  for (const first of GROUPS) lines.push(`complete -c rotunda -f -n __fish_use_subcommand -a ${first}`)
  return `# rotunda completion fish | source\n${lines.join('\n')}\n`
}
