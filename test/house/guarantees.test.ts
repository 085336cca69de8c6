/**
 * Maps each guarantee of docs/start/promises.md and docs/reference/guarantees.md to its simulator checks and
 * test titles.
 */
import { readFileSync } from 'node:fs'
import test from 'ava'
import { CANARIES_OF_ROWS } from '../generated/sim/canaries/guarantees.js'
import { EXCUSES } from '../generated/sim/check/excuses.js'
import { INVARIANTS, type Invariant } from '../generated/sim/check/violation.js'

interface Guarantee {
  /** The wording on its page. */
  readonly words: string
  /** Default: docs/reference/guarantees.md. */
  readonly page?: string
  readonly simulated: readonly Invariant[]
  /** By file below test/. */
  readonly tests: Readonly<Record<string, readonly string[]>>
}

const PROMISES = 'docs/start/promises.md'

const GUARANTEES: readonly Guarantee[] = [
  {
    words: 'Of two updates of a key that both resolve, one has seen the other',
    simulated: ['updates'],
    tests: {
      'unit/node/updates/exact-updates.test.ts': [
        'a failed update leaves nothing beside one that has passed it over',
        'an update hides no change that it has not seen, though it is later',
      ],
    },
  },
  {
    words: 'synced to the disks of W nodes',
    simulated: ['A1', 'A6'],
    tests: {
      'real/cluster/operations/restart.test.ts': [
        'all nodes killed at once: every acknowledged write is there again',
        'a node whose directory was wiped is let back in, and filled by the others',
      ],
      'real/cluster/storage/busy/storage-faults.test.ts': [
        'killed while writing: every acknowledged write is there, under a new incarnation',
      ],
      'real/engines/engine.test.ts': [
        'where its own sync is not enough, a batch is on the disk when the drive was flushed, and not if that failed',
      ],
    },
  },
  {
    words: 'in the memory of W nodes',
    simulated: ['A1'],
    tests: {
      'real/cluster/storage/busy/buffered.test.ts': [
        'memory: any one node is killed under load, one after the other; nothing acknowledged is lost',
        'memory: writes do not wait for disks that are slow',
      ],
    },
  },
  {
    words: 'on the disk of one node, and in memory on the others',
    simulated: ['A1', 'A6'],
    tests: {
      'real/cluster/storage/busy/buffered.test.ts': [
        'buffered: any one node is killed under load, one after the other; nothing acknowledged is lost',
        'buffered: all nodes are killed at once; what was acknowledged is on one disk each, and found',
        'each node has its own mode: one in memory, one synced, one in between',
      ],
      'unit/protocol/coordinator/durable-copy.test.ts': [
        'one other owner is asked to have it on its disk; without that no number of others is enough',
        'where the one who was asked is away the next one is, though it may hold it in memory; this node comes last',
      ],
      'unit/node/storage/guard-buffered.test.ts': [
        'a stop that cannot write reports how much is lost, and is unclean',
        'a kill loses buffered rows, and every later start reports that until the loss is recorded',
      ],
    },
  },
  {
    words: 'A single node in mode `buffered`',
    simulated: [],
    tests: {
      'real/cluster/storage/busy/buffered.test.ts': [
        'buffered: a node that is stopped has everything on its disk, also a single one',
      ],
      'unit/protocol/coordinator/durable-copy.test.ts': ['a single node has nothing but its memory'],
    },
  },
  {
    words: 'While owners of a key are down',
    simulated: ['A4', 'A8'],
    tests: {
      'real/cluster/replication/handoff.test.ts': [
        'three of five nodes are killed; writes go on, and when they are back all is handed to them',
        'with one node of five left every write is accepted at w=1, and found there at r=1',
      ],
    },
  },
  {
    words: 'A full or failing disk',
    simulated: ['A6'],
    tests: {
      'real/cluster/storage/busy/storage-full.test.ts': [
        'the disk fills up: fenced, read, reopened when there is room; nothing acknowledged is lost by a kill',
        'a sync that fails once: fenced, reopened, and nothing acknowledged is lost by a kill',
      ],
    },
  },
  {
    words: 'Adding, removing and replacing nodes loses nothing',
    page: PROMISES,
    simulated: ['A1'],
    tests: {
      'generated/property/moves.test.ts': [
        'with any number of concurrent joins, leaves, splits and changes of N no acknowledged write is missed by a later read, and none is lost',
        'nor where one of them dies for ever and is removed or replaced meanwhile',
      ],
      'real/cluster/membership/moving.test.ts': [
        'under load a fourth node joins, and an old one leaves and stops: nothing fails, nothing is missed',
      ],
      'real/cluster/membership/replacing.test.ts': [
        'under load a newcomer takes the place of a dead member and owns what it owned; that one comes back and stands aside',
      ],
    },
  },
  {
    words: 'Set [`sloppy: false`]',
    page: PROMISES,
    simulated: ['A1'],
    tests: {
      'real/cluster/data/buckets.test.ts': [
        'a strict bucket counts owners only; nodes that stand in count for the others',
      ],
    },
  },
  {
    words: 'A node that lost data never answers "not found" for it',
    simulated: ['A12'],
    tests: {
      'real/cluster/storage/busy/storage-faults.test.ts': [
        'a flipped bit in a table: each row is right or unreadable, no row is missing, no scan pretends to be whole',
        'a missing table: its rows are unreadable, never missing',
      ],
    },
  },
  {
    words: 'it catches up by itself',
    page: PROMISES,
    simulated: ['A4', 'A14'],
    tests: {
      'real/cluster/replication/anti-entropy.test.ts': [
        'a node that was away holds the same bytes as the others again, and nobody reads',
      ],
    },
  },
  {
    words: 'also works while they are [sick]',
    simulated: ['A5'],
    tests: {
      'generated/liveness/liveness.test.ts': ['no call keeps failing or waiting beside slow links'],
      'real/cluster/replication/busy/paused.test.ts': [
        'nothing waits for a paused node once it is suspected; it is up again when it answers',
      ],
    },
  },
  {
    words: 'No write replaces a value that its client has not seen',
    simulated: ['A2'],
    tests: {
      'real/basics/causality.test.ts': [
        'causality on three nodes',
        'a hundred clients at once on one key through one node leave as many siblings as there are conflicts',
      ],
    },
  },
  {
    words: 'they replace whatever a quorum shows',
    simulated: ['A2'],
    tests: {
      'real/cluster/replication/repeats.test.ts': [
        'replace=true one after the other leaves one value, whichever node takes it',
      ],
    },
  },
  {
    words: 'A deleted value does not come back',
    page: PROMISES,
    simulated: ['A3'],
    tests: {
      'real/cluster/replication/tombstone-gc.test.ts': [
        'tombstones go when all members are there, and stay while one is away, who is named',
      ],
      'real/cluster/commands/backup.test.ts': [
        'an old copy loses nothing newer, and brings back nothing that was deleted unless it is asked to',
      ],
    },
  },
  {
    words: 'A context from before a delete does not replace a value that was written after it',
    simulated: ['A7'],
    tests: {
      'unit/protocol/replica/key-queues.test.ts': [
        'a write before a drop keeps the row, and a write after it starts a new row with a fresh actor',
      ],
    },
  },
  {
    words: 'agrees with quorum reads of the keys',
    simulated: ['queries', 'indexes'],
    tests: {
      'real/manual/indexes.test.ts': [
        'an index is created and queried while a node is cut off, which then catches up',
      ],
      'unit/node/listing/index-merges.test.ts': [
        'a query finds changes that have met before the index was created',
      ],
    },
  },
  {
    words: 'No retry and no late attempt undoes a later write',
    simulated: [],
    tests: {
      'generated/liveness/repeated-operations.test.ts': [
        'a chosen operation counts once after many other writes, and is refused with other content',
      ],
      'unit/node/late-attempts.test.ts': [
        'an object keeps the marks of its last 16 retries, and a merge those of concurrent ones',
      ],
    },
  },
  {
    words: 'It stays one write',
    simulated: ['A2', 'A3', 'A7'],
    tests: {
      'real/cluster/replication/repeats.test.ts': [
        'a copy that one node alone has does not outlive a write that has seen the other one',
        'an answer is lost and the put goes to the next node: every node shows one version',
      ],
    },
  },
  {
    words: 'A node that was paused',
    simulated: [],
    tests: {
      'real/cluster/clients/client-faults.test.ts': [
        'what waited in a paused node is not carried out once its client has gone on',
      ],
    },
  },
  {
    words: 'A machine that is reverted to a snapshot',
    simulated: ['A3', 'A7'],
    tests: {
      'unit/node/identity/rollback.test.ts': [
        'a used one-time token stays used',
        'a reverted machine that has forgotten a vote is refilled in place before it votes again',
        'a log that loses its end after tombstone GC brings no deleted value back',
      ],
      'real/cluster/membership/membership.test.ts': [
        'a directory restored from an old copy is set aside, and the node filled again',
      ],
      'real/cluster/membership/clones.test.ts': [
        'snapshots that are started beside their originals end, stay ended, and can be read',
      ],
    },
  },
  {
    words: 'A snapshot from a time when its node was the only member',
    simulated: [],
    tests: {
      'unit/node/identity/sole-member.test.ts': [
        'a snapshot of a single node is set aside, whatever it did alone',
        'a real single node serves at once, and one with absent seeds after its wait',
      ],
    },
  },
  {
    words: '(../develop/atomic-keys.md) is linearizable',
    simulated: ['atomic'],
    tests: {
      'real/cluster/data/atomic-rounds.test.ts': ['a create has one winner, whichever nodes are asked'],
      'unit/protocol/atomic/atomic-round.test.ts': [
        'a refusal waits until a majority has accepted the state behind it',
      ],
    },
  },
  {
    words: 'Without a majority of its owners, a key is refused',
    simulated: [],
    tests: {
      'real/cluster/data/atomic-rounds.test.ts': [
        'keys without a majority are refused at once, and nothing is written',
      ],
    },
  },
  {
    words: 'Versions only grow',
    simulated: ['atomic'],
    tests: {
      'real/cluster/data/atomic-rounds.test.ts': [
        'versions go on growing after tombstone GC, although the clocks went back',
      ],
    },
  },
  {
    words: 'An expired value stays gone',
    simulated: ['atomic'],
    tests: {
      'real/cluster/data/atomic-rounds.test.ts': ['an expired value stays gone when the clocks go back'],
    },
  },
  {
    words: 'A write counts once or says that it does not know',
    simulated: [],
    tests: {
      'real/client/client-atomic-faults.test.ts': [
        'a write whose answer was lost is repeated, and counts once',
        'an increment is repeated only while it cannot have begun',
      ],
    },
  },
  {
    words: 'aborts before its lease can have ended',
    simulated: [],
    tests: {
      'real/client/client-atomic-faults.test.ts': [
        'a lock that cannot be renewed aborts before its lease ends',
      ],
    },
  },
]

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

