/** The types of the client. The compiler is the test: these functions never run, and an expected error that is missing fails the build. */
import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import {
  type AtomicOutcome,
  type Bucket,
  type Change,
  type Client,
  type Database,
  type Documents,
  maximum,
  perField,
  type Read,
  type Schema,
  union,
} from '../../../src/client/node.js'
import type { StartedNode } from '../../../src/index.js'
import type { TestCluster, TestNode } from '../../../src/testing/index.js'

interface Cart {
  items?: Record<string, number>
  labels?: string[]
  note?: string | null
  address?: { street: string; floor: number; doors?: string[] }
}

function compiles(title: string, program: (db: Database) => unknown): void {
  test(title, (t) => t.is(typeof program, 'function'))
}

compiles('a client, a node, a test cluster and its nodes are each a Database', () => {
  return (...all: [Client, StartedNode, TestCluster, TestNode]): Database[] => all
})

compiles('perField takes the ready-made merges for optional fields', (db) => [
  db.documents<Cart>('carts', { merge: perField<Cart>({ labels: union }) }),
  db.bucket<Cart>('carts', {
    merge: perField({ labels: union, address: perField({ doors: union, floor: maximum }) }),
  }),
  perField<Cart>({ labels: (lists: (string[] | undefined)[]) => lists[0] }),
  // @ts-expect-error: a text is no list
  perField<Cart>({ note: union }),
])

compiles('the result of return: true has a value', async (db) => {
  const read = await db.documents<Cart>('carts').change('k', {}, { return: true })
  return [read.value satisfies Cart, read.context satisfies string, read satisfies Read<Cart>]
})

compiles('a refused create has a value and a version', async (db) => {
  const claim = await db.atomic<string>('names').create('k', 'ada')
  if (claim.written) return claim satisfies AtomicOutcome<string>
  return [claim.value satisfies string, claim.version satisfies number, claim satisfies AtomicOutcome<string>]
})

compiles('replace takes whole values of fields', (): Change<Cart>[] => [
  { replace: { address: { street: 'Elm', floor: 1 }, note: null, items: {} } },
  // @ts-expect-error: a part of the value is missing
  { replace: { address: { street: 'Elm' } } },
  // @ts-expect-error: null would be stored, and the type has none
  { replace: { labels: null } },
  // @ts-expect-error: no such field
  { replace: { nte: 'a' } },
])

compiles('increment takes numbers only, and add and remove take arrays only', (): Change<Cart>[] => [
  { increment: { items: { milk: 1 }, address: { floor: -1 } }, add: { labels: ['gift'] } },
  { set: { note: null, items: { milk: null }, address: { street: 'Elm' }, labels: [] } },
  { remove: { labels: ['a'] } },
  // @ts-expect-error: a text
  { increment: { note: 1 } },
  // @ts-expect-error: a text within an optional object
  { increment: { address: { street: 1 } } },
  // @ts-expect-error: an array
  { increment: { labels: 1 } },
  // @ts-expect-error: an object
  { increment: { items: 1 } },
  // @ts-expect-error: an amount that is no number
  { increment: { items: { milk: '1' } } },
  // @ts-expect-error: a number
  { add: { items: { milk: [1] } } },
  // @ts-expect-error: a text
  { remove: { note: ['a'] } },
  // @ts-expect-error: an object
  { add: { address: ['a'] } },
  // @ts-expect-error: a member of another type
  { add: { labels: [1] } },
  // @ts-expect-error: a member without its array
  { add: { labels: 'gift' } },
  // @ts-expect-error: a value of another type
  { set: { note: 1 } },
  // @ts-expect-error: no such field
  { set: { nte: 'a' } },
])

compiles('an untyped document takes any field', (): Change<Record<string, unknown>>[] => [
  { increment: { a: { b: 1 } }, add: { c: { d: [{}] } }, set: { e: [null] }, replace: { f: null } },
  // @ts-expect-error: an amount that is no number
  { increment: { a: { b: 'c' } } },
])

interface Order {
  total?: number
  at?: Date
  steps?: { at: Date }[]
  id?: bigint
}

compiles('no Date or bigint can be written to a document, or read from one', async (db) => {
  const orders = db.documents<Order>('orders')
  const at = new Date()
  await orders.change('k', { increment: { total: 1 }, set: { at: null } })
  await orders.set('k', { total: 1, steps: [] })
  // @ts-expect-error: a Date
  await orders.change('k', { set: { at } })
  // @ts-expect-error: a Date
  await orders.change('k', { replace: { at } })
  // @ts-expect-error: a Date in a member
  await orders.change('k', { add: { steps: [{ at }] } })
  // @ts-expect-error: a Date
  await orders.set('k', { at })
  // @ts-expect-error: a Date
  await orders.update('k', (order) => ({ ...order, at }))
  // @ts-expect-error: a bigint
  await orders.put('k', { id: 1n }, { context: null })
  // @ts-expect-error: JSON gives no Date
  ;(await orders.get('k')).value?.at?.getTime()
})

