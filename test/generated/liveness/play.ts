/** Plays one state: a healthy majority beside sick members, with every kind of call by every way to connect. */
import type { Client, ClientOptions } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { Topology } from '../../../src/client/transport/topology.js'
import { limits } from '../../../src/common/limits.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { topologyOf } from '../../../src/server/websocket/operations.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { FLOOR_BYTES } from '../verdicts/states.js'
import { type Caller, KINDS, type Kind, LISTED, OPERATOR_KINDS, WATCHED, watchUntilReady } from './calls.js'
import { CLIENTS, ClientNetwork, type Delay, pathOf } from './client-network.js'
import { HABITS } from './habits.js'
import {
  COUNTED,
  countTogether,
  type Increment,
  REWRITES,
  REWRITTEN,
  type Rewritten,
  readRewritten,
} from './shared-keys.js'
import { cureOf, SICKNESSES } from './sicknesses.js'
import type { State } from './states.js'

export interface Call {
  readonly way: string
  readonly kind: string
  /** Since the onset. */
  readonly atMs: number
  readonly ms: number
  readonly error: string | undefined
  /** As `sloppy` or `unordered`. */
  readonly isMarked: boolean
  readonly mayWait: boolean
  /** Most owners of its key are sick. No fallback stands in for one that is only slow. */
  readonly needsSickOwner: boolean
  /** How often the client sent it to a sick member, or to one that may forward it to a sick owner. At least 1. */
  readonly attempts: number
  /** For how long a member that it needs was paused, and what the client's own link has added. */
  readonly delayedMs: number
}

export interface Played {
  readonly state: State
  readonly story: string
  readonly calls: readonly Call[]
  readonly increments: readonly Increment[]
  readonly rewritten: readonly Rewritten[]
  /** The requests of the calls, with all their attempts. */
  readonly requests: number
  /** The requests that went to another zone, but for hedged reads. */
  readonly left: readonly string[]
  /** The reads that went to another zone as well. */
  readonly hedgedAway: number
  /** The reasons of the readiness probes that failed, in a state with habits. */
  readonly unready: readonly string[]
  /** From the end of the faults until the members had their share of calls. Infinity after a minute. */
  readonly backMs: number
}

export const ONSET_MS = 10_000
const FAULT_MS = 20_000
const CALL_EVERY_MS = 250
const NO_END_MS = 8_000
const SITES_APART_MS = 5
const SHARE_KEYS = 20
/** Keys are written twice in a row during this time after the onset. */
const REWRITING_MS = 2_500
const COUNTING_MEMBERS = 3
const REFILL_SECONDS = 120

export function play(state: State): Promise<Played> {
  const scene = new Scene(state)
  return scene.network.run(scene.play())
}

interface Way {
  readonly name: string
  readonly db: Client
  /** Its requests since this was emptied. */
  readonly sent: { readonly to: SimHost; readonly text: string; readonly atMs: number }[]
}

interface Counter extends Pick<Increment, 'kind' | 'key'> {
  /** Its first owner comes first. */
  readonly hosts: readonly SimHost[]
  /** One at each of `hosts`. */
  readonly clients: readonly Client[]
  readonly neighbour: readonly [bucket: string, key: string]
}

/** Pings and the like name no bucket. */
const isOfCall = ({ text }: Way['sent'][0]) => !/ \/\/$|health/.test(text)

class Scene {
  readonly network: ClientNetwork
  readonly #state: State
  readonly #prng: Prng
  readonly #cluster: ScriptedCluster
  readonly #sick: readonly SimHost[]
  readonly #healthy: readonly SimHost[]
  readonly #topology: Topology
  /** One for each healthy member, which talks only to that. */
  readonly #pinned: readonly Way[]
  readonly #shown = new Map<unknown, () => void>()
  readonly #pauses: Delay[] = []
  #onsetMs = 0
  #keys = 0
  #cursor = ''

