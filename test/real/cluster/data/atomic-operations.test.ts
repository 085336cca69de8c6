/** What operators meet of atomic keys: backups, the doctor, and the removal of a member. */
import { join } from 'node:path'
import test from 'ava'
import { encodeRows } from '../../../../src/formats/backup-rows.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { HIGHEST_RESTORED } from '../../../../src/protocol/atomic/floor.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { encodePromise } from '../../../../src/protocol/atomic/register.js'
import { objectOf } from '../../../support/model/objects.js'
import { atomicKey } from '../../../support/processes/atomic.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const PATIENCE = { timeoutMs: 110_000 }
const MEMORY = ['--engine', 'memory']

async function run({ url }: TestNode, ...words: string[]) {
  const { code, stdout, stderr } = await rotunda([...words, '--url', url], PATIENCE)
  return { code, said: stdout.toString() + stderr }
}

const restoreRows = (node: TestNode, query: string, body: Uint8Array) =>
  node.request('POST', `/v1/cluster/restore?${query}`, { body })

test('a backup keeps atomic keys, and their versions go on growing wherever it is restored', async (t) => {
  const [source, ...others] = await Promise.all([1, 1, 1].map((nodes) => ProcessCluster.start(t, { nodes })))
  const [n1] = source!.nodes as [TestNode]
  // As if its clock had been a year ahead.
  const floor = (Date.now() + 365 * 86_400_000) * 1_000
  t.is((await restoreRows(n1, `floor=${floor}`, new Uint8Array(0))).status, 200)
  const [kept, changed, taken] = ['kept', 'changed', 'taken'].map((key) => atomicKey(n1, key))
  const versions = [await kept!.create('1'), await changed!.create('2'), await taken!.create('3')]
  const [live, offline] = [join(source!.directory, 'live'), join(source!.directory, 'offline')]
  t.regex((await run(n1, 'backup', live)).said, /^3 keys/)
  const newer = await changed!.replace('4', versions[1]!)
  await taken!.delete(versions[2]!)
  t.is((await run(n1, 'restore', live)).code, 0)
  t.deepEqual([await changed!.get(), await taken!.get()], [{ value: '4', version: newer }, undefined])

  await n1.stop()
  t.is((await rotunda(['backup', '--data', n1.setup.directory, offline], PATIENCE)).code, 0)
  const restores = [live, offline].map(async (backup, index) => {
    const [node] = others[index]!.nodes as [TestNode]
    // The offline backup has the tombstone of `taken`.
    const counts = backup === live ? '3 restored\n3' : '2 restored, 1 known already\n2'
    t.like(await run(node, 'restore', backup), {
      code: 0,
      said: `3 keys read, ${counts} keys read differently now; 0 stay deleted, 0 stay newer\n`,
    })
    t.deepEqual(await atomicKey(node, 'kept').get(), { value: '1', version: versions[0] })
    t.true((await atomicKey(node, 'kept').replace('5', versions[0]!)) > versions[0]!)
    t.true((await atomicKey(node, 'forgotten').create('6')) > floor)
  })
  await Promise.all(restores)
})

test('restored rows of atomic keys are checked, and count as their first use', async (t) => {
  const [n1] = (await ProcessCluster.start(t, { nodes: 1, flags: MEMORY })).nodes as [TestNode]
  const rowKey = makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from('k'))
  const restore = async (object: Uint8Array) =>
    (await restoreRows(n1, '', encodeRows([{ rowKey, object }]))).status
  const report = async () =>
    (await n1.json<{ condition: { atomic: unknown } }>('/v1/cluster')).condition.atomic
  t.is(await restore(objectOf('a', { value: 'plain' })), 400)
  t.is(await restore(encodePromise(HIGHEST_RESTORED + 1)), 400)
  t.is((await restoreRows(n1, `floor=${HIGHEST_RESTORED + 1}`, new Uint8Array(0))).status, 400)
  t.is(await report(), null)
  t.is(await restore(encodePromise(7)), 200)
  t.like(await report(), { unserved: 0, blockers: [] })
})

test('the doctor says which atomic keys lack a majority, and their owner is removed only by force', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: ['--n', '2'] })
  const [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  const keys = Array.from({ length: 12 }, (_, number) => atomicKey(n1, `k${number}`))
  const versions = await Promise.all(keys.map((key) => key.create('v')))
  const untilBlocked = (reasons: string) =>
    until(`the reasons are [${reasons}]`, async () => {
      type Shown = { condition: { atomic: { blockers: { reason: string }[] } } }
      const { blockers } = (await n1.json<Shown>('/v1/cluster')).condition.atomic
      return blockers.map(({ reason }) => reason).join() === reasons
    })
  const finding =
    'now +The atomic keys of 17\\d of 256 partitions \\(about 6\\d % of the keys\\) cannot be served'

  await n3.stop()
  n3.launch('--durability', 'os')
  await untilBlocked('os')
  t.regex((await run(n1, 'doctor')).said, RegExp(`${finding}.*: n3 runs with durability os.*\n +Restart n3`))
  await n3.kill()
  await untilBlocked('away')
  t.regex((await run(n1, 'doctor')).said, RegExp(`${finding}.*: n3 is unreachable\n +Bring n3 back`))
  t.true((await n1.metric('atomic_unserved_partitions')) >= 170)

  t.regex(
    (await run(n1, 'ring', 'plan', 'remove', 'n3')).said,
    /^Without n3, the atomic keys .* needs --force\.$/m,
  )
  const refused = await run(n1, 'remove', 'n3')
  t.is(refused.code, 1)
  t.regex(refused.said, /^rotunda: QUORUM_UNMET: Without n3, the atomic keys .* rotunda remove n3 --force\n$/)
  const forced = await run(n1, 'remove', 'n3', '--force', '--wait')
  t.is(forced.code, 0)
  t.regex(forced.said, /warning: Without n3, the atomic keys .* granted twice\.$/m)
  await untilBlocked('')
  t.deepEqual(await Promise.all(keys.map(async (key) => (await key.get())?.version)), versions)
})
