/**
 * Loaded by ava before each test file. Kills a file that runs for longer than TEST_DEADLINE_SECONDS, which test/support/runner/run.mjs
 * sets, and the processes that it has started.
 *
 * Ava's own watchdog is never armed again once it has fired within a `t.timeout()`. This one has a thread of its own, so
 * it also ends a synchronous loop.
 */
import { spawnSync } from 'node:child_process'
import { writeSync } from 'node:fs'
import { isMainThread, Worker } from 'node:worker_threads'

const seconds = Number(process.env.TEST_DEADLINE_SECONDS)

/** Without pgrep, as on Windows, it finds no children. */
function withDescendants(pid) {
  const children = spawnSync('pgrep', ['-P', `${pid}`], { encoding: 'utf8' }).stdout?.match(/\d+/g) ?? []
  return [...children.map(Number).flatMap(withDescendants), pid]
}

function killFile() {
  writeSync(2, `Error: a test file has not ended within ${seconds} s, and is killed\n`)
  for (const pid of withDescendants(process.pid)) {
    try {
      process.kill(pid, 'SIGKILL')
    } catch {
      // It has exited meanwhile.
    }
  }
}

if (!isMainThread) setTimeout(killFile, seconds * 1000)
else if (seconds > 0) new Worker(new URL(import.meta.url), { execArgv: [] }).unref()
