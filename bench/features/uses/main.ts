/**
 * What ordinary uses cost, each beside the plainer work next to it. The two take turns. A figure is the CPU time of three
 * nodes and the client together, and windows are measured in that too, so a busy machine changes the figures little.
 */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type * as ClientModule from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../../support/harness/report.js'
import { atEnd, fail, options, withCleanup } from '../../support/harness/run.js'
import { cpuTime, endedChildrenUs } from '../../support/measure/cpu.js'
import { inTurns } from '../../support/measure/statistics.js'
import { DOCUMENTS } from './documents.js'
import { LISTINGS } from './listings.js'
import { START } from './start.js'
import { type Item, type Job, LANES, recordOf, type Stage, smallSets, times, type Use } from './use.js'
import { WRITES } from './writes.js'

/** Each group has a cluster of its own, so that what one leaves to clean up does not count for the next. */
const GROUPS = [{ ...START, ...DOCUMENTS }, WRITES, LISTINGS]
const NAMES = GROUPS.flatMap(Object.keys)
const SHAPES: Record<string, (i: number) => Item> = {
  record: recordOf,
  text: (i) => `“Line ${i}”, of a text\nwith quotes and Ελληνικά`,
  nested: (i) => ({
    order: { id: i, total: i / 8, buyer: { name: `buyer ${i}`, address: { zip: `${i % 9_999}` } } },
  }),
}
const CHECK_EVERY_MS = 25

const given = options({
  only: option.someOf(NAMES, NAMES, 'uses'),
  scale: option.listOf(option.real(1, 'factors for the size of each use', 0.001), [1]),
  shape: option.oneOf(Object.keys(SHAPES), 'record', 'values and elements of lists'),
  seconds: option.real(0.5, 'CPU time of each window', 0.1),
  rounds: option.rounds(4),
  warmup: option.real(6, 'CPU time for which a new cluster takes sets, in seconds'),
  build: option.text(undefined, 'the folder of another build of Rotunda, to measure in place of this one'),
})

const root = given.build ?? fileURLToPath(new URL('../../../..', import.meta.url))
const { exports } = JSON.parse(readFileSync(resolve(root, 'package.json'), 'utf8'))
const moduleOf = (name: string) => pathToFileURL(resolve(root, exports[`./${name}`].default)).href
const { connect }: typeof ClientModule = await import(moduleOf('client'))

/** The result runs a job for so much CPU time, and gives that of one operation, in µs. */
function windowsOf({ run, lanes = LANES, operations = 1 }: Job, pids: readonly number[]) {
  const usedUs = () => cpuTime([...pids, process.pid]).totalUs + endedChildrenUs()
  let turns = 0
  return async (seconds = given.seconds): Promise<number> => {
    const [beforeUs, first] = [usedUs(), turns]
    let isOver = false
    const timer = setInterval(() => (isOver = usedUs() - beforeUs >= seconds * 1e6), CHECK_EVERY_MS)
    const lane = async (number: number) => {
      do await run(turns++, number)
      while (!isOver)
    }
    try {
      await Promise.all(times(lanes, lane))
    } finally {
      isOver = true
      clearInterval(timer)
    }
    return (usedUs() - beforeUs) / (turns - first) / operations
  }
}

async function measure({ text, prepare }: Use, stage: Stage, size: number): Promise<void> {
  const { use, baseline, check } = await prepare(stage, size)
  const windows = [use, baseline].map((job) => windowsOf(job, stage.cluster.pids))
  await inTurns(2, windows)
  const [ofUse, ofBaseline] = await inTurns(given.rounds, windows)
  await check?.()
  const name = text[0].replace('#', size.toLocaleString('en-US'))
  printRow([name, text[1], figure(ofUse!), ratio(ofUse!, ofBaseline!)])
}

if (process.platform !== 'linux') throw new option.UsageError('This benchmark needs Linux.')
printTable(`Node.js ${process.versions.node}`, ['use', 'beside', 'CPU, µs', 'times as much'])
for (const group of GROUPS) {
  const uses = Object.entries(group).filter(([name]) => given.only.includes(name))
  if (uses.length === 0) continue
  await withCleanup(async () => {
    const cluster = await Cluster.start({ build: given.build })
    const db = await connect(cluster.urls, { timeoutMs: 120_000 })
    atEnd(() => db.close())
    const stageOf = (name: string): Stage => ({ cluster, db, name, item: SHAPES[given.shape]!, moduleOf })
    await windowsOf(await smallSets(stageOf('warm-up')), cluster.pids)(given.warmup)
    for (const [name, use] of uses)
      for (const scale of use.size === undefined ? [1] : given.scale) {
        const size = Math.min(Math.ceil((use.size ?? 1) * scale), use.mostSize ?? Number.POSITIVE_INFINITY)
        await measure(use, stageOf(`${name}-${scale}`), size).catch((error) =>
          fail(`${name}: ${error.message}`),
        )
      }
  })
}
