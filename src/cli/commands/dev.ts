/** `rotunda dev`: plans, starts and supervises a cluster on this host, one process per node. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { prepareDataDirectory, temporaryDirectory } from '../../assembly/data-directory.js'
import { cannotListen, isPortFree, listenError } from '../../assembly/listen.js'
import { LAUNCHER } from '../../common/package-files.js'
import type { ClusterJson } from '../../common/status/cluster-json.js'
import { VERSION } from '../../common/version.js'
import { Fault, UsageError } from '../../config/errors.js'
import { SHARED_NODE_SETTINGS } from '../../config/node-settings.js'
import { hostPortText, isWildcard } from '../../config/parsers.js'
import { environmentVariable, type Invocation, setting } from '../../config/settings.js'
import { isUp } from '../../diagnostics/members.js'
import { writeDurablyNow } from '../../io/durable-file.js'
import { isThere } from '../../io/files.js'
import { Output } from '../../io/output.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import { readableLine } from '../../io/readable-line.js'
import { ensureSecret } from '../../io/secret.js'
import { V8_FLAGS } from '../../io/v8-flags.js'
import { ask } from '../remote/http.js'
import { onNpmGone, onParentGone, onStopSignals } from '../stop-signal.js'

/** How long to wait at exit for a stalled reader of the output. */
const LOG_FLUSH_MS = 1_000

/** Runs until it is told to stop. */
export async function dev(invocation: Invocation): Promise<number> {
  const { data, nodes, port } = invocation.settings
  if (port + nodes - 1 > 65_535) throw new UsageError(`--port ${port} leaves no room for ${nodes} nodes`)
  const root = data === undefined ? temporaryDirectory() : resolve(data)
  try {
    if (data !== undefined) for (const warning of prepareDataDirectory(root)) say(warning)
    return await runCluster(invocation, root)
  } finally {
    if (data === undefined) rmSync(root, { recursive: true, force: true, maxRetries: 3 })
    await output.emptied(LOG_FLUSH_MS)
  }
}

async function runCluster(invocation: Invocation, root: string): Promise<number> {
  const { settings } = invocation
  // Aborted by a signal, or with the Fault of a node that could not start.
  const stop = new AbortController()
  const stopRequested = once(stop.signal, 'abort')
  const { nodes, port: firstPort, devListen: host } = settings
  const plans = await planNodes({ root, nodes, firstPort, host })
  const secretFile = ensureSecret(join(root, 'secret'))
  // No other member exists that could call it, so it need not wait for one.
  const ofSoleNode = nodes === 1 && leftOut(root, nodes).length === 0 ? ['--new-cluster'] : []
  const supervisor = new Supervisor({
    plans,
    flags: (plan) => [...nodeFlags(plan, plans, secretFile, invocation), ...ofSoleNode],
    // The URL may hold a password, and all users of a host can read a process's flags.
    env: { [environmentVariable(setting('mysqlUrl'))]: settings.mysqlUrl },
    level: settings.logLevel ?? 'warn',
  })
  onStopSignals(
    () => stop.abort(),
    () => {
      supervisor.kill()
      if (settings.data === undefined) rmSync(root, { recursive: true, force: true, maxRetries: 3 })
      process.exit(1)
    },
  )
  if (settings.stopWithParent) onParentGone(() => stop.abort())
  onNpmGone(() => stop.abort())
  supervisor.onFailedStart = (fault) => stop.abort(fault)
  announce(plans, root, settings.data === undefined)
  supervisor.start()
  await Promise.race([untilReady(plans, stop.signal), stopRequested])
  if (!stop.signal.aborted) {
    supervisor.running()
    printReady(plans, supervisor)
  }
  await stopRequested
  const fault = stop.signal.reason instanceof Fault ? stop.signal.reason : undefined
  if (fault === undefined) say('Stopping.')
  await supervisor.stop()
  if (settings.stopWithParent) process.stdin.destroy()
  if (fault !== undefined) throw fault
  return 0
}

