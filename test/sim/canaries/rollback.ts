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
        file: 'src/node/membership/progress-book.js',
        find: 'rounds: this.#nextMark.rounds + 1',
        replace: 'rounds: this.#nextMark.rounds',
      },
    ],
  },
]
