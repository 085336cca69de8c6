/** Who holds a node's connections at one moment, and in which order they make room for others. */
import { FairShares, type Holder, idsOf, type Share } from './fair-shares.js'

export interface Counted extends Holder {
  /** When its client last asked for something. Pings do not count. */
  readonly usedMs: number
}

export class ConnectionCensus<Connection extends Counted> {
  readonly #shares = new FairShares()
  /** The next to go is last. */
  readonly #ranked: { readonly connection: Connection; readonly share: Share }[]
  readonly #idle: Connection[]
  /** A connection of the caller that has most, and the share of that caller. */
  readonly heaviest: { readonly holder: Holder; readonly share: Share } | undefined

  /** While one token or address has over half of all connections, those with at most `few` keep their idle ones. */
  constructor(connections: Iterable<Connection>, few: number) {
    // The nth connection of a caller has the rank n, the longest unused the highest. So the callers are levelled from
    // the top: first the subjects and hosts of each token, then the tokens.
    const entries = [...connections]
      .sort((one, other) => other.usedMs - one.usedMs)
      .map((connection) => {
        const share = this.#shares.take(...idsOf(connection))
        return { connection, share, token: share.parent ?? share, rank: share.underWay }
      })
    const ranks = new Map<Share, number>()
    for (const entry of entries.sort(byRank)) {
      entry.rank = (ranks.get(entry.token) ?? 0) + 1
      ranks.set(entry.token, entry.rank)
    }
    this.#ranked = entries.sort(byRank)
    const top = entries.at(-1)
    this.heaviest = top && { holder: top.connection, share: top.share }
    const spared = 2 * (top?.rank ?? 0) > entries.length ? few : 0
    this.#idle = entries.filter(({ token }) => token.underWay > spared).map(({ connection }) => connection)
  }

  /** True if another caller has at least twice as many. */
  isLight(holder: Holder): boolean {
    return this.#shares.headroom(...idsOf(holder)) > 1
  }

  /** The next connection that `isIdle`. Each is looked at once. */
  takeIdle(isIdle: (connection: Connection) => boolean): Connection | undefined {
    let next = this.#idle.pop()
    while (next !== undefined && !isIdle(next)) next = this.#idle.pop()
    return next
  }

  /** The next connection of a heavy caller that `mayClose`. Its place counts as the heir's from now on. */
  takeFor(heir: Holder, mayClose: (connection: Connection) => boolean): Connection | undefined {
    for (let next = this.#ranked.pop(); next !== undefined; next = this.#ranked.pop()) {
      if (!mayClose(next.connection) || this.isLight(next.connection)) continue
      this.#shares.release(next.share)
      this.#shares.take(...idsOf(heir))
      return next.connection
    }
    return undefined
  }
}

function byRank(one: { readonly rank: number }, other: { readonly rank: number }): number {
  return one.rank - other.rank
}
