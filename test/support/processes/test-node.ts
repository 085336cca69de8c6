/** One real node process under test: `rotunda start`, killed and started again at will. */
import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { V8_FLAGS } from '../../../src/io/v8-flags.js'
import { type Ask, http, type Reply } from './http.js'
import { cleanEnvironment, LAUNCHER, quickLauncher } from './run.js'
import { allowForProcesses, NotReady, until } from './until.js'

/** The output lines kept for the report of a failed test. */
const KEPT_LINES = 200

const launchedIn = new Set<string>()

export interface NodeSetup {
  readonly name: string
  readonly port: number
  readonly peerPort: number
  readonly directory: string
  readonly flags: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** The `rotunda` command of another release. Default: this checkout's. */
  readonly launcher?: string
  /** How many files the process may have open, where that is not what this one may. Not on Windows. */
  readonly openFiles?: number
  /** The CA to trust if the node uses TLS. */
  readonly ca?: string | undefined
  /** All lines go here as well. */
  readonly logFile?: string
}

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

function schemeOf(flags: readonly string[]): 'http' | 'https' {
  return flags.some((flag) => /^--tls(-cert|=auto)?$/.test(flag)) ? 'https' : 'http'
}

export class TestNode {
  readonly setup: NodeSetup
  /** Lines of both outputs of all its processes, oldest first. */
  readonly lines: string[] = []
  #child: ChildProcess | undefined
  #nextMetrics: Promise<Reply> | undefined
  #spoken = false
  #scheme: 'http' | 'https'
  #exit: Promise<Exit> = Promise.resolve({ code: 0, signal: null })

  constructor(setup: NodeSetup) {
    this.setup = setup
    this.#scheme = schemeOf(setup.flags)
  }

