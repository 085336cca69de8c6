/**
 * A simulated client. It gets, puts, deletes, updates and retries through any node, keeps contexts (old ones too), and
 * records every answer in the ledger. Some of its puts are repeated without its knowledge, as by a proxy.
 */
import { writtenOf } from '../../../src/common/errors.js'
import { fingerprintBytes, readContext } from '../../../src/kernel/index.js'
import type { Failure, Found, Written } from '../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from './caller.js'
import type { AskedRead } from './check/answer-check.js'
import { engineKeyOf } from './check/final-check.js'
import { coverReplaced } from './check/history-check.js'
import type { SimHost } from './host.js'
import { KNOWS_NOTHING, type Knowledge, operationOf, valueBytesOf, type WriteEntry } from './ledger.js'
import { type ReadObject, readClock, readObject } from './object-reader.js'
import type { Prng } from './prng.js'
import { losesData } from './swarm.js'

/** A context as its client knows it: the bytes to send back, and the writes that they stand for. */
export interface HeldContext extends Knowledge {
  readonly bytes: Uint8Array
  readonly fastest: string
}

/** How one write is sent. */
interface Way {
  readonly context: HeldContext | undefined
  readonly withOperation: boolean
  readonly firstSentMs: number
  /** How often a proxy has repeated it. */
  readonly repeats: number
  /** It is sent again, just as it was, until one attempt is acknowledged. */
  readonly insists?: boolean
}

/** The mean pause between reads while clients may not write. */
const RESTING_MS = 500
const LARGE_BYTES = 30_000
const MAX_REPEATS = 3
/** The gaps that a context keeps for each actor. */
const MAX_GAPS = 32
/** The client gives up after this many. */
const MAX_RETRIES = 20

/** The most that operation fingerprints take in a context: two bytes, then 24 of eight bytes. */
const MAX_NAMES_BYTES = 2 + 24 * 8

export class Client {
  readonly name: string
  readonly #deps: ClientWorld
  readonly #prng: Prng
  /** For retries and repeats. */
  readonly #extraPrng: Prng
  readonly #caller: Caller
  readonly #contexts = new Map<string, HeldContext[]>()
  readonly #home: SimHost
  readonly #mayWrite: () => boolean
  #stopped = false

  constructor(name: string, deps: ClientWorld, prng: Prng, mayWrite: () => boolean) {
    this.name = name
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#extraPrng = prng.split('whims')
    this.#home = prng.pick(deps.world.hosts)
    this.#mayWrite = mayWrite
  }

  start(): void {
    this.#think()
  }

  stop(): void {
    this.#stopped = true
  }

  /** One request, for a caller that has stopped the client's own. */
  request(kind: 'read' | 'put' | 'delete', key: string, host: SimHost): void {
    if (kind === 'read') this.#read(key, host)
    else if (kind === 'put') this.#put(key, host)
    else this.#delete(key, host)
  }

