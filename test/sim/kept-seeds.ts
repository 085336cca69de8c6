/** Seeds that once found something, and the seed that catches each canary: lists in the repository, replayed by tests. */
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { AS_RECORDED, type ConfigOverrides, configure } from './swarm.js'

/** A seed with its config overrides. */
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

/** The overrides that a kept seed runs with, in its test and in a replay. */
export function overridesOf({ seed: _seed, why: _why, ...overrides }: KeptSeed): ConfigOverrides {
  return { ...AS_RECORDED, ...overrides }
}

/** Records a seed as it ran, including the options that kept seeds turn off by default. */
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
