/** Bounds the memory of frames that are still arriving, on all connections together. The oldest gives way. */

interface Sender {
  giveUp(reason: string): void
}

export class UnfinishedFrames {
  readonly #limitBytes: number
  /** In the order in which their frames began. */
  readonly #senders = new Map<Sender, number>()
  #bytes = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  grew(sender: Sender, bytes: number): void {
    this.#senders.set(sender, (this.#senders.get(sender) ?? 0) + bytes)
    this.#bytes += bytes
    for (const oldest of this.#senders.keys()) {
      if (this.#bytes <= this.#limitBytes || this.#senders.size === 1) return
      this.ended(oldest)
      oldest.giveUp('too many large frames are arriving at once')
    }
  }

  ended(sender: Sender): void {
    if (this.#bytes === 0) return
    this.#bytes -= this.#senders.get(sender) ?? 0
    this.#senders.delete(sender)
  }
}
