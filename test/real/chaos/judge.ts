/**
 * Judges a history: replays it into the simulator's ledger and checks every answer by the simulator's rules
 * (`test/generated/sim/check/history-check.ts`). It uses no version vectors or dots.
 *
 * The judge assumes only what a client can see. Answers without the mark `Rotunda-Sloppy` must rest on owners.
 */
import { ERRORS, type ErrorCode } from '../../../src/common/errors.js'
import { coverReplaced, HistoryCheck } from '../../generated/sim/check/history-check.js'
import { Violations } from '../../generated/sim/check/violation.js'
import { KNOWS_NOTHING, type Knowledge, Ledger, type WriteEntry } from '../../generated/sim/ledger.js'
import { type Completion, type HistoryEvent, hasChosenName, type Invocation } from './history.js'
import { RetriedWrites } from './retried-writes.js'

export interface JudgedCluster {
  readonly nodes: number
  /** The replication factor. */
  readonly n: number
}

interface FinalRead {
  readonly node: string
  readonly etag: string
  readonly seen: readonly WriteEntry[]
}

/** A request under way, and the ledger step at which it began. */
interface Open {
  readonly asked: Invocation
  readonly begunAt: number
}

export class Judge {
  readonly ledger = new Ledger()
  readonly violations: Violations
  readonly judged = { acknowledged: 0, reads: 0, sloppy: 0, listings: 0, finalReads: 0 }
  readonly #cluster: JudgedCluster
  readonly #check: HistoryCheck
  readonly #open = new Map<number, Open>()
  readonly #contexts = new Map<number, Knowledge>()
  readonly #used = new Set<number>()
  readonly #finals = new Map<string, FinalRead[]>()
  readonly #retries: RetriedWrites
  readonly #chosenRepeats = { all: 0, refused: 0 }
  #nowMs = 0

  constructor(cluster: JudgedCluster) {
    this.#cluster = cluster
    this.violations = new Violations(() => this.#nowMs)
    this.#retries = new RetriedWrites(this.ledger, cluster.nodes > cluster.n)
    this.#check = new HistoryCheck(this.ledger, this.violations, cluster.n)
  }

  /** Replays a whole history and judges every answer of it, the final reads among them. */
  replay(events: readonly HistoryEvent[]): void {
    for (const event of events)
      if (event.type === 'invoke' && event.context !== undefined) this.#used.add(event.context)
    for (const event of events) {
      this.#nowMs = event.at
      if (event.type === 'invoke') this.#invoke(event)
      else if ('op' in event) this.#complete(event)
    }
    for (const [key, reads] of this.#finals) this.#compare(key, reads)
  }

  #whySloppy({ op, sloppy }: Completion): 'sloppy' | undefined {
    if (!sloppy) return undefined
    this.judged.sloppy += 1
    if (this.#cluster.nodes <= this.#cluster.n)
      this.violations.add('A5', `the answer to request ${op} is marked sloppy, and no fallback could count`)
    return 'sloppy'
  }

  #invoke(asked: Invocation): void {
    if (asked.f === 'put' || asked.f === 'delete') this.#begin(asked)
    this.#open.set(asked.op, { asked, begunAt: this.ledger.step() })
  }

  #begin(asked: Invocation): void {
    const { key, write, attempt, w = 0, valueBytes = 0 } = asked
    const known = this.ledger.find(write ?? 0)
    if (attempt !== 1 && known !== undefined) {
      this.#retries.begun(known)
      return this.ledger.again(known)
    }
    const kind = asked.f === 'put' ? 'put' : 'delete'
    const replacesAll = kind === 'delete' && asked.context === undefined
    const knowledge = this.#contexts.get(asked.context ?? 0) ?? KNOWS_NOTHING
    const entry = this.ledger.begin(key, { kind, replacesAll, w, valueBytes, sloppy: true }, knowledge)
    if (entry.id !== write) throw new Error(`the history calls write ${entry.id} ${write}`)
  }

