/** The tests of a release that this build may fail. What users can notice belongs here only if the changelog tells them. */

export type Difference = {
  /** Below test/, without `.test.ts`. */
  readonly file: string
  readonly title: string
} & (
  | {
      /** The words of CHANGELOG.md that announce the change. A test looks for them there. */
      readonly announced: string
    }
  | {
      /** What the test relies on that has changed, and that no user can reach. */
      readonly internal: string
    }
)

const OLD_MOCK = 'Its mock cluster has members with a wire version before 0.10.0, or with none.'
const NO_REASON = 'Its mock node gives the error no reason, which every node from 0.4.0 on does.'
const TRANSPORTS = ['websocket', 'http']
const ONE_KIND = 'An entry of a narrow token covers only plain keys and documents.'
const CLOSED = 'or if their cluster has ever had a token'
const PREVIOUS = 'A page of a listing or query has [`previous`]'
const OPTIONS = 'An unknown or misplaced option is a `TypeError`'
const PER_FIELD = '`perField` rejects siblings that differ in a field without a function'
const EXACT = '`update` [is exact by default]'
const CHECKED = 'Through a schema, a `change` is checked like the `update` that means the same'
const REMEMBERED = 'Now only other chosen ones displace it.'
const INVITATIONS = '**`rotunda init`, `invite` and `join`**'
const TOGETHER = "A client's waiting updates of an atomic key are written together."

/** By file: the tests of 0.10.0 that expect an update to merge by default. */
const MERGING_UPDATES = {
  'real/conformance/client-costs': ['each call makes the requests of the table, with and without a schema'],
  'real/conformance/client-documents': [
    'an update sends only the fields that its function has changed, also in place',
  ],
  'real/conformance/client-schemas': [
    'defaults that an update stores or appends to lose no concurrent change',
    'normalize runs its function once, and keeps a write between its read and its own',
    'an update without the schema removes its element after a backfill of random ids and another removal',
  ],
  'real/manual/concepts': ['two updates of a document that both read 5 end as 6'],
  'real/manual/documents': [
    'an update keeps changes of other fields that its function never saw',
    'an update keeps increments and members that its function never saw, and counts none twice',
    'two updates that write the same number give that number',
  ],
  'real/manual/fallbacks': TRANSPORTS.map(
    (transport) => `over ${transport}, writes with rerun have unordered exactly if the first owner is down`,
  ),
  'real/manual/rivals': ['documents, case 8: order.cancelled holds beside a rival'],
}

/** By file: the tests of 0.10.0 that expect a change to go past the schema, or a warning. */
const UNCHECKED_CHANGES = {
  'real/manual/rivals': [
    "schemas, case 5: await sensors.change('a', { increment: { views: 1 } }) holds beside a rival",
  ],
  'real/conformance/client-costs': [
    'without a read quorum, remove takes only elements that are stored as given, or is loud',
    'adds of objects with a date read once, unless a time has another form',
  ],
  'real/conformance/client-schemas': [
    'remove warns if it finds no element, and is refused if it would take the wrong one',
    'an operator warns once of a field that reads otherwise, in either order, and not after a backfill',
    'normalize warns once of a field that it keeps, and its advice overwrites only that field',
    'a field warns three times at most, and no number of other fields silences it',
    'a change warns of a default that its document lacks only if a change has created it',
    'remove takes each form of its element, and warns if it leaves what may be a fallback',
    'one add of an element with and without its default stores it once',
    'an add of objects reads again once a read or an addition differs from its stored form',
    'parallel changes share requests, and each is refused as it would be alone',
  ],
  'real/conformance/client-atomic': ['codec and schema apply, and a value that they refuse is not taken'],
  'real/conformance/narrow-tokens': [
    'a token that may only write is not fetched again for the read before a change',
  ],
  'real/manual/missing-documents': [
    'a change that may not create its document can be retried in a partition, with w: 1',
    'a change that may not create its document can be retried in a partition, with w: local',
  ],
  'real/conformance/client-order': [
    "atomic keys with an asynchronous schema: an update's function can await a call of its own key, whatever is queued",
  ],
}

