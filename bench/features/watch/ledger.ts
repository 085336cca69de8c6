/**
 * What was put and what watchers saw, by one clock. A watch may skip states, so a put counts as seen when a watcher
 * sees it or a later one of its key: skipping makes no latency look shorter.
 */

interface Put {
  readonly startMs: number
  ackMs: number
}

/** For each put and each of its watchers, in ms. */
export interface Latencies {
  readonly fromStart: number[]
  /** Negative where the watcher knew before the writer. */
  readonly fromAck: number[]
}

export class Ledger {
  /** States that watchers were shown, repeated ones included. */
  shown = 0
  /** Pairs of a watcher and a key whose last version it has not seen. */
  behind = 0
  readonly #keys: { version: number; readonly puts: Map<number, Put>; readonly seen: number[] }[]
  #sights: { readonly put: Put; readonly atMs: number }[] = []

  constructor(keys: number) {
    this.#keys = Array.from({ length: keys }, () => ({ version: 0, puts: new Map(), seen: [] }))
  }

  /** Notes the start of a put. Set `ackMs` of the result when it is acknowledged. */
  put(key: number, version: number, startMs: number): Put {
    const state = this.#keys[key]!
    for (const seen of state.seen) if (seen === state.version) this.behind++
    const put = { startMs, ackMs: Number.NaN }
    state.version = version
    state.puts.set(version, put)
    return put
  }

  /** Adds a watcher of a key that has been put. Returns the function to call with each version that it sees. */
  watcher(key: number): (version: number, atMs: number) => void {
    const state = this.#keys[key]!
    const place = state.seen.push(0) - 1
    // A watcher that goes back to an older state is behind again, but no put counts twice.
    let newest = 0
    this.behind++
    return (version, atMs) => {
      const before = state.seen[place]!
      this.shown++
      this.behind += Number(before === state.version) - Number(version === state.version)
      state.seen[place] = version
      while (newest < version) {
        const put = state.puts.get(++newest)
        if (put !== undefined) this.#sights.push({ put, atMs })
      }
    }
  }

  /** The latencies since the last call. Call it when no put is under way and no watcher is behind. */
  take(): Latencies {
    const sights = this.#sights
    this.#sights = []
    this.shown = 0
    for (const { puts } of this.#keys) puts.clear()
    return {
      fromStart: sights.map(({ put, atMs }) => atMs - put.startMs),
      fromAck: sights.map(({ put, atMs }) => atMs - put.ackMs),
    }
  }
}
