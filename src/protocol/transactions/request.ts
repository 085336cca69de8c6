/** Chooses the machine for a client's transaction. Machines take the keys in their order, and clients name them in any. */
import type { TransactionPart, TransactionResult } from '../../common/values/transaction.js'
import { commit } from './commit.js'
import { compareKeys } from './recovery.js'
import { snapshot } from './snapshot.js'
import type { StepContext, Steps } from './steps.js'

export function writesAny({ parts }: { readonly parts: readonly TransactionPart[] }): boolean {
  return parts.some(({ write }) => write !== undefined)
}

/** It answers once, in the order of `given`. */
export function* transact(
  id: Uint8Array,
  given: readonly TransactionPart[],
  context: StepContext,
): Steps<undefined> {
  const order = [...given.keys()].sort((one, other) => compareKeys(given[one]!, given[other]!))
  const task = { id, parts: order.map((at) => given[at]!) }
  const steps = (writesAny(task) ? commit : snapshot)(task, context)
  for (let next = steps.next(); !next.done;) {
    const step = next.value
    const result = step.kind === 'answer' && step.outcome.status === 'ok' && unsorted(step.outcome, order)
    next = steps.next(yield result ? { kind: 'answer', outcome: { status: 'ok', ...result } } : step)
  }
  return undefined
}

/** `order` has the request's index of each sorted part. */
function unsorted(sorted: TransactionResult, order: readonly number[]): TransactionResult {
  const placed = <Item>(items: readonly Item[]): Item[] => {
    const all = new Array<Item>(order.length)
    for (const [at, index] of order.entries()) all[index] = items[at]!
    return all
  }
  if (sorted.result === 'committed') return { result: 'committed', written: placed(sorted.written) }
  if (sorted.result === 'snapshot') return { result: 'snapshot', values: placed(sorted.values) }
  return { result: 'refused', failed: sorted.failed.map((at) => order[at]!).sort((a, b) => a - b) }
}