/** By version. Only that of the previous release is needed. */
export const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {
  '0.10.0': [
    ...Object.entries(UNCHECKED_CHANGES).flatMap(([file, titles]) =>
      titles.map((title) => ({ file, title, announced: CHECKED })),
    ),
    ...[
      "TypeError: Cannot set properties of undefined (setting 'warn')",
      'dist/test/real/manual/recipe-arguments.test.js exited with a non-zero exit code: 1',
    ].map((title) => ({
      file: 'real/manual/recipe-arguments',
      title,
      internal: 'It silences the warnings through a field of the client that is gone, and so does not load.',
    })),
    ...Object.entries(MERGING_UPDATES).flatMap(([file, titles]) =>
      titles.map((title) => ({ file, title, announced: EXACT })),
    ),
    {
      file: 'real/conformance/client-atomic-faults',
      title: "one client's updates of a key do not refuse each other",
      announced: TOGETHER,
    },
    {
      file: 'real/conformance/atomic-protocol',
      title: 'a repeated write counts once, and its refusal says when the key has forgotten it',
      announced: REMEMBERED,
    },
    {
      file: 'real/conformance/client-atomic-faults',
      title: 'update does not run again once the key has forgotten its unanswered atomic.create',
      announced: 'an atomic `create` could be applied twice',
    },
    ...['atomic', 'index'].map((kind) => ({
      file: 'real/conformance/client-close',
      title: `${kind}: every method has a row`,
      announced: 'An index has `mirror`',
    })),
    {
      file: 'real/conformance/client-close',
      title: 'client: every method has a row',
      internal: 'It lists a method that only buckets call.',
    },
    {
      file: 'real/conformance/client-documents',
      title: 'return: true reads the document if the answer of the node lacks it',
      announced: 'those of `change` with `return: true`',
    },
    {
      file: 'real/conformance/http-changes',
      title: 'a change of a member names it, and says what is to be',
      announced: 'Over HTTP, add `"loseData":true`.',
    },
    ...[
      ['real/conformance/tokens', 'every route × every caller: what is not allowed is refused'],
      [
        'real/conformance/written',
        'a write that is refused before its handler has written: no, on every route',
      ],
    ].map(([file, title]) => ({ file: file!, title: title!, announced: INVITATIONS })),
    {
      file: 'real/cluster/data/watch-protocol',
      title: 'events keep any key and value apart from their own syntax',
      announced: 'WebSocket, server-sent events and `rotunda watch` take the same options',
    },
    {
      file: 'unit/cli/cli',
      title: 'a plan in words, and the request that it is; changes of the cluster',
      announced: '`rotunda ring copies` and its plan say what a lower N loses.',
    },
    ...['bucket', 'documents'].map((kind) => ({
      file: 'real/conformance/client-close',
      title: `${kind}: every method has a row`,
      internal: 'It lists protected methods that are gone.',
    })),
    {
      file: 'real/conformance/client-documents',
      title: 'the client knows the limit of a change',
      internal: 'It imports a constant that has moved.',
    },
    ...TRANSPORTS.flatMap((transport) => [
      `${transport}: the function is asked again, once, before a call is FORBIDDEN`,
      `${transport}: a remove finds its element, also if the guest gave one up`,
      `${transport}: a lock is lost at its next renewal once its user has gone`,
    ]).map((title) => ({ file: 'real/conformance/client-sign-in', title, announced: ONE_KIND })),
    ...[
      'every route refuses a narrow token, except for its own keys',
      'every operation of a WebSocket refuses a narrow token, except for its own keys',
      'answers that show the written value work with a narrow token',
    ].map((title) => ({ file: 'real/conformance/narrow-tokens', title, announced: ONE_KIND })),
    {
      file: 'real/cluster/commands/cli',
      title: 'status and ring tell of the whole cluster, also of a node that is down',
      internal: 'It names the wire version, which has risen.',
    },
    {
      file: 'real/cluster/commands/entries',
      title: 'a copy names the tokens that do not reach it',
      announced: CLOSED,
    },
    {
      file: 'real/cluster/data/watch-protocol',
      title: 'a watch needs the scope read, and ends with its token',
      announced: CLOSED,
    },
    {
      file: 'real/cluster/commands/top',
      title: 'top adds up both transports and all processes, and names stay text',
      announced: CLOSED,
    },
    {
      file: 'real/cluster/operations/tokens',
      title: 'tokens are created, spread and revoked in a cluster that requires them, and outlast restarts',
      announced: '`--scope read,write:shop-` is refused',
    },
    {
      file: 'real/conformance/unauthenticated',
      title: 'health checks and the page name addresses only to callers who may see the status',
      announced: 'Its security policy now allows `/health/live` at any address.',
    },
    {
      file: 'real/conformance/http-page',
      title: 'its policy lets it load its own files, and talk to members alone',
      announced: 'Its security policy now allows `/health/live` at any address.',
    },
    {
      file: 'real/conformance/http-keys',
      title: 'the listing has pages in byte order; cursors are bound to bucket and prefix',
      announced: PREVIOUS,
    },
    {
      file: 'real/conformance/atomic-protocol',
      title: 'listings and explanations keep atomic and plain keys apart',
      announced: PREVIOUS,
    },
    ...['WebSocket', 'HTTP'].map((transport) => ({
      file: 'real/manual/indexes',
      title: `${transport}: an index finds old and new keys, follows their changes, and can be dropped`,
      announced: PREVIOUS,
    })),
    {
      file: 'real/conformance/client-conditions',
      title: 'options of other stores are refused with advice where ignoring them would do harm',
      announced: OPTIONS,
    },
    {
      file: 'real/conformance/client-conditions',
      title: 'harmless extra options pass',
      announced: OPTIONS,
    },
    {
      file: 'real/conformance/client-environments',
      title: 'what is no URL, a near miss of an option and a path for a certificate are refused at once',
      announced: OPTIONS,
    },
    {
      file: 'real/conformance/client-schemas',
      title: 'warnings about the keys of a large map do not silence other warnings',
      announced: OPTIONS,
    },
    {
      file: 'real/manual/ranges',
      title: 'a call refuses the options of ranges that it lacks',
      announced: OPTIONS,
    },
    {
      file: 'real/manual/indexes',
      title: 'options that an index or a mirror would ignore are refused, with the way that works',
      announced: OPTIONS,
    },
    {
      file: 'real/conformance/client',
      title: 'merges: newest, maximum and per field',
      announced: PER_FIELD,
    },
    {
      file: 'real/conformance/client-documents',
      title: 'an update that must be a put does not bring back a deleted document',
      announced: PER_FIELD,
    },
    {
      file: 'real/conformance/client-documents',
      title: 'an update of siblings writes what the merge made of them, and ends them',
      announced: PER_FIELD,
    },
    {
      file: 'real/conformance/client-schemas',
      title: 'an update of merged siblings keeps the unknown fields of each',
      announced: PER_FIELD,
    },
    {
      file: 'unit/cli/import-dumps',
      title: '--time-zone knows skipped and repeated hours',
      announced: '`import` reports a time that the clocks of `--time-zone` show twice',
    },
    ...[
      'the output of COPY … (HEADER) gives the table, or names the flag for it',
      'the output of COPY gives the table, or names the flag for it',
      'a dump may have CRLF and an end marker',
      '--numbers leaves a NULL out',
      'a stray quote in TSV joins no rows',
    ].map((title) => ({
      file: 'unit/cli/import-dumps',
      title,
      announced: '`import` refuses a table that can be read in two ways',
    })),
    {
      file: 'real/conformance/http-around-values',
      title: 'failures of the database become answers with their numbers',
      announced: 'and that of `QUORUM_UNMET` its numbers',
    },
    ...['ist', 'CST', 'EST', 'Etc/GMT+1'].map((zone, at) => ({
      file: 'unit/cli/import-flags',
      title: `import --types t:time --time-zone=${zone} is taken in one way, or refused (${at + 3})`,
      announced: '`--time-zone` refuses `CST`, `EST`, `IST`, `MST`, `PST` and `Etc/GMT+1`',
    })),
    ...[
      'a table with Windows-1252 gives the clean records',
      'mixed encodings name the line',
      'a duplicate key and the first byte of Windows-1252 are found beyond the sample',
    ].map((title) => ({
      file: 'unit/cli/import-records',
      title,
      announced: '`import` needs `--encoding` for text that is not UTF-8',
    })),
    {
      file: 'real/conformance/client-calls',
      title: 'a look-up that outlasts the timeout is made once, and serves the client and peer connections',
      internal: 'It reads a field of a peer connection that is gone.',
    },
    {
      file: 'real/conformance/client-environments',
      title: 'over HTTP, the client knows after which errors a write may have happened',
      internal: 'It imports a list that is gone.',
    },
    {
      file: 'real/conformance/http-backup',
      title: 'what a member remembered, and what is allowed, reach the node',
      internal: 'Its mock member names no run, which every node of 0.10.0 does.',
    },
    {
      file: 'real/conformance/tokens',
      title: 'rotunda lock ends with 1 for a token that is refused, like other commands',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli',
      title: 'status and ring: aligned tables, or the JSON as it came',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli-status',
      title: 'status: the versions in use, who keeps all from a higher one, and who was refused',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli-status',
      title: 'status: a move of which no partition has arrived shows bytes and the time left',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli-status',
      title: 'status: one hint and one tombstone are no plural',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli-status',
      title:
        'status: members that tell clients the same address are named, those that are gone or have not come are not',
      internal: OLD_MOCK,
    },
    {
      file: 'unit/cli/cli-url',
      title: 'a node at the URL, but not at that path of it',
      internal: NO_REASON,
    },
    {
      file: 'unit/cli/cli-url',
      title: 'a URL that goes on where the commands begin',
      internal: NO_REASON,
    },
  ],
}

