/** What the doctor, the metrics and `token list` say about the tokens that clients send to a real node. */
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import type { ClusterJson } from '../../../../src/common/status/cluster-json.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

async function setUp(t: ExecutionContext) {
  const flags = ['--engine', 'memory', '--require-auth=false']
  const { url, setup } = (await ProcessCluster.start(t, { nodes: 1, flags })).nodes[0]!
  const secretFile = setup.flags[setup.flags.indexOf('--secret-file') + 1]!
  const made = await rotunda([
    'token',
    'create',
    'root',
    '--scope',
    'admin',
    '--secret-file',
    secretFile,
    '--url',
    url,
  ])
  const root = made.stdout.toString().trim()
  const ask = async (path: string, body?: object) => {
    const headers = { authorization: `Bearer ${root}`, 'content-type': 'application/json' }
    return (
      await fetchWrite(`${url}${path}`, {
        headers,
        ...(body && { method: 'POST', body: JSON.stringify(body) }),
      })
    ).text()
  }
  const run = async (...words: string[]) =>
    (await rotunda(words, { env: { ROTUNDA_URL: url, ROTUNDA_TOKEN: root } })).stdout.toString()
  const read = async (authorization?: string) =>
    (
      await fetch(`${url}/v1/kv/b/k`, {
        method: 'HEAD',
        headers: authorization === undefined ? {} : { authorization },
      })
    ).status
  const create = async (name: string, more = {}): Promise<string> =>
    JSON.parse(await ask('/v1/tokens', { name, scopes: ['read'], ...more })).token
  return { url, root, ask, run, read, create }
}

test.serial('malformed tokens are served and reported before tokens are required', async (t) => {
  const { url, root, ask, run, read } = await setUp(t)
  const mistakes = async () =>
    (JSON.parse(await ask('/v1/cluster')) as ClusterJson).condition!.tokens!.mistakes.map(
      ({ mistake }) => mistake,
    )
  for (const header of [undefined, 'Basic dXNlcjpwYXNz', 'Bearer eyJhbGciOiJub25lIn0.e30.'])
    t.is(await read(header), 404)
  t.deepEqual(await mistakes(), [])
  const db = await connect(url, { token: `'${root}'`, transport: 'websocket' })
  await db.bucket('b').get('k')
  await db.close()
  t.deepEqual(await mistakes(), ['wrapped'])
  const counted = async (reason: string) =>
    Number(new RegExp(`without_token_total\\{reason="${reason}"} (\\d+)`).exec(await ask('/metrics'))![1])
  const before = await counted('malformed')
  const headers = [
    root,
    `Token ${root}`,
    `Bearer "${root}"`,
    `Bearer Bearer ${root}`,
    'Bearer undefined',
    'Bearer',
    'Bearer [object Promise]',
    'Bearer $SHOP_ROTUNDA_TOKEN',
    'null',
  ]
  for (const header of headers) t.is(await read(header), 404)
  t.deepEqual([await counted('missing'), await counted('malformed')], [3, before + headers.length])
  t.deepEqual(await mistakes(), ['wrapped', 'no-bearer', 'placeholder'])
  t.regex(await run('doctor'), /^later +Requests from 127.0.0.1 have a token without "Bearer"/m)
})

test.serial(
  'token list shows the last use, and the doctor names an expired token until it is revoked',
  async (t) => {
    const { ask, run, read, create } = await setUp(t)
    await create('idle')
    const shop = await create('shop', { endsAt: new Date(Date.now() + 8_000).toISOString() })
    await until('the token is refused', async () => (await read(`Bearer ${shop}`)) === 401)
    t.regex(await run('doctor'), /^now +The API token shop is in use, and expired .* ago: its calls fail/m)
    t.regex(await ask('/metrics'), /^rotunda_token_expired_refusals_total 1$/m)
    t.regex(await run('token', 'list'), /LAST USED\n.* idle .* unknown\n.* root .* \d\d:00\n/)
    const { tokens, lastUsedAt } = JSON.parse(await ask('/v1/tokens'))
    t.regex(lastUsedAt[tokens[1].id], /:00:00\.000Z$/)
    t.false(tokens[0].id in lastUsedAt || 'lastUsedAt' in tokens[1])
    await ask('/v1/tokens/revoke', { token: 'shop' })
    t.notRegex(await run('doctor'), /token/)
  },
)
