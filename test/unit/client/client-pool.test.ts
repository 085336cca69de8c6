/** Which addresses the pool of connections dials, when, and which connection a call gets. */
import test from 'ava'
import type { ClientEvent } from '../../../src/client/events.js'
import type { Connection } from '../../../src/client/transport/connection.js'
import { ConnectionPool, type PoolOptions } from '../../../src/client/transport/connection-pool.js'
import type { Fields, Target } from '../../../src/client/transport/target.js'
import { TokenSource } from '../../../src/client/transport/token-source.js'
import { playedPlatform } from './played-sockets.js'

const GET = { op: 'get', bucket: 'b', key: 'k' }
const PUT = { ...GET, op: 'put' }

/** One partition, which all members own in this order. */
function topology(ids: string, changed: Record<string, Fields> = {}) {
  const members = [...ids].map((id) => ({ id, name: id, address: `${id}:1`, liveness: 'up', ...changed[id] }))
  return { status: 'ok', ringDigest: ids, members, partitions: [members.map((_, at) => at)] }
}

/** Each letter is a host. All are being dialled. */
function dialling(hosts: string, options: Partial<PoolOptions> = {}) {
  const { time, sockets, platform } = playedPlatform()
  const events: ClientEvent[] = []
  const pool = new ConnectionPool(platform, {
    urls: [...hosts].map((host) => `http://${host}:1`),
    ...{ direct: true, timeoutMs: 5_000, token: undefined, emit: (event) => events.push(event) },
    ...options,
  })
  const choose = (fields: Fields = GET, tried: Target[] = []) =>
    pool.choose({ fields, isWrite: fields.op === 'put', tried }) as Connection | undefined
  const chosen = (fields?: Fields, tried?: Target[]) => choose(fields, tried)?.hello?.name
  const dialled = () => sockets.map(({ host }) => host).join('')
  choose()
  return { time, sockets, events, pool, choose, chosen, dialled }
}

function connected(hosts: string, options: Partial<PoolOptions> = {}) {
  const world = dialling(hosts, options)
  for (const socket of world.sockets) socket.greet()
  world.time.run()
  return world
}

test('the pool asks one connection for the topology, and another once that has closed', (t) => {
  const { sockets, time } = connected('abc')
  const asked = () => sockets.map(({ ops }) => ops.length)
  t.deepEqual(asked(), [1, 0, 0])
  sockets[2]!.closed(1006, '')
  time.run()
  t.deepEqual(asked(), [1, 0, 0])
  sockets[0]!.closed(1006, '')
  time.run()
  t.deepEqual(sockets[1]!.ops, ['topology'])
})

test('the pool dials new members, leaves removed ones, and keeps its configured URLs', (t) => {
  const { sockets, events, choose, dialled } = connected('a')
  sockets[0]!.answer('topology', topology('abc'))
  choose()
  t.is(dialled(), 'abc')
  for (const socket of sockets.slice(1)) socket.greet()
  sockets[0]!.tell({ op: 'topology', ...topology('abc') })
  sockets[0]!.tell({ op: 'topology', ...topology('cd') })
  choose()
  t.is(dialled(), 'abcd')
  t.deepEqual(
    sockets.map(({ ends }) => ends.join()),
    ['', 'close', '', ''],
  )
  t.deepEqual(
    events.flatMap((event) => (event.type === 'topology' ? event.members.join('') : [])),
    ['abc', 'cd'],
  )
})

test('the pool dials no member without `direct`, nor one that it reaches by another name', (t) => {
  const indirect = connected('a', { direct: false })
  indirect.sockets[0]!.answer('topology', topology('ab'))
  indirect.choose()
  t.is(indirect.dialled(), 'a')
  const { sockets, time, choose, dialled } = dialling('x')
  sockets[0]!.greet({ node: 'a' })
  time.run()
  sockets[0]!.answer('topology', topology('ab'))
  choose()
  t.is(dialled(), 'xb')
})

test('the pool dials a member with TLS if it says so, or if all configured URLs have it', (t) => {
  const schemes = (...urls: string[]) => {
    const { sockets, choose } = connected('', { urls })
    sockets[0]!.answer('topology', topology('bcd', { c: { tls: true }, d: { tls: false } }))
    choose()
    return sockets.slice(urls.length).map(({ url }) => url.replace('/v1/ws', ''))
  }
  t.deepEqual(schemes('http://x:1', 'https://y:1'), ['ws://b:1', 'wss://c:1', 'ws://d:1'])
  t.deepEqual(schemes('https://x:1'), ['wss://b:1', 'wss://c:1', 'wss://d:1'])
})

