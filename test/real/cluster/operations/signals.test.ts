/** The signals that log rotation and reload hooks send to other servers, and the hangup of a terminal. */
import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { cleanEnvironment, LAUNCHER } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const withTerminal =
  process.platform === 'linux' && spawnSync('script', ['-V']).status === 0 ? test.serial : test.skip

const pidsIn = (log: string) => [...log.matchAll(/ready\b.*\bpid\D+(\d+)/g)].map(([, pid]) => Number(pid))

onPosix('every process of a node serves on after SIGHUP and SIGUSR1, and opens no debugger', async (t) => {
  t.timeout(120_000, 'machines under test may be slow')
  // This option opens nothing. It only gives a debugger a free port.
  const env = { NODE_OPTIONS: '--inspect-port=127.0.0.1:0' }
  const { nodes } = await ProcessCluster.prepare(t, {
    nodes: 1,
    env,
    flags: ['--engine', 'memory', '--cores', '2'],
  })
  const node = nodes[0]!
  node.launch()
  const log = () => node.lines.join('\n')
  await until('both processes are ready', () => pidsIn(log()).length === 2)
  for (const pid of pidsIn(log())) for (const signal of ['SIGHUP', 'SIGUSR1']) process.kill(pid, signal)
  await sleep(1_000)
  await node.untilReady()
  t.notRegex(log(), /Debugger|"stopping"|core-ended/)
  t.deepEqual(await node.stop(), { code: 0, signal: null })
})

const START_MS = 90_000