test('the guarantees stand in their pages, and what tests them is there', (t) => {
  for (const { words, page = 'docs/reference/guarantees.md', simulated, tests } of GUARANTEES) {
    t.true(read(page).includes(words), `${page} does not say "${words}"`)
    for (const name of simulated) t.true(name in INVARIANTS, name)
    for (const [file, titles] of Object.entries(tests)) {
      const source = read(`test/${file}`)
      for (const title of titles) t.true(source.includes(title), `test/${file} has no test "${title}"`)
    }
  }
})

test('no variant of the full run is the test of a guarantee', (t) => {
  for (const [file, titles] of GUARANTEES.flatMap(({ tests }) => Object.entries(tests)))
    for (const title of titles)
      t.notRegex(read(`test/${file}`), new RegExp(`variant\\([\\w.]+\\)\\(\\s*.${RegExp.escape(title)}`))
})

test('the page names every excuse of the checkers', (t) => {
  t.deepEqual(
    Object.entries(EXCUSES).filter(([, words]) => !read('docs/reference/guarantees.md').includes(words)),
    [],
  )
})

test('each row of its tables has a canary', (t) => {
  const tables = read('docs/reference/guarantees.md').match(/(^\|.*\n)+/gm)!
  const rows = tables.flatMap((table) => table.trim().split('\n').slice(2))
  t.deepEqual(
    rows.map((row) => row.split('|')[1]!.trim()),
    Object.keys(CANARIES_OF_ROWS),
  )
})
