/**
 * Sites that are far apart, and are cut off or lost as a whole. A client in each writes with `local` and `zones`.
 *
 *   own writes   a `local` read shows the last `local` write that its site has acknowledged, unless one of them is sloppy
 *   two zones    a `zones` write is on the disks of two zones when it is acknowledged, and outside a site that is lost
 */
import { encodeAttributes, makeRowKey } from '../../../src/kernel/index.js'
import type { Failure, Found, Written } from '../../../src/node/requests.js'
import { versionsOf } from '../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import type { Excuse } from '../check/excuses.js'
import { ownerZones, SITES, siteOf, zonesHolding } from '../check/site-check.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { ScenarioScheduler } from './scheduler.js'

/** For each site. */
const REQUESTS = 40
const TIMEOUT_MS = 2_000
const BUCKET = Buffer.from(SITES)
const FIXED = {
  bucket: BUCKET,
  attributes: encodeAttributes({ contentType: '', contentEncoding: '', meta: [] }),
  context: undefined,
  operation: undefined,
  preferred: '',
  returnObject: false,
}

/** A key that one client counts up. */
interface Counter {
  readonly key: string
  acknowledged: number
  /** When the acknowledged write began. */
  begunMs: number
  /** False once a write has an unknown outcome: it could still replace a later one. */
  isOpen: boolean
}

