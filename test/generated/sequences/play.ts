/**
 * Plays sequences of valid requests against healthy nodes, through the real servers and in virtual time.
 * Each request may be handled well alone, and two of them still meet a case that the code lacks.
 *
 * A seed fails if a node ends or counts a bug, or if a request gets no answer or one that healthy nodes have
 * no reason for. After each sequence, every key must take a write and an update.
 */
import { limits } from '../../../src/common/limits.js'
import type { Said } from '../../support/model/socket-client.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { ClientNetwork } from '../liveness/client-network.js'
import { Prng } from '../sim/prng.js'
import { bytesOf, LONGEST_TTL, Requests, updateOf } from './requests.js'
import { type Ask, overHttp, overWebSocket } from './ways.js'

const SEQUENCES = 6
const STEPS = 14
/** Beyond any deadline of a request. */
const ANSWER_MS = 3 * limits.defaultTimeoutMs
/** Healthy nodes have no reason for these, and the requests are valid. */
const WRONG_CODES = /^(INTERNAL|TIMEOUT|QUORUM_UNMET|BAD_PARAM|BAD_CONTEXT)$/

export interface Played {
  /** What went wrong first, after the requests of its sequence. */
  readonly failure: string | undefined
  /** How often each op got each status or error code, as `put written`. */
  readonly outcomes: ReadonlyMap<string, number>
}

/** Makes the product throw until the returned function is called. */
export type Plant = (prng: Prng) => () => void

/** With `plant`, any error is a right answer, but the keys must work again afterwards. */
export async function play(seed: number, plant?: Plant): Promise<Played> {
  const run = new Run(seed, plant)
  const failure = await run.play().catch((error: Error) => [...run.story, error.stack].join('\n'))
  return { failure, outcomes: run.outcomes }
}

class Run {
  story: string[] = []
  readonly outcomes = new Map<string, number>()
  readonly #prng: Prng
  readonly #cluster: ScriptedCluster
  readonly #network: ClientNetwork
  readonly #owners: number
  readonly #plant: Plant | undefined
  #cure: (() => void) | undefined
  readonly #ways = new Map<string, Ask>()

  /** One node, three owners, or three nodes of which one must forward. */
  constructor(seed: number, plant: Plant | undefined) {
    const prng = new Prng(`sequences ${seed}`)
    const [nodes, n] = (
      [
        [1, 1],
        [3, 3],
        [3, 2],
      ] as const
    )[seed % 3]!
    const options = { n, cacheBytes: prng.pick([0, 2 ** 20]), documentOperations: prng.pick([2, 64]) }
    this.#cluster = new ScriptedCluster(nodes, { ...options, gcAfterMs: limits.gcAfterMs }, `${seed}`)
    this.#cluster.expectsBugs = plant !== undefined
    this.#network = new ClientNetwork(this.#cluster, prng.split('clients'))
    this.#prng = prng
    this.#owners = n
    this.#plant = plant
  }

  async play(): Promise<undefined> {
    const cluster = this.#cluster
    cluster.start(cluster.hosts)
    cluster.settle()
    const platform = this.#network.platform()
    for (const host of cluster.hosts) {
      this.#ways.set(`${host.name} http`, overHttp(platform, host))
      this.#ways.set(`${host.name} websocket`, overWebSocket(platform, host))
    }
    await this.#network.run(this.#sequences()).finally(() => this.#cure?.())
  }

