/** The dashboard computes rates and percentiles from two readings of a node. */
import test from 'ava'
import { type Reading, readingOf, serviceFigures, trafficBetween } from '../../../src/dashboard/traffic.js'
import { RequestMetrics } from '../../../src/server/request-metrics.js'

/** `counts`: requests of up to 1 ms, up to 10 ms, and longer ones. */
function reading(
  atMs: number,
  counts: readonly [number, number, number],
  more: Partial<Reading> = {},
): Reading {
  return {
    atMs,
    of: 'n1',
    reads: 0,
    writes: 0,
    failures: 0,
    inTime: 0,
    versions: [0, 0, 0],
    limitsSeconds: [0.001, 0.01],
    counts,
    ...more,
  }
}

test('reads, writes and failures a second', (t) => {
  const before = reading(1_000, [0, 0, 0], { reads: 10, writes: 4, failures: 1 })
  const after = reading(3_000, [0, 0, 0], { reads: 35, writes: 8, failures: 4 })
  t.like(trafficBetween(before, after), { readsPerSecond: 12.5, writesPerSecond: 2, failuresPerSecond: 1.5 })
})

test('percentiles of what came between the two, within a class in proportion', (t) => {
  const before = reading(0, [1_000, 0, 0])
  const traffic = trafficBetween(before, reading(1_000, [1_050, 50, 0]))
  t.is(traffic?.p50Ms, 1)
  t.is(traffic?.p99Ms?.toFixed(2), '9.82')
  t.is(trafficBetween(before, { ...before, atMs: 1 })?.p50Ms, undefined)
})

test('beyond the last limit it is at least as much as that', (t) => {
  t.is(trafficBetween(reading(0, [0, 0, 0]), reading(1, [0, 1, 9]))?.p99Ms, 10)
})

test('the service figures cover all intervals', (t) => {
  const at = (atMs: number, counts: readonly [number, number, number], versions: number[]) =>
    reading(atMs, counts, {
      limitsSeconds: [0.3, 0.5],
      versions,
      inTime: counts[0],
      reads: counts[0] + counts[1],
    })
  const readings = [
    at(0, [0, 0, 50], [0, 0, 9]),
    at(1, [998, 0, 50], [60, 1, 9]),
    at(2, [998, 2, 50], [97, 2, 10]),
  ]
  const traffic = readings.slice(1).map((one, index) => trafficBetween(readings[index]!, one)!)
  t.deepEqual(serviceFigures(traffic), {
    p999Ms: 400,
    failed: 0,
    withinGoal: 0.998,
    versions: [0.97, 0.02, 0.01],
  })
  t.deepEqual(serviceFigures([]), {
    p999Ms: undefined,
    failed: undefined,
    withinGoal: undefined,
    versions: Array(3).fill(undefined),
  })
})

test('requests that fail quickly are not answered in time', (t) => {
  const metrics = new RequestMetrics()
  for (const [status, ms] of [
    [404, 300],
    [200, 301],
    [503, 1],
    [504, 900],
  ] as const)
    metrics.record('get', status, ms)
  metrics.record('health', 200, 1)
  const after = reading(3_000, [2, 0, 2], { reads: 4, failures: 2, inTime: metrics.inTime })
  const figures = serviceFigures([trafficBetween(reading(0, [0, 0, 0]), after)!])
  t.like(figures, { p999Ms: undefined, failed: 0.5, withinGoal: 0.25 })
})

test('a node that was started anew begins anew', (t) => {
  const before = reading(0, [10, 0, 0], { reads: 10 })
  t.is(trafficBetween(before, reading(1_000, [3, 0, 0], { reads: 3 })), undefined)
  t.is(trafficBetween(before, before), undefined)
})

test('processes of a member are counted together, and only with the same ones of before', (t) => {
  const one = reading(0, [1, 2, 3], { reads: 5, writes: 1, failures: 1, versions: [3, 1, 0] })
  const both = new Map([
    ['b', one],
    ['a', reading(0, [1, 0, 1], { reads: 2 })],
  ])
  t.deepEqual(readingOf(9, both), {
    ...one,
    atMs: 9,
    of: 'a,b',
    reads: 7,
    counts: [2, 2, 4],
    versions: [3, 1, 0],
  })
  t.is(trafficBetween(readingOf(0, new Map([['b', one]])), readingOf(1_000, both)), undefined)
})
