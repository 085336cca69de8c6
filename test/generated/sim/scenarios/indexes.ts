/**
 * Clients write and query keys with three indexed fields, each page through another node, while an operator creates and
 * drops the indexes. The keys are plain ones and documents, and atomic ones if the seed has any others. One of the
 * fields also has a grouped index. With `tuples`, two more indexes have several fields, and one of those may be grouped.
 */
import type { IndexChange, IndexesListed, Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Listed } from '../../../../src/node/1-base/api/requests.js'
import { isAtomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { queryOf } from '../../../../src/server/indexes.js'
import type { ClientWorld } from '../caller.js'
import {
  entryFaults,
  FIELDS,
  type Field,
  fieldsIn,
  type Query,
  type Term,
  TUPLES,
  type Value,
} from '../check/index-check.js'
import { Holdings } from '../check/watch-check.js'
import type { RunUntil } from '../final-phase.js'
import { IndexedBucket, NUMBERS, TERMS, TEXTS, valuesIn } from '../indexed-bucket.js'
import type { Prng } from '../prng.js'
import { textOf } from './listings.js'
import { ScenarioScheduler } from './scheduler.js'
import { type Index, WindowScenario } from './windows.js'

const WRITERS = 3
const KEYS_OF_A_WRITER = 3
const WRITES = 90
const READERS = 2
const QUERIES = 50
const PATIENCE_MS = 120_000
const LOOK_MS = 500
/** Longer than a request takes. */
const AGAIN_MS = 2_000

export class IndexScenario {
  readonly windows: WindowScenario | undefined
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  readonly #buckets: readonly IndexedBucket[]
  readonly #indexes: readonly Index[]
  readonly #plainFields: readonly Field[]
  readonly #groupedFields: readonly Field[]
  #left = WRITES
  /** The checkers know the state of every key from a read, so nothing is excused. */
  #isSettled = false

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'indexes')
    this.#buckets = (deps.world.config.atomicClients > 0 ? [false, true] : [false]).map(
      (isAtomic) => new IndexedBucket(deps, prng.split(`atomic ${isAtomic}`), isAtomic),
    )
    this.windows = deps.world.config.windows > 0 ? new WindowScenario(deps, prng.split('windows')) : undefined
    const ofTuples = prng.split('tuples')
    const tuples = deps.world.config.tuples ? ofTuples.shuffled(TUPLES).slice(0, 2) : []
    this.#groupedFields = [prng.pick(FIELDS), ...tuples.splice(ofTuples.pick([1, 2]))]
    this.#plainFields = [...FIELDS, ...tuples]
    this.#indexes = this.#buckets.flatMap((bucket) => [
      ...this.#plainFields.map((field) => ({ bucket, field, grouped: false })),
      ...this.#groupedFields.map((field) => ({ bucket, field, grouped: true })),
    ])
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  start(): void {
    const prng = this.#prng
    for (let writer = 0; writer < WRITERS; writer++)
      this.#write(this.#buckets[writer % this.#buckets.length]!, [])
    for (let reader = 0; reader < READERS; reader++) this.#read()
    for (const index of this.#indexes) {
      this.#operate(index, 'create', prng.chance(0.7) ? 0 : this.#deps.world.sometime(prng))
      if (prng.chance(0.4)) this.#operate(index, 'drop', this.#deps.world.sometime(prng))
    }
    this.windows?.start(this.#indexes, drawQuery)
  }

  stop(): void {
    this.#scheduler.stop()
    this.windows?.stop()
  }

  /** After all repairs: every index gets ready, agrees with reads and with the rows of each disk, and goes when it is dropped. */
  finish(runUntil: RunUntil): void {
    const { world } = this.#deps
    if (world.config.unbudgeted) return
    const faults = (fields: readonly Field[], grouped?: readonly Field[]) =>
      world.hosts.flatMap((host) => entryFaults(host, fields, grouped, world.hosts))
    const keys = this.#buckets.flatMap((bucket) =>
      [...bucket.check.states.keys()].map((key) => ({ bucket, key })),
    )
    // No value is then about to expire, on any node.
    world.setClocks(PATIENCE_MS)
    this.#changeAll(runUntil, 'create')
    this.#each(runUntil, 'indexes are not ready', this.#buckets, (bucket, done) =>
      bucket.ask<IndexesListed>(
        'list of indexes',
        ({ node }, deadlineMs, answer) => node?.listIndexes({ bucket: bucket.stored, deadlineMs }, answer),
        (list) =>
          list?.status === 'ok' &&
          list.indexes.filter(({ ready }) => ready).length ===
            this.#plainFields.length + this.#groupedFields.length &&
          done(),
      ),
    )
    this.#await(runUntil, () =>
      new Holdings(world, textOf(this.#buckets[0]!.stored)).unsettled.map(
        (key) => `the owners of ${key} differ`,
      ),
    )
    this.#each(runUntil, 'keys cannot be read', keys, ({ bucket, key }, done) => bucket.settle(key, done))
    this.#isSettled = true
    this.#each(runUntil, 'queries fail', this.#indexes, ({ bucket, field, grouped }, done) =>
      this.#page(
        bucket,
        { field, grouped, prefix: grouped ? bucket.drawGroup() : '', reverse: this.#prng.chance(0.5) },
        undefined,
        (isWhole) => isWhole && done(),
      ),
    )
    this.#await(runUntil, () => faults(this.#plainFields, this.#groupedFields))
    const drop = () => this.#changeAll(runUntil, 'drop')
    if (this.windows === undefined) drop()
    else this.windows.checkDrop(runUntil, drop)
    this.#await(runUntil, () => faults([]))
  }

  /** Short pauses make requests meet, and long ones spread so many of them over the time of the faults. */
  #pauseMs(requests: number): number {
    return this.#prng.exponential((this.#prng.pick([0.02, 1.98]) * this.#deps.world.config.spanMs) / requests)
  }

  #write(bucket: IndexedBucket, keys: (string | undefined)[]): void {
    this.#scheduler.later(this.#pauseMs(WRITES / WRITERS), () => {
      if (this.#left-- <= 0) return
      const at = this.#prng.below(KEYS_OF_A_WRITER)
      keys[at] ??= bucket.newKey()
      bucket.write(keys[at], (goesOn) => {
        // Some keys rest, since a later write could mend their entries.
        if (!goesOn || this.#prng.chance(0.08)) keys[at] = undefined
        this.#write(bucket, keys)
      })
    })
  }

  #read(): void {
    this.#scheduler.later(this.#pauseMs(QUERIES / READERS), () => {
      const { bucket, field, grouped } = this.#prng.pick(this.#indexes)
      const query = {
        ...drawQuery(this.#prng, field, bucket),
        ...(grouped && { grouped, prefix: bucket.drawGroup() }),
      }
      this.#page(bucket, query, undefined, () => this.#read())
    })
  }

  /** Goes on to the last page, or to the first failure. */
  #page(
    bucket: IndexedBucket,
    query: Query,
    after: string | undefined,
    done: (isWhole: boolean) => void,
  ): void {
    const { world, counters, violations } = this.#deps
    const [begunMs, limit] = [world.timeline.nowMs, this.#prng.pick([1, 2, 4, 100, 100])]
    const r =
      isAtomicBucket(bucket.stored) || this.#prng.chance(0.75)
        ? undefined
        : this.#prng.pick(['one', 'all'] as const)
    let begunWallMs = 0
    bucket.noteDeliveries()
    const isBelowMajority = r === 'one' && !this.#isSettled
    const outdated = isBelowMajority && world.mayHaveOutdatedNode ? 'outdated node' : undefined
    bucket.ask<Listed>(
      `query ${JSON.stringify({ ...query, after, limit, r })}`,
      (host, deadlineMs, answer) => {
        begunWallMs = host.timeMs()
        host.node?.list({ ...requestOf(query, after), bucket: bucket.stored, limit, r, deadlineMs }, answer)
      },
      (outcome, host, where) => {
        if (outcome?.status === 'error') counters.count(`query ${outcome.reason ?? outcome.code}`)
        if (outcome?.status !== 'ok') return done(false)
        const shown = outcome.keys.map((key, at) => ({
          key: textOf(key),
          values: valuesIn(outcome.objects![at]),
        }))
        const next = outcome.next && textOf(outcome.next)
        const wallMs = Math.min(begunWallMs, host.timeMs())
        if (shown.some(({ values }) => values.some(({ expiryMs }) => expiryMs && expiryMs <= wallMs)))
          violations.add('expiry', `${where} shows a value after its end`)
        if (shown.length > limit) violations.add('queries', `${where} shows ${shown.length} keys`)
        if (next && next === after) violations.add('queries', `${where} ends where it began`)
        const latestWallMs = Math.max(...world.allHosts.map(({ clock }) => clock.latestWallMs))
        const excuse = outdated ?? world.whyQuorumsMiss(false, {})
        const mayBeOld = this.#isSettled ? undefined : excuse
        const page = { query, shown, after, next, begunMs, latestWallMs, mayBeOld, isBelowMajority }
        bucket.check.page(page, where)
        if (!this.#isSettled && r !== 'one') bucket.check.falsify(page)
        if (!this.#isSettled && shown.length > 0) counters.count('queries with matches')
        if (!this.#isSettled && shown.length > 0 && query.grouped)
          counters.count('grouped queries with matches')
        if (!this.#isSettled && shown.length > 0 && fieldsIn(query.field).length > 1)
          counters.count('queries of several fields with matches')
        if (next === undefined) done(true)
        else this.#page(bucket, query, next, done)
      },
    )
  }

  /** A dropped index is soon created again. */
  #operate(index: Index, kind: IndexChange['kind'], afterMs: number): void {
    this.#scheduler.later(afterMs, () =>
      this.#change(index, kind, (isRecorded) => {
        if (kind === 'drop') this.#operate(index, 'create', this.#prng.pick([0, 30, 500]))
        else if (!isRecorded) this.#operate(index, kind, LOOK_MS)
      }),
    )
  }

  #change(
    { bucket, field, grouped }: Index,
    kind: IndexChange['kind'],
    done: (isRecorded: boolean) => void,
  ): void {
    bucket.ask<Recorded>(
      `${kind} of the ${grouped ? 'grouped' : 'plain'} index on ${field}`,
      ({ node }, deadlineMs, answer) =>
        node?.changeIndex({ bucket: bucket.stored, field, grouped, kind, deadlineMs }, answer),
      (outcome) => done(outcome?.status === 'ok'),
    )
  }

  #changeAll(runUntil: RunUntil, kind: IndexChange['kind']): void {
    this.#each(runUntil, `a ${kind} of an index fails`, this.#indexes, (index, done) =>
      this.#change(index, kind, (isRecorded) => isRecorded && done()),
    )
  }

  /** Asks for each item until it is done. */
  #each<Item>(
    runUntil: RunUntil,
    failure: string,
    items: readonly Item[],
    ask: (item: Item, done: () => void) => void,
  ): void {
    const open = new Set(items)
    this.#await(runUntil, () => {
      for (const item of open) ask(item, () => open.delete(item))
      return runUntil(this.#deps.world.timeline.nowMs + AGAIN_MS, () => open.size === 0) ? [] : [failure]
    })
  }

  /** Waits until `find` finds nothing. It does nothing after a violation. */
  #await(runUntil: RunUntil, find: () => string[]): void {
    const { world, violations } = this.#deps
    const untilMs = world.timeline.nowMs + PATIENCE_MS
    while (!violations.any) {
      const found = find()
      if (found.length === 0) return
      if (world.timeline.nowMs > untilMs)
        violations.add('indexes', `after ${PATIENCE_MS} ms at rest ${found.slice(0, 5).join('; ')}`)
      else runUntil(world.timeline.nowMs + LOOK_MS, () => false)
    }
  }
}

