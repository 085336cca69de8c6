/** The members of a cluster as a backup or a restore asks them: each by name, with connections that are kept and patience for one that is busy. */

import { Agent } from 'node:http'
import { Agent as SecureAgent } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterJson, RingJson } from '../../../cluster-json.js'
import { Fault } from '../../errors.js'
import { ask, type HttpRequest, type HttpResponse, json, refusal } from '../../remote/http.js'
import { type KnownMember, MemberRoutes, type Route } from '../../remote/member-routes.js'

export type Member = KnownMember

/** The table in force, as one node has it. */
export interface RingSnapshot {
  readonly q: number
  readonly digest: string
  /** For each partition the ids of those who are read. */
  readonly owners: readonly (readonly string[])[]
}

/** How long one request may take a member, and all attempts together. */
const TIMEOUT_MS = 60_000
const INITIAL_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 2_000
/** A member that cannot be reached is tried so often, in every way; then it is away. */
const REACHED_TRIES = 4
/** Nodes behind one address may know different tables for a moment, and one of them may just have gone. */
const RING_ATTEMPTS = 20
const ROUNDS = 4
/** Busy, or starting; or a balancer that has not noticed yet that a node is gone, and sends the next request elsewhere. */
const RETRY_STATUSES = [502, 503, 504]

export class Members {
  readonly #url: URL
  readonly #agents: readonly [Agent, SecureAgent]
  readonly #routes: MemberRoutes
  #cluster: ClusterJson
  #members: readonly Member[] = []
  /** Ids of those whose patience was in vain: they are asked once, until they answer. */
  readonly #silent = new Set<string>()

  private constructor(url: URL, cluster: ClusterJson) {
    this.#url = url
    const kept = { keepAlive: true, maxSockets: 16 }
    const [plain, secure] = [new Agent(kept), new SecureAgent(kept)]
    this.#agents = [plain, secure]
    this.#routes = new MemberRoutes(url, ({ protocol }) => (protocol === 'https:' ? secure : plain))
    this.#cluster = cluster
    this.#updateMembers(cluster)
  }

  static async find(url: URL): Promise<Members> {
    return new Members(url, await clusterOf(url))
  }

  get clusterId(): string {
    return this.#cluster.clusterId
  }

  get settings(): Pick<ClusterJson, 'n' | 'q' | 'ringDigest'> {
    return this.#cluster
  }

  get all(): readonly Member[] {
    return this.#members
  }

  member(id: string): Member | undefined {
    return this.#members.find((member) => member.id === id)
  }

  close(): void {
    for (const agent of this.#agents) agent.destroy()
  }

  /** For what is said of an answer. */
  get url(): URL {
    return this.#url
  }

  /** Who is a member now, and the table in force: as the node that was named has it, or else the first that answers. */
  async ring(): Promise<RingSnapshot> {
    const own = await Promise.all(this.#members.map((member) => this.#routes.to(member)))
    const urls = new Map([this.#url, ...own.flat().map(({ url }) => url)].map((url) => [url.href, url]))
    let fault: unknown
    for (let round = 0; round < ROUNDS; round++) {
      if (round > 0) await sleep(INITIAL_BACKOFF_MS * 2 ** (round + 1))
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
        throw new Fault(`the node at ${url.origin} is of another cluster`)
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

  /** How far this member's history of reaping has come; undefined: it keeps none, or cannot be asked. */
  async history(member: Member): Promise<ClusterJson['reapHistory'] | undefined> {
    const answer = await this.ask(member, { method: 'GET', path: '/v1/cluster' })
    if (answer === undefined) return undefined
    const found = json<ClusterJson>(answer, this.#url, ['clusterId', 'self'])
    // Another node may listen at its address by now.
    return found.self === member.id && found.clusterId === this.clusterId ? found.reapHistory : undefined
  }

  /** Tried again while it is busy or starting; undefined: it is away. Anything else than success is a Fault. */
  async ask(member: Member, httpRequest: HttpRequest): Promise<HttpResponse | undefined> {
    const untilMs = performance.now() + TIMEOUT_MS
    let pauseMs = INITIAL_BACKOFF_MS
    let unreached = 0
    for (;;) {
      const routes = await this.#routes.to(member)
      const route: Route | undefined = routes[unreached % routes.length]
      const answer = route && (await this.#routes.ask(route, member, httpRequest))
      if (answer === undefined) unreached++
      else if (answer.status === 200) {
        this.#silent.delete(member.id)
        return answer
      } else if (!RETRY_STATUSES.includes(answer.status)) throw refusal(answer, this.#url)
      if (unreached >= REACHED_TRIES || performance.now() >= untilMs || this.#silent.has(member.id)) {
        this.#silent.add(member.id)
        return undefined
      }
      await sleep(pauseMs)
      pauseMs = Math.min(MAX_BACKOFF_MS, pauseMs * 2)
    }
  }

  /** Whether it is a member still. */
  async isThere({ id }: Member): Promise<boolean> {
    const cluster = await clusterOf(this.#url).catch((error: unknown) => {
      if (!(error instanceof Fault)) throw error
    })
    if (cluster !== undefined && cluster.clusterId === this.clusterId) this.#updateMembers(cluster)
    return this.member(id) !== undefined
  }

  /** A machine that has not come yet has nothing, and nobody could ask it. */
  #updateMembers({ members }: ClusterJson): void {
    this.#members = members.filter(({ status, address }) => status !== 'removed' && address !== '')
    this.#routes.setMembers(this.#members)
  }
}

async function page(url: URL, path: string): Promise<HttpResponse> {
  for (let round = 1; ; round++) {
    const answer = await ask(url, { method: 'GET', path })
    if (!RETRY_STATUSES.includes(answer.status) || round === ROUNDS) return answer
    await sleep(INITIAL_BACKOFF_MS * 2 ** round)
  }
}

async function clusterOf(url: URL): Promise<ClusterJson> {
  const cluster = json<ClusterJson>(await page(url, '/v1/cluster'), url, ['clusterId', 'members', 'self'])
  if (cluster.clusterId === '') throw new Fault(`the node at ${url.origin} is no member of a cluster yet`)
  return cluster
}
