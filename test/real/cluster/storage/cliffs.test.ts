/**
 * Long calls and background jobs on a slow disk, with data beyond memory. Each must keep the disk busy, and none may
 * make a user's get, page or short count wait for more than three times as many reads as without it.
 *
 * A preloaded library holds each read of a table. When all threads sleep, the test releases the held reads
 * together: their number is the *reads in flight*, and a call *waits* for one read with each such step. The
 * tests log these counts, and docs/internals/benchmarks.md sums them up.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { variant } from '../../../support/full-run.js'
import { needing } from '../../../support/needing.js'
import { CAN_STEP } from '../../../support/processes/stepped-disk.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { CliffStage, ITEMS, PATIENCE_MS, range } from './cliff-stage.js'

const onSlowDisk = needing('Linux and cc', CAN_STEP, test.serial)

/** For jobs that look up keys. A scan reads one block after the other, and the operating system reads ahead. */
const BY_KEY = { inFlight: 3 }

onSlowDisk('long calls and the jobs of one node keep a slow disk busy, and hold up no user', async (t) => {
  const stage = await CliffStage.start(t)
  const { db, n1, disk, cluster } = stage
  const items = db.bucket<{ kind: string }>('items')
  const count = async () => t.is(await items.count(), ITEMS)

  await stage.play('count', { ...BY_KEY, job: count })
  await stage.play('8 counts', {
    ...BY_KEY,
    job: () => Promise.all(range(8).map((at) => items.count({ start: `k${at + 1}`, limit: 500 }))),
  })
  await stage.play('entries', {
    ...BY_KEY,
    job: async () => {
      let entries = 0
      for await (const _ of items.entries()) entries++
      t.is(entries, ITEMS)
    },
  })
  await stage.play('mirror', {
    ...BY_KEY,
    job: async () => {
      const mirror = await items.mirror()
      t.is(mirror.size, ITEMS)
      await mirror.close()
    },
  })
  await stage.play('export', {
    ...BY_KEY,
    job: () => stage.command('export', 'items', join(cluster.directory, 'items.ndjson')),
  })
  await stage.play('backup', {
    job: () => stage.command('backup', join(cluster.directory, 'backup')),
  })
  await stage.play('index build', {
    ...BY_KEY,
    job: () => items.index('kind').create({ timeoutMs: PATIENCE_MS }),
  })
  await items.index('kind').drop()
  await stage.fill('drafts')
  await stage.play('clear', { ...BY_KEY, job: () => db.bucket('drafts').clear() })
  await stage.flush()
  await stage.play('tombstone GC', { inFlight: 2, job: () => stage.reap('tombstones_reaped_total') })
  await stage.fill('sessions', { ttlMs: 1_000 })
  await stage.play('expiry', { inFlight: 2, job: () => stage.reap('expired_keys_total') })
  await items.put('k0', { kind: randomBytes(750_000).toString('base64') }, { context: null })
  await stage.play('count, with a value of 1 MB', { ...BY_KEY, job: count })
  // A node verifies a few megabytes at once. With more, pages verify their own blocks until the scrub has come by.
  await stage.fill('more')
  await stage.flush()
  await stage.play('start after a crash', {
    prepare: async () => {
      await n1.kill()
      await disk.slowly(async () => {
        n1.launch()
        t.log(`a start waits for ${await disk.stepsOf(n1.untilReady())} reads`)
      })
    },
    job: () => until('the trees are built', async () => (await n1.metric('trees_stale')) === 0, PATIENCE_MS),
  })
  t.deepEqual(stage.cliffs, [])
})

variant(onSlowDisk)('jobs between members keep a slow disk busy, and hold up no user', async (t) => {
  const stage = await CliffStage.start(t)
  const { db, n1, n2, cluster } = stage
  /** While n2 lacks partitions, only n1 can answer for them. */
  const copying = { r: 1, job: () => n2.untilSettled(PATIENCE_MS) }

  await stage.play('join', {
    ...copying,
    prepare: async () => n2.launch(),
  })
  await cluster.untilWhole()
  await stage.flush()
  const catchingUp = (absent: TestNode, present: TestNode, client: typeof db) => {
    const written = () => absent.metric('storage_rows_written_total')
    let goal = 0
    return {
      prepare: async () => {
        goal = (await written()) + ITEMS
        absent.signal('SIGSTOP')
        const isDown = async () =>
          JSON.stringify(await present.json('/v1/cluster')).includes('"liveness":"down"')
        await until('a member is down', isDown, PATIENCE_MS)
        await stage.fill('items', {}, client)
      },
      job: () => {
        absent.signal('SIGCONT')
        return until('the member has caught up', async () => (await written()) >= goal, PATIENCE_MS)
      },
    }
  }
  const hints = { ...BY_KEY, ...catchingUp(n1, n2, await stage.clientOf(n2)) }
  await stage.play('hint replay, at its source', { ...hints, spared: n1 })
  await stage.play('hint replay, at its target', { ...hints, spared: n2 })
  await stage.play('anti-entropy', { ...catchingUp(n2, n1, db) })
  await stage.play('refill', {
    ...copying,
    prepare: async () => {
      await n2.kill()
      rmSync(join(n2.setup.directory, 'rows'), { recursive: true })
      n2.launch()
    },
  })
  t.deepEqual(stage.cliffs, [])
})
