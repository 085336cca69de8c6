/** What every release has stored opens whole: its directories, backups and exports, from archives/. No release is built. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { KeyvRotunda } from '../../../../src/adapters/caches/keyv.js'
import { RotundaStore } from '../../../../src/adapters/sessions/express-session.js'
import { connect } from '../../../../src/client/node.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { RELEASES, type Release } from '../table.js'
import { archiveOf, type Expected, featuresOf, type Has, type Held, MEMBERS, nodeIn } from './archive.js'
import {
  ask,
  atomicOf,
  type Bucket,
  bucketOf,
  type Contents,
  contentsOf,
  hintsOf,
  layoutOf,
  untilUp,
  watch,
} from './contents.js'
import {
  chosenUpdate,
  createNamed,
  incrementExactly,
  openAccounts,
  putExactly,
  putKeepingExpiry,
} from './repeated-writes.js'

/** An unpacked archive. Its nodes are killed, and its folder is removed, when the test ends. */
class Unpacked {
  readonly folder = mkdtempSync(join(tmpdir(), 'rotunda-test-'))
  readonly expected: Expected
  readonly #t: ExecutionContext
  readonly #nodes: TestNode[] = []

  constructor(t: ExecutionContext, release: Release) {
    this.#t = t
    t.teardown(() => this.#end(t))
    execFileSync('tar', ['-xzf', '-'], { cwd: this.folder, input: readFileSync(archiveOf(release)) })
    this.expected = JSON.parse(readFileSync(join(this.folder, 'expected.json'), 'utf8'))
  }

  /** Sets up the nodes of one cluster on new ports. */
  async nodes(names: readonly string[], flags: readonly string[] = []): Promise<TestNode[]> {
    const ports = await Promise.all(names.map(() => freePorts(2)))
    const seeds = names.length > 1 ? ['--join', ports.map(([, peer]) => `127.0.0.1:${peer}`).join()] : []
    const nodes = names.map((name, index) => nodeIn(this.folder, name, ports[index]!, [...seeds, ...flags]))
    this.#nodes.push(...nodes)
    return nodes
  }

  async startEmpty(name: string): Promise<TestNode> {
    const [node] = await this.nodes([name], ['--engine', 'memory', '--n', '1', '--partitions', '16'])
    node!.launch()
    await node!.untilReady()
    return node!
  }

  /** On a machine whose date is before that of the archive, the key `expired` lives, and atomic keys show another expiry. */
  assertSame(actual: unknown, expected: unknown, message?: string): void {
    const madeMs = Date.parse(this.expected.saved.buckets.values!.named![0]!.writtenAt)
    const ignored = Date.now() < madeMs + 600_000 ? ['expired', 'expiresAt'] : []
    const comparable = (data: unknown) =>
      JSON.parse(JSON.stringify(data, (name, value) => (ignored.includes(name) ? undefined : value)))
    this.#t.deepEqual(comparable(actual), comparable(expected), message)
  }

  async #end(t: ExecutionContext): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill()))
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 })
    if (t.passed) return
    for (const { setup, lines } of this.#nodes) t.log(`${setup.name}:\n${lines.slice(-20).join('\n')}`)
  }
}

/** The clusters have tokens, and are read without one. */
const OPEN = ['--require-auth=false']

/** Members whose addresses have all changed need 15 idle seconds to find each other, so tests run side by side. */
const AT_ONCE = 6
const waiting: (() => void)[] = []
let running = 0

function testInTurn(title: string, run: (t: ExecutionContext) => Promise<void>): void {
  test(title, async (t) => {
    if (running++ >= AT_ONCE) await new Promise<void>((resolve) => waiting.push(resolve))
    t.teardown(() => {
      running--
      waiting.shift()?.()
    })
    await run(t)
  })
}

// The present release has its archive from the last step of its release on.
const STORED = RELEASES.filter((release) => release !== RELEASES.at(-1) || existsSync(archiveOf(release)))

