/** Measures which share of random bugs the unit tests and seeds catch (docs/internals/testing.md). */
import { cpSync, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { seedsFrom } from '../sim/seed-ranges.js'
import { AREAS, sourcesOf, testsOf } from './areas.js'
import { drawMutants, type Mutant } from './draw.js'
import { Player, type Trial } from './player.js'
import { search } from './search.js'

const USAGE = `Usage: npm run part -- mutants [--draw 1] [--area NAME,NAME] [--count 150] [--small 100] [--seeds 20] [--only ID,ID] [--tests TEXT] [--seeds-alone]
  --draw         each number gives other mutants. A draw continues where it stopped; delete target/mutants/DRAW to begin anew
  --area         where a new draw is from: ${Object.keys(AREAS).join(', ')}. Default: all
  --count        the number of mutants in a new draw
  --small        the number of small seeds
  --seeds        the number of ordinary seeds
  --only         plays just these mutants, so that no others can hide them
  --tests        plays just the test files whose path contains this text
  --seeds-alone  plays no tests, and counts apart from the draw's other runs`

interface Draw {
  readonly areas: readonly string[]
  readonly mutants: readonly Mutant[]
}

interface Progress {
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
    area: text(Object.keys(AREAS).join()),
    tests: text(''),
  }
  try {
    const { values } = parseArgs({ options: { ...options, 'seeds-alone': { type: 'boolean' } } })
    const whole = (name: keyof typeof options) => {
      if (/^\d+$/.test(values[name])) return Number(values[name])
      throw new Error(`--${name} takes a whole number, not '${values[name]}'`)
    }
    const { only, tests, 'seeds-alone': isSeedsAlone = false } = values
    const areas = [...new Set(values.area.split(','))]
    const unknown = areas.find((area) => !Object.hasOwn(AREAS, area))
    if (unknown !== undefined) throw new Error(`there is no area '${unknown}'`)
    const numbers = {
      draw: whole('draw'),
      count: whole('count'),
      small: whole('small'),
      seeds: whole('seeds'),
    }
    return { ...numbers, areas, only, tests, isSeedsAlone }
  } catch (error) {
    console.error(process.argv.includes('--help') ? USAGE : `${(error as Error).message}\n${USAGE}`)
    return process.exit(2)
  }
}

const options = readOptions()
const copy = `target/mutants/${options.draw}`
const { areas, mutants } = await keptDraw()
const progressFile = `${copy}/${options.isSeedsAlone ? 'seeds-alone' : 'progress'}.json`
const progress: Progress = existsSync(progressFile)
  ? JSON.parse(readFileSync(progressFile, 'utf8'))
  : { played: {}, caughtBy: {} }
const player = new Player(copy)
/** By the id of a mutant, the number of trials that it has passed. */
const passes = new Map<string, number>()

async function keptDraw(): Promise<Draw> {
  const file = `${copy}/draw.json`
  if (!existsSync(file)) {
    const { areas, draw, count } = options
    writeFileSync(
      file,
      JSON.stringify({ areas, mutants: await drawMutants(sourcesOf(areas), draw, count, copy) }),
    )
  }
  return JSON.parse(readFileSync(file, 'utf8'))
}

function save(): void {
  writeFileSync(`${progressFile}.new`, JSON.stringify(progress))
  renameSync(`${progressFile}.new`, progressFile)
}

function countPasses(ids: readonly string[]): void {
  for (const id of ids) passes.set(id, (passes.get(id) ?? 0) + 1)
}

function survivors(): Mutant[] {
  const isChosen = (id: string) => options.only === '' || options.only.split(',').includes(id)
  return mutants.filter(({ id }) => isChosen(id) && !(id in progress.caughtBy))
}

/** The cheapest kinds first. */
async function* trials(): AsyncGenerator<Trial> {
  const files = options.isSeedsAlone ? [] : testsOf(areas).filter((file) => file.includes(options.tests))
  for (const file of files) {
    const tests = await player.testsIn(file)
    if (typeof tests === 'string') console.log(`${file} is left out. It cannot be loaded: ${short(tests)}`)
    else yield* tests
  }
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
  const { caught, passed, ownFailure } = await search((ids) => player.play(trial, ids), odds)
  if (ownFailure !== undefined)
    return console.log(`${name} is left out. Without a mutant: ${short(ownFailure)}`)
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

// A test that was written for a survivor meets it in the same draw.
cpSync('dist/test', `${copy}/dist/test`, { recursive: true })
for (const { passed } of Object.values(progress.played)) countPasses(passed)
for await (const trial of trials()) {
  if (survivors().length === 0) break
  await play(trial)
}
player.close()
for (const { id, file, line, original, replacement } of survivors())
  console.log(
    `${id} ${file}:${line} survived ${passes.get(id) ?? 0} trials: ${short(original)} → ${short(replacement)}`,
  )
console.log(`${Object.keys(progress.caughtBy).length} of ${mutants.length} mutants were caught`)
