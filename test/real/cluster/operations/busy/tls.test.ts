/** Clusters with TLS for clients: renewing certificates, and migrating from plain HTTP. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import type { ClusterJson } from '../../../../../src/common/status/cluster-json.js'
import { thinkTime } from '../../../../support/full-run.js'
import { Certificates, type Pair } from '../../../../support/model/certificates.js'
import type { Told } from '../../../../support/processes/client-child.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { kv } from '../../../../support/processes/http.js'
import { rotunda } from '../../../../support/processes/run.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

const CHILD = fileURLToPath(new URL('../../../../support/processes/client-child.js', import.meta.url))

function tlsFlags({ certificate, key }: Pair): string[] {
  return ['--tls-cert', certificate, '--tls-key', key]
}

/** Starts a client against the cluster. The returned function stops it once it has reached these nodes. */
async function using(t: ExecutionContext, urls: readonly string[], ca: string) {
  const child = spawn(process.execPath, [CHILD, ...urls], {
    env: { ...process.env, NODE_EXTRA_CA_CERTS: ca },
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  let said = ''
  child.stdout.on('data', (part) => {
    said += part
  })
  const ended = once(child, 'close')
  await until('the client is connected', () => said.includes('connected') || child.exitCode !== null)
  return async (nodes: readonly TestNode[]) => {
    for (const { url } of nodes)
      await until(`the client has reached ${url}`, () => said.includes(`reached ${url}\n`))
    child.stdin.end()
    await ended
    return JSON.parse(said.slice(said.indexOf('{'))) as Told
  }
}

function hasLogged({ lines }: TestNode, event: string): boolean {
  return lines.some((line) => line.includes(`"event":"${event}"`))
}

/** As Kubernetes does it: a directory for each state of the files, and one link that is put in the place of the one before. */
class Mounted {
  readonly pair: Pair
  readonly #root: string
  #states = 0

  constructor(root: string, first: Pair) {
    this.#root = root
    this.pair = { certificate: join(root, 'now', 'tls.crt'), key: join(root, 'now', 'tls.key') }
    this.replace(first)
  }

  replace({ certificate, key }: Pair): void {
    const state = join(this.#root, `state-${++this.#states}`)
    mkdirSync(state)
    copyFileSync(certificate, join(state, 'tls.crt'))
    copyFileSync(key, join(state, 'tls.key'))
    symlinkSync(state, join(this.#root, 'next'), 'junction')
    // Windows renames nothing over a link to a directory.
    if (process.platform === 'win32' && this.#states > 1) unlinkSync(join(this.#root, 'now'))
    renameSync(join(this.#root, 'next'), join(this.#root, 'now'))
  }
}

test.serial(
  'values by HTTP, WebSocket, library and command, and a certificate that is renewed under load',
  async (t) => {
    const made = new Certificates((remove) => t.teardown(remove))
    const authority = made.authority.certificate
    const ca = readFileSync(authority, 'utf8')
    const mounted = new Mounted(made.path('.'), made.make('first', { days: 10 }))
    const flags = ['--engine', 'memory', ...tlsFlags(mounted.pair)]
    const { nodes } = await ProcessCluster.start(t, { flags, ca, byList: true })
    const [first, second, third] = nodes as [TestNode, TestNode, TestNode]

    t.is((await first.request('PUT', '/v1/kv/b/k', { body: 'v' })).status, 204)
    t.is((await second.request('GET', '/v1/kv/b/k')).body.toString(), 'v')
    const socket = new WebSocket(`${third.url.replace('http', 'ws')}/v1/ws`, 'rotunda.v1.json', { ca })
    socket.once('message', () => socket.send(JSON.stringify({ id: 1, op: 'get', bucket: 'b', key: 'k' })))
    const [, answer] = [await once(socket, 'message'), await once(socket, 'message')]
    t.is(JSON.parse(String(answer[0])).status, 'value')
    socket.close()
    const status = await rotunda(['status', '--url', first.url, '--ca', authority])
    t.regex(status.stdout.toString(), /^3 members as n1 sees them/)
    const backup = await rotunda(['backup', made.path('backup'), '--url', first.url, '--ca', authority])
    t.regex(backup.stdout.toString(), /^1 key/)
    t.true((await first.metric('tls_certificate_days_left')) < 11)

    const end = await using(t, [first.url], authority)
    const failures: string[] = []
    let isOver = false
    const load = Promise.all(
      nodes.map(async (node) => {
        for (let turn = 0; !isOver; turn++) {
          const path = kv('', 'load', `${node.setup.name}-${turn % 20}`, '?replace=true')
          const { status } = await node
            .request('PUT', path, { body: `${turn}`, timeoutMs: 30_000 })
            .catch((error) => ({ status: String(error) }))
          if (status !== 204) failures.push(`${node.setup.name}: ${status}`)
          await thinkTime()
        }
      }),
    )
    mounted.replace(made.make('second', { days: 20 }))
    for (const node of nodes) {
      await until(`${node.setup.name} has the new one`, () => hasLogged(node, 'certificate-renewed'))
      t.true((await node.metric('tls_certificate_days_left')) > 19)
    }
    mounted.replace({ certificate: made.make('third').certificate, key: made.make('stranger').key })
    for (const node of nodes)
      await until(`${node.setup.name} objects`, () => hasLogged(node, 'certificate-not-renewed'))
    t.true((await first.metric('tls_certificate_days_left')) < 21)
    isOver = true
    await load
    t.deepEqual(failures, [])
    const told = await end(nodes)
    t.deepEqual(told.failures, [])
    t.deepEqual([...told.connected].sort(), nodes.map(({ url }) => url).sort(), 'straight to each owner')
  },
)

test.serial(
  'commands reach each process of a member, so a backup outlasts the node that it asks',
  async (t) => {
    const made = new Certificates((remove) => t.teardown(remove))
    const authority = made.authority.certificate
    const flags = ['--cores', '2', '--partitions', '16', ...tlsFlags(made.make('nodes'))]
    const { nodes } = await ProcessCluster.start(t, {
      flags,
      ca: readFileSync(authority, 'utf8'),
      byList: true,
    })
    const [first, second] = nodes as [TestNode, TestNode]
    const isWhole = async (node: TestNode) => {
      const { members, transfers } = await node.json<ClusterJson>('/v1/cluster')
      return transfers === 0 && members.filter(({ status }) => status === 'member').length === 6
    }
    for (const node of nodes) await until('all processes have joined', () => isWhole(node), 180_000)
    // Six processes that share the cores may take one another for down, and `all` is refused meanwhile.
    const isStored = async (key: number) => {
      const path = kv('', 'b', `${key}`, '?w=all&replace=true&timeout=30000')
      const { status, body } = await first.request('PUT', path, { body: 'v', timeoutMs: 60_000 })
      if (status !== 204) t.log(body.toString())
      return status === 204
    }
    for (let key = 0; key < 40; key++) await until(`all owners have key ${key}`, () => isStored(key), 120_000)
    const status = await rotunda(['status', '--url', `${second.url}/2`, '--ca', authority])
    t.regex(status.stdout.toString(), /as n2\/2 sees them/, status.stderr)

    const folder = made.path('backup')
    const command = ['backup', folder, '--url', first.url, '--ca', authority, '--json']
    const backup = rotunda(command, { timeoutMs: 300_000 })
    const hasBegun = () => existsSync(folder) && readdirSync(folder).some((name) => name.endsWith('.rows'))
    await until('the backup has begun', hasBegun, 120_000)
    await first.kill()
    const { stdout, stderr } = await backup
    t.like(JSON.parse(stdout.toString()), { rows: 40, absent: ['n1', 'n1/2'] }, stderr)
  },
)

test.serial('from clear to TLS, node by node, while clients go on', async (t) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const authority = made.authority.certificate
  const pair = made.make('node')
  const cluster = await ProcessCluster.start(t, { ca: readFileSync(authority, 'utf8'), byList: true })
  const { nodes } = cluster
  const end = await using(
    t,
    nodes.map(({ url }) => url),
    authority,
  )
  for (const node of nodes) {
    await node.stop()
    node.launch(...tlsFlags(pair))
    await cluster.untilWhole()
    const { members } = await nodes[2]!.json<{ members: { name: string; address: string; tls: boolean }[] }>(
      '/v1/cluster',
    )
    for (const { setup, url } of nodes) {
      const { address, tls } = members.find(({ name }) => name === setup.name)!
      t.is(`${tls ? 'https' : 'http'}://${address}`, url)
    }
    const status = await rotunda([
      'backup',
      made.path(`backup-${node.setup.name}`),
      '--url',
      node.url,
      '--ca',
      authority,
    ])
    t.is(status.code, 0, status.stderr)
  }
  const told = await end(nodes)
  t.deepEqual(told.failures, [])
})

test.serial(
  'files that are no certificate with its key: one sentence, exit code 1, and nothing is made',
  async (t) => {
    const made = new Certificates((remove) => t.teardown(remove))
    const good = made.make('good')
    const data = made.path('data')
    const start = (...flags: string[]) =>
      rotunda([
        'start',
        '--name',
        'n1',
        '--data',
        data,
        '--listen',
        '127.0.0.1:0',
        '--peer-listen',
        '127.0.0.1:0',
        ...flags,
      ])
    writeFileSync(made.path('empty'), '')
    const cases: [Pair, RegExp][] = [
      [{ ...good, certificate: made.path('nothing') }, /the certificate file .*nothing does not exist/],
      [{ ...good, key: made.directory }, /the key file .* is not a file/],
      [{ ...good, certificate: made.path('empty') }, /holds no certificate in PEM/],
      [{ ...good, key: made.make('other').key }, /does not belong to the certificate/],
      [made.make('ended', { days: 0 }), /expired on .*: renew it/],
    ]
    for (const [pair, sentence] of cases) {
      const { code, stdout, stderr } = await start(...tlsFlags(pair))
      t.is(code, 1)
      t.regex(stderr, sentence)
      t.regex(stderr, /^rotunda: [^\n]+\n$/)
      t.is(stdout.toString(), '')
    }
    const alone = await start('--tls-cert', good.certificate)
    t.is(alone.code, 2)
    t.regex(alone.stderr, /--tls-cert needs --tls-key FILE/)
    t.false(existsSync(data))
  },
)

test.serial('client certificates: by commands, with scopes for a name, on all members', async (t) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const authority = made.authority.certificate
  const { certificate, key } = made.make('carts')
  const flags = ['--engine', 'memory', ...tlsFlags(made.make('node')), '--tls-client-ca', authority]
  const cluster = await ProcessCluster.prepare(t, {
    flags: [...flags, '--require-auth'],
    ca: readFileSync(authority, 'utf8'),
    byList: true,
  })
  for (const node of cluster.nodes) node.launch()
  await Promise.all(cluster.nodes.map((node) => node.untilReady()))
  const [first, second] = cluster.nodes as [TestNode, TestNode]
  const shown = ['--ca', authority, '--cert', certificate, '--key', key]
  const run = (args: string, node = first, flags = shown) =>
    rotunda([...args.split(' '), '--url', node.url, ...flags])
  const bare = await run('status', first, ['--ca', authority])
  t.regex(bare.stderr, /none was shown; nothing was done; send one with --cert FILE and --key FILE\n$/)
  t.regex((await run('status')).stderr, /The certificate has no scopes here/)
  const secret = join(cluster.directory, 'secret')
  const given = await run(
    `token create carts --by-certificate --scope read --scope write:shop- --secret-file ${secret}`,
  )
  t.is(given.stdout.toString(), 'Certificates with the name carts have the scopes read write:shop-.\n')
  await until('the other one knows', async () => (await run('put shop-a k v', second)).code === 0)
  t.is((await run('get shop-a k')).stdout.toString().trim(), 'v')
  t.regex((await run('put other k v')).stderr, /^rotunda: FORBIDDEN: The certificate has no scope write/)
  t.regex((await run('get shop-a k', first, [...shown.slice(0, 4)])).stderr, /holds no key in PEM/)
})
