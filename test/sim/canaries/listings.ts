/** Bugs of listings, and of the other work that goes on while a zone is away. */
import type { Canary } from './canary.js'

const LIST = 'src/protocol/coordinator/list.js'
const ATTENDANCE = 'src/protocol/tombstone-gc/attendance.js'

export const LISTING_CANARIES: readonly Canary[] = [
  {
    name: 'listing-passes-horizon',
    description:
      'A listing in reverse goes beyond the end of the shortest unfinished answer, and skips keys.',
    patches: [
      {
        file: LIST,
        find: 'ends.sort(this.#order)[0]',
        replace: 'this.#task.reverse ? undefined : ends.sort(this.#order)[0]',
      },
    ],
    test: {
      file: 'unit/protocol/coordinator/list-machine',
      title: 'a page ends where the shortest unfinished answer does, in both directions',
    },
  },
  {
    name: 'listing-trusts-one-owner',
    description: 'A page takes the value of one owner, although the others hold a newer one.',
    patches: [
      { file: LIST, find: 'return held.every(agrees) ? first : undefined;', replace: 'return first;' },
    ],
    breaks: ['A1', 'A2', 'A3'],
    focus: { only: ['listings', 'kill'], nodes: 3 },
  },
  {
    name: 'expiry-forsakes-zone-at-once',
    description:
      'Expired values are removed as soon as a zone is cut off, with the touches that it has acknowledged.',
    patches: [{ file: ATTENDANCE, find: 'ids.every((id) => this.#isOver.has(id)) && ', replace: '' }],
    test: {
      file: 'unit/node/listing/listing-cluster',
      title: 'expired values wait for a zone at first, and then leave the disks without it',
    },
  },
  {
    name: 'expiry-without-majorities',
    description: 'Expired values are removed without most owners of a partition, so on both sides of a cut.',
    patches: [{ file: ATTENDANCE, find: 'hasMajorities(ring, (id) => !ids.includes(id))', replace: 'true' }],
    test: {
      file: 'unit/node/listing/listing-cluster',
      title: 'expired values stay while a partition has no majority',
    },
  },
]
