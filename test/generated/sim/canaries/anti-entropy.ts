/** Bugs in hash trees and exchanges: trees that miss something, exchanges that do harm or nothing. */
import { type Canary, CROWD, plus } from './canary.js'

const REPLICA = 'src/node/2-local/replica/replica.js'

const EXCHANGES = plus(CROWD, ['anti-entropy'], { exchangeEveryMs: 500 })

export const ANTI_ENTROPY_CANARIES: readonly Canary[] = [
  {
    name: 'tree-misses-merges',
    description: 'Trees follow the writes that are coordinated here, and not what other replicas send.',
    breaks: ['A4', 'A14'],
    focus: EXCHANGES,
    patches: [
      {
        file: REPLICA,
        find: 'for (const { rowKey, before, row } of commits)',
        replace:
          "for (const { text, rowKey, before, row } of commits.filter((one) => one.operations[0].kind !== 'merge'))",
      },
    ],
  },
  {
    name: 'tree-forgets-what-a-row-was',
    description:
      'Of two flushes of one key that are under way, the second takes out what the first has replaced.',
    breaks: ['A4', 'A14'],
    focus: plus(EXCHANGES, ['slow-disk']),
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: '        queue.base = row;\n        queue.isNew = false;',
        replace: '        queue.isNew = false;',
      },
    ],
  },
  {
    name: 'trusts-trees-after-a-failure',
    description: 'Of a batch that failed it is taken for certain that it is not there.',
    breaks: ['A4', 'A14'],
    focus: plus(EXCHANGES, ['io-error']),
    patches: [{ file: REPLICA, find: 'else if (fault.indeterminate)', replace: 'else if (false)' }],
  },
  {
    name: 'trusts-old-trees',
    description:
      'The trees of the last clean stop are taken over, whatever was committed since (a crash between rows and trees).',
    breaks: ['A4', 'A14'],
    focus: plus(EXCHANGES, ['clean-restart', 'kill'], { spanMs: 8_000 }),
    patches: [
      {
        file: 'src/node/2-local/replica/tree-store.js',
        find: "mark?.commit !== validStamp('trees', report) || !isSplitOf(mark.partitions, partitions)",
        replace: "mark === undefined || report.lost !== 'nothing'",
      },
    ],
  },
  {
    name: 'scan-misses-commits',
    description:
      'A tree is built by a scan, and what is committed behind its back while a page is read is forgotten.',
    test: {
      file: 'unit/protocol/anti-entropy/trees',
      title: 'the trees match the rows, whatever is written during a scan',
    },
    patches: [
      {
        file: 'src/protocol/anti-entropy/trees.js',
        find: "since.set(Buffer.from(rowKey).toString('latin1'), { rowKey, row });",
        replace: '',
      },
    ],
  },
  {
    name: 'exchange-overwrites',
    description: 'What an exchange brings is put in the place of the row instead of being joined to it.',
    breaks: ['A1', 'A2', 'A12'],
    focus: plus(EXCHANGES, ['weak-writes', 'partition-single', 'reset'], {
      keys: 8,
      oddQuorums: 0.6,
      hintBytes: 0,
    }),
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const length = mergeRow(row, incoming, queue.unreadable, buffer);',
        replace:
          'const length = mergeRow(operation.conversation !== 0 ? NOTHING : row, incoming, queue.unreadable, buffer);',
      },
    ],
  },
  {
    name: 'exchange-takes-and-never-gives',
    description: 'An exchange fetches what this replica lacks; what the other one lacks it does not send.',
    breaks: ['A4'],
    focus: plus(EXCHANGES, ['partition-single', 'reset'], { keys: 8, hintBytes: 0 }),
    patches: [
      {
        file: 'src/protocol/anti-entropy/exchange.js',
        find: 'else if (this.#toPush.length > 0)',
        replace: 'else if (this.#toPush.splice(0).length > 1e9)',
      },
    ],
  },
]
