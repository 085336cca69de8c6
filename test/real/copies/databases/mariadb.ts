/** Random tables in MariaDB or MySQL, and their dumps by `--batch` and `INTO OUTFILE`. */

import { readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Prng } from '../../../generated/sim/prng.js'
import { MYSQLD, MysqlServer } from '../../../support/processes/mysql-server.js'
import type { Untyped } from '../untyped.js'
import * as shared from './database.js'

const BESIDE_SERVER = MYSQLD === undefined ? [] : [dirname(MYSQLD)]
export const CLIENT =
  MYSQLD && shared.findProgram(MYSQLD.endsWith('mysqld') ? 'mysql' : 'mariadb', BESIDE_SERVER)

const TIMES = ['2030-01-31 08:30:00', '1970-01-01 00:00:01', '0000-00-00 00:00:00']
const BYTES = [[], [0], [1, 9, 10, 13, 92, 34], [255, 254, 0, 200], [228], [97]].map((bytes) =>
  Buffer.from(bytes),
)
const textWithNul = (random: Prng) => shared.randomText(random) + (random.chance(0.1) ? '\0' : '')

const KINDS: readonly shared.Kind<unknown>[] = [
  ['text', 'text', textWithNul],
  ['text', 'text', shared.randomText],
  ['varchar(60)', 'text', shared.randomText],
  ['char(5)', 'text', ['a', '', 'ä b', '12']],
  ['tinyint(1)', 'boolean number', [0, 1]],
  ['bit(1)', 'boolean', [0, 1]],
  ['int', 'number', [0, 7, -2147483648, 1000, 1700000000]],
  ['bigint unsigned', 'number text', ['0', '42', '9007199254740993', '18446744073709551615']],
  ['decimal(30,3)', 'number text', ['1.234', '-0.5', '1000', '12345678901234567890.123']],
  ['float', 'number', [1.1, 3.4e38, -7]],
  ['double', 'number', [0, 0.30000000000000004, 1e100, 5e-324, 1.234]],
  ['year', 'number', [1901, 2030]],
  ['datetime', 'time', [...TIMES, '1000-01-01 00:00:00', '9999-12-31 23:59:59', '2030-00-00 00:00:00']],
  ['datetime(6)', 'time', [...TIMES, '2030-07-01 10:00:00.123456', '2030-07-01 10:00:00.5']],
  ['timestamp null', 'time', TIMES],
  ['date', 'text', ['2030-01-31', '0000-00-00']],
  ['time', 'text', ['08:30:00', '-838:59:59']],
  ["enum('sad','so so','1')", 'text', ['sad', 'so so']],
  ["set('a','b')", 'text', ['', 'a', 'a,b']],
  ['json', 'json', shared.randomJson],
  ['blob', 'text', BYTES],
  ['binary(16)', 'text', (random) => Buffer.from(random.bytes(16))],
]

const CSV = `fields terminated by ',' optionally enclosed by '"'`
const CRLF = "lines terminated by '\\r\\n'"
/** Flags of the client, or the options of INTO OUTFILE. */
const FORMS = [
  ['--batch'],
  ['--batch'],
  ['--batch', '--skip-column-names'],
  '',
  CRLF,
  CSV,
  `${CSV} ${CRLF}`,
  `fields terminated by ';' enclosed by '"'`,
  `fields terminated by ','`,
]

function held(type: string, value: Untyped, text: string): unknown {
  if (value === null) return null
  if (/^(datetime|timestamp)/.test(type)) return new shared.Time(/-00/.test(text) ? undefined : value, text)
  if (/^(bigint|decimal)/.test(type)) return new shared.Digits(value)
  if (type === 'bit(1)') return value[0] === 1
  if (type === 'json') return JSON.parse(text)
  return type === 'date' ? text : value
}

export async function startMariadb(): Promise<shared.Database> {
  const flags = [
    '--sql-mode=',
    '--default-time-zone=+00:00',
    '--secure-file-priv=',
    '--character-set-server=utf8mb4',
  ]
  const server = await MysqlServer.start([...flags, '--innodb-flush-log-at-trx-commit=0'])
  const connection = await shared.driver('mysql2/promise').createConnection({
    ...{ socketPath: server.socket, user: 'root', database: 'rotunda', timezone: 'Z' },
    ...{ supportBigNumbers: true, bigNumberStrings: true, jsonStrings: true },
  })

  async function fill(random: Prng, isClean: boolean): Promise<shared.Table> {
    const keys = shared.randomKeys(random, isClean)
    const columns = shared.randomColumns(random, KINDS, keys.length, isClean)
    const definitions = columns.map(
      ({ name, type }) => `\`${name}\` ${type === 'text' ? 'mediumtext' : type}`,
    )
    await connection.query('drop table if exists t')
    await connection.query(`create table t (tenant varchar(20), id int primary key, ${definitions})`)
    const values = keys.map(({ tenant, id }, at) => [tenant, id, ...columns.map(({ cells }) => cells[at])])
    await connection.query('insert into t values ?', [values])
    const [rows] = await connection.query('select * from t')
    const [texts] = await connection.query({ sql: 'select * from t', dateStrings: true })
    for (const [at, row] of rows.entries())
      for (const { name, type } of columns) row[name] = held(type, row[name], texts[at][name])
    const chosen = random.pick(FORMS)
    const all = [...shared.KEY_COLUMNS, ...columns]
    const binary = columns.filter(({ type }) => /^(blob|binary)/.test(type)).map(({ name }) => name)

    async function dump({ hex, otherForm }: shared.Changes): Promise<shared.Dump> {
      const form = otherForm ? CSV : chosen
      const cell = (name: string) =>
        binary.includes(name) && hex ? `hex(\`${name}\`) as \`${name}\`` : `\`${name}\``
      const query = `select ${all.map(({ name }) => cell(name))} from t`
      const flags = form.length === 1 ? [] : ['--columns', `${all.map(({ name }) => name)}`]
      const about = { form: `${query} ${form}`, dialect: 'mysql', flags, leftFor: /INTO OUTFILE .*ENCLOSED/ }
      if (typeof form !== 'string') {
        const address = [
          '--no-defaults',
          '-S',
          server.socket,
          '-u',
          'root',
          '--default-character-set=utf8mb4',
        ]
        return {
          ...about,
          nullText: 'NULL',
          bytes: await shared.outputOf(CLIENT!, [...address, ...form, '-e', query, 'rotunda']),
        }
      }
      const file = join(server.directory, 'dump')
      rmSync(file, { force: true })
      await connection.query(`${query} into outfile '${file}' ${form}`)
      // If each row ends in CR, the file is that of a table without them, with CRLF.
      const last = all.at(-1)!.name
      const readsAsCrLf =
        !/enclosed|lines/.test(form) && rows.every((row: Untyped) => row[last]?.endsWith?.('\r'))
      const cut = readsAsCrLf
        ? rows.map((row: Untyped) => ({ ...row, [last]: row[last].slice(0, -1) }))
        : undefined
      return { ...about, bytes: readFileSync(file), rows: cut }
    }
    return { columns: all, rows, dump }
  }

  async function stop(): Promise<void> {
    await connection.end()
    await server.remove()
  }
  return { fill, stop }
}
