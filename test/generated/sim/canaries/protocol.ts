/** Bugs in coordinators, key queues, merges and the rest of the request path. */
import { type Canary, CROWD, plus } from './canary.js'

const COORDINATOR = 'src/protocol/coordinator'
const KERNEL_IMPORT = "withExtensionsOf, } from '../../kernel/index.js';"
const BUGS_IMPORT = `${KERNEL_IMPORT} import { isLater, withoutLastSibling } from '../../../test/generated/sim/canary-bugs.js';`

/** Replicas miss writes, and no hint makes up for that. */
const BEHIND = plus(CROWD, ['partition-single', 'reset'], { keys: 8, thinkMs: 40, hintBytes: 0 })

/** Clients send their puts again until they are acknowledged, while nodes die and are cut off. */
const RETRIES = plus(CROWD, ['retries', 'kill', 'partition-halves', 'reset'], {
  nodes: 4,
  keys: 3,
  clients: 3,
  insists: 0.9,
})

/** Puts that a proxy repeats, and puts that replace all versions. */
const PUTS = plus(CROWD, ['repeats', 'set'], { keys: 2, blindness: 0.5, repeats: 0.6, replaces: 0.7 })

export const PROTOCOL_CANARIES: readonly Canary[] = [
  {
    name: 'counts-one-node-twice',
    description: 'Two answers of one node make a quorum of two.',
    breaks: ['A6', 'A1'],
    focus: plus(CROWD, ['slow-disk']),
    patches: [
      {
        file: `${COORDINATOR}/quorum.js`,
        find: 'this.#got++',
        replace: 'this.#got += 2',
      },
    ],
  },
  {
    name: 'acks-at-one-less',
    description: 'The coordinator answers one copy too early.',
    breaks: ['A6'],
    focus: plus(CROWD, ['slow-disk']),
    patches: [
      {
        file: `${COORDINATOR}/write.js`,
        find: 'new QuorumTally(placement.owners, needed, sloppy)',
        replace: 'new QuorumTally(placement.owners, Math.max(1, needed - 1), sloppy)',
      },
    ],
  },
  {
    name: 'reads-at-one-less',
    description: 'A read is answered from one replica fewer than it must hear: quorums no longer meet.',
    breaks: ['A1', 'A2', 'A3'],
    focus: BEHIND,
    patches: [
      {
        file: `${COORDINATOR}/read.js`,
        find: 'new QuorumTally(placement.owners, request.needed, request.sloppy)',
        replace: 'new QuorumTally(placement.owners, Math.max(1, request.needed - 1), request.sloppy)',
      },
    ],
  },
  {
    name: 'replica-acks-early',
    description: 'A replica says "written" when it has the object in memory.',
    breaks: ['A6'],
    focus: plus(CROWD, ['slow-disk']),
    patches: [
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: 'this.#deps.replica.submit(rowKey, merge);',
        replace:
          'if (id !== 0)\n            this.#replyWritten(from, id, 0, NOTHING);\n        this.#deps.replica.submit(rowKey, merge);',
      },
    ],
  },
  {
    name: 'gathered-write-acked',
    description: 'A spare owner says "written" while it still waits for a sync to share.',
    breaks: ['A6'],
    focus: plus(CROWD, ['spare-owners', 'slow-disk'], {
      clients: 2,
      thinkMs: 1,
      linkMs: 0.2,
      steadyMs: 0,
      writes: 200,
    }),
    patches: [
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: 'if (!mayWait || !this.gathered.hold(from, message))',
        replace:
          'if (mayWait) this.#replyWritten(from, message.id, 0, NOTHING);\n        if (!mayWait || !this.gathered.hold(from, message))',
      },
    ],
  },
  {
    name: 'shows-pending-rows',
    description: 'A read shows what is not on the disk yet; the crash after it takes it back.',
    breaks: ['A6', 'A12'],
    focus: plus(CROWD, ['odd-quorums', 'slow-disk', 'power-cut']),
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: '    submit(rowKey, operation, cached, out) {',
        replace:
          "    pending(rowKey) { return this.queues.get(rowKey, rowKey.toString('latin1'))?.row }\n    submit(rowKey, operation, cached, out) {",
      },
      {
        file: 'src/node/2-local/replica/replica.js',
        find: 'readOwn(rowKey, done, isWanted, lane) {\n        const cached = this.#guard.readCached(rowKey);',
        replace:
          'readOwn(rowKey, done, isWanted, lane) {\n        const cached = this.#queues.pending(rowKey) ?? this.#guard.readCached(rowKey);',
      },
    ],
  },
  {
    name: 'last-writer-wins',
    description:
      'Replicas keep the version with the latest wall clock (Riak with allow_mult off lost 30 to 70 % so).',
    breaks: ['A1', 'A2', 'A12'],
    focus: CROWD,
    patches: [
      { file: 'src/protocol/replica/key-queues.js', find: KERNEL_IMPORT, replace: BUGS_IMPORT },
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const length = mergeRow(row, incoming, queue.unreadable, buffer);',
        replace:
          'const length = isLater(incoming, row) ? mergeRow(NOTHING, incoming, queue.unreadable, buffer) : 0;',
      },
    ],
  },
  {
    name: 'merge-drops-a-sibling',
    description: 'The merge of two replicas forgets one of several siblings.',
    breaks: ['A1', 'A2'],
    focus: CROWD,
    patches: [
      { file: 'src/protocol/replica/key-queues.js', find: KERNEL_IMPORT, replace: BUGS_IMPORT },
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const length = mergeRow(row, incoming, queue.unreadable, buffer);',
        replace:
          'const merged = mergeRow(row, incoming, queue.unreadable, buffer); const length = merged > 0 ? withoutLastSibling(buffer, merged) : merged;',
      },
    ],
  },
  {
    name: 'repair-overwrites',
    description: 'Read repair puts the object in place of what the replica holds instead of merging it.',
    breaks: ['A1', 'A2', 'A12'],
    focus: BEHIND,
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const length = mergeRow(row, incoming, queue.unreadable, buffer);',
        replace:
          "const length = mergeRow(operation.peer !== '' && operation.messageId === 0 ? NOTHING : row, incoming, queue.unreadable, buffer);",
      },
    ],
  },
  {
    name: 'read-forgets-all-but-the-last',
    description: 'A read shows the last answer that it heard instead of the merge of all.',
    breaks: ['A1', 'A2', 'A3'],
    focus: plus(BEHIND, ['slow-disk'], { calmMs: 200 }),
    patches: [
      {
        file: `${COORDINATOR}/read.js`,
        find: 'const merged = joinObjects(this.#merged, object);',
        replace: 'const merged = undefined; this.#merged = object;',
      },
    ],
  },
  {
    name: 'skeletons-count',
    description:
      'A replica of which only clock and dots are known counts for a read, as if its values were in what is merged.',
    breaks: ['A1', 'A2', 'A3'],
    focus: plus(BEHIND, ['large-values']),
    patches: [
      {
        file: `${COORDINATOR}/read.js`,
        find: 'if (relation === RELATION.SECOND_NEWER || relation === RELATION.CONCURRENT)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'no-read-repair',
    description: 'Replicas that are behind stay behind.',
    breaks: ['A4'],
    focus: BEHIND,
    patches: [
      {
        file: `${COORDINATOR}/read.js`,
        find: 'if (!this.#agreed && this.#merged !== undefined)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'delete-covers-nothing',
    description: 'A tombstone that does not say what it deletes.',
    breaks: ['A3'],
    focus: plus(CROWD, ['deletes']),
    patches: [
      {
        file: `${COORDINATOR}/read-then-write.js`,
        find: 'seen = context ?? readContext(object)',
        replace: 'seen = new Uint8Array(0)',
      },
    ],
  },
  {
    name: 'delete-trusts-one-tombstone',
    description:
      'Where nothing live is seen, a delete answers at once; but the one tombstone that it saw may die with its node.',
    breaks: ['A3', 'A1', 'A6'],
    focus: plus(CROWD, ['deletes', 'retries', 'slow-disk'], {
      retries: 0.8,
      insists: 0,
      clients: 2,
      writes: 60,
      deletes: 0.6,
      blindness: 0.05,
      calmMs: 200,
      spanMs: 2_000,
    }),
    patches: [
      {
        file: `${COORDINATOR}/read-then-write.js`,
        find: 'if (!removes || isApplied)',
        replace: 'if (!removes || isApplied) return undefined; else if (false)',
      },
    ],
  },
  {
    name: 'replacing-puts-replace-nothing',
    description: 'A put that is to replace what is there reads it, and forgets to say so.',
    breaks: ['A2'],
    focus: PUTS,
    patches: [
      {
        file: `${COORDINATOR}/read-then-write.js`,
        find: 'context: readContext(object) })',
        replace: 'context: NOTHING })',
      },
    ],
  },
  {
    name: 'repeats-pile-up',
    description:
      'A blind put is taken for one that has seen something, so what comes again unasked stands beside itself.',
    breaks: ['A2'],
    focus: PUTS,
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const { write, context, dot, extensions } =',
        replace:
          'const context = planned.context.length > 0 ? planned.context : Uint8Array.from([1, 1, ...Array(14).fill(9), 1, 0]); const { write, dot, extensions } =',
      },
    ],
  },
  {
    name: 'copies-stay',
    description:
      'Versions say nothing of what their writers had seen: the attempt that nobody heard of stands beside what was written after the other one.',
    breaks: ['A2', 'A3'],
    focus: RETRIES,
    patches: [
      {
        file: 'src/node/2-local/replica/prunable-fingerprints.js',
        find: 'return { beforeMs, table: this.#table };',
        replace: 'return undefined;',
      },
    ],
  },
  {
    name: 'context-names-the-unseen',
    description:
      'The answer to a put names all operations that are there, also those that its writer has not seen: the next put takes them along.',
    breaks: ['A1', 'A2'],
    focus: RETRIES,
    patches: [
      {
        file: 'src/kernel/object.js',
        find: '...fingerprintsOf(own, given)',
        replace: '...fingerprintsOf(readContext(object))',
      },
    ],
  },
  {
    name: 'context-forgets-given-names',
    description:
      'The answer to a put lacks the fingerprint of a value that its client had seen and another had replaced: a second copy of that value stays.',
    test: {
      file: 'unit/kernel/kernel-face',
      title:
        "a write's context keeps the fingerprints of its given context, also of what others have replaced",
    },
    patches: [
      {
        file: 'src/kernel/object.js',
        find: '...fingerprintsOf(own, given)',
        replace: '...fingerprintsOf(own)',
      },
    ],
  },
  {
    name: 'context-covers-the-unseen',
    description:
      'The answer to a put covers all that its coordinator holds: with a version vector for a context, as in the paper.',
    breaks: ['A1', 'A2'],
    focus: CROWD,
    patches: [
      {
        file: `${COORDINATOR}/write-outcomes.js`,
        find: 'if (actor !== undefined && siblingCount(object) === 1)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'forwards-twice',
    description: 'A forwarded write whose connection broke is given to a second coordinator.',
    breaks: ['A7'],
    focus: plus(CROWD, ['reset'], { nodes: 5, n: 2, linkMs: 8, calmMs: 50 }),
    patches: [
      {
        file: `${COORDINATOR}/forward.js`,
        find: 'if (this.#isWriteSent)\n',
        replace: 'if (false)\n',
      },
    ],
  },
  {
    name: 'forgets-deadlines',
    description: 'A request that cannot be finished is never answered.',
    breaks: ['A5'],
    // A member that fails is soon suspected, which ends a request too. Slow links keep it open.
    focus: plus(CROWD, ['clog'], { isSmall: true, nodes: 4, linkMs: 600, clogsAll: true, spanMs: 12_000 }),
    patches: [
      {
        file: 'src/node/2-local/peers/conversations.js',
        find: 'nowMs >= machine.deadlineMs)',
        replace: 'false)',
      },
    ],
  },
  {
    name: 'leaks-timers',
    description: 'Every tick leaves a timer behind.',
    breaks: ['A11'],
    focus: CROWD,
    patches: [
      {
        file: 'src/node/7-assembly/running.js',
        find: 'this.#cancelTick = this.#ports.scheduler.after(',
        replace:
          'this.#ports.scheduler.after(3_600_000, () => {});\n        this.#cancelTick = this.#ports.scheduler.after(',
      },
    ],
  },
  {
    name: 'takes-damaged-pieces',
    description: 'What arrives is taken as it is: the checksum of a piece is not looked at.',
    breaks: ['crash', 'A12', 'A1', 'A2', 'A4', 'A7'],
    focus: plus(CROWD, ['damaged-frames']),
    patches: [
      {
        file: 'src/wire/frame.js',
        find: 'if (readU32(piece, 0) !== this.#checksum(piece.subarray(4)))',
        replace: 'if (false)',
      },
    ],
  },
]
