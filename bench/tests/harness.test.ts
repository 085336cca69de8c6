import { spawnSync } from 'node:child_process'
import { posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { repositorySources } from '../../test/house/repository.js'
import { BENCHMARKS } from '../benchmarks.js'
import { verdictOf } from '../support/harness/child.js'
import * as option from '../support/harness/options.js'
import { EXIT_NOT_RUN } from '../support/harness/run.js'
import { inTurns, pairedRatio } from '../support/measure/statistics.js'

const TABLE = {
  valueBytes: option.valueBytes(),
  seconds: option.seconds(8),
  only: option.someOf(['put', 'get'], ['put'], 'rows'),
  socket: option.flag('by WebSocket'),
  json: option.json,
}

test('options have defaults, and take values by their kebab-case names', (t) => {
  t.like(option.parse(TABLE, []), { valueBytes: 1024, only: ['put'], socket: false, json: undefined })
  const args = '--value-bytes 16 --seconds 0.5 --only get,put --socket'.split(' ')
  t.like(option.parse(TABLE, args), { valueBytes: 16, seconds: 0.5, only: ['get', 'put'], socket: true })
})

test('a bad option is refused by name', (t) => {
  for (const args of [
    ['--value-bytes', '15'],
    ['--value-bytes', '16.5'],
    ['--seconds', ''],
    ['--only', 'put,x'],
    ['--nonsense'],
    ['word'],
  ])
    t.throws(() => option.parse(TABLE, args), {
      instanceOf: option.UsageError,
      message: new RegExp(args[0]!),
    })
})

test('the launcher picks a benchmark by name, and ends with 2 for bad arguments', (t) => {
  const main = fileURLToPath(new URL('../main.js', import.meta.url))
  const run = (...args: string[]) => spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' })
  t.regex(run('peers', '--help').stdout, /bench -- peers .*\n(.*\n)* {2}--in-flight 128/)
  t.like(run('nonsense'), { status: 2, stdout: '' })
  const { status, stderr } = run('peers', '--keys', '8')
  t.is(status, 2)
  t.regex(stderr, /^--keys: each request/)
})

test('each file of bench/ belongs to a listed benchmark, so the smoke run misses none', (t) => {
  const files = new Map(repositorySources().map(({ path, text }) => [path, text]))
  const scripts = Object.values(BENCHMARKS).map(({ script }) => `bench/${script}.ts`)
  const reached = new Set(['bench/main.ts', ...scripts])
  // Imports, and the scripts of threads and processes. A set's iterator also visits what is added meanwhile.
  for (const file of reached) {
    t.true(files.has(file), file)
    for (const [, name] of files.get(file)!.matchAll(/'([\w./-]+)\.js'/g)) {
      const named = posix.join(posix.dirname(file), `${name}.ts`)
      if (named.startsWith('bench/') && files.has(named)) reached.add(named)
    }
  }
  const own = [...files.keys()].filter((file) => /^bench\/(?!tests\/)/.test(file))
  t.deepEqual(
    own.filter((file) => !reached.has(file)),
    [],
  )
})

test('a benchmark passes only with a figure in each of its tables', (t) => {
  const table = (...rows: string[]) =>
    ['title of 3', '| use | 12 |', '| --- | ---: |', ...rows, ''].join('\n')
  const faultOf = (output: string) => verdictOf(0, output).fault
  t.is(faultOf(table('| get | 1.5 |') + table('a line between', '| put | **2** · – |')), undefined)
  for (const output of ['', '3 nodes', table(), table('| 10 keys |  |'), table() + table('| get | 1 |')])
    t.is(faultOf(output), 'reported no figures', output)
  t.regex(faultOf(table('| get | 1 | NaN |'))!, /no number/)
  t.is(verdictOf(1, table('| get | 1 |')).fault, 'ended with 1')
  t.is(verdictOf('SIGKILL', table('| get | 1 |')).fault, 'ended with SIGKILL')
})

test('a benchmark that cannot run passes only if it says why', (t) => {
  const line = 'not run: the benchmark tour: no chromium'
  t.deepEqual(verdictOf(EXIT_NOT_RUN, `${line}\n${line}\n`), {
    notRun: [line],
    hasRun: false,
    fault: undefined,
  })
  t.is(verdictOf(EXIT_NOT_RUN, '').fault, `ended with ${EXIT_NOT_RUN}`)
  t.is(verdictOf(0, `${line}\n`).fault, 'reported no figures')
})

test('a paired ratio cancels what both sides share, and has the interval of the t distribution', (t) => {
  const { ratio, low, high } = pairedRatio([2, 40, 800], [1, 10, 100])
  const margin = 2 ** (4.3 / Math.sqrt(3))
  t.deepEqual(
    [ratio, low, high].map((n) => n.toFixed(3)),
    [4, 4 / margin, 4 * margin].map((n) => n.toFixed(3)),
  )
  t.like(pairedRatio([2], [1]), { ratio: 2, low: Number.NaN })
})

test('each round begins with another measurement', async (t) => {
  let step = 0
  const run = async () => step++
  t.deepEqual(await inTurns(2, [run, run]), [
    [0, 3],
    [1, 2],
  ])
})
