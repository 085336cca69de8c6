/**
 * Refills a replica that lost the end of its log. It runs exchanges with the other owners of all its partitions, so
 * only differing rows move. A replica that lost everything first copies each partition from one owner
 * (src/protocol/replica/rebuild.ts).
 *
 * The replica does not count towards R until each partition has been exchanged with a majority of the other owners, at
 * least one of which has any acknowledged write. An exchange is doubtful if the peer may lack rows itself or could not
 * read one. Doubtful exchanges count only once all other owners have had one, so that the refill ends even if all are
 * doubtful. A removed member counts as a doubtful exchange, because its partitions move only after the refill.
 */
import { nextInTurn } from '../background/next-in-turn.js'
import { quorum } from '../coordinator/quorum.js'
import type { ExchangeOutcome } from './exchange.js'
import { type Chunk, chunkOf, chunksOf, comparedOf, isWhole } from './schedule.js'

/** Delays before a failed or a doubtful chunk is retried. */
const RETRY_MS = 500
const DOUBTFUL_MS = 2_000

interface Lists {
  readonly owners: readonly (readonly string[])[]
  readonly holders?: readonly (readonly string[])[]
}

interface Covered {
  readonly sound: ReadonlySet<string>
  /** Sound or doubtful. */
  readonly exchanged: ReadonlySet<string>
}

/** True if this node has exchanged with enough other owners of a partition to count for it again. */
export function isCovered(owners: readonly string[], self: string, { sound, exchanged }: Covered): boolean {
  const others = owners.filter((owner) => owner !== self)
  const heard = others.filter((owner) => sound.has(owner)).length
  return heard >= quorum(others.length) || others.every((owner) => exchanged.has(owner))
}

export class TreeRefill {
  readonly #self: string
  readonly #owners: readonly (readonly string[])[]
  /** By partition of the ring. */
  readonly #sound: readonly Set<string>[]
  readonly #exchanged: readonly Set<string>[]
  /** Partitions of this node that are not covered yet. */
  readonly #left = new Set<number>()
  readonly #toCover: number
  /** Chunks whose peer may still have something that this node needs. */
  #chunks: readonly Chunk[]
  readonly #running = new Set<Chunk>()

  /**
   * `owners` serve the reads of each partition and `holders` store it. `shared`: the partitions shared with each other
   * holder, ascending. `removed`: members that will never answer.
   */
  constructor(
    self: string,
    { owners, holders = owners }: Lists,
    shared: ReadonlyMap<string, readonly number[]>,
    removed: readonly string[] = [],
  ) {
    this.#self = self
    this.#owners = owners
    this.#sound = owners.map(() => new Set())
    this.#exchanged = owners.map(() => new Set(removed))
    holders.forEach((list, partition) => {
      const others = owners[partition]!.filter((owner) => owner !== self && !removed.includes(owner))
      if (list.includes(self) && others.length > 0) this.#left.add(partition)
    })
    this.#toCover = this.#left.size
    this.#chunks = [...shared].flatMap(([peer, partitions]) =>
      Array.from({ length: chunksOf(partitions) }, (_, chunk) => {
        return { peer, chunk, partitions: chunkOf(partitions, chunk), dueMs: 0, failures: 0 }
      }),
    )
  }

  /** Every partition of this node is covered: it counts again. */
  get isComplete(): boolean {
    return this.#left.size === 0
  }

  /** From 0 to 1. A partition that has been exchanged with some of the owners that it needs counts in part. */
  get shareCovered(): number {
    let left = 0
    for (const partition of this.#left) {
      const others = this.#owners[partition]!.filter((owner) => owner !== this.#self)
      left += 1 - this.soundOwners(partition) / quorum(others.length)
    }
    return 1 - left / Math.max(1, this.#toCover)
  }

  /** The number of other owners of a partition that were exchanged with and lacked nothing. */
  soundOwners(partition: number): number {
    return this.#owners[partition]!.filter((owner) => this.isSound(partition, owner)).length
  }

  isSound(partition: number, owner: string): boolean {
    return this.#sound[partition]!.has(owner)
  }

  /** The peers that may still have something that this node needs. */
  get awaited(): readonly string[] {
    return [...new Set(this.#chunks.map(({ peer }) => peer))]
  }

  /** The next chunk to exchange with a free peer. It counts as running until `ended`. */
  next(nowMs: number, isFree: (peer: string) => boolean): Chunk | undefined {
    const chunk = nextInTurn(this.#chunks, nowMs, (one) => !this.#running.has(one) && isFree(one.peer))
    if (chunk !== undefined) this.#running.add(chunk)
    return chunk
  }

  ended(chunk: Chunk, outcome: ExchangeOutcome, nowMs: number): void {
    this.#running.delete(chunk)
    const whole = isWhole(outcome)
    chunk.dueMs = nowMs + (whole ? DOUBTFUL_MS : RETRY_MS)
    if (!whole) return
    for (const partition of comparedOf(chunk, outcome)) this.#heard(partition, chunk.peer, !outcome.doubtful)
    this.#chunks = this.#chunks.filter((one) => this.#isUseful(one))
  }

  #heard(partition: number, peer: string, isSound: boolean): void {
    const [sound, exchanged] = [this.#sound[partition]!, this.#exchanged[partition]!]
    exchanged.add(peer)
    if (isSound) sound.add(peer)
    if (isCovered(this.#owners[partition]!, this.#self, { sound, exchanged })) this.#left.delete(partition)
  }

  #isUseful({ peer, partitions }: Chunk): boolean {
    return partitions.some((partition) => this.#left.has(partition) && !this.#sound[partition]!.has(peer))
  }
}
