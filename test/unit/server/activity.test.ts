/** The figures of `rotunda top`, from a request to the doctor's finding. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { activityNotes, activityTables, hotSpots } from '../../../src/diagnostics/load/activity.js'
import type { Survey } from '../../../src/diagnostics/survey.js'
import type { Activity } from '../../../src/node/1-base/api/administration.js'
import type { GuardStats } from '../../../src/node/1-base/storage/index.js'
import { Admission } from '../../../src/node/5-requests/admission.js'
import { activityOf } from '../../../src/node/6-features/activity/cluster-activity.js'
import { heavyKeys } from '../../../src/node/6-features/activity/heavy-hitters.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import type { Caller } from '../../../src/server/access.js'
import { ActivityRecorder } from '../../../src/server/activity.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

function recording(nodeName = 'n1') {
  const time = { nowMs: 0 }
  const recorder = new ActivityRecorder({
    nodeName,
    clock: { monotonicMs: () => time.nowMs, wallMs: () => time.nowMs },
    access: { principalOf: ({ hash, narrow }) => ({ token: hash!, id: hash!, subject: narrow!.subject }) },
    connections: { holders: () => [] },
  })
  const get = (token: string, key: string, { subject = '', bytes = 10, ms = 0, from = '10.0.0.1' } = {}) => {
    const caller = { hash: token, narrow: { subject } } as Caller
    const [given, result] = [
      { bucket: Buffer.from('b'), key: Buffer.from(key, 'latin1') },
      { object: { length: bytes } },
    ]
    recorder.answered(
      { caller, from, operation: 'get', startMs: time.nowMs - ms, given, result },
      undefined,
      time.nowMs,
    )
  }
  const shown = () => activityOf([{ ...recorder.lastMinute(), hotSpot: undefined }], [])
  return { time, recorder, get, shown }
}

test('each key of a transaction counts, with the bytes that it wrote or read', (t) => {
  const { recorder, shown } = recording()
  const [bucket, value] = [Buffer.from('b'), Buffer.alloc(10)]
  const partOf = (key: string) => ({ bucket, key: Buffer.from(key), expects: 0 })
  const request = { caller: undefined, from: '10.0.0.1', startMs: 0 }
  const parts = [{ ...partOf('stock'), write: { value, attributes: value, ttlMs: 0 } }, partOf('order')]
  recorder.answered({ ...request, operation: 'transaction', given: { parts }, result: {} }, undefined, 200)
  const read = { given: { parts: [partOf('stock')] }, result: { values: [{ value }] } }
  recorder.answered({ ...request, operation: 'snapshot', ...read }, undefined, 0)
  const { callers, keys } = recorder.lastMinute()
  t.like(callers[0], { requests: 2, rows: 3, bytes: 20 })
  t.deepEqual(keys, [
    { bucket: 'b', atomic: true, key: 'stock', requests: 2, bytes: 20 },
    { bucket: 'b', atomic: true, key: 'order', requests: 1, bytes: 0 },
  ])
  t.like(shown().slow[0], { operation: 'transaction', key: 'stock', atomic: true })
})

test('HeavyHitters stays small, and finds a late key that only slowly overtakes the early ones', (t) => {
  const keys = heavyKeys()
  const add = (key: string, bytes: number) =>
    keys.add({ bucket: 'b', atomic: false, key, requests: 0, bytes })
  for (let at = 0; at < 100; at++) add(`early${at}`, 200)
  for (let at = 0; at < 40_000; at++) add(at % 6 === 0 ? 'late' : `other${at}`, 1)
  t.true(keys.size <= limits.activityRows)
  t.is(keys.heaviest()[0]!.key, 'late')
  t.true(keys.heaviest()[0]!.bytes >= 40_000 / 6 - 60_000 / limits.activityRanks)
})

test('a subject or key with a tenth of the requests or bytes is listed, and its token has the rest', (t) => {
  const { time, get, shown } = recording()
  for (let at = 0; at < 100_000; at++, time.nowMs += 0.5) {
    const subject = at % 10 === 0 ? 'alice' : `user${at}`
    get('shop', subject, { subject })
    if (at === 50_000) get('upload', 'video', { bytes: 120_000 })
  }
  const activity = shown()
  const { callers, keys } = activity
  t.like(callers, [
    { token: 'shop', subject: undefined },
    { token: 'shop', subject: 'alice' },
  ])
  t.true(Math.abs(callers[1]!.requests - 10_000) < 2_000)
  t.true(Math.abs(callers.reduce((sum, { requests }) => sum + requests, 0) - 100_000) < 5_000)
  t.is(keys[0]!.key, 'alice')
  t.regex(JSON.stringify(activityTables(activity)), /token upload.*"120 KB","b","video"/)
})

test('the tables name no key of an even load, but one with a fiftieth of the requests', (t) => {
  const named = (requests: number, hotEvery: number, callers = 1) => {
    const { get, shown } = recording()
    for (let at = 1; at <= requests; at++)
      get(`t${at % callers}`, at % hotEvery === 0 ? 'hot' : `k${at % 5_000}`)
    const rows = activityTables(shown()).find(({ title }) => title === 'Heaviest keys')?.rows
    return rows?.map((row) => row.at(-1)) ?? activityNotes(shown())
  }
  for (const requests of [1_200, 3_000, 100_000])
    t.deepEqual(named(requests, requests + 1), ['No key stands out: the load is spread over many.'])
  t.deepEqual(named(100_000, 50), ['hot'])
  t.deepEqual(named(100_000, 100_001, 1_000), ['No key stands out: the load is spread over many.'])
  t.deepEqual(named(100_000, 50, 1_000), ['hot'])
})

test('the total counts all callers of all members, listed or not', (t) => {
  const { recorder, get } = recording()
  for (let at = 0; at < 1_000; at++) get(`t${at}`, 'k')
  const report = { ...recorder.lastMinute(), hotSpot: undefined }
  t.true(report.callers.length < 1_000)
  t.deepEqual(activityOf([report, report], []).total, { requests: 2_000, bytes: 20_000 })
})

test('a token is shown with the address that sends most, and binary keys stay apart', (t) => {
  const { get, shown } = recording()
  for (const host of '12223') get('shop', host === '2' ? '\xfe' : '\xff', { from: `::ffff:10.0.0.${host}` })
  t.like(shown(), {
    callers: [{ address: '10.0.0.2', requests: 5 }],
    keys: [{ key64: '_g' }, { key64: '_w' }],
  })
})

test('the slowest requests are kept, and everything is forgotten after about a minute', (t) => {
  const { time, get, shown } = recording()
  get('shop', 'k', { ms: limits.slowRequestMs - 1 })
  t.deepEqual(shown().slow, [])
  for (let at = 0; at < 500; at++) get('shop', 'k', { ms: (at * 7) % 500 })
  time.nowMs = 59_000
  t.is(shown().slow.length, limits.activityRanks)
  t.like(shown().slow, [{ ms: 499, operation: 'get', bucket: 'b', token: 'shop' }, { ms: 498 }])
  time.nowMs = 70_000
  const { callers, keys, slow } = shown()
  t.deepEqual([callers, keys, slow], [[], [], []])
})

test('a hot spot needs a busy process, a notable load that goes on, and a caller or key with most of it', (t) => {
  const spot = (busyPercent: number, requests: number, tokens: number, keys: number, laterMs = 0) => {
    const { time, recorder, get } = recording()
    for (let at = 0; at < requests; at++) get(`t${at % tokens}`, `k${at % keys}`)
    time.nowMs += laterMs
    return recorder.hotSpot({ busyPercent, lateMs: 0 })
  }
  t.like(spot(90, 5_000, 1, 9), { caller: { token: 't0' }, callerPercent: 100, key: undefined })
  t.like(spot(90, 5_000, 9, 1), { caller: undefined, key: { key: 'k0' }, keyPercent: 100 })
  for (const none of [
    spot(30, 5_000, 1, 1),
    spot(90, 50, 1, 1),
    spot(90, 5_000, 9, 9),
    spot(90, 5_000, 1, 1, 3_000),
  ])
    t.is(none, undefined)
})

test('a process that is short of CPU is a hot spot, although it gets little done', (t) => {
  const spot = (lateMs: number, ms: number, tokens = 1, requests = 600) => {
    const { recorder, get } = recording()
    for (let at = 0; at < requests; at++) get(`t${at % tokens}`, `k${at}`, { ms })
    return recorder.hotSpot({ busyPercent: 30, lateMs })
  }
  t.like(spot(10, 80), { caller: { token: 't0' } })
  t.is(spot(10, 5), undefined, 'its clients hardly wait')
  t.is(spot(1, 400), undefined, 'slow requests of a light load may just have far to go')
  t.is(spot(10, 80, 9), undefined)
  t.is(spot(10, 80, 1, 280), undefined, '14 requests a second are not the cause')
  t.like(spot(10, 400, 1, 280), { member: 'n1', caller: undefined })
  const members = [{ name: 'n1', report: { condition: { storage: {}, hotSpot: spot(10, 400, 9) } } }]
  t.regex(hotSpots({ members } as unknown as Survey)[0]!.problem, /^n1 is busy: many requests are slow/)
})

test('one pause of the process does not count as a lack of CPU, and a standing delay does', (t) => {
  const admission = new Admission(0, { backlogWrites: 0, backlogReads: 0 } as GuardStats, () => 0)
  admission.sample(5_000, 5_000)
  t.true(admission.meanLateMs < 1)
  for (let tick = 1; tick <= 100; tick++) admission.sample(10, 5_000 + 20 * tick)
  t.true(admission.meanLateMs > 7)
})

test('members add up, absent ones are named, and the status has no subject or key', (t) => {
  const cluster = new ScriptedCluster(3)
  cluster.start(cluster.hosts)
  cluster.settle()
  const members = cluster.hosts.slice(0, 2).map(({ name, node }) => {
    const { recorder, get } = recording(name)
    for (let at = 0; at < 500; at++) get('shop', 'cart', { subject: 'alice', bytes: 100_000, ms: 200 })
    ;(node as RotundaNode).reportActivityOf(recorder)
    return { name, report: { condition: node!.cluster().condition } }
  })
  cluster.kill([cluster.hosts[2]!])
  cluster.wait(1_000)
  const activity = cluster.ask<Activity>(cluster.hosts[0]!, (node, untilMs, done) =>
    node.activity(untilMs, done),
  ) as Activity
  t.like(activity, { callers: [{ subject: 'alice', requests: 1_000 }], keys: [{ key: 'cart', bytes: 1e8 }] })
  t.regex(activity.problems.join(' '), /^n3 is down/)
  t.notRegex(JSON.stringify(members), /alice|cart/)
  const told = (more: object) =>
    hotSpots({ members, ...more } as unknown as Survey)
      .map(({ problem }) => problem)
      .join()
  t.is(
    told({}),
    "n1 and n2 are busy: 100 % of the clients' load is by token shop from 10.0.0.1 and goes to one key",
  )
  t.regex(
    told(activity),
    /by subject "alice" of token shop from 10\.0\.0\.1 and goes to the key "cart" of b$/,
  )
})
