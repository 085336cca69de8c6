/** Documents through the client library, over each transport, on one real node. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { MAX_CHANGE_BYTES } from '../../../src/client/documents/document-writer.js'
import { type Change, maximum, newest, open, perField, type RotundaError } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { fetchWrite } from '../../support/processes/http.js'
import { all, openedOn, rejection, until } from './client-world.js'
import { db, HOUR_MS, hoursLeft, newBucket, node } from './expiry-world.js'

interface Cart {
  items: Record<string, number>
  labels: string[]
  note?: string
  address?: { street: string; floor: number }
}

const MILK = { increment: { items: { milk: 1 } } }
const byHttp = open(node.url, { transport: 'http', timeoutMs: 60_000 })

const times = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index))
const outcomes = (calls: Promise<unknown>[]): Promise<string[]> =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        (error) => error.code ?? error.message,
      ),
    ),
  )

type Reply = Fields & { status: string }

/** The node's answer to a request, also if that is an error. */
function askNode(fields: Fields): Promise<Reply> {
  return db.call(fields, fields.op !== 'get', db.deadline({})).catch((error: RotundaError) => {
    const { code, message, isIndeterminate } = error
    return { status: 'error', code, message, written: isIndeterminate ? 'maybe' : 'no' }
  })
}

/** Documents of a client whose requests pass through `relay`. `sent` lists its changes. */
async function relayed(relay: (fields: Fields, count: number) => Promise<Reply> = askNode) {
  const sent: Fields[] = []
  const targets = new LocalTargets((fields, answer) => {
    if (fields.op === 'change') sent.push(fields)
    void relay(fields, sent.length).then(answer)
  })
  const name = await newBucket()
  return { sent, name, documents: new Client(nodePlatform, targets, { timeoutMs: 60_000 }).documents(name) }
}

const LOST: Reply = { status: 'error', code: 'TIMEOUT', message: 'lost', written: 'maybe' }

