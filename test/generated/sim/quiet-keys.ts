/**
 * Writes a bucket of many keys that seldom change. A watch that misses a write of a hot key is saved by the next one;
 * here most writes are the last of their key.
 */
import type { Written } from '../../../src/node/1-base/api/requests.js'
import { bucketIn, Caller, type ClientWorld } from './caller.js'
import { type Spread, spreadOf } from './check/spread.js'
import type { WriteHistory } from './check/watch-check.js'
import type { SimHost } from './host.js'
import type { ReadSibling } from './object-reader.js'
import type { Prng } from './prng.js'

/** Only the checkers of watches and of groups judge this bucket. */
const QUIET = 'quiet'

export function isQuiet(engineKey: string): boolean {
  return engineKey.includes(QUIET)
}

const TIMEOUT_MS = 3_000
const NOTHING = new Uint8Array(0)

interface Write {
  readonly key: string
  /** Undefined in a delete. */
  readonly value: Buffer | undefined
  /** A strict quorum has synced it. */
  isSafe: boolean
  spread?: Spread | undefined
}

export class QuietKeys implements WriteHistory {
  readonly bucket: string
  /** What the keys begin with. */
  readonly #stems: readonly string[]
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #writes: Write[] = []

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.bucket = bucketIn(deps.world.config, QUIET)
    this.#stems = deps.world.config.groups ? ['a/', 'a/', 'b/', 'b/1/', 'c/', 'a'] : ['a', 'a', 'b']
    this.#caller = new Caller(deps, prng.split('ways'))
  }

  get begun(): number {
    return this.#writes.length
  }

  numberOf(key: string, { value }: ReadSibling): number | undefined {
    const number = Number.parseInt(Buffer.from(value.subarray(1, 8)).toString(), 10)
    const write = this.#writes[number - 1]
    return write?.key === key && write.value?.equals(value) ? number : undefined
  }

  liveKeys(): string[] {
    const deleted = new Set(this.#writes.filter(({ value }) => value === undefined).map(({ key }) => key))
    const isOwed = ({ isSafe, spread }: Write) => isSafe || spread?.isEverywhere() === true
    return this.#writes.filter((write) => !deleted.has(write.key) && isOwed(write)).map(({ key }) => key)
  }

  /** Writes one key, or several at the same moment, which then share commits. */
  writeSome(): void {
    const prng = this.#prng
    const host = prng.pick(this.#deps.world.hosts)
    if (host.state !== 'up') return
    for (let left = prng.pick([1, 1, 1, 2, 6]); left > 0; left--) {
      const isOld = this.begun > 0 && prng.chance(0.45)
      const key = isOld ? prng.pick(this.#writes).key : `${prng.pick(this.#stems)}${prng.below(150)}`
      if (prng.chance(0.05)) this.#flicker(host, key, 4)
      else this.#write(host, key, isOld && prng.chance(0.6))
    }
  }

  /** Puts and deletes one key in turn, each as soon as the write before it is answered. */
  #flicker(host: SimHost, key: string, left: number): void {
    if (left > 0) this.#write(host, key, left % 2 === 1, () => this.#flicker(host, key, left - 1))
  }

  /** Changes what a read of siblings shows. */
  changeResolve(): void {
    const { world, counters } = this.#deps
    const { process, node, clock, state } = this.#prng.pick(world.hosts)
    if (state !== 'up') return
    const bucket = Buffer.from(this.bucket)
    process?.enter('bucket', () => {
      const properties = { newest: node?.bucket(bucket)?.newest !== true }
      world.timeline.trace.act(world.timeline.nowMs, `${QUIET} is to have ${JSON.stringify(properties)}`)
      counters.count('changes of resolve')
      node?.setBucket({ bucket, properties, deadlineMs: clock.monotonicMs() + TIMEOUT_MS }, () => {})
    })
  }

  #write(host: SimHost, key: string, tombstone: boolean, then = () => {}): void {
    const prng = this.#prng
    const { config, timeline } = this.#deps.world
    const name = `q${this.begun + 1}`
    // Some are too large to travel with the news of their change.
    const value = tombstone
      ? undefined
      : Buffer.from(`${name}|`.padEnd(prng.pick([8, 8, 8, 300, 6_000]), '.'))
    const write: Write = { key, value, isSafe: false }
    this.#writes.push(write)
    const sloppy = prng.chance(config.sloppiness)
    const fields = {
      bucket: Buffer.from(this.bucket),
      key: Buffer.from(key),
      context: undefined,
      kind: tombstone ? ('delete' as const) : prng.chance(0.5) ? ('replace' as const) : ('put' as const),
      value: value ?? NOTHING,
      attributes: NOTHING,
      operation: undefined,
      sloppy,
      preferred: '',
      returnObject: false,
    }
    const what = `${tombstone ? 'delete' : 'put'} ${name} of ${key} at ${host.name}`
    timeline.trace.detail(timeline.nowMs, () => `${what} begins`)
    this.#caller.ask<Written>(
      {
        host,
        what,
        timeoutMs: TIMEOUT_MS,
        answered: (outcome) => {
          const { status } = outcome
          timeline.trace.detail(timeline.nowMs, () => `${what}: ${status}`)
          write.isSafe = status === 'ok' && !sloppy && config.durability === 'fsync'
          if (status === 'ok') write.spread = spreadOf(this.#deps.world, fields, outcome)
          then()
        },
        silence: () => {},
      },
      (deadlineMs, done) => host.node?.write({ ...fields, wallMs: host.timeMs(), deadlineMs }, done),
    )
  }
}
