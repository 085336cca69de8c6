/** N is raised from 3 to 5 and lowered again, on real processes that hold data and are at work. */
import test, { type ExecutionContext } from 'ava'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http, kv } from '../../../support/processes/http.js'
import { KEYS, Load, putMany, readsBack, untilRebalanced } from '../../../support/processes/load.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

interface Plan {
  readonly basis: string
  readonly movedPartitions: number
  readonly movedBytes: number
  readonly moves: readonly { readonly from: string | null; readonly to: string | null }[]
}

interface Explained {
  readonly preferenceList: readonly { readonly name: string; readonly owner: boolean }[]
  readonly replicas: readonly { readonly name: string; readonly answer: string }[]
}

const Q = 32
const ALL = ['n1', 'n2', 'n3', 'n4', 'n5']

/** Plans and makes the change, waits for rebalancing, and checks each key's number of copies. */
async function change(
  t: ExecutionContext,
  nodes: readonly TestNode[],
  before: number,
  n: number,
): Promise<void> {
  const [n1, n2] = nodes as [TestNode, TestNode]
  const planned = await rotunda(['ring', 'plan', 'copies', `${n}`, '--json', '--url', n2.url])
  const plan = JSON.parse(planned.stdout.toString()) as Plan
  t.is(plan.movedPartitions, n > before ? (n - before) * Q : 0)
  t.true(plan.moves.every(({ from, to }) => (n > before ? from : to) === null))
  const confirm = () => rotunda(['ring', 'copies', `${n}`, '--basis', plan.basis, '--url', n1.url])
  const { code, stderr } = await confirm()
  t.is(code, 0)
  t.regex((await confirm()).stderr, /The cluster has changed since this plan/)
  t.is(
    stderr.includes(`each key has ${n} copies instead of ${before}, and the others are deleted`),
    n < before,
  )
  await untilRebalanced(nodes, ALL)
  for (const node of nodes) {
    const seen = await node.json<{ n: number; r: number; w: number }>('/v1/cluster')
    t.deepEqual([seen.n, seen.r, seen.w], [n, Math.floor(n / 2) + 1, Math.floor(n / 2) + 1])
  }
  for (let i = 0; i < KEYS; i += 10)
    await until(`the owners of k${i} have it, and nobody else`, () =>
      isWhereItBelongs(nodes[i % 5]!, `k${i}`, n),
    )
}

async function isWhereItBelongs(node: TestNode, key: string, n: number): Promise<boolean> {
  const { preferenceList, replicas } = await node.json<Explained>(`/v1/explain/b/${key}`)
  const owners = preferenceList.filter(({ owner }) => owner).map(({ name }) => name)
  const holders = replicas.filter(({ answer }) => answer === 'ok').map(({ name }) => name)
  return owners.length === n && [...owners].sort().join() === holders.sort().join()
}

test.serial('from three copies to five and back under load: nothing fails, and quorums follow', async (t) => {
  t.timeout(300_000, 'machines under test may be slow')
  const cluster = await ProcessCluster.prepare(t, { nodes: 5, flags: ['--partitions', `${Q}`] })
  const { nodes } = cluster
  for (const node of nodes) node.launch()
  await untilRebalanced(nodes, ALL)
  await putMany(nodes[0]!)
  const load = new Load(() => nodes, 4)
  const same = await rotunda(['ring', 'copies', '3', '--url', nodes[0]!.url])
  t.is(same.code, 2)
  t.regex(same.stderr, /N is 3 already/)
  await change(t, nodes, 3, 5)
  await change(t, nodes, 5, 3)
  await load.stop()
  await readsBack(t, nodes, load)
  t.is(
    (await http('GET', `${kv(nodes[0]!.url, 'b', 'k1')}?r=5`)).status,
    400,
    'five are no longer there to be asked',
  )
})
