/** The commands and the short recipes for atomic keys, taken from the manual and run through three nodes. */
import { exec, execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import { transform } from 'esbuild'
import { open } from '../../../../src/client/node.js'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ROOT } from '../../../house/repository.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { rejection } from '../../client/client-world.js'

const PAGE = ['docs/develop/locks.md', 'docs/recipes/atomic-keys.md', 'docs/reference/http.md']
  .map((page) => readFileSync(join(ROOT, page), 'utf8'))
  .join('')

const cluster = await startTestCluster()
const nodes = cluster.urls.map((url) => open(url, { direct: false, timeoutMs: 60_000 }))
test.after.always(async () => {
  await Promise.all(nodes.map((db) => db.close()))
  await cluster.stop()
})

function blockAfter(heading: string, language: string, page = PAGE): string {
  return new RegExp(`# ${heading}\\n.*?\`\`\`${language}\\n(.*?)\`\`\``, 's').exec(page)![1]!
}

/** The functions of a recipe, as three processes have them that each ask another node. */
async function recipe(heading: string, names: string, wrap = (code: string) => code) {
  const program = `export default (db) => {\n${wrap(blockAfter(heading, 'js'))}\nreturn { ${names} } }`
  const { code } = await transform(program, { target: 'node26' })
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

test.serial('one of three processes leads, and another when it has lost its lock', async (t) => {
  const processes = await recipe(
    'Leader election',
    'campaign',
    (code) => `async function campaign(label, lead) {${code}}`,
  )
  const terms: AbortSignal[] = []
  const lead = async (signal: AbortSignal) => {
    terms.push(signal)
    await once(signal, 'abort')
    throw new Error('the term is over')
  }
  for (const [index, { campaign }] of processes.entries()) campaign!(`process ${index}`, lead).catch(() => {})
  const locks = cluster.atomic<{ waiting: string[] }>('locks')
  await until(
    'two wait',
    async () => terms.length > 0 && (await locks.get('leader')).value?.waiting.length === 2,
  )
  const first = await locks.holder('leader')
  t.regex(first!.label, /^process \d$/)
  t.is(terms.length, 1)
  await locks.delete('leader')
  await until('another leads', async () => terms.length === 2)
  t.not((await locks.holder('leader'))!.label, first!.label)
})

const withPython = spawnSync('python3', ['--version']).status === 0 ? test.serial : test.skip

withPython('the lock in Python waits for its turn, gives its token, and is released', async (t) => {
  const held = await cluster.atomic('jobs').lock('python')
  const recipe = blockAfter('Locks over HTTP', 'python').replace('http://localhost:7400', cluster.urls[1]!)
  const program = `publish = print\n${recipe.replace('/report', '/python')}`
  const ran = promisify(execFile)('python3', ['-c', program])
  const jobs = cluster.atomic<{ waiting: string[] }>('jobs')
  await until('Python waits', async () => (await jobs.get('python')).value?.waiting.length === 1, 60_000)
  await held.release()
  t.true(Number((await ran).stdout) > held.version)
  t.is(await jobs.holder('python'), undefined)
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

/** A loaded host pauses the nodes, and they refuse writes for a moment. Those are sent again. The dot keeps line ends. */
const CURL = `curl() {
  for _ in $(seq 100); do
    answer=$(command curl "$@" && echo .) || return
    case $answer in *'The node was paused'*) sleep 0.1 ;; *) break ;; esac
  done
  printf %s "\${answer%.}"
}`

async function shell(script: string): Promise<string> {
  const command = `rotunda() { "${process.execPath}" "${LAUNCHER}" "$@"; }\n${CURL}\nset -e\n${script}`
  return (await promisify(exec)(command, { env: cleanEnvironment({ ROTUNDA_URL: cluster.urls[0]! }) })).stdout
}

onPosix('the requests with curl and the commands do what the page says', async (t) => {
  const requests = [...blockAfter('Atomic keys', 'console').matchAll(/^\$ (.*)$/gm)]
    .map(([, line]) => line)
    .join('\n')
  const answers = await shell(requests.replace(/localhost:740(\d)/g, (_, index) => cluster.urls[index]!))
  t.regex(
    answers,
    /^\{"error":\{"code":"CONDITION_FAILED","message":"[^"]*","version":\d+,"value":"NDcxMQ==",.*\}\}1$/,
  )
  const page = readFileSync(join(ROOT, 'docs/develop/atomic-keys.md'), 'utf8')
  const shown = await shell(blockAfter('Command line', 'sh', page))
  t.regex(shown, /^2\nhits\/10\.0\.0\.7 is in partition.*\nA {2}version \d+, 1 B/s)
  t.false((await cluster.atomic('jobs').get('report')).found)
})

onPosix(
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

/** Resolves once all processes that have its standard output have ended. */
async function underLock(
  flags: string,
  script: string,
  signalWhen?: (stdout: string) => NodeJS.Signals | false,
) {
  const args = ['lock', 'cron', ...flags.split(' '), '--', 'sh', '-c', script]
  const { code, stdout, stderr } = await rotunda(args, {
    env: { ROTUNDA_URL: cluster.urls[0]! },
    ...(signalWhen && { signalWhen }),
  })
  return { code, stdout: stdout.toString(), stderr }
}

onPosix(
  'rotunda lock waits for its turn, passes the token and the exit code, and tells a held lock',
  async (t) => {
    const locks = cluster.atomic<{ waiting: string[] }>('cron')
    const held = await locks.lock('a', { label: 'the test' })
    const waiting = underLock('a', 'echo $ROTUNDA_LOCK_VERSION; exit 7')
    const stderr = 'rotunda: LOCK_HELD: the lock cron/a is not free: it is held by the test\n'
    for (const refused of await Promise.all([
      underLock('a --no-wait', 'echo ran'),
      underLock('a --timeout 5s', 'echo ran'),
    ]))
      t.deepEqual(refused, { code: 75, stdout: '', stderr })
    await until('it waits', async () => (await locks.get('a')).value?.waiting.length === 1, 60_000)
    await held.release()
    const { code, stdout } = await waiting
    t.deepEqual([code, Number(stdout) > held.version, await locks.holder('a')], [7, true, undefined])
  },
)

onPosix(
  'rotunda lock stops the processes of its command at a signal, a lost lock, or its own death',
  async (t) => {
    const script = 'sleep 600 & echo ready; wait'
    const takeAway = (): false => {
      void cluster.atomic('cron').delete('lost')
      return false
    }
    const [signalled, killed, lost] = await Promise.all([
      underLock('signalled', script, () => 'SIGTERM'),
      underLock('killed', `sleep 1; ${script}`, () => 'SIGKILL'),
      underLock('lost --ttl 5s', `trap '' TERM; ${script}`, takeAway),
    ])
    t.deepEqual([signalled.code, killed.code, lost.code], [143, null, 137])
    t.regex(lost.stderr, /LOCK_LOST: the lock was lost: .*; stopping sh/)
    t.is(await cluster.atomic('cron').holder('signalled'), undefined)
  },
)

test.serial('one node may be away; a node without a majority refuses, and takes plain writes', async (t) => {
  cluster.cut('n3')
  t.like(await cluster.node('n1').atomic('names').create('bob', 1, { timeoutMs: 30_000 }), { written: true })
  const error = await rejection(cluster.node('n3').atomic('names').create('bob', 2, { timeoutMs: 1_000 }))
  t.regex(error.code, /^(QUORUM_UNMET|TIMEOUT)$/)
  await cluster.node('n3').bucket('names').put('bob', 2, { context: null, w: 1 })
  cluster.cut('n2')
  t.like(await rotunda(['lock', 'cron', 'a', '--timeout', '500', '--url', cluster.urls[2]!, '--', 'true']), {
    code: 69,
  })
  await cluster.heal()
  t.like(await cluster.node('n3').atomic('names').get('bob'), { value: 1 })
})