export class SiteScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #scheduler: ScenarioScheduler
  readonly #zones: readonly string[]
  /** The keys of acknowledged `zones` writes, and when these began. */
  readonly #spread = new Map<string, number>()
  #keys = 0
  #left: number
  #outages: number

  constructor(deps: ClientWorld, prng: Prng) {
    const { timeline, config, allHosts, fabric } = deps.world
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#scheduler = new ScenarioScheduler(timeline, 'sites')
    this.#zones = [...new Set(deps.world.hosts.map((host) => this.#zoneOf(host)))]
    this.#left = REQUESTS * this.#zones.length
    this.#outages = config.siteOutages
    fabric.setSites(
      new Map(allHosts.map((host) => [host.identity.peerAddress, this.#zoneOf(host)])),
      config.sitesApartMs,
    )
  }

  get isDone(): boolean {
    return this.#left <= 0 && this.#outages === 0
  }

  start(): void {
    const { world } = this.#deps
    for (const zone of this.#zones) this.#goOn(zone, [])
    for (let left = this.#outages; left > 0; left--)
      this.#scheduler.later(world.sometime(this.#prng), () => this.#outage())
  }

  stop(): void {
    this.#scheduler.stop()
  }

  #zoneOf({ name }: SimHost): string {
    return siteOf(name, this.#deps.world.config.sites)
  }

  /** A zone's only copy goes with its disk, and a member that changes its zone takes its copies along. */
  #mayHaveLost(zone: string, sinceMs: number): boolean {
    const { world } = this.#deps
    const hasLost = (host: SimHost) => this.#zoneOf(host) === zone && world.copies.hasLostSince(host, sinceMs)
    return world.hasOtherZones || world.allHosts.some(hasLost)
  }

  #outage(): void {
    const { world, counters } = this.#deps
    const prng = this.#prng
    const zone = prng.pick(this.#zones)
    const site = world.allHosts.filter((host) => this.#zoneOf(host) === zone)
    const forMs = prng.pick([300, 2_000, 8_000])
    this.#outages--
    if (prng.chance(0.5)) {
      this.#scheduler.tell(`site ${zone} is cut off`)
      counters.count('sites cut off')
      world.cutOff(site, true)
      this.#scheduler.later(forMs, () => world.cutOff(site, false))
      return
    }
    this.#scheduler.tell(`site ${zone} is lost`)
    counters.count('sites lost')
    for (const host of site.filter((one) => world.hosts.includes(one) && one.state !== 'off')) {
      host.crash(world.config.durability === 'fsync')
      world.startLater(host, forMs)
    }
    // A change of the members or of N may put all copies into one zone.
    if (!world.hasChanged) for (const key of this.#spread.keys()) this.#mustSurvive(key, [zone])
  }

  #mustSurvive(key: string, lost: readonly string[]): void {
    const { world, violations, counters } = this.#deps
    if (world.isBuffered || world.hasOtherZones) return
    const holding = zonesHolding(world, makeRowKey(BUCKET, Buffer.from(key)), this.#spread.get(key)!)
    counters.count('zones writes checked')
    const fatal = lost.find((zone) => holding.every((other) => other === zone))
    if (fatal !== undefined)
      violations.add('sites', `${key} was written with w=zones, and no disk outside ${fatal} has it`)
  }

  #goOn(zone: string, counters: Counter[]): void {
    const { world } = this.#deps
    const prng = this.#prng
    this.#scheduler.later(
      prng.exponential(prng.pick([0.02, 1.98]) * (world.config.spanMs / REQUESTS)),
      () => {
        if (this.#left-- <= 0) return
        const next = () => this.#goOn(zone, counters)
        const hosts = world.hosts.filter((host) => this.#zoneOf(host) === zone)
        if (hosts.length === 0) return next()
        if (prng.chance(0.25)) return this.#writeToZones(prng.pick(hosts), next)
        if (counters.length > 0 && prng.chance(0.4))
          return this.#read(prng.pick(hosts), prng.pick(counters), next)
        if (counters.at(-1)?.isOpen !== true || prng.chance(0.2))
          counters.push({ key: `${zone}${this.#keys++}`, acknowledged: 0, begunMs: 0, isOpen: true })
        const counter = counters.at(-1)!
        const number = counter.acknowledged + 1
        const sloppy = prng.chance(world.config.sloppiness)
        const begunMs = world.timeline.nowMs
        this.#write(prng.pick(hosts), counter.key, { w: 'local', sloppy, number }, (written) => {
          counter.isOpen = written !== undefined && world.whySloppy(sloppy, written) === undefined
          if (counter.isOpen) Object.assign(counter, { acknowledged: number, begunMs })
          this.#read(prng.pick(hosts), counter, next)
        })
      },
    )
  }

  #writeToZones(host: SimHost, done: () => void): void {
    const { config, timeline } = this.#deps.world
    const key = `z${this.#keys++}`
    const begunMs = timeline.nowMs
    const isApart = () => new Set(this.#ownerZones(host, key)).size > 1
    const wasApart = isApart()
    this.#write(
      host,
      key,
      { w: 'zones', sloppy: this.#prng.chance(config.sloppiness), number: 1 },
      (written) => {
        if (written !== undefined && wasApart && isApart()) {
          this.#spread.set(key, begunMs)
          this.#mustSurvive(key, this.#zones)
        }
        done()
      },
    )
  }

  #ownerZones({ node }: SimHost, key: string): string[] {
    const { sites } = this.#deps.world.config
    return node === undefined ? [] : ownerZones(node.ring(), makeRowKey(BUCKET, Buffer.from(key)), sites)
  }

  #write(
    host: SimHost,
    key: string,
    { number, ...how }: { w: 'local' | 'zones'; sloppy: boolean; number: number },
    done: (written: Written | undefined) => void,
  ): void {
    const kind = number === 1 ? 'put' : 'replace'
    const request = {
      ...FIXED,
      ...how,
      kind,
      key: Buffer.from(key),
      value: Buffer.from(`${number}`),
    } as const
    this.#ask<Written>(
      host,
      `${how.sloppy ? 'sloppy ' : ''}write ${number} of ${key} with w=${how.w}`,
      (deadlineMs, answer) => host.node?.write({ ...request, wallMs: host.timeMs(), deadlineMs }, answer),
      (outcome) => {
        if (outcome !== undefined) this.#deps.counters.count(`${how.w} writes acknowledged`)
        done(outcome)
      },
    )
  }

  #read(host: SimHost, { key, acknowledged, begunMs }: Counter, done: () => void): void {
    const { violations, counters, world } = this.#deps
    const sloppy = this.#prng.chance(world.config.sloppiness)
    const request = { bucket: BUCKET, key: Buffer.from(key), r: 'local', sloppy } as const
    const wasOutdated = world.whyOutdated(1, host)
    this.#ask<Found>(
      host,
      `local read of ${key}`,
      (deadlineMs, answer) => host.node?.get({ ...request, deadlineMs }, answer),
      (found) => {
        // Once a member has changed its zone, this client may write in one site and read in another.
        if (found === undefined || acknowledged === 0 || world.hasOtherZones) return done()
        const excuse = world.whySloppy(sloppy, found) ?? wasOutdated ?? this.#whyLost(host, key, begunMs)
        const judge = (shown: number) => {
          if (shown < acknowledged && excuse === undefined)
            violations.add(
              'sites',
              `a local read of ${key} at ${host.name} shows write ${shown}, after its site acknowledged ${acknowledged}`,
            )
        }
        judge(Math.max(0, ...versionsOf(found.object).live.map(({ value }) => Number(Buffer.from(value)))))
        violations.falsify('sites', [acknowledged - 1], judge, () => excuse)
        if (excuse === undefined) counters.count('local reads checked')
        done()
      },
    )
  }

  /** With two owners in the zone, a write outlasts the loss of one disk. */
  #whyLost(host: SimHost, key: string, sinceMs: number): Excuse | undefined {
    const { world } = this.#deps
    const zone = this.#zoneOf(host)
    const zones = this.#ownerZones(host, key)
    const copies = zones.filter((other) => other === zone).length
    if (copies > 1 && !world.hasChanged && !world.isBuffered) return undefined
    // Without an owner in the zone, `local` is a quorum of all owners.
    const holding = copies === 0 || world.hasChanged ? this.#zones : [zone]
    return holding.some((one) => this.#mayHaveLost(one, sinceMs)) ? "site's only copy" : undefined
  }

  /** The outcome is undefined unless the request succeeded. */
  #ask<Outcome extends { status: 'ok' }>(
    host: SimHost,
    request: string,
    send: (deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void,
    ended: (outcome: Outcome | undefined) => void,
  ): void {
    const { world, counters } = this.#deps
    const what = `${request} at ${host.name}`
    const end = (outcome?: Outcome | Failure) => {
      const result = outcome?.status === 'error' ? outcome.code : outcome?.status
      world.timeline.trace.detail(world.timeline.nowMs, () => `${what}: ${result}`)
      if (result === 'BAD_PARAM') counters.count('site quorums refused')
      ended(outcome?.status === 'ok' ? outcome : undefined)
    }
    this.#caller.ask<Outcome>({ host, what, timeoutMs: TIMEOUT_MS, answered: end, silence: end }, send)
  }
}
