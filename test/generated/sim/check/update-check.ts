/** Judges the exact updates of one key (scenarios/updates.ts). No failover, partition or move excuses anything. */
import { limits } from '../../../../src/common/limits.js'
import type { Fate } from '../scenarios/update-calls.js'
import { hasGoodClocks } from '../swarm.js'
import type { World } from '../world.js'
import type { Excuse } from './excuses.js'
import type { Violations } from './violation.js'

/** Only updates write the `plain` key. */
export type UpdatedKind = 'document' | 'plain' | 'with siblings'

/** A blind write, or one run of an update. */
export interface Entry {
  readonly id: number
  readonly kind: 'update' | 'blind'
  outcome: Fate
  /** The ids that it has read, and those of a document's blind writes. */
  read: readonly number[]
  readBlind: readonly number[]
  /** The updates that had ended before that read. */
  before: readonly Entry[]
  /** When its first attempt was sent, and when it resolved. */
  sentMs: number
  resolvedMs: number
  /** Its caller has chosen its operation, which a document remembers beside the name of the run. */
  isChosen: boolean
  /** A majority of the owners has acknowledged this blind write. */
  isOnMajority?: boolean
}

type Values = readonly { readonly value: Uint8Array }[]

const parsed = (values: Values) => values.map(({ value }) => JSON.parse(`${Buffer.from(value)}`))

const isUnwritten = ({ outcome }: Entry) => outcome === 'stale' || outcome === 'refused'

/**
 * What an update writes. A plain key is a list of ids. A document has each id in three parts: in a text, which does not
 * merge, in an array, and in a field that no later update writes.
 */
export function fieldsAfter(kind: UpdatedKind, values: Values, { id, read }: Entry) {
  if (kind !== 'document') return { from: undefined, to: [...read, id] }
  const [{ ids, log } = {}] = parsed(values)
  const to = { ids: [...read, id].join(), log: [...(log ?? []), id], [`by ${id}`]: true }
  return { from: { ...(ids && { ids }), ...(log && { log }) }, to }
}

function partsOf(document: { ids?: string; log?: number[] }): number[][] {
  const fields = Object.keys(document).flatMap((name) =>
    name.startsWith('by ') ? Number(name.slice(3)) : [],
  )
  return [document.ids?.split(',').map(Number) ?? [], document.log ?? [], fields]
}

export class UpdateCheck {
  readonly kind: UpdatedKind
  readonly #engineKey: string
  readonly #world: World
  readonly #violations: Violations
  readonly #entries: Entry[] = []

  constructor(kind: UpdatedKind, engineKey: string, world: World, violations: Violations) {
    this.kind = kind
    this.#engineKey = engineKey
    this.#world = world
    this.#violations = violations
  }