test('the pool leaves an advertised address alone for a minute if another node answers there', (t) => {
  for (const hello of [{ node: 'z' }, { cluster: 'other' }]) {
    const { sockets, time, choose, dialled } = connected('a')
    sockets[0]!.answer('topology', topology('ab'))
    choose()
    sockets[1]!.greet(hello)
    t.deepEqual(sockets[1]!.ends, ['terminate'])
    for (const expected of ['ab', 'ab', 'ab', 'ab', 'abb']) {
      time.advance(12_000)
      sockets[0]!.tell({})
      choose()
      t.is(dialled(), expected)
    }
  }
})

test('the pool takes a node of another cluster only when no connection to the first is left', (t) => {
  const { sockets, time, pool, choose } = dialling('abc')
  sockets[0]!.greet()
  sockets[1]!.greet({ cluster: 'new' })
  sockets[2]!.greet({ cluster: '' })
  t.deepEqual(
    pool.connectErrors.slice(1).map(({ reason }) => reason),
    ['the node belongs to another cluster', 'the node has no cluster yet'],
  )
  sockets[0]!.closed(1006, '')
  time.advance(100)
  choose()
  sockets.at(-1)!.greet({ cluster: 'new' })
  t.like(pool, { cluster: 'new', isReachable: true })
})

test('a write goes to the first owner that is up, and to one that is down only if all are', (t) => {
  const { sockets, chosen, choose } = connected('abcx')
  const down = { liveness: 'down' }
  const first = (changed: Record<string, Fields>, fields = PUT) => {
    sockets[0]!.tell({ op: 'topology', ...topology('cba', changed) })
    return chosen(fields)
  }
  t.is(first({}), 'c')
  t.is(chosen(PUT, [choose(PUT)!]), 'b')
  t.is(first({ c: { liveness: 'self' } }), 'c')
  t.is(first({ c: down }), 'b')
  t.is(first({ c: down }, { ...GET, op: 'atomic.get' }), 'b')
  t.is(first({ a: down, b: down, c: down }), 'c')
})

test('reads take turns among the owners, and avoid a busy one', (t) => {
  const { sockets, chosen, choose } = connected('abx')
  sockets[0]!.answer('topology', topology('ab'))
  const next = () => [chosen(), chosen(), chosen(), chosen()].sort().join('')
  t.is(next(), 'aabb')
  choose(PUT)!.ask(PUT, () => {})
  t.is(next(), 'bbbb')
})

test('writes leave an owner that is slow to write, but try it again now and then', (t) => {
  const { sockets, time, pool, chosen } = connected('ab')
  sockets[0]!.answer('topology', topology('ab'))
  for (const [at, ms] of [100, 1].entries()) {
    pool.open[at]!.ask(PUT, () => {})
    time.advance(ms)
    sockets[at]!.answer('put')
  }
  t.deepEqual([chosen(PUT), chosen(PUT), chosen(PUT)], ['a', 'b', 'b'])
  t.deepEqual([chosen(), chosen()].sort(), ['a', 'b'])
  time.advance(250)
  t.deepEqual([chosen(PUT), chosen(PUT)], ['a', 'b'])
})

test('calls wait for a connection in the given zone for a fifth of their timeout', (t) => {
  const { sockets, time, chosen } = dialling('ab', { zone: 'west' })
  sockets[0]!.greet({ zone: 'east' })
  time.advance(999)
  t.is(chosen(), undefined)
  time.advance(1)
  t.is(chosen(), 'a')
  sockets[1]!.greet({ zone: 'west' })
  t.deepEqual([chosen(), chosen()], ['b', 'b'])
})

test('calls do not wait for the given zone if no address is left to try', (t) => {
  const { sockets, time, chosen } = dialling('a', { zone: 'west' })
  sockets[0]!.greet({ zone: 'east' })
  time.run()
  t.is(chosen(), undefined)
  sockets[0]!.answer('topology', topology('a'))
  t.is(chosen(), 'a')
})

test('the pool redials with growing pauses while a call waits, and not otherwise', (t) => {
  const { sockets, time, pool } = dialling('a')
  const cancel = pool.wait(() => t.fail('no connection opens'))
  const pauses = Array.from({ length: 10 }, () => {
    const [count, sinceMs] = [sockets.length, time.nowMs]
    sockets.at(-1)!.closed(1006, 'refused')
    while (sockets.length === count && time.nowMs < sinceMs + 10_000) time.advance(50)
    return time.nowMs - sinceMs
  })
  t.deepEqual(
    pauses,
    pauses.toSorted((a, b) => a - b),
  )
  t.true(pauses[0]! <= 100 && pauses[9]! >= 2_500 && pauses[9]! <= 7_500, `${pauses}`)
  t.deepEqual(pool.connectErrors, [{ address: 'http://a:1', reason: 'refused' }])
  cancel()
  sockets.at(-1)!.closed(1006, 'refused')
  time.advance(60_000)
  t.is(sockets.length, 11)
})

