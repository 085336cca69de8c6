/**
 * Measures which share of random bugs the seeds and unit tests catch (docs/internals/testing.md). Each seed and test file
 * first runs without a mutant, which shows the mutants that it reaches. A mutant then meets only those, until one fails.
 */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { seedsFrom } from '../sim/seed-ranges.js'
import { AREAS, drawMutants, type Mutant } from './draw.js'
import { type Outcome, Player, type Trial } from './player.js'

const USAGE = `Usage: npm run mutants -- [--draw 1] [--count 150] [--seeds 40] [--effort 1000] [--only ID,ID]
  --draw    each number gives other mutants. A draw continues where it stopped; delete target/mutants/DRAW to begin anew
  --count   the number of mutants in a new draw
  --seeds   ordinary seeds to choose from, beside four times as many small ones
  --effort  thousands of simulated events after which a mutant has survived. Raise it to play the survivors further
  --only    plays just these mutants`

/** While one mutant meets a seed, others meet tests. */
const AT_ONCE = 3

interface Progress {
  readonly mutants: readonly Mutant[]
  /** By the name of a trial, its run without a mutant. */
  readonly sound: Record<string, Outcome>
  /** By the id of a mutant. */
  readonly results: Record<string, { readonly passed: string[]; caughtBy?: string }>
}

function readOptions() {
  const text = (value: string) => ({ type: 'string', default: value }) as const
  const options = {
    draw: text('1'),
    count: text('150'),
    seeds: text('40'),
    effort: text('1000'),
    only: text(''),
  }
  try {
    const { values } = parseArgs({ options })
    const whole = (name: keyof typeof options) => {
      if (/^\d+$/.test(values[name])) return Number(values[name])
      throw new Error(`--${name} takes a whole number, not '${values[name]}'`)
    }
    const only = values.only === '' ? undefined : values.only.split(',')
    return {
      draw: whole('draw'),
      count: whole('count'),
      seeds: whole('seeds'),
      effort: 1_000 * whole('effort'),
      only,
    }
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
  : { mutants: await drawMutants(options.draw, options.count, copy), sound: {}, results: {} }
const player = new Player(copy)
const soundRuns = new Map<string, Promise<void>>()

function save(): void {
  writeFileSync(`${progressFile}.new`, JSON.stringify(progress))
  renameSync(`${progressFile}.new`, progressFile)
}

function nameOf(trial: Trial): string {
  return typeof trial === 'string' ? trial : `${trial.isSmall ? 'small ' : ''}seed ${trial.seed}`
}

/** The unit tests of the mutant's area. */
function testsOf({ file }: Mutant): string[] {
  return AREAS.find((folders) => folders.some((folder) => dirname(file) === `src/${folder}`))!
    .map((folder) => `dist/test/unit/${folder}`)
    .filter((folder) => existsSync(`${copy}/${folder}`))
    .flatMap((folder) => readdirSync(`${copy}/${folder}`).map((name) => `${folder}/${name}`))
    .filter((path) => path.endsWith('.test.js'))
}

async function runSound(trial: Trial): Promise<void> {
  const outcome = await player.play(trial)
  if (outcome.failure) console.log(`${nameOf(trial)} is left out. Without a mutant: ${outcome.failure}`)
  progress.sound[nameOf(trial)] = outcome
  save()
}

/** The trials that pass without the mutant and reach its place, with the most visits for their cost first. */
async function reaching({ id }: Mutant, trials: readonly Trial[]): Promise<Trial[]> {
  for (const trial of trials.filter((one) => !(nameOf(one) in progress.sound))) {
    if (!soundRuns.has(nameOf(trial))) soundRuns.set(nameOf(trial), runSound(trial))
    await soundRuns.get(nameOf(trial))
  }
  const worth = (trial: Trial) => {
    const { failure, hits, cost } = progress.sound[nameOf(trial)]!
    return failure ? 0 : Math.log1p(hits[id] ?? 0) / cost
  }
  return trials.filter((trial) => worth(trial) > 0).sort((one, other) => worth(other) - worth(one))
}

/** Small seeds, tests and ordinary seeds take turns, since each kind catches what the others cannot. */
async function trialsOf(mutant: Mutant): Promise<Trial[]> {
  const seeds = (count: number, isSmall: boolean) =>
    [...seedsFrom(1, count)].map((seed) => ({ seed, isSmall }))
  const small = await reaching(mutant, seeds(4 * options.seeds, true))
  const tests = await reaching(mutant, testsOf(mutant))
  const ordinary = await reaching(mutant, seeds(options.seeds, false))
  const trials: Trial[] = []
  while (small.length + tests.length + ordinary.length > 0)
    trials.push(...small.splice(0, 2), ...tests.splice(0, 1), ...ordinary.splice(0, 1))
  return trials
}

/** The verdict, in words. */
async function judge(mutant: Mutant): Promise<string> {
  const result = progress.results[mutant.id] ?? { passed: [] }
  let spent = 0
  for (const trial of await trialsOf(mutant)) {
    if (result.caughtBy !== undefined || spent >= options.effort) break
    const name = nameOf(trial)
    spent += progress.sound[name]!.cost
    if (result.passed.includes(name)) continue
    const { failure } = await player.play(trial, mutant.id)
    if (failure === undefined) result.passed.push(name)
    else result.caughtBy = `${name} (${failure})`
  }
  progress.results[mutant.id] = result
  save()
  if (result.caughtBy !== undefined) return `caught by ${result.caughtBy}`
  return result.passed.length === 0 ? 'NOT REACHED' : `SURVIVED ${result.passed.length} seeds and test files`
}

const short = (code: string) => code.replace(/\s+/g, ' ').slice(0, 100)
save()
const waiting = progress.mutants.filter(({ id }) => options.only?.includes(id) ?? true).values()
const judgeWaiting = async () => {
  for (const mutant of waiting) {
    const { id, file, line, original, replacement } = mutant
    console.log(`${id} ${file}:${line} ${await judge(mutant)}: ${short(original)} → ${short(replacement)}`)
  }
}
await Promise.all(Array.from({ length: AT_ONCE }, judgeWaiting))
player.close()
const results = Object.values(progress.results)
console.log(`${results.filter(({ caughtBy }) => caughtBy).length} of ${results.length} mutants were caught`)
