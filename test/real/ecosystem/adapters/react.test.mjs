/** `useMirror` in strict mode, on a real node. react-browser.test.mjs has the server, the compiler and the browser. */
import { createElement, StrictMode } from 'react'
import { create } from 'react-test-renderer'
import { newest, open } from 'rotunda-client/client'
import { useMirror } from 'rotunda-client/react'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { PATIENT, startedNode } from './node.mjs'

const node = await startedNode()
// React 19 calls its test renderer deprecated.
const complaints = vi.spyOn(console, 'error').mockImplementation(() => {})
afterAll(() => complaints.mockRestore())

/** A client, and the watches that it has begun. */
function client(options) {
  const db = open(node.url, { timeoutMs: 30_000, ...options })
  onTestFinished(() => db.close())
  const watch = vi.spyOn(db, 'watch')
  return {
    db,
    opened: () => watch.mock.calls.length,
    live: () => watch.mock.calls.filter(([, { signal }]) => !signal.aborted).length,
  }
}

function Probe({ use, prop, states }) {
  states.push(use(prop))
  return null
}

/** Mounts a component that calls `use(prop)`. */
function mount(use, prop) {
  const states = []
  const tree = (prop, key) =>
    createElement(StrictMode, null, createElement(Probe, { use, prop, states, key }))
  const view = create(tree(prop))
  onTestFinished(() => view.unmount())
  return {
    states,
    update: (prop, key) => view.update(tree(prop, key)),
    unmount: () => view.unmount(),
    reaches: (wanted) => vi.waitFor(() => expect(states.at(-1)).toMatchObject(wanted), PATIENT),
  }
}

const failed = (message) => ({ error: expect.objectContaining({ message: expect.stringMatching(message) }) })

test('equal arguments share one mirror, which ends with its last component', async () => {
  const { db, opened, live } = client()
  await db.documents('orders').index('city').create()
  const one = mount(() => useMirror(db.documents('orders').index('city'), { oneOf: ['bonn'], limit: 5 }))
  const other = mount(() =>
    useMirror(db.documents('orders').index('city'), { limit: 5, oneOf: ['bonn'], reverse: undefined }),
  )
  await db.documents('orders').set('a', { city: 'bonn' })
  for (const it of [one, other]) await it.reaches({ entries: [['a', { city: 'bonn' }]], isCurrent: true })
  expect(one.states[0]).toMatchObject({ entries: [], isComplete: false, isCurrent: false, error: undefined })
  const shown = one.states.at(-1)
  expect(other.states.at(-1)).toBe(shown)

  one.unmount()
  // Another component takes its place, and is never empty.
  other.states.length = 0
  other.update(undefined, 'new')
  await db.documents('orders').set('b', { city: 'bonn' })
  await other.reaches({ entries: { length: 2 } })
  expect(other.states.every(({ isComplete }) => isComplete)).toBe(true)
  expect(other.states.at(-1).entries[0][1]).toBe(shown.entries[0][1])
  expect([opened(), live(), shown.entries.length]).toEqual([1, 1, 1])
  other.unmount()
  await vi.waitFor(() => expect(live()).toBe(0), PATIENT)
})

test('another client, kind of key, schema, codec or merge gets a mirror of its own', async () => {
  const { db, opened } = client()
  const doubled = { '~standard': { version: 1, validate: (value) => ({ value: 2 * value }) } }
  await Promise.all([db.bucket('kinds').set('k', 1), db.atomic('kinds').set('k', 5)])
  const cases = [
    [db.bucket('kinds'), 1],
    [db.atomic('kinds'), 5],
    [db.bucket('kinds', { schema: doubled }), 2],
    [db.bucket('kinds', { codec: 'text' }), '1'],
    [db.bucket('kinds', { merge: newest }), 1],
    // A bucket of the other package.
    [node.bucket('kinds'), 1],
  ]
  for (const [source, value] of cases)
    await mount(() => useMirror(source)).reaches({ entries: [['k', value]] })
  expect(opened()).toBe(5)
})

