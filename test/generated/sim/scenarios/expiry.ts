/** Clients that write values with ends, touch, read and delete them, on clocks that are far apart and are set back. */

import type { Found, WriteRequest, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import { CACHE, ExpiryCheck, SESSIONS, Session, type Value } from '../check/expiry-check.js'
import { engineKeyIn, type HasWrite, Spread, spreadOf } from '../check/spread.js'
import type { WriteHistory } from '../check/watch-check.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { LongAbsenceScenario } from './long-absence.js'

const HOUR_MS = 3_600_000
const TTLS_MS = [300, 1_000, 1_000, 3_000, 3_000, 10_000, 2 * HOUR_MS]
const CLIENTS = 4
/** Of each of the clients of the session that is updated. */
const UPDATED_REQUESTS = 25
const REQUESTS = 240
/** After the faults, while a member is still away. */
const CALM_REQUESTS = 80
const SETTLE_MS = 20_000
const TIMEOUT_MS = 3_000
const PATIENCE_MS = 180_000
const NOTHING = new Uint8Array(0)

interface Turn {
  readonly host: SimHost
  readonly session: Session
  readonly sloppy: boolean
  readonly begunMs: number
  readonly next: () => void
}

export class ExpiryScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #check: ExpiryCheck
  readonly #absence: LongAbsenceScenario | undefined
  #sessions: Session[] = []
  #named = 0
  /** The number of each put, by bucket, key and value. */
  readonly #puts = new Map<string, number>()
  #left = REQUESTS

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#check = new ExpiryCheck(deps.world, deps.violations)
    const isAway = deps.world.config.absence !== 'none'
    this.#absence = isAway ? new LongAbsenceScenario(deps, prng.split('absence')) : undefined
    deps.world.onExpiringRow = (...change) => this.#check.written(...change)
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  /** What was written, for the checker of watches. */
  get histories(): WriteHistory[] {
    const puts = this.#puts
    return [SESSIONS, CACHE].map((bucket) => ({
      bucket,
      get begun() {
        return puts.size
      },
      numberOf: (key, { value }) => puts.get(`${bucket}/${key}/${Buffer.from(value)}`),
      liveKeys: () => [],
    }))
  }

  /** Sets `resolve: newest` on every member. */
  prepare(runUntil: RunUntil): void {
    const { world, violations } = this.#deps
    const bucket = Buffer.from(CACHE)
    const isSet = () => world.hosts.every(({ node }) => node?.bucket(bucket)?.newest === true)
    for (let tries = 0; tries < 20 && !isSet(); tries++) {
      const { process, node, clock } = this.#prng.pick(world.hosts)
      const request = { bucket, properties: { newest: true }, deadlineMs: clock.monotonicMs() + TIMEOUT_MS }
      process?.enter('bucket', () => node?.setBucket(request, () => {}))
      runUntil(world.timeline.nowMs + TIMEOUT_MS, isSet)
    }
    if (!isSet()) violations.add('A5', 'the properties of a bucket could not be set')
  }

  start(): void {
    for (let client = 0; client < CLIENTS; client++) this.#goOn()
    this.#absence?.start()
    if (this.#deps.world.config.updateClients > 0) this.#startUpdated(this.#prng.split('updated'))
  }

  /** One session that lives through the run. Two clients touch it, and two update it and keep its expiry. */
  #startUpdated(prng: Prng): void {
    const { world } = this.#deps
    const session = new Session(SESSIONS, 'updated')
    const loop = (left: number, act: (turn: Turn) => void) =>
      world.timeline.after(
        prng.exponential(world.config.spanMs / UPDATED_REQUESTS),
        'updated session',
        () => {
          if (left === 0 || this.isDone) return
          const next = () => loop(left - 1, act)
          act({ host: prng.pick(world.hosts), session, sloppy: false, begunMs: world.timeline.nowMs, next })
        },
      )
    const touch = (turn: Turn) => this.#touch(turn, 2 * HOUR_MS)
    const update = (turn: Turn) => this.#update(turn, prng)
    for (const act of [touch, touch, update, update]) loop(UPDATED_REQUESTS, act)
  }

  /** Only the first update may create the session. */
  #update(turn: Turn, prng: Prng): void {
    const { host, session, next } = turn
    const { world, counters } = this.#deps
    const [judge, judgeTouches] = [this.#check.reading(session), this.#check.readingUpdated(session)]
    const write = (expiryMs: number, context: Uint8Array | undefined) => {
      const { name } = this.#check.put(session, expiryMs, true)
      this.#puts.set(`${session.bucket}/${session.key}/${name}`, this.#puts.size + 1)
      const fields = {
        value: Buffer.from(name),
        expiryMs,
        context,
        ifUnchanged: true,
        keepsExpiry: context !== undefined,
      }
      this.#write({ ...turn, host: prng.pick(world.hosts) }, fields, () => counters.count('expiries kept'))
    }
    if (session.values.length === 0) return write(host.timeMs() + HOUR_MS, undefined)
    this.#read(turn, (found) => {
      const mayBeOld = found && world.whyQuorumsMiss(false, found)
      const shown = found && judge(found.object, host.timeMs(), mayBeOld)
      if (!shown?.size) return next()
      judgeTouches(shown, mayBeOld)
      world.timeline.after(prng.exponential(50), 'updated session', () =>
        write(Math.max(...shown.values()), versionsOf(found!.object).context),
      )
    })
  }

  stop(): void {
    this.#left = 0
    this.#absence?.stop()
  }

  /** All faults end but the absence of one member. New sessions follow, and all that have expired must leave the other disks. */
  outlastAbsence(runUntil: RunUntil): boolean {
    const absence = this.#absence
    if (absence === undefined) return true
    const { world, counters } = this.#deps
    const others = world.hosts.filter((host) => host !== absence.host)
    world.timeline.trace.act(world.timeline.nowMs, `all faults end, but ${absence.host.name} stays away`)
    world.fabric.calm()
    world.heal(this.#prng)
    // Values wait while partitions move or a second member is away, and neither may end without the absent one.
    const isOnlyOneAway = () => others.every((host) => isSettled(host, world.hosts.length))
    const mayLeaveOut = others.length >= 2 && world.replicationFactors.least > 1
    const isJudged =
      world.collectsSoon && mayLeaveOut && runUntil(world.timeline.nowMs + SETTLE_MS, isOnlyOneAway)
    if (!isJudged) {
      absence.end()
      return !this.#deps.violations.any
    }
    runUntil(world.timeline.nowMs + SETTLE_MS, () => false)
    world.setClocks(0)
    this.#sessions = []
    this.#left = CALM_REQUESTS
    for (let client = 0; client < CLIENTS; client++) this.#goOn()
    runUntil(world.timeline.nowMs + PATIENCE_MS, () => this.isDone)
    this.stop()
    runUntil(world.timeline.nowMs + TIMEOUT_MS, () => false)
    const wallMs = Math.min(...others.map(({ clock }) => clock.wallMs()))
    // A hint that misses the last step of a round keeps its value, which takes a fault.
    const calm = world.config.absence === 'dead' ? this.#sessions : []
    const find = () => this.#check.expiredOn(others, wallMs, calm)
    const isClean = this.#awaitNone(runUntil, `while ${absence.host.name} is away there stays`, find)
    counters.count('values removed while a member stayed away', this.#check.removed)
    absence.end()
    return isClean
  }

  /** After the faults: touches reach all replicas without a read. Then all ends pass, and the disks must be clean. */
  finish(runUntil: RunUntil): boolean {
    if (!this.#awaitNone(runUntil, 'replicas still differ in', () => this.#check.differences())) return false
    const { world } = this.#deps
    world.setClocks(3 * HOUR_MS)
    if (!world.collectsSoon) return true
    return this.#awaitNone(runUntil, 'long after the last end there is', () => this.#check.leftovers())
  }

  #awaitNone(runUntil: RunUntil, what: string, find: () => string[]): boolean {
    const { world, violations } = this.#deps
    for (let waitedMs = 0; waitedMs < PATIENCE_MS && !violations.any; waitedMs += 1_000) {
      if (find().length === 0) return true
      runUntil(world.timeline.nowMs + 1_000, () => false)
    }
    if (!violations.any) violations.add('expiry', `${what} ${find().join(', ')}`)
    return false
  }

  #goOn(): void {
    const { world, counters } = this.#deps
    const prng = this.#prng
    world.timeline.after(
      prng.exponential(Math.max(120, (CLIENTS * world.config.spanMs) / REQUESTS)),
      'session',
      () => {
        if (this.#left-- <= 0) return
        const host = prng.pick(world.hosts)
        if (world.config.faults.has('clock-jump') && prng.chance(0.005)) {
          counters.count('clocks set back')
          world.jumpClock(host, -prng.pick([100, 2_000, 10_000]))
        }
        const isNew = this.#sessions.length === 0 || prng.chance(0.07)
        if (isNew)
          this.#sessions.push(new Session(prng.pick([SESSIONS, SESSIONS, CACHE]), `s${this.#named++}`))
        const session = prng.pick(this.#sessions.slice(isNew ? -1 : prng.pick([-3, -3, -12])))
        const turn = {
          host,
          session,
          sloppy: prng.chance(world.config.sloppiness),
          begunMs: world.timeline.nowMs,
          next: () => this.#goOn(),
        }
        // Two puts at the same moment, through any two nodes.
        if (isNew && prng.chance(0.3)) this.#put({ ...turn, host: prng.pick(world.hosts), next: () => {} })
        if (isNew || prng.chance(session.bucket === CACHE ? 0.3 : 0.05)) this.#put(turn)
        else if (prng.chance(0.02)) this.#write(turn, { kind: 'delete' }, this.#removing(turn))
        else if (prng.chance(0.45)) this.#touch(turn)
        else this.#get(turn)
      },
    )
  }

  #put(turn: Turn): void {
    const { host, session } = turn
    const expiryMs = this.#prng.chance(0.1) ? 0 : host.timeMs() + this.#prng.pick(TTLS_MS)
    const isAlone = session.removers === 0
    // In a cache, a put that has not seen an earlier one may lose to it.
    const mayBeReplaced = !isAlone || (session.bucket === CACHE && session.values.length > 0)
    const removed = session.bucket === CACHE ? this.#removing(turn) : undefined
    const value = this.#check.put(session, expiryMs || Number.POSITIVE_INFINITY, mayBeReplaced)
    const { removals } = session
    this.#puts.set(`${session.bucket}/${session.key}/${value.name}`, this.#puts.size + 1)
    // A long name pushes the end out of the bytes that hash trees see of a version.
    const operation = Buffer.from(value.name.padEnd(this.#prng.pick([0, 64]), '.'))
    this.#write(turn, { value: Buffer.from(value.name), operation, expiryMs }, (written) => {
      value.spread = spreadOf(this.#deps.world, namesOf(session), written)
      this.#promise(turn, written, value, value.expiryMs)
      removed?.(written)
      const hasSeenAll =
        isAlone && session.removals === removals && !session.values.some(({ isSloppy }) => isSloppy)
      if (hasSeenAll && this.#deps.world.whyQuorumsMiss(turn.sloppy, written) === undefined)
        value.mayBeReplaced = false
    })
  }

  #promise({ session, sloppy, begunMs }: Turn, written: Written, value: Value, expiryMs: number): void {
    const { world } = this.#deps
    if (world.whySloppy(sloppy, written) === undefined) {
      value.promisedMs = Math.max(value.promisedMs, expiryMs)
      return
    }
    const hasWrite: HasWrite = (object) =>
      object?.siblings.some(
        (one) => `${Buffer.from(one.value)}` === value.name && (one.expiryMs ?? expiryMs) >= expiryMs,
      ) === true
    const spread = new Spread(world, engineKeyIn(namesOf(session)), hasWrite)
    spread.acknowledged(begunMs)
    value.isSloppy = true
    value.hinted.push({ expiryMs, spread })
  }

  /** A delete or a replacing put begins. Call the result when it is acknowledged. */
  #removing({ session, sloppy }: Turn): (written: Written) => void {
    session.removers++
    session.removals++
    for (const value of session.values) value.mayBeReplaced = true
    const seen = session.values.filter(({ promisedMs }) => promisedMs > 0)
    return (written) => {
      session.removers--
      if (this.#deps.world.whySloppy(sloppy, written) !== undefined) return
      for (const value of seen) value.isReplaced = true
    }
  }

  #touch(turn: Turn, ttlMs = this.#prng.pick(TTLS_MS)): void {
    const { host, session, sloppy } = turn
    const { counters, violations, world } = this.#deps
    const expiryMs = host.timeMs() + ttlMs
    const judge = this.#check.reading(session)
    const sentMs = world.timeline.nowMs
    const hasOneOwner = host.node?.ring().n === 1
    session.touchEnds.add(expiryMs)
    this.#write(turn, { kind: 'touch', expiryMs, returnObject: true }, (written, wallMs) => {
      for (const [value, shownExpiryMs] of judge(
        written.object,
        wallMs,
        world.whyQuorumsMiss(sloppy, written),
      )) {
        counters.count('touches acknowledged')
        if (shownExpiryMs < expiryMs)
          violations.add('expiry', `a touch has not raised the end of ${value.name}`)
        const isOnOneFallback = hasOneOwner && written.sloppy === true
        value.touches.push({
          expiryMs: shownExpiryMs,
          clockMs: this.#check.promisesFrom(),
          sentMs,
          isOnOneFallback,
          holders: this.#check.holdersOf(engineKeyIn(namesOf(session)), value, shownExpiryMs),
        })
        this.#promise(turn, written, value, shownExpiryMs)
      }
    })
  }

  #get(turn: Turn): void {
    const { host, session, sloppy, next } = turn
    const judge = this.#check.reading(session)
    this.#read(turn, (found) => {
      if (found) judge(found.object, host.timeMs(), this.#deps.world.whyQuorumsMiss(sloppy, found))
      next()
    })
  }

  #read({ host, session, sloppy }: Turn, ended: (found?: Found) => void): void {
    this.#caller.ask<Found>(
      {
        host,
        what: `get of ${session.key} at ${host.name}`,
        timeoutMs: TIMEOUT_MS,
        answered: (outcome) => ended(outcome.status === 'ok' ? outcome : undefined),
        silence: () => ended(),
      },
      (deadlineMs, done) => host.node?.get({ ...namesOf(session), sloppy, deadlineMs }, done),
    )
  }

  /** `acknowledged` also gets what the node's clock showed when it took the write. */
  #write(
    { host, session, sloppy, next }: Turn,
    fields: Partial<WriteRequest>,
    acknowledged: (written: Written, wallMs: number) => void,
  ): void {
    const { timeline } = this.#deps.world
    const { kind = 'put' } = fields
    const what = `${sloppy ? 'sloppy ' : ''}${kind} of ${session.key} at ${host.name}`
    let wallMs = 0
    this.#caller.ask<Written>(
      {
        host,
        what,
        timeoutMs: TIMEOUT_MS,
        answered: (outcome) => {
          timeline.trace.detail(
            timeline.nowMs,
            () => `${what}, ${wallMs} to ${fields.expiryMs}: ${outcome.status}`,
          )
          if (outcome.status === 'ok') acknowledged(outcome, wallMs)
          next()
        },
        silence: next,
      },
      (deadlineMs, done) => {
        wallMs = host.timeMs()
        host.node?.write({ ...BLIND, ...namesOf(session), ...fields, sloppy, wallMs, deadlineMs }, done)
      },
    )
  }
}

/** It is ready, and knows of so many members, of no move and of no refill. */
function isSettled({ state, node }: SimHost, members: number): boolean {
  if (state !== 'up' || !node?.health().ready) return false
  const view = node.cluster()
  const present = view.members.filter(({ status }) => status !== 'removed')
  const isWhole = present.every(({ status, incomplete }) => status === 'member' && !incomplete)
  return view.transfers === 0 && present.length === members && isWhole
}

const BLIND = {
  kind: 'put' as const,
  context: undefined,
  value: NOTHING,
  attributes: NOTHING,
  operation: undefined,
  preferred: '',
  returnObject: false,
}

function namesOf({ bucket, key }: Session): { bucket: Uint8Array; key: Uint8Array } {
  return { bucket: Buffer.from(bucket), key: Buffer.from(key) }
}
