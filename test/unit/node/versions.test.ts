/** Versions that nodes speak: what two have in common, what all use, and what facts and records say of them. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { WireError } from '../../../src/formats/bytes.js'
import { FIRST, type SupportedVersions } from '../../../src/formats/version-ranges.js'
import { decodeIdentity, encodeIdentity } from '../../../src/node/1-base/records.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import type { ClusterState, MemberFacts } from '../../../src/protocol/membership/state.js'
import { mergeStates } from '../../../src/protocol/membership/state.js'
import { decodeState, encodeState } from '../../../src/protocol/membership/state-codec.js'
import {
  asFacts,
  isIncompatibleNode,
  readableByAll,
  versionsInUse,
} from '../../../src/protocol/membership/versions.js'
import { highestCommon, mismatch, SPEAKS } from '../../../src/wire/versions.js'
import type { SimHost } from '../../generated/sim/host.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

type Three = [SimHost, SimHost, SimHost]

function speaks(
  wire: readonly [number, number],
  storage: readonly [number, number] = [1, 1],
): SupportedVersions {
  return { wire: { min: wire[0], max: wire[1] }, storage: { min: storage[0], max: storage[1] } }
}

const ids = ['1', '2', '3'].map((digit) => digit.repeat(32))

/** A cluster of as many members as there are ranges; undefined: the member's facts do not say. */
function stateOf(ranges: readonly (SupportedVersions | undefined)[]): ClusterState {
  const members = ids.slice(0, ranges.length)
  return {
    birth: { clusterId: 'c'.repeat(32), n: 3, partitions: 8, bornMs: 1 },
    changes: members.map((member, at) => ({
      ...{ stamp: at + 1, author: ids[0]!, kind: 'join', member, weight: 1, zone: '', atMs: 1 },
      after: [],
    })),
    facts: members.map((id, at): MemberFacts => {
      const told = ranges[at]
      return {
        ...{ id, name: `n${at + 1}`, address: 'a:1', peerAddress: 'a:2', boot: 1, revision: 0 },
        ...{ incarnation: '0'.repeat(16), session: '1'.repeat(16), incomplete: false },
        ...(told === undefined ? {} : { speaks: told }),
      }
    }),
    buckets: [],
  }
}

test('negotiation gives the highest common version, or an explanation if there is none', (t) => {
  t.is(highestCommon({ min: 1, max: 4 }, { min: 2, max: 3 }), 3)
  t.is(highestCommon({ min: 1, max: 1 }, { min: 2, max: 3 }), undefined)
  const n1 = { name: 'n1', build: '', speaks: speaks([1, 2], [2, 2]) }
  const n2 = { name: 'n2', build: '0.9', speaks: speaks([2, 3], [1, 1]) }
  t.is(mismatch(n1, { ...n2, speaks: speaks([2, 3], [1, 2]) }), undefined)
  t.is(mismatch(n1, n2), 'n1 speaks storage version 2 and n2 (Rotunda 0.9) 1: n1 is too new for n2')
  t.is(mismatch(n2, n1), 'n2 (Rotunda 0.9) speaks storage version 1 and n1 2: n2 is too old for n1')
})

test('the wire version in use is the highest that all members speak, counting those that announce none, and can fall', (t) => {
  const own = speaks([1, 3])
  const both = versionsInUse(stateOf([own, speaks([1, 2])]), own)
  t.is(both.wire, 2)
  t.is(versionsInUse(stateOf([own, speaks([2, 3]), undefined]), own, both).wire, 2)
})

test('a member that last ran an unsupported release does not lower the wire version', (t) => {
  t.is(versionsInUse(stateOf([SPEAKS, speaks([2, 15]), undefined]), SPEAKS).wire, SPEAKS.wire.min)
})

const OLD = { build: '0.5.0', speaks: speaks([2, 15]) }
const WAY_FORWARD =
  'runs Rotunda 0.5.0, and this release links with 0.11.0 or later. Upgrade every member to 0.11.0 first, or stop all members and start them with this release'

test('a node ends its start if one running member has an unsupported release, and that release starts again', (t) => {
  const cluster = ScriptedCluster.formed(3, OLD)
  const [n1, n2, n3] = cluster.hosts as Three
  cluster.write(n1, 'put', 'k')
  cluster.kill([n1, n3])
  cluster.options = {}
  cluster.start([n1])
  cluster.wait(3_000)
  t.deepEqual(
    cluster.ended.map(({ message }) => message),
    [
      `n2 ${WAY_FORWARD}. This node has stopped before it served a request, so its last release can start on the same directory.`,
    ],
  )
  cluster.options = OLD
  cluster.start([n1, n3])
  cluster.settle()
  t.like(n2.node!.cluster().versions, { wire: 15 })
})

test('after all members were stopped, a node serves alone, and goes on when an unsupported one returns', (t) => {
  const cluster = ScriptedCluster.formed(3, OLD)
  const [n1, n2, n3] = cluster.hosts as Three
  cluster.kill(cluster.hosts)
  cluster.options = {}
  for (const host of [n1, n2]) {
    cluster.start([host])
    cluster.wait(7_000)
  }
  cluster.options = OLD
  cluster.start([n3])
  cluster.wait(3_000)
  t.deepEqual(
    cluster.hosts.map(({ node }) => node?.cluster().versions.wire),
    [SPEAKS.wire.min, SPEAKS.wire.min, undefined],
  )
  t.like(n1.node!.cluster().refused, [{ name: 'n3', reason: `n3 ${WAY_FORWARD}` }])
  cluster.write(n1, 'put', 'k', 'quorum')
})

