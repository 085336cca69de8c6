/**
 * Fills three nodes with `setMany`, backs them up, and restores that into three new ones. In between it changes a
 * thousandth of the keys and adds a second point to the series, then overwrites a tenth and takes that back.
 */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable } from '../../support/harness/report.js'
import { freshDirectory, options } from '../../support/harness/run.js'
import { ownBytes } from '../../support/measure/cpu.js'
import { measured } from './command.js'

const { keys, nodes, valueBytes } = options({
  nodes: option.whole(3, 'nodes'),
  keys: option.whole(500_000, 'keys', 1_000),
  valueBytes: option.valueBytes(150),
})

const series = join(freshDirectory(), 'series')

function bytesOfSeries(): number {
  const files = readdirSync(series, { recursive: true, encoding: 'utf8' }).map((name) =>
    statSync(join(series, name)),
  )
  return files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0)
}

/** Sets every `step`th key, and returns the seconds. */
async function setMany(cluster: Cluster, step: number, letter: string): Promise<number> {
  const db = await connect(cluster.urls, { timeoutMs: 30_000 })
  const entries = function* (): Generator<[string, string]> {
    for (let index = 0; index < keys; index += step)
      yield [`key-${index}`, `${index}`.padEnd(valueBytes, letter)]
  }
  const beganMs = performance.now()
  await db.bucket<string>('b').setMany(entries())
  const seconds = (performance.now() - beganMs) / 1_000
  await db.close()
  return seconds
}

/** The result of `work`, and the most private memory that a node had meanwhile. */
async function watched<Result>(cluster: Cluster, work: Promise<Result>): Promise<[Result, number]> {
  let peakMiB = 0
  const look = () => {
    for (let node = 0; node < nodes; node++)
      peakMiB = Math.max(peakMiB, ownBytes(cluster.pidsOf(node)) / 2 ** 20)
  }
  const timer = setInterval(look, 250)
  return [await work.finally(() => clearInterval(timer)), peakMiB]
}

async function row(name: string, cluster: Cluster, ...args: string[]): Promise<void> {
  const [{ seconds, peakMiB }, nodeMiB] = await watched(cluster, measured(...args, '--url', cluster.urls[0]!))
  const figures = [seconds, keys / seconds, setManySeconds / seconds, peakMiB, nodeMiB]
  printRow([name, ...figures.map((value) => figure([value]))])
}

const first = await Cluster.start({ nodes })
const [setManySeconds, filledMiB] = await watched(first, setMany(first, 1, 'a'))
printTable(`${keys} keys of ${valueBytes} bytes`, [
  '',
  'seconds',
  'keys/s',
  '× setMany',
  'command, MiB',
  'a node, MiB',
])
printRow(['setMany', figure([setManySeconds]), figure([keys / setManySeconds]), '1', '', figure([filledMiB])])
await row('first point', first, 'backup', series, '--series')
const firstBytes = bytesOfSeries()
await setMany(first, 1_000, 'b')
await row('second point', first, 'backup', series, '--series')
await setMany(first, 10, 'c')
await row('a tenth taken back', first, 'restore', series, '--bucket', 'b', '--overwrite')
await first.stop()

const second = await Cluster.start({ nodes })
await row('restore into new nodes', second, 'restore', series)
await second.stop()
const share = figure([(100 * (bytesOfSeries() - firstBytes)) / firstBytes])
console.log(`\nThe first point has ${figure([firstBytes / 2 ** 20])} MiB, and the second ${share} % of that.`)