  /** As it was started last. */
  get url(): string {
    return `${this.#scheme}://127.0.0.1:${this.setup.port}`
  }

  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined) throw new Error(`${this.setup.name} does not run`)
    return pid
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  /** True once the latest process has printed something, which shows that its own code runs. */
  get hasSpoken(): boolean {
    return this.#spoken
  }

  /** Starts the process, without waiting for anything. `extra` flags are for this start only. */
  launch(...extra: string[]): void {
    if (this.#child !== undefined) throw new Error(`${this.setup.name} runs already`)
    allowForProcesses()
    const { name, port, peerPort, directory, flags } = this.setup
    const listen = extra.includes('--listen') ? [] : ['--listen', `127.0.0.1:${port}`]
    const own = ['--name', name, '--data', directory, ...listen]
    const args = [
      'start',
      ...own,
      '--peer-listen',
      `127.0.0.1:${peerPort}`,
      '--stop-with-parent',
      ...flags,
      ...extra,
      ...(this.#beginsCluster([...flags, ...extra]) ? ['--new-cluster'] : []),
    ]
    this.#scheme = schemeOf(args)
    const child = this.#spawn(args)
    child.stdin.on('error', () => {})
    this.#child = child
    this.#spoken = false
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream }).on('line', (line) => this.#keep(line))
    }
    this.#exit = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.#child = undefined
        this.#note(`(ended with ${signal ?? `exit code ${code}`})`)
        resolve({ code, signal })
      })
    })
  }

  /** True at the first start in an empty directory without addresses. The node would wait 11 s for calls that cannot come. */
  #beginsCluster(flags: readonly string[]): boolean {
    const { directory, env = {}, launcher = LAUNCHER } = this.setup
    const isFirst = !launchedIn.has(directory) && !existsSync(join(directory, 'engine'))
    launchedIn.add(directory)
    const mayJoin = /--(join|config|new-cluster)\b|ROTUNDA_(JOIN|CONFIG)/.test(
      [...flags, ...Object.keys(env)].join(' '),
    )
    return isFirst && !mayJoin && launcher === LAUNCHER
  }

  #spawn(args: readonly string[]) {
    const { env, openFiles, launcher = LAUNCHER } = this.setup
    const options = { env: cleanEnvironment(env) }
    const quick = quickLauncher(launcher, env)
    // Without these flags it would start twice, and the first time without its code cache. A release has its own flags.
    const flags = launcher === LAUNCHER && quick !== launcher ? V8_FLAGS : []
    if (openFiles === undefined) return spawn(process.execPath, [...flags, quick, ...args], options)
    // As shipped, because each module that it loads needs one of the few files.
    const limited = `ulimit -n ${openFiles} && exec "$0" "$@"`
    return spawn('/bin/sh', ['-c', limited, process.execPath, launcher, ...args], options)
  }

  #keep(line: string): void {
    this.#spoken = true
    this.#note(line)
    // The node goes on after a bug, and the test might pass.
    if (line.includes('"event":"bug"') && this.setup.launcher === undefined)
      throw new Error(`${this.setup.name} has met a bug: ${line}`)
  }

  #note(line: string): void {
    if (this.setup.logFile !== undefined) appendFileSync(this.setup.logFile, `${line}\n`)
    this.lines.push(line)
    if (this.lines.length > KEPT_LINES) this.lines.shift()
  }

  /** Sends a signal (SIGSTOP, SIGTERM …) and does not wait. */
  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal)
  }

  /** SIGKILL, and waits until the process is gone. */
  async kill(): Promise<void> {
    this.signal('SIGKILL')
    await this.#exit
  }

  /** Asks it to stop, and waits for the end. Windows has no SIGTERM: there the end of its standard input says it. */
  stop(): Promise<Exit> {
    if (process.platform === 'win32') this.#child?.stdin?.end()
    else this.signal('SIGTERM')
    return this.#exit
  }

  /** How the process ends, whenever it does. */
  ended(): Promise<Exit> {
    return this.#exit
  }

  request(method: string, path: string, ask: Ask = {}): Promise<Reply> {
    return http(method, `${this.url}${path}`, { ca: this.setup.ca, ...ask })
  }

  /** GET of a path that answers JSON. */
  async json<T = Record<string, unknown>>(path: string): Promise<T> {
    const { status, body } = await this.request('GET', path)
    if (status === 200) return JSON.parse(body.toString()) as T
    throw new (status === 503 ? NotReady : Error)(
      `${path} of ${this.setup.name}: ${status} ${body.toString()}`,
    )
  }

  /** One series of its metrics, by name and labels, without the prefix. Calls that are made together share a request. */
  async metric(series: string): Promise<number> {
    this.#nextMetrics ??= Promise.resolve().then(() => {
      this.#nextMetrics = undefined
      return this.request('GET', '/metrics')
    })
    const { body } = await this.#nextMetrics
    const line = body
      .toString()
      .split('\n')
      .find((candidate) => candidate.startsWith(`rotunda_${series} `))
    if (line === undefined) throw new Error(`${this.setup.name} has no metric ${series}`)
    return Number(line.slice(line.lastIndexOf(' ')))
  }

  /** Whether it can coordinate now. */
  isReady(): Promise<boolean> {
    return this.passes('/health/ready')
  }

  isSettled(): Promise<boolean> {
    return this.passes('/health/settled')
  }

  /** Whether a health check answers 200. */
  async passes(path: string): Promise<boolean> {
    return (await this.request('GET', path).catch(() => undefined))?.status === 200
  }

  /** Throws at once where the process ends instead. */
  untilReady(timeoutMs?: number): Promise<void> {
    return this.#until('ready', timeoutMs)
  }

  untilSettled(timeoutMs?: number): Promise<void> {
    return this.#until('settled', timeoutMs)
  }

  async #until(state: 'ready' | 'settled', timeoutMs: number | undefined): Promise<void> {
    const passesOrIsGone = async () => {
      if (!this.isRunning) throw new Error(`${this.setup.name} ended:\n${this.lines.slice(-5).join('\n')}`)
      // It is still loading, and each refused connection takes processor time from that.
      if (!this.#spoken) await sleep(80)
      return this.passes(`/health/${state}`)
    }
    await until(`${this.setup.name} is ${state}`, passesOrIsGone, timeoutMs)
  }
}
