/**
 * The *ballot* of an exact update (docs/internals/correctness.md#exact-updates). It orders the updates of a key, whichever
 * owner coordinates them, and is the counter of their dots:
 *
 *     update, resolved    B:7     clock { B: 1…7 }
 *     update, failed      B:8     clock { B: 1…8 }      only one owner has it
 *     update, resolved    B:9     clock { B: 1…9 }      it has not read B:8, and its clock covers it
 *
 * So every merge drops an update that a higher ballot has passed over, and two updates are never siblings.
 */
import {
  ACTOR_BYTES,
  clockIn,
  type Dot,
  decodeObject,
  digestOf,
  MAX_COPIES,
  type Sibling,
} from '../../kernel/index.js'
import {
  ballotBlocksEntry,
  ballotBlocksIn,
  ballotEraEntry,
  ballotEraIn,
} from '../buckets/reserved-entries.js'
import { documentIn } from '../documents/origins.js'
import { type ClusterState, withBucket } from '../membership/state.js'

/** One round of an update at its coordinator. */
export interface Ballot {
  readonly dot: Dot
  /** False once this node has promised a higher one. */
  isHeld(): boolean
  /** An owner has refused it. `promised` is that owner's promise, or 0 if it is still saving a ceiling above this ballot. */
  outbidBy(promised: number): void
}

/** The ceiling rises in blocks. One lasts for 2^28 updates, and there are 2^21 of them. */
const BLOCK = 2 ** 32

/** A client may put any bytes under the type of documents, and must not use up the ballots with them. */
const HIGHEST_FOREIGN = 2 ** 52

/** No node has an actor that begins and ends like this: a real one counts up from 0 in its last six bytes. */
const ACTOR = Buffer.from('up\0\0\0\0\0\0\xff\xff\xff\xff\xff\xff', 'latin1')
const [ERA_FROM, ERA_TO] = [2, 8]

/** Above `highest`, and different from that of every other owner. `place` is the coordinator's among the owners. */
export function ballotAbove(highest: number, place: number): number {
  return (Math.floor(highest / MAX_COPIES) + 1) * MAX_COPIES + place
}

/** A gossiped maximum. A node promises only ballots below the ceiling that it has on its disk. */
export function ceilingOf({ buckets }: ClusterState): number {
  return ballotBlocksIn(buckets) * BLOCK
}

export function withCeilingAbove(state: ClusterState, ballot: number): ClusterState {
  return ballot < ceilingOf(state)
    ? state
    : withBucket(state, ballotBlocksEntry(Math.floor(ballot / BLOCK) + 1))
}

/**
 * The actor of the updates' dots. Each cluster has its own, and takes another after a loss of data. Otherwise an update
 * that found its key missing would cover the value that a restore brings back.
 */
export function ballotActorOf({ birth, buckets }: ClusterState): Uint8Array {
  return actorOfEra(`${birth.clusterId} ${ballotEraIn(buckets)}`)
}

/** The dot of a version that a restore brings from another history. No ballot covers it, and every restore gives the same. */
export function restoredDotOf({ dot: { actor, counter }, wallMs }: Sibling): Dot {
  return { actor: actorOfEra(`${Buffer.from(actor).toString('hex')} ${counter} ${wallMs}`), counter }
}

function actorOfEra(name: string): Uint8Array {
  const actor = Buffer.from(ACTOR)
  actor.set(digestOf(Buffer.from(name)).subarray(0, ERA_TO - ERA_FROM), ERA_FROM)
  return actor
}

/**
 * The highest ballot that a row names, which the next update must exceed. A restore brings those of other clusters, and
 * documents compare them whatever their actor (failed-updates.ts).
 */
export function highestBallotIn(object: Uint8Array, own: Uint8Array): number {
  const { clock, siblings } = decodeObject(object)
  let highest = 0
  const note = (ballot: number, isOwn = false) => {
    if (ballot > highest && (isOwn || ballot <= HIGHEST_FOREIGN)) highest = ballot
  }
  for (const { actor, contiguous, beyond } of clockIn(clock))
    if (isBallotActor(actor)) note(beyond.at(-1)?.last ?? contiguous, Buffer.compare(actor, own) === 0)
  // Pruning takes a ballot out of the clock once a change has replaced its version.
  for (const sibling of siblings)
    if (!isBallotActor(sibling.dot.actor)) note(documentIn(sibling)?.updates.at(-1)?.ballot ?? 0)
  return highest
}

/** Changes nothing in a cluster that has had no exact update. */
export function withNextEra(state: ClusterState): ClusterState {
  return ceilingOf(state) === 0 ? state : withBucket(state, ballotEraEntry(ballotEraIn(state.buckets) + 1))
}

export function isBallotActor(actor: Uint8Array): boolean {
  for (let at = 0; at < ACTOR_BYTES; at++)
    if ((at < ERA_FROM || at >= ERA_TO) && actor[at] !== ACTOR[at]) return false
  return true
}

export function isSameDot(a: Dot, b: Dot): boolean {
  return a.counter === b.counter && Buffer.compare(a.actor, b.actor) === 0
}
