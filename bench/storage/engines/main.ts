/**
 * Compares the bare storage engines. Each is filled, then measured in its own process, in
 * alternating rounds. The table shows medians, since the host may be shared. Linux only.
 */

import { execFile } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { MYSQLD } from '../../../test/support/processes/mysql-server.js'
import * as option from '../../support/harness/options.js'
import { printTable } from '../../support/harness/report.js'
import { freshDirectory, leaveOut, Missing, needLinux, options } from '../../support/harness/run.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import type { Figures } from './measure.js'

const ENGINES = ['rocksdb', 'lmdb', 'log', 'mysql', 'memory']

const given = options(
  {
    keys: option.whole(100_000, 'rows in each database'),
    valueBytes: option.valueBytes(),
    rounds: option.whole(3, 'measurements of each engine, in turns; with 0 the databases are only filled', 0),
    engines: option.someOf(ENGINES, ENGINES, 'engines'),
    data: option.text(undefined, 'a folder that keeps the filled databases for the next run'),
  },
  { keys: 1_000, rounds: 1 },
)
const { keys, valueBytes } = given
needLinux()
const engines = given.engines.filter((name) => name !== 'mysql' || MYSQLD !== undefined)
if (engines.length < given.engines.length)
  leaveOut('mysql', new Missing('no MariaDB or MySQL server is installed'))

const ROWS: readonly (readonly [keyof Figures, string, (figure: number) => string])[] = [
  ['putAloneMs', 'a synced put, alone', (ms) => `${ms.toFixed(2)} ms`],
  ['putsTogether', 'synced puts, 32 in a batch', (rate) => `${whole(rate)}/s`],
  ['getUs', 'a get, in memory', (us) => `${whole(us)} µs`],
  ['coldGetUs', 'a get just after a start, its files not in memory', (us) => `${whole(us)} µs`],
  ['listed', 'rows listed', (rate) => `${whole(rate)}/s`],
  ['diskBytes', `bytes on the disk for a row of ${valueBytes}`, whole],
  ['openMs', 'opening', (ms) => `${whole(ms)} ms`],
  ['firstPageMs', 'the first page of the first listing', (ms) => `${whole(ms)} ms`],
  ['memoryBytes', 'memory', (bytes) => `${whole(bytes / 1024 / 1024)} MiB`],
]

const directory = given.data ?? freshDirectory()
mkdirSync(directory, { recursive: true })
// MariaDB runs as another user.
chmodSync(directory, 0o755)
for (const name of engines) if (name !== 'memory') await fill(name)
const measured = await inTurns(
  given.rounds,
  engines.map((name) => async () => JSON.parse(await run('measure', name, filled(name))) as Figures),
)
const rows = ROWS.map(([figure, what, show]) => {
  const medians = measured.map((rounds) => median(rounds.flatMap((figures) => figures[figure] ?? [])))
  return [what, ...medians.map((found) => (Number.isNaN(found) ? '–' : show(found)))]
})
if (given.rounds > 0)
  printTable(`Medians of ${given.rounds} rounds`, ['', ...engines.map((name) => `\`${name}\``)], rows)

/** Each number of keys and value size has its own database. */
function filled(name: string): string {
  return join(directory, `${name}-${keys}x${valueBytes}`)
}

async function fill(name: string): Promise<void> {
  if (existsSync(filled(name))) return
  const begun = `${filled(name)}.begun`
  rmSync(begun, { recursive: true, force: true })
  mkdirSync(begun)
  await run('fill', name, begun)
  renameSync(begun, filled(name))
  process.stderr.write(`filled: ${name}\n`)
}

async function run(verb: 'fill' | 'measure', name: string, path: string): Promise<string> {
  const script = fileURLToPath(new URL('./one.js', import.meta.url))
  const command = [script, verb, name, `${keys}`, `${valueBytes}`, path]
  const { stdout } = await promisify(execFile)(process.execPath, command)
  return stdout
}

/** Rounds to three significant digits. */
function whole(figure: number): string {
  return Number(figure.toPrecision(3)).toLocaleString('en')
}
