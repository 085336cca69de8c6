/** The first table of docs/reference/guarantees.md, taken from the page and played on real nodes that are killed. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import test from 'ava'
import { WebSocket } from 'ws'
import { type Client, connect, type RotundaError } from '../../../../src/client/node.js'
import { inFullRun } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const PAGE = readFileSync(new URL('../../../../../docs/reference/guarantees.md', import.meta.url), 'utf8')
const [HEAD, , ...ROWS] = /^(\|.*\n)+/m
  .exec(PAGE)![0]
  .trim()
  .split('\n')
  .map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )

const STORED = { count: 1 }
const ttlMs = 3_600_000
const increment = { increment: { count: 1 } }

/** Resolves with false if it was answered without the value that is stored. */
type Call = (db: Client, key: string, context: string) => Promise<unknown>

const found = ({ found }: { found: boolean }) => found
const plain = (db: Client) => db.bucket('plain')
const first = async (keys: AsyncIterable<unknown>) => {
  for await (const _ of keys) return true
  return false
}

/** By the first cell of a row. Each call gets a key of its own in `bucket`, which holds `STORED`. */
const CALLS: Record<string, { bucket?: 'strict' | 'atomic'; calls: Call[] }> = {
  '`get`': { calls: [(db, key) => plain(db).get(key).then(found)] },
  '`get` with `r=one`': { calls: [(db, key) => plain(db).get(key, { r: 'one' }).then(found)] },
  '`put`, `delete` with a context, `change`, an `update` that merges': {
    calls: [
      (db, key, context) => plain(db).put(key, {}, { context }),
      (db, key, context) => plain(db).delete(key, { context }),
      (db, key) => plain(db).update(key, () => ({}), { rerun: false }),
      (db, key) => db.documents('plain').change(key, increment),
    ],
  },
  'the same with `w=one` (`update`: and `r=one`)': {
    calls: [
      (db, key, context) => plain(db).put(key, {}, { context, w: 'one' }),
      (db, key, context) => plain(db).delete(key, { context, w: 'one' }),
      (db, key) => plain(db).update(key, () => ({}), { r: 'one', w: 'one' }),
      (db, key) => db.documents('plain').change(key, increment, { w: 'one' }),
    ],
  },
  'an exact `update`': {
    calls: [
      (db, key) => plain(db).update(key, () => ({})),
      (db, key) => db.documents('plain').update(key, () => ({})),
    ],
  },
  '`set` and `replace=true`, with any `w`': {
    calls: [(db, key) => plain(db).set(key, {}), (db, key) => plain(db).set(key, {}, { w: 'one' })],
  },
  '`delete` without a context and `touch`, with any `w`': {
    calls: [
      (db, key) => plain(db).delete(key),
      (db, key) => plain(db).delete(key, { w: 'one' }),
      (db, key) => plain(db).touch(key, { ttlMs }),
      (db, key) => plain(db).touch(key, { ttlMs, w: 'one' }),
    ],
  },
  'a `change` that removes fields or elements': {
    calls: [(db, key) => db.documents('plain').change(key, { set: { count: null } })],
  },
  'calls in a bucket with `sloppy: false`': {
    bucket: 'strict',
    calls: [
      (db, key) => db.bucket('strict').get(key).then(found),
      (db, key, context) => db.bucket('strict').put(key, {}, { context }),
    ],
  },
  'calls of atomic keys, locks too': {
    bucket: 'atomic',
    calls: [
      (db, key) => db.atomic('atomic').get(key).then(found),
      (db, key) => db.atomic('atomic').set(key, {}),
    ],
  },
  'listings, `clear`, export': {
    calls: [(db) => first(plain(db).keys()), (db) => first(db.buckets()), (db) => db.bucket('empty').clear()],
  },
  'the start of a watch': {
    calls: [
      async (db, key) => {
        for await (const event of plain(db).watch({ key, signal: AbortSignal.timeout(TIMEOUT_MS) }))
          if (event.type === 'change') return event.found
        return false
      },
    ],
  },
}

/** A call that cannot be served is repeated until then. */
const TIMEOUT_MS = 4_000

async function outcomeOf(call: Promise<unknown>): Promise<string> {
  try {
    return (await call) === false ? 'misses' : 'yes'
  } catch (error) {
    const { code, name, attempts = [] } = error as RotundaError
    // The deadline may pass during the last repeat of a refused call.
    const wasRefused =
      code === 'QUORUM_UNMET' || attempts.some(({ reason }) => reason.startsWith('QUORUM_UNMET'))
    if (wasRefused || name === 'TimeoutError') return 'no'
    throw error
  }
}

/** Keys of a bucket whose owners are exactly these nodes. */
async function* keysOf(asked: TestNode, bucket: string, owners: readonly TestNode[]) {
  for (let number = 0; number < 5_000; number++) {
    const path = `/v1/explain/${bucket}/k${number}${bucket === 'atomic' ? '?atomic=true' : ''}`
    const { preferenceList } = await asked.json<{ preferenceList: { name: string; owner: boolean }[] }>(path)
    const names = preferenceList.filter(({ owner }) => owner).map(({ name }) => name)
    if (owners.every(({ setup }) => names.includes(setup.name))) yield `k${number}`
  }
  throw new Error('too few keys have these owners')
}

