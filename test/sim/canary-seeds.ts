/**
 * The seeds that are kept: for each canary with a focus one that fails with its bug and passes without. Each canary also
 * has a digest of the code in which it was last caught.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { CANARIES, type Canary } from './canaries/index.js'

export interface LastCatch {
  /** Absent where a test catches the canary. */
  readonly seed?: number
  readonly digest: string
}

/** Compiled, this file is in dist/test/sim. */
const ROOT = new URL('../../../', import.meta.url)
const FILE = new URL('test/sim/canary-seeds.json', ROOT)
/** Files of test/sim that have no part in what a seed does or finds. */
const OUTSIDE_OF_SEEDS = /^(canaries\/|canary-(?!bugs)|cli-|shares\.|main\.)|\.test\./

export function lastCatches(): Record<string, LastCatch> {
  return JSON.parse(readFileSync(FILE, 'utf8'))
}

/** Rewrites the list with one line for each canary that still exists. */
export function recordCatch(canary: Canary, seed: number | undefined): void {
  const all = { ...lastCatches(), [canary.name]: { seed, digest: digestOf(canary) } }
  const lines = CANARIES.filter(({ name }) => name in all).map(({ name }) => {
    const { seed, digest } = all[name]!
    return `  "${name}": { ${seed === undefined ? '' : `"seed": ${seed}, `}"digest": "${digest}" }`
  })
  writeFileSync(FILE, `{\n${lines.join(',\n')}\n}\n`)
}

function readSource(path: string): string {
  return readFileSync(new URL(path, ROOT), 'utf8')
}

/**
 * Covers the canary, the sources of the files that it patches, and what must catch it: its test, or the simulator with
 * its checkers. It needs no git history, and is the same on every platform.
 */
export function digestOf(canary: Canary, read = readSource): string {
  const patched = canary.patches.map(({ file }) => file.replace(/\.js$/, '.ts'))
  const catchers = canary.test === undefined ? simulatorSources() : [`test/${canary.test.file}.test.ts`]
  const hash = createHash('sha256').update(JSON.stringify({ ...canary, description: '' }))
  for (const path of [...patched, ...catchers]) hash.update(read(path).replaceAll('\r\n', '\n'))
  return hash.digest('hex').slice(0, 12)
}

function simulatorSources(): string[] {
  return readdirSync(new URL('test/sim/', ROOT), { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => path.endsWith('.ts') && !OUTSIDE_OF_SEEDS.test(path))
    .sort()
    .map((path) => `test/sim/${path}`)
}
