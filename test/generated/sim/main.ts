/**
 * The simulator's command line.
 *
 *   npm run sim -- --seed 7              one seed, with its transcript
 *   npm run sim -- --seeds 500 --from 1  many, over two processes
 *   npm run sim -- --seeds 50 --pairs    as in CI: all pairs of features and faults must meet
 *   npm run sim -- --seeds 500 --small   small ones; with --like 7, those made of what seed 7 has
 *   npm run sim -- --seeds 500 --chain   chains; --seed 7 --chain --shrink drops the steps that a failure does not need
 *   npm run sim -- --minutes 60          fresh ones
 *   npm run sim -- --canaries            plays each known bug, and records a seed that catches it
 */
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { CANARIES, canaryNamed } from './canaries/index.js'
import { playCanaries } from './cli-canaries.js'
import { replay } from './cli-replay.js'
import { type SearchOptions, searchSeeds } from './cli-search.js'
import { NAMES, type Name } from './features.js'
import { seedsFrom, seedsWhile } from './seed-ranges.js'
import { type ConfigOverrides, configure } from './swarm.js'

const USAGE = `Usage: npm run sim -- --seed N [--small | --chain [--shrink]] [--full] [--twice] [--canary NAME]
       npm run sim -- --seeds COUNT [--from N] [--small | --chain] [--pairs] [--shares] [--canary NAME] [--processes N]
       npm run sim -- --minutes N [--small | --chain] [--processes N]
       npm run sim -- --canaries [--since COMMIT] [--check] [--only NAME,NAME] [--processes N]
  --pairs     adds directed seeds until each pair of features and faults has taken effect together, or fails
  --shares    prints how many falsified answers the checkers catch, and fails if a share has fallen
  --small     small seeds: three features and faults, and no final phase
  --chain     chains: short plans of faults that overlap and aim at one node
  --shrink    first drops the steps and features of a failing chain that its failure does not need
  --like N    small seeds with the cluster of seed N, and three of its features and faults: narrows a failing seed down
  --minutes   seeds from a random one on, for this long; by default a third of the time each goes to small seeds, chains and ordinary seeds
  --canaries  plays each canary's test or recorded seed; where a seed is stale, finds and records another
  --since     only one canary for each promise, and those that are new or edited since this commit
  --check     records nothing
  --canary    plants this known bug, and plays seeds with its focus
  --full      the transcript with every read, write and log line
  --twice     runs the seed twice and compares the trace hashes
  --with, --without, --only   features and faults to add, to leave out, or to have alone; comma separated
  --nodes, --n, --writes, --changes   instead of what the seed draws
  --kind      seeds with the focus of this canary, without its bug
Features and faults: ${NAMES.join(', ')}
Canaries: ${CANARIES.map((canary) => canary.name).join(', ')}`

const OPTIONS = {
  seed: { type: 'string' },
  seeds: { type: 'string' },
  from: { type: 'string' },
  pairs: { type: 'boolean', default: false },
  shares: { type: 'boolean', default: false },
  small: { type: 'boolean', default: false },
  chain: { type: 'boolean', default: false },
  shrink: { type: 'boolean', default: false },
  like: { type: 'string' },
  minutes: { type: 'string' },
  full: { type: 'boolean', default: false },
  twice: { type: 'boolean', default: false },
  canary: { type: 'string' },
  canaries: { type: 'boolean', default: false },
  since: { type: 'string' },
  check: { type: 'boolean', default: false },
  only: { type: 'string' },
  processes: { type: 'string', default: '2' },
  with: { type: 'string' },
  without: { type: 'string' },
  nodes: { type: 'string' },
  n: { type: 'string' },
  writes: { type: 'string' },
  changes: { type: 'string' },
  kind: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

class UsageError extends Error {}

function whole(name: string, text: string): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < 0)
    throw new UsageError(`--${name} takes a whole number, not '${text}'`)
  return value
}

interface OverrideFlags {
  readonly with?: string
  readonly without?: string
  readonly only?: string
  readonly nodes?: string
  readonly n?: string
  readonly writes?: string
  readonly changes?: string
  readonly kind?: string
  readonly canary?: string
  readonly small: boolean
  readonly chain: boolean
  readonly like?: string
}

function namesIn(list: string): Name[] {
  return list.split(',').flatMap((text) => {
    const name = NAMES.find((known) => known === text)
    if (name === undefined && text !== '') throw new UsageError(`there is no feature or fault '${text}'`)
    return name ?? []
  })
}

