/**
 * The membership state. It only grows, so copies merge to the same result in any order, any number of times (a CRDT).
 * It holds:
 *
 * - the cluster's birth: its id and initial N and Q, written once;
 * - changes (join, remove, split, …), each with a Lamport stamp and an author. They come from operators, never from
 *   failure detectors;
 * - each member's facts (addresses, boot, incarnation), of which the later (boot, revision) wins;
 * - the latest properties of each configured bucket (dropped ones are freed: dropped-buckets.ts);
 * - the progress of moving partitions (moves.ts).
 *
 * The placement table follows from birth and changes alone, so new facts move no data.
 */

import type { SupportedVersions } from '../../formats/version-ranges.js'
import type { Digest64 } from '../../wire/messages.js'
import { mergeBuckets } from '../buckets/buckets.js'
import type { BucketRegister } from '../buckets/register.js'
import type { Birth, Change, History } from './history.js'
import { type CurrentOwners, type Moves, mergeMoves, sameList, splitMoves, textOrder } from './moves.js'
import { hostOf, hostsByProcess, type Table, tableOf } from './table.js'

const NO_IDS: readonly never[] = []

/** The content of a change, without time and author. */
export type Act = Pick<Change, 'kind' | 'member' | 'weight' | 'zone' | 'amount' | 'replaced' | 'cores'>

/** An act that concerns the whole cluster. */
export function clusterAct(kind: 'split' | 'copies', amount: number): Act {
  return { kind, member: '', weight: 1, zone: '', amount }
}

/** The present Q. It only grows, and no split is ever void. */
export function partitionsIn(birth: Birth, changes: readonly Change[]): number {
  return changes.reduce(
    (most, { kind, amount = 1 }) => (kind === 'split' ? Math.max(most, amount) : most),
    birth.partitions,
  )
}

export interface MemberFacts {
  readonly id: string
  readonly name: string
  /** Where clients reach it. */
  readonly address: string
  /** Where nodes reach it. */
  readonly peerAddress: string
  readonly boot: number
  /** Counts changes within one boot. */
  readonly revision: number
  /** 16 hex digits; new after every unclean start. */
  readonly incarnation: string
  /** 16 hex digits, new with every start: tells two runs apart that claim the same boot (a directory restored from an old copy). */
  readonly session: string
  /** True while it may lack rows and is being rebuilt. */
  readonly incomplete: boolean
  /** The versions that its build supports. Absent means the first ones (wire/versions.ts). */
  readonly speaks?: SupportedVersions
}

export interface ClusterState extends History {
  /** Sorted by id. */
  readonly facts: readonly MemberFacts[]
  /** Sorted by bucket. */
  readonly buckets: readonly BucketRegister[]
  /** Absent if every partition's current owners are those of the latest table. */
  readonly moves?: Moves
}

export function changeOrder(a: Change, b: Change): number {
  return (
    a.stamp - b.stamp ||
    textOrder(a.author, b.author) ||
    textOrder(a.kind, b.kind) ||
    textOrder(a.member, b.member) ||
    a.weight - b.weight ||
    textOrder(a.zone, b.zone) ||
    (a.amount ?? 0) - (b.amount ?? 0) ||
    textOrder(a.replaced ?? '', b.replaced ?? '') ||
    textOrder(a.cores?.join() ?? '', b.cores?.join() ?? '')
  )
}

/** Commutative, associative, idempotent. States of different clusters never meet: the handshake keeps strangers out. */
export function mergeStates(a: ClusterState, b: ClusterState): ClusterState {
  if (a.birth.clusterId !== b.birth.clusterId) throw new RangeError('two clusters cannot be merged')
  const merged = {
    birth: a.birth,
    changes: mergeChanges(a.changes, b.changes),
    facts: mergeFacts(a.facts, b.facts),
    buckets: mergeBuckets(a.buckets, b.buckets),
  }
  if (a.moves === undefined && b.moves === undefined && areAlike(a.changes, b.changes)) return merged
  return canonical({ ...merged, moves: mergeMoves(movesOf(a), movesOf(b)) })
}

/** Returns one of the inputs if it contains the other, so that its cached table stays valid. */
export function mergeChanges(a: readonly Change[], b: readonly Change[]): readonly Change[] {
  if (areAlike(a, b)) return a
  const sorted = [...a, ...b].sort(changeOrder)
  const merged: Change[] = []
  for (const change of sorted) {
    const last = merged.at(-1)
    if (last === undefined || changeOrder(last, change) !== 0) merged.push(change)
    else if (tieBreakOrder(last, change) < 0) merged[merged.length - 1] = change
  }
  if (areAlike(merged, a)) return a
  return areAlike(merged, b) ? b : merged
}

