/** What docs/start/kinds-of-key.md says of `update`, for all three kinds of key. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { type Bucket, connect, newest } from '../../../src/client/node.js'
import { cluster, db, HOUR_MS, n1, n3, times } from './cluster.js'

interface Visit {
  pages: number
}

const onePageMore = (visit?: Visit): Visit => ({ pages: (visit?.pages ?? 0) + 1 })

for (const kind of ['bucket', 'documents', 'atomic'] as const)
  for (const end of ['a delete', 'an expiry'])
    test.serial(`${kind}: after ${end}, the function of an update runs again on undefined`, async (t) => {
      const byHttp = await connect(cluster.node('n2').url, {
        transport: 'http',
        direct: false,
        timeoutMs: 60_000,
      })
      t.teardown(() => byHttp.close())
      const opened = (client: typeof db) => client[kind as 'bucket']<Visit>(kind)
      const play = async (
        visits: Bucket<Visit>,
        key: string,
        options: object,
        ttlMs = 400,
      ): Promise<void> => {
        await opened(db).set(
          key,
          { pages: 7 },
          { ttlMs: end === 'a delete' ? HOUR_MS : ttlMs, ...(kind !== 'atomic' && { w: 'all' }) },
        )
        const given: unknown[] = []
        const change = async (visit?: Visit) => {
          if (given.push(visit?.pages) === 1 && visit)
            await (end === 'a delete'
              ? opened(db).delete(key, kind === 'atomic' ? {} : { w: 'all' })
              : sleep(ttlMs + 10))
          return onePageMore(visit)
        }
        await visits.update(key, change, options)
        // On a busy machine, the value has expired before the read.
        if (given[0] === undefined) return play(visits, key, options, 2 * ttlMs)
        t.deepEqual(
          [given.at(-1), (await opened(db).get(key, kind === 'atomic' ? {} : { r: 'all' })).value],
          [undefined, { pages: 1 }],
          key,
        )
      }
      const choices = [{}, { ttlMs: HOUR_MS }, ...(kind === 'atomic' ? [] : [{ ttlMs: HOUR_MS, w: 'one' }])]
      // Most of these nodes forward the write to the key's first owner.
      await Promise.all(
        [n1, n3, byHttp].flatMap((client, at) =>
          choices.map((options) => play(opened(client), `${end} ${at} ${Object.keys(options)}`, options)),
        ),
      )
    })

test.serial('an update of a key that had expired before its read runs once', async (t) => {
  const visits = db.bucket<Visit>('expired')
  await visits.set('ann', { pages: 7 }, { ttlMs: 1, w: 'all' })
  await sleep(5)
  let runs = 0
  await visits.update('ann', () => ({ pages: ++runs }))
  t.deepEqual((await visits.get('ann')).value, { pages: 1 })
})

test.serial('each update counts in a bucket with a merge', async (t) => {
  const buckets = [db, n1, n3].map((client) => client.bucket<Visit>('merged', { merge: newest }))
  await times(30, (at) => buckets[at % 3]!.update('ann', onePageMore))
  t.like(await buckets[0]!.versions('ann'), { versions: [{ value: { pages: 30 } }, undefined] })
})
