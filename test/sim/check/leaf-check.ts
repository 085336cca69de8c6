/**
 * Holds each answer that rests on leaves against the replica's disk. At some moment between question and answer, its
 * rows in that range must have had the asker's digest, and none was incomplete. For a read, the key's row must then have
 * held the very object that the asker has read.
 */
import { groupOfRange } from '../../../src/common/groups.js'
import {
  digestOf,
  makeRowKey,
  merkleCommit,
  merkleCreate,
  merkleFree,
  merkleLevel,
  ROW_FLAGS,
  rowFlags,
  rowObject,
} from '../../../src/kernel/index.js'
import type { ListKeys, ListRange, Message, ReplicaRead } from '../../../src/wire/messages.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { SimProcess } from '../process.js'
import type { World } from '../world.js'
import type { Violations } from './violation.js'
import { eachWatched } from './watched-messages.js'

/** The numbers of these questions and their answers on the wire. */
const WATCHED = new Set([3, 4, 11, 12, 205])
const NOTHING = new Uint8Array(0)

type Question = ReplicaRead | ListKeys | ListRange
/** By database key. */
type Rows = Map<string, Uint8Array | undefined>

interface Write {
  readonly timeMs: number
  readonly key: string
  readonly before: Uint8Array | undefined
  readonly after: Uint8Array | undefined
}

export class LeafCheck {
  readonly #world: Pick<World, 'timeline' | 'allHosts'>
  readonly #violations: Violations
  readonly #counters: Counters
  /** By asker, replica and id. */
  readonly #asked = new Map<string, { readonly question: Question; readonly sentMs: number }>()
  /** By host and range, oldest first. */
  readonly #writes = new Map<string, Write[]>()

  constructor(world: Pick<World, 'timeline' | 'allHosts'>, violations: Violations, counters: Counters) {
    this.#world = world
    this.#violations = violations
    this.#counters = counters
  }

  /** `before` is undefined for a damaged row too, which the leaves still hold as it was written. */
  written(host: SimHost, key: string, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    if (key[0] !== 'd') return
    const name = `${host.name} ${key.slice(0, 3)}`
    const writes = this.#writes.get(name) ?? []
    const last = before ?? writes.findLast((write) => write.key === key)?.after
    writes.push({ timeMs: this.#world.timeline.nowMs, key, before: last, after })
    this.#writes.set(name, writes)
  }

  /** `from`, `to`: node ids. */
  sent(frame: Buffer, sender: SimProcess, from: string, to: string): void {
    eachWatched(frame, WATCHED, (message) => this.#take(message, sender, from, to))
  }

  #take(message: Message, sender: SimProcess, from: string, to: string): void {
    if ('leaves' in message && message.leaves !== undefined)
      this.#asked.set(`${from} ${to} ${message.id}`, {
        question: message,
        sentMs: this.#world.timeline.nowMs,
      })
    const host = 'byLeaves' in message && this.#world.allHosts.find(({ process }) => process === sender)
    if (!host) return
    const asked = this.#asked.get(`${to} ${from} ${message.id}`)
    if (asked === undefined)
      return this.#violations.add('claims', `${host.name} confirmed leaves that nobody sent`)
    const { question, sentMs } = asked
    const what = question.type === 'replicaRead' ? 'read' : 'page'
    this.#counters.count(`claims checked: confirmed ${what}s`)
    const rowKey =
      'rowKey' in question ? question.rowKey : makeRowKey(question.bucket, groupOfRange(question)!)
    const key = `d${Buffer.from(rowKey).toString('latin1')}`
    for (const rows of this.#statesSince(host, key.slice(0, 3), sentMs))
      if (bearsOut(rows, key, question)) return
    const name = JSON.stringify(key.slice(4))
    this.#violations.add(
      'claims',
      `${host.name} confirmed a ${what} of ${name} by leaves, and has other rows`,
    )
  }

  /** The rows of a range as they are now, and before each write back to that time. */
  *#statesSince({ name, disk }: SimHost, range: string, sinceMs: number): Generator<Rows> {
    const keys = disk.keys().filter((key) => key.startsWith(range))
    const rows: Rows = new Map(keys.map((key) => [key, disk.get(key)]))
    yield rows
    for (const { timeMs, key, before } of this.#writes.get(`${name} ${range}`)?.toReversed() ?? []) {
      if (timeMs < sinceMs) return
      yield rows.set(key, before)
    }
  }
}

function bearsOut(rows: Rows, key: string, question: Question): boolean {
  if ([...rows.values()].some((row) => row && rowFlags(row) & ROW_FLAGS.INCOMPLETE)) return false
  if (Buffer.compare(digestOfLeaves(rows, key), question.leaves!) !== 0) return false
  if (question.type !== 'replicaRead') return true
  const row = rows.get(key)
  return row !== undefined && Buffer.compare(digestOf(rowObject(row)), question.digest) === 0
}

/** From a tree of this range alone. */
function digestOfLeaves(rows: Rows, keyInRange: string): Uint8Array {
  const partition = 256 * keyInRange.charCodeAt(1) + keyInRange.charCodeAt(2)
  const tree = merkleCreate({ partition, partitionBits: 16, segmentBits: 4, fanBits: 4 })
  for (const [key, row] of rows)
    if (row !== undefined)
      merkleCommit(Uint32Array.of(tree), [Buffer.from(key.slice(1), 'latin1'), NOTHING, row])
  const leaves = Buffer.alloc(16 * 16)
  merkleLevel(tree, 1, 0, 16, leaves)
  merkleFree(tree)
  return digestOf(leaves)
}
