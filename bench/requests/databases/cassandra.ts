/** Cassandra at QUORUM, with prepared statements that its driver sends to a replica. */
import { atEnd } from '../../support/harness/run.js'
import { packageOf } from '../peers/programs.js'
import { startCassandraNodes } from './cassandra-nodes.js'
import { type Database, FIELD_NAMES, type Fields, PAGE_RECORDS, type Plan, TIMEOUT_MS } from './database.js'

interface Driver {
  readonly types: { readonly consistencies: { readonly quorum: number } }
  readonly Client: new (
    options: object,
  ) => {
    execute(query: string, values?: readonly unknown[]): Promise<{ rows: { value: string }[] }>
    shutdown(): Promise<void>
  }
}

/** Each table is laid out for its query: an owner's records are one partition, newest first, and fields are columns. */
const SCHEMA = {
  records: [
    'create table bench.records (owner text, id text, value text, primary key (owner, id)) with clustering order by (id desc)',
  ],
  documents: [
    `create table bench.documents (owner text, id text, ${FIELD_NAMES.map((name) => `${name} text`)}, primary key ((owner, id)))`,
  ],
  orders: [
    'create table bench.orders (owner text, id text, status text, value text, primary key ((owner, id)))',
    "create index on bench.orders (status) using 'sai'",
  ],
}

const INSERTS = {
  records: 'insert into bench.records (owner, id, value) values (?, ?, ?)',
  documents: `insert into bench.documents (owner, id, ${FIELD_NAMES}) values (?, ?, ${FIELD_NAMES.map(() => '?')})`,
  orders: 'insert into bench.orders (owner, id, status, value) values (?, ?, ?, ?)',
}

const COLUMNS = {
  records: (fields: Fields) => [JSON.stringify(fields)],
  documents: (fields: Fields) => Object.values(fields),
  orders: (fields: Fields) => [fields.status, JSON.stringify(fields)],
}

export async function startCassandra({ nodes, tables, hasSmallCaches }: Plan): Promise<Database> {
  const { pids, port, directory } = await startCassandraNodes(nodes, hasSmallCaches)
  const { Client, types } = (await packageOf('cassandra-driver', '4')) as Driver
  const db = new Client({
    contactPoints: ['127.0.0.1'],
    localDataCenter: 'datacenter1',
    protocolOptions: { port },
    socketOptions: { readTimeout: TIMEOUT_MS },
    queryOptions: { prepare: true, consistency: types.consistencies.quorum },
  })
  atEnd(() => db.shutdown())
  await db.execute(
    "create keyspace bench with replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}",
  )
  for (const statement of tables.flatMap((table) => SCHEMA[table])) await db.execute(statement)
  const select = async (rest: string, ...values: string[]): Promise<Fields[]> =>
    (await db.execute(`select value from bench.${rest}`, values)).rows.map(({ value }) => JSON.parse(value))
  return {
    directory,
    pids: () => pids,
    write: (table, key, fields) => db.execute(INSERTS[table], [...key, ...COLUMNS[table](fields)]),
    read: async (key) => (await select('records where owner = ? and id = ?', ...key))[0],
    change: (key, field, text) =>
      db.execute(`update bench.documents set ${field} = ? where owner = ? and id = ?`, [text, ...key]),
    newest: (owner) => select(`records where owner = ? limit ${PAGE_RECORDS}`, owner),
    matches: (status) => select(`orders where status = ? limit ${PAGE_RECORDS}`, status),
  }
}