/** All nodes get the same seeds, so they found a cluster together, and one that lost its directory finds the others. */
function nodeFlags(
  plan: NodePlan,
  plans: readonly NodePlan[],
  secretFile: string,
  { settings, given }: Invocation,
): string[] {
  const seeds = plans.map(({ peerPort }) => `${HOST}:${peerPort}`)
  const isNew = plans.every(({ hasHistory }) => !hasHistory)
  const passedOn = SHARED_NODE_SETTINGS.filter((key) => given.has(key) && key !== 'mysqlUrl')
  const host = settings.devListen
  const flags: [string, string][] = [
    ['name', plan.name],
    ['data', plan.directory],
    ['listen', hostPortText({ host, port: plan.port })],
    ['advertise', hostPortText({ host: connectableHost(host), port: plan.port })],
    ['peer-listen', `${HOST}:${plan.peerPort}`],
    ['secret-file', secretFile],
    ['log-level', settings.logLevel === 'debug' ? 'debug' : 'info'],
    ['join', seeds.join()],
    // A write that came before all have joined would keep the others out.
    ...(isNew ? [['await-members', String(plans.length)] as [string, string]] : []),
    // Loopback traffic needs no encryption.
    ...(given.has('peerLinks') ? [] : [['peer-links', 'clear'] as [string, string]]),
    ...passedOn.map((key): [string, string] => [setting(key).flag, String(settings[key])]),
  ]
  return [
    ...flags.map(([flag, value]) => `--${flag}=${value}`),
    '--require-auth=false',
    '--anonymous-narrow-tokens',
  ]
}

const output = new Output({ fd: 1, gap: (lines) => `(${lines} lines could not be written here.)\n` })

function say(line: string): void {
  output.write(`${line}\n`)
}

function announce(plans: readonly NodePlan[], root: string, temporary: boolean): void {
  const where = temporary ? `${root}, removed at the end` : root
  say(
    `Rotunda ${VERSION}: ${plans.length} ${plans.length === 1 ? 'node' : 'nodes'} on this machine, data in ${where}`,
  )
  const absent = leftOut(root, plans.length)
  if (absent.length > 0)
    say(`Members of this directory that are not started, and count as down: ${absent.join(', ')}`)
}

function printReady(plans: readonly NodePlan[], supervisor: Supervisor): void {
  for (const plan of plans) say(`  ${plan.name}  ${plan.url}  pid ${supervisor.pid(plan)}`)
  say(`Peer ports, for traffic between nodes: ${plans.map(({ peerPort }) => peerPort).join(', ')}`)
  say(`Dashboard: ${plans[0]!.url}/`)
  const tookSeconds = (performance.now() / 1000).toFixed(1)
  say(`Ready to serve after ${tookSeconds} s. Ctrl-C stops it. Try:`)
  const [first, last] = [plans[0]!, plans.at(-1)!]
  say(`  curl -X PUT --data-binary 'hello' "${first.url}/v1/kv/demo/greeting?replace=true"`)
  say(`  curl ${last.url}/v1/kv/demo/greeting`)
}

/** Where the nodes talk to each other. */
const HOST = '127.0.0.1'
/** A node's peer port is this far above its client port, if free. */
const PEER_PORT_DISTANCE = 100

interface NodePlan {
  readonly name: string
  readonly port: number
  /** The URL for clients on this host. */
  readonly url: string
  readonly peerPort: number
  readonly directory: string
  /** Its directory was there before. */
  readonly hasHistory: boolean
}

interface PlanOptions {
  readonly root: string
  readonly nodes: number
  readonly firstPort: number
  /** Where the nodes serve clients. */
  readonly host: string
}

/**
 * Assigns names, ports and directories; the same root gives the same plan again. A taken client port is a Fault, since
 * users rely on it. A taken peer port is replaced.
 */
