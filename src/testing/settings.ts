/** The settings of a test cluster, and the names of its nodes. */
import type { NodeSettings } from '../embedded/settings.js'

/** n1, n2 and n3, and more in a cluster with sites. */
export type NodeName = `n${1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9}`

export interface TestClusterSettings extends Pick<NodeSettings, 'log' | 'allowOrigin' | 'valueBytes'> {
  /** The number of nodes in each zone, such as `{ east: 2, west: 2 }`; nine at most. They are named in this order. */
  readonly sites?: Readonly<Record<string, number>> | undefined
  /** The nodes refuse clients without a token, as in production. `createToken` makes one. */
  readonly requireAuth?: boolean | undefined
  /** The copies of each key. Default: two for each site if there are two, else three. */
  readonly n?: number | undefined
}
