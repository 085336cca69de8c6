/** Watches by raw WebSocket and server-sent events, on three nodes in this process. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import type { NodeSettings } from '../../../../src/embedded/settings.js'
import { type StartedNode, startNode } from '../../../../src/embedded/start-node.js'
import { systemClock } from '../../../../src/io/clock.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { type Said, SocketClient } from '../../../support/model/socket-client.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { turns, until } from '../../../support/processes/until.js'

const directory = mkdtempSync(join(tmpdir(), 'rotunda-watch-'))
const secretFile = join(directory, 'secret')
const nodes: StartedNode[] = []
const QUEUE_KEYS = 300
/** Three nodes share this thread, so on a loaded host hundreds of writes outlast the default. */
const PATIENT = { timeoutMs: 30_000 }
/** By how much all clocks are ahead. */
let aheadMs = 0
systemClock.wallMs = () => Date.now() + aheadMs

function start(name: string, settings: Partial<NodeSettings> = {}, more: Partial<NodeOptions> = {}) {
  const small = {
    gcEveryMs: 20,
    gcAfterMs: 0,
    watchQueueKeys: QUEUE_KEYS,
    changeLogBytes: 64 * 1024,
    ...more,
  }
  return startNode(
    {
      name,
      data: join(directory, name),
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
      requireAuth: false,
      secretFile,
      ...settings,
    },
    { makeNode: (ports, options) => new RotundaNode(ports, { ...options, ...small }) },
  )
}

const portOf = ({ url }: StartedNode) => Number(new URL(url).port)
const json = async (path: string, node = nodes[0]!) =>
  (await fetch(`${node.url}/v1/${path}`)).json() as Promise<Said>
const bucket = (name: string) => nodes[0]!.bucket(name, { codec: 'text' })
const numbered = (count: number) =>
  Array.from({ length: count }, (_, at) => `k${String(at).padStart(5, '0')}`)

async function metric(node: StartedNode, name: string): Promise<number> {
  const lines = (await (await fetch(`${node.url}/metrics`)).text()).split('\n')
  return Number(lines.find((line) => line.startsWith(`rotunda_${name} `))?.split(' ')[1])
}

async function untilFormed(): Promise<void> {
  for (const node of nodes)
    await until(
      'the cluster has formed',
      async () => {
        const { members, transfers } = await json('cluster', node)
        const up = members.filter((one: Said) => one.status === 'member' && one.liveness !== 'down')
        return up.length === nodes.length && transfers === 0
      },
      90_000,
    )
}

/** The answers of one watch, from either transport. */
class Told {
  readonly all: Said[]

  constructor(all: Said[]) {
    this.all = all
  }

  /** Without cursors: `restart`, `ready`, `key=value` or `key gone`. */
  get story(): string[] {
    return this.all.flatMap(({ status, type = status, key, found, versions }) => {
      if (type !== 'change') return type === undefined || type === 'cursor' ? [] : [type]
      const values = versions?.map(({ value }: Said) => Buffer.from(value, 'base64').toString())
      return [found ? `${key}=${values.sort().join('|')}` : `${key} gone`]
    })
  }

  /** The story without states that are shown twice in a row. A late replica or a replay may cause that at any time. */
  get news(): string[] {
    const shown = new Map<string, string>()
    return this.story.filter((line) => {
      const key = /^(.*?)(=| gone$)/s.exec(line)?.[1]
      if (line === 'restart') shown.clear()
      if (key === undefined) return true
      const isNew = shown.get(key) !== line
      shown.set(key, line)
      return isNew
    })
  }

  /** The story, sorted and without repeats. Replicas tell of an end one by one, and each may show it again. */
  get states(): string[] {
    return [...new Set(this.story)].sort()
  }

  get cursor(): string {
    return this.all.findLast(({ cursor }) => cursor !== undefined)?.cursor
  }

  until(line: string, times = 1): Promise<void> {
    return until(`${line} in ${this.story}`, () => this.story.filter((one) => one === line).length >= times)
  }
}

