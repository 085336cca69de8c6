/** A PostgreSQL primary with two streaming standbys, of which one must have synced each commit. Reads go to the primary. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, chownSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { atEnd, freshDirectory, launch } from '../../support/harness/run.js'
import { processTree } from '../../support/measure/cpu.js'
import { eventually, packageOf, programOf } from '../peers/programs.js'
import { type Database, type Fields, PAGE_RECORDS, type Plan } from './database.js'

interface Pool {
  query(
    query: string | { name: string; text: string; values: unknown[] },
  ): Promise<{ rows: { value: Fields }[] }>
  connect(): Promise<Pick<Pool, 'query'> & { release(): void }>
  end(): Promise<void>
}

const INSTALL = "install PostgreSQL's server, and add its folder bin to the PATH"
/** More only compete for the cores, unless they wait for a disk. */
const CONNECTIONS = 20
/** The defaults are for a small machine. With these the load forces no checkpoint. */
const SETTINGS = `
max_wal_size = 8GB
random_page_cost = 1.1
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
`
export const WITH_STANDBYS = "synchronous_standby_names = 'ANY 1 (*)'\n"

/** A plan with one node gets no standbys. */
export async function startPostgres(
  { nodes, tables, hasSmallCaches }: Plan,
  { buffers = hasSmallCaches ? '128MB' : '1GB', connections = CONNECTIONS } = {},
): Promise<Database> {
  const directory = freshDirectory()
  const { pids, pool } = await startServers(
    directory,
    `shared_buffers = ${buffers}\n${nodes > 1 ? WITH_STANDBYS : ''}`,
    nodes > 1 ? 3 : 1,
    connections,
  )
  // Free space in each page lets an update stay there, and leave the indexes alone.
  for (const table of tables)
    await pool.query(
      `create table ${table} (owner text, id text, value jsonb, primary key (owner, id)) with (fillfactor = 80)`,
    )
  if (tables.includes('orders')) await pool.query(`create index on orders ((value->>'status'), owner, id)`)
  const prepared = async (name: string, text: string, ...values: unknown[]) =>
    (await pool.query({ name, text, values })).rows.map(({ value }) => value)
  const upsert = 'values ($1, $2, $3) on conflict (owner, id) do update set value = $3'
  const byKey = 'where owner = $1 and id = $2'
  const newest = `select value from records where owner = $1 order by id desc limit ${PAGE_RECORDS}`
  const matches = `select value from orders where value->>'status' = $1 order by owner, id limit ${PAGE_RECORDS}`
  return {
    directory,
    pids: () => processTree(pids),
    afterFill: () => pool.query('vacuum analyze'),
    write: (table, key, fields) => prepared(table, `insert into ${table} ${upsert}`, ...key, fields),
    read: async (key) => (await prepared('read', `select value from records ${byKey}`, ...key))[0],
    change: (key, field, text) =>
      prepared('change', `update documents set value = value || $3 ${byKey}`, ...key, { [field]: text }),
    newest: (owner) => prepared('newest', newest, owner),
    matches: (status) => prepared('matches', matches, status),
  }
}

export async function startServers(
  cwd: string,
  settings: string,
  servers: number,
  connections: number,
): Promise<{ pids: number[]; pool: Pool }> {
  const server = programOf('postgres', INSTALL)
  const driver = (await packageOf('pg', '8')) as { Pool: new (options: object) => Pool }
  const user = unprivilegedUser()
  if (user !== undefined) chownSync(cwd, user.uid, user.gid)
  const [port, ...standbyPorts] = await freePorts(servers)
  const tool = (name: string, ...args: string[]) =>
    execFileSync(programOf(name, INSTALL), ['-U', 'postgres', '--no-sync', ...args], { ...user, cwd })
  const serve = (own: number) =>
    launch(server, ['-D', `${own}`, '-p', `${own}`], join(cwd, `${own}.log`), { ...user, cwd }).pid!
  tool('initdb', '--auth=trust', '--locale=C', '-D', `${port}`)
  appendFileSync(join(cwd, `${port}`, 'postgresql.conf'), SETTINGS + settings)
  const pids = [serve(port!)]
  const pool = new driver.Pool({
    host: '127.0.0.1',
    port,
    user: 'postgres',
    max: connections,
    idleTimeoutMillis: 0,
  })
  await eventually(() => pool.query('select 1'))
  for (const own of standbyPorts) {
    tool('pg_basebackup', '-h', '127.0.0.1', '-p', `${port}`, '--checkpoint=fast', '-R', '-D', `${own}`)
    pids.push(serve(own))
  }
  atEnd(() => pool.end())
  return { pids, pool }
}

/** PostgreSQL refuses to run as root. */
function unprivilegedUser(): { uid: number; gid: number } | undefined {
  if (process.getuid?.() !== 0) return undefined
  const id = (flag: string) => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }))
  return { uid: id('-u'), gid: id('-g') }
}
