/** The seed that catches each canary, and a digest of the code that it was last seen to catch it in. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { CANARIES, type Canary } from './canaries/index.js'
import type { ConfigOverrides } from './swarm.js'

export interface CanarySeed {
  readonly seed: number
  /** The seed runs with the canary's `focus`. A rare canary always does. */
  readonly focused?: true
  /** Absent in an entry that was written by hand, as a bare number. Such a canary counts as changed. */
  readonly digest?: string
}

/** Compiled, this file is in dist/test/sim. */
const ROOT = new URL('../../../', import.meta.url)
const FILE = new URL('test/sim/canary-seeds.json', ROOT)
const CHECKERS = 'test/sim/check/'

export function canarySeeds(): Map<string, CanarySeed> {
  const entries = Object.entries<number | CanarySeed>(JSON.parse(readFileSync(FILE, 'utf8')))
  return new Map(entries.map(([name, entry]) => [name, typeof entry === 'number' ? { seed: entry } : entry]))
}

/** Rewrites the list with one line for each canary that still exists. */
export function recordCanarySeed(name: string, recorded: CanarySeed): void {
  const all = canarySeeds().set(name, recorded)
  const lines = CANARIES.filter((canary) => all.has(canary.name)).map((canary) => {
    const fields = Object.entries(all.get(canary.name)!).map(([key, is]) => `"${key}": ${JSON.stringify(is)}`)
    return `  "${canary.name}": { ${fields.join(', ')} }`
  })
  writeFileSync(FILE, `{\n${lines.join(',\n')}\n}\n`)
}

export function overridesOfCanary(canary: Canary, { focused }: Pick<CanarySeed, 'focused'>): ConfigOverrides {
  return focused || canary.rare ? (canary.focus ?? {}) : {}
}

function readSource(path: string): string {
  return readFileSync(new URL(path, ROOT), 'utf8')
}

/**
 * Covers the canary, the sources of the files that it patches, and the checkers, since it exists to show that they
 * can fail. It needs no git history, and is the same on every platform.
 */
export function digestOf(canary: Canary, read = readSource): string {
  const patched = canary.patches.map(({ file }) => file.replace(/\.js$/, '.ts'))
  const checkers = readdirSync(new URL(CHECKERS, ROOT))
    .filter((name) => name.endsWith('.ts'))
    .map((name) => CHECKERS + name)
  const hash = createHash('sha256').update(JSON.stringify([canary.patches, canary.breaks, canary.focus]))
  for (const path of [...patched, ...checkers.sort()]) hash.update(read(path).replaceAll('\r\n', '\n'))
  return hash.digest('hex').slice(0, 12)
}
