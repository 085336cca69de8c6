/**
 * Measures one node with many keys: the time from start to the first acknowledged put (compared with an empty node),
 * its idle cost, the time for a page of a listing, and its longest stall while it rebuilds its hash trees after a
 * kill.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable } from '../../support/harness/report.js'
import { freshDirectory, isSmoke, options } from '../../support/harness/run.js'
import { median } from '../../support/measure/statistics.js'
import { fillBelow } from './fill.js'
import { idleCost, measureStarts, untilFirstPut } from './startup.js'

const PAGES = 20
/** Timing the listings needs at least this many keys. */
const LISTED_KEYS = (PAGES + 1) * 1_000

/** Reports the time for the first page after a start, and for later small and large pages. */
async function listingTimes(port: number): Promise<string> {
  const first = await pageMs(port, 0, 10)
  const later = async (keys: number) => {
    const tookMs: number[] = []
    for (let page = 1; page <= PAGES; page++) tookMs.push(await pageMs(port, page, keys))
    return `${keys} keys in ${median(tookMs).toFixed(1)} ms`
  }
  return `${await later(10)}, ${await later(1_000)}; the first one after the start in ${first.toFixed(0)} ms`
}

/** Each page number is the prefix of a thousand keys (see fill.ts). */
async function pageMs(port: number, page: number, keys: number): Promise<number> {
  const prefix = `key-${String(page).padStart(7, '0')}`
  const beganMs = performance.now()
  const answer = await fetch(`http://127.0.0.1:${port}/v1/kv/bench?prefix=${prefix}&limit=${keys}`)
  const { keys: shown } = (await answer.json()) as { keys?: unknown[] }
  if (shown?.length !== keys) throw new Error(`${shown?.length} keys are listed under ${prefix}, not ${keys}`)
  return performance.now() - beganMs
}

const LOOK_MS = 500

/** Waits until the log says that all hash trees have been built since the last start. */
async function untilTreesReady(logFile: string): Promise<void> {
  const ofThisStart = () => readFileSync(logFile, 'utf8').split('"event":"ready"').at(-1)!
  while (!ofThisStart().includes('trees-ready')) await sleep(LOOK_MS)
}

/** The longest piece of background work so far that nothing else could interrupt, in ms. */
async function longestSliceMs(port: number): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  const found = [...metrics.matchAll(/^rotunda_background_slice_longest_seconds\{.*\} (.+)$/gm)]
  if (found.length === 0) throw new Error('the node does not say how long its background work took')
  return Math.max(...found.map(([, seconds]) => Number(seconds) * 1_000))
}

/** Time for a new process to compile its code and free unused memory (src/cli/startup/idle-memory.ts). */
const SETTLE_MS = isSmoke ? 0 : 45_000

const given = options(
  {
    data: option.text(undefined, 'a folder that keeps the node for the next run'),
    build: option.build,
    keys: option.whole(10_000_000, 'keys'),
    valueBytes: option.valueBytes(100),
    engine: option.oneOf(['rocksdb', 'log'] as const, 'rocksdb', 'the storage engine'),
    starts: option.whole(3, 'starts that are timed; with 0 the node is only filled', 0),
    idleSeconds: option.seconds(30),
    port: option.whole(7_930, 'the client port; the peer port is the next one', 1, 65_534),
  },
  { keys: LISTED_KEYS, starts: 1, idleSeconds: 0.5 },
)
const { keys, valueBytes, engine: name, starts } = given
const [port, peerPort] = (isSmoke ? await freePorts(2) : [given.port, given.port + 1]) as [number, number]
const directory = join(given.data ?? freshDirectory(), `${name}-${keys}x${valueBytes}`)
const isFilled = join(directory, 'filled')
const logFile = join(directory, 'n1.log')
const node: ClusterOptions = {
  nodes: 1,
  build: given.build,
  directory,
  ports: [port, peerPort],
  moreArguments: ['--engine', name],
}

if (!existsSync(isFilled)) await fill()
if (starts > 0) {
  printTable('One node', ['', 'measured'])
  await measureStarts('a new directory', starts, { build: given.build, moreArguments: ['--engine', name] })
  await measureStarts(`${keys} keys of ${valueBytes} bytes`, starts, node)
  await measureIdle(given.idleSeconds)
  await measureTrees()
}

async function fill(): Promise<void> {
  rmSync(directory, { recursive: true, force: true })
  const cluster = await Cluster.start(node)
  await untilFirstPut(port)
  await cluster.stopNode(0)
  await fillBelow(join(directory, 'n1', 'rows'), { name, keys, valueBytes })
  await cluster.startNode(0)
  // A clean stop saves the trees.
  await untilTreesReady(logFile)
  await cluster.stopNode(0)
  writeFileSync(isFilled, '')
}

async function measureIdle(seconds: number): Promise<void> {
  const cluster = await Cluster.start(node)
  await sleep(SETTLE_MS)
  printRow(['idle', await idleCost(cluster.pids, seconds)])
  if (keys >= LISTED_KEYS) printRow(['a page of a listing', await listingTimes(port)])
  await cluster.stopNode(0)
}

async function measureTrees(): Promise<void> {
  const killed = await Cluster.start(node)
  // Without a write since the start, the saved trees would still be valid.
  await untilFirstPut(port)
  await killed.killNode(0)
  const cluster = await Cluster.start(node)
  const beganMs = performance.now()
  await untilTreesReady(logFile)
  const seconds = (performance.now() - beganMs) / 1_000
  const longestMs = await longestSliceMs(port)
  printRow([
    'hash trees built anew',
    `${seconds.toFixed(0)} s, in slices of ${longestMs.toFixed(1)} ms at the most`,
  ])
  await cluster.stopNode(0)
}
