/** Bugs that show only beyond a limit, or that other replicas make up for before a client can notice. */
import { type Canary, CROWD, plus } from './canary.js'

/** Each page has one row. */
const PAGED = plus(CROWD, ['small-limits', 'anti-entropy'], {
  limits: { storageScanRows: 1, exchangeKeys: 1 },
  coldKeys: 20,
  clients: 3,
  writes: 40,
  spanMs: 2_000,
})
const MOVES = plus(PAGED, ['join-leave'], { changes: 2, nodes: 4 })

/** Where a copy ends early, the exchange that follows it must bring the rest. */
const FIRST_PAGES_ONLY = [
  {
    file: 'src/protocol/transfer/partition-copier.js',
    find: 'const isEnd = next.length === 0',
    replace: 'const isEnd = true',
  },
  {
    file: 'src/protocol/anti-entropy/exchange.js',
    find: 'this.#round = end.length > 0 ?',
    replace: 'this.#round = false ?',
  },
]

export const CLAIM_CANARIES: readonly Canary[] = [
  {
    name: 'cancel-records-nothing',
    description: '`leave --cancel` succeeds, and the member goes on leaving.',
    patches: [
      {
        file: 'src/node/3-cluster/membership/changes.js',
        find: 'acts.set(member.id, cancel)',
        replace: 'acts.set(member.id, [])',
      },
    ],
    breaks: ['claims'],
    focus: plus(MOVES, ['cancelled-leaves'], { changes: 1 }),
  },
  {
    name: 'cleanup-overruns-partition',
    description:
      "From its second page on, cleanup's scan has no upper bound, and drops rows that the node owns.",
    patches: [
      {
        file: 'src/node/4-upkeep/rebalance/cleanup.js',
        find: '...(to && { to })',
        replace: '...(to && !unowned.cursor && { to })',
      },
    ],
    breaks: ['A1'],
    focus: MOVES,
  },
  {
    name: 'overwrites-unread-row',
    description: 'A row counts as damaged, and is written over, when the queue of reads is full.',
    patches: [
      {
        file: 'src/node/2-local/replica/replica.js',
        find: "row === 'unreadable' && !isDamaged",
        replace: 'false',
      },
    ],
    test: {
      file: 'unit/node/replica/replica-faults',
      title: 'a write is refused if its row cannot be read for a passing reason',
    },
  },
  {
    name: 'forgets-unread-tombstone',
    description: 'The tombstone index drops the entry of a row after an I/O error.',
    patches: [
      {
        file: 'src/node/2-local/replica/tombstones.js',
        find: "rows[at] !== 'unreadable' || isDamaged",
        replace: 'true',
      },
    ],
    test: {
      file: 'unit/node/replica/tombstones',
      title: 'the index keeps a tombstone whose row cannot be read for a passing reason',
    },
  },
  {
    name: 'overwrites-unread-record',
    description: "One of a node's own records counts as damaged, and is written over, after an I/O error.",
    patches: [{ file: 'src/node/1-base/storage/guard.js', find: "value !== 'unreadable'", replace: 'true' }],
    test: {
      file: 'unit/node/read-errors',
      title: 'a running node reads a record again after a read error, and keeps what it holds',
    },
  },
  {
    name: 'transfers-first-pages',
    description: 'A partition counts as transferred after the first page of its copy and of its key list.',
    patches: FIRST_PAGES_ONLY,
    breaks: ['claims'],
    focus: MOVES,
  },
  {
    name: 'refills-first-pages',
    description: 'A refill counts as complete after the first page of each copy and key list.',
    patches: FIRST_PAGES_ONLY,
    breaks: ['claims'],
    focus: plus(PAGED, ['wipe']),
  },
  {
    name: 'acks-transfer-on-arrival',
    description: 'A replica acknowledges the rows of repairs and transfers before it stores them.',
    patches: [
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: 'this.#deps.replica.submit(rowKey, merge);',
        replace:
          'if (durable) { this.stored(from, id, undefined, false); merge.messageId = 0 } this.#deps.replica.submit(rowKey, merge);',
      },
    ],
    breaks: ['claims'],
    focus: plus(PAGED, ['kill', 'sloppy']),
  },
]
