/** `npm run part -- fuzz`: feeds malformed input to the decoders (docs/internals/testing.md). */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { buildCore, CORE_TARGETS, fuzzCore } from './core.js'
import { TARGETS } from './targets/index.js'

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const FOUND = join(ROOT, 'target', 'fuzz')
const NAMES = [...TARGETS.map(({ name }) => name), ...CORE_TARGETS]

const USAGE = `npm run part -- fuzz [options]
  --target NAME,…   what is fuzzed; without it all, one after the other
  --no-core         leaves out the native core, whose fuzzer must be compiled
  --runs 100000     inputs for each
  --seconds 600     the longest time for each
  --seed 1          other inputs for another one
Targets: ${NAMES.join(', ')}`

const OPTIONS = {
  target: { type: 'string' },
  runs: { type: 'string', default: '100000' },
  seconds: { type: 'string', default: '600' },
  seed: { type: 'string', default: '1' },
  'no-core': { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

function optionsOf(args: string[]) {
  try {
    const { values } = parseArgs({ args, options: OPTIONS })
    const { help, runs, seconds, target = NAMES.join() } = values
    const names = target.split(',').filter((name) => !(values['no-core'] && CORE_TARGETS.includes(name)))
    const unknown = names.find((name) => !NAMES.includes(name))
    if (unknown !== undefined) throw new Error(`there is no target ${JSON.stringify(unknown)}`)
    if (!(Number(runs) >= 1 && Number(seconds) > 0))
      throw new Error('--runs and --seconds take numbers above 0')
    return help ? undefined : { ...values, names }
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`)
    process.exit(2)
  }
}

type Options = NonNullable<ReturnType<typeof optionsOf>>

function fuzzInTypescript(name: string, { runs, seconds, seed }: Options): boolean {
  const worker = fileURLToPath(new URL('worker.js', import.meta.url))
  const args = ['--max-old-space-size=512', worker, name, runs, seconds, seed, FOUND]
  return spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0
}

function main(options: Options): void {
  const isCore = (name: string) => CORE_TARGETS.includes(name)
  const core = options.names.some(isCore) ? buildCore(ROOT) : undefined
  const passes = (name: string): boolean => {
    if (!isCore(name)) return fuzzInTypescript(name, options)
    return core !== undefined && fuzzCore(core, name, options, FOUND)
  }
  if (options.names.filter((name) => !passes(name)).length > 0) process.exitCode = 1
}

const options = optionsOf(process.argv.slice(2))
if (options === undefined) console.log(USAGE)
else main(options)
