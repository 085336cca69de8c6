/** Random tables in SQLite, and their dumps by `sqlite3`. It stores each value as it is given, so no driver is needed. */
import { execFileSync } from 'node:child_process'
import type { Prng } from '../../../generated/sim/prng.js'
import * as shared from './database.js'

export const SQLITE = shared.findProgram('sqlite3')

const KINDS: readonly shared.Kind<string | number>[] = [
  ['text', 'text', shared.randomText],
  ['text', 'text', shared.randomText],
  ['integer', 'number', [0, 7, -2147483648, 45_000, 1700000000]],
  ['bigint', 'number text', ['0', '42', '9007199254740993']],
  ['real', 'number', (random) => random.below(100_000) / 100],
  ['real', 'number', [0.99, 1.5e-7, 1e21, -3, 0.125]],
  ['datetime', 'time', ['2030-01-31 08:30:00', '1969-12-31 23:59:59.500']],
  ['date', 'text', ['2030-01-31', '1999-12-01']],
]

const CSV = ['-csv', '-header']
/** The second is also how desktop tools for MySQL write CSV. */
const FORMS = [
  CSV,
  [...CSV, '-nullvalue', 'NULL'],
  [...CSV, '-newline', '\r\n'],
  ['-csv'],
  ['-json'],
  ['-json'],
]
/** It neither quotes nor escapes, so it cannot hold every text. */
const TABS = ['-tabs', '-header']

function literal(value: unknown): string {
  return typeof value === 'string' ? `cast(x'${Buffer.from(value).toString('hex')}' as text)` : `${value}`
}

async function fill(random: Prng, isClean: boolean): Promise<shared.Table> {
  const keys = shared.randomKeys(random, isClean)
  const columns = shared.randomColumns(random, KINDS, keys.length, isClean)
  const values = keys.map(({ tenant, id }, at) => [tenant, id, ...columns.map(({ cells }) => cells[at])])
  const input = `create table t (tenant text, id integer, ${columns.map(({ name, type }) => `"${name}" ${type}`)});
    insert into t values ${values.map((row) => `(${row.map(literal)})`)}; select * from t;`
  const all = [...shared.KEY_COLUMNS, ...columns]
  const args = random.pick(isClean && !`${values}`.includes('\n') ? [...FORMS, TABS, TABS] : FORMS)
  const dump = {
    form: `sqlite3 ${args.join(' ')}`,
    bytes: execFileSync(SQLITE!, ['-init', '/dev/null', '-batch', ...args, ':memory:'], {
      input,
      stdio: 'pipe',
    }),
    dialect: undefined,
    flags: `${args}` === '-csv' ? ['--columns', `${all.map(({ name }) => name)}`] : [],
    nullText: args === TABS ? '' : args.find((one) => one === 'NULL'),
  }
  return { columns: all, rows: shared.rowsOf(keys, columns), dump: async () => dump }
}

export async function startSqlite(): Promise<shared.Database> {
  return { fill, stop: async () => {} }
}
