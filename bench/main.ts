/** `npm run bench -- NAME [options]`: runs one benchmark, and leaves no process and no data behind. */
import { BENCHMARKS } from './benchmarks.js'
import { UsageError } from './support/harness/options.js'
import { runBenchmark } from './support/harness/run.js'

const USAGE = [
  'npm run bench -- NAME [options]',
  ...Object.entries(BENCHMARKS).map(([name, { measures }]) => `  ${name.padEnd(12)}${measures}`),
  'NAME --help lists its options.',
  'npm run bench -- --smoke runs each at its smallest size, to see that it still works.',
].join('\n')

const [name = '--help', ...args] = process.argv.slice(2)
await runBenchmark(name, args, async () => {
  if (name === '--help') console.log(USAGE)
  else if (name === '--smoke') await import('./smoke.js')
  else if (Object.hasOwn(BENCHMARKS, name)) await import(`./${BENCHMARKS[name]!.script}.js`)
  else throw new UsageError(`There is no benchmark ${name}.\n\n${USAGE}`)
})
