/** The `rotunda` command: finds what to do, does it, and turns every way it can end into an exit code and at most one line. */
import { COMMANDS, type Command } from './cli/command-table.js'
import { prepareForHangup } from './cli/hangup.js'
import { hideSecrets, markAsVerdict, print, printError, syncOutput } from './cli/terminal.js'
import { hideTokens } from './common/network/connection-string.js'
import { systemErrorText, UsageError } from './config/errors.js'
import { nearest } from './config/nearest.js'
import type { Invocation } from './config/settings.js'
import { withSourceLines } from './io/source-lines.js'

const DONE = 0
const FAULT = 1
const UNUSABLE = 2
const LINGER_MS = 500

async function main(args: readonly string[]): Promise<number> {
  const [first] = args
  if (first === '--version' || first === '-v') {
    await print(`${(await import('./common/version.js')).VERSION}\n`)
    return DONE
  }
  if (first === 'core') return (await import('./cli/commands/core.js')).core()
  if (first === 'help') return help(args.slice(1))
  if (first === '--help' || first === '-h') return help([])
  const command = commandOf(args)
  if (command === undefined) throw new UsageError(noSuchCommand(first))
  const words = command.name.split(' ')
  const rest = args.slice(words.length)
  return asksForHelp(rest) ? help(words) : perform(command, rest)
}

/** Prints the help of the named command, or the overview. */
async function help(words: readonly string[]): Promise<number> {
  const command = commandOf(words)
  if (command === undefined && words.length > 0) throw new UsageError(noSuchCommand(words[0]))
  const { commandHelp, overview } = await import('./cli/help.js')
  await print(command === undefined ? overview() : commandHelp(command))
  return DONE
}

/** A name may have two words: "ring split" goes before "ring". */
function commandOf([first, second]: readonly string[]): Command | undefined {
  return (
    COMMANDS.find(({ name }) => name === `${first} ${second}`) ?? COMMANDS.find(({ name }) => name === first)
  )
}

function asksForHelp(rest: readonly string[]): boolean {
  const flags = rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest
  return flags.includes('--help') || flags.includes('-h')
}

function noSuchCommand(word: string | undefined): string {
  const names = COMMANDS.map(({ name }) => name)
  if (word === undefined) return `name a command: ${names.join(', ')}; see rotunda --help`
  if (word.startsWith('-'))
    return `the command goes before its flags: rotunda COMMAND ${word}; see rotunda --help`
  const longer = names.filter((name) => name.startsWith(`${word} `))
  if (longer.length > 0) return `${word} needs a subcommand: ${longer.join(', ')}; see rotunda --help`
  return `unknown command ${JSON.stringify(word)}; the nearest known one is ${nearestCommand(word)}; see rotunda --help`
}

function nearestCommand(word: string): string {
  const meant = COMMANDS.find(({ synonyms }) => synonyms?.includes(word.toLowerCase()))
  return (
    meant ?? {
      name: nearest(
        word,
        COMMANDS.map(({ name }) => name),
      ),
    }
  ).name
}

async function perform(command: Command, args: readonly string[]): Promise<number> {
  const { resolve } = await import('./cli/resolve.js')
  const invocation = resolve(command, args)
  if (!command.logs) for (const warning of invocation.warnings) printError(`warning: ${warning}`)
  const { ca, cert, key, tokenFile } = invocation.settings
  const pem = invocation.ofString?.ca
  if (pem !== undefined) (await import('./cli/remote/credentials.js')).useCaOfString(pem)
  if (ca !== undefined) (await import('./cli/remote/credentials.js')).useCa(ca)
  if (cert !== undefined || key !== undefined)
    (await import('./cli/remote/credentials.js')).useClientCertificate(cert, key)
  // The secret takes the place of a token, whose file may be lost or not made yet.
  if (command.settings.includes('tokenFile') && !invocation.given.has('secretFile'))
    (await import('./cli/remote/credentials.js')).useToken(
      tokenFile,
      invocation.token,
      invocation.ofString?.token !== undefined,
    )
  if (command.isVerdict) markAsVerdict()
  const run = await command.load()
  const readsFiles = invocation.given.has('data') || invocation.given.has('from')
  const asksNode = command.settings.includes('cluster') && invocation.settings.urls.length > 1 && !readsFiles
  const code = await run(asksNode ? await withChosenNode(invocation) : invocation)
  syncOutput()
  return code
}

/** If no node answers, the command still runs: it may need none, or wait for one, and has its own exit code for that. */
async function withChosenNode(invocation: Invocation): Promise<Invocation> {
  const { settings } = invocation
  const chosen = await (await import('./cli/remote/choose-url.js')).chooseUrl(settings.urls)
  if (chosen === undefined) {
    printError(`warning: no node answers at ${settings.urls.map(({ origin }) => origin).join(', ')}`)
    return invocation
  }
  const { withUrls } = await import('./config/given.js')
  return { ...invocation, settings: withUrls(settings, [...new Set([chosen, ...settings.urls])]) }
}

/** Matched by name, to avoid loading their modules. */
const EXPECTED_ERRORS = new Set(['Fault', 'SecretError', 'CertificateError', 'AuditLogError', 'NativeError'])

/** Prints one line for an expected error, and the stack for a bug. */
function report(error: unknown): number {
  if (error instanceof UsageError) {
    printError(hideSecrets(error.message))
    return UNUSABLE
  }
  const refused = systemErrorText(error)
  if (error instanceof Error && EXPECTED_ERRORS.has(error.name)) printError(hideSecrets(error.message))
  else if (refused !== undefined) printError(refused)
  else
    process.stderr.write(
      withSourceLines(
        hideTokens(`rotunda: a bug: ${error instanceof Error ? error.stack : String(error)}\n`),
      ),
    )
  return FAULT
}

prepareForHangup()
if (process.argv[2] === 'start') (await import('./cli/startup/relaunch.js')).relaunchWithV8Flags()
// Writers get errors from their callbacks (see print). An unhandled event would end the process.
process.stdout.on('error', () => {})
process.stderr.on('error', () => {})
process.exitCode = await main(process.argv.slice(2)).catch(report)
// All output is written. A leaked handle must not keep the process alive.
setTimeout(() => process.exit(), LINGER_MS).unref()
