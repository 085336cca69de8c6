/** For each row of the tables in docs/reference/guarantees.md, bugs that break it while all else has its default. */
import type { Name } from '../features.js'
import { BUFFERED_CANARIES } from './buffered.js'
import { type Canary, CROWD, type Focus, type Patch, plus } from './canary.js'
import { CANARIES_OF_QUERIES } from './indexes.js'
import { PROTOCOL_CANARIES } from './protocol.js'
import { STORAGE_CANARIES } from './storage.js'

const QUORUM = 'src/protocol/coordinator/quorum.js'
const COORDINATOR = 'src/node/5-requests/coordinator.js'
const SLOPPY_GETS = 'const sloppy = request.sloppy ?? set?.sloppy ?? true;'

/** N=3, sloppy quorums of two, and every option of the nodes as shipped. */
function byDefault(names: readonly Name[], nodes = 3): Focus {
  return plus(CROWD, ['as-shipped', 'sloppy', ...names], { sloppiness: 1, nodes, keys: 4, thinkMs: 40 })
}

/** Nodes are cut off for long enough that their requests go on without them. */
const APART = byDefault(['partition-halves', 'partition-single'], 5)

function patchesOf(name: string): readonly Patch[] {
  return [...PROTOCOL_CANARIES, ...STORAGE_CANARIES, ...BUFFERED_CANARIES].find((one) => one.name === name)!
    .patches
}

function unavailable(name: string, description: string, title: string, patch: Patch): Canary[] {
  return [{ name, description, test: { file: 'unit/node/atomic/availability', title }, patches: [patch] }]
}

function besideSick(name: string, description: string, state: string, ...patches: Patch[]): Canary {
  const title = `no call keeps failing or waiting beside ${state}`
  return { name, description, test: { file: 'generated/liveness/liveness', title }, patches }
}

function besideHealthy(name: string, description: string, habits: string, patch: Patch): Canary {
  const title = `no update is lost and no call leaves its site with ${habits}`
  return { name, description, test: { file: 'generated/liveness/liveness', title }, patches: [patch] }
}

const SHORT_ATTEMPTS = 'src/client/transport/short-attempts.js'