for (const release of STORED) {
  const has = featuresOf(release)
  const title = `${release.version} (${release.ref})`

  testInTurn(`${title}: its cluster starts with this build, one member after another`, async (t) => {
    const unpacked = new Unpacked(t, release)
    const { contents, layout, hints, held } = unpacked.expected.cluster
    const nodes = await unpacked.nodes(MEMBERS, OPEN)
    const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode]
    n1.launch()
    await until('n1 runs', () => n1.passes('/health/live'))
    n2.launch()
    await untilUp([n1, n2])
    t.is(await hintsOf([n1, n2]), hints)
    n3.launch()
    await untilUp(nodes)
    await until('the hints are delivered', async () => (await hintsOf(nodes)) === 0)
    t.deepEqual(await layoutOf(n3), layout)
    await writeToNewGroupedBucket(n1)
    unpacked.assertSame(await contentsOf(n3, has), contents)
    await goesOn(t, n2, has, contents)
    await honours(t, n3, held)
    if (has('expiry') && Date.now() < held.lastsUntilMs)
      t.like(await n1.request('GET', '/v1/kv/touched/one'), { status: 200, body: Buffer.from('kept') })
    if (has('stores')) await storesRead(t, n1, held)
  })

  for (const engine of has('engines') ? ['log', 'lmdb'] : [])
    testInTurn(`${title}: its directory of the engine ${engine} opens`, async (t) => {
      const unpacked = new Unpacked(t, release)
      const [node] = await unpacked.nodes([engine], ['--engine', engine])
      node!.launch()
      await untilUp([node!], engine === 'log' ? 2 : 1)
      unpacked.assertSame(await contentsOf(node!, has), unpacked.expected.engines[engine]!)
    })

  testInTurn(
    `${title}: its backups are restored${has('exports') ? ', and its exports imported' : ''}`,
    async (t) => {
      const unpacked = new Unpacked(t, release)
      const { saved } = unpacked.expected
      const run = async ({ url }: TestNode, ...args: string[]) => {
        const { code, stderr } = await rotunda([...args, '--url', url])
        t.is(code, 0, stderr)
      }
      const restored = async (name: string) => {
        const node = await unpacked.startEmpty(`from-${name}`)
        await run(node, 'restore', join(unpacked.folder, name))
        await untilIndexed(node, has)
        const { properties, ...data } = await contentsOf(node, has)
        unpacked.assertSame(
          { ...data, properties: has('savedProperties') ? properties : saved.properties },
          saved,
          name,
        )
        return node
      }
      const node = await restored('backup')
      if (has('series')) await restored('series')
      if (has('exports')) {
        await run(node, 'import', 'imported', join(unpacked.folder, 'values.ndjson'))
        unpacked.assertSame(undated(await bucketOf(node, 'imported')), undated(saved.buckets.values!))
      }
      if (has('atomicExports')) {
        await run(node, 'import', 'imported', join(unpacked.folder, 'names.ndjson'), '--atomic')
        unpacked.assertSame(unversioned(await atomicOf(node, 'imported')), unversioned(saved.atomic))
      }
    },
  )
}

/** The first such write decides which buckets are grouped. Keys of an older bucket of such a name must stay where they are. */
async function writeToNewGroupedBucket(node: TestNode): Promise<void> {
  const write = () => node.request('PUT', '/v1/kv/new@grouped/ann%2F1', { body: 'new' })
  await until('a grouped bucket takes a write', async () => (await write()).status === 204)
}

/** Repeats of old writes are recognised, and new writes build on the old values. */
async function goesOn(t: ExecutionContext, node: TestNode, has: Has, contents: Contents): Promise<void> {
  await ask(node, 'PUT', '/v1/kv/values/named', {
    body: 'once',
    headers: { 'rotunda-operation': 'named-put' },
  })
  t.like(await node.request('GET', '/v1/kv/values/named'), { status: 200, body: Buffer.from('once') })
  if (has('documents')) {
    const headers = { 'content-type': 'application/json' }
    const body = '{"increment":{"milk":100},"remove":{"tags":["x"]}}'
    const changed = await ask(node, 'PATCH', '/v1/kv/values/cart?return=body', { headers, body })
    const cart = JSON.parse(contents.buckets.values!.cart![0]!.value)
    const tags = cart.tags.filter((tag: string) => tag !== 'x')
    t.deepEqual(JSON.parse(`${changed.body}`), { ...cart, milk: cart.milk + 100, tags })
  }
  if (has('atomicKeys')) {
    const headers = { 'if-match': contents.atomic.ann!.etag }
    t.is((await node.request('PUT', '/v1/atomic/names/ann', { headers, body: '{}' })).status, 204)
    t.is(`${(await ask(node, 'POST', '/v1/atomic/names/count?increment=1')).body}`, '8')
  }
  if (has('exactUpdates')) {
    await putExactly(node, 'exact', 'later')
    t.like(await node.request('GET', '/v1/kv/values/exact'), { status: 200, body: Buffer.from('later') })
    t.is(await incrementExactly(node, 'exact document'), MEMBERS.length + 2)
  }
  if (has('chosenNames')) {
    await createNamed(node)
    const repeat = (body: string) =>
      node.request('PUT', '/v1/kv/values/chosen', { body, headers: { 'rotunda-operation': 'event-1' } })
    t.regex(`${(await repeat('other')).body}`, /OPERATION_REUSED/)
    t.is((await repeat('first')).status, 204)
    t.like(await node.request('GET', '/v1/kv/values/chosen'), { status: 200, body: Buffer.from('39') })
  }
  if (has('chosenUpdates')) {
    const reused = { message: /OPERATION_REUSED/ }
    await t.throwsAsync(putExactly(node, 'updated', 'again', chosenUpdate('again')), reused)
    await t.throwsAsync(incrementExactly(node, 'updated document', chosenUpdate('again')), reused)
    t.like(await node.request('GET', '/v1/kv/values/updated'), { status: 200, body: Buffer.from('39') })
    t.is(await incrementExactly(node, 'updated document'), 3)
  }
  if (has('keptExpiry')) {
    await putKeepingExpiry(node, 'later')
    const { body, headers } = await ask(node, 'GET', '/v1/kv/values/kept')
    t.is(`${body}`, 'later')
    t.is(new Date(`${headers['rotunda-expires']}`).getUTCFullYear(), 2999)
  }
  if (has('transactions')) await transactsOn(t, node, contents)
}

