/**
 * Draws mutants with Stryker's instrumenter, into a copy of the build. All of them are in that copy at once, each behind
 * a switch, so one warm process can play them in turn. The checkout may change meanwhile.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'esbuild'
import { Prng } from '../sim/prng.js'

/** It brings all of Babel along, so it is installed only for this command. */
const INSTRUMENTER = {
  name: '@stryker-mutator/instrumenter',
  version: '10.3.0',
  prefix: 'target/mutants/stryker',
}
/** Stryker's other mutators mostly make code that the compiler refuses. */
const MUTATORS = [
  'ArithmeticOperator',
  'AssignmentOperator',
  'BlockStatement',
  'BooleanLiteral',
  'ConditionalExpression',
  'EqualityOperator',
  'LogicalOperator',
  'MethodExpression',
  'UnaryOperator',
  'UpdateOperator',
]

/** As in native/prepare/bundle.mjs. */
const NODE_LOADERS = { 'index.js': './embedded/start-node.js', 'testing/index.js': './nodes.js' }

export interface Mutant {
  readonly id: string
  readonly file: string
  readonly line: number
  readonly original: string
  readonly replacement: string
}

/** Lines count from 0. */
type Location = Record<'start' | 'end', { readonly line: number; readonly column: number }>

interface StrykerMutant {
  readonly id: string
  readonly fileName: string
  readonly location: Location
  readonly mutatorName: string
  readonly replacement: string
}

interface Source {
  readonly name: string
  readonly content: string
  readonly mutate: true | readonly Location[]
}

/** In random order, so that the first ones are a fair sample too. */
export async function drawMutants(
  names: readonly string[],
  draw: number,
  count: number,
  copy: string,
): Promise<Mutant[]> {
  const sources = names.map((name): Source => ({ name, content: readFileSync(name, 'utf8'), mutate: true }))
  // Excluded mutants are listed but not built, which is much quicker.
  const all = (await instrument(sources, MUTATORS)).mutants.filter(({ mutatorName }) =>
    MUTATORS.includes(mutatorName),
  )
  const drawn = new Prng(`draw ${draw}`).shuffled(all).slice(0, count)
  console.log(`${drawn.length} of ${all.length} mutants are drawn`)
  const placesIn = (name: string) =>
    drawn.filter(({ fileName }) => fileName === name).map(({ location }) => location)
  const narrowed = sources.map((source) => ({ ...source, mutate: placesIn(source.name) }))
  const { files, mutants } = await instrument(
    narrowed.filter(({ mutate }) => mutate.length > 0),
    [],
  )
  copyBuild(copy, files)
  const nameOf = ({ fileName, location, replacement }: StrykerMutant) =>
    JSON.stringify([fileName, location, replacement])
  const ids = new Map(mutants.map((mutant) => [nameOf(mutant), mutant.id]))
  return drawn.map((mutant) => {
    const { fileName: file, location, replacement } = mutant
    const original = textAt(sources.find(({ name }) => name === file)!.content, location)
    return { id: ids.get(nameOf(mutant))!, file, line: location.start.line + 1, original, replacement }
  })
}

function copyBuild(copy: string, instrumented: readonly Source[]): void {
  for (const path of ['dist', 'docs', 'examples', 'native', 'src', 'test', 'package.json'])
    cpSync(path, `${copy}/${path}`, { recursive: true })
  for (const { name, content } of instrumented) {
    // Stryker's own switch has one mutant on at a time, and its counters are not needed. Processes that tests start have no switch.
    const switched = content
      .replace(/stryMutAct_\w+\("/g, 'globalThis.isMutantOn?.("')
      .replace(/stryCov_\w+\("[^)]*\)/g, '0')
    writeFileSync(`${copy}/dist/${name.replace(/ts$/, 'js')}`, transformSync(switched, { loader: 'ts' }).code)
  }
  // Nodes would start from the bundle, which has no mutants.
  for (const [file, loader] of Object.entries(NODE_LOADERS)) {
    const source = readFileSync(`dist/src/${file}`, 'utf8')
    writeFileSync(
      `${copy}/dist/src/${file}`,
      source.replace(/import\('[./]+bundle\/.*?'\)/, `import('${loader}')`),
    )
  }
  const ava = `${copy}/node_modules/ava`
  mkdirSync(ava, { recursive: true })
  for (const name of readdirSync('node_modules').filter(
    (name) => !existsSync(`${copy}/node_modules/${name}`),
  ))
    symlinkSync(resolve('node_modules', name), `${copy}/node_modules/${name}`)
  writeFileSync(`${ava}/package.json`, JSON.stringify({ type: 'module', exports: './index.js' }))
  writeFileSync(
    `${ava}/index.js`,
    "export { ava as default } from '../../../dist/test/generated/mutants/ava.js'",
  )
}

async function instrument(
  sources: readonly Source[],
  excludedMutations: readonly string[],
): Promise<{ files: Source[]; mutants: StrykerMutant[] }> {
  const { name, version, prefix } = INSTRUMENTER
  const entry = resolve(prefix, 'node_modules', name, 'dist/src/index.js')
  if (!existsSync(entry))
    execFileSync('npm', [
      'install',
      '--prefix',
      prefix,
      '--ignore-scripts',
      '--no-audit',
      `${name}@${version}`,
    ])
  const { Instrumenter } = await import(pathToFileURL(entry).href)
  const log = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false }
  return new Instrumenter(log).instrument(sources, { plugins: null, ignorers: [], excludedMutations })
}

function textAt(source: string, { start, end }: Location): string {
  const lines = source.split('\n').slice(start.line, end.line + 1)
  return [...lines.slice(0, -1), lines.at(-1)!.slice(0, end.column)].join('\n').slice(start.column)
}