/** Runs a line of bash in a real terminal, in a project that has `rotunda` installed. The file `shown` gets the screen. */
function inTerminal(t: ExecutionContext, line: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'rotunda-terminal-'))
  const bin = join(cwd, 'node_modules', '.bin')
  mkdirSync(bin, { recursive: true })
  symlinkSync(LAUNCHER, join(bin, 'rotunda'))
  const write = (name: string, text = '') => writeFileSync(join(cwd, name), text)
  const read = (name: string) => (existsSync(join(cwd, name)) ? readFileSync(join(cwd, name), 'utf8') : '')
  const lineOf = async (name: string) => {
    await until(`${name} is written`, () => read(name).endsWith('\n'), START_MS)
    return read(name).trim()
  }
  write('package.json', '{}')
  // The outer shell dies with the terminal, and the kernel then sends SIGHUP to its whole group.
  write(
    'job',
    `echo $$ > group
    (trap 'echo > hangup; exit' HUP; sleep 600) &
    (trap : HUP; ${line}; echo $? > code)
    wait`,
  )
  const env = cleanEnvironment({ PATH: `${bin}${delimiter}${process.env.PATH}`, NO_COLOR: '1' })
  const terminal = spawn('script', ['-qfc', 'exec bash job', 'shown'], {
    cwd,
    env,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  t.teardown(async () => {
    spawnSync('bash', ['-c', `kill -KILL -- -${await lineOf('group')}`])
    terminal.kill('SIGKILL')
    rmSync(cwd, { recursive: true, force: true, maxRetries: 3 })
  })
  const close = async () => {
    terminal.kill('SIGKILL')
    await lineOf('hangup')
  }
  return { read, write, lineOf, close }
}

/** `line` gets the command that starts a node, and may send its output to the file `log`. */
async function nodeInTerminal(t: ExecutionContext, line: (start: string) => string) {
  const node = (await ProcessCluster.prepare(t, { nodes: 1 })).nodes[0]!
  const { port, peerPort, flags } = node.setup
  const addresses = `--listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${peerPort}`
  const terminal = inTerminal(
    t,
    line(`rotunda start --name n1 --data data --engine memory --new-cluster ${addresses} ${flags.join(' ')}`),
  )
  const pids = () => pidsIn(terminal.read('shown') + terminal.read('log'))
  await until('it is ready', () => pids().length > 0, START_MS)
  return { node, terminal, pid: pids()[0]! }
}

withTerminal('a node that logs to a terminal stops cleanly when that is closed', async (t) => {
  const { terminal } = await nodeInTerminal(t, (start) => start)
  await terminal.close()
  t.is(await terminal.lineOf('code'), '0')
})

/** Keeps the exit code of the command, which the pipeline would hide. */
const piped = (command: string, reader: string) =>
  `(trap : HUP; ${command} 2>&1; echo $? > piped) | ${reader}`

withTerminal('a node stops cleanly when the reader of its log exits with the terminal', async (t) => {
  const { terminal } = await nodeInTerminal(t, (start) => piped(start, 'tee log'))
  await terminal.close()
  t.is(await terminal.lineOf('piped'), '0')
})

withTerminal('a node outlives its terminal if the reader of its log does', async (t) => {
  const { node, terminal } = await nodeInTerminal(t, (start) => piped(start, 'nohup cat > log'))
  await terminal.close()
  // The node waits five seconds for its reader to exit.
  await sleep(6_000)
  t.true(await node.isReady())
})

withTerminal('a hangup does not cut a stop short', async (t) => {
  const { terminal, pid } = await nodeInTerminal(t, (start) => `${start} --drain 2s > log`)
  process.kill(pid, 'SIGTERM')
  await until('it drains', () => terminal.read('log').includes('"draining"'))
  await terminal.close()
  t.is(await terminal.lineOf('code'), '0')
})

withTerminal(
  'a node that logs to a file outlives the terminal of its input, and later stops cleanly',
  async (t) => {
    const { node, terminal, pid } = await nodeInTerminal(t, (start) => `${start} > log 2>&1`)
    await terminal.close()
    await sleep(500)
    t.true(await node.isReady())
    process.kill(pid, 'SIGTERM')
    t.is(await terminal.lineOf('code'), '0')
  },
)

const NPX = 'npx --offline --no-install'

withTerminal('a node under nohup and npx outlives its terminal', async (t) => {
  const { node, terminal } = await nodeInTerminal(t, (start) => `nohup ${NPX} ${start} > log`)
  await terminal.close()
  await sleep(4_000)
  t.true(await node.isReady())
})

withTerminal('a node under npx stops when npx gets SIGTERM', async (t) => {
  const { terminal } = await nodeInTerminal(t, (start) => `nohup ${NPX} ${start} > log & echo $! > npx; wait`)
  process.kill(Number(await terminal.lineOf('npx')), 'SIGTERM')
  await t.notThrowsAsync(until('it has stopped', () => terminal.read('log').includes('"stopped"')))
})

withTerminal('a hangup ends other commands only if their output goes to the terminal', async (t) => {
  t.timeout(300_000, 'machines under test may be slow')
  const { url } = (await ProcessCluster.start(t, { nodes: 1 })).nodes[0]!
  const pause = 'echo > began; until [ -e go ]; do sleep 0.05; done'
  // The first record is larger than a pipe holds, so the import runs when the pause begins.
  const records = `<(trap '' HUP; printf '{"key":"a","value":"%0200000d"}\\n' 0; ${pause})`
  const codes = {
    [`nohup rotunda import b - < ${records}`]: '0',
    [`rotunda import b - < ${records} > log`]: '129',
    [`rotunda import b - < ${records} 2> log`]: '129',
    [`nohup rotunda backup copy --upload '${pause}'`]: '0',
    [`rotunda lock b k -- sh -c '${pause}' > log 2>&1`]: '0',
  }
  for (const [line, code] of Object.entries(codes)) {
    const terminal = inTerminal(t, `ROTUNDA_URL=${url} ${line}`)
    await terminal.lineOf('began')
    await terminal.close()
    terminal.write('go')
    t.is(await terminal.lineOf('code'), code, line)
  }
  for (const line of [`rotunda import b - < ${records}`, `rotunda lock b k -- sh -c '${pause}'`]) {
    const terminal = inTerminal(t, piped(`ROTUNDA_URL=${url} ${line}`, 'cat'))
    await terminal.lineOf('began')
    await terminal.close()
    t.is(await terminal.lineOf('piped'), '129', line)
  }
})
