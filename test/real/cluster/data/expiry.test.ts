/** Expiry over HTTP, on nodes with RocksDB whose clocks the tests set. With N=2 one of three nodes forwards each key. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { NodeSettings } from '../../../../src/embedded/settings.js'
import { type StartedNode, startNode } from '../../../../src/embedded/start-node.js'
import { systemClock } from '../../../../src/io/clock.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const HOUR_MS = 3_600_000
const directory = mkdtempSync(join(tmpdir(), 'rotunda-expiry-'))
const secretFile = join(directory, 'secret')
const nodes: StartedNode[] = []
/** By how much all clocks are ahead. */
let aheadMs = 0
systemClock.wallMs = () => Date.now() + aheadMs

function start(name: string, settings: Partial<NodeSettings> = {}, more: Partial<NodeOptions> = {}) {
  const quick = { gcEveryMs: 20, gcAfterMs: 0, expiryGraceMs: 40, sharesClock: true, ...more }
  return startNode(
    {
      name,
      data: join(directory, name),
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
      secretFile,
      ...settings,
    },
    {
      makeNode: (ports, options) => new RotundaNode(ports, { ...options, ...quick }),
    },
  )
}

async function ask(method: string, path: string, body: string | null = null, node = nodes[0]!) {
  const answer = await fetchWrite(`${node.url}/v1/${path}`, { method, body })
  const { status, headers } = answer
  const leftMs = Date.parse(headers.get('rotunda-expires') ?? '') - Date.now() - aheadMs
  return { status, headers, text: await answer.text(), hoursLeft: Math.round(leftMs / HOUR_MS) }
}

const json = async (path: string, node = nodes[0]!) => JSON.parse((await ask('GET', path, null, node)).text)

/** A metric, added up over the running nodes. */
async function sumOf(name: string, cluster = nodes): Promise<number> {
  const texts = await Promise.all(cluster.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()))
  return texts.reduce(
    (sum, text) => sum + Number(new RegExp(`^rotunda_${name} (.+)$`, 'm').exec(text)?.[1]),
    0,
  )
}

async function onAll(what: string, holds: (node: StartedNode) => Promise<boolean>): Promise<void> {
  for (const node of nodes) await until(what, () => holds(node))
}

async function setBucket(bucket: string, properties: Record<string, unknown>): Promise<void> {
  const { text } = await ask('PUT', `buckets/${bucket}`, JSON.stringify(properties))
  await onAll(
    'the properties are known',
    async (node) => (await ask('GET', `buckets/${bucket}`, null, node)).text === text,
  )
}

/** Until every replica has this many versions; with 0, until none has a row. */
function untilStored(path: string, versions: number, node = nodes[0]!): Promise<void> {
  const cluster = nodes.includes(node) ? nodes : [node]
  return until(`${path} has ${versions} versions on the disks`, async () => {
    // A read takes its key out of the round of tombstone GC.
    if (versions === 0 && (await sumOf('tombstones', cluster)) > 0) return false
    const { replicas } = await json(`explain/${path}`, node)
    return replicas.every((one: { answer: string; versions: unknown[] }) =>
      versions === 0 ? one.answer === 'missing' : one.versions.length === versions,
    )
  })
}

test.before(async () => {
  writeFileSync(secretFile, 'a secret that these nodes have in common', { mode: 0o600 })
  nodes.push(await start('n1', { n: 2 }))
  for (const name of ['n2', 'n3']) nodes.push(await start(name, { join: [nodes[0]!.peerAddress] }))
  await onAll('the cluster has formed', async (node) => {
    const { members, transfers } = await json('cluster', node)
    return (
      members.length === 3 &&
      transfers === 0 &&
      members.every((one: { liveness: string }) => one.liveness !== 'down')
    )
  })
})

test.after.always(async () => {
  await Promise.all(nodes.map((node) => node.stop()))
  rmSync(directory, { recursive: true, force: true })
})

test.serial('a touch through any node raises the end, keeps the tag and brings nothing back', async (t) => {
  for (const node of nodes) {
    t.like(await ask('PUT', 'kv/a/k?ttl=3600', 'v', node), { status: 204, hoursLeft: 1 })
    const before = await ask('GET', 'kv/a/k')
    t.like(before, { status: 200, hoursLeft: 1 })
    t.like(await ask('PATCH', 'kv/a/k?ttl=10800', null, node), { status: 204, hoursLeft: 3 })
    t.like(await ask('PATCH', 'kv/a/k?ttl=0.001', null, node), { status: 204, hoursLeft: 3 })
    const after = await ask('GET', 'kv/a/k')
    t.like(after, { text: 'v', hoursLeft: 3 })
    t.is(after.headers.get('etag'), before.headers.get('etag'))
    await ask('DELETE', 'kv/a/k')
    t.is((await ask('PATCH', 'kv/a/k?ttl=60', null, node)).status, 404)
  }
})

