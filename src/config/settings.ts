/**
 * The one table of settings. A setting's flag, environment variable, key in the configuration file and line
 * in --help all come from here. Values are parsed once, before anything else happens, and frozen.
 *
 * Precedence: flag, environment, configuration file, default.
 */

import { DEFAULT_PLACE } from '../common/default-place.js'
import { limits } from '../common/limits.js'
import {
  bucketName,
  bytes,
  bytesText,
  coreCount,
  duration,
  fieldNames,
  fieldTypes,
  fieldWidths,
  headerText,
  hostNames,
  hostPort,
  hostPortList,
  integer,
  label,
  leaseMs,
  listenHost,
  lockLabel,
  memberName,
  metaPair,
  mysqlUrl,
  nodeUrls,
  oneOf,
  type Parser,
  paceSeconds,
  path,
  positive,
  powerOfTwo,
  quorum,
  reachableHostPort,
  scopes,
  textEncoding,
  time,
  timeSpan,
  timeToLive,
  timeZone,
  toggle,
  webOrigins,
  zoneName,
} from './parsers.js'

export interface Setting<T = unknown> {
  /** Without its two hyphens. The environment variable and the key follow from it. */
  readonly flag: string
  /** Replaces `flag` in the variable and key, if one command uses the flag with another meaning. */
  readonly longName?: string
  /** The placeholder for the value in --help. Absent for a switch. */
  readonly shape?: string
  /** One sentence. */
  readonly help: string
  readonly parse: Parser<T>
  /** The default, as a user would write it. It goes through `parse` too. */
  readonly fallback?: string
  /** Describes the default if it is not a single value. */
  readonly without?: string
  /** May be given several times; the parsed lists are joined. */
  readonly repeats?: true
}

