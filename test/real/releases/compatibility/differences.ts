/** The tests of a release that this build may fail. A new refusal of what worked does not belong here: mend it. */

export type Difference = {
  /** Below test/, without `.test.ts`. */
  readonly file: string
  readonly title: string
} & (
  | {
      /** Why the result that the test expects was wrong. The changelog tells users. */
      readonly corrected: string
    }
  | {
      /** What the test relies on that has changed, and that no user can reach. */
      readonly internal: string
    }
)

const OLD_MOCK = 'Its mock cluster has members with a wire version before 0.10.0, or with none.'
const NO_REASON = 'Its mock node gives the error no reason, which every node from 0.4.0 on does.'
const BOTH_KINDS = 'An entry of a narrow token also covered the atomic keys of its name.'
const TRANSPORTS = ['websocket', 'http']
const CLOSED =
  'It makes a token, and expects the node to serve callers without one. Tokens now close a cluster.'

/** By version. Only that of the previous release is needed. */
export const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {
  '0.10.0': [
    ...TRANSPORTS.flatMap((transport) => [
      `${transport}: the function is asked again, once, before a call is FORBIDDEN`,
      `${transport}: a remove finds its element, also if the guest gave one up`,
      `${transport}: a lock is lost at its next renewal once its user has gone`,
    ]).map((title) => ({ file: 'real/conformance/client-sign-in', title, corrected: BOTH_KINDS })),
    ...[
      'every route refuses a narrow token, except for its own keys',
      'every operation of a WebSocket refuses a narrow token, except for its own keys',
      'answers that show the written value work with a narrow token',
    ].map((title) => ({ file: 'real/conformance/narrow-tokens', title, corrected: BOTH_KINDS })),
    {
      file: 'real/cluster/commands/cli',
      title: 'status and ring tell of the whole cluster, also of a node that is down',
      internal: 'It names the wire version, which has risen.',
    },
    {
      file: 'real/cluster/commands/entries',
      title: 'a copy names the tokens that do not reach it',
      corrected: CLOSED,
    },
    {
      file: 'real/cluster/data/watch-protocol',
      title: 'a watch needs the scope read, and ends with its token',
      corrected: CLOSED,
    },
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
      file: 'real/manual/client-model',
      title: 'a case that was exact with the client of 0.9.0 is exact, and takes no more requests',
      internal: 'It reads the history, and its folder here is no repository.',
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
 * would end their whole file. A `*` in a title stands for any text.
 */
export const UNSUPPORTED: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  '0.10.0': {
    'real/conformance/bulk': [
      'with an older node, *',
      'steps that meet a build without clear go key by key',
      'entries reads large values a few at a time',
    ],
    'real/conformance/client-atomic-faults': [
      '*a node of 0.2.0*',
      'a node without atomic keys is reported as NOT_READY',
    ],
    'real/conformance/client-documents': [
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
