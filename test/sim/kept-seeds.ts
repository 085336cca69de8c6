/** Seeds that once found something, and the seed that catches each canary: lists in the repository, replayed by tests. */
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { AS_RECORDED, type ConfigOverrides, configure } from './swarm.js'

/** With what is asked for in place of what the seed draws. */
export interface KeptSeed extends ConfigOverrides {
  readonly seed: number
  /** What it found, in a sentence. */
  readonly why: string
}

/** The compiled file lies in dist/test/sim; the lists beside the source. */
function path(name: string): string {
  return fileURLToPath(new URL(`../../../test/sim/${name}`, import.meta.url))
}

export function keptSeeds(): readonly KeptSeed[] {
  return JSON.parse(readFileSync(path('kept-seeds.json'), 'utf8')) as KeptSeed[]
}

/** What it is played with, by its test and by whoever replays it. */
export function overridesOf({ seed: _seed, why: _why, ...overrides }: KeptSeed): ConfigOverrides {
  return { ...AS_RECORDED, ...overrides }
}

/** As it was played with this wish, also in what kept seeds do without unless they say so. */
export function keptAsPlayed(seed: number, overrides: ConfigOverrides, why: string): KeptSeed {
  const played = Object.entries(configure(seed, overrides)).filter(
    ([name, value]) => name in AS_RECORDED && value !== AS_RECORDED[name as keyof ConfigOverrides],
  )
  return { seed, ...overrides, ...Object.fromEntries(played), why }
}

export function keepSeed(kept: KeptSeed): void {
  const all = keptSeeds().filter((other) => other.seed !== kept.seed)
  const lines = [...all, kept].map((one) => `  ${JSON.stringify(one)}`)
  writeFileSync(path('kept-seeds.json'), `[\n${lines.join(',\n')}\n]\n`)
}

/** Canary name → seed that catches it. */
export function canarySeeds(): Readonly<Record<string, number>> {
  return JSON.parse(readFileSync(path('canary-seeds.json'), 'utf8')) as Record<string, number>
}

export function recordCanarySeeds(seeds: Readonly<Record<string, number>>): void {
  writeFileSync(path('canary-seeds.json'), `${JSON.stringify(seeds, undefined, 2)}\n`)
}
