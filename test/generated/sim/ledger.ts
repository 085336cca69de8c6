/**
 * The history as clients know it. Every write has a number, and every context stands for a set of writes. The ledger
 * uses no clocks or dots: the values that came with a context tell which writes it covers.
 *
 *   read gives values 4, 7         the context covers 4, 7 and all that the writers of 4 and 7 had covered
 *   write 9 with that context      covers 9 and the same
 *   its answer's context           covers the same, and no other value unless a delete or a replacing put has removed it
 *
 * So clients alone can establish that 9 supersedes 4, and a database that disagrees is wrong.
 *
 * A retry has the same value, context and operation id. A proxy's repeat has no operation id, so one copy may end up beside
 * the successor of another.
 * Deletes without a context and replacing puts remove whatever their coordinator sees. They certainly cover writes
 * that a quorum acknowledged before them, and may cover any write that began before they ended.
 */
import type { Excuse } from './check/excuses.js'

export type Outcome =
  | 'open'
  | 'acked'
  /** It may have happened, or happen yet. */
  | 'unknown'
  /** The database said that nothing happened. */
  | 'refused'

/** What a context stands for. */
export interface Knowledge {
  /** Writes that its client knows to be covered. */
  readonly covers: ReadonlySet<number>
  /** The context itself, where the checkers can read it. */
  readonly bytes?: Uint8Array
}

export const KNOWS_NOTHING: Knowledge = { covers: new Set() }

export interface WriteEntry {
  readonly id: number
  readonly key: string
  readonly kind: 'put' | 'delete'
  /** It was given no context, and removes what its coordinator sees. */
  readonly replacesAll: boolean
  /** Writes that it supersedes, closed under itself, without its own id. */
  readonly covers: Set<number>
  /** See `Knowledge.bytes`. */
  readonly context: Uint8Array | undefined
  /** Distinct durable nodes that an acknowledgement promises. */
  w: number
  /** It asked for a sloppy quorum. */
  readonly sloppy: boolean
  /** Why a read at a quorum of owners may miss it although it is acknowledged. */
  mayBeMissed: Excuse | undefined
  /**
   * If rows are acknowledged from memory: the host whose process has ended since the write began, or 'several'. A
   * single replica that lost the write counts again only after asking a majority of the others, one of which has it.
   * With two there is no guarantee until replicas converge.
   */
  forgottenBy: string | undefined
  /** The write was only in memory and is lost there. Its acknowledgement now means only that it may have happened. */
  isForgotten: boolean
  readonly begunAt: number
  /** After this ledger step it certainly has no effect any more; Infinity while that is open. */
  endedAt: number
  /** Its first acknowledgement by owners alone; as long as there was none, the last of the others. */
  ackedAt: number
  outcome: Outcome
  attempts: number
  /** An attempt got no answer: it may happen at any later time. */
  lingers: boolean
  /** Why it may be shown after it was superseded. */
  mayComeBack: Excuse | undefined
  /** Why no node can tell that two attempts are one write, if they get two dots. */
  copiesStay: Excuse | undefined
  readonly valueBytes: number
}

/** Replaced operations that a row remembers; a few less, for those of other clients that are under way. */
export const OPERATIONS_REMEMBERED = 10

export class KeyLedger {
  readonly key: string
  readonly writes: WriteEntry[] = []
  /** The writes up to this id had begun when a row of the key was last collected. */
  collectedAfterId = 0

  constructor(key: string) {
    this.key = key
  }

  /**
   * A row of the key was collected, and its operation ids with it. `forgets` selects the writes that it knew and that
   * may be retried.
   */
  collected(forgets: (entry: WriteEntry) => boolean): void {
    this.collectedAfterId = this.writes.at(-1)?.id ?? 0
    for (const entry of this.writes) if (forgets(entry)) entry.mayComeBack ??= 'repeat after tombstone GC'
  }

