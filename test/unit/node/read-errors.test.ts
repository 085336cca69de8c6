/** A node's own records, when reading them fails for a reason that passes. */
import test from 'ava'
import { decodeRestarts, RECORDS } from '../../../src/node/1-base/records.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

/** Seal and commit number. */
const HEAD_BYTES = 13

function restart(cluster: ScriptedCluster, failing?: string): void {
  const { failingReads } = cluster.hosts[0]!.disk
  cluster.kill(cluster.hosts)
  if (failing !== undefined) failingReads.add(`s${failing}`)
  cluster.start(cluster.hosts)
  cluster.wait(1_000)
  failingReads.clear()
  cluster.wait(1_000)
}

test('a start ends at a read error, and takes no record for damaged', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const host = cluster.hosts[0]!
  cluster.write(host, 'put', 'k')
  for (const name of [RECORDS.identity, RECORDS.gcHistory, RECORDS.progress, RECORDS.standalone]) {
    restart(cluster, name)
    t.regex(
      cluster.ended.pop()?.message ?? name,
      /^The disk failed .*too many open files.* Start the node again/,
    )
  }
  restart(cluster)
  t.true(cluster.has(host, 'k'))
})

test('a running node reads a record again after a read error, and keeps what it holds', (t) => {
  const cluster = ScriptedCluster.formed(1)
  restart(cluster)
  restart(cluster, RECORDS.restarts)
  const record = cluster.hosts[0]!.disk.get(`s${RECORDS.restarts}`)!
  t.is(decodeRestarts(record.subarray(HEAD_BYTES)).length, 2)
  t.deepEqual(cluster.logged('storage-record-not-read'), ['n1'])
})