for (const [way, client] of Object.entries({ websocket: db, http: byHttp, embedded: node })) {
  const opened = async (properties?: object) => client.documents<Cart>(await newBucket(properties))

  test.serial(`${way}: changes, sets and updates build on each other`, async (t) => {
    const carts = await opened()
    await carts.set('alice', { items: { milk: 1 }, labels: ['gift', 'urgent'] })
    await carts.update('alice', (cart) => ({ ...cart!, note: 'knock' }))
    const read = await carts.change('alice', { ...MILK, remove: { labels: ['urgent'] } }, { return: true })
    t.deepEqual(read.value, { items: { milk: 2 }, labels: ['gift'], note: 'knock' })
    const { value, etag } = await carts.get('alice')
    t.deepEqual([value, etag], [read.value, read.etag])
  })

  test.serial(
    `${way}: the update of a plain key runs again after a create, a set and a delete`,
    async (t) => {
      const name = await newBucket()
      const [own, other] = [client.bucket<number>(name), (client === db ? node : db).bucket<number>(name)]
      const between = [() => other.set('k', 1), () => other.set('k', 2), () => other.delete('k')]
      const seen: unknown[] = []
      await own.update('k', async (n) => {
        seen.push(n)
        await between.shift()?.()
        return 10
      })
      t.deepEqual([seen, (await own.get('k')).value], [[undefined, 1, 2, undefined], 10])
    },
  )

  test.serial(`${way}: replace gives a field exactly its value, before the other operators`, async (t) => {
    const documents = client.documents(await newBucket())
    await documents.change('k', { set: { address: { city: 'Ulm', zip: 1 }, kept: 1 }, ...MILK })
    const replace = { address: { city: 'Bonn', floor: null }, items: { milk: 5 } }
    const { value } = await documents.change('k', { ...MILK, replace }, { return: true })
    t.deepEqual(value, { ...replace, items: { milk: 6 }, kept: 1 })
  })

  const openedTwice = async () => {
    const name = await newBucket()
    return [client.documents<Cart>(name), (client === db ? node : db).documents<Cart>(name)] as const
  }
  const CART = { items: { milk: 1 }, labels: ['gift'] }

  test.serial(`${way}: with rerun: false, an update leaves a deleted document missing`, async (t) => {
    const [carts, other] = await openedTwice()
    await carts.set('document', CART)
    await carts.put('put', CART, { context: null })
    for (const key of ['document', 'put']) {
      const update = carts.update(
        key,
        async (cart) => {
          await other.delete(key)
          return { ...cart!, note: 'knock' }
        },
        { rerun: false },
      )
      t.like(await rejection(update), { code: 'DOCUMENT_CHANGED', isIndeterminate: false })
      t.false((await carts.get(key)).found)
    }
  })

  test.serial(`${way}: documents refuse a value that is no JSON object`, async (t) => {
    const carts = client.documents(await newBucket())
    await carts.set('k', CART)
    for (const value of [2, 'text', null, true, ['milk']] as never[]) {
      const writes = [
        carts.set('k', value),
        carts.put('k', value, { context: null }),
        carts.update('k', () => value),
        // It shares a turn with the refused update, and must not build on it.
        carts.update('k', (cart) => ({ ...cart })),
      ]
      t.deepEqual(await outcomes(writes), ['CODEC', 'CODEC', 'CODEC', 'ok'])
    }
    t.deepEqual((await carts.get('k')).value, CART)
  })

  test.serial(`${way}: a delete with a context says that a change has overtaken it`, async (t) => {
    const [carts, other] = await openedTwice()
    const { context } = await carts.set('k', CART)
    await other.change('k', MILK)
    const error = await rejection(carts.delete('k', { context }))
    t.like(error, { code: 'DOCUMENT_CHANGED', isIndeterminate: false })
    await carts.delete('k', { context: (await carts.get('k')).context! })
    t.false((await carts.get('k')).found)
  })

  test.serial(`${way}: create: false changes only a document that exists`, async (t) => {
    const carts = await opened()
    const changes = [false, false, true, false].map((create) => carts.change('k', MILK, { create }))
    t.deepEqual(await outcomes(changes), ['NOT_FOUND', 'NOT_FOUND', 'ok', 'ok'])
    t.like(await carts.change('k', MILK, { create: false, return: true }), { value: { items: { milk: 3 } } })
    await carts.delete('k')
    const error = await rejection(carts.change('k', MILK, { create: false, return: true }))
    t.like(error, { code: 'NOT_FOUND', isIndeterminate: false })
    await t.throwsAsync(carts.set('k', {} as Cart, { create: false } as never), { instanceOf: TypeError })
    await t.throwsAsync(carts.change('k', MILK, { create: 'no' as never }), { code: 'BAD_PARAM' })
    t.false((await carts.get('k')).found)
  })

  test.serial(`${way}: a removal creates no document`, async (t) => {
    const carts = await opened()
    await carts.set('deleted', CART)
    await carts.delete('deleted')
    for (const key of ['deleted', 'unknown']) {
      await carts.change(key, { remove: { labels: ['gift'] } })
      const { value } = await carts.change(key, { set: { items: { milk: null } } }, { return: true })
      t.deepEqual<unknown, unknown>([value, (await carts.get(key)).found], [{}, false])
    }
  })

  test.serial(`${way}: the context of an update covers no change that it has not seen`, async (t) => {
    const [carts, other] = await openedTwice()
    for (const [key, versions] of Object.entries({ alone: 1, overtaken: 2 })) {
      await carts.set(key, CART)
      const { value, context } = await carts.update(
        key,
        async (cart) => {
          if (key === 'overtaken') await other.change(key, MILK)
          return { ...cart!, note: 'knock' }
        },
        { rerun: false },
      )
      await carts.put(key, value, { context })
      t.is((await carts.versions(key)).versions.length, versions)
    }
  })

  test.serial(`${way}: a refused change names its field, and leaves no part behind`, async (t) => {
    const carts = await opened()
    await carts.change('k', { set: { note: 'knock' } })
    const error = await rejection(
      carts.change('k', { add: { labels: ['a'] }, increment: { note: 1 as never } }),
    )
    t.like(error, { code: 'WRONG_TYPE', isIndeterminate: false, isRetryable: false })
    t.regex(error.message, /\bnote\b/)
    t.regex(error.stack!, /client-documents\.test/)
    t.deepEqual<unknown, unknown>((await carts.get('k')).value, { note: 'knock' })
  })

  test.serial(`${way}: a change keeps the expiry unless it names one`, async (t) => {
    const carts = await opened({ ttlSeconds: 7_200 })
    const left = []
    for (const ttlMs of [undefined, 5 * HOUR_MS, undefined, HOUR_MS, Number.POSITIVE_INFINITY, undefined]) {
      await carts.change('k', MILK, { ttlMs })
      left.push(hoursLeft((await carts.get('k')).expiresAt))
    }
    t.deepEqual(left, [2, 5, 5, 1, undefined, undefined])
  })

  test.serial(`${way}: listings, watches and mirrors show the JSON`, async (t) => {
    const carts = await opened()
    await carts.change('k', MILK)
    t.deepEqual<unknown, unknown>(await all(carts.entries()), [['k', { items: { milk: 1 } }]])
    t.like((await carts.versions('k')).versions, [{ contentType: 'application/json' }])
    await using mirror = await carts.mirror()
    t.is(mirror.get('k')?.items.milk, 1)
    for (const count of [2, 3]) {
      await carts.change('k', MILK)
      await until(() => mirror.get('k')?.items.milk === count)
    }
  })

  test.serial(`${way}: names that JavaScript or paths treat specially are plain fields`, async (t) => {
    const documents = client.documents(await newBucket())
    const text = (count: number) => `{"__proto__":{"a.b":${count}},"constructor":${count},"toJSON":${count}}`
    await Promise.all(times(4, () => documents.change('k', { increment: JSON.parse(text(1)) })))
    t.deepEqual((await documents.get('k')).value, JSON.parse(text(4)))
  })

  test.serial(`${way}: a change beyond the limit fails at once`, async (t) => {
    const carts = await opened()
    const calls = [carts.change('k', { set: { note: 'x'.repeat(8_000_000) } }), carts.change('k', MILK)]
    t.deepEqual(await outcomes(calls), ['TOO_LARGE', 'ok'])
  })
}

