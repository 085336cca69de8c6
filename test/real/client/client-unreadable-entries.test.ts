/** Listings with entries that cannot be read, as any browser with a narrow token can store them. */
import test from 'ava'
import { CodecError, type Database, type ListError, SiblingsError } from '../../../src/client/node.js'
import { all, manualClock, openedOn, rejection } from './client-world.js'
import { db, newBucket, node, overHttp } from './expiry-world.js'

const KEYS = Array.from({ length: 30 }, (_, at) => `order-${10 + at}`)
const BAD = ['order-10', 'order-15', 'order-16', 'order-39']
const GOOD = KEYS.filter((key) => !BAD.includes(key))

const keysOf = (entries: readonly [string, unknown][]): string[] => entries.map(([key]) => key)

async function filled(kind: 'bucket' | 'documents' | 'atomic'): Promise<string> {
  const name = await newBucket()
  const texts = kind === 'atomic' ? db.atomic(name, { codec: 'text' }) : db.bucket(name, { codec: 'text' })
  await Promise.all(KEYS.map((key) => texts.set(key, BAD.includes(key) ? 'oops' : '{}')))
  return name
}

for (const [way, client] of Object.entries({ websocket: db, http: overHttp, embedded: node }))
  for (const kind of ['bucket', 'documents', 'atomic'] as const) {
    const opened = async () => (client[kind] as Database['bucket'])(await filled(kind))

    test(`${way}, ${kind}: with onError a listing goes on, and fills its limit`, async (t) => {
      const orders = await opened()
      const told: unknown[] = []
      const onError = (key: unknown, error: Error) => told.push(error instanceof CodecError && key)
      t.deepEqual(keysOf(await all(orders.entries({ onError }))), GOOD)
      t.deepEqual(told, BAD)
      t.deepEqual(keysOf(await all(orders.entries({ onError, limit: 7 }))), GOOD.slice(0, 7))
      const first = await orders.page({ onError, limit: 20 })
      const second = await orders.page({ onError, limit: 20, cursor: first.cursor })
      t.deepEqual([keysOf(first.entries), keysOf(second.entries)], [GOOD.slice(0, 20), GOOD.slice(20)])
    })

    test(`${way}, ${kind}: without it the error says where to go on, and no entry is missed`, async (t) => {
      const orders = await opened()
      for (const reverse of [false, true]) {
        const [paged, iterated, bad]: [string[], string[], unknown[]] = [[], [], []]
        let cursor: string | undefined
        do {
          const page = await orders.page({ limit: 4, reverse, cursor }).catch((error: ListError) => {
            bad.push(error.key)
            return error
          })
          paged.push(...keysOf(page.entries!))
          cursor = page.cursor
        } while (cursor)
        do {
          try {
            for await (const [key] of orders.entries({ reverse, cursor })) iterated.push(key)
            cursor = undefined
          } catch (error) {
            cursor = (error as ListError).cursor
          }
        } while (cursor)
        const inOrder = (keys: string[]) => (reverse ? keys.toReversed() : keys)
        t.deepEqual([paged, iterated, bad], [GOOD, GOOD, BAD].map(inOrder))
      }
    })
  }

test('siblings, a merge that throws and a key that is no text are left out too', async (t) => {
  const name = await newBucket()
  const bucket = db.bucket(name)
  await Promise.all([1, 2].map((value) => bucket.put('a', value, { context: null })))
  await Promise.all([bucket.set(Uint8Array.of(0x62, 0xff), 1), bucket.set('c', 1)])
  const told: Error[] = []
  const onError = (_: unknown, error: Error) => told.push(error)
  t.deepEqual(await all(bucket.entries({ onError })), [['c', 1]])
  t.true(told[0] instanceof SiblingsError && told[1] instanceof CodecError)
  t.deepEqual(await all(bucket.keys({ onError })), ['a', 'c'])
  const merge = () => {
    throw 'no'
  }
  t.like(await rejection(db.bucket(name, { merge }).page()), { code: 'CODEC', key: 'a', cause: 'no' })
})

test('what onError throws ends the listing, and a timeout is not the fault of an entry', async (t) => {
  const name = await filled('bucket')
  const onError = () => Promise.reject(new RangeError('enough'))
  await t.throwsAsync(db.bucket(name).page({ onError }), { instanceOf: RangeError })
  // Time passes only once the schema has the entry.
  const clock = manualClock()
  const timeoutMs = 60_000
  const validate = () => new Promise<never>(() => setImmediate(clock.pass, timeoutMs))
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const
  const orders = openedOn(t, clock, node.url).bucket(name, { schema })
  const stuck = orders.page({ start: GOOD[0]!, limit: 1, onError, timeoutMs })
  await t.throwsAsync(stuck, { code: 'TIMEOUT', message: /callback took longer/ })
})
