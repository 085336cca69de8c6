/** Ranges of seeds. */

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