async function watch(
  t: ExecutionContext,
  fields: Said,
  node = nodes[1]!,
  headers: Record<string, string> = {},
) {
  const socket = await SocketClient.open(portOf(node), undefined, headers)
  t.teardown(() => socket.socket.terminate())
  socket.send({ id: 7, op: 'watch', ...fields })
  return Object.assign(new Told(socket.received), { socket })
}

async function events(
  t: ExecutionContext,
  path: string,
  headers: Record<string, string> = {},
  node = nodes[1]!,
) {
  const abort = new AbortController()
  t.teardown(() => abort.abort())
  const options = { headers: { accept: 'text/event-stream', ...headers }, signal: abort.signal }
  const response = await fetch(`${node.url}/v1/${path}`, options)
  const all: Said[] = []
  const read = async () => {
    let text = ''
    for await (const piece of response.body!.pipeThrough(new TextDecoderStream())) {
      const blocks = (text + piece).split('\n\n')
      text = blocks.pop()!
      for (const block of blocks) {
        const { event, id, data } = Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s)))
        if (data !== undefined) all.push({ ...JSON.parse(data), event, cursor: id })
      }
    }
  }
  const ended = response.ok ? read().catch(() => {}) : undefined
  return Object.assign(new Told(all), { response, ended, leave: () => abort.abort() })
}

test.before(async () => {
  writeFileSync(secretFile, 'a secret that these nodes have in common', { mode: 0o600 })
  nodes.push(await start('n1'))
  for (const name of ['n2', 'n3']) nodes.push(await start(name, { join: [nodes[0]!.peerAddress] }))
  await untilFormed()
  // A replica that commits after the watch has begun would show the key again.
  for (const name of 'abcdefghip')
    await fetchWrite(`${nodes[0]!.url}/v1/buckets/${name}`, { method: 'PUT', body: '{"w":"all"}' })
})

test.after.always(async () => {
  await Promise.all(nodes.map((node) => node.stop()))
  rmSync(directory, { recursive: true, force: true })
})

test.serial('a watch shows what is there, then each change, and nothing of other keys', async (t) => {
  const values = bucket('a')
  for (const key of ['ann', 'al', 'bob', 'away']) await values.set(key, '1')
  await values.delete('away')
  const told = [await watch(t, { bucket: 'a', prefix: 'a' }), await events(t, 'kv/a?prefix=a')]
  const ofKey = [await watch(t, { bucket: 'a', key: 'al' }), await events(t, 'kv/a/al')]
  for (const one of [...told, ...ofKey]) await one.until('ready')
  const large = 'x'.repeat(10_000)
  for (const [line, write] of [
    ['al=2', () => values.set('al', '2')],
    ['al=2|3', () => values.put('al', '3', { context: null })],
    [`al=${large}`, () => values.set('al', large)],
    ['al gone', () => values.delete('al')],
    [
      'also=1',
      () => Promise.all([values.set('bob', '2'), bucket('aa').set('a', '1'), values.set('also', '1')]),
    ],
  ] as const) {
    await write()
    for (const one of line.startsWith('also') ? told : [...told, ...ofKey]) await one.until(line)
  }
  await sleep(300)
  const changes = ['al=2', 'al=2|3', `al=${large}`, 'al gone']
  for (const { news } of told) t.deepEqual(news, ['restart', 'al=1', 'ann=1', 'ready', ...changes, 'also=1'])
  for (const { news } of ofKey) t.deepEqual(news, ['restart', 'al=1', 'ready', ...changes])
  await values.put('also', '2', { context: told[0]!.all.find(({ key }) => key === 'also')!.context })
  t.is((await values.get('also')).value, '2')
})