  async #sequences(): Promise<void> {
    for (let number = 0; number < SEQUENCES; number++) {
      const requests = new Requests(`b${number}`, this.#prng.split(`requests ${number}`), this.#owners)
      this.story = []
      await this.#observe(requests.bucket)
      this.#cure = this.#plant?.(this.#prng.split(`bugs ${number}`))
      await this.#sequence(requests)
      this.#cure?.()
      // A write that has lost its callback is given up after its deadline.
      if (this.#cure !== undefined) await this.#network.sleep(ANSWER_MS)
      for (const key of requests.keys) await this.#checkKey(requests.bucket, key)
      this.#checkNodes()
    }
  }

  /** Watches, live windows and indexes run code of their own for each write. */
  async #observe(bucket: string): Promise<void> {
    const ask = this.#ways.get(`${this.#prng.pick(this.#cluster.hosts).name} websocket`)!
    const observers = [
      { op: 'watch' },
      { op: 'watch', key: 'a' },
      { op: 'watch', atomic: true },
      { op: 'watch', limit: 1 },
      { op: 'index.create', index: 'n' },
    ]
    for (const fields of observers) if (this.#prng.chance(0.25)) await this.#ask({ bucket, ...fields }, ask)
  }

  async #sequence(requests: Requests): Promise<void> {
    const prng = this.#prng
    const together = prng.pick([1, 3, 5])
    const one = async (delayMs: number): Promise<void> => {
      if (delayMs > 0) await this.#network.sleep(delayMs)
      const request = requests.next()
      const answer = await this.#ask(request)
      requests.answered(request, answer)
      if (this.#plant === undefined && WRONG_CODES.test(answer.code))
        throw new Error(`${request.op} failed: ${answer.message}`)
    }
    for (let step = 0; step < STEPS; step++) {
      await Promise.all(Array.from({ length: prng.whole(1, together) }, () => one(prng.pick([0, 0, 2, 6]))))
      if (prng.chance(0.12)) await this.#network.sleep(prng.pick([350, 1_000 * LONGEST_TTL]))
      // Tombstones are collected meanwhile.
      if (prng.chance(0.01)) await this.#network.sleep(limits.gcAfterMs + 1_000)
    }
  }

  /** The key takes a write and then an update: as a document, as a plain value, as an atomic key, and in a transaction. */
  async #checkKey(bucket: string, key: string): Promise<void> {
    const ask = async (fields: Said): Promise<Said> => {
      const answer = await this.#ask({ bucket, key, ...fields })
      if (answer.status === 'error')
        throw new Error(`the key ${key} takes no ${fields.op}: ${answer.message}`)
      return answer
    }
    const change = (operators: object) =>
      ask({ op: 'change', value: bytesOf(operators), contentType: 'application/json', w: 'all' })
    const value = bytesOf('last')
    await ask({ op: 'get', r: 'all' })
    await change({ replaceAll: { n: 1 } })
    await change({ update: updateOf(await ask({ op: 'get' }), { n: 2 }, true) })
    const { context } = await ask({ op: 'put', value, replace: true, w: 'all' })
    await ask({ op: 'put', value, context, ifUnchanged: true })
    const { version } = await ask({ op: 'atomic.replace', value, unconditional: true })
    const replaced = await ask({ op: 'atomic.replace', value, version })
    const lists = { checks: [{ bucket, key, version: replaced.version }], writes: [{ bucket, key, value }] }
    const { code } = await this.#ask({ op: 'transaction', ...lists })
    if (code !== undefined) throw new Error(`the key ${key} takes no transaction: ${code}`)
  }

  #checkNodes(): void {
    for (const { name, node } of this.#cluster.hosts) {
      if (node?.health().ready !== true) throw new Error(`${name} is not ready`)
      if (this.#plant === undefined && node.measurements().get('bugs_total') !== 0)
        throw new Error(`${name} has counted a bug`)
    }
  }

  async #ask(request: Said, given?: Ask): Promise<Said> {
    const [way, ask] = given ? ['', given] : this.#prng.pick([...this.#ways])
    const line = this.story.push(`${Math.round(this.#cluster.timeline.nowMs)} ${way} ${textOf(request)}`) - 1
    const late = Promise.withResolvers<never>()
    const timer = this.#network.later(ANSWER_MS, () => late.reject(new Error(`${request.op} got no answer`)))
    const answer = await Promise.race([ask(request), late.promise])
    timer.cancel()
    this.story[line] += ` -> ${answer.code ?? answer.status}`
    const outcome = `${request.op} ${answer.code ?? answer.status}`
    this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1)
    return answer
  }
}

function textOf(request: Said): string {
  const short = (one: Said) => ({ ...one, value: one.value?.toString().slice(0, 300) })
  return JSON.stringify({ ...short(request), writes: request.writes?.map(short) })
}
