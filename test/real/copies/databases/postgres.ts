/** A private PostgreSQL server on a socket, with random tables and the dumps of `psql`. */

import { spawn } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Prng } from '../../../generated/sim/prng.js'
import { OWNER } from '../../../support/processes/mysql-server.js'
import type { Untyped } from '../untyped.js'
import * as shared from './database.js'

const DEBIAN = '/usr/lib/postgresql'
const VERSIONS = existsSync(DEBIAN) ? readdirSync(DEBIAN).map((one) => join(DEBIAN, one, 'bin')) : []
export const INITDB = shared.findProgram('initdb', VERSIONS)

const BIG = ['0', '-1', '42', '9007199254740993', '-9223372036854775808']
const FLOATS = [
  '0',
  '-0',
  '1.5',
  '0.30000000000000004',
  '1e100',
  '5e-324',
  '1.234',
  'NaN',
  'Infinity',
  '-Infinity',
]
const TIMES = ['2030-01-31 08:30:00', '2030-10-27 00:30:00.123', '1969-12-31 23:59:59', '1890-01-01 00:00:00']
const RARE_TIMES = ['2030-07-01 10:00:00.123456', 'infinity', '-infinity', '0044-03-15 12:00:00 BC']
const ALL_TIMES = [
  ...TIMES,
  ...TIMES,
  ...RARE_TIMES,
  '9999-12-31 23:59:59',
  '12345-01-01 00:00:00',
  '0001-01-01 12:00',
]

const arrayOf = (next: (random: Prng) => unknown) => (random: Prng) =>
  Array.from({ length: random.below(4) }, () => (random.chance(0.1) ? null : next(random)))
const among = (values: readonly unknown[]) => arrayOf((random) => random.pick(values))

