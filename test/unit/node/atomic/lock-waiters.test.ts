/** Requests that wait for a lock at a node, in a scripted cluster. */
import test from 'ava'
import { ANY } from '../../../../src/common/values/atomic-operation.js'
import type { LockSeen } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const LOCK = { bucket: BUCKET, key: Buffer.from('job') }
const CLAIM = { ...LOCK, label: '', ttlMs: 60_000, timeoutMs: 5_000 }

test('a waiter gets a lock whose key is deleted before its watch has begun', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const host = cluster.hosts[0]!
  cluster.ask(host, (node, _, done) => node.locks.acquire({ ...CLAIM, lease: 'first', waitMs: 0 }, done))
  cluster.wait(2_000)
  const node = host.node as RotundaNode
  let holder: string | undefined
  host.process!.enter('requests', () => {
    node.locks.acquire({ ...CLAIM, lease: 'second', waitMs: 60_000 }, (outcome) => {
      holder = (outcome as LockSeen).lock?.holder.lease
    })
    const operation = { kind: 'delete', expects: ANY, name: undefined } as const
    node.atomic({ ...LOCK, operation, deadlineMs: host.clock.monotonicMs() + 5_000 }, () => {})
  })
  cluster.wait(1_000)
  t.is(holder, 'second')
})

test('a waiter gets a lock at once that is released through another node', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [near, far] = [cluster.hosts[0]!, cluster.hosts[1]!]
  cluster.ask(far, (node, _, done) => node.locks.acquire({ ...CLAIM, lease: 'first', waitMs: 0 }, done))
  let holder: string | undefined
  near.process!.enter('request', () =>
    (near.node as RotundaNode).locks.acquire({ ...CLAIM, lease: 'second', waitMs: 60_000 }, (outcome) => {
      holder = (outcome as LockSeen).lock?.holder.lease
    }),
  )
  cluster.wait(2_000)
  t.is(holder, undefined)
  cluster.ask(far, (node, deadlineMs, done) =>
    node.locks.release({ ...LOCK, lease: 'first', deadlineMs }, done),
  )
  cluster.wait(150)
  t.is(holder, 'second')
})
