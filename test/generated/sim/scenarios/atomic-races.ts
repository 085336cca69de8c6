/**
 * Races on one atomic key that random faults all but never produce. Each is a script for five nodes that any node may
 * lead. It only sets the stage: it expects no answer and goes on after a while in any case, and the checkers judge.
 */
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import type { AtomicAsk } from '../../../../src/wire/atomic.js'
import { AtomicClient } from '../atomic-client.js'
import type { ClientWorld } from '../caller.js'
import { ATOMIC_BUCKET, type AtomicCheck } from '../check/atomic-check.js'
import { partitionOfKey } from '../check/final-check.js'
import type { SimHost } from '../host.js'
import { filterMessages } from '../message-filter.js'
import type { Prng } from '../prng.js'
import type { AtomicRace } from '../swarm.js'
import type { World } from '../world.js'
import { ask } from './join-leave.js'

const KEY = 'raced'
const LOOK_MS = 10
/** The longest wait for a condition. */
const PATIENCE_MS = 3_000
/** A node at this speed waits for its votes throughout a race. */
const SLOW_RATE = 0.02

/** Yields a time to wait, or a condition to wait for. */
type Script = Generator<number | (() => boolean), void>
/** The owners of the key in their order, then the other hosts. */
type Cast = readonly [SimHost, SimHost, SimHost, SimHost, SimHost]

export class AtomicRaceScenario {
  isDone = false
  readonly #deps: ClientWorld
  readonly #world: World
  readonly #prng: Prng
  readonly #client: AtomicClient
  readonly #held: (() => void)[] = []

  constructor(deps: ClientWorld, prng: Prng, check: AtomicCheck) {
    this.#deps = deps
    this.#world = deps.world
    this.#prng = prng
    this.#client = new AtomicClient('racer', deps, prng, check, { givesUp: 0, losesAnswers: 0, attempts: 1 })
  }

  start(race: AtomicRace): void {
    this.#deps.counters.count(`atomic race ${race}`)
    this.#play(this.#script(race))
  }