export async function planNodes({ root, nodes, firstPort, host }: PlanOptions): Promise<NodePlan[]> {
  const remembered = readPeerPorts(root)
  const taken = new Set(Array.from({ length: nodes }, (_, index) => firstPort + index))
  const plans: NodePlan[] = []
  for (let index = 0; index < nodes; index++) {
    const name = `n${index + 1}`
    const port = firstPort + index
    const why = await listenError(host, port)
    if (why?.code === 'EADDRINUSE') {
      throw new Fault(`port ${port} of ${host}, for ${name}, is taken: choose others with --port`)
    }
    if (why !== undefined) throw cannotListen('listen', { host, port }, why)
    const peerPort = await choosePeerPort(remembered[index] ?? port + PEER_PORT_DISTANCE, taken)
    taken.add(peerPort)
    const directory = join(root, name)
    const url = `http://${hostPortText({ host: connectableHost(host), port })}`
    plans.push({ name, port, url, peerPort, directory, hasHistory: isThere(directory) })
  }
  writePeerPorts(root, plans)
  return plans
}

/** Maps a wildcard address to loopback. */
function connectableHost(host: string): string {
  if (!isWildcard(host)) return host
  return host === '0.0.0.0' ? HOST : '::1'
}

/** The preferred port or the next free one above it. */
async function choosePeerPort(preferred: number, taken: ReadonlySet<number>): Promise<number> {
  for (let port = preferred; port <= 65_535; port++) {
    if (!taken.has(port) && (await isPortFree(HOST, port))) return port
  }
  throw new Fault(`no port above ${preferred} of ${HOST} is free for traffic between nodes`)
}

/** Nodes of an earlier, larger run. They are still members, and count as down. */
export function leftOut(root: string, nodes: number): string[] {
  const names: string[] = []
  for (let index = nodes; isThere(join(root, `n${index + 1}`)); index++) names.push(`n${index + 1}`)
  return names
}

/** Saves the peer ports. If all of them changed at once, the nodes could not find each other. */
const PORTS_FILE = 'dev.json'

function readPeerPorts(root: string): readonly number[] {
  try {
    const { peerPorts } = JSON.parse(readFileSync(join(root, PORTS_FILE), 'utf8')) as { peerPorts: unknown }
    return Array.isArray(peerPorts) ? peerPorts.filter(isPort) : []
  } catch {
    return []
  }
}

function isPort(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) > 0 && (value as number) <= 65_535
}

function writePeerPorts(root: string, plans: readonly NodePlan[]): void {
  const content = { version: 1, peerPorts: plans.map(({ peerPort }) => peerPort) }
  writeDurablyNow(join(root, PORTS_FILE), `${JSON.stringify(content)}\n`)
}

/** Short compared with a node's startup, long compared with a request. */
const ASK_EVERY_MS = 40

/** How often a slow start reports what it waits for. */
const REPORT_EVERY_MS = 10_000

/** Resolves once every node is ready and sees all others up, or on abort. Never rejects. */
async function untilReady(plans: readonly NodePlan[], signal: AbortSignal): Promise<void> {
  const names = plans.map(({ name }) => name)
  let waiting = [...plans]
  let nextReportMs = performance.now() + REPORT_EVERY_MS
  while (waiting.length > 0 && !signal.aborted) {
    const obstacles = await Promise.all(waiting.map((plan) => whyNotReady(plan, names)))
    waiting = waiting.filter((_, index) => obstacles[index] !== undefined)
    if (waiting.length === 0) return
    if (performance.now() > nextReportMs) {
      say(`Still waiting: ${obstacles.filter((each) => each !== undefined).join('; ')}.`)
      nextReportMs = performance.now() + REPORT_EVERY_MS
    }
    await sleep(ASK_EVERY_MS)
  }
}

