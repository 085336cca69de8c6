/** The seeds that are kept: for each canary with a focus, one that fails with its bug and passes without. */
import { readFileSync, writeFileSync } from 'node:fs'
import { CANARIES } from './canaries/index.js'

/** Compiled, this file is in dist/test/generated/sim. */
const FILE = new URL('../../../../test/generated/sim/canary-seeds.json', import.meta.url)

/** The file lists only the canaries that seed 1 does not catch. */
function recorded(): Record<string, number> {
  return JSON.parse(readFileSync(FILE, 'utf8'))
}

export function seedOf(canary: string): number {
  return recorded()[canary] ?? 1
}

/** Also drops the seeds of canaries that no longer exist. */
export function recordSeed(canary: string, seed: number): void {
  const all = { ...recorded(), [canary]: seed }
  const kept = CANARIES.flatMap(({ name }) => ((all[name] ?? 1) === 1 ? [] : [[name, all[name]]]))
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(kept), null, 2)}\n`)
}
