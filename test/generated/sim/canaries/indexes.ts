/** Bugs of indexes and their queries. */
import type { Name } from '../features.js'
import { type Canary, CROWD, type Focus, plus } from './canary.js'

const LIST = 'src/protocol/coordinator/list.js'
const EXTRACT = 'src/protocol/indexes/extract.js'
const BUILDS = 'src/node/2-local/replica/index-builds.js'
const BUILDER = 'src/node/6-features/indexes/index-builder.js'
const STEPS = 'src/node/6-features/indexes/index-steps.js'
const RACES = 'unit/node/listing/query-races'
const MACHINE = 'unit/protocol/coordinator/list-machine'

/** Hardly any other requests. Unless it is whole, the seed ends with its faults. */
function querying(names: readonly Name[], isWhole = false): Focus {
  return plus(CROWD, ['indexes', ...names], { clients: 1, writes: 6, isSmall: !isWhole })
}

const MEETINGS = 'generated/property/index-meetings'
const MERGES = 'unit/node/listing/index-merges'
const MERGE_WRITER = 'src/node/5-requests/merge-writer.js'

const APART = querying(['as-shipped', 'partition-single', 'kill'])

/** By the first cell of their row in docs/reference/guarantees.md. */
export const CANARIES_OF_QUERIES: Readonly<Record<string, readonly Canary[]>> = {
  'A quorum read shows the key as matching': [
    {
      name: 'query-counts-unbuilt-index',
      description: 'A member answers from an index that it has not finished.',
      breaks: ['queries'],
      focus: querying(['as-shipped', 'slow-disk']),
      patches: [
        {
          file: 'src/node/6-features/listing/key-lister.js',
          find: 'if (build?.isBuilt)',
          replace: 'if (build)',
        },
      ],
    },
    {
      name: 'query-rests-on-one-owner',
      description: 'One owner of each key is enough for a query, as in Riak.',
      breaks: ['queries'],
      focus: APART,
      patches: [{ file: LIST, find: 'shortfallOf(voters, r,', replace: "shortfallOf(voters, 'one'," }],
    },
  ],
  'A quorum read shows it as missing, or with other terms': [
    {
      name: 'silent-owners-agree',
      description: 'An owner without the entry is taken to agree with an outdated one (CASSANDRA-8272).',
      breaks: ['queries'],
      focus: APART,
      patches: [
        {
          file: LIST,
          find: 'agreedState(held, quorumOf(r, owners.length))',
          replace: 'agreedState(held.filter(Boolean), 1)',
        },
      ],
    },
  ],
  'Several of its terms match': [
    {
      name: 'key-listed-under-each-term',
      description: 'A key comes again on each page that has one of its entries.',
      breaks: ['queries'],
      focus: querying(['as-shipped']),
      patches: [
        {
          file: LIST,
          find: 'query.place(candidate.key, object, sent)',
          replace: 'query.place(candidate.key, object, sent) && candidate.position',
        },
      ],
    },
  ],
  'Concurrent changes of the fields of one index': [
    {
      name: 'meeting-is-not-reported',
      description: 'An owner does not tell the coordinator that a change has met another.',
      breaks: ['queries'],
      focus: plus(querying(['as-shipped', 'partition-bridge']), [], { tuples: true, linkMs: 8 }),
      patches: [
        { file: 'src/node/5-requests/replica-handler.js', find: 'merge?.met ?? NOTHING', replace: 'NOTHING' },
      ],
    },
    {
      name: 'merge-is-written-once',
      description: 'What the second round of a write meets goes to no majority.',
      test: {
        file: MEETINGS,
        title: 'three writes that each meet another need the last round',
      },
      patches: [
        { file: 'src/protocol/indexes/meetings.js', find: 'MERGE_ROUNDS = 2', replace: 'MERGE_ROUNDS = 1' },
      ],
    },
  ],
  '**A write that is marked sloppy** may go unseen': [
    {
      name: 'query-misses-unmarked-write',
      description: 'A write for which a fallback counted does not say so.',
      breaks: ['queries'],
      focus: plus(querying(['as-shipped', 'partition-halves']), ['sloppy'], {
        nodes: 5,
        sloppiness: 1,
        clients: 0,
        writes: 0,
      }),
      patches: [
        {
          file: 'src/protocol/coordinator/quorum.js',
          find: 'get restsOnFallbacks() {',
          replace: 'get restsOnFallbacks() { return false;',
        },
      ],
    },
  ],
  '**A key whose term changes during a query**': [
    {
      name: 'key-listed-only-at-its-entry',
      description:
        'A key whose term has changed since the scan is dropped, so a ranking lacks its busiest keys.',
      test: {
        file: MACHINE,
        title: 'a query lists a key where its value stands, if that is within the page',
      },
      patches: [
        {
          file: LIST,
          find: 'place !== undefined && (',
          replace: 'place !== undefined && compareShort(place, candidate.position) === 0 && (',
        },
      ],
    },
    {
      name: 'query-rounds-go-on',
      description:
        'A further round begins where the last has ended, so a key can slip between them within one page.',
      breaks: ['queries'],
      focus: plus(querying([]), [], { limits: { storageScanRows: 2 }, spanMs: 500, linkMs: 8 }),
      patches: [
        {
          file: 'src/node/6-features/listing/listing.js',
          find: 'return query !== undefined && !isOneTerm(query);',
          replace: 'return false;',
        },
      ],
    },
  ],
  '**After concurrent increments of the indexed field**': [
    {
      name: 'sum-of-versions-is-not-filed',
      description: 'An owner with concurrent versions of a counter files each, and not their sum.',
      test: {
        file: 'generated/property/indexes',
        title: 'a row that has all increments is filed under their sum',
      },
      patches: [{ file: EXTRACT, find: 'return hasCounts ?', replace: 'return false ?' }],
    },
  ],
  '**If the merge of concurrent changes reaches no majority**': [
    {
      name: 'merge-takes-all-the-time',
      description: 'A write that has counted waits for its merge until its client has given up.',
      test: { file: MERGES, title: 'a change succeeds in time although its merge reaches no majority' },
      patches: [
        {
          file: MERGE_WRITER,
          find: '(nowMs + Math.min(...deadlines)) / 2',
          replace: 'Math.min(...deadlines)',
        },
      ],
    },
  ],
  '**After concurrent changes that an owner stored without the index**': [
    {
      name: 'build-leaves-merges-behind',
      description: 'A build does not take the changes that have met before it to a majority.',
      test: { file: MERGES, title: 'a query finds changes that have met before the index was created' },
      patches: [{ file: STEPS, find: 'showsMeeting(object)', replace: 'false' }],
    },
  ],
}

