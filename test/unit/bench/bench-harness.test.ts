import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import * as option from '../../../bench/support/harness/options.js'
import { inTurns, pairedRatio } from '../../../bench/support/measure/statistics.js'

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

test('the launcher picks a benchmark by name or by --peers, and ends with 2 for bad arguments', (t) => {
  const main = fileURLToPath(new URL('../../../bench/main.js', import.meta.url))
  const run = (...args: string[]) => spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' })
  t.regex(run('--peers', 'nats', '--help').stdout, /bench -- peers .*\n(.*\n)* {2}--in-flight 128/)
  t.like(run('nonsense'), { status: 2, stdout: '' })
  const { status, stderr } = run('--keys', '8')
  t.is(status, 2)
  t.regex(stderr, /^--keys: each connection/)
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
