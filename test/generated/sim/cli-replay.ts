/** Replays one seed and prints its transcript. */
import { canaryNamed } from './canaries/index.js'
import { plant } from './canary-hooks.js'
import { drawPlan } from './chains/plan.js'
import { shrink } from './chains/shrink.js'
import { INVARIANTS, type Violation } from './check/violation.js'
import { gitCommit } from './git-commit.js'
import type { Verdict } from './simulation.js'
import type { ConfigOverrides } from './swarm.js'

export interface ReplayOptions {
  readonly full: boolean
  readonly twice: boolean
  /** Of a chain. */
  readonly shrink: boolean
  readonly canary: string | undefined
  readonly overrides: ConfigOverrides
  /** Those that gave the canary and the overrides. */
  readonly flags: string
}

/** The exit code: 0 all promises kept, 1 one was broken. */
export async function replay(seed: number, options: ReplayOptions): Promise<number> {
  const { canary } = options
  if (canary !== undefined) plant(canaryNamed(canary).patches)
  const { runSeed } = await import('./run-seed.js')
  const overrides = { ...options.overrides }
  if (options.shrink)
    overrides.chain = shrink(drawPlan(seed), (chain) => runSeed(seed, { ...overrides, chain }).violations)
  return tell(() => runSeed(seed, overrides, options.full), options) ? 0 : 1
}

/** Whether all promises were kept, and a second run was like the first. */
function tell(run: () => Verdict, { twice, flags }: ReplayOptions): boolean {
  const startedMs = performance.now()
  const verdict = run()
  const tookMs = performance.now() - startedMs
  for (const line of verdict.transcript) console.log(line)
  console.log('')
  for (const line of summary(verdict, tookMs, flags)) console.log(line)
  const isKept = verdict.violations.length === 0
  if (!twice) return isKept
  const again = run()
  const same = again.traceHash === verdict.traceHash
  console.log(same ? 'the second run gave the same trace' : `THE SECOND RUN DIFFERED: ${again.traceHash}`)
  return same && isKept
}

function summary(verdict: Verdict, tookMs: number, flags: string): string[] {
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
      : [`replay: npm run sim -- --seed ${config.seed}${flags} --full   (commit ${gitCommit()})`]),
  ]
}

export function inWords({ invariant, sentence }: Pick<Violation, 'invariant' | 'sentence'>): string {
  return `BROKEN ${invariant}, ${INVARIANTS[invariant]}: ${sentence}`
}
