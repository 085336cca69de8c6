/** `npm run bench -- NAME [options]`: runs one benchmark, and leaves no process and no data behind. */
import { UsageError } from './support/harness/options.js'
import { runBenchmark } from './support/harness/run.js'

/** Each is a script: it asks the harness for its options and its nodes, and runs when it is imported. */
const BENCHMARKS: Readonly<Record<string, readonly [script: string, measures: string]>> = {
  http: ['requests/http/main', 'puts and gets over HTTP, beside the baseline (the default)'],
  performance: ['performance', 'all tables of docs/reference/performance.md, unattended'],
  peers: ['requests/peers/main', 'puts and gets by WebSocket, beside NATS, etcd or another build'],
  requests: [
    'requests/peers/requests',
    'the cost of a request at full load and at 300 a second, beside NATS',
  ],
  databases: [
    'requests/databases/main',
    'records, fields, pages and queries, beside Cassandra and PostgreSQL',
  ],
  'cloud-disk': [
    'requests/databases/cloud-disk',
    'uncached reads from a disk with latency, beside PostgreSQL',
  ],
  atomic: ['features/atomic/main', 'atomic keys, beside the conditional writes of NATS and etcd'],
  locks: ['features/atomic/locks', "turns of a lock among few and many workers, beside etcd's lock"],
  'page-view': [
    'requests/page-view/main',
    'an Express request with a session and a rate limit, beside Redis and bare nodes',
  ],
  tails: ['faults/tails/main', 'failed calls and p99.9 with a dead or sick node, beside NATS and etcd'],
  'slow-disk': ['faults/slow-disk', 'p99 of each kind of call beside one slow disk, in each durability mode'],
  background: ['cluster/background/main', 'what handoff, repair and rebalancing cost the clients'],
  moving: [
    'cluster/moving/main',
    'how fast a refill, a join, a leave and hints move rows, beside a plain copy',
  ],
  overload: ['limits/overload/main', 'more clients than the nodes can serve'],
  callers: [
    'limits/callers/main',
    'a well-behaved client beside five faulty ones, and whether rotunda top names them',
  ],
  honest: ['limits/callers/honest', 'what reports, backfills and other honest loads pay for the guards'],
  browsers: ['limits/callers/browsers', 'a server beside twice as many browsers as its node has room for'],
  top: ['limits/callers/cost', 'what rotunda top adds to a get, and its memory with a million subjects'],
  slow: ['limits/slow/main', 'a thousand slow clients beside normal ones'],
  soak: ['limits/soak/main', 'an hour of load and restarts: errors, and memory that grows'],
  absence: ['features/expiry/absence', 'what expired keys leave on the disks while a member is away'],
  expiry: ['features/expiry/main', 'a million values that expire within a minute'],
  ranges: ['features/ranges', 'pages of a million keys, beside single gets; the list of many buckets'],
  'group-size': ['features/groups/size', 'what anti-entropy costs in one large and busy group'],
  'group-pages': [
    'features/groups/pages',
    'disk reads and CPU of a page beyond the memory, grouped or not, also after a kill',
  ],
  indexes: ['features/indexes', 'writes, queries and builds of indexes, beside plain writes, pages and gets'],
  screens: ['features/screens', 'live windows and oneOf, beside pages, writes and watches'],
  tenants: ['features/tenants', "rows read for one tenant's screens, with a grouped index and a plain one"],
  watch: ['features/watch/main', 'what watches cost, and how fast they are'],
  uses: [
    'features/uses/main',
    'documents, lists, sessions, locks, bulk writes and mirrors, each beside its neighbour',
  ],
  schema: ['features/documents/schema', 'a change through a schema, beside one without; sixteen writers'],
  bookkeeping: [
    'features/documents/size',
    'the size of documents after a million changes and a hundred kills',
  ],
  start: ['storage/start', 'the time to the first put, and the cost of idle nodes'],
  'full-node': ['storage/full-node/main', 'the same for one node with millions of keys'],
  pause: ['requests/pause', 'the CPU time of the first calls after a pause, beside a warm node'],
  restart: ['faults/restart/main', "the first puts after a start, and clients' p99 during a rolling restart"],
  swap: [
    'faults/swap',
    'every machine swapped for an empty one in turn: how long it takes, and whether keys are lost',
  ],
  restore: [
    'storage/backup/restore',
    'a restore beside setMany, and the size of the second point of a series',
  ],
  import: ['storage/import', 'an import of a million records as CSV and as JSON, beside setMany'],
  backups: ['storage/backup/memory', 'the memory of backup, restore and export with ten million keys'],
  memory: ['limits/memory', 'the peak memory of nodes with 256 MiB, 512 MiB and 1 GiB, under large values'],
  budgets: ['limits/budgets', 'the peak memory of a node whose clients fill all its budgets at once'],
  churn: [
    'limits/churn',
    'the heap after rounds of connections, watches, buckets and indexes that come and go',
  ],
  flushes: [
    'storage/flushes',
    'a page of RocksDB while tables are flushed and compacted, beside a quiet one',
  ],
  footprint: ['storage/footprint', 'bytes on the disk for each value'],
  space: [
    'storage/space',
    'the cost of rotunda usage, the space that comes back, and the room for rotunda compact',
  ],
  engines: ['storage/engines/main', 'the storage engines, without a node'],
  sizes: ['cluster/sizes/main', 'a put in one large cluster and in several small ones'],
  'scale-out': ['cluster/scale-out/cost', 'CPU and frames of each kind of call, on 12 members beside 3'],
  capacity: ['cluster/scale-out/throughput', 'calls a second on 3 to 12 nodes, each with a fixed CPU quota'],
  'two-sites': ['cluster/two-sites', 'local quorums in two sites: latencies, and bytes over the link'],
  scale: [
    'cluster/scale/main',
    'gossip and failure detection by cluster size; rewrites docs/internals/scale.md',
  ],
  membership: ['cluster/membership/main', 'a change of membership in a large cluster'],
  entropy: ['cluster/anti-entropy/main', 'finding a few differing keys among many'],
  kernel: ['requests/kernel/main', 'single calls of the native core'],
  tokens: ['requests/tokens', 'checking a stored and a narrow token, and counting a fair share'],
  paper: ['cluster/paper/main', "the Dynamo paper's figures; rewrites docs/internals/paper"],
  tour: ['tour/main', 'the pictures of the README; needs chromium'],
}

const list = Object.entries(BENCHMARKS).map(([name, [, measures]]) => `  ${name.padEnd(12)}${measures}`)
const USAGE = `npm run bench -- NAME [options]\n${list.join('\n')}\nNAME --help lists its options.`

const args = process.argv.slice(2)
const unnamed = args.some((arg) => /^--(socket|peers)(=|$)/.test(arg)) ? 'peers' : 'http'
const isNamed = args[0] !== undefined && !args[0].startsWith('-')
const name = isNamed ? args.shift()! : unnamed
if (!isNamed && args.includes('--help')) console.log(`${USAGE}\n`)
await runBenchmark(name, args, async () => {
  if (!Object.hasOwn(BENCHMARKS, name)) throw new UsageError(`There is no benchmark ${name}.\n\n${USAGE}`)
  await import(`./${BENCHMARKS[name]![0]}.js`)
})
