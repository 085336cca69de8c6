/** The kinds of seeds, and the mix of them that CI and the nightly run play. */

/** Each kind has a million seeds, and adds its faults to those of the kinds before it (swarm.ts). */
export const SEEDS_OF_A_KIND = 1_000_000

export interface Kind {
  readonly name: string
  /** Its first seed. */
  readonly from: number
  /** Turns in each round of the older kinds. Default: 1. */
  readonly turns?: number
}

/** Oldest first. A new kind goes at the end. */
export const KINDS: readonly Kind[] = [
  // Most later kinds leave some faults out, to make room for their own.
  { name: 'basic', from: 1, turns: 4 },
  { name: 'deaths', from: 1_000_001, turns: 2 },
  { name: 'copies', from: 2_000_001 },
  { name: 'islands', from: 3_000_001 },
  { name: 'backups', from: 5_000_001 },
  { name: 'sparing', from: 7_000_001 },
  { name: 'cores', from: 8_000_001 },
  { name: 'clogs', from: 9_000_001 },
  { name: 'expiry', from: 10_000_001 },
  { name: 'watch', from: 11_000_001 },
  { name: 'expiry-gc', from: 12_000_001 },
  { name: 'identity', from: 13_000_001 },
  { name: 'atomic', from: 14_000_001 },
  { name: 'documents', from: 15_000_001 },
  { name: 'spare-owners', from: 16_000_001 },
]

/** The last so many kinds get half of the seeds: their code has been tried the least. */
export const NEWEST_KINDS = 4

export function kindOf(seed: number): Kind {
  return KINDS.findLast(({ from }) => from <= seed) ?? KINDS[0]!
}

/** Seeds of all kinds in turns, none twice, until a kind has no more. Each kind begins `skipped` seeds after its first. */
export function* mixedSeeds(skipped = 0): Generator<number> {
  const turnsOf = (kinds: readonly Kind[]) => kinds.flatMap((kind) => Array<Kind>(kind.turns ?? 1).fill(kind))
  const halves = [KINDS.slice(-NEWEST_KINDS), turnsOf(KINDS.slice(0, -NEWEST_KINDS))]
  const used = new Map<Kind, number>()
  for (let round = 0; ; round++)
    for (const half of halves) {
      const kind = half[round % half.length]!
      const place = used.get(kind) ?? skipped
      if (place >= SEEDS_OF_A_KIND - 1) return
      used.set(kind, place + 1)
      yield kind.from + place
    }
}

/** The first seeds of `seeds`, while `goesOn` holds. It is asked with the number of seeds so far. */
export function* seedsWhile(seeds: Iterable<number>, goesOn: (count: number) => boolean): Generator<number> {
  let count = 0
  for (const seed of seeds) {
    if (!goesOn(count++)) return
    yield seed
  }
}

export function* seedsFrom(first: number, count = Number.POSITIVE_INFINITY): Generator<number> {
  for (let index = 0; index < count; index++) yield first + index
}
