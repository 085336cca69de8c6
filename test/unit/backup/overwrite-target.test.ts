/** An overwrite beside keys that cannot be written, and beside atomic keys whose write time is outdated. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import * as manifests from '../../../src/backup/files/manifest.js'
import { StoredBackup } from '../../../src/backup/files/stored-backup.js'
import type { Members } from '../../../src/backup/members.js'
import { boundsOf, RangeSource } from '../../../src/backup/range-source.js'
import { OverwriteTarget } from '../../../src/backup/restore/overwrite-target.js'
import { Examples, Tally } from '../../../src/backup/restore/tally.js'
import { report } from '../../../src/cli/commands/backup/restore-report.js'
import type { HttpRequest } from '../../../src/cli/remote/http.js'
import { HttpMembers } from '../../../src/cli/remote/http-members.js'
import { printError } from '../../../src/cli/terminal.js'
import { connect } from '../../../src/client/node.js'
import type { Invocation, Settings } from '../../../src/config/settings.js'
import { type CopiedRow, decodeRows } from '../../../src/formats/backup-rows.js'
import { makeRowKey, splitRowKey } from '../../../src/kernel/index.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { type Overwrite, overwrite } from '../../../src/server/overwrite.js'
import type { ServerState } from '../../../src/server/state.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { FakeMembers } from '../../support/model/fake-members.js'
import { objectOf } from '../../support/model/objects.js'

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
      ...(bad >= 0 && { reason, code: reason.split(':')[0] }),
    }
    return {
      status: 200,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify(answer)),
    }
  }
  const members = { nowMs: Date.now(), askAny, json: FakeMembers.prototype.json } as unknown as Members
  const object = objectOf('a', { value: 'v' })
  const rows = keys.map((key) => ({ rowKey: makeRowKey(Buffer.from('b'), Buffer.from(key)), object }))
  // Without their hashes, they are in the given order.
  for (const { rowKey } of rows) rowKey.fill(0, 0, 2)
  const tally = new Tally(new Examples())
  await new OverwriteTarget(members, BACKUP, SETTINGS, printError).restore(rows, tally)
  const outcome = {
    backup: BACKUP,
    tally,
    skipped: 0,
    extraKeys: 0,
    canTell: true,
    damaged: [],
    warnings: [],
  }
  const properties = { set: [], failed: [] }
  const indexes = { created: [], failed: [] }
  return {
    written,
    code: await report({ ...outcome, properties, indexes }, { settings: SETTINGS } as Invocation),
  }
}

test.serial(
  'a key that cannot be written is named and fails the run, and the others are written',
  async (t) => {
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
  },
)

test.serial('--prune spares keys that were written after it began', async (t) => {
  const cluster = await startTestCluster()
  const [db, members] = [
    await connect(cluster.urls[0]!, { timeoutMs: 30_000 }),
    await HttpMembers.find(new URL(cluster.urls[0]!)),
  ]
  t.teardown(async () => {
    members.close()
    await db.close()
    await cluster.stop()
  })
  const [plain, atomic] = [db.bucket<number>('b'), db.atomic<number>('b')]
  const setAll = async (keys: readonly string[]) => {
    for (const key of keys) await Promise.all([plain.set(key, 1), atomic.set(key, 1)])
  }
  await setAll(['old', 'rewritten'])
  await sleep(20)
  const begunMs = Date.now()
  await sleep(20)
  await setAll(['new', 'rewritten'])
  const empty = { manifest: BACKUP.manifest, rows: () => [] } as unknown as StoredBackup
  const tally = new Tally(new Examples())
  for (const isAtomic of [false, true])
    await new OverwriteTarget(members, empty, SETTINGS, printError).prune(isAtomic, begunMs, tally)
  t.like(tally.counts, { removed: 2, spared: 4, newer: 4 })
  for (const keys of [plain, atomic])
    for (const key of ['old', 'new', 'rewritten']) t.is((await keys.get(key)).found, key !== 'old', key)
})

test.serial(
  'a value that is written between the read and the write of its key is kept, where values are to stay',
  async (t) => {
    const cluster = await startTestCluster()
    const [db, members] = [
      await connect(cluster.urls[0]!, { timeoutMs: 30_000 }),
      await HttpMembers.find(new URL(cluster.urls[0]!)),
    ]
    t.teardown(async () => {
      members.close()
      await db.close()
      await cluster.stop()
    })
    await db.documents('b').change('doc', { increment: { count: 1 } })
    const rowKey = makeRowKey(Buffer.from('b'), Buffer.from('doc'))
    const source = new RangeSource(members, await members.ring())
    const rows: CopiedRow[] = []
    for await (const page of source.read(rowKey[0]!)) rows.push(...page)

    // Only a write that has the read's context, or the read's version, leaves a later value alone.
    const asked: unknown[] = []
    type Done = (outcome: object) => void
    const current = { value: Buffer.from('v'), attributes: Buffer.alloc(0), expiryMs: 0, version: 7 }
    const database = {
      largestRowBytes: 1_000,
      requestLimit: 100,
      bucket: (): object | undefined => ({}),
      get: ({ bucket }: { bucket: Buffer }, done: Done) =>
        done({ status: 'ok', object: `${bucket}` === 'b' ? undefined : objectOf('a', { value: 'v' }) }),
      write: ({ kind, context }: { kind: string; context: Uint8Array }, done: Done) => {
        asked.push([kind, context.length])
        done({ status: 'ok' })
      },
      atomic: ({ operation }: { operation: { kind: string; expects?: number } }, done: Done) => {
        if (operation.kind !== 'get') asked.push([operation.kind, operation.expects])
        done({ status: 'ok', result: operation.kind === 'get' ? 'read' : 'refused', current })
      },
    }
    const clock = { wallMs: Date.now, monotonicMs: () => 0 }
    const server = { database, clock, inProgress: 0, valueBytes: 1_000 } as unknown as ServerState
    const request = { bucket: Buffer.from('b'), deadlineMs: 1_000 } as unknown as Overwrite
    await overwrite(server, { ...request, rows, keepsValues: true })
    const lacking = {
      rowKey: makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from('k')),
      object: Buffer.alloc(0),
    }
    t.like(await overwrite(server, { ...request, rows: [lacking], writtenBeforeMs: Date.now() }), {
      spared: 1,
    })
    // A restarting node does not know the bucket's properties.
    database.bucket = () => undefined
    t.like(await overwrite(server, { ...request, rows }), { failure: { code: 'NOT_READY' } })
    t.deepEqual(asked, [
      ['put', 0],
      ['delete', 7],
    ])
  },
)

test.serial('--written-after restores a counter with an expiry that was incremented later', async (t) => {
  const cluster = await startTestCluster()
  const [db, members] = [
    await connect(cluster.urls[0]!, { timeoutMs: 30_000 }),
    await HttpMembers.find(new URL(cluster.urls[0]!)),
  ]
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
    const target = new OverwriteTarget(members, BACKUP, settings, printError)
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

test('a value that has expired since the backup is lacking for a copy, but not for its own bucket', async (t) => {
  const begunMs = Date.parse(BACKUP.manifest.begun)
  const lives = { after: 1_000, before: -1_000, live: 9_000 }
  const rows = Object.entries(lives).map(([key, ms]) => ({
    rowKey: makeRowKey(Buffer.from('b'), Buffer.from(key)),
    object: objectOf('a', { value: 'v', expiryMs: begunMs + ms }),
  }))
  const backup = { manifest: BACKUP.manifest, rows: (range: number) => (range === 0 ? [rows] : []) }
  const members = {
    nowMs: begunMs + 2_000,
    askAny() {},
    json: () => ({ keys: Object.keys(lives), cursor: null }),
  }
  for (const into of [undefined, 'copy']) {
    const target = new OverwriteTarget(members as never, backup as never, { ...SETTINGS, into }, printError)
    const lacking: string[] = []
    for await (const page of target.lacking(false))
      lacking.push(...page.map(({ rowKey }) => Buffer.from(splitRowKey(rowKey).key).toString()))
    t.deepEqual(lacking.sort(), into ? ['after', 'before'] : ['before'])
  }
})