function drawQuery(prng: Prng, field: Field, bucket?: IndexedBucket): Query {
  if (fieldsIn(field).length > 1) return drawOfTuples(prng, field, bucket)
  const bounds = field === 'n' || prng.chance(0.3) ? NUMBERS : TEXTS
  const bound = () => (prng.chance(0.3) ? undefined : prng.pick<number | string>(bounds))
  const condition = prng.pick([
    {},
    { equals: prng.pick(field === 'n' ? NUMBERS : TERMS), prefix: prng.pick(['', '', '', 'doc', 'plain']) },
    { from: bound(), below: bound() },
    field === 'n' ? {} : { startsWith: prng.pick(['x', ...TEXTS]) },
  ])
  return { field, prefix: '', reverse: prng.chance(0.5), ...condition }
}

/** Random terms of several fields seldom match, so most are those of a recent value. */
function drawOfTuples(prng: Prng, field: Field, bucket: IndexedBucket | undefined): Query {
  const fields = fieldsIn(field)
  const given = prng.whole(0, fields.length)
  const values = [...(bucket?.check.states.values() ?? [])]
    .slice(-12)
    .flatMap((states) => states.at(-1)!.values)
  const drawHead = (): Term[] => {
    const { json } = prng.pick<Value>([{ json: {} }, ...values])
    const held = { v: [json.v], n: [json.n], 'in.tags': json.in?.tags ?? [] }
    return fields.slice(0, given).map((one) => {
      const terms = held[one].filter((term) => term !== undefined)
      return prng.pick<Term>(terms.length > 0 ? terms : one === 'n' ? NUMBERS : TERMS)
    })
  }
  const heads = prng.chance(0.3) ? { oneOf: [drawHead(), drawHead(), drawHead()] } : { equals: drawHead() }
  const { equals, prefix, ...bounds } = drawQuery(prng, fields[given] ?? 'v')
  if (given === fields.length) return { field, prefix, reverse: bounds.reverse, ...heads }
  return { ...bounds, field, prefix: '', ...(given > 0 && heads) }
}

function requestOf(query: Query, after: string | undefined) {
  const prefix = Buffer.from(query.prefix)
  return {
    query: queryOf(
      (name) => (name === 'index' ? query.field : JSON.stringify(query[name as keyof Query])),
      { prefix },
      query.grouped,
    ),
    prefix,
    reverse: query.reverse,
    values: true,
    after: after === undefined ? undefined : Buffer.from(after, 'latin1'),
  }
}
