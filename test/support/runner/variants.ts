/**
 * Slow tests that only the full run has, by their file below test/ and the beginning of their title. Each starts real
 * processes for a further case of what another test checks in every run. A file that is run by name has all its tests.
 */
export const VARIANTS: Readonly<Record<string, readonly string[]>> = {
  'real/cluster/commands/backup': ['rows with more and larger siblings than puts can make'],
  'real/cluster/membership/bootstrap': [
    'the first of the list dies as soon as it has begun',
    'in memory: one that ends comes back to the others',
    'a first node that lost its disk, started as on its first day',
    'founders that lost their disks return',
    'two of three that lost their disks and found each other',
  ],
  'real/cluster/membership/clones': [
    'a frozen member that a copy has replaced',
    'a snapshot of a single node with two cores',
  ],
  'real/cluster/commands/cli': ['keys that are hard on shells and URLs'],
  'real/cluster/clients/client-faults': ['with one node left, calls of a bucket'],
  'real/cluster/membership/cores': [
    'all processes of a member answer at its ports by TLS',
    'clients wait for no process that is gone',
    'a member drains once, also where',
    'a member that stops refuses nothing',
    'clients of other members notice nothing when one stops',
  ],
  'real/cluster/commands/dev': [
    'also at other ports: the nodes find each other',
    'when npm, which started dev, is told to stop',
  ],
  'real/cluster/data/document-pairs': ['a document that began from a put is restored into'],
  'real/cluster/storage/going-back': [
    'each process of a node is reached after a listing',
    'killed, a backup goes on with the newest values',
  ],
  'real/cluster/operations/health': ['three of five nodes come back empty'],
  'real/cluster/storage/cliffs': ['jobs between members keep a slow disk busy'],
  'real/cluster/storage/hung-disk': ['a leave that waits for a hung disk'],
  'real/cluster/membership/member-proxy': ['members that tell the address of another one'],
  'real/cluster/membership/membership': ['five nodes that start at once'],
  'real/cluster/operations/memory': ['with a small heap it is full before V8'],
  'real/cluster/membership/moving': ['a dead member is removed, and its partitions'],
  'real/cluster/operations/page': ['a member with two processes is one line', 'seven windows share a stream'],
  'real/cluster/operations/recovery': ['after a loss the hourly job goes on'],
  'real/cluster/membership/replacing': ['a machine that lost its disk between two parts'],
  'real/cluster/membership/rescue': ['hints of a removed founder are restored'],
  'real/cluster/operations/restart': [
    'a rolling restart under load: nothing acknowledged',
    'the whole cluster stopped and started',
    'a single node: killed again and again',
    'a node with another secret stays outside',
  ],
  'real/cluster/operations/settled': ['the steps for a site that is gone for good'],
  'real/cluster/storage/storage-cluster': ['a member without room costs nobody a write'],
  'real/cluster/storage/storage-reclaim': ['RocksDB compacts after a restart'],
  'real/cluster/storage/storage-repair': ['a table damaged under a running node'],
  'real/cluster/replication/zones': ['weights 1, 1, 2, 4, 8 in three zones'],
  'generated/sim/simulation': ['the command line plants a canary'],
}
