/** `npm run check`: a few minutes of the checks that a change is likeliest to fail. It has built and type-checked before. */
import { spawn } from 'node:child_process'
import { parseArgs } from 'node:util'
import { ROOT, repositorySources } from '../../../house/repository.js'
import { changesSince } from './changes.js'
import { type Job, runLanes } from './lanes.js'
import { type ChangedFile, rankTests } from './ranking.js'

const USAGE = `Usage: npm run check -- [--since COMMIT] [--minutes N] [--list]
  --since     checks what has changed since this commit; default: HEAD
  --minutes   starts no more of the ranked test files after this time; default: 3
  --list      prints the ranked test files, and runs nothing`

/** Quick tests that read the repository or a bundle as a whole, so that any change can break them. */
const ALWAYS = [
  'house/rules/tidy',
  'house/guarantees',
  'house/dependencies',
  'house/package',
  'house/protocol-page',
  'house/releases',
  'unit/sim/sim-canaries',
  'real/client/client-bundle',
].map((name) => `test/${name}.test.ts`)

const SIMULATED = /^(src\/(common|formats|kernel|node|ports|protocol|wire)|test\/generated\/sim|crates)\//
const RUST = /^(crates\/|Cargo\.|rustfmt\.toml)/
const SMALL_SEEDS = 40
const NAMED_NOT_RUN = 5

/** Prints one line when the command ends, and its output if it failed. */
function job(name: string, isRequired: boolean, program: string, ...args: string[]): Job {
  const run = () =>
    new Promise<boolean>((resolve) => {
      const startedMs = performance.now()
      const output: Buffer[] = []
      const child = spawn(program, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] })
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (part) => output.push(part))
      child.on('error', (error) => output.push(Buffer.from(error.message)))
      child.on('close', (code) => {
        const seconds = Math.round((performance.now() - startedMs) / 1000)
        console.log(`${code === 0 ? 'ok    ' : 'FAILED'} ${name} (${seconds} s)`)
        if (code !== 0) console.log(Buffer.concat(output).toString())
        resolve(code === 0)
      })
    })
  return { name, isRequired, run }
}

function testJob(file: string, isRequired: boolean): Job {
  return job(
    file,
    isRequired,
    process.execPath,
    'test/support/runner/run.mjs',
    `dist/${file.replace(/\.ts$/, '.js')}`,
  )
}

/** The checks that do not depend on the ranking. */
function fixedJobs(changes: readonly ChangedFile[]): Job[] {
  const touches = (paths: RegExp) => changes.some((change) => paths.test(change.path))
  const node = (name: string, line: string) => job(name, true, process.execPath, ...line.split(' '))
  const cargo = (line: string) => job(`cargo ${line.split(' ')[0]}`, true, 'cargo', ...line.split(' '))
  const jobs = [node('lint', 'node_modules/@biomejs/biome/bin/biome check --error-on-warnings .')]
  jobs.push(...ALWAYS.map((file) => testJob(file, true)))
  if (touches(SIMULATED))
    jobs.push(
      node('small seeds', `dist/test/generated/sim/main.js --seeds ${SMALL_SEEDS} --small --processes 1`),
    )
  if (touches(RUST))
    jobs.push(
      cargo('fmt --check'),
      cargo('clippy --workspace --all-targets --locked -- -D warnings'),
      node('tests in Rust', 'test/support/runner/run.mjs --slow --only-rust'),
    )
  return jobs
}

/** Throws if the command line is wrong. */
function options() {
  const { values } = parseArgs({
    options: {
      since: { type: 'string', default: 'HEAD' },
      minutes: { type: 'string', default: '3' },
      list: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) {
    console.log(USAGE)
    process.exit(0)
  }
  if (!/^\d+(\.\d+)?$/.test(values.minutes))
    throw new Error(`--minutes takes a number, not '${values.minutes}'`)
  if (values.since.startsWith('-')) throw new Error(`--since takes a commit, not '${values.since}'`)
  return { ...values, changes: changesSince(ROOT, values.since) }
}

async function check({ since, minutes, list, changes }: ReturnType<typeof options>): Promise<number> {
  const ranked = rankTests(repositorySources(), changes).filter(({ path }) => !ALWAYS.includes(path))
  console.log(`Files changed since ${since}: ${changes.length}`)
  if (list) {
    for (const { path, points } of ranked) console.log(`${points.toFixed(2).padStart(8)}  ${path}`)
    return 0
  }
  const tests = ranked.map(({ path, points }) => testJob(path, points === Infinity))
  // Tests of real clusters take long and mostly wait. With a lane of their own they hold up no others.
  const clusters = tests.filter(({ name }) => name.startsWith('test/real/cluster/'))
  const others = [...fixedJobs(changes), ...tests.filter((test) => !clusters.includes(test))]
  const endMs = performance.now() + Number(minutes) * 60_000
  const { passed, failed, notRun } = await runLanes(
    [[clusters, others], [others], [others, clusters]],
    () => performance.now() > endMs,
  )
  const next = tests.filter(({ name }) => notRun.includes(name)).slice(0, NAMED_NOT_RUN)
  if (next.length > 0)
    console.log(`\nNot run for lack of time: ${notRun.length} test files. The likeliest of them:`)
  for (const { name } of next) console.log(`  ${name}`)
  console.log(
    `\n${passed.length} passed, ${failed.length} failed${failed.map((name) => `\n  ${name}`).join('')}`,
  )
  return failed.length === 0 ? 0 : 1
}

let given: ReturnType<typeof options>
try {
  given = options()
} catch (error) {
  console.error(`${(error as Error).message.trim()}\n${USAGE}`)
  process.exit(2)
}
process.exitCode = await check(given)
