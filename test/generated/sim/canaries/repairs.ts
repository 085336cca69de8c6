/** Bugs in repairs after several disks have lost data, and in the reports of what is gone. */
import type { Canary, Focus } from './canary.js'

/** Little but the scenario of disk losses. */
const LOSSES: Focus = {
  only: ['unbudgeted', 'anti-entropy'],
  nodes: 4,
  n: 3,
  writes: 10,
  partitions: 16,
}

export const REPAIR_CANARIES: readonly Canary[] = [
  {
    name: 'table-repair-waits-for-refill',
    description:
      'A damaged table is repaired only when the other owners are complete, and their refill needs that node.',
    breaks: ['repairs'],
    patches: [
      {
        file: 'src/node/4-upkeep/repair/table-repair.js',
        find: 'if (this.#canBeSpared(holdsUpRefill))',
        replace: 'if (this.#canBeSpared(false))',
      },
    ],
    focus: LOSSES,
  },
  {
    name: 'damaged-rows-wait-for-each-other',
    description: 'A damaged row is recovered only from owners whose rows are intact, however few they are.',
    breaks: ['repairs'],
    patches: [
      {
        file: 'src/protocol/replica/recover-row.js',
        find: '        this.#unheard.delete(from);',
        replace: '        if (!incomplete && !damaged) this.#unheard.delete(from);',
      },
    ],
    focus: LOSSES,
  },
  {
    name: 'empty-owners-go-on-in-silence',
    description: 'Owners that all came back empty end their refills and report nothing.',
    breaks: ['losses'],
    patches: [
      {
        file: 'src/node/4-upkeep/repair/rebuilder.js',
        find: "losses.found('disks', withCopy(Copy.none));",
        replace: '',
      },
    ],
    focus: LOSSES,
  },
  {
    name: 'lost-majority-goes-unreported',
    description:
      'Two of three owners come back empty and refill from the third, and the cluster says that all is well.',
    patches: [
      {
        file: 'src/node/4-upkeep/repair/rebuilder.js',
        find: '.filter(isShort)',
        replace: '.filter(() => false)',
      },
    ],
    test: {
      file: 'unit/protocol/losses/disk-losses',
      title: 'two of three empty disks are reported as a possible loss, until it is acknowledged',
    },
  },
  {
    name: 'interrupted-refill-counts-as-crash',
    description:
      'An emptied owner restarts after its copy and says that it has only crashed, so two empty disks are no lost majority.',
    patches: [
      {
        file: 'src/node/4-upkeep/repair/rebuilder.js',
        find: ' && factsOf(state, own.id)?.incomplete === false)',
        replace: ')',
      },
    ],
    test: {
      file: 'unit/protocol/losses/disk-losses',
      title: 'with buffered, a crash beside an empty disk is no lost majority, and a second empty disk is',
    },
  },
  {
    name: 'versions-follow-slow-clocks',
    description:
      'New machines set the time back after a loss, and a lock gets a lower fencing token than before.',
    patches: [
      { file: 'src/node/7-assembly/wiring/health.js', find: 'clock.fastestMs()', replace: 'clock.wallMs()' },
    ],
    test: {
      file: 'unit/protocol/losses/disk-losses',
      title: 'versions grow after two of three machines come back empty with their clocks behind',
    },
  },
  {
    name: 'incomplete-is-empty',
    description:
      'An owner that lacks a few rows is taken to have no copy, so partitions are reported lost that are there.',
    breaks: ['losses'],
    patches: [
      {
        file: 'src/node/4-upkeep/repair/rebuilder.js',
        find: "this.copies.lost(lost === 'everything' ? Copy.none : Copy.part);",
        replace: 'this.copies.lost(Copy.none);',
      },
    ],
    focus: LOSSES,
  },
]
