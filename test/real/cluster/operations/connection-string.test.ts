/** A connection string, from the command that makes it to the client, a store and other commands. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import test from 'ava'
import driver from '../../../../src/adapters/caches/unstorage.js'
import { connect } from '../../../../src/client/node.js'
import { Certificates } from '../../../support/model/certificates.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'

test('one connection string is all that a client, a store or a command needs', async (t) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const [ca, { certificate, key }] = [made.authority.certificate, made.make('node')]
  const flags = ['--engine', 'memory', '--tls-cert', certificate, '--tls-key', key]
  const { nodes, directory } = await ProcessCluster.start(t, {
    nodes: 2,
    flags,
    ca: readFileSync(ca, 'utf8'),
  })
  const create = ['token', 'create', '--connection-string', '--url', nodes[0]!.url, '--ca', ca]
  const secret = ['--secret-file', join(directory, 'secret'), '--lock-out']
  const created = await rotunda([...create, 'admin', '--scope', 'admin', ...secret])
  const line = created.stdout.toString()
  const addresses = nodes.map(({ url }) => new URL(url).host).join('\\+')
  t.regex(line, new RegExp(`^rotunda://${addresses}/ca=[\\w-]+/token=rotunda_[\\w-]{43}\\n$`), created.stderr)
  const [string, token] = [line.trim(), line.trim().slice(-43)]

  const events: unknown[] = []
  for (const transport of ['websocket', 'http'] as const) {
    await using db = await connect(string, { transport, onEvent: (event) => events.push(event) })
    await db.bucket('b').set(transport, 1)
    events.push(db)
  }
  t.false(inspect(events, { depth: 9, showHidden: true }).includes(token))
  // The CA was trusted for those clients alone.
  await t.throwsAsync(connect(nodes[0]!.url, { timeoutMs: 1_000 }), { message: /certificate/ })
  const store = driver({ url: string })
  await store.setItem('k', 'v', {})
  await store.dispose()

  const env = { XDG_CONFIG_HOME: made.path('home'), APPDATA: made.path('home') }
  const said: string[] = []
  const run = async (words: readonly string[], more = {}) => {
    const { stdout, stderr } = await rotunda(words, { env: { ...env, ...more } })
    said.push(stdout.toString(), stderr)
    return `${stdout}${stderr}`
  }
  t.is(await run(['list', 'b'], { ROTUNDA_URL: string }), 'http\nwebsocket\n')
  await run(['cluster', 'add', 'prod'], { ROTUNDA_URL: string })
  t.regex(await run(['cluster', 'list', '--json']), /"url": "https:/)
  const out = made.path('shop')
  const narrow = ['shop', '--scope', 'read=b', '--connect-to', 'https://db.example', '--out', out]
  await run(['token', 'create', '--connection-string', '--cluster', 'prod', ...narrow])
  t.regex(readFileSync(out, 'utf8'), /^rotunda:\/\/db\.example:443\/ca=[\w-]+\/token=\S+\n$/)
  t.regex(await run(['status', '--token-file', string]), /token=rotunda_…/)
  await run(['cluster', 'remove', 'prod'])
  t.deepEqual(readdirSync(made.path('home/rotunda/clusters')), [])
  t.false([...said, ...nodes.flatMap(({ lines }) => lines)].join().includes(token))
})