test.serial(
  'a cursor goes on at any node, also past a collected tombstone; a useless one restarts',
  async (t) => {
    const values = bucket('b')
    for (const key of ['same', 'changed', 'deleted']) await values.set(key, '1', { w: 'all' })
    const first = await watch(t, { bucket: 'b', initial: false })
    await first.until('ready')
    t.deepEqual(first.story, ['ready'])
    const { cursor } = first
    first.socket.socket.terminate()
    await values.set('changed', '2')
    await values.delete('deleted')
    await until('the tombstone is gone', async () => {
      // A read takes its key out of the round of tombstone GC.
      for (const node of nodes) if ((await metric(node, 'tombstones')) > 0) return false
      return (await json('explain/b/deleted')).replicas.every(({ answer }: Said) => answer === 'missing')
    })
    for (const one of [
      await watch(t, { bucket: 'b', cursor }, nodes[2]),
      await events(t, 'kv/b?cursor=stale', { 'last-event-id': cursor }, nodes[0]),
    ]) {
      await one.until('ready')
      // A replay reads its keys side by side.
      t.deepEqual([one.states, one.news.at(-1)], [['changed=2', 'deleted gone', 'ready'], 'ready'])
    }
    for (const fields of [
      { cursor: 'nonsense' },
      { cursor: '0' },
      { cursor, prefix: 'c' },
      { cursor, key: 'changed' },
    ]) {
      const one = await watch(t, { bucket: 'b', initial: false, ...fields })
      await one.until('ready')
      t.deepEqual(one.story.slice(0, 2), ['restart', 'changed=2'])
    }
    // The log of an owner that lags would still reach back to the cursor.
    await values.setMany(
      numbered(300).map((key) => [key.repeat(50), '1']),
      { w: 'all' },
    )
    const late = await watch(t, { bucket: 'b', cursor })
    await late.until('ready')
    // Notices of the last writes may come before the owners have refused the cursor.
    const anew = late.news.slice(late.news.indexOf('restart'))
    t.deepEqual([anew[0], anew.length], ['restart', 304])
  },
)

test.serial('an old cursor of a missing key does not hide that a value has come and gone', async (t) => {
  const first = await watch(t, { bucket: 'c', key: 'k' })
  await first.until('ready')
  const { cursor } = first
  await bucket('c').set('k', '1')
  await first.until('k=1')
  const unchanged = await watch(t, { bucket: 'c', key: 'k', cursor: first.cursor })
  await unchanged.until('ready')
  t.deepEqual(unchanged.story, ['ready'])
  await bucket('c').delete('k')
  const second = await watch(t, { bucket: 'c', key: 'k', cursor })
  await second.until('ready')
  t.deepEqual(second.news, ['k gone', 'ready'])
})

test.serial(
  'expiry is shown: of values never shown, of each sibling, after a touch, and to a cursor',
  async (t) => {
    const values = bucket('d')
    await values.set('unseen', '1', { ttlMs: 50_000 })
    await values.set('touched', '1', { ttlMs: 50_000 })
    await values.put('two', 'short', { context: null, ttlMs: 25_000 })
    await values.put('two', 'long', { context: null, ttlMs: 50_000 })
    const told = await watch(t, { bucket: 'd', initial: false })
    await told.until('ready')
    const { cursor } = told
    await values.touch('touched', { ttlMs: 3_600_000 })
    await told.until('touched=1')
    aheadMs += 25_000
    await told.until('two=long')
    // This one begins between the two ends, so only the replicas know of the second.
    await sleep(1_000)
    const between = await watch(t, { bucket: 'd', prefix: 'tw', initial: false })
    await between.until('ready')
    aheadMs += 25_000
    await between.until('two gone')
    await told.until('two gone')
    await told.until('unseen gone')
    t.deepEqual(told.states, ['ready', 'touched=1', 'two gone', 'two=long', 'unseen gone'])
    const resumed = await watch(t, { bucket: 'd', cursor }, nodes[2])
    await resumed.until('ready')
    t.deepEqual(resumed.states, ['ready', 'touched=1', 'two gone', 'unseen gone'])
  },
)