  *#script(race: AtomicRace): Script {
    const cast = this.#cast()
    yield () => this.#world.isWhole()
    yield* this.#put(cast[0], 'first')
    yield 500
    yield* this.#race(race, cast)
    this.#release()
  }

  #race(race: AtomicRace, cast: Cast): Script {
    switch (race) {
      case 'late-accept':
        return this.#lostVote(cast, 'network')
      case 'late-commit':
        return this.#lostVote(cast, 'disk')
      case 'half-refilled':
        return this.#halfRefilled(cast)
      case 'lost-promise':
        return this.#lostPromise(cast)
      case 'cutover':
        return this.#cutover(cast)
      case 'overtaken-accept':
        return this.#overtakenAccept(cast)
    }
  }

  /** N=3. B accepts, loses its disk and is refilled. Only then does C's vote come, which must not complete a majority. */
  *#lostVote([a, b, c, d]: Cast, late: 'network' | 'disk'): Script {
    d.clock.setRate(SLOW_RATE)
    this.#holdAsks(({ phase }, _, to) => {
      if (phase === 'accept' && to === c && late === 'disk') c.disk.nextWriteStallMs = PATIENCE_MS
      return phase === 'accept' && (to === a || (to === c && late === 'network'))
    })
    const write = this.#begin(d, 'lost')
    yield () => this.#held.length > 0
    const toC = this.#held.splice(0).slice(1)
    yield 100
    yield* this.#refill(b)
    for (const send of toC) send()
    yield write
    this.#holdAsks((_, __, to) => to === c)
    yield* this.#get(a)
  }

  /** N=3. A and B accept a write. B loses its disk while A is cut off, so B and C must not answer. */
  *#halfRefilled([a, b, c]: Cast): Script {
    this.#holdAsks((_, __, to) => to === c)
    yield* this.#put(a, 'second')
    this.#world.cutOff([a], true)
    this.#held.length = 0
    this.#release()
    yield* this.#refill(b)
    // B is let in again only once the others have given up on A.
    yield PATIENCE_MS
    yield* this.#get(c)
  }

  /** N=5. B promises D's high ballot, which only D accepts. After B's refill, A must still not get a lower one through. */
  *#lostPromise([a, b, c, d]: Cast): Script {
    d.clock.jump(3_600_000)
    this.#holdAsks(({ phase }, _, to) => phase === 'accept' || (to !== b && to !== c))
    this.#begin(d, 'high')
    yield 100
    this.#world.cutOff([d], true)
    this.#held.length = 0
    yield* this.#refill(b)
    this.#holdAsks((_, from, to) => from === d || to === c)
    yield* this.#put(a, 'low')
    this.#held.length = 0
    this.#release()
    this.#world.cutOff([d], false)
    yield 3_000
    yield* this.#get(d)
  }

  /** N goes from 3 to 5. After the transfers only A and B accept a write, so a read must not show it before the cutover. */
  *#cutover([a, b, c, d, e]: Cast): Script {
    const world = this.#world
    const views = () => world.hosts.map(({ node }) => node?.cluster())
    this.#hold((type) => type === 'treeRoots')
    ask(world, a, { kind: 'copies', copies: 5 }, () => {})
    yield () => views().every((view) => (view?.transfers ?? 0) > 0)
    this.#release()
    this.#hold((type) => type.startsWith('gossip'))
    yield () => views().every((view) => view?.toHandOver === 0)
    this.#held.length = 0
    filterMessages(world.fabric, (message, _, to) => {
      const isAccept = message.type === 'atomicAsk' && message.phase === 'accept'
      return (isAccept && to !== b.identity.peerAddress) || /^(gossip|treeRoots)/.test(message.type)
    })
    this.#begin(a, 'unchosen')
    yield 100
    a.clock.setRate(SLOW_RATE)
    yield* this.#get(b)
    this.#holdAsks((_, from, to) => [from, to].some((host) => host === a || host === b))
    yield () => world.isWhole()
    yield* this.#get(this.#prng.pick([c, d, e]))
  }

  /** N=3. A accepts its own write. It reaches B too, but after B and C have promised D's ballot, whose accept is late. */
  *#overtakenAccept([a, b, , d]: Cast): Script {
    for (const { clock } of [a, d]) clock.setRate(SLOW_RATE)
    d.clock.jump(3_600_000)
    this.#holdAsks(({ phase }, from, to) => phase === 'accept' || (from === d && to === a))
    this.#begin(a, 'overtaken')
    yield () => this.#held.length === 2
    const [toB] = this.#held.splice(0)
    const write = this.#begin(d, 'rival')
    yield 100
    const fromD = this.#held.splice(0)
    toB?.()
    yield 50
    const read = this.#begin(b)
    yield 100
    for (const send of fromD) send()
    yield write
    this.#release()
    yield read
  }

  /** Kills the host, deletes its database, and waits until it is complete again. */
  *#refill(host: SimHost): Script {
    const world = this.#world
    world.timeline.trace.act(world.timeline.nowMs, `${host.name} loses its database`)
    host.crash(false)
    host.disk.loseDatabase()
    host.lostSomethingAtMs = world.timeline.nowMs
    world.start(host)
    const isIncomplete = () => host.node?.cluster().members.some(({ incomplete }) => incomplete) !== false
    yield () => host.state === 'up' && host.node!.health().ready && !isIncomplete()
    yield 200
  }

  /** Begins a put, or a get without a value. Returns whether it has ended. */
  #begin(host: SimHost, value?: string): () => boolean {
    let hasEnded = false
    const ended = () => {
      hasEnded = true
    }
    this.#client.host = host
    if (value === undefined) this.#client.get(KEY, ended)
    else this.#client.put(KEY, value, 0, ended)
    return () => hasEnded
  }

  *#put(host: SimHost, value: string): Script {
    yield this.#begin(host, value)
  }

  *#get(host: SimHost): Script {
    yield this.#begin(host)
  }

  #hold(isHeld: (type: string) => boolean): void {
    filterMessages(this.#world.fabric, ({ type }, _, __, send) => isHeld(type) && this.#held.push(send) > 0)
  }

  #holdAsks(isHeld: (ask: AtomicAsk, from: SimHost, to: SimHost) => boolean): void {
    const { fabric, hosts } = this.#world
    const at = (address: string) => hosts.find(({ identity }) => identity.peerAddress === address)!
    filterMessages(
      fabric,
      (message, from, to, send) =>
        message.type === 'atomicAsk' && isHeld(message, at(from), at(to)) && this.#held.push(send) > 0,
    )
  }

  #release(): void {
    filterMessages(this.#world.fabric, undefined)
    for (const send of this.#held.splice(0)) send()
  }

  #cast(): Cast {
    const { hosts } = this.#world
    const { owners, members, partitions } = hosts[0]!.node!.ring()
    const bucket = Buffer.from(atomicBucket(Buffer.from(ATOMIC_BUCKET))).toString('latin1')
    const names = owners[partitionOfKey(bucket, KEY, partitions)]!.map((index) => members[index]!.name)
    const rank = ({ name }: SimHost) => (names.includes(name) ? names.indexOf(name) : names.length)
    return hosts.toSorted((one, other) => rank(one) - rank(other)) as unknown as Cast
  }

  #play(script: Script): void {
    const { timeline } = this.#world
    const { done, value: awaited } = script.next()
    this.isDone = done === true
    if (done) return
    const untilMs = timeline.nowMs + (typeof awaited === 'number' ? awaited : PATIENCE_MS)
    const look = (): void => {
      if (timeline.nowMs >= untilMs || (typeof awaited === 'function' && awaited())) this.#play(script)
      else timeline.after(LOOK_MS, 'race', look)
    }
    timeline.after(LOOK_MS, 'race', look)
  }
}
