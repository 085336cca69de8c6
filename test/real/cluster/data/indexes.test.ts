/** Indexes on real processes with every engine, and with several cores. */
import test from 'ava'
import { connect } from '../../../../src/client/node.js'
import { inFullRun } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { MYSQLD, MysqlServer } from '../../../support/processes/mysql-server.js'
import { until } from '../../../support/processes/until.js'

/** With the longest key, this term makes the longest entry. */
const [LONG_KEY, LONG_TERM] = [`${'k'.repeat(1_023)}/`, '\0'.repeat(300)]

for (const setup of [
  '--cores 2',
  ...inFullRun('--engine lmdb', '--engine log', '--engine memory', '--engine mysql'),
]) {
  const declare = setup.endsWith('mysql') && MYSQLD === undefined ? test.serial.skip : test.serial
  declare(`with ${setup}, an index is built, queried, kept and dropped`, async (t) => {
    const flags = setup.split(' ')
    if (setup.endsWith('mysql')) {
      const server = await MysqlServer.start()
      t.teardown(() => server.remove())
      flags.push('--mysql-url', server.url)
    }
    const node = (await ProcessCluster.prepare(t, { nodes: 1, flags })).nodes[0]!
    node.launch()
    await node.untilSettled()
    const db = await connect(node.url, { timeoutMs: 60_000 })
    t.teardown(() => db.close())
    const bucket = db.bucket<{ v: number | string }>('b')
    const index = bucket.index('v')
    await bucket.setMany(Array.from({ length: 300 }, (_, v) => [`k${v}`, { v }]))
    const grouped = bucket.index('v', { grouped: true })
    await Promise.all([index.create(), grouped.create()])
    await bucket.set(LONG_KEY, { v: LONG_TERM })
    await bucket.set('k299', { v: -1 })
    if (!setup.endsWith('memory')) {
      await (setup.startsWith('--cores') ? node.stop() : node.kill())
      node.launch()
      await node.untilSettled()
    }
    t.deepEqual((await index.page({ from: 0, reverse: true, limit: 1 })).entries, [['k298', { v: 298 }]])
    t.deepEqual([await index.count({ below: 100 }), await index.count({ equals: LONG_TERM })], [101, 1])
    t.is(await grouped.count({ prefix: LONG_KEY, equals: LONG_TERM }), 1)
    await Promise.all([index.drop(), grouped.drop()])
    await until('all entries are swept', async () => {
      const metrics = `${(await node.request('GET', '/metrics')).body}`
      const swept = [...metrics.matchAll(/^rotunda_index_entries_swept_total\S* (\d+)/gm)]
      return swept.reduce((sum, [, count]) => sum + Number(count), 0) === 302
    })
  })
}
