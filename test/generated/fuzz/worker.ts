/** Fuzzes one target in a process of its own, whose memory is bounded: worker.js TARGET RUNS SECONDS SEED FOLDER */
import { Coverage } from './coverage.js'
import { Fuzzer, MOST_BYTES } from './fuzzer.js'
import { keep } from './keep.js'
import { Watchdog } from './watchdog.js'

const [name = '', runs = '', seconds = '', seed = '', folder = ''] = process.argv.slice(2)
// Traces of errors that are refusals would cost more than all else.
Error.stackTraceLimit = 0
const coverage = new Coverage()
const { TARGETS } = await import('./targets/index.js')
const target = TARGETS.find((one) => one.name === name)!
const startMs = performance.now()
const longest = Math.max(target.mostBytes ?? MOST_BYTES, ...target.seeds().map(({ length }) => length))
const fuzzer = new Fuzzer(target, seed, coverage, new Watchdog(name, folder, longest))
const found = fuzzer.run(Number(runs), startMs + Number(seconds) * 1000)
const took = ((performance.now() - startMs) / 1000).toFixed(1)
console.log(
  `${name}: ${fuzzer.runs} inputs in ${took} s, ${fuzzer.kept} kept, ${coverage.size} characters of code reached`,
)
if (found !== undefined) {
  const path = keep(folder, name, found.input)
  Error.stackTraceLimit = 20
  console.error(`${name} breaks its promise for the ${found.input.length} bytes in ${path}:`)
  try {
    target.run(Buffer.from(found.input))
    console.error(found.why)
  } catch (error) {
    console.error(error)
  }
  process.exitCode = 1
}
