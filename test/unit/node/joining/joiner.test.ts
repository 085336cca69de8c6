/** The addresses that a joining node dials, and the status that it reports. */
import test from 'ava'
import { Joiner } from '../../../../src/node/3-cluster/joining/joiner.js'
import type { Hello, Network } from '../../../../src/ports/network.js'

const OURS = 'c'.repeat(32)

function joinerOf(addresses: readonly string[], knownIn?: string) {
  const [dialled, asked]: [string[], string[]] = [[], []]
  const network = {
    dial: (address: string) => dialled.push(address),
    undial() {},
    drop: (peer: string) => joiner.peerDown(peer),
    send: (peer: string) => asked.push(peer) && 'sent',
  } as unknown as Network
  const request = {
    ...{ nodeId: 'a'.repeat(32), name: 'a', address: 'a:1', peerAddress: 'a:2', zone: '', weight: 1 },
    ...{ boot: 1, incarnation: '', place: undefined },
  }
  const joiner: Joiner = new Joiner({
    ...{ network, request, addresses, knownIn, unfit: undefined, hearMs: 0 },
    awaitCallersMs: 0,
    random: { below: () => 0, bytes: () => new Uint8Array() },
    log: { debug() {}, info() {}, warn() {}, error() {} },
    begin() {},
    accepted() {},
    refused: () => {},
  })
  return { joiner, dialled, asked }
}

function callOf(peerAddress: string, clusterId: string): Hello {
  return {
    ...{ nodeId: 'b'.repeat(32), clusterId, name: 'b', peerAddress, boot: 1, incarnation: '', build: '' },
    ...{ wireMin: 2, wireMax: 2, storageMin: 1, storageMax: 1 },
  }
}

test('one that gave a cluster up goes to any member that calls it, should the first have died meanwhile', (t) => {
  const { joiner, dialled } = joinerOf(['b:2'], OURS)
  t.regex(joiner.waitsFor, /is switching to the cluster that knows it as a member/)
  joiner.sought(callOf('c:2', OURS))
  joiner.sought(callOf('c:2', OURS))
  joiner.sought(callOf('d:2', 'd'.repeat(32)))
  t.deepEqual(dialled, ['b:2', 'c:2'])
})

test('one with the list of all goes to whoever knows it, and one that is told whom to join only there', (t) => {
  const listed = joinerOf(['a:2', 'b:2'])
  listed.joiner.sought(callOf('c:2', OURS))
  t.deepEqual(listed.dialled, ['b:2', 'c:2'])
  const told = joinerOf(['b:2'])
  told.joiner.sought(callOf('c:2', OURS))
  t.deepEqual(told.dialled, ['b:2'])
})

test('a node joins through a member of its list, not through a copy of the cluster that calls it', (t) => {
  const [copy, member] = [{ ...callOf('copy:2', OURS), nodeId: 'd'.repeat(32) }, callOf('b:2', OURS)]
  const { joiner, asked } = joinerOf(['b:2'])
  joiner.peerUp(copy.nodeId, copy)
  joiner.dialFailed('b:2', 'unreachable', 'no route')
  joiner.tick(0)
  t.deepEqual(asked, [])
  t.regex(joiner.waitsFor, /waits for b:2.*no route/)
  joiner.peerUp(member.nodeId, member)
  joiner.dialReached('b:2', member.nodeId)
  joiner.tick(1)
  t.deepEqual(asked, [member.nodeId])
  t.regex(joiner.waitsFor, /waits to be let into the cluster/)
})

test('a copy that calls under the id of a listed member is not taken for that member', (t) => {
  const [copy, member] = [callOf('copy:2', OURS), callOf('b:2', OURS)]
  const { joiner, asked } = joinerOf(['b:2'])
  joiner.dialAnswered(member)
  joiner.peerUp(copy.nodeId, copy)
  joiner.dialReached('b:2', copy.nodeId)
  joiner.tick(0)
  t.deepEqual(asked, [])
  joiner.peerDown(copy.nodeId)
  joiner.peerUp(member.nodeId, member)
  joiner.dialReached('b:2', member.nodeId)
  joiner.tick(1)
  t.deepEqual(asked, [member.nodeId])
})

test('a node joins although two members named different members in their first handshakes', (t) => {
  const { joiner, dialled, asked } = joinerOf(['b:2', 'c:2'])
  const view = { boot: 0, session: '', claim: 'none', isApart: false } as const
  const meet = (name: string, members: string) => {
    const hello = { ...callOf(`${name}:2`, OURS), nodeId: name.repeat(32), name, view }
    joiner.peerUp(hello.nodeId, { ...hello, summary: { members, keys: 0 } })
    joiner.dialReached(hello.peerAddress, hello.nodeId)
  }
  meet('b', 'b, c')
  meet('c', 'b, c, d')
  joiner.tick(0)
  t.regex(joiner.waitsFor, /leads to 2 clusters/)
  t.deepEqual(dialled, ['b:2', 'c:2', 'b:2', 'c:2'])
  meet('b', 'b')
  meet('c', 'c, d')
  joiner.tick(1)
  t.deepEqual(asked, [], 'these are the sides of a split')
  joiner.tick(1_000)
  meet('b', 'b, c, d')
  meet('c', 'b, c, d')
  joiner.tick(1_001)
  t.is(asked.length, 1)
})
