/** Bugs in moving partitions to other owners while clients work. */
import { type Canary, CROWD, plus } from './canary.js'

/** Clients work without a pause while the cluster changes. */
const BUSY = { ...CROWD, keys: 8, writes: 200, thinkMs: 30, calmMs: 200, spanMs: 1_500 }

/** Hosts join and leave. With N=1 no other copy hides that an owner lacks a write. */
const MOVES = plus(BUSY, ['join-leave'], { nodes: 2, n: 1, changes: 2 })

/** One host dies permanently. With N=2 a read of one owner must see every write. */
const DEATHS = plus(BUSY, ['death', 'odd-quorums'], {
  n: 2,
  oddQuorums: 1,
  writes: 60,
  thinkMs: 60,
  spanMs: 6_000,
})

/** Writes reach the other owners late. */
const LATE = plus(MOVES, ['clog', 'slow-disk'])

/** The ring is split while hosts join and leave. */
const SPLITS = plus(MOVES, ['split'], { splits: 2, splitApart: false })

/** N changes. */
const ANOTHER_N = plus(BUSY, ['change-n'], { linkMs: 1 })

export const REBALANCE_CANARIES: readonly Canary[] = [
  {
    name: 'cores-count-as-machines',
    description: 'The second copy of a key goes to another process of the host that has the first.',
    patches: [
      {
        file: 'src/protocol/membership/table.js',
        find: '(number) => cores.owner(members[number], p, partitions)',
        replace:
          '(number, i) => i === 1 && cores.of(members[numbers[0]]).length > 1 ? cores.owner(members[numbers[0]], p + 1, partitions) : cores.owner(members[number], p, partitions)',
      },
    ],
    breaks: ['A9'],
    focus: plus(CROWD, ['cores'], { writes: 20, cores: 2 }),
  },
  {
    name: 'reads-new-owners-at-once',
    description: 'A new owner counts for reads as soon as the table says so, before it has the rows.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: LATE,
    patches: [
      {
        file: 'src/protocol/membership/ring.js',
        find: 'const owners = all[complete + 1];',
        replace: 'const owners = all[all.length - 1];',
      },
    ],
  },
  {
    name: 'hands-over-unseen',
    description: 'An old owner records that its rows are with the new ones, and has not looked.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: LATE,
    patches: [
      {
        file: 'src/protocol/transfer/partition-transfer.js',
        find: 'const isOpen = list.some((peer) => peer !== this.#self && this.#isOpen(partition, peer));',
        replace: 'const isOpen = false;',
      },
    ],
  },
  {
    name: 'drops-before-others-have-it',
    description: 'A former owner drops a row when one of the present owners has it.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: { ...MOVES, n: 2 },
    patches: [
      {
        file: 'src/node/4-upkeep/rebalance/cleanup.js',
        find: 'if (!ring.holders[p].includes(self))',
        replace: 'if (!ring.table.lists[p].includes(self))',
      },
      {
        file: 'src/protocol/transfer/hand-over.js',
        find: 'openHolders(entry).length === 0',
        replace: 'entry.covered.size > 0',
      },
      {
        file: 'src/protocol/transfer/row-transfer.js',
        find: 'if (holders.includes(this.#self))',
        replace: 'if (false)',
      },
      {
        file: 'src/protocol/transfer/row-transfer.js',
        find: 'if (this.#missing.size === 0)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'replacement-is-read-at-once',
    description:
      'Where a member was removed or replaced, whoever owns its partitions now counts for reads before it has the rows.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(DEATHS, ['slow-disk']),
    patches: [
      {
        file: 'src/protocol/membership/ring.js',
        find: 'const owners = all[complete + 1];',
        replace: 'const owners = all[pending.at(-1)?.gone.length > 0 ? all.length - 1 : complete + 1];',
      },
    ],
  },
  {
    name: 'replaced-node-goes-on',
    description:
      'A node that was removed or replaced comes back, hears of it, and goes on as if it were a member.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(CROWD, ['death', 'deletes', 'tombstone-gc'], {
      n: 2,
      keys: 8,
      clients: 3,
      writes: 60,
      thinkMs: 40,
      deletes: 0.5,
      blindness: 0.05,
      gcEveryMs: 100,
      gcAfterMs: 0,
      spanMs: 20_000,
    }),
    patches: [
      {
        file: 'src/node/3-cluster/membership/membership-service.js',
        find: 'if (removed(membership.state).includes(membership.self)) {',
        replace: 'if (false) {',
      },
    ],
  },
  {
    name: 'tallies-one-list',
    description: 'While a key moves, a write counts among those who are read, and need not be anywhere else.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(MOVES, ['reset'], { calmMs: 40, linkMs: 8, hintBytes: 0, thinkMs: 10, spanMs: 600 }),
    patches: [
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'this.#others = lists.map((owners)',
        replace: 'this.#others = [].map((owners)',
      },
    ],
  },
  {
    name: 'splits-forget-what-is-in-trees',
    description: 'A tree that is split leaves out the rows of its second part, and is taken for right.',
    breaks: ['A4', 'A14'],
    focus: plus(CROWD, ['split', 'anti-entropy'], { keys: 8 }),
    patches: [
      {
        file: 'src/protocol/anti-entropy/trees.js',
        find: 'for (const [part, child] of merkleSplit(tree, bits))',
        replace: 'for (const [part, child] of merkleSplit(tree, bits).filter(([one]) => one !== 1))',
      },
    ],
  },
  {
    name: 'tallies-new-owners-only',
    description:
      'While a key moves, a write counts among its new owners, and those who are read need not have it.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: LATE,
    patches: [
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'this.#others = lists.map((owners)',
        replace:
          'if (lists.length > 0) { this.#owners = lists[lists.length - 1]; this.#sum(); }\n        this.#others = [].map((owners)',
      },
    ],
  },
  {
    name: 'tallies-all-holders-once',
    description:
      'While a key moves, a write is acknowledged when W nodes hold it, whichever lists those are in.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: LATE,
    patches: [
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'return this.#required.every((list) => this.#isEnough(list) || this.#borrows(list, false));',
        replace: 'return this.#counted.length >= this.#needed;',
      },
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'this.#fallbacks === undefined && this.#others.length === 0',
        replace: 'this.#fallbacks === undefined',
      },
    ],
  },
  {
    name: 'tallies-by-one-n',
    description:
      'While N becomes another one, W is the quorum of the list that is read in all other lists too.',
    test: {
      file: 'unit/protocol/coordinator/quorum',
      title: 'while N changes, a write needs the quorum of each list',
    },
    patches: [
      {
        file: 'src/protocol/coordinator/quorum.js',
        find: 'needed: quorumOf(choice, owners.length) }));',
        replace: 'needed: this.#needed }));',
      },
    ],
  },
  {
    name: 'death-excuses-everybody',
    description: 'Where one of the old owners was removed or replaced, the others need not hand over either.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(DEATHS, ['slow-disk']),
    patches: [
      {
        file: 'src/protocol/membership/moves.js',
        find: '!candidate.gone.includes(node) &&',
        replace: 'candidate.gone.length === 0 &&',
      },
    ],
  },
  {
    name: 'children-do-not-inherit',
    description:
      'After a split the parts of partitions are settled with owners of other partitions, who do not have their rows.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: { ...SPLITS, nodes: 3 },
    patches: [
      {
        file: 'src/protocol/membership/moves.js',
        find: 'current: moves.current.flatMap((one) => Array.from({ length: parts }, () => one)),',
        replace:
          'current: Array.from({ length: partitions }, (_, p) => moves.current[p % moves.current.length]),',
      },
    ],
  },
  {
    name: 'handed-over-by-old-numbers',
    description:
      'What was handed over of a partition is said, after a split, of the partition that has its number now.',
    test: {
      file: 'unit/protocol/membership/split-moves',
      title: 'after a split, what was transferred of a partition holds for its parts and no others',
    },
    patches: [
      {
        file: 'src/protocol/membership/moves.js',
        find: 'const partsOf = (partition) => Array.from({ length: parts }, (_, part) => partition * parts + part);',
        replace: 'const partsOf = (partition) => [partition];',
      },
    ],
  },
  {
    name: 'forwards-a-number',
    description:
      'A quorum is forwarded as the number that it is under the shortest list in force, and counted as that in the longer ones.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(ANOTHER_N, ['slow-disk', 'slow-sync'], { nodes: 5, n: 3, copies: [1] }),
    patches: [
      {
        file: 'src/node/5-requests/forwarder.js',
        find: 'this.#forward(forwardBody(write),',
        replace:
          'const body = forwardBody(write); body.w ||= Math.floor(Math.min(...[placement.owners, ...(placement.others ?? [])].map(({ length }) => length)) / 2) + 1; this.#forward(body,',
      },
    ],
  },
  {
    name: 'full-owner-holds-up-a-join',
    description: 'A transfer waits for a full owner that stays.',
    test: {
      file: 'unit/node/rebalance/full-disks',
      title: 'a join relieves three full members that have each missed writes',
    },
    patches: [
      {
        file: 'src/protocol/transfer/partition-transfer.js',
        find: '!entry.full.has(peer)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'any-full-owner-is-passed-over',
    description: 'A partition moves without a full owner even where the quorum then misses a write.',
    test: {
      file: 'unit/node/rebalance/full-disks',
      title: 'N does not fall to a full owner that lacks a write',
    },
    patches: [
      {
        file: 'src/protocol/transfer/full-owners.js',
        find: 'const target =',
        replace: 'return true; const target =',
      },
    ],
  },
  {
    name: 'copying-fills-the-disk',
    description: 'A move copies until the receiver refuses all writes.',
    test: {
      file: 'unit/node/rebalance/full-disks',
      title: 'a forced leave pauses while clients can still write, says why, and goes on when there is room',
    },
    patches: [
      {
        file: 'src/node/4-upkeep/rebalance/room.js',
        find: 'spareBytes - keptBytes',
        replace: 'spareBytes',
      },
    ],
  },
  {
    name: 'late-cancel-is-not-noticed',
    description: 'Partitions wait for a member that had left before it heard of the cancel.',
    test: {
      file: 'unit/node/rebalance/full-disks',
      title: 'a cancel that the leaver hears of too late leaves nothing waiting for it',
    },
    patches: [
      {
        file: 'src/node/3-cluster/membership/changes.js',
        find: 'this.#removeLeaver();',
        replace: '',
      },
    ],
  },
  {
    name: 'join-ignores-where-rows-are',
    description: 'A node that joins during a stalled leave takes its share from everyone.',
    test: {
      file: 'unit/node/rebalance/full-disks',
      title: 'a node that joins during a stalled leave takes the partitions of the leaver',
    },
    patches: [
      {
        file: 'src/protocol/membership/redirect.js',
        find: 'if (origin === undefined)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'slow-rows-never-arrive',
    description: 'A row that takes longer than the timeout is asked for again and again.',
    test: {
      file: 'unit/node/rebalance/held-up',
      title: 'anti-entropy waits longer for rows that have timed out',
    },
    patches: [
      {
        file: 'src/node/6-features/anti-entropy/anti-entropy.js',
        find: '2 * answerMs',
        replace: 'answerMs',
      },
    ],
  },
  {
    name: 'cancel-moves-nothing-back',
    description: 'A cancelled leave gives the member its partitions back without their rows.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(LATE, ['cancelled-leaves']),
    patches: [
      {
        file: 'src/protocol/membership/redirect.js',
        find: 'const origin = originOfMove(state);',
        replace:
          "if (acts[0].kind === 'remove') return { ...plain, moves: undefined }; const origin = originOfMove(state);",
      },
    ],
  },
  {
    name: 'paused-copy-counts-as-done',
    description: 'A partition cuts over to a new owner that has no room for it.',
    breaks: ['A1', 'A2', 'A3', 'A4'],
    focus: plus(MOVES, ['small-disks']),
    patches: [
      {
        file: 'src/protocol/transfer/partition-transfer.js',
        find: 'of comparedOf(chunk, outcome)',
        replace: 'of chunk.partitions',
      },
    ],
  },
  {
    name: 'islands-stay-apart',
    description: 'A member that misses others does not dial the addresses that it was started with.',
    breaks: ['A4'],
    focus: plus(CROWD, ['islands'], { nodes: 4, writes: 20 }),
    patches: [
      {
        file: 'src/node/3-cluster/joining/seed-dialer.js',
        find: 'addresses.length === 0',
        replace: 'true',
      },
    ],
  },
  {
    name: 'answers-by-any-list',
    description:
      'A node answers requests also of those who count in other lists of owners than those in force.',
    test: {
      file: 'unit/node/cluster-races',
      title: 'a replica neither stores nor reads for a coordinator that goes by other owners',
    },
    patches: [
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: 'return sameDigest(ring, this.#deps.membership.ring.placementOf(rowKey).ring);',
        replace: 'return true;',
      },
      {
        file: 'src/node/5-requests/replica-handler.js',
        find: 'if (!sameDigest(ring, placement.ring)) {',
        replace: 'if (sameDigest(ring, NOTHING)) {',
      },
    ],
  },
]
