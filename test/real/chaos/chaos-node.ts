/** One node of the cluster under test: the process, its disk, its clock, and how its processes ended. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CANARY_VARIABLE } from '../../generated/sim/plant-canary.js'
import { LAUNCHER } from '../../support/processes/run.js'
import { type NodeSetup, TestNode } from '../../support/processes/test-node.js'
import { NodeDisk } from './node-disk.js'
import type { ChaosEngine } from './options.js'
import type { HostCapabilities } from './probe.js'

export interface ChaosNodeSetup {
  readonly engine: ChaosEngine
  readonly name: string
  readonly port: number
  readonly peerPort: number
  readonly flags: readonly string[]
  readonly runDirectory: string
  readonly host: HostCapabilities
  /** One of the simulator's canary bugs, to plant in the node. */
  readonly canary: string | undefined
  /** The `rotunda` command of the release that it runs until `upgrade`. */
  readonly launcher?: string | undefined
}

/** A stop may have to wait for requests in flight and for a slow host. */
const STOP_MS = 60_000
/** How many final log lines are searched for a failure to open the database. */
const LAST_LINES = 5
const REFUSED_DISK = 'The disk failed while the database was being opened'
const PLANTER = new URL('../../generated/sim/plant-canary.js', import.meta.url).href

export class ChaosNode {
  readonly name: string
  readonly engine: ChaosEngine
  readonly process: TestNode
  readonly disk: NodeDisk
  /** Descriptions of unexpected exits. */
  readonly crashes: string[] = []
  readonly #setup: NodeSetup & { launcher: string }
  readonly #clockFile: string
  #life = { endAsked: false }
  /** True if faults were injected into the system calls of the running process. */
  #tampered = false
  #tracer: ChildProcess | undefined

  constructor({ engine, name, port, peerPort, runDirectory, host, canary, ...setup }: ChaosNodeSetup) {
    this.engine = engine
    this.name = name
    this.disk = new NodeDisk(runDirectory, name, host.disk)
    this.#clockFile = join(runDirectory, `${name}.clock`)
    const env = {
      ...(host.fakeTime !== undefined && this.#fakeClock(host.fakeTime)),
      ...(canary !== undefined && { [CANARY_VARIABLE]: canary, NODE_OPTIONS: `--import ${PLANTER}` }),
    }
    const flags = ['--engine', engine, ...setup.flags]
    const logFile = join(runDirectory, `${name}.log`)
    const { directory } = this.disk
    this.#setup = {
      name,
      port,
      peerPort,
      directory,
      flags,
      env,
      logFile,
      launcher: setup.launcher ?? LAUNCHER,
    }
    this.process = new TestNode(this.#setup)
  }

  /** Stops it, and starts it with this build. */
  async upgrade(): Promise<void> {
    await this.stop()
    this.#setup.launcher = LAUNCHER
    this.launch()
  }

  launch(): void {
    if (this.process.isRunning) return
    // Kept per launch, because the next launch may come before this one's exit event.
    const life = { endAsked: false }
    this.#life = life
    this.#tampered = this.#tracer !== undefined
    this.process.launch()
    this.process.ended().then(({ code, signal }) => {
      if (!life.endAsked && !this.#refusedItsDisk(code))
        this.crashes.push(`${this.name} ended by itself with ${signal ?? `exit code ${code}`}`)
    })
  }

  /** A node exits with a message if its disk fails during startup. That is no crash: a supervisor would restart it. */
  #refusedItsDisk(code: number | null): boolean {
    const isTold = this.process.lines.slice(-LAST_LINES).some((line) => line.includes(REFUSED_DISK))
    return code === 1 && this.#tampered && isTold
  }

  async kill(): Promise<void> {
    this.#life.endAsked = true
    await this.process.kill()
  }

  /** Stops the node. An unclean exit counts as a crash. */
  async stop(): Promise<void> {
    if (!this.process.isRunning) return
    this.#life.endAsked = true
    const patience = setTimeout(() => {
      this.crashes.push(`${this.name} did not stop within ${STOP_MS} ms`)
      this.process.signal('SIGKILL')
    }, STOP_MS)
    const { code, signal } = await this.process.stop()
    clearTimeout(patience)
    // A process cannot stop cleanly before it has installed its signal handler.
    const hadBegun = signal === null || this.process.hasSpoken
    if (code !== 0 && hadBegun)
      this.crashes.push(`${this.name} was asked to stop and ended with ${signal ?? `exit code ${code}`}`)
  }

  /** Sends SIGSTOP. */
  pause(): void {
    this.process.signal('SIGSTOP')
  }

  resume(): void {
    this.process.signal('SIGCONT')
  }

  /** Injects faults into its system calls, in the syntax of `strace -e inject=`. */
  async tamper(injection: string): Promise<void> {
    if (!this.process.isRunning) return
    const args = [
      '-f',
      '-qq',
      '-o',
      '/dev/null',
      '-p',
      `${this.process.pid}`,
      '-e',
      'trace=fdatasync',
      '-e',
      `inject=${injection}`,
    ]
    this.#tampered = true
    this.#tracer = spawn('strace', args, { stdio: 'ignore' })
    await once(this.#tracer, 'spawn')
  }

  async leaveAlone(): Promise<void> {
    const tracer = this.#tracer
    this.#tracer = undefined
    if (tracer === undefined || tracer.exitCode !== null || tracer.signalCode !== null) return
    const gone = once(tracer, 'close')
    tracer.kill('SIGINT')
    await gone
  }

  /** Sets the offset of its wall clock. */
  setClock(offSeconds: number): void {
    writeFileSync(this.#clockFile, `${offSeconds < 0 ? '' : '+'}${offSeconds}\n`)
  }

  #fakeClock(library: string): Record<string, string> {
    this.setClock(0)
    return {
      LD_PRELOAD: library,
      FAKETIME_TIMESTAMP_FILE: this.#clockFile,
      FAKETIME_NO_CACHE: '1',
      // A monotonic clock that goes back stops the timers of the process, which no real one does.
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    }
  }
}
