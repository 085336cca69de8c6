/** Transactions, beside single calls of as many atomic keys, and beside PostgreSQL. Each lane has keys of its own. */
import { equal, ok } from 'node:assert/strict'
import type { Client } from '../../../src/client/node.js'
import { startServers, WITH_STANDBYS } from '../../requests/databases/postgres.js'
import { freshDirectory } from '../../support/harness/run.js'
import { processTree } from '../../support/measure/cpu.js'
import { type Job, keyOf, LANES, type Stage, times, type Use } from './use.js'

const keysOf = (lane: number, count: number) => times(count, (i) => keyOf(lane * count + i))

/** Adds 1 to each key. */
function addTo(db: Client, name: string, keys: readonly string[]): Promise<void> {
  const numbers = db.atomic<number>(name)
  return db.transaction(async (tx) => {
    const reads = await Promise.all(keys.map((key) => tx.get(numbers, key)))
    for (const [at, key] of keys.entries()) tx.set(numbers, key, (reads[at]!.value ?? 0) + 1)
  })
}

function transfers({ db, name }: Stage, keys: number, lanes = LANES): Job {
  return { run: (_, lane) => addTo(db, `${name}-${keys}`, keysOf(lane, keys)), lanes }
}

const increase = (count = 0) => count + 1

export const TRANSACTIONS: Record<string, Use> = {
  transfer: {
    text: ['a transaction that changes two keys', 'two atomic `update`s'],
    async prepare(stage) {
      const numbers = stage.db.atomic<number>(stage.name)
      const run = (_: number, lane: number) =>
        Promise.all(keysOf(lane, 2).map((key) => numbers.update(key, increase)))
      return { use: transfers(stage, 2), baseline: { run } }
    },
  },
  'wide-transaction': {
    text: ['a transaction that changes # keys, for each', 'the same with two keys'],
    size: 100,
    mostSize: 100,
    prepare: async (stage, size) => ({
      use: { ...transfers(stage, size, 2), operations: size },
      baseline: { ...transfers({ ...stage, name: `${stage.name}-few` }, 2), operations: 2 },
    }),
  },
  snapshot: {
    text: ['a snapshot of # keys', 'as many atomic `get`s'],
    size: 10,
    mostSize: 100,
    async prepare({ db, name }, size) {
      const numbers = db.atomic<number>(name)
      await Promise.all(times(LANES, (lane) => addTo(db, name, keysOf(lane, size))))
      const reads = (read: (keys: string[]) => Promise<{ found: boolean }[]>): Job => ({
        run: async (_, lane) => ok((await read(keysOf(lane, size))).every(({ found }) => found)),
      })
      return {
        use: reads((keys) => db.transaction((tx) => tx.getMany(numbers, keys))),
        baseline: reads((keys) => numbers.getMany(keys)),
      }
    },
  },
  'hot-transaction': {
    text: ['a transaction on one key, from # clients', 'their `update`s of one key'],
    size: 16,
    async prepare({ db, name, connect }, size) {
      const clients = await Promise.all(times(size, () => connect({})))
      let made = 0
      const take = (_: number, lane: number) => addTo(clients[lane]!, name, ['stock']).then(() => made++)
      const update = (_: number, lane: number) =>
        clients[lane]!.atomic<number>(name).update('other', increase)
      const check = async () => equal((await db.atomic(name).get('stock')).value, made)
      return { use: { run: take, lanes: size }, baseline: { run: update, lanes: size }, check }
    },
  },
}

/** Runs only if it is named, since it needs PostgreSQL. Its transfer also reads both rows, and decides in the client. */
export const POSTGRES_TRANSFER: Use = {
  text: ['a transaction that changes two keys', 'the same in PostgreSQL with two standbys'],
  async prepare(stage) {
    const { pids, pool } = await startServers(freshDirectory(), WITH_STANDBYS, 3, LANES)
    await pool.query('create table accounts (id text primary key, value int) with (fillfactor = 80)')
    await pool.query(`insert into accounts values ${keysOf(0, 2 * LANES).map((key) => `('${key}', 0)`)}`)
    const read = 'select value from accounts where id in ($1, $2) order by id for update'
    const write = 'update accounts set value = $2 where id = $1'
    const run = async (_: number, lane: number) => {
      const [connection, keys] = [await pool.connect(), keysOf(lane, 2)]
      await connection.query('begin')
      const { rows } = await connection.query({ name: 'read', text: read, values: keys })
      for (const [at, key] of keys.entries())
        await connection.query({ name: 'write', text: write, values: [key, Number(rows[at]!.value) + 1] })
      await connection.query('commit')
      connection.release()
    }
    return { use: transfers(stage, 2), baseline: { run, pids: () => processTree(pids) } }
  },
}
