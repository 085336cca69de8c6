/** What writes are told, in simulated clusters, when the owners of their key are down. */
import test from 'ava'
import { type Failure, writtenOf } from '../../../../src/common/errors.js'
import type { Explained } from '../../../../src/node/1-base/api/administration.js'
import type { WriteRequest, Written } from '../../../../src/node/1-base/api/requests.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = { bucket: BUCKET, key: Buffer.from('k') }
const FIELDS = { ...KEY, operation: undefined, returnObject: false, wallMs: 1 }

const NOT_BEGUN = { status: 'error', begun: false, code: 'NOT_READY', message: '', numbers: [] }

function told(outcome: Written | Failure): string {
  return outcome.status === 'ok' ? 'ok' : `${outcome.code} ${writtenOf(outcome)}`
}

function write(cluster: ScriptedCluster, host: SimHost, kind: WriteRequest['kind']): string {
  const request = {
    ...FIELDS,
    kind,
    context: undefined,
    preferred: '',
    value: Buffer.alloc(0),
    attributes: NO_ATTRIBUTES,
  }
  const expiry = kind === 'touch' ? { expiryMs: 5_000 } : {}
  return told(
    cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...request, ...expiry, deadlineMs }, done),
    ),
  )
}

test('with two of three nodes down, every write says that nothing was written', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [host, ...others] = cluster.hosts as [SimHost, ...SimHost[]]
  cluster.kill(others)
  cluster.wait(10_000)
  for (const kind of ['put', 'replace', 'delete', 'touch'] as const)
    t.is(write(cluster, host, kind), 'QUORUM_UNMET no', kind)
  const request = { ...FIELDS, change: checkChange({ set: { a: 1 } }), maxValueBytes: 1_000 }
  const changed = cluster.ask<Written>(host, (node, deadlineMs, done) =>
    node.changeDocument({ ...request, deadlineMs }, done),
  )
  t.is(told(changed), 'QUORUM_UNMET no')
})

test('a delete or touch is refused if it reaches no owner, unless the fallbacks know the key', (t) => {
  const cluster = ScriptedCluster.formed(5)
  cluster.write(cluster.hosts[0]!, 'put', 'k')
  const { preferenceList } = cluster.ask<Explained>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.explain({ ...KEY, deadlineMs }, done),
  ) as Explained
  const hosts = preferenceList.map((one) => cluster.hosts.find(({ name }) => name === one.name)!)
  const fallback = hosts[3]!
  cluster.kill(hosts.slice(0, 3))
  cluster.wait(10_000)
  t.is(write(cluster, fallback, 'delete'), 'QUORUM_UNMET no')
  t.is(write(cluster, fallback, 'touch'), 'QUORUM_UNMET no')
  t.is(write(cluster, fallback, 'replace'), 'ok')
  t.is(write(cluster, fallback, 'touch'), 'ok')
  t.is(write(cluster, fallback, 'delete'), 'ok')
  t.is(write(cluster, fallback, 'delete'), 'ok')
})

test('a fallback that is short of room for hints still changes the document that it has read', (t) => {
  const cluster = ScriptedCluster.formed(4, { hintBytes: 3_000 })
  const increment = (host: SimHost, fields = {}) => {
    const change = checkChange({ increment: { n: 1 }, set: fields })
    const request = { ...FIELDS, change, maxValueBytes: 10_000, returnObject: true }
    const { object } = cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.changeDocument({ ...request, deadlineMs }, done),
    ) as Written
    return JSON.parse(Buffer.from(versionsOf(object).live[0]!.value).toString()).n
  }
  t.is(increment(cluster.hosts[0]!, { text: 'x'.repeat(1_600) }), 1)
  const { preferenceList } = cluster.ask<Explained>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.explain({ ...KEY, deadlineMs }, done),
  ) as Explained
  const fallback = cluster.hosts.find(({ name }) => name === preferenceList[3]!.name)!
  // The owners answer reads, but the fallback hears that none of them will coordinate.
  cluster.filter((message, _from, _to, send) => {
    if (message.type === 'forwardWrite') Object.assign(message, { type: 'forwardOffer' })
    else if (message.type === 'forwardAccept')
      Object.assign(message, { type: 'forwardWriteDone', outcome: NOT_BEGUN })
    else return false
    send()
    return true
  })
  t.is(increment(fallback), 2)
})
