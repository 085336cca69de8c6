/** The samples and the tables of docs/start/concepts.md, and the samples of docs/develop/keys.md. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { type Database, newest } from '../../../src/client/node.js'
import { ROOT } from '../../house/repository.js'
import { db, n1, n3 } from './cluster.js'

/** Runs all samples of a page as one program, followed by `more`. Returns the arguments of each `console.log`. */
async function printedBy(page: string, more = ''): Promise<unknown[][]> {
  const text = readFileSync(join(ROOT, 'docs', page), 'utf8')
  const samples = Array.from(text.matchAll(/```js\n(.*?)```/gs), ([, code]) => code).join('\n')
  const program = `export default async (db, console) => {\n${samples}\n${more}\n}`
  const { default: run } = await import(`data:text/javascript,${encodeURIComponent(program)}`)
  const printed: unknown[][] = []
  await run(db, { log: (...values: unknown[]) => printed.push(values) })
  return printed
}

test.serial(
  'two writes with one context are siblings, and a write that has read both replaces them',
  async (t) => {
    t.deepEqual(await printedBy('start/concepts.md'), [[2], [['milk', 'eggs', 'bread']]])
  },
)

type Counter = { n: number }

const KINDS = [
  ['a plain value', 7, (client: Database) => client.bucket<Counter>('exact')],
  [
    'a plain value with a merge',
    7,
    (client: Database) => client.bucket<Counter>('values', { merge: newest }),
  ],
  [
    'a plain value with a merge and rerun: false',
    6,
    (client: Database) => client.bucket<Counter>('siblings', { merge: newest, rerun: false }),
  ],
  ['a document', 7, (client: Database) => client.documents<Counter>('documents')],
  [
    'a document with rerun: false',
    6,
    (client: Database) => client.documents<Counter>('merged', { rerun: false }),
  ],
  ['an atomic key', 7, (client: Database) => client.atomic<Counter>('atomic')],
] as const

for (const [kind, end, bucketOf] of KINDS)
  test.serial(`two updates of ${kind} that both read 5 end as ${end}`, async (t) => {
    await bucketOf(db).set('counter', { n: 5 })
    let other: Promise<unknown> | undefined
    await bucketOf(n1).update('counter', async (old) => {
      other ??= bucketOf(n3).update('counter', (same) => ({ n: same!.n + 1 }))
      await other
      return { n: old!.n + 1 }
    })
    t.deepEqual((await bucketOf(db).get('counter')).value, { n: end })
  })

test.serial('the call set replaces the whole value, and the operator set keeps other fields', async (t) => {
  const documents = db.documents<{ a: number; b?: number }>('set-documents')
  for (const bucket of [db.bucket('set'), db.atomic('set'), documents]) {
    await bucket.set('key', { a: 1, b: 1 })
    await bucket.set('key', { a: 2 })
    t.deepEqual((await bucket.get('key')).value, { a: 2 })
  }
  await documents.set('key', { a: 1, b: 1 })
  await documents.change('key', { set: { a: 2 } })
  t.deepEqual((await documents.get('key')).value, { a: 2, b: 1 })
})

for (const count of [0, 3, 20, 21])
  test.serial(`the pages of ${count} orders show each once, newest first`, async (t) => {
    const user = `user${count}`
    const totals = Array.from({ length: count }, (_, index) => count - index)
    const printed = await printedBy(
      'develop/keys.md',
      `const user = '${user}'
      await Promise.all(${JSON.stringify(totals)}.map((total) =>
        saveWithPointer({ user, total, id: user + '-' + total, placedAt: new Date(Date.UTC(2026, 10, total)).toISOString() })))
      await printOrders(user)
      console.log('in November', await countNovember(user))
      console.log('by id', (await findById(user + '-2'))?.total)`,
    )
    t.deepEqual(
      printed.map(([, number]) => number),
      [...totals, count, count > 0 ? 2 : undefined],
    )
  })