const KINDS: readonly shared.Kind<unknown>[] = [
  ['text', 'text', shared.randomText],
  ['text', 'text', shared.randomText],
  ['varchar(60)', 'text', shared.randomText],
  ['char(5)', 'text', ['a', '', 'ä b', '12']],
  ['boolean', 'boolean', [true, false]],
  ['smallint', 'number', [0, 1]],
  ['integer', 'number', [0, 7, -2147483648, 1000, 1700000000]],
  ['bigint', 'number text', BIG],
  ['numeric', 'number text', ['1.234', '-0.50', '1000.000', '0.1234567890123456789', '1e400', 'NaN', ...BIG]],
  ['numeric(10,3)', 'number', ['1.234', '999.999', '0']],
  ['real', 'number', ['1.1', '3.4e38', 'NaN', '-7']],
  ['double precision', 'number', FLOATS],
  ['timestamptz', 'time', ALL_TIMES],
  ['timestamp', 'time', ALL_TIMES],
  ['date', 'text', ['2030-01-31', '0001-01-01', 'infinity']],
  ['time', 'text', ['08:30', '24:00', '00:00:00.000001']],
  ['interval', 'text', ['1 day', '-1 year 2 hours']],
  ['uuid', 'text', ['a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '00000000-0000-0000-0000-000000000000']],
  ['inet', 'text', ['192.0.2.1', '2001:db8::/32']],
  ['money', 'text', ['1234.5', '-1']],
  ['int4range', 'text', ['[1,5)', 'empty']],
  ['mood', 'text', ['sad', 'so so']],
  ['bytea', 'text', [Buffer.of(), Buffer.of(0, 255, 92, 10)]],
  ['json', 'json', shared.randomJson],
  ['jsonb', 'json', shared.randomJson],
  ['text[]', 'text[]', arrayOf(shared.randomText)],
  ['integer[]', 'number[]', ['{}', '{1,-2,NULL}', '{{1,2},{3,4}}', '[0:1]={7,8}']],
  ['bigint[]', 'number[] text[] text', among(BIG)],
  ['float8[]', 'number[]', among(FLOATS)],
  ['boolean[]', 'boolean[]', among([true, false])],
  ['timestamptz[]', 'time[] time', among(TIMES)],
  ['jsonb[]', 'json[]', arrayOf(shared.randomJson)],
]

/** The driver makes objects of its own of these, which stand for the text. */
const AS_TEXT = ['date', 'interval', 'bytea']

const copy = (options: string) => ['-c', `\\copy (select * from t order by id) to stdout ${options}`]
const select = (query: string) => ['-At', '-c', query]

/** Whether the columns must be named, the dialect, the arguments of psql, and further flags. */
const FORMS: readonly [boolean, string | undefined, string[], ...string[]][] = [
  [false, 'postgres-csv', copy('csv header')],
  [false, 'postgres-csv', copy('csv header')],
  [true, 'postgres-csv', copy('csv')],
  [false, 'postgres-csv', copy('(format csv, header, force_quote *)')],
  [false, 'postgres-csv', copy("csv header delimiter ';'")],
  [false, 'postgres-csv', copy("(format csv, header, delimiter E'\\t')")],
  [false, 'postgres-csv', copy("csv header null 'NULL'"), '--null', 'NULL'],
  [false, 'postgres-csv', ['--csv', '-c', 'select * from t order by id']],
  [false, undefined, copy('csv header')],
  [true, 'postgres-text', copy('')],
  [false, 'postgres-text', copy('(header)')],
  [true, 'postgres-text', copy("(delimiter '|')")],
  [false, undefined, select('select row_to_json(t) from t')],
  [false, undefined, select('select json_agg(t) from t')],
  [false, 'postgres-text', ['-c', '\\copy (select row_to_json(t) from t) to stdout']],
]

function held(type: string, value: Untyped, text: string): unknown {
  if (value === null) return null
  if (AS_TEXT.includes(type)) return text
  if (Array.isArray(value) && /^(bigint|timestamptz)\[/.test(type))
    return value.map((one) => held(type.slice(0, -2), one, one?.toJSON?.()))
  if (/^timestamp/.test(type)) return new shared.Time(value, text)
  return /^(bigint|numeric)/.test(type) ? new shared.Digits(value) : value
}

export async function startPostgres(): Promise<shared.Database> {
  const program = (name: string) => join(dirname(INITDB!), name)
  const host = mkdtempSync(join(tmpdir(), 'rotunda-pg-'))
  if (OWNER.uid !== undefined) chownSync(host, OWNER.uid, OWNER.gid)
  const [data, as] = [join(host, 'data'), { ...OWNER, cwd: host }]
  await shared.outputOf(
    INITDB!,
    ['-D', data, '-U', 'test', '-A', 'trust', '-E', 'UTF8', '--locale=C', '-N'],
    as,
  )
  const flags = ['-D', data, '-k', host, '-p', '5432', '-h', '', '-F', '-c', 'timezone=UTC']
  const server = spawn(program('postgres'), flags, { ...as, stdio: 'ignore' })
  const client = await shared.whenUp(server, async () => {
    const one = new (shared.driver('pg').Client)({
      host,
      port: 5432,
      user: 'test',
      database: 'postgres',
      ssl: false,
    })
    await one.connect()
    return one
  })
  await client.query("create type mood as enum ('sad', 'so so')")

  async function fill(random: Prng, isClean: boolean): Promise<shared.Table> {
    const keys = shared.randomKeys(random, isClean)
    const columns = shared.randomColumns(random, KINDS, keys.length, isClean)
    const definitions = columns.map(({ name, type }) => `"${name}" ${type}`)
    await client.query(`drop table if exists t; create table t (tenant text, id integer, ${definitions})`)
    const values = keys.map(({ tenant, id }, at) => [tenant, id, ...columns.map(({ cells }) => cells[at])])
    let place = 0
    await client.query(
      `insert into t values ${values.map((row) => `(${row.map(() => `$${++place}`)})`)}`,
      values.flat(),
    )
    const text = 'select * from t order by id'
    await client.query('reset timezone')
    const { rows } = await client.query(text)
    const zone = random.pick(['UTC', 'Europe/Berlin', 'America/St_Johns'])
    await client.query(`set timezone = '${zone}'`)
    const texts = (await client.query({ text, types: { getTypeParser: () => String } })).rows
    for (const [at, row] of rows.entries())
      for (const { name, type } of columns) row[name] = held(type, row[name], texts[at][name])
    const chosen = random.pick(FORMS)
    const env = { PGCLIENTENCODING: 'UTF8', PGTZ: zone }
    const all = [...shared.KEY_COLUMNS, ...columns]
    async function dump({ otherForm }: shared.Changes): Promise<shared.Dump> {
      const isJson = /json/.test(`${chosen[2]}`)
      const other: typeof chosen = isJson
        ? [false, undefined, select('select to_jsonb(t) from t')]
        : FORMS[0]!
      const [isBare, dialect, args, ...more] = otherForm ? other : chosen
      const address = ['-X', '-h', host, '-p', '5432', '-U', 'test', 'postgres']
      const bytes = await shared.outputOf(program('psql'), [...address, ...args], { env })
      const flags = [...more, ...(isBare ? ['--columns', `${all.map(({ name }) => name)}`] : [])]
      const nullText = args[0] === '--csv' ? '' : undefined
      return { form: `psql ${args.join(' ')}`, bytes, dialect, flags, nullText, leftFor: /to_jsonb/ }
    }
    return { columns: all, rows, dump }
  }

  async function stop(): Promise<void> {
    await client.end()
    await shared.end(server, 'SIGINT')
    rmSync(host, { recursive: true })
  }
  return { fill, stop }
}
