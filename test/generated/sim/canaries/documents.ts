/** Bugs in documents: the obvious ways that are wrong. */
import { type Canary, CROWD, type Focus, type Patch, plus } from './canary.js'

const at = (name: string) => `src/protocol/documents/${name}.js`

/** Three nodes that are often cut off and go on writing. */
const APART = plus(CROWD, ['documents', 'weak-writes', 'partition-single', 'reset'], {
  clients: 0,
  writes: 0,
  thinkMs: 100,
  documentClients: 5,
  documentRequests: 120,
  documentOperations: 256,
})
const REPEATS = plus(APART, ['retries'], { retries: 0.9 })
const DELETES = plus(APART, ['deletes'], { deletes: 0.6 })
/** Increments go into totals at once. */
const TOTALS = { ...APART, documentOperations: 2 }

function canary(name: string, description: string, focus: Focus, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['documents'], patches, focus }
}

export const DOCUMENT_CANARIES: readonly Canary[] = [
  canary(
    'last-record-of-a-delete-stays',
    'Of two records of how far a delete had seen, a join takes the last instead of the furthest.',
    DELETES,
    { file: at('deletes/deletes'), find: 'Math.max(deleted, next.deleted)', replace: 'next.deleted' },
  ),
  canary(
    'change-without-read',
    'A change is applied to what its coordinator holds, so a removal misses what other replicas have acknowledged.',
    { ...APART, hintBytes: 0, exchangeEveryMs: 5_000 },
    {
      file: 'src/node/5-requests/documents/change-writer.js',
      find: "reads = 'near'",
      replace: "reads = 'fewer'",
    },
    {
      file: 'src/node/5-requests/documents/change-writer.js',
      find: ': { r: needed };',
      replace: ': { r: 1 };',
    },
  ),
  canary(
    'greater-total-stays',
    'Of two totals of a writer the greater stays, as in a counter that only grows.',
    TOTALS,
    {
      file: at('totals'),
      find: 'return a.number - b.number || a.term',
      replace: 'return a.amount - b.amount || a.term',
    },
  ),
  canary(
    'removed-total-comes-back',
    "A removed count comes back whole when its writer has added to it meanwhile, as in Riak's maps.",
    TOTALS,
    { file: at('totals'), find: 'if (removed === undefined)', replace: 'if (true)' },
  ),
  canary(
    'repeat-applied-again',
    'A coordinator applies a change although the document knows its name.',
    REPEATS,
    { file: at('verdict'), find: 'knowsName(draft.document, nameOf(operation)))', replace: 'false)' },
  ),
  canary(
    'repeat-not-taken-back',
    'Two attempts of a change that did not see each other both count.',
    REPEATS,
    {
      file: at('origins'),
      find: 'return withoutRepeats(',
      replace: 'return (',
    },
  ),
  canary(
    'late-repeat-applied',
    "A repeat is applied although its document may have forgotten the first attempt's name.",
    TOTALS,
    {
      file: at('verdict'),
      find: 'mayHaveForgotten(document, sinceMs, keptNames))',
      replace: 'false)',
    },
  ),
  canary(
    'document-version-named',
    'A version carries the name of its change, so the kernel takes it for a copy of another attempt.',
    REPEATS,
    { file: at('document-write'), find: 'operation: NOTHING,', replace: 'operation: applied[0].operation,' },
  ),
  canary(
    'counts-folded-by-any-node',
    'A node takes over the counts of another, which may still add to them.',
    TOTALS,
    { file: at('terms'), find: 'writer.node === node', replace: 'true' },
  ),
  canary(
    'tombstone-without-remains',
    'The tombstone of a document carries nothing, so a concurrent change brings all of it back.',
    DELETES,
    {
      file: at('deletes/tombstone'),
      find: 'remains: encodeRemains(remains)',
      replace: 'remains: encodeRemains(undefined)',
    },
  ),
  canary(
    'update-outlasts-delete',
    'A delete removes only what it has seen, so a concurrent update leaves a fragment.',
    DELETES,
    { file: at('deletes/deletes'), find: 'return !hasMissed', replace: 'return true' },
  ),
  canary(
    'old-delete-undoes-updates',
    'A delete also wins over the updates of the document that was created after it.',
    DELETES,
    { file: at('deletes/deletes'), find: '?? 0) > creator.deleted', replace: '?? 0) > 0' },
  ),
  canary(
    'delete-ends-no-life',
    'A put wipes out all traces of a delete, so an update lands in the next document.',
    APART,
    { file: 'src/protocol/coordinator/read-then-write.js', find: 'removed.some(hasLife)', replace: 'false' },
  ),
  canary('rerun-ignores-digest', 'An update with rerun is merged into a document that has changed.', APART, {
    file: at('verdict'),
    find: 'draft.isAsRead({ digest, seen })',
    replace: 'true',
  }),
  {
    name: 'rerun-at-any-owner',
    description: 'Each owner coordinates the updates with rerun that it gets, so they merge.',
    patches: [
      {
        file: 'src/node/5-requests/write-route.js',
        find: 'if (!write.isOrdered)',
        replace: 'if (true)',
      },
    ],
    test: {
      file: 'unit/node/documents/document-routing',
      title: 'of updates with one digest through all nodes, one is written',
    },
  },
  {
    name: 'expiry-ends-no-life',
    description: 'A put after an expiry goes on in the same life.',
    patches: [{ file: at('lives'), find: '!hasEndedSilently(siblings, put.wallMs)', replace: 'true' }],
    test: {
      file: 'unit/protocol/documents/document-lives',
      title: 'an update is refused in every later life, however both began',
    },
  },
  {
    name: 'expiry-forgets-delete',
    description: 'An expired document is removed with its record of a delete while a member is down.',
    patches: [
      {
        file: 'src/node/4-upkeep/expiry/expired-rows.js',
        find: 'Boolean(without?.length)',
        replace: 'false',
      },
    ],
    test: {
      file: 'unit/node/documents/document-routing',
      title: 'a deleted document stays gone if the next one expires while an owner is down',
    },
  },
  {
    name: 'removal-at-fallback',
    description: 'A removal succeeds without effect at a fallback that holds one increment.',
    patches: [{ file: at('verdict'), find: 'removesAnything(change)', replace: 'false' }],
    test: {
      file: 'unit/node/documents/document-routing',
      title: 'a change that removes anything is refused while no owner can be read',
    },
  },
  canary('replaces-mix', 'Two concurrent replaces of an object are merged field by field.', APART, {
    file: at('show'),
    find: 'withoutLost(object)',
    replace: 'object',
  }),
  canary(
    'rewrite-keeps-other-elements',
    'An update takes the elements of a concurrent rewrite for appended ones.',
    APART,
    {
      file: at('updates/update'),
      find: 'field.members.get(member).cells.some((cell) => !seen?.has(cell))',
      replace: 'true',
    },
  ),
  canary(
    'append-replaces-array',
    'An append out of sorted order writes the whole array, so a concurrent one is lost.',
    APART,
    {
      file: at('updates/update-merge'),
      find: "withCell({ ...set, cells }, { ...array, role: 'order' })",
      replace: 'fieldOf(array)',
    },
  ),
  {
    name: 'heartbeat-creates-document',
    description: 'A change with create: false creates a missing document.',
    patches: [{ file: at('verdict'), find: 'order.mustExist && !grounds.exists', replace: 'false' }],
    test: {
      file: 'unit/protocol/documents/document-stale-reads',
      title: 'create: false is refused if the document is deleted, expired or unknown',
    },
  },
  {
    name: 'fallback-forgets-what-update-read',
    description: 'An update through a node that lacks the document outlasts a delete of that document.',
    patches: [{ file: at('deletes/deletes'), find: 'news.length === 0', replace: 'true' }],
    test: {
      file: 'unit/protocol/documents/document-stale-reads',
      title: 'a delete wins over a concurrent update, also after a later change',
    },
  },
  {
    name: 'change-forgets-remains',
    description:
      'The first change after a delete begins with an empty document, and drops what the tombstone had seen.',
    patches: [
      { file: at('document-write'), find: 'documentToRemove(tombstones)', replace: 'EMPTY_DOCUMENT' },
    ],
    test: {
      file: 'unit/protocol/documents/document-changes',
      title: 'a change after a delete starts anew, and one at the same moment adds only its own part',
    },
  },
  canary(
    'touch-only-in-place',
    'A touch raises the expiry of a version, and a concurrent change replaces that version.',
    plus(APART, ['expiry']),
    { file: at('shared-expiry'), find: 'touches = siblings.filter(isTouch)', replace: 'touches = []' },
  ),
  canary(
    'kept-expiry-beats-named-one',
    'Concurrent versions get the latest of their expiries, also one that a change has only kept.',
    plus(APART, ['expiry']),
    { file: at('named-expiry'), find: 'if (isWhole)', replace: 'if (true)' },
  ),
  {
    name: 'object-beats-later-value',
    description: 'An object is shown before a concurrent value, even a later one.',
    patches: [{ file: at('show'), find: '>= (value?.amount ?? 0))', replace: '>= 0)' }],
    test: {
      file: 'unit/protocol/documents/document-changes',
      title: 'of two concurrent values the later one stays, whatever their types',
    },
  },
  {
    name: 'touch-of-put-is-lost',
    description: 'The first change of a JSON object that was put drops a concurrent touch of it.',
    patches: [{ file: at('shared-expiry'), find: 'began.expiryMs < expiryMs', replace: 'false' }],
    test: {
      file: 'unit/protocol/documents/document-tombstones',
      title: 'a touch of a JSON object that was put holds beside its first change',
    },
  },
  {
    name: 'cut-off-node-drops-expired',
    description:
      'A node that is cut off replaces a document that has expired there, and was touched elsewhere.',
    patches: [{ file: at('document-write'), find: '!this.isInformed && !isWhole', replace: 'false' }],
    test: {
      file: 'unit/protocol/documents/document-tombstones',
      title: 'a touch keeps a document that has expired and begun anew on a node that was cut off',
    },
  },
  {
    name: 'import-joins-its-source',
    description: 'A document is joined with a put that holds its counts, so they count twice.',
    patches: [
      { file: at('origins'), find: 'document.begunMs > putMs + limits.repeatClockMarginMs', replace: 'true' },
    ],
    test: {
      file: 'unit/protocol/documents/document-tombstones',
      title: 'a restored document stays beside the import of its own export, which holds the same counts',
    },
  },
  {
    name: 'change-drops-overtaken-touch',
    description:
      'A change takes its expiry from the versions alone, and replaces the touch that extends them.',
    test: {
      file: 'unit/protocol/documents/document-tombstones',
      title: 'a touch that a change has overtaken at its own node holds through the next change',
    },
    patches: [{ file: at('document-write'), find: 'withTrueExpiry(object)', replace: 'object' }],
  },
  {
    name: 'stamp-is-bare-clock',
    description: 'A value is stamped with the wall time, also below the value that it replaces.',
    test: {
      file: 'unit/protocol/documents/document-changes',
      title: 'a value from a slow clock is later than those that it replaced',
    },
    patches: [{ file: at('edit'), find: 'cells.reduce(above, this.#wallMs)', replace: 'this.#wallMs' }],
  },
  {
    name: 'term-survives-crash',
    description:
      'A node goes on in its term after a crash, and gives the dot of a lost write to another change.',
    test: {
      file: 'unit/protocol/documents/document-changes',
      title: 'a write that its node lost in a crash counts once when it turns up',
    },
    patches: [{ file: at('terms'), find: 'writer.mark === lastMark', replace: 'true' }],
  },
  {
    name: 'put-of-update-outlasts-delete',
    description: 'The put of an update inherits no creators, so it brings an erased document back.',
    patches: [
      { file: 'src/protocol/documents/conditional-put.js', find: 'kept.includes(id)', replace: 'false' },
    ],
    test: {
      file: 'unit/protocol/documents/conditional-put',
      title: 'an ordinary change after the put outlasts the delete alone',
    },
  },
]
