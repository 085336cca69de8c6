/** `rotunda lock` as a shell and cron use it, and commands that are given several nodes. */
import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { startTestCluster } from '../../../../src/testing/index.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { application } from '../../ecosystem/hosts/application.js'

const cluster = await startTestCluster({ sites: { home: 1 } })
const url = cluster.urls[0]!
test.after.always(() => cluster[Symbol.asyncDispose]())

const onLinux = process.platform === 'linux' ? test : test.skip
const withTerminal =
  process.platform === 'linux' && spawnSync('script', ['-V']).status === 0 ? test : test.skip

/** Runs a script of bash in an empty directory. `$LOCK` is the command, up to its `--`. */
async function shell(t: ExecutionContext, script: string) {
  const cwd = application(t)
  const LOCK = `${process.execPath} ${LAUNCHER} lock cron ${crypto.randomUUID()} --url ${url} --`
  const ended = await promisify(execFile)('bash', ['-c', script], { cwd, env: cleanEnvironment({ LOCK }) })
  return { ...ended, read: (name: string) => readFileSync(join(cwd, name), 'utf8') }
}

const untilFile = (name: string) => `until [ -e ${name} ]; do sleep 0.05; done`

/** A server on a free port that takes connections and never answers. */
async function silentServer() {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close: () => server.close() }
}

onLinux('a filter of the log finishes after the command has ended', async (t) => {
  const { read, stderr } = await shell(t, `$LOCK bash -c 'exec > >(sleep 1; cat > log); echo last line'`)
  t.deepEqual([read('log'), stderr], ['last line\n', ''])
})

onLinux('a process that does not finish is stopped, and the exit code stays', async (t) => {
  const { stdout, stderr } = await shell(t, `$LOCK sh -c 'sleep 600 & exit 7'; echo $?`)
  t.is(stdout, '7\n')
  t.regex(stderr, /stopping the processes that it has left/)
})

onLinux("the command gets the open descriptors, and no pipe of Node's own", async (t) => {
  const command = `'echo three >&3; echo out >&4; cat <&9; ls -l /proc/$$/fd > open'`
  const { read, stdout } = await shell(t, `$LOCK sh -c ${command} 3> three 4>&1 9< <(echo in) | cat`)
  t.deepEqual([read('three'), stdout], ['three\n', 'out\nin\n'])
  t.notRegex(read('open'), /anon_inode| ([5-8]|1[1-9]|2\d) -> pipe/)
})

/** Gives the event loops of Linux the two properties that a kqueue has. */
const LIKE_MACOS = `const fs = require('fs'), { prototype } = require('child_process').ChildProcess
const { fstatSync } = fs, { spawn } = prototype
const isLoop = (fd) => typeof fd === 'number' && fs.readlinkSync('/dev/fd/' + fd).includes('eventpoll')
Object.defineProperty(process, 'platform', { value: 'darwin' })
fs.fstatSync = (fd, how) => Object.assign(fstatSync(fd, how), how?.bigint && isLoop(fd) && { mode: 0o10000n, ino: 0n })
prototype.spawn = function (how) { if (how.stdio.some(isLoop)) throw new Error('EBADF'); return spawn.call(this, how) }`

onLinux('the command runs where an event loop looks like a pipe, as on macOS', async (t) => {
  const script = `cat > mac.cjs <<'END'\n${LIKE_MACOS}\nEND
    NODE_OPTIONS='--require ./mac.cjs' $LOCK sh -c 'echo ran >&3' 3>&1 | cat`
  t.like(await shell(t, script), { stdout: 'ran\n', stderr: '' })
})

const JOB = `sh -c 'touch began; ${untilFile('go')}; echo finished'`
const hangUp = (pause = 'sleep 0.5') =>
  `${untilFile('began')}; kill -HUP $!; ${pause}; touch go; wait $!; echo $? >> out`
/** Waits up to a minute for the job to end. On a busy host the signal is passed on late. */
const UNTIL_ENDED = 'for _ in {1..600}; do kill -0 $! 2>/dev/null || break; sleep 0.1; done'

onLinux('a hangup does not end a job under nohup', async (t) => {
  const { read } = await shell(t, `setsid nohup $LOCK ${JOB} > out & ${hangUp()}`)
  t.is(read('out'), 'finished\n0\n')
})

withTerminal('in a terminal a hangup ends the job, unless it runs under nohup', async (t) => {
  const inTerminal = async (start: string, pause?: string) => {
    const job = `${start} bash -c 'trap : EXIT; touch began; ${untilFile('go')}' & ${hangUp(pause)}`
    return (await shell(t, `cat > job <<'END'\n${job}\nEND\nscript -qc 'bash job' /dev/null`)).read('out')
  }
  const codes = await Promise.all([inTerminal('nohup $LOCK'), inTerminal('$LOCK', UNTIL_ENDED)])
  t.deepEqual(codes, ['0\n', '129\n'])
})

onLinux('without a terminal, a command that handles SIGHUP gets it', async (t) => {
  const job = `sh -c 'trap "echo reloaded; exit" HUP; touch began; while :; do sleep 0.05; done'`
  const { read } = await shell(t, `setsid $LOCK ${job} > out & ${hangUp()}`)
  t.regex(read('out'), /^reloaded\n/)
})

test('commands pass over a node that is silent or has no majority', async (t) => {
  const silent = await silentServer()
  t.teardown(silent.close)
  await using three = await startTestCluster()
  three.cut('n1')
  const env = { ROTUNDA_URL: [silent.url, ...three.urls].join(), XDG_CONFIG_HOME: application(t) }
  const isReady = async () => (await fetch(`${three.urls[0]}/health/ready`)).ok
  await until('n1 knows that it is cut off', async () => !(await isReady()), 60_000)
  t.like(await rotunda(['lock', 'jobs', 'a', '--no-wait', '--', process.execPath, '-v'], { env }), {
    code: 0,
  })
  t.like(await rotunda(['cluster', 'add', 'prod'], { env }), { code: 0 })
  t.like(await rotunda(['put', 'b', 'k', 'v', '--cluster', 'prod'], { env }), { code: 0, stderr: '' })
})

test('if no node answers, the error names all, and lock exits with 69', async (t) => {
  await using stopped = await startTestCluster({ sites: { home: 2 } })
  for (const name of ['n1', 'n2'] as const) await stopped.stop(name)
  const { code, stderr } = await rotunda(['lock', 'jobs', 'a', '--url', stopped.urls.join(), '--', 'true'])
  t.is(code, 69)
  t.true(stderr.includes(`no node answers at ${stopped.urls.join(', ')}`), stderr)
})
