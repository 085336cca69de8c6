/** The processes that `rotunda lock` starts and stops. These tests need no shell, so they also run on Windows. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { startTestCluster } from '../../../../src/testing/index.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'

const cluster = await startTestCluster({ sites: { home: 1 } })
const url = cluster.urls[0]!
const scratch = mkdtempSync(join(tmpdir(), 'rotunda-lock-'))
test.after.always(async () => {
  await cluster[Symbol.asyncDispose]()
  rmSync(scratch, { recursive: true, force: true })
})

const onWindows = process.platform === 'win32' ? test.serial : test.skip

const lockOf = (key: string) => ['lock', 'jobs', key, '--url', url, '--ttl', '10s', '--']

/** Starts a second process, which lives as long as its connection to the port. With `leave`, the first one exits. */
const TREE = join(scratch, 'tree.cjs')
writeFileSync(
  TREE,
  `const [port, role] = process.argv.slice(2)
if (role === 'leaf') require('node:net').connect(port, '127.0.0.1').resume()
else {
  // On Windows, Node itself would end a child that is not detached.
  const options = { stdio: 'ignore', detached: process.platform === 'win32' }
  const leaf = require('node:child_process').spawn(process.execPath, [__filename, port, 'leaf'], options)
  if (role === 'leave') leaf.unref()
}`,
)

/** Runs that program under a lock, until its second process has connected. */
async function tree(t: ExecutionContext, key: string, role: 'wait' | 'leave') {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const command = [process.execPath, TREE, `${(server.address() as AddressInfo).port}`, role]
  const lock = spawn(process.execPath, [LAUNCHER, ...lockOf(key), ...command], { env: cleanEnvironment() })
  const ended = Promise.all([once(lock, 'exit'), text(lock.stderr)]).then(([[code], stderr]) => ({
    code,
    stderr,
  }))
  const failed = ended.then(({ stderr }) => Promise.reject(new Error(stderr)))
  const [leaf] = (await Promise.race([once(server, 'connection'), failed])) as [Socket]
  const leafEnded = new Promise((resolve) =>
    leaf
      .on('error', () => {})
      .on('close', resolve)
      .resume(),
  )
  t.teardown(() => void [leaf.destroy(), server.close(), lock.kill()])
  return { lock, ended, leaf, leafEnded }
}

test.serial("a lost lock ends the command's own children", async (t) => {
  const { ended, leafEnded } = await tree(t, 'lost', 'wait')
  await cluster.atomic('jobs').delete('lost')
  await leafEnded
  const { code, stderr } = await ended
  t.is(code, 143)
  t.regex(stderr, /LOCK_LOST/)
})

test.serial("killing rotunda lock ends the command's own children", async (t) => {
  const { lock, leaf, leafEnded } = await tree(t, 'killed', 'wait')
  lock.kill('SIGKILL')
  await leafEnded
  t.true(leaf.destroyed)
})

test.serial('a process that outlives the command is waited for, and then stopped', async (t) => {
  const { ended, leafEnded } = await tree(t, 'left', 'leave')
  const { code, stderr } = await ended
  await leafEnded
  t.is(code, 0)
  t.regex(stderr, /stopping the processes that it has left/)
})

test.serial('npm is found and run', async (t) => {
  const { code, stdout, stderr } = await rotunda([...lockOf('npm'), 'npm', '--version'])
  t.is(code, 0, stderr)
  t.regex(`${stdout}`, /^\d+\.\d+\.\d+/m)
})

test.serial('a command that does not exist gives 127', async (t) => {
  const { code, stderr } = await rotunda([...lockOf('missing'), 'no-such-command'])
  t.is(code, 127)
  t.regex(stderr, /there is no command no-such-command/)
})

/** Runs a .cmd file that prints its arguments and exits with 7. */
function runCmdFile(args: readonly string[]) {
  const folder = mkdtempSync(join(scratch, 'my jobs '))
  writeFileSync(
    join(folder, 'job.cjs'),
    'console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 7',
  )
  writeFileSync(join(folder, 'job.cmd'), `@"${process.execPath}" "%~dp0job.cjs" %*\r\n`)
  return rotunda([...lockOf('cmd'), join(folder, 'job.cmd'), ...args])
}

for (const [title, args] of Object.entries({
  'spaces, quotes and operators': [
    'two words',
    '',
    'a&b',
    'a|b',
    'a>b',
    'a^b',
    '"quoted" & more',
    '!OS!',
    'C:\\dir\\',
    'José',
  ],
  'percent signs': ['%OS%', '100%'],
})) {
  onWindows(`a .cmd file gets ${title} as text (needs Windows)`, async (t) => {
    const { code, stdout, stderr } = await runCmdFile(args)
    t.is(code, 7, stderr)
    t.deepEqual(JSON.parse(`${stdout}`), args)
  })
}

onWindows(
  'a line break is refused, since it would end the line of a .cmd file (needs Windows)',
  async (t) => {
    const { code, stderr } = await runCmdFile(['two\nlines'])
    t.is(code, 126)
    t.regex(stderr, /line breaks/)
  },
)
