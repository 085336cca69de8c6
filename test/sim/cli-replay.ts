/** Replays one seed and prints its transcript. */
import { canaryNamed } from './canaries/index.js'
import { plant } from './canary-hooks.js'
import { canarySeeds, overridesOfCanary } from './canary-seeds.js'
import { INVARIANTS, type Violation } from './check/violation.js'
import { gitCommit } from './git-commit.js'
import { keptSeeds, overridesOf } from './kept-seeds.js'
import type { Verdict } from './simulation.js'
import type { ConfigOverrides } from './swarm.js'

export interface ReplayOptions {
  readonly full: boolean
  readonly twice: boolean
  readonly canary: string | undefined
  readonly overrides: ConfigOverrides
}

/** The exit code: 0 all promises kept, 1 one was broken. */
export async function replay(seed: number, options: ReplayOptions): Promise<number> {
  const { canary } = options
  if (canary !== undefined) plant(canaryNamed(canary).patches)
  const { runSeed } = await import('./run-seed.js')
  let isKept = true
  for (const overrides of overridesToTry(seed, options)) {
    const run = () => runSeed(seed, overrides, options.full)
    isKept = tell(run, options.twice) && isKept
  }
  return isKept ? 0 : 1
}

/** A canary's seed is played as it is recorded, and a kept seed as its test plays it: once for each time that it is kept. */
function overridesToTry(seed: number, { canary, overrides }: ReplayOptions): ConfigOverrides[] {
  if (canary !== undefined) {
    const recorded = canarySeeds().get(canary)
    const focus = recorded?.seed === seed ? overridesOfCanary(canaryNamed(canary), recorded) : {}
    return [{ ...focus, ...overrides }]
  }
  const kept = keptSeeds().filter((one) => one.seed === seed)
  for (const { why } of kept) console.log(`a kept seed: ${why}`)
  return kept.length === 0 ? [overrides] : kept.map((one) => ({ ...overridesOf(one), ...overrides }))
}

/** Whether all promises were kept, and a second run was like the first. */
function tell(run: () => Verdict, twice: boolean): boolean {
  const startedMs = performance.now()
  const verdict = run()
  const tookMs = performance.now() - startedMs
  for (const line of verdict.transcript) console.log(line)
  console.log('')
  for (const line of summary(verdict, tookMs)) console.log(line)
  const isKept = verdict.violations.length === 0
  if (!twice) return isKept
  const again = run()
  const same = again.traceHash === verdict.traceHash
  console.log(same ? 'the second run gave the same trace' : `THE SECOND RUN DIFFERED: ${again.traceHash}`)
  return same && isKept
}

function summary(verdict: Verdict, tookMs: number): string[] {
  const { config, events, virtualMs, writes, traceHash, counts, violations } = verdict
  const seconds = (virtualMs / 1000).toFixed(1)
  const numbers = [...counts].sort().map(([name, count]) => `${name} ${count}`)
  return [
    `seed ${config.seed}: ${events} events, ${writes} writes, ${seconds} virtual seconds in ${Math.round(tookMs)} ms`,
    numbers.join(', '),
    `trace ${traceHash}`,
    ...(violations.length === 0 ? ['All promises were kept.'] : violations.map(inWords)),
    ...(violations.length === 0
      ? []
      : [`replay: npm run sim -- --seed ${config.seed} --full   (commit ${gitCommit()})`]),
  ]
}

export function inWords({ invariant, sentence }: Pick<Violation, 'invariant' | 'sentence'>): string {
  return `BROKEN ${invariant}, ${INVARIANTS[invariant]}: ${sentence}`
}
