/**
 * Rebalancing progress for operators: the partitions left, their rate, and the members that they wait for. The counts
 * follow from the membership state, so nodes with equal states agree. Each node measures the rate itself.
 */
import { nextTransferStep, type PartitionLists, type TransferRecord } from '../membership/moves.js'
import type { Ring } from '../membership/ring.js'
import type { ClusterState } from '../membership/state.js'

/** The window over which the rate is measured. */
const WINDOW_MS = 60_000
const MAX_SAMPLES = 64
/** A shorter window gives no useful rate. */
const MIN_WINDOW_MS = 1_000

/** The step of a member that moving partitions wait for. */
type Task =
  /** Send the new owners what they lack. */
  | 'hand-over'
  /** Acknowledge the cutover. */
  | 'let-go'
  /** Be reachable, to receive rows. */
  | 'receive'

interface WaitsFor {
  readonly member: string
  readonly task: Task
  readonly partitions: number
}

export interface Pace {
  /** Partitions finished per second. Undefined if not known yet. */
  readonly perSecond: number | undefined
  readonly leftMs: number | undefined
}

/** The number of partitions that the latest change moves, including finished ones. */
export function partitionsMoved({ moves }: ClusterState, { table, moving }: Ring): number {
  const current = moves?.current.filter(
    ({ level }, partition) => level === table.level && !moving.has(partition),
  )
  return moving.size + (current?.length ?? 0)
}

interface BytesMoving {
  /** The bytes of all unfinished partitions, counted once per new owner. Undefined if unknown. */
  readonly all: number | undefined
  /** The part that this node has already received as a new owner. */
  readonly arrived: number
}

/**
 * `bytesOf`: a partition's estimated size, if known. `bytesHere`: its size on this node. Fully transferred partitions
 * do not count.
 */
export function bytesMoving(
  self: string,
  moving: ReadonlyMap<number, PartitionLists>,
  bytesOf: (partition: number) => number | undefined,
  bytesHere: (partition: number) => number,
): BytesMoving {
  let [all, arrived]: [number | undefined, number] = [0, 0]
  for (const [partition, { current, pending, complete }] of moving) {
    const newcomers = pending.at(-1)!.list.filter((owner) => !current.includes(owner))
    if (complete === pending.length - 1 || newcomers.length === 0) continue
    const bytes = bytesOf(partition)
    all = all === undefined || bytes === undefined ? undefined : all + newcomers.length * bytes
    if (newcomers.includes(self)) arrived += bytesHere(partition)
  }
  return { all, arrived }
}

/** The members that moves wait for, most partitions first. A new owner is listed only while it is unreachable. */
export function waitsFor(
  moving: ReadonlyMap<number, PartitionLists>,
  transfers: readonly TransferRecord[],
  isThere: (member: string) => boolean,
): WaitsFor[] {
  const counts = new Map<string, Map<Task, number>>()
  const count = (member: string, task: Task): void => {
    const tasks = counts.get(member) ?? new Map<Task, number>()
    counts.set(member, tasks.set(task, (tasks.get(task) ?? 0) + 1))
  }
  for (const [partition, lists] of moving) {
    let isTransferred = true
    for (const member of holdersOf(lists)) {
      const due = nextTransferStep(member, partition, lists, transfers)
      if (due === 'transfer') isTransferred = false
      if (due !== 'none') count(member, due === 'transfer' ? 'hand-over' : 'let-go')
    }
    if (isTransferred) continue
    for (const member of lists.pending.at(-1)?.list ?? []) if (!isThere(member)) count(member, 'receive')
  }
  const all = [...counts].flatMap(([member, tasks]) =>
    [...tasks].map(([task, partitions]) => ({ member, task, partitions })),
  )
  return all.sort((a, b) => b.partitions - a.partitions)
}

function holdersOf({ current, pending }: PartitionLists): Set<string> {
  return new Set([current, ...pending.map(({ list }) => list)].flat())
}

export class ProgressMeter {
  #samples: { readonly atMs: number; readonly left: number }[] = []
  #table = ''

  /** `left`: the number of partitions still moving under the table of this name. */
  sample(nowMs: number, table: string, left: number): void {
    const last = this.#samples.at(-1)
    if (table !== this.#table || left === 0 || (last !== undefined && left > last.left)) this.#samples = []
    this.#table = table
    if (
      left === 0 ||
      (last !== undefined && nowMs - last.atMs < WINDOW_MS / MAX_SAMPLES && this.#samples.length > 0)
    )
      return
    this.#samples.push({ atMs: nowMs, left })
    while (this.#samples.length > MAX_SAMPLES || nowMs - this.#samples[0]!.atMs > WINDOW_MS)
      this.#samples.shift()
  }

  pace(nowMs: number, left: number): Pace {
    const first = this.#samples[0]
    const unknown = { perSecond: undefined, leftMs: undefined }
    if (first === undefined || nowMs - first.atMs < MIN_WINDOW_MS) return unknown
    const perSecond = ((first.left - left) * 1_000) / (nowMs - first.atMs)
    return perSecond > 0 ? { perSecond, leftMs: (left * 1_000) / perSecond } : { ...unknown, perSecond: 0 }
  }
}
