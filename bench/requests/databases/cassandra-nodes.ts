/** Fetches Cassandra from Maven Central into target/, and starts its nodes on 127.0.0.1, 127.0.0.2 and so on. */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { atEnd, freshDirectory, hasEnded, launch, Missing, stop } from '../../support/harness/run.js'
import { programOf } from '../peers/programs.js'
import { TIMEOUT_MS } from './database.js'

const VERSION = '5.0.9'
const START_MS = 300_000

const POM = `<project><modelVersion>4.0.0</modelVersion>
<groupId>bench</groupId><artifactId>bench</artifactId><version>1</version>
<dependencies><dependency>
<groupId>org.apache.cassandra</groupId><artifactId>cassandra-all</artifactId><version>${VERSION}</version>
</dependency></dependencies></project>`

const LOGGING = `<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%level %msg%n</pattern></encoder></appender>
<root level="INFO"><appender-ref ref="out"/></root></configuration>`

/** The storage settings of conf/cassandra_latest.yaml, which Cassandra advises for new clusters. */
const ADVISED = {
  num_tokens: 16,
  partitioner: 'Murmur3Partitioner',
  endpoint_snitch: 'SimpleSnitch',
  memtable: { configurations: { default: { class_name: 'TrieMemtable' } } },
  memtable_allocation_type: 'offheap_objects',
  sstable: { selected_format: 'bti' },
  column_index_size: '4KiB',
  key_cache_size: '0MiB',
  default_compaction: { class_name: 'UnifiedCompactionStrategy', parameters: { scaling_parameters: 'T4' } },
  commitlog_disk_access_mode: 'auto',
  trickle_fsync: true,
  storage_compatibility_mode: 'NONE',
}

/** Its indexes are mapped, so they stay in the page cache. */
const SMALL_CACHES = { memtable_offheap_space: '128MiB', disk_access_mode: 'mmap_index_only' }

const OPENED_PACKAGES = [
  ...['io', 'nio', 'net', 'lang', 'lang.reflect', 'util', 'util.concurrent', 'util.concurrent.atomic'].map(
    (name) => `java.base/java.${name}`,
  ),
  'java.base/sun.nio.ch',
  'java.base/jdk.internal.misc',
  'java.base/jdk.internal.ref',
  'java.rmi/sun.rmi.registry',
  'java.management.rmi/com.sun.jmx.remote.internal.rmi',
  'jdk.management/com.sun.management.internal',
]

/** The collector follows conf/jvm17-server.options, with a large young generation. */
const JVM_OPTIONS = [
  ...['-Xms2g', '-Xmx2g', '-XX:+UseG1GC', '-XX:+ParallelRefProcEnabled', '-XX:MaxTenuringThreshold=2'],
  ...['-XX:G1HeapRegionSize=16m', '-XX:+UnlockExperimentalVMOptions', '-XX:G1NewSizePercent=50'],
  ...[
    '-XX:G1RSetUpdatingPauseTimePercent=5',
    '-XX:MaxGCPauseMillis=300',
    '-XX:InitiatingHeapOccupancyPercent=70',
  ],
  ...OPENED_PACKAGES.map((name) => `--add-opens=${name}=ALL-UNNAMED`),
  // The time of a compiler thread that has ended could not be told from the rest.
  '-XX:-UseDynamicNumberOfCompilerThreads',
  '-Dio.netty.tryReflectionSetAccessible=true',
  '-Dcassandra-foreground=yes',
  '-Dcassandra.skip_wait_for_gossip_to_settle=0',
]

/** Resolves when each node serves clients at `port`, and sees all others. */
export async function startCassandraNodes(
  count: number,
  hasSmallCaches: boolean,
): Promise<{ pids: number[]; port: number; directory: string }> {
  const java = java17()
  const jars = fetchJars()
  const directory = freshDirectory()
  const [port, peerPort] = await freePorts(2)
  writeFileSync(join(directory, 'logback.xml'), LOGGING)
  const nodes = Array.from({ length: count }, (_, number) => {
    const own = join(directory, `n${number + 1}`)
    const settings = { ...settingsOf(number, count, port!, peerPort!), ...(hasSmallCaches && SMALL_CACHES) }
    writeFileSync(`${own}.yaml`, JSON.stringify(settings, null, 1))
    const args = [
      ...JVM_OPTIONS,
      `-javaagent:${join(jars, readdirSync(jars).find((name) => name.startsWith('jamm'))!)}`,
      `-Dcassandra.config=file://${own}.yaml`,
      `-Dcassandra.storagedir=${own}`,
      `-Dlogback.configurationFile=${join(directory, 'logback.xml')}`,
      ...['-cp', join(jars, '*'), 'org.apache.cassandra.service.CassandraDaemon'],
    ]
    const child = launch(java, args, `${own}.log`)
    // A clean stop would flush data that is about to be deleted.
    atEnd(() => stop(child, 'SIGKILL'))
    return { child, log: () => readFileSync(`${own}.log`, 'utf8') }
  })
  const deadlineMs = performance.now() + START_MS
  const isReady = (log: string) =>
    log.includes('Startup complete') && new Set(log.match(/\S+ is now UP/g)).size >= count - 1
  for (const { child, log } of nodes)
    while (!isReady(log())) {
      if (hasEnded(child) || performance.now() > deadlineMs)
        throw new Error(`a node of Cassandra did not start:\n${log().slice(-2_000)}`)
      await sleep(250)
    }
  return { pids: nodes.map(({ child }) => child.pid!), port: port!, directory }
}

function settingsOf(number: number, count: number, port: number, peerPort: number): object {
  const address = `127.0.0.${number + 1}`
  const seeds = Array.from({ length: count }, (_, seed) => `127.0.0.${seed + 1}:${peerPort}`).join()
  return {
    ...ADVISED,
    // By default a write is acknowledged up to ten seconds before it is synced.
    commitlog_sync: 'batch',
    cluster_name: 'bench',
    auto_bootstrap: false,
    listen_address: address,
    rpc_address: address,
    storage_port: peerPort,
    native_transport_port: port,
    write_request_timeout: `${TIMEOUT_MS}ms`,
    read_request_timeout: `${TIMEOUT_MS}ms`,
    range_request_timeout: `${TIMEOUT_MS}ms`,
    seed_provider: [
      { class_name: 'org.apache.cassandra.locator.SimpleSeedProvider', parameters: [{ seeds }] },
    ],
  }
}

/** Cassandra 5.0 starts on no later one. */
function java17(): string {
  const found = ['java', ...globSync('/usr/lib/jvm/*/bin/java')].find((java) =>
    /version "17\b/.test(`${spawnSync(java, ['-version']).stderr}`),
  )
  if (found === undefined) throw new Missing('Java 17 is neither on the PATH nor in /usr/lib/jvm')
  return found
}

function fetchJars(): string {
  const cwd = resolve('target', 'bench-cassandra')
  const jars = join(cwd, VERSION)
  if (existsSync(jars)) return jars
  const maven = programOf('mvn', 'Maven fetches Cassandra')
  mkdirSync(cwd, { recursive: true })
  writeFileSync(join(cwd, 'pom.xml'), POM)
  execFileSync(maven, ['-B', '-q', 'dependency:copy-dependencies', `-DoutputDirectory=${jars}.part`], {
    cwd,
    stdio: ['ignore', process.stderr, process.stderr],
  })
  renameSync(`${jars}.part`, jars)
  return jars
}
