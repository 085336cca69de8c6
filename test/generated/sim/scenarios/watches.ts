/**
 * Watchers that come and go while clients write. Any later `restart` would hide that a cursor skipped something, so
 * watchers also leave copies of themselves behind, which sleep until the faults are over and then go on from there.
 */
import { BUCKET, type ClientWorld } from '../caller.js'
import { SHARED } from '../check/shared-key-check.js'
import { Holdings, Picture, type Range, type WriteHistory } from '../check/watch-check.js'
import type { RunUntil } from '../final-phase.js'
import { idInValue, valueBytesOf } from '../ledger.js'
import type { Prng } from '../prng.js'
import { QuietKeys } from '../quiet-keys.js'
import { type Habits, type Place, Watcher } from '../watcher.js'
import { GROUP_PREFIXES, listGroups } from './groups.js'
import { ScenarioScheduler } from './scheduler.js'

const QUIET_WRITES = 90
const SLEEPERS = 16
const AGREE_MS = 180_000
/** For watchers to catch up once the replicas agree. */
const CATCH_UP_MS = 30_000
const LEAVE_MS = 3_000
const LOOK_MS = 1_000
const PROMPT: Habits = { initial: true, pauseMs: 0, stalls: 0, leaves: 0 }

export class WatchScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  readonly #quiet: QuietKeys
  readonly #ranges: readonly Range[]
  readonly #watchers: Watcher[] = []
  /** A fair sample of all places where watchers have been. */
  readonly #sleepers: { readonly place: Place; readonly origin: string }[] = []
  #places = 0

  /** `expiring`: the buckets whose values have ends. */
  constructor(deps: ClientWorld, prng: Prng, expiring: readonly WriteHistory[]) {
    this.#deps = deps
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'watchers')
    this.#quiet = new QuietKeys(deps, prng.split('quiet keys'))
    const ranges = (history: WriteHistory, prefixes: readonly string[], keys: string[]) => [
      ...prefixes.map((prefix) => ({ history, prefix, exact: false })),
      ...keys.map((prefix) => ({ history, prefix, exact: true })),
    ]
    this.#ranges = [
      ...(deps.world.config.groups
        ? ranges(this.#quiet, GROUP_PREFIXES, ['a/1'])
        : ranges(this.#quiet, ['', '', '', 'a', 'a1', 'b'], ['a1'])),
      ...ranges(ledgerHistory(deps), [''], ['k0', 'k1']),
      ...expiring.flatMap((history) =>
        ranges(history, ['', '', 's1'], history.bucket === SHARED ? ['m1'] : ['s1', 's2']),
      ),
    ]
  }

  get isDone(): boolean {
    return this.#quiet.begun >= QUIET_WRITES
  }

  start(): void {
    const prng = this.#prng
    const { watchers, resolveChanges, spanMs } = this.#deps.world.config
    for (let count = 0; count < watchers; count++)
      this.#scheduler.later(prng.exponential(prng.pick([10, 2_000])), () => this.#arrive())
    for (let count = 0; count < resolveChanges; count++)
      this.#scheduler.later(prng.exponential(5_000), () => this.#quiet.changeResolve())
    this.#write((prng.pick([0.5, 2, 2]) * spanMs) / QUIET_WRITES)
    if (this.#deps.world.config.groups)
      listGroups(this.#deps, prng.split('groups'), this.#quiet, this.#scheduler)
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** After the faults, and before any other request: half of the sleepers wake, and all must know the newest states. */
  check(runUntil: RunUntil): boolean {
    const { world, counters } = this.#deps
    const isRight = this.#awaitPictures(runUntil, SLEEPERS / 2)
    const stoppedAtMs = Math.max(...world.hosts.map((host) => host.stoppedAtMs))
    if (
      this.#watchers.some(({ picture, restartedAtMs }) => !picture.range.exact && restartedAtMs < stoppedAtMs)
    )
      counters.count('watches that outlasted a clean restart')
    return isRight
  }

  /** After the last writes, deletes and removals: the same with all sleepers. Then all leave, and nothing may be left of them. */
  finish(runUntil: RunUntil): boolean {
    const { world, violations } = this.#deps
    if (!this.#awaitPictures(runUntil, SLEEPERS)) return false
    for (const watcher of this.#watchers) watcher.stop()
    runUntil(world.timeline.nowMs + LEAVE_MS, () => false)
    const held = ['watches', 'watch_queued_bytes', 'watch_subscriptions']
    for (const { name, node } of world.hosts)
      for (const [metric, count] of node?.measurements() ?? [])
        if (count !== 0 && held.includes(metric))
          violations.add('A11', `nobody watches, and ${name} has ${metric} ${count}`)
    return true
  }

  #write(pauseMs: number): void {
    this.#scheduler.later(this.#prng.exponential(pauseMs), () => {
      this.#quiet.writeSome()
      if (!this.isDone) this.#write(pauseMs)
    })
  }

  #arrive(): void {
    const prng = this.#prng
    const range = prng.pick(this.#ranges)
    const habits = {
      initial: prng.chance(0.65),
      pauseMs: prng.pick([0, 0, 2, 100]),
      stalls: prng.pick([0, 0, 0.05]),
      leaves: prng.pick([0, 0.02, 0.1, 0.3]),
    }
    // The server binds a cursor to its keys. The node only tells those of a key and of a prefix apart.
    const other = this.#watchers.find(({ picture }) => picture.range.exact !== range.exact)
    const cursor = prng.chance(0.1) ? other?.place.cursor : undefined
    const watcher = this.#add(habits, { picture: new Picture(range), cursor, isForeign: true })
    watcher.onEvent = ({ type }) => {
      if (!this.#scheduler.isOver && (type === 'cursor' || type === 'ready' || prng.chance(0.1)))
        this.#sample(watcher)
    }
  }

  #sample(watcher: Watcher): void {
    const index = this.#places < SLEEPERS ? this.#places : this.#prng.below(this.#places + 1)
    this.#places++
    if (index >= SLEEPERS) return
    const origin = ` (${watcher.name.split(' ')[0]} as at ${this.#deps.world.timeline.nowMs.toFixed(1)} ms)`
    this.#sleepers[index] = { place: watcher.place, origin }
  }

  #add(habits: Habits, place: Place, origin = ''): Watcher {
    const name = `w${this.#watchers.length + 1}`
    const watcher = new Watcher(`${name}${origin}`, this.#deps, this.#prng.split(name), habits, place)
    this.#watchers.push(watcher)
    watcher.start()
    return watcher
  }

  #awaitPictures(runUntil: RunUntil, waking: number): boolean {
    const { world, violations } = this.#deps
    const wait = () => runUntil(world.timeline.nowMs + LOOK_MS, () => false)
    for (const watcher of this.#watchers) watcher.settle()
    let [agreedMs, differedMs] = [0, 0]
    let sleepers = this.#sleepers.splice(0, waking)
    for (; !violations.any; wait()) {
      const buckets = new Set(this.#ranges.map(({ history }) => history.bucket))
      const holdings = new Map([...buckets].map((bucket) => [bucket, new Holdings(world, bucket)]))
      const unsettled = [...holdings.values()].flatMap((held) => held.unsettled)
      if (unsettled.length > 0) {
        differedMs += LOOK_MS
        if (differedMs <= AGREE_MS) continue
        violations.add('A4', `without a read the owners of ${unsettled} still differ`)
        break
      }
      // They wake only now, or the repairs of replicas would tell them what their cursors had skipped.
      for (const { place, origin } of sleepers) this.#add(PROMPT, place, origin)
      sleepers = []
      const faults = this.#watchers.flatMap((watcher) => faultsOf(watcher, holdings))
      if (faults.length === 0) return true
      agreedMs += LOOK_MS
      if (agreedMs <= CATCH_UP_MS) continue
      for (const fault of faults) violations.add('watch', fault)
      // With disasters on every disk these are no violations, and the wait must end all the same.
      break
    }
    return false
  }
}

function faultsOf(watcher: Watcher, holdings: ReadonlyMap<string, Holdings>): string[] {
  const { name, picture, isCaughtUp, whereabouts } = watcher
  if (!isCaughtUp) return [`${name} ${whereabouts} does not become ready`]
  const differences = holdings.get(picture.range.history.bucket)!.differences(picture)
  return differences.map((difference) => `${name} ${whereabouts} knows ${difference}`)
}

/** The bucket of the ordinary clients. */
function ledgerHistory({ ledger }: ClientWorld): WriteHistory {
  return {
    bucket: BUCKET,
    get begun() {
      return ledger.size
    },
    numberOf(key, { value }) {
      const entry = ledger.find(idInValue(value) ?? 0)
      if (entry?.key !== key || entry.outcome === 'refused') return undefined
      const isIntact = Buffer.compare(valueBytesOf(entry.id, entry.valueBytes), value) === 0
      return isIntact ? entry.id : undefined
    },
    liveKeys: () => [],
  }
}
