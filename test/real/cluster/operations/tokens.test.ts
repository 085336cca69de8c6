/** API tokens in a real cluster: the first one, how all members learn of them, and that a revoked one stays so. */
import { chmodSync, existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

function checkAuditedStart(t: ExecutionContext, nodes: readonly TestNode[]): void {
  const acts = nodes.flatMap(({ lines }) => lines.filter((line) => line.includes('"event":"audit"')))
  t.is(acts.filter((line) => line.includes('"act":"start"')).length, 3)
  for (const name of ['n2', 'n3'])
    t.true(acts.some((line) => line.includes('"act":"join"') && line.includes(`"name":"${name}"`)))
}

/** Writes a new token to `file`, and checks that neither the file nor the name can be used twice. */
async function createShopToken(
  t: ExecutionContext,
  node: TestNode,
  file: string,
  env: Record<string, string>,
) {
  const createShop = (out: string) =>
    rotunda(
      ['token', 'create', 'shop', '--scope=read', '--scope=write:shop-', '--out', out, '--url', node.url],
      {
        env,
      },
    )
  const created = await createShop(file)
  t.is(created.stdout.toString(), `The token is in ${file}.\n`)
  t.regex(created.stderr, /shop reads all buckets; writes those that begin with shop-/)
  t.regex((await createShop(file)).stderr, /exists already; no token was made/)
  t.regex((await createShop(`${file}.2`)).stderr, /a token of this name already/)
  t.false(existsSync(`${file}.2`))
  if (process.platform !== 'win32') {
    t.is(statSync(file).mode & 0o777, 0o600)
    chmodSync(file, 0o644)
    const { stderr } = await rotunda(['status', '--token-file', file, '--url', node.url])
    t.regex(stderr, /others may read the token file .*; run: chmod 600/)
  }
}

test('tokens are created, spread and revoked in a cluster that requires them, and outlast restarts', async (t) => {
  const { nodes, directory } = await ProcessCluster.prepare(t, { flags: ['--require-auth'], byList: true })
  for (const node of nodes) node.launch()
  await Promise.all(nodes.map((node) => node.untilReady()))
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode]
  const secret = join(directory, 'secret')
  const run = async (args: string, env: Record<string, string> = {}) => {
    const { code, stdout, stderr } = await rotunda([...args.split(' '), '--url', first.url], { env })
    t.is(code, 0, stderr)
    return stdout.toString().trim()
  }
  checkAuditedStart(t, nodes)
  t.is((await first.request('GET', '/v1/cluster')).status, 401)
  t.is((await first.request('GET', '/health/ready')).status, 200)

  const admin = await run(`token create root --scope admin --secret-file ${secret}`)
  const env = { ROTUNDA_TOKEN: admin }
  const file = join(directory, 'shop.token')
  await createShopToken(t, first, file, env)
  const asked = async (node: TestNode, token: string) =>
    (await node.request('GET', '/v1/kv/shop-a/k', { headers: { authorization: `Bearer ${token}` } })).status
  for (const node of nodes) await until('every node knows it', async () => (await asked(node, admin)) === 404)
  await run(`put shop-a k v --token-file ${file}`)
  t.is(await run(`get shop-a k --token-file ${file}`), 'v')

  const wanted = {
    headers: { authorization: `Bearer ${admin}` },
    body: JSON.stringify({ name: 'once', scopes: ['read=catalog'] }),
  }
  const answers = await Promise.all(
    nodes.map((node) => node.request('POST', '/v1/tokens?timeout=60000', { ...wanted, timeoutMs: 70_000 })),
  )
  t.deepEqual(answers.map(({ status }) => status).sort(), [200, 400, 400])
  t.regex(await run('token list', env), /once .* reads the bucket catalog/)

  // The library shows it to all members, and asks for another one when the first is no longer taken.
  const temporary = await run('token create temporary --scope read', env)
  let [token, questions] = [temporary, 0]
  const db = await connect(first.url, {
    token: () => {
      questions++
      return token
    },
  })
  t.teardown(() => db.close())
  const read = async () => (await db.bucket('shop-a', { codec: 'text' }).get('k')).value
  t.is(await read(), 'v')

  // One member is down while it is revoked, and comes back with an old state.
  await third.kill()
  token = admin
  t.regex(await run('token revoke temporary', env), /^temporary is revoked/)
  await until('the other one knows', async () => (await asked(second, temporary)) === 401)
  const before = questions
  t.is(await read(), 'v')
  t.true(questions > before)
  third.launch()
  await until(
    'it is back',
    async () => (await third.request('GET', '/health/ready').catch(() => undefined))?.status === 200,
  )
  await until('it knows as well', async () => (await asked(third, temporary)) === 401)

  // All nodes are killed at once, so the tokens must come from their disks.
  for (const node of nodes) await node.kill()
  for (const node of nodes) node.launch()
  await until('all are back', async () => (await asked(first, admin).catch(() => 0)) === 200)
  t.is(await asked(first, temporary), 401)
  t.notRegex(await run('token list', env), /temporary/)
  for (const { lines } of nodes)
    t.false(lines.some((line) => line.includes(admin) || line.includes(temporary)))
})
