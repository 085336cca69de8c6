/**
 * Bytes that lanes have taken and not yet settled. The guard sees a write only when its lane is flushed, in a later turn; until then nothing but this tells
 * whoever comes next that the room is promised.
 */
import { CODES } from '../../kernel/index.js'
import type { HintEffect, HintOperation } from '../../protocol/hints/hint-lanes.js'
import type { LaneEffect, LaneOperation } from '../../protocol/replica/lanes.js'

type Operation = LaneOperation | HintOperation

export function promise(guard: { promisedBytes: number }, operation: Operation): void {
  guard.promisedBytes += bytesOf(operation)
}

/** Takes back what was promised to an operation that ends with this effect: a write refused by its row is only applied, never settled. */
export function keepPromise(guard: { promisedBytes: number }, effect: LaneEffect | HintEffect): void {
  const isOver =
    effect.kind === 'settled' ||
    (effect.kind === 'applied' && effect.code <= 0 && effect.code !== CODES.ALREADY)
  if (isOver) guard.promisedBytes -= bytesOf(effect.operation)
}

function bytesOf(operation: Operation): number {
  if (operation.kind === 'write') return operation.write.value.length
  return operation.kind === 'merge' || operation.kind === 'keep' ? operation.object.length : 0
}