// A join copies all that earlier tests have written, so this one stands before those that write 40 MB.
test.serial('a member that joins and leaves neither restarts a watch nor shows its keys again', async (t) => {
  const keys = numbered(200)
  await bucket('n').setMany(
    keys.map((key) => [key, '1']),
    { w: 'all' },
  )
  const told = await watch(t, { bucket: 'n', initial: false })
  await told.until('ready')
  const joined = await start('n4', { join: [nodes[0]!.peerAddress] })
  nodes.push(joined)
  await untilFormed()
  await bucket('n').set('joined', '1', { w: 'all' })
  await told.until('joined=1')
  await fetchWrite(`${nodes[0]!.url}/v1/cluster/leave`, { method: 'POST', body: '{"member":"n4"}' })
  await nodes.pop()!.ended
  await untilFormed()
  await bucket('n').set('left', '1')
  await told.until('left=1')
  t.deepEqual(told.news, ['ready', 'joined=1', 'left=1'])
})

test.serial(
  'a closed window holds the newest states, and beyond the bound falls back on the logs',
  async (t) => {
    const values = bucket('e')
    const told = await watch(t, { bucket: 'e', window: 1 })
    const credit = (bytes: number) => told.socket.send({ id: 7, op: 'credit', bytes })
    // Both watches get each state at the same moment, so this one tells what the other holds.
    const open = await watch(t, { bucket: 'e' })
    for (const one of [told, open]) await one.until('ready')
    await values.set('hot', '1')
    await told.until('hot=1')
    for (const value of ['2', '3', '4']) await values.set('hot', value)
    await open.until('hot=4')
    t.deepEqual(told.story.slice(2), ['hot=1'])
    credit(257)
    await told.until('hot=4')
    t.deepEqual(told.story.slice(2), ['hot=1', 'hot=4'])
    const keys = numbered(QUEUE_KEYS + 1)
    await values.setMany(
      keys.map((key) => [key, '1']),
      PATIENT,
    )
    for (const key of keys) await open.until(`${key}=1`)
    await until(
      'its backlog is dropped',
      async () => (await metric(nodes[1]!, 'watch_queued_bytes')) < 10_000,
    )
    credit(1e9)
    for (const key of keys) await told.until(`${key}=1`)
    // The replay begins at the client's last cursor, which may be older than hot=4.
    t.deepEqual(
      told.news.slice(4).sort(),
      keys.map((key) => `${key}=1`),
    )
  },
)

test.serial(
  'a slow client reads a key once however often it has changed, and restarts if the logs forget',
  async (t) => {
    const told = await watch(t, { bucket: 'p', window: 1 })
    const keys = numbered(QUEUE_KEYS * 2)
    const writeAll = async (rounds: number) => {
      for (let round = 1; round <= rounds; round++)
        await bucket('p').setMany(
          keys.map((key) => [key, `${round}`]),
          PATIENT,
        )
    }
    await told.until('ready')
    await writeAll(4)
    // Too little for all four rounds. A key may come from the backlog, from the logs, and from a late replica.
    told.socket.send({ id: 7, op: 'credit', bytes: 257 * 3 * keys.length })
    await until(
      'it has all keys',
      () => told.states.filter((one) => one.endsWith('=4')).length === keys.length,
    )
    t.is(told.story.lastIndexOf('restart'), 0)
    await writeAll(14)
    told.socket.send({ id: 7, op: 'credit', bytes: 1e9 })
    await told.until('ready', 2)
    t.is(await metric(nodes[1]!, 'watch_restarts_total{reason="slow"}'), 1)
  },
)

test.serial('the first listing comes in order, and goes on from a cursor in its middle', async (t) => {
  const keys = numbered(1_300)
  await bucket('f').setMany(
    keys.map((key) => [key, '1']),
    PATIENT,
  )
  const told = await watch(t, { bucket: 'f' })
  await told.until('ready')
  t.deepEqual(told.story, ['restart', ...keys.map((key) => `${key}=1`), 'ready'])
  const at = told.all.findIndex(({ status }) => status === 'cursor')
  const before = new Told(told.all.slice(0, at + 1))
  const rest = await watch(t, { bucket: 'f', cursor: before.cursor }, nodes[2])
  await rest.until('ready')
  t.true(rest.story.length > 500)
  t.deepEqual([...before.story, ...rest.story], told.story)
})