/** By the first cell of the row. */
export const CANARIES_OF_ROWS: Readonly<Record<string, readonly Canary[]>> = {
  '`get`': unavailable('gets-are-strict', 'No fallback counts for a get.', 'gets work as the table says', {
    file: COORDINATOR,
    find: SLOPPY_GETS,
    replace: 'const sloppy = false;',
  }),
  '`get` with `r=one`': unavailable(
    'get-ignores-r',
    'A get waits for a quorum, whatever it asked for.',
    'gets with r=one work as the table says',
    {
      file: COORDINATOR,
      find: 'const r = request.r ?? this.#defaultOf(set?.r);',
      replace: "const r = 'quorum';",
    },
  ),
  '`put`, `delete` with a context, `change`, an `update` that merges': unavailable(
    'hints-never-count',
    'No fallback counts for a quorum.',
    'writes work as the table says',
    { file: QUORUM, find: 'this.#sloppy = sloppy;', replace: 'this.#sloppy = false;' },
  ),
  'the same with `w=one` (`update`: and `r=one`)': unavailable(
    'one-is-a-quorum',
    'The word `one` asks for a quorum.',
    'writes with w=one work as the table says',
    {
      file: QUORUM,
      find: "if (choice === 'one')\n        return 1;",
      replace: "if (choice === 'one') return quorum(n);",
    },
  ),
  'an exact `update`': unavailable(
    'fallbacks-count-for-updates',
    'A fallback votes in place of an owner.',
    'exact updates work as the table says',
    { file: COORDINATOR, find: 'isExact, sloppy: false', replace: 'isExact' },
  ),
  '`set` and `replace=true`, with any `w`': unavailable(
    'set-reads-only-w',
    'A replacing put with w=one reads one owner, and leaves what the others hold.',
    'replacing puts work as the table says',
    {
      file: 'src/node/5-requests/write-runner.js',
      find: 'findsContext ? majority :',
      replace: 'false ? majority :',
    },
  ),
  '`delete` without a context and `touch`, with any `w`': unavailable(
    'delete-trusts-fallbacks',
    'A delete succeeds because fallbacks know nothing of the key.',
    'deletes without a context and touches work as the table says',
    {
      file: 'src/protocol/coordinator/read-then-write.js',
      find: '&& this.ownersRead === 0',
      replace: '&& false',
    },
  ),
  'a `change` that removes fields or elements': unavailable(
    'removal-trusts-fallbacks',
    'The removal of a field succeeds because fallbacks know nothing of the document.',
    'removals work as the table says',
    { file: 'src/protocol/documents/change-machine.js', find: 'this.ownersRead === 0', replace: 'false' },
  ),
  'calls in a bucket with `sloppy: false`': unavailable(
    'strict-bucket-is-sloppy',
    'A get ignores that its bucket is strict.',
    'strict buckets work as the table says',
    { file: COORDINATOR, find: SLOPPY_GETS, replace: 'const sloppy = true;' },
  ),
  'calls of atomic keys, locks too': unavailable(
    'atomic-needs-all',
    'An atomic key is refused while one owner is down.',
    'atomic keys work as the table says',
    {
      file: 'src/protocol/atomic/electorate.js',
      find: 'let missing = quorum(list.length);',
      replace: 'let missing = list.length;',
    },
  ),
  'listings, `clear`, export': unavailable(
    'listing-needs-all',
    'A listing is refused while one owner is down.',
    'listings work as the table says',
    {
      file: 'src/protocol/coordinator/list.js',
      find: 'shortfallOf(voters, r,',
      replace: "shortfallOf(voters, 'all',",
    },
  ),
  'the start of a watch': unavailable(
    'watch-needs-all',
    'A watch does not start while one member is down.',
    'watches start as the table says',
    {
      file: 'src/node/6-features/watch/topic.js',
      find: 'hasMajorities(this.scope, isLive)',
      replace: 'membership.ring.members.every(isLive)',
    },
  ),
  'a member is sick': [
    besideSick('no-member-is-sick', 'A node never finds a member sick.', 'slow links', {
      file: 'src/protocol/liveness/member-health.js',
      find: 'this.#sick.includes(member)',
      replace: 'false',
    }),
    besideSick(
      'client-stays-with-a-sick-node',
      'A client ignores that a node calls itself sick.',
      'links of 400 ms',
      {
        file: 'src/client/transport/node-health.js',
        find: 'standing.heard(sick === true, nowMs);',
        replace: '',
      },
    ),
    {
      name: 'two-members-find-none-slow',
      description: 'A node that reaches one peer takes its own slow disk for usual.',
      test: {
        file: 'unit/node/requests/sick-members',
        title: 'of two members, one is sick for its own slow disk, and none for stalls that they share',
      },
      patches: [
        { file: 'src/node/4-upkeep/health/health-probes.js', find: 'this.#lagCount > 1', replace: 'false' },
      ],
    },
  ],
  "a key's first owner is sick": [
    besideSick(
      'failing-is-not-told',
      'A failing owner goes on ordering the updates of its own clients.',
      'a member that keeps pausing',
      {
        file: 'src/node/4-upkeep/health/health-probes.js',
        find: 'failing: self || you ?',
        replace: 'failing: false ?',
      },
    ),
    {
      name: 'ordered-writes-are-not-relayed',
      description: 'An owner takes over although another one still reaches the first.',
      test: {
        file: 'unit/node/documents/document-routing',
        title: 'of updates with one digest, one is written whichever link of the first owner is cut',
      },
      patches: [{ file: 'src/node/5-requests/forwarder.js', find: 'relays.length === 0', replace: 'true' }],
    },
  ],
  'no member is sick': [
    besideHealthy(
      'short-timeout-moves-the-order',
      'Any timeout makes a slow owner failing.',
      'a slow link and short timeouts',
      {
        file: 'src/protocol/liveness/member-health.js',
        find: 'standing.explains(timeMs)',
        replace: 'true',
      },
    ),
    besideHealthy(
      'downloads-count-against-a-node',
      "A ping behind the client's own download is a strike.",
      'downloads over a narrow line',
      {
        file: 'src/client/transport/connection.js',
        find: 'this.#isInFrame = isPart;',
        replace: '',
      },
    ),
  ],
  'two owners of a key are sick': [
    besideSick(
      'hopeless-owners-are-awaited',
      'No fallback stands in for owners that answer after every deadline.',
      'two members with slow links',
      {
        file: 'src/node/5-requests/request-path.js',
        find: 'giveUpOnSickReplicas(this.conversations, this.#node, nowMs);',
        replace: ';',
      },
    ),
    besideSick(
      'late-reruns-stay-with-sick-owners',
      'An update is ordered by an owner that cannot answer in time.',
      'slow links',
      {
        file: 'src/protocol/liveness/member-health.js',
        find: "owners.filter((owner) => this.of(owner).state !== 'failing')",
        replace: 'owners; return owners',
      },
      { file: 'src/node/5-requests/forwarder.js', find: 'return isExact', replace: 'return false' },
      {
        file: 'src/node/5-requests/write-route.js',
        find: 'write.isExact && write.isRepeat',
        replace: 'false',
      },
    ),
  ],
  'the fault has ended': [
    besideSick('probation-never-ends', 'A member that was sick is avoided for ever.', 'slow links', {
      file: 'src/common/health-judge.js',
      find: 'isGood && nowMs >=',
      replace: 'isGood && !this.isOnProbation && nowMs >=',
    }),
  ],
  'a read': [
    {
      name: 'late-reads-are-not-hedged',
      description: 'A read waits for the node that it went to first.',
      test: {
        file: 'unit/client/client-call',
        title: 'a late read goes to one more node, the first answer wins, and the other attempt is withdrawn',
      },
      patches: [
        {
          file: 'src/client/call.js',
          find: 'const [first, second] = this.#tries;',
          replace: 'return; const [first, second] = this.#tries;',
        },
      ],
    },
  ],
  'a small write': [
    besideSick(
      'first-attempts-are-long',
      'A write waits two seconds for a node that has just fallen sick.',
      'slow links',
      {
        file: SHORT_ATTEMPTS,
        find: 'this.#quick.set(target, isQuick);',
        replace: ';',
      },
    ),
    {
      name: 'retries-leave-no-mark',
      description: 'The first attempt of a set arrives after its retry, and undoes the next write.',
      test: {
        file: 'unit/node/late-attempts',
        title: 'a late attempt of a blind write undoes no later write, among 3 members',
      },
      patches: [
        {
          file: 'src/protocol/coordinator/write.js',
          find: 'write.firstSentMs !== undefined ?',
          replace: 'false ?',
        },
      ],
    },
    {
      name: 'forwarded-retries-leave-no-mark',
      description: 'As retries-leave-no-mark, if the retry goes to a node that does not own the key.',
      test: {
        file: 'unit/node/late-attempts',
        title: 'a late attempt of a blind write undoes no later write, among 5 members',
      },
      patches: [
        {
          file: 'src/node/5-requests/forwarder.js',
          find: 'encodeBlindTimes(write)',
          replace: 'encodeBlindTimes({})',
        },
      ],
    },
  ],
  '`fsync` (default)': [
    {
      name: 'default-write-is-not-synced',
      description: 'As acks-before-sync.',
      breaks: ['A6'],
      focus: byDefault([]),
      patches: patchesOf('acks-before-sync'),
    },
  ],
  '`os`': [
    {
      name: 'os-write-is-not-written',
      description: 'As replica-acks-early.',
      breaks: ['A6'],
      focus: byDefault(['unsynced-os', 'slow-disk']),
      patches: patchesOf('replica-acks-early'),
    },
  ],
  '`buffered`': [
    {
      name: 'buffered-write-is-on-no-disk',
      description: 'As no-durable-copy.',
      breaks: ['A6'],
      focus: byDefault(['buffered']),
      patches: patchesOf('no-durable-copy'),
    },
  ],
  '`memory`': [
    {
      name: 'memory-write-is-on-one-node',
      description: 'As acks-at-one-less.',
      breaks: ['A1'],
      focus: byDefault(['memory', 'partition-single', 'kill']),
      patches: patchesOf('acks-at-one-less'),
    },
  ],
  'R + W > N (the default), and the answers are not marked sloppy': [
    {
      name: 'default-read-asks-one',
      description: 'A read that may be sloppy is answered by one node.',
      breaks: ['A1', 'A2', 'A3'],
      focus: byDefault(['partition-single', 'reset']),
      patches: [
        {
          file: 'src/protocol/coordinator/read.js',
          find: 'new QuorumTally(placement.owners, request.needed, request.sloppy)',
          replace: 'new QuorumTally(placement.owners, request.sloppy ? 1 : request.needed, request.sloppy)',
        },
      ],
    },
    {
      name: 'context-covers-what-others-replaced',
      description:
        "A write's context covers the values that other clients have replaced, and not their replacements. Releases up to 0.3.0 lost writes so.",
      breaks: ['A1', 'A2'],
      focus: APART,
      patches: [
        {
          file: 'src/kernel/object.js',
          find: 'if (covered.length === siblings.length)',
          replace: 'if (true)',
        },
      ],
    },
  ],
  'R + W ≤ N, for example `r=one`': [
    {
      name: 'replicas-never-synchronise',
      description: 'Anti-entropy starts no exchange.',
      breaks: ['A4'],
      focus: byDefault(['kill', 'partition-single']),
      patches: [
        {
          file: 'src/protocol/anti-entropy/schedule.js',
          find: 'due(nowMs, isFree) {',
          replace: 'due(nowMs, isFree) { return undefined;',
        },
      ],
    },
  ],
  'so many owners are down that other nodes count in their place (sloppy quorum)': [
    {
      name: 'sloppy-read-is-unmarked',
      description: 'A read for which a fallback counted does not say so.',
      breaks: ['A1', 'A2', 'A3'],
      focus: APART,
      patches: [
        {
          file: 'src/protocol/coordinator/read.js',
          find: 'markedIf(this.#tally.restsOnFallbacks,',
          replace: 'markedIf(false,',
        },
      ],
    },
    {
      name: 'forwarded-answer-is-unmarked',
      description: 'The mark is lost on the way from the coordinator to the node that the client asked.',
      breaks: ['A1', 'A2', 'A3', 'A6'],
      focus: APART,
      patches: [
        {
          file: 'src/wire/forwarding.js',
          find: 'const IS_SLOPPY = 4;',
          replace: 'const IS_SLOPPY = 0;',
        },
      ],
    },
  ],
  '`buffered` or `memory`, after a crash': [
    {
      name: 'crashed-owner-counts-at-once',
      description: 'As killed-buffered-node-counts.',
      test: {
        file: 'unit/node/requests/crashed-owner',
        title: 'an owner that has crashed in mode memory counts for no read until it has caught up',
      },
      patches: patchesOf('killed-buffered-node-counts'),
    },
  ],
  ...CANARIES_OF_QUERIES,
}