  #complete(told: Completion): void {
    const open = this.#open.get(told.op)
    if (open === undefined) throw new Error(`request ${told.op} ended and never began`)
    this.#open.delete(told.op)
    const { asked } = open
    this.#tolerable(asked, told)
    if (asked.f === 'get') this.#read(open, told)
    else if (asked.f === 'list') this.#listed(asked, told)
    else this.#written(open, told)
  }

  /** Every request is well formed, so some answers are wrong whatever else happens. */
  #tolerable({ node, f, key, op, write, attempt = 1 }: Invocation, { code = '' }: Completion): void {
    if (code === 'INTERNAL')
      this.violations.add(
        'crash',
        `${node} answered ${f} ${key} (request ${op}) with INTERNAL, which is a bug`,
      )
    if (attempt > 1 && hasChosenName(write!)) {
      const repeats = this.#chosenRepeats
      repeats.all++
      // Few are displaced, and the history does not show which.
      if (code === 'REPEAT_TOO_LATE' && ++repeats.refused <= 3 + repeats.all / 20) return
    }
    const kind = ERRORS[code as ErrorCode] as (typeof ERRORS)[ErrorCode] | undefined
    if (kind !== undefined && kind.status < 500 && code !== 'TOO_MANY_SIBLINGS' && code !== 'REQUEST_TIMEOUT')
      this.violations.add('A5', `${node} refused ${f} ${key} (request ${op}), which is sound, with ${code}`)
  }

  #written({ asked, begunAt }: Open, told: Completion): void {
    const { type, op } = told
    const entry = this.ledger.find(asked.write ?? 0)
    if (entry === undefined) return
    if (asked.attempt !== 1) this.#retries.ended(entry, told)
    if (type !== 'ok') return this.ledger.end(entry, type === 'fail' ? 'refused' : 'unknown')
    const sloppy = this.#whySloppy(told)
    if (entry.replacesAll && sloppy === undefined) coverReplaced(this.ledger, entry, begunAt, this.#cluster.n)
    this.ledger.end(entry, 'acked', sloppy)
    this.judged.acknowledged += 1
    if (this.#used.has(op)) this.#contexts.set(op, this.#afterWrite(entry, asked))
  }

  #afterWrite(entry: WriteEntry, { context }: Invocation): Knowledge {
    const given = this.#contexts.get(context ?? 0) ?? KNOWS_NOTHING
    return { covers: new Set([...given.covers, entry.id]) }
  }

  #read({ asked, begunAt }: Open, told: Completion): void {
    if (told.type !== 'ok') return
    const where = `the read by ${asked.client} at ${asked.node} (r=${asked.r}, request ${asked.op})`
    for (const what of told.foreign ?? [])
      this.violations.add('A12', `${where} of ${asked.key} shows what nobody wrote: ${what}`)
    const seen = this.#identified(asked, told.seen ?? [], where)
    this.judged.reads += 1
    for (const entry of seen) entry.mayComeBack ??= this.#retries.whyMayComeBack(entry)
    this.#check.shown(asked.key, seen, { begunAt, r: asked.r ?? 1, mayBeOld: this.#whySloppy(told) }, where)
    if (this.#used.has(told.op)) this.#contexts.set(told.op, this.#check.closure(asked.key, seen))
    if (asked.final === undefined) return
    const reads = this.#finals.get(asked.key) ?? []
    this.#finals.set(asked.key, reads)
    reads.push({ node: asked.node, etag: told.etag ?? '', seen })
  }

  #identified({ key }: Invocation, ids: readonly number[], where: string): WriteEntry[] {
    const seen = new Map<number, WriteEntry>()
    for (const id of ids) {
      const entry = this.ledger.find(id)
      if (entry === undefined || entry.key !== key) {
        this.violations.add('A12', `${where} of ${key} shows write ${id}, which is none of this key`)
        continue
      }
      if (entry.outcome === 'refused')
        this.violations.add('A12', `write ${id} of ${key} was refused, and yet it is in ${where}`)
      if (seen.has(id) && entry.attempts === 1)
        this.violations.add('A7', `${where} of ${key} shows write ${id} twice, which was sent once`)
      seen.set(id, entry)
    }
    return [...seen.values()]
  }

  /** A page must hold only keys that were written, in byte order and without repeats. */
  #listed(asked: Invocation, { type, keys = [] }: Completion): void {
    if (type !== 'ok') return
    this.judged.listings += 1
    const where = `the listing by ${asked.client} at ${asked.node} (request ${asked.op})`
    for (const [index, key] of keys.entries()) {
      const before = keys[index - 1]
      if (before !== undefined && Buffer.compare(Buffer.from(before), Buffer.from(key)) >= 0)
        this.violations.add('listing', `${where} has ${key} after ${before}`)
      if (!this.ledger.keys.get(key)?.writes.length)
        this.violations.add('listing', `${where} has ${key}, which nobody ever wrote`)
    }
    if (asked.final !== undefined) this.#listedInTheEnd(where, keys)
  }

  /** By then every key was read at every node. */
  #listedInTheEnd(where: string, keys: readonly string[]): void {
    const listed = new Set(keys)
    for (const [key, reads] of this.#finals) {
      const live = (reads[0]?.seen.length ?? 0) > 0
      if (live === listed.has(key)) continue
      this.violations.add(
        'listing',
        `${where} ${live ? 'lacks' : 'has'} ${key}, which is ${live ? '' : 'not '}live`,
      )
    }
  }

  /** All nodes must return the same versions of a key, and exactly the expected ones (A1, A2, A3, A4). */
  #compare(key: string, reads: readonly FinalRead[]): void {
    const [first] = reads
    if (first === undefined) return
    this.judged.finalReads += reads.length
    for (const other of reads) {
      if (sameRead(first, other)) continue
      const shown = [first, other].map(({ node, seen, etag }) => `${node} shows [${idsOf(seen)}] ${etag}`)
      this.violations.add('A4', `the nodes differ about ${key} in the end: ${shown.join(', ')}`)
    }
    for (const { seen } of reads) this.#check.left(key, seen)
  }
}

function idsOf(seen: readonly WriteEntry[]): string {
  return seen
    .map(({ id }) => id)
    .sort((left, right) => left - right)
    .join()
}

function sameRead(one: FinalRead, other: FinalRead): boolean {
  return one.etag === other.etag && idsOf(one.seen) === idsOf(other.seen)
}
