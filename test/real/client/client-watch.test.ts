/** Watches of a real node, by all transports of the client and by `rotunda watch`. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import type * as Browser from '../../../src/client/browser.js'
import { type Client, connect, maximum, type Schema, type Watch } from '../../../src/client/node.js'
import { startNode } from '../../../src/index.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { Certificates } from '../../support/model/certificates.js'
import { bundleClient, ROOT } from '../../support/model/client-bundle.js'
import { TcpProxy } from '../../support/model/tcp-proxy.js'
import { onPosix } from '../../support/on-posix.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../support/processes/run.js'
import { connected, rejection, until } from './client-world.js'

const folder = mkdtempSync(join(tmpdir(), 'rotunda-watch-'))
const SETTINGS = { name: 'a', engine: 'memory', listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' } as const
const node = await startNode(SETTINGS)

bundleClient(join(folder, 'client.mjs'))
// Unlike a browser's, this WebSocket throws errors to which nobody listens.
globalThis.WebSocket ??= class extends WebSocket {
  constructor(url: string, protocol: string) {
    super(url, protocol)
    this.on('error', () => {})
  }
} as never
const bundle = (await import(pathToFileURL(join(folder, 'client.mjs')).href)) as typeof Browser
test.after.always(async () => {
  await node.stop()
  rmSync(folder, { recursive: true, force: true })
})

async function bundled(t: ExecutionContext, transport: 'websocket' | 'http'): Promise<Client> {
  const db = await bundle.connect(node.url, { transport, timeoutMs: 60_000 })
  t.teardown(() => db.close())
  return db
}

const CLIENTS: Record<string, (t: ExecutionContext) => Promise<Pick<Client, 'bucket'>>> = {
  websocket: (t) => connected(t, node.url),
  http: (t) => connected(t, node.url, { transport: 'http' }),
  'in-process': async () => node,
  'bundled websocket': (t) => bundled(t, 'websocket'),
  'bundled http': (t) => bundled(t, 'http'),
}

/** The events up to the first of this type or key, which is the last in the list. */
async function upTo<Event extends { type: string; key?: unknown }>(watch: Watch<Event>, last: string) {
  const events: Event[] = []
  while (events.at(-1)?.type !== last && events.at(-1)?.key !== last) events.push((await watch.next()).value)
  return events
}

