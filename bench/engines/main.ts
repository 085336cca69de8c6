/**
 * `npm run bench:engines`: compares the bare storage engines. Each is filled, then measured in its own process, in
 * alternating rounds. The table shows medians, since the host may be shared. Linux only.
 *
 *   --keys 100000 --value-bytes 1024 --rounds 3 --engines rocksdb,lmdb,log,mysql,memory
 *   --data DIR    keeps the filled databases for the next run; with --rounds 0 it only fills them
 */
import { execFile } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { MYSQLD } from '../../test/mysql-server.js'
import type { Figures } from './measure.js'

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '100000' },
    'value-bytes': { type: 'string', default: '1024' },
    rounds: { type: 'string', default: '3' },
    engines: { type: 'string', default: 'rocksdb,lmdb,log,mysql,memory' },
    data: { type: 'string' },
  },
})
const { keys, 'value-bytes': valueBytes } = values
const engines = values.engines.split(',').filter((name) => name !== 'mysql' || MYSQLD !== undefined)
const measured = new Map<string, Figures[]>(engines.map((name) => [name, []]))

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

const directory = values.data ?? mkdtempSync(join(tmpdir(), 'rotunda-engines-'))
mkdirSync(directory, { recursive: true })
// MariaDB runs as another user.
chmodSync(directory, 0o755)
try {
  for (const name of engines) if (name !== 'memory') await fill(name)
  for (let round = 0; round < Number(values.rounds); round++)
    for (const name of engines) {
      measured.get(name)!.push(JSON.parse(await run('measure', name, filled(name))) as Figures)
      process.stderr.write(`round ${round + 1}: ${name}\n`)
    }
} finally {
  if (values.data === undefined) rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
}
if (Number(values.rounds) > 0) process.stdout.write(table())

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
  const command = [script, verb, name, keys, valueBytes, path]
  const { stdout } = await promisify(execFile)(process.execPath, command)
  return stdout
}

function table(): string {
  const lines = [
    ['', ...engines.map((name) => `\`${name}\``)],
    ['---', ...engines.map(() => '---')],
    ...ROWS.map(([figure, what, show]) => [
      what,
      ...engines.map((name) => {
        const found = median(measured.get(name)!.map((figures) => figures[figure]))
        return found === undefined ? '–' : show(found)
      }),
    ]),
  ]
  return lines.map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

function median(figures: readonly (number | null)[]): number | undefined {
  const known = figures.filter((figure) => figure !== null).sort((one, other) => one - other)
  return known[known.length >> 1]
}

/** Rounds to three significant digits. */
function whole(figure: number): string {
  return Number(figure.toPrecision(3)).toLocaleString('en')
}
