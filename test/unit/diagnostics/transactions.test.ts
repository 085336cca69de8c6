/** What operators see of transactions: metrics, the doctor's finding, and no bucket of records. */
import test from 'ava'
import { ABSENT } from '../../../src/common/values/atomic-operation.js'
import { stuckTransactions } from '../../../src/diagnostics/quorums/transactions.js'
import type { Survey } from '../../../src/diagnostics/survey.js'
import type { Usage } from '../../../src/node/1-base/api/administration.js'
import type { TransactionDone } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { encodeRecord, RECORDS } from '../../../src/protocol/transactions/record.js'
import { clusterJson } from '../../../src/server/http/routes/cluster.js'
import type { SimHost } from '../../generated/sim/host.js'
import { HEALTHY } from '../../support/model/healthy-condition.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

const bucket = Buffer.from('b')
const NOTHING = new Uint8Array(0)

function create(cluster: ScriptedCluster, host: SimHost) {
  const write = { value: Buffer.from('v'), attributes: NOTHING, ttlMs: 0 }
  const parts = ['x', 'y'].map((key) => ({ bucket, key: Buffer.from(key), expects: ABSENT, write }))
  return cluster.ask<TransactionDone>(host, (node, deadlineMs, done) =>
    node.transaction({ parts, operation: undefined, caller: '', deadlineMs }, done),
  )
}

const metric = ({ node }: SimHost, name: string) => node!.measurements().get(name as never)

test('commits and conflicts are counted, and their records are no bucket', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const n1 = cluster.hosts[0]!
  t.like(create(cluster, n1), { result: 'committed' })
  for (const _ of [1, 2]) t.like(create(cluster, n1), { result: 'refused' })
  cluster.wait(10_000)
  const names = ['transaction_commits_total', 'transaction_conflicts_total', 'transactions_open']
  t.deepEqual(
    names.map((name) => metric(n1, name)),
    [1, 2, 0],
  )
  const usage = cluster.ask<Usage>(n1, (node, deadlineMs, done) => node.usage({ deadlineMs }, done)) as Usage
  t.false(usage.hasMore)
  for (const buckets of [usage.buckets, n1.node!.ownBuckets()])
    t.deepEqual(
      buckets.map(({ name }) => name),
      [Buffer.from(atomicBucket(bucket)).toString('latin1')],
    )
})

test('the doctor names a transaction that cannot be ended, until it is', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, ...others] = cluster.hosts as [SimHost, ...SimHost[]]
  const findings = () => {
    const report = clusterJson(n1.node!.cluster(), null)
    return stuckTransactions({ members: [{ name: n1.name, report }] } as unknown as Survey)
  }
  create(cluster, n1)
  // What a coordinator leaves if it dies after its first step.
  const value = encodeRecord({ state: 'pending', digest: Buffer.alloc(16), begunMs: 1, keys: [] })
  const operation = {
    kind: 'put',
    expects: ABSENT,
    value,
    attributes: NOTHING,
    ttlMs: 0,
    name: undefined,
  } as const
  cluster.ask(n1, (node, deadlineMs, done) =>
    node.atomic({ bucket: RECORDS, key: Buffer.alloc(16, 0xab), operation, deadlineMs }, done),
  )
  cluster.wait(1_000)
  cluster.kill(others)
  cluster.wait(20_000)
  t.deepEqual([findings(), metric(n1, 'transactions_open'), metric(n1, 'transactions_stuck')], [[], 1, 0])
  cluster.wait(20_000)
  t.is(metric(n1, 'transactions_stuck'), 1)
  t.regex(
    findings()[0]!.problem,
    /^The transaction (ab){16} has been open for 4\d s at n1, .*: its record or one of its keys lacks a majority of owners$/,
  )
  cluster.start(others)
  cluster.until('it is ended', () => metric(n1, 'transactions_open') === 0)
  t.deepEqual(findings(), [])
  t.true(cluster.hosts.some((host) => metric(host, 'transaction_recoveries_total')! > 0))
})

test('several owners make one finding, for the oldest; a member of 0.11.0 reports none', (t) => {
  const member = (name: string, stuckTransactions?: object) => ({
    name,
    report: { condition: { ...HEALTHY, stuckTransactions } },
  })
  const members = [
    member('n1'),
    member('n2', { count: 1, oldest: [{ id: 'aa', seconds: 600 }] }),
    member('n3', { count: 5, oldest: [{ id: 'aa', seconds: 590, code: 'STORAGE_FULL' }] }),
    member('n4', { count: 1, oldest: [{ id: 'bb', seconds: 40, code: 'TIMEOUT' }] }),
  ]
  t.deepEqual(stuckTransactions({ members } as unknown as Survey), [
    {
      urgency: 'soon',
      members: ['n2', 'n3'],
      problem:
        'The transaction aa has been open for 10 min at n2 and n3, and calls of its keys may fail: the disks of its owners are full. At least 4 more are open too',
      remedy: 'Make room on them. The members then end it by themselves',
    },
  ])
})
