/** Each way to start a node gives V8 its flags on the command line, and loses nothing for it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { V8_FLAGS } from '../../../../src/io/v8-flags.js'
import { ROOT } from '../../../house/repository.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { cleanEnvironment, LAUNCHER } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const onLinux = process.platform === 'linux' ? test.serial : test.skip

const read = (file: string) => readFileSync(join(ROOT, file), 'utf8')

/** The options that Node got before its script. */
function optionsOf(pid: number): string[] {
  const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(1)
  return words.slice(
    0,
    words.findIndex((word) => !word.startsWith('-')),
  )
}

/** Runs a line of bash until `count` processes are ready. `$SETTINGS` has the flags of `start`. */
async function started(t: ExecutionContext, line: string, count = 1) {
  const cwd = mkdtempSync(join(tmpdir(), 'rotunda-flags-'))
  mkdirSync(join(cwd, 'bin'))
  symlinkSync(LAUNCHER, join(cwd, 'bin', 'rotunda'))
  writeFileSync(join(cwd, 'secret'), crypto.randomUUID(), { mode: 0o600 })
  writeFileSync(join(cwd, 'wrapper.cjs'), `require(${JSON.stringify(LAUNCHER)})`)
  writeFileSync(join(cwd, 'preload.cjs'), `console.log('preloaded')`)
  const [port, peerPort] = await freePorts(2)
  const env = cleanEnvironment({
    PATH: [join(cwd, 'bin'), dirname(process.execPath), process.env.PATH].join(':'),
    SETTINGS: `--name n1 --data data --engine memory --new-cluster --listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${peerPort}`,
    ROTUNDA_SECRET_FILE: 'secret',
    ROTUNDA_CORES: `${count}`,
  })
  const child = spawn('bash', ['--norc', '-c', `exec ${line}`], { cwd, env })
  const ended = once(child, 'close')
  const stop = () => {
    child.kill()
    return ended
  }
  t.teardown(() => stop().then(() => rmSync(cwd, { recursive: true })))
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text))
  const pids = () => [...output.stdout.matchAll(/"ready".*"pid":(\d+),/g)].map(([, pid]) => Number(pid))
  await until('it is ready', () => pids().length === count || output.stderr !== '', 90_000)
  t.is(output.stderr, '')
  return { pid: child.pid!, pids: pids(), stop, output }
}

onLinux('start relaunches itself where Node can, and its workers always get the flags', async (t) => {
  const own = '--heap-growing-percent=50'
  const { pid, pids, stop } = await started(t, `node ${own} bin/rotunda start $SETTINGS`, 2)
  t.deepEqual(optionsOf(pid), [...V8_FLAGS, own])
  t.deepEqual(pids.filter((other) => other !== pid).map(optionsOf), [[...V8_FLAGS, own]])
  t.deepEqual(await stop(), [0, null])
})

onLinux('start keeps the descriptors that it has inherited', async (t) => {
  const low = await started(t, 'rotunda start $SETTINGS --secret-file /dev/fd/3 3< secret')
  t.deepEqual(optionsOf(low.pid), [])
  const high = await started(t, 'rotunda start $SETTINGS --secret-file /dev/fd/63 63< secret')
  t.deepEqual(optionsOf(high.pid), V8_FLAGS)
})

onLinux('a program that loads the launcher is not run twice', async (t) => {
  t.deepEqual(optionsOf((await started(t, 'node wrapper.cjs start $SETTINGS')).pid), [])
})

onLinux('a preload runs once', async (t) => {
  for (const node of ['node -r ./preload.cjs', 'env NODE_OPTIONS=--require=./preload.cjs node']) {
    const { output } = await started(t, `${node} bin/rotunda start $SETTINGS`)
    t.is(output.stdout.match(/preloaded/g)?.length, 1, node)
  }
})

onLinux('a Node that ld.so has started is not relaunched', async (t) => {
  const [loader] = /\/\S+\/ld-\S+/.exec(readFileSync('/proc/self/maps', 'utf8'))!
  const { pid, pids } = await started(t, `${loader} ${process.execPath} bin/rotunda start $SETTINGS`)
  t.deepEqual(pids, [pid])
})

onLinux('an --env-file on a pipe is read once, also with workers', async (t) => {
  const line = 'mkfifo env; echo A=1 > env & exec node --env-file env bin/rotunda start $SETTINGS'
  t.is((await started(t, `sh -c '${line}'`, 2)).pids.length, 2)
})

onLinux("the unit's command starts a node with the flags, as its main process", async (t) => {
  const [, command] = /^ExecStart=(.* start) /m.exec(read('examples/deployment/rotunda.service'))!
  const { pid, pids } = await started(t, `${command!.replaceAll('$$', '$')} $SETTINGS`)
  t.deepEqual([pids, optionsOf(pid)], [[pid], V8_FLAGS])
})

test('the image and the manual give the same flags', (t) => {
  const [, entry] = /^ENTRYPOINT (.*)$/m.exec(read('examples/deployment/Dockerfile'))!
  t.deepEqual(JSON.parse(entry!).slice(0, -1), ['node', ...V8_FLAGS])
  t.true(
    read('docs/reference/platforms.md').includes(`node ${V8_FLAGS.join(' ')} "$(command -v rotunda)" start`),
  )
})
