/**
 * Holds each answer of a replica against its disk as the answer leaves: an acknowledged write or hint is durable there,
 * and so is the ballot of a vote. That covers repairs, replays and transfers, whose answers no client sees.
 */
import {
  type AtomicAsk,
  decodeBatch,
  type HintedWrite,
  type Message,
  ReplicaStatus,
  type ReplicaWrite,
} from '../../../../src/wire/messages.js'
import type { Counters } from '../counters.js'
import { fallbackKey } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import { readObject } from '../object-reader.js'
import type { SimProcess } from '../process.js'
import type { World } from '../world.js'
import { dotOfBallot } from './atomic-check.js'
import { rowNameOf } from './row-book.js'
import type { Violations } from './violation.js'
import { eachWatched } from './watched-messages.js'

/** The numbers of these requests and their answers on the wire. */
const WATCHED = new Set([1, 2, 17, 130, 131])

interface Request {
  readonly message: ReplicaWrite | HintedWrite | AtomicAsk
  readonly sentMs: number
  readonly asker: SimProcess
}

export class AckCheck {
  readonly #world: World
  readonly #violations: Violations
  readonly #counters: Counters
  /** By asker, replica and id. An exchange sends several rows under one id. */
  readonly #open = new Map<string, Request[]>()
  /** By process: the hosts that had no room for a row that it transferred. */
  readonly #full = new WeakMap<SimProcess, Set<SimHost | undefined>>()

  /** Called when `replica` acknowledges a write that had to be durable, such as the replay of a hint. */
  onDurable: (asker: SimHost, replica: SimHost, write: ReplicaWrite) => void = () => {}

  constructor(world: World, violations: Violations, counters: Counters) {
    this.#world = world
    this.#violations = violations
    this.#counters = counters
  }

  /** `from`, `to`: node ids. */
  sent(frame: Buffer, sender: SimProcess, from: string, to: string): void {
    eachWatched(frame, WATCHED, (message) => this.#take(message, sender, from, to))
  }

  /** Each copy of a request is answered. A copy of an answer is no new claim. */
  repeated(frame: Uint8Array, sender: SimProcess, from: string, to: string): void {
    decodeBatch(frame, (message) => {
      if ('rowKey' in message) this.#take(message, sender, from, to)
    })
  }

  /** True if the replica has told the asker's present process that its disk is too full for a transferred row. */
  wasFullFor({ process }: SimHost, replica: SimHost): boolean {
    return process !== undefined && this.#full.get(process)?.has(replica) === true
  }

  #take(message: Message, sender: SimProcess, from: string, to: string): void {
    const id = 'step' in message ? `${message.id}.${message.step}` : message.id
    switch (message.type) {
      case 'replicaWrite':
        return this.#asked(`${message.origin ?? from} ${to} ${id}`, message, sender)
      case 'hintedWrite':
      case 'atomicAsk':
        return this.#asked(`${from} ${to} ${id}`, message, sender)
      case 'replicaWritten':
      case 'atomicVote':
        if (message.status === ReplicaStatus.ok) this.#acknowledged(`${to} ${from} ${id}`, sender)
        else if (message.status === ReplicaStatus.full) this.#refused(`${to} ${from} ${id}`, sender)
        return
      default:
    }
  }

  #asked(name: string, message: Request['message'], asker: SimProcess): void {
    if (message.id === 0) return
    this.#open.set(name, [
      ...(this.#open.get(name) ?? []),
      { message, asker, sentMs: this.#world.timeline.nowMs },
    ])
  }

  #refused(name: string, sender: SimProcess): void {
    for (const { message, asker } of this.#open.get(name) ?? [])
      if (message.type === 'replicaWrite' && message.durable)
        this.#full.set(asker, new Set(this.#full.get(asker)).add(this.#hostOf(sender)))
  }

  #hostOf(sender: SimProcess): SimHost | undefined {
    return this.#world.allHosts.find(({ process }) => process === sender)
  }

  #acknowledged(name: string, sender: SimProcess): void {
    const host = this.#hostOf(sender)
    const open = this.#open.get(name)
    if (host === undefined || open === undefined) return
    this.#counters.count('claims checked: acknowledgements')
    const at = open.findIndex((request) => this.#isStored(host, request))
    if (at < 0) {
      const { type, rowKey } = open[0]!.message
      const { key } = rowNameOf(`d${textOf(rowKey)}`)!
      return this.#violations.add(
        'claims',
        `${host.name} acknowledged a ${type} of ${key}, which its disk lacks`,
      )
    }
    const [{ message, asker }] = open.splice(at, 1) as [Request]
    const askerHost = this.#hostOf(asker)
    if (message.type === 'replicaWrite' && message.durable && askerHost)
      this.onDurable(askerHost, host, message)
    if (open.length === 0) this.#open.delete(name)
  }

  #isStored(host: SimHost, { message, sentMs }: Request): boolean {
    const { rows, copies } = this.#world
    const rowKey = textOf(message.rowKey)
    const engineKey = message.type === 'hintedWrite' ? fallbackKey(rowKey) : `d${rowKey}`
    const credited = copies.credited(host, engineKey, sentMs)
    const isThere = (dot: string) =>
      credited.some((stored) => rows.has(engineKey, stored, dot)) ||
      rows.wasDroppedBy(host.name, engineKey, dot) ||
      rows.wasCollected(`d${rowKey}`, dot)
    return dotsIn(message).every(isThere)
  }
}

function dotsIn(message: Request['message']): string[] {
  if (message.type !== 'atomicAsk') return readObject(message.object).siblings.map(({ dot }) => dot)
  if (message.phase === 'read') return []
  return [dotOfBallot(message.phase === 'accept' ? 'accepted' : 'promised', message.ballot)]
}

function textOf(rowKey: Uint8Array): string {
  return Buffer.from(rowKey).toString('latin1')
}
