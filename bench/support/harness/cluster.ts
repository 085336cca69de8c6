/** Starts Rotunda's nodes as real processes, on free ports and in a temporary directory. They end with the benchmark. */

import { type ChildProcess, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { V8_FLAGS } from '../../../src/io/v8-flags.js'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { processTree } from '../measure/cpu.js'
import { freshDirectory, hasEnded, launch, Missing, stop } from './run.js'

const NODES = 3
export const ROTUNDA = fileURLToPath(new URL('../../../../native/rotunda.cjs', import.meta.url))
const READY_MS = 30_000
/** Extra time for each node, because they join one at a time. */
const READY_MS_EACH = 10_000
const POLL_MS = 25

export interface ClusterOptions {
  /** Default: a fresh directory, fsync. */
  readonly directory?: string
  readonly durability?: string
  readonly nodes?: number
  /** Client ports, then peer ports. Default: free ones. */
  readonly ports?: readonly number[] | undefined
  /** The ports to advertise instead, if the nodes are behind a proxy. */
  readonly told?: readonly number[] | undefined
  /** The zone of each node. */
  readonly zones?: readonly string[]
  /** Extra arguments of `rotunda start`, for all nodes. */
  readonly moreArguments?: readonly string[]
  /** The folder of another build of Rotunda, to be compared with this one. */
  readonly build?: string | undefined
  /** A delay added to each fsync (Linux, with `strace`). */
  readonly syncDelayMs?: number
  /** The memory limit that each node is shown (Linux, with `unshare`). Nothing enforces it. */
  readonly memoryBytes?: readonly number[]
  /** A command prefix for each node, such as `underMemoryLimit` gives. */
  readonly prefixes?: readonly (readonly string[])[]
  /** Opens the nodes' inspectors on consecutive ports, starting at this one. */
  readonly firstInspectorPort?: number | undefined
}

type Setup = ClusterOptions & Required<Pick<ClusterOptions, 'directory' | 'durability'>>

interface NodeProcess {
  readonly process: ChildProcess
  readonly clientPort: number
  readonly logFile: string
}

interface Ports {
  readonly clientPorts: number[]
  readonly peerPorts: number[]
}

export class Cluster {
  readonly #nodes: NodeProcess[]
  readonly directory: string
  readonly #options: Setup
  readonly #ports: Ports

  private constructor(options: Setup, nodes: NodeProcess[], ports: Ports) {
    this.#options = options
    this.directory = options.directory
    this.#nodes = nodes
    this.#ports = ports
  }

  /** Starts the nodes; resolves when each says that it is ready and counts all of them as members. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await Cluster.spawn(options)
    // Polling all nodes at once would slow the start of a large cluster.
    for (const node of cluster.#nodes.toReversed()) await untilReady(node, cluster)
    return cluster
  }

  /** Starts the nodes and does not wait for them. */
  static async spawn(wish: ClusterOptions): Promise<Cluster> {
    const options: Setup = {
      durability: 'fsync',
      ...wish,
      directory: wish.directory ?? freshDirectory(),
    }
    mkdirSync(options.directory, { recursive: true })
    const count = options.nodes ?? NODES
    const ports = options.ports ?? (await freePorts(2 * count))
    const clientPorts = ports.slice(0, count)
    const peerPorts = ports.slice(count)
    const nodes = clientPorts.map((_, number) => spawnNode(options, number, clientPorts, peerPorts))
    return new Cluster(options, nodes, { clientPorts, peerPorts })
  }

  get clientPorts(): readonly number[] {
    return this.#nodes.map((node) => node.clientPort)
  }

  get peerPorts(): readonly number[] {
    return this.#ports.peerPorts
  }

  get urls(): string[] {
    return this.clientPorts.map((port) => `http://127.0.0.1:${port}`)
  }

  /** All processes of the cluster, launchers and what they launched. */
  get pids(): readonly number[] {
    return processTree(this.#nodes.map((node) => node.process.pid!))
  }

  pidsOf(number: number): readonly number[] {
    return processTree([this.#nodes[number]!.process.pid!])
  }

  get size(): number {
    return this.#nodes.length
  }

  /** Stops one node cleanly; its data stays. */
  async stopNode(number: number): Promise<void> {
    await stop(this.#nodes[number]!.process)
  }

  /** Kills a node without a clean stop, and keeps its data. */
  async killNode(number: number): Promise<void> {
    await stop(this.#nodes[number]!.process, 'SIGKILL')
  }

  /** Starts a stopped node again, on an empty directory where `wiped`; resolves when it is ready. */
  async startNode(number: number, wiped = false): Promise<void> {
    this.launchNode(number, wiped)
    await untilReady(this.#nodes[number]!, this)
  }

  /** The same, without waiting. */
  launchNode(number: number, wiped = false): void {
    const { clientPorts, peerPorts } = this.#ports
    if (wiped) this.wipeNode(number)
    this.#nodes[number] = spawnNode(this.#options, number, clientPorts, peerPorts)
  }

  /** Removes the data of a stopped node. */
  wipeNode(number: number): void {
    rmSync(join(this.directory, `n${number + 1}`), { recursive: true, force: true })
  }

  endOfLog(number: number): string {
    return readFileSync(this.#nodes[number]!.logFile, 'utf8').slice(-2000)
  }

  hasEnded(number: number): boolean {
    return hasEnded(this.#nodes[number]!.process)
  }

  /** One more node joins; it is not waited for. */
  async addNode(): Promise<void> {
    const [clientPort, peerPort] = await freePorts(2)
    const { clientPorts, peerPorts } = this.#ports
    clientPorts.push(clientPort!)
    peerPorts.push(peerPort!)
    this.#nodes.push(spawnNode(this.#options, this.size, clientPorts, peerPorts))
  }

  /** Sends SIGTERM, then SIGKILL if needed, and removes the data. */
  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => stop(node.process)))
    rmSync(this.directory, { recursive: true, force: true })
  }
}

function spawnNode(
  options: Setup,
  number: number,
  clientPorts: readonly number[],
  peerPorts: readonly number[],
): NodeProcess {
  const logFile = join(options.directory, `n${number + 1}.log`)
  const { firstInspectorPort: inspector } = options
  const inspected = inspector === undefined ? [] : [`--inspect=127.0.0.1:${inspector + number}`]
  const command = commandOf(options, number, clientPorts, peerPorts)
  const [program, ...rest] = [
    ...(options.prefixes?.[number] ?? []),
    ...limited(options.memoryBytes?.[number]),
    ...slowly(options.syncDelayMs),
    process.execPath,
    ...inspected,
    ...command,
  ]
  return { process: launch(program!, rest, logFile), clientPort: clientPorts[number]!, logFile }
}

/** The command prefix that replaces the files of control groups for one process, so that V8 sees the limit too. */
function limited(bytes: number | undefined): string[] {
  if (bytes === undefined) return []
  if (spawnSync('unshare', ['--map-root-user', '--mount', 'true']).status !== 0)
    throw new Missing('a node is shown a memory limit with unshare, which does not run here')
  const script = `mount -t tmpfs none /sys/fs/cgroup && (cd /sys/fs/cgroup && own=.$(sed -n 's/^0:://p' /proc/self/cgroup) &&
    mkdir -p memory "$own" && echo ${bytes} | tee memory/memory.limit_in_bytes memory/memory.soft_limit_in_bytes "$own/memory.max" > "$own/memory.high") && exec "$@"`
  return ['unshare', '--map-root-user', '--mount', 'sh', '-c', script, 'sh']
}

/** The command prefix that delays syncs. Other system calls are unaffected, and the node stays our child process. */
function slowly(syncDelayMs: number | undefined): string[] {
  if (syncDelayMs === undefined) return []
  const inject = `inject=fdatasync:delay_enter=${syncDelayMs * 1_000}`
  return ['strace', '-D', '-f', '--seccomp-bpf', '-o', '/dev/null', '-e', 'trace=fdatasync', '-e', inject]
}

function commandOf(
  options: Setup,
  number: number,
  clientPorts: readonly number[],
  peerPorts: readonly number[],
): string[] {
  const data = join(options.directory, `n${number + 1}`)
  const { told } = options
  // The first node would wait for the members of an earlier cluster.
  const first = options.build === undefined && !existsSync(data) ? ['--new-cluster'] : []
  const seed = number === 0 ? first : ['--join', `127.0.0.1:${told?.[clientPorts.length] ?? peerPorts[0]}`]
  const listen = [
    '--listen',
    `127.0.0.1:${clientPorts[number]}`,
    '--peer-listen',
    `127.0.0.1:${peerPorts[number]}`,
  ]
  const secret = ['--secret-file', secretFile(options.directory)]
  const rest = ['--durability', options.durability, ...listen, ...seed, ...secret]
  const advertise = ['--advertise', `127.0.0.1:${told?.[number]}`]
  const peerAdvertise = ['--peer-advertise', `127.0.0.1:${told?.[clientPorts.length + number]}`]
  const more = [...(told ? [...advertise, ...peerAdvertise] : []), ...(options.moreArguments ?? [])]
  const name = [
    '--name',
    `n${number + 1}`,
    '--data',
    data,
    ...(options.zones ? ['--zone', options.zones[number]!] : []),
  ]
  const program = options.build ? resolve(options.build, 'native/rotunda.cjs') : ROTUNDA
  return [...V8_FLAGS, program, 'start', ...name, ...rest, ...more]
}

/** The cluster has its own secret, so that nothing is written to the home directory. */
function secretFile(directory: string): string {
  const path = join(directory, 'secret')
  writeFileSync(path, 'the-benchmark-keeps-no-secrets-0123456789abcdef\n', { mode: 0o600 })
  return path
}

async function untilReady(node: NodeProcess, cluster: Cluster): Promise<void> {
  const withinMs = READY_MS + cluster.size * READY_MS_EACH
  const deadlineMs = performance.now() + withinMs
  while (!(await isReady(node.clientPort, cluster))) {
    const ended = node.process.exitCode ?? node.process.signalCode
    if (ended !== null || performance.now() > deadlineMs) {
      const why = ended === null ? `was not ready within ${withinMs / 1000} s` : `ended with ${ended}`
      throw new Error(`a node ${why}:\n${readFileSync(node.logFile, 'utf8').slice(-2000)}`)
    }
    await sleep(POLL_MS)
  }
}

async function isReady(port: number, cluster: Cluster): Promise<boolean> {
  const url = `http://127.0.0.1:${port}`
  try {
    const ready = await fetch(`${url}/health/ready`)
    await ready.arrayBuffer()
    if (!ready.ok) return false
    const view = (await (await fetch(`${url}/v1/cluster`)).json()) as { members: { status: string }[] }
    return view.members.filter((member) => member.status === 'member').length === cluster.size
  } catch {
    return false
  }
}
