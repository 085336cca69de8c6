/** Faults of a node, its server and their connection, on a real MySQL or MariaDB under the real guard. */

import { rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { MysqlEngine } from '../../../../../src/io/engines/mysql.js'
import { MysqlSession } from '../../../../../src/io/engines/mysql-session.js'
import { setTableAside } from '../../../../../src/io/engines/mysql-table.js'
import { needing } from '../../../../support/needing.js'
import { MYSQLD, MysqlServer } from '../../../../support/processes/mysql-server.js'
import { killChildren, StorageChild, writtenValue } from '../../../../support/processes/storage-child.js'
import { rowText, StorageNode } from '../../../../support/processes/storage-node.js'
import { until } from '../../../../support/processes/until.js'
import { scratchFolder } from '../../../../support/scratch.js'

const VALUE_BYTES = 2_000

const onServer = needing('MySQL or MariaDB', MYSQLD !== undefined, test.serial)

let server: MysqlServer

test.before(async () => {
  if (MYSQLD !== undefined) server = await MysqlServer.start()
})

test.after.always(async () => {
  await killChildren()
  await server?.remove()
})

onServer('calls while closing and after the close are refused, and the process lives', async (t) => {
  const child = await StorageChild.start(temporary(t), settings())
  await child.putAll(keys('k', 20), VALUE_BYTES)
  t.is(await child.end(), 0)
})

onServer('killed while writing: every acknowledged write is there, under a new incarnation', async (t) => {
  const directory = temporary(t)
  const incarnations = new Set<string>()
  const acked: string[] = []
  for (let round = 0; round < 3; round++) {
    const child = await StorageChild.start(directory, settings())
    t.like(child.report, { boot: round + 1, lost: 'nothing', clean: false }, child.failure)
    incarnations.add(child.report!.incarnation)
    await allThere(t, child, acked)
    child.put(keys(`round-${round}`, 2000), VALUE_BYTES)
    await child.until(() => child.acked.size >= 60 + 50 * round)
    await child.kill()
    acked.push(...child.acked)
  }
  t.is(incarnations.size, 3)
})

onServer('a value above max_allowed_packet is stored in parts, which go with it', async (t) => {
  const login = { address: { socketPath: server.socket }, user: 'root', password: '', database: 'rotunda' }
  const options = { server: login, table: 'large', durable: true }
  const engine = new MysqlEngine(options)
  const [open, close] = [promisify(engine.open.bind(engine)), promisify(engine.close.bind(engine))]
  const key = Buffer.from('k')
  const session = await MysqlSession.open(options.server, () => {})
  t.teardown(() => session.end())
  await server.run('SET GLOBAL max_allowed_packet = 16777216')
  for (const [bytes, stored] of [
    [21e6, 7],
    [17e6, 6],
    [1, 1],
  ] as const) {
    const value = Buffer.alloc(bytes, `of ${bytes}`)
    await open()
    await promisify(engine.batch.bind(engine))([{ type: 'put', key, value }], true)
    const [found] = await promisify(engine.getMany.bind(engine))([key])
    const { rows } = await promisify(engine.scan.bind(engine))({ from: key, maxRows: 9, maxBytes: 1e9 })
    await close()
    t.deepEqual(
      [found!, ...rows.map((row) => row.value)].map((one) => value.equals(one)),
      [true, true],
    )
    t.deepEqual(await session.query('SELECT COUNT(*) FROM large'), [[stored]])
  }
})

onServer('a restore in one transaction is noticed by the write or the start that waits for it', async (t) => {
  const login = { address: { socketPath: server.socket }, user: 'root', password: '', database: 'rotunda' }
  const session = await MysqlSession.open(login, () => {})
  t.teardown(() => session.end())
  for (const waiter of ['write', 'start'])
    for (const lost of ['tail', 'everything']) {
      const directory = temporary(t)
      const node = new StorageNode(directory, settings())
      const [table, dump] = [`\`${node.table}\``, `dump_${waiter}_${lost}`]
      await node.open()
      await session.query(`CREATE TABLE ${dump} AS SELECT * FROM ${table} WHERE ${lost === 'tail'}`)
      await node.put('later', 'v')
      if (waiter === 'start') await node.close()
      for (const sql of [
        'START TRANSACTION',
        `DELETE FROM ${table}`,
        `INSERT INTO ${table} SELECT * FROM ${dump}`,
      ])
        await session.query(sql)
      const start = () => new StorageNode(directory, settings()).open()
      const outcome = waiter === 'write' ? node.put('beside', 'v') : start().catch((error: Error) => error)
      await until('it waits for the restore', async () => {
        const [row] = await session.query("SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'")
        return Number(row![1]) > 0
      })
      await session.query('COMMIT')
      t.regex(((await outcome) as Error).message, /has gone back/)
      const next = waiter === 'write' ? node : new StorageNode(directory, settings())
      if (next === node) await until('it has reopened', () => node.reopens.length > 0)
      t.like(next.reopens[0] ?? (await next.open()), { lost })
      await next.close()
    }
})

onServer('a second node on the table is refused, and the first goes on', async (t) => {
  const directory = temporary(t)
  const holder = await StorageChild.start(directory, settings())
  await holder.putAll(['k'], VALUE_BYTES)
  const { message } = (await t.throwsAsync(new StorageNode(directory, settings()).open()))!
  t.regex(message, /another node has the table .* in rotunda: stop it, or give this one another --name/)
  await holder.putAll(['l'], VALUE_BYTES)
  await allThere(t, holder, ['k', 'l'])
  t.is(await holder.end(), 0)
})

onServer(
  'the server is killed while the node writes, and while it does nothing: fenced, reopened, nothing lost',
  async (t) => {
    const child = await StorageChild.start(temporary(t), settings())
    child.put(keys('k', 400), VALUE_BYTES)
    await child.until(() => child.acked.size > 100)
    for (const round of [1, 2]) {
      await server.end()
      await child.until(() => child.fences.length === round)
      await server.launch()
      await child.until(() => child.reopens.length === round)
      t.is(child.reopens.at(-1)!.lost, 'nothing')
      await child.putAll(keys(`after-${round}`, 20), VALUE_BYTES)
      t.true(keys(`after-${round}`, 20).every((key) => child.acked.has(key)))
    }
    await allThere(t, child, [...child.acked])
    t.is(await child.end(), 0)
  },
)

onServer('a commit whose answer was lost is looked up before anything else is written', async (t) => {
  const way = await SocketProxy.to(server.socket, join(server.directory, 'way'))
  t.teardown(() => way.end())
  const node = new StorageNode(temporary(t), { ...settings(), socketPath: way.path })
  await node.open()
  t.is(await node.put('before', 'v'), undefined)
  way.holdsFrom = 'COMMIT'
  const fault = node.put('unanswered', 'v')
  await until('the server has it', async () => {
    const [[count]] = (await server.run(
      `SELECT COUNT(*) FROM rotunda.\`${node.table}\` WHERE k LIKE '%unanswered'`,
    )) as [[number]]
    return count > 0
  })
  const reopened = node.reopened()
  way.cut()
  t.is((await fault)?.kind, 'failed')
  await reopened
  t.like(node.reopens[0], { failedBatch: 'whole', lost: 'nothing' })
  t.deepEqual((await node.read(['before', 'unanswered'])).map(rowText), ['v', 'v'])
  await node.close()
})

onServer(
  'a server whose settings would lose what it acknowledged is refused, but for --durability os',
  async (t) => {
    const directory = temporary(t)
    await server.run('SET GLOBAL innodb_flush_log_at_trx_commit = 2')
    try {
      const { message } = (await t.throwsAsync(new StorageNode(directory, settings()).open()))!
      t.regex(message, /set innodb_flush_log_at_trx_commit = 1 there, or start the node with --durability os/)
      const node = new StorageNode(directory, { ...settings(), durability: 'os' })
      await node.open()
      await node.close()
    } finally {
      await server.run('SET GLOBAL innodb_flush_log_at_trx_commit = 1')
    }
    await server.run('SET GLOBAL max_allowed_packet = 1048576')
    const { message } = (await t.throwsAsync(new StorageNode(directory, settings()).open()))!
    await server.run('SET GLOBAL max_allowed_packet = 16777216')
    t.regex(message, /set max_allowed_packet = 16777216 there\)/)
  },
)