/** Why the cluster does not serve yet, as far as this node can tell. */
async function whyNotReady(
  { name, url: address }: NodePlan,
  names: readonly string[],
): Promise<string | undefined> {
  const url = new URL(address)
  try {
    const health = await ask(url, { method: 'GET', path: '/health/ready' })
    if (health.status !== 200) {
      const { reasons = [] } = JSON.parse(health.body.toString()) as { reasons?: string[] }
      return `${name} is not ready${reasons.length === 0 ? '' : ` (${reasons.join(' ')})`}`
    }
    const cluster = await ask(url, { method: 'GET', path: '/v1/cluster' })
    const { members } = JSON.parse(cluster.body.toString()) as ClusterJson
    const up = members.filter((member) => member.status === 'member' && isUp(member))
    const unseen = names.filter((each) => !up.some((member) => member.name === each))
    return unseen.length === 0 ? undefined : `${name} does not see ${unseen.join(', ')}`
  } catch {
    return `${name} does not answer`
  }
}

/**
 * The supervisor keeps the nodes running. If one exits during the first startup, the command fails, and the node's
 * output says why. Later a dead node is restarted after a delay, unless it keeps crashing right after its start.
 */

/** Gives the user time to try a write or two without the node. */
const RESTART_DELAY_MS = 5_000
/** An exit after this much uptime is not a failed start. */
const STABLE_UPTIME_MS = 10_000
const MAX_QUICK_EXITS = 3

interface SupervisorOptions {
  readonly plans: readonly NodePlan[]
  readonly flags: (plan: NodePlan) => readonly string[]
  /** Settings that must not show in the process list. */
  readonly env: NodeJS.ProcessEnv
  /** The lowest log level to show. */
  readonly level: string
}

const LEVELS = ['debug', 'info', 'warn', 'error']

class Supervisor {
  readonly #options: SupervisorOptions
  readonly #nodes = new Map<string, NodeProcess>()
  readonly #quickDeaths = new Map<string, number>()
  /** Names of nodes that have exited or not yet logged `ready`. */
  readonly #away = new Set<string>()
  readonly #restartTimers = new Set<NodeJS.Timeout>()
  #phase: 'starting' | 'running' | 'stopping' = 'starting'
  /** Called when a node ends while the cluster comes up. */
  onFailedStart: (fault: Fault) => void = () => {}

  constructor(options: SupervisorOptions) {
    this.#options = options
  }

  /** Starts all nodes. Call `running()` once they are up. */
  start(): void {
    for (const plan of this.#options.plans) this.#launch(plan)
  }

  running(): void {
    this.#phase = 'running'
  }

  pid(plan: NodePlan): number | undefined {
    return this.#nodes.get(plan.name)?.pid
  }

  async stop(): Promise<void> {
    this.#phase = 'stopping'
    for (const timer of this.#restartTimers) clearTimeout(timer)
    const stops = [...this.#nodes].map(async ([name, node]) => {
      if (!(await node.stop())) say(`${name} did not stop in time and was killed.`)
    })
    await Promise.all(stops)
  }

  kill(): void {
    this.#phase = 'stopping'
    for (const node of this.#nodes.values()) node.kill()
  }

  #launch(plan: NodePlan): void {
    const { name } = plan
    const node = new NodeProcess(this.#options.flags(plan), this.#options.env, {
      logged: (line) => this.#logged(plan, line),
      said: (line) => say(`${name}: ${line}`),
      ended: (how, code) => this.#ended(plan, node, how, code),
    })
    this.#nodes.set(name, node)
    this.#away.add(name)
  }

