/** `npm run bench -- --smoke`: runs each benchmark at its smallest size. The figures mean nothing, so they are not shown. */
import { join } from 'node:path'
import { BENCHMARKS, manualArguments } from './benchmarks.js'
import { runChild } from './support/harness/child.js'
import * as option from './support/harness/options.js'
import { fail, freshDirectory, options } from './support/harness/run.js'

const NAMES = Object.keys(BENCHMARKS)
/** Several times what the longest takes on a busy machine. */
const LIMIT_MS = 15 * 60_000

const { only, dir } = options({ only: option.someOf(NAMES, NAMES, 'benchmarks') }, {})
const out = freshDirectory()
for (const name of only) {
  const args = [...manualArguments(name, out), '--smoke', ...(dir === undefined ? [] : ['--dir', dir])]
  const beganMs = performance.now()
  const { output, notRun, hasRun, fault } = await runChild(name, args, join(out, `${name}.log`), LIMIT_MS)
  const seconds = Math.round((performance.now() - beganMs) / 1_000)
  if (fault !== undefined) fail(`FAILED ${name} ${fault} (${seconds} s):\n${output}`)
  else console.log([...(hasRun ? [`ok     ${name} (${seconds} s)`] : []), ...notRun].join('\n'))
}
