/**
 * A *life* of a document lasts from its creation to its delete or expiry. Puts and changes stay within it.
 *
 * Each life has a number, higher than that of the life before. It is the counter of a fixed actor in the key's version
 * vector, so the context of a read names the life that it has read:
 *
 *     put Anna     A:1                  an update reads this
 *     delete       A:2  lives:1700…
 *     put Ben      A:3  lives:1700…     the update's context has a lower number: it is refused
 *
 * The document itself cannot hold the number, since a put replaces it whole. In the version vector it outlasts puts,
 * spreads by every kind of repair, and is kept by releases that do not know it. A first life has no entry.
 *
 * Tombstone GC removes the number with the row. The next life then has new actors, and is told apart by those.
 */
import {
  type ClockEntry,
  clockIn,
  clockOf,
  decodeObject,
  emptyObject,
  fingerprintBytes,
  isLiveRow,
  mergeBound,
  mergeRow,
  rowExpiryMs,
  rowObject,
  type Sibling,
  type Write,
} from '../../kernel/index.js'
import { isBallotActor } from '../updates/ballots.js'
import { NEVER_MS } from './document.js'
import { beginsLikeJsonObject, documentIn, hasRemains, isDocument, newestOf } from './origins.js'

/** Like those of atomic keys, it ends in a count that no node reaches. Pruning keeps it (crates/kernel/src/object/prune.rs). */
const LIVES_ACTOR = Buffer.from('lifetime\xff\xff\xff\xff\xff\xff', 'latin1')
const NOTHING = new Uint8Array(0)

function isSame(actor: Uint8Array, other: Uint8Array): boolean {
  return actor.every((byte, at) => byte === other[at])
}

/** False for the entry that numbers the lives. */
export function isOfWriter({ actor }: ClockEntry): boolean {
  return !isSame(actor, LIVES_ACTOR)
}

function lifeIn(clock: readonly ClockEntry[]): number {
  return clock.find((entry) => !isOfWriter(entry))?.contiguous ?? 0
}

/** `unrelated`: they have no writer in common. The row was collected, or has heard nothing of what was read. */
export type StoredLife = 'same' | 'later' | 'earlier' | 'unrelated'

/** The life of a stored version vector, compared with that of a read's context. */
export function storedLife(clock: Uint8Array, context: Uint8Array): StoredLife {
  const [stored, read] = [clockIn(clock), clockIn(context)]
  const order = lifeIn(stored) - lifeIn(read)
  if (order > 0) return 'later'
  if (!areRelated(stored, read)) return 'unrelated'
  return order < 0 ? 'earlier' : 'same'
}

/** Every life has the actor of ballots. It tells something only by its counter, or where pruning has left no other. */
function areRelated(stored: readonly ClockEntry[], read: readonly ClockEntry[]): boolean {
  const writers = read.filter(isOfWriter)
  const hasNode = writers.some(({ actor }) => !isBallotActor(actor))
  return writers.some(({ actor, contiguous }) => {
    const entry = stored.find((other) => isSame(other.actor, actor))
    return entry !== undefined && (!isBallotActor(actor) || !hasNode || entry.contiguous === contiguous)
  })
}

/**
 * Adds the life after that of `clock` to a context. Its number is the time of the last write that has `ended`. So two
 * nodes that end one life agree on the next, and numbers still rise after an earlier release has pruned the entry.
 * The step of a clear gives its bound as `afterMs`, for `hasLivedSince`.
 */
export function withNextLife(
  context: Uint8Array,
  clock: Uint8Array,
  ended: readonly Sibling[],
  afterMs = 0,
): Uint8Array {
  const contiguous = Math.max(
    lifeIn(clockIn(clock)) + 1,
    Math.floor(afterMs) + 1,
    ...ended.map(({ wallMs }) => wallMs),
  )
  const entries = [...clockIn(context), { actor: LIVES_ACTOR, contiguous, beyond: [] }]
  return Buffer.concat([context.subarray(0, fingerprintBytes(context)), clockOf([], entries)])
}

/** True if this version is of a document that existed at a clear's bound, and that no step with that bound has deleted. */
export function hasLivedSince(boundMs: number, version: Sibling, clock: Uint8Array): boolean {
  const document = documentIn(version)
  const life = lifeIn(clockIn(clock))
  if (document === undefined || life > boundMs) return false
  // A document also lists the puts of the lives before it.
  const putsMs = document.puts.map(({ wallMs }) => wallMs).filter((ms) => ms > life)
  return [document.begunMs, ...putsMs].some((ms) => ms > 0 && ms <= boundMs)
}

/** True if a version that was written at `sinceMs` or later has expired, or its life has ended in another way. */
export function hasEndedSince(
  sinceMs: number,
  clock: Uint8Array,
  siblings: readonly Sibling[],
  nowMs: number,
): boolean {
  const hasExpired = ({ tombstone, wallMs, expiryMs = NEVER_MS }: Sibling) =>
    !tombstone && expiryMs <= nowMs && wallMs >= sinceMs
  return lifeIn(clockIn(clock)) >= sinceMs || siblings.some(hasExpired)
}

/** Other values have no lives, so their keys do not pay for the entry. */
export function hasLife(sibling: Sibling): boolean {
  return isDocument(sibling) || beginsLikeJsonObject(sibling.value)
}

/** True if a row has no living value, and no delete has numbered the next life. Expiry writes nothing, so the next write must. */
export function hasEndedSilently(siblings: readonly Sibling[], nowMs: number, newest = false): boolean {
  const values = siblings.filter(({ tombstone }) => !tombstone)
  if (values.length === 0) return !siblings.some(hasRemains)
  return (newest ? [newestOf(values)!] : values).every(({ expiryMs = NEVER_MS }) => expiryMs <= nowMs)
}

/** The row to apply a put to. The number cannot go into its context, by which the attempts of a put are recognised. */
export function rowForPut(row: Uint8Array, put: Write): Uint8Array {
  if (row.length === 0 || !beginsLikeJsonObject(put.value)) return row
  if ((rowExpiryMs(row) || NEVER_MS) > put.wallMs && isLiveRow(row)) return row
  const { clock, siblings } = decodeObject(rowObject(row))
  if (!hasEndedSilently(siblings, put.wallMs)) return row
  const next = emptyObject(withNextLife(NOTHING, clock, siblings))
  const out = Buffer.allocUnsafe(mergeBound(row, next))
  const length = mergeRow(row, next, false, out)
  return length > 0 ? out.subarray(0, length) : row
}