/**
 * By version and file: its tests with nodes of releases that this build no longer supports. They are not run, since some
 * would end their whole file. Nor are those whose update, now exact, would try for all of its minute. A `*` in a title stands for any text.
 */
export const UNSUPPORTED: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  '0.10.0': {
    'real/cluster/data/watch-protocol': ['watches are refused while a member runs a build without them'],
    'real/conformance/bulk': [
      'with an older node, *',
      'steps that meet a build without clear go key by key',
      'entries reads large values a few at a time',
    ],
    'real/conformance/client-atomic-faults': [
      '*a node of 0.2.0*',
      'a node without atomic keys is reported as NOT_READY',
    ],
    // Their updates lack a majority, or have a function that writes their own key.
    'real/manual/fallbacks': ['over *, results have sloppy exactly if a fallback counted'],
    'real/manual/recipes': ['a backfill keeps concurrent changes, and brings no erased customer back'],
    'real/conformance/client-documents': [
      '*: the context of an update covers no change that it has not seen',
      'an update of a long list or text is a change, and merges',
      'an update that must be a put is refused if the document was created again',
      // These need an older node.
      'set and update are puts while the cluster has older members',
      'a put with seen needs a context, and older nodes get it without seen',
      'rerun is refused by an older node and by a plain bucket',
    ],
    'real/conformance/client-environments': [
      'http: nodes mark their answers, and earlier builds are known without the mark',
    ],
    'real/conformance/client-expiry': [
      'by HTTP, update works at a node that does not know the parameter ttl',
    ],
    'real/conformance/keyv-store': ['without expiry: times to live as people give them'],
    'real/conformance/narrow-tokens': [
      'no narrow token is made while a member would refuse it',
      // These wait for a lock with an entry that lacks `atomic`, as only 0.10.0 allows.
      'a wait for a lock ends with its token',
      'the client goes on with a new token, and its watch does not restart (*)',
    ],
    'real/conformance/reasons': [
      'commands choose their advice by the fields of an error, not by its message',
    ],
    'real/conformance/session-store': ['*, without expiry*', '*: without expiry, *', 'without expiry: *'],
    'unit/cli/cli-indexes': [
      'a query is refused without its quotes or its index, and is no plain listing at an older node',
    ],
  },
}