test('the client knows the limit of a change', (t) => {
  t.is(MAX_CHANGE_BYTES, limits.changeBytes)
})

test.serial('an update whose read has expired leaves no document', async (t) => {
  const update = { from: {}, to: { note: 'knock' }, expiresAt: new Date(Date.now() - HOUR_MS).toISOString() }
  const bucket = await newBucket()
  const value = Buffer.from(JSON.stringify({ update }))
  t.like(await askNode({ op: 'change', bucket, key: 'k', value }), { status: 'written' })
  t.false((await db.documents(bucket).get('k')).found)
})

test.serial('a thousand parallel changes all count, in two writes', async (t) => {
  const { documents, sent } = await relayed()
  await Promise.all(
    times(1_000, (at) =>
      documents.change('k', { increment: { n: 1 }, add: { seen: [at % 3] }, set: { at } }),
    ),
  )
  t.deepEqual((await documents.get('k')).value, { n: 1_000, seen: [0, 1, 2], at: 999 })
  t.is(sent.length, 2)
})

test.serial(
  'joins and leaves of different members share writes, and so do sets and increments',
  async (t) => {
    const { documents, sent } = await relayed()
    await documents.set('room', { users: ['1', '3'] })
    await Promise.all(
      times(400, (n) => documents.change('room', { [n % 2 ? 'remove' : 'add']: { users: [`${n}`] } })),
    )
    const pageChange = (n: number) =>
      n % 2 ? { set: { pages: { [n]: null } } } : { increment: { pages: { [n]: 1 } } }
    await Promise.all(times(400, (n) => documents.change('room', pageChange(n))))
    const { users, pages } = (await documents.get('room')).value as { users: string[]; pages: object }
    const even = times(200, (n) => `${2 * n}`)
    t.deepEqual([users, Object.keys(pages)], [even.toSorted(), even])
    t.is(sent.length, 5)
  },
)

test.serial('an update sends only the fields that its function has changed, also in place', async (t) => {
  const { documents, sent } = await relayed()
  await documents.set('k', { same: [1], inner: { same: {}, n: 1, gone: 1 } })
  await documents.update('k', (old) => Object.assign(old!, { inner: { same: {}, n: 2, empty: {} } }))
  const { seen, context, digest, ...fields } = JSON.parse(
    Buffer.from(sent[1]!.value as Uint8Array).toString(),
  ).update
  t.deepEqual(fields, { from: { inner: { n: 1, gone: 1 } }, to: { inner: { n: 2, empty: {} } } })
  t.deepEqual([typeof seen, typeof context, typeof digest], ['string', 'string', 'string'])
})

