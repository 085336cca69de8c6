/** How fast rows move in a refill, a join, a leave and a replay of hints, compared with a plain copy of the database. */

import { rmSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import * as option from '../../support/harness/options.js'
import { writeJson } from '../../support/harness/report.js'
import { fail, freshDirectory, isSmoke, leaveOut, Missing, options } from '../../support/harness/run.js'
import { hints, join, leave, type Moved, refill, restart, setPace } from './cases.js'
import { type DataSet, databaseOf, dataSetIn } from './data-set.js'
import { copyRows, linkedCopy } from './databases.js'
import { refillNats } from './nats.js'
import { TooSlow } from './nodes.js'
import { printResults } from './report.js'
import { Trial } from './trial.js'

const USUAL = [
  ...(['copy', 'refill', 'join', 'leave', 'hints', 'clients', 'saturated', 'far'] as const),
  ...(['gentle', 'normal', 'urgent', 'nats'] as const),
]
const CASES = [...USUAL, 'join-clients', 'leave-clients', 'restart'] as const
type CaseName = (typeof CASES)[number]

const given = options(
  {
    only: option.someOf(CASES, USUAL, 'cases'),
    keys: option.whole(300_000, 'keys, all of which are on each of the three nodes', 100),
    valueBytes: option.listOf(option.valueBytes(), [100, 1_024]),
    data: option.text(
      undefined,
      'a folder that keeps the filled nodes for the next run, on the disk of --dir',
    ),
    hints: option.whole(undefined, 'keys written while a node is down; default: a third of --keys'),
    rate: option.whole(200, 'requests a second beside a transfer'),
    inFlight: option.whole(128, 'requests in flight of the saturating load', 1, 1_000),
    roundTrip: option.whole(100, 'ms between the refilled node and the others, in the case far'),
    warmup: option.real(10, 'seconds of requests before a transfer', 0.1),
    limit: option.whole(
      undefined,
      'seconds after which a case is given up; default: by the size of the data',
    ),
    cacheBytes: option.text('64MiB', "each node's cache of rows"),
    profile: option.text(undefined, 'a folder that gets a CPU profile of each node in each case'),
    port: option.whole(7_940, 'the first of six ports; filled nodes keep theirs', 1_024, 65_530),
    json: option.json,
  },
  { only: CASES, keys: 300, valueBytes: [100], inFlight: 8, warmup: 0.1 },
)

/** Two minutes, and the time for the data at 1,000 rows and 1 MB a second. */
function limitSecondsOf(valueBytes: number): number {
  return given.limit ?? Math.ceil(120 + given.keys / 1_000 + (given.keys * valueBytes) / 1e6)
}

async function copy(set: DataSet): Promise<Moved> {
  const directory = freshDirectory()
  const source = joinPath(directory, 'source')
  linkedCopy(databaseOf(set.directory, 0), source)
  const { rows, seconds, cpuUs } = await copyRows(source, joinPath(directory, 'target'))
  rmSync(directory, { recursive: true })
  return { rows, seconds, cpuUs: [cpuUs] }
}

function run(name: CaseName, set: DataSet): Promise<Moved> {
  const { rate, inFlight, cacheBytes, profile, warmup: warmupSeconds } = given
  const settings = { limitSeconds: limitSecondsOf(set.valueBytes), warmupSeconds, cacheBytes, profile }
  const inTrial = (use: (trial: Trial) => Promise<Moved>) =>
    Trial.run(set, settings, name === 'far' ? given.roundTrip : 0, use)
  switch (name) {
    case 'copy':
      return copy(set)
    case 'nats':
      return refillNats(set, settings.limitSeconds)
    case 'refill':
    case 'far':
      return inTrial((trial) => refill(trial, name))
    case 'clients':
      return inTrial((trial) => refill(trial, name, { rate }))
    case 'saturated':
      return inTrial((trial) => refill(trial, name, { inFlight }))
    case 'gentle':
    case 'normal':
    case 'urgent':
      return inTrial((trial) => setPace(trial, name).then(() => refill(trial, name, { rate })))
    case 'join':
      return inTrial((trial) => join(trial, name))
    case 'join-clients':
      return inTrial((trial) => join(trial, name, { rate }))
    case 'leave':
      return inTrial((trial) => leave(trial, name))
    case 'leave-clients':
      return inTrial((trial) => leave(trial, name, { rate }))
    case 'hints':
      return inTrial((trial) => hints(trial, name, given.hints ?? Math.ceil(set.keys / 3)))
    case 'restart':
      return inTrial((trial) => restart(trial, name, { rate }))
    default:
      return name satisfies never
  }
}

/** A case that fails does not keep the others from running. */
async function resultOf(name: CaseName, set: DataSet): Promise<Moved | string> {
  try {
    const moved = await run(name, set)
    console.error(`${name}: ${moved.rows} rows in ${moved.seconds.toFixed(2)} s`)
    if (moved.missing) fail(`${name}: ${moved.missing} rows are missing.`)
    if (moved.during?.failed)
      fail(`${name}: ${moved.during.failed} requests failed: ${moved.during.firstFailure}`)
    return moved
  } catch (error) {
    if (error instanceof Missing) return leaveOut(name, error) ?? 'not run'
    fail(`${name}: ${error instanceof TooSlow ? error.message : (error as Error).stack}`)
    return error instanceof TooSlow ? `not done: ${error.message}` : 'failed'
  }
}

const all: object[] = []
for (const valueBytes of given.valueBytes) {
  const wish = {
    keys: given.keys,
    valueBytes,
    ports: isSmoke ? await freePorts(6) : Array.from({ length: 6 }, (_, at) => given.port + at),
    limitSeconds: limitSecondsOf(valueBytes),
  }
  const set = await dataSetIn(given.data ?? freshDirectory(), wish)
  const results = new Map<string, Moved | string>()
  for (const name of given.only) results.set(name, await resultOf(name, set))
  printResults(set, results)
  all.push({ keys: set.keys, valueBytes, rowBytes: set.rowBytes, cases: Object.fromEntries(results) })
  writeJson(given.json, all)
}
