/** Measures all tables of docs/reference/performance.md, one benchmark after the other. One that fails does not stop the rest. */
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as option from './support/harness/options.js'
import { fail, launch, options } from './support/harness/run.js'

/** The arguments of each benchmark. Pictures go beside the logs. */
const TABLES: Readonly<Record<string, string>> = {
  requests: '--rounds 12 --settle 45',
  uses: '--rounds 6',
  capacity: '--plot scale-out.svg',
  moving: '--only refill,nats,gentle,normal,urgent',
  'cloud-disk': '--keys 150000 --rounds 6',
  tails: '--seconds 20 --picture faults.svg',
  databases: '--keys 10000 --seconds 1 --rounds 8 --max-warmup 240',
}
const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))

const { only, out, dir } = options({
  only: option.someOf(Object.keys(TABLES), Object.keys(TABLES), 'benchmarks'),
  out: option.text('target/performance', 'the folder for their output and pictures'),
})

mkdirSync(out, { recursive: true })
for (const name of only) {
  const args = TABLES[name]!.split(' ').map((word) => (word.endsWith('.svg') ? join(out, word) : word))
  if (dir !== undefined) args.push('--dir', dir)
  const log = join(out, `${name}.log`)
  rmSync(log, { force: true })
  console.log(`\n=== ${name} ${args.join(' ')} (Node.js ${process.versions.node}, output in ${log})`)
  const [code] = await once(launch(process.execPath, [MAIN, name, ...args], log), 'exit')
  const output = readFileSync(log, 'utf8')
  console.log(output)
  if (code !== 0) fail(`${name} has failed.`)
  else if (/ is left out: |not run: /.test(output)) fail(`The table of ${name} lacks a system.`)
}
