import test from 'ava'
import { limits } from '../../src/limits.js'
import { Company } from '../../src/node/membership/keeper.js'
import type { Clock } from '../../src/ports/clock.js'
import type { Membership } from '../../src/protocol/membership/membership.js'

function world(wanted: number | undefined, begunWith: number) {
  const [clock, ring] = [{ nowMs: 0 }, { hosts: 1 }]
  const ports = { monotonicMs: () => clock.nowMs } as Clock
  return { clock, ring, company: new Company(ports, { ring } as unknown as Membership, wanted, begunWith) }
}

test('writes wait for those with whom the cluster began, but not for ever', (t) => {
  const { clock, ring, company } = world(undefined, 3)
  t.deepEqual([company.awaitedMembers, company.isTooSmall], [3, true])
  ring.hosts = 3
  t.false(company.isTooSmall)
  ring.hosts = 1
  clock.nowMs = limits.companyMs
  t.deepEqual([company.awaitedMembers, company.isTooSmall], [1, false])
})

test('they wait for as many as the operator wants for as long as it takes', (t) => {
  const { clock, company } = world(2, 1)
  clock.nowMs = 10 * limits.companyMs
  t.deepEqual([company.awaitedMembers, company.isTooSmall], [2, true])
})
