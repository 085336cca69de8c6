/** What recording a request for `rotunda top` costs, beside the CPU time of a get; and its memory with many subjects. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { connect } from '../../../src/client/node.js'
import { TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { Access, type AccessDeps, Caller, hashOf } from '../../../src/server/access.js'
import { ActivityRecorder, requestOf } from '../../../src/server/activity.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'

const { nodes, subjects } = options({
  nodes: option.whole(3, 'members of the cluster'),
  subjects: option.whole(1_000_000, 'subjects within a minute, each with a key of its own', 100),
})
const GETS = 100_000
const LOOPS = 100
const RECORDS = 3_000_000
const [bucket, object] = [Buffer.from('carts'), Buffer.alloc(1_024)]

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

/** The nodes' CPU time for a cached get by WebSocket at full load, which is the cheapest that a request gets. */
async function getUs(): Promise<number> {
  const cluster = await Cluster.start({ nodes })
  const db = await connect(cluster.urls)
  const carts = db.bucket('carts')
  const keys = Array.from({ length: LOOPS }, (_, at) => `k${at}`)
  await carts.setMany(keys.map((key) => [key, 'x'.repeat(object.length)] as const))
  const loop = async (key: string) => {
    for (let turn = 0; turn < GETS / LOOPS; turn++) await carts.get(key)
  }
  await Promise.all(keys.map(loop))
  const beforeUs = cpuTime(cluster.pids).totalUs
  await Promise.all(keys.map(loop))
  const us = (cpuTime(cluster.pids).totalUs - beforeUs) / GETS
  await db.close()
  await cluster.stop()
  return us
}

let nowMs = 0
const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
const hash = hashOf('shop')
const tokenBook = new TokenSet([{ hash, name: 'shop', madeMs: 0, endsMs: 0, revoked: false, grants: [] }])
const access = new Access({ database: { tokenBook }, clock } as unknown as AccessDeps)
const newRecorder = () =>
  new ActivityRecorder({ clock, access, nodeName: 'n1', connections: { holders: () => [] } })

function userOf(number: number, hasSubject: boolean) {
  const caller = new Caller()
  caller.hash = hash
  if (hasSubject) caller.narrow = { parent: hash, subject: `user${number}`, endsMs: 0, entries: [] }
  return { caller, given: { bucket, key: Buffer.from(`user${number}`) } }
}

function record(recorder: ActivityRecorder, user: ReturnType<typeof userOf>, result: object): void {
  const request = requestOf(user.caller, '10.0.0.9', nowMs)
  request.operation = 'get'
  request.given = user.given
  request.result = result
  recorder.answered(request, undefined, nowMs)
}

/** The fastest of three rounds, with requests `apartUs` apart. */
function recordUs(hasSubjects: boolean, apartUs: number): number {
  const users = Array.from({ length: 10_000 }, (_, at) => userOf(at, hasSubjects))
  const [recorder, result] = [newRecorder(), { object }]
  const rounds = Array.from({ length: 3 }, () => {
    const before = process.cpuUsage()
    for (let at = 0; at < RECORDS; at++, nowMs += apartUs / 1_000)
      record(recorder, users[at % users.length]!, result)
    const { user, system } = process.cpuUsage(before)
    return (user + system) / RECORDS
  })
  return Math.min(...rounds)
}

function heapBytes(): number {
  // One collection leaves what only weak references hold.
  collectGarbage()
  collectGarbage()
  return process.memoryUsage().heapUsed
}

const ofGet = await getUs()
printTable(`Recording a get, which takes ${figure([ofGet])} µs of CPU time`, [
  'callers',
  'µs',
  '% of the get',
])
for (const hasSubjects of [false, true]) {
  const us = recordUs(hasSubjects, ofGet)
  printRow([
    hasSubjects ? '10,000 subjects and keys' : 'one token, 10,000 keys',
    figure([us]),
    figure([(100 * us) / ofGet]),
  ])
}

printTable('Memory, with values so large that every request is counted', ['subjects in a minute', 'KB'])
const large = { object: Buffer.alloc(100_000) }
const recorders: ActivityRecorder[] = []

function fill(count: number): void {
  recorders.unshift(newRecorder())
  for (let at = 0; at < count; at++, nowMs += 60_000 / count) record(recorders[0]!, userOf(at, true), large)
}

for (const count of [Math.floor(subjects / 100), subjects]) {
  fill(count)
  const heldBytes = heapBytes()
  recorders.length = 0
  printRow([figure([count]), figure([(heldBytes - heapBytes()) / 1_000])])
}
