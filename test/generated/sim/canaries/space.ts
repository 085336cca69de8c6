/** Bugs of `rotunda compact`. */
import { type Canary, CROWD, plus } from './canary.js'

const COMPACTION = 'unit/node/space/compaction'

function without(check: string) {
  return [
    { file: 'src/node/6-features/space/compaction.js', find: `oldValues.${check}(done)`, replace: 'done()' },
  ]
}

export const SPACE_CANARIES: readonly Canary[] = [
  {
    name: 'compaction-of-a-stale-replica',
    description: 'A replica that has missed a delete is compacted with the value.',
    breaks: ['claims'],
    focus: plus(CROWD, ['compact', 'deletes', 'partition-single'], { keys: 4, isSmall: true }),
    patches: without('inStaleRows'),
  },
  {
    name: 'compaction-trusts-another-ring',
    description: 'A peer whose ring shares no partition with this node counts as compared with it.',
    test: { file: COMPACTION, title: 'a node with an outdated ring does not call its compaction complete' },
    patches: [
      {
        file: 'src/node/6-features/space/old-values.js',
        find: 'sameDigest(report.holders, ring.holdersDigest)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'compaction-skips-hints',
    description: 'A hint keeps a deleted value through a compaction.',
    test: {
      file: COMPACTION,
      title: 'compaction takes deleted values out of hints, and names the member that is down',
    },
    patches: without('inHints'),
  },
  {
    name: 'compaction-skips-the-last-level',
    description: "A table of RocksDB's last level keeps a value that a snapshot once needed.",
    test: {
      file: 'real/engines/engine-rewrite',
      title: 'RocksdbEngine: a rewrite removes a value that the last level has kept for a snapshot',
    },
    patches: [
      { file: 'src/io/engines/rocksdb/rewrite.js', find: 'firstSequence !== lastSequence', replace: 'false' },
    ],
  },
]
