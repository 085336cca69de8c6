/** Ways to read many keys, beside a plain listing. */
import { equal, ok } from 'node:assert/strict'
import { limits } from '../../../src/common/limits.js'
import { type Job, keyOf, recordsOf, type Stage, type Use } from './use.js'

const PAGE = 10

/** `read` gives the number of keys that it has met. */
function besideListing(
  text: string,
  prepare: (stage: Stage, size: number) => Promise<() => Promise<number>>,
): Use {
  return {
    text: [text, '`entries`'],
    size: 10_000,
    async prepare(stage, size) {
      const bucket = stage.db.bucket(stage.name)
      await bucket.setMany(recordsOf(stage, size))
      const entries = async () => {
        let count = 0
        for await (const _ of bucket.entries()) count++
        return count
      }
      const jobOf = (read: () => Promise<number>): Job => ({
        run: async () => equal(await read(), size),
        lanes: 1,
        operations: size,
      })
      return { use: jobOf(await prepare(stage, size)), baseline: jobOf(entries) }
    },
  }
}

async function firstPages(stage: Stage, name: string, first: number): Promise<Job> {
  const bucket = stage.db.bucket(name)
  await bucket.setMany(recordsOf(stage, 2 * PAGE, first))
  return {
    run: async () => equal((await bucket.page({ limit: PAGE })).entries[0]![0], keyOf(first)),
    lanes: 4,
  }
}

/** The nodes remove dead keys after a while, which would make the page cheap. */
function behindDeadKeys(kind: 'expired' | 'deleted', keptMs: number): Use {
  return {
    text: [`a page of ${PAGE} behind # ${kind} keys`, 'a clean page'],
    size: 5_000,
    async prepare(stage, size) {
      const baseline = await firstPages(stage, `${stage.name}-clean`, 0)
      const use = await firstPages(stage, stage.name, size)
      const [bucket, records] = [stage.db.bucket(stage.name), recordsOf(stage, size)]
      let endMs = 0
      const renew = async () => {
        if (kind === 'deleted') await bucket.setMany(records)
        endMs = performance.now() + keptMs
        if (kind === 'deleted') await bucket.deleteMany(records.map(([key]) => key))
        else await bucket.setMany(records, { ttlMs: 1 })
        await use.run(0, 0)
      }
      await renew()
      const check = async () => ok(performance.now() < endMs, 'the keys may be gone: take fewer rounds')
      return { use, baseline, renew, check }
    },
  }
}

export const LISTINGS: Record<string, Use> = {
  mirror: besideListing('opening a mirror of # keys', async ({ db, name }) => async () => {
    const mirror = await db.bucket(name).mirror()
    const { size } = mirror
    await mirror.close()
    return size
  }),
  'atomic-watch': besideListing('opening a watch of # atomic keys', async (stage, size) => {
    const atomic = stage.db.atomic(stage.name)
    const records = recordsOf(stage, size)
    while (records.length > 0) await Promise.all(records.splice(0, 128).map((entry) => atomic.set(...entry)))
    return async () => {
      let count = 0
      for await (const { type } of atomic.watch()) {
        if (type === 'ready') break
        if (type === 'change') count++
      }
      return count
    }
  }),
  'page-expired': behindDeadKeys('expired', limits.expiryGraceMs),
  'page-deleted': behindDeadKeys('deleted', limits.gcAfterMs),
}
