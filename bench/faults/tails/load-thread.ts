/**
 * The clients of one case, in a thread of their own, so that their retries delay no other system's calls. It posts a
 * message when the keys are written. Then it takes a duration in ms, and answers with `Loaded`.
 */
import { once } from 'node:events'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { parentPort, workerData } from 'node:worker_threads'
import { CONTENDERS, type Variant } from './contenders.js'
import { type Call, Load } from './load.js'

export interface LoadPlan {
  readonly system: string
  readonly variant: Variant
  /** The addresses for each client. */
  readonly hosts: readonly string[][]
  readonly attemptMs: number
  readonly rate: number
  readonly valueBytes: number
}

export interface Loaded {
  readonly calls: readonly Call[]
  /** The longest pause of the clients' event loop. */
  readonly pauseMs: number
}

const { system, variant, hosts, attemptMs, rate, valueBytes } = workerData as LoadPlan
const contender = Object.values(CONTENDERS).find((one) => one.system === system)!
const clients = await Promise.all(hosts.map((known) => contender.connect(known, variant, attemptMs)))
const load = new Load(clients, rate, valueBytes)
await load.fill()
parentPort!.postMessage('filled')
const [ms] = await once(parentPort!, 'message')
const delays = monitorEventLoopDelay()
delays.enable()
parentPort!.postMessage({ calls: await load.run(ms), pauseMs: delays.max / 1e6 } satisfies Loaded)
