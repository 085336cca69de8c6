/** Which of the settings concern a node. */

/** Node settings that `dev` passes on to all its nodes. */
export const SHARED_NODE_SETTINGS = [
  'engine',
  'mysqlUrl',
  'mysqlPasswordFile',
  'mysqlCa',
  'durability',
  'n',
  'partitions',
  'valueBytes',
  'peerLinks',
  'allowHost',
  'allowOrigin',
  'keepAlive',
] as const

/** The settings of a node, standalone or embedded. */
export const NODE_SETTINGS = [
  'name',
  'data',
  'listen',
  'peerListen',
  'join',
  'newCluster',
  'joinOnly',
  'replace',
  'awaitMembers',
  'advertise',
  'peerAdvertise',
  'zone',
  'weight',
  'secretFile',
  'tls',
  'tlsCa',
  'tlsCaKey',
  'tlsCert',
  'tlsKey',
  'tlsClientCa',
  'tlsClientAuth',
  'requireAuth',
  'anonymousNarrowTokens',
  'auditLog',
  ...SHARED_NODE_SETTINGS,
  'cacheBytes',
  'hintBytes',
  'scrubPeriod',
  'transferRate',
  'transfers',
  'freeSpaceFloor',
  'cores',
] as const

/** The settings of a node that the command runs. */
export const START_SETTINGS = [...NODE_SETTINGS, 'drain', 'logLevel'] as const

/** `init` and `join` decide these themselves. */
const DECIDED: readonly string[] = [
  'newCluster',
  'joinOnly',
  'secretFile',
  'tls',
  'tlsCa',
  'tlsCaKey',
  'tlsCert',
  'tlsKey',
]

/** The settings that `init` and `join` write into a host's configuration file. */
export const HOST_SETTINGS = START_SETTINGS.filter((key) => !DECIDED.includes(key))
