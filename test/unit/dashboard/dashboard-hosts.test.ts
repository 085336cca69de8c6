/** The dashboard groups a member's processes by host. */
import test from 'ava'
import type { ClusterJson, RingJson } from '../../../src/common/status/cluster-json.js'
import { groupByHost } from '../../../src/dashboard/hosts.js'

const process = (name: string, liveness = 'up') => ({
  id: `id of ${name}`,
  name,
  address: '',
  tls: false,
  liveness,
  status: 'member',
})

function seen(members: readonly ReturnType<typeof process>[]): readonly [ClusterJson, RingJson] {
  const cluster = { self: members[0]!.id, members, n: 2 } as unknown as ClusterJson
  const owners = members.map((_, index) => [index, (index + 2) % members.length])
  return [cluster, { members, partitions: owners, q: members.length, n: 2, ringDigest: '', hashRule: {} }]
}

test('a member owns what its processes own, and goes by its own name', (t) => {
  const { cluster, ring } = groupByHost(...seen(['b', 'b/2', 'a', 'a/2'].map((name) => process(name))))
  t.deepEqual(
    cluster.members.map(({ name, unhealthyProcess }) => [name, unhealthyProcess]),
    [
      ['a', undefined],
      ['b', undefined],
    ],
  )
  t.deepEqual(
    ring.members.map(({ name }) => name),
    ['b', 'a'],
  )
  t.deepEqual(ring.partitions, [
    [0, 1],
    [0, 1],
    [1, 0],
    [1, 0],
  ])
})

test('a process that is away is named beside its member, also when it was the one that was asked', (t) => {
  const [asked, ring] = seen([process('a/2', 'self'), process('a'), process('b'), process('b/2', 'down')])
  const { cluster } = groupByHost(asked, ring)
  t.is(cluster.self, 'id of a')
  t.deepEqual(
    cluster.members.map(({ unhealthyProcess }) => unhealthyProcess?.name),
    [undefined, 'b/2'],
  )
})

test('members of one process each stay as they are', (t) => {
  const [cluster, ring] = seen([process('a'), process('b'), process('c')])
  const hosts = groupByHost(cluster, ring)
  t.is(hosts.cluster, cluster)
  t.is(hosts.ring, ring)
})

test('the refill of one process counts as its part of the member', (t) => {
  const refill = { done: 0.5, bytesPerSecond: 9, secondsLeft: 7 }
  const refilled = { ...process('a/2'), incomplete: true, refill }
  const { cluster } = groupByHost(...seen([process('a'), refilled]))
  t.deepEqual(cluster.members[0]!.refill, { ...refill, done: 0.75 })
})

test('the refill of the first process is not shown as that of the member', (t) => {
  const refill = { done: 0.9, bytesPerSecond: 9, secondsLeft: 7 }
  const silent = { ...process('a/2'), incomplete: true }
  const first = { ...process('a'), incomplete: true, refill }
  const { cluster } = groupByHost(...seen([first, silent]))
  t.is(cluster.members[0]!.refill, undefined)
})