for (const [way, clientFor] of Object.entries(CLIENTS)) {
  test(`${way}: a mirror is complete at once, and follows writes and deletes`, async (t) => {
    const bucket = (await clientFor(t)).bucket<number>(`${way} mirror`)
    await bucket.setMany(Object.entries({ 'a/1': 1, 'a/2': 2, b: 3 }))
    const mirror = await bucket.mirror({ prefix: 'a/', timeoutMs: 60_000 })
    t.deepEqual([Object.fromEntries(mirror), mirror.isCurrent], [{ 'a/1': 1, 'a/2': 2 }, true])
    await Promise.all([bucket.set('a/3', 3), bucket.delete('a/1')])
    await until(() => mirror.has('a/3') && !mirror.has('a/1'))
    await mirror[Symbol.asyncDispose]()
    t.deepEqual([mirror.size, mirror.isCurrent], [2, false])
  })

  test(`${way}: a cursor of any length and text leads to a restart`, async (t) => {
    const bucket = (await clientFor(t)).bucket(`${way} cursors`)
    for (const cursor of ['A'.repeat(9_600), 'A'.repeat(100_000), 'é\n'.repeat(2_000), '€'.repeat(1_000)]) {
      const watch = bucket.watch({ cursor })
      t.like((await watch.next()).value, { type: 'restart' })
      await watch.return()
    }
  })

  test(`${way}: what is there, then writes, deletes and expiry; a cursor goes on`, async (t) => {
    const bucket = (await clientFor(t)).bucket<string>(`${way} prefix`)
    await bucket.setMany(Object.entries({ 'é/1': 'one\n\n\u2028', other: 'no' }))
    const watch = bucket.watch({ prefix: 'é/' })
    const first = await upTo(watch, 'ready')
    t.like(first, [
      { type: 'restart' },
      { key: 'é/1', found: true, value: 'one\n\n\u2028' },
      { type: 'ready' },
    ])
    await bucket.set('é/2', 'two', { ttlMs: 3_600_000 })
    const { context, ...read } = await bucket.get('é/2')
    t.like((await upTo(watch, 'é/2')).at(-1), { type: 'change', ...read, versions: [{ value: 'two' }] })
    await bucket.delete('é/1')
    t.like((await upTo(watch, 'é/1')).at(-1), { found: false, versions: [] })
    await bucket.set('é/brief', 'soon gone', { ttlMs: 100 })
    for await (const event of watch)
      if (event.type === 'change' && event.key === 'é/brief' && !event.found) break

    await bucket.set('é/3', 'three')
    const later = bucket.watch({ prefix: 'é/', cursor: watch.cursor })
    const types = (await upTo(later, 'é/3')).map(({ type }) => type)
    t.false(types.includes('restart'))
    await later.return()
  })

  test(`${way}: one key, also of bytes, without its initial state; its context replaces it`, async (t) => {
    const bucket = (await clientFor(t)).bucket<number>(`${way} key`)
    const key = Uint8Array.of(0xff, 1)
    await bucket.set(key, 1)
    const watch = bucket.watch({ key, initial: false })
    t.like(await upTo(watch, 'ready'), [{ type: 'ready' }])
    await bucket.set(Uint8Array.of(...key, 2), 9)
    await bucket.set(key, 2)
    for await (const event of watch) {
      if (event.type !== 'change' || event.value === 1) continue
      t.like(event, { key, value: 2 })
      await bucket.put(key, 3, { context: event.context })
      break
    }
    t.is((await bucket.get(key)).value, 3)
    t.is((await rejection(bucket.watch({ key: '' }).next())).code, 'BAD_KEY')
  })

  test(`${way}: what get would reject is an event, and the watch goes on`, async (t) => {
    const db = await clientFor(t)
    const name = `${way} errors`
    const texts = db.bucket<string>(name, { codec: 'text' })
    await texts.setMany(Object.entries({ a: 'no JSON', b: '"no number"', c: '1', d: '4' }))
    await texts.put('c', '2', { context: null })
    await texts.set(Uint8Array.of(0xff), '5')
    const validate = async (value: unknown) =>
      typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }
    const schema: Schema<number> = { '~standard': { version: 1, vendor: 'test', validate } }
    const watch = db.bucket(name, { schema }).watch()
    const events = (await upTo(watch, 'ready')).flatMap((event) => ('key' in event ? event : []))
    t.like(Object.fromEntries(events.map((event) => [[...event.key].join(), event])), {
      a: { type: 'error', error: { code: 'CODEC' } },
      b: { type: 'error', error: { code: 'CODEC', issues: [{ message: 'no number' }] } },
      c: { type: 'error', error: { code: 'SIBLINGS', versions: { length: 2 } } },
      d: { type: 'change', value: 4 },
      255: { type: 'error', error: { code: 'CODEC' } },
    })
    t.is(events.length, 5)
    const merged = db.bucket<number>(name, { merge: maximum }).watch({ key: 'c' })
    t.like((await upTo(merged, 'c')).at(-1), { value: 2, versions: { length: 2 } })
    await Promise.all([watch.return(), merged.return()])
  })

  test.serial(
    `${way}: a reader that stalls holds up no call, and then skips to the newest state`,
    async (t) => {
      const bucket = (await clientFor(t)).bucket<string>(`${way} slow`, { codec: 'text' })
      const watch = bucket.watch()
      await upTo(watch, 'ready')
      // More than the buffers of a TCP connection hold.
      const writes = way.includes('http') ? 30 : 16
      for (let count = 1; count <= writes; count++) await bucket.set('k', `${count}`.padEnd(500_000))
      let seen = 0
      for await (const event of watch) {
        seen++
        if (event.type === 'change' && Number(event.value) === writes) break
      }
      t.true(seen < writes * 0.75, `it saw ${seen} states`)
    },
  )
}

