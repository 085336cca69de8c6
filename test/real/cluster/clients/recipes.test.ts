/** The code of the recipes with real processes: nodes and callers are killed while it runs. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { connect, type Database, RotundaError } from '../../../../src/client/node.js'
import { startTestCluster } from '../../../../src/testing/index.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { cleanEnvironment, LAUNCHER } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { scratchFolder } from '../../../support/scratch.js'
import {
  type Around,
  accountFaults,
  all,
  blocks,
  CODE,
  claimFaults,
  emailFaults,
  load,
  type Order,
  orderFaults,
  scoped,
  textsOf,
} from '../../manual/recipes.js'

const PATIENT = { timeoutMs: 60_000 }
/** Longer than a lease, which has to run out if a release is lost. */
const WAIT_MS = 90_000
const ROUNDS = [0, 1, 2, 3, 4, 5]
const ADDRESSES = ['a', 'b', 'c', 'd']
const STATUSES = ['new', 'paid', 'held']

/** Calls again after an error of the cluster, as the page tells its reader to. Resolves with the number of errors. */
async function untilDone(what: string, call: () => Promise<unknown>): Promise<number> {
  let errors = 0
  const failed = (error: unknown): false => {
    if (!(error instanceof RotundaError)) throw error
    if (!error.isRetryable && !error.isIndeterminate && error.code !== 'LOCK_LOST') throw error
    errors++
    return false
  }
  await until(what, () => call().then((result) => result !== 503, failed), WAIT_MS)
  return errors
}

/** The jobs and events that have run, and one entry for each error of such a call. */
interface Work {
  readonly runs: string[]
  readonly errors: string[]
}

/** One of three application servers, which all work on the same keys. */
async function serve(db: Database, server: number, { runs, errors }: Work): Promise<void> {
  const work = async (name: string, call: (run: () => void) => Promise<unknown>) => {
    const count = await untilDone(`${name} is done`, () => call(() => runs.push(name)))
    errors.push(...new Array<string>(count).fill(name))
  }
  const recipes = load(db)
  const list = recipes.openList('ada')
  const step = (round: number) => {
    const [id, note] = [`${round}`, `${server}.${round}`]
    const change = (order?: Order) => ({
      status: STATUSES[(server + round) % 3]!,
      notes: [...new Set([...(order?.notes ?? []), note])],
    })
    list.add(note)
    return Promise.all([
      untilDone('the address is set', () => recipes.setEmail(`user${server}`, ADDRESSES[round % 4]!)),
      untilDone('the fields are set', () =>
        recipes.saveProfile(`user${server}`, { email: id, handle: `${(round + server) % 4}` }),
      ),
      untilDone('the shared transfer ends', () => recipes.transfer(id, 'user0', 'user1', 3)),
      untilDone('the own transfer ends', () =>
        recipes.transfer(note, `user${server}`, `user${(server + 1) % 3}`, 4),
      ),
      untilDone('the order is saved', () => recipes.saveOrder(`${round % 2}`, change)),
      untilDone('orders are listed', () => all(recipes.ordersWithStatus(STATUSES[server]!))),
      work(`night ${id}`, (run) => recipes.runNightly('report', id, run)),
      work(`event ${id}`, (run) => recipes.handleWebhook({ id }, run)),
      untilDone('the payment is credited', () => recipes.credit({ id, userId: 'ada', cents: 100 })),
      untilDone('the list is sent', () => list.sync()),
    ])
  }
  for (const round of ROUNDS) await step(round)
}

