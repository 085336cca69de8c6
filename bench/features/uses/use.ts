/** A use of a feature, and the plainer work that it is compared with. */
import { ok } from 'node:assert/strict'
import type { Client, ClientOptions } from '../../../src/client/node.js'
import type { Cluster } from '../../support/harness/cluster.js'

export interface Job {
  /** `turn` counts all calls. A `lane` makes one call after the other. A wrong answer must throw. */
  run(turn: number, lane: number): Promise<unknown>
  /** Default: 16. */
  readonly lanes?: number
  /** The operations of one call. Default: 1. */
  readonly operations?: number
  /** The servers whose CPU time counts. Default: the nodes. */
  pids?(): readonly number[]
}

export interface Stage {
  readonly cluster: Cluster
  readonly db: Client
  /** A bucket's name that no other use has. */
  readonly name: string
  /** The `i`th of many values, in the shape that was asked for. */
  item(i: number): Item
  /** The URL of an entry point of the build under test, such as `client`. */
  moduleOf(name: string): string
  /** Another client, which is closed after the use. */
  connect(options: ClientOptions): Promise<Client>
  /** Runs a command against the cluster, and resolves with its output. Rejects if it fails. */
  rotunda(...words: string[]): Promise<string>
}

export type Item = number | string | { readonly [field: string]: Item }

export interface Pair {
  readonly use: Job
  readonly baseline: Job
  /** Runs after the warm-up, and restores what may have ended meanwhile. */
  renew?(): Promise<unknown>
  /** Runs after the last window. It throws if the figures do not count. */
  check?(): Promise<unknown>
}

export interface Use {
  /** The use and its baseline in words. `#` stands for the size. */
  readonly text: readonly [use: string, baseline: string]
  readonly size?: number
  /** The smallest size at which its calls work. */
  readonly leastSize?: number
  /** The largest size that nodes take. */
  readonly mostSize?: number
  prepare(stage: Stage, size: number): Promise<Pair>
}

export const LANES = 16
/** Rows of a plain `set` or `get` take turns among so many keys. */
export const KEYS = 2_000

export const keyOf = (i: number): string => `k${String(i).padStart(7, '0')}`

export function times<Value>(count: number, make: (i: number) => Value): Value[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

/** About 100 bytes. */
export function recordOf(i: number) {
  return {
    id: keyOf(i),
    name: `customer ${i}`,
    plan: i % 3 ? 'free' : 'paid',
    visits: i % 991,
    city: 'Saint-Étienne',
  }
}

export function recordsOf({ item }: Stage, count: number, first = 0): [string, Item][] {
  return times(count, (i) => [keyOf(first + i), item(first + i)])
}

async function smallValues({ db, name, item }: Stage) {
  const bucket = db.bucket(`${name}-sets`)
  await bucket.setMany(times(KEYS, (i) => [keyOf(i), item(i)]))
  return bucket
}

/** The baseline of most writes: small values, 32 at a time. */
export async function smallSets(stage: Stage, setsPerOperation = 1): Promise<Job> {
  const bucket = await smallValues(stage)
  return {
    run: (turn) => bucket.set(keyOf(turn % KEYS), stage.item(turn)),
    lanes: 32,
    operations: 1 / setsPerOperation,
  }
}

/** `reader` needs no right to write. */
export async function smallGets(stage: Stage, reader = stage.db): Promise<Job> {
  await smallValues(stage)
  const bucket = reader.bucket(`${stage.name}-sets`)
  return { run: async (turn) => ok((await bucket.get(keyOf(turn % KEYS))).found), lanes: 32 }
}
