/**
 * Sites that are far apart, and are cut off or lost as a whole. A client in each writes with `local` and `zones`.
 *
 *   own writes   a `local` read shows the last `local` write that its site has acknowledged, unless one of them is sloppy
 *   two zones    a `zones` write is on the disks of two zones when it is acknowledged, and outside a site that is lost
 */
import { encodeAttributes } from '../../../../src/kernel/index.js'
import type { Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import type { Excuse } from '../check/excuses.js'
import { isOneZone, layoutOf, ownersOf, SITES, siteOf, zoneOf, zonesHolding } from '../check/site-check.js'
import { engineKeyIn, type Spread, spreadOf, whyMayMiss } from '../check/spread.js'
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

/** How things stood when a write began. */
interface Beginning {
  readonly begunMs: number
  readonly layout: string | undefined
  /** Of the node that was asked. */
  readonly zone: string
}

/** A key that one client counts up. */
interface Counter {
  readonly key: string
  /** The last write that was acknowledged. */
  last?: Beginning & { readonly number: number; readonly spread: Spread | undefined }
  /** False once a write has an unknown outcome: it could still replace a later one. */
  isOpen: boolean
}

export class SiteScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #scheduler: ScenarioScheduler
  readonly #zones: readonly string[]
  /** The keys of acknowledged `zones` writes. */
  readonly #inZones = new Map<string, Beginning>()
  #keys = 0
  #left: number
  #outages: number

  constructor(deps: ClientWorld, prng: Prng) {
    const { timeline, config, allHosts, fabric } = deps.world
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#scheduler = new ScenarioScheduler(timeline, 'sites')
    this.#zones = [...new Set(deps.world.hosts.map((host) => this.#siteOf(host)))]
    this.#left = REQUESTS * this.#zones.length
    this.#outages = config.siteOutages
    fabric.setSites(
      new Map(allHosts.map((host) => [host.identity.peerAddress, this.#siteOf(host)])),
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

  #siteOf({ name }: SimHost): string {
    return siteOf(name, this.#deps.world.config.sites)
  }

  #beginning(host: SimHost): Beginning {
    const { world } = this.#deps
    return { begunMs: world.timeline.nowMs, layout: layoutOf(world), zone: zoneOf(world, host) }
  }

  #hasMoved({ layout }: Beginning): boolean {
    return layout === undefined || layout !== layoutOf(this.#deps.world)
  }

  /** A member that changes its zone takes its copies along. Writes from after that change are judged again. */
  #mayHaveOtherZones(beginning: Beginning): boolean {
    return this.#deps.world.hasOtherZones && this.#hasMoved(beginning)
  }

  #outage(): void {
    const { world, counters } = this.#deps
    const prng = this.#prng
    const zone = prng.pick(this.#zones)
    const site = world.allHosts.filter((host) => this.#siteOf(host) === zone)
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
    if (!world.hasChanged) for (const key of this.#inZones.keys()) this.#mustSurvive(key, [zone])
  }

  #mustSurvive(key: string, lost: readonly string[]): void {
    const { world, violations, counters } = this.#deps
    const beginning = this.#inZones.get(key)!
    if (world.isBuffered || this.#mayHaveOtherZones(beginning) || isOneZone(world)) return
    const holding = zonesHolding(world, engineKeyOf(key), beginning.begunMs)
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
        const hosts = world.hosts.filter((host) => zoneOf(world, host) === zone)
        if (hosts.length === 0) return next()
        if (prng.chance(0.25)) return this.#writeToZones(prng.pick(hosts), next)
        if (counters.length > 0 && prng.chance(0.4))
          return this.#read(prng.pick(hosts), prng.pick(counters), next)
        if (counters.at(-1)?.isOpen !== true || prng.chance(0.2))
          counters.push({ key: `${zone}${this.#keys++}`, isOpen: true })
        const counter = counters.at(-1)!
        const number = (counter.last?.number ?? 0) + 1
        const sloppy = prng.chance(world.config.sloppiness)
        const host = prng.pick(hosts)
        const beginning = this.#beginning(host)
        this.#write(host, counter.key, { w: 'local', sloppy, number }, (written) => {
          counter.isOpen = written !== undefined && !world.whySloppy(sloppy, written)
          if (counter.isOpen)
            counter.last = { ...beginning, number, spread: spreadOf(world, nameOf(counter.key), written!) }
          this.#read(prng.pick(hosts), counter, next)
        })
      },
    )
  }

  #writeToZones(host: SimHost, done: () => void): void {
    const { world } = this.#deps
    const { config } = world
    const key = `z${this.#keys++}`
    const beginning = this.#beginning(host)
    const isApart = () =>
      new Set(ownersOf(world, host, engineKeyOf(key)).map((one) => zoneOf(world, one))).size > 1
    const wasApart = isApart()
    this.#write(
      host,
      key,
      { w: 'zones', sloppy: this.#prng.chance(config.sloppiness), number: 1 },
      (written) => {
        if (written !== undefined && wasApart && isApart()) {
          this.#inZones.set(key, beginning)
          this.#mustSurvive(key, ['a', 'b', 'c'])
        }
        done()
      },
    )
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

  #read(host: SimHost, { key, last }: Counter, done: () => void): void {
    const { violations, counters, world } = this.#deps
    const sloppy = this.#prng.chance(world.config.sloppiness)
    const request = { bucket: BUCKET, key: Buffer.from(key), r: 'local', sloppy } as const
    const wasOutdated = world.whyOutdated(1, host, engineKeyOf(key))
    const { begunMs, zone } = this.#beginning(host)
    last?.spread?.look()
    this.#ask<Found>(
      host,
      `local read of ${key}`,
      (deadlineMs, answer) => host.node?.get({ ...request, deadlineMs }, answer),
      (found) => {
        if (found === undefined || last?.zone !== zone || this.#mayHaveOtherZones(last)) return done()
        const acknowledged = last.number
        const mayBeOld = world.whySloppy(sloppy, found) ?? wasOutdated
        const read = { begunMs, mayBeOld, isBelowMajority: true }
        const excuse = whyMayMiss(last.spread, read, this.#whyLost(host, key, last))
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
        if (excuse === undefined && world.hasOtherZones)
          counters.count('local reads checked after a change of zones')
        done()
      },
    )
  }

  /** With two owners in the zone, a write outlasts the loss of one disk. After a move, any host may have had the copy. */
  #whyLost(host: SimHost, key: string, write: Beginning): Excuse | undefined {
    const { world } = this.#deps
    const hasMoved = this.#hasMoved(write)
    const owners = ownersOf(world, host, engineKeyOf(key))
    const local = owners.filter((owner) => zoneOf(world, owner) === write.zone)
    if (local.length > 1 && !hasMoved && !world.isBuffered) return undefined
    // Without an owner in the zone, `local` is a quorum of all owners.
    const holders = hasMoved ? world.allHosts : local.length === 0 ? owners : local
    return world.copies.hasAnyLostSince(write.begunMs, holders) ? "site's only copy" : undefined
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

function nameOf(key: string): { bucket: Uint8Array; key: Uint8Array } {
  return { bucket: BUCKET, key: Buffer.from(key) }
}

function engineKeyOf(key: string): string {
  return engineKeyIn(nameOf(key))
}
