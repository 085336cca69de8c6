/** Bugs in hinted handoff. */
import { type Canary, CROWD, plus } from './canary.js'

const HINT_QUEUES = 'src/protocol/hints/hint-queues.js'
const HINTS = 'src/node/2-local/hints/hints.js'

/** Owners are often down, and there are spare nodes to act as fallbacks. */
const AWAY = plus(CROWD, ['sloppy', 'kill', 'partition-single'], {
  nodes: 5,
  keys: 4,
  thinkMs: 40,
  sloppiness: 1,
  hintBytes: 64 * 1024 * 1024,
})

export const HINT_CANARIES: readonly Canary[] = [
  {
    name: 'hint-misses-the-successor',
    description:
      'A hint reaches only an owner that has transferred its rows already, so reads after the cutover miss the write.',
    breaks: ['A8', 'claims'],
    focus: plus(AWAY, ['join-leave', 'reweight']),
    patches: [
      { file: 'src/protocol/hints/replay.js', find: 'placement.others === undefined', replace: 'true' },
    ],
  },
  {
    name: 'last-hint-need-not-fit',
    description: 'A hint of any size is accepted while the others are within the capacity.',
    breaks: ['A11'],
    focus: { ...AWAY, hintBytes: 3_000 },
    patches: [{ file: HINTS, find: ' + bytes > capBytes', replace: ' > capBytes' }],
  },
  {
    name: 'compaction-overfills-hints',
    description: 'Compaction merges the present values into all hints, whatever their capacity is.',
    breaks: ['A11'],
    focus: plus(AWAY, ['compact', 'large-values'], { hintBytes: 3_000 }),
    patches: [{ file: 'src/node/6-features/space/old-values.js', find: 'growth > 0', replace: 'false' }],
  },
  {
    name: 'hints-in-flight-take-no-room',
    description: 'Only committed hints count towards the capacity, so those that arrive together exceed it.',
    test: {
      file: 'unit/node/hints/hints',
      title: 'hints that are not committed yet count towards the cap',
    },
    patches: [{ file: HINTS, find: ' + this.#accepted.reservedBytes', replace: '' }],
  },
  {
    name: 'changed-document-takes-no-room',
    description: 'A fallback that changes a document stores the result, whatever its capacity for hints is.',
    test: {
      file: 'unit/node/hints/hints',
      title: 'a write that is derived from its row counts towards the cap with the size of its result',
    },
    patches: [
      {
        file: HINTS,
        find: 'this.#reserve(operation, bytes)',
        replace: 'undefined',
      },
    ],
  },
  {
    name: 'hint-dropped-before-its-acknowledgement',
    description:
      'A hint is removed when it has been sent, not when its target has answered that it holds it.',
    breaks: ['A8', 'A1'],
    focus: AWAY,
    patches: [
      {
        file: 'src/protocol/hints/replay.js',
        find: "case 'held':\n                this.#kept = { object, number };\n                this.#send(nowMs, out);",
        replace:
          "case 'held':\n                this.#kept = { object, number };\n                this.#send(nowMs, out);\n                this.#release('replayed', out);",
      },
    ],
  },
  {
    name: 'hint-evicted-for-room',
    description:
      'Where there is no room for a new hint, an old one goes, though a write was acknowledged on it.',
    breaks: ['A8', 'A1'],
    focus: { ...AWAY, hintBytes: 3_000 },
    patches: [
      {
        file: HINTS,
        find: "isOver ? 'full' :",
        replace: 'isOver ? this.evict() :',
      },
      {
        file: HINTS,
        find: '    submit(rowKey, operation) {',
        replace:
          "    evict() {\n        const [target] = this.count.targets;\n        this.scan(target, undefined, ([hint]) => {\n            if (hint !== undefined) this.read(hint.rowKey, (record) => this.submit(hint.rowKey, { kind: 'release', conversation: 0, target, number: record?.number ?? 0 }));\n        });\n    }\n    submit(rowKey, operation) {",
      },
    ],
  },
  {
    name: 'fallback-counts-twice',
    description: 'A fallback for two owners makes two copies of one.',
    breaks: ['A6', 'A1'],
    focus: plus(AWAY, ['partition-halves']),
    patches: [
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'return counted;\n    }\n    get open',
        replace: 'return 2 * counted;\n    }\n    get open',
      },
    ],
  },
  {
    name: 'fallback-acks-early',
    description: 'A fallback says "kept" when it has the object in memory.',
    breaks: ['A6', 'A1'],
    focus: plus(AWAY, ['slow-disk']),
    patches: [
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: '        else\n            hints.submit(rowKey, {',
        replace:
          '        else\n            this.#replyWritten(from, id, 0, NOTHING);\n        if (fault === undefined)\n            hints.submit(rowKey, {',
      },
    ],
  },
  {
    name: 'release-forgets-the-newer',
    description: 'The answer to a hint removes it, although something newer was added to it meanwhile.',
    breaks: ['A8', 'A1'],
    focus: plus(CROWD, ['sloppy', 'partition-bridge', 'slow-disk'], {
      nodes: 4,
      keys: 2,
      sloppiness: 1,
      hintBytes: 64 * 1024 * 1024,
      writes: 200,
      thinkMs: 40,
    }),
    patches: [
      { file: HINT_QUEUES, find: 'if (isNamed && record.number !== number) {', replace: 'if (false) {' },
    ],
  },
  {
    name: 'fallback-drops-what-it-read',
    description:
      'A fallback treats what it has read before a change as a spare hint, and begins the document anew.',
    test: {
      file: 'unit/node/requests/unreached-owners',
      title: 'a fallback that is short of room for hints still changes the document that it has read',
    },
    patches: [
      {
        file: 'src/node/2-local/hints/hint-effects.js',
        find: 'hints.submit(rowKey, basis);',
        replace: "this.store({ kind: 'merge', conversation: 0, rowKey, object: base }, targets);",
      },
    ],
  },
  {
    name: 'hints-replayed-during-their-count',
    description: 'Each delivery starts the count of a restarted node again, so its hints trickle out.',
    test: {
      file: 'unit/node/hints/hint-replay',
      title: 'HintReplay delivers nothing while the hints are counted',
    },
    patches: [
      { file: 'src/node/2-local/hints/hint-replay.js', find: 'deps.replica.hints.mayReplay &&', replace: '' },
    ],
  },
  {
    name: 'hints-forgotten-at-a-start',
    description: 'Hints that are found on the disk at a start are never replayed.',
    breaks: ['A8'],
    focus: AWAY,
    patches: [{ file: HINTS, find: 'const operations = visit(page);', replace: 'const operations = [];' }],
  },
]
