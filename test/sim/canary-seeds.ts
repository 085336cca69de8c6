/**
 * The seeds that are kept: for each canary with a focus one that fails with its bug and passes without. Each canary also
 * has a digest of the code in which it was last caught.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { importsOf } from '../house/imports.js'
import { CANARIES, type Canary, type SeedCanary } from './canaries/index.js'

export interface LastCatch {
  /** Absent where a test catches the canary. */
  readonly seed?: number
  readonly digest: string
}

/** Compiled, this file is in dist/test/sim. */
const ROOT = new URL('../../../', import.meta.url)
const FILE = new URL('test/sim/canary-seeds.json', ROOT)
/** They report a crash or a missed deadline on the side, and change with every feature. */
const NO_CHECKERS = /^(canaries\/|(simulation|world)\.|check\/violation\.)/
/** Canaries that no change affects take turns, so that each is played within this many days. */
const ROTATION_DAYS = 7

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
 * Covers the canary, the sources of the files that it patches, and what must catch it: its test, or the checkers that
 * report a promise that it breaks. The rest of the simulator only changes which seed catches it.
 * It needs no git history, and is the same on every platform.
 */
export function digestOf(canary: Canary, read = readSource): string {
  const patched = canary.patches.map(({ file }) => file.replace(/\.js$/, '.ts'))
  const catchers = canary.test === undefined ? checkersOf(canary) : [`test/${canary.test.file}.test.ts`]
  const hash = createHash('sha256').update(JSON.stringify({ ...canary, description: '' }))
  for (const path of [...patched, ...catchers]) hash.update(read(path).replaceAll('\r\n', '\n'))
  return hash.digest('hex').slice(0, 12)
}

let simulatorSources: ReadonlyMap<string, string> | undefined

/** The files that report one of the canary's promises as broken, and the parts of check/ that these import. */
function checkersOf({ breaks }: SeedCanary): string[] {
  simulatorSources ??= new Map(
    readdirSync(new URL('test/sim/', ROOT), { recursive: true, encoding: 'utf8' })
      .map((path) => path.replaceAll('\\', '/'))
      .filter((path) => path.endsWith('.ts') && !NO_CHECKERS.test(path))
      .map((path) => [`test/sim/${path}`, readSource(`test/sim/${path}`)]),
  )
  const named = `'(${breaks.join('|')})'`
  const isCheck = (path: string) => path.startsWith('test/sim/check/') && simulatorSources!.has(path)
  const checkers = [...simulatorSources]
    .filter(([path, text]) => new RegExp(isCheck(path) ? named : `(add|report)\\(\\s*${named}`).test(text))
    .flatMap(([path, text]) => [path, ...importsOf({ path, text }).filter(isCheck)])
  return [...new Set(checkers)].sort()
}

export function hasTurn({ name }: Canary, nowMs: number): boolean {
  const day = Math.floor(nowMs / 86_400_000)
  return (createHash('sha256').update(name).digest().readUInt16BE() + day) % ROTATION_DAYS === 0
}
