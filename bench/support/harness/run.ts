/** The life of one benchmark: its arguments, its directories and processes, and its end, however that comes. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, closeSync, mkdirSync, mkdtempSync, openSync, rmSync, statfsSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { flag, type Given, helpOf, parse, type Table, text, UsageError } from './options.js'

/** Linux magic numbers of tmpfs and ramfs (statfs(2)), where syncs cost nothing. */
const IN_MEMORY = new Set([0x01021994, 0x858458f6])
export const ENDING_SIGNALS = ['SIGHUP', 'SIGINT', 'SIGTERM'] as const
const STOP_MS = 15_000
const DIR = text(undefined, 'where data is kept meanwhile, on a disk; default: the temporary folder')
const SMOKE = flag('run at the smallest size, whatever the options say, to see that it still works')
/** The exit code of a benchmark that cannot run on this machine at all. */
export const EXIT_NOT_RUN = 3

/** The machine lacks a program or a right, and the message says which. Uncaught, it ends the run with EXIT_NOT_RUN. */
export class Missing extends Error {}

/** True with `--smoke`: fixed waits are cut short, no goal is judged, and no page or picture of the manual is written. */
export const isSmoke = process.argv.includes('--smoke')

let command: { readonly name: string; readonly args: string[] } | undefined
let usage = ''
let parent = tmpdir()
let isEnding = false
const cleanups: (() => unknown)[] = []

/** Runs `script`, then everything that was given to `atEnd`, and ends the process. */
export async function runBenchmark(name: string, args: string[], script: () => Promise<void>): Promise<void> {
  command = { name, args }
  const end = async (code: number | undefined, error?: unknown) => {
    // Clients lose their nodes during the cleanup, which is no news.
    if (isEnding) return
    isEnding = true
    if (error instanceof Missing) console.log(`not run: the benchmark ${name}: ${error.message}`)
    else if (error !== undefined) console.error(error instanceof UsageError ? error.message + usage : error)
    for (const cleanup of cleanups.reverse()) await (async () => cleanup())().catch(console.error)
    process.stdout.write('', () => process.exit(code ?? process.exitCode))
  }
  for (const signal of ENDING_SIGNALS) process.on(signal, () => end(128 + constants.signals[signal]))
  process.on('uncaughtException', (error) => end(1, error))
  await script().then(
    () => end(undefined),
    (error) => end(error instanceof Missing ? EXIT_NOT_RUN : error instanceof UsageError ? 2 : 1, error),
  )
}

/**
 * The benchmark's options, with `--dir`, `--smoke` and `--help`. `smallest` has the values that `--smoke` puts in their
 * place. `words` describes other arguments, if it takes any.
 */
export function options<T extends Table>(table: T, smallest: NoInfer<Partial<Given<T>>>, words?: string) {
  if (command === undefined) throw new Error('Run a benchmark with `npm run bench -- NAME`.')
  const all = { ...table, dir: DIR, smoke: SMOKE }
  usage = `\n\nnpm run bench -- ${command.name} ${words ?? '[options]'}\n${helpOf(all)}`
  if (command.args.includes('--help')) {
    console.log(usage.trim())
    process.exit(0)
  }
  const given = parse(all, command.args, words !== undefined)
  parent = (given.dir as string | undefined) ?? parent
  return isSmoke ? (Object.assign(given, smallest) as typeof given) : given
}

/** The last one given runs first. */
export function atEnd(cleanup: () => unknown): void {
  cleanups.push(cleanup)
}

/** Runs `work`, and then the cleanups that it has added. If it fails, they are left to the benchmark's end. */
export async function withCleanup(work: () => Promise<void>): Promise<void> {
  const before = cleanups.length
  await work()
  while (!isEnding && cleanups.length > before) await cleanups.pop()!()
}

/** Prints why the run counts as failed, and lets it go on. */
export function fail(why: string): void {
  console.log(why)
  process.exitCode = 1
}

/** `fail` for a goal that only a run of the full size can meet. */
export function missGoal(why: string): void {
  if (!isSmoke) fail(why)
}

/** Says that a part is left out, if `error` is a Missing. Throws any other error. */
export function leaveOut(part: string, error: unknown): undefined {
  if (!(error instanceof Missing)) throw error
  console.log(`not run: ${part} in the benchmark ${command?.name}: ${error.message}`)
}

export function needLinux(): void {
  if (process.platform !== 'linux') throw new Missing('it needs Linux')
}

/** A new directory, removed at the end. Throws a UsageError if it would be in memory. */
export function freshDirectory(): string {
  mkdirSync(parent, { recursive: true })
  if (process.platform === 'linux' && IN_MEMORY.has(statfsSync(parent).type))
    throw new UsageError(`${parent} is in memory: give --dir a directory on a disk`)
  const directory = mkdtempSync(join(parent, 'rotunda-bench-'))
  // MariaDB runs as another user.
  chmodSync(directory, 0o755)
  atEnd(() => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }))
  return directory
}

/** Starts a server, which is stopped at the end at the latest. */
export function launch(
  program: string,
  args: readonly string[],
  logFile: string,
  how?: SpawnOptions,
): ChildProcess {
  if (isEnding) throw new Error('the benchmark is ending')
  const log = openSync(logFile, 'a')
  const child = spawn(program, args, { ...how, stdio: ['ignore', log, log] })
  closeSync(log)
  atEnd(() => stop(child))
  return child
}

export function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null
}

/** Sends the signal, and SIGKILL if that is not enough. Resolves when the process is gone. */
export async function stop(child: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  if (hasEnded(child) || child.pid === undefined) return
  const exited = once(child, 'exit')
  child.kill(signal)
  // A benchmark may have frozen it.
  if (process.platform !== 'win32') child.kill('SIGCONT')
  const force = setTimeout(() => child.kill('SIGKILL'), STOP_MS)
  await exited
  clearTimeout(force)
}
