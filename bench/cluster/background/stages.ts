/** The stages of the background benchmark, and the measurement of client latency and node work in each. */

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { SLICE_KINDS } from '../../../src/node/1-base/slices.js'
import { type Metrics, metricsOf, most, sum } from '../../limits/overload/metrics.js'
import type { Cluster } from '../../support/harness/cluster.js'
import { type Answer, keyName, writePut } from '../../support/load/connection.js'
import { fill, Generator } from '../../support/load/generator.js'
import { KeyedWorkload, KeySet, type Turn, Values, type Workload } from '../../support/load/workload.js'
import { cpuTime } from '../../support/measure/cpu.js'

export const stageNames = [
  'restart',
  'return',
  'handoff',
  'exchange',
  'reaping',
  'refill',
  'grow',
  'shrink',
  'join',
  'leave',
] as const
export type StageName = (typeof stageNames)[number]

interface StageOptions {
  readonly keys: number
  readonly valueBytes: number
  readonly clients: number
  readonly shareOfGets: number
  say(line: string): void
  failed(why: string): void
  /** Runs the window, and leaves a profile of it where profiles are wanted. */
  profiled<T>(what: string, window: () => Promise<T>): Promise<T>
}

/**
 * Latency is measured in windows of this length, also in quiet phases. Between them the benchmark polls the nodes and
 * collects its own garbage; that time does not count.
 */
const WINDOW_MS = 1_000
const LOOKED_MS = 100
const QUIET_WINDOWS = 5
const WARM_MS = 10_000
const RESTART_WINDOWS = 8
/** A stage that takes more windows than this counts as stuck. */
const MOST_WINDOWS = 120
const THIRD = 2
const FILLERS = 48
/** The time until a frozen node is suspected. Writes sent to it earlier leave no hints. */
const FROZEN_MS = 3_000
/** Tombstones are left alone for 15 s. */
const TOMBSTONES_REST_MS = 13_000
/** The fourth node's initial weight, good for a partition or two at most. */
const LIGHT = 0.01
const STABLE_POLL_MS = 100
/** Cleanup counts as finished when no node has removed a row for this long. */
const CLEANUP_MS = 3_000
const RATE_LIMIT = 'rotunda_background_grant'
const HELD = 'rotunda_hints_held'

interface ClusterView {
  readonly transfers: number
  readonly members: readonly { readonly status: string }[]
}

interface ClientImpact {
  readonly latency: RecordableHistogram
  readonly seconds: number
  /** What each node did meanwhile. */
  readonly work: string
}

export class Stages {
  readonly #cluster: Cluster
  readonly #options: StageOptions
  readonly #keys: KeySet
  readonly #values: Values
  readonly #pool: Generator
  readonly #workload: Workload
  #frozen = false

  constructor(cluster: Cluster, options: StageOptions) {
    const { keys, valueBytes, shareOfGets } = options
    this.#cluster = cluster
    this.#options = options
    this.#keys = new KeySet(keys)
    this.#values = new Values(valueBytes)
    const workload = { keys: this.#keys, values: this.#values, shareOfGets, exactVersions: true }
    this.#workload = new KeyedWorkload({ ...workload, mayBeShed: true })
    this.#pool = new Generator(this.#twoPorts, options.valueBytes)
  }

  get #twoPorts(): readonly number[] {
    return this.#cluster.clientPorts.slice(0, THIRD)
  }