test.serial('updates that share a write all count once, also behind a slow function', async (t) => {
  const documents = db.documents<{ n: number }>(await newBucket())
  await documents.change('k', { increment: { n: 1 } })
  const addOne = (at: number) =>
    documents.update('k', async (old) => {
      // Longer than the earlier ones wait for it, so they are written meanwhile.
      if (at === 10) await sleep(100)
      return { n: old!.n + 1 }
    })
  await Promise.all(times(20, addOne))
  t.deepEqual((await documents.get('k')).value, { n: 21 })
})

test.serial('an append and a removal share no write, which would be a rewrite of the array', async (t) => {
  const { sent, documents } = await relayed()
  const edit = (change: (list: string[]) => string[]) =>
    documents.update('k', (old) => ({ list: change(old!.list as string[]) }))
  await Promise.all([
    documents.set('k', { list: ['a'] }),
    edit((list) => [...list, 'b']),
    edit((list) => list.slice(1)),
  ])
  const updates = sent.slice(1).map(({ value }) => JSON.parse(`${Buffer.from(value as Uint8Array)}`).update)
  t.deepEqual(
    updates.map(({ to }) => to.list),
    [['a', 'b'], ['b']],
  )
  t.deepEqual((await documents.get('k')).value, { list: ['b'] })
})

test.serial('set and update take values that no change can hold', async (t) => {
  const documents = db.documents<object>(await newBucket())
  const deep = times(40, () => 0).reduce((inner: object) => ({ inner }), {})
  for (const value of [{ list: times(30_000, (n) => n) }, deep]) {
    await documents.set('k', value)
    t.deepEqual((await documents.get('k')).value, value)
    await documents.set('k', { small: 1 })
    await documents.update('k', () => value)
    t.deepEqual((await documents.get('k')).value, value)
  }
})

test.serial('an update of a long list or text is a change, and merges', async (t) => {
  const name = await newBucket()
  type Long = { list: number[]; text: string; n?: number }
  const [documents, other] = [db.documents<Long>(name, { rerun: false }), node.documents<Long>(name)]
  const list = times(11_000, (n) => n)
  await documents.set('k', { list, text: 'a'.repeat(600_000) })
  const edits = [{ list: [...list, 7, -1] }, { list: [...list.slice(1), 7] }, { text: 'b'.repeat(600_000) }]
  for (const [at, edit] of edits.entries()) {
    const { value } = await documents.update('k', async (old) => {
      await other.change('k', { increment: { n: 1 } })
      return { ...old!, ...edit }
    })
    t.true(isDeepStrictEqual((await documents.get('k')).value, { ...value, n: at + 1 }))
  }
})

test.serial('an update that must be a put does not bring back a deleted document', async (t) => {
  const name = await newBucket()
  const documents = db.documents(name, { merge: newest, rerun: false })
  for (const key of ['siblings', 'large']) {
    await documents.set(key, { n: 1 })
    if (key === 'siblings') await documents.put(key, { n: 5 }, { context: null })
    const update = documents.update(key, async (old) => {
      await node.documents(name).delete(key)
      return { ...old, list: times(key === 'large' ? 30_000 : 1, () => 0) }
    })
    t.like(await rejection(update), { code: 'DOCUMENT_CHANGED', isIndeterminate: false })
    t.false((await documents.get(key)).found)
  }
})

test.serial('an update that must be a put is refused if the document was created again', async (t) => {
  for (const client of [db, byHttp, node]) {
    const name = await newBucket()
    const [documents, other] = [
      client.documents(name, { rerun: false }),
      (client === db ? node : db).documents(name),
    ]
    await documents.set('k', { n: 1 })
    const update = documents.update('k', async (old) => {
      await other.delete('k')
      await other.set('k', { m: 1 })
      return { ...old, list: times(30_000, () => 0) }
    })
    t.like(await rejection(update), { code: 'DOCUMENT_CHANGED', isIndeterminate: false })
    t.deepEqual((await documents.get('k')).value, { m: 1 })
  }
})

test.serial('a put with seen needs a context', async (t) => {
  const name = await newBucket()
  const put = { op: 'put', bucket: name, key: 'k', value: Buffer.from('{}'), seen: 'none' }
  t.like(await askNode(put), { code: 'BAD_PARAM' })
})