compiles('a schema may make a Date of what it reads', (db) => async (schema: Schema<Order>) => {
  const orders = db.documents('orders', { schema })
  ;(await orders.get('k')).value?.at?.getTime()
  await orders.change('k', { set: { at: new Date() } })
})

type Tree = string | Tree[] | { [name: string]: Tree }

compiles('generic, recursive and branded types of documents stay as they are', (db) => [
  <Document extends object>(value: Document): Bucket<Document> => {
    const documents: Documents<Document> = db.documents<Document>('any')
    void documents.set('k', value)
    return documents
  },
  <Tag extends string>(tag: Tag) =>
    db.documents<{ tags?: Tag[] }>('tags').change('k', { add: { tags: [tag] } }),
  db.documents<{ tree?: Tree }>('trees').set('k', { tree: [{ a: ['b'] }] }),
  (): Documents<{ id: string & { brand: 1 }; at: readonly [number, number] }> => db.documents('branded'),
  (): Documents<Cart> => db.documents<Cart>('carts'),
])

compiles('a field that may be a long integer is a number or a bigint', async (db) => {
  const users = db.documents<{ id: number | bigint }>('users')
  await users.change('k', { set: { id: 2n ** 60n } })
  return (await users.get('k')).value?.id satisfies number | bigint | undefined
})

const [Cents, Euros, Email] = [
  z.int().brand<'Cents'>(),
  z.int().brand<'Euros'>(),
  z.string().brand<'Email'>(),
]
const Priced = z.object({
  total: Cents,
  email: Email.optional(),
  paid: z.object({ parts: z.array(Cents), range: z.tuple([Cents, Euros]) }).optional(),
  more: z.json().optional(),
})

compiles('a branded field takes only its own brand', async (db) => {
  const [cents, euros] = [Cents.parse(5), Euros.parse(5)]
  const checked = db.documents('orders', { schema: Priced })
  const unchecked = db.documents<z.output<typeof Priced>>('orders')
  await checked.set('k', {
    total: 5,
    email: 'a@b',
    paid: { parts: [5, cents], range: [5, euros] },
    more: [{ a: 1 }],
  })
  await checked.change('k', { set: { total: 5 }, increment: { total: 1 }, add: { paid: { parts: [5] } } })
  await checked.update('k', (order) => ({ ...order, total: order!.total + 1 }))
  await unchecked.change('k', { set: { total: cents }, increment: { total: 1 } })
  // @ts-expect-error: a text
  await checked.change('k', { set: { total: 'free' } })
  // @ts-expect-error: a text
  await unchecked.change('k', { set: { total: 'free' } })
  // @ts-expect-error: a number
  await unchecked.change('k', { set: { email: 5 } })
  // @ts-expect-error: a text is no counter
  await unchecked.change('k', { increment: { email: 1 } })
  // @ts-expect-error: a number is no set
  await unchecked.change('k', { add: { total: [1] } })
  // @ts-expect-error: another brand
  await unchecked.change('k', { set: { total: euros } })
  // @ts-expect-error: another brand
  await checked.change('k', { set: { total: euros } })
  // @ts-expect-error: another brand
  await checked.change('k', { add: { paid: { parts: [euros] } } })
  // @ts-expect-error: another brand
  await checked.set('k', { total: euros })
  // @ts-expect-error: another brand
  await checked.set('k', { total: 5, paid: { parts: [], range: [euros, cents] } })
  // @ts-expect-error: another brand
  await checked.update('k', (order) => ({ ...order, total: euros }))
  // @ts-expect-error: another brand
  await db.bucket('prices', { schema: Cents }).set('k', euros)
  // @ts-expect-error: another brand
  await db.atomic('orders', { schema: Priced }).create('k', { total: euros })
  return checked satisfies Documents<z.output<typeof Priced>, z.input<typeof Priced>>
})

compiles('brands of Valibot are told apart too', async (db) => {
  const prices = db.bucket('prices', { schema: v.object({ total: v.pipe(v.number(), v.brand('Cents')) }) })
  await prices.set('k', { total: 5 })
  // @ts-expect-error: another brand
  await prices.set('k', { total: v.parse(v.pipe(v.number(), v.brand('Euros')), 5) })
})