export const INDEX_CANARIES: readonly Canary[] = [
  {
    name: 'only-newest-version-is-filed',
    description:
      'A row is filed under what it shows with `newest`, although a merge can reveal its other versions.',
    test: {
      file: 'generated/property/indexes',
      title: 'every term that a merge shows is filed at one of the rows',
    },
    patches: [
      {
        file: EXTRACT,
        find: 'siblings.map(jsonOf)',
        replace: 'siblings.toSorted((a, b) => a.wallMs - b.wallMs).slice(-1).map(jsonOf)',
      },
    ],
  },
  {
    name: 'tuples-after-expiry-are-not-filed',
    description: 'A row is not filed under what its document shows once one of its versions has expired.',
    test: {
      file: MEETINGS,
      title: 'a row is filed under what it shows once the document after a delete has expired',
    },
    patches: [{ file: EXTRACT, find: 'new Set([0, ...ends])', replace: 'new Set([0])' }],
  },
  {
    name: 'document-is-filed-as-json',
    description: 'A value that has lost to a concurrent one gets no entry.',
    test: {
      file: 'generated/property/indexes',
      title: 'a value that has lost to a concurrent one stays filed, since a removal reveals it',
    },
    patches: [{ file: EXTRACT, find: 'return stored;', replace: 'return termsOfDocument(document, path);' }],
  },
  {
    name: 'long-texts-are-not-filed',
    description: 'A text that does not fit into an entry gets none.',
    breaks: ['queries'],
    focus: querying([]),
    patches: [{ file: BUILDS, find: '!except.has(term)', replace: '!except.has(term) && term.length < 256' }],
  },
  {
    name: 'group-ends-at-last-slash',
    description: 'A grouped index files a key with two slashes outside its group.',
    breaks: ['queries'],
    focus: querying(['as-shipped']),
    patches: [{ file: BUILDS, find: "key.indexOf('/')", replace: "key.lastIndexOf('/')" }],
  },
  {
    name: 'grouped-query-leaves-its-group',
    description: "A query of a grouped index reads on into other tenants' entries.",
    breaks: ['queries'],
    focus: querying(['as-shipped']),
    patches: [
      {
        file: 'src/protocol/indexes/query.js',
        find: "prefix: within(''), start: within(all.start), end: within(all.end)",
        replace:
          "prefix: within('').subarray(0, 1), start: within(all.start), end: group ? Buffer.of(8) : within(all.end)",
      },
    ],
  },
  {
    name: 'long-arrays-are-cut-off',
    description: 'Only the first elements of an array are filed.',
    breaks: ['queries'],
    focus: querying([]),
    patches: [
      {
        file: EXTRACT,
        find: 'of termsOfJson(json, path))',
        replace: 'of termsOfJson(json, path).slice(0, 3))',
      },
    ],
  },
  {
    name: 'query-passes-horizon',
    description: 'A query goes beyond the end of the shortest unfinished answer.',
    breaks: ['queries'],
    focus: plus(querying([]), [], { nodes: 5, n: 1, limits: { storageScanRows: 2 } }),
    patches: [{ file: LIST, find: 'ends.sort(this.#order)[0]', replace: 'ends.sort(this.#order).at(-1)' }],
  },
  {
    name: 'writes-are-filed-after-build',
    description: 'Commits file nothing while the index is being built.',
    breaks: ['queries', 'indexes'],
    focus: querying(['slow-disk'], true),
    patches: [
      {
        file: BUILDS,
        find: 'removed = removed.concat(gone);',
        replace: 'if (!build.isBuilt) continue; removed = removed.concat(gone);',
      },
    ],
  },
  {
    name: 'build-overtakes-queued-commits',
    description: 'A build scans before the commits that were queued without entries are on the disk.',
    test: { file: RACES, title: 'a build files the key of a commit that was queued before it' },
    patches: [
      {
        file: STEPS,
        find: 'afterWrites(() => guard.scanIndex(range, scanned));',
        replace: 'guard.scanIndex(range, scanned);',
      },
    ],
  },
  {
    name: 'index-trusted-after-downgrade',
    description: 'An index is used again after an earlier release has written rows without entries.',
    test: { file: RACES, title: 'a query finds what a release without indexes has written meanwhile' },
    patches: [
      {
        file: BUILDS,
        find: "saved?.boot !== validStamp('indexBuilds', report)",
        replace: "saved === undefined || report.lost !== 'nothing'",
      },
    ],
  },
  {
    name: 'replaced-entries-stay',
    description: "The entries of a replaced value stay on the disk, as the ghosts of ScyllaDB's views do.",
    breaks: ['indexes'],
    focus: querying([], true),
    patches: [{ file: BUILDS, find: 'removed = removed.concat(gone);', replace: '' }],
  },
  {
    name: 'dropped-index-is-not-swept',
    description: 'A drop gives no space back.',
    breaks: ['indexes'],
    focus: querying([], true),
    patches: [
      {
        file: BUILDER,
        find: 'this.#builds.remove(dropped);',
        replace: 'return this.#builds.remove(dropped);',
      },
    ],
  },
  {
    name: 'crash-forgets-suspect-index',
    description: 'A row replaces a damaged one before the record says that its old entries are unknown.',
    test: {
      file: RACES,
      title: 'the entries of a damaged row go, also if its node is killed just after the row was replaced',
    },
    patches: [{ file: BUILDS, find: 'this.onSuspect();', replace: '' }],
  },
]
