/** Issues the tickets of the atomic writes that this process forwards (src/protocol/atomic/receipts.ts). */
import type { Clock } from '../../../ports/clock.js'
import type { Random } from '../../../ports/random.js'
import type { Signature } from '../../../protocol/atomic/receipts.js'
import type { ForwardTicket } from '../../../wire/atomic.js'

export class Tickets {
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #random: Random
  /** The numbers of the tickets whose outcome may yet be asked for. */
  readonly #open = new Set<number>()
  #oldestOpen = 0
  #next = 0
  #drawnNode: number | undefined

  constructor(clock: Pick<Clock, 'wallMs'>, random: Random) {
    this.#clock = clock
    this.#random = random
  }

  issue(): ForwardTicket {
    const number = this.#next++
    this.#open.add(number)
    return { node: this.#node, number, oldestOpen: this.#oldestOpen, sentMs: this.#nowMs }
  }

  close({ number }: ForwardTicket): void {
    this.#open.delete(number)
    while (this.#oldestOpen < this.#next && !this.#open.has(this.#oldestOpen)) this.#oldestOpen++
  }

  /** For the receipts of a round that begins now. They are numbered apart from tickets, so they have another id. */
  signature(): Signature {
    return { node: this.#node + 1, sentMs: this.#nowMs }
  }

  /** Random, because the numbers begin anew at each start. */
  get #node(): number {
    this.#drawnNode ??= this.#random.below(2 ** 16) * 2 ** 32 + this.#random.below(2 ** 32)
    return this.#drawnNode
  }

  get #nowMs(): number {
    return Math.max(1, Math.floor(this.#clock.wallMs()))
  }
}
