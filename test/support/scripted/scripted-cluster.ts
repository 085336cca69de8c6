/** Real nodes on the simulator's ports, for tests that follow a script. Each call lets virtual time pass until it is done. */
import { encodeAttributes, liveCount } from '../../../src/kernel/index.js'
import type {
  Failure,
  Found,
  QuorumChoice,
  WriteRequest,
  Written,
} from '../../../src/node/1-base/api/requests.js'
import type { NodeOptions, StartFailure } from '../../../src/node/1-base/options.js'
import { RotundaNode } from '../../../src/node/7-assembly/node.js'
import type { Message } from '../../../src/wire/messages.js'
import { Fabric } from '../../generated/sim/fabric.js'
import { SimHost } from '../../generated/sim/host.js'
import { filterMessages } from '../../generated/sim/message-filter.js'
import type { LogLine } from '../../generated/sim/node-ports.js'
import { Prng } from '../../generated/sim/prng.js'
import { Timeline } from '../../generated/sim/timeline.js'
import { Trace } from '../../generated/sim/trace.js'

export const BUCKET = Buffer.from('b')
export const NO_ATTRIBUTES = encodeAttributes({ contentType: '', contentEncoding: '', meta: [] })
const WINDOW_BYTES = 4 * 1024 * 1024
const REQUEST_MS = 5_000

const DEFAULTS = {
  weight: 1,
  partitions: 8,
  durability: 'fsync',
  minFreeBytes: 0,
  cacheBytes: 0,
  gcEveryMs: 200,
  gcAfterMs: 100,
  atomicRestMs: 100,
  exchangeEveryMs: 1_000,
  hearMembersMs: 2_000,
} as const

export class ScriptedCluster {
  readonly hosts: readonly SimHost[]
  /** Read at each start. */
  options: Partial<NodeOptions>
  /** The names of the hosts whose directories were set aside, as `runNode` does it. */
  readonly setAside: string[] = []
  /** Those of them that hold writes which no member has. */
  readonly unmerged: string[] = []
  /** True from the end of a node until its start on an empty directory. */
  isSettingAside = false
  /** Unless it is set, a bug that a node has contained fails the test. */
  expectsBugs = false
  readonly ended: StartFailure[] = []
  /** By host name. Read at each start. */
  readonly zones = new Map<string, string>()
  /** Options of single hosts, by their name. Read at each start. */
  readonly optionsOf = new Map<string, Partial<NodeOptions>>()
  readonly #lines: LogLine[] = []
  readonly #timeline: Timeline
  readonly #fabric: Fabric
  readonly #makeHost: (name: string, machine?: string, draws?: string) => SimHost

