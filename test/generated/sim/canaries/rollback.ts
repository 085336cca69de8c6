/** Bugs in noticing a directory that has gone back in time. */
import { type Canary, CROWD } from './canary.js'

export const ROLLBACK_CANARIES: readonly Canary[] = [
  {
    name: 'reverted-machine-goes-on',
    description:
      'Rounds of tombstone GC leave no mark, so a snapshot from before one brings deleted values back.',
    breaks: ['A2', 'A3'],
    focus: {
      ...CROWD,
      ...{ keys: 8, clients: 2, writes: 40, deletes: 0.6, gcEveryMs: 100, gcAfterMs: 0 },
      only: ['revert', 'deletes', 'tombstone-gc', 'anti-entropy'],
    },
    patches: [
      {
        file: 'src/node/3-cluster/identity/progress-book.js',
        find: 'rounds: this.#nextMark.rounds + 1',
        replace: 'rounds: this.#nextMark.rounds',
      },
    ],
  },
  {
    name: 'reverted-machine-votes',
    description: 'A node that has lost commits which others heard of goes on as complete.',
    test: {
      file: 'unit/node/identity/rollback',
      title: 'a reverted machine that has forgotten a vote is refilled in place before it votes again',
    },
    patches: [
      {
        file: 'src/node/3-cluster/identity/rollback-check.js',
        find: 'book.isNewLoss(marks.heard)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'gc-mark-is-not-synced',
    description: 'With durability `os` a power cut takes the GC mark back, and looks like a revert.',
    test: {
      file: 'unit/node/identity/rollback',
      title: 'a power cut after tombstone GC is no revert, and brings nothing back (os)',
    },
    patches: [
      {
        file: 'src/node/1-base/storage/commit-queue.js',
        find: 'sync ||= operations.some(asksForSync);',
        replace: '',
      },
    ],
  },
  {
    name: 'forgetful-sponsor-forks',
    description: 'A member that has lost its membership admits new nodes, and they become a second cluster.',
    test: {
      file: 'unit/node/identity/second-cluster',
      title: 'a member that has lost its membership admits no new node before it has heard of the others',
    },
    patches: [
      { file: 'src/protocol/joining/sponsor.js', find: 'own.incomplete && !confirmed', replace: 'false' },
    ],
  },
]
