/**
 * Plans and supervises the worker processes of a multi-core member: one for each that the membership lists. A crashed
 * worker is restarted after a delay. One that has transferred its partitions exits, and its directory is set aside.
 * The primary process accepts all connections and hands them off.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../common/backoff.js'
import { coreName, coreNumber } from '../common/core-names.js'
import { asksForValue, requestedCore } from '../common/network/core-address.js'
import { LAUNCHER } from '../common/package-files.js'
import type { NodeConfig } from '../config/node-config.js'
import { isLoopback } from '../config/parsers.js'
import { writeDurablyNow } from '../io/durable-file.js'
import { syncDirectoryNow } from '../io/files.js'
import { usableCores } from '../io/resources.js'
import { HandoffChannel, type HandoffMessage } from '../io/socket-handoff.js'
import { execArgvWithV8Flags } from '../io/v8-flags.js'
import type { Unmerged } from '../node/1-base/options.js'
import type { Log } from '../ports/log.js'
import type { SocketHandoff } from '../ports/network.js'
import type { CoreMetrics } from '../server/state.js'
import { hasData } from './data-directory.js'
import { setAside } from './storage.js'

const INITIAL_BACKOFF_MS = 500
const MAX_BACKOFF_MS = 30_000
/** An exit after this much uptime is not a failed start. */
const STABLE_UPTIME_MS = 60_000

/** The first message to a worker. */
export interface CoreStartMessage {
  readonly config: NodeConfig
  /** The number of processes that share the host. */
  readonly processes: number
}

/**
 * From a worker. `serving`: it accepts connections addressed to it. `ready`: it can serve any client. `left`: it exits
 * for good. Metrics are sent on request.
 */
export type CoreMessage = 'serving' | 'ready' | 'left' | { readonly metrics: Families }

type Families = CoreMetrics['families'] | undefined

export const METRICS_WANTED = 'metrics'

/** A worker that takes longer to stop is hung, or its disk is. */
const STOP_MS = 15_000

/** A hung worker must not block the metrics of the others. */
const METRICS_MS = 1_000

interface CoreProcessesDeps {
  /** The primary's configuration. */
  readonly config: NodeConfig
  readonly log: Log
  readonly processes: number
}

interface Core {
  readonly number: number
  child: ChildProcess | undefined
  handoff: HandoffChannel | undefined
  startedMs: number
  /** Since it last ran for long. */
  restarts: number
  timer: NodeJS.Timeout | undefined
  state: 'away' | Extract<CoreMessage, string>
  /** The pending request for its metrics. */
  metrics: Promise<Families> | undefined
  tellMetrics: (families: Families) => void
}

export class CoreProcesses {
  readonly #deps: CoreProcessesDeps
  readonly #cores = new Map<string, Core>()
  #wanted: readonly string[] = []
  #turn = 0
  #isStopping = false
  #ended: () => void = () => {}

  constructor(deps: CoreProcessesDeps) {
    this.#deps = deps
  }