for (const [cutMs, ending] of [
  [4_000, /stopped before it served a request/],
  [7_000, /may have taken writes .* do not go back with it\.$/],
] as const)
  test(`a node that reaches its unsupported members only after ${cutMs} ms says whether it has served`, (t) => {
    const cluster = ScriptedCluster.formed(3, OLD)
    const [n1, ...others] = cluster.hosts as Three
    cluster.kill([n1])
    cluster.options = {}
    cluster.cut([n1], others)
    cluster.start([n1])
    cluster.wait(cutMs)
    t.is(cluster.has(n1, 'k', 1), cutMs > limits.hearUnsupportedMs ? false : 'NOT_READY')
    cluster.cut([n1], others, false)
    cluster.until('ended', () => cluster.ended.length > 0)
    t.regex(cluster.ended[0]!.message, ending)
  })

test('two nodes use the highest wire version of both, and a cluster that of all', (t) => {
  const next = { speaks: speaks([SPEAKS.wire.min, SPEAKS.wire.max + 1]) }
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  const upgrade = (hosts: readonly SimHost[]) => {
    cluster.kill(hosts)
    cluster.options = next
    cluster.start(hosts)
    cluster.settle()
    cluster.wait(2_000)
    const { versions } = (n1.node as RotundaNode).supervisor.running!.parts.membershipService
    const wires = [versions.inUse.wire, ...[n2, n3].map(({ node }) => versions.wireWith(node!.nodeId))]
    return wires.map((wire) => wire - SPEAKS.wire.max)
  }
  t.deepEqual(upgrade([n1, n2]), [0, 1, 0])
  t.deepEqual(upgrade([n3]), [1, 1, 1])
})

test('a replacement that has not joined yet does not hold the version back', (t) => {
  const own = speaks([1, 3], [2, 2])
  const { facts, ...rest } = stateOf([own, own, undefined])
  const waiting = { ...rest, facts: facts.map((one, at) => (at === 2 ? { ...one, boot: 0 } : one)) }
  t.deepEqual(versionsInUse(waiting, own), { wire: 3, storage: 2 })
  t.is(readableByAll(waiting, own), 2)
  t.deepEqual(versionsInUse({ ...rest, facts }, own), { wire: 2, storage: 1 }, 'once it is there it does')
})

test('the storage version in use is what all have recorded, and never falls', (t) => {
  const own = speaks([1, 1], [2, 3])
  t.is(versionsInUse(stateOf([own, speaks([1, 1], [1, 3])]), own).storage, 1)
  const all = versionsInUse(stateOf([own, speaks([1, 1], [2, 3])]), own)
  t.is(all.storage, 2)
  t.is(versionsInUse(stateOf([own, undefined]), own, all).storage, 2)
  t.is(readableByAll(stateOf([own, speaks([1, 1], [1, 3])]), own), 3)
  t.is(readableByAll(stateOf([own, undefined]), own), 1)
})

test('a node that most others refuse counts as the incompatible one, unless a peer has accepted it', (t) => {
  t.true(isIncompatibleNode(2, 2, false))
  t.false(isIncompatibleNode(2, 2, true))
  t.false(isIncompatibleNode(2, 1, false))
  t.true(isIncompatibleNode(1, 1, false))
  t.false(isIncompatibleNode(0, 0, false))
})

test('facts without new fields keep their old encoding, and new fields survive encoding and merging', (t) => {
  t.deepEqual(asFacts(speaks([1, 2], [1, 2]), 2), { speaks: speaks([1, 2], [2, 2]) })
  const silent = stateOf([undefined, undefined])
  t.is(encodeState(silent)[0], 3)
  const telling = stateOf([speaks([1, 2], [2, 4]), undefined])
  const bytes = encodeState(telling)
  t.is(bytes[0], 4)
  t.deepEqual(decodeState(bytes), telling)
  t.deepEqual(mergeStates(silent, telling), mergeStates(telling, silent))
  for (let length = 0; length < bytes.length; length++)
    t.throws(() => decodeState(bytes.subarray(0, length)), { instanceOf: WireError })
  const redundant = encodeState({
    ...telling,
    facts: telling.facts.map((one) => ({ ...one, speaks: FIRST })),
  })
  t.throws(() => decodeState(redundant), { message: /what silence says/ })
})

test('the identity record holds the storage version of the directory, and keeps its old encoding for the first', (t) => {
  const identity = { nodeId: ids[0]!, name: 'n1', bootBase: 3, storage: 1 }
  t.is(encodeIdentity(identity)[0], 1)
  t.deepEqual(decodeIdentity(encodeIdentity(identity)), identity)
  const later = { ...identity, storage: 7 }
  t.is(encodeIdentity(later)[0], 2)
  t.deepEqual(decodeIdentity(encodeIdentity(later)), later)
})