  /** Writes that happened, or may have, and supersede `id` by what their clients held. */
  isSuperseded(entry: WriteEntry): boolean {
    return this.writes.some((other) => other.id !== entry.id && this.#mayReplace(other, entry))
  }

  /** The given writes and all that their writers had seen. */
  closure(ids: Iterable<number>, find: (id: number) => WriteEntry | undefined): Knowledge {
    const covers = new Set<number>()
    for (const id of ids) {
      covers.add(id)
      for (const covered of find(id)?.covers ?? []) covers.add(covered)
    }
    return { covers }
  }

  /**
   * Why a client that knows these writes may be shown neither `entry` nor a successor. Tombstones give way to each other
   * and to later writes without any context naming them, and a write without a context does not say what it removes.
   */
  whyRemoved(entry: WriteEntry, { covers }: Knowledge): Excuse | undefined {
    const sent = this.writes.filter((other) => other !== entry && other.outcome !== 'refused')
    const isDeleted = ({ id }: WriteEntry) =>
      sent.some(({ kind, covers }) => kind === 'delete' && covers.has(id))
    if (isDeleted(entry)) return 'being deleted'
    const hasReplaced = (other: WriteEntry) =>
      other.replacesAll &&
      entry.begunAt < other.endedAt &&
      (other.kind === 'delete' || covers.has(other.id) || isDeleted(other))
    return sent.some(hasReplaced) ? 'replaced without a context' : undefined
  }

  #mayReplace(other: WriteEntry, entry: WriteEntry): boolean {
    if (other.outcome === 'refused') return false
    return other.covers.has(entry.id) || (other.replacesAll && entry.begunAt < other.endedAt)
  }
}

export class Ledger {
  readonly keys = new Map<string, KeyLedger>()
  readonly #writes: WriteEntry[] = []
  #steps = 0

  /** The order in which clients began and ended things; two things with different numbers are in real order. */
  step(): number {
    this.#steps += 1
    return this.#steps
  }

  key(name: string): KeyLedger {
    let key = this.keys.get(name)
    if (key === undefined) {
      key = new KeyLedger(name)
      this.keys.set(name, key)
    }
    return key
  }

  find(id: number): WriteEntry | undefined {
    return this.#writes[id - 1]
  }

  /** This host has lost the rows that it held only in memory. */
  memoryLost(host: string): void {
    for (const entry of this.#writes) {
      if (entry.forgottenBy === undefined) entry.forgottenBy = host
      else if (entry.forgottenBy !== host) entry.forgottenBy = 'several'
      if (entry.forgottenBy === 'several') entry.mayBeMissed = 'lost from memory'
    }
  }

  /** As many nodes as acknowledged this write have lost it, and no disk has it. */
  forgotten(entry: WriteEntry): void {
    entry.isForgotten = true
    entry.lingers = true
    entry.endedAt = Number.POSITIVE_INFINITY
    entry.ackedAt = Number.POSITIVE_INFINITY
    if (entry.outcome === 'acked') entry.outcome = 'unknown'
  }

  get size(): number {
    return this.#writes.length
  }

  begin(
    key: string,
    fields: Pick<WriteEntry, 'kind' | 'replacesAll' | 'w' | 'valueBytes' | 'sloppy'>,
    knowledge: Knowledge,
  ): WriteEntry {
    const entry: WriteEntry = {
      id: this.#writes.length + 1,
      key,
      ...fields,
      covers: new Set(knowledge.covers),
      context: knowledge.bytes,
      mayBeMissed: undefined,
      forgottenBy: undefined,
      isForgotten: false,
      begunAt: this.step(),
      endedAt: Number.POSITIVE_INFINITY,
      ackedAt: Number.POSITIVE_INFINITY,
      outcome: 'open',
      attempts: 1,
      lingers: false,
      mayComeBack: undefined,
      copiesStay: undefined,
    }
    this.#writes.push(entry)
    this.key(key).writes.push(entry)
    return entry
  }

