import test from 'ava'
import { Peers } from '../../../../src/node/2-local/peers/peers.js'
import type { Hello } from '../../../../src/ports/network.js'

test('a peer counts as near if its round trip is not much longer than the shortest', (t) => {
  const peers = new Peers()
  const roundTrips = { a: 1, b: 4, c: 21, d: 22 }
  for (const [nodeId, tookMs] of Object.entries(roundTrips)) {
    peers.connected({ nodeId, clusterId: 'one' } as Hello, 0)
    peers.watch((id, detector) => {
      if (id === nodeId) detector.probed(0, 1_000, 1)
    })
    peers.probeAnswered(nodeId, tookMs)
  }
  t.deepEqual(peers.near(['a', 'b', 'c']), ['a', 'b'])
  t.deepEqual(peers.near(['c', 'd']), ['c', 'd'], 'all of them are far away')
  t.deepEqual(peers.near(['c']), ['c'])
})