test.serial('unwatch ends a watch in both forms, and what ends leaves nothing behind', async (t) => {
  const told = await watch(t, { bucket: 'g', initial: false })
  const { socket } = told
  socket.send({ id: 8, op: 'watch', bucket: 'g', key: 'k', initial: false })
  await told.until('ready', 2)
  socket.received.length = 0
  socket.send({ id: 7, op: 'ping' })
  t.like(await socket.answerTo(null), { code: 'BAD_REQUEST' })
  socket.send({ id: 7, op: 'unwatch' }, { id: 9, op: 'unwatch', watch: 8 }, { id: 7, op: 'credit', bytes: 1 })
  await told.until('ok', 2)
  await bucket('g').set('k', '1')
  await turns(200)
  t.deepEqual(told.story, ['ok', 'ok'])
  const stream = await events(t, 'kv/g')
  await stream.until('ready')
  stream.leave()
  for (const node of nodes)
    for (const name of ['watches', 'watch_subscriptions', 'watch_queued_bytes'])
      await until(`${name} is 0`, async () => (await metric(node, name)) === 0)
})

test.serial('a brief watch gets less of a key with one version, and takes nothing from others', async (t) => {
  const both = [await watch(t, { bucket: 'brief', brief: true }), await watch(t, { bucket: 'brief' })]
  for (const told of both) await told.until('ready')
  await bucket('brief').set('k', 'v', { ttlMs: 3_600_000 })
  for (const told of both) await told.until('k=v')
  const [brief, whole] = both.map(({ all }) => all.find(({ found }) => found)!) as [Said, Said]
  const { context, versions, ...rest } = whole
  const { value, contentType, expiresAt } = versions[0]
  t.truthy(context && expiresAt && brief.atMs)
  // Each stream reads the clock itself.
  t.deepEqual(brief, { ...rest, atMs: brief.atMs, versions: [{ value, contentType, expiresAt }] })
})

test.serial('events keep any key and value apart from their own syntax', async (t) => {
  const key = 'a\n\nevent: ready\ndata: {}\r'
  await bucket('h').set(key, 'grün\n\ndata: x')
  await fetchWrite(`${nodes[0]!.url}/v1/kv64/aA/_w`, { method: 'PUT', body: Uint8Array.of(0, 1) })
  const told = await events(t, 'kv/h', { origin: 'http://localhost:3000' })
  await told.until('ready')
  const [, text, bytes] = told.all as [Said, Said, Said]
  t.like(text, { event: 'change', key, versions: [{ text: 'grün\n\ndata: x' }] })
  t.like(bytes, { key: undefined, key64: '_w', versions: [{ text: undefined, value: 'AAE=' }] })
  t.is(told.response.headers.get('access-control-allow-origin'), 'http://localhost:3000')
  const foreign = await events(t, 'kv/h', { origin: 'https://elsewhere.example' })
  t.is(foreign.response.headers.get('access-control-allow-origin'), null)
  for (const path of ['kv/h/k?r=1', 'kv/h?limit=0', 'kv/h?initial=no'])
    t.is((await events(t, path)).response.status, 400)
  t.is((await fetch(`${nodes[0]!.url}/v1/kv/h/k?initial=false`)).status, 400)
})

test.serial('a stream that nobody reads holds bounded memory, and delays no other', async (t) => {
  const stalled = connect(portOf(nodes[1]!), '127.0.0.1').on('error', () => {})
  t.teardown(() => stalled.destroy())
  stalled.write('GET /v1/kv/i HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n')
  await until('it has begun', async () => (await metric(nodes[1]!, 'watches')) === 1)
  const told = await watch(t, { bucket: 'i', prefix: 'k00079' })
  for (const key of numbered(80)) await bucket('i').set(key, 'x'.repeat(400_000))
  await until('the other has seen the last', () => told.all.some(({ found }) => found))
  t.true((await metric(nodes[1]!, 'watch_queued_bytes')) <= 16 * 1024 * 1024)
})

