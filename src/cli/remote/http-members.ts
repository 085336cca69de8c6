/** Sends the requests of backup and restore to specific members, with keep-alive connections and retries. */

import { Agent } from 'node:http'
import { Agent as SecureAgent } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Member, Members, RingSnapshot } from '../../backup/members.js'
import { backoffMs } from '../../common/backoff.js'
import type { ClusterJson, LastBackupJson, RingJson } from '../../common/status/cluster-json.js'
import { Fault, ignoreFault } from '../../config/errors.js'
import { WIRE_NEEDED } from '../../wire/versions.js'
import { ask, type HttpRequest, type HttpResponse, json, refusal } from './http.js'
import { MemberRoutes } from './member-routes.js'
import { supportedCluster } from './supported-cluster.js'

/** For one request, including all its retries. */
const TIMEOUT_MS = 60_000
const INITIAL_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 2_000
/** Failed attempts, across its routes, after which a member counts as down. */
const REACHED_TRIES = 4
/** Nodes behind one address may know different tables for a moment, and one of them may just have gone. */
const RING_ATTEMPTS = 20
const ROUNDS = 4
/** The node is busy or starting, or a balancer has not yet noticed that it is gone. */
const RETRY_STATUSES = [502, 503, 504]

export class HttpMembers implements Members {
  readonly #url: URL
  /** By URL, because a connection stays with one process of a member, and they all share a port. */
  readonly #agents = new Map<string, Agent>()
  readonly #routes: MemberRoutes
  #cluster: ClusterJson
  #members: readonly Member[] = []
  /** Ids of members that used up their retries. They get one attempt per request until they answer again. */
  readonly #silent = new Set<string>()
  readonly #wallOffsetMs: number
  #turn = 0

  private constructor(url: URL, cluster: ClusterJson) {
    this.#url = url
    this.#routes = new MemberRoutes(url, (to) => this.#agentOf(to))
    this.#cluster = cluster
    const { condition } = cluster
    const nowMs = condition ? condition.wallMs - condition.time.hostAheadMs : Date.now()
    this.#wallOffsetMs = nowMs - performance.now()
    this.#updateMembers(cluster)
  }

  static async find(url: URL): Promise<HttpMembers> {
    return new HttpMembers(url, await clusterOf(url))
  }

  get clusterId(): string {
    return this.#cluster.clusterId
  }

  get settings(): Pick<ClusterJson, 'n' | 'q' | 'ringDigest'> {
    return this.#cluster
  }

  get atomicFloor(): number {
    return this.#cluster.condition?.atomic?.floor ?? 0
  }

  /** The version that all members use together. */
  get wire(): number {
    return this.#cluster.versions.wire
  }

  get mayHaveTransactions(): boolean {
    return this.atomicFloor > 0 && this.wire >= WIRE_NEEDED.transactions
  }

  get lastBackup(): LastBackupJson | undefined {
    return this.#cluster.condition?.lastBackup ?? undefined
  }

