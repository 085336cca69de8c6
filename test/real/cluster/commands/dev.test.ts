/** `rotunda dev` as a newcomer meets it: started, used, a node killed under it, stopped, started again. */
import { spawn } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import test from 'ava'
import { variant } from '../../../support/full-run.js'
import { launch, untilReady } from '../../../support/processes/dev-process.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { http, kv } from '../../../support/processes/http.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { scratchFolder } from '../../../support/scratch.js'

/** The first of a run of free ports that are also free 100 higher. */
async function firstPort(): Promise<number> {
  return (await freePorts(1))[0]!
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

test.serial('started, used, stopped with Ctrl-C, started again: the data is there', async (t) => {
  const data = join(scratchFolder(t), 'data')
  const port = await firstPort()
  const first = launch(t, port, ['--data', data])
  await untilReady(first)
  for (const url of first.urls) t.true(first.output().includes(url))
  const { peerPorts } = JSON.parse(readFileSync(join(data, 'dev.json'), 'utf8'))
  t.true(first.output().includes(`between nodes: ${peerPorts.join(', ')}\n`))
  t.true(first.output().includes(`Dashboard: ${first.urls[0]}/\n`))
  const printed = () => /curl -X PUT .* "(.*)"/.exec(first.output())?.[1]
  await until('the curl line is printed', () => printed() !== undefined)
  for (const body of ['hi', 'hello']) t.is((await http('PUT', printed()!, { body })).status, 204)
  t.is((await http('GET', kv(first.urls[2]!, 'demo', 'greeting'))).body.toString(), 'hello')
  const body = JSON.stringify({ allow: [{ bucket: 'demo', key: 'greeting' }] })
  const { token } = JSON.parse(
    (await http('POST', `${first.urls[0]}/v1/tokens/narrow`, { body })).body.toString(),
  )
  const headers = { authorization: `Bearer ${token}` }
  t.is((await http('GET', kv(first.urls[1]!, 'demo', 'greeting'), { headers })).status, 200)
  t.is((await http('GET', kv(first.urls[1]!, 'demo', 'other'), { headers })).status, 403)
  const pids = first.pids()
  t.is(pids.length, 3)
  t.true(pids.every(isAlive))
  t.is(await first.stop(), 0)
  t.false(pids.some(isAlive))

  const second = launch(t, port, ['--data', data])
  await untilReady(second)
  for (const url of second.urls) {
    t.is((await http('GET', kv(url, 'demo', 'greeting'))).body.toString(), 'hello')
  }
})

variant(test.serial)('also at other ports: the nodes find each other again', async (t) => {
  const data = join(scratchFolder(t), 'data')
  const first = launch(t, await firstPort(), ['--data', data])
  await untilReady(first)
  await http('PUT', kv(first.urls[0]!, 'demo', 'greeting'), { body: 'hello' })
  t.is(await first.stop(), 0)
  const second = launch(t, await firstPort(), ['--data', data])
  await untilReady(second)
  t.is((await http('GET', kv(second.urls[1]!, 'demo', 'greeting'))).body.toString(), 'hello')
})

test.serial(
  'a node killed: the others go on, it is told, and it comes back with what it missed',
  async (t) => {
    const dev = launch(t, await firstPort(), ['--data', join(scratchFolder(t), 'data')])
    await untilReady(dev)
    const victim = dev.pids()[1]!
    process.kill(victim, 'SIGKILL')
    await until('dev says that n2 is gone', () =>
      /^n2 \(pid \d+\) was killed by SIGKILL; the others keep running/m.test(dev.output()),
    )
    const written = await http('PUT', kv(dev.urls[0]!, 'demo', 'meanwhile'), { body: 'written without n2' })
    t.is(written.status, 204)
    await until('dev says that n2 is back', () => /^n2 is back: /m.test(dev.output()))
    t.not(dev.pids()[1], victim)
    await until('n2 gives what was written while it was away', async () => {
      const { status, body } = await http('GET', kv(dev.urls[1]!, 'demo', 'meanwhile'))
      return status === 200 && body.toString() === 'written without n2'
    })
  },
)

test.serial('without --data a temporary directory is used, and removed at the end', async (t) => {
  const temporary = scratchFolder(t)
  const dev = launch(t, await firstPort(), ['--nodes', '1'], { TMPDIR: temporary, TEMP: temporary })
  await untilReady(dev)
  t.is(readdirSync(temporary).length, 1)
  t.is(await dev.stop(), 0)
  t.deepEqual(readdirSync(temporary), [])
})

test.serial('a taken port: one line, exit code 1, and no directory left', async (t) => {
  const temporary = scratchFolder(t)
  const port = await firstPort()
  const squatter = createServer()
  await new Promise<void>((resolve) => squatter.listen(port + 1, '127.0.0.1', resolve))
  const ended = await rotunda(['dev', '--port', String(port)], {
    env: { TMPDIR: temporary, TEMP: temporary },
  })
  t.is(ended.code, 1)
  t.regex(ended.stderr, new RegExp(`^rotunda: port ${port + 1} [^\n]*--port\n$`))
  t.deepEqual(readdirSync(temporary), [])
  squatter.close()
})

test.serial('a node that cannot start ends the attempt, and its line says why', async (t) => {
  const data = join(scratchFolder(t), 'data')
  mkdirSync(join(data, 'n1', 'rows'), { recursive: true })
  mkdirSync(join(data, 'n1', 'rows', '000001.sst'))
  const dev = launch(t, await firstPort(), ['--data', data])
  t.is(await dev.ended, 1)
  t.regex(dev.output(), /^n1: rotunda: .*rows/m)
  t.regex(dev.output(), /^rotunda: n1 exited with code 1/m)
})

test.serial('when dev itself is killed its nodes do not stay behind', async (t) => {
  const dev = launch(t, await firstPort(), ['--data', join(scratchFolder(t), 'data')])
  await untilReady(dev)
  const pids = dev.pids()
  t.is(pids.length, 3)
  dev.child.kill('SIGKILL')
  await dev.ended
  await until('all nodes are gone', () => !pids.some(isAlive))
})

test.serial('settings of the surroundings do not reach the nodes behind the back of dev', async (t) => {
  const elsewhere = await firstPort()
  const env = {
    ROTUNDA_LISTEN: `127.0.0.1:${elsewhere}`,
    ROTUNDA_JOIN: '127.0.0.1:1',
    ROTUNDA_PARTITIONS: '64',
  }
  const dev = launch(t, await firstPort(), ['--data', join(scratchFolder(t), 'data'), '--nodes', '1'], env)
  await untilReady(dev)
  const { q } = JSON.parse((await http('GET', `${dev.urls[0]}/v1/cluster`)).body.toString()) as { q: number }
  t.is(q, 64)
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

variant(onPosix)('when npm, which started dev, is told to stop, the cluster stops too', async (t) => {
  const directory = scratchFolder(t)
  const port = await firstPort()
  const start = `true && "${process.execPath}" "${LAUNCHER}" dev --nodes 1 --engine memory --port ${port}`
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ scripts: { start } }))
  const npm = spawn('npm', ['start'], { cwd: directory, env: cleanEnvironment(), detached: true })
  t.teardown(() => {
    if (isAlive(-npm.pid!)) process.kill(-npm.pid!, 'SIGKILL')
  })
  let output = ''
  npm.stdout.on('data', (part: Buffer) => {
    output += part.toString()
  })
  await until('dev is ready to serve', () => /^Ready to serve/m.test(output))
  const node = Number(/\bpid (\d+)/.exec(output)![1])
  t.true(isAlive(node))
  npm.kill('SIGTERM')
  await until('the node is gone', () => !isAlive(node))
  t.regex(output, /^Stopping\.$/m)
})

const onLinux = process.platform === 'linux' ? test.serial : test.skip

onLinux('with --listen clients reach the nodes there, as through a published port', async (t) => {
  const port = await firstPort()
  const dev = launch(t, port, ['--nodes', '2', '--engine', 'memory', '--listen', '0.0.0.0'])
  await untilReady(dev)
  t.is((await http('PUT', kv(`http://127.0.0.2:${port}`, 'b', 'k'), { body: 'v' })).status, 204)
  t.is((await http('GET', kv(`http://127.0.0.2:${port + 1}`, 'b', 'k'))).body.toString(), 'v')
})