test.serial('an update of siblings writes what the merge made of them, and ends them', async (t) => {
  const documents = db.documents<{ n: number }>(await newBucket(), { merge: perField({ n: maximum }) })
  await documents.change('k', { increment: { n: 1 } })
  await documents.put('k', { n: 5 }, { context: null })
  await documents.update('k', (old) => ({ n: old!.n + 1 }))
  t.like(await documents.versions('k'), { versions: { length: 1, 0: { value: { n: 6 } } } })
})

test.serial('the result of return: true is empty if the document is gone by then', async (t) => {
  const { documents } = await relayed(async (fields) => {
    if (fields.op === 'get') await askNode({ op: 'delete', bucket: fields.bucket, key: fields.key })
    return askNode({ ...fields, return: undefined })
  })
  const { found, value, context } = await documents.change('k', MILK, { return: true })
  t.deepEqual([found, value, typeof context], [true, {}, 'string'])
})

test.serial('a refused change fails alone, and the others count once', async (t) => {
  const { documents, sent } = await relayed()
  const deep = times(40, () => 0).reduce((inner: object) => ({ inner }), {})
  const refused: Record<number, [Change<Record<string, unknown>>, string]> = {
    50: [{ increment: { n: 1, text: 1 } }, 'WRONG_TYPE'],
    120: [{ increment: { n: 1, m: 'one' as never } }, 'BAD_PARAM'],
    121: [{ increment: { n: 1 }, set: { deep } }, 'TOO_LARGE'],
  }
  await documents.change('k', { set: { text: 'a' } })
  const calls = times(200, (at) => documents.change('k', refused[at]?.[0] ?? { increment: { n: 1 } }))
  t.deepEqual(
    await outcomes(calls),
    times(200, (at) => refused[at]?.[1] ?? 'ok'),
  )
  t.deepEqual((await documents.get('k')).value, { n: 197, text: 'a' })
  t.true(sent.length < 60, `${sent.length} writes`)
})

test.serial('changes with other options share no write', async (t) => {
  const { documents, sent } = await relayed()
  const options = [
    {},
    {},
    {},
    { w: 1 },
    { ttlMs: HOUR_MS },
    { return: true },
    { return: true, timeoutMs: 600_000 },
  ]
  await Promise.all(options.map((one) => documents.change('k', MILK, one)))
  t.deepEqual(
    sent.map(({ value }) => JSON.parse(Buffer.from(value as Uint8Array).toString()).increment.items.milk),
    [1, 2, 1, 1, 1, 1],
  )
})

test.serial('changes, sets, updates, deletes and reads of a key keep the order of their calls', async (t) => {
  const documents = db.documents<{ n: number }>(await newBucket())
  const orders = times(5 ** 4, (number) => number.toString(5).padStart(4, '0'))
  const check = async (key: string): Promise<void> => {
    let n: number | undefined
    const calls = [...key].map((kind, at) => {
      n = [(n ?? 0) + 1, 10 * at, (n ?? 1) * 2, undefined, n][Number(kind)]
      const wanted = n
      if (kind === '0') return documents.change(key, { increment: { n: 1 } })
      if (kind === '1') return documents.set(key, { n: 10 * at })
      if (kind === '2') return documents.update(key, (old = { n: 1 }) => ({ n: old.n * 2 }))
      if (kind === '3') return documents.delete(key)
      return documents.get(key).then(({ value }) => t.is(value?.n, wanted, key))
    })
    await Promise.all(calls)
    t.is((await documents.get(key)).value?.n, n, key)
  }
  await Promise.all(orders.filter((order) => order.includes('0')).map(check))
})

test.serial('a change is sent as it was when it was called, and not after its abort', async (t) => {
  const { documents } = await relayed()
  const aborter = new AbortController()
  const change = { increment: { n: 1 } }
  const calls = [1, 10, 100].map((n) => {
    change.increment.n = n
    return documents.change('k', change, n === 10 ? { signal: aborter.signal } : {})
  })
  aborter.abort(new Error('aborted'))
  t.deepEqual(await outcomes(calls), ['ok', 'aborted', 'ok'])
  t.deepEqual((await documents.get('k')).value, { n: 101 })
})

