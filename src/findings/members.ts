/** A member that uses several cores is told as one process for each: n1, n1/2, n1/3. People mean all of them by n1. */
import { isCoreName, machineName } from '../core-names.js'

interface Process {
  readonly id: string
  readonly name: string
  readonly status: string
}

/** Members by name, each with its processes, itself first. Processes that it has no more are left out. */
export function machinesOf<P extends Process>(processes: readonly P[]): (readonly [P, ...P[]])[] {
  const further = processes.filter(({ name, status }) => isCoreName(name) && status !== 'removed')
  return processes
    .filter(({ name }) => !isCoreName(name))
    .sort((one, other) => (one.name < other.name ? -1 : 1))
    .map((machine) => {
      const own = further.filter(({ name }) => machineName(name) === machine.name)
      return machine.status === 'removed' ? [machine] : [machine, ...own]
    })
}

/** All processes of the member to which this one belongs. */
export function coresOf<P extends Process>(processes: readonly P[], id: string): readonly P[] {
  return machinesOf(processes).find((machine) => machine.some((process) => process.id === id)) ?? []
}

interface Addressed {
  readonly name: string
  readonly address: string
  readonly status: string
}

/** Addresses that several members tell clients: whoever goes to one may reach another member than the one that is meant. */
export function sharedAddresses(
  members: readonly Addressed[],
): readonly { readonly address: string; readonly names: readonly string[] }[] {
  const byAddress = new Map<string, string[]>()
  for (const { name, address, status } of members)
    if (status !== 'removed' && address !== '')
      byAddress.set(address, [...(byAddress.get(address) ?? []), name].sort())
  return [...byAddress]
    .filter(([, names]) => names.length > 1)
    .map(([address, names]) => ({ address, names }))
}

/** "n1", "n1 and n2", "n1, n2 and n3". */
export function named(names: readonly string[]): string {
  return names.length < 2 ? names.join() : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}