  constructor(state: State) {
    const { seed, zones, faults } = state
    const { gcEveryMs, gcAfterMs, atomicRestMs, exchangeEveryMs } = limits
    const shipped = { gcEveryMs, gcAfterMs, atomicRestMs, exchangeEveryMs }
    const options = { ...shipped, partitions: 16, minFreeBytes: FLOOR_BYTES, cacheBytes: 2 ** 20 }
    const cluster = new ScriptedCluster(zones.length, options, `${seed}`)
    const sites = new Map([[CLIENTS, 'a']])
    for (const [at, { name, identity }] of cluster.hosts.entries()) {
      cluster.zones.set(name, zones[at]!)
      sites.set(identity.peerAddress, zones[at]!)
    }
    cluster.fabric.setSites(sites, SITES_APART_MS)
    cluster.start(cluster.hosts)
    cluster.settle()
    this.#state = state
    this.#prng = new Prng(`liveness ${seed}`)
    this.#cluster = cluster
    this.network = new ClientNetwork(cluster, this.#prng.split('clients'))
    const hosts = this.#prng.shuffled(cluster.hosts)
    this.#sick = hosts.slice(0, faults.length)
    this.#healthy = hosts.slice(faults.length % hosts.length)
    this.#topology = new Topology(topologyOf(hosts[0]!.node as RotundaNode))
    this.#pinned = this.#healthy.map((host) => this.#open(host.name, [host], { direct: false }))
  }

  get #nowMs(): number {
    return this.#cluster.timeline.nowMs
  }

