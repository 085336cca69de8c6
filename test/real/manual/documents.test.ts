/** What docs/develop/documents.md promises. */
import test from 'ava'
import type { Documents, SiblingsError } from '../../../src/client/node.js'
import { rejection } from '../client/client-world.js'
import { cut, db, HOUR_MS, heal, hoursLeft, n1, n3, sides, times } from './cluster.js'
import { all, CODE, load, naive, scoped } from './recipes.js'

interface Cart {
  items?: Record<string, number>
  labels?: string[]
  note?: string | null
  address?: { city: string; street?: string | null }
}

const ALONE = { w: 1 } as const
const FULL: Cart = { items: { television: 1 }, labels: ['gift'], note: 'knock' }
const GUM = { increment: { items: { gum: 1 } } }
const carts = db.documents<Cart>('carts')
const [most, lone] = sides((client) => client.documents<Cart>('carts'))

/** The cart after both sides of a partition have written to a full one. */
async function afterPartition(key: string, writes: (key: string) => Promise<unknown>[]) {
  await most.change(
    key,
    { increment: { items: { television: 1 } }, add: { labels: ['gift'] }, set: { note: 'knock' } },
    { w: 'all', ttlMs: HOUR_MS },
  )
  cut('n3')
  await Promise.all(writes(key))
  await heal()
  return await carts.get(key, { r: 'all' })
}

/** An update that merges, through n1, whose function is still running while `meanwhile` writes through n3. */
async function updateBeside(
  key: string,
  change: (cart: Cart) => Cart,
  meanwhile: (other: Documents<Cart>) => Promise<unknown>,
) {
  let runs = 0
  await most.update(
    key,
    async (cart = {}) => {
      if (++runs > 1) throw new Error('the function ran twice')
      await meanwhile(lone)
      return change(cart)
    },
    { rerun: false },
  )
  return await carts.get(key, { r: 'all' })
}

test.serial('a first change creates the document, and return: true shows the result', async (t) => {
  const read = await carts.change('new', { ...GUM, add: { labels: ['gift'] } }, { return: true })
  t.deepEqual(read.value, { items: { gum: 1 }, labels: ['gift'] })
})

test.serial('a change is applied whole or not at all', async (t) => {
  await carts.set('whole', FULL)
  const error = await rejection(
    carts.change('whole', { set: { labels: [] }, increment: { note: 1 as never } }),
  )
  t.like(error, { code: 'WRONG_TYPE', isIndeterminate: false })
  t.deepEqual((await carts.get('whole')).value, FULL)
})

test.serial('replace gives a field exactly its value, with null as a value', async (t) => {
  await carts.set('replaced', { ...FULL, address: { city: 'Ulm', street: 'Elm' } })
  await carts.change('replaced', { replace: { address: { city: 'Bonn' }, note: null, items: {} }, ...GUM })
  const wanted = { address: { city: 'Bonn' }, note: null, items: { gum: 1 }, labels: ['gift'] }
  t.deepEqual((await carts.get('replaced')).value, wanted)
})

test.serial('concurrent increments through different nodes all count', async (t) => {
  await times(300, (n) => [most, lone, carts][n % 3]!.change('counted', GUM))
  t.is((await carts.get('counted')).value?.items?.gum, 300)
})

test.serial(
  'changes on both sides of a partition all take effect, and an add beats a concurrent remove',
  async (t) => {
    const { value } = await afterPartition('both', (key) => [
      most.change(key, { ...GUM, remove: { labels: ['gift'] }, set: { note: null } }),
      lone.change(key, { ...GUM, add: { labels: ['gift'] } }, ALONE),
    ])
    t.deepEqual(value, { items: { television: 1, gum: 2 }, labels: ['gift'] })
  },
)

const EMPTYING: Record<string, (key: string) => Promise<unknown>> = {
  delete: (key) => most.delete(key),
  deleteMany: (key) => most.deleteMany([key]),
  clear: (key) => most.clear({ prefix: key }),
  'set(key, {})': (key) => most.set(key, {}),
  setMany: (key) => most.setMany([[key, {}]]),
  update: (key) => most.update(key, () => ({})),
}

test.serial(
  'what delete, clear, set or update removed stays gone, and a concurrent change stays',
  async (t) => {
    const keys = Object.keys(EMPTYING).map((name) => `${name}/`)
    for (const key of keys) await most.set(key, FULL, { w: 'all' })
    cut('n3')
    await Promise.all(
      Object.values(EMPTYING).flatMap((empty, n) => [empty(keys[n]!), lone.change(keys[n]!, GUM, ALONE)]),
    )
    await heal()
    for (const key of keys) t.deepEqual((await carts.get(key)).value, { items: { gum: 1 } }, key)
  },
)

test.serial('across a partition a delete wins over an update, and one of two sets stays whole', async (t) => {
  for (const key of ['erased', 'created again', 'set twice']) await most.set(key, FULL, { w: 'all' })
  cut('n3')
  for (const key of ['erased', 'created again']) {
    await most.delete(key)
    await lone.update(key, (cart) => ({ ...cart, address: { city: 'Ulm' } }), { ...ALONE, r: 1 })
  }
  await most.change('created again', GUM)
  await most.set('set twice', { note: 'first' })
  await lone.set('set twice', { labels: ['second'] }, ALONE)
  await heal()
  t.false((await carts.get('erased', { r: 'all' })).found)
  t.deepEqual((await carts.get('created again', { r: 'all' })).value, { items: { gum: 1 } })
  t.is(Object.keys((await carts.get('set twice', { r: 'all' })).value!).length, 1)
})

