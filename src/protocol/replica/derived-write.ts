import { CODES, rowActor, rowObject } from '../../kernel/index.js'
import { rememberedContent } from '../coordinator/chosen-names.js'
import type { DerivedWrite } from '../effects.js'

const INCARNATION_BYTES = 8

/** What to apply to a row: the write itself, or what its deriver makes of the row. A number is one of CODES. */
export function writeFor(
  asked: DerivedWrite,
  row: Uint8Array,
  freshActor: Uint8Array,
): DerivedWrite | number {
  const { deriver, content } = asked.write
  if (content !== undefined && rememberedContent(rowObject(row), asked.write) !== undefined)
    return CODES.ALREADY
  if (deriver === undefined) return asked
  // The same choice as in `applyWrite`.
  const own = rowActor(row)
  const isCurrent = own?.every((byte, at) => at >= INCARNATION_BYTES || byte === freshActor[at])
  return deriver.derive(rowObject(row), own !== undefined && isCurrent ? own : freshActor)
}
