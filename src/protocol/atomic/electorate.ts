/**
 * Who votes on an atomic key. A request names its voters by a digest of the owner lists and of each holder's boot and
 * revision, and a node with another digest does not vote. An owner that loses rows takes a new boot or revision, so
 * its earlier votes cannot be completed to a majority after it was refilled.
 */
import { ByteWriter, type Digest64 } from '../../formats/bytes.js'
import { quorum } from '../coordinator/quorum.js'
import { holdersOf, type Placement } from '../effects.js'
import { type ClusterState, factsOf } from '../membership/state.js'
import { digest64 } from '../membership/table.js'

export interface Electorate {
  readonly digest: Digest64
  /** Every phase needs a majority in each list. There are several while the partition moves. */
  readonly lists: readonly (readonly string[])[]
  /** The nodes of all lists, the first owner first. */
  readonly holders: readonly string[]
  /** The holders that are being refilled. */
  readonly incomplete: readonly string[]
}

export function electorateOf(state: ClusterState, placement: Placement): Electorate {
  const { ring, owners, others = [] } = placement
  const holders = holdersOf(placement)
  const writer = new ByteWriter(8 + 16 * holders.length)
  writer.u32(ring.high)
  writer.u32(ring.low)
  const facts = holders.map((holder) => factsOf(state, holder))
  for (const one of facts) {
    writer.u53(one?.boot ?? 0)
    writer.u53(one?.revision ?? 0)
  }
  const incomplete = holders.filter((_, at) => facts[at]?.incomplete !== false)
  return { digest: digest64(writer.take()), lists: [owners, ...others], holders, incomplete }
}

/** The first list in which too few nodes count; undefined if each has a majority. */
export function shortList(
  { lists }: Electorate,
  counts: (node: string) => boolean,
): readonly string[] | undefined {
  return lists.find((list) => {
    let missing = quorum(list.length)
    for (const node of list) if (counts(node)) missing--
    return missing > 0
  })
}
