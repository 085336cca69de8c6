/** Writes of a document through two owners that get none of each other's, beside an index of several fields. */
import { hash } from 'node:crypto'
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Failure, Listed, Written } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { queryOf } from '../../../../src/server/indexes.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const FIELD = '.a,.b'
const TIMEOUT_MS = 2_000
const NOTHING = Buffer.of()

type Edit = Change | 'delete'

function formed(options: Partial<NodeOptions> = {}) {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 600_000, ...options })
  const [left, shared, right] = cluster.hosts as [SimHost, SimHost, SimHost]
  const common = (host: SimHost) => ({
    ...{ bucket: BUCKET, key: Buffer.from('k'), operation: undefined, preferred: '', returnObject: false },
    ...{ wallMs: host.timeMs(), deadlineMs: host.clock.monotonicMs() + TIMEOUT_MS },
  })
  const answers: (Written | Failure)[] = []
  const change = (host: SimHost, change: Edit) =>
    host.process!.enter('request', () => {
      const [request, done] = [common(host), (answer: Written | Failure) => void answers.push(answer)]
      // A repeated update is not forwarded to the first owner.
      const ageMs = change !== 'delete' && change.update ? 1 : undefined
      if (change !== 'delete')
        host.node!.changeDocument({ ...request, change, ageMs, maxValueBytes: limits.valueBytes }, done)
      else
        host.node!.write(
          { ...request, kind: change, context: undefined, value: NOTHING, attributes: NOTHING },
          done,
        )
    })
  const create = (field = FIELD) => {
    cluster.ask<Recorded>(shared, (node, deadlineMs, done) =>
      node.changeIndex({ bucket: BUCKET, field, kind: 'create', deadlineMs }, done),
    )
    cluster.wait(3_000)
  }
  /** Both have read before either arrives. `reaches` tells whether the shared owner gets a later round. */
  const meet = (ofLeft: Edit, ofRight: Edit, reaches = true) => {
    change(left, { set: { a: 0, b: 0 } })
    cluster.wait(200)
    answers.length = 0
    const held: (() => void)[] = []
    cluster.filter((message, from, to, send) => {
      // No repair helps.
      if (message.type.startsWith('segment') || (message.type === 'replicaWrite' && message.id === 0))
        return true
      if (message.type !== 'replicaWrite' || from === shared) return false
      if (to !== shared) return true
      return held.length < 2 ? held.push(send) > 0 : !reaches
    })
    change(left, ofLeft)
    change(right, ofRight)
    cluster.until('sent', () => held.length === 2, 500)
    for (const send of held) send()
    cluster.until('answered', () => answers.length === 2, 0.75 * TIMEOUT_MS)
    return answers.map(({ status }) => status)
  }
  /** Asks the two that did not meet. */
  const query = (equals: number[]) => {
    cluster.kill([shared])
    const asked = (name: string) => ({ index: FIELD, equals: JSON.stringify(equals) })[name]
    const request = { bucket: BUCKET, prefix: NOTHING, after: undefined, limit: 10 }
    const page = cluster.ask<Listed>(left, (node, deadlineMs, done) =>
      node.list({ ...request, query: queryOf(asked, request), deadlineMs }, done),
    )
    return page.status === 'ok' ? page.keys.map((key) => Buffer.from(key)).join() : page.code
  }
  const count = (name: 'merges_written_total' | 'merges_unfinished_total') =>
    cluster.hosts.reduce((sum, { node }) => sum + (new Map(node?.measurements()).get(name) ?? 0), 0)
  return { cluster, change, create, meet, query, count }
}

for (const durability of ['fsync', 'buffered'] as const)
  test(`a query finds concurrent changes of two fields without the owner that they share, with ${durability}`, (t) => {
    const { create, meet, query, count } = formed({ durability })
    create()
    t.deepEqual(meet({ set: { a: 1 } }, { increment: { b: 2 } }), ['ok', 'ok'])
    t.not(count('merges_written_total'), 0)
    t.is(query([1, 2]), 'k')
  })

test('a query finds an exact update that has met a change', (t) => {
  const { create, meet, query } = formed()
  create()
  const update = { from: { b: 0 }, to: { b: 2 }, digest: hash('md5', '{"a":0,"b":0}') }
  t.deepEqual(meet({ set: { a: 1 } }, { update }), ['ok', 'ok'])
  t.is(query([1, 2]), 'k')
})

test('a query finds what a delete leaves of a concurrent change, whichever arrives first', (t) => {
  const edits: [Edit, Edit] = [{ set: { a: 1 } }, 'delete']
  for (const [one, other] of [edits, edits.toReversed()]) {
    const { create, meet, query } = formed()
    create()
    t.deepEqual(meet(one!, other!), ['ok', 'ok'])
    t.deepEqual([query([1]), query([1, 0])], ['k', ''])
  }
})

test('a query finds changes that have met before the index was created', (t) => {
  const { create, meet, query } = formed()
  meet({ set: { a: 1 } }, { set: { b: 2 } })
  create()
  t.is(query([1, 2]), 'k')
})

test('a change succeeds in time although its merge reaches no majority', (t) => {
  const { create, meet, count } = formed()
  create()
  t.deepEqual(meet({ set: { a: 1 } }, { set: { b: 2 } }, false), ['ok', 'ok'])
  t.is(count('merges_unfinished_total'), 1)
})

test('changes cost no further round beside an index of one field, or if they follow each other', (t) => {
  const { cluster, change, create, meet, count } = formed()
  create('a')
  meet({ set: { a: 1 } }, { set: { b: 2 } })
  cluster.filter()
  change(cluster.hosts[1]!, { set: { a: 2 } })
  cluster.wait(100)
  create()
  for (const host of cluster.hosts) {
    change(host, { increment: { b: 1 } })
    cluster.wait(100)
  }
  t.is(count('merges_written_total'), 0)
})
