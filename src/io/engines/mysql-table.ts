/** Creates and locks a node's table, and checks that the server's settings keep acknowledged writes. */

import { createHash } from 'node:crypto'
import { limits } from '../../common/limits.js'
import { EngineError } from '../../ports/engine.js'
import { type MysqlServer, MysqlSession } from './mysql-session.js'

/** Twice the sibling limit, because replicas merge siblings that each accepted separately. */
const LARGEST_ROW_BYTES = 2 * limits.siblingBytes
const LONGEST_NAME = 64
const MAX_KEY_BYTES = 2048
/** Long enough for a session that has just ended to free its lock. A lost session holds it for half a minute. */
const LOCK_SECONDS = 2

export interface MysqlTable {
  readonly server: MysqlServer
  readonly table: string
  /** Writes are acknowledged when they would survive a power failure. */
  readonly durable: boolean
}

/** Quotes an SQL identifier. */
export function quoted(name: string): string {
  return `\`${name.replaceAll('`', '``')}\``
}

/**
 * Locks the table, and creates it if needed. The lock lasts as long as the session, and only this session writes. So
 * no write happens without the lock, and once another session has it, all writes of this one have ended.
 */
export async function takeTable(session: MysqlSession, table: string, durable: boolean): Promise<void> {
  await checkSettings(session, durable)
  const [[database]] = (await session.query('SELECT DATABASE()')) as [[string]]
  const lock = createHash('sha256')
    .update(`rotunda ${database}.${table}`.toLowerCase())
    .digest('hex')
    .slice(0, 60)
  const [[taken]] = (await session.query(`SELECT GET_LOCK('${lock}', ${LOCK_SECONDS})`)) as [[unknown]]
  if (Number(taken) !== 1)
    throw new EngineError(
      'unavailable',
      `another node has the table ${table} in ${database}: stop it, or give this one another --name`,
    )
  const kinds = await session.execute(
    'SELECT engine FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?',
    [table],
  )
  if (kinds.length === 0)
    await session.query(
      `CREATE TABLE ${quoted(table)} (k VARBINARY(${MAX_KEY_BYTES}) NOT NULL PRIMARY KEY, v LONGBLOB NOT NULL) ENGINE = InnoDB ROW_FORMAT = DYNAMIC`,
    )
  else if (String(kinds[0]![0]).toLowerCase() !== 'innodb')
    throw new EngineError('unavailable', `the table ${table} in ${database} is not an InnoDB table`)
}

/** The name of a table that was set aside at `wallMs`. */
export function asideName(table: string, wallMs: number): string {
  return `${table.slice(0, LONGEST_NAME - 20)}-aside-${wallMs}`
}

/** For readers: opening the engine would create a missing table. */
export async function hasTable(server: MysqlServer, table: string): Promise<boolean> {
  using session = await MysqlSession.open(server, () => {})
  const sql = 'SELECT 1 FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?'
  return (await session.execute(sql, [table])).length > 0
}

/** Renames a table that must no longer be used. It is kept because it may hold the last copy of a row. */
export async function setTableAside({ server, table, durable }: MysqlTable, wallMs: number): Promise<void> {
  using session = await MysqlSession.open(server, () => {})
  await takeTable(session, table, durable)
  const aside = asideName(table, wallMs)
  await session.query(`RENAME TABLE ${quoted(table)} TO ${quoted(aside)}`)
}

/** Servers give a switch as a number or a word: from MariaDB 12.0.1 on, `read_only` is OFF, ON, NO_LOCK or NO_LOCK_NO_ADMIN. Other words give NaN. */
function settingNumber(value: unknown): number {
  const text = String(value)
  return text === 'OFF' ? 0 : text === 'ON' ? 1 : Number(text)
}

/** `durable`: an acknowledged write is to survive a power failure of the server. */
async function checkSettings(session: MysqlSession, durable: boolean): Promise<void> {
  const names = [
    'innodb_flush_log_at_trx_commit',
    'log_bin',
    'sync_binlog',
    'max_allowed_packet',
    'read_only',
  ]
  const [values] = await session.query(`SELECT ${names.map((name) => `@@GLOBAL.${name}`).join()}`)
  const [flush, logs, syncs, packet, readOnly] = values!.map(settingNumber)
  const loses = [
    ...(durable && flush !== 1 ? ['innodb_flush_log_at_trx_commit = 1'] : []),
    ...(durable && logs === 1 && syncs !== 1 ? ['sync_binlog = 1'] : []),
  ]
  const wrong = [
    ...loses,
    ...(packet! < LARGEST_ROW_BYTES ? [`max_allowed_packet = ${LARGEST_ROW_BYTES}`] : []),
    ...(readOnly === 0 ? [] : ['read_only = 0']),
  ]
  if (wrong.length === 0) return
  const instead = loses.length > 0 ? ', or start the node with --durability os' : ''
  throw new EngineError(
    'unavailable',
    `the MySQL server would lose or refuse writes: set ${wrong.join(' and ')} there${instead}`,
  )
}
