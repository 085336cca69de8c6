/** Nodes of 256 MiB on a stepped disk, with data that is not in memory, and a user who makes calls beside a job. */
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import { sized } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { SteppedDisk } from '../../../support/processes/stepped-disk.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

/** The keys of a job's bucket. */
export const ITEMS = 1_500
export const PATIENCE_MS = 300_000
const [USERS, ORDERS] = [80, 25]
/** The most calls of each kind beside one job. */
const ROUNDS = sized(5, 20)
const TIMES_AS_LONG = 3
const LIMITS = fileURLToPath(new URL('../../../../src/common/limits.js', import.meta.url))

type Client = Awaited<ReturnType<typeof connect>>
type Orders = ReturnType<typeof ordersOf>

export const range = (count: number) => Array.from({ length: count }, (_, at) => at)
const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0)
const record = () => ({ kind: 'item', text: randomBytes(750).toString('base64') })
const orderKey = (user: number, order: number) => `u${user}/${10 + order}`
const ordersOf = (db: Client, options = {}) => db.bucket('orders@grouped', options)

/** What the user does. Each call tells whether its answer is right. */
const CALLS = {
  get: async (orders: Orders, user: number) => (await orders.get(orderKey(user, 0))).found,
  page: async (orders: Orders, user: number) => {
    const { entries } = await orders.page({ prefix: `u${user}/`, reverse: true, limit: 20 })
    return `${entries.map(([key]) => key)}` === `${range(20).map((at) => orderKey(user, ORDERS - 1 - at))}`
  },
  count: async (orders: Orders, user: number) => (await orders.count({ prefix: `u${user}/` })) === ORDERS,
}
const KINDS = Object.keys(CALLS) as (keyof typeof CALLS)[]

/**
 * Shows a node 256 MiB, and shrinks RocksDB's buffers so that a few megabytes are far beyond them. Rounds of expiry and
 * tombstone GC need not wait long, but they find keys only while the file `reaps` exists.
 */
const preloadOf = (reaps: string) => `
process.constrainedMemory = () => 256 * 2 ** 20
const { limits } = require(${JSON.stringify(LIMITS)})
const { gcKeys } = limits
const [least, most] = [2 ** 19, 2 ** 19]
const waits = { gcAfterMs: 100, gcEveryMs: 200, expiryGraceMs: 1000, exchangeEveryMs: 1000 }
Object.assign(limits, { writeBufferBytes: { least, most } }, waits)
const reaps = () => require('node:fs').existsSync(${JSON.stringify(reaps)})
Object.defineProperty(limits, 'gcKeys', { get: () => (reaps() ? gcKeys : 0) })`

interface Row {
  /** The reads that must be in flight during an average read of the job. */
  readonly inFlight?: number
  /** Runs first, on a fast disk. */
  prepare?(): Promise<unknown>
  job(): Promise<unknown>
  /** A member whose disk stays fast. */
  readonly spared?: TestNode
  /** The user's quorum. */
  readonly r?: number
}

export class CliffStage {
  readonly disk: SteppedDisk
  readonly cluster: ProcessCluster
  readonly n1: TestNode
  /** It has not been started. */
  readonly n2: TestNode
  /** A client of n1. */
  db!: Client
  readonly #t: ExecutionContext
  /** The rows that have failed. */
  readonly cliffs: string[] = []
  #user = 0

  /** Starts n1, and fills the user's bucket and `items`. */
  static async start(t: ExecutionContext): Promise<CliffStage> {
    const disk = new SteppedDisk(t)
    const preload = join(disk.directory, 'preload.cjs')
    writeFileSync(preload, preloadOf(join(disk.directory, 'reaps')))
    const env = { ...disk.env, NODE_OPTIONS: `--require ${preload}` }
    const cluster = await ProcessCluster.prepare(t, { nodes: 2, env, flags: ['--cache-bytes', '128KiB'] })
    const stage = new CliffStage(t, disk, cluster)
    // What n2 misses comes by anti-entropy, and what n1 misses by hints.
    stage.n1.launch('--hint-bytes', '0')
    await stage.n1.untilReady()
    stage.db = await stage.clientOf(stage.n1)
    const orders = ordersOf(stage.db)
    await together(USERS * ORDERS, (at) =>
      orders.put(orderKey(at % USERS, Math.floor(at / USERS)), record(), { context: null }),
    )
    await stage.fill('items')
    await stage.flush()
    return stage
  }

