/** The encoding of the membership state, for gossip and the disk. Equal states have equal bytes and digests. */

import { limits } from '../../common/limits.js'
import { asFlag, ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { FIRST, sameRanges, type VersionRange } from '../../formats/version-ranges.js'
import { digestOf } from '../../kernel/index.js'
import { usesAtomicKeys } from '../atomic/floor.js'
import { decodeBuckets, encodeBuckets } from '../buckets/buckets.js'
import { usesGroups } from '../groups/layout.js'
import { usesTransactions } from '../transactions/first-use.js'
import { decodeChange, encodeChange, isPartitionCount, readId } from './change-codec.js'
import type { Change } from './history.js'
import { decodeMoves, encodeMoves } from './moves-codec.js'
import type { ClusterState, MemberFacts } from './state.js'
import { changeOrder, partitionsIn } from './state.js'

/**
 * Format 2 added buckets, 3 moves and the links between changes, 4 the members' supported versions. A state is written
 * in the lowest format from 2 on that can hold it, so that equal states have equal bytes.
 *
 * Format 5 has the fields of 4, and marks a cluster that uses atomic keys. Earlier builds would prune their promises,
 * and cannot start on a directory that has it. Format 6 does the same for groups, whose rows they would not find,
 * and format 7 for transactions, whose holds they would pass.
 */
const VERSION = 7
const WITH_MOVES = 3
const WITH_SPEAKS = 4
const WITH_ATOMIC_KEYS = 5
const WITH_GROUPS = 6
const WITH_TRANSACTIONS = 7
const TEXT_BYTES = 1024
const INCARNATION = /^[0-9a-f]{16}$/

const encodings = new WeakMap<ClusterState, Uint8Array>()

/** The result is cached and shared. Do not modify it. */
export function encodeState(state: ClusterState): Uint8Array {
  return encodings.getOrInsertComputed(state, encoded)
}

function encoded(state: ClusterState): Uint8Array {
  const writer = new ByteWriter(1024)
  const version = versionOf(state)
  const isOld = version < WITH_MOVES
  writer.u8(version)
  writer.text(state.birth.clusterId)
  writer.u8(state.birth.n)
  writer.u32(state.birth.partitions)
  writer.u53(state.birth.bornMs)
  writer.u32(state.changes.length)
  for (const change of state.changes) encodeChange(writer, change, !isOld)
  writer.u32(state.facts.length)
  for (const facts of state.facts) encodeFacts(writer, facts, version >= WITH_SPEAKS)
  encodeBuckets(writer, state.buckets)
  if (isOld) return writer.take()
  writer.u8(state.moves === undefined ? 0 : 1)
  if (state.moves !== undefined) encodeMoves(writer, state.moves)
  return writer.take()
}

function versionOf(state: ClusterState): number {
  const { facts, moves, changes } = state
  if (usesTransactions(state)) return WITH_TRANSACTIONS
  if (usesGroups(state)) return WITH_GROUPS
  if (usesAtomicKeys(state)) return WITH_ATOMIC_KEYS
  if (facts.some(({ speaks }) => speaks !== undefined)) return WITH_SPEAKS
  const isOld = changes.every(
    ({ after, amount, seen }) => after === undefined && amount === undefined && seen === undefined,
  )
  return moves === undefined && isOld ? 2 : WITH_MOVES
}

/** Throws WireError for anything that is not a state in canonical form. */
export function decodeState(bytes: Uint8Array): ClusterState {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version < 1 || version > VERSION) throw new WireError(`membership version ${version} is unknown`)
  const birth = { clusterId: readId(reader), n: reader.u8(), partitions: reader.u32(), bornMs: reader.u53() }
  if (birth.n < 1 || birth.n > limits.replicas) throw new WireError('N is out of range')
  if (!isPartitionCount(birth.partitions))
    throw new WireError('the number of partitions is not a power of two in range')
  const changes: Change[] = []
  for (let left = reader.count(40); left > 0; left--)
    changes.push(decodeChange(reader, version >= WITH_MOVES))
  if (changes.some((change, i) => i > 0 && changeOrder(changes[i - 1]!, change) >= 0))
    throw new WireError('changes are out of order')
  const facts: MemberFacts[] = []
  for (let left = reader.count(40); left > 0; left--) facts.push(decodeFacts(reader, version >= WITH_SPEAKS))
  if (facts.some((one, i) => i > 0 && facts[i - 1]!.id >= one.id))
    throw new WireError('members are out of order')
  // `limits.members` is not checked here: facts include all members that have ever left.
  const buckets = version === 1 ? [] : decodeBuckets(reader)
  const hasMoves = version >= WITH_MOVES && asFlag(reader.u8())
  const moves = hasMoves ? decodeMoves(reader, partitionsIn(birth, changes)) : undefined
  reader.end()
  return { birth, changes, facts, buckets, ...(moves === undefined ? {} : { moves }) }
}

/** `versions`: include the supported versions, which earlier formats lack. */
export function encodeFacts(writer: ByteWriter, facts: MemberFacts, versions: boolean): void {
  writer.text(facts.id)
  writer.text(facts.name)
  writer.text(facts.address)
  writer.text(facts.peerAddress)
  writer.u53(facts.boot)
  writer.u32(facts.revision)
  writer.text(facts.incarnation)
  writer.text(facts.session)
  writer.u8(facts.incomplete ? 1 : 0)
  if (!versions) return
  writer.u8(facts.speaks === undefined ? 0 : 1)
  if (facts.speaks === undefined) return
  for (const { min, max } of [facts.speaks.wire, facts.speaks.storage]) {
    writer.u16(min)
    writer.u16(max)
  }
}

export function decodeFacts(reader: ByteReader, versions: boolean): MemberFacts {
  const facts = {
    id: readId(reader),
    name: reader.text(TEXT_BYTES),
    address: reader.text(TEXT_BYTES),
    peerAddress: reader.text(TEXT_BYTES),
    boot: reader.u53(),
    revision: reader.u32(),
    incarnation: reader.text(64),
    session: reader.text(64),
    incomplete: asFlag(reader.u8()),
  }
  if (!INCARNATION.test(facts.incarnation) || !INCARNATION.test(facts.session))
    throw new WireError('an incarnation and a session have 16 hex digits')
  if (!versions || !asFlag(reader.u8())) return facts
  const speaks = { wire: decodeRange(reader), storage: decodeRange(reader) }
  // Otherwise one state would have two encodings.
  if (sameRanges(speaks, FIRST)) throw new WireError('a member says in words what silence says')
  return { ...facts, speaks }
}

function decodeRange(reader: ByteReader): VersionRange {
  const range = { min: reader.u16(), max: reader.u16() }
  if (range.min > range.max) throw new WireError('an empty range of versions')
  return range
}

/** The 16-byte digest of the whole state that gossip compares. */
export function stateDigest(state: ClusterState): Uint8Array {
  return digestOf(encodeState(state))
}
