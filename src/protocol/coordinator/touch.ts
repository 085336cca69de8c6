/**
 * A touch: read at quorum, raise the ends of the live versions, and make the result durable on W nodes.
 *
 * It mints no dot, so it makes no sibling and cannot outlive a delete. The read is needed because this replica may lack the
 * version that the client means. Ends that are late enough already are replicated too: only one node may have them.
 */
import { liveCount, touchObject, visibleObject } from '../../kernel/index.js'
import { LookFirstMachine, type LookFirstRequest } from './look-first.js'
import type { WriteTask } from './write.js'

export class TouchMachine extends LookFirstMachine {
  readonly #request: LookFirstRequest

  constructor(request: LookFirstRequest) {
    super(request)
    this.#request = request
  }

  protected override task(object: Uint8Array | undefined): WriteTask | undefined {
    const { write, newest = false } = this.#request
    const { wallMs, expiryMs = 0 } = write
    if (object === undefined || liveCount(visibleObject(object, wallMs, newest)) === 0) return undefined
    return { kind: 'keep', object: touchObject(object, wallMs, expiryMs) }
  }
}
