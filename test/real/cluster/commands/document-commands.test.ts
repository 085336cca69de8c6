/** Documents through the command line: change, get, export and import, backup and restore. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { application } from '../../ecosystem/hosts/application.js'

const ONE = '{"increment":{"n":1}}'

async function run({ urls }: TestCluster, ...args: string[]) {
  const { code, stdout, stderr } = await rotunda([...args, '--url', urls[0]!], { timeoutMs: 110_000 })
  return { code, stderr, text: stdout.toString() }
}

test.serial('change counts once under its name, and says why it is refused', async (t) => {
  const file = join(application(t, { 'change.json': '{"set":{"note":"a"}}' }), 'change.json')
  await using cluster = await startTestCluster()
  for (const given of [
    [ONE, '--operation', 'a'],
    [ONE, '--operation', 'a'],
    ['--file', file, '--ttl', '1h', '--no-create'],
  ])
    t.deepEqual(await run(cluster, 'change', 'b', 'k', ...given), { code: 0, stderr: '', text: '' })
  const wrongType = await run(cluster, 'change', 'b', 'k', '{"increment":{"note":1}}')
  t.is(wrongType.code, 1)
  t.regex(wrongType.stderr, /WRONG_TYPE.*\bnote\b/)
  const missing = await run(cluster, 'change', 'b', 'other', ONE, '--no-create')
  t.is(missing.code, 1)
  t.regex(missing.stderr, /nothing is stored at b\/other/)
  // With an empty body it would be a touch.
  t.is((await run(cluster, 'change', 'b', 'k', '', '--ttl', '9h')).code, 2)
  const { value, expiresAt } = await cluster.documents('b').get('k')
  t.deepEqual(value, { n: 1, note: 'a' })
  t.is(Math.round((expiresAt!.getTime() - Date.now()) / 3_600_000), 1)
})

test.serial('change reads files and standard input as Windows saves them', async (t) => {
  const file = join(application(t), 'change.json')
  await using cluster = await startTestCluster()
  const text = '{"increment":{"größe":1}}\r\n'
  const change = (input: Buffer, ...args: string[]) =>
    rotunda(['change', 'b', 'k', ...args, '--url', cluster.urls[0]!], { input, timeoutMs: 110_000 })
  for (const encoding of ['utf8', 'utf16le'] as const) {
    const bytes = Buffer.from(`\ufeff${text}`, encoding)
    writeFileSync(file, bytes)
    t.like(await change(bytes), { code: 0 })
    t.like(await change(Buffer.alloc(0), '--file', file), { code: 0 })
  }
  const unmarked = await change(Buffer.from(text, 'utf16le'))
  t.is(unmarked.code, 2)
  t.regex(unmarked.stderr, /standard input is in UTF-16 without a byte-order mark/)
  t.deepEqual((await cluster.documents('b').get('k')).value, { größe: 4 })
})

test.serial(
  'a document of two sides is no conflict, an export has its JSON, and a backup its bookkeeping',
  async (t) => {
    const backup = join(application(t), 'backup')
    await using cluster = await startTestCluster()
    const named = async ({ urls }: TestCluster) => {
      const headers = { 'Content-Type': 'application/json', 'Rotunda-Operation': 'first' }
      return (await fetchWrite(`${urls[0]}/v1/kv/b/k`, { method: 'PATCH', headers, body: ONE })).status
    }
    t.is(await named(cluster), 204)
    cluster.cut('n3')
    for (const name of ['n1', 'n3'] as const)
      await cluster
        .node(name)
        .documents('b')
        .change('k', { increment: { n: 10 } }, { w: 1 })
    await cluster.heal()
    t.like(await run(cluster, 'list', 'b', '--conflicts'), { code: 0, text: '' })
    t.like(JSON.parse((await run(cluster, 'export', 'b', '-')).text), { key: 'k', value: { n: 21 } })
    t.like(await run(cluster, 'backup', backup), { code: 0 })

    // Restored beside a newer state, the older one counts nothing again.
    await cluster.documents('b').change('k', { increment: { n: 100 } })
    t.like(await run(cluster, 'restore', backup), { code: 0 })
    t.deepEqual((await cluster.documents('b').get('k')).value, { n: 121 })

    await using other = await startTestCluster()
    t.like(await run(other, 'restore', backup), { code: 0 })
    t.is(await named(other), 204)
    await other.documents('b').change('k', { increment: { n: 1_000 } })
    t.like(await run(other, 'get', 'b', 'k'), { code: 0, text: '{"n":1021}' })
  },
)
