/**
 * Copies of running members are started beside them. While clients work, the copies either reach the originals, and
 * must end, or form a staging cluster that meets production later. No original may end, and no write of a copy may
 * reach production.
 *
 * A copy that finds its original unreachable takes its place, by design, and the guarantees do not cover reads
 * meanwhile. So such cases, and halves that remove each other, are played after the last check.
 */
import type { StartFailure } from '../../../../src/node/1-base/options.js'
import { BUCKET, type ClientWorld } from '../caller.js'
import type { RunUntil } from '../final-phase.js'
import { type HostWatcher, type NodeMaker, SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { ask } from './join-leave.js'
import { ScenarioScheduler } from './scheduler.js'

const LOOK_MS = 250
/** A node is established after this much calm. */
const CALM_MS = 4_000
/** The deadline of each step. */
const STEP_MS = 60_000
/** Long enough for every refused node to have dialled several times. */
const STAND_OFF_MS = 25_000

export class CloneScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #make: NodeMaker
  readonly #scheduler: ScenarioScheduler
  readonly #ends = new Map<SimHost, StartFailure>()
  #clones: SimHost[] = []
  #made = 0
  isDone = false
  /** Faults and the operator's acts must wait while this is set. */
  needsCalm = true
  /** The way between staging and production is open. */
  haveMet = false

  constructor(deps: ClientWorld, prng: Prng, make: NodeMaker) {
    this.#deps = deps
    this.#prng = prng
    this.#make = make
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'cloner')
  }

  start(): void {
    const { clones } = this.#deps.world.config
    const play = () => (clones === 'staging' ? this.#startStaging() : this.#startBeside())
    this.#whenCalm(play)
  }

  stop(): void {
    this.#scheduler.stop()
    this.#switchOff()
  }

  /** Waits until all members are established. */
  #whenCalm(play: () => void, calmForMs = 0): void {
    const { world } = this.#deps
    const reachesAll = ({ node }: SimHost) =>
      node!
        .cluster()
        .members.every(({ status, liveness }) => status === 'removed' || /self|up/.test(liveness))
    const isCalm = world.fabric.isWhole && world.isWhole() && world.hosts.every(reachesAll)
    if (isCalm && calmForMs >= CALM_MS) play()
    else this.#scheduler.later(LOOK_MS, () => this.#whenCalm(play, isCalm ? calmForMs + LOOK_MS : 0))
  }

  #startBeside(): void {
    const { world, counters } = this.#deps
    const count = this.#prng.pick([1, world.hosts.length, this.#prng.whole(1, world.hosts.length)])
    this.#clone(this.#prng.shuffled(world.hosts).slice(0, count), 'with a way to the originals')
    for (const clone of this.#clones)
      this.#scheduler.later(this.#prng.between(0, 1_500), () => this.#boot(clone))
    const untilMs = world.timeline.nowMs + STEP_MS
    const look = (): void => {
      const left = this.#clones.filter((clone) => this.#ends.get(clone)?.kind !== 'clone')
      if (left.length > 0 && world.timeline.nowMs < untilMs) return this.#scheduler.later(LOOK_MS, look)
      for (const clone of left)
        this.#violated(
          `the copy of ${clone.name} did not end as a clone: ${this.#ends.get(clone)?.message ?? clone.state}`,
        )
      counters.count('clones that ended', this.#clones.length)
      this.needsCalm = false
      this.isDone = true
    }
    look()
  }

  /** Faults go on in production. The copies meet it through their seeds, which they dial when a member is missing. Those also name hosts that join later. */
  #startStaging(): void {
    const { world, counters } = this.#deps
    const originals = [...world.hosts]
    this.#clone(originals, 'without a way to the originals')
    this.#cut(this.#clones, world.allHosts, true)
    for (const clone of this.#clones) this.#boot(clone, [...originals, ...world.reserve])
    this.needsCalm = false
    const open = (): void => {
      if (!this.#clones.every(({ node }) => node?.health().ready)) return this.#scheduler.later(LOOK_MS, open)
      this.#scheduler.later(CALM_MS, () => meet())
    }
    const meet = (waitedMs = 0): void => {
      // A copy is ready before it dials its seeds. Until it has met another, it looks like a member that has moved.
      if (this.#clones.length > 1 && !this.#clones.every(hasPeer) && waitedMs < STEP_MS)
        return this.#scheduler.later(LOOK_MS, () => meet(waitedMs + LOOK_MS))
      for (const clone of this.#clones) this.#writeAt(clone)
      this.#scheduler.tell('a copy is killed, and the way between staging and production opens')
      counters.count('staging clusters that met production')
      this.#prng.pick(this.#clones).crash(false)
      this.#cut(this.#clones, world.allHosts, false)
      this.haveMet = true
      this.#keepApart()
      this.#scheduler.later(STAND_OFF_MS, () => {
        this.isDone = true
      })
    }
    open()
  }

  /** A link would pass gossip between the two clusters. */
  #keepApart(): void {
    const isCopy = (address: string) => this.#clones.some(({ identity }) => identity.peerAddress === address)
    for (const { name, node, state } of this.#deps.world.hosts) {
      const members = state === 'up' ? node!.cluster().members : []
      const copy = members.find(({ peerAddress, liveness }) => liveness === 'up' && isCopy(peerAddress))
      if (copy !== undefined) this.#violated(`${name} is linked with the staging copy of ${copy.name}`)
    }
    this.#scheduler.later(LOOK_MS, () => this.#keepApart())
  }

  /** The checkers report this value if it ever shows in production. */
  #writeAt({ process, node, clock }: SimHost): void {
    const [key = 'k1'] = this.#deps.ledger.keys.keys()
    const request = {
      ...{ bucket: Buffer.from(BUCKET), key: Buffer.from(key), value: Buffer.from('staging') },
      ...{ kind: 'put' as const, context: undefined, attributes: new Uint8Array(0), operation: undefined },
      ...{ sloppy: true, preferred: '', returnObject: false },
      ...{ wallMs: clock.wallMs(), deadlineMs: clock.monotonicMs() + 5_000 },
    }
    process?.enter('staging write', () => node?.write(request, () => {}))
  }

  /** Plays one of the cases that leave the cluster changed. */
  finish(runUntil: RunUntil): void {
    const { world, counters } = this.#deps
    const within = (ms: number, done: () => boolean) => runUntil(world.timeline.nowMs + ms, done)
    if (world.hosts.length < 3 || !world.hosts.every((host) => world.isMainProcess(host))) return
    const ending = this.#prng.pick(['reclaimed', 'replaced', 'split'] as const)
    counters.count(`identity ${ending}`)
    world.onEnded = (host, failure) => this.#ends.set(host, failure)
    within(CALM_MS, () => false)
    const [first, ...others] = this.#prng.shuffled(world.hosts) as [SimHost, ...SimHost[]]
    if (ending === 'reclaimed') this.#reclaim(first, others, within)
    else if (ending === 'replaced') this.#replace(first, within)
    else this.#split([first, ...others.slice(0, this.#prng.below(others.length))], within)
    for (const host of world.hosts)
      if (host.state !== 'up' && (ending !== 'replaced' || host !== first))
        this.#violated(`${host.name} has ended: ${this.#ends.get(host)?.message}`)
  }

  /** One member is cut off with a copy, and admits it. The original keeps its place. */
  #reclaim(original: SimHost, others: readonly SimHost[], within: Within): void {
    const { world } = this.#deps
    const [fooled] = others as [SimHost]
    const [clone] = this.#clone([original], `which reaches only ${fooled.name}`) as [SimHost]
    const rest = world.hosts.filter((host) => host !== fooled)
    this.#cut([clone, fooled], rest, true)
    this.#boot(clone)
    this.#expect(
      within,
      'the copy was not admitted',
      () => addressOf(fooled, original) === clone.identity.peerAddress,
    )
    this.#cut([clone, fooled], rest, false)
    const isBack = () =>
      world.hosts.every((host) => addressOf(host, original) === original.identity.peerAddress)
    this.#expect(
      within,
      `${original.name} is not back`,
      () => clone.state === 'off' && world.isWhole() && isBack(),
    )
  }

  /** A frozen member is replaced by a copy of its directory. It must end when it wakes. */
  #replace(original: SimHost, within: Within): void {
    const { world } = this.#deps
    const rest = world.hosts.filter((host) => host !== original)
    original.pause()
    this.#cut([original], rest, true)
    const [clone] = this.#clone([original], 'whose original is frozen') as [SimHost]
    this.#boot(clone)
    // A member may hear of the copy by gossip and still hold its link with the original, which could then come back.
    const linked = () => clone.node?.cluster().members.filter(({ liveness }) => liveness === 'up') ?? []
    this.#expect(within, 'the copy was not admitted', () => linked().length === rest.length)
    within(this.#prng.between(0, STAND_OFF_MS), () => false)
    this.#cut([original], rest, false)
    original.resume()
    this.#expect(within, `${original.name} was replaced and goes on`, () => original.state === 'off')
    within(CALM_MS, () => false)
    if (clone.state !== 'up') this.#violated(`the successor has ended: ${this.#ends.get(clone)?.message}`)
  }

  /** Each side of a partition removes the other. Both must report it, and neither may end, also when a node restarts. */
  #split(side: readonly SimHost[], within: Within): void {
    const { world } = this.#deps
    const rest = world.hosts.filter((host) => !side.includes(host))
    this.#cut(side, rest, true)
    within(STAND_OFF_MS, () => false)
    for (const [[asked], removed] of [
      [side, rest],
      [rest, side],
    ] as const)
      for (const { name } of removed) {
        let isRecorded: boolean | undefined
        ask(world, asked!, { kind: 'remove', member: name, force: true }, (recorded) => {
          isRecorded = recorded
        })
        within(STEP_MS, () => isRecorded !== undefined)
        if (!isRecorded) return
      }
    within(CALM_MS, () => false)
    this.#cut(side, rest, false)
    const reports = ({ node }: SimHost) => node?.cluster().refused.some(({ why }) => why === 'split') === true
    this.#expect(within, 'the split is not reported', () => world.hosts.every(reports))
    const restarted = this.#prng.pick(world.hosts)
    restarted.crash(false)
    within(this.#prng.between(0, STAND_OFF_MS), () => false)
    world.start(restarted)
    within(STAND_OFF_MS, () => false)
  }

  #expect(within: Within, otherwise: string, done: () => boolean): void {
    if (!within(STEP_MS, done)) this.#violated(`after ${STEP_MS} ms ${otherwise}`)
  }

  #violated(sentence: string): void {
    if (!this.#deps.violations.any) this.#deps.violations.add('identity', sentence)
  }

  #clone(originals: readonly SimHost[], how: string): readonly SimHost[] {
    this.#scheduler.tell(`copies of ${originals.map(({ name }) => name)} are made, ${how}`)
    this.#deps.counters.count('clones started')
    this.#clones = originals.map(({ name, disk, clock, identity }) => {
      const where = `copy${++this.#made}`
      const moved = { ...identity, address: `${where}:7400`, peerAddress: `${where}:7500` }
      const clone = new SimHost(
        moved,
        this.#deps.world.fabric,
        this.#prng.split(where),
        this.#watcher(name),
        this.#make,
      )
      clone.disk.restore(disk.snapshot())
      clone.clock.jump(clock.wallMs() - clone.clock.wallMs())
      return clone
    })
    return this.#clones
  }

  #boot(clone: SimHost, furtherSeeds: readonly SimHost[] = []): void {
    clone.start([...this.#clones, ...furtherSeeds].map(({ identity }) => identity.peerAddress))
  }

  #switchOff(): void {
    for (const clone of this.#clones) clone.crash(false)
    this.#clones = []
  }

  #cut(some: readonly SimHost[], others: readonly SimHost[], isCut: boolean): void {
    const { fabric } = this.#deps.world
    for (const { identity: one } of some)
      for (const { identity: other } of others) {
        fabric.setCut(one.peerAddress, other.peerAddress, isCut)
        fabric.setCut(other.peerAddress, one.peerAddress, isCut)
      }
  }

  /** The disks of copies are not checked. */
  #watcher(name: string): HostWatcher {
    const { world, violations } = this.#deps
    return {
      log: ({ timeMs, event, fields }) =>
        world.timeline.trace.detail(timeMs, () => `copy of ${name} ${event} ${JSON.stringify(fields ?? {})}`),
      ended: (host, failure) => {
        this.#scheduler.tell(`the copy of ${name} gave up (${failure.kind})`)
        this.#ends.set(host, failure)
      },
      crashed: (_, reason) => violations.add('crash', `the copy of ${name}: ${reason}`),
      memoryLost: () => {},
      dataLost: () => {},
      disk: () => ({ written: () => {} }),
    }
  }
}

type Within = (ms: number, done: () => boolean) => boolean

function hasPeer({ node }: SimHost): boolean {
  return node?.cluster().members.some(({ liveness }) => liveness === 'up') === true
}

/** The peer address that `host` knows for the member. */
function addressOf(host: SimHost, member: SimHost): string | undefined {
  return host.node?.cluster().members.find(({ name, status }) => name === member.name && status !== 'removed')
    ?.peerAddress
}
