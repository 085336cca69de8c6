/**
 * Clients keep live windows on the keys of indexes.ts, which have siblings, arrays, equal terms and expiry, while its
 * indexes are dropped and created. Once writes have stopped, each window must equal its query.
 */
import type { Failure, Listed, WindowRequest } from '../../../../src/node/1-base/api/requests.js'
import { isAtomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../../src/protocol/atomic/register.js'
import { queryOf } from '../../../../src/server/indexes.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { ClientWorld } from '../caller.js'
import { type Field, shortened } from '../check/index-check.js'
import { Holdings } from '../check/watch-check.js'
import type { RunUntil } from '../final-phase.js'
import { type IndexedBucket, NUMBERS, TERMS } from '../indexed-bucket.js'
import type { Prng } from '../prng.js'
import { type Row, WindowViewer } from '../window-viewer.js'
import { textOf } from './listings.js'
import { ScenarioScheduler } from './scheduler.js'

const LOOK_MS = 2_000
const PATIENCE_MS = 60_000
const NOTHING = new Uint8Array(0)

export interface Index {
  readonly bucket: IndexedBucket
  readonly field: Field
  readonly grouped: boolean
}

export class WindowScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  readonly #viewers = new Map<WindowViewer, IndexedBucket>()

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'windows')
  }

  start(indexes: readonly Index[], drawCondition: (prng: Prng, field: Field) => object): void {
    const { world } = this.#deps
    const prng = this.#prng
    for (let count = 0; count < world.config.windows; count++) {
      const index = prng.pick(indexes)
      const { field, grouped, bucket } = index
      const oneOf = prng.shuffled<unknown>(field === 'n' ? NUMBERS : TERMS).slice(0, 4)
      const asked: Record<string, unknown> = {
        reverse: prng.chance(0.5),
        limit: prng.pick([1, 2, 2, 3, 5, undefined]),
        ...(prng.chance(0.75) && { field, ...(prng.chance(0.3) ? { oneOf } : drawCondition(prng, field)) }),
        ...(grouped && { prefix: bucket.drawGroup() }),
      }
      // Twins may share their pages.
      for (const twin of prng.pick([['a'], ['a'], ['a', 'b']])) {
        const name = `window ${count}${twin} ${shortened(JSON.stringify(asked))}`
        const viewer = new WindowViewer(name, requestOf(index, asked), this.#deps, prng.split(count + twin))
        this.#scheduler.later(prng.chance(0.5) ? 0 : world.sometime(prng), () => {
          this.#viewers.set(viewer, bucket)
          viewer.start()
        })
      }
    }
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** After the faults, and before the steps that would open the windows again. Then all leave. */
  check(runUntil: RunUntil): boolean {
    const { world, violations } = this.#deps
    const wait = () => runUntil(world.timeline.nowMs + LOOK_MS, () => false)
    for (const viewer of this.#viewers.keys()) viewer.settle()
    const isUnsettled = ({ stored }: IndexedBucket) =>
      !isAtomicBucket(stored) && new Holdings(world, textOf(stored)).unsettled.length > 0
    const buckets = [...new Set(this.#viewers.values())]
    // A window may equal a query that has still to see a write.
    for (let left = PATIENCE_MS; left > 0 && buckets.some(isUnsettled); left -= LOOK_MS) wait()
    const faults = new Map<WindowViewer, string | undefined>(
      [...this.#viewers.keys()].map((one) => [one, undefined]),
    )
    for (let left = PATIENCE_MS; left > 0 && faults.size > 0 && !world.config.unbudgeted; left -= LOOK_MS) {
      for (const viewer of faults.keys())
        this.#query(viewer, [], undefined, (outcome) => {
          // Whether queries work is for the check of indexes.
          if (!Array.isArray(outcome) && outcome?.reason !== 'no-index') return
          const fault = faultOf(viewer, Array.isArray(outcome) ? outcome : undefined)
          if (fault === undefined) faults.delete(viewer)
          else if (faults.has(viewer)) faults.set(viewer, fault)
        })
      wait()
    }
    for (const [{ name }, fault] of faults)
      if (fault !== undefined) violations.add('windows', `${name} ${fault}`)
    for (const viewer of this.#viewers.keys()) viewer.stop()
    wait()
    for (const { name, node } of world.hosts)
      if (new Map(node?.measurements()).get('windows')) violations.add('A11', `${name} keeps a closed window`)
    return !violations.any
  }

  /** Opens the windows once more. Those of the indexes that `drop` drops must end. */
  checkDrop(runUntil: RunUntil, drop: () => void): void {
    const { world, violations } = this.#deps
    const viewers = [...this.#viewers.keys()]
    for (const viewer of viewers) viewer.start()
    runUntil(world.timeline.nowMs + LOOK_MS, () => viewers.every(({ rows }) => rows))
    drop()
    if (!violations.any) this.check(runUntil)
  }

  /** Pages until the window's limit. */
  #query(
    viewer: WindowViewer,
    rows: Row[],
    after: Uint8Array | undefined,
    done: (outcome: Row[] | Failure | undefined) => void,
  ): void {
    const { bucket, prefix, window } = viewer.request
    const request = {
      bucket,
      prefix,
      ...window,
      after,
      limit: (window.limit ?? 1_000) - rows.length,
      values: true,
    }
    this.#viewers.get(viewer)!.ask<Listed>(
      `query of ${viewer.name}`,
      ({ node }, deadlineMs, answer) => node?.list({ ...request, deadlineMs }, answer),
      (outcome) => {
        if (outcome?.status !== 'ok') return done(outcome)
        const { keys, positions = keys, objects, next } = outcome
        rows.push(
          ...positions.map((position, at) => ({
            position: textOf(position),
            values: valuesOf(bucket, objects![at]!),
          })),
        )
        if (next === undefined || rows.length === window.limit) done(rows)
        else this.#query(viewer, rows, Uint8Array.from(next), done)
      },
    )
  }
}

function requestOf({ bucket, grouped }: Index, asked: Record<string, unknown>): WindowRequest {
  const prefix = Buffer.from((asked.prefix as string | undefined) ?? '')
  const termOf = (name: string) => (name === 'index' ? (asked.field as string) : JSON.stringify(asked[name]))
  const query = queryOf(termOf, { prefix }, grouped && 'field' in asked)
  const { reverse, limit } = asked as Pick<WindowRequest['window'], 'reverse' | 'limit'>
  return {
    bucket: bucket.stored,
    prefix,
    exact: false,
    window: { start: NOTHING, end: NOTHING, reverse, limit, query },
  }
}

function valuesOf(bucket: Uint8Array, object: Uint8Array): string[] {
  const versions = isAtomicBucket(bucket) ? [atomicValueOf(object)!] : versionsOf(object).live
  return versions.map(({ value }) => textOf(value))
}

/** `listed` is undefined if the index was dropped. */
function faultOf({ rows, trouble }: WindowViewer, listed: readonly Row[] | undefined): string | undefined {
  if (listed === undefined) return rows && 'outlives its index'
  if (rows === undefined) return `does not become ready after ${trouble}`
  const [has, wanted] = [JSON.stringify(rows), JSON.stringify(listed)]
  return has === wanted ? undefined : `has ${shortened(has)}, and its query ${shortened(wanted)}`
}