test.serial('all recipes hold on three servers at once, while a node is killed', async (t) => {
  t.timeout(4 * WAIT_MS)
  const cluster = await ProcessCluster.prepare(t, { flags: ['--partitions', '16'] })
  for (const node of cluster.nodes) node.launch()
  await cluster.untilWhole(WAIT_MS)
  await Promise.all(cluster.nodes.map((node) => node.untilSettled(WAIT_MS)))
  const clients = await Promise.all(
    [0, 1, 2].map(() =>
      connect(
        cluster.nodes.map(({ url }) => url),
        PATIENT,
      ),
    ),
  )
  t.teardown(() => Promise.all(clients.map((client) => client.close())))
  const db = clients[0]!
  await load(db).createIndexes()
  for (const id of ['0', '1']) await load(db).addOrder(id, { status: 'new' })
  for (const id of ['user0', 'user1', 'user2']) {
    await db.atomic('users').create(id, {})
    await db.atomic('accounts').create(id, 10)
  }

  let calls = 0
  const around: Around = (call) => {
    if (++calls === 100) cluster.nodes[1]!.signal('SIGKILL')
    return call()
  }
  const work: Work = { runs: [], errors: [] }
  await Promise.all(clients.map((client, server) => serve(scoped(client, '', around), server, work)))
  t.true(calls > 200)
  await cluster.nodes[1]!.ended()

  const notes = ROUNDS.flatMap((round) => [0, 1, 2].map((server) => `${server}.${round}`)).sort()
  t.deepEqual(await emailFaults(db, ADDRESSES), [])
  t.deepEqual([...(await claimFaults(db)), ...(await accountFaults(db))], [])
  t.deepEqual(await orderFaults(db, STATUSES), [])
  const orders = await all(db.atomic<Order>('orders').entries())
  t.deepEqual(orders.flatMap(([, order]) => order.notes).sort(), notes)
  t.is(new Set(work.runs).size, 2 * ROUNDS.length)
  // The page allows a second run only after an error.
  const repeated = work.runs.filter((name, at) => work.runs.indexOf(name) < at && !work.errors.includes(name))
  t.deepEqual(repeated, [])
  t.is((await db.atomic('balances').get('ada')).value, 100 * ROUNDS.length)
  const list = load(db).openList('ada')
  await list.sync()
  t.deepEqual(textsOf(list), notes)
})

async function smallCluster(t: ExecutionContext) {
  const cluster = await startTestCluster()
  const db = await connect(cluster.urls, PATIENT)
  t.teardown(async () => {
    await db.close()
    await cluster.stop()
  })
  return { urls: cluster.urls, db }
}

test.serial('another process does the job and handles the event of one that was killed', async (t) => {
  const { urls, db } = await smallCluster(t)
  // Only the process that dies has short leases, so that nothing else depends on time.
  const program = `
    import { connect } from ${JSON.stringify(new URL('../../../../src/client/node.js', import.meta.url))}
    import { z } from ${JSON.stringify(import.meta.resolve('zod'))}
    const db = await connect(${JSON.stringify(urls)}, ${JSON.stringify(PATIENT)})
    ${CODE.replaceAll('ttlMs: 30_000', 'ttlMs: 6_000')}
    let started = 0
    const work = () => new Promise(() => ++started === 2 && console.log('working'))
    process.stdin.resume()
    runNightly('report', 'night', work)
    while (await handleWebhook({ id: 'e' }, work));`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  await Promise.race([once(child.stdout, 'data'), exited])
  child.kill('SIGKILL')
  t.is((await exited)[0], null)

  const runs: string[] = []
  const { runNightly, handleWebhook } = load(db)
  const takeOver = () => [
    runNightly('report', 'night', () => runs.push('job')),
    untilDone('the event is handled', () => handleWebhook({ id: 'e' }, () => runs.push('event'))),
  ]
  await Promise.all([...takeOver(), ...takeOver()])
  t.deepEqual(runs.sort(), ['event', 'job'])
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

onPosix('nightly.sh repeats a job that has failed, and none that has finished', async (t) => {
  const { urls } = await smallCluster(t)
  const cwd = scratchFolder(t)
  const scripts = {
    'nightly.sh': blocks('sh').find((code) => code.startsWith('#!'))!,
    'report.sh': '#!/bin/sh\necho run >> runs\n[ "$(wc -l < runs)" -gt 1 ]\n',
    rotunda: `#!/bin/sh\n[ "$1" = lock ] || set -- "$@" --timeout 60s\nexec "${process.execPath}" "${LAUNCHER}" "$@"\n`,
  }
  for (const [name, text] of Object.entries(scripts)) writeFileSync(join(cwd, name), text, { mode: 0o755 })
  const env = cleanEnvironment({
    PATH: cwd + delimiter + process.env.PATH,
    ROTUNDA_URL: urls[0]!,
  })
  const machine = () =>
    promisify(execFile)('sh', ['nightly.sh', '2030-01-31'], { cwd, env }).then(
      ({ stdout, stderr }) => `0${stdout}${stderr}`,
      ({ code, stderr }) => `${code}${stderr}`,
    )
  t.deepEqual((await Promise.all([machine(), machine(), machine()])).sort(), ['0', '0', '1'])
  t.is(readFileSync(join(cwd, 'runs'), 'utf8'), 'run\nrun\n')
})
