/**
 * The client library against real nodes that are killed or paused, one at a time. No call fails while it has a quorum,
 * and no acknowledged value is replaced by an older one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import {
  type Bucket,
  type Client,
  type ClientEvent,
  type ClientOptions,
  connect,
  maximum,
} from '../../../../src/client/node.js'
import { thinkTime, variant } from '../../../support/full-run.js'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'

const KEYS_OF_WORKER = 5
/** Longer than a failure takes to be noticed by all. */
const FAULT_MS = 3_000

type Write = (bucket: Bucket<number>, key: string, value: number) => Promise<unknown>

const update: Write = (bucket, key, value) => bucket.update(key, () => value)
const setOrUpdate: Write = (bucket, key, value) =>
  value % 3 === 0 ? bucket.set(key, value) : update(bucket, key, value)

/** Applications, each the only writer of its keys, that write and read. */
class Applications {
  readonly failures: string[] = []
  /** Reads that did not show the last write. */
  readonly stale: string[] = []
  readonly written = new Map<string, number>()
  calls = 0
  slowestMs = 0
  #isHurried = false
  #isStopped = false
  readonly #running: Promise<unknown>

  constructor(t: ExecutionContext, db: Client, name: string, count: number, write: Write) {
    t.teardown(() => this.stop())
    const bucket = db.bucket<number>('load', { merge: maximum, rerun: false })
    const work = async (worker: number): Promise<void> => {
      for (let turn = 0; !this.#isStopped; turn++) {
        const key = `${name}-${worker}-${turn % KEYS_OF_WORKER}`
        await this.#call(`write ${key}`, () => write(bucket, key, turn))
        this.written.set(key, turn)
        const read = await this.#call(`read ${key}`, () => bucket.get(key))
        if (read !== undefined && read.value !== turn) this.stale.push(`${key}: ${read.value}, not ${turn}`)
        if (!this.#isHurried) await thinkTime()
      }
    }
    this.#running = Promise.all(Array.from({ length: count }, (_, worker) => work(worker)))
  }

  /** Goes without pauses for a moment, so that a fault which follows at once meets a call of each application. */
  async hurry(): Promise<void> {
    this.#isHurried = true
    await sleep(300)
    this.#isHurried = false
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #call<T>(what: string, call: () => Promise<T>): Promise<T | undefined> {
    const startMs = performance.now()
    this.calls++
    try {
      return await call()
    } catch (error) {
      this.failures.push(`${what}: ${error}`)
      return undefined
    } finally {
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs)
    }
  }
}

async function openedTo(t: ExecutionContext, { nodes }: ProcessCluster, options?: ClientOptions) {
  const urls = nodes.map(({ url }) => url)
  const db = await connect(urls, options)
  t.teardown(() => db.close())
  return db
}

onPosix('each node is paused and killed in turn under load: no call fails', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const db = await openedTo(t, cluster)
  const all = [
    new Applications(t, db, 'socket', 12, setOrUpdate),
    new Applications(t, await openedTo(t, cluster, { transport: 'http' }), 'http', 3, setOrUpdate),
  ]
  const hurry = () => Promise.all(all.map((applications) => applications.hurry()))
  await sleep(FAULT_MS)
  for (const node of cluster.nodes) {
    await hurry()
    // The pause comes first, because it shows only on an open connection.
    node.signal('SIGSTOP')
    await sleep(FAULT_MS)
    node.signal('SIGCONT')
    await cluster.untilWhole()
    await hurry()
    await node.kill()
    await sleep(FAULT_MS)
    node.launch()
    await cluster.untilWhole()
  }
  for (const applications of all) {
    await applications.stop()
    const { failures, stale, calls, slowestMs, written } = applications
    t.log(`${calls} calls, the slowest took ${Math.round(slowestMs)} ms`)
    t.deepEqual([...failures, ...stale], [])
    t.true(calls > 200)
    const versions = await Promise.all(
      [...written].map(async ([key, value]) => {
        const found = (await db.bucket<number>('load').versions(key, { r: 'all' })).versions
        t.is(maximum(found.map((version) => version.value)), value, key)
        return found.length
      }),
    )
    t.log(`${versions.filter((count) => count > 1).length} of ${versions.length} keys have several versions`)
  }
})

variant(test.serial)('with one node left, calls of a bucket with r and w of one go on', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const db = await openedTo(t, cluster)
  const [first, ...others] = cluster.nodes
  const body = JSON.stringify({ r: 1, w: 1 })
  t.is((await first!.request('PUT', '/v1/buckets/load', { body })).status, 200)
  const applications = new Applications(t, db, 'one', 8, update)
  await sleep(FAULT_MS)
  await applications.hurry()
  await Promise.all(others.map((node) => node.kill()))
  await sleep(FAULT_MS)
  const before = applications.calls
  await sleep(FAULT_MS)
  await applications.stop()
  // Reads may be stale, for r and w together are no more than n.
  t.deepEqual(applications.failures, [])
  t.true(applications.calls > before + 100)
})

onPosix('what waited in a paused node is not carried out once its client has gone on', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const silences: string[] = []
  const onEvent = (event: ClientEvent): void => {
    if (event.type === 'retried') silences.push(...event.attempts.map(({ reason }) => reason))
  }
  const db = await openedTo(t, cluster, { onEvent })
  const bucket = db.bucket<number>('b')
  const keys = Array.from({ length: 16 }, (_, index) => `k${index}`)
  const all = (write: (key: string) => Promise<unknown>) => Promise.all(keys.map(write))
  await all((key) => bucket.set(key, 0))
  // The client sends nothing to a node whose first answers were slow, so each is tried in turn.
  let paused: (typeof cluster.nodes)[number] | undefined
  for (const node of cluster.nodes) {
    paused?.signal('SIGCONT')
    paused = node
    paused.signal('SIGSTOP')
    await all((key) => bucket.set(key, 1))
    if (silences.includes('it has stopped answering')) break
  }
  t.true(silences.includes('it has stopped answering'))
  // More writes than a row remembers by name.
  for (let value = 2; value <= 20; value++) await all((key) => bucket.update(key, () => value))
  paused!.signal('SIGCONT')
  await cluster.untilWhole()
  await sleep(1_000)
  const found = await Promise.all(keys.map((key) => bucket.versions(key, { r: 'all' })))
  t.deepEqual(
    found.map(({ versions }) => versions.map(({ value }) => value).join()),
    keys.map(() => '20'),
  )
})