  async play(): Promise<Played> {
    const { zones, habits } = this.#state
    const all = [...this.#sick, ...this.#healthy]
    const zone = habits && /b/.test(zones) && this.#prng.chance(0.5) ? { zone: 'a' } : {}
    // With one address, it has its topology from a sick member.
    const socket = this.#open('websocket', this.#prng.chance(0.5) ? all : all.slice(0, 1), zone)
    const http = this.#open('http', all, { transport: 'http', ...zone })
    await this.#prepare([socket, http, ...this.#pinned])
    const usual = await this.#shares([socket, http])
    const counters = this.#counters()
    for (const { clients } of counters) for (const db of clients) await db.bucket(COUNTED).set('warm', 1)
    const ways = [socket, http, ...this.#pinned]
    for (const { sent } of ways) sent.length = 0

    this.#onsetMs = this.#nowMs
    const [cluster, network, untilMs] = [this.#cluster, this.network, this.#nowMs + FAULT_MS]
    const { stories, cures } = this.#strike(counters[0]!, [socket.db, http.db], untilMs)
    const rewrittenKeys: string[] = []
    const [calls, increments, unready] = await Promise.all([
      Promise.all([
        this.#keepCalling([socket], KINDS, untilMs),
        this.#keepCalling([http], KINDS, untilMs),
        this.#keepCalling(this.#pinned, { ...KINDS, ...OPERATOR_KINDS }, untilMs),
        ...[[socket], [http], this.#pinned].map((some) => this.#keepRewriting(some, rewrittenKeys)),
      ]),
      Promise.all(counters.map((counter) => countTogether(network, counter.clients, counter, FAULT_MS))),
      this.#keepProbing(untilMs),
    ])
    const requests = ways.flatMap(({ sent }) => sent.filter(isOfCall)).length
    const away = [socket, http].flatMap((way) => this.#sentAway(way))
    await network.sleep(untilMs + NO_END_MS - this.#nowMs)
    for (const cure of cures) cure()
    const backMs = habits ? 0 : await this.#untilBack([socket, http], usual)
    // A member that is being refilled counts for no read.
    for (let left = REFILL_SECONDS; left > 0 && !cluster.isSettled(); left--) await network.sleep(1_000)
    const rewritten = await Promise.all(rewrittenKeys.map((key) => readRewritten(this.#pinned[0]!.db, key)))
    const [bug] = cluster.linesOf('bug')
    if (bug !== undefined) throw new Error(JSON.stringify(bug))
    return {
      ...{
        state: this.#state,
        story: `${zones}: ${stories.join('; ')}`,
        backMs,
        rewritten,
        requests,
        unready,
      },
      ...{ calls: calls.flat(), increments: increments.flat() },
      left: away.flatMap(({ isHedge, told }) => (isHedge ? [] : told)),
      hedgedAway: away.filter(({ isHedge }) => isHedge).length,
    }
  }

  /** Begins the faults and the habits. */
  #strike({ hosts: counting, clients, neighbour }: Counter, choosing: readonly Client[], untilMs: number) {
    const [cluster, network, healthy, prng] = [this.#cluster, this.network, this.#healthy, this.#prng]
    const ward = { cluster, healthy, prng, untilMs: untilMs + NO_END_MS, pauses: this.#pauses }
    const patients = this.#sick.map((host) => ({ ...ward, host }))
    const cures = patients.map(cureOf)
    const stories = patients.map((patient, at) => {
      const told = this.#state.faults[at]!.map((name) => `${name} ${SICKNESSES[name]!(patient) ?? ''}`.trim())
      return `${patient.host.name} has ${told.join(', ')}`
    })
    const setting = {
      cluster,
      network,
      prng,
      untilMs,
      counting,
      neighbour,
      clients: [...choosing, ...clients],
    }
    for (const name of this.#state.habits ?? [])
      stories.push(`${name} ${HABITS[name]!(setting) ?? ''}`.trim())
    return { stories, cures }
  }

  /** Keys of each kind whose first owner is sick, if any member is. That member counts too. */
  #counters(): Counter[] {
    const all = [...this.#sick, ...this.#healthy]
    const ownersOf = (key: string, isAtomic = false) =>
      this.#topology
        .ownersOf(isAtomic ? `${COUNTED} atomic` : COUNTED, key, isAtomic)
        .map(({ name }) => all.find((host) => host.name === name)!)
    const keys = Array.from({ length: 200 }, (_, at) => `${at}`)
    const ledBy = (host: SimHost, isAtomic = false) =>
      keys.filter((key) => ownersOf(key, isAtomic)[0] === host)
    const first = all.find((host) => ledBy(host).length > 2)!
    const [key, neighbour, exact] = ledBy(first) as [string, string, string]
    const others = this.#prng.shuffled(this.#cluster.hosts.filter((host) => host !== first))
    const hosts = [first, ...others].slice(0, COUNTING_MEMBERS)
    const clients = hosts.map((host) => this.#open(host.name, [host], { direct: false }).db)
    const shared = { hosts, clients, neighbour: [COUNTED, neighbour] } as const
    return [
      { kind: this.#state.seed % 2 === 0 ? 'document' : 'plain', key: exact, ...shared },
      // Each site would order its own.
      ...(new Set(this.#state.zones).size === 1 ? [{ kind: 'ordered', key, ...shared } as const] : []),
      { kind: 'atomic', key: ledBy(first, true)[0] ?? key, ...shared },
    ]
  }

  /** Probes the readiness of members that are well. */
  async #keepProbing(untilMs: number): Promise<string[]> {
    const unready: string[] = []
    for (; this.#state.habits && this.#nowMs < untilMs; await this.network.sleep(100))
      for (const { name, node } of this.#cluster.hosts)
        unready.push(...(node as RotundaNode).unsettled(true).map((why) => `${name}: ${why}`))
    return unready
  }

  #sentAway({ name, sent }: Way): { isHedge: boolean; told: string }[] {
    const isHome = ({ to }: Way['sent'][0]) => this.#cluster.zones.get(to.name) === 'a'
    return sent
      .filter((one) => isOfCall(one) && !isHome(one))
      .map(({ to, text, atMs }) => ({
        isHedge:
          /^(GET|LIST|ATOMIC.GET|INDEX.LIST) /.test(text) &&
          sent.some((one) => one.text === text && isHome(one) && one.atMs <= atMs && atMs - one.atMs < 2_500),
        told: `${text} by ${name} at ${Math.round(atMs - this.#onsetMs)} ms to ${to.name}`,
      }))
  }

  /** Adds the keys whose second write was acknowledged to `keys`. */
  async #keepRewriting(ways: readonly Way[], keys: string[]): Promise<Call[]> {
    const rewrite = async (way: Way, { first, steps }: (typeof REWRITES)[0]) => {
      let key = `${way.name}-${this.#keys++}`
      while (this.#healthyOwners(REWRITTEN, key).length < 2) key += '+'
      const calls: Call[] = []
      for (const [at, step] of steps.entries()) {
        const make = () => step(way.db, key, at + 1)
        calls.push(await this.#call(way, at === 0 ? first : 'set', { make }, { bucket: REWRITTEN, key }))
      }
      if (calls.every(({ error }) => error === undefined)) keys.push(key)
      return calls
    }
    const calls: Promise<Call[]>[] = []
    while (this.#nowMs - this.#onsetMs < REWRITING_MS) {
      calls.push(rewrite(this.#prng.pick(ways), this.#prng.pick(REWRITES)))
      await this.network.sleep(this.#prng.between(0, 4 * CALL_EVERY_MS))
    }
    return (await Promise.all(calls)).flat()
  }

  #open(name: string, hosts: readonly SimHost[], options: ClientOptions): Way {
    const sent: Way['sent'] = []
    const platform = this.network.platform((to, text) => sent.push({ to, text, atMs: this.#nowMs }))
    const urls = hosts.map(({ identity }) => identity.address)
    return { name, sent, db: openOn(platform, true, urls, options) }
  }

  async #prepare(ways: readonly Way[]): Promise<void> {
    const { db } = this.#pinned[0]!
    await db.bucket(LISTED).index('count').create()
    await db.atomic('first').increment('use')
    const watch = async ({ name, db }: Way) => {
      for await (const event of db.bucket(WATCHED).watch({ prefix: name }))
        this.#shown.get(Object(event).key)?.()
    }
    for (const way of ways) {
      for (const key of 'abcde') await way.db.bucket(LISTED).set(key, { count: 1 })
      void watch(way)
    }
    this.#cursor = await watchUntilReady(db, {})
    await this.network.sleep(2_000)
  }

  async #keepCalling(ways: readonly Way[], kinds: typeof KINDS, untilMs: number): Promise<Call[]> {
    const hasMajorities = this.#cluster.hosts.length - this.#healthy.length < 2
    const promised = Object.entries(kinds).filter(([, { needs }]) => hasMajorities || needs !== 'all keys')
    const inTurn = this.#prng.shuffled(
      promised.filter(([, { needs }]) => !(needs && this.#state.isAtSickOwners)),
    )
    const calls: Promise<Call>[] = []
    while (this.#nowMs < untilMs) {
      // Nodes learn from calls that fail at the onset. A rare kind of call must work without that.
      const isEarly = this.#state.isAtSickOwners && this.#nowMs - this.#onsetMs < ONSET_MS
      const name = isEarly ? this.#prng.pick(['get', 'put']) : inTurn[calls.length % inTurn.length]![0]
      calls.push(this.#call(this.#prng.pick(ways), name, kinds[name]!))
      await this.network.sleep(this.#prng.between(0, 2 * CALL_EVERY_MS))
    }
    return Promise.all(calls)
  }

  /** The clients of the key's healthy owners. */
  #healthyOwners(bucket: string, key: string, isAtomic = false): Way[] {
    const owners = this.#topology.ownersOf(bucket, key, isAtomic)
    return this.#pinned.filter((way) => owners.some(({ name }) => name === way.name))
  }

  #keyFor(way: string, kind: string, { needs, isFresh }: Kind): string {
    let key = `${way}-${isFresh || this.#prng.chance(0.5) ? this.#keys++ : 'cached'}`
    const lacksMajority = () => this.#healthyOwners(kind, key, needs === 'atomic key').length < 2
    while (needs !== undefined && lacksMajority()) key += '+'
    // The sick members may share no partition.
    while (this.#state.isAtSickOwners && kind in KINDS && !lacksMajority() && key.length < 60) key += '+'
    return key
  }

  /** The pauses of these members since then, and for each attempt a round trip at the worst of the client's link. */
  #delayedMs(asked: readonly SimHost[], owners: readonly SimHost[], sinceMs: number): number {
    const lengthsAt = (hosts: readonly SimHost[], delays: readonly Delay[]) =>
      delays
        .filter(({ address }) => hosts.some(({ identity }) => identity.peerAddress === address))
        .map(({ fromMs, toMs }) => Math.max(0, Math.min(toMs, this.#nowMs) - Math.max(fromMs, sinceMs)))
    const roundTripsMs = asked.map((host) => 2 * Math.max(0, ...lengthsAt([host], this.network.transits)))
    const needed = [...new Set([...asked, ...owners])]
    const delaysMs = [
      ...lengthsAt(needed, this.#pauses),
      ...needed.map(({ clock }) => clock.lateMs),
      ...roundTripsMs,
    ]
    return delaysMs.reduce((sum, ms) => sum + ms, 0)
  }

  async #call(
    { name: way, db, sent }: Way,
    kind: string,
    how: Kind,
    { bucket, key } = { bucket: kind, key: this.#keyFor(way, kind, how) },
  ): Promise<Call> {
    const { needs, mayWait, make } = how
    const atMs = this.#nowMs - this.#onsetMs
    let sinceMs = this.#nowMs
    const sentBefore = sent.length
    const caller: Caller = {
      ...{ db, bucket, key, cursor: this.#cursor },
      store: async (bucket, key) => {
        const documents = this.#healthyOwners(bucket, key)[0]!.db.documents(bucket)
        await documents.change(key, { set: { count: 1 } })
        sinceMs = this.#nowMs
      },
      shown: (key) => new Promise((resolve) => this.#shown.set(key, resolve)),
      administer: (method, request) =>
        new Promise((resolve) => {
          const { node, clock } = this.#healthy.find(({ name }) => name === way)!
          const deadlineMs = clock.monotonicMs() + limits.defaultTimeoutMs
          ;(node as RotundaNode)[method]({ ...request, deadlineMs } as never, (outcome: object) =>
            resolve({ error: Object(outcome).code ?? Object(outcome).warning }),
          )
        }),
    }
    const { error, sloppy, unordered } = Object(
      await Promise.race([
        make(caller).catch(({ code = '', message }) => ({ error: `${code} ${message}` })),
        this.network.sleep(NO_END_MS).then(() => ({ error: 'it has not ended' })),
      ]),
    )
    const path = pathOf(bucket, key)
    const asked = sent.slice(sentBefore).flatMap(({ to, text }) => (text.endsWith(path) ? to : []))
    const isUnseen = kind === 'put' && asked.length === 0
    const owners = this.#topology.ownersOf(bucket, key, false).map(({ name }) => name)
    const sickOwners = this.#sick.filter(({ name }) => owners.includes(name))
    const meetsSick = (host: SimHost) =>
      this.#sick.includes(host) || (sickOwners.length > 0 && !owners.includes(host.name))
    // Any owner passes the first attempt of an update on to the first one.
    const isPassedOn =
      /^(plain )?update$/.test(kind) &&
      sickOwners.some(({ name }) => name === owners[0]) &&
      !asked.every(meetsSick)
    return {
      ...{ way, kind, atMs, ms: this.#nowMs - sinceMs, mayWait: mayWait === true },
      error: error ?? (isUnseen ? 'the test has seen no attempt of it' : undefined),
      isMarked: sloppy === true || unordered === true,
      needsSickOwner: kind in KINDS && this.#healthyOwners(bucket, key, needs === 'atomic key').length < 2,
      attempts: Math.max(1, asked.filter(meetsSick).length + Number(isPassedOn)),
      delayedMs: this.#delayedMs(asked, sickOwners, sinceMs),
    }
  }

  /** How many of some puts each client sends to each of the sick members. */
  async #shares(ways: readonly Way[]): Promise<number[]> {
    for (const { db, sent } of ways) {
      sent.length = 0
      for (let key = 0; key < SHARE_KEYS; key++) await db.bucket('shares').set(`${key}`, 1)
    }
    return ways.flatMap(({ sent }) =>
      this.#sick.map((host) => sent.filter(({ to, text }) => to === host && text.startsWith('PUT')).length),
    )
  }

  /** Waits until no node avoids a member, and the clients send the sick ones half of their usual puts. */
  async #untilBack(ways: readonly Way[], usual: readonly number[]): Promise<number> {
    const isWell = ({ node }: SimHost) =>
      node?.health().ready && node.measurements().get('members_late') === 0
    for (const sinceMs = this.#nowMs; this.#nowMs - sinceMs <= 57_000;) {
      await this.network.sleep(3_000)
      for (const { db } of ways) await db.bucket('shares').get('0').catch(String)
      if (!this.#cluster.hosts.every(isWell)) continue
      if ((await this.#shares(ways)).every((puts, at) => puts >= usual[at]! >> 1))
        return this.#nowMs - sinceMs
    }
    return Number.POSITIVE_INFINITY
  }
}
