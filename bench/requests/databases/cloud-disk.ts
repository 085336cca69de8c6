/**
 * Uncached reads of one server whose disk has latency, as a cloud volume has, beside PostgreSQL or another build.
 *
 * A preloaded library delays each read of a file, as if the data were far larger than the page cache. Any number of reads
 * can wait at once. Needs Linux, `cc` and `unshare`.
 */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../../support/harness/report.js'
import { freshDirectory, options } from '../../support/harness/run.js'
import { ownBytes } from '../../support/measure/cpu.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import { Missing } from '../peers/system.js'
import type { Database } from './database.js'
import { Load } from './load.js'
import { startPostgres } from './postgres.js'
import { startRotunda } from './rotunda.js'
import { OWNER_RECORDS, WORKLOADS } from './workloads.js'

const MiB = 1024 * 1024
const LOADS = {
  get: { ...WORKLOADS.disk, isOnDisk: false },
  page: WORKLOADS.page,
  write: WORKLOADS.write,
}
const NAMES = Object.keys(LOADS) as (keyof typeof LOADS)[]

const given = options({
  only: option.someOf(NAMES, NAMES, 'workloads'),
  readUs: option.whole(1_000, 'microseconds that a read of the slow disk takes'),
  memory: option.whole(256, 'MiB by which each server sizes its caches', 256),
  keys: option.whole(200_000, `records of 1 KB, a multiple of ${OWNER_RECORDS}`, 500),
  inFlight: option.whole(64, 'requests in flight'),
  seconds: option.seconds(1),
  rounds: option.rounds(10),
  build: option.build,
})
if (given.keys % OWNER_RECORDS !== 0) throw new option.UsageError(`--keys: a multiple of ${OWNER_RECORDS}`)

/** A read that continues the thread's last one of that file is free, since the kernel would have read ahead. */
const READ_SOURCE = `
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
static volatile unsigned *us;
static __thread off_t ends[1024];
__attribute__((constructor)) static void map(void) {
  int fd = open(getenv("READ_US_FILE"), O_RDONLY);
  us = mmap(NULL, sizeof *us, PROT_READ, MAP_SHARED, fd, 0);
  if (us == MAP_FAILED) abort();
  close(fd);
}
ssize_t pread(int fd, void *into, size_t bytes, off_t at) {
  if (*us > 0 && at != ends[fd & 1023]) usleep(*us);
  ends[fd & 1023] = at + bytes;
  return syscall(SYS_pread64, fd, into, bytes, at);
}
ssize_t pread64(int, void *, size_t, off_t) __attribute__((alias("pread")));`

const directory = freshDirectory()
const [library, delayFile] = [join(directory, 'read.so'), join(directory, 'read-us')]
execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], { input: READ_SOURCE })
writeFileSync(delayFile, Uint32Array.of(0))
Object.assign(process.env, { LD_PRELOAD: library, READ_US_FILE: delayFile })

const plan = { nodes: 1, tables: ['records'], hasSmallCaches: false } as const
const rotunda = (build?: string) => startRotunda(plan, { build, memoryBytes: [given.memory * MiB] })
const systems = new Map([['Rotunda', await rotunda()]])
if (given.build !== undefined) systems.set('the other build', await rotunda(given.build))
try {
  // Its manual advises a quarter of the memory.
  const buffers = `${Math.floor(given.memory / 4)}MB`
  // Each connection waits for one read at a time. Its default allows 100.
  const connections = Math.min(given.inFlight, 100)
  systems.set('PostgreSQL', await startPostgres(plan, { buffers, connections }))
} catch (error) {
  if (!(error instanceof Missing)) throw error
  console.error(`PostgreSQL is left out: ${error.message}`)
}
const load = new Load(given.keys, given.inFlight)
for (const database of systems.values()) await load.fill(database, plan.tables)

printTable(
  `One server, ${given.keys} records, ${given.inFlight} requests in flight, medians of ${given.rounds} × ${given.seconds} s. In brackets: 95 % confidence.`,
  [
    'workload',
    'read, µs',
    'system',
    'a second',
    'p99, ms',
    'CPU, µs',
    'most memory, MiB',
    "Rotunda's rate ×",
    "Rotunda's CPU ×",
  ],
)
for (const name of given.only)
  for (const readUs of [0, given.readUs]) {
    writeFileSync(delayFile, Uint32Array.of(readUs), { flag: 'r+' })
    const runs = [...systems.values()].map((database: Database) => async () => ({
      ...(await load.measure(database, LOADS[name], given.seconds)),
      ownMiB: ownBytes(database.pids()) / MiB,
    }))
    // Warm-up.
    await inTurns(2, runs)
    const bySystem = await inTurns(given.rounds, runs)
    for (const [place, title] of [...systems.keys()].entries()) {
      const series = (column: 'perSecond' | 'p99' | 'cpuUs' | 'ownMiB', of = place) =>
        bySystem[of]!.map((window) => window[column])
      const medians = (['perSecond', 'p99', 'cpuUs'] as const).map((column) => median(series(column)))
      const ratios = (['perSecond', 'cpuUs'] as const).map((column) =>
        place === 0 ? '' : ratio(series(column, 0), series(column)),
      )
      const cells = [...medians, Math.max(...series('ownMiB'))].map((value) => figure([value]))
      printRow([name, String(readUs), title, ...cells, ...ratios])
    }
  }