test.serial('one connection carries 2,000 watches, whatever maxPending is', async (t) => {
  const events: Browser.ClientEvent[] = []
  const onEvent = (event: Browser.ClientEvent) => events.push(event)
  const bucket = (await connected(t, node.url, { maxPending: 50, onEvent })).bucket<string>('many')
  const keys = Array.from({ length: 2_000 }, (_, index) => `k${index}`)
  const watches = keys.map((key) => bucket.watch({ key, initial: false }))
  await Promise.all(watches.map((watch) => upTo(watch, 'ready')))
  await bucket.setMany(keys.map((key) => [key, key]))
  const changes = await Promise.all(watches.map((watch) => upTo(watch, 'change')))
  t.like(
    changes.flat(),
    keys.map((key) => ({ key, value: key })),
  )
  // The node runs in this process. If that gets no CPU, the client gives the connection up.
  const stalls = events.filter(
    (one) => one.type === 'disconnected' && /stopped answering|has replaced it/.test(one.reason),
  )
  t.is(
    events.filter(({ type }) => type === 'connected').length,
    1 + stalls.length,
    JSON.stringify(events.slice(0, 9)),
  )
})

for (const transport of ['websocket', 'http']) {
  test(`${transport}: an open watch keeps a process alive, and a finished one does not`, async (t) => {
    const program = `
      const db = await (await import('rotunda/client')).connect('${node.url}', { transport: '${transport}', timeoutMs: 60_000 })
      const bucket = db.bucket('${transport} alive')
      for await (const { type } of bucket.watch({ initial: false })) {
        if (type === 'change') break
        setTimeout(() => bucket.set('k', 1), 300).unref()
      }
      console.log('done')`
    const args = ['--input-type=module', '-e', program]
    t.is((await promisify(execFile)(process.execPath, args, { cwd: ROOT, timeout: 90_000 })).stdout, 'done\n')
  })
}

test('server-sent events arrive over TLS with an authority of its own; stop() ends a watch in the process', async (t) => {
  const made = new Certificates(t.teardown)
  const { certificate, key } = made.make('node')
  const secure = await startNode({ ...SETTINGS, tlsCert: certificate, tlsKey: key })
  t.teardown(() => secure.stop())
  const db = await connect(secure.url, {
    transport: 'http',
    tls: { ca: readFileSync(made.authority.certificate) },
  })
  t.teardown(() => db.close())
  const [remote, local] = [db.bucket('b').watch(), secure.bucket('b').watch()]
  await Promise.all([upTo(remote, 'ready'), upTo(local, 'ready')])
  await db.bucket('b').set('k', 1)
  t.like(await Promise.all([upTo(remote, 'k'), upTo(local, 'k')]), [[{ value: 1 }], [{ value: 1 }]])
  await secure.stop()
  t.like(await local.next(), { done: true })
})

test.serial('watches leave a node that is cut off from the others', async (t) => {
  const cluster = await startTestCluster()
  t.teardown(() => cluster.stop())
  const left = new Set<string>()
  const onEvent = (event: Browser.ClientEvent) => {
    if (event.type === 'retried') for (const { reason } of event.attempts) left.add(reason)
  }
  const clients = [
    await connected(t, cluster.urls[0]!, { onEvent }),
    await connected(t, cluster.urls, { transport: 'http' }),
  ]
  // Some of these prefixes belong to n1.
  const prefixes = [...'abcdefghijklmnopqrstuvwxyz']
  const watches = clients.flatMap((db) => prefixes.map((prefix) => db.bucket('b').watch({ prefix })))
  await Promise.all(watches.map((watch) => upTo(watch, 'ready')))
  cluster.cut('n1')
  await cluster
    .node('n2')
    .bucket('b')
    .setMany(prefixes.map((key) => [key, 1]))
  await Promise.all(watches.map((watch) => upTo(watch, 'change')))
  t.true(left.has('it is cut off from the other nodes'), [...left].join('; '))
})

test.serial('mirrors leave a cut-off node behind a balancer, and say so meanwhile', async (t) => {
  const cluster = await startTestCluster()
  t.teardown(() => cluster.stop())
  const [first, second] = cluster.urls.map((url) => Number(new URL(url).port))
  const balancer = await TcpProxy.to(first!)
  t.teardown(() => balancer.close())
  const mirrors = await Promise.all(
    (['websocket', 'http'] as const).map(async (transport) =>
      (await connected(t, balancer.url, { transport, direct: false })).bucket('b').mirror(),
    ),
  )
  const stream = await fetch(`${balancer.url}/v1/kv/b`, { headers: { accept: 'text/event-stream' } })
  cluster.cut('n1')
  await cluster.node('n2').bucket('b').set('k', 1)
  await until(() => mirrors.every(({ isCurrent }) => !isCurrent))
  t.regex(await stream.text(), /"isolated":true}\n\nevent: error\ndata: .*QUORUM_UNMET.*\n\n$/)
  balancer.target = second!
  await until(() => mirrors.every(({ isCurrent }) => isCurrent))
  t.deepEqual(
    mirrors.map((mirror) => mirror.get('k')),
    [1, 1],
  )
})