  private constructor(t: ExecutionContext, disk: SteppedDisk, cluster: ProcessCluster) {
    this.#t = t
    this.disk = disk
    this.cluster = cluster
    this.n1 = cluster.nodes[0]!
    this.n2 = cluster.nodes[1]!
    disk.nodes = cluster.nodes
  }

  async clientOf(node: TestNode): Promise<Client> {
    const db = await connect([node.url], { timeoutMs: 60_000, direct: false })
    this.#t.teardown(() => db.close())
    return db
  }

  /** One member is enough for these writes. */
  fill(bucket: string, options = {}, db = this.db): Promise<void> {
    return together(ITEMS, (at) =>
      db.bucket(bucket).put(`k${at}`, record(), { context: null, w: 1, ...options }),
    )
  }

  async command(...args: string[]): Promise<void> {
    const { code, stderr } = await rotunda([...args, '--url', this.n1.url], { timeoutMs: PATIENCE_MS })
    this.#t.is(code, 0, stderr)
  }

  /** Moves all rows from memory into verified tables. */
  async flush(): Promise<void> {
    const path = '/v1/cluster/compact'
    await this.n1.request('POST', path)
    const hasEnded = async () => !JSON.stringify(await this.n1.json(path)).includes('"running"')
    await until('the compaction has ended', hasEnded, PATIENCE_MS)
  }

  /** Lets expiry and tombstone GC run until this counter has grown by a bucket's keys. */
  async reap(counter: string): Promise<void> {
    const goal = (await this.n1.metric(counter)) + ITEMS
    writeFileSync(join(this.disk.directory, 'reaps'), '')
    await until(`${counter} has grown`, async () => (await this.n1.metric(counter)) >= goal, PATIENCE_MS)
    rmSync(join(this.disk.directory, 'reaps'))
  }

  /** Plays a row of the table. The disk is slow until the user has made all calls, or the job has ended. */
  async play(name: string, row: Row): Promise<void> {
    const { disk } = this
    const orders = ordersOf(this.db, { r: row.r })
    const alone = await disk.slowly(() => this.#calls(orders, 2, async () => true), row.spared)
    await row.prepare?.()
    const inFlight: number[] = []
    let hasEnded = false
    // A call begins while the job reads, at another place in its work each time.
    const jobReads = async () => {
      for (let steps = 1 + (this.#user % 4); ; steps--) {
        const held = await disk.held(() => hasEnded)
        if (held === 0) return false
        inFlight.push(held)
        if (steps === 0) return true
        disk.step()
      }
    }
    const { beside, job } = await disk.slowly(async () => {
      const job = row.job()
      const end = () => (hasEnded = true)
      job.then(end, end)
      return { beside: await this.#calls(orders, ROUNDS, jobReads), job }
    }, row.spared)
    await job

    const reads = sum(inFlight) / inFlight.length
    // A job also scans, one table after the other, and how many tables there are is chance. Such steps have few of its
    // reads, so each step weighs by its reads.
    const duringRead = sum(inFlight.map((held) => held * held)) / sum(inFlight)
    // The second highest, since a timer of the node may cost one call a step. A job that gave none fails its row.
    const waits = KINDS.map((kind) => ({
      kind,
      steps: beside[kind].toSorted((a, b) => b - a)[1] ?? Number.NaN,
      // The few calls without the job may all have hit the cache.
      usual: Math.max(1, ...alone[kind]),
    }))
    const shown = waits.map(({ kind, steps, usual }) => `${kind} ${steps} (alone ${usual})`)
    const text = `${name}: ${reads.toFixed(1)} reads in flight (${duringRead.toFixed(1)} during a read); ${shown.join(', ')}`
    this.#t.log(text)
    const isFair = waits.every(({ steps, usual }) => steps <= TIMES_AS_LONG * usual)
    if (!isFair || duringRead < (row.inFlight ?? 0)) this.cliffs.push(text)
  }

  /** The steps of each call, by kind. `goesOn` is awaited before each. */
  async #calls(orders: Orders, rounds: number, goesOn: () => Promise<boolean>) {
    const steps = { get: [] as number[], page: [] as number[], count: [] as number[] }
    for (const kind of range(rounds).flatMap(() => KINDS)) {
      if (!(await goesOn())) break
      this.#user = (this.#user + 1) % USERS
      const isRight = CALLS[kind](orders, this.#user)
      steps[kind].push(await this.disk.stepsOf(isRight))
      this.#t.true(await isRight, kind)
    }
    return steps
  }
}

async function together(count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0
  await Promise.all(
    range(64).map(async () => {
      while (next < count) await work(next++)
    }),
  )
}
