/** Bugs in durability `buffered`: a node treats rows that are only in memory as durable. */
import { type Canary, CROWD, plus } from './canary.js'

const BUFFERED = plus(CROWD, ['buffered'])

export const BUFFERED_CANARIES: readonly Canary[] = [
  {
    name: 'no-durable-copy',
    description:
      'A write is acknowledged when W nodes hold it in memory; none of them is waited for until its disk has it.',
    breaks: ['A6', 'A1'],
    focus: BUFFERED,
    patches: [
      {
        file: 'src/protocol/coordinator/durable-copy.js',
        find: "this.#exists = by === 'nobody';",
        replace: 'this.#exists = true;',
      },
    ],
  },
  {
    name: 'durable-copy-in-memory',
    description: 'The node that is asked for the durable copy says that it has it before its disk does.',
    breaks: ['A6', 'A1'],
    focus: BUFFERED,
    patches: [
      {
        file: 'src/node/2-local/replica/replica.js',
        find: 'if (this.isBuffered && needsDisk(operation))',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'killed-buffered-node-counts',
    description:
      'A node that was killed counts towards R at once: its log is whole, and what it had acknowledged from memory is not looked for.',
    test: {
      file: 'unit/node/storage/guard-buffered',
      title: 'a kill loses buffered rows, and every later start reports that until the loss is recorded',
    },
    patches: [
      {
        file: 'src/node/1-base/storage/opening.js',
        find: 'if (watermark.buffered && !clean)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'buffer-lost-in-a-fence',
    description:
      'What was acknowledged from memory and waited for a disk that failed is not written when the disk is back.',
    breaks: ['A1', 'A4'],
    focus: plus(BUFFERED, ['odd-quorums', 'io-error', 'full-disk'], { keys: 8 }),
    patches: [
      {
        file: 'src/node/1-base/storage/guard.js',
        find: 'this.#commits.restore(this.#buffer?.takeKept() ?? []);',
        replace: 'this.#buffer?.abandon();',
      },
    ],
  },
]
