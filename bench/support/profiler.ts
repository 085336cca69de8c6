/** Profiles node 1 through its `--inspect` port, and prints tables scaled to the whole cluster. */
import { writeFileSync } from 'node:fs'
import { WebSocket } from 'ws'
import {
  type AllocationNode,
  asCpuProfile,
  type CpuProfile,
  type FunctionTime,
  functionTimes,
  ownerTimes,
} from './measure/profile.js'

export const FIRST_INSPECTOR_PORT = 39_229

const SAMPLE_US = 250
const SAMPLE_BYTES = 16 * 1024
const PROFILE_BYTES = 512 * 1024 * 1024

interface InspectorAnswer {
  readonly id?: number
  readonly result?: { profile?: unknown; result?: { value?: unknown } }
  readonly error?: { message: string }
}

export class Profiler {
  readonly #socket: WebSocket
  readonly #waiting = new Map<
    number,
    { resolve: (answer: InspectorAnswer) => void; reject: (error: Error) => void }
  >()
  #nextId = 1

  private constructor(socket: WebSocket) {
    this.#socket = socket
    socket.on('message', (text) => this.#answered(JSON.parse(String(text)) as InspectorAnswer))
    socket.on('close', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('the profiled process is gone'))
    })
  }

  static async attach(inspectorPort: number): Promise<Profiler> {
    const targets = (await (await fetch(`http://127.0.0.1:${inspectorPort}/json/list`)).json()) as {
      webSocketDebuggerUrl: string
    }[]
    const socket = new WebSocket(targets[0]!.webSocketDebuggerUrl, {
      perMessageDeflate: false,
      maxPayload: PROFILE_BYTES,
    })
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject))
    const profiler = new Profiler(socket)
    await profiler.#call('Profiler.enable')
    await profiler.#call('Profiler.setSamplingInterval', { interval: SAMPLE_US })
    return profiler
  }

  async startCpu(): Promise<void> {
    await this.#call('Profiler.start')
  }

  /** Leaves the profile in `file` (Chrome's developer tools open it) and gives it. */
  async stopCpu(file: string): Promise<CpuProfile> {
    return (await this.#stop('Profiler.stop', file)) as CpuProfile
  }

  /** Also counts objects that are collected before the end. */
  async startAllocations(): Promise<void> {
    await this.#call('HeapProfiler.startSampling', {
      samplingInterval: SAMPLE_BYTES,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    })
  }

  async stopAllocations(file: string): Promise<AllocationNode> {
    return ((await this.#stop('HeapProfiler.stopSampling', file)) as { head: AllocationNode }).head
  }

  /** The heap without compiled code, that code, and buffers, after a full collection. */
  async liveBytes(): Promise<{ data: number; code: number; buffers: number }> {
    await this.#call('HeapProfiler.collectGarbage')
    return (await this.evaluate(`(() => {
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      const sizes = process.getBuiltinModule('v8').getHeapCodeStatistics()
      const code = sizes.code_and_metadata_size + sizes.bytecode_and_metadata_size
      return { data: heapUsed - code, code, buffers: arrayBuffers }
    })()`)) as Awaited<ReturnType<Profiler['liveBytes']>>
  }

  async evaluate(expression: string): Promise<unknown> {
    return (await this.#call('Runtime.evaluate', { expression, returnByValue: true })).result?.result?.value
  }

  detach(): void {
    this.#socket.terminate()
  }

  async #stop(method: string, file: string): Promise<unknown> {
    const { result } = await this.#call(method)
    if (result?.profile === undefined) throw new Error('the inspector gave no profile')
    writeFileSync(file, JSON.stringify(result.profile))
    return result.profile
  }

  #call(method: string, params: object = {}): Promise<InspectorAnswer> {
    const id = this.#nextId++
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject })
      this.#socket.send(JSON.stringify({ id, method, params }))
    })
  }

  #answered(answer: InspectorAnswer): void {
    if (answer.id === undefined) return
    const waiting = this.#waiting.get(answer.id)
    this.#waiting.delete(answer.id)
    if (answer.error === undefined) waiting?.resolve(answer)
    else waiting?.reject(new Error(answer.error.message))
  }
}

const FUNCTIONS = 40
const OWNERS = 16
const NODES = 3
/** Four times the sampling interval. */
const LONGEST_SAMPLE_US = 1000

/**
 * `mainThreadUs`: CPU time of all nodes' main threads for an operation, from the process accounting. The samples are of
 * wall time and stretch when the machine is busy, so they are scaled to add up to it.
 */
export function cpuTable(title: string, profile: CpuProfile, mainThreadUs: number): string {
  const functions = functionTimes(profile, LONGEST_SAMPLE_US)
  const sampledUs = functions.reduce((sum, { selfUs }) => sum + selfUs, 0)
  const heading = `${title}: CPU µs an operation on the main threads of all nodes, as node 1 spends them`
  return table(heading, functions, (us) => ((us / sampledUs) * mainThreadUs).toFixed(2))
}

/** Bytes on V8's own heap; the contents of buffers are not on it. */
export function allocationTable(title: string, root: AllocationNode, operations: number): string {
  const heading = `${title}: bytes allocated for an operation on all nodes, as node 1 allocates them`
  return table(heading, functionTimes(asCpuProfile(root)), (bytes) =>
    ((bytes * NODES) / operations).toFixed(0),
  )
}

function table(
  heading: string,
  functions: readonly FunctionTime[],
  shown: (amount: number) => string,
): string {
  const cell = (amount: number): string => shown(amount).padStart(9)
  const line = ({ name, place, selfUs, totalUs }: FunctionTime): string =>
    `${cell(selfUs)} ${cell(totalUs)}  ${name} ${place}`
  const ours = functions.filter(({ owner }) => owner.startsWith('src/')).sort((a, b) => b.totalUs - a.totalUs)
  const all = functions.reduce((sum, { selfUs }) => sum + selfUs, 0)
  const head = `\n${'self'.padStart(9)} ${'with all'.padStart(9)}`
  return [
    `\n${heading}`,
    `${cell(all)}  in all`,
    ...ownerTimes(functions)
      .slice(0, OWNERS)
      .map(({ owner, selfUs }) => `${cell(selfUs)}  ${owner}`),
    `${head}  functions by their own`,
    ...functions.slice(0, FUNCTIONS).map(line),
    `${head}  Rotunda's functions with what they call`,
    ...ours.slice(0, FUNCTIONS).map(line),
  ].join('\n')
}
