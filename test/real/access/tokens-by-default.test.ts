/** Which nodes require tokens when nothing is said, and that neither an upgrade nor the first token locks clients out. */
import { createHash, randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { connect } from '../../../src/client/node.js'
import { type NodeSettings, type StartedNode, startNode } from '../../../src/index.js'
import { toPromise } from '../../../src/io/engines/gate.js'
import { DiskSideFile } from '../../../src/io/side-file.js'
import { decodeWatermark, encodeWatermark } from '../../../src/node/1-base/storage/format.js'
import { ProcessCluster } from '../../support/processes/cluster.js'
import { freePorts } from '../../support/processes/free-ports.js'
import { rotunda } from '../../support/processes/run.js'
import { until } from '../../support/processes/until.js'

const KEY = '/v1/kv/carts/alice'

async function beyondLoopback(): Promise<Partial<NodeSettings>> {
  const [port] = await freePorts(1)
  return { listen: `0.0.0.0:${port}`, advertise: `127.0.0.1:${port}` }
}

/** Embedded nodes on loopback that share a secret. */
class Stage {
  readonly folder = mkdtempSync(join(tmpdir(), 'rotunda-tokens-'))
  readonly #secretFile = join(this.folder, 'secret')
  readonly #nodes: StartedNode[] = []

  constructor(t: ExecutionContext) {
    writeFileSync(this.#secretFile, randomBytes(32).toString('base64'), { mode: 0o600 })
    t.teardown(async () => {
      await Promise.all(this.#nodes.map((node) => node.stop()))
      rmSync(this.folder, { recursive: true, force: true })
    })
  }

  async start(name: string, settings: Partial<NodeSettings> = {}): Promise<StartedNode> {
    const node = await startNode({
      ...{ name, data: join(this.folder, name), secretFile: this.#secretFile, partitions: 16 },
      ...{ listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' },
      ...settings,
    })
    this.#nodes.push(node)
    return node
  }

  createToken({ url }: StartedNode, ...flags: string[]) {
    return rotunda([
      'token',
      'create',
      'root',
      '--scope=admin',
      '--secret-file',
      this.#secretFile,
      '--url',
      url,
      ...flags,
    ])
  }
}

async function statusOf({ url }: { url: string }, token?: string, path = KEY): Promise<number> {
  const answer = await fetch(`${url}${path}`, { headers: token ? { authorization: `Bearer ${token}` } : {} })
  await answer.arrayBuffer()
  return answer.status
}

/** Rewrites the side file as a release before 0.11.0 leaves it. */
async function markAsEarlier(directory: string): Promise<void> {
  const file = new DiskSideFile(join(directory, 'boots'))
  const slots = await toPromise<readonly (Uint8Array | undefined)[]>((done) => file.read(done))
  for (const slot of [0, 1] as const) {
    const watermark = decodeWatermark(slots[slot]!)
    if (watermark === 'damaged') throw new Error('the side file is damaged')
    await toPromise<void>((done) =>
      file.write(slot, encodeWatermark({ ...watermark, isOpenByDefault: true }), done),
    )
  }
}

function hashesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .map(
      (name) =>
        `${name} ${createHash('sha256')
          .update(readFileSync(join(directory, name)))
          .digest('hex')}`,
    )
    .sort()
}

test.serial('a node beyond loopback requires tokens, and its refusal says how to get one', async (t) => {
  const stage = new Stage(t)
  const node = await stage.start('a', { ...(await beyondLoopback()), engine: 'memory' })
  const refusal = await fetch(`${node.url}${KEY}`)
  t.is(refusal.status, 401)
  t.regex(await refusal.text(), /rotunda token create.*--secret-file/)
  await node.bucket('carts').set('alice', 1)
  t.is(await statusOf(node, `${(await stage.createToken(node)).stdout}`.trim()), 200)
  t.is(
    await statusOf(
      await stage.start('b', { ...(await beyondLoopback()), engine: 'memory', requireAuth: false }),
    ),
    404,
  )
})

test.serial(
  'the first token closes a cluster on loopback for good, also members that were down or are new',
  async (t) => {
    const stage = new Stage(t)
    const a = await stage.start('a')
    await (await stage.start('b', { join: a.peerAddress })).stop()
    await a.bucket('carts').get('alice', { r: 1 })
    t.is(await statusOf(a, undefined, '/v1/cluster'), 200)
    const made = await stage.createToken(a)
    t.is(made.code, 0, made.stderr)
    const b = await stage.start('b', { join: a.peerAddress })
    t.deepEqual([await statusOf(a), await statusOf(b)], [401, 401])
    const revoked = await rotunda(['token', 'revoke', 'root', '--url', a.url], {
      env: { ROTUNDA_TOKEN: `${made.stdout}`.trim() },
    })
    t.is(revoked.code, 0, revoked.stderr)
    t.is(await statusOf(await stage.start('c', { join: a.peerAddress })), 401)
  },
)

test.serial('a node that only loopback protects refuses what a proxy has forwarded', async (t) => {
  const stage = new Stage(t)
  const node = await stage.start('a', { engine: 'memory' })
  const ask = async (url: string, headers: Record<string, string>) => {
    const answer = await fetch(url, { headers })
    return `${answer.status} ${await answer.text()}`
  }
  for (const name of ['Forwarded', 'via', 'X-Forwarded-For', 'x-forwarded-proto', 'X-Real-IP'])
    for (const path of [KEY, '/v1/cluster', '/metrics'])
      t.regex(await ask(`${node.url}${path}`, { [name]: 'x' }), /^403 .*token create.*--require-auth=false/)
  const headers = { 'X-Forwarded-For': '192.0.2.1' }
  const socket = new WebSocket(`${node.url}/v1/ws`, { headers })
  t.regex(await new Promise<string>((end) => socket.on('error', ({ message }) => end(message))), /403/)
  t.regex(await ask(`${node.url}/health/live`, headers), /^200/)
  t.regex(await ask(`${node.url}${KEY}`, { 'X-Other': 'via' }), /^404/)

  const token = `${(await stage.createToken(node, '--lock-out')).stdout}`.trim()
  t.regex(await ask(`${node.url}${KEY}`, headers), /^401/)
  t.regex(await ask(`${node.url}${KEY}`, { ...headers, authorization: `Bearer ${token}` }), /^404/)
  const open = await stage.start('b', { engine: 'memory', requireAuth: false })
  t.regex(await ask(`${open.url}${KEY}`, headers), /^404/)
})

test.serial('a member of a cluster without tokens serves when it starts alone', async (t) => {
  const stage = new Stage(t)
  const a = await stage.start('a')
  await (await stage.start('b', { join: a.peerAddress })).stop()
  await a.stop()
  t.is(await statusOf(await stage.start('b'), undefined, '/v1/buckets/carts'), 200)
})

test.serial('the first token is refused while a node that it would close has callers', async (t) => {
  const stage = new Stage(t)
  const a = await stage.start('a', { engine: 'memory', requireAuth: false })
  const b = await stage.start('b', { engine: 'memory', join: a.peerAddress })
  const db = await connect(b.url, { direct: false })
  t.teardown(() => db.close())
  await db.bucket('carts').set('alice', 1)
  t.is(await statusOf(a), 200)
  const refused = await stage.createToken(a)
  t.not(refused.code, 0)
  t.regex(refused.stderr, /would close b to callers.*--lock-out.*--require-auth=false/)
  t.is(await statusOf(b), 200)
  t.is((await stage.createToken(a, '--lock-out')).code, 0)
  await until('b is closed', async () => (await statusOf(b)) === 401)
  await t.throwsAsync(db.bucket('carts').get('alice'), { code: 'UNAUTHENTICATED' })
  t.is(await statusOf(a), 200)
})

for (const engine of ['rocksdb', 'log', 'lmdb'] as const)
  test.serial(
    `${engine}: an upgrade that would close the node is refused until requireAuth is given`,
    async (t) => {
      const stage = new Stage(t)
      const directory = join(stage.folder, 'a')
      const isRefused = async (settings: Partial<NodeSettings>, why: RegExp) => {
        await markAsEarlier(directory)
        const stored = () => hashesIn(directory).filter((line) => !/lock/i.test(line))
        const before = stored()
        const { message } = await t.throwsAsync(stage.start('a', { engine, ...settings }), { message: why })
        t.regex(message, /"requireAuth": true.*"requireAuth": false/)
        t.deepEqual(stored(), before)
      }
      await (await stage.start('a', { engine })).stop()
      await isRefused(await beyondLoopback(), /beyond loopback/)
      const upgraded = await stage.start('a', { engine })
      t.is(await statusOf(upgraded), 404)
      t.is((await stage.createToken(upgraded, '--lock-out')).code, 0)
      await upgraded.stop()
      await isRefused({}, /has had a token/)
      const open = await stage.start('a', { engine, requireAuth: false })
      t.is(await statusOf(open), 404)
      await open.stop()
      t.is(await statusOf(await stage.start('a', { engine })), 401)
    },
  )

test.serial('a member of two processes is closed in both, and a refused upgrade exits with 2', async (t) => {
  const { nodes } = await ProcessCluster.prepare(t, {
    nodes: 1,
    flags: ['--cores', '2', '--partitions', '16'],
  })
  const node = nodes[0]!
  const { port, directory } = node.setup
  const exposed = ['--listen', `0.0.0.0:${port}`, '--advertise', `127.0.0.1:${port}`]
  node.launch(...exposed)
  await until(
    'both processes serve',
    () => node.lines.filter((line) => line.includes('"event":"ready"')).length === 2,
  )
  await node.untilSettled()
  for (const path of [KEY, `/2${KEY}`])
    t.is((await node.request('GET', path, { headers: { connection: 'close' } })).status, 401)
  await node.stop()
  for (const each of [directory, join(directory, 'core-2')]) await markAsEarlier(each)
  const before = hashesIn(directory)
  node.launch(...exposed)
  t.is((await node.ended()).code, 2)
  t.deepEqual(hashesIn(directory), before)
})
