/** The zone of every process that is or was a member. Nodes with the same table have the same zones. */
import type { Change } from './state.js'
import { hostsByProcess } from './table.js'

const KNOWN = new WeakMap<readonly Change[], Zones>()

export class Zones {
  readonly #zones = new Map<string, string>()

  static of(changes: readonly Change[]): Zones {
    const zones = KNOWN.get(changes) ?? new Zones(changes)
    KNOWN.set(changes, zones)
    return zones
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