  async prepare(): Promise<void> {
    const { clients } = this.#options
    if (this.#cluster.size > THIRD + 1) {
      await this.#change('weight', { member: 'n4', weight: LIGHT })
      while (!(await this.#isStable(THIRD + 2))) await sleep(STABLE_POLL_MS)
    }
    await this.#fill()
    await this.#pool.run(this.#workload, clients, { measureMs: WARM_MS })
    await this.#pool.rest()
  }

  close(): void {
    this.#pool.close()
  }

  /**
   * Returns the stage's p99 divided by that of the quiet windows around it. Those two differ if the stage changes the
   * number of nodes.
   */
  async run(name: StageName): Promise<number> {
    const { profiled } = this.#options
    const before = await profiled(`${name}-quiet`, () => this.#quietUs())
    const felt = await profiled(name, () => this.#stage(name))
    await this.#untilCleanedUp()
    const after = await this.#quietUs()
    const quietUs = (before + after) / 2
    const p99 = felt.latency.percentile(99)
    const ratio = p99 / quietUs
    const perSecond = (felt.latency.count / felt.seconds).toFixed(0)
    this.#options.say(
      `${name}: ${felt.seconds.toFixed(0)} s, ${perSecond} /s, p99 ${ms(p99)} beside ${ms(quietUs)} quiet: ${ratio.toFixed(2)} × (before it ${ms(before)}, after it ${ms(after)})`,
    )
    return ratio
  }

  #stage(name: StageName): Promise<ClientImpact> {
    switch (name) {
      case 'restart':
        return this.#restart()
      case 'return':
        return this.#return()
      case 'handoff':
        return this.#handoff()
      case 'exchange':
        return this.#exchange()
      case 'reaping':
        return this.#tombstoneGc()
      case 'refill':
        return this.#refill()
      case 'grow':
        return this.#weigh(1)
      case 'shrink':
        return this.#weigh(LIGHT)
      case 'join':
        return this.#join()
      case 'leave':
        return this.#leave()
      default:
        return name satisfies never
    }
  }

  async #quietUs(): Promise<number> {
    const { clients, say } = this.#options
    await this.#pool.run(this.#workload, clients, { measureMs: WINDOW_MS })
    let windows = 0
    const { latency, seconds, work } = await this.#watch(async () => {
      // Polls as a stage does, so that quiet windows bear the same cost.
      await this.#isStable(THIRD + 2)
      return ++windows === QUIET_WINDOWS
    })
    say(`  quiet: ${(latency.count / seconds).toFixed(0)} /s, p99 ${ms(latency.percentile(99))}; ${work}`)
    return latency.percentile(99)
  }

  async #restart(): Promise<ClientImpact> {
    await this.#cluster.stopNode(THIRD)
    await this.#cluster.startNode(THIRD)
    let windows = 0
    return this.#during(() => ++windows === RESTART_WINDOWS)
  }

  async #return(): Promise<ClientImpact> {
    await this.#cluster.stopNode(THIRD)
    await this.#fill()
    await this.#cluster.startNode(THIRD)
    return this.#during((nodes) => sum(nodes, HELD) === 0)
  }

  async #handoff(): Promise<ClientImpact> {
    await this.#writeWithoutThird()
    return this.#during((nodes) => sum(nodes, HELD) === 0)
  }

  /**
   * Ends when the returned third node has completed an exchange with each other node. Exchanges between those two are
   * not waited for.
   */
  async #exchange(): Promise<ClientImpact> {
    await this.#writeWithoutThird()
    const startMs = performance.now()
    return this.#during((nodes) => {
      const oldest = nodes[THIRD]!.get('rotunda_exchange_oldest_age_seconds') ?? Number.POSITIVE_INFINITY
      return oldest < (performance.now() - startMs) / 1_000
    })
  }

  async #tombstoneGc(): Promise<ClientImpact> {
    const { keys, valueBytes } = this.#options
    const generator = new Generator(this.#twoPorts, valueBytes)
    const workload = new DeletingWorkload(keys, this.#values)
    const { faults, firstFault } = await generator.runToEnd(workload, FILLERS)
    if (faults > 0) this.#options.failed(`${faults} deletes failed: ${firstFault}`)
    await sleep(TOMBSTONES_REST_MS)
    return this.#during((nodes) => sum(nodes, 'rotunda_tombstones') === 0)
  }

  async #refill(): Promise<ClientImpact> {
    await this.#cluster.stopNode(THIRD)
    await this.#cluster.startNode(THIRD, true)
    return this.#during((nodes) => most(nodes, 'rotunda_rebuilding') === 0)
  }

  /** Changes the weight of the running fourth node, so rows move but no process starts. */
  async #weigh(weight: number): Promise<ClientImpact> {
    return this.#during(
      () => this.#isStable(THIRD + 2),
      () => this.#change('weight', { member: 'n4', weight }),
    )
  }

  /** A fourth node starts and receives its partitions. */
  async #join(): Promise<ClientImpact> {
    await this.#cluster.addNode()
    return this.#during(() => this.#isStable(THIRD + 2))
  }

  /** The fourth node transfers its partitions and leaves. */
  async #leave(): Promise<ClientImpact> {
    const felt = await this.#during(
      () => this.#cluster.lastHasEnded,
      () => this.#change('leave', { member: 'n4' }),
    )
    await this.#cluster.dropNode()
    return felt
  }

  async #change(kind: string, body: object): Promise<void> {
    const url = `http://127.0.0.1:${this.#twoPorts[0]}/v1/cluster/${kind}`
    const answer = await fetch(url, { method: 'POST', body: JSON.stringify(body) })
    if (!answer.ok) this.#options.failed(`${kind} was refused: ${await answer.text()}`)
  }

  /** True if the nodes that clients use report this many members and no transfers. */
  async #isStable(members: number): Promise<boolean> {
    const views = await Promise.all(
      this.#twoPorts.map(async (port) => {
        const view = (await (await fetch(`http://127.0.0.1:${port}/v1/cluster`)).json()) as ClusterView
        return view.transfers === 0 && view.members.filter(({ status }) => status === 'member').length
      }),
    )
    return views.every((count) => count === members)
  }

  /**
   * Waits until former owners have deleted the transferred rows. That outlasts the transfers, and would disturb a
   * quiet window.
   */
  async #untilCleanedUp(): Promise<void> {
    let [dropped, since] = [-1, performance.now()]
    while (performance.now() - since < CLEANUP_MS) {
      const now = sum(await this.#metrics(), 'rotunda_transfer_rows_dropped_total')
      if (now !== dropped) since = performance.now()
      dropped = now
      await sleep(STABLE_POLL_MS)
    }
  }

  /** The node is frozen, not stopped: a restart would take CPU time that is not background work. */
  async #writeWithoutThird(): Promise<void> {
    this.#cluster.signal(THIRD, 'SIGSTOP')
    this.#frozen = true
    await sleep(FROZEN_MS)
    await this.#fill()
    this.#cluster.signal(THIRD, 'SIGCONT')
    this.#frozen = false
  }

  /** Runs the clients until `done`. The measured work starts together with them. */
  async #during(
    done: (nodes: readonly Metrics[]) => boolean | Promise<boolean>,
    begin: () => Promise<void> = async () => {},
  ): Promise<ClientImpact> {
    const { say, failed } = this.#options
    const p99s: string[] = []
    const rateLimits: string[] = []
    const cpus: string[] = []
    let over = false
    const felt = await this.#watch(async (nodes, latency, shares) => {
      p99s.push((latency.percentile(99) / 1_000).toFixed(0))
      rateLimits.push(
        Math.min(...nodes.map((node) => node.get(RATE_LIMIT) ?? Number.POSITIVE_INFINITY)).toFixed(0),
      )
      cpus.push(shares.map((share) => share.toFixed(0)).join('/'))
      over = await done(nodes)
      return over || p99s.length === MOST_WINDOWS
    }, begin)
    if (!over) failed(`not done within ${MOST_WINDOWS} s`)
    say(`  p99 second by second, ms  ${p99s.join(' ')}`)
    say(`  least grant               ${rateLimits.join(' ')}`)
    say(`  % of a core, each node    ${cpus.join(' ')}`)
    say(`  in all                    ${felt.work}`)
    say(`  slices, p99 (longest), ms ${slicesOf(await this.#metrics())}`)
    return felt
  }

  /** Measures windows until the last one. `shares`: each node's CPU use in a window, in percent of a core. */
  async #watch(
    isLast: (
      nodes: readonly Metrics[],
      latency: RecordableHistogram,
      shares: readonly number[],
    ) => Promise<boolean>,
    begin: () => Promise<void> = async () => {},
  ): Promise<ClientImpact> {
    const { clients, failed } = this.#options
    const latency = createHistogram()
    const atStart = await this.#workDone()
    const startMs = performance.now()
    let begun: Promise<void> | undefined
    let seconds = 0
    collectGarbage()
    for (let over = false; !over;) {
      const before = this.#cpuUs()
      const fromMs = performance.now()
      const running = this.#pool.run(this.#workload, clients, {
        warmupMs: begun === undefined ? 0 : LOOKED_MS,
        measureMs: WINDOW_MS,
      })
      begun ??= begin()
      const window = await running
      await begun
      seconds += window.seconds
      if (window.faults > 0) failed(`${window.faults} wrong answers: ${window.firstFault}`)
      latency.add(window.latency)
      const percentMs = (performance.now() - fromMs) / 100
      // A node that left meanwhile has no process any more.
      const used = this.#cpuUs().map((us, node) => Math.max(0, us - before[node]!))
      const shares = used.map((us) => us / 1_000 / percentMs)
      over = await isLast(await this.#metrics(), window.latency, shares)
      collectGarbage()
    }
    const work = workBetween(atStart, await this.#workDone(), (performance.now() - startMs) / 1_000)
    await this.#pool.rest()
    return { latency, seconds, work }
  }

  #cpuUs(): number[] {
    const numbers = Array.from({ length: this.#cluster.size }, (_, number) => number)
    return numbers.map((number) => cpuTime(this.#cluster.pidsOf(number)).totalUs)
  }

  /** Each node's totals since its start. */
  async #workDone(): Promise<WorkDone[]> {
    const metrics = await this.#metrics()
    const cpuUs = this.#cpuUs()
    return metrics.map((node, number) => ({
      cpuUs: cpuUs[number] ?? 0,
      syncs: node.get('rotunda_storage_commits_total') ?? 0,
      rows: node.get('rotunda_storage_rows_written_total') ?? 0,
      sent: node.get('rotunda_transfer_rows_sent_total') ?? 0,
      dropped: node.get('rotunda_transfer_rows_dropped_total') ?? 0,
    }))
  }

  async #fill(): Promise<void> {
    await fill(this.#twoPorts, FILLERS, this.#keys, this.#values)
  }

  async #metrics(): Promise<Metrics[]> {
    const ports = this.#frozen ? this.#twoPorts : this.#cluster.clientPorts
    return Promise.all(ports.map(metricsOfAny))
  }
}

