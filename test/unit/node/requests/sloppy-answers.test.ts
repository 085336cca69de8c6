/** Which answers are marked as resting on fallbacks, in simulated clusters of five. */
import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import type { Explained } from '../../../../src/node/1-base/api/administration.js'
import type { Found, WriteRequest, Written } from '../../../../src/node/1-base/api/requests.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = { bucket: BUCKET, key: Buffer.from('k') }
const FIELDS = { ...KEY, operation: undefined, returnObject: false, wallMs: 1 }

/** The cluster, and the key's preference list without its first `down` owners. */
function withOwnersDown(down: number) {
  const cluster = ScriptedCluster.formed(5)
  const { preferenceList } = cluster.ask<Explained>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.explain({ ...KEY, deadlineMs }, done),
  ) as Explained
  const hosts = preferenceList.map((one) => cluster.hosts.find(({ name }) => name === one.name)!)
  cluster.kill(hosts.splice(0, down))
  cluster.wait(10_000)
  return { cluster, hosts }
}

function markOf(outcome: Found | Failure): unknown {
  return outcome.status === 'ok' ? outcome.sloppy : outcome.code
}

function write(cluster: ScriptedCluster, host: SimHost, fields: Pick<WriteRequest, 'kind' | 'w'>): unknown {
  const value = Buffer.from(fields.kind === 'put' || fields.kind === 'replace' ? '{}' : '')
  const request = {
    ...FIELDS,
    context: undefined,
    preferred: '',
    value,
    attributes: NO_ATTRIBUTES,
    ...fields,
  }
  const expiry = fields.kind === 'touch' ? { expiryMs: 5_000 } : {}
  return markOf(
    cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...request, ...expiry, deadlineMs }, done),
    ),
  )
}

function marksAt(cluster: ScriptedCluster, host: SimHost): unknown[] {
  const change = { ...FIELDS, change: checkChange({ set: { a: 1 } }), maxValueBytes: 1_000 }
  return [
    markOf(cluster.ask<Found>(host, (node, deadlineMs, done) => node.get({ ...KEY, deadlineMs }, done))),
    ...(['put', 'replace', 'touch', 'delete'] as const).map((kind) => write(cluster, host, { kind })),
    markOf(
      cluster.ask<Written>(host, (node, deadlineMs, done) =>
        node.changeDocument({ ...change, deadlineMs }, done),
      ),
    ),
  ]
}

for (const down of [0, 1, 2, 3])
  test(`with ${down} of 3 owners down, answers are ${down < 2 ? 'not ' : ''}marked at every node`, (t) => {
    const { cluster, hosts } = withOwnersDown(down)
    for (const host of hosts)
      t.deepEqual(marksAt(cluster, host), new Array(6).fill(down < 2 ? undefined : true), host.name)
  })

test('a write that one owner acknowledges is marked only if it read fallbacks first', (t) => {
  const { cluster, hosts } = withOwnersDown(2)
  t.is(write(cluster, hosts[0]!, { kind: 'put', w: 'one' }), undefined)
  t.is(write(cluster, hosts[0]!, { kind: 'replace', w: 'one' }), true)
})
