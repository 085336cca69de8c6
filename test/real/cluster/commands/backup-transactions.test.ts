/** A bank whose transfers go on while it is backed up and killed. Every whole restore has all the money. */
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { StoredBackup } from '../../../../src/backup/files/stored-backup.js'
import { connect } from '../../../../src/client/node.js'
import { isAtomicRowKey } from '../../../../src/protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../../src/protocol/atomic/register.js'
import { isRecordRowKey } from '../../../../src/protocol/transactions/record.js'
import { thinkTime, variant } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

type Database = Awaited<ReturnType<typeof connect>>

const BUCKETS = ['checking', 'savings@grouped']
const ACCOUNTS = 30
const MONEY = 2 * BUCKETS.length * ACCOUNTS

async function accountsIn(db: Database): Promise<Record<string, number>> {
  const all: Record<string, number> = {}
  for (const name of [...BUCKETS, 'later'])
    for await (const [key, value] of db.atomic<number>(name).entries()) all[`${name} ${key}`] = value
  return all
}

const sumOf = (amounts: readonly number[]) => amounts.reduce((sum, one) => sum + one, 0)

/** Moves 1, and closes an account that is empty. */
function transfer(db: Database): Promise<void> {
  const any = () =>
    [
      db.atomic<number>(BUCKETS[Math.floor(Math.random() * 2)]!),
      `${Math.floor(Math.random() * ACCOUNTS)}/a`,
    ] as const
  const [from, to] = [any(), any()]
  return db.transaction(async (tx) => {
    const { value: has } = await tx.get(...from)
    if (has === undefined) return
    if (has > 1) tx.set(...from, has - 1)
    else tx.delete(...from)
    tx.set(...to, ((await tx.get(...to)).value ?? 0) + 1)
  })
}

async function backUpAndRestore(t: ExecutionContext, nodes: 1 | 3): Promise<void> {
  const [bank, fresh] = await Promise.all([
    ProcessCluster.start(t, { nodes }),
    ProcessCluster.start(t, { nodes: 1 }),
  ])
  const [url, freshUrl] = [bank.nodes[0]!.url, fresh.nodes[0]!.url]
  const [db, restored] = [await connect(bank.nodes.map((node) => node.url)), await connect(freshUrl)]
  t.teardown(() => Promise.all([db.close(), restored.close()]).then())
  const at = (name: string) => join(bank.directory, name)
  const run = async (code: number, ...args: string[]) => {
    const ended = await rotunda(args)
    t.is(ended.code, code, `${args.join(' ')}: ${ended.stderr}`)
    return ended.stderr
  }
  const restore = (code: number, name: string, ...flags: string[]) =>
    run(code, 'restore', at(name), '--url', freshUrl, ...flags)

  for (const name of BUCKETS)
    await Promise.all(Array.from({ length: ACCOUNTS }, (_, key) => db.atomic(name).set(`${key}/a`, 2)))
  await db.bucket('plain').set('k', 'saved')
  let [goesOn, transfers] = [true, 0]
  const load = Array.from({ length: 2 }, async () => {
    for (; goesOn; transfers++) {
      await transfer(db).catch(() => {})
      await thinkTime(nodes * 30)
    }
  })
  await until('transfers have begun', () => transfers > 2)
  await run(0, 'backup', at('live'), '--series', '--url', url)
  await Promise.all(bank.nodes.map((node) => node.kill()))
  goesOn = false
  await db.close()
  await Promise.all(load)
  const data = bank.nodes.map(({ setup }) => ['--data', setup.directory])
  t.is(await run(0, 'backup', at('majority'), ...data.slice(0, 2).flat()), '')
  if (nodes === 3) {
    t.regex(await run(0, 'backup', at('one'), ...data[2]!), /may hold parts of transactions/)
    t.regex(await restore(1, 'one'), /nothing was restored: the backup is of too few data directories/)
  }
  for (const name of ['live', 'majority']) {
    const backup = await StoredBackup.open(at(name), t.log)
    const pages = await Promise.all(
      Array.from({ length: 256 }, (_, range) => Array.fromAsync(backup.rows(range))),
    )
    const rows = pages.flat(2).filter(({ rowKey }) => isAtomicRowKey(rowKey))
    t.false(rows.some(({ rowKey }) => isRecordRowKey(rowKey)))
    t.is(
      sumOf(rows.map(({ object }) => Number(Buffer.from(atomicValueOf(object)?.value ?? [])))),
      MONEY,
      name,
    )
  }

  t.regex(await restore(1, 'live', '--bucket', 'checking'), /only some atomic keys .* --allow-torn/)
  t.regex(await restore(1, 'live', '--all-buckets', '--overwrite', '--atomic'), /Add --prune/)
  t.deepEqual(await accountsIn(restored), {})
  t.is(await restore(0, 'live', '--bucket', 'plain'), '')
  t.is(await restore(0, 'live'), '')
  const saved = await accountsIn(restored)
  t.is(sumOf(Object.values(saved)), MONEY)

  for (let left = 10; left > 0; left--) await transfer(restored)
  await restored.transaction(async (tx) => tx.delete(restored.atomic('checking'), '0/a'))
  for (const value of [1, 2]) await restored.atomic('later').set('expiring', value, { ttlMs: 3_600_000 })
  await restored.bucket('plain').set('k', 'bad')
  await restored.bucket('other').set('k', 'new')
  t.is(await restore(0, 'live', '--all-buckets', '--overwrite', '--atomic', '--prune'), '')
  t.deepEqual(await accountsIn(restored), saved)
  t.is((await restored.bucket('plain').get('k')).value, 'saved')
  t.false((await restored.bucket('other').get('k')).found)
  await restore(0, 'live', '--bucket', 'checking', '--overwrite', '--atomic', '--allow-torn')
}

test.serial('backups of a running and of a killed node hold each transfer whole', (t) =>
  backUpAndRestore(t, 1),
)

variant(test.serial)('of three killed nodes, two give whole transfers, and one is refused', (t) =>
  backUpAndRestore(t, 3),
)