function areAlike(a: readonly Change[], b: readonly Change[]): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  return a.every((change, i) => {
    const other = b[i]!
    return change === other || (changeOrder(change, other) === 0 && tieBreakOrder(change, other) === 0)
  })
}

/**
 * Orders two records of the same change by their time and links. A member that loses its directory before a change has
 * spread may record it again under the same stamp. Either record will do, if all members pick the same.
 */
function tieBreakOrder(a: Change, b: Change): number {
  return a.atMs - b.atMs || (a.seen ?? -1) - (b.seen ?? -1) || marksOrder(a.after, b.after)
}

function marksOrder(a: Change['after'], b: Change['after']): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined)
  const differs = a.findIndex((mark, i) => mark.stamp !== b[i]?.stamp || mark.author !== b[i]?.author)
  const [mine, others] = [a[differs], b[differs]]
  if (mine === undefined || others === undefined) return a.length - b.length
  return mine.stamp - others.stamp || textOrder(mine.author, others.author)
}

/** For each table, the `Moves` in which no partition is moving. */
const idleMoves = new WeakMap<Table, Moves>()

/** The progress of every partition, even if the state omits it. */
export function movesOf(state: ClusterState): Moves {
  if (state.moves !== undefined) return splitMoves(state.moves, partitionsIn(state.birth, state.changes))
  const table = tableOf(state.birth, state.changes)
  return idleMoves.getOrInsertComputed(table, ({ level, lists }) => ({
    current: lists.map((list) => ({ level, list })),
    transfers: [],
    left: [],
  }))
}

/** Omits moves that follow from the table, so that equivalent states have equal bytes. */
function canonical(state: ClusterState & { readonly moves: Moves }): ClusterState {
  const { current, transfers, left } = state.moves
  const { level, lists } = tableOf(state.birth, state.changes)
  const isPlain = (one: CurrentOwners, partition: number) =>
    one.level === level && sameList(one.list, lists[partition]!)
  if (transfers.length + left.length > 0 || !current.every(isPlain)) return state
  const { moves: _, ...rest } = state
  return rest
}

function mergeFacts(a: readonly MemberFacts[], b: readonly MemberFacts[]): readonly MemberFacts[] {
  const latest = new Map<string, MemberFacts>()
  for (const facts of [...a, ...b]) {
    const known = latest.get(facts.id)
    if (known === undefined || isLater(facts, known)) latest.set(facts.id, facts)
  }
  return [...latest.values()].sort((x, y) => textOrder(x.id, y.id))
}

/** Compares boot, then revision. A tie means two processes under one identity, and any fixed choice will do. */
export function isLater(a: MemberFacts, b: MemberFacts): boolean {
  return (
    (a.boot - b.boot ||
      a.revision - b.revision ||
      textOrder(a.session, b.session) ||
      textOrder(factsKey(a), factsKey(b))) > 0
  )
}

/** True if `known` is a later start of a member than `own`, or another one with the same count. */
export function isOtherLaterStart(known: Start, own: Start): boolean {
  return known.boot > own.boot || (known.boot === own.boot && known.session !== own.session)
}

/** One run of a member's process. */
export type Start = Pick<MemberFacts, 'boot' | 'session'>

function factsKey(facts: MemberFacts): string {
  const { name, address, peerAddress, incarnation, incomplete, speaks } = facts
  return JSON.stringify([name, address, peerAddress, incarnation, incomplete, speaks])
}

/** A new change by `author` that follows all changes in `state`. */
export function nextChange(state: ClusterState, author: string, act: Act, atMs: number): Change {
  const { changes, birth } = state
  const stamp = highestStamp(changes) + 1
  const after = changes.length === 0 ? [] : tableOf(birth, changes).heads
  const change = { stamp, author, ...act, atMs, after }
  const away = removedBy(act)
  if (away === undefined) return change
  return { ...change, seen: highestStamp(changes.filter((one) => hostOf(state, one.author) === away)) }
}

function highestStamp(changes: readonly Change[]): number {
  return changes.reduce((highest, { stamp }) => Math.max(highest, stamp), 0)
}

/** Adds a change. Partitions keep their current owners until they have been transferred. */
export function withChange(state: ClusterState, change: Change): ClusterState {
  const changes = mergeChanges(state.changes, [change])
  const moves = splitMoves(movesOf(state), partitionsIn(state.birth, changes))
  return canonical({ ...state, changes, moves })
}