test('every row of the table has its calls here', (t) => {
  t.deepEqual(
    ROWS.map(([calls]) => calls),
    Object.keys(CALLS),
  )
})

for (const size of [3, ...inFullRun(5)])
  test.serial(
    `on ${size} nodes, calls work as the table says while owners of their keys are down`,
    async (t) => {
      const { nodes } = await ProcessCluster.start(t, {
        nodes: size,
        byList: true,
        flags: ['--engine', 'memory'],
      })
      const [asked, owners] = [nodes[0]!, nodes.slice(-3).reverse()]
      await asked.request('PUT', '/v1/buckets/strict', { body: '{"sloppy":false}' })
      await using db = await connect(asked.url, { direct: false, timeoutMs: TIMEOUT_MS })
      const keys = Object.fromEntries(
        ['plain', 'strict', 'atomic'].map((name) => [name, keysOf(asked, name, owners)]),
      )

      /** Stores a value for a call, and returns a function that makes the call. */
      async function prepared(bucket: string, call: Call) {
        const key = (await keys[bucket]!.next()).value!
        const options = { ttlMs, timeoutMs: 30_000 }
        let context = ''
        if (bucket === 'atomic') await db.atomic(bucket).create(key, STORED, options)
        else ({ context } = await db.bucket(bucket).put(key, STORED, { ...options, context: null, w: 'all' }))
        return () => outcomeOf(call(db, key, context))
      }

      const columns = HEAD!.flatMap((title, index) => {
        const [, down, of] = /^(\d) of (\d)/.exec(title) ?? []
        return Number(of) === size ? [{ index, title, down: owners.slice(0, Number(down)) }] : []
      })
      t.is(columns.length, size === 3 ? 2 : 3)
      const cells = await Promise.all(
        columns.map(() =>
          Promise.all(
            Object.values(CALLS).map(({ bucket = 'plain', calls }) =>
              Promise.all(calls.map((call) => prepared(bucket, call))),
            ),
          ),
        ),
      )
      for (const [place, { index, title, down }] of columns.entries()) {
        await down.at(-1)!.kill()
        await until(`${title}: the others are known to be down`, async () => {
          const { members } = await asked.json<{ members: { liveness: string }[] }>('/v1/cluster')
          return members.filter(({ liveness }) => liveness === 'down').length === down.length
        })
        const outcomes = await Promise.all(
          cells[place]!.map((calls) => Promise.all(calls.map((call) => call()))),
        )
        t.deepEqual(
          Object.keys(CALLS).map((row, number) => `${row}: ${[...new Set(outcomes[number])]}`),
          ROWS.map((row) => `${row[0]}: ${row[index]}`),
          title,
        )
      }
    },
  )

for (const cores of [1, ...inFullRun(2)])
  test.serial(
    `with --cores ${cores}, a strict write counts no fallback, and a quick client writes all the same`,
    async (t) => {
      const flags = ['--engine', 'memory', '--n', '1', '--cores', `${cores}`]
      const { nodes } = await ProcessCluster.start(t, { nodes: 2, byList: true, flags })
      const [asked, owner] = nodes as [TestNode, TestNode]
      const key = (await keysOf(asked, 'plain', [owner]).next()).value!
      await using ws = await connect(asked.url, { direct: false })
      await using http = await connect(asked.url, { transport: 'http' })
      for (let writes = 0; writes < 20; writes++)
        for (const db of [ws, http]) await plain(db).set(key, writes)
      const context = (await plain(ws).get(key)).context!
      await owner.kill()
      await until('the owner is known to be down', async () => {
        const { members } = await asked.json<{ members: { liveness: string }[] }>('/v1/cluster')
        return members.some(({ liveness }) => liveness === 'down')
      })

      const socket = new WebSocket(`${asked.url.replace('http', 'ws')}/v1/ws`, 'rotunda.v1.json')
      t.teardown(() => socket.close())
      await once(socket, 'message')
      for (const op of ['put', 'delete'])
        for (const strict of [true, false]) {
          const { status } = await asked.request(op.toUpperCase(), `/v1/kv/plain/${key}?strict=${strict}`, {
            headers: { 'Rotunda-Context': context },
          })
          const value = op === 'put' ? '' : undefined
          socket.send(JSON.stringify({ id: 1, op, bucket: 'plain', key, context, value, strict }))
          const { code, sloppy } = JSON.parse(String((await once(socket, 'message'))[0]))
          t.deepEqual([status, code ?? sloppy], strict ? [409, 'FALLBACK_NEEDED'] : [204, true], op)
        }
      for (const db of [ws, http]) t.true((await plain(db).put(key, 'last', { context })).sloppy)
      const metrics = (await asked.request('GET', '/metrics')).body.toString()
      const unmet = metrics.match(
        /(?<=^rotunda_client_requests_total\{.*kind="write",outcome="QUORUM_UNMET".*\} )\d+$/gm,
      )
      t.deepEqual(unmet, Array(cores).fill('0'))
    },
  )
