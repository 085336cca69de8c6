/**
 * The one copy of a write that must be on a disk before the client is answered (paper 6.1).
 *
 * With durability `buffered`, nodes acknowledge from memory. So one owner is asked for a durable write, and if it fails
 * the next, in the order of the preference list with this node last. Each node is asked at most once for each placement.
 */
import type { DurableBy } from '../effects.js'

export class DurableCopy {
  readonly #self: string
  #exists: boolean
  #waitsFor: string | undefined
  #asked: string[] = []

  /** With `by` = 'self', the local write in progress is the durable one. */
  constructor(self: string, by: DurableBy) {
    this.#self = self
    this.#exists = by === 'nobody'
    if (by === 'self') this.#wait(self)
  }

  get exists(): boolean {
    return this.#exists
  }

  /** True if no durable copy exists and none is awaited. */
  get isOpen(): boolean {
    return !this.#exists && this.#waitsFor === undefined
  }

  isAwaitedFrom(node: string): boolean {
    return !this.#exists && this.#waitsFor === node
  }

  /** Picks the first node not asked yet and waits for it. Undefined if none is needed or left. */
  ask(able: readonly string[]): string | undefined {
    if (!this.isOpen) return undefined
    const next = able.find((node) => !this.#asked.includes(node))
    if (next !== undefined) this.#wait(next)
    return next
  }

  /** Records that a node has the write on disk. */
  found(): void {
    this.#exists = true
  }

  fail(node: string): void {
    if (this.#waitsFor === node) this.#waitsFor = undefined
  }

  /** After a ring change peers may be asked again, since they may have refused the old ring. The local write continues. */
  place(): void {
    if (this.#waitsFor !== this.#self) this.#waitsFor = undefined
    this.#asked = this.#asked.filter((node) => node === this.#self)
  }

  #wait(node: string): void {
    this.#waitsFor = node
    this.#asked.push(node)
  }
}
