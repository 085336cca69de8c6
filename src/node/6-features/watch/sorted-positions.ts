/** The keys of a live window in the order of their positions. They are in short runs, so that a change moves only few. */

export interface Entry {
  readonly name: string
  readonly position: string
}

const LONGEST_RUN = 512

export class SortedPositions {
  readonly #descends: boolean
  /** None is empty. */
  readonly #runs: Entry[][] = []

  constructor(descends: boolean) {
    this.#descends = descends
  }

  get last(): Entry | undefined {
    return this.#runs.at(-1)?.at(-1)
  }

  precedes(one: string, other: string): boolean {
    return this.#descends ? one > other : one < other
  }

  add(entry: Entry): void {
    if (this.#runs.length === 0) return void this.#runs.push([entry])
    const [run, runAt, at] = this.#find(entry)
    run.splice(at, 0, entry)
    if (run.length > LONGEST_RUN) this.#runs.splice(runAt + 1, 0, run.splice(LONGEST_RUN / 2))
  }

  /** It must be there. */
  delete(entry: Entry): void {
    const [run, runAt, at] = this.#find(entry)
    run.splice(at, 1)
    if (run.length === 0) this.#runs.splice(runAt, 1)
  }

  /** The place of the first entry that does not precede this one, or the end of the last run. */
  #find({ position }: Entry): [run: Entry[], runAt: number, at: number] {
    const runs = this.#runs
    const runAt = this.#search(runs.length - 1, position, (at) => runs[at]!.at(-1)!)
    const run = runs[runAt]!
    return [run, runAt, this.#search(run.length, position, (at) => run[at]!)]
  }

  #search(length: number, position: string, entryAt: (at: number) => Entry): number {
    let [low, high] = [0, length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.precedes(entryAt(middle).position, position)) low = middle + 1
      else high = middle
    }
    return low
  }
}
