/** How long the creation of an index waits, by what the nodes say of its build. */
import test from 'ava'
import { Closing } from '../../../src/client/closing.js'
import { CODECS } from '../../../src/client/codecs.js'
import { RotundaError } from '../../../src/client/errors.js'
import { openIndex } from '../../../src/client/many-keys/indexes.js'

const BUCKET = { fields: { bucket: 'b' }, coder: { codec: CODECS.json } } as never
const BUILDING = { field: 'v', ready: false, queriesWork: false }

/** How `create` ends, and in which second. `stateAt` gives what the node lists. */
async function created(stateAt: (ms: number) => object | undefined, timeoutMs = 60_000) {
  let nowMs = 0
  const pause = async (ms: number) => {
    nowMs += ms
  }
  const caller = {
    platform: { monotonicMs: () => nowMs },
    call: async () => ({ indexes: [{ field: 'other', ready: true }, stateAt(nowMs) ?? []].flat() }),
    deadline: () => ({ pause }),
    closing: new Closing({} as never),
  }
  const index = openIndex(caller as never, BUCKET, 'v')
  const end = await index.create({ timeoutMs }).then(
    () => 'built',
    ({ reason }) => reason,
  )
  return `${end} at ${Math.floor(nowMs / 1_000)} s`
}

test('create waits for the build, also if the node has not heard of the index at first', async (t) => {
  const stateAt = (ms: number) => (ms < 3_000 ? undefined : { ...BUILDING, ready: ms > 20_000 })
  t.is(await created(stateAt), 'built at 20 s')
  t.is(await created(stateAt, 10_000), 'index-building at 10 s')
})

test('create fails soon after the index is dropped', async (t) => {
  t.is(await created((ms) => (ms < 10_000 ? BUILDING : undefined)), 'no-index at 14 s')
})

test('once queries work, create waits only a little for the last members', async (t) => {
  const stateAt = (ms: number) => ({ ...BUILDING, queriesWork: ms > 10_000 })
  t.is(await created(stateAt), 'built at 14 s')
  t.is(await created(stateAt, 12_000), 'built at 12 s')
})

test('a node of 0.11.0 refuses several fields with the release that they need', async (t) => {
  const message =
    'The field of an index is names joined by dots, such as address.city, with at most 255 bytes'
  const caller = {
    platform: {},
    call: () => Promise.reject(new RotundaError({ code: 'BAD_PARAM', message })),
    deadline: () => ({}),
    closing: new Closing({} as never),
  }
  const index = openIndex(caller as never, BUCKET, ['a', 'b'])
  for (const call of [index.create, index.page])
    await t.throwsAsync(call, { code: 'BAD_PARAM', message: /run 0\.12\.0 or later/ })
})
