/**
 * The cost for each member by cluster size. `npm run bench -- scale` writes the table and picture of docs/internals/scale.md, and prints
 * the CPU time, which they omit. `npm run bench -- scale 30 100` only measures those sizes.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { manualFolder } from '../../support/harness/manual.js'
import { UsageError } from '../../support/harness/options.js'
import { isSmoke, options } from '../../support/harness/run.js'
import { withTable } from '../paper/pictures.js'
import { SIZES, scalePicture, scaleTable } from './report.js'
import { type Measured, measure } from './run.js'

const asked = options({}, {}, '[SIZE …]').words.map(Number)
const DOCS = manualFolder('internals/')
const PAGE = new URL('scale.md', DOCS)

function measured(size: number): Measured {
  const one = measure(size)
  process.stdout.write(`${size} nodes: ${one.cpuMs.toFixed(2)} ms of a core for each node and quiet second\n`)
  return one
}

if (asked.some((size) => !(Number.isInteger(size) && size >= 2 && size <= 1_000)))
  throw new UsageError('Sizes are numbers of nodes, 2 to 1000.')
if (asked.length > 0) process.stdout.write(`\n${scaleTable(asked.map(measured))}\n`)
else {
  const rows = (isSmoke ? SIZES.slice(0, 2) : SIZES).map(measured)
  writeFileSync(PAGE, withTable(readFileSync(PAGE, 'utf8'), 'scale', scaleTable(rows)))
  writeFileSync(new URL('scale.svg', DOCS), scalePicture(rows))
  process.stdout.write(`\n${scaleTable(rows)}\n`)
}