onServer(
  'the server has no room left: rows are refused, all is read, and taken again when there is room',
  async (t) => {
    const files = '--innodb-data-file-path=ibdata1:12M;ibdata2:24M'
    const small = await MysqlServer.start(['--innodb-file-per-table=0', files])
    t.teardown(() => small.remove())
    const node = new StorageNode(temporary(t), {
      ...settings(),
      socketPath: small.socket,
      minFreeBytes: 1024 * 1024,
    })
    await node.open()
    const acked: string[] = []
    const put = async (key: string) => {
      const fault = await node.put(key, writtenValue(key, 200_000))
      if (fault === undefined) acked.push(key)
      return fault?.kind
    }
    for (let i = 0; (await put(`k-${i}`)) === undefined; i++);
    t.regex(node.fences[0]!, /full/)
    t.true(acked.length > 5)
    // A reopen writes a mark. InnoDB may have no room even for that, and then the node only reads.
    const isRead = async (key: string) => rowText((await node.read([key]))[0]) === writtenValue(key, 200_000)
    await until('it is read again', () => isRead(acked.at(-1)!))
    const refusal = node.guard.state === 'fenced' ? 'fenced' : 'full'
    t.is(await put('refused'), refusal)
    // A full InnoDB may refuse even to drop a table, so it gets another file.
    await small.end('SIGTERM')
    await small.launch(`${files};ibdata3:24M`)
    for (let i = 0; (await put(`after-${i}`)) !== undefined; i++)
      await new Promise((resolve) => setTimeout(resolve, 500))
    t.deepEqual(new Set(node.reopens.map(({ lost }) => lost)), new Set(['nothing']))
    const rows = await node.read(acked)
    for (const [index, key] of acked.entries())
      t.true(rowText(rows[index]) === writtenValue(key, 200_000), key)
    await node.close()
  },
)

