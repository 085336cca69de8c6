/**
 * The keys that a member watches during GC rounds. Any write, merge, hint or new conversation for a key takes it out
 * of its round. The state of a collected key is remembered for a while, so that a replica that has dropped the row
 * does not get it back from one that has not yet.
 */

import { Fifo } from '../../common/fifo.js'
import { digestOf } from '../../kernel/index.js'
import type { GcKey } from '../../wire/messages.js'
import { type KeyQueueEntry, KeyQueueTable } from '../replica/key-queue-table.js'
import { allKeys, bothKeys, type KeySet, keysIn, removeKey } from './round.js'

/** An unfinished round is forgotten after this time. */
const ROUND_MS = 60_000
/**
 * How long the other owners may take to drop a row. After that the tombstone can return, and a later round collects
 * it.
 */
const COLLECTED_MS = 30_000
/** The most collected states to remember. The oldest are evicted. */
const COLLECTED_KEYS = 16_384

interface Round {
  readonly id: number
  readonly state: Uint8Array
  readonly keys: readonly GcKey[]
  readonly untilMs: number
  /** The entry of each key. */
  readonly watched: Watched[]
  clean: KeySet
}

interface Watched extends KeyQueueEntry<Watched> {
  /** The rounds that watch the key, with its index in them. Nearly always one. */
  watchers: readonly { readonly round: Round; readonly index: number }[]
}

interface Collected extends KeyQueueEntry<Collected> {
  readonly digest: Uint8Array
  readonly untilMs: number
}

export class GcWatchList {
  /** One round per coordinator. */
  readonly #rounds = new Map<string, Round>()
  /** No maps: keys come and go by the thousand, and every write looks its key up. */
  readonly #watched = new KeyQueueTable<Watched>()
  readonly #collected = new KeyQueueTable<Collected>()
  /** Oldest first. It also has states that later ones have replaced. */
  readonly #collectedInOrder = new Fifo<Collected>()

  /** Watches these keys from now on, in place of those of the round before. */
  begin(coordinator: string, id: number, state: Uint8Array, keys: readonly GcKey[], nowMs: number): void {
    this.end(coordinator)
    const round: Round = {
      id,
      state,
      keys,
      untilMs: nowMs + ROUND_MS,
      watched: [],
      clean: allKeys(keys.length),
    }
    this.#rounds.set(coordinator, round)
    keys.forEach(({ rowKey }, index) => {
      let watched = this.#watched.get(rowKey)
      if (watched === undefined) {
        watched = { rowKey, watchers: [{ round, index }], held: false, next: undefined }
        this.#watched.add(watched)
      } else watched.watchers = [...watched.watchers, { round, index }]
      round.watched.push(watched)
    })
  }

  /**
   * Takes a changed or mismatching key out of its rounds. Cheap if nothing is watched. A reader may hold an older state,
   * which stops no removal of expired values: their dots stay in the clock.
   */
  touched(rowKey: Uint8Array, byReader = false): void {
    if (this.#watched.size === 0) return
    const watched = this.#watched.get(rowKey)
    if (watched === undefined) return
    for (const { round, index } of watched.watchers)
      if (!byReader || round.keys[index]!.expiry === undefined) removeKey(round.clean, index)
  }

  /** The round's untouched keys and its membership digest; undefined for an unknown round. */
  cleanOf(
    coordinator: string,
    id: number,
    asked?: KeySet,
  ): { readonly clean: KeySet; readonly state: Uint8Array; readonly keys: readonly GcKey[] } | undefined {
    const round = this.#roundOf(coordinator, id)
    if (round === undefined) return undefined
    if (asked !== undefined) round.clean = bothKeys(round.clean, asked)
    return { clean: round.clean, state: round.state, keys: round.keys }
  }

  /** Returns the keys to drop with their indexes, and remembers their states as collected. */
  collect(
    coordinator: string,
    id: number,
    asked: KeySet,
    nowMs: number,
  ): readonly { readonly index: number; readonly key: GcKey }[] | undefined {
    const round = this.#roundOf(coordinator, id)
    if (round === undefined) return undefined
    return keysIn(asked, round.keys.length).map((index) => {
      const key = round.keys[index]!
      // The clock of a row with expired values stays, and keeps them from coming back.
      if (key.expiry === undefined) this.#remember(key, nowMs)
      return { index, key }
    })
  }

  /** True if exactly this state of the key was recently collected. */
  isCollected(rowKey: Uint8Array, object: Uint8Array): boolean {
    if (this.#collected.size === 0) return false
    const collected = this.#collected.get(rowKey)
    if (collected === undefined) return false
    return Buffer.compare(digestOf(object), collected.digest) === 0
  }

  end(coordinator: string): void {
    const round = this.#rounds.get(coordinator)
    if (round === undefined) return
    this.#rounds.delete(coordinator)
    for (const watched of round.watched) {
      watched.watchers = watched.watchers.filter((watcher) => watcher.round !== round)
      if (watched.watchers.length === 0) this.#watched.delete(watched)
    }
  }

  tick(nowMs: number): void {
    for (const [coordinator, { untilMs }] of this.#rounds) if (untilMs <= nowMs) this.end(coordinator)
    const inOrder = this.#collectedInOrder
    while (inOrder.length > 0 && inOrder.peek()!.untilMs <= nowMs) this.#collected.delete(inOrder.shift()!)
  }

  #remember({ rowKey, digest }: GcKey, nowMs: number): void {
    const before = this.#collected.get(rowKey)
    if (before !== undefined) this.#collected.delete(before)
    const collected = { rowKey, digest, untilMs: nowMs + COLLECTED_MS, held: false, next: undefined }
    this.#collected.add(collected)
    this.#collectedInOrder.push(collected)
    if (this.#collectedInOrder.length > COLLECTED_KEYS)
      this.#collected.delete(this.#collectedInOrder.shift()!)
  }

  #roundOf(coordinator: string, id: number): Round | undefined {
    const round = this.#rounds.get(coordinator)
    return round?.id === id ? round : undefined
  }
}
