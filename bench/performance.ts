/** Measures all tables of docs/reference/performance.md, one benchmark after the other. One that fails does not stop the rest. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { BENCHMARKS, manualArguments } from './benchmarks.js'
import { runChild } from './support/harness/child.js'
import * as option from './support/harness/options.js'
import { fail, freshDirectory, isSmoke, missGoal, options } from './support/harness/run.js'

const NAMES = Object.keys(BENCHMARKS).filter((name) => BENCHMARKS[name]!.forManual !== undefined)

const given = options(
  {
    only: option.someOf(NAMES, NAMES, 'benchmarks'),
    out: option.text('target/performance', 'the folder for their output and pictures'),
  },
  { only: ['requests'] },
)
const out = isSmoke ? freshDirectory() : given.out

mkdirSync(out, { recursive: true })
for (const name of given.only) {
  const args = manualArguments(name, out)
  if (given.dir !== undefined) args.push('--dir', given.dir)
  if (isSmoke) args.push('--smoke')
  const log = join(out, `${name}.log`)
  console.log(`\n=== ${name} ${args.join(' ')} (Node.js ${process.versions.node}, output in ${log})`)
  const { output, notRun, fault } = await runChild(name, args, log)
  console.log(output)
  if (fault !== undefined) fail(`${name} ${fault}.`)
  else if (notRun.length > 0) missGoal(`The table of ${name} is not complete.`)
}
