/** One system under load: its cluster, the connections to it, and what the generator knows of its keys. */

import { Cluster, type SystemName } from '../../support/harness/cluster.js'
import { keyName } from '../../support/load/connection.js'
import { fill, Generator, type Tally } from '../../support/load/generator.js'
import {
  BLIND_BUCKET,
  BlindWorkload,
  KeyedWorkload,
  KeySet,
  Values,
  type Workload,
} from '../../support/load/workload.js'
import { type CpuTime, cpuTime } from '../../support/measure/cpu.js'
import type { Options } from './main.js'

export const ROW_NAMES = ['put', 'get', 'mixed', 'blind'] as const
export type RowName = (typeof ROW_NAMES)[number]

const BLIND_KEYS_AT_A_TIME = 16

export interface Round extends Omit<Tally, 'shedLatency'> {
  readonly operations: number
  readonly row: RowName
  readonly system: SystemName
  /** Of all servers together, over the window. */
  readonly serverCpu: CpuTime
}

export class Subject {
  readonly system: SystemName
  readonly #cluster: Cluster
  readonly #generator: Generator
  readonly #options: Options
  readonly #keys: KeySet
  readonly #values: Values
  #nextBlindKey = 0
  /** Rows that have had their long warm-up. */
  readonly #warm = new Set<RowName>()

  private constructor(cluster: Cluster, options: Options) {
    this.system = cluster.system
    this.#cluster = cluster
    this.#generator = new Generator(cluster.clientPorts, options.valueBytes)
    this.#options = options
    this.#keys = new KeySet(options.keys)
    this.#values = new Values(options.valueBytes)
  }

  /** Starts the cluster and puts every key once. */
  static async start(
    system: SystemName,
    firstInspectorPort: number | undefined,
    options: Options,
  ): Promise<Subject> {
    const { durability, nodes, connections } = options
    const cluster = await Cluster.start({ system, durability, nodes, firstInspectorPort })
    const subject = new Subject(cluster, options)
    await fill(cluster.clientPorts, connections, subject.#keys, subject.#values)
    return subject
  }

  /** One warm-up and one window of a row. */
  async run(row: RowName, onStart: () => void = () => {}): Promise<Round> {
    const workload = this.#workloadOf(row)
    const { pids } = this.#cluster
    let before = cpuTime(pids)
    const { shedLatency: _, ...tally } = await this.#generator.run(workload, this.#options.connections, {
      warmupMs: this.#options.warmup * 1000,
      warmupOperations: this.#warm.has(row) ? 0 : this.#options.warmupOperations,
      measureMs: this.#options.seconds * 1000,
      onStart: () => {
        before = cpuTime(pids)
        onStart()
      },
    })
    const after = cpuTime(pids)
    const late = await this.#generator.rest()
    const faults = { faults: tally.faults + late.faults, firstFault: tally.firstFault ?? late.firstFault }
    this.#warm.add(row)
    const serverCpu = { totalUs: after.totalUs - before.totalUs, mainUs: after.mainUs - before.mainUs }
    const round = {
      ...tally,
      ...faults,
      operations: tally.latency.count,
      row,
      system: this.system,
      serverCpu,
    }
    return workload instanceof BlindWorkload ? this.#afterBlind(round, workload) : round
  }

  #workloadOf(row: RowName): Workload {
    if (row === 'blind') {
      const { siblings } = this.#options
      return new BlindWorkload(
        { values: this.#values, keysAtATime: BLIND_KEYS_AT_A_TIME, siblings },
        this.#nextBlindKey,
      )
    }
    const shareOfGets = { put: 0, get: 1, mixed: 0.5 }[row]
    const exactVersions = this.system === 'rotunda'
    return new KeyedWorkload({ keys: this.#keys, values: this.#values, shareOfGets, exactVersions })
  }

  /** Every blind put that was acknowledged must be there as a sibling. */
  async #afterBlind(round: Round, workload: BlindWorkload): Promise<Round> {
    this.#nextBlindKey = workload.nextKey
    if (this.system === 'baseline' || round.faults > 0) return round
    const wrong = await wrongSiblings(
      this.#cluster.clientPorts,
      workload.finishedKeys,
      this.#options.siblings,
    )
    return wrong === undefined ? round : { ...round, faults: 1, firstFault: wrong }
  }
}

const SAMPLE = 24

/**
 * Checks on a sample of keys, at different nodes, that each blind put left a sibling. Describes the first mismatch, if
 * any.
 */
async function wrongSiblings(
  ports: readonly number[],
  keys: readonly number[],
  siblings: number,
): Promise<string | undefined> {
  const step = Math.max(1, Math.floor(keys.length / SAMPLE))
  for (let i = 0; i < keys.length; i += step) {
    const url = `http://127.0.0.1:${ports[i % ports.length]}/v1/kv/${BLIND_BUCKET}/${keyName(keys[i]!)}?versions=true`
    const answer = await fetch(url, { headers: { accept: 'application/json' } })
    const body = (await answer.json()) as { versions?: { value: string }[] }
    const found = new Set(body.versions?.map(({ value }) => value)).size
    if (found !== siblings)
      return `key ${keys[i]} shows ${found} versions after ${siblings} blind puts (${answer.status})`
  }
  return undefined
}
