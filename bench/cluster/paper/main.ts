/**
 * Reproduces the Dynamo paper's evaluation. `npm run bench -- paper [fig4|fig6|fig8|table2]` writes the tables and pictures
 * of docs/internals/paper; `-- busy-fsync` and the like rerun one day of fig4. Figures 6 and 8 are deterministic simulations.
 * The others are measured on real nodes.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { manualFolder } from '../../support/harness/manual.js'
import { UsageError } from '../../support/harness/options.js'
import { isSmoke, leaveOut, options } from '../../support/harness/run.js'
import { DAYS, type DayName, live } from './days.js'
import { DAY, figure6 } from './figure6.js'
import { distributions, EXTENT, figure8, SIZES } from './figure8.js'
import { drivenBy } from './measured.js'
import {
  distributionTable,
  figure4Picture,
  figure4Table,
  figure5Picture,
  figure5Table,
  figure6Picture,
  figure6Table,
  figure8Picture,
  figure8Table,
  table2,
  versionsTable,
  withTable,
} from './pictures.js'

const FOLDER = manualFolder('internals/paper/')
const PAGE = new URL('README.md', FOLDER)

function write(name: string, text: string): void {
  writeFileSync(PAGE, withTable(readFileSync(PAGE, 'utf8'), name, text))
  process.stdout.write(`${name}\n\n${text}\n\n`)
}

async function liveAndShow(day: DayName): Promise<void> {
  const days = await live(day, new URL('days.ndjson', FOLDER))
  if (days === undefined) return
  write('figure 4', figure4Table(days))
  write('figure 5', figure5Table(days))
  write('versions', versionsTable(days))
  writeFileSync(new URL('figure4.svg', FOLDER), figure4Picture(days))
  writeFileSync(new URL('figure5.svg', FOLDER), figure5Picture(days))
}

const FIGURES: Readonly<Record<string, () => void | Promise<void>>> = {
  /** With figure 5 and section 6.3: they are about the same days. */
  fig4: async () => {
    for (const [name, day] of DAYS) await liveAndShow(day).catch((error) => leaveOut(name, error))
  },
  fig6: () => {
    const windows = figure6(isSmoke ? { ...DAY, rings: 1 } : DAY)
    write('figure 6', figure6Table(windows))
    writeFileSync(new URL('figure6.svg', FOLDER), figure6Picture(windows))
  },
  fig8: () => {
    const extent = isSmoke ? { keys: 10_000, rings: 1 } : EXTENT
    const rows = figure8(extent, SIZES)
    write('figure 8', figure8Table(rows))
    writeFileSync(new URL('figure8.svg', FOLDER), figure8Picture(rows))
    write('other distributions', distributionTable(distributions(extent.rings)))
  },
  table2: async () => write('table 2', table2(await drivenBy())),
}

const known = [...Object.keys(FIGURES), ...DAYS.keys()]
const asked = options({}, {}, `[${known.join(' | ')}] …`).words
const unknown = asked.filter((name) => !known.includes(name))
if (unknown.length > 0) throw new UsageError(`There is no figure ${unknown.join(', ')}.`)
for (const name of asked.length > 0 ? asked : Object.keys(FIGURES)) {
  const day = DAYS.get(name)
  await (day === undefined ? FIGURES[name]!() : liveAndShow(day))
}