const watchCommand = (args: string[], last: string) =>
  rotunda(['watch', ...args, '--url', node.url], { signalWhen: (out) => out.includes(last) && 'SIGINT' })

onPosix('rotunda watch shows states without control characters, and ends cleanly at Ctrl-C', async (t) => {
  const bucket = node.bucket<Uint8Array>('shown', { codec: 'bytes' })
  await bucket.set('a\u001b[2J', Buffer.from('one\u009b\ntwo'))
  await bucket.set('b c', Uint8Array.of(0xff, 0))
  await bucket.set(Uint8Array.of(0xfe), Buffer.from('milk'))
  for (const text of ['x', 'y']) await bucket.put('s', Buffer.from(text), { context: null })
  const { stdout, stderr, code } = await watchCommand(['shown'], 'ready\n')
  t.deepEqual(stdout.toString().trimEnd().split('\n').sort(), [
    'ready',
    'restart',
    'sibling  s  x',
    'sibling  s  y',
    'value    "a\\u001b[2J"  "one\\u009b\\ntwo"',
    'value    "b c"  (2 bytes of application/octet-stream)',
    'value    --key64 _g  milk',
  ])
  t.deepEqual([code, stderr], [0, ''])
})

onPosix('rotunda watch --json prints lines with a cursor, from which --cursor goes on', async (t) => {
  const bucket = node.bucket<string>('lines', { codec: 'text' })
  await bucket.setMany(Object.entries({ k: 'milk', k2: 'other' }))
  const { stdout } = await watchCommand(['lines', 'k', '--exact', '--json'], '"ready"')
  const lines = stdout
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  const change = { type: 'change', key: 'k', found: true, versions: [{ value: 'bWlsaw==', text: 'milk' }] }
  t.like(lines, [{ type: 'restart' }, change, { type: 'ready' }])
  await bucket.delete('k')
  const later = await watchCommand(['lines', 'k', '--exact', `--cursor=${lines[2].cursor}`], 'gone')
  t.regex(later.stdout.toString(), /^(ready\n)?gone {5}k\n/)
  t.is((await watchCommand(['lines', '--no-initial'], 'ready')).stdout.toString(), 'ready\n')
  t.like(await watchCommand(['lines', '--exact'], ''), { code: 2 })
})

onPosix('rotunda watch follows a query', async (t) => {
  const bucket = node.bucket<{ n: number }>('ranked')
  await bucket.setMany([...'abc'].map((key, n) => [key, { n }]))
  await bucket.index('n').create()
  const { stdout } = await watchCommand(
    'ranked --index n --one-of [0,1] --reverse --limit 1'.split(' '),
    'ready',
  )
  t.is(stdout.toString(), 'restart\nvalue    b  {"n":1}\nready\n')
})

onPosix('rotunda watch ends when its reader is gone, and at Ctrl-C while its reader stalls', async (t) => {
  await node.bucket<string>('piped').setMany([...'abcd'].map((key) => [key, 'x'.repeat(500_000)]))
  for (const ending of ['closed', 'interrupted']) {
    const args = [LAUNCHER, 'watch', 'piped', '--url', node.url]
    const child = spawn(process.execPath, args, {
      env: cleanEnvironment(),
      timeout: 90_000,
      killSignal: 'SIGKILL',
    })
    await once(child.stdout, 'readable')
    if (ending === 'closed') child.stdout.destroy()
    else setTimeout(() => child.kill('SIGINT'), 200)
    t.deepEqual(await once(child, 'exit'), [0, null], ending)
    child.stdout.destroy()
  }
})

onPosix('rotunda watch ends with its reader, though no key changes any more', async (t) => {
  const pipeline = '"$0" "$1" watch quiet --url "$2" | grep -m1 ready'
  const args = ['-c', pipeline, process.execPath, LAUNCHER, node.url]
  const { stdout, stderr } = await promisify(execFile)('sh', args, {
    env: cleanEnvironment(),
    timeout: 60_000,
  })
  t.deepEqual([stdout, stderr], ['ready\n', ''])
})
