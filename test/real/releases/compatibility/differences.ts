/** The tests of a release that this build may fail. What users can notice belongs here only if the changelog tells them. */
import { SCHEMA_DIFFERENCES } from './schema-differences.js'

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

const OLD_NODES = 'This release needs nodes of 0.11.0 or later'
const OPERATION = '`update` takes `operation`'
const ADVICE = 'The messages of a failed update have changed'
const MERGE = 'An `update` of a plain bucket with a `merge` is exact'
const DELETED = 'An `update` of a document that is deleted or expires meanwhile runs again on `undefined`'
const SELECTOR = 'An option that selects keys or terms refuses `undefined` and `null`'
const AS_READ = 'A query gives the keys that match as its bucket reads them'
const TRANSACTIONS = 'over atomic keys of any buckets: `db.transaction`'
const PUT = '`rotunda put` without `--context` replaces'
const KINDS = 'exit with 1 where they find only atomic keys'
const WIRE = 'It names the wire version, which has risen.'

/** By version. Only that of the previous release is needed. */
export const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {
  '0.11.0': [
    ...SCHEMA_DIFFERENCES,
    {
      file: 'real/conformance/next-cache',
      title: 'entries expire, and marks after them',
      internal: 'It reads a page by its key, which now has a hash in place of the build id.',
    },
    {
      file: 'real/cluster/commands/cli',
      title: 'put, get, delete, a conflict and its end, from the command line',
      announced: PUT,
    },
    { file: 'unit/cli/cli-list', title: 'a key that is no text is reached as list shows it', announced: PUT },
    { file: 'unit/cli/cli', title: 'delete asks for it, with and without context', announced: KINDS },
    {
      file: 'real/cluster/commands/entries',
      title: 'the lines of an older export come in, and the import says what they cannot tell',
      announced: 'keeps the properties that it does not name',
    },
    {
      file: 'real/cluster/membership/replacing',
      title:
        'under load a newcomer takes the place of a dead member and owns what it owned; that one comes back and stands aside',
      announced: 'A node whose `--replace` is refused exits with 2',
    },
    ...[
      'a write refuses each condition that it does not honour, and sends nothing',
      'the error of a write that may have happened has the name that was sent, if a repeat is safe',
    ].map((title) => ({ file: 'real/conformance/client-conditions', title, announced: OPERATION })),
    ...['documents', 'bucket']
      .flatMap((kind) => [
        `${kind}: an update that never gets through times out, and names the cause`,
        `${kind}: an update without a majority names the writes that need none`,
      ])
      .map((title) => ({ file: 'real/conformance/client-documents', title, announced: ADVICE })),
    ...[
      'a split takes the number of partitions, or none; a change of N takes the number',
      'a change of a member names it, and says what is to be',
    ].map((title) => ({
      file: 'real/conformance/http-changes',
      title,
      internal: 'The request that the server passes to the node has further optional fields.',
    })),
    {
      file: 'real/conformance/client-watch-retries',
      title: 'BAD_PARAM ends a watch that has never run, and no other',
      announced: '`BAD_PARAM` ends a watch that has already run',
    },
    {
      file: 'real/conformance/websocket',
      title: 'the hello, the topology and the status list the same features',
      announced: 'Nodes list the feature `keep-expiry`',
    },
    {
      file: 'real/cluster/commands/cli',
      title: 'status and ring tell of the whole cluster, also of a node that is down',
      internal: WIRE,
    },
    ...['websocket', 'http', 'embedded'].map((way) => ({
      file: 'real/conformance/client-documents',
      title: `${way}: an update of a document that is deleted meanwhile leaves it missing`,
      announced: DELETED,
    })),
    ...[
      'random stories keep the rules of update, with rerun: true',
      'a later run lands in the life that the first one read',
    ].map((title) => ({ file: 'real/manual/document-updates', title, announced: DELETED })),
    {
      file: 'real/manual/rivals',
      title: 'documents, case 9: function upsert holds beside a rival',
      announced: DELETED,
    },
    {
      file: 'real/conformance/client-documents',
      title: 'set and update take values that no change can hold',
      announced: '`db.documents` writes only JSON objects',
    },
    {
      file: 'real/conformance/client-queues',
      title: 'the function of an update may write its own key after an await, too',
      announced: MERGE,
    },
    {
      file: 'real/manual/concepts',
      title: 'two updates of a plain value with a merge that both read 5 end as 6',
      announced: MERGE,
    },
    {
      file: 'real/manual/documents',
      title: 'an update keeps integers beyond 2^53 as they are, or refuses',
      announced: 'The JSON codec reads a long integer as a `bigint`',
    },
    {
      file: 'real/conformance/client-sign-in',
      title: "a test cluster still takes an application's own token, whatever it is",
      announced: 'The `prefix` of a narrow token must not be empty',
    },
    {
      file: 'real/conformance/client-watch-retries',
      title: 'options that would watch more than was meant are refused',
      announced: SELECTOR,
    },
    ...['WebSocket', 'HTTP'].map((way) => ({
      file: 'real/manual/indexes',
      title: `${way}: a grouped index answers every condition within one group`,
      announced: SELECTOR,
    })),
    ...[
      'a Date is refused under a codec that no index reads',
      'WebSocket: a key matches by any sibling, and a ListError goes on behind its position',
      'HTTP: a key matches by any sibling, and a ListError goes on behind its position',
    ].map((title) => ({ file: 'real/manual/indexes', title, announced: AS_READ })),
    ...[
      ['narrow-tokens', 'every operation of a WebSocket refuses a narrow token, except for its own keys'],
      ['narrow-tokens', 'every route refuses a narrow token, except for its own keys'],
      ['tokens', 'every operation of a WebSocket × every caller'],
      ['tokens', 'every route × every caller: what is not allowed is refused'],
      [
        'written',
        'every operation that writes, failing with every code, over HTTP, WebSocket and in the process',
      ],
      ['client-close', 'client: every method has a row'],
    ].map(([file, title]) => ({ file: `real/conformance/${file}`, title: title!, announced: TRANSACTIONS })),
    {
      file: 'real/conformance/written',
      title: 'a write that is refused before its handler has written: no, on every route',
      announced: 'replaces the secret and the CA** without a restart',
    },
    ...['bucket', 'documents', 'atomic'].map((kind) => ({
      file: 'real/conformance/client-close',
      title: `${kind}: every method has a row`,
      announced: '`migrate()` stores',
    })),
    ...[
      ['a key that get would reject is missing, and listed in errors', "A mirror's `get` and `has` throw"],
      ['mirror() waits as long as keys arrive, and then times out', 'A slow start times out only when'],
      [
        'mirror() rejects on abort, on close, and for options that only a watch has',
        '`mirror` takes the `cursor`',
      ],
    ].map(([title, words]) => ({ file: 'real/conformance/client-mirror', title: title!, announced: words! })),
    { file: 'real/conformance/http-pages', title: 'the cluster and its ring', internal: WIRE },
    {
      file: 'real/conformance/client-conditions',
      title: 'HTTP and WebSocket refuse a clear with an empty prefix',
      announced: 'Their `clear` of a whole bucket over HTTP is refused',
    },
    {
      file: 'real/conformance/narrow-tokens',
      title: 'a token keeps its meaning when the last member is upgraded, and when one goes back',
      announced: OLD_NODES,
    },
    ...[
      'remove needs --lose-data if a node of 0.10.0 cannot plan it',
      'status and ring: aligned tables, or the JSON as it came',
    ].map((title) => ({ file: 'unit/cli/cli', title, announced: OLD_NODES })),
    ...[
      'status: the versions in use, who keeps all from a higher one, and who was refused',
      'status: a move of which no partition has arrived shows bytes and the time left',
    ].map((title) => ({ file: 'unit/cli/cli-status', title, announced: OLD_NODES })),
  ],
}

/**
 * By version and file: its tests with nodes of releases that this build no longer supports. They are not run, since some
 * would end their whole file. A `*` in a title stands for any text.
 */
export const UNSUPPORTED: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  '0.11.0': {},
}

/**
 * By version: edits of its mocks, where they build a private part of the product whose needs have changed. And the
 * changelog's upgrade steps, where a test would end its whole file without them.
 */
export const MOCK_EDITS: Readonly<
  Record<string, readonly { file: string; find: string | RegExp; replace: string }[]>
> = {
  '0.11.0': [
    {
      file: 'test/support/model/memory-database.ts',
      find: 'new LockWaiters({',
      replace: 'new LockWaiters({ bugs: { report(error) { throw error } },',
    },
    {
      file: 'test/support/model/memory-database.ts',
      find: 'export class MemoryDatabase implements Database {',
      replace: '$& countBug() {}',
    },
    {
      file: 'test/real/conformance/client-contexts.test.ts',
      find: '{ merge: () =>',
      replace: '{ rerun: false, merge: () =>',
    },
    {
      file: 'test/real/conformance/narrow-tokens.test.ts',
      find: /(bucket: '\w+'), prefix: ''/g,
      replace: '$1, all: true',
    },
  ],
}