function smallSeedsLike(seed: number): ConfigOverrides {
  const { names, nodes, n } = configure(seed)
  return { isSmall: true, among: [...names], nodes, n }
}

function overridesOf(values: OverrideFlags): ConfigOverrides {
  const { nodes, n, writes, changes, kind = values.canary } = values
  const focus = kind === undefined ? {} : canaryNamed(kind).focus
  return {
    ...focus,
    ...(values.small && { isSmall: true }),
    ...(values.chain && { isChain: true }),
    ...(values.like === undefined ? {} : smallSeedsLike(whole('like', values.like))),
    ...(values.with === undefined ? {} : { with: namesIn(values.with) }),
    ...(values.without === undefined ? {} : { without: namesIn(values.without) }),
    ...(values.only === undefined ? {} : { only: namesIn(values.only) }),
    ...(nodes === undefined ? {} : { nodes: whole('nodes', nodes) }),
    ...(n === undefined ? {} : { n: whole('n', n) }),
    ...(writes === undefined ? {} : { writes: whole('writes', writes) }),
    ...(changes === undefined ? {} : { changes: whole('changes', changes) }),
  }
}

/** The flags that a replay needs beside the seed. */
function flagsOf(values: OverrideFlags): string {
  const given = (
    ['canary', 'kind', 'like', 'with', 'without', 'only', 'nodes', 'n', 'writes', 'changes'] as const
  ).flatMap((flag) => (values[flag] === undefined ? [] : [` --${flag} '${values[flag]}'`]))
  return `${values.small ? ' --small' : ''}${values.chain ? ' --chain' : ''}${given.join('')}`
}

/** Plays seeds beyond those of CI: small ones, chains and ordinary ones, for a third of the time each. */
async function searchFresh(totalMs: number, options: SearchOptions): Promise<number> {
  const { overrides, flags } = options
  const ofKind = (kind: ConfigOverrides, flag: string): SearchOptions => ({
    ...options,
    pairs: false,
    overrides: { ...overrides, ...kind },
    flags: ` ${flag}${flags}`,
  })
  const searches =
    overrides.isSmall || overrides.isChain
      ? [options]
      : [ofKind({ isSmall: true }, '--small'), ofKind({ isChain: true }, '--chain'), options]
  let code = 0
  for (const search of searches) {
    const endMs = performance.now() + totalMs / searches.length
    const fresh = seedsWhile(seedsFrom(randomInt(1_000_000, 1_000_000_000)), () => performance.now() < endMs)
    code = Math.max(code, await searchSeeds(fresh, undefined, search))
  }
  return code
}

async function main(): Promise<number> {
  const { values } = parseArgs({ options: OPTIONS })
  const processes = whole('processes', values.processes)
  if (values.help) throw new UsageError(USAGE)
  if (processes === 0) throw new UsageError('--processes takes a number from 1')
  if (values.small && values.chain) throw new UsageError('--small does not go with --chain')
  if (values.shrink && !(values.chain && values.seed))
    throw new UsageError('--shrink needs --seed and --chain')
  if (values.canaries) return playCanaries({ ...values, only: values.only?.split(','), processes })
  const overrides = overridesOf(values)
  if (values.seed !== undefined) {
    const { full, twice, canary, shrink } = values
    return replay(whole('seed', values.seed), {
      full,
      twice,
      canary,
      shrink,
      overrides,
      flags: flagsOf(values),
    })
  }
  const { pairs, shares, canary } = values
  const options = { pairs, shares, canary, overrides, processes, flags: flagsOf(values) }
  if (values.from !== undefined && values.minutes !== undefined)
    throw new UsageError('--from does not go with --minutes, which plays fresh seeds')
  if (values.minutes !== undefined) return searchFresh(whole('minutes', values.minutes) * 60_000, options)
  if (values.seeds === undefined) throw new UsageError(USAGE)
  const count = whole('seeds', values.seeds)
  return searchSeeds(seedsFrom(whole('from', values.from ?? '1'), count), count, options)
}

try {
  process.exitCode = await main()
} catch (error) {
  if (!(error instanceof Error)) throw error
  const isUsage = error instanceof UsageError || 'code' in error
  console.error(isUsage ? error.message : error.stack)
  process.exitCode = 2
}