  /** A further attempt begins. */
  again(entry: WriteEntry): void {
    entry.attempts += 1
    entry.endedAt = Number.POSITIVE_INFINITY
    if (entry.outcome === 'refused') entry.outcome = 'open'
  }

  /**
   * A dot of this write is seen for the first time; it has `dots` now. No copy may outlive a write that has seen another
   * one, except in the cases of docs/reference/guarantees.md.
   */
  minted(entry: WriteEntry, dots: number): void {
    const key = this.key(entry.key)
    if (entry.attempts === 1) {
      // What it replaces was settled when it got its dot.
      if (entry.replacesAll) entry.endedAt = Math.min(entry.endedAt, this.step())
      return
    }
    const isSuperseded = key.isSuperseded(entry)
    // An earlier copy may have been replaced before any disk had it.
    if (dots === 1 && !isSuperseded) return
    const since = key.writes.filter((other) => other.begunAt > entry.begunAt).length
    entry.mayComeBack ??= entry.copiesStay
    if (entry.id <= key.collectedAfterId) entry.mayComeBack ??= 'repeat after tombstone GC'
    if (isSuperseded && since > OPERATIONS_REMEMBERED) entry.mayComeBack ??= 'repeat after its replacement'
  }

  /**
   * The context could not hold all operation ids that its client had seen. A node that never held those versions will
   * not recognise another copy of them (docs/reference/guarantees.md).
   */
  namesNotAll(entry: WriteEntry): void {
    for (const id of entry.covers) {
      const covered = this.find(id)
      if (covered !== undefined && covered.attempts > 1)
        covered.mayComeBack ??= 'repeat beyond the names in a context'
    }
  }

  /**
   * One attempt ended. What happened once is not undone by what a later attempt hears. `excuse`: why its acknowledgement
   * promises readers nothing.
   */
  end(entry: WriteEntry, heard: 'acked' | 'unknown' | 'refused', excuse?: Excuse): void {
    const at = this.step()
    const outcome = heard === 'acked' && entry.isForgotten ? 'unknown' : heard
    if (outcome === 'unknown') entry.lingers = true
    if (!entry.lingers) entry.endedAt = at
    if (outcome === 'acked') {
      // An acknowledgement that counted fallbacks guarantees readers nothing. The next one may.
      if (entry.outcome !== 'acked' || entry.mayBeMissed !== undefined) {
        entry.ackedAt = at
        entry.mayBeMissed = entry.forgottenBy === 'several' ? 'lost from memory' : excuse
      }
      entry.outcome = 'acked'
    } else if (entry.outcome === 'open') entry.outcome = outcome
  }
}

const FILL = 'abcdefghijklmnopqrstuvwxyz0123456789'
/** The filler of all values, as it begins at each of its places. */
const FILLERS = Array.from(FILL, (_, first) =>
  Buffer.from(Array.from(FILL, (_letter, at) => FILL.charCodeAt(((first + at) * 7) % FILL.length))),
)

/** The value of this write: its name, then filler that follows from it. */
export function valueBytesOf(id: number, valueBytes: number): Uint8Array {
  const name = `w${id}|`
  const value = Buffer.allocUnsafe(Math.max(valueBytes, name.length))
  value.write(name, 'latin1')
  return value.fill(FILLERS[(name.length + id * 7) % FILL.length] as Buffer, name.length)
}

const NAME = /^w(\d{1,7})\|/

/** Which write a value is; undefined when no client ever wrote these bytes. */
export function idInValue(value: Uint8Array): number | undefined {
  const head = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, 16)).toString('latin1')
  const match = NAME.exec(head)
  return match === null ? undefined : Number(match[1])
}

/** The operation id that a client sends along, the same for every attempt. Two of three are made up, not chosen. */
export function operationOf(id: number): Uint8Array {
  return Buffer.from(id % 3 === 0 ? `o${id}` : `o${id}~`)
}

export function idInOperation(operation: string): number | undefined {
  const match = /^o(\d{1,7})~?$/.exec(operation)
  return match === null ? undefined : Number(match[1])
}
