/**
 * Watches the atomic bucket or one of its keys, and goes on from its cursor on another node when its own is lost. Each
 * event is a read in the key's history, which may be old but comes after the previous event.
 */
import type { Watch, WatchEvent } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../src/protocol/atomic/register.js'
import { shownInWords, shownOf } from './atomic-client.js'
import type { ClientWorld } from './caller.js'
import { ATOMIC_BUCKET, type AtomicCheck } from './check/atomic-check.js'
import type { Call } from './check/linearizability.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'
import type { SimProcess } from './process.js'

const LOOK_MS = 500

interface Connection {
  readonly host: SimHost
  readonly process: SimProcess
  readonly watch: Watch
  /** The last event of each key. */
  readonly previous: Map<string, Call>
}

export class AtomicWatcher {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #check: AtomicCheck
  /** '': all keys. */
  readonly #key: string
  readonly #versions = new Map<string, number | undefined>()
  #cursor: Uint8Array | undefined
  #connection: Connection | undefined
  #isReady = false
  #isOver = false
  /** The chance that it leaves its node at a look. */
  leaves: number

  constructor(deps: ClientWorld, prng: Prng, check: AtomicCheck, key: string) {
    this.#deps = deps
    this.#prng = prng
    this.#check = check
    this.#key = key
    this.leaves = prng.pick([0, 0, 0.2])
  }

  start(): void {
    if (this.#isOver) return
    if (this.#connection?.process.alive === false || this.#prng.chance(this.leaves)) this.#leave()
    else if (this.#connection === undefined) this.#connect()
    this.#deps.world.timeline.after(LOOK_MS, 'atomic watcher looks', () => this.start())
  }

  stop(): void {
    this.#isOver = true
    this.#leave()
  }

  /** How its picture differs from this version of a key, in words. Undefined stands for a missing key. */
  difference(key: string, version: number | undefined): string | undefined {
    if (!this.#isReady) return 'a watcher is not ready'
    const known = this.#versions.get(key)
    if (known === version || (this.#key !== '' && this.#key !== key)) return undefined
    return `the watcher at ${this.#connection?.host.name} has version ${known} of ${key}, and not ${version}`
  }

  #connect(): void {
    const host = this.#prng.pick(this.#deps.world.hosts)
    const { process, node } = host
    if (host.state !== 'up' || host.isStopped || process === undefined || node === undefined) return
    const bucket = atomicBucket(Buffer.from(ATOMIC_BUCKET))
    const range = { bucket, prefix: Buffer.from(this.#key), exact: this.#key !== '' }
    process.enter('watch', () => {
      const watch = node.watch({ ...range, initial: true, cursor: this.#cursor }, () => this.#pull())
      if (watch.status === 'error') return
      this.#connection = { host, process, watch, previous: new Map() }
      this.#pull()
    })
  }

  #pull(): void {
    for (
      let event = this.#connection?.watch.next();
      event !== undefined;
      event = this.#connection?.watch.next()
    )
      this.#take(this.#connection!, event)
  }

  #take(connection: Connection, event: WatchEvent): void {
    if (event.type === 'error') return this.#leave()
    if (event.type === 'isolated') return
    if (event.type === 'restart') {
      this.#versions.clear()
      connection.previous.clear()
      this.#cursor = undefined
      this.#isReady = false
      return
    }
    if (event.cursor !== undefined) this.#cursor = Uint8Array.from(event.cursor)
    if (event.type === 'ready') this.#isReady = true
    if (event.type === 'change') this.#changed(connection, Buffer.from(event.key).toString(), event.object)
  }

  #changed({ host, previous }: Connection, key: string, object: Uint8Array | undefined): void {
    const { world, counters } = this.#deps
    const { nowMs, trace } = world.timeline
    const found = shownOf(atomicValueOf(object))
    const words = `watch of ${key} at ${host.name}, ${nowMs.toFixed(1)} ms: ${shownInWords(found)}`
    const action = { kind: 'read', found } as const
    const call = { words, action, start: 0, answer: this.#check.answered(), follows: previous.get(key) }
    this.#check.history(key).read(call)
    previous.set(key, call)
    this.#versions.set(key, found?.version)
    trace.detail(nowMs, () => words)
    counters.count('atomic watch events')
  }

  #leave(): void {
    const connection = this.#connection
    this.#connection = undefined
    this.#isReady = false
    connection?.process.enter('unwatch', () => connection.watch.close())
  }
}
