/** Plays one state: a healthy majority beside sick members, with every kind of call by every way to connect. */
import type { Client, ClientOptions } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { Topology } from '../../../src/client/transport/topology.js'
import { limits } from '../../../src/common/limits.js'
import type { RotundaNode } from '../../../src/node/node.js'
import { topologyOf } from '../../../src/server/websocket/operations.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { DISASTERS, type Fault } from '../sim/faults.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { FLOOR_BYTES } from '../verdicts/states.js'
import { type Caller, KINDS, type Kind, LISTED, OPERATOR_KINDS, WATCHED, watchUntilReady } from './calls.js'
import { CLIENTS, ClientNetwork, pathOf } from './client-network.js'
import { cureOf, PAUSING, SICKNESSES, SLOWING_CLIENTS } from './sicknesses.js'

export interface State {
  readonly seed: number
  /** A letter for each member. The clients are in zone a. */
  readonly zones: string
  /** For each sick member. If all members have faults, all count as healthy. */
  readonly faults: readonly (readonly string[])[]
  /** All calls are for keys with two sick owners, which are otherwise rare. */
  readonly isAtSickOwners?: true
}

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
  /** A member that it needs may have paused, or the client's link to one was slow. */
  readonly mayBeDelayed: boolean
}

export interface Played {
  readonly story: string
  readonly calls: readonly Call[]
  /** From the end of the faults until the members had their share of calls. Infinity after a minute. */
  readonly backMs: number
}

export const ONSET_MS = 10_000
const FAULT_MS = 20_000
const CALL_EVERY_MS = 250
const NO_END_MS = 8_000
const SITES_APART_MS = 5
const SHARE_KEYS = 20

export function drawState(seed: number): State {
  const prng = new Prng(`state ${seed}`)
  const zones = prng.pick(['aaa', 'aaa', 'aaa', 'abc', 'aaaaa', 'aaaaa', 'aabbc'])
  // The guarantees allow one disk to lose data.
  const disaster = prng.pick(DISASTERS)
  const names = Object.keys(SICKNESSES).filter((name) => !DISASTERS.includes(name as Fault))
  const draw = (among: string[]) => prng.shuffled(among).slice(0, prng.pick([1, 1, 2, 2, 3]))
  const first = draw([...names, disaster])
  if (zones.length === 3 || prng.chance(0.4)) return { seed, zones, faults: [first] }
  return { seed, zones, faults: [first, prng.chance(0.5) && !first.includes(disaster) ? first : draw(names)] }
}

/** Two of five members are slow enough to use up a call's time, yet too quick to count as down. */
export function drawSickOwners(seed: number): State {
  const prng = new Prng(`sick owners ${seed}`)
  const slow = Object.keys(SICKNESSES).filter((name) => /delay|disk-|late|loss-|pauses|starved/.test(name))
  const draw = () => prng.shuffled(slow).slice(0, prng.whole(1, 2))
  return { seed, zones: 'aaaaa', faults: [draw(), draw()], isAtSickOwners: true }
}

/** Such as `aaaaa:hung-disk,pause+loss-5`. */
export function stateNamed(name: string): State {
  const [zones, members] = name.split(':')
  const faults = members?.split(',').map((member) => member.split('+')) ?? []
  const unknown = faults.flat().find((fault) => !(fault in SICKNESSES))
  if (unknown !== undefined) throw new Error(`${unknown} is not among ${Object.keys(SICKNESSES).join(', ')}`)
  return { seed: 1, zones: zones!, faults }
}

export function play(state: State): Promise<Played> {
  const scene = new Scene(state)
  return scene.network.run(scene.play())
}

