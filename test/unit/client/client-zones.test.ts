/** Which nodes the WebSocket transport asks, with one node in each of three zones. Sockets and time are simulated. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import type { ClientOptions } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import type { Platform, PlatformSocket } from '../../../src/client/platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { MsgpackReader, MsgpackWriter } from '../../../src/common/encoding/msgpack.js'

const ZONES = ['a', 'b', 'c']
const KEYS = Array.from({ length: 24 }, (_, at) => `k${at}`)
const LIMITS = { maxFrameBytes: 2 ** 21, maxValueBytes: 2 ** 20, maxInFlight: 1_024 }
const TOPOLOGY = {
  ringDigest: 'ring',
  members: ZONES.map((id) => ({
    id,
    name: id,
    zone: id,
    address: `${id}:1`,
    status: 'member',
    liveness: 'up',
  })),
  partitions: Array.from({ length: 16 }, (_, at) => [at % 3, (at + 1) % 3, (at + 2) % 3]),
}

/** Zone a answers within 1 ms, and the others within `othersMs`. */
async function threeZones(options: ClientOptions, othersMs = 1) {
  const state = { nowMs: 0, slow: '', frozen: '', busyMs: undefined as number | undefined, requests: 0 }
  const timers = new Set<{ dueMs: number; work: () => void }>()
  function later(ms: number, work: () => void) {
    const timer = { dueMs: state.nowMs + ms, work }
    timers.add(timer)
    return { cancel: () => void timers.delete(timer) }
  }

  function openSocket(url: string): PlatformSocket {
    const zone = new URL(url).hostname
    const tell = (message: Fields, ms = zone === 'a' ? 1 : othersMs) => {
      const writer = new MsgpackWriter()
      writer.write(message)
      if (zone !== state.frozen) later(ms, () => socket.received(Buffer.concat(writer.take())))
    }
    const socket: PlatformSocket = {
      received() {},
      closed() {},
      close() {},
      terminate() {},
      unsentBytes: 0,
      send(pieces) {
        for (const reader = new MsgpackReader(Buffer.concat(pieces)); !reader.done;) {
          const { id, op } = reader.read() as Fields
          if (op === 'ping') tell({ id, status: 'pong' })
          else if (op === 'topology') tell({ id, status: 'ok', ...TOPOLOGY })
          else {
            state.requests++
            tell({ id, status: 'ok', zone }, zone === state.slow ? 2_000 : state.busyMs)
          }
        }
      },
    }
    tell({ op: 'hello', node: zone, name: zone, cluster: 'cluster', zone, ...LIMITS })
    return socket
  }

  async function finish<Result>(pending: Promise<Result>): Promise<Result> {
    let isOver = false
    void Promise.allSettled([pending]).then(() => {
      isOver = true
    })
    for (await nextTurn(); !isOver; await nextTurn()) {
      const next = [...timers].reduce((first, timer) => (timer.dueMs < first.dueMs ? timer : first))
      timers.delete(next)
      state.nowMs = next.dueMs
      next.work()
    }
    return pending
  }

  const platform: Partial<Platform> = {
    openSocket,
    later,
    afterTurn: (work) => void later(0, work),
    monotonicMs: () => state.nowMs,
    random: () => 0.5,
  }
  const urls = ZONES.map((zone) => `${zone}:1`)
  const client = openOn(platform as Platform, true, urls, options)
  const call = (fields: Fields) =>
    client.call({ bucket: 'b', key: 'k', ...fields }, fields.op === 'put', client.deadline({}))
  /** The zone that answers. */
  const ask = async (fields: Fields) => (await finish(call(fields))).zone
  async function askAll(fields: Fields): Promise<unknown[]> {
    const zones = []
    for (const key of KEYS) zones.push(await ask({ key, ...fields }))
    return zones
  }
  await ask({ op: 'ping' })
  await finish(new Promise<void>((resolve) => later(500, resolve)))
  const readAtOnce = (count: number) =>
    finish(Promise.all(Array.from({ length: count }, (_, at) => call({ op: 'get', key: `k${at}` }))))
  return { state, ask, askAll, readAtOnce }
}

for (const [name, options, othersMs] of [
  ['given', { zone: 'a' }, 1],
  ['nearest', {}, 40],
] as const) {
  test(`calls stay in the ${name} zone, and a late read is hedged to another unless it is local`, async (t) => {
    const { state, ask, askAll } = await threeZones(options, othersMs)
    for (const op of ['put', 'get']) t.deepEqual(new Set(await askAll({ op })), new Set('a'))
    state.slow = 'a'
    t.not(await ask({ op: 'get' }), 'a')
    t.is(await ask({ op: 'get', r: 'local' }), 'a')
    t.is(await ask({ op: 'put' }), 'a')
  })

  test(`reads do not wait until a frozen node in the ${name} zone is given up`, async (t) => {
    const { state, ask } = await threeZones(options, othersMs)
    state.frozen = 'a'
    for (let read = 0; read < 3; read++) {
      const sinceMs = state.nowMs
      t.not(await ask({ op: 'get' }), 'a')
      t.true(state.nowMs - sinceMs < 400, `read ${read} took ${state.nowMs - sinceMs} ms`)
    }
  })
}

test('equally near zones share the keys by owner, and a key is read where it was written', async (t) => {
  const { askAll } = await threeZones({})
  const written = await askAll({ op: 'put' })
  t.deepEqual([...new Set(written)].sort(), ZONES)
  t.deepEqual(await askAll({ op: 'get' }), written)
})

test('local calls and the later ones of their bucket stay in one of equally near zones', async (t) => {
  const { askAll } = await threeZones({})
  const written = await askAll({ op: 'put', w: 'local' })
  t.is(new Set(written).size, 1)
  t.deepEqual(await askAll({ op: 'get', r: 'local' }), written)
  t.deepEqual(await askAll({ op: 'get' }), written)
  t.deepEqual([...new Set(await askAll({ op: 'get', bucket: 'other' }))].sort(), ZONES)
})

test('few reads are hedged when all nodes become slow', async (t) => {
  const { state, readAtOnce } = await threeZones({ zone: 'a' })
  state.busyMs = 600
  await readAtOnce(100)
  t.is(state.requests, 110)
})

test('listings that take their usual time are not hedged, and a late get still is', async (t) => {
  const { state, ask, askAll } = await threeZones({ zone: 'a' })
  state.busyMs = 400
  await askAll({ op: 'list' })
  state.requests = 0
  await askAll({ op: 'list' })
  t.is(state.requests, KEYS.length)
  await ask({ op: 'get' })
  t.is(state.requests, KEYS.length + 2)
})

test('all reads leave a node that answers only pings', async (t) => {
  const { state, readAtOnce } = await threeZones({ zone: 'a' })
  state.slow = 'a'
  t.false((await readAtOnce(100)).some(({ zone }) => zone === 'a'))
})
