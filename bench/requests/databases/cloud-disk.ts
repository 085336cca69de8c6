/**
 * Uncached reads of one server whose disk has latency, as a cloud volume has, beside PostgreSQL or another build.
 *
 * A preloaded library delays each read of a file, as if the data were far larger than the page cache. Any number of reads
 * can wait at once. Needs Linux, `cc` and `unshare`.
 */
import { execFileSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../../support/harness/report.js'
import { freshDirectory, leaveOut, needLinux, options, withCleanup } from '../../support/harness/run.js'
import { ownBytes } from '../../support/measure/cpu.js'
import { inTurns, median, WARMUP_CALLS } from '../../support/measure/statistics.js'
import { programOf } from '../peers/programs.js'
import type { Database } from './database.js'
import { Load } from './load.js'
import { startPostgres } from './postgres.js'
import { startRotunda } from './rotunda.js'
import { FILLS, OWNER_RECORDS, OWNERS_ORDERS, WORKLOADS, type Workload } from './workloads.js'

const MiB = 1024 * 1024
const LOADS = {
  get: { ...WORKLOADS.disk, isOnDisk: false },
  page: WORKLOADS.page,
  query: OWNERS_ORDERS.query,
  write: WORKLOADS.write,
}
const NAMES = Object.keys(LOADS) as (keyof typeof LOADS)[]
const ORDERS = Object.keys(FILLS) as (keyof typeof FILLS)[]

const given = options(
  {
    only: option.someOf(NAMES, NAMES, 'workloads'),
    fills: option.someOf(ORDERS, ORDERS, 'the orders in which the records are written'),
    readUs: option.whole(1_000, 'microseconds that a read of the slow disk takes'),
    memory: option.whole(256, 'MiB by which each server sizes its caches', 256),
    keys: option.whole(200_000, `records of 1 KB in each table, a multiple of ${OWNER_RECORDS}`, 500),
    inFlight: option.whole(64, 'requests in flight'),
    warmup: option.whole(WARMUP_CALLS, 'calls that warm up each workload, on the quick disk'),
    seconds: option.seconds(1),
    rounds: option.rounds(10),
    build: option.build,
  },
  { keys: 500, inFlight: 8, warmup: 1, seconds: 0.1, rounds: 1 },
)
if (given.keys % OWNER_RECORDS !== 0) throw new option.UsageError(`--keys: a multiple of ${OWNER_RECORDS}`)

/** A read that continues the thread's last one of that file is free, since the kernel would have read ahead. */
const READ_SOURCE = `
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
static volatile unsigned *disk; /* The delay in microseconds, and the count of reads. */
static __thread off_t ends[1024];
__attribute__((constructor)) static void map(void) {
  int fd = open(getenv("READ_US_FILE"), O_RDWR);
  disk = mmap(NULL, 2 * sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (disk == MAP_FAILED) abort();
  close(fd);
}
ssize_t pread(int fd, void *into, size_t bytes, off_t at) {
  if (at != ends[fd & 1023]) {
    __sync_fetch_and_add(disk + 1, 1);
    if (*disk > 0) usleep(*disk);
  }
  ends[fd & 1023] = at + bytes;
  return syscall(SYS_pread64, fd, into, bytes, at);
}
ssize_t pread64(int, void *, size_t, off_t) __attribute__((alias("pread")));`

needLinux()
const directory = freshDirectory()
const [library, delayFile] = [join(directory, 'read.so'), join(directory, 'read-us')]
execFileSync(programOf('cc', 'install a C compiler'), ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], {
  input: READ_SOURCE,
})
writeFileSync(delayFile, Uint32Array.of(0, 0))
// PostgreSQL may run as another user.
chmodSync(delayFile, 0o666)
Object.assign(process.env, { LD_PRELOAD: library, READ_US_FILE: delayFile })

const readCount = () => readFileSync(delayFile).readUInt32LE(4)

const tables = [...new Set(given.only.map((name) => LOADS[name].table))]
const load = new Load(given.keys, given.inFlight)

async function startAll(): Promise<Map<string, Database>> {
  const plan = { nodes: 1, tables, hasSmallCaches: false }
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
    leaveOut('PostgreSQL', error)
  }
  return systems
}

async function measure(database: Database, { run, ...workload }: Workload) {
  const before = readCount()
  let calls = 0
  const counted: Workload['run'] = (...call) => run(...call).then(() => calls++)
  const window = await load.measure(database, { ...workload, run: counted }, given.seconds)
  return { ...window, calls, reads: (readCount() - before) / calls, ownMiB: ownBytes(database.pids()) / MiB }
}

async function compare(systems: Map<string, Database>, name: keyof typeof LOADS, readUs: number) {
  writeFileSync(delayFile, Uint32Array.of(readUs), { flag: 'r+' })
  const runs = [...systems.values()].map((database) => () => measure(database, LOADS[name]))
  const calls = readUs === 0 ? given.warmup : 1
  for (const run of runs.toReversed()) for (let made = 0; made < calls;) made += (await run()).calls
  const bySystem = await inTurns(given.rounds, runs)
  for (const [place, title] of [...systems.keys()].entries()) {
    const series = (column: 'perSecond' | 'p99' | 'cpuUs' | 'reads' | 'ownMiB', of = place) =>
      bySystem[of]!.map((window) => window[column])
    const medians = (['perSecond', 'p99', 'cpuUs', 'reads'] as const).map((column) => median(series(column)))
    const ratios = (['perSecond', 'cpuUs'] as const).map((column) =>
      place === 0 ? '' : ratio(series(column, 0), series(column)),
    )
    const cells = [...medians, Math.max(...series('ownMiB'))].map((value) => figure([value]))
    printRow([name, String(readUs), title, ...cells, ...ratios])
  }
  writeFileSync(delayFile, Uint32Array.of(0), { flag: 'r+' })
}

for (const order of given.fills)
  await withCleanup(async () => {
    const systems = await startAll()
    for (const database of systems.values()) await load.fill(database, tables, order, OWNERS_ORDERS.recordFor)
    printTable(
      `One server, ${given.keys} records filled ${order}, ${given.inFlight} requests in flight, medians of ${given.rounds} × ${given.seconds} s. In brackets: 95 % confidence.`,
      [
        'workload',
        'read, µs',
        'system',
        'a second',
        'p99, ms',
        'CPU, µs',
        'reads of the disk',
        'most memory, MiB',
        "Rotunda's rate ×",
        "Rotunda's CPU ×",
      ],
    )
    for (const name of given.only)
      for (const readUs of [0, given.readUs]) await compare(systems, name, readUs)
  })
