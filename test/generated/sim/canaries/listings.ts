/** Bugs of listings, and of the other work that goes on while a zone is away. */
import { type Canary, CROWD, plus } from './canary.js'

const LIST = 'src/protocol/coordinator/list.js'
const GUARD = 'src/node/1-base/storage/guard.js'
const ATTENDANCE = 'src/protocol/tombstone-gc/attendance.js'
const DIGEST_TESTS = 'unit/node/listing/page-digest'

/** Keys keep being added. */
const GROWING = plus(CROWD, ['listings'], { keys: 8, coldKeys: 20, isSmall: true })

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
    name: 'page-digest-lacks-rows',
    description: 'The digest of a page covers only its keys, so an owner confirms an outdated value.',
    patches: [
      {
        file: 'src/protocol/coordinator/page-digest.js',
        find: 'bytes[at++] = digest[i];',
        replace: 'bytes[at++] = 0;',
      },
    ],
    test: { file: DIGEST_TESTS, title: 'a page digest hides nothing that one owner has missed' },
  },
  {
    name: 'mark-holds-for-any-entry',
    description: "A query takes a row's stale entry for the one that it has checked.",
    patches: [
      {
        file: 'src/node/6-features/listing/noted-placer.js',
        find: '[hashOf(entry, 0, entry.length, highSeed), hashOf(entry, 0, entry.length, lowSeed)]',
        replace: '[highSeed, lowSeed]',
      },
    ],
    test: { file: DIGEST_TESTS, title: "a row's mark holds for one query and one entry only" },
  },
  {
    name: 'range-cache-ignores-commits',
    description: 'A cached range lacks the keys that were written after its scan.',
    patches: [{ file: GUARD, find: 'keys.committed(batch);', replace: ';' }],
    breaks: ['A1'],
    focus: GROWING,
  },
  {
    name: 'range-cache-loses-commit-during-scan',
    description: 'A scan is cached as its snapshot was, without the commits since then.',
    patches: [
      {
        file: 'src/node/1-base/storage/range-cache.js',
        find: 'for (const change of changes)',
        replace: 'for (const change of [])',
      },
    ],
    test: {
      file: 'generated/property/range-cache',
      title: 'the range cache gives what a scan would, however commits and scans interleave',
    },
  },
  {
    name: 'range-cache-outlives-reopen',
    description: 'Cached ranges lack a batch that has failed, and has reached the disk even so.',
    patches: [
      {
        file: GUARD,
        find: 'this.#failedFlight = undefined;\n        for (const keys of this.#keyCaches)\n            keys.clear();',
        replace: 'this.#failedFlight = undefined;',
      },
    ],
    test: {
      file: 'unit/node/listing/query-races',
      title: 'a cached range shows a failed batch that is on the disk after the reopen',
    },
  },
  {
    name: 'ended-rows-stay-ended',
    description: 'A key that is written again is missing from a range that was remembered as deleted.',
    patches: [{ file: GUARD, find: 'this.#liveKeys.rowCommitted(operation);', replace: '' }],
    test: {
      file: 'unit/node/listing/ended-rows',
      title: 'deleted and expired rows are read once, by listings and queries in both directions',
    },
  },
  {
    name: 'listing-spares-too-many',
    description: 'A listing asks one owner of each partition, and misses the keys that this one lacks.',
    patches: [
      {
        file: 'src/node/6-features/listing/spare-members.js',
        find: "owned, 'quorum',",
        replace: "owned, 'one',",
      },
    ],
    breaks: ['A1'],
    focus: plus(GROWING, ['slow-disk', 'clog'], { steadyMs: 0 }),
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
