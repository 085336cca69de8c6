/** Clusters that shrink below N, on whole simulated clusters. */
import test from 'ava'
import type {
  Changed,
  ChangeRequest,
  ClusterChangeRequest,
  Planned,
} from '../../../../src/node/1-base/api/administration.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const LEAVE = { kind: 'leave', member: 'n3' } as const
const FEWER = /^The cluster has 2 members, so each key has 2 copies, fewer than N = 3, and writes stop/

function change(cluster: ScriptedCluster, request: object) {
  return cluster.ask<Changed>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.change({ ...request, deadlineMs } as ChangeRequest | ClusterChangeRequest, done),
  ) as Changed
}

function problems(cluster: ScriptedCluster): string[] {
  cluster.wait(1_000)
  return cluster.hosts
    .flatMap(({ node }) => node?.cluster().condition?.placement ?? [])
    .map(({ problem }) => problem)
}

test('a leave below N is said by its plan, its answer and one member, until N is lowered', (t) => {
  const cluster = ScriptedCluster.formed(3)
  t.regex((cluster.hosts[0]!.node!.plan(LEAVE) as Planned).warnings![0]!.problem, FEWER)
  t.regex(change(cluster, LEAVE).warning!, FEWER)
  cluster.until('left', () => cluster.ended.length > 0)
  t.is(problems(cluster).filter((problem) => FEWER.test(problem)).length, 1)
  t.is(change(cluster, { kind: 'copies', copies: 2 }).status, 'ok')
  t.deepEqual(problems(cluster), [])
})

test('a leave that keeps N members, and a cluster that was never larger, get no warning', (t) => {
  const cluster = ScriptedCluster.formed(4)
  t.is((cluster.hosts[0]!.node!.plan(LEAVE) as Planned).warnings, undefined)
  t.is(change(cluster, LEAVE).warning, undefined)
  for (const one of [cluster, ScriptedCluster.formed(1), ScriptedCluster.formed(2)])
    t.deepEqual(problems(one), [])
})

test('a leave after which one member remains needs oneCopy, unless N is 1', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const both = { ...LEAVE, member: 'n2,n3' }
  const refused = { code: 'QUORUM_UNMET', reason: 'one-copy' }
  t.like(change(cluster, both), refused)
  t.like(change(cluster, { ...both, force: true }), refused)
  t.is(change(cluster, LEAVE).status, 'ok')
  cluster.until('left', () => cluster.ended.length > 0)
  cluster.wait(10_000)
  t.like(change(cluster, { ...LEAVE, member: 'n2' }), refused)
  t.regex(change(cluster, { ...LEAVE, member: 'n2', oneCopy: true }).warning!, /each key has 1 copy/)

  const single = ScriptedCluster.formed(2)
  t.is(change(single, { kind: 'copies', copies: 1 }).status, 'ok')
  single.wait(60_000)
  t.is(change(single, { ...LEAVE, member: 'n2' }).status, 'ok')
})
