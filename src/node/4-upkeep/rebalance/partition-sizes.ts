/**
 * A node takes the partitions that it does not own to be as large as its own. Large groups break that, so the members
 * of a cluster with groups tell each other of their unusually large partitions.
 */
import { limits } from '../../../common/limits.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import { usesGroups } from '../../../protocol/groups/layout.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { LargePartitions, PartitionSize } from '../../../wire/standing.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'

export interface PartitionSizesDeps {
  readonly membership: Membership
  readonly trees: Pick<Trees, 'isReady' | 'rowsOf' | 'bytesOf'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: LargePartitions): void
}

/** By partition. */
export type LargeSizes = ReadonlyMap<number, PartitionSize>

const TELL_EVERY_MS = 2_000
const TELL_EVERY_MS_PER_PEER = 250
/** A partition is large beyond twice the median and this much more. */
const LEAST_BYTES = 256 * 1024

export class PartitionSizes implements Service {
  readonly handlers: MessageHandlers = {
    largePartitions: (from, told) =>
      void this.#told.set(from, { ...told, sizes: told.sizes.slice(0, limits.largePartitions) }),
  }
  readonly #deps: PartitionSizesDeps
  /** By member, with this node. */
  readonly #told = new Map<string, LargePartitions>()
  #tellAtMs = 0

  constructor(deps: PartitionSizesDeps) {
    this.#deps = deps
  }

  get large(): LargeSizes {
    const { ring } = this.#deps.membership
    const sizes = [...this.#told.values()].flatMap((told) =>
      told.partitions === ring.partitions ? told.sizes : [],
    )
    // The largest copy wins.
    return new Map(sizes.sort((one, other) => one.bytes - other.bytes).map((size) => [size.partition, size]))
  }

  /** It may have shrunk unseen, and says nothing then. */
  peerUp(peer: string): void {
    this.#told.delete(peer)
  }

  tick(nowMs: number): void {
    if (nowMs < this.#tellAtMs) return
    const { membership, peers, send } = this.#deps
    const { ring, self, state } = membership
    this.#tellAtMs = nowMs + Math.max(TELL_EVERY_MS, peers.ids.length * TELL_EVERY_MS_PER_PEER)
    if (!usesGroups(state)) return
    for (const member of this.#told.keys()) if (!ring.members.includes(member)) this.#told.delete(member)
    const told = { type: 'largePartitions', id: 0, partitions: ring.partitions, sizes: this.#own() } as const
    if (told.sizes.length === 0 && !this.#told.get(self)?.sizes.length) return
    this.#told.set(self, told)
    for (const peer of peers.ids) send(peer, told)
  }

  #own(): PartitionSize[] {
    const { membership, trees } = this.#deps
    const { ring, self } = membership
    const sizes = [...ring.owners.keys()]
      .filter((partition) => ring.owners[partition]!.includes(self) && trees.isReady(partition))
      .map((partition) => ({ partition, rows: trees.rowsOf(partition), bytes: trees.bytesOf(partition) }))
      .sort((one, other) => other.bytes - one.bytes)
    const medianBytes = sizes[Math.ceil(sizes.length / 2)]?.bytes ?? 0
    return sizes.slice(0, limits.largePartitions).filter(({ bytes }) => bytes > 2 * medianBytes + LEAST_BYTES)
  }
}
