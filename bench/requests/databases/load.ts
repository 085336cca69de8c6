/** Fills a database, and measures one window of a workload. */
import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { quantiles } from '../../support/harness/report.js'
import { compilerUs, cpuTime, diskReadBytes } from '../../support/measure/cpu.js'
import type { Database, Fields, Key, TableName } from './database.js'
import { FILLS, Keys, keyOf, recordFor, type Workload } from './workloads.js'

/** The third copy is written after the answer, and its cost belongs to the window. */
const TRAILING_MS = 150

export type Window = Awaited<ReturnType<Load['measure']>>

export class Load {
  readonly #records: number
  readonly #inFlight: number
  readonly #keys: Keys

  constructor(records: number, inFlight: number) {
    this.#records = records
    this.#inFlight = inFlight
    this.#keys = new Keys(records)
  }

  async fill(
    database: Database,
    tables: readonly TableName[],
    order: keyof typeof FILLS = 'over-time',
    make: (table: TableName, key: Key) => Fields = recordFor,
  ): Promise<void> {
    const runs = FILLS[order](this.#records)
    await this.#inParallel(async () => {
      for (const run of runs)
        for (const key of run.map(keyOf))
          for (const table of tables) await database.write(table, key, make(table, key))
    })
    await database.afterFill?.()
  }

  /** Costs are for one operation. `cpuUs` does not include `compilerUs`. */
  async measure(database: Database, workload: Workload, seconds: number) {
    if (workload.isOnDisk) dropFromPageCache(database.directory)
    const latencies: number[] = []
    const pids = database.pids()
    const before = pids.map(countersOf)
    const [ownBefore, beganMs] = [process.cpuUsage(), performance.now()]
    await this.#inParallel(async () => {
      for (
        let sinceMs = performance.now();
        sinceMs < beganMs + 1_000 * seconds;
        sinceMs = performance.now()
      ) {
        await workload.run(database, this.#keys)
        latencies.push(performance.now() - sinceMs)
      }
    })
    const perSecond = (1_000 * latencies.length) / (performance.now() - beganMs)
    const { user, system } = process.cpuUsage(ownBefore)
    await sleep(TRAILING_MS)
    const after = pids.map(countersOf)
    // A process that has ended meanwhile, such as a vacuum worker, has no counters left to read.
    const used = (name: keyof ReturnType<typeof countersOf>) =>
      after.reduce((sum, now, at) => sum + Math.max(0, now[name] - before[at]![name]), 0) / latencies.length
    return {
      perSecond,
      ...quantiles(latencies),
      cpuUs: used('totalUs') - used('compilerUs'),
      compilerUs: used('compilerUs'),
      clientUs: (user + system) / latencies.length,
      diskKiB: used('diskBytes') / 1_024,
    }
  }

  #inParallel(worker: () => Promise<void>): Promise<unknown> {
    return Promise.all(Array.from({ length: this.#inFlight }, worker))
  }
}

function countersOf(pid: number) {
  return { totalUs: cpuTime([pid]).totalUs, compilerUs: compilerUs([pid]), diskBytes: diskReadBytes(pid) }
}

/** Needs no root. A compaction may delete a file meanwhile, so success is judged by the bytes that are read afterwards. */
function dropFromPageCache(directory: string): void {
  const drop = ['dd', 'of={}', 'oflag=nocache', 'conv=nocreat,notrunc,fdatasync', 'count=0']
  spawnSync('find', [directory, '-type', 'f', '-size', '+1M', '-exec', ...drop, ';'], { stdio: 'ignore' })
}
