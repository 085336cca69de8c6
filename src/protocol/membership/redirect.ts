/**
 * Changes that redirect a move which has not ended: a cancelled leave, and a join or a new weight while it stands still.
 * They are made of the ordinary kinds of changes.
 *
 * **A leave is cancelled by making it void.** A removal voids the changes of the removed author. So each leave is
 * recorded under an author of its own, an id that no node has, and to cancel it is to remove that id.
 *
 * **The new table must be near to where the rows are.** A table follows from the one before, but the rows have not
 * reached that. A node that joined after a leave would take its share from everyone, and full members would still have
 * to take the leaver's. The table of concurrent changes is near to all of theirs, so the change is recorded as one:
 *
 *     … ─► where the rows are ─┬─► leave n3 ─────────────────┐
 *                              └─► a change without effect ──┼─► n4 gets the partitions of n3
 *                                  join n4, after nothing ───┘
 */
import { digestOf } from '../../kernel/index.js'
import type { Change } from './history.js'
import { sameNodes } from './moves.js'
import {
  type Act,
  type ClusterState,
  clusterAct,
  factsOf,
  movesOf,
  nextChange,
  removed,
  withChange,
} from './state.js'
import { type Table, tableOf } from './table.js'
import { isBeingAdded } from './zones.js'

/** How many commands back the table is looked for that the rows are placed by. Each may cost a replay of all changes. */
const COMMANDS_BACK = 4

/** Records acts that take effect together. While partitions move, in the way that leaves the fewest to copy. */
export function withActs(
  state: ClusterState,
  acts: readonly Act[],
  author: string,
  atMs: number,
): ClusterState {
  const authorOf = ({ kind, member }: Act) =>
    kind === 'leave' ? hashedId(`leave ${member} ${author} ${state.changes.length} ${atMs}`) : author
  const chained = (from: ClusterState, first: Table['heads']) => {
    let [next, after] = [from, first]
    for (const act of acts) {
      const change = nextChange(next, authorOf(act), act, atMs)
      // A cancel names an author, and none of its changes is to stay.
      const seen = act.kind === 'remove' && factsOf(state, act.member) === undefined && { seen: 0 }
      next = withChange(next, { ...change, after, ...seen })
      after = [{ stamp: change.stamp, author: change.author }]
    }
    return next
  }
  const plain = chained(state, tableOf(state.birth, state.changes).heads)
  const origin = originOfMove(state)
  if (origin === undefined) return plain
  const anchor = nextChange(state, author, clusterAct('split', origin.partitions), atMs)
  const anchored = withChange(state, { ...anchor, after: origin.heads })
  return [plain, chained(state, origin.heads), chained(anchored, origin.heads), chained(anchored, [])].reduce(
    (best, other) => (copiesToMake(other) < copiesToMake(best) ? other : best),
  )
}

/** Records a join. Those that add a zone follow each other, and any other may redirect a move. */
export function withJoin(state: ClusterState, act: Act, author: string, atMs: number): ClusterState {
  return isBeingAdded(state, act.zone)
    ? withChange(state, nextChange(state, author, act, atMs))
    : withActs(state, [act], author, atMs)
}

/** An id that no node has. */
export function hashedId(text: string): string {
  return Buffer.from(digestOf(Buffer.from(text))).toString('hex')
}

/** The recent table by which most of the moving partitions are still placed. Undefined if none moves. */
function originOfMove(state: ClusterState): Table | undefined {
  const { birth, changes } = state
  const { current } = movesOf(state)
  const isAt = ({ lists }: Table, partition: number) =>
    sameNodes(current[partition]!.list, lists[Math.floor((partition * lists.length) / current.length)]!)
  const latest = tableOf(birth, changes)
  const moving = [...current.keys()].filter((partition) => !isAt(latest, partition))
  const starts = [...changes.keys()].filter((at) => at > 0 && changes[at]!.atMs !== changes[at - 1]!.atMs)
  let [origin, most]: [Table | undefined, number] = [undefined, 0]
  for (const start of starts.slice(-COMMANDS_BACK).reverse()) {
    if (most === moving.length) break
    const table = tableOf(birth, changes.slice(0, start))
    const placed = moving.filter((partition) => isAt(table, partition)).length
    if (placed > most) [origin, most] = [table, placed]
  }
  return origin
}

function copiesToMake(state: ClusterState): number {
  const { current } = movesOf(state)
  return tableOf(state.birth, state.changes).lists.reduce(
    (sum, list, partition) => sum + list.filter((id) => !current[partition]!.list.includes(id)).length,
    0,
  )
}

/** The acts that cancel a member's leave. Undefined if an earlier release recorded it, under a member's id. */
export function cancelOf(state: ClusterState, member: string): readonly Act[] | undefined {
  const isOpen = (change: Change) =>
    change.kind === 'leave' &&
    change.member === member &&
    (factsOf(state, change.author) !== undefined || !removed(state).includes(change.author))
  const authors = state.changes.filter(isOpen).map(({ author }) => author)
  if (authors.some((author) => factsOf(state, author) !== undefined)) return undefined
  return authors.map((author) => ({ kind: 'remove', member: author, weight: 1, zone: '' }))
}

/** A process that finished leaving before it heard of the cancel. It has exited, so the table must not count on it. */
export function leftDespiteCancel(state: ClusterState): string | undefined {
  const { members } = tableOf(state.birth, state.changes)
  return state.moves?.left.find((id) => members.includes(id))
}