function ms(us: number): string {
  return `${(us / 1000).toFixed(1)} ms`
}

const BUCKET = 'gone'

/** Creates tombstones: puts each key of a separate bucket and deletes it at once. */
class DeletingWorkload implements Workload {
  readonly #keys: number
  readonly #values: Values
  #next = 0
  /** Put, and not yet deleted. */
  readonly #there: number[] = []

  constructor(keys: number, values: Values) {
    this.#keys = keys
    this.#values = values
  }

  next(turn: Turn): number {
    const key = this.#there.pop()
    if (key === undefined && this.#next === this.#keys) return 0
    turn.key = key ?? this.#next++
    turn.writing = key === undefined
    if (turn.writing)
      return writePut(
        turn.out,
        turn.host,
        { bucket: BUCKET, key: turn.key, version: 1, context: '' },
        this.#values,
      )
    const request = `DELETE /v1/kv/${BUCKET}/${keyName(turn.key)} HTTP/1.1\r\nHost: ${turn.host}\r\n\r\n`
    return turn.out.write(request, 0, 'latin1')
  }

  check({ key, writing }: Turn, answer: Answer): string | undefined {
    if (answer.status !== 204) return `${writing ? 'put' : 'delete'}: ${answer.status}`
    if (writing) this.#there.push(key)
    return undefined
  }
}

interface WorkDone {
  readonly cpuUs: number
  /** Batches, each with one sync. */
  readonly syncs: number
  readonly rows: number
  readonly sent: number
  readonly dropped: number
}

/** A node that joined meanwhile counts from zero. One that left is omitted. */
function workBetween(before: readonly WorkDone[], after: readonly WorkDone[], seconds: number): string {
  const of = (what: keyof WorkDone) =>
    after.map((node, number) => Math.max(0, node[what] - (before[number]?.[what] ?? 0)))
  const rates = (what: keyof WorkDone, unit: number) =>
    of(what)
      .map((amount) => (amount / seconds / unit).toFixed(0))
      .join('/')
  const [sent, dropped] = [of('sent').join('/'), of('dropped').join('/')]
  return `${rates('cpuUs', 10_000)} % of a core, ${rates('syncs', 1)} syncs/s, ${rates('rows', 1)} rows written/s, moved rows sent ${sent} dropped ${dropped}`
}

/** A node that is down has empty metrics. */
async function metricsOfAny(port: number): Promise<Metrics> {
  try {
    return await metricsOf(port)
  } catch {
    return new Map()
  }
}

const SLICE = 'rotunda_background_slice'

/** Background slices on all nodes since their start. They are in wall time, so other load on the host lengthens them. */
function slicesOf(nodes: readonly Metrics[]): string {
  const inMs = (name: string) => (most(nodes, name) * 1_000).toFixed(1)
  return SLICE_KINDS.filter((kind) => sum(nodes, `${SLICE}s_total{kind="${kind}"}`) > 0)
    .map((kind) => {
      const p99 = inMs(`${SLICE}_seconds{kind="${kind}",quantile="0.99"}`)
      return `${kind} ${p99} (${inMs(`${SLICE}_longest_seconds{kind="${kind}"}`)})`
    })
    .join(', ')
}

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

/** Forces a GC now, so that the clients do not pause during a measurement. */
function collectGarbage(): void {
  gc()
}
