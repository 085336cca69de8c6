/**
 * Writes the changes of a document. It reads first, or a removal through a replica that has missed a field would remove
 * nothing, and a repeat would not be recognised. What it has read is merged into the local row. The key queue then derives
 * the new version from its newest row, which may have moved on since the read.
 */
import { quorum } from '../coordinator/quorum.js'
import { type FirstRead, noOwnerRead, ReadThenWriteMachine } from '../coordinator/read-then-write.js'
import type { CoordinatedWrite, WritePlan, WriteTask } from '../coordinator/write-plan.js'
import type { DocumentWrite } from './document-write.js'

const NOTHING = new Uint8Array(0)

export class ChangeMachine extends ReadThenWriteMachine {
  /** False as long as nothing can have been written. */
  hasRead = false
  /** A fallback has counted towards the read. */
  hasReadSloppily = false
  readonly #document: DocumentWrite
  readonly #owners: number

  constructor(write: CoordinatedWrite, plan: WritePlan, firstRead: FirstRead, document: DocumentWrite) {
    super(write, plan, firstRead)
    this.#document = document
    this.#owners = plan.placement.owners.length
  }

  protected override task(object: Uint8Array | undefined): WriteTask {
    this.hasRead = true
    this.hasReadSloppily = this.ownersRead < this.firstRead.r
    this.#document.isInformed = this.ownersRead >= quorum(this.#owners)
    if (this.ownersRead === 0) this.#document.unread = noOwnerRead(this.#owners)
    this.#document.hasOwnWrites = this.write.zone !== undefined && this.ownersRead >= this.firstRead.r
    // The deriver makes the write that is applied.
    const write = {
      tombstone: false,
      incomplete: false,
      wallMs: this.write.wallMs,
      operation: NOTHING,
      operationIsClients: false,
      attributes: NOTHING,
      // Storage reserves room by the value, and the new one is about as large as the old object.
      value: object ?? this.write.value,
      deriver: this.#document,
    }
    return object === undefined
      ? { kind: 'write', write, context: NOTHING }
      : { kind: 'write', write, context: NOTHING, base: object }
  }
}
