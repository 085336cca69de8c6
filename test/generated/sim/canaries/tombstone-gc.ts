/** Bugs in tombstone GC and version-vector pruning. */
import { type Canary, CROWD, plus } from './canary.js'

const TOMBSTONE_GC = 'src/node/4-upkeep/tombstone-gc/tombstone-gc.js'
const ANSWERS = 'src/node/4-upkeep/tombstone-gc/gc-responder.js'
const MEMBERS = 'const members = this.#membersWithout(without ?? []);'

/** Many deletes, keys that go idle now and then, and quick tombstone GC. */
const TOMBSTONES = plus(CROWD, ['deletes', 'tombstone-gc', 'anti-entropy'], {
  keys: 8,
  thinkMs: 40,
  deletes: 0.6,
  blindness: 0.3,
  exchangeEveryMs: 500,
  gcEveryMs: 100,
  gcAfterMs: 0,
})

/** Adds an owner that is down. */
const ABSENT = plus(TOMBSTONES, ['kill', 'partition-single'])

export const TOMBSTONE_GC_CANARIES: readonly Canary[] = [
  {
    name: 'reaps-with-an-owner-away',
    description:
      'Tombstones go when those who can be asked agree; an absent member brings back what it holds (a grace period, as in Cassandra).',
    breaks: ['A3', 'A1', 'A2'],
    focus: ABSENT,
    patches: [
      {
        file: TOMBSTONE_GC,
        find: 'this.#stoppedBy = this.leftOut ?? this.#absent();',
        replace: 'this.#stoppedBy = [];',
      },
      {
        file: TOMBSTONE_GC,
        find: MEMBERS,
        replace:
          'const members = presentMembers(membership.state).map((member) => member.id).filter((id) => id === membership.self || this.#deps.peers.isUp(id));',
      },
      {
        file: TOMBSTONE_GC,
        find: 'this.#membersWithout([membership.self, ...flushing.without])',
        replace: 'this.#membersWithout([membership.self]).filter((id) => this.#deps.peers.isUp(id))',
      },
    ],
  },
  {
    name: 'reaps-without-asking-those-who-stand-in',
    description:
      'Only the owners are asked; a hint that another member keeps brings the value back (riak_kv#1094).',
    breaks: ['A3', 'A1', 'A2'],
    focus: plus(TOMBSTONES, ['sloppy', 'reset', 'late-reads'], {
      without: ['anti-entropy'],
      exchangeEveryMs: 0,
      nodes: 4,
      n: 2,
      sloppiness: 1,
      hintBytes: 64 * 1024 * 1024,
      calmMs: 100,
      spanMs: 2_000,
      writes: 150,
    }),
    patches: [
      {
        file: TOMBSTONE_GC,
        find: MEMBERS,
        replace: 'const members = [...new Set(keys.flatMap((key) => key.owners))];',
      },
    ],
  },
  {
    name: 'lets-go-without-comparing',
    description: 'A row is collected although it was written since it was agreed upon.',
    breaks: ['A1', 'A3', 'A6'],
    focus: plus(TOMBSTONES, ['slow-disk'], { thinkMs: 150, linkMs: 8 }),
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'if (Buffer.compare(this.#digest, operation.digest) === 0)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'doomstone',
    description:
      'A key that is made anew counts from one again, under an actor that it had before: what covered the old value covers the new one (riak_kv#1094).',
    breaks: ['A7', 'A1', 'A12'],
    focus: TOMBSTONES,
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const code = applyWrite(row, this.#actors.next,',
        replace:
          'this.first ??= new Map();\n        const code = applyWrite(row, this.first.get(queue.rowKey.join()) ?? this.#actors.next,',
      },
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'this.#actors.used(actor);',
        replace:
          'this.#actors.used(actor);\n            this.first.set(queue.rowKey.join(), Buffer.from(actor));',
      },
    ],
  },
  {
    name: 'repair-gives-it-back',
    description: 'A replica takes a tombstone that it has just collected back from one that has not yet.',
    breaks: ['reaping'],
    focus: plus(TOMBSTONES, ['clog', 'slow-disk'], { linkMs: 8 }),
    patches: [
      {
        file: 'src/protocol/tombstone-gc/watch-list.js',
        find: 'isCollected(rowKey, object) {',
        replace: 'isCollected(rowKey, object) {\n        if (rowKey) return false;',
      },
    ],
  },
  {
    name: 'vouches-without-a-flush',
    description: 'A member confirms a key while what it had sent of it before is still on its way.',
    test: {
      file: 'unit/node/tombstone-gc/gc-responder',
      title: 'a member answers only after its pending reads are sent and all its messages have arrived',
    },
    patches: [
      {
        file: ANSWERS,
        find: 'this.#deps.flush(without, (complete) => {',
        replace: '((done) => done(true))((complete) => {',
      },
    ],
  },
  {
    name: 'prunes-clocks',
    description:
      'A coordinator prunes what its clock says of actors of whom it holds nothing, without asking anybody (the paper truncates at ten; riak_core#613).',
    breaks: ['A3', 'A2', 'A1', 'A12'],
    focus: CROWD,
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const minted = memory.fit(queue.rowKey, buffer, Math.max(0, code));',
        replace:
          'const whole = memory.fit(queue.rowKey, buffer, Math.max(0, code));\n        const minted = code > 0 ? whole.subarray(0, pruneRow(Buffer.from(whole), whole)) : whole;',
      },
    ],
  },
  {
    name: 'never-sheds',
    description: 'Entries of actors that are gone for ever stay in every clock.',
    breaks: ['A11'],
    focus: plus(CROWD, ['tombstone-gc', 'anti-entropy'], {
      keys: 8,
      clients: 1,
      blindness: 0,
      unusedEntries: 0,
    }),
    patches: [
      {
        file: 'src/node/2-local/replica/tombstones.js',
        find: "return unusedEntries(object) > this.#unusedEntries ? 'prunable' : undefined;",
        replace: 'return undefined;',
      },
    ],
  },
  {
    name: 'tombstone-index-rests-after-waiting',
    description: 'After an absence of a member, tombstones wait in the index for as long again.',
    test: {
      file: 'unit/node/replica/indexes',
      title: 'TombstoneIndex rests for as long as a pass has worked, not as long as it has waited',
    },
    patches: [
      { file: 'src/node/2-local/replica/tombstone-index.js', find: 'pages * PAGE_MS', replace: 'Infinity' },
    ],
  },
  {
    name: 'sheds-and-counts-on',
    description:
      'A replica that has pruned the entry of its own actor begins to count again from one, under the same actor.',
    breaks: ['A7'],
    focus: { ...TOMBSTONES, deletes: 0.1, unusedEntries: 0 },
    patches: [
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const length = pruneRow(row, buffer);',
        replace:
          '(this.shedding ??= new Map()).set(queue.rowKey.join(), rowActor(row));\n        const length = pruneRow(row, buffer);',
      },
      {
        file: 'src/protocol/replica/key-queues.js',
        find: 'const code = applyWrite(row, this.#actors.next,',
        replace: 'const code = applyWrite(row, this.shedding?.get(queue.rowKey.join()) ?? this.#actors.next,',
      },
    ],
  },
]
