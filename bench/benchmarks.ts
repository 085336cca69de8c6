/** All benchmarks. One that is not listed here cannot be started, and `--smoke` runs each one that is. */
import { join } from 'node:path'

export interface Benchmark {
  /** It asks the harness for its options and its nodes, and runs when it is imported. */
  readonly script: string
  readonly measures: string
  /** The arguments that give its table in docs/reference/performance.md. */
  readonly forManual?: string
}

export const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  performance: { script: 'performance', measures: 'all tables of docs/reference/performance.md, unattended' },
  requests: {
    script: 'requests/peers/requests',
    measures: 'the cost of a request at full load and at 300 a second, beside NATS',
    forManual: '--rounds 12 --settle 45',
  },
  uses: {
    script: 'features/uses/main',
    measures: 'the CPU time of each feature, beside the plainer call next to it',
    forManual: '--rounds 6',
  },
  capacity: {
    script: 'cluster/scale-out/throughput',
    measures: 'calls a second on 3 to 12 nodes, each with a fixed CPU quota',
    forManual: '--plot scale-out.svg',
  },
  moving: {
    script: 'cluster/moving/main',
    measures: 'how fast a refill, a join, a leave and hints move rows, beside a plain copy',
    forManual: '--only refill,nats,gentle,normal,urgent',
  },
  'cloud-disk': {
    script: 'requests/databases/cloud-disk',
    measures: 'uncached reads from a disk with latency, beside PostgreSQL',
    forManual: '--keys 150000 --rounds 6',
  },
  tails: {
    script: 'faults/tails/main',
    measures: 'failed calls and p99.9 with a dead or sick node, beside NATS and etcd',
    forManual: '--seconds 20 --picture faults.svg',
  },
  databases: {
    script: 'requests/databases/main',
    measures: 'records, fields, pages and queries, beside Cassandra and PostgreSQL',
    forManual: '--keys 10000 --seconds 1 --rounds 8 --max-warmup 240',
  },
  peers: { script: 'requests/peers/main', measures: 'puts and gets, beside NATS, etcd or other settings' },
  'page-view': {
    script: 'requests/page-view/main',
    measures: 'an Express request with a session and a rate limit, beside Redis',
  },
  kernel: { script: 'requests/kernel/main', measures: 'single calls of the native core' },
  entropy: { script: 'cluster/anti-entropy', measures: 'finding a few differing keys among many' },
  engines: { script: 'storage/engines/main', measures: 'the storage engines, without a node' },
  footprint: { script: 'storage/footprint', measures: 'bytes on the disk for each value' },
  'full-node': { script: 'storage/full-node/main', measures: 'start and idle cost with millions of keys' },
  memory: { script: 'limits/memory', measures: 'the peak memory of small nodes under large values' },
  budgets: { script: 'limits/budgets', measures: 'the peak memory of a node whose budgets are all full' },
  churn: {
    script: 'limits/churn',
    measures: 'the heap after clients, watches and indexes have come and gone',
  },
  overload: { script: 'limits/overload/main', measures: 'more clients than the nodes can serve' },
  soak: {
    script: 'limits/soak/main',
    measures: 'an hour of load and restarts: errors, and memory that grows',
  },
  'scale-out': {
    script: 'cluster/scale-out/cost',
    measures: 'CPU and frames of each kind of call, on 12 members beside 3',
  },
  scale: {
    script: 'cluster/scale/main',
    measures: 'gossip and failure detection by cluster size; rewrites docs/internals/scale.md',
  },
  paper: {
    script: 'cluster/paper/main',
    measures: "the Dynamo paper's figures; rewrites docs/internals/paper",
  },
  tour: { script: 'tour/main', measures: 'the pictures of the README; needs chromium' },
}

/** `forManual` as a list, with its pictures in `folder`. */
export function manualArguments(name: string, folder: string): string[] {
  const words = BENCHMARKS[name]!.forManual?.split(' ') ?? []
  return words.map((word) => (word.endsWith('.svg') ? join(folder, word) : word))
}
