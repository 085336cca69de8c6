/**
 * What a membership change, and each record of the resulting rebalance, costs
 * one node outside the kernel. It measures wall time, so the host must be idle. The first change includes compilation.
 */

import type { Change } from '../../../src/protocol/membership/history.js'
import { Membership, type MembershipEffect } from '../../../src/protocol/membership/membership.js'
import { nextTransferStep, withTransferRecord } from '../../../src/protocol/membership/moves.js'
import {
  type Act,
  type ClusterState,
  clusterAct,
  type MemberFacts,
  movesOf,
  nextChange,
  removed,
  withChange,
  withMoves,
} from '../../../src/protocol/membership/state.js'
import { tableOf } from '../../../src/protocol/membership/table.js'
import { PartitionTransfer } from '../../../src/protocol/transfer/partition-transfer.js'
import * as option from '../../support/harness/options.js'
import { options } from '../../support/harness/run.js'

const given = options({
  members: option.whole(300, 'members', 4),
  partitions: option.whole(16_384, 'a power of two'),
  copies: option.whole(3, 'N'),
})
const MEMBERS = given.members
const SELF = 1

function id(number: number): string {
  return number.toString(16).padStart(32, '0')
}

function facts(number: number): MemberFacts {
  const short = id(number).slice(16)
  const speaks = { wire: { min: 1, max: 2 }, storage: { min: 1, max: 3 } }
  const addresses = { address: `host:${number}`, peerAddress: `host:1${number}` }
  const start = { boot: 1, revision: 1, incarnation: short, session: short, incomplete: false, speaks }
  return { id: id(number), name: `n${number}`, ...addresses, ...start }
}

/** A cluster with no pending transfers. */
function balancedState(): ClusterState {
  const numbers = Array.from({ length: MEMBERS }, (_, i) => i + 1)
  const changes: Change[] = numbers.map((stamp) => ({
    ...{
      stamp,
      author: id(SELF),
      kind: 'join',
      member: id(stamp),
      weight: 1,
      zone: `z${stamp % 3}`,
      atMs: 1,
    },
    after: stamp === 1 ? [] : [{ stamp: stamp - 1, author: id(SELF) }],
  }))
  const birth = {
    clusterId: 'f'.repeat(32),
    n: given.copies,
    partitions: given.partitions,
    bornMs: 1,
  }
  return { birth, changes, facts: numbers.map(facts), buckets: [] }
}

class Node {
  readonly membership: Membership
  readonly #partitionTransfer = new PartitionTransfer(id(SELF), () => 1)

  constructor(state: ClusterState) {
    this.membership = new Membership(state, facts(SELF))
  }

  /** Processes a state as a node does, without disk and network: merge, encode, adopt, notify, plan. */
  take(state: ClusterState): void {
    const { membership } = this
    const out: MembershipEffect[] = []
    if (!membership.offer(state, out)) return
    const adopted: MembershipEffect[] = []
    membership.persisted(adopted)
    for (const effect of adopted) if (effect.kind === 'spread') effect.news()
    this.#partitionTransfer.plan(membership.ring, membership.state.moves?.transfers ?? [])
  }

  change(act: Act): void {
    const { state } = this.membership
    this.take(withChange(state, nextChange(state, id(SELF), act, 1)))
  }

  /** Makes a member's pending records. False if there are none. */
  record(member: string): boolean {
    const { state, ring } = this.membership
    const transferred = new Map<number, readonly string[]>()
    const cutoverAcked = new Set<number>()
    for (const [partition, lists] of ring.moving) {
      const due = nextTransferStep(member, partition, lists, state.moves?.transfers ?? [])
      if (due === 'transfer') transferred.set(partition, lists.pending.at(-1)!.list)
      if (due === 'ackCutover') cutoverAcked.add(partition)
    }
    if (transferred.size + cutoverAcked.size === 0) return false
    const { level, name: table } = ring.table
    const version = { level, table, gone: removed(state) }
    this.take(
      withMoves(state, withTransferRecord(movesOf(state), member, version, transferred, cutoverAcked)),
    )
    return true
  }
}

function took(work: () => void): number {
  const beganMs = performance.now()
  work()
  return performance.now() - beganMs
}

const state = balancedState()
tableOf(state.birth, state.changes)
const node = new Node(state)
const acts: Act[] = [
  { kind: 'weight', member: id(7), weight: 2, zone: '' },
  { kind: 'join', member: id(MEMBERS + 1), weight: 1, zone: 'z1' },
  { kind: 'leave', member: id(9), weight: 1, zone: '' },
  { kind: 'zone', member: id(8), weight: 1, zone: 'z0' },
]
for (const act of acts) {
  const changeMs = took(() => node.change(act))
  const moving = node.membership.ring.moving.size
  const records: number[] = []
  for (let round = 0; round < 2; round++)
    for (const member of node.membership.ring.members) {
      let hasRecorded = false
      const ms = took(() => {
        hasRecorded = node.record(member)
      })
      if (hasRecorded) records.push(ms)
    }
  const mean = records.reduce((sum, ms) => sum + ms, 0) / Math.max(1, records.length)
  const bytes = node.membership.encoded.length
  process.stdout.write(
    `${act.kind}: ${changeMs.toFixed(0)} ms; ${moving} partitions move; ${records.length} records of ${mean.toFixed(1)} ms, ` +
      `the longest ${Math.max(0, ...records).toFixed(0)} ms; left to move ${node.membership.ring.moving.size}; a state has ${bytes} bytes\n`,
  )
}

// These move nearly all partitions or none. Recording the moves would take minutes.
const wholes: Act[] = [clusterAct('copies', given.copies + 1), clusterAct('split', 2 * given.partitions)]
for (const act of wholes) {
  const other = new Node(state)
  const changeMs = took(() => other.change(act))
  process.stdout.write(
    `${act.kind}: ${changeMs.toFixed(0)} ms; ${other.membership.ring.moving.size} partitions move\n`,
  )
}