test('a rolling restart does not make the pool wait for the backoff of nodes that are back', (t) => {
  const { sockets, time, choose } = dialling('ab')
  sockets[0]!.greet()
  for (let failures = 0; failures < 6; failures++) {
    time.advance(2_500)
    choose()
    sockets.at(-1)!.closed(1006, '')
  }
  const before = sockets.length
  choose()
  t.is(sockets.length, before)
  sockets[0]!.closed(1006, '')
  choose()
  t.deepEqual(
    sockets.slice(before).map(({ host }) => host),
    ['b'],
  )
})

test('at most four attempts race for a silent address, and the first to open ends the others', (t) => {
  const { sockets, time, pool, events } = dialling('a')
  let woken = 0
  pool.wait(() => woken++)
  time.advance(450)
  t.is(sockets.length, 1)
  time.advance(4_000)
  t.is(sockets.length, 4)
  sockets[1]!.greet()
  t.deepEqual(
    sockets.map(({ ends }) => ends.length),
    [1, 0, 1, 1],
  )
  t.deepEqual(events, [{ type: 'connected', address: 'http://a:1', node: 'a' }])
  t.is(woken, 1)
})

test('waiting calls get free slots in their order', (t) => {
  const { sockets, time, pool, choose } = dialling('a')
  sockets[0]!.greet({ maxInFlight: 1 })
  const sent: number[] = []
  for (const call of [1, 2, 3]) pool.wait(() => choose()!.ask(GET, () => {}) && sent.push(call))
  time.advance(200)
  t.deepEqual(sent, [])
  sockets[0]!.answer('topology', topology('a'))
  time.run()
  t.deepEqual(sent, [1])
  sockets[0]!.answer('get')
  t.deepEqual(sent, [1, 2])
})

test('lookBehind dials a configured URL once a second, and keeps only a connection to another node', (t) => {
  const { sockets, time, pool, choose, chosen } = connected('a')
  const first = choose()!
  sockets[0]!.answer('topology', topology('a'))
  const look = () => {
    pool.lookBehind(first)
    return sockets.length
  }
  t.is(look(), 2)
  sockets[1]!.greet()
  t.deepEqual(sockets[1]!.ends, ['terminate'])
  time.advance(999)
  t.is(look(), 2)
  time.advance(1)
  t.is(look(), 3)
  time.advance(1_000)
  t.is(look(), 3, 'the last look has not ended')
  sockets[2]!.greet({ node: 'z', name: 'z' })
  t.deepEqual(sockets[0]!.ends, ['terminate'])
  t.is(chosen(), 'z')
})

test('one late probe makes the pool probe its idle connections', (t) => {
  const { sockets, time, pool } = connected('abc')
  pool.open[2]!.ask(GET, () => {})
  pool.open[0]!.probe()
  time.advance(300)
  t.deepEqual([sockets[1]!.ops, sockets[2]!.ops], [['ping'], ['get']])
})

test('after a freeze of the process, a connection is probed before it is used', (t) => {
  const { sockets, time, chosen } = connected('a')
  time.nowMs += 20_000
  t.is(chosen(), undefined)
  time.run()
  sockets[0]!.answer('ping')
  t.is(chosen(), 'a')
})

test('a closed pool dials nothing, and gives a node a second to close its socket', (t) => {
  const { sockets, time, pool, choose } = connected('ab')
  void pool.close()
  sockets[0]!.closed(1000, '')
  time.advance(999)
  t.is(choose(), undefined)
  t.deepEqual(sockets[1]!.ends, ['close'])
  time.advance(1)
  t.deepEqual(
    sockets.map(({ ends }) => ends.join()),
    ['close', 'close,terminate'],
  )
})

test('refused requests share one call of the token function, unless they were sent after it began', (t) => {
  let calls = 0
  const { time, pool } = dialling('a', { token: new TokenSource(() => `token ${++calls}`) })
  time.advance(10)
  const counts = [1, 9, 10].map((sentMs) => {
    void pool.renewToken(sentMs)
    return calls
  })
  t.deepEqual(counts, [1, 1, 2])
})

test('a call that waits for its zone does not take a far connection as that replaces another', (t) => {
  const { sockets, time, pool, choose, dialled } = dialling('ab', { zone: 'home', direct: false })
  time.advance(2_000)
  choose()
  t.is(dialled(), 'abab')
  const taken: (string | undefined)[] = []
  const ask = () => {
    const connection = choose(PUT)
    if (connection === undefined) pool.wait(ask)
    else taken.push(connection.hello!.zone)
  }
  ask()
  sockets[2]!.greet({ zone: 'far' })
  t.deepEqual(taken, [])
  sockets[1]!.greet({ zone: 'home' })
  t.deepEqual(taken, ['home'])
})