  /** The hosts are n1, n2 and so on. None runs yet. */
  constructor(size: number, options: Partial<NodeOptions> = {}, seed = 'scripted') {
    const prng = new Prng(seed)
    this.options = options
    this.#timeline = new Timeline(prng.split('timeline'), new Trace(false))
    this.#fabric = new Fabric(this.#timeline, prng.split('network'), {
      linkProfile: { minMs: 0.2, meanMs: 1, dropChance: 0, repeatChance: 0, overtakeChance: 0 },
      patienceMs: 3_000,
      ...{
        dataWindowBytes: 8 * WINDOW_BYTES,
        congestedBytes: WINDOW_BYTES,
        controlWindowBytes: WINDOW_BYTES,
      },
    })
    const watcher = {
      log: (line: LogLine) => {
        this.#lines.push(line)
        if (line.event === 'bug' && !this.expectsBugs) throw new Error(`${line.node}: ${line.fields?.error}`)
      },
      ended: (host: SimHost, failure: StartFailure) => this.#ended(host, failure),
      crashed: ({ name }: SimHost, reason: string) => {
        throw new Error(`${name}: ${reason}`)
      },
      memoryLost: () => {},
      dataLost: () => {},
      disk: () => ({ written: () => {} }),
    }
    this.#makeHost = (name, machine = name, draws = machine) => {
      const where = machine.replace('/', '-core')
      const identity = { name, address: `${where}:7400`, peerAddress: `${where}:7500` }
      const host: SimHost = new SimHost(
        identity,
        this.#fabric,
        prng.split(draws),
        watcher,
        (ports, current, join) => {
          const zone = this.zones.get(name) ?? ''
          return new RotundaNode(ports, {
            ...current,
            ...DEFAULTS,
            zone,
            join,
            isUnknown: host.ups === 0,
            ...this.options,
            ...this.optionsOf.get(name),
          })
        },
      )
      return host
    }
    this.hosts = Array.from({ length: size }, (_, at) => this.#makeHost(`n${at + 1}`))
  }

  /** A whole cluster of the first `members` hosts. */
  static formed(size: number, options: Partial<NodeOptions> = {}, members = size): ScriptedCluster {
    const cluster = new ScriptedCluster(size, options)
    const hosts = cluster.hosts.slice(0, members)
    cluster.start(hosts, hosts)
    cluster.settle(hosts)
    return cluster
  }

  /** As `formed`, with a host for each letter of `zones`. Zones are `farMs` apart, one way. */
  static inSites(
    zones: string,
    farMs: number,
    options: Partial<NodeOptions> = {},
    members = zones.length,
  ): ScriptedCluster {
    const cluster = new ScriptedCluster(zones.length, options)
    for (const [at, { name }] of cluster.hosts.entries()) cluster.zones.set(name, zones[at]!)
    cluster.#fabric.setSites(
      new Map(cluster.hosts.map(({ identity }, at) => [identity.peerAddress, zones[at]!])),
      farMs,
    )
    const hosts = cluster.hosts.slice(0, members)
    cluster.start(hosts, hosts)
    cluster.settle(hosts)
    return cluster
  }

  /** A further process of a member. It is not among `hosts`, and does not run yet. */
  makeCore({ name }: SimHost, number: number): SimHost {
    return this.#makeHost(`${name}/${number}`)
  }

  /** A machine with an empty disk. It is not among `hosts`, and does not run yet. */
  makeMachine(name: string, machine: string): SimHost {
    return this.#makeHost(name, machine, `another ${machine}`)
  }

  /** A machine at another address, with a snapshot of this one's disk. It is not among `hosts`, and does not run yet. */
  makeCopy({ name, disk }: SimHost): SimHost {
    const copy = this.#makeHost(name, `copy-of-${name}`)
    copy.disk.restore(disk.snapshot())
    return copy
  }

  site(zone: string): SimHost[] {
    return this.hosts.filter(({ name }) => this.zones.get(name) === zone)
  }

  start(hosts: readonly SimHost[], listed: readonly SimHost[] = this.hosts): void {
    for (const host of hosts) host.start(listed.map(({ identity }) => identity.peerAddress))
  }

  kill(hosts: readonly SimHost[]): void {
    for (const host of hosts) host.crash(false)
  }

  cut(one: readonly SimHost[], other: readonly SimHost[], isCut = true): void {
    for (const { identity: left } of one)
      for (const { identity: right } of other) {
        this.#fabric.setCut(left.peerAddress, right.peerAddress, isCut)
        this.#fabric.setCut(right.peerAddress, left.peerAddress, isCut)
      }
  }

  /** Takes the messages off the wire for which `takes` is true. It may `send` them later, or twice. */
  filter(takes?: (message: Message, from: SimHost, to: SimHost, send: () => void) => boolean): void {
    const at = (address: string) => this.hosts.find(({ identity }) => identity.peerAddress === address)!
    filterMessages(
      this.#fabric,
      takes && ((message, from, to, send) => takes(message, at(from), at(to), send)),
    )
  }

  /** For tests that need single events or timers. */
  get timeline(): Timeline {
    return this.#timeline
  }

  /** For faults of single links. */
  get fabric(): Fabric {
    return this.#fabric
  }

  wait(ms: number): void {
    this.#timeline.runUntil(this.#timeline.nowMs + ms)
  }

  until(what: string, holds: () => boolean, withinMs = 90_000): void {
    for (const untilMs = this.#timeline.nowMs + withinMs; !holds(); this.wait(50))
      if (this.#timeline.nowMs > untilMs)
        throw new Error(
          `not ${what}: ${JSON.stringify(this.hosts.map(({ node }) => node?.health().reasons))}`,
        )
  }

  settle(hosts = this.hosts): void {
    this.until('settled', () => this.isSettled(hosts))
  }

  /** True if these are ready, complete and the only members, and nothing moves. */
  isSettled(hosts = this.hosts): boolean {
    return hosts.every(({ node }) => {
      if (node?.health().ready !== true) return false
      const { members, transfers } = node.cluster()
      const whole = members.filter(({ status, incomplete }) => status === 'member' && !incomplete)
      return transfers === 0 && whole.length === hosts.length
    })
  }

  /** The names of the hosts that have logged this event, sorted. */
  logged(event: string): string[] {
    return [...new Set(this.linesOf(event).map(({ node }) => node))].sort()
  }

  linesOf(event: string): LogLine[] {
    return this.#lines.filter((line) => line.event === event)
  }

  ask<Outcome>(
    host: SimHost,
    request: (node: RotundaNode, deadlineMs: number, done: (outcome: Outcome | Failure) => void) => void,
  ): Outcome | Failure {
    let outcome: Outcome | Failure | undefined
    host.process!.enter('request', () =>
      request(host.node as RotundaNode, host.clock.monotonicMs() + REQUEST_MS, (answer) => {
        outcome = answer
      }),
    )
    this.#timeline.runUntil(this.#timeline.nowMs + 2 * REQUEST_MS, () => outcome !== undefined)
    if (outcome === undefined) throw new Error(`${host.name} did not answer`)
    return outcome
  }

  /** Throws unless it is acknowledged. */
  write(
    host: SimHost,
    kind: 'put' | 'delete',
    key: string,
    w: QuorumChoice = 'all',
    more: Partial<WriteRequest> = {},
  ): Written {
    const value = Buffer.from(kind === 'put' ? key : '')
    const fixed = { context: undefined, operation: undefined, preferred: '', returnObject: false, wallMs: 1 }
    const request = {
      ...fixed,
      bucket: BUCKET,
      key: Buffer.from(key),
      kind,
      value,
      attributes: NO_ATTRIBUTES,
      w,
    }
    const outcome = this.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...request, ...more, deadlineMs }, done),
    )
    if (outcome.status !== 'ok') throw new Error(`the ${kind} of ${key} failed with ${outcome.code}`)
    return outcome
  }

  /** Whether the key has a value, or the code of the failure. */
  has(host: SimHost, key: string, r: QuorumChoice = 'all'): boolean | string {
    const request = { bucket: BUCKET, key: Buffer.from(key), r }
    const outcome = this.ask<Found>(host, (node, deadlineMs, done) =>
      node.get({ ...request, deadlineMs }, done),
    )
    if (outcome.status !== 'ok') return outcome.code
    return outcome.object !== undefined && liveCount(outcome.object) > 0
  }

  #ended(host: SimHost, failure: StartFailure): void {
    if (failure.kind !== 'superseded') return void this.ended.push(failure)
    this.setAside.push(host.name)
    if (failure.unmerged) this.unmerged.push(host.name)
    host.disk.wipe()
    this.isSettingAside = true
    this.#timeline.after(50, 'start again', () => {
      this.isSettingAside = false
      if (host.state === 'off') host.start(failure.join ?? host.seeds)
    })
  }
}