/** The first attempt is applied and its answer lost. Before the repeat, another client makes `between` changes. */
async function repeatedAfter(between: number) {
  const { documents, name, sent } = await relayed(async (fields, count) => {
    const reply = await askNode(fields)
    if (fields.op !== 'change' || count > 1) return reply
    for (let left = between; left > 0; left--) await node.documents(name).change('k', { increment: { n: 1 } })
    return LOST
  })
  const error = await documents.change('k', { increment: { n: 1_000 } }).catch((error: RotundaError) => error)
  return { error, sent, n: (await documents.get('k')).value?.n }
}

test.serial('a change whose answer is lost is repeated, and counts once after 255 others', async (t) => {
  const { error, sent, n } = await repeatedAfter(limits.documentOperations - 1)
  t.deepEqual([error, n], [{}, 1_255])
  t.deepEqual(
    sent.map(({ age }) => typeof age),
    ['undefined', 'number'],
  )
})

test.serial(
  'a repeat that the document can no longer recognise is indeterminate, and does not count twice',
  async (t) => {
    const { error, n } = await repeatedAfter(600)
    t.like(error, { code: 'REPEAT_TOO_LATE', isIndeterminate: true, isRetryable: false })
    t.is(n, 1_600)
  },
)

test.serial('a repeat after another client has put what it read is indeterminate', async (t) => {
  const { documents, name } = await relayed(async (fields, count) => {
    const reply = await askNode(fields)
    if (fields.op !== 'change' || count > 1) return reply
    await node.bucket<object>(name).update('k', (read) => ({ ...read, note: 'a' }))
    return LOST
  })
  t.like(await rejection(documents.change('k', MILK)), { code: 'REPEAT_TOO_LATE', isIndeterminate: true })
  t.deepEqual((await documents.get('k')).value, { items: { milk: 1 }, note: 'a' })
})

test.serial('a shared write that may have happened is not sent again in parts', async (t) => {
  const refusal = { status: 'error', code: 'WRONG_TYPE', message: 'refused', written: 'no' }
  const { documents, sent } = await relayed(
    async (fields, count) => [await askNode(fields), LOST][count - 1] ?? refusal,
  )
  const [, ...shared] = times(3, () => documents.change('k', MILK))
  for (const error of await Promise.all(shared.map(rejection))) t.true(error.isIndeterminate)
  t.is(sent.length, 3)
})

test.serial('by HTTP, a repeat has the same name, and an age', async (t) => {
  const urls: string[] = []
  const fetch: typeof nodePlatform.fetch = async (url, init) => {
    const response = await nodePlatform.fetch(url, init)
    if (urls.push(String(url)) === 1) throw new Error('lost')
    return response
  }
  const carts = openedOn(t, { fetch }, node.url, { transport: 'http' }).documents<Cart>(await newBucket())
  t.is((await carts.change('k', MILK, { return: true })).value?.items.milk, 1)
  t.deepEqual(
    urls.map((url) => /\bage=\d+/.test(url)),
    [false, true],
  )
})

test.serial('return: true reads the document if the answer of the node lacks it', async (t) => {
  let refusesReads = false
  const { documents } = await relayed(async (fields) =>
    refusesReads && fields.op === 'get'
      ? { status: 'error', code: 'FORBIDDEN', message: 'no reads' }
      : askNode({ ...fields, return: undefined }),
  )
  t.deepEqual((await documents.change('k', MILK, { return: true })).value, { items: { milk: 1 } })
  refusesReads = true
  t.like(await rejection(documents.change('k', MILK, { return: true })), {
    message: 'the change was applied, and then: no reads',
    isIndeterminate: true,
  })
})

test.serial('a condition is refused where it would have no effect', async (t) => {
  const put = { op: 'put', bucket: 'b', key: 'k', value: 'v', ifUnchanged: true }
  t.like(await askNode({ ...put, replace: true }), { code: 'BAD_PARAM' })
  for (const [method, path, value] of [
    ['PUT', 'kv/b/k?replace=true', 'true'],
    ['PUT', 'kv/b/k', 'yes'],
    ['DELETE', 'kv/b/k', 'true'],
    ['PATCH', 'kv/b/k?ttl=5', 'true'],
    ['PUT', 'atomic/b/k?unconditional=true', 'true'],
  ] as const) {
    const answer = await fetchWrite(`${node.url}/v1/${path}`, {
      method,
      headers: { 'Rotunda-If-Unchanged': value },
    })
    t.regex(await answer.text(), /BAD_PARAM.*(If-Unchanged|condition)/, `${method} ${path}`)
  }
})