test.serial('ended values are hidden at once and leave the disks, also beside a live one', async (t) => {
  await setBucket('b', { ttlSeconds: 3600 })
  for (const path of ['ends', 'both', 'both?ttl=none']) await ask('PUT', `kv/b/${path}`, path)
  t.is((await ask('GET', 'kv/b/both')).status, 300)
  aheadMs += HOUR_MS
  const ended = await ask('GET', 'kv/b/ends')
  t.is(ended.status, 404)
  t.is((await ask('PATCH', 'kv/b/ends?ttl=60')).status, 404)
  t.like(await ask('GET', 'kv/b/both'), { status: 200, text: 'both?ttl=none' })
  t.deepEqual((await json('kv/b')).keys, ['both'])
  await untilStored('b/ends', 0)
  await untilStored('b/both', 1)
})

test.serial('with resolve newest the last put wins, and what it hid does not outlive it', async (t) => {
  await ask('PUT', 'kv/c/hidden', 'older')
  aheadMs += 1_000
  await ask('PUT', 'kv/c/hidden?ttl=3600', 'newer')
  await setBucket('c', { resolve: 'newest' })
  t.like(await ask('GET', 'kv/c/hidden'), { status: 200, text: 'newer' })
  const stamps: string[] = []
  for (const node of nodes) {
    aheadMs -= HOUR_MS
    t.is((await ask('PUT', 'kv/c/k?return=body', node.name, node)).text, node.name)
    stamps.push((await json('kv/c/k?versions=true')).versions[0].writtenAt)
  }
  aheadMs += nodes.length * HOUR_MS
  t.deepEqual(stamps, [...new Set(stamps)].sort())
  aheadMs += HOUR_MS
  t.is((await ask('GET', 'kv/c/hidden')).status, 404)
  t.deepEqual((await json('kv/c')).keys, ['k'])
  await untilStored('c/hidden', 0)
})

test.serial('what is no time to live is refused', async (t) => {
  const ttls = [
    '',
    '0',
    '0.0009',
    '-1',
    '1e3',
    '5m',
    'Infinity',
    '315619201',
    '1&expiresAt=2030-01-01T00:00:00Z',
  ]
  const times = ['2030-02-30T00:00:00Z', '2030-01-01T00:00:00', '1960-01-01T00:00:00Z']
  for (const query of [...ttls.map((ttl) => `ttl=${ttl}`), ...times.map((time) => `expiresAt=${time}`)])
    t.is((await ask('PUT', `kv/d/k?${query}`, 'v')).status, 400, query)
  for (const query of ['', 'ttl=none']) t.is((await ask('PATCH', `kv/d/k?${query}`)).status, 400)
  t.is((await ask('PATCH', 'kv/d/k?ttl=1', 'a body')).status, 400)
  for (const ttlSeconds of [0, '60', 315619201])
    t.is((await ask('PUT', 'buckets/d', JSON.stringify({ ttlSeconds }))).status, 400)
  t.is((await ask('GET', 'kv/d/k')).status, 404)
  t.is((await ask('PUT', 'kv/d/k?ttl=315619200', 'v')).status, 204)
})

test.serial(
  'a restore keeps ends, is not held back by expiry, and brings back nothing replaced',
  async (t) => {
    const other = await start('other')
    t.teardown(() => other.stop())
    await ask('PUT', 'kv/e/session?ttl=7200', 'kept')
    await ask('PUT', 'kv/e/replaced', 'for ever')
    const backup = join(directory, 'backup')
    t.like(await rotunda(['backup', backup, '--url', nodes[0]!.url]), { code: 0 })
    await ask('PUT', 'kv/e/replaced?replace=true&ttl=0.001', 'for a moment')
    await ask('PUT', 'kv/e/session?ttl=0.001', 'for a moment', other)
    await untilStored('e/replaced', 0)
    await untilStored('e/session', 0, other)
    await Promise.all([nodes[0]!, other].map(({ url }) => rotunda(['restore', backup, '--url', url])))
    t.is((await ask('GET', 'kv/e/replaced')).status, 404)
    t.like(await ask('GET', 'kv/e/session', null, other), { text: 'kept', hoursLeft: 2 })
  },
)

