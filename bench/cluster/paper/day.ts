/**
 * A shop's day in compressed time. Each visit reads a cart and writes it back with that context, so overlapping visits
 * create siblings. Visits arrive on schedule (open loop): most in the afternoon, and an eighth of that rate at 4:00.
 */
import { createHistogram } from 'node:perf_hooks'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'
import { Pace } from '../../../src/cli/commands/bench/load.js'
import type { Client } from '../../../src/client/client.js'
import { isSmoke } from '../../support/harness/run.js'
import { XorShift } from '../../support/load/xorshift.js'
import { busyness } from './figure6.js'

/** The hours that are sampled: 0:00, 2:00 … 22:00. */
export const TIMES = Array.from({ length: 12 }, (_, time) => 2 * time)
/** The hours with at least 90% of the peak rate. */
const PEAK = [14, 16, 18]
/** Among many, a smoke run would read no cart that it has written. */
const CARTS = isSmoke ? 5 : 10_000
const CART_BYTES = 1_024
/** Robots that fill carts faster than people do: one visit in fifty is theirs. */
const ROBOTS = 20
const ROBOT_SHARE = 0.02

/** Latencies of one kind, with their mean. */
export class Latencies {
  readonly #histogram = createHistogram()
  #sumMs = 0

  took(ms: number): void {
    recordUs(this.#histogram, ms * 1_000)
    this.#sumMs += ms
  }

  add(other: Latencies): void {
    this.#histogram.add(other.#histogram)
    this.#sumMs += other.#sumMs
  }

  get count(): number {
    return this.#histogram.count
  }

  get meanMs(): number {
    return this.#sumMs / Math.max(1, this.count)
  }

  get tailMs(): number {
    return this.#histogram.percentile(99.9) / 1_000
  }
}

export class Hour {
  readonly reads = new Latencies()
  readonly writes = new Latencies()

  add({ reads, writes }: Hour): void {
    this.reads.add(reads)
    this.writes.add(writes)
  }
}

export interface Day {
  /** At each of `TIMES`. */
  readonly hours: readonly Hour[]
  /** The busiest of them together. */
  readonly peak: Hour
  /** Maps a number of versions to the number of reads that found it. */
  readonly versions: ReadonlyMap<number, number>
  readonly failed: number
}

export interface Business {
  /** How long each of `TIMES` runs. */
  readonly seconds: number
  /** Visits a second at the busiest time; each is a read and a write. */
  readonly peak: number
}

interface Found {
  readonly status: string
  readonly context: unknown
  readonly versions?: readonly unknown[]
}

/** One visit, its latencies counted from when it was due. */
export async function visit(
  client: Client,
  cart: string,
  value: Uint8Array,
  dueMs: number,
  into: Hour,
): Promise<number> {
  const deadline = () => client.deadline({})
  const found = (await client.call(
    { op: 'get', bucket: 'carts', key: cart },
    false,
    deadline(),
  )) as unknown as Found
  const readMs = performance.now()
  into.reads.took(readMs - dueMs)
  const operation = client.operation()
  const fields = { op: 'put', bucket: 'carts', key: cart, value, context: found.context, operation }
  await client.call(fields, true, deadline())
  into.writes.took(performance.now() - readMs)
  return found.status === 'missing' ? 0 : (found.versions?.length ?? 1)
}

export function anyCart(random: XorShift): string {
  const isRobot = random.below(1_000) < ROBOT_SHARE * 1_000
  return isRobot ? `robot-${random.below(ROBOTS)}` : `cart-${random.below(CARTS)}`
}

export const CART = new Uint8Array(CART_BYTES).fill(0x2e)

export async function livedDay(client: Client, { seconds, peak: most }: Business): Promise<Day> {
  const hours = TIMES.map(() => new Hour())
  const versions = new Map<number, number>()
  const random = new XorShift(4)
  const underWay = new Set<Promise<void>>()
  let failed = 0
  for (const [at, hour] of hours.entries()) {
    const pace = new Pace(most * busyness(2 * TIMES[at]!), seconds * 1_000)
    for (let sinceMs = await pace.next(); sinceMs !== undefined; sinceMs = await pace.next()) {
      const going = visit(client, anyCart(random), CART, sinceMs, hour)
        .then((found) => {
          versions.set(found, (versions.get(found) ?? 0) + 1)
        })
        .catch(() => {
          failed++
        })
        .finally(() => underWay.delete(going))
      underWay.add(going)
    }
  }
  await Promise.all(underWay)
  const peak = new Hour()
  for (const [at, hour] of hours.entries()) if (PEAK.includes(TIMES[at]!)) peak.add(hour)
  return { hours, peak, versions, failed }
}
