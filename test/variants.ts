/**
 * Slow tests that only the full run has, by their file below test/ and the beginning of their title. Each starts real
 * processes for a further case of what another test checks in every run. A file that is run by name has all its tests.
 */
export const VARIANTS: Readonly<Record<string, readonly string[]>> = {
  'cluster/backup': ['rows with more and larger siblings than puts can make'],
  'cluster/bootstrap': [
    'the first of the list dies as soon as it has begun',
    'in memory: one that ends comes back to the others',
    'a first node that lost its disk, started as on its first day',
    'founders that lost their disks return',
    'two of three that lost their disks and found each other',
  ],
  'cluster/clones': [
    'a frozen member that a copy has replaced',
    'a snapshot of a single node with two cores',
  ],
  'cluster/cli': ['keys that are hard on shells and URLs'],
  'cluster/client-faults': ['with one node left, calls of a bucket'],
  'cluster/cores': [
    'all processes of a member answer at its ports by TLS',
    'clients wait for no process that is gone',
    'a member drains once, also where',
    'a member that stops refuses nothing',
    'clients of other members notice nothing when one stops',
  ],
  'cluster/dev': [
    'also at other ports: the nodes find each other',
    'when npm, which started dev, is told to stop',
  ],
  'cluster/document-pairs': ['a document that began from a put is restored into'],
  'cluster/going-back': [
    'each process of a node is reached after a listing',
    'killed, a backup goes on with the newest values',
  ],
  'cluster/health': ['three of five nodes come back empty'],
  'cluster/hung-disk': ['a leave that waits for a hung disk'],
  'cluster/member-proxy': ['members that tell the address of another one'],
  'cluster/membership': ['five nodes that start at once'],
  'cluster/memory': ['with a small heap it is full before V8'],
  'cluster/moving': ['a dead member is removed, and its partitions'],
  'cluster/page': ['a member with two processes is one line', 'seven windows share a stream'],
  'cluster/recovery': ['after a loss the hourly job goes on'],
  'cluster/replacing': ['a machine that lost its disk between two parts'],
  'cluster/rescue': ['hints of a removed founder are restored'],
  'cluster/restart': [
    'a rolling restart under load: nothing acknowledged',
    'the whole cluster stopped and started',
    'a single node: killed again and again',
    'a node with another secret stays outside',
  ],
  'cluster/settled': ['the steps for a site that is gone for good'],
  'cluster/storage-cluster': ['a member without room costs nobody a write'],
  'cluster/storage-reclaim': ['RocksDB compacts after a restart'],
  'cluster/storage-repair': ['a table damaged under a running node'],
  'cluster/zones': ['weights 1, 1, 2, 4, 8 in three zones'],
  'sim/simulation': ['the command line plants a canary'],
}
