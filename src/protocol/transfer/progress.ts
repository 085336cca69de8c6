/**
 * How far partitions have come that move, as this node sees it: how many are left, how fast they become settled, and whom they wait for. The numbers follow from the
 * membership state, so all nodes that have heard the same say the same; the rate is what this node has seen itself.
 */
import { nextTransferStep, type PartitionLists, type TransferRecord } from '../membership/moves.js'
import type { Ring } from '../membership/ring.js'
import type { ClusterState } from '../membership/state.js'

/** The rate is taken over so long, and over so many looks at most. */
const WINDOW_MS = 60_000
const MAX_SAMPLES = 64
/** Before so long a rate says nothing. */
const MIN_WINDOW_MS = 1_000

/** What somebody has to do before partitions can go on. */
type Task =
  /** Send the new owners what they lack. */
  | 'hand-over'
  /** Record that it reads nothing from the old owners any more. */
  | 'let-go'
  /** Be there, to be sent what it lacks. */
  | 'receive'

interface WaitsFor {
  readonly member: string
  readonly task: Task
  readonly partitions: number
}

export interface Pace {
  /** Partitions that become settled in a second; undefined: not known yet. */
  readonly perSecond: number | undefined
  readonly leftMs: number | undefined
}

/** How many partitions the present change gives other owners, those that have come there included. */
export function partitionsMoved({ moves }: ClusterState, { table, moving }: Ring): number {
  const current = moves?.current.filter(
    ({ level }, partition) => level === table.level && !moving.has(partition),
  )
  return moving.size + (current?.length ?? 0)
}

interface BytesMoving {
  /** Of partitions that some new owner may still lack rows of, once for each such owner; undefined where that cannot be told. */
  readonly all: number | undefined
  /** Of them, what is at this node already, where it is a new owner. */
  readonly arrived: number
}

/** `bytesOf`: about so many has a partition, undefined where nobody can tell; `bytesHere`: what this node has of it. A partition that is handed over as a whole counts no more. */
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

/** Whom partitions wait for, those who hold up most first. A new owner is only named while it cannot be reached. */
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

  /** Call often; `left`: partitions that move now, under the table of that name. */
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
