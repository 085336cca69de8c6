import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { StartupMembers } from '../../../../src/node/3-cluster/joining/startup-members.js'
import type { Clock } from '../../../../src/ports/clock.js'
import type { Membership } from '../../../../src/protocol/membership/membership.js'

function world(wanted: number | undefined, founders: number) {
  const [clock, ring] = [{ nowMs: 0 }, { hosts: 1 }]
  const ports = { monotonicMs: () => clock.nowMs } as Clock
  return {
    clock,
    ring,
    startupMembers: new StartupMembers(ports, { ring } as unknown as Membership, wanted, founders),
  }
}

test('writes wait for those with whom the cluster began, but not for ever', (t) => {
  const { clock, ring, startupMembers } = world(undefined, 3)
  t.deepEqual([startupMembers.awaitedMembers, startupMembers.isTooSmall], [3, true])
  ring.hosts = 3
  t.false(startupMembers.isTooSmall)
  ring.hosts = 1
  clock.nowMs = limits.awaitFoundersMs
  t.deepEqual([startupMembers.awaitedMembers, startupMembers.isTooSmall], [1, false])
})

test('they wait for as many as the operator wants for as long as it takes', (t) => {
  const { clock, startupMembers } = world(2, 1)
  clock.nowMs = 10 * limits.awaitFoundersMs
  t.deepEqual([startupMembers.awaitedMembers, startupMembers.isTooSmall], [2, true])
})
