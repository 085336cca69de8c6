/**
 * Chooses the next item of background work, so that items that keep failing cannot take every turn.
 *
 * The item that has been due longest goes first. After a failure the caller moves its `dueMs` past the present, which
 * puts it behind all that wait. A delay alone would not do: with four turns a second and a delay of 500 ms, the first
 * two items of a list would always be due again.
 */

/**
 * The next item that is due and that `isFree` accepts. Until one has waited for `patienceMs`, and among equals, they go
 * in the given order.
 */
export function nextInTurn<Item extends { readonly dueMs: number }>(
  items: Iterable<Item>,
  nowMs: number,
  isFree: (item: Item) => boolean,
  patienceMs = 0,
): Item | undefined {
  let next: Item | undefined
  for (const item of items) {
    const isAhead = next === undefined || item.dueMs < Math.min(next.dueMs, nowMs - patienceMs)
    if (item.dueMs <= nowMs && isAhead && isFree(item)) next = item
  }
  return next
}