export const SETTINGS = {
  config: {
    flag: 'config',
    shape: 'FILE',
    help: 'Read settings from this JSON file.',
    parse: path,
  },
  name: {
    flag: 'name',
    shape: 'NAME',
    help: "The node's name, unique in its cluster.",
    parse: label,
    without: "start: none, it must be given; init and join: the host's name",
  },
  data: {
    flag: 'data',
    shape: 'DIR',
    help: 'The data directory. A node creates it if it does not exist.',
    parse: path,
    without:
      'start: none, it must be given; init and join: /var/lib/rotunda, or data in another --dir; dev: a temporary one, removed at the end; backup: the running cluster',
  },
  listen: {
    flag: 'listen',
    shape: 'HOST:PORT',
    help: 'Serve clients at this address.',
    parse: hostPort,
    fallback: '127.0.0.1:7400',
  },
  peerListen: {
    flag: 'peer-listen',
    shape: 'HOST:PORT',
    help: 'Serve other nodes at this address.',
    parse: hostPort,
    fallback: '127.0.0.1:7500',
  },
  peerLinks: {
    flag: 'peer-links',
    shape: 'encrypted|clear',
    help: 'Whether nodes encrypt what they send to each other; the same for all nodes.',
    parse: oneOf('encrypted', 'clear'),
    fallback: 'encrypted',
  },
  advertise: {
    flag: 'advertise',
    shape: 'HOST:PORT',
    help: 'The address to advertise to clients, if it differs from --listen.',
    parse: reachableHostPort,
    without: 'the address listened on',
  },
  peerAdvertise: {
    flag: 'peer-advertise',
    shape: 'HOST:PORT',
    help: 'The address to advertise to other nodes, if it differs from --peer-listen.',
    parse: reachableHostPort,
    without: 'the address listened on',
  },
  allowHost: {
    flag: 'allow-host',
    shape: 'HOST,…',
    help: 'Also answer to these host names, besides localhost, IP addresses, and the names listened on and advertised.',
    parse: hostNames,
    repeats: true,
  },
  allowOrigin: {
    flag: 'allow-origin',
    shape: 'ORIGIN,…',
    help: 'Let web pages of these origins use WebSocket and HTTP and change the cluster, such as https://shop.example; * allows all.',
    parse: webOrigins,
    repeats: true,
  },
  tls: {
    flag: 'tls',
    shape: 'auto',
    help: "Use TLS with clients. The node issues its own certificate from the cluster's CA, for all its addresses and --allow-host, and renews it.",
    parse: oneOf('auto'),
    without: 'TLS only with --tls-cert',
  },
  tlsCa: {
    flag: 'tls-ca',
    shape: 'FILE',
    help: "For --tls auto: the certificate of the cluster's CA (PEM). Read again when it changes.",
    parse: path,
    without: 'ca.pem beside the secret',
  },
  tlsCaKey: {
    flag: 'tls-ca-key',
    shape: 'FILE',
    help: 'The private key of --tls-ca (PEM), without a password.',
    parse: path,
    without: 'ca.key beside --tls-ca',
  },
  tlsCert: {
    flag: 'tls-cert',
    shape: 'FILE',
    help: 'The certificate for TLS with clients (PEM), followed by intermediate ones. Read again when it is renewed.',
    parse: path,
    without: 'TLS only with --tls auto',
  },
  tlsKey: {
    flag: 'tls-key',
    shape: 'FILE',
    help: 'The private key of --tls-cert (PEM), without a password.',
    parse: path,
  },
  tlsClientCa: {
    flag: 'tls-client-ca',
    shape: 'FILE',
    help: 'Ask clients for a certificate signed by one of these CAs (PEM). Read again when it changes.',
    parse: path,
    without: 'no client certificates',
  },
  tlsClientAuth: {
    flag: 'tls-client-auth',
    shape: 'required|optional',
    help: 'With --tls-client-ca: whether clients must show a certificate. Health checks need none.',
    parse: oneOf('required', 'optional'),
    fallback: 'required',
  },
  requireAuth: {
    flag: 'require-auth',
    help: 'Serve only clients with a valid API token. Health checks need none. --require-auth=false opens the node. Default: on if --listen is beyond loopback, or if the cluster has ever had a token.',
    parse: toggle,
  },
  anonymousNarrowTokens: {
    flag: 'anonymous-narrow-tokens',
    help: 'For development: make narrow tokens for clients that have no API token. No effect where tokens are required.',
    parse: toggle,
    fallback: 'false',
  },
  keepAlive: {
    flag: 'keep-alive',
    shape: 'SECONDS',
    help: "How long to keep idle client connections open. It must be longer than the load balancer's idle timeout.",
    parse: duration('seconds', 1, limits.maxKeepAliveSeconds),
    fallback: `${limits.keepAliveMs / 1000}`,
  },
  drain: {
    flag: 'drain',
    shape: 'SECONDS',
    help: 'When told to stop, keep serving for this long while /health/ready fails, so that balancers stop sending requests.',
    parse: duration('seconds', 0, limits.maxDrainSeconds),
    fallback: '0',
  },
  join: {
    flag: 'join',
    shape: 'HOST:PORT,…',
    help: 'The peer addresses of all nodes, the same list for each. They form a cluster together; new nodes join it.',
    parse: hostPortList,
    repeats: true,
    without: 'an empty directory starts a cluster of its own, unless members call within 11 s',
  },
  newCluster: {
    flag: 'new-cluster',
    help: 'Start a new cluster on an empty directory at once, regardless of --join, and stay in it even if another cluster knows this node.',
    parse: toggle,
    fallback: 'false',
  },
  joinOnly: {
    flag: 'join-only',
    help: 'Never start a cluster on an empty directory, except with --new-cluster. "rotunda init" and "rotunda join" set it.',
    parse: toggle,
    fallback: 'false',
  },
  replace: {
    flag: 'replace',
    shape: 'MEMBER',
    help: 'Take the place of this dead member, also under its name on another host. Give it for one start only.',
    parse: memberName,
  },
  awaitMembers: {
    flag: 'await-members',
    shape: 'COUNT',
    help: "Hold back clients' writes until the cluster has this many members.",
    parse: integer(1, limits.members),
    fallback: '1',
  },
  zone: {
    flag: 'zone',
    shape: 'ZONE',
    help: 'The rack or data centre. Copies of a key are spread over zones. Counts when the node first joins.',
    parse: zoneName,
    fallback: DEFAULT_PLACE.zone,
  },
  weight: {
    flag: 'weight',
    shape: 'NUMBER',
    help: "This node's share of the data, relative to the others. It counts only when the node first joins.",
    parse: positive(1000),
    fallback: `${DEFAULT_PLACE.weight}`,
  },
  cores: {
    flag: 'cores',
    shape: 'COUNT|auto',
    help: 'How many processor cores to use, with a process for each.',
    parse: coreCount,
    without: 'as many as before; a new node uses all, or one if its peers are on loopback',
  },
  secretFile: {
    flag: 'secret-file',
    shape: 'FILE',
    help: "The cluster's secret, one key a line: the first signs, all verify.",
    parse: path,
    without: "DIR/secret, else one of this user's own if all addresses are loopback",
  },
  engine: {
    flag: 'engine',
    shape: 'rocksdb|lmdb|log|mysql|memory',
    help: 'The storage engine; memory keeps nothing after the process exits.',
    parse: oneOf('rocksdb', 'lmdb', 'log', 'mysql', 'memory'),
    fallback: 'rocksdb',
  },
  mysqlUrl: {
    flag: 'mysql-url',
    shape: 'URL',
    help: 'The server for --engine mysql, as mysql://USER@HOST:3306/DATABASE. The node makes a table of its own there.',
    parse: mysqlUrl,
  },
  mysqlPasswordFile: {
    flag: 'mysql-password-file',
    shape: 'FILE',
    help: 'The password for the MySQL server. Others on this machine may see one in the URL.',
    parse: path,
    without: 'the password in the URL, if any',
  },
  mysqlCa: {
    flag: 'mysql-ca',
    shape: 'FILE',
    help: 'Use TLS with the MySQL server, and trust these CAs (PEM).',
    parse: path,
    without: 'no TLS',
  },
  durability: {
    flag: 'durability',
    shape: 'fsync|os|buffered|memory',
    help: 'When a write is acknowledged: synced to disk, given to the operating system, in memory here and on the disk of one other node, or in memory alone.',
    parse: oneOf('fsync', 'os', 'buffered', 'memory'),
    fallback: 'fsync',
  },
  n: {
    flag: 'n',
    shape: 'COUNT',
    help: 'How many nodes store each key (the replication factor). Set when the cluster is created; "rotunda ring copies" changes it.',
    parse: integer(1, limits.replicas),
    without: "3, or the cluster's own",
  },
  partitions: {
    flag: 'partitions',
    shape: 'COUNT',
    help: 'The number of partitions, a power of two. Set when the cluster is created; "rotunda ring split" raises it.',
    parse: powerOfTwo(limits.partitions),
    without: "256, or the cluster's own",
  },
  valueBytes: {
    flag: 'value-bytes',
    shape: 'SIZE',
    help: 'The largest value accepted from clients.',
    parse: bytes(1024, limits.valueBytesCeiling),
    fallback: bytesText(limits.valueBytes),
  },
  cacheBytes: {
    flag: 'cache-bytes',
    shape: 'SIZE',
    help: 'Memory for caching rows. The cache of listed ranges takes up to a fifth more.',
    parse: bytes(0, 1024 ** 4),
    without: 'an eighth of the memory of the machine or container, less below 1 GiB',
  },
  hintBytes: {
    flag: 'hint-bytes',
    shape: 'SIZE',
    help: 'Disk space for hinted handoff: writes kept for nodes that are down.',
    parse: bytes(0, 1024 ** 5),
    fallback: bytesText(limits.hintBytes),
  },
  scrubPeriod: {
    flag: 'scrub-period',
    shape: 'DURATION',
    help: 'How often the node reads all its data files to find damage, such as 12h or 7d. Only with RocksDB.',
    parse: duration('seconds', 30, 365 * 86_400),
    fallback: `${limits.scrubPeriodMs / 3_600_000}h`,
  },
  transferRate: {
    flag: 'transfer-rate',
    shape: 'SIZE',
    help: 'The most bytes that this node sends per second to move and repair data.',
    parse: bytes(limits.minTransferRate, 1024 ** 4),
    without: 'as much as the pace allows',
  },
  transfers: {
    flag: 'transfers',
    shape: 'COUNT',
    help: 'How many nodes to exchange data with at a time, to move and repair it.',
    parse: integer(1, limits.members),
    fallback: `${limits.exchanges}`,
  },
  freeSpaceFloor: {
    flag: 'free-space-floor',
    shape: 'SIZE',
    help: "Refuse clients' writes when the disk has less free space than this.",
    parse: bytes(0, 1024 ** 5),
    fallback: bytesText(limits.minFreeBytes),
  },
  auditLog: {
    flag: 'audit-log',
    shape: 'FILE',
    help: 'Write each administrative request to this file as a line of JSON, also those that were refused.',
    parse: path,
    without: "the node's log, with the event audit",
  },
  logLevel: {
    flag: 'log-level',
    shape: 'debug|info|warn|error',
    help: 'The least severe messages to log.',
    parse: oneOf('debug', 'info', 'warn', 'error'),
    without: 'info; dev: warn',
  },
  stopWithParent: {
    flag: 'stop-with-parent',
    help: 'Stop cleanly when standard input closes, because the parent process has exited.',
    parse: toggle,
    fallback: 'false',
  },
  address: {
    flag: 'address',
    shape: 'HOST',
    help: 'The address at which clients and other nodes reach this host. The node listens there, at the ports 7400 and 7500.',
    parse: listenHost,
    without: 'the only IPv4 address of this machine',
  },
  dir: {
    flag: 'dir',
    shape: 'DIR',
    help: "Write the host's files into this directory.",
    parse: path,
    without: '/etc/rotunda for root, else ~/.config/rotunda/node',
  },
  hosts: {
    flag: 'hosts',
    shape: 'COUNT',
    help: 'How many hosts the invitation admits.',
    parse: integer(1, limits.members),
    fallback: '1',
  },
  validFor: {
    flag: 'valid-for',
    shape: 'DURATION',
    help: 'How long the invitation is valid, such as 30m or 7d.',
    parse: duration('seconds', 1, limits.invitationSeconds),
    fallback: '1d',
  },
  nodes: {
    flag: 'nodes',
    shape: 'COUNT',
    help: 'How many nodes to run.',
    parse: integer(1, 32),
    fallback: '3',
  },
  port: {
    flag: 'port',
    shape: 'PORT',
    help: "The first node's port for clients. The others use the ports after it. Each node also takes a peer port: the first free one from 100 above its own.",
    parse: integer(1, 65_535),
    fallback: '7400',
  },
  devListen: {
    flag: 'listen',
    longName: 'dev-listen',
    shape: 'HOST',
    help: 'Serve clients at this address, each node at its own port. Use 0.0.0.0 in a container with published ports.',
    parse: listenHost,
    fallback: '127.0.0.1',
  },
  url: {
    flag: 'url',
    shape: 'URL,…',
    help: 'The address of any node of the cluster, or a connection string. Of several nodes, the first that is ready is asked.',
    parse: nodeUrls,
    repeats: true,
    fallback: 'http://127.0.0.1:7400',
  },
  cluster: {
    flag: 'cluster',
    shape: 'NAME',
    help: 'Use the cluster that "rotunda cluster add" saved under this name, instead of --url.',
    parse: label,
    without: 'the one chosen with "rotunda cluster use", if any',
  },
  ca: {
    flag: 'ca',
    shape: 'FILE',
    help: 'For https:// URLs: trust only these CAs (PEM).',
    parse: path,
    without: 'those that Node.js trusts, and those in NODE_EXTRA_CA_CERTS',
  },
  cert: {
    flag: 'cert',
    shape: 'FILE',
    help: 'For https:// URLs: the client certificate to show (PEM).',
    parse: path,
  },
  key: {
    flag: 'key',
    shape: 'FILE',
    help: 'The private key of --cert (PEM), without a password.',
    parse: path,
    without: 'the key in the file of --cert',
  },
  tokenFile: {
    flag: 'token-file',
    shape: 'FILE',
    help: 'A file with the API token to use.',
    parse: path,
    without: 'the token in ROTUNDA_TOKEN, if any',
  },
  scope: {
    flag: 'scope',
    shape: 'SCOPE,…',
    help: 'What the token allows: read, write, admin or status; read:PREFIX is for buckets with that prefix, read=BUCKET for one.',
    parse: scopes,
    repeats: true,
  },
  out: {
    flag: 'out',
    shape: 'FILE',
    help: 'Write the token to this new file, which only you can read.',
    parse: path,
    without: 'standard output',
  },
  connectionString: {
    flag: 'connection-string',
    help: "Give a connection string in place of the token. It also holds the members' addresses and the CA.",
    parse: toggle,
    fallback: 'false',
  },
  connectTo: {
    flag: 'connect-to',
    shape: 'URL,…',
    help: 'The addresses for the connection string, such as that of a load balancer.',
    parse: nodeUrls,
    without: 'those of up to five members',
  },
  byCertificate: {
    flag: 'by-certificate',
    help: 'Give the scopes to clients that show a certificate of this name, and make no token.',
    parse: toggle,
    fallback: 'false',
  },
  replaceToken: {
    flag: 'replace',
    longName: 'replace-token',
    help: 'Revoke the token that has this name, if there is one.',
    parse: toggle,
    fallback: 'false',
  },
  lockOut: {
    flag: 'lock-out',
    help: "Make the cluster's first token although it closes nodes that serve callers without one.",
    parse: toggle,
    fallback: 'false',
  },
  ends: {
    flag: 'ends',
    shape: 'TIME',
    help: 'When the token expires: a day such as 2030-01-31, or a time such as 2030-01-31T12:00Z.',
    parse: time,
    without: 'never',
  },
  timeout: {
    flag: 'timeout',
    shape: 'DURATION',
    help: 'How long the node may take, such as 30s. A number alone is milliseconds.',
    parse: duration('milliseconds', 1, limits.maxTimeoutMs),
    without: `${limits.defaultTimeoutMs / 1000}s`,
  },
  r: {
    flag: 'r',
    shape: 'NODES',
    help: 'How many nodes must answer: a number, one, quorum, all or local.',
    parse: quorum('r'),
    without: 'quorum',
  },
  w: {
    flag: 'w',
    shape: 'NODES',
    help: 'How many nodes must store the write: a number, one, quorum, all, local or zones.',
    parse: quorum('w'),
    without: 'quorum',
  },
  context: {
    flag: 'context',
    shape: 'TOKEN',
    help: 'Replace the versions that this context covers; take it from an earlier answer.',
    parse: headerText,
    without: 'put replaces nothing; delete removes the current value',
  },
  replaceValue: {
    flag: 'replace',
    longName: 'replace-value',
    help: 'Replace the current value. --replace=false stores a sibling beside it. Default: on without --context.',
    parse: toggle,
  },
  ttl: {
    flag: 'ttl',
    shape: 'DURATION',
    help: 'The value expires after this time: 90s, 30m, 12h or 7d. A number alone is seconds; put and change also take none.',
    parse: timeToLive,
    without: "put uses the bucket's ttlSeconds, change keeps the expiry, and an atomic key has none",
  },
  noWait: {
    flag: 'no-wait',
    help: 'Do not wait if another holds the lock.',
    parse: toggle,
    fallback: 'false',
  },
  lockTimeout: {
    flag: 'timeout',
    longName: 'lock-timeout',
    shape: 'DURATION',
    help: 'How long to wait for the lock, such as 10m. A number alone is milliseconds.',
    parse: duration('milliseconds', 1, limits.lockWaitMs),
    without: 'no limit',
  },
  lease: {
    flag: 'ttl',
    longName: 'lock-ttl',
    shape: 'DURATION',
    help: 'How long the lock outlives a holder that has died: 100ms or more, such as 90s or 30m.',
    parse: leaseMs,
    without: '30s',
  },
  label: {
    flag: 'label',
    longName: 'lock-label',
    shape: 'TEXT',
    help: 'Tells others who holds the lock.',
    parse: lockLabel,
    without: 'host name and process id',
  },
  showContext: {
    flag: 'show-context',
    help: 'Also print the context (get: on standard error).',
    parse: toggle,
    fallback: 'false',
  },
  operation: {
    flag: 'operation',
    shape: 'ID',
    help: 'An idempotency key of up to 64 characters. A write that is retried with the same one counts once.',
    parse: headerText,
  },
  paceFor: {
    flag: 'for',
    longName: 'pace-for',
    shape: 'DURATION',
    help: 'How long the pace holds, such as 2h. Then the last pace that was set without --for returns.',
    parse: paceSeconds,
    without: 'until another is set',
  },
  contentType: {
    flag: 'content-type',
    shape: 'TYPE',
    help: 'The content type to store with the value.',
    parse: headerText,
    without: 'application/octet-stream',
  },
  meta: {
    flag: 'meta',
    shape: 'NAME=VALUE',
    help: 'Metadata to store with the value; may be repeated.',
    parse: metaPair,
    repeats: true,
  },
  file: {
    flag: 'file',
    shape: 'FILE',
    help: 'Read the value from this file.',
    parse: path,
    without: 'the argument, or standard input',
  },
  key64: {
    flag: 'key64',
    help: 'Keys are in base64url, for those that are not text.',
    parse: toggle,
    fallback: 'false',
  },
  prefix: {
    flag: 'prefix',
    shape: 'TEXT',
    help: 'Only keys with this prefix.',
    parse: (text: string) => text,
  },
  start: {
    flag: 'start',
    shape: 'KEY',
    help: 'Only this key and higher ones, also in reverse.',
    parse: (text: string) => text,
  },
  end: {
    flag: 'end',
    shape: 'KEY',
    help: 'Only keys below this one, also in reverse.',
    parse: (text: string) => text,
  },
  reverse: {
    flag: 'reverse',
    help: 'From the highest key to the lowest.',
    parse: toggle,
    fallback: 'false',
  },
  values: {
    flag: 'values',
    help: 'Also show the values.',
    parse: toggle,
    fallback: 'false',
  },
  index: {
    flag: 'index',
    shape: 'FIELD',
    help: 'Query the index on this field, or on several: city,status.',
    parse: (text: string) => text,
  },
  grouped: {
    flag: 'grouped',
    help: 'The index that sorts by the groups of the keys first.',
    parse: toggle,
    fallback: 'false',
  },
  equals: {
    flag: 'equals',
    shape: 'JSON',
    help: 'Only keys whose indexed field has this term, or whose first fields have those of this array.',
    parse: (text: string) => text,
  },
  oneOf: {
    flag: 'one-of',
    shape: 'JSON',
    help: 'Only keys whose indexed field has a term of this array.',
    parse: (text: string) => text,
  },
  fromTerm: {
    flag: 'from',
    longName: 'from-term',
    shape: 'JSON',
    help: 'Only numbers or texts from this one on.',
    parse: (text: string) => text,
  },
  below: {
    flag: 'below',
    shape: 'JSON',
    help: 'Only numbers or texts below this one.',
    parse: (text: string) => text,
  },
  startsWith: {
    flag: 'starts-with',
    shape: 'JSON',
    help: 'Only texts that begin with this one.',
    parse: (text: string) => text,
  },
  conflicts: {
    flag: 'conflicts',
    help: 'Only keys that have siblings.',
    parse: toggle,
    fallback: 'false',
  },
  atomic: {
    flag: 'atomic',
    help: 'Atomic keys instead of plain ones.',
    parse: toggle,
    fallback: 'false',
  },
  plain: {
    flag: 'plain',
    help: 'Plain keys are meant, also where only atomic keys are found.',
    parse: toggle,
    fallback: 'false',
  },
  dropExpiry: {
    flag: 'drop-expiry',
    help: 'Leave out when values expire. A directory cannot hold that.',
    parse: toggle,
    fallback: 'false',
  },
  exact: {
    flag: 'exact',
    help: 'Only the key that equals PREFIX.',
    parse: toggle,
    fallback: 'false',
  },
  noInitial: {
    flag: 'no-initial',
    help: 'Show only changes, not the existing keys.',
    parse: toggle,
    fallback: 'false',
  },
  cursor: {
    flag: 'cursor',
    shape: 'CURSOR',
    help: 'Resume an earlier watch of the same keys from this cursor.',
    parse: headerText,
  },
  keyField: {
    flag: 'key-field',
    shape: 'NAME,…',
    help: 'FILE has records, and this field or column holds their key. The values of several are joined by /.',
    parse: fieldNames,
    repeats: true,
    without: 'FILE has the lines of an export',
  },
  pad: {
    flag: 'pad',
    shape: 'NAME:DIGITS,…',
    help: 'Pad these fields with zeros in the key, so that 990 sorts before 1000.',
    parse: fieldWidths,
    repeats: true,
  },
  columns: {
    flag: 'columns',
    shape: 'NAME,…',
    help: 'The columns of a table that has no header.',
    parse: fieldNames,
    repeats: true,
  },
  dialect: {
    flag: 'dialect',
    shape: 'NAME',
    help: 'What wrote the records: postgres-csv, postgres-text, mysql, mongodb, dynamodb, rotunda, unquoted for a table whose quotes are text, or plain for none of them.',
    parse: oneOf(
      'postgres-csv',
      'postgres-text',
      'mysql',
      'mongodb',
      'dynamodb',
      'rotunda',
      'unquoted',
      'plain',
    ),
    without: 'plain, unless the file clearly is an export',
  },
  null: {
    flag: 'null',
    shape: 'TEXT',
    help: 'Store cells with this text and no quotes as null.',
    parse: (text: string) => text,
  },
  headerLine: {
    flag: 'header-line',
    shape: 'N',
    help: 'The line of the header. The lines above it are left out.',
    parse: integer(1, 1_000),
    without: 'the first row with the columns of the key',
  },
  shortRows: {
    flag: 'short-rows',
    help: 'Take rows with fewer cells than the header: their last cells are empty.',
    parse: toggle,
    fallback: 'false',
  },
  nest: {
    flag: 'nest',
    help: 'Store columns such as address.city as nested objects.',
    parse: toggle,
    fallback: 'false',
  },
  types: {
    flag: 'types',
    shape: 'NAME:TYPE,…',
    help: 'The types of columns or fields: number, boolean, time, json or text; unix-seconds or unix-ms for a time since 1970; text[] and the like for an array of PostgreSQL.',
    parse: fieldTypes,
    repeats: true,
  },
  timeZone: {
    flag: 'time-zone',
    shape: 'NAME',
    help: 'The zone of days, and of times that name none, such as UTC, Europe/Berlin or +02:00.',
    parse: timeZone,
  },
  repeatedHour: {
    flag: 'repeated-hour',
    shape: 'earlier|later',
    help: 'Which time is meant where the clocks of --time-zone show it twice.',
    parse: oneOf('earlier', 'later'),
    without: 'such records are reported',
  },
  numbers: {
    flag: 'numbers',
    shape: 'NAME,…',
    help: 'Store these columns of a table as numbers.',
    parse: fieldNames,
    repeats: true,
    without: 'all cells are text',
  },
  decimal: {
    flag: 'decimal',
    shape: 'point|comma',
    help: 'The decimal mark in columns of numbers.',
    parse: oneOf('point', 'comma'),
    without: 'the numbers in the file tell it',
  },
  encoding: {
    flag: 'encoding',
    shape: 'NAME',
    help: 'The encoding of a file of records, such as windows-1250 or shift_jis.',
    parse: textEncoding,
    without: 'UTF-8, or UTF-16 with a byte-order mark',
  },
  under: {
    flag: 'under',
    shape: 'TEXT',
    help: 'Put this before every key, such as site/.',
    parse: (text: string) => text,
  },
  limit: {
    flag: 'limit',
    shape: 'COUNT',
    help: 'The most keys to take.',
    parse: integer(1, Number.MAX_SAFE_INTEGER),
  },
  seconds: {
    flag: 'seconds',
    shape: 'SECONDS',
    help: 'How long to measure.',
    parse: duration('seconds', 1, 86_400),
    fallback: '10',
  },
  inFlight: {
    flag: 'in-flight',
    shape: 'COUNT',
    help: 'How many requests to have open at a time.',
    parse: integer(1, 10_000),
    fallback: '64',
  },
  benchValueBytes: {
    flag: 'value-bytes',
    longName: 'bench-value-bytes',
    shape: 'SIZE',
    help: 'The size of each value.',
    parse: bytes(0, limits.valueBytesCeiling),
    fallback: '1KiB',
  },
  keys: {
    flag: 'keys',
    shape: 'COUNT',
    help: 'How many different keys to use.',
    parse: integer(1, 10_000_000),
    fallback: '10000',
  },
  reads: {
    flag: 'reads',
    shape: 'PERCENT',
    help: 'The share of reads; the other requests are writes.',
    parse: integer(0, 100),
    fallback: '50',
  },
  rate: {
    flag: 'rate',
    shape: 'COUNT',
    help: 'Send this many requests per second. Latency counts from when a request was due.',
    parse: integer(1, 1_000_000),
    without: 'each request follows an answer',
  },
  watch: {
    flag: 'watch',
    help: 'Refresh every two seconds, until Ctrl-C.',
    parse: toggle,
    fallback: 'false',
  },
  versions: {
    flag: 'versions',
    help: 'Print all siblings and tombstones, as JSON.',
    parse: toggle,
    fallback: 'false',
  },
  series: {
    flag: 'series',
    help: 'Add a point to the series in DIR. It stores only what has changed since the last one.',
    parse: toggle,
    fallback: 'false',
  },
  keep: {
    flag: 'keep',
    shape: 'DURATION',
    help: 'With --series: drop the points that are older than this, except the newest of them. Such as 48h, 7d, 4w, 6mo or 1y; m is minutes.',
    parse: timeSpan,
    without: 'all are kept',
  },
  forceKeep: {
    flag: 'force',
    longName: 'force-keep',
    help: 'Apply --keep even if it is less than half as long as before.',
    parse: toggle,
    fallback: 'false',
  },
  adopt: {
    flag: 'adopt',
    help: 'With --series: go on with the series of another cluster, although this one was not restored from it. Give it once.',
    parse: toggle,
    fallback: 'false',
  },
  overdueAfter: {
    flag: 'overdue-after',
    shape: 'DURATION',
    help: 'The doctor and an alert warn if no backup follows within this time, such as 3h or 8d; none: never.',
    parse: timeSpan,
    without: 'as at the last backup, and at first 26h',
  },
  upload: {
    flag: 'upload',
    shape: 'COMMAND',
    help: 'A shell command that copies the finished backup elsewhere. If it fails, the backup does not count, and becomes overdue.',
    parse: (text: string) => text,
    without: 'none',
  },
  waitForMembers: {
    flag: 'wait-for-members',
    shape: 'DURATION',
    help: 'First wait up to this long, such as 2m, until the node is ready and reaches all members.',
    parse: timeSpan,
    without: 'none',
  },
  verify: {
    flag: 'verify',
    help: 'Read all files, and check them.',
    parse: toggle,
    fallback: 'false',
  },
  from: {
    flag: 'from',
    shape: 'DIR',
    help: 'Read this backup instead of a cluster.',
    parse: path,
  },
  at: {
    flag: 'at',
    shape: 'TIME',
    help: 'Take the last point of the series that had finished by then, such as 2030-01-31T13:00Z.',
    parse: time,
    without: 'the newest',
  },
  bucket: {
    flag: 'bucket',
    shape: 'BUCKET',
    help: 'Only the keys of this bucket.',
    parse: bucketName,
  },
  allBuckets: {
    flag: 'all-buckets',
    help: 'With --overwrite: take every bucket back, instead of one.',
    parse: toggle,
    fallback: 'false',
  },
  allowTorn: {
    flag: 'allow-torn',
    help: 'Restore only some atomic keys, although that may leave parts of transactions.',
    parse: toggle,
    fallback: 'false',
  },
  overwrite: {
    flag: 'overwrite',
    help: 'Make the keys read as in the backup, whatever was written or deleted since. Needs --bucket or --all-buckets.',
    parse: toggle,
    fallback: 'false',
  },
  writtenAfter: {
    flag: 'written-after',
    shape: 'TIME',
    help: 'With --overwrite: only keys that were written or deleted after this time.',
    parse: time,
  },
  noCreate: {
    flag: 'no-create',
    help: 'Fail if the document does not exist. A concurrent delete wins over such a change.',
    parse: toggle,
    fallback: 'false',
  },
  revive: {
    flag: 'revive',
    help: 'With --written-after: keys whose time of deletion is unknown come back, even if users deleted them before that time.',
    parse: toggle,
    fallback: 'false',
  },
  noRevive: {
    flag: 'no-revive',
    help: 'With --written-after: keys whose time of deletion is unknown stay deleted. The cluster can forget that time after 15 seconds.',
    parse: toggle,
    fallback: 'false',
  },
  prune: {
    flag: 'prune',
    help: 'With --overwrite: also delete the keys that the backup lacks, unless they were written after the restore began. With --all-buckets no atomic key is spared.',
    parse: toggle,
    fallback: 'false',
  },
  into: {
    flag: 'into',
    shape: 'BUCKET',
    help: 'Write the keys to this bucket instead. Without --overwrite, those that have a value there keep it.',
    parse: bucketName,
  },
  restoreAtomic: {
    flag: 'atomic',
    longName: 'restore-atomic',
    help: 'With --overwrite or --into: write the atomic keys of the bucket too. One-time tokens that were used since become valid again.',
    parse: toggle,
    fallback: 'false',
  },
  dryRun: {
    flag: 'dry-run',
    help: 'Count what would change, show some keys of each kind, and write nothing.',
    parse: toggle,
    fallback: 'false',
  },
  allowReaped: {
    flag: 'allow-reaped',
    help: 'Also restore values that may have been deleted since the backup.',
    parse: toggle,
    fallback: 'false',
  },
  salvage: {
    flag: 'salvage',
    help: 'Also restore what can be read of damaged files and unfinished backups.',
    parse: toggle,
    fallback: 'false',
  },
  force: {
    flag: 'force',
    help: 'Go ahead without a majority of the members, or of the owners of atomic keys. If the others still run behind a network partition, writes that they acknowledged are lost.',
    parse: toggle,
    fallback: 'false',
  },
  loseData: {
    flag: 'lose-data',
    help: 'Go ahead although the member has, or may have, the last copy of partitions. Only a backup brings their keys back.',
    parse: toggle,
    fallback: 'false',
  },
  oneCopy: {
    flag: 'one-copy',
    help: 'Go ahead although a single member remains, so that each write is on one disk only.',
    parse: toggle,
    fallback: 'false',
  },
  forceFit: {
    flag: 'force',
    longName: 'force-fit',
    help: 'Begin even if a member lacks the room for what it would receive. The move then stands still until there is room.',
    parse: toggle,
    fallback: 'false',
  },
  basis: {
    flag: 'basis',
    shape: 'DIGEST',
    help: 'Refuse the change if the cluster has changed since "rotunda ring plan" printed this digest.',
    parse: headerText,
    without: 'the change is made whatever the cluster is like',
  },
  cancel: {
    flag: 'cancel',
    help: 'Take back a leave that has not ended.',
    parse: toggle,
    fallback: 'false',
  },
  wait: {
    flag: 'wait',
    help: 'Wait until rebalancing has finished, also that of an earlier change, and show the progress.',
    parse: toggle,
    fallback: 'false',
  },
  waitToStop: {
    flag: 'wait',
    longName: 'wait-to-stop',
    help: 'Wait until the members may stop.',
    parse: toggle,
    fallback: 'false',
  },
  waitForIndex: {
    flag: 'wait',
    longName: 'wait-for-index',
    help: 'Wait until all members that are up have built it, and show the progress.',
    parse: toggle,
    fallback: 'false',
  },
  waitForCompaction: {
    flag: 'wait',
    longName: 'wait-for-compaction',
    help: 'Wait until the compaction has ended, and show the progress.',
    parse: toggle,
    fallback: 'false',
  },
  cancelCompaction: {
    flag: 'cancel',
    longName: 'cancel-compaction',
    help: 'Stop a compaction that is under way.',
    parse: toggle,
    fallback: 'false',
  },
  majorityOnly: {
    flag: 'majority-only',
    help: 'Ask only for majorities, even if slow disks, unbuilt indexes or stricter quorums then fail calls. Do not wait for a member to check its files.',
    parse: toggle,
    fallback: 'false',
  },
  stopZones: {
    flag: 'zone',
    longName: 'stop-zones',
    shape: 'ZONE',
    help: 'Ask for all members of this zone. May be given several times.',
    parse: (text: string) => [zoneName(text)],
    repeats: true,
  },
  json: {
    flag: 'json',
    help: 'Print JSON, for programs.',
    parse: toggle,
    fallback: 'false',
  },
} as const satisfies Record<string, Setting>

