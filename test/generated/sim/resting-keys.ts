/**
 * Keys that are written once and then left alone. Hot keys hide a lost or unreadable row, since their next write
 * replaces it.
 */

import type { Failure } from '../../../src/node/1-base/api/requests.js'
import { readable } from './check/copies.js'
import { partitionOfRow, rowNameOf } from './check/row-book.js'
import type { RunUntil } from './final-phase.js'
import type { SimHost, SimulatedNode } from './host.js'
import { readObject } from './object-reader.js'
import type { World } from './world.js'

/** Other checkers pass over a bucket with such a name (quiet-keys.ts). */
const BUCKET = 'quiet-at-rest'
const NOTHING = new Uint8Array(0)
const TIMEOUT_MS = 2_000
const AGAIN_MS = 500

/** Makes one request. It calls `done` with the outcome, or with undefined for a failure. */
export type Request<T> = (
  node: SimulatedNode,
  deadlineMs: number,
  done: (outcome: T | undefined) => void,
) => void

/** Makes each request through one host after the other until it succeeds. Those that never did have no outcome. */
export function insist<T>(
  world: World,
  runUntil: RunUntil,
  withinMs: number,
  requests: ReadonlyMap<string, Request<T>>,
): Map<string, T> {
  const { timeline } = world
  const outcomes = new Map<string, T>()
  const untilMs = timeline.nowMs + withinMs
  let turn = 0
  const ask = (name: string, request: Request<T>): void => {
    if (outcomes.has(name) || timeline.nowMs >= untilMs) return
    const up = world.up()
    const host = up[turn++ % up.length]
    let isOpen = true
    const again = (): void => {
      if (isOpen) timeline.after(AGAIN_MS, 'request again', () => ask(name, request))
      isOpen = false
    }
    timeline.after(2 * TIMEOUT_MS, 'request unanswered', again)
    host?.process?.enter('request', () =>
      request(host.node!, host.clock.monotonicMs() + TIMEOUT_MS, (outcome) => {
        if (outcome === undefined) return again()
        isOpen = false
        outcomes.set(name, outcome)
      }),
    )
  }
  for (const [index, [name, request]] of [...requests].entries())
    timeline.after(index, 'request', () => ask(name, request))
  runUntil(untilMs, () => outcomes.size === requests.size)
  return outcomes
}

export class RestingKeys {
  /** Atomic ones begin with `a`. The value of each is its name. */
  readonly keys: readonly string[]
  /** Atomic keys that only a majority of their owners got. They can be lost while another owner keeps its disk. */
  readonly onMajority = new Set<string>()
  readonly #world: World
  readonly #runUntil: RunUntil
  /** By key, the name of its row in a database. */
  readonly #rows = new Map<string, string>()

  constructor(world: World, runUntil: RunUntil, plain: number, atomic: number) {
    this.#world = world
    this.#runUntil = runUntil
    const names = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`)
    this.keys = [...names('p', plain), ...names('a', atomic)]
  }

  /** True once all owners have every plain key, and a majority has each atomic one. */
  write(): boolean {
    const written = this.#each(30_000, writeOf)
    const { timeline, hosts } = this.#world
    this.#runUntil(timeline.nowMs + 500, () => false)
    for (const name of hosts.flatMap(({ disk }) => disk.keys()))
      if (rowNameOf(name)?.bucket.endsWith(BUCKET)) this.#rows.set(rowNameOf(name)!.key, name)
    for (const key of this.keys) {
      const copies = hosts.filter((host) => this.isOn(host, key)).length
      if (key.startsWith('a') && copies < this.#world.n) this.onMajority.add(key)
    }
    return written.size === this.keys.length
  }

  /** Reads all keys at the default quorum. */
  read(withinMs: number): { readonly missing: string[]; readonly unreadable: string[] } {
    const found = this.#each(withinMs, readOf)
    return {
      missing: this.keys.filter((key) => found.get(key) === false),
      unreadable: this.keys.filter((key) => !found.has(key)),
    }
  }

  rowOf(key: string): string {
    return this.#rows.get(key)!
  }

  partitionOf(key: string, partitions: number): number {
    return partitionOfRow(this.rowOf(key), partitions)
  }

  /** True if the host's disk has the key's value, and can read it. */
  isOn(host: SimHost, key: string): boolean {
    const row = readable(host, this.rowOf(key))
    return row !== undefined && Buffer.from(row).includes(contentOf(key))
  }

  #each(withinMs: number, requestOf: (key: string) => Request<boolean>): Map<string, boolean> {
    return insist(
      this.#world,
      this.#runUntil,
      withinMs,
      new Map(this.keys.map((key) => [key, requestOf(key)])),
    )
  }
}

function contentOf(key: string): Buffer {
  return Buffer.from(`value of ${key}.`)
}

function named(key: string, deadlineMs: number) {
  return { bucket: Buffer.from(BUCKET), key: Buffer.from(key), deadlineMs }
}

function writeOf(key: string): Request<boolean> {
  const content = { value: contentOf(key), attributes: NOTHING }
  return (node, deadlineMs, done) => {
    const answered = ({ status }: { readonly status: 'ok' } | Failure) => done(status === 'ok' || undefined)
    const operation = { kind: 'put', expects: 0, ttlMs: 0, name: undefined, ...content } as const
    if (key.startsWith('a')) return node.atomic({ ...named(key, deadlineMs), operation }, answered)
    const how = { w: 'all', sloppy: false, preferred: '', returnObject: false, wallMs: 1 } as const
    const put = { kind: 'put', context: undefined, operation: undefined, ...content, ...how } as const
    node.write({ ...named(key, deadlineMs), ...put }, answered)
  }
}

/** Its outcome is whether the key has its value. */
function readOf(key: string): Request<boolean> {
  const isRight = (shown: { readonly value: Uint8Array } | undefined) =>
    contentOf(key).equals(shown?.value ?? NOTHING)
  return (node, deadlineMs, done) => {
    if (key.startsWith('a'))
      return node.atomic({ ...named(key, deadlineMs), operation: { kind: 'get' } }, (outcome) =>
        done(outcome.status === 'ok' && outcome.result === 'read' ? isRight(outcome.current) : undefined),
      )
    node.get({ ...named(key, deadlineMs), r: 'quorum', sloppy: false }, (outcome) => {
      if (outcome.status !== 'ok') return done(undefined)
      done(outcome.object !== undefined && readObject(outcome.object).siblings.some(isRight))
    })
  }
}
