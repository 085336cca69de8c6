/**
 * A transaction without writes. It reads its keys twice: if none has changed, they were all so between the two passes.
 * A key that is checked for a version needs no first pass, since the client has seen that version before its request.
 */
import { ABSENT, ANY, type AtomicResult } from '../../common/values/atomic-operation.js'
import type { TransactionPart } from '../../common/values/transaction.js'
import { readHeld, type TransactionTask } from './commit.js'
import { answer, askAll, askOf, failureIn, GET, type StepContext, type Steps } from './steps.js'

type Read = Extract<AtomicResult, { result: 'read' }>

export function* snapshot(task: TransactionTask, context: StepContext): Steps<void> {
  const { parts } = task
  const floor = context.floor()
  const twice = parts.length > 1 ? parts.filter(({ expects }) => expects <= ABSENT) : []
  const first = yield* read(twice, parts)
  const second = first && (yield* read(parts, parts))
  if (first === undefined || second === undefined) return
  // "Missing twice" is no agreement, so `asOf` counts. GC forgets it only after the floor has risen.
  const mayForget = context.floor() !== floor
  const agrees = twice.every((part) => {
    const [before, now] = [first.get(part)!, second.get(part)!]
    if (now.current !== undefined) return now.current.version === before.current?.version
    return before.current === undefined && before.asOf === now.asOf && !mayForget
  })
  if (!agrees) return yield* readHeld(task, context)
  const values = parts.map((part) => (part.reads ? second.get(part)!.current : undefined))
  yield* answer({ status: 'ok', result: 'snapshot', values })
}

/** One pass over some of the parts. Undefined if it has answered the request. */
function* read(
  some: readonly TransactionPart[],
  parts: readonly TransactionPart[],
): Steps<ReadonlyMap<TransactionPart, Read> | undefined> {
  const replies = yield* askAll(some.map((part) => askOf(part, GET)))
  const failure = failureIn(replies)
  if (failure !== undefined) return void (yield* answer(failure))
  const reads = new Map(some.map((part, at) => [part, replies[at] as Read]))
  const failed = some
    .filter((part) => part.expects !== ANY && part.expects !== (reads.get(part)!.current?.version ?? ABSENT))
    .map((part) => parts.indexOf(part))
  return failed.length === 0 ? reads : void (yield* answer({ status: 'ok', result: 'refused', failed }))
}
