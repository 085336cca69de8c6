/** The exit codes of commands whose output is lost. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { startTestCluster } from '../../../../src/testing/index.js'
import { cleanEnvironment, LAUNCHER } from '../../../support/processes/run.js'

const cluster = await startTestCluster()
test.after.always(() => cluster[Symbol.asyncDispose]())

const onLinux = process.platform === 'linux' ? test.serial : test.skip

/** By default, the output is a pipe that is closed before the first write. */
async function exitCodeOf(line: string, input = '', output: number | 'pipe' = 'pipe'): Promise<number> {
  const child = spawn(process.execPath, [LAUNCHER, ...line.split(' ')], {
    env: cleanEnvironment({ ROTUNDA_URL: cluster.urls[0]! }),
    stdio: ['pipe', output, 'pipe'],
  })
  child.stdout?.destroy()
  child.stdin!.end(input)
  const [[code], errors] = await Promise.all([once(child, 'exit'), text(child.stderr!)])
  // A crash exits with 1 too.
  if (/^ +at /m.test(errors)) throw new Error(errors)
  return code
}

test.serial('a closed pipe does not change the exit code of an import', async (t) => {
  const record = '{"key":"a","value":"1"}\n'
  t.is(await exitCodeOf('import b -', record), 0)
  t.is(await exitCodeOf('import b -', `${record}{"key":"","value":"1"}\n`), 1)
})

test.serial('commands that only print exit with their pipe', async (t) => {
  for (const line of ['status --watch', 'status --watch --json', 'watch b', 'list b', 'export b -'])
    t.is(await exitCodeOf(line), 0, line)
})

onLinux('a full disk under the output fails a listing, but no verdict', async (t) => {
  const full = openSync('/dev/full', 'w')
  t.teardown(() => closeSync(full))
  t.is(await exitCodeOf('list b', '', full), 1)
  t.is(await exitCodeOf('ok-to-stop n1 --wait', '', full), 0)
})

test.serial('a closed pipe does not turn a no into a yes', async (t) => {
  t.is(await exitCodeOf('ok-to-stop n1 n2'), 1)
  cluster.cut('n3')
  t.is(await exitCodeOf('doctor --timeout 500'), 1)
})
