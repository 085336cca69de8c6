/**
 * A client pages through ranges of the plain keys while others write, each page through another node. Every value in
 * a page is judged as a strict read of its key, and so is every key that a page passes over.
 */

import type { Listed, ListRequest } from '../../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from '../caller.js'
import type { AskedRead } from '../check/answer-check.js'
import type { SimHost } from '../host.js'
import { readObject } from '../object-reader.js'
import type { Prng } from '../prng.js'

/** As text. An empty bound is none. */
export interface SimRange {
  readonly prefix: string
  readonly start: string
  readonly end: string
  readonly reverse: boolean
  readonly values: boolean
}

const THINK_MS = 150

/** A range near the names of the keys. */
export function drawRange(prng: Prng, keys: number): SimRange {
  const prefix = prng.pick(['', '', 'k', 'k1'])
  const bound = () => (prng.chance(0.5) ? '' : `k${prng.below(keys + 1)}${prng.pick(['', '', '!'])}`)
  return { prefix, start: bound(), end: bound(), reverse: prng.chance(0.5), values: prng.chance(0.7) }
}

/** Those of the keys that a listing of the range has to show, in its order. */
export function inRange(keys: Iterable<string>, { prefix, start, end, reverse }: SimRange): string[] {
  const found = [...keys].filter((key) => key.startsWith(prefix) && key >= start && (end === '' || key < end))
  return reverse ? found.sort().reverse() : found.sort()
}

export function requestOf(
  range: SimRange,
  after: string | undefined,
  limit: number,
): Omit<ListRequest, 'bucket' | 'deadlineMs'> {
  const [prefix, start, end] = [Buffer.from(range.prefix), Buffer.from(range.start), Buffer.from(range.end)]
  return { ...range, prefix, start, end, after: after === undefined ? undefined : Buffer.from(after), limit }
}

export function textOf(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1')
}

export class ListingScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  #isStopped = false

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
  }

  start(): void {
    this.#think(undefined, undefined)
  }

  stop(): void {
    this.#isStopped = true
  }

  #think(range: SimRange | undefined, after: string | undefined): void {
    const { world } = this.#deps
    world.timeline.after(this.#prng.exponential(THINK_MS), 'lister thinks', () => {
      if (this.#isStopped) return
      const host = this.#prng.pick(world.hosts)
      if (host.state !== 'up' || host.node?.health().ready !== true) this.#think(range, after)
      else this.#page(host, range ?? drawRange(this.#prng, world.config.keys), after)
    })
  }

  #page(host: SimHost, range: SimRange, after: string | undefined): void {
    const { world, ledger, counters } = this.#deps
    const r = Math.floor(world.n / 2) + 1
    for (const key of ledger.keys.keys()) this.#deps.check.readBegins(key)
    const asked = {
      begunAt: ledger.step(),
      begunAtMs: world.timeline.nowMs,
      r,
      mayBeOld: undefined,
    }
    const limit = this.#prng.pick([1, 2, 3, 100])
    this.#caller.list(host, requestOf(range, after, limit), {
      timeoutMs: this.#prng.pick([300, 5_000]),
      answered: (page) => {
        if (page.status === 'error') {
          counters.count(`listing ${page.code}`)
          return this.#think(undefined, undefined)
        }
        counters.count('pages listed')
        if (page.keys.length > limit)
          this.#deps.violations.add('listing', `${host.name} lists more than ${limit}`)
        this.#judge(page, range, after, asked, `the listing at ${host.name}`)
        if (page.next === undefined) this.#think(undefined, undefined)
        else this.#think(range, textOf(page.next))
      },
      silence: () => this.#think(range, after),
    })
  }

  #judge(page: Listed, range: SimRange, after: string | undefined, asked: AskedRead, where: string): void {
    const { ledger, check, violations } = this.#deps
    const shown = page.keys.map(textOf)
    const all = inRange(ledger.keys.keys(), range)
    const from = after === undefined ? 0 : all.indexOf(after) + 1
    const covered = all.slice(from, page.next === undefined ? undefined : all.indexOf(textOf(page.next)) + 1)
    if (shown.join() !== covered.filter((key) => shown.includes(key)).join())
      return violations.add('listing', `${where} shows [${shown}], which is no part of [${covered}]`)
    for (const key of covered) {
      const at = shown.indexOf(key)
      if (at >= 0 && range.values)
        check.read(key, readObject(Uint8Array.from(page.objects![at]!)), asked, where)
      // A page shows no tombstones, so it cannot tell which puts a delete has covered.
      else if (at < 0 && ledger.key(key).writes.every(({ kind }) => kind === 'put'))
        check.read(key, undefined, asked, where)
    }
  }
}
