/**
 * A key that is written again skips the prepare. Ballots come in blocks, and owners grant one prepare for each block.
 * So the coordinator that won it has in effect prepared all later ballots of the block: its *streak*.
 *
 *     ballot        1024               1025     1026     1090     2048
 *     coordinator   prepare, accept    accept   accept   accept   (a rival, or the end of the block:) prepare, accept
 *
 * Each accept derives from the state that a majority accepted last. It raises the promise only to its own ballot, so
 * the rows stay settled and a read needs no round. A promise made in advance, as in Multi-Paxos, would spoil that.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import type { Digest64 } from '../../formats/bytes.js'
import { sameDigest } from '../membership/ring.js'

const BLOCK = 1_024

export interface Streak {
  /** A majority of `electorate` has accepted `object` at this ballot. */
  readonly ballot: number
  readonly object: Uint8Array
  readonly electorate: Digest64
}

/** The first ballot from `least` on that begins a block. */
export function preparedBallot(least: number): number {
  return Math.ceil(least / BLOCK) * BLOCK
}

/** 0 for a prepared ballot. A streak has had at most this many further writes when it reaches `ballot`. */
export function placeInBlock(ballot: number): number {
  return ballot % BLOCK
}

/** The last ballot of the block that `ballot` is in. */
export function endOfBlock(ballot: number): number {
  return ballot - (ballot % BLOCK) + BLOCK - 1
}

/** Below the floor, another node may have deleted the key and GC its row. Empty rows would accept the old state. */
export function mayGoOn(streak: Streak, ballot: number, electorate: Digest64, floor: number): boolean {
  const isInBlock = ballot <= endOfBlock(streak.ballot)
  return isInBlock && streak.ballot >= floor && sameDigest(streak.electorate, electorate)
}

interface Kept {
  ballot: number
  /** A string, because a Buffer would hold on to the pool that it is cut from. */
  object: string
  electorate: Digest64
}

/** The memory of an entry beside its key and object. */
const ENTRY_BYTES = 150

/** A node's streaks by key, in two generations. The older goes when the younger is full or has had its time. */
export class Streaks {
  #young = new Map<string, Kept>()
  #old = new Map<string, Kept>()
  #youngBytes = 0
  #youngUntilMs = 0

  of(key: string): Streak | undefined {
    const kept = this.#young.get(key) ?? this.#old.get(key)
    return (
      kept && { ballot: kept.ballot, object: Buffer.from(kept.object, 'latin1'), electorate: kept.electorate }
    )
  }

  end(key: string): void {
    const kept = this.#young.get(key)
    if (kept !== undefined) this.#youngBytes -= key.length + ENTRY_BYTES + kept.object.length
    this.#young.delete(key)
    this.#old.delete(key)
  }

  keep(key: string, { ballot, object, electorate }: Streak): void {
    const kept = this.#young.get(key)
    this.#youngBytes += object.length + (kept === undefined ? key.length + ENTRY_BYTES : -kept.object.length)
    if (kept === undefined) {
      this.#old.delete(key)
      this.#young.set(key, { ballot, object: latin1(object), electorate })
    } else {
      // In place, because a Map that keeps changing burdens the garbage collector.
      kept.ballot = ballot
      kept.object = latin1(object)
      kept.electorate = electorate
    }
    if (2 * this.#youngBytes > limits.streakBytes) this.#age()
  }

  tick(nowMs: number): void {
    if (nowMs < this.#youngUntilMs) return
    this.#youngUntilMs = nowMs + limits.streakMs / 2
    this.#age()
  }

  clear(): void {
    this.#age()
    this.#age()
  }

  #age(): void {
    this.#old = this.#young
    this.#young = new Map()
    this.#youngBytes = 0
  }
}