/** Adds a change that takes effect at once. Only safe while no member holds or accepts rows. */
export function withChangeWithoutTransfer(state: ClusterState, change: Change): ClusterState {
  const { moves, ...rest } = state
  const changes = mergeChanges(state.changes, [change])
  if (moves === undefined || moves.left.length === 0) return { ...rest, changes }
  const current = movesOf({ ...rest, changes }).current
  return { ...rest, changes, moves: { current, transfers: [], left: moves.left } }
}

export function withMoves(state: ClusterState, moves: Moves): ClusterState {
  return canonical({ ...state, moves })
}

export function withFacts(state: ClusterState, facts: MemberFacts): ClusterState {
  return { ...state, facts: mergeFacts(state.facts, [facts]) }
}

export function withBucket(state: ClusterState, register: BucketRegister): ClusterState {
  return { ...state, buckets: mergeBuckets(state.buckets, [register]) }
}

/**
 * Ids that were removed or told to leave. Only a cancel brings one back.
 * A leaving node works on until its transfers end.
 */
export function departed(state: ClusterState): ReadonlySet<string> {
  return new Set(tableOf(state.birth, state.changes).gone)
}

/** The member that this act removes or replaces, if any. */
export function removedBy(act: Act): string | undefined {
  if (act.kind === 'replace') return act.replaced
  return act.kind === 'remove' ? act.member : undefined
}

/** Caches a function of a state. States are immutable, and each tick of a node asks the same questions. */
function cached<T extends object>(compute: (state: ClusterState) => T): (state: ClusterState) => T {
  const results = new WeakMap<ClusterState, T>()
  return (state) => results.getOrInsertComputed(state, compute)
}

/** Ids that were removed or replaced, sorted. Nothing waits for them. */
export const removed = cached((state): readonly string[] => {
  const asked = new Set(state.changes.flatMap((change) => removedBy(change) ?? []))
  if (asked.size === 0) return NO_IDS
  const isAsked = (id: string) => asked.has(id) || asked.has(hostOf(state, id))
  return tableOf(state.birth, state.changes).gone.filter(isAsked)
})

/** Ids that are no longer contacted: removed, or finished leaving. */
export const gone = cached(
  (state): ReadonlySet<string> =>
    new Set([...removed(state), ...(state.moves?.left ?? []), ...neverStarted(state)]),
)

/** Extra processes that their member dropped before they ever started. */
function neverStarted(state: ClusterState): readonly string[] {
  if (hostsByProcess(state.changes).size === 0) return NO_IDS
  const away = departed(state)
  const isOne = (facts: MemberFacts) => isAwaited(facts) && hostOf(state, facts.id) !== facts.id
  return state.facts.flatMap((facts) => (isOne(facts) && away.has(facts.id) ? [facts.id] : []))
}

/** The processes that have joined and are not gone, sorted by id. Includes those that are leaving. */
export const presentMembers = cached((state): readonly MemberFacts[] => {
  const away = gone(state)
  const joined = new Set(state.changes.filter(isArrival).map(({ member }) => member))
  const cores = hostsByProcess(state.changes)
  return state.facts.filter(({ id }) => (joined.has(id) || cores.has(id)) && !away.has(id))
})

/** True if all present processes belong to the member of this one. */
export function isSoleMember(state: ClusterState, id: string): boolean {
  return presentMembers(state).every((one) => hostOf(state, one.id) === hostOf(state, id))
}

/** True if the state knows of another member than that of this process, present or past. */
export function hasHadCompany(state: ClusterState, id: string): boolean {
  return state.facts.some((one) => hostOf(state, one.id) !== hostOf(state, id))
}

/** True if the act adds a member. */
export function isArrival({ kind }: Act): boolean {
  return kind === 'join' || kind === 'replace'
}

/** The member that replaced `id`, if any. */
export function successorOf(state: ClusterState, id: string): string | undefined {
  const host = hostOf(state, id)
  return state.changes.find(({ replaced }) => replaced === host)?.member
}

/** True for a reserved place whose node has not joined yet, and so has never held data. */
export function isAwaited({ boot }: MemberFacts): boolean {
  return boot === 0
}

export function factsOf(state: ClusterState, id: string): MemberFacts | undefined {
  return state.facts.find((facts) => facts.id === id)
}

export function weightAndZone(state: ClusterState, id: string): { weight: number; zone: string } {
  const host = hostOf(state, id)
  let weight = 1
  let zone = ''
  for (const change of state.changes) {
    if (change.member !== host) continue
    if (isArrival(change) || change.kind === 'weight') weight = change.weight
    if (isArrival(change) || change.kind === 'zone') zone = change.zone
  }
  return { weight, zone }
}

export type { Digest64 }