  #think(): void {
    const meanMs = this.#deps.world.config.thinkMs
    const thinkMs = this.#prng.exponential(this.#mayWrite() ? meanMs : Math.max(meanMs, RESTING_MS))
    this.#deps.world.timeline.after(thinkMs, `${this.name} thinks`, () => {
      if (!this.#stopped) this.#act()
    })
  }

  #act(): void {
    const { config, coldKeys } = this.#deps.world
    const key = this.#key()
    const host = this.#host()
    if (host.state !== 'up') return this.#think()
    const unwritten = coldKeys.find((cold) => !this.#deps.ledger.keys.get(cold)?.writes.length)
    if (unwritten !== undefined) this.#put(unwritten, host)
    else if (!this.#mayWrite() || this.#prng.chance(0.4)) this.#read(key, host)
    else if (this.#prng.chance(config.deletes)) this.#delete(key, host)
    else this.#put(key, host)
  }

  /** Key 0 is the hot one. */
  #key(): string {
    const { config, coldKeys } = this.#deps.world
    if (coldKeys.length > 0 && this.#prng.chance(0.35)) return this.#prng.pick(coldKeys)
    return `k${this.#prng.chance(0.4) ? 0 : this.#prng.below(config.keys)}`
  }

  #host(): SimHost {
    const { hosts } = this.#deps.world
    const host = this.#prng.chance(0.6) ? this.#home : this.#prng.pick(hosts)
    return host.state === 'up' ? host : this.#prng.pick(hosts)
  }

  #read(key: string, host: SimHost): void {
    const { ledger, counters } = this.#deps
    const r = this.#quorum(true)
    const sloppy = this.#isSloppy()
    const begunAtMs = this.#deps.world.timeline.nowMs
    const asked = { begunAt: ledger.step(), begunAtMs, r }
    const wasOutdated = this.#deps.world.whyOutdated(r, host, engineKeyOf(key))
    this.#deps.check.readBegins(key)
    counters.count('reads')
    const timeoutMs = this.#prng.pick([20, 300, 1_000, 5_000])
    this.#caller.get(
      host,
      key,
      { r, sloppy },
      {
        timeoutMs,
        answered: (outcome) => {
          if (outcome.status === 'error') counters.count(`read ${outcome.code}`)
          else {
            const mayBeOld = this.#deps.world.whySloppy(sloppy, outcome) ?? wasOutdated
            this.#learned(key, host, outcome, { ...asked, mayBeOld })
          }
          this.#think()
        },
        silence: () => this.#think(),
      },
    )
  }

  #learned(key: string, host: SimHost, found: Found, asked: AskedRead): void {
    const { ledger, check, counters, world } = this.#deps
    const bytes = found.object === undefined ? undefined : Uint8Array.from(found.object)
    const object = bytes === undefined ? undefined : readObject(bytes)
    const seen = check.read(key, object, asked, `the read by ${this.name} at ${host.name} (r=${asked.r})`)
    check.falsify(key, seen, asked)
    const ids = seen.map((entry) => entry.id)
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () =>
        `${this.name} read ${key} at ${host.name} r=${asked.r}${found.sloppy ? ', sloppy' : ''}: [${ids}]`,
    )
    if (seen.filter((entry) => entry.kind === 'put').length > 1) counters.count('siblings seen')
    if (object === undefined || bytes === undefined) return
    const knowledge = ledger.key(key).closure(ids, (id) => ledger.find(id))
    this.#hold(key, { ...knowledge, bytes: Uint8Array.from(readContext(bytes)), fastest: found.fastest })
  }

  #put(key: string, host: SimHost): void {
    const { ledger, world } = this.#deps
    const context = this.#context(key)
    const valueBytes = this.#valueBytes()
    const w = this.#quorum(false)
    const sloppy = this.#isSloppy()
    // Replacing puts weaken the checks on their key, so they use only one key.
    const replacesAll = context === undefined && key === 'k1' && this.#extraPrng.chance(world.config.replaces)
    if (replacesAll) this.#deps.counters.count('puts that replace')
    const fields = { kind: 'put', replacesAll, w, valueBytes, sloppy } as const
    const entry = ledger.begin(key, fields, context ?? KNOWS_NOTHING)
    if (context !== undefined && fingerprintBytes(context.bytes) >= MAX_NAMES_BYTES) ledger.namesNotAll(entry)
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () =>
        `${this.name} puts ${entry.id} on ${key} at ${host.name} w=${w}, ${replacesAll ? 'in the place of what is there' : `having seen [${[...entry.covers]}]`}`,
    )
    const insists = !replacesAll && world.config.insists > 0 && this.#extraPrng.chance(world.config.insists)
    const withOperation = this.#prng.chance(0.5) || insists
    if (!withOperation) entry.copiesStay = 'repeat without a name'
    else if (replacesAll) entry.copiesStay = 'repeat without a context'
    this.#attempt(entry, host, {
      context,
      withOperation,
      firstSentMs: world.timeline.nowMs,
      repeats: 0,
      insists,
    })
  }

  #delete(key: string, host: SimHost): void {
    const { ledger, counters, world } = this.#deps
    const context = this.#context(key)
    const replacesAll = context === undefined
    // Deletes without a context weaken the checks on their key, so they use only one key.
    if (replacesAll && key !== 'k1') return this.#read(key, host)
    if (replacesAll) counters.count('deletes without context')
    const w = this.#quorum(false)
    const fields = { kind: 'delete', replacesAll, w, valueBytes: 0, sloppy: this.#isSloppy() } as const
    const entry = ledger.begin(key, fields, context ?? KNOWS_NOTHING)
    if (context !== undefined && fingerprintBytes(context.bytes) >= MAX_NAMES_BYTES) ledger.namesNotAll(entry)
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () =>
        `${this.name} deletes ${key} (${entry.id}) at ${host.name} w=${w}, having seen [${[...entry.covers]}]`,
    )
    this.#attempt(entry, host, {
      context,
      withOperation: true,
      firstSentMs: world.timeline.nowMs,
      repeats: 0,
    })
  }

  #attempt(entry: WriteEntry, host: SimHost, way: Way): void {
    const { world, counters, ledger } = this.#deps
    const { context, withOperation } = way
    counters.count(entry.kind === 'put' ? 'puts' : 'deletes')
    const begunAtMs = world.timeline.nowMs
    const ledgerStep = ledger.step()
    const tombstone = entry.kind === 'delete'
    const fields = {
      key: entry.key,
      kind: entry.kind === 'put' && entry.replacesAll ? ('replace' as const) : entry.kind,
      context: context?.bytes,
      value: tombstone ? new Uint8Array(0) : valueBytesOf(entry.id, entry.valueBytes),
      attributes: new Uint8Array(0),
      operation: withOperation ? operationOf(entry.id) : undefined,
      ageMs: withOperation && entry.attempts > 1 ? Math.ceil(begunAtMs - way.firstSentMs) : undefined,
      w: entry.w,
      sloppy: entry.sloppy,
      preferred: context?.fastest ?? '',
      returnObject: this.#prng.chance(0.3),
    }
    const timeoutMs = this.#prng.pick([20, 200, 1_000, 5_000])
    const ended = () => {
      entry.endedAt = ledger.step()
    }
    const answered =
      tombstone && entry.replacesAll ? world.removals.follow(operationOf(entry.id), ended) : undefined
    const then = (outcome: Written | Failure | undefined): void => {
      answered?.(outcome, timeoutMs)
      this.#settle(entry, outcome, begunAtMs, tombstone ? ledgerStep : entry.begunAt, way)
      this.#afterAttempt(entry, host, way, outcome)
    }
    this.#caller.write(host, fields, { timeoutMs, answered: then, silence: () => then(undefined) })
  }

  /** Records the answer in the ledger, and checks an acknowledgement against the disks at that instant. */
  #settle(
    entry: WriteEntry,
    outcome: Written | Failure | undefined,
    begunAtMs: number,
    begunAt: number,
    way: Way,
  ): void {
    const { ledger, check, counters, world } = this.#deps
    const told =
      outcome === undefined
        ? 'no answer'
        : outcome.status === 'ok'
          ? `acknowledged${outcome.sloppy ? ', sloppy' : ''}`
          : `${outcome.code} ${outcome.message ?? ''}`
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () => `${entry.kind} ${entry.id} of ${entry.key}: ${told}`,
    )
    if (outcome?.status === 'ok') {
      const sloppy = world.whySloppy(entry.sloppy, outcome)
      const hasReadOwners = !entry.sloppy || (sloppy === undefined && entry.attempts === 1)
      if (entry.replacesAll && hasReadOwners) coverReplaced(ledger, entry, begunAt, world.n)
      // The one node that has it may be the one that loses it, and no read waits for that node.
      const isFrail = world.replicationFactors.promised(entry.w) < 2 && losesData(world.config)
      ledger.end(entry, 'acked', sloppy ?? (isFrail ? 'on one disk' : undefined))
      this.#countAcknowledged(entry)
      check.acknowledged(entry, begunAtMs, sloppy !== undefined)
      if (outcome.sloppy) counters.count('acknowledged with nodes standing in')
      this.#keepContext(entry, outcome, way)
    } else {
      const refused = outcome !== undefined && writtenOf(outcome) === 'no'
      if (outcome !== undefined) counters.count(`write ${outcome.code}`)
      ledger.end(entry, refused ? 'refused' : 'unknown')
      if (entry.outcome === 'refused') check.refused(entry)
    }
  }

  #countAcknowledged({ w, valueBytes }: WriteEntry): void {
    const { counters, world } = this.#deps
    counters.count('acknowledged')
    counters.count(`acknowledged as ${world.config.durability}`)
    if (2 * w <= world.n) counters.count('weak writes acknowledged')
    if (valueBytes >= LARGE_BYTES) counters.count('large values acknowledged')
  }

  #keepContext(entry: WriteEntry, written: Written, way: Way): void {
    const { context: given } = way
    const { check, book, ledger } = this.#deps
    const bytes = Uint8Array.from(written.context)
    const clock = readClock(bytes)
    const { timeline } = this.#deps.world
    timeline.trace.detail(
      timeline.nowMs,
      () => `its context is [${clock}], its dots ${[...book.dotsOf(entry.id)].join(' ')}`,
    )
    const covered = ledger
      .key(entry.key)
      .writes.filter((other) => [...book.dotsOf(other.id)].some((dot) => clock.has(dot)))
    // After a retry, the first attempt may have been replaced by the second, which is still live.
    const isWhole = (other: WriteEntry) => [...book.dotsOf(other.id)].every((dot) => clock.has(dot))
    check.writtenContext(entry, covered.filter(isWhole))
    if (written.object !== undefined) this.#returned(entry, readObject(Uint8Array.from(written.object)), way)
    if (bytes.length === 0) return
    const covers = new Set(given?.covers ?? [])
    covers.add(entry.id)
    for (const id of covers) {
      const own = ledger.find(id)!
      if (covered.includes(own)) continue
      // A repeat finds no dot of a first attempt that was replaced, and old gaps are dropped.
      const isReplacedRepeat =
        own === entry && entry.attempts > 1 && ledger.key(entry.key).isSuperseded(entry)
      if (isReplacedRepeat || clock.mostSpans >= MAX_GAPS) own.mayComeBack ??= 'own earlier write'
    }
    this.#hold(entry.key, { bytes, covers, fastest: written.fastest })
  }

  #returned(entry: WriteEntry, object: ReadObject, { context, withOperation }: Way): void {
    const { book, check } = this.#deps
    book.saw(entry.key, object, `the answer to ${entry.kind} ${entry.id}`)
    // A replacing put gets its context from a read. That read may miss the first attempt if it is sloppy, or if the
    // attempt is still in flight.
    const mayMiss = entry.replacesAll && (entry.sloppy || entry.lingers)
    const isBlind = context === undefined && !mayMiss
    if (entry.kind === 'put' && isBlind && !withOperation) check.tookItsPlace(entry, object)
  }

  #afterAttempt(entry: WriteEntry, host: SimHost, way: Way, outcome: Written | Failure | undefined): void {
    const { world, ledger, counters } = this.#deps
    const { withOperation } = way
    if (way.insists === true) return outcome?.status === 'ok' ? this.#think() : this.#insist(entry, way)
    if (entry.kind === 'put' && !withOperation && this.#repeats(entry, way)) return
    const ended = outcome?.status === 'ok' ? 0.1 : 1
    const again =
      withOperation &&
      entry.attempts < 4 &&
      !this.#stopped &&
      (entry.kind === 'put' || !entry.replacesAll) &&
      this.#prng.chance(world.config.retries * ended)
    const next = this.#prng.chance(0.5) ? host : this.#host()
    if (!again || next.state !== 'up') return this.#think()
    counters.count('retries')
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () => `${this.name} will retry ${entry.id} at ${next.name}`,
    )
    ledger.again(entry)
    world.timeline.after(this.#prng.exponential(world.config.thinkMs), `${this.name} retries`, () =>
      this.#attempt(entry, next, way),
    )
  }

  /** Retries through any node, with the same context. */
  #insist(entry: WriteEntry, way: Way): void {
    const { world, ledger, counters } = this.#deps
    const thinkMs = this.#extraPrng.exponential(world.config.thinkMs)
    world.timeline.after(thinkMs, `${this.name} insists`, () => {
      if (this.#stopped || way.repeats >= MAX_RETRIES) return this.#think()
      const next = this.#extraPrng.pick(world.hosts)
      const again = { ...way, repeats: way.repeats + 1 }
      if (next.state !== 'up') return this.#insist(entry, again)
      counters.count('insistent repeats')
      world.timeline.trace.detail(
        world.timeline.nowMs,
        () => `${this.name} sends ${entry.id} again, to ${next.name}`,
      )
      ledger.again(entry)
      this.#attempt(entry, next, again)
    })
  }

  /** Acts as a proxy that considers the answer lost and sends the same put again through any node. */
  #repeats(entry: WriteEntry, way: Way): boolean {
    const { world, ledger, counters } = this.#deps
    const again = way.repeats < MAX_REPEATS && !this.#stopped && this.#extraPrng.chance(world.config.repeats)
    const next = this.#extraPrng.pick(world.hosts)
    if (!again || next.state !== 'up') return false
    counters.count('unasked repeats')
    world.timeline.trace.detail(
      world.timeline.nowMs,
      () => `put ${entry.id} is repeated unasked at ${next.name}`,
    )
    ledger.again(entry)
    this.#attempt(entry, next, { ...way, repeats: way.repeats + 1 })
    return true
  }

  #context(key: string): HeldContext | undefined {
    const held = this.#contexts.get(key)
    if (held === undefined || this.#prng.chance(this.#deps.world.config.blindness)) return undefined
    return this.#prng.chance(0.75) ? held[held.length - 1] : this.#prng.pick(held)
  }

  #hold(key: string, context: HeldContext): void {
    const held = this.#contexts.get(key) ?? []
    held.push(context)
    if (held.length > 4) held.shift()
    this.#contexts.set(key, held)
  }

  #quorum(read: boolean): number {
    const { config, n } = this.#deps.world
    const quorum = Math.floor(n / 2) + 1
    if (!this.#prng.chance(config.oddQuorums)) return quorum
    this.#deps.counters.count('odd quorums')
    const drawn = read || config.weakWrites ? this.#prng.whole(1, n) : this.#prng.whole(quorum, n)
    return this.#deps.world.replicationFactors.drawn(drawn)
  }

  #isSloppy(): boolean {
    return this.#prng.chance(this.#deps.world.config.sloppiness)
  }

  #valueBytes(): number {
    const { largeValues, mediumValues } = this.#deps.world.config
    if (largeValues && this.#prng.chance(0.15)) return this.#prng.whole(LARGE_BYTES, 3 * LARGE_BYTES)
    return this.#prng.chance(mediumValues) ? this.#prng.whole(200, 3_000) : this.#prng.whole(8, 60)
  }
}
