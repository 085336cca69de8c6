/** Mistakes of an operator on real nodes: a wrong secret, the removal of a healthy majority, and the way back. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { variant } from '../../../support/full-run.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

async function run(...args: string[]) {
  const { code, stdout, stderr } = await rotunda(args)
  return { code, said: `${stdout}${stderr}` }
}

test.serial(
  'a node with another secret is named, removes the others only by force, and their writes come back',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2, before] = cluster.nodes as [TestNode, TestNode, TestNode]
    await before.stop()
    const secret = join(cluster.directory, 'other-secret')
    writeFileSync(secret, 'another key of more than 24 bytes', { mode: 0o600 })
    const n3 = new TestNode({ ...before.setup, flags: ['--secret-file', secret] })
    t.teardown(() => n3.kill())
    n3.launch()
    await until(
      'n1 names n3',
      async () => (await n1.json<{ refused: unknown[] }>('/v1/cluster')).refused.length > 0,
    )
    t.like(await n1.json('/v1/cluster'), { refused: [{ name: 'n3', why: 'other-secret' }] })
    const doctor = await run('doctor', '--url', n1.url)
    t.regex(doctor.said, /^now +n1 refuses n3: their secrets differ/)
    t.notRegex(doctor.said, /remove/)
    const weigh = () => n3.request('POST', '/v1/cluster/weight', { body: '{"member":"n3","weight":2}' })
    await until('n3 says why it changes nothing', async () =>
      (await weigh()).body.includes('No member can be reached'),
    )

    t.is((await n1.request('PUT', '/v1/kv/b/k', { body: 'acknowledged' })).status, 204)
    for (const change of [
      ['remove', 'n1'],
      ['replace', 'n1', 'n4'],
    ]) {
      const { code, said } = await run(...change, '--url', n3.url)
      t.is(code, 1)
      t.regex(said, new RegExp(`majority.*would be lost.*rotunda ${change.join(' ')} --force\n$`))
    }
    for (const name of ['n1', 'n2'])
      t.like(await run('remove', name, '--force', '--url', n3.url), { code: 0 })
    await until('n3 serves alone', async () => (await n3.request('GET', '/v1/kv/b/k')).status === 404)

    await n3.stop()
    before.launch()
    for (const { url } of [n1, before])
      await until('both sides report the split', async () =>
        /^now +Two clusters have one id/.test((await run('doctor', '--url', url)).said),
      )
    t.is(`${(await n2.request('GET', '/v1/kv/b/k')).body}`, 'acknowledged', 'the majority goes on')

    // Machines that were off when they were removed are no second cluster, even if they start together.
    await Promise.all([n1.stop(), n2.stop()])
    for (const node of [n1, n2]) node.launch()
    await Promise.all([n1.ended(), n2.ended()])
    t.true(n1.lines.some((line) => line.includes(`rotunda backup --data ${n1.setup.directory} OUT`)))
    const out = join(cluster.directory, 'rescued')
    t.regex((await run('backup', '--data', n1.setup.directory, out)).said, /^1 key,/)
    t.like(await run('restore', out, '--allow-reaped', '--url', before.url), { code: 0 })
    t.is(`${(await before.request('GET', '/v1/kv/b/k')).body}`, 'acknowledged')
  },
)

variant(test.serial)(
  'hints of a removed founder are restored without --allow-reaped, and leave --wait outlasts the member',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--n', '1', '--partitions', '64'] })
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const sees = (node: TestNode, name: string, liveness: RegExp) =>
      until(`${name} is ${liveness}`, async () => {
        const { members } = await node.json<{ members: { name: string; liveness: string }[] }>('/v1/cluster')
        return members.some((member) => member.name === name && liveness.test(member.liveness))
      })
    await n3.stop()
    await sees(n1, 'n3', /down/)
    const paths = Array.from({ length: 60 }, (_, index) => `/v1/kv/b/${index}`)
    for (const path of paths) t.is((await n1.request('PUT', path, { body: path })).status, 204)
    t.true((await n1.json<{ pendingHints: number }>('/v1/cluster')).pendingHints > 0)
    await n1.kill()
    n3.launch()
    await sees(n2, 'n3', /up/)
    t.like(await run('remove', 'n1', '--lose-data', '--wait', '--url', n2.url), { code: 0 })
    const out = join(cluster.directory, 'rescued')
    t.like(await run('backup', '--data', n1.setup.directory, out), { code: 0 })
    t.like(await run('restore', out, '--url', n2.url), { code: 0 })

    t.regex((await run('leave', 'n3', '--wait', '--url', n3.url)).said, /n3 has left and stopped/)
    await t.throwsAsync(n3.request('GET', '/health/live'), { code: 'ECONNREFUSED' })
    for (const path of paths) t.is(`${(await n2.request('GET', path)).body}`, path)
  },
)