type Table = typeof SETTINGS
export type SettingKey = keyof Table

type ValueOf<S> = S extends { parse: Parser<infer T>; fallback: string }
  ? T
  : S extends { parse: Parser<infer T>; repeats: true }
    ? T
    : S extends { parse: Parser<infer T> }
      ? T | undefined
      : never

/** Every setting's value, frozen; those that a command does not take have their default. */
export type Settings = { readonly [Key in Exclude<SettingKey, 'url'>]: ValueOf<Table[Key]> } & {
  /** The node to ask. It is the first of `urls`, which has all that --url names. */
  readonly url: URL
  readonly urls: readonly URL[]
}

export interface Invocation {
  readonly settings: Settings
  /** The settings that were set by flag, environment or file. */
  readonly given: ReadonlySet<SettingKey>
  /** Their number is already checked against the command. */
  readonly operands: readonly string[]
  /** Warnings about input that works but is probably a mistake. */
  readonly warnings: readonly string[]
  /** The token of a connection string or of ROTUNDA_TOKEN, unless it was given for another cluster. */
  readonly token?: string | undefined
  /** What a connection string gives in place of --token-file and --ca. */
  readonly ofString?: { readonly token: string | undefined; readonly ca: string | undefined }
  /** A setting as it was typed. Empty if it was not given. */
  texts(key: SettingKey): readonly string[]
  /** The same command line, or the one that is given, with the configuration file as it is now. Throws UsageError. */
  resolveAgain(command?: string, args?: readonly string[]): Invocation
}

export const settingKeys = Object.keys(SETTINGS) as SettingKey[]

/** The table's row in its general type. */
export function setting(key: SettingKey): Setting {
  return SETTINGS[key]
}

/** `peer-listen` → `ROTUNDA_PEER_LISTEN`. */
export function environmentVariable({ flag, longName = flag }: Pick<Setting, 'flag' | 'longName'>): string {
  return `ROTUNDA_${longName.toUpperCase().replaceAll('-', '_')}`
}

/** `rotunda lock` sets it for its command, which may run `rotunda` too. */
export const LOCK_VERSION_VARIABLE = 'ROTUNDA_LOCK_VERSION'