  get nowMs(): number {
    return Math.round(this.#wallOffsetMs + performance.now())
  }

  get all(): readonly Member[] {
    return this.#members
  }

  member(id: string): Member | undefined {
    return this.#members.find((member) => member.id === id)
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy()
  }

  json<T extends object>(answer: HttpResponse, fields: readonly (keyof T)[]): T {
    return json<T>(answer, this.#url, fields)
  }

  /** Asks the --url node, or else the first member that answers. */
  async ring(): Promise<RingSnapshot> {
    const own = await Promise.all(this.#members.map((member) => this.#routes.to(member)))
    const urls = new Map([this.#url, ...own.flat()].map((url) => [url.href, url]))
    let fault: unknown
    for (let round = 0; round < ROUNDS; round++) {
      if (round > 0) await sleep(backoffMs(round + 1, INITIAL_BACKOFF_MS))
      for (const url of urls.values()) {
        try {
          return await this.#ringOf(url)
        } catch (error) {
          if (!(error instanceof Fault)) throw error
          fault ??= error
        }
      }
    }
    throw fault
  }

  async #ringOf(url: URL): Promise<RingSnapshot> {
    for (let attempts = 0; attempts < RING_ATTEMPTS; attempts++) {
      const cluster = await clusterOf(url)
      // Another node may listen at its address by now.
      if (cluster.clusterId !== this.clusterId)
        throw new Fault(`the node at ${url.origin} belongs to another cluster`)
      const answer = await page(url, '/v1/cluster/ring')
      const ring = json<RingJson>(answer, url, ['members', 'partitions', 'ringDigest'])
      if (ring.ringDigest === cluster.ringDigest) {
        this.#cluster = cluster
        this.#updateMembers(cluster)
        const owners = ring.partitions.map((indices) => indices.map((index) => ring.members[index]!.id))
        return { q: ring.q, digest: ring.ringDigest, owners }
      }
      await sleep(INITIAL_BACKOFF_MS)
    }
    throw new Fault(`the table of owners at ${url.origin} keeps changing`)
  }

  async view(member: Member): Promise<ClusterJson | undefined> {
    const answer = await this.ask(member, { method: 'GET', path: '/v1/cluster' })
    if (answer === undefined) return undefined
    const found = json<ClusterJson>(answer, this.#url, ['clusterId', 'self'])
    // Another node may listen at its address by now.
    return found.self === member.id && found.clusterId === this.clusterId ? found : undefined
  }

  async askAny(httpRequest: HttpRequest): Promise<HttpResponse> {
    const [members, first] = [this.#members, this.#turn++]
    for (const index of members.keys()) {
      const answer = await this.ask(members[(first + index) % members.length]!, httpRequest, false)
      if (answer !== undefined) return answer
    }
    throw new Fault(`no member serves ${httpRequest.path}: check them with "rotunda status"`)
  }

  async ask(member: Member, httpRequest: HttpRequest, mayName = true): Promise<HttpResponse | undefined> {
    const untilMs = performance.now() + TIMEOUT_MS
    let unreached = 0
    for (let pauses = 0; ; pauses++) {
      const urls = await this.#routes.to(member)
      const url = urls[unreached % urls.length]!
      const answer = await this.#routes.ask(url, mayName ? member.id : undefined, httpRequest)
      if (answer === undefined) unreached++
      else if (answer.status === 200 || answer.status === 204) {
        this.#silent.delete(member.id)
        return answer
      } else if (!RETRY_STATUSES.includes(answer.status)) throw refusal(answer, this.#url)
      if (unreached >= REACHED_TRIES || performance.now() >= untilMs || this.#silent.has(member.id)) {
        this.#silent.add(member.id)
        return undefined
      }
      await sleep(backoffMs(pauses, INITIAL_BACKOFF_MS, MAX_BACKOFF_MS))
    }
  }

  async isThere({ id }: Member): Promise<boolean> {
    const cluster = await clusterOf(this.#url).catch(ignoreFault)
    if (cluster !== undefined && cluster.clusterId === this.clusterId) this.#updateMembers(cluster)
    return this.member(id) !== undefined
  }

  #agentOf({ href, protocol }: URL): Agent {
    const Kind = protocol === 'https:' ? SecureAgent : Agent
    return this.#agents.getOrInsertComputed(href, () => new Kind({ keepAlive: true, maxSockets: 16 }))
  }

  /** Skips replacements that have not joined yet: they have no data and no address. */
  #updateMembers({ members }: ClusterJson): void {
    this.#members = members.filter(({ status, address }) => status !== 'removed' && address !== '')
  }
}

async function page(url: URL, path: string): Promise<HttpResponse> {
  for (let round = 1; ; round++) {
    const answer = await ask(url, { method: 'GET', path })
    if (!RETRY_STATUSES.includes(answer.status) || round === ROUNDS) return answer
    await sleep(backoffMs(round, INITIAL_BACKOFF_MS))
  }
}

async function clusterOf(url: URL): Promise<ClusterJson> {
  const cluster = supportedCluster(await page(url, '/v1/cluster'), url)
  if (cluster.clusterId === '') throw new Fault(`the node at ${url.origin} is not a member of a cluster yet`)
  return cluster
}
