/** `rotunda import` of a file of records, beside `setMany` of the same records. Each gets new nodes. */

import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { connect } from '../../src/client/node.js'
import { LAUNCHER } from '../../test/support/processes/run.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable } from '../support/harness/report.js'
import { freshDirectory, options } from '../support/harness/run.js'
import { measuredWith } from './backup/command.js'

const FORMATS = ['csv', 'array', 'lines'] as const
const { records, nodes, only, beside } = options({
  nodes: option.whole(3, 'nodes'),
  records: option.whole(1_000_000, 'records', 1_000),
  only: option.someOf(FORMATS, FORMATS, 'formats'),
  beside: option.text(undefined, 'a built checkout of another release, whose command imports each file too'),
})

function recordAt(at: number) {
  return { id: `c${at}`, name: `Customer ${at}`, email: `c${at}@example.com`, city: 'Köln', balance: at / 4 }
}

function* textOf(format: (typeof FORMATS)[number]): Generator<string> {
  yield { csv: `${Object.keys(recordAt(0))}\n`, array: '[', lines: '' }[format]
  for (let at = 0; at < records; at++) {
    const text = format === 'csv' ? Object.values(recordAt(at)) : JSON.stringify(recordAt(at))
    yield `${text}${format !== 'array' ? '' : at < records - 1 ? ',' : ']'}\n`
  }
}

function* entries(): Generator<[string, object]> {
  for (let at = 0; at < records; at++) yield [`c${at}`, recordAt(at)]
}

const first = await Cluster.start({ nodes })
const db = await connect(first.urls, { timeoutMs: 30_000 })
const beganMs = performance.now()
await db.bucket('b').setMany(entries())
const setManySeconds = (performance.now() - beganMs) / 1_000
await db.close()
await first.stop()
printTable(`${records} records of five fields`, [
  '',
  'seconds',
  'records/s',
  '× setMany',
  'command, MiB',
  'command, µs/record',
])
printRow(['setMany', figure([setManySeconds]), figure([records / setManySeconds]), '1', '', ''])

const file = join(freshDirectory(), 'records')
for (const format of only) {
  await pipeline(textOf(format), createWriteStream(file))
  const flags = ['--key-field', 'id', ...(format === 'csv' ? ['--numbers', 'balance'] : [])]
  for (const launcher of beside ? [LAUNCHER, join(beside, 'native/rotunda.cjs')] : [LAUNCHER]) {
    const cluster = await Cluster.start({ nodes })
    const { seconds, peakMiB, cpuMicros } = await measuredWith(launcher, [
      'import',
      'b',
      file,
      ...flags,
      '--url',
      cluster.urls[0]!,
    ])
    await cluster.stop()
    const figures = [seconds, records / seconds, setManySeconds / seconds, peakMiB, cpuMicros / records]
    printRow([
      launcher === LAUNCHER ? format : `${format}, other release`,
      ...figures.map((value) => figure([value])),
    ])
  }
}
