/** Bugs in what a node believes of its own disk: after a crash, a fence, a wipe, an old copy, a damaged row. */
import { type Canary, CROWD, plus } from './canary.js'
import { TRUSTS_ANY_START } from './identity.js'

/** Two copies, and half of the reads ask one of them. Few writes, so that none covers up what a node has lost. */
const PAIR = plus(CROWD, ['odd-quorums'], {
  nodes: 2,
  n: 2,
  oddQuorums: 1,
  keys: 8,
  clients: 8,
  writes: 24,
  calmMs: 2_000,
  spanMs: 6_000,
})

export const STORAGE_CANARIES: readonly Canary[] = [
  {
    name: 'acks-before-sync',
    description:
      'A write is acknowledged when it is written, not when it is synced (NATS JetStream 2.12, by default).',
    breaks: ['A6'],
    focus: CROWD,
    patches: [
      {
        file: 'src/node/1-base/storage/commit-queue.js',
        find: 'batch(batch, sync,',
        replace: 'batch(batch, false,',
      },
    ],
  },
  {
    name: 'trusts-old-row-bounds',
    description: 'The stored bounds of rows count although an earlier release has written larger rows since.',
    patches: [
      { file: 'src/node/1-base/storage/row-bounds.js', find: 'read?.boot === stamp', replace: 'read' },
    ],
    test: {
      file: 'unit/node/storage/row-bounds',
      title: 'no stored row exceeds a known bound, after any stops, failures, losses and earlier releases',
    },
  },
  {
    name: 'loses-raised-row-bound',
    description: 'A bound that was raised in a failed batch counts as saved.',
    patches: [
      {
        file: 'src/node/1-base/storage/commit-queue.js',
        find: 'this.#deps.bounds.notWritten();',
        replace: '',
      },
    ],
    test: {
      file: 'unit/node/storage/row-bounds',
      title: 'no stored row exceeds a known bound, after any stops, failures, losses and earlier releases',
    },
  },
  {
    name: 'amnesia',
    description:
      'After an unclean start the node goes on under its old incarnation and mints dots that it has forgotten (riak_kv#679).',
    breaks: ['A7'],
    focus: plus(CROWD, ['power-cut', 'slow-sync'], {
      keys: 8,
      writes: 200,
      thinkMs: 40,
      calmMs: 300,
      hintBytes: 0,
    }),
    patches: [
      {
        file: 'src/node/1-base/storage/opening.js',
        find: 'incarnation: keeps ? watermark.incarnation : undefined,',
        replace: 'incarnation: watermark?.incarnation,',
      },
    ],
  },
  {
    name: 'amnesia-after-a-fence',
    description:
      'After a failed write the node goes on with its actors, though what they had minted may be lost here and known elsewhere.',
    breaks: ['A7'],
    focus: plus(CROWD, ['io-error', 'full-disk']),
    patches: [
      {
        file: 'src/node/7-assembly/running.js',
        find: 'replica.renew(new ActorSource(incarnation, report.boot));',
        replace: '',
      },
    ],
  },
  {
    name: 'old-copy-goes-on',
    description: 'A directory restored from an old copy works on, though peers have seen later boots of it.',
    breaks: ['A1', 'A2', 'A3', 'A4', 'A7'],
    focus: plus(PAIR, ['old-copy'], { writes: 60, spanMs: 12_000 }),
    patches: [
      {
        file: 'src/node/3-cluster/membership/membership-service.js',
        find: 'this.#deps.overtaken(effect.from, effect.rival);',
        replace: 'this.#deps.confirmed();',
      },
      ...TRUSTS_ANY_START,
    ],
  },
  {
    name: 'lost-tail-counts',
    description:
      'A replica whose log lost its tail counts towards R as before; its silence is taken for "missing" (riak_kv#1643).',
    breaks: ['A1', 'A2', 'A3'],
    focus: plus(PAIR, ['lost-tail']),
    patches: [
      {
        file: 'src/protocol/life-cycle.js',
        find: 'isRefilled: hasLostRows && knowsOthers',
        replace: 'isRefilled: false',
      },
    ],
  },
  {
    name: 'wiped-member-counts',
    description: 'A member that comes back with an empty disk counts towards R at once.',
    breaks: ['A1', 'A2', 'A3'],
    focus: plus(PAIR, ['wipe']),
    patches: [
      {
        file: 'src/protocol/joining/sponsor.js',
        find: 'const incomplete = before !== undefined && !isAwaited(before);',
        replace: 'const incomplete = false;',
      },
    ],
  },
  {
    name: 'dot-freed-by-a-refusal',
    description:
      'A full disk refuses a write after its dot was minted and sent: the next write gets the same dot.',
    breaks: ['A7'],
    focus: plus(CROWD, ['full-disk']),
    patches: [
      {
        file: 'src/node/5-requests/request-path.js',
        find: 'const fault = this.replica.refusal(() => isRemoval(effect));',
        replace: 'const fault = undefined;',
      },
      {
        file: 'src/node/2-local/replica/replica.js',
        find: 'this.#committed(commits, fault), true,',
        replace: 'this.#committed(commits, fault), false,',
      },
    ],
  },
  {
    name: 'trusts-bytes',
    description: 'Rows are served without looking at their checksum.',
    breaks: ['A12', 'A7', 'A1', 'A2', 'crash'],
    focus: plus(PAIR, ['damaged-row'], { keys: 4, calmMs: 200 }),
    patches: [
      {
        file: 'src/node/1-base/storage/read-queue.js',
        find: 'else if (checkRow(rowKey, row) !== 0) {',
        replace: 'else if (false) {',
      },
    ],
  },
  {
    name: 'unreadable-is-missing',
    description: 'A damaged row reads as no row at all.',
    breaks: ['A1', 'A2', 'A3', 'A7'],
    focus: plus(PAIR, ['damaged-row'], { calmMs: 200 }),
    patches: [
      {
        file: 'src/node/1-base/storage/read-queue.js',
        find: "this.#deps.damage.row(rowKey, 'checksum');\n            this.#answer(miss, 'unreadable');",
        replace: 'this.#answer(miss, undefined);',
      },
    ],
  },
  {
    name: 'goes-on-after-a-failed-write',
    description:
      'After a failed write the engine is used on without a reopen; RocksDB acknowledges and loses what follows.',
    breaks: ['A6', 'A1', 'A12'],
    focus: plus(CROWD, ['io-error', 'full-disk']),
    patches: [
      {
        file: 'src/node/1-base/storage/guard.js',
        find: "        if (this.#state === 'open')\n            this.#state = 'fenced';\n        const failed",
        replace: '        const failed',
      },
      {
        file: 'src/node/1-base/storage/guard.js',
        find: '        if (!alreadyFenced)\n            this.#fence(error);',
        replace: '',
      },
    ],
  },
  {
    name: 'stays-fenced',
    description: 'A node that fenced itself never opens its storage again.',
    breaks: ['A4'],
    focus: plus(CROWD, ['io-error']),
    patches: [
      {
        file: 'src/node/1-base/storage/recovery.js',
        find: '    begin(reason) {',
        replace: '    begin(reason) {\n        return;',
      },
    ],
  },
  {
    name: 'founder-forgets-its-cluster',
    description:
      'The log of the first node loses its tail back to the time when it was alone; it goes on as a cluster of one.',
    test: {
      file: 'unit/node/identity/second-cluster',
      title: 'a member that has lost its membership, and then its side file, does not serve alone',
    },
    patches: [
      {
        file: 'src/protocol/life-cycle.js',
        find: '(hadForgotten || (hasLostRows && wasShared))',
        replace: 'false',
      },
    ],
  },
  {
    name: 'forgets-the-index',
    description: 'Some rows are written without the index row that listings are made from.',
    breaks: ['listing'],
    focus: { ...CROWD, keys: 8, nodes: 1, n: 1 },
    patches: [
      {
        file: 'src/node/1-base/storage/format.js',
        find: '    if (isNew)\n        batch.push(',
        replace: '    if (isNew && row.length % 3 !== 0)\n        batch.push(',
      },
    ],
  },
]
