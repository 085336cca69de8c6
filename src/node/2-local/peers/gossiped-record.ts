/**
 * Saves and spreads state that every member keeps outside the membership: registers, losses and tokens. The service that
 * owns the state merges and encodes it. A change takes effect at once, and its request is answered when the disk has it.
 */

import type { Failure } from '../../1-base/api/requests.js'
import type { StorageGuard, WriteOperation } from '../../1-base/storage/index.js'
import { Waits } from '../../1-base/waits.js'

const WRITE_AGAIN_MS = 500

export type Saved = (outcome: { readonly status: 'ok' } | Failure) => void

const NOT_SAVED: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The change is in effect, but this node has not written it to its disk in time.',
}

interface GossipedRecordDeps {
  readonly guard: Pick<StorageGuard, 'write'>
  readonly peers: { readonly ids: readonly string[] }
  readonly gossipEveryMs: number
  /** The writes that store the present state. */
  encode(): readonly WriteOperation[]
  /** Called at each interval with one peer in turn, and those that have linked since. It has none on a single node. */
  gossip(peers: readonly string[]): void
  notWritten?(reason: string): void
}

interface Waiting {
  /** The request is answered when `#written` reaches this number. */
  readonly change: number
  readonly deadlineMs: number
  readonly done: Saved
}

export class GossipedRecord {
  /** Requests that wait for the disk. */
  readonly waits = new Waits<Waiting>(({ done }) => done(NOT_SAVED))
  readonly #deps: GossipedRecordDeps
  /** Changes so far, and those that are on the disk. */
  #changes = 0
  #written = 0
  #isLoaded = false
  #isWriting = false
  #writeAtMs = 0
  #gossipAtMs = 0
  #turn = 0
  readonly #linked = new Set<string>()

  constructor(deps: GossipedRecordDeps) {
    this.#deps = deps
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  get isSaved(): boolean {
    return this.#written === this.#changes
  }

  /** The stored state has been merged. A write before that would overwrite it. */
  loaded(): void {
    this.#isLoaded = true
    this.#write()
  }

  changed(): void {
    this.#changes++
    this.#write()
  }

  /** Calls back once all changes so far are on the disk, or at the deadline. */
  whenSaved(deadlineMs: number, done: Saved): void {
    if (this.isSaved) done({ status: 'ok' })
    else this.waits.add({ change: this.#changes, deadlineMs, done })
  }

  /** Adds a peer to the next gossip. If it is still joining, it cannot be told now. */
  linked(peer: string): void {
    this.#linked.add(peer)
  }

  tick(nowMs: number): void {
    const { peers, gossipEveryMs, gossip } = this.#deps
    if (nowMs >= this.#writeAtMs) {
      this.#writeAtMs = nowMs + WRITE_AGAIN_MS
      this.#write()
    }
    if (nowMs < this.#gossipAtMs) return
    this.#gossipAtMs = nowMs + gossipEveryMs
    const { ids } = peers
    gossip(ids.length === 0 ? [] : [...this.#linked.add(ids[this.#turn++ % ids.length]!)])
    this.#linked.clear()
  }

  /** After a fault, a later tick tries again. */
  #write(): void {
    if (!this.#isLoaded || this.#isWriting || this.isSaved) return
    const { guard, encode, notWritten } = this.#deps
    const changes = this.#changes
    this.#isWriting = true
    guard.write(encode(), (fault) => {
      this.#isWriting = false
      if (fault !== undefined) return notWritten?.(fault.message)
      this.#written = changes
      for (const { done } of this.waits.take(({ change }) => change <= changes)) done({ status: 'ok' })
      this.#write()
    })
  }
}
