/** Reads after an owner has crashed with writes that it had acknowledged from memory. */
import test from 'ava'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

test('an owner that has crashed in mode memory counts for no read until it has caught up', (t) => {
  const cluster = ScriptedCluster.formed(3, { durability: 'memory' })
  const [first, crashing, behind] = cluster.hosts as [SimHost, SimHost, SimHost]
  cluster.write(first, 'put', 'earlier')
  cluster.cut([behind], [first])
  cluster.wait(3_000)
  cluster.write(first, 'put', 'k', 'quorum')
  cluster.kill([crashing])
  cluster.cut([crashing], [first])
  cluster.start([crashing])
  cluster.wait(10_000)
  t.is(cluster.has(behind, 'k', 'quorum'), 'QUORUM_UNMET')
  cluster.cut([crashing, behind], [first], false)
  cluster.settle()
  t.true(cluster.has(behind, 'k', 'quorum'))
})
