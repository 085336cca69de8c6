/** `rotunda init`, `invite` and `join` with real nodes on loopback. The tests follow each other. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import test from 'ava'
import { invitationText, parseInvitation } from '../../../../src/formats/invitation.js'
import { keyPem, newAuthority, newKey, newServerPair } from '../../../../src/io/x509.js'
import { onPosix } from '../../../support/on-posix.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { http } from '../../../support/processes/http.js'
import { type Ended, rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const folder = mkdtempSync(join(tmpdir(), 'rotunda-setup-'))
const hosts: Host[] = []

class Host {
  readonly flags: readonly string[]
  readonly url: string
  readonly #directory = join(folder, `${hosts.length}`)
  #running: { readonly ended: Promise<Ended>; readonly stop: AbortController } | undefined

  private constructor(name: string, [port, peerPort]: number[]) {
    const addresses = ['--listen', `127.0.0.1:${port}`, '--peer-listen', `127.0.0.1:${peerPort}`]
    this.flags = ['--name', name, '--dir', this.#directory, ...addresses, '--partitions', '8']
    this.url = `https://127.0.0.1:${port}`
    hosts.push(this)
  }

  static async named(name: string): Promise<Host> {
    return new Host(name, await freePorts(2))
  }

  path(file: string): string {
    return join(this.#directory, file)
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8')
  }

  run(...args: string[]): Promise<Ended> {
    return rotunda([...args, '--config', this.path('config.json')])
  }

  start(...flags: string[]): void {
    const stop = new AbortController()
    const args = ['start', '--config', this.path('config.json'), ...flags]
    this.#running = { stop, ended: rotunda(args, { signal: stop.signal, timeoutMs: 600_000 }) }
  }

  async firstStart(...flags: string[]): Promise<void> {
    this.start(...flags)
    await until('the first start', () => !existsSync(this.path('data/first-start')), 120_000)
  }

  async stop(): Promise<void> {
    this.#running?.stop.abort()
    await this.#running?.ended
  }

  async ask(method: string, path: string, token = this.read('admin.token'), body?: object) {
    const headers = { authorization: `Bearer ${token.trim()}` }
    const sent = { headers, ca: this.read('ca.pem'), ...(body && { body: JSON.stringify(body) }) }
    const answer = await http(method, `${this.url}${path}`, sent).catch(() => undefined)
    return { status: answer?.status, text: `${answer?.body}` }
  }

  async invite(...flags: string[]): Promise<{ id: string; invitation: string }> {
    return JSON.parse(`${(await this.run('invite', '--json', ...flags)).stdout}`)
  }
}

const first = await Host.named('n1')
let second = await Host.named('n2')

test.after.always(async () => {
  await Promise.all(hosts.map((host) => host.stop()))
  rmSync(folder, { recursive: true, force: true })
})

onPosix('init goes on after a failure, overwrites nothing, and its tokens work', async (t) => {
  const init = (...more: string[]) => rotunda(['init', ...first.flags, '--value-bytes', '2MiB', ...more])
  t.is((await init()).code, 0)
  const [secret, ca] = [first.read('secret'), first.read('ca.pem')]
  for (const file of ['config.json', 'admin.token']) rmSync(first.path(file))
  t.is((await init()).code, 0)
  t.deepEqual([first.read('secret'), first.read('ca.pem')], [secret, ca])
  t.like(await init('--zone', 'b'), { code: 2 })
  // The secret is older than the command that has ended, so the node would wait for calls.
  t.like(JSON.parse(first.read('data/first-start')), { founds: 'unless-called' })
  await first.firstStart('--new-cluster')
  t.is((await first.ask('GET', '/v1/tokens')).status, 200)
  t.is((await first.ask('GET', '/v1/tokens', first.read('status.token'))).status, 403)
  t.is((await first.ask('PUT', '/v1/kv/carts/alice', undefined, { milk: 1 })).status, 204)
})

onPosix('an admin token makes no invitation', async (t) => {
  const wanted = { hash: '0'.repeat(64), hosts: 1, validSeconds: 60 }
  t.like(await first.ask('POST', '/v1/invitations', undefined, wanted), { status: 403 })
})

onPosix('join sends nothing to an impostor, and can be repeated after a kill by its host only', async (t) => {
  const { invitation } = await first.invite()
  const opened = parseInvitation(invitation)
  const validity = { fromMs: 0, untilMs: Date.now() + 3_600_000 }
  const key = newKey()
  // It has the name of the real CA.
  const name = new X509Certificate(first.read('ca.pem')).subject.slice('CN='.length)
  const forged = newServerPair(
    { key, certificate: newAuthority(key, validity, name) },
    ['127.0.0.1'],
    validity,
  )
  const mock = createServer({ cert: String(forged.certificate), key: keyPem(forged.key) })
  t.teardown(() => void mock.close())
  await once(mock.listen(0, '127.0.0.1'), 'listening')
  let heard = 0
  mock.on('secureConnection', (socket) => socket.on('data', () => heard++))
  const toMock = invitationText({ ...opened, address: `127.0.0.1:${(mock.address() as AddressInfo).port}` })
  const fooled = await rotunda(['join', toMock, ...second.flags], {
    env: { NODE_TLS_REJECT_UNAUTHORIZED: '0' },
  })
  t.regex(fooled.stderr, /no certificate from the cluster's CA.*was not sent/)
  t.is(heard, 0)

  // The mock becomes a slow link to the member: the request gets there, and the command is killed before the answer.
  const authority = {
    certificate: new X509Certificate(first.read('ca.pem')),
    key: createPrivateKey(first.read('ca.key')),
  }
  const real = newServerPair(authority, ['127.0.0.1'], validity)
  mock.setSecureContext({ cert: String(real.certificate), key: keyPem(real.key) })
  const kill = new AbortController()
  const killed = rotunda(['join', toMock, ...second.flags], { signal: kill.signal })
  const [request] = await once(mock, 'request')
  t.is((await first.ask('POST', request.url, '', (await json(request)) as object)).status, 200)
  kill.abort()
  t.is((await killed).signal, 'SIGTERM')

  const other = await Host.named('n3')
  const withData = await rotunda(['join', invitation, ...other.flags, '--data', first.path('data')])
  t.regex(withData.stderr, /data directory .* is in use/)
  t.regex((await rotunda(['join', invitation, ...other.flags])).stderr, /used by another host/)
  t.deepEqual(readdirSync(other.path('.')).sort(), ['data', 'join.key'])
  writeFileSync(second.path('secret'), first.read('secret'), { mode: 0o600 })
  t.regex(
    (await rotunda(['init', ...second.flags])).stderr,
    /secret exists, and may belong to another cluster/,
  )
  t.is((await rotunda(['join', '-', ...second.flags], { input: `${invitation}\n` })).code, 0)
  t.like(JSON.parse(second.read('config.json')), { valueBytes: 2 * 1024 * 1024 })
  // Until the node has joined, the last command counts.
  const again = async (...more: string[]) =>
    (await rotunda(['join', invitation, ...second.flags, ...more])).code
  t.is(await again('--replace', 'n9'), 0)
  t.like(JSON.parse(second.read('data/first-start')), { place: { of: 'n9' } })
  t.is(await again(), 0)
  await second.firstStart()
  t.deepEqual([await again(), await again('--replace', 'n9')], [0, 2])
  t.is((await second.ask('GET', '/v1/kv/carts/alice')).status, 200)
  await until(
    'it has its share',
    async () => (await second.ask('GET', '/health/settled')).status === 200,
    120_000,
  )
})

onPosix('a new machine gets the name of a dead one only, whose tokens then end', async (t) => {
  const [dead, { invitation }] = [second, await first.invite()]
  second = await Host.named('n2')
  t.regex((await rotunda(['join', invitation, ...second.flags])).stderr, /n2 is up/)
  await dead.stop()
  await until(
    'join succeeds',
    async () => (await rotunda(['join', invitation, ...second.flags])).code === 0,
    120_000,
  )
  await second.firstStart()
  for (const file of ['admin.token', 'status.token']) {
    t.is((await first.ask('GET', '/v1/cluster', dead.read(file))).status, 401)
    t.is((await first.ask('GET', '/v1/cluster', second.read(file))).status, 200)
  }
})

onPosix('the first host begins no cluster after the loss of its disk, until it is told to', async (t) => {
  await Promise.all([first.stop(), second.stop()])
  rmSync(first.path('data'), { recursive: true })
  t.is((await rotunda(['init', ...first.flags])).code, 0)
  const args = ['start', '--config', first.path('config.json')]
  const waiting = await rotunda(args, {
    signalWhen: (log) => /waiting-to-join|"ready"/.test(log) && 'SIGTERM',
  })
  t.regex(
    `${waiting.stdout}`,
    /waits for its members; if they are gone for good, start one host once with --new-cluster/,
  )
  first.start('--new-cluster')
  await until('it serves', async () => (await first.ask('GET', '/health/ready')).status === 200, 120_000)
})
