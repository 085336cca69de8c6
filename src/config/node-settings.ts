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
  'replace',
  'awaitMembers',
  'advertise',
  'peerAdvertise',
  'zone',
  'weight',
  'secretFile',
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