test.serial(
  'expired values leave rows and hints while a member is away, and it does not get them',
  async (t) => {
    const keys = Array.from({ length: 24 }, (_, index) => `away/k${index}`)
    for (const key of keys.slice(0, 8)) await ask('PUT', `kv/${key}?ttl=3600&w=all`, 'old')
    await nodes.pop()!.stop()
    for (const key of keys.slice(4)) await ask('PUT', `kv/${key}?ttl=3600&replace=true`, 'x'.repeat(10_000))
    t.true((await sumOf('hints_bytes')) > 10_000)
    aheadMs += 2 * HOUR_MS
    await until('only small hints are left', async () => (await sumOf('hints_bytes')) < 4_000)
    // Keys that were written once need no hint at all.
    t.true((await sumOf('hints_held')) <= 4)
    for (const key of keys)
      await until(`${key} has left the disks`, async () => {
        const { replicas } = await json(`explain/${key}`)
        return replicas.every(({ versions }: { versions: unknown[] }) => versions.length === 0)
      })
    const { stdout } = await rotunda(['status', '--url', nodes[0]!.url])
    t.regex(
      `${stdout}`,
      /expired values are removed without n3 \(unreachable\), but their keys wait for it: n\d holds \d+ keys/,
    )
    nodes.push(await start('n3'))
    for (const key of keys) await untilStored(key, 0)
    t.is((await ask('GET', 'kv/away/k0?r=all')).status, 404)
  },
)

test.serial('removal waits while two members are away, and the doctor says what waits', async (t) => {
  for (let index = 0; index < 24; index++) await ask('PUT', `kv/two/k${index}?ttl=3600&w=all`, 'v')
  for (const node of nodes.splice(1)) await node.stop()
  aheadMs += 2 * HOUR_MS
  await until('it tells a lag', async () => (await sumOf('expiry_lag_seconds')) > 1)
  await until('it has counted', async () => (await sumOf('expiry_stopped_by')) === 2)
  const before = await sumOf('expiry_waiting_bytes')
  for (let index = 0; index < 24; index++)
    await ask('PUT', `kv/two/more${index}?ttl=0.001&w=one`, 'x'.repeat(10_000))
  await until('it has grown', async () => (await sumOf('expiry_waiting_bytes')) > before + 10_000)
  t.true((await sumOf('expiry_growth_bytes_per_second')) > 0)
  const { stdout } = await rotunda(['doctor', '--url', nodes[0]!.url])
  t.regex(
    `${stdout}`,
    /expired values wait for n\d \(unreachable\) and n\d \(unreachable\): n1 holds about [\d.]+ KB in \d+ keys/,
  )
  nodes.push(await start('n2'), await start('n3'))
  for (let index = 0; index < 24; index++) await untilStored(`two/k${index}`, 0)
  await until('nothing waits', async () => (await sumOf('expiry_waiting_keys')) === 0)
})

test.serial('expired siblings make room for a put, and live ones stay', async (t) => {
  const node = await start('beat', {}, { gcEveryMs: 0 })
  t.teardown(() => node.stop())
  const put = async (path: string, value: string) => (await ask('PUT', `kv/${path}`, value, node)).status
  await put('h/k', 'for good')
  for (let beat = 0; beat < limits.siblings + 10; beat++) {
    t.is(await put('h/k?ttl=60', `beat ${beat}`), 204)
    aheadMs += 61_000
  }
  t.is((await ask('GET', 'kv/h/k', null, node)).text, 'for good')
  for (let beat = 0; beat < 10; beat++) {
    t.is(await put('h/large?ttl=60', `${beat}`.repeat(limits.valueBytes)), 204)
    aheadMs += 61_000
  }
  for (let beat = 0; beat < limits.siblings; beat++) await put('h/live?ttl=3600', `beat ${beat}`)
  t.is(await put('h/live?ttl=3600', 'one more'), 409)
})

test.serial('an expiry of last year is in doubt after a start, and holds no other value back', async (t) => {
  const node = await start('doubts', {}, { expiryGraceMs: 2_000 })
  t.teardown(() => node.stop())
  const lastYear = new Date(Date.now() - 8_760 * HOUR_MS).toISOString()
  t.is((await ask('PUT', `kv/d/old?expiresAt=${lastYear}`, 'v', node)).status, 204)
  await ask('PUT', 'kv/d/new?ttl=0.001', 'v', node)
  await untilStored('d/new', 0, node)
  t.is((await json('explain/d/old', node)).replicas[0].versions.length, 1)
})

test.serial('a single node that starts ten years ahead hides its values and keeps them', async (t) => {
  const live = async (years: number, act: (node: StartedNode) => Promise<unknown>) => {
    aheadMs = years * 8_760 * HOUR_MS
    const node = await start('alone', {}, { expiryGraceMs: 500 })
    await act(node).finally(() => node.stop())
  }
  await live(0, (node) => ask('PUT', 'kv/f/k?ttl=3600', 'v', node))
  await live(10, async (node) => {
    await sleep(1_500)
    const { status, headers } = await ask('GET', 'kv/f/k', null, node)
    t.deepEqual([status, headers.has('rotunda-context')], [404, true])
  })
  await live(0, async (node) => t.is((await ask('GET', 'kv/f/k', null, node)).text, 'v'))
})
