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
        file: 'src/node/repair/table-repair.js',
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
        file: 'src/node/repair/rebuilder.js',
        find: "losses.found('disks', withCopy(Copy.none));",
        replace: '',
      },
    ],
    focus: LOSSES,
  },
  {
    name: 'incomplete-is-empty',
    description:
      'An owner that lacks a few rows is taken to have no copy, so partitions are reported lost that are there.',
    breaks: ['losses'],
    patches: [
      {
        file: 'src/node/repair/rebuilder.js',
        find: "this.copies.lost(lost === 'everything' ? Copy.none : Copy.part);",
        replace: 'this.copies.lost(Copy.none);',
      },
    ],
    focus: LOSSES,
  },
]