  /** `names`: all workers that the membership lists. */
  want(names: readonly string[]): void {
    this.#wanted = names
    for (const name of names) if (!this.#cores.has(name)) this.#add(name)
  }

  get areThere(): boolean {
    return this.#cores.size > 0
  }

  /** Routes a connection to the process that it names. Client requests for values that name none go round-robin. */
  socketHandoff(door: HandoffMessage['door']): SocketHandoff<Socket> {
    return (begun) => {
      if (this.#cores.size === 0) return undefined
      const asked = requestedCore(begun)
      const isForAny = asked === undefined && door === 'clients' && asksForValue(begun)
      const wanted = isForAny ? this.#next() : asked
      const core = [...this.#cores.values()].find(({ number }) => number === wanted)
      if (core === undefined || !(isForAny ? isReady(core) : isServing(core))) return undefined
      return (socket) => core.handoff?.take(socket, { door, begun })
    }
  }

  /** Leaves out workers that time out. */
  async metrics(): Promise<readonly CoreMetrics[]> {
    const there = [...this.#cores.values()].filter(isServing)
    const all = there.map(async (core): Promise<CoreMetrics[]> => {
      const late = sleep(METRICS_MS, undefined, { ref: false })
      const families = await Promise.race([metricsOf(core), late])
      return families === undefined ? [] : [{ core: core.number, families }]
    })
    return (await Promise.all(all)).flat()
  }

  /** The next process number, round-robin. The primary is 1. */
  #next(): number {
    this.#turn = (this.#turn + 1) % (this.#cores.size + 1)
    return this.#turn + 1
  }

  /** Tells all of them to stop; resolves when none is left. */
  stop(): Promise<void> {
    this.#isStopping = true
    for (const core of this.#cores.values()) {
      const { child, timer } = core
      core.state = 'away'
      clearTimeout(timer)
      if (child?.connected === true) child.disconnect()
    }
    const late = setTimeout(() => this.#killHanging(), STOP_MS)
    return this.gone().finally(() => clearTimeout(late))
  }

  /** Stops the workers and sets their directories aside. The next `want` starts them on empty ones. */
  async setAside(unmerged: Unmerged | undefined): Promise<void> {
    const { config } = this.#deps
    await this.stop()
    for (const number of coreNumbers(config.dataDirectory))
      await setAside(coreConfig(config, number), Date.now(), unmerged)
    this.#cores.clear()
    this.#isStopping = false
  }

  #killHanging(): void {
    for (const [core, { child }] of this.#cores)
      if (child !== undefined) this.#deps.log.warn('core-killed', { core })
    this.kill()
  }

  /** Resolves when none is left. */
  gone(): Promise<void> {
    return new Promise((resolve) => {
      this.#ended = () => {
        if ([...this.#cores.values()].every(({ child }) => child === undefined)) resolve()
      }
      this.#ended()
    })
  }

  kill(): void {
    this.#isStopping = true
    for (const { child } of this.#cores.values()) child?.kill('SIGKILL')
  }

  #add(name: string): void {
    const number = coreNumber(name)
    const core: Core = {
      number,
      child: undefined,
      handoff: undefined,
      startedMs: 0,
      restarts: 0,
      timer: undefined,
      state: 'away',
      metrics: undefined,
      tellMetrics: () => {},
    }
    this.#cores.set(name, core)
    this.#start(name, core)
  }

  #start(name: string, core: Core): void {
    if (this.#isStopping) return
    const { config, processes } = this.#deps
    // Ctrl-C must reach only the primary, which stops the workers.
    const child = fork(LAUNCHER, ['core', name], {
      detached: process.platform !== 'win32',
      execArgv: withoutEnvFiles(execArgvWithV8Flags()),
      serialization: 'advanced',
    })
    const handoff = new HandoffChannel(child)
    core.child = child
    core.handoff = handoff
    core.startedMs = performance.now()
    const order: CoreStartMessage = { config: coreConfig(config, core.number), processes }
    child.on('message', (word: CoreMessage) => {
      if (typeof word === 'object') core.tellMetrics(word.metrics)
      else if (!this.#isStopping) core.state = word
    })
    child.on('error', () => {})
    child.once('close', () => handoff.close())
    child.once('exit', (code, signal) => this.#exited(name, core, signal ?? `exit code ${code}`))
    child.send(order, () => {})
  }

  #exited(name: string, core: Core, how: string): void {
    const hasLeft = core.state === 'left'
    core.child = undefined
    core.state = 'away'
    core.tellMetrics(undefined)
    if (hasLeft) this.#cores.delete(name)
    this.#ended()
    if (this.#isStopping) return
    // The member may have been given another process under the name of one that left.
    if (hasLeft) return this.want(this.#wanted)
    if (performance.now() - core.startedMs > STABLE_UPTIME_MS) core.restarts = 0
    const pauseMs = backoffMs(core.restarts++, INITIAL_BACKOFF_MS, MAX_BACKOFF_MS)
    this.#deps.log.warn('core-ended', { core: name, how, againInMs: pauseMs })
    core.timer = setTimeout(() => this.#start(name, core), pauseMs)
  }
}

function isServing({ state }: Core): boolean {
  return state === 'serving' || state === 'ready'
}

function isReady({ state, handoff }: Core): boolean {
  return state === 'ready' && handoff?.hangs === false
}

/** Callers share one pending request, so a hung worker is not asked again. */
function metricsOf(core: Core): Promise<Families> {
  core.metrics ??= new Promise<Families>((resolve) => {
    core.tellMetrics = (families) => {
      core.metrics = undefined
      resolve(families)
    }
    core.child?.send(METRICS_WANTED, () => {})
  })
  return core.metrics
}

const DIRECTORY = /^core-(\d+)$/

/** The number of processes that share the host: as configured, or more if more have data here. */
export function processesOf({ cores, dataDirectory }: NodeConfig): number {
  return Math.max(cores ?? 1, ...coreNumbers(dataDirectory))
}

/**
 * A file with the core count that a new node chose. The node may restart before it joins, and only members have theirs
 * in the membership.
 */
const TAKEN = 'cores'

/**
 * A new node uses all cores by default, unless its peers are on loopback and share them. An existing member keeps its
 * count. A replacement is a new node: the ring gives it one process, whatever the dead member had.
 */
export function withCores(config: NodeConfig): NodeConfig {
  const { cores, peerListen, dataDirectory } = config
  const record = join(dataDirectory, TAKEN)
  if (cores !== undefined && existsSync(record)) {
    rmSync(record)
    syncDirectoryNow(dataDirectory)
  }
  if (cores !== undefined || isLoopback(peerListen.host)) return config
  if (!hasData(dataDirectory)) writeDurablyNow(record, `${usableCores()}\n`)
  const taken = takenIn(record)
  return taken > 0 ? { ...config, cores: taken } : config
}

/** 0 if there is no record, as with earlier builds. */
function takenIn(record: string): number {
  try {
    return Number.parseInt(readFileSync(record, 'utf8'), 10)
  } catch {
    return 0
  }
}

function coreNumbers(dataDirectory: string): number[] {
  try {
    // A worker that has left has no engine file in its directory.
    const inUse = readdirSync(dataDirectory).filter((name) => existsSync(join(dataDirectory, name, 'engine')))
    return inUse.flatMap((name) => Number(DIRECTORY.exec(name)?.[1] ?? []))
  } catch {
    return []
  }
}

/** A worker has its own subdirectory, and joins and is reached through the primary. Its own ports need not be known. */
export function coreConfig(config: NodeConfig, number: number): NodeConfig {
  const { listen, peerAdvertise } = config
  const own = { host: isLoopback(listen.host) ? listen.host : '127.0.0.1', port: 0 }
  return {
    ...config,
    name: coreName(config.name, number),
    core: number,
    dataDirectory: join(config.dataDirectory, `core-${number}`),
    listen: own,
    peerListen: own,
    allowHosts: [...config.allowHosts, listen.host],
    join: [peerAdvertise, ...config.join],
    newCluster: false,
    place: undefined,
    cores: undefined,
    // The primary stops the workers after its own drain.
    drainMs: 0,
    stopWithParent: false,
  }
}

/** A worker inherits their variables, and such a file may be a pipe that can be read only once. */
function withoutEnvFiles(options: readonly string[]): string[] {
  const isFlag = (word = '') => word === '--env-file' || word === '--env-file-if-exists'
  return options.filter((word, at) => !isFlag(word.split('=')[0]) && !isFlag(options[at - 1]))
}