/** The record of a transaction lasts ten minutes. A repeat that tells its age is recognised until then, and refused later. */
async function transactsOn(t: ExecutionContext, node: TestNode, contents: Contents): Promise<void> {
  const ageMs = Math.max(0, Date.now() - Date.parse(contents.buckets.values!.named![0]!.writtenAt))
  const repeat = await openAccounts(node, `&age=${ageMs}`)
  t.regex(`${repeat.body}`, /"status":"committed"|REPEAT_TOO_LATE/)
  t.deepEqual(await atomicOf(node, 'accounts'), contents.accounts)
  const checks = [
    { bucket: 'names', key: 'bo', version: Number(JSON.parse(contents.atomic.bo!.etag)) },
    { bucket: 'accounts', key: 'closed', version: null },
  ]
  const writes = [{ bucket: 'accounts', key: 'bo', value: btoa('20') }]
  await ask(node, 'POST', '/v1/transactions', { body: JSON.stringify({ checks, writes }) })
  t.is(`${(await ask(node, 'GET', '/v1/atomic/accounts/bo')).body}`, '20')
}

async function honours(t: ExecutionContext, node: TestNode, held: Held): Promise<void> {
  const { context, cursor, nextKeys, watchCursor, tokens, lock, lastsUntilMs } = held
  const page = await node.json<{ keys: unknown[] }>(`/v1/kv/values?cursor=${encodeURIComponent(cursor)}`)
  t.deepEqual(page.keys.filter((key) => key !== 'expired').slice(0, nextKeys.length), nextKeys)
  await ask(node, 'PUT', '/v1/kv/values/siblings', {
    body: 'merged',
    headers: { 'rotunda-context': context },
  })
  t.like(await node.request('GET', '/v1/kv/values/siblings'), { status: 200, body: Buffer.from('merged') })
  if (watchCursor !== undefined) {
    const { keys } = await watch(node, watchCursor)
    t.deepEqual(
      ['late 4', 'late 5', 'late 6', 'late 7'].filter((key) => !keys.includes(key)),
      [],
    )
  }
  if (tokens !== undefined) {
    const status = async (token: string, path: string) =>
      (await node.request('GET', path, { headers: { authorization: `Bearer ${token}` } })).status
    t.is(await status(tokens.reader, '/v1/kv/values/named'), 200)
    t.is(await status(tokens.reader, '/v1/kv/strict/one'), 403)
    t.is(await status(tokens.revoked, '/v1/kv/values/named'), 401)
  }
  if (lock !== undefined && Date.now() < lastsUntilMs) {
    t.like(await node.json('/v1/locks/jobs/report'), { label: 'holder', version: lock.version })
    await ask(node, 'PUT', `/v1/locks/jobs/report?ttl=60&lease=${encodeURIComponent(lock.lease)}`)
  }
}

async function storesRead(t: ExecutionContext, { url }: TestNode, { lastsUntilMs }: Held): Promise<void> {
  await using db = await connect(url, { timeoutMs: 60_000 })
  const [cache, sessions] = [new KeyvRotunda(db), new RotundaStore(db)]
  const session = promisify(sessions.get.bind(sessions))
  t.is(await cache.get('keyv:lasting'), 'one')
  t.is(await session('bo'), null)
  if (Date.now() > lastsUntilMs) return
  t.is(await cache.get('keyv:expiring'), 'two')
  t.like(await session('ann'), { user: 'ann' })
}

/** A restore creates the indexes, and does not wait for their builds. */
async function untilIndexed(node: TestNode, has: Has): Promise<void> {
  for (const list of has('indexes')
    ? ['values/indexes', 'orders@grouped/indexes', 'names/indexes?atomic=true']
    : [])
    await until(`${list} are built`, async () => {
      const { indexes } = await node.json<{ indexes: { ready: boolean }[] }>(`/v1/buckets/${list}`)
      return indexes.every(({ ready }) => ready)
    })
}

/** An import writes the values anew. */
function undated(bucket: Bucket): unknown {
  return Object.fromEntries(
    Object.entries(bucket).map(([key, versions]) => [key, versions.map(({ writtenAt: _, ...rest }) => rest)]),
  )
}

function unversioned(values: Contents['atomic']): unknown {
  return Object.fromEntries(Object.entries(values).map(([key, { etag: _, ...rest }]) => [key, rest]))
}
