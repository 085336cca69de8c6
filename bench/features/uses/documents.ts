/** Documents, beside plain values with the same JSON. Each lane has its own key, so no two calls share a write. */
import { deepEqual, equal } from 'node:assert/strict'
import { z } from 'zod'
import { type Item, keyOf, LANES, type Stage, times, type Use } from './use.js'

type Fields = Record<string, Item>
type List = { items: Item[] }

const fieldsOf = (count: number): Fields =>
  Object.fromEntries(times(count, (i) => [`field${i}`, i % 2 ? i : `text ${i}`]))

/** The same value in a bucket of each kind. */
async function twins<Value extends Fields | List>({ db, name }: Stage, value: Value) {
  const [plain, documents] = [db.bucket<Value>(`${name}-plain`), db.documents<Fields>(name)]
  const entries = times(LANES, (lane): [string, Value] => [keyOf(lane), value])
  await plain.setMany(entries)
  await documents.setMany(entries as [string, Fields][])
  return { plain, documents }
}

function besideSet(call: string, write: Write): Use {
  return {
    text: [`\`${call}\` of a document with # fields`, 'a plain `set`'],
    size: 1_000,
    async prepare(stage, size) {
      const value = fieldsOf(size)
      const { plain, documents } = await twins(stage, value)
      return {
        use: {
          run: (turn, lane) => write(documents, keyOf(lane), value, { [`field${turn % size}`]: -turn - 1 }),
        },
        baseline: { run: (_, lane) => plain.set(keyOf(lane), value) },
      }
    },
  }
}

type Documents = Awaited<ReturnType<typeof twins>>['documents']
type Write = (documents: Documents, key: string, value: Fields, edit: Fields) => Promise<unknown>

/** Lists that `update` has appended to. */
async function lists(stage: Stage, size: number) {
  const { db, name, item } = stage
  const { plain } = await twins(stage, { items: times(size, item) })
  const documents = db.documents<List>(name)
  const append = (bucket: Pick<typeof plain, 'update'>) => (turn: number, lane: number) =>
    bucket.update(keyOf(lane), (list) => ({ items: [...list!.items.slice(1), item(size + turn)] }))
  for (const bucket of [plain, documents]) await Promise.all(times(LANES, (lane) => append(bucket)(-1, lane)))
  return { plain, documents, append }
}

export const DOCUMENTS: Record<string, Use> = {
  'document-get': {
    text: ['`get` of a document with # fields', 'a plain `get`'],
    size: 1_000,
    async prepare(stage, size) {
      const value = fieldsOf(size)
      const { plain, documents } = await twins(stage, value)
      return {
        use: { run: (_, lane) => documents.get(keyOf(lane)) },
        baseline: { run: (_, lane) => plain.get(keyOf(lane)) },
        check: async () => deepEqual((await documents.get(keyOf(0))).value, value),
      }
    },
  },
  'document-change': besideSet('change', (documents, key, _, edit) => documents.change(key, { set: edit })),
  'document-set': besideSet('set', (documents, key, value, edit) =>
    documents.set(key, { ...value, ...edit }),
  ),
  'document-update': besideSet('update', (documents, key, _, edit) =>
    documents.update(key, (value) => ({ ...value, ...edit })),
  ),
  'list-get': {
    text: ['`get` of a list of # that was appended to', 'a plain `get`'],
    size: 1_000,
    async prepare(stage, size) {
      const { plain, documents } = await lists(stage, size)
      const get = (bucket: typeof plain | typeof documents) => async (_: number, lane: number) =>
        equal((await bucket.get(keyOf(lane))).value!.items.length, size)
      return { use: { run: get(documents) }, baseline: { run: get(plain) } }
    },
  },
  'list-append': {
    text: ['`update` that appends to a list of #', 'the same on a plain key'],
    size: 1_000,
    async prepare(stage, size) {
      const { plain, documents, append } = await lists(stage, size)
      return {
        use: { run: append(documents) },
        baseline: { run: append(plain) },
        check: async () => equal((await documents.get(keyOf(0))).value!.items.length, size),
      }
    },
  },
  'schema-change': {
    text: ['`change` through a schema of # fields', 'the same without a schema'],
    size: 25,
    async prepare(stage, size) {
      const value = { ...fieldsOf(size), n: 0 }
      const types = Object.entries(value).map(([name, item]) => [
        name,
        typeof item === 'string' ? z.string() : z.number(),
      ])
      const { documents } = await twins(stage, value)
      const checked = stage.db.documents(`${stage.name}-checked`, {
        schema: z.object(Object.fromEntries(types)),
      })
      await checked.setMany(times(LANES, (lane) => [keyOf(lane), value]))
      const change = { increment: { n: 1 } }
      return {
        use: { run: (_, lane) => checked.change(keyOf(lane), change) },
        baseline: { run: (_, lane) => documents.change(keyOf(lane), change) },
      }
    },
  },
  'indexed-change': {
    text: ['`change` beside # indexed terms', 'the same beside 10'],
    size: 1_000,
    mostSize: 1_000,
    async prepare({ db, name }, size) {
      const jobOf = async (bucket: string, terms: number) => {
        const documents = db.documents<{ tags: string[]; n: number }>(bucket)
        await documents.index('tags').create()
        const value = { tags: times(terms, (i) => `tag-${i}`), n: 0 }
        await documents.setMany(times(LANES, (lane) => [keyOf(lane), value]))
        return { run: (_: number, lane: number) => documents.change(keyOf(lane), { increment: { n: 1 } }) }
      }
      return { use: await jobOf(name, size), baseline: await jobOf(`${name}-few`, 10) }
    },
  },
}
