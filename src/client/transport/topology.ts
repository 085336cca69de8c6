/** Finds the owners of a key in the latest ring that the cluster sent. */
import { ATOMIC_PREFIX } from '../../common/atomic-prefix.js'
import { md5Top32 } from '../../common/encoding/md5.js'
import { encoder } from '../../common/encoding/msgpack.js'
import { groupOfKey, groupOfRange, isGroupedBucket } from '../../common/groups.js'

export interface Member {
  readonly id: string
  readonly name: string
  readonly address: string
  /** True if the address uses TLS. */
  readonly tls?: boolean
  readonly zone?: string
  readonly status: string
  readonly liveness: string
}

export interface TopologyMessage {
  readonly ringDigest: string
  readonly members: readonly Member[]
  readonly partitions: readonly (readonly number[])[]
}

/** Holds every valid bucket and key. Longer ones are cut, and any node refuses them. */
const hashInput = new Uint8Array(2_048)

/** Writes a name into `hashInput`, and returns where it ends. */
function append(name: string | Uint8Array, at: number): number {
  if (typeof name === 'string') return at + encoder.encodeInto(name, hashInput.subarray(at)).written
  const bytes = name.subarray(0, hashInput.length - at)
  hashInput.set(bytes, at)
  return at + bytes.length
}

/** The group of a listing in a grouped bucket, if it is within one. Its owners can answer without a further hop. */
export function groupOfListing(fields: Readonly<Record<string, unknown>>): Uint8Array | undefined {
  const { bucket, prefix, start, end } = fields as Record<string, string | Uint8Array | undefined>
  if (bucket === undefined || !isGroupedBucket(bucket)) return undefined
  const bytes = (bound: typeof prefix) => (typeof bound === 'string' ? encoder.encode(bound) : bound)
  return groupOfRange({ prefix: bytes(prefix), start: bytes(start), end: bytes(end) })
}

export class Topology {
  readonly ringDigest: string
  readonly members: readonly Member[]
  readonly #partitions: readonly (readonly Member[])[]
  /** The right shift that turns the top 32 bits of a hash into a partition number. */
  readonly #shift: number

  constructor({ ringDigest, members, partitions }: TopologyMessage) {
    this.ringDigest = ringDigest
    this.members = members
    this.#partitions = partitions.map((places) => places.flatMap((place) => members[place] ?? []))
    this.#shift = 32 - Math.log2(Math.max(partitions.length, 1))
  }

  /** Undefined in a cluster of one zone. */
  zoneOf(node: string): string | undefined {
    const zone = this.members.find(({ id }) => id === node)?.zone
    return this.members.some((other) => other.zone !== zone) ? zone : undefined
  }

  /** In the order of the preference list. */
  ownersOf(bucket: string | Uint8Array, key: string | Uint8Array, isAtomic = false): readonly Member[] {
    const keyAt = append(bucket, isAtomic ? append(ATOMIC_PREFIX, 1) : 1)
    hashInput[0] = keyAt - 1
    let end = append(key, keyAt)
    if (isGroupedBucket(bucket))
      end = keyAt + (groupOfKey(hashInput.subarray(keyAt, end))?.length ?? end - keyAt)
    // Shifts are taken modulo 32: one partition is number 0.
    const partition = this.#shift === 32 ? 0 : md5Top32(hashInput.subarray(0, end)) >>> this.#shift
    return this.#partitions[partition] ?? []
  }
}
