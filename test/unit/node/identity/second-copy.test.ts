/** An operator's change is answered once a second member has it, or with a warning. */
import test from 'ava'
import type { Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import type { SimHost } from '../../../generated/sim/host.js'
import type { Prng } from '../../../generated/sim/prng.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

type Three = readonly [SimHost, SimHost, SimHost]

interface Change {
  make(node: RotundaNode, deadlineMs: number, done: (outcome: Recorded | Failure) => void): void
  isOn(node: RotundaNode): boolean
}

const TOKEN = { hash: 'a'.repeat(64), name: 'shop', madeMs: 1, endsMs: 0, revoked: false, grants: [] }

const CHANGES = {
  'a change of N': {
    make: (node, deadlineMs, done) => node.change({ kind: 'copies', copies: 2, deadlineMs }, done),
    isOn: (node) => node.ring().owners.every((owners) => owners.length === 2) || node.cluster().transfers > 0,
  },
  'a split': {
    make: (node, deadlineMs, done) => node.change({ kind: 'split', partitions: 16, deadlineMs }, done),
    isOn: (node) => node.ring().partitions === 16,
  },
  'a property of a bucket': {
    make: (node, deadlineMs, done) =>
      node.setBucket({ bucket: BUCKET, properties: { r: 1 }, deadlineMs }, done),
    isOn: (node) => node.bucket(BUCKET)?.r === 1,
  },
  'a token': {
    make: (node, deadlineMs, done) => node.changeToken({ kind: 'add', record: TOKEN, deadlineMs }, done),
    isOn: (node) => node.tokenBook.live.length === 1,
  },
} satisfies Record<string, Change>

const SPLIT = CHANGES['a split']

for (const [name, { make, isOn }] of Object.entries<Change>(CHANGES))
  test(`${name} outlives its node's disk and a power cut right after the answer`, (t) => {
    const cluster = ScriptedCluster.formed(3, { durability: 'os' })
    const [n1, ...others] = cluster.hosts as Three
    for (const { disk } of others) disk.slowMs = 100
    const outcome = cluster.ask<Recorded>(n1, make)
    t.like(outcome, { status: 'ok', warning: undefined })
    cluster.kill(cluster.hosts)
    for (const { disk } of others) disk.cutPower({ chance: () => true } as unknown as Prng)
    cluster.start(others)
    cluster.wait(5_000)
    t.true(others.every(({ node }) => isOn(node as RotundaNode)))
  })

const NO_CONFIRMATION: Record<string, (cluster: ScriptedCluster, others: readonly SimHost[]) => void> = {
  'are down': (cluster, others) => cluster.kill(others),
  'stand still': (_, others) => {
    for (const host of others) host.pause()
  },
  'wait for their disks': (_, others) => {
    for (const { disk } of others) disk.slowMs = 10_000
  },
}

for (const [name, spoil] of Object.entries(NO_CONFIRMATION))
  test(`a change is made, with a warning, while the other members ${name}`, (t) => {
    const cluster = ScriptedCluster.formed(3)
    const [n1, ...others] = cluster.hosts as Three
    spoil(cluster, others)
    const outcome = cluster.ask<Recorded>(n1, SPLIT.make)
    t.regex((outcome.status === 'ok' && outcome.warning) || '', /^No other member has confirmed/)
    t.true(SPLIT.isOn(n1.node as RotundaNode))
  })

test('a sole member gives no warning', (t) => {
  const cluster = ScriptedCluster.formed(1)
  t.like(cluster.ask<Recorded>(cluster.hosts[0]!, SPLIT.make), { status: 'ok', warning: undefined })
})