  /** The updates that are known to have counted, or to be void. */
  get ended(): readonly Entry[] {
    return this.#entries.filter(
      ({ kind, outcome }) => kind === 'update' && (outcome === 'resolved' || outcome === 'void'),
    )
  }

  begin(kind: Entry['kind']): Entry {
    const times = { sentMs: this.#world.timeline.nowMs, resolvedMs: Number.POSITIVE_INFINITY }
    const read = { read: [], readBlind: [], before: [] }
    const entry: Entry = {
      id: this.#entries.length,
      kind,
      outcome: 'in doubt',
      isChosen: false,
      ...read,
      ...times,
    }
    this.#entries.push(entry)
    return entry
  }

  /** A run has read these values. `before` is what had `ended` when its read began. */
  beginUpdate(values: Values, before: readonly Entry[], hasReadMajority: boolean): Entry {
    const read = this.#idsIn(values, hasReadMajority ? before : [])
    return Object.assign(this.begin('update'), { read, readBlind: parsed(values)[0]?.blind ?? [], before })
  }

  end(entry: Entry, fate: Fate): void {
    const { id } = entry
    const others = this.ended
    entry.outcome = fate
    if (fate === 'resolved') entry.resolvedMs = this.#world.timeline.nowMs
    if (entry.kind === 'blind') return
    if (fate === 'reused')
      this.#wrong(`refuses update ${id}, though no other run of its operation has counted`)
    if (fate === 'hidden' && this.#whyHidden(entry) === undefined)
      this.#wrong(`cannot tell whether update ${id} has counted`)
    for (const other of others) {
      const fates = [fate, other.outcome]
      const [voided, resolved] = fate === 'void' ? [entry, other] : [other, entry]
      if (fates.includes('void') && fates.includes('resolved') && resolved.read.includes(voided.id))
        this.#wrong(`update ${resolved.id} has built on ${voided.id}, which is void`)
      if (fates.some((one) => one !== 'resolved') || entry.read.includes(other.id)) continue
      if (entry.before.includes(other) || !other.read.includes(id))
        this.#wrong(`update ${id} has resolved without having seen ${other.id}, which has too`)
    }
  }

  atEnd(values: Values): void {
    const ids = this.#idsIn(values, this.ended)
    const [{ blind = ids } = {}] = parsed(values)
    for (const { id, kind, outcome } of this.#entries)
      if (outcome === 'resolved' && !(kind === 'blind' ? blind : ids).includes(id))
        this.#wrong(`has lost the ${kind} write ${id}`)
  }

  /** Simulated nodes prune a version vector after moments, where real ones wait an hour. */
  whyRefused(): Excuse | undefined {
    return this.#world.rows.wasPruned(this.#engineKey) ? 'read before a pruning' : undefined
  }

  /** A plain key goes by what the update has read, and a document by the time of its first attempt. */
  #whyHidden(entry: Entry): Excuse | undefined {
    const { config, timeline } = this.#world
    const isDocument = this.kind === 'document'
    const marginMs = hasGoodClocks(config) ? 2 * limits.repeatClockMarginMs : Number.POSITIVE_INFINITY
    const known = [...entry.read, ...entry.readBlind]
    const isEarlier = ({ id, resolvedMs }: Entry) =>
      known.includes(id) && (!isDocument || resolvedMs < entry.sentMs - marginMs)
    const between = this.#entries.filter(
      (other) => other !== entry && !isEarlier(other) && !isUnwritten(other) && other.outcome !== 'void',
    )
    const names = between.length + between.filter(({ isChosen }) => isChosen && isDocument).length
    const wasPut = !isDocument && between.some(({ kind }) => kind === 'blind')
    if (wasPut || names >= (isDocument ? config.documentOperations : limits.atomicNames)) return 'hidden fate'
    const isSettled = (other: Entry) =>
      entry.before.some(({ outcome, read }) => outcome === 'resolved' && read.includes(other.id)) ||
      (other.isOnMajority && other.resolvedMs < entry.sentMs)
    const puts = this.#entries.filter(({ id, kind }) => kind === 'blind' && entry.read.includes(id))
    if (!puts.every(isSettled)) return 'read ahead of the owners'
    // The key may have been created, deleted and removed since.
    const isOld = timeline.nowMs - entry.sentMs >= limits.gcAfterMs
    return entry.read.length === 0 && isOld ? 'repeat after tombstone GC' : this.whyRefused()
  }

  /** The ids that a read shows, of all its siblings. It must show none of the `ended` ones that are void. */
  #idsIn(values: Values, ended: readonly Entry[]): number[] {
    if (values.length > 1 && this.kind !== 'with siblings') this.#wrong(`has ${values.length} siblings`)
    const isDocument = this.kind === 'document'
    const lists: number[][] = isDocument ? partsOf(parsed(values)[0] ?? {}) : parsed(values)
    for (const ids of lists)
      for (const [at, id] of ids.entries()) {
        const entry = this.#entries[id]!
        if (ids.indexOf(id) < at) this.#wrong(`counts update ${id} twice`)
        if (isUnwritten(entry)) this.#wrong(`shows update ${id}, of which nothing was written`)
        if (entry.outcome === 'void' && ended.includes(entry))
          this.#wrong(`shows update ${id}, which is void`)
        if (isDocument && lists.some((part) => !part.includes(id)))
          this.#wrong(`shows a part of update ${id}`)
      }
    return [...new Set(isDocument ? lists[0] : lists.flat())]
  }

  #wrong(what: string): void {
    if (this.#world.whyQuorumsMiss(false, {}) === undefined)
      this.#violations.add('updates', `the key "${this.kind}": ${what}`)
  }
}