test.serial('one large value for many stalled streams leaves room for requests', async (t) => {
  const node = nodes[1]!
  await until('earlier watches have ended', async () => (await metric(node, 'watches')) === 0)
  const stalled = Array.from({ length: 80 }, () => connect(portOf(node), '127.0.0.1').on('error', () => {}))
  const leave = () => {
    for (const socket of stalled) socket.destroy()
  }
  t.teardown(leave)
  for (const socket of stalled)
    socket.write('GET /v1/kv/o/k HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n')
  await until('all have begun', async () => (await metric(node, 'watches')) === stalled.length)
  const fill = async () => {
    for (const letter of 'wxyz')
      await bucket('o').put('k', letter.repeat(1_000_000), { context: null, timeoutMs: 60_000 })
  }
  const heldMiB = async () => (await metric(node, 'http_response_bytes_in_flight')) / 2 ** 20
  // Side by side: on a busy machine the puts take so long that the node has ended the stalled streams by then.
  await Promise.all([fill(), until('the sockets are full', async () => (await heldMiB()) > 128, 120_000)])
  const told = await watch(t, { bucket: 'o', key: 'other' })
  await turns(500)
  t.true((await heldMiB()) < 210)
  t.like(await told.socket.ask({ id: 8, op: 'get', bucket: 'o', key: 'k' }), { status: 'siblings' })
  leave()
  await bucket('o').set('other', '1')
  await told.until('other=1')
})

test.serial(
  'a clean restart of every node restarts no watch, and ends its own streams with an error',
  async (t) => {
    let told = await events(t, 'kv/j?initial=false', {}, nodes[0])
    for (const [at, node] of [...nodes].entries()) {
      await told.until('ready')
      await node.stop()
      await told.ended
      t.like(told.all.at(-1), { event: 'error', code: 'NOT_READY' })
      t.false(told.story.includes('restart'))
      await nodes[(at + 1) % 3]!.bucket('j', { codec: 'text' }).set(`while ${at}`, '1')
      nodes[at] = await start(node.name, { listen: new URL(node.url).host, peerListen: node.peerAddress })
      await untilFormed()
      told = await events(t, 'kv/j', { 'last-event-id': told.cursor }, nodes[(at + 1) % 3])
      await told.until(`while ${at}=1`)
    }
    await told.until('ready')
    t.false(told.story.includes('restart'))
  },
)

test.serial('a watch needs the scope read, and ends with its token', async (t) => {
  const run = async (args: string, env = {}) =>
    (await rotunda([...args.split(' '), '--url', nodes[1]!.url], { env })).stdout.toString().trim()
  const env = { ROTUNDA_TOKEN: await run(`token create root --scope admin --secret-file ${secretFile}`) }
  const headers = { authorization: `Bearer ${await run('token create reader --scope read=k', env)}` }
  t.is((await events(t, 'kv/other', headers)).response.status, 403)
  const refused = await watch(t, { bucket: 'other' }, nodes[1], headers)
  t.like(await refused.socket.answerTo(7), { code: 'FORBIDDEN' })
  const told = [await watch(t, { bucket: 'k' }, nodes[1], headers), await events(t, 'kv/k/key', headers)]
  for (const one of told) await one.until('ready')
  await run('token revoke reader', env)
  for (const one of told) {
    await one.until('error')
    t.like(one.all.at(-1), { code: 'UNAUTHENTICATED' })
  }
})

test.serial(
  'without a majority a running watch shows what is left and says so, and a new one ends',
  async (t) => {
    const told = await watch(t, { bucket: 'l' }, nodes[0])
    await told.until('ready')
    await Promise.all(nodes.slice(1).map((node) => node.stop()))
    const late = await watch(t, { bucket: 'l', prefix: 'x' }, nodes[0])
    await nodes[0]!.bucket('l', { codec: 'text' }).put('k', '1', { context: null, w: 'one' })
    await told.until('k=1')
    await late.until('error')
    t.like(late.all.at(-1), { code: 'QUORUM_UNMET' })
    await until('it says that it is cut off', () => told.all.some(({ isolated }) => isolated))
  },
)