interface Way {
  readonly name: string
  readonly db: Client
  /** Its requests since this was emptied. */
  readonly sent: { readonly to: SimHost; readonly text: string }[]
}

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
    const all = [...this.#sick, ...this.#healthy]
    // With one address, it has its topology from a sick member.
    const socket = this.#open('websocket', this.#prng.chance(0.5) ? all : all.slice(0, 1), {})
    const http = this.#open('http', all, { transport: 'http' })
    await this.#prepare([socket, http, ...this.#pinned])
    const usual = await this.#shares([socket, http])

    this.#onsetMs = this.#nowMs
    const [cluster, healthy, prng, untilMs] = [
      this.#cluster,
      this.#healthy,
      this.#prng,
      this.#nowMs + FAULT_MS,
    ]
    const patients = this.#sick.map((host) => ({
      cluster,
      host,
      healthy,
      prng,
      untilMs: untilMs + NO_END_MS,
    }))
    const cures = patients.map(cureOf)
    const stories = patients.map((patient, at) => {
      const told = this.#state.faults[at]!.map((name) => `${name} ${SICKNESSES[name]!(patient) ?? ''}`.trim())
      return `${patient.host.name} has ${told.join(', ')}`
    })
    const calls = await Promise.all([
      this.#keepCalling([socket], KINDS, untilMs),
      this.#keepCalling([http], KINDS, untilMs),
      this.#keepCalling(this.#pinned, { ...KINDS, ...OPERATOR_KINDS }, untilMs),
    ])
    await this.network.sleep(untilMs + NO_END_MS - this.#nowMs)
    for (const cure of cures) cure()
    const backMs = await this.#untilBack([socket, http], usual)
    const [bug] = cluster.linesOf('bug')
    if (bug !== undefined) throw new Error(JSON.stringify(bug))
    return { story: `${this.#state.zones}: ${stories.join('; ')}`, calls: calls.flat(), backMs }
  }

  #open(name: string, hosts: readonly SimHost[], options: ClientOptions): Way {
    const sent: Way['sent'] = []
    const platform = this.network.platform((to, text) => sent.push({ to, text }))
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

  #has(host: SimHost, sickness: RegExp): boolean {
    return this.#state.faults[this.#sick.indexOf(host)]?.some((name) => sickness.test(name)) === true
  }

  async #call(
    { name: way, db, sent }: Way,
    kind: string,
    { needs, isFresh, mayWait, make }: Kind,
  ): Promise<Call> {
    let key = `${way}-${isFresh || this.#prng.chance(0.5) ? this.#keys++ : 'cached'}`
    const lacksMajority = () => this.#healthyOwners(kind, key, needs === 'atomic key').length < 2
    while (needs !== undefined && lacksMajority()) key += '+'
    // The sick members may share no partition.
    while (this.#state.isAtSickOwners && kind in KINDS && !lacksMajority() && key.length < 60) key += '+'
    const atMs = this.#nowMs - this.#onsetMs
    let sinceMs = this.#nowMs
    const sentBefore = sent.length
    const caller: Caller = {
      ...{ db, bucket: kind, key, cursor: this.#cursor },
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
    const path = pathOf(kind, key)
    const asked = sent.slice(sentBefore).flatMap(({ to, text }) => (text.endsWith(path) ? to : []))
    const isUnseen = kind === 'put' && asked.length === 0
    const owners = this.#topology.ownersOf(kind, key, false).map(({ name }) => name)
    const sickOwners = this.#sick.filter(({ name }) => owners.includes(name))
    const meetsSick = (host: SimHost) =>
      this.#sick.includes(host) || (sickOwners.length > 0 && !owners.includes(host.name))
    return {
      ...{ way, kind, atMs, ms: this.#nowMs - sinceMs, mayWait: mayWait === true },
      error: error ?? (isUnseen ? 'the test has seen no attempt of it' : undefined),
      isMarked: sloppy === true || unordered === true,
      needsSickOwner: kind in KINDS && lacksMajority(),
      attempts: Math.max(1, asked.filter(meetsSick).length),
      mayBeDelayed:
        [...asked, ...sickOwners].some((host) => this.#has(host, PAUSING)) ||
        asked.some((host) => this.#has(host, SLOWING_CLIENTS)),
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
    for (const sinceMs = this.#nowMs; this.#nowMs - sinceMs <= 57_000; ) {
      await this.network.sleep(3_000)
      for (const { db } of ways) await db.bucket('shares').get('0').catch(String)
      if (!this.#cluster.hosts.every(isWell)) continue
      if ((await this.#shares(ways)).every((puts, at) => puts >= usual[at]! >> 1))
        return this.#nowMs - sinceMs
    }
    return Number.POSITIVE_INFINITY
  }
}
