/** `rotunda init`, `invite` and `join` with real nodes on loopback. The tests follow each other. */
import { execFile } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { invitationText, parseInvitation, ROTATION_PREFIX } from '../../../../src/formats/invitation.js'
import { keyPem, newAuthority, newKey, newServerPair } from '../../../../src/io/x509.js'
import { rotationCode } from '../../../../src/server/rotation.js'
import { onPosix } from '../../../support/on-posix.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { http } from '../../../support/processes/http.js'
import { type Ended, rotunda } from '../../../support/processes/run.js'
import { NEVER_MS, until } from '../../../support/processes/until.js'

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
    return rotunda([...args, '--config', this.path('config.json')], { timeoutMs: 300_000 })
  }

  start(...flags: string[]): void {
    const stop = new AbortController()
    const args = ['start', '--config', this.path('config.json'), ...flags]
    this.#running = { stop, ended: rotunda(args, { signal: stop.signal, timeoutMs: NEVER_MS }) }
  }

  async firstStart(...flags: string[]): Promise<void> {
    this.start(...flags)
    await until('the first start', () => !existsSync(this.path('data/first-start')), 120_000)
  }

  async untilSettled(): Promise<void> {
    const isSettled = async () => (await this.ask('GET', '/health/settled')).status === 200
    await until('it has its share', isSettled, 120_000)
  }

  get ended(): Promise<Ended> | undefined {
    return this.#running?.ended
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

/** Returns the server's address. */
async function listening(t: ExecutionContext, server: Server): Promise<string> {
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

function issuedBy(ca: string, caKey: string) {
  const authority = { certificate: new X509Certificate(ca), key: createPrivateKey(caKey) }
  const pair = newServerPair(authority, ['127.0.0.1'], { fromMs: 0, untilMs: Date.now() + 3_600_000 })
  return { cert: String(pair.certificate), key: keyPem(pair.key) }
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
  t.is((await first.run('token', 'create', 'shop', '--scope', 'read', '--connection-string')).code, 0)
})

onPosix('the curl command that an export prints works as it is', async (t) => {
  await first.ask('PUT', '/v1/buckets/strict', undefined, { sloppy: false })
  const [command] = /curl .*/.exec((await first.run('export', 'strict', '-')).stderr)!
  const curl = () => promisify(execFile)('sh', ['-c', command], { env: { PATH: process.env.PATH } })
  await until('the node takes it', async () => !(await curl()).stdout.includes('The node was paused'))
  t.like(JSON.parse((await first.ask('GET', '/v1/buckets/NEW')).text), { sloppy: false })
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
  let heard = 0
  mock.on('secureConnection', (socket) => socket.on('data', () => heard++))
  const toMock = invitationText({ ...opened, address: await listening(t, mock) })
  const fooled = await rotunda(['join', toMock, ...second.flags], {
    env: { NODE_TLS_REJECT_UNAUTHORIZED: '0' },
  })
  t.regex(fooled.stderr, /no certificate from the cluster's CA.*was not sent/)
  t.is(heard, 0)

  // The mock becomes a slow link to the member: the request gets there, and the command is killed before the answer.
  mock.setSecureContext(issuedBy(first.read('ca.pem'), first.read('ca.key')))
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
  second.start()
  t.like(await second.ended, { code: 2 })
  second.start()
  t.regex((await second.ended)!.stderr, /No present member is named n9.*"rotunda join" is repeated/)
  const inPieces = await rotunda(['join', invitation.slice(0, 10), invitation.slice(10), ...second.flags])
  t.is(inPieces.code, 0)
  await second.firstStart()
  t.deepEqual([await again(), await again('--replace', 'n9')], [0, 2])
  t.is((await second.ask('GET', '/v1/kv/carts/alice')).status, 200)
  await second.untilSettled()
})

onPosix('a new machine gets the name of a dead one only, whose tokens then end', async (t) => {
  const [dead, { invitation }] = [second, await first.invite()]
  second = await Host.named('n2')
  t.regex((await rotunda(['join', invitation, ...second.flags])).stderr, /n2 is up/)
  await dead.stop()
  let joined: Ended | undefined
  const hasJoined = async () => {
    joined = await rotunda(['join', invitation, ...second.flags])
    return joined.code === 0
  }
  await until('join succeeds', hasJoined, 120_000)
  t.regex(`${joined?.stdout}`, /^n2 is set up to take the place that the cluster keeps for it/)
  t.like(JSON.parse(second.read('data/first-start')), { place: { of: 'n2' } })
  await second.firstStart()
  t.regex(
    (await first.run('token', 'list', '--token-file', dead.path('admin.token'))).stderr,
    /use another token/,
  )
  for (const file of ['admin.token', 'status.token']) {
    t.is((await first.ask('GET', '/v1/cluster', dead.read(file))).status, 401)
    t.is((await first.ask('GET', '/v1/cluster', second.read(file))).status, 200)
  }
})

onPosix('rotate gives the new keys to members only, and nothing old fetches them', async (t) => {
  const old = { secret: first.read('secret').trim(), ca: first.read('ca.pem'), key: first.read('ca.key') }
  const { invitation } = await first.invite()
  const wanted = { allow: [{ bucket: 'carts', key: 'alice' }] }
  const narrow = JSON.parse((await first.ask('POST', '/v1/tokens/narrow', undefined, wanted)).text).token
  t.is((await first.ask('GET', '/v1/kv/carts/alice', narrow)).status, 200)
  const made = await first.run('token', 'create', 'early', '--scope', 'read', '--connection-string')
  const withOldString = { env: { ROTUNDA_URL: `${made.stdout}`.trim() }, timeoutMs: 300_000 }
  t.regex(
    (await rotunda(['export', 'strict', '-'], withOldString)).stderr,
    / --cacert CA_FILE -H "Authorization: Bearer TOKEN" /,
  )
  const word = `${(await first.run('rotate')).stdout}`.trim().split(' ')[2]!
  t.not(first.read('secret').trim(), old.secret)
  t.regex((await second.run('rotate')).stderr, /a rotation is under way: "rotunda rotate" on n1/)
  t.regex((await second.run('rotate', 'finish')).stderr, /this host lacks the new keys/)

  // The invitation trusts only the old CA, so it also shows that such clients still connect.
  const stranger = await Host.named('n4')
  t.regex((await rotunda(['join', invitation, ...stranger.flags])).stderr, /Finish its rotation first/)
  const opened = parseInvitation(word, ROTATION_PREFIX)
  const redeem = (code: string, name: string) =>
    first.ask('POST', '/v1/rotation/redeem', undefined, { code, name })
  const code = Buffer.from(opened.code).toString('hex')
  t.like(await redeem(rotationCode(old.secret), 'n2'), { status: 401 })
  t.like(await redeem(code, 'n4'), { status: 400 })
  const early = { code: rotationCode(old.secret), step: 'finish' }
  t.like(await first.ask('POST', '/v1/rotation/advance', undefined, early), { status: 401 })

  const address = await listening(
    t,
    createServer(issuedBy(old.ca, old.key), () => t.fail()),
  )
  const fooled = await second.run('rotate', invitationText({ ...opened, address }, ROTATION_PREFIX))
  t.regex(fooled.stderr, /no certificate from the cluster's CA.*was not sent/)

  // As behind NAT, the host does not reach the address that it advertises.
  await second.stop()
  second.start(
    '--advertise',
    await listening(
      t,
      createTcpServer((socket) => socket.destroy()),
    ),
  )
  await second.untilSettled()
  const fromInput = ['rotate', '-', '--config', second.path('config.json')]
  const last = await rotunda(fromInput, { input: `${word}\n`, timeoutMs: 300_000 })
  t.is(last.code, 0)
  t.regex(last.stderr, /--connection-string\nThen end/)
  t.like(await second.run('rotate', 'finish'), { code: 0 })
  for (const file of ['secret', 'ca.pem', 'ca.key']) t.is(second.read(file), first.read(file))
  t.false(first.read('ca.pem').includes(old.ca) || existsSync(first.path('data/rotation')))
  t.like(await redeem(code, 'n2'), { status: 401 })
  t.is((await first.ask('GET', '/v1/kv/carts/alice', narrow)).status, 401)
  t.is((await first.ask('GET', '/v1/kv/carts/alice?r=all')).status, 200)
  t.regex(`${(await first.run('rotate', 'finish')).stdout}`, /^No rotation is under way/)
  t.regex((await rotunda(['get', 'carts', 'alice'], withOldString)).stderr, /rotated, make a new string/)
  t.regex((await first.run('rotate', '')).stderr, /this is no code of a rotation/)
  await second.stop()
  second.start()
})

onPosix('the first host leaves with a warning, and joins again', async (t) => {
  await second.untilSettled()
  t.is(
    (await first.run('leave', 'n1', '--one-copy', '--wait')).stderr.match(/may name no member/g)?.length,
    1,
  )
  t.like(await first.ended, { code: 0 })
  const { invitation } = await second.invite()
  const [secret, ca, caKey] = [second.read('secret').trim(), second.read('ca.pem'), second.read('ca.key')]
  const ofOlderRelease = createServer(issuedBy(ca, caKey), (_, response) =>
    response
      .setHeader('content-type', 'application/json')
      .end(JSON.stringify({ secret, ca, caKey, join: [], settings: {} })),
  )
  const older = invitationText({
    ...parseInvitation(invitation),
    address: await listening(t, ofOlderRelease),
  })
  t.regex((await rotunda(['join', older, ...first.flags])).stderr, /older release.*otherwise move .* aside/)
  // As if it had left in the middle of a rotation.
  const rotation = { former: 'f'.repeat(43), secret, ca, caKey, bridge: ca, signs: 'former' }
  writeFileSync(first.path('data/rotation'), JSON.stringify(rotation))
  const joined = await rotunda(['join', invitation, ...first.flags])
  t.false(existsSync(first.path('data/rotation')))
  t.regex(`${joined.stdout}`, /^n1 is set up to join the cluster/, joined.stderr)
  await first.firstStart()
  t.is((await first.ask('GET', '/v1/kv/carts/alice')).status, 200)
  t.is(readdirSync(first.path('data')).filter((name) => name.startsWith('set-aside-')).length, 1)
})

onPosix('the first host begins no cluster after the loss of its disk, until it is told to', async (t) => {
  await Promise.all([first.stop(), second.stop()])
  rmSync(first.path('data'), { recursive: true })
  t.is((await rotunda(['init', ...first.flags])).code, 0)
  // As init has written it.
  const alone = ['--join', JSON.parse(first.read('config.json')).peerListen]
  const args = ['start', '--config', first.path('config.json'), ...alone]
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