  #logged(plan: NodePlan, { level, event, text }: LogLine): void {
    if (event === 'ready') {
      this.#away.delete(plan.name)
      if (this.#phase === 'running') this.#cameBack(plan)
    }
    // Failed dials are expected while a node is down or all are stopping, so hide them.
    const knownAnyway = event === 'dial-failed' && (this.#away.size > 0 || this.#phase === 'stopping')
    if (!knownAnyway && LEVELS.indexOf(level) >= LEVELS.indexOf(this.#options.level)) {
      say(readableLine(text).trimEnd())
    }
  }

  #cameBack(plan: NodePlan): void {
    say(`${plan.name} is back: ${plan.url} (pid ${this.pid(plan)})`)
  }

  #ended(plan: NodePlan, node: NodeProcess, how: string, code: number | null): void {
    const { name } = plan
    this.#nodes.delete(name)
    this.#away.add(name)
    if (this.#phase === 'stopping') return
    if (this.#phase === 'starting') return this.onFailedStart(new Fault(`${name} ${how}; it says why above`))
    const livedMs = performance.now() - node.startedAtMs
    const deaths = livedMs < STABLE_UPTIME_MS ? (this.#quickDeaths.get(name) ?? 0) + 1 : 1
    this.#quickDeaths.set(name, deaths)
    const what = `${name} (pid ${node.pid}) ${code === 0 ? 'was asked to stop' : how}; the others keep running.`
    if (deaths > MAX_QUICK_EXITS) {
      say(`${what} It stays down: it exited ${deaths} times in a row right after its start.`)
    } else {
      say(`${what} It starts again in ${RESTART_DELAY_MS / 1000} s.`)
      this.#scheduleRestart(plan)
    }
  }

  #scheduleRestart(plan: NodePlan): void {
    const timer = setTimeout(() => {
      this.#restartTimers.delete(timer)
      this.#launch(plan)
    }, RESTART_DELAY_MS)
    this.#restartTimers.add(timer)
  }
}

/** A node finishes its requests within 10 s. After this it counts as hung. */
const TIMEOUT_MS = 15_000

interface LogLine {
  readonly level: string
  readonly event: string
  /** The whole line, JSON. */
  readonly text: string
}

interface ProcessListener {
  logged(line: LogLine): void
  /** Output that is not a log line, such as a crash message. */
  said(line: string): void
  /** Called after all output. `how` is like "was killed by SIGKILL" or "ended with exit code 1". */
  ended(how: string, code: number | null): void
}

class NodeProcess {
  readonly startedAtMs = performance.now()
  readonly #child: ChildProcess
  readonly #gone: Promise<void>

  /** Starts `rotunda start` with these flags and variables. It stops when our end of its standard input closes, also when we are killed. */
  constructor(flags: readonly string[], env: NodeJS.ProcessEnv, listener: ProcessListener) {
    this.#child = spawn(process.execPath, [...V8_FLAGS, LAUNCHER, 'start', ...flags, '--stop-with-parent'], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...childEnvironment(process.env), ...env },
      // Ctrl-C in the terminal is for us; we stop the nodes.
      detached: process.platform !== 'win32',
      windowsHide: true,
    })
    this.#child.stdin?.on('error', () => {})
    createInterface({ input: this.#child.stdout! }).on('line', (line) => {
      const parsed = parseLine(line)
      if (parsed === undefined) listener.said(line)
      else listener.logged(parsed)
    })
    createInterface({ input: this.#child.stderr! }).on('line', (line) => listener.said(line))
    this.#gone = new Promise((resolve) => {
      this.#child.once('error', (error) => {
        listener.ended(`could not be started: ${error.message}`, null)
        resolve()
      })
      this.#child.once('close', (code, signal) => {
        listener.ended(signal === null ? `exited with code ${code}` : `was killed by ${signal}`, code)
        resolve()
      })
    })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Stops it gracefully. Returns false if it had to be killed. */
  async stop(): Promise<boolean> {
    this.#child.stdin?.end()
    const stopped = await Promise.race([
      this.#gone.then(() => true),
      sleep(TIMEOUT_MS, false, { ref: false }),
    ])
    if (!stopped) this.kill()
    await this.#gone
    return stopped
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}

/** Removes ROTUNDA_ variables: they are meant for `dev`, and the nodes get flags. */
function childEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !/^rotunda_/i.test(name)))
}

function parseLine(text: string): LogLine | undefined {
  const { level, event } = (jsonOrUndefined(text) ?? {}) as Record<string, unknown>
  return typeof level === 'string' && typeof event === 'string' ? { level, event, text } : undefined
}
