/**
 * Frees the registers of buckets whose properties were dropped.
 *
 * A dropped register must beat the older setting that some member, or a message on its way, may still hold. So it
 * cannot just be left out. Instead a *horizon* ends ALL settings up to a stamp, and those that are still in force are
 * issued again at that stamp, in the same change:
 *
 *     before   a: set at 3    b: dropped at 5    c: set at 7    d: set at 9
 *     after    a: set at 7                       c: set at 7    d: set at 9    horizon 7
 *
 * Merging stays commutative, associative and idempotent, and no old copy brings `b` back, however late it comes.
 *
 * The horizon would also end a setting that its author has not heard of. So it is raised only to the highest stamp of a
 * state that EVERY member has shown to have, by the digest that it gossips. That state holds all that a member had set
 * until then, and what it sets later gets a higher stamp. While a member is away, nothing is freed.
 */
import { latin1 } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import { type ClusterState, presentMembers } from '../membership/state.js'
import { mergeBuckets } from './buckets.js'
import type { BucketRegister } from './register.js'
import { HORIZON_AUTHOR, horizonEntry, isSetting, settingsIn, storedRegisters } from './reserved-entries.js'

/** With fewer dropped buckets, reissuing all settings is not worth it, unless the limit of buckets is near. */
const MIN_DROPPED = 64
/** A peer's digest may be some changes behind. */
const STATES_REMEMBERED = 64

/** The registers that count against `limits.buckets`. */
export function countSettings(registers: readonly BucketRegister[]): { live: number; dropped: number } {
  const settings = registers.filter(isSetting)
  const live = settings.filter(({ properties }) => properties !== undefined).length
  return { live, dropped: settings.length - live }
}

/** `registers` without the dropped ones up to `stamp`. All settings up to it must be among them, or be replaced. */
export function freedUpTo(registers: readonly BucketRegister[], stamp: number): readonly BucketRegister[] {
  const kept = settingsIn(registers)
    .filter((one) => one.stamp <= stamp && one.properties !== undefined)
    .flatMap((one) => storedRegisters({ ...one, stamp, author: HORIZON_AUTHOR }, []))
  return mergeBuckets(registers, [horizonEntry(stamp), ...kept])
}

/** Finds the stamp up to which all members have the same settings. */
export class DroppedBuckets {
  /** The member that frees registers, to which the others send their digests. Undefined if there is nothing to free. */
  collector: string | undefined
  /** The highest stamp of this node's recent states, by their digests. */
  readonly #stamps = new Map<string, number>()
  /** By member: the highest stamp of the latest of those states that it has shown. */
  readonly #shown = new Map<string, number>()
  readonly #self: string

  constructor(self: string) {
    this.#self = self
  }

  adopted(state: ClusterState, digest: Uint8Array): void {
    const { live, dropped } = countSettings(state.buckets)
    const room = limits.buckets - live - dropped
    const isDue = dropped > 0 && dropped >= Math.min(room, Math.max(MIN_DROPPED, live))
    this.collector = isDue ? presentMembers(state)[0]?.id : undefined
    if (this.collector !== this.#self) {
      this.#stamps.clear()
      this.#shown.clear()
      return
    }
    const highest = state.buckets.reduce((most, { stamp }) => Math.max(most, stamp), 0)
    this.#stamps.set(latin1(digest), highest)
    if (this.#stamps.size > STATES_REMEMBERED) this.#stamps.delete(this.#stamps.keys().next().value!)
    this.#shown.set(this.#self, highest)
  }

  /** Notes that a member has saved the state with this digest. */
  shown(member: string, digest: Uint8Array): void {
    const stamp = this.#stamps.get(latin1(digest))
    if (stamp !== undefined) this.#shown.set(member, stamp)
  }

  /** The state without the dropped registers that all members know. Undefined if this node has none to free now. */
  free(latest: ClusterState): ClusterState | undefined {
    if (this.collector !== this.#self) return undefined
    const stamp = Math.min(...presentMembers(latest).map(({ id }) => this.#shown.get(id) ?? 0))
    const isFreed = (one: BucketRegister) =>
      one.stamp <= stamp && one.properties === undefined && isSetting(one)
    if (!Number.isFinite(stamp) || !latest.buckets.some(isFreed)) return undefined
    return { ...latest, buckets: freedUpTo(latest.buckets, stamp) }
  }
}