test('new arguments never show the entries of the old ones, and no source opens nothing', async () => {
  const { db, opened, live } = client()
  const rooms = [...'abcdefg']
  await db.bucket('rooms').setMany(rooms.map((room) => [room, room]))
  const view = mount((key) => ({ key, ...useMirror(key && db.bucket('rooms'), { key }) }))
  for (const room of rooms) {
    view.update(room)
    await view.reaches({ entries: [[room, room]] })
  }
  view.update(undefined)
  await view.reaches({ entries: [], isComplete: false, error: undefined })
  expect(view.states.filter(({ key, entries }) => entries.some(([shown]) => shown !== key))).toEqual([])
  await vi.waitFor(() => expect([opened(), live()]).toEqual([rooms.length, 0]), PATIENT)
})

test('a closed client leaves the same entries, which are no longer current', async () => {
  const { db } = client()
  await db.bucket('closed').set('k', 1)
  const view = mount(() => useMirror(db.bucket('closed')))
  await view.reaches({ isCurrent: true })
  const { entries } = view.states.at(-1)
  await db.close()
  await view.reaches({ isCurrent: false, isComplete: true })
  expect(view.states.at(-1).entries).toBe(entries)
})

test('wrong options and refusals reach error', async () => {
  const { db } = client()
  const bucket = db.bucket('wrong')
  await mount(() => useMirror(bucket)).reaches({ isComplete: true })
  for (const [source, options, message] of [
    [bucket, { limt: 1 }, /did you mean limit/],
    [bucket, { prefix: undefined }, /prefix is undefined/],
    [bucket, { signal: new AbortController().signal }, /without wait and signal/],
    [bucket, 'a key', /the options of mirror/],
    [bucket.index('none'), { equals: 1 }, /no index/i],
  ])
    await mount(() => useMirror(source, options)).reaches({ entries: [], ...failed(message) })
  expect(() => useMirror(db)).toThrow(/takes a bucket or an index/)
})

test('a key that cannot be read is an error until it is written again', async () => {
  const { db } = client()
  await db.bucket('mixed', { codec: 'text' }).setMany([
    ['bad', '{'],
    ['good', '1'],
  ])
  const view = mount(() => useMirror(db.bucket('mixed'), { limit: 5 }))
  await view.reaches({ entries: [['good', 1]], ...failed(/cannot read/) })
  expect([...view.states.at(-1).errors.keys()]).toEqual(['bad'])
  await db.bucket('mixed').set('bad', 2)
  await view.reaches({ entries: { length: 2 }, error: undefined, errors: { size: 0 } })
})

test('arguments that differ in each render end in an error, not in a loop', async () => {
  const { db, opened, live } = client()
  let now = 0
  const inline = mount(() => useMirror(db.bucket('loop', { merge: ([first]) => first })))
  const moving = mount(() => useMirror(db.bucket('loop'), { start: `${now++}` }))
  for (const view of [inline, moving]) await view.reaches(failed(/differ in each render/))
  await vi.waitFor(() => expect(live()).toBe(0), PATIENT)
  expect(opened()).toBeLessThanOrEqual(12)
})

test('a sign-out empties the list, and a sign-in fills it again', async () => {
  let isSignedIn = true
  const token = () =>
    isSignedIn ? '' : Promise.reject(Object.assign(new Error('signed out'), { code: 'UNAUTHENTICATED' }))
  const { db } = client({ token })
  await db.bucket('own').set('k', 1)
  const view = mount(() => useMirror(db.bucket('own')))
  for (const wanted of [{ entries: [['k', 1]] }, { entries: [], ...failed(/signed out/) }]) {
    await view.reaches(wanted)
    isSignedIn = !isSignedIn
    db.reauthenticate()
  }
  await view.reaches({ entries: [['k', 1]], error: undefined, isCurrent: true })
})

test('a mirror that has failed is opened again: for a new component, or by itself if that may help', async () => {
  const { db } = client()
  const index = db.documents('late').index('n')
  const first = mount(() => useMirror(index))
  await first.reaches(failed(/no index/i))
  await index.create()
  mount(() => useMirror(index))
  await first.reaches({ isCurrent: true, error: undefined })

  const bucket = db.bucket('busy')
  vi.spyOn(bucket, 'mirror').mockRejectedValueOnce(Object.assign(new Error('busy'), { isRetryable: true }))
  const view = mount(() => useMirror(bucket))
  await view.reaches({ isCurrent: true, error: undefined })
  expect(view.states.some(({ error }) => error?.message === 'busy')).toBe(true)
})
