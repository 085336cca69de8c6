/** The zone of every process that is or was a member. Nodes with the same table have the same zones. */
import type { Change, History } from './history.js'
import { hostsByProcess, tableOf } from './table.js'

const KNOWN = new WeakMap<readonly Change[], Zones>()

export class Zones {
  readonly #zones = new Map<string, string>()

  static of(changes: readonly Change[]): Zones {
    return KNOWN.getOrInsertComputed(changes, () => new Zones(changes))
  }

  private constructor(changes: readonly Change[]) {
    for (const { kind, member, zone } of changes)
      if (kind === 'join' || kind === 'replace' || kind === 'zone') this.#zones.set(member, zone)
    for (const [core, host] of hostsByProcess(changes)) this.#zones.set(core, this.of(host))
  }

  of(node: string): string {
    return this.#zones.get(node) ?? ''
  }

  within(nodes: readonly string[], zone: string): readonly string[] {
    return nodes.filter((node) => this.of(node) === zone)
  }

  /** The owners of which `local` needs a majority: those in the zone, or all if it has none. */
  voters(owners: readonly string[], zone: string): readonly string[] {
    const local = this.within(owners, zone)
    return local.length === 0 ? owners : local
  }

  /** True if the nodes are in more than one zone. */
  span(nodes: readonly string[]): boolean {
    return nodes.some((node) => this.of(node) !== this.of(nodes[0]!))
  }
}

/** True if the latest changes are the joins that began this zone, beside zones that were there before. */
export function isBeingAdded({ birth, changes }: History, zone: string): boolean {
  const isPart = (change: Change) =>
    change.kind === 'cores' || (change.kind === 'join' && change.zone === zone)
  const latest = changes.slice(changes.findLastIndex((change) => !isPart(change)) + 1)
  const isNew = (host: string) => latest.some(({ kind, member }) => kind === 'join' && member === host)
  const { hosts } = tableOf(birth, changes)
  const inside = Zones.of(changes).within(hosts, zone)
  return inside.length > 0 && inside.length < hosts.length && inside.every(isNew)
}
