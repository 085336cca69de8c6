/** Measures which share of random bugs the unit tests and seeds catch (docs/internals/testing.md). */
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { seedsFrom } from '../sim/seed-ranges.js'
import { drawMutants, FOLDERS, type Mutant } from './draw.js'
import { Player, type Trial } from './player.js'
import { search } from './search.js'

const USAGE = `Usage: npm run mutants -- [--draw 1] [--count 150] [--small 100] [--seeds 20] [--only ID,ID]
  --draw    each number gives other mutants. A draw continues where it stopped; delete target/mutants/DRAW to begin anew
  --count   the number of mutants in a new draw
  --small   the number of small seeds
  --seeds   the number of ordinary seeds
  --only    plays just these mutants, so that no others can hide them`

interface Progress {
  readonly mutants: readonly Mutant[]
  /** By the name of a trial: the mutants that have passed it, and the `--only` of that run. */
  readonly played: Record<string, { readonly passed: readonly string[]; readonly only: string }>
  /** By the id of a mutant. */
  readonly caughtBy: Record<string, string>
}

function readOptions() {
  const text = (value: string) => ({ type: 'string', default: value }) as const
  const options = {
    draw: text('1'),
    count: text('150'),
    small: text('100'),
    seeds: text('20'),
    only: text(''),
  }
  try {
    const { values } = parseArgs({ options })
    const whole = (name: keyof typeof options) => {
      if (/^\d+$/.test(values[name])) return Number(values[name])
      throw new Error(`--${name} takes a whole number, not '${values[name]}'`)
    }
    const { only } = values
    return { draw: whole('draw'), count: whole('count'), small: whole('small'), seeds: whole('seeds'), only }
  } catch (error) {
    console.error(process.argv.includes('--help') ? USAGE : `${(error as Error).message}\n${USAGE}`)
    return process.exit(2)
  }
}

const options = readOptions()
const copy = `target/mutants/${options.draw}`
const progressFile = `${copy}/progress.json`
const progress: Progress = existsSync(progressFile)
  ? JSON.parse(readFileSync(progressFile, 'utf8'))
  : { mutants: await drawMutants(options.draw, options.count, copy), played: {}, caughtBy: {} }
const player = new Player(copy)
/** By the id of a mutant, the number of trials that it has passed. */
const passes = new Map<string, number>()

function save(): void {
  writeFileSync(`${progressFile}.new`, JSON.stringify(progress))
  renameSync(`${progressFile}.new`, progressFile)
}

function countPasses(ids: readonly string[]): void {
  for (const id of ids) passes.set(id, (passes.get(id) ?? 0) + 1)
}

function survivors(): Mutant[] {
  const isChosen = (id: string) => options.only === '' || options.only.split(',').includes(id)
  return progress.mutants.filter(({ id }) => isChosen(id) && !(id in progress.caughtBy))
}

/** Those that import mutated code, and then those that play whole clusters. */
function testFiles(): string[] {
  const files = ['unit/protocol', 'unit/node', 'property']
    .map((folder) => `dist/test/${folder}`)
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => `${folder}/${name}`))
    .filter((file) => file.endsWith('.test.js'))
  const mentions = (file: string, text: string) => `${file}${readFileSync(file, 'utf8')}`.includes(text)
  const clusters = files.filter((file) => mentions(file, 'scripted-cluster.js') || mentions(file, '/sim/'))
  const near = files.filter((file) => FOLDERS.some((folder) => mentions(file, `/${folder}/`)))
  return [...new Set([...near.filter((file) => !clusters.includes(file)), ...near, ...clusters])]
}

/** The cheapest kinds first. */
async function* trials(): AsyncGenerator<Trial> {
  for (const file of testFiles()) yield* await player.testsIn(file)
  for (const seed of seedsFrom(1, options.small)) yield { seed, isSmall: true }
  for (const seed of seedsFrom(1, options.seeds)) yield { seed, isSmall: false }
}

async function play(trial: Trial): Promise<void> {
  const name =
    'file' in trial ? `${trial.file}: ${trial.title}` : `${trial.isSmall ? 'small ' : ''}seed ${trial.seed}`
  const odds = new Map(survivors().map(({ id }) => [id, 1 / (1 + (passes.get(id) ?? 0))]))
  const before = progress.played[name]
  if (before?.only === options.only) return
  if (before?.only === '' && !before.passed.some((id) => odds.has(id))) return
  const { caught, passed, ownFailure } = await search((mutants) => player.play(trial, mutants), odds)
  if (ownFailure !== undefined) return console.log(`${name} is left out. Without a mutant: ${ownFailure}`)
  for (const [id, failure] of caught) {
    progress.caughtBy[id] = name
    console.log(`${id} is caught by ${name} (${short(failure)})`)
  }
  if (before?.only !== '') progress.played[name] = { passed, only: options.only }
  countPasses(passed)
  save()
}

function short(text: string): string {
  return text.replace(/\s+/g, ' ').slice(0, 100)
}

save()
// A test that was written for a survivor meets it in the same draw.
cpSync('dist/test/unit', `${copy}/dist/test/unit`, { recursive: true })
for (const { passed } of Object.values(progress.played)) countPasses(passed)
for await (const trial of trials()) if (survivors().length > 0) await play(trial)
player.close()
for (const { id, file, line, original, replacement } of survivors())
  console.log(
    `${id} ${file}:${line} survived ${passes.get(id) ?? 0} trials: ${short(original)} → ${short(replacement)}`,
  )
console.log(`${Object.keys(progress.caughtBy).length} of ${progress.mutants.length} mutants were caught`)
