/** A9: no node's ring has two owners of a key on one host. */
import type { SimHost } from '../host.js'
import type { Violations } from './violation.js'

export function checkDistinctHosts(hosts: readonly SimHost[], violations: Violations): void {
  for (const { name, node, state } of hosts) {
    if (node === undefined || state !== 'up') continue
    const { members, owners } = node.ring()
    const hosts = members.map((member) => member.name.split('/')[0])
    for (const [partition, list] of owners.entries()) {
      const there = list.map((index) => hosts[index])
      if (new Set(there).size < there.length)
        violations.add(
          'A9',
          `${name} has two copies of partition ${partition} on one machine: ${there.join()}`,
        )
    }
  }
}