test.serial('an exact update that must be a put keeps a change since its read', async (t) => {
  const name = await newBucket()
  let change: unknown
  await db.documents(name).set('k', { n: 1 })
  await db.documents(name).update('k', async (old) => {
    change ??= node.documents(name).change('k', { increment: { n: 1 } })
    await change
    return { ...old, list: times(30_000, () => 0) }
  })
  t.like((await db.documents(name).get('k')).value, { n: 2, list: { length: 30_000 } })
})

test.serial('a malformed change is refused before anything is sent', async (t) => {
  const { documents, sent } = await relayed()
  for (const change of [undefined, [], () => {}, { inc: { n: 1 } }, { set: 5 }, { add: ['a'] }])
    await t.throwsAsync(documents.change('k', change as never), { name: 'TypeError', code: 'BAD_PARAM' })
  await t.throwsAsync(documents.change('k', { set: { at: new Date() } }), {
    code: 'CODEC',
    message: /set\.at/,
  })
  await t.throwsAsync(documents.change('k', { increment: { n: Number.NaN } }), { code: 'CODEC' })
  await t.throwsAsync(documents.change('k', MILK, { ttl: 5 } as never), { message: /ttlMs/ })
  t.throws(() => db.documents('b', { codec: 'text' } as never), { message: /documents are JSON/ })
  t.deepEqual(sent, [])
})

const STALE: Reply = { status: 'error', code: 'STALE_READ', message: 'stale', written: 'no' }

/** Buckets whose reads find `{}` at once, and whose writes get these answers. The last one is repeated. */
function answering(...answers: Reply[]) {
  const read = {
    status: 'value',
    context: 'c',
    versions: [{ value: Buffer.from('{}'), contentType: 'application/json' }],
  }
  const sent: Fields[] = []
  const targets = new LocalTargets((fields, answer) => {
    const reply = fields.op === 'get' ? read : (answers[sent.push(fields) - 1] ?? answers.at(-1)!)
    queueMicrotask(() => answer(reply))
  })
  const client = new Client(nodePlatform, targets, { timeoutMs: 60_000 })
  return {
    sent,
    documents: client.documents('b'),
    bucket: client.bucket<object>('b'),
  }
}

for (const kind of ['documents', 'bucket'] as 'bucket'[]) {
  test.serial(`${kind}: an update that never gets through times out, and names the cause`, async (t) => {
    const error = await rejection(answering(STALE)[kind].update('k', () => ({ n: 1 }), { timeoutMs: 1_000 }))
    t.is(error.code, 'TIMEOUT')
    t.regex(error.message, /kept changing.*writes its own key.*rerun: false; a change/)
  })

  test.serial(`${kind}: an update without a majority names the writes that need none`, async (t) => {
    const unmet = answering({ ...STALE, code: 'QUORUM_UNMET' })[kind]
    const error = await rejection(unmet.update('k', () => ({ n: 1 }), { timeoutMs: 300 }))
    t.like(error, { code: 'QUORUM_UNMET', isIndeterminate: false })
    t.regex(error.message, /needs a majority.*rerun: false; a change/)
  })

  test.serial(`${kind}: an update does not run again while an attempt may still be applied`, async (t) => {
    let runs = 0
    const error = await rejection(answering(LOST, STALE)[kind].update('k', () => ({ n: ++runs })))
    t.deepEqual([error.code, error.isIndeterminate, runs], ['TIMEOUT', true, 1])
  })
}

test.serial('an update whose time went to one slow run does not blame other writes', async (t) => {
  const slowly = () => sleep(1_600, { n: 1 })
  const error = await rejection(answering(STALE).documents.update('k', slowly, { timeoutMs: 3_000 }))
  t.regex(error.message, /the last run took \d+ ms, so a node or the function is slow; nothing was written/)
})

test.serial('an update that runs again holds only its last draft', async (t) => {
  // Together the drafts are more than a client may hold.
  const { bucket } = answering(...times(9, () => STALE), { status: 'written', context: 'c' })
  const update = bucket.update('k', () => ({ text: 'x'.repeat(32 * 2 ** 20) }))
  await t.notThrowsAsync(update)
})

test.serial('the result of a change is marked as sloppy, and can be passed on as void', async (t) => {
  const changed = answering({ status: 'written', sloppy: true }).documents.change('k', MILK)
  t.true((await (changed satisfies Promise<void>)).sloppy)
})
