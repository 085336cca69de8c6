/** Seeds that once found something: a list in the repository, replayed by tests. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { ConfigOverrides } from './swarm.js'

/** A seed with its config overrides. */
export interface KeptSeed extends ConfigOverrides {
  readonly seed: number
  /** What it found, in a sentence. */
  readonly why: string
}

/** The compiled file lies in dist/test/sim; the list beside the source. */
const FILE = new URL('../../../test/sim/kept-seeds.json', import.meta.url)

export function keptSeeds(): readonly KeptSeed[] {
  return JSON.parse(readFileSync(FILE, 'utf8')) as KeptSeed[]
}

/** The overrides that a kept seed runs with, in its test and in a replay. */
export function overridesOf({ seed: _seed, why: _why, ...overrides }: KeptSeed): ConfigOverrides {
  return overrides
}

/** Records a seed as it ran. */
export function keptAsPlayed(seed: number, overrides: ConfigOverrides, why: string): KeptSeed {
  return { seed, ...overrides, why }
}

export function keepSeed(kept: KeptSeed): void {
  const all = keptSeeds().filter((other) => other.seed !== kept.seed)
  const lines = [...all, kept].map((one) => `  ${JSON.stringify(one)}`)
  writeFileSync(FILE, `[\n${lines.join(',\n')}\n]\n`)
}
