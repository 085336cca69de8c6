/** The recipes and commands of docs/atomic.md, taken from the page and run through three nodes. */
import { exec } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import { transform } from 'esbuild'
import { open } from '../../src/client/node.js'
import { startTestCluster } from '../../src/testing/index.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../cluster/run.js'
import { rejection } from '../conformance/client-world.js'
import { ROOT } from '../house/repository.js'

const PAGE = readFileSync(join(ROOT, 'docs/atomic.md'), 'utf8')

const cluster = await startTestCluster()
const nodes = cluster.urls.map((url) => open(url, { direct: false, timeoutMs: 60_000 }))
test.after.always(async () => {
  await Promise.all(nodes.map((db) => db.close()))
  await cluster.stop()
})

function blockAfter(heading: string, language: string): string {
  return new RegExp(`# ${heading}\\n.*?\`\`\`${language}\\n(.*?)\`\`\``, 's').exec(PAGE)![1]!
}

/** The functions of a recipe, as three processes have them that each ask another node. */
async function recipe(heading: string, names: string) {
  const program = `export default (db) => {\n${blockAfter(heading, 'js')}\nreturn { ${names} } }`
  const { code } = await transform(program, { target: 'node20' })
  const { default: make } = await import(`data:text/javascript,${encodeURIComponent(code)}`)
  return nodes.map(make) as Record<string, (...given: unknown[]) => Promise<unknown>>[]
}

function atOnce<Process, Result>(
  processes: Process[],
  each: number,
  call: (process: Process, index: number) => Promise<Result>,
) {
  return Promise.all(
    Array.from({ length: each * processes.length }, (_, index) =>
      call(processes[index % processes.length]!, index),
    ),
  )
}

test.serial('a name has one owner, who may ask again', async (t) => {
  const processes = await recipe('A unique name', 'claimName')
  const claims = await atOnce(processes, 4, ({ claimName }, user) => claimName!('ada', user))
  t.is(claims.filter(Boolean).length, 1)
  t.true(await processes[0]!.claimName!('ada', claims.indexOf(true)))
})

test.serial('a magic link signs in once', async (t) => {
  const processes = await recipe('A magic link', 'makeLink, signIn')
  const code = await processes[0]!.makeLink!('ada')
  t.deepEqual((await atOnce(processes, 4, ({ signIn }) => signIn!(code))).filter(Boolean), ['ada'])
})

test.serial('a limit of 100 lets 100 pass', async (t) => {
  const processes = await recipe('A rate limit', 'isAllowed')
  t.is((await atOnce(processes, 50, ({ isAllowed }) => isAllowed!('::1'))).filter(Boolean).length, 100)
})

test.serial('a request pays once, and its repeat gets the receipt', async (t) => {
  const processes = await recipe('An idempotency key', 'payOnce')
  let paid = 0
  const pay = async () => ++paid
  await atOnce(processes, 4, ({ payOnce }) => payOnce!('request', pay))
  t.deepEqual(await processes[1]!.payOnce!('request', pay), { status: 'done', receipt: 1 })
  t.is(paid, 1)
})

test.serial('reports are built one at a time, and a holder that lost its lock is fenced off', async (t) => {
  const processes = await recipe('A lock with its fencing token', 'publishReport')
  const latest = () => cluster.atomic<{ report: number }>('reports').get('latest')
  await atOnce(processes, 2, ({ publishReport }) =>
    publishReport!(async () => ((await latest()).value?.report ?? 0) + 1),
  )
  t.like(await latest(), { value: { report: 6 } })
  const overtaken = processes[0]!.publishReport!(async () => {
    await cluster.atomic('locks').delete('report')
    await processes[1]!.publishReport!(async () => 7)
    return -1
  })
  await t.throwsAsync(overtaken, { message: 'a later holder has published' })
  t.like(await latest(), { value: { report: 7 } })
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

async function shell(script: string): Promise<string> {
  const command = `rotunda() { "${process.execPath}" "${LAUNCHER}" "$@"; }\nset -e\n${script}`
  return (await promisify(exec)(command, { env: cleanEnvironment({ ROTUNDA_URL: cluster.urls[0]! }) })).stdout
}

onPosix('the requests with curl and the commands do what the page says', async (t) => {
  const requests = [...blockAfter('HTTP', 'console').matchAll(/^\$ (.*)$/gm)]
    .map(([, line]) => line)
    .join('\n')
  const answers = await shell(requests.replace(/localhost:740(\d)/g, (_, index) => cluster.urls[index]!))
  t.regex(
    answers,
    /^\{"error":\{"code":"CONDITION_FAILED","message":"[^"]*","version":\d+,"value":"NDcxMQ==",.*\}\}1$/,
  )
  const shown = await shell(blockAfter('Command line', 'sh'))
  t.regex(shown, /^2\nhits\/10\.0\.0\.7 is in partition.*\nA {2}version \d+, 1 B/s)
  t.false((await cluster.atomic('jobs').get('report')).found)
})

test.serial(
  'the command line reads, replaces, lists and watches, and tells a failed condition by its exit code',
  async (t) => {
    const run = async (line: string, signalWhen?: (stdout: string) => 'SIGINT' | false) => {
      const { code, stdout, stderr } = await rotunda(line.split(' '), {
        env: { ROTUNDA_URL: cluster.urls[1]! },
        ...(signalWhen && { signalWhen }),
      })
      return { code, stdout: stdout.toString(), stderr }
    }
    const { version: first } = await cluster.atomic('cli').set('k', 1)
    const version = Number((await run(`atomic replace cli k ${first} two`)).stdout)
    t.like(JSON.parse((await run('atomic get cli k --json')).stdout), { version, value: 'dHdv' })
    const stderr = `rotunda: CONDITION_FAILED: the atomic key cli/k is there, with the version ${version}; nothing was written\n`
    t.deepEqual(await run(`atomic delete cli k ${first}`), { code: 1, stdout: '', stderr })
    t.like(await run('atomic get cli other'), {
      code: 1,
      stderr: 'rotunda: nothing is stored at the atomic key cli/other\n',
    })
    t.like(await run('list cli --atomic'), { stdout: 'k\n' })
    const watched = await run('watch cli --atomic', (shown) => shown.includes('ready') && 'SIGINT')
    t.is(watched.stdout, `restart\nvalue    k  two  (version ${version})\nready\n`)
  },
)

test.serial('one node may be away; a node without a majority refuses, and takes plain writes', async (t) => {
  cluster.cut('n3')
  t.like(await cluster.node('n1').atomic('names').create('bob', 1, { timeoutMs: 30_000 }), { written: true })
  const error = await rejection(cluster.node('n3').atomic('names').create('bob', 2, { timeoutMs: 1_000 }))
  t.regex(error.code, /^(QUORUM_UNMET|TIMEOUT)$/)
  await cluster.node('n3').bucket('names').put('bob', 2, { context: null, w: 1 })
  await cluster.heal()
  t.like(await cluster.node('n3').atomic('names').get('bob'), { value: 1 })
})
