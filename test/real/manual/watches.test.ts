/** What docs/develop/watches.md and docs/develop/client.md promise of watches and mirrors. */
import { inspect } from 'node:util'
import test from 'ava'
import type { ClientEvent, Watch } from '../../../src/client/node.js'
import { connected, until } from '../client/client-world.js'
import { cluster, cut, db, heal, n1, n3, pause, sides, times } from './cluster.js'

/** The events up to the first that `isLast`, which is included. */
async function upTo<Event>(watch: Watch<Event>, isLast: (event: Event) => boolean): Promise<Event[]> {
  const events: Event[] = []
  do events.push((await watch.next()).value)
  while (!isLast(events.at(-1)!))
  return events
}

const isReady = ({ type }: { readonly type: string }): boolean => type === 'ready'

test.serial('a watch begins with restart, the keys of its prefix, and ready', async (t) => {
  await n1.bucket('begun').setMany(Object.entries({ 'a/1': 1, b: 2 }), { w: 'all' })
  const watch = n3.bucket('begun').watch({ prefix: 'a/' })
  t.like(await upTo(watch, isReady), [{ type: 'restart' }, { key: 'a/1', value: 1 }, { type: 'ready' }])
  await watch.return()
})

test.serial('a watch may skip states of a key, and gets to the newest', async (t) => {
  const watch = n3.bucket<number>('newest').watch({ key: 'k', initial: false })
  await upTo(watch, isReady)
  await times(50, (n) => n1.bucket('newest').set('k', n))
  t.like((await upTo(watch, (event) => event.type === 'change' && event.value === 49)).at(-1), { key: 'k' })
  await watch.return()
})

test.serial('a watch shows deleted and expired keys as not found', async (t) => {
  const numbers = db.bucket<number>('gone')
  await numbers.set('deleted', 1)
  const watch = numbers.watch()
  await upTo(watch, isReady)
  await numbers.delete('deleted')
  await numbers.set('expired', 1, { ttlMs: 100 })
  const gone = new Set<string>()
  for await (const event of watch)
    if (event.type === 'change' && !event.found && gone.add(event.key).size === 2) break
  t.deepEqual([...gone].sort(), ['deleted', 'expired'])
})

test.serial('a cursor goes on at another node, without a restart', async (t) => {
  const first = n1.bucket('cursor').watch()
  await upTo(first, isReady)
  await first.return()
  await db.bucket('cursor').set('missed', 1)
  const later = n3.bucket('cursor').watch({ cursor: first.cursor })
  const events = await upTo(later, ({ type }) => type === 'change' || type === 'restart')
  t.like(events.at(-1), { key: 'missed' })
  await later.return()
})

test.serial('a key that get would reject is an event, and the watch goes on', async (t) => {
  await cluster.conflict('rejected', 'k', [1, 2])
  const watch = db.bucket('rejected').watch()
  t.like((await upTo(watch, ({ type }) => type === 'error')).at(-1), { error: { code: 'SIBLINGS' } })
  await db.bucket('rejected').set('k', 3)
  t.like((await upTo(watch, (event) => 'value' in event && event.value === 3)).at(-1), { key: 'k' })
  await watch.return()
})

test.serial('a mirror is complete when it resolves, and follows writes and deletes', async (t) => {
  const [writer, reader] = sides((client) => client.bucket<number>('mirrored'))
  await writer.setMany(Object.entries({ a: 1, b: 2 }))
  await using mirror = await reader.mirror()
  t.deepEqual(Object.fromEntries(mirror), { a: 1, b: 2 })
  await Promise.all([writer.set('c', 3), writer.delete('a')])
  await until(() => mirror.has('c') && !mirror.has('a'))
})

test.serial('a mirror keeps its values during a partition, and catches up afterwards', async (t) => {
  const [writer, reader] = sides((client) => client.bucket<number>('partition'))
  await writer.set('k', 1, { w: 'all' })
  await using mirror = await reader.mirror()
  cut('n3')
  await writer.set('k', 2)
  t.is(mirror.get('k'), 1)
  await heal()
  await until(() => mirror.get('k') === 2 && mirror.isCurrent)
})

test.serial('a mirror with wait: false opens while no node answers, and fills later', async (t) => {
  await n1.bucket('away').set('k', 1)
  pause('n3')
  await using mirror = await n3.bucket('away').mirror({ wait: false })
  t.like(mirror, { isComplete: false, isCurrent: false, size: 0 })
  await heal()
  await until(() => mirror.isComplete)
  t.is(mirror.get('k'), 1)
})

test.serial(
  "the exception of a mirror's listener goes to onEvent, and the other listeners go on",
  async (t) => {
    const events: ClientEvent[] = []
    const flags = (await connected(t, cluster.urls, { onEvent: (event) => events.push(event) })).bucket(
      'flags',
    )
    await using mirror = await flags.mirror()
    const error = new Error('a bug')
    mirror.subscribe(() => {
      throw error
    })
    await Promise.all([new Promise(mirror.subscribe), flags.set('k', true)])
    t.deepEqual(
      events.filter(({ type }) => type === 'listener-failed'),
      [{ type: 'listener-failed', error }],
    )
    t.is(mirror.listenerError, error)
  },
)

test.serial("console.log shows a mirror's entries", async (t) => {
  await db.bucket('logged').set('milk', 2)
  await using mirror = await db.bucket('logged').mirror()
  t.is(inspect(mirror), "Map(1) { 'milk' => 2, isCurrent: true }")
})
