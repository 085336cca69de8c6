/**
 * A put that replaces whatever is there: read at quorum, then write with the context of what was found. Puts one after the other leave one value; those that were under
 * way together have not seen each other, and are siblings.
 *
 * Where the read finds that the operation has been carried out already, nothing is minted: what was written beside it since is not for this attempt to
 * replace. What it found is still made durable on W nodes.
 */
import {
  decodeObject,
  readContext,
  type Sibling,
  writtenContext,
  writtenContextBound,
} from '../../kernel/index.js'
import type { WriteFields } from '../effects.js'
import { LookFirstMachine, type LookFirstRequest } from './look-first.js'
import type { WriteTask } from './write.js'

const NOTHING = new Uint8Array(0)

export class ReplaceMachine extends LookFirstMachine {
  readonly #write: WriteFields
  readonly #newest: boolean

  constructor(request: LookFirstRequest) {
    super(request)
    this.#write = request.write
    this.#newest = request.newest === true
  }

  protected override task(object: Uint8Array | undefined): WriteTask {
    const write = this.#newest && object !== undefined ? stampedAbove(object, this.#write) : this.#write
    if (object === undefined) return { kind: 'write', write, context: NOTHING }
    const { operation } = write
    if (attemptIn(object, operation) !== undefined) return { kind: 'keep', object, operation }
    return { kind: 'write', write, context: readContext(object) }
  }
}

/** A node with a slow clock must not stamp a write as older than the versions that it has seen. */
function stampedAbove(object: Uint8Array, write: WriteFields): WriteFields {
  const latestMs = decodeObject(object).siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs), 0)
  return write.wallMs > latestMs ? write : { ...write, wallMs: latestMs + 1 }
}

/**
 * The same for owners that know of contexts only: what the put is to carry. Where the operation has been carried out already, that covers it, and nothing
 * that was written beside it since.
 */
export function contextToReplace(object: Uint8Array | undefined, operation: Uint8Array): Uint8Array {
  if (object === undefined) return NOTHING
  const attempt = attemptIn(object, operation)
  if (attempt === undefined) return readContext(object)
  const out = new Uint8Array(writtenContextBound(object))
  return out.subarray(0, writtenContext(object, attempt.dot.actor, attempt.dot.counter, out))
}

function attemptIn(object: Uint8Array, operation: Uint8Array): Sibling | undefined {
  if (operation.length === 0) return undefined
  return decodeObject(object).siblings.find((sibling) => Buffer.compare(sibling.operation, operation) === 0)
}
