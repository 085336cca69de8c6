/** An overwrite beside keys that cannot be written, and beside atomic keys whose write time is outdated. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import * as manifests from '../../src/cli/commands/backup/manifest.js'
import { Members } from '../../src/cli/commands/backup/members.js'
import { OverwriteTarget } from '../../src/cli/commands/backup/overwrite-target.js'
import { boundsOf, RangeSource } from '../../src/cli/commands/backup/range-source.js'
import { Examples, report, Tally } from '../../src/cli/commands/backup/restore-report.js'
import { StoredBackup } from '../../src/cli/commands/backup/stored-backup.js'
import type { HttpRequest } from '../../src/cli/remote/http.js'
import { connect } from '../../src/client/node.js'
import type { Invocation, Settings } from '../../src/config/settings.js'
import { makeRowKey, splitRowKey } from '../../src/kernel/index.js'
import { atomicBucket } from '../../src/protocol/atomic/key-space.js'
import { startTestCluster } from '../../src/testing/index.js'
import { type CopiedRow, decodeRows } from '../../src/wire/backup-rows.js'
import { objectOf } from '../model/objects.js'

const SETTINGS = { bucket: 'b', overwrite: true, dryRun: false } as Settings
const BACKUP = new StoredBackup('', manifests.begin({ cluster: '', n: 1, q: 1, ring: '', members: [] }))

/** Overwrites these keys through a node that stops at the first key that begins with `bad`. */
async function overwritten(keys: readonly string[], reason: string) {
  const written: string[] = []
  const askAny = async ({ body }: HttpRequest) => {
    const asked = decodeRows(body as Uint8Array).map(({ rowKey }) =>
      Buffer.from(splitRowKey(rowKey).key).toString(),
    )
    const bad = asked.findIndex((key) => key.startsWith('bad'))
    const good = bad < 0 ? asked : asked.slice(0, bad)
    written.push(...good)
    const answer = {
      effects: asked.map((key) => (good.includes(key) ? 'changed' : 'failed')),
      ...(bad >= 0 && { reason }),
    }
    return {
      status: 200,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify(answer)),
    }
  }
  const members = { nowMs: Date.now(), askAny } as unknown as Members
  const object = objectOf('a', { value: 'v' })
  const rows = keys.map((key) => ({ rowKey: makeRowKey(Buffer.from('b'), Buffer.from(key)), object }))
  // Without their hashes, they are in the given order.
  for (const { rowKey } of rows) rowKey.fill(0, 0, 2)
  const tally = new Tally(new Examples())
  await new OverwriteTarget(members, BACKUP, SETTINGS).restore(rows, tally)
  const outcome = { backup: BACKUP, tally, skipped: 0, canTell: true, damaged: [], warnings: [] }
  const properties = { set: [], failed: [] }
  return { written, code: await report({ ...outcome, properties }, { settings: SETTINGS } as Invocation) }
}

test('a key that cannot be written is named and fails the run, and the others are written', async (t) => {
  const { write } = process.stderr
  let said = ''
  process.stderr.write = (text) => {
    said += text
    return true
  }
  t.teardown(() => {
    process.stderr.write = write
  })
  const keys = ['a', 'bad1', 'bad2', 'z']
  const outage = Array.from({ length: 40 }, (_, index) => `bad${100 + index}`)
  await Promise.all([
    ...['TOO_LARGE: It is large.', 'QUORUM_UNMET: Its rows are damaged.'].map(async (reason) => {
      t.deepEqual(await overwritten(keys, reason), { written: ['a', 'z'], code: 1 })
      for (const key of ['bad1', 'bad2'])
        t.true(said.includes(`b/${key} cannot be written: ${reason.slice(0, -1)}`))
    }),
    t.throwsAsync(overwritten(outage, 'QUORUM_UNMET: Owners are down.'), { message: /check the cluster/ }),
  ])
})

test('--written-after restores a counter with an expiry that was incremented later', async (t) => {
  const cluster = await startTestCluster()
  const [db, members] = [await connect(cluster.urls[0]!), await Members.find(new URL(cluster.urls[0]!))]
  t.teardown(async () => {
    members.close()
    await db.close()
    await cluster.stop()
  })
  const counters = db.atomic<number>('b')
  const source = new RangeSource(members, await members.ring())
  const saved: CopiedRow[] = []
  for (const key of ['late', 'early', 'lasting']) {
    await counters.increment(key, 1, key === 'lasting' ? {} : { ttlMs: 3_600_000 })
    const rowKey = makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from(key))
    for await (const rows of source.compare(boundsOf(rowKey[0]!), []))
      for (const row of rows) if (rowKey.equals(row.rowKey)) saved.push({ rowKey, object: row.present! })
  }
  for (const key of ['early', 'lasting']) await counters.increment(key, 1)
  const restoreAfter = async (timeMs: number) => {
    const settings = { ...SETTINGS, writtenAfter: new Date(timeMs).toISOString() }
    const target = new OverwriteTarget(members, BACKUP, settings)
    for (const row of saved) await target.restore([row], new Tally(new Examples()))
  }
  const value = async (key: string) => (await counters.get(key)).value
  // An hour later there is no doubt about a short streak.
  await restoreAfter(Date.now() + 3_600_000)
  t.is(await value('early'), 2)
  await sleep(20)
  const timeMs = Date.now()
  await sleep(5)
  await counters.increment('late', 1)
  await restoreAfter(timeMs)
  t.deepEqual([await value('late'), await value('lasting')], [1, 2])
})