test.serial(
  'the recipe for devices mixes no configurations and revives no device, unlike a naive one',
  async (t) => {
    const play = async (prefix: string, code: string) => {
      const bucket = `${prefix}fleet`
      const near = load(scoped(n1, prefix), code)
      const far = load(scoped(n3, prefix), code.replaceAll('{ create:', '{ w: 1, create:'))
      const keys = ['kept/1', 'kept/removed', 'erased/1']
      for (const key of keys) await near.addDevice(key, 'hall')
      for (const key of keys) await db.documents(bucket).change(key, {}, { w: 'all' })
      cut('n3')
      await near.configureDevice('kept/1', { seconds: 5 })
      await far.configureDevice('kept/1', { above: 9 })
      await near.removeDevice('kept/removed')
      await near.removeDevicesOf('erased')
      for (const key of keys) await far.reportState(key, { celsius: 21 })
      await heal()
      const answers = await Promise.all(keys.map((key) => near.reportState(key, { celsius: 22 })))
      return {
        settings: answers.map((desired) => desired && Object.keys(desired).length),
        devices: (await all(db.documents(bucket).keys())).length,
      }
    }
    t.deepEqual(await play('careful-', CODE), { settings: [1, undefined, undefined], devices: 1 })
    const careless = naive('create: false', 'create: true').replace('replace: { desired', 'set: { desired')
    t.deepEqual(await play('naive-', careless), { settings: [2, 0, 0], devices: 3 })
  },
)

test.serial('a touch beside a change keeps the later expiry, and the content', async (t) => {
  const read = await afterPartition('touched', (key) => [
    most.touch(key, { ttlMs: 5 * HOUR_MS }),
    lone.change(key, GUM, ALONE),
  ])
  t.deepEqual([read.value, hoursLeft(read)], [{ ...FULL, items: { television: 1, gum: 1 } }, 5])
})

test.serial('set gives the expiry of a new value, and update keeps the one that is there', async (t) => {
  await carts.set('expiry', FULL, { ttlMs: HOUR_MS })
  const touch = (other: Documents<Cart>) => other.touch('expiry', { ttlMs: 3 * HOUR_MS })
  t.is(hoursLeft(await updateBeside('expiry', (cart) => ({ ...cart, note: 'ring' }), touch)), 3)
  await carts.update('expiry', (cart = {}) => cart, { ttlMs: 2 * HOUR_MS })
  t.is(hoursLeft(await carts.get('expiry')), 2)
  await carts.set('expiry', {})
  t.is(hoursLeft(await carts.get('expiry')), undefined)
})

test.serial('an update keeps changes of other fields that its function never saw', async (t) => {
  await carts.set('other fields', FULL)
  const { value } = await updateBeside(
    'other fields',
    (cart) => ({ ...cart, note: 'ring' }),
    (other) => other.change('other fields', { ...GUM, remove: { labels: ['gift'] } }),
  )
  t.deepEqual(value, { items: { television: 1, gum: 1 }, labels: [], note: 'ring' })
})

test.serial(
  'an update keeps increments and members that its function never saw, and counts none twice',
  async (t) => {
    await carts.change('same fields', { increment: { items: { gum: 5 } }, add: { labels: ['a'] } })
    const { value } = await updateBeside(
      'same fields',
      ({ items, labels }) => ({ items: { gum: 2 * items!.gum! }, labels: [...labels!, 'b'] }),
      (other) => other.change('same fields', { ...GUM, add: { labels: ['c'] } }),
    )
    t.deepEqual([value?.items, value?.labels?.toSorted()], [{ gum: 11 }, ['a', 'b', 'c']])
  },
)

test.serial('two updates that write the same number give that number', async (t) => {
  await carts.set('twice', { items: { gum: 1 } })
  const oneLess = ({ items }: Cart = {}): Cart => ({ items: { gum: items!.gum! - 1 } })
  const { value } = await updateBeside('twice', oneLess, (other) => other.update('twice', oneLess))
  t.deepEqual(value, { items: { gum: 0 } })
})

test.serial('a put beside a document is a sibling, and the error says that set ends it', async (t) => {
  await carts.change('put', GUM)
  await carts.put('put', FULL, { context: null })
  const error = (await rejection(carts.get('put'))) as SiblingsError<Cart>
  t.like(error, { code: 'SIBLINGS', versions: { length: 2 } })
  t.regex(error.message, /a put.*write it with set/)
  await carts.set('put', FULL)
  t.deepEqual((await carts.get('put')).value, FULL)
})

test.serial('reads and writes keep integers beyond 2^53 as they are', async (t) => {
  const texts = db.bucket<string>('carts', { codec: 'text' })
  const ids = db.documents<{ ids: (number | bigint)[]; n: number }>('carts')
  const id = 1234567890123456789n
  await texts.set('ids', `{"ids":[${id}],"n":1}`)
  await ids.set('ids', (await ids.get('ids')).value!)
  await ids.update('ids', (old) => ({ n: 2, ids: [...old!.ids, id + 1n, id + 2n] }))
  await Promise.all([id + 1n, id + 3n].map((gone) => ids.change('ids', { remove: { ids: [gone] } })))
  t.deepEqual((await ids.get('ids')).value?.ids, [id, id + 2n])
  t.is((await texts.get('ids')).value, `{"ids":[${id},${id + 2n}],"n":2}`)
})