onServer(
  'the table of an old copy is renamed, with all that is in it, and the node begins anew',
  async (t) => {
    const directory = temporary(t)
    const node = new StorageNode(directory, settings())
    await node.open()
    await node.put('k', 'v')
    await node.close()
    const { socketPath } = settings()
    const place = { address: { socketPath }, user: 'root', password: '', database: 'rotunda' }
    await setTableAside({ server: place, table: node.table, durable: true }, 1_700_000_000_000)
    const [[rows]] = (await server.run(
      `SELECT COUNT(*) FROM rotunda.\`${node.table}-aside-1700000000000\` WHERE k LIKE '%bucketk'`,
    )) as [[number]]
    t.true(rows > 0)
    rmSync(join(directory, 'boots'))
    const next = new StorageNode(directory, settings())
    t.like(await next.open(), { fresh: true, lost: 'nothing' })
    await next.close()
  },
)

/** A proxy for the server's socket that can hold answers back or be cut. */
class SocketProxy {
  readonly path: string
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #holds = false
  /** Answers are held from the first request with this text on. */
  holdsFrom: string | undefined

  private constructor(path: string, server: Server) {
    this.path = path
    this.#server = server
  }

  static async to(socketPath: string, path: string): Promise<SocketProxy> {
    const server = createServer()
    const way = new SocketProxy(path, server)
    server.on('connection', (near) => way.#join(near, connect(socketPath)))
    await new Promise<void>((resolve) => server.listen(path, resolve))
    return way
  }

  holdAnswers(): void {
    this.#holds = true
  }

  cut(): void {
    this.#holds = false
    this.holdsFrom = undefined
    for (const socket of this.#sockets) socket.destroy()
  }

  end(): void {
    this.cut()
    this.#server.close()
  }

  #join(near: Socket, far: Socket): void {
    near.on('data', (bytes) => {
      if (this.holdsFrom !== undefined && bytes.includes(this.holdsFrom)) this.holdAnswers()
      far.write(bytes)
    })
    far.on('data', (bytes) => this.#holds || near.write(bytes))
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(one)
      one.on('error', () => {})
      one.on('close', () => {
        this.#sockets.delete(one)
        other.destroy()
      })
    }
  }
}

function settings() {
  return { engine: 'mysql', socketPath: server.socket } as const
}

async function allThere(t: ExecutionContext, child: StorageChild, acked: readonly string[]): Promise<void> {
  const rows = await child.read(acked)
  for (const [index, key] of acked.entries()) t.true(rows[index] === writtenValue(key, VALUE_BYTES), key)
}

function keys(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${name}-${i}`)
}

function temporary(t: ExecutionContext): string {
  const directory = scratchFolder(t)
  return directory
}
