/**
 * Partitions that lose their last copy when members are removed or replaced.
 *
 * Such a partition does not block the rebalance: its new owners start empty (moves.ts), and its keys read as missing.
 * The membership state shows this only until the cutover, so the loss is kept in a record of its own. Records merge in
 * any order: the larger share stays, and so does an acknowledgement.
 */
import { asFlag, ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { quorum } from '../coordinator/quorum.js'
import { isPartitionCount, readId } from '../membership/change-codec.js'
import { type ClusterState, factsOf, isAwaited, movesOf, removed } from '../membership/state.js'
import { hostOf } from '../membership/table.js'

export interface Loss {
  /** The member whose removal took the last copies. */
  readonly member: string
  /** The number of lost partitions, out of `of`. */
  readonly partitions: number
  readonly of: number
  readonly acknowledged: boolean
}

/**
 * By partition, the processes that hold all of it: its current owners, and those to which one of these has transferred
 * it. Removed ones are included.
 */
export function copiesOf(state: ClusterState): readonly (readonly string[])[] {
  const { current, transfers } = movesOf(state)
  const copies = current.map(({ list }) => list)
  // Records are sorted by level, so a copy is known before it is passed on.
  for (const { by, transferred } of transfers)
    for (const [partition, list] of transferred)
      if (copies[partition]!.includes(by)) copies[partition] = [...new Set([...copies[partition]!, ...list])]
  const awaited = new Set(state.facts.filter(isAwaited).map(({ id }) => id))
  return awaited.size === 0 ? copies : copies.map((list) => list.filter((id) => !awaited.has(id)))
}

/** The partitions that have no copy in this state, by the member whose removal took the last one. */
export function partitionsWithoutCopy(state: ClusterState): ReadonlyMap<string, readonly number[]> {
  const found = new Map<string, number[]>()
  const gone = new Set(removed(state))
  if (gone.size === 0) return found
  const latestFirst = state.changes
    .flatMap(({ kind, member, replaced }) => (kind === 'remove' ? member : (replaced ?? [])))
    .reverse()
  for (const [partition, copies] of copiesOf(state).entries()) {
    if (!copies.every((id) => gone.has(id))) continue
    const last = latestFirst.find((member) => copies.some((id) => hostOf(state, id) === member))
    if (last === undefined) continue
    found.getOrInsert(last, []).push(partition)
  }
  return found
}

/** The partitions that have a copy left, but whose removed owners could have been the quorum of a write. */
export function partitionsWithRemovedMajority(state: ClusterState): readonly number[] {
  const gone = new Set(removed(state))
  if (gone.size === 0) return []
  const copies = copiesOf(state)
  const { current, transfers } = movesOf(state)
  return current.flatMap(({ list }, partition) => {
    const hasPassedOn = (id: string) =>
      transfers.some(
        ({ by, transferred }) => by === id && transferred.get(partition)?.some((to) => !gone.has(to)),
      )
    const lost = list.filter((id) => gone.has(id) && !hasPassedOn(id))
    return lost.length >= quorum(list.length) && copies[partition]!.some((id) => !gone.has(id))
      ? partition
      : []
  })
}

export interface LossForecast {
  /** Partitions of which the members have the last copy. */
  readonly lost: number
  /** Partitions whose other copies are all on members that cannot be reached or are being refilled. */
  readonly atRisk: number
  /** The ids of those members. */
  readonly atRiskOn: readonly string[]
}

/** What removing or replacing `members` would cost. `isThere`: whether a process can be reached. */
export function forecastLoss(
  state: ClusterState,
  members: readonly string[],
  isThere: (id: string) => boolean,
): LossForecast {
  const gone = new Set(removed(state))
  const isSafe = (id: string) => isThere(id) && factsOf(state, id)?.incomplete !== true
  const atRiskOn = new Set<string>()
  let [lost, atRisk] = [0, 0]
  for (const all of copiesOf(state)) {
    const copies = all.filter((id) => !gone.has(id))
    const others = copies.filter((id) => !members.includes(hostOf(state, id)))
    if (others.length === copies.length || others.some(isSafe)) continue
    if (others.length === 0) lost++
    else atRisk++
    for (const id of others) atRiskOn.add(hostOf(state, id))
  }
  return { lost, atRisk, atRiskOn: [...atRiskOn] }
}

/** Merges two records of one member. Returns `known` itself if `heard` adds nothing. */
export function mergeLoss(known: Loss, heard: Loss): Loss {
  const isLarger = (heard.partitions / heard.of - known.partitions / known.of || heard.of - known.of) > 0
  const acknowledged = known.acknowledged || heard.acknowledged
  if (!isLarger && acknowledged === known.acknowledged) return known
  return { ...(isLarger ? heard : known), acknowledged }
}

const VERSION = 1
/** An id with its length, two counts and a flag. */
const LOSS_BYTES = 2 + 32 + 4 + 4 + 1

/** For the disk and for peers. */
export function encodeLosses(losses: readonly Loss[]): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(VERSION)
  writer.u32(losses.length)
  for (const { member, partitions, of, acknowledged } of losses) {
    writer.text(member)
    writer.u32(partitions)
    writer.u32(of)
    writer.u8(acknowledged ? 1 : 0)
  }
  return writer.take()
}

/** Throws WireError for any invalid input. */
export function decodeLosses(bytes: Uint8Array): readonly Loss[] {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('the version of the losses is unknown')
  const losses = Array.from({ length: reader.count(LOSS_BYTES) }, () => {
    const [member, partitions, of] = [readId(reader), reader.u32(), reader.u32()]
    if (!isPartitionCount(of) || partitions < 1 || partitions > of)
      throw new WireError(`a loss says ${partitions} of ${of} partitions`)
    return { member, partitions, of, acknowledged: asFlag(reader.u8()) }
  })
  reader.end()
  return losses
}
