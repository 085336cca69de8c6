/** Plays the canaries: each with its test or its recorded seed, and with other seeds only if that one is stale. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { CANARIES, type Canary, canaryNamed, type SeedCanary, type TestCanary } from './canaries/index.js'
import { canariesAt, newOrEdited, oneForEachPromise } from './canary-choice.js'
import type { Search } from './canary-search.js'
import { recordSeed, seedOf } from './canary-seeds.js'
import { failsItsTest, withPassingTests } from './canary-test-run.js'
import type { SearchJob } from './canary-worker.js'
import { inWords } from './cli-replay.js'
import { YOUNG } from './pool.js'

/** A canary that one seed in forty catches gets through so many once in 25,000 searches. */
const MOST_SEEDS = 400
/** A search that took more seeds than this is pointed out. */
const SLOW_SEEDS = 40

export interface CanaryOptions {
  readonly only: readonly string[] | undefined
  /** Plays only one canary for each promise, and those that are new or edited since this commit. */
  readonly since?: string
  /** Records nothing. */
  readonly check: boolean
  readonly processes: number
}

interface Outcome {
  readonly verdict: 'caught' | 'stale' | 'got away'
  /** A seed broke a promise without the bug. */
  readonly isUnsound: boolean
}

/** The exit code: 1 if a canary got away, or a seed failed without one. A stale seed is no failure. */
export async function playCanaries({ only, since, check, processes }: CanaryOptions): Promise<number> {
  const named = only?.map(canaryNamed) ?? CANARIES
  const chosen = since === undefined ? CANARIES : await chosenSince(since)
  const due = named.filter((canary) => chosen.includes(canary))
  const passing = await withPassingTests(due.filter((canary) => canary.test !== undefined))
  const waiting = due.values()
  const outcomes: Outcome[] = []
  const work = async (): Promise<void> => {
    const worker = new Worker()
    for (const canary of waiting)
      outcomes.push(
        await (canary.test === undefined
          ? playSeeds(canary, worker, check)
          : playTest(canary, passing.includes(canary))),
      )
    worker.end()
  }
  await Promise.all(Array.from({ length: processes }, work))
  const count = (wanted: Outcome['verdict']) => outcomes.filter(({ verdict }) => verdict === wanted).length
  console.log(
    `${due.length} of ${named.length} canaries played, ${count('stale')} stale, ${count('got away')} got away`,
  )
  if (check && count('stale') > 0)
    console.log(`To record their seeds: npm run sim -- --canaries${since ? ` --since ${since}` : ''}`)
  return count('got away') === 0 && !outcomes.some(({ isUnsound }) => isUnsound) ? 0 : 1
}

async function chosenSince(commit: string): Promise<Canary[]> {
  const earlier = await canariesAt(commit).catch((error: Error) => {
    console.log(`not run: new and edited canaries, for those of ${commit} cannot be loaded\n${error.message}`)
    return CANARIES
  })
  return [...oneForEachPromise(), ...newOrEdited(earlier)]
}

async function playTest(canary: TestCanary, passesWithout: boolean): Promise<Outcome> {
  const { name, test } = canary
  let report = ''
  if (!(passesWithout && (await failsItsTest(canary, (text) => (report = text))))) {
    const why = passesWithout ? 'does not fail with it' : 'does not pass without it'
    // CI's summary shows the lines after an error.
    console.log(`Error: canary ${name} got away: "${test.title}" ${why}\n${report}`)
    return { verdict: 'got away', isUnsound: false }
  }
  console.log(`${name}: ${test.file}`)
  return { verdict: 'caught', isUnsound: false }
}

async function playSeeds(canary: SeedCanary, worker: Worker, check: boolean): Promise<Outcome> {
  const { name } = canary
  const recorded = seedOf(name)
  const all = Array.from({ length: MOST_SEEDS }, (_, index) => index + 1)
  const startedMs = performance.now()
  const { seed, played, unsound, stray } = await worker.search({
    name,
    seeds: [...new Set([recorded, ...all])],
  })
  const took = `${played} played in ${((performance.now() - startedMs) / 1000).toFixed(1)} s`
  for (const one of unsound) {
    console.log(`Error: seed ${one.seed} fails without canary ${name}: ${inWords(one.violation)}`)
    console.log(`  replay: npm run sim -- --seed ${one.seed} --kind ${name}`)
  }
  const isUnsound = unsound.length > 0
  if (seed === undefined) {
    console.log(`Error: canary ${name} got away (${took})${stray ? `; it caused ${inWords(stray)}` : ''}`)
    return { verdict: 'got away', isUnsound }
  }
  const advice = played > SLOW_SEEDS ? '; its focus should be narrower' : ''
  console.log(`${seed === recorded ? '' : 'stale canary '}${name}: seed ${seed} (${took}${advice})`)
  if (!check) recordSeed(name, seed)
  return { verdict: seed === recorded ? 'caught' : 'stale', isUnsound }
}

/** A process of canary-worker.ts. It starts with the first search, and again after a bug has ended it. */
class Worker {
  #child: ChildProcess | undefined

  async search(job: SearchJob): Promise<Search> {
    this.#child ??= fork(new URL('./canary-worker.js', import.meta.url), {
      execArgv: [...process.execArgv, ...YOUNG],
    })
    const child = this.#child
    const exited = new AbortController()
    child.removeAllListeners('exit').on('exit', () => exited.abort())
    child.send(job)
    try {
      const [found] = await once(child, 'message', { signal: exited.signal })
      return found
    } catch {
      this.#child = undefined
      return { seed: undefined, played: 0, unsound: [], stray: undefined }
    }
  }

  end(): void {
    this.#child?.disconnect()
  }
}
