/** Loaded by ava before each test file. Appends the file's times to the file that test/support/runner/run.mjs names in TEST_TIMES. */
import { appendFileSync, readFileSync } from 'node:fs'
import test from 'ava'

const times = process.env.TEST_TIMES

/** Processor time of this process and, on Linux, of the children that have ended (proc(5): fields 14 to 17). */
function cpuSeconds() {
  if (process.platform !== 'linux') return (process.cpuUsage().user + process.cpuUsage().system) / 1e6
  const fields = readFileSync('/proc/self/stat', 'latin1').split(') ').at(-1).split(' ')
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / 100
}

if (times !== undefined)
  process.on('exit', () => {
    const file = test.meta.file.split('/dist/').at(-1)
    appendFileSync(times, `${JSON.stringify({ file, seconds: process.uptime(), cpu: cpuSeconds() })}\n`)
  })
