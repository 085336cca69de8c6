/** Commands against played nodes of releases before 0.11.0. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { whyUnsupported } from '../../../src/cli/remote/supported-cluster.js'
import type { ClusterJson } from '../../../src/common/status/cluster-json.js'
import { makeBackup } from '../../support/model/made-backup.js'
import { rotunda } from '../../support/processes/run.js'
import { scratchFolder } from '../../support/scratch.js'
import { isOneLine, json, node } from './answering-server.js'

function member(name: string, wire: number | undefined, more: object = {}) {
  const speaks = wire && { wire: [2, wire], storage: [1, 1] }
  return {
    id: name,
    name,
    address: `${name}:7400`,
    zone: '',
    weight: 1,
    status: 'member',
    liveness: 'up',
    speaks,
    ...more,
  }
}

function why(wire: number | undefined, ...members: object[]): string | undefined {
  const cluster = { self: 'n1', members, versions: wire && { wire }, condition: { build: '0.10.0' } }
  return whyUnsupported(cluster as unknown as ClusterJson)?.split(' a release before 0.11.0')[0]
}

test('the check names the members that are too old', (t) => {
  const down = member('n3', 15, { liveness: 'down' })
  t.is(why(15, member('n1', 19), member('n2', 20), down), 'n1 (0.10.0) and n3 (down) run')
  const unnamed = [
    member('n2/2', 19),
    member('n4', 15, { status: 'removed' }),
    member('n5', undefined, { address: '' }),
  ]
  t.is(why(19, member('n1', 20), member('n2', 19), ...unnamed), 'n2 runs')
  t.is(why(undefined, member('n2', undefined)), 'n2 runs', 'the first release tells no versions')
  t.is(why(0), 'the node runs', 'nor that it has not joined')
})

test('the check accepts an old member that the node does not count, and a node that has not joined', (t) => {
  t.is(why(20, member('n1', 20), member('n3', 15, { liveness: 'down' })), undefined)
  t.is(
    whyUnsupported({ versions: { wire: 0, storage: 0 }, waitsFor: 'no cluster has been found' }),
    undefined,
  )
})

const OLD = {
  ...{ clusterId: 'c'.repeat(32), self: 'n1', q: 1, versions: { wire: 15, storage: 1 }, okToStop: true },
  ...{ members: [member('n1', 15, { liveness: 'self' })], partitions: [[0]], condition: { build: '0.5.0' } },
}
const REFUSAL = /n1 \(0\.5\.0\) runs a release before 0\.11\.0.* upgrade every member to 0\.11\.0 first/

test('commands refuse an old cluster before they ask or write anything else', async (t) => {
  t.timeout(120_000)
  const { url, asked } = await node({ status: 200, headers: json, body: JSON.stringify(OLD) })
  const folder = scratchFolder(t)
  const [lines, saved] = [join(folder, 'lines.ndjson'), join(folder, 'saved')]
  writeFileSync(lines, '{"key":"k","value":"v"}\n')
  mkdirSync(saved)
  await makeBackup(saved, Array(256).fill([]))
  for (const words of [
    ['backup', join(folder, 'new')],
    ['restore', saved],
    ['export', 'b', join(folder, 'new.ndjson')],
    ['import', 'b', lines],
    ['ok-to-stop', 'n1', '--wait'],
    ['doctor'],
  ])
    isOneLine(t, await rotunda([...words, '--url', url]), 1, REFUSAL)
  t.deepEqual(new Set(asked.map((one) => one.url)), new Set(['/v1/cluster']))
  t.deepEqual(readdirSync(folder).sort(), ['lines.ndjson', 'saved'])
})

test('ok-to-stop takes no yes of an old node that has joined between two requests', async (t) => {
  const bodies = [{ self: 'n1', members: [], waitsFor: 'no cluster has been found' }, OLD, OLD]
  const { url } = await node(() => ({ status: 200, headers: json, body: JSON.stringify(bodies.shift()) }))
  isOneLine(t, await rotunda(['ok-to-stop', 'n1', '--url', url]), 1, REFUSAL)
})

test('status shows the members of an old cluster, and what to do', async (t) => {
  const { url } = await node({ status: 200, headers: json, body: JSON.stringify(OLD) })
  const said = (await rotunda(['status', '--url', url])).stdout.toString()
  t.regex(said, REFUSAL)
  t.regex(said, /^n1 +n1:7400 +1 +member +up +1$/m)
})
