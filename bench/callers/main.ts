/** A well-behaved client beside each of five faulty ones: its reads, and whether the operator is told who does it. */
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import type { ActivityJson } from '../../src/common/activity-json.js'
import { Cluster, ROTUNDA } from '../harness/cluster.js'
import * as option from '../harness/options.js'
import { figure, printRow, printTable, quantiles } from '../harness/report.js'
import { atEnd, fail, options, stop } from '../harness/run.js'
import { FAULTS, VALUE } from './faults.js'

const NAMES = Object.keys(FAULTS)
const given = options({
  faults: option.someOf(NAMES, NAMES, 'the faulty clients'),
  nodes: option.whole(3, 'members of the cluster'),
  seconds: option.seconds(6),
  build: option.text(undefined, 'the folder of another build of Rotunda, to run instead of this one'),
})
const ORDERS = 5_000
const CARTS = 100
const THINK_MS = 5

const cluster = await Cluster.start({ nodes: given.nodes, build: given.build })

/** The output of a command, whatever its exit code. */
function rotunda(...args: string[]): Promise<string> {
  const all = [ROTUNDA, ...args, '--url', cluster.urls[0]!]
  return new Promise((resolve) => execFile(process.execPath, all, (_, stdout) => resolve(stdout.trim())))
}

function createToken(name: string): Promise<string> {
  return rotunda(
    'token',
    'create',
    name,
    '--scope',
    'read,write',
    '--secret-file',
    join(cluster.directory, 'secret'),
  )
}

async function tokenFor(name: string): Promise<string> {
  const [token, { subject }] = [await createToken(name), FAULTS[name]!]
  if (subject === undefined) return token
  const server = await connect(cluster.urls, { token })
  const allow = [{ bucket: 'notes', prefix: `${subject}/`, write: true }]
  return (await server.narrowToken({ subject, allow }).finally(() => server.close())).token
}

const loader = await connect(cluster.urls)
for (const [bucket, length] of [
  ['orders', ORDERS],
  ['carts', CARTS],
] as const)
  await loader.bucket(bucket).setMany(Array.from({ length }, (_, at) => [`k${at}`, VALUE] as const))
await loader.close()
const db = await connect(cluster.urls, { token: await createToken('shop') })
atEnd(() => db.close())

/** One call at a time, of which every tenth is a write. */
async function behave(seconds: number) {
  const [carts, readsMs] = [db.bucket('carts'), [] as number[]]
  let failed = 0
  for (let turn = 0, endMs = performance.now() + seconds * 1_000; performance.now() < endMs; turn++) {
    const [key, isRead, startMs] = [`k${turn % CARTS}`, turn % 10 > 0, performance.now()]
    await (isRead ? carts.get(key) : carts.set(key, VALUE)).catch(() => failed++)
    if (isRead) readsMs.push(performance.now() - startMs)
    await sleep(THINK_MS)
  }
  return { ...quantiles(readsMs), failed }
}

/** The earlier faults are still within the minute of `top`, so this one need not be its first. */
async function namedBy(name: string): Promise<string> {
  const { key, subject } = FAULTS[name]!
  const doctor = await rotunda('doctor')
  const { callers, keys } = JSON.parse((await rotunda('top', '--json')) || '{}') as Partial<ActivityJson>
  const hasCaller = callers?.some((one) => one.token === name && one.subject === subject)
  const isListed = hasCaller && (key === undefined || keys!.slice(0, 2).some((one) => one.key === key))
  return (
    [isListed && 'top', doctor.includes(`token ${name}`) && 'doctor'].filter(Boolean).join(', ') || 'nothing'
  )
}

await behave(given.seconds / 2)
printTable('A well-behaved client beside a faulty one', [
  'fault',
  'failed calls',
  'median read alone, ms',
  '× alone',
  'p99, ms',
  "the fault's steps a second",
  '× without the other',
  'named by',
])
for (const name of given.faults) {
  const token = await tokenFor(name)
  const alone = await behave(given.seconds / 3)
  const faulty = fork(new URL('./faulty-client.js', import.meta.url), [name, token, ...cluster.urls])
  atEnd(() => stop(faulty))
  const steps = async () => (faulty.send('') && (await once(faulty, 'message'))[0]) as number
  await once(faulty, 'message')
  await sleep(2_000)
  const warm = await steps()
  await sleep(given.seconds * 500)
  const before = await steps()
  const { p50, p99, failed } = await behave(given.seconds)
  const beside = (await steps()) - before
  const figures = [alone.p50, p50 / alone.p50, p99, beside / given.seconds, beside / 2 / (before - warm)]
  const [named] = await Promise.all([namedBy(name), behave(1)])
  printRow([name, `${failed}`, ...figures.map((one) => figure([one])), named])
  if (failed > 0) fail(`${failed} calls failed beside ${name}.`)
  await stop(faulty)
}
