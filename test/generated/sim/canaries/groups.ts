/** Bugs of grouped buckets, and of the quorums of scans. */
import { type Canary, CROWD, type Patch, plus } from './canary.js'

const SCOPE = 'src/protocol/membership/scope.js'
const CUTOVERS = 'src/protocol/membership/cutovers.js'
const FIRST_USE = 'unit/node/groups/first-use'
const GROUPS = 'unit/node/groups/groups'
const QUORUMS = 'unit/node/listing/scan-quorums'
const COUNTS = 'an owner counts for a moving partition only in a list that has all acknowledged writes'

/** With one copy, no other owner hides that the wrong one was asked. */
const GROUPED = plus(CROWD, ['groups'], { n: 1, clients: 1, writes: 10, thinkMs: 400, watchers: 6 })

function tested(name: string, description: string, file: string, title: string, patch: Patch): Canary {
  return { name, description, test: { file, title }, patches: [patch] }
}

export const GROUP_CANARIES: readonly Canary[] = [
  {
    name: 'range-in-group-of-its-start',
    description: 'A listing asks only the owners of the group in which it starts, wherever it ends.',
    patches: [{ file: 'src/common/groups.js', find: 'end?.[at] === byte', replace: 'true' }],
    breaks: ['listing'],
    focus: { ...GROUPED, isSmall: true },
  },
  {
    name: 'group-watch-stays-with-old-owners',
    description: 'A watch within a group keeps its subscriptions when the group moves.',
    patches: [
      {
        file: 'src/node/6-features/watch/topic.js',
        find: 'this.scope = scopeOf(membership, this.range);',
        replace: 'if (!wasInGroup) this.scope = scopeOf(membership, this.range);',
      },
    ],
    breaks: ['watch'],
    focus: plus(GROUPED, ['cores', 'reweight']),
  },
  {
    name: 'group-ignores-split',
    description: "After a split, a listing asks the owners of the group's former partition number.",
    patches: [
      {
        file: SCOPE,
        find: 'ring.partitionOf(makeRowKey(range.bucket, group))',
        replace:
          'ring.partitionOf(makeRowKey(range.bucket, group)) >> Math.log2(ring.partitions / membership.state.birth.partitions)',
      },
    ],
    breaks: ['listing'],
    focus: plus(GROUPED, ['split']),
  },
  tested(
    'group-asks-every-member',
    'A page within a group fails when members that have none of it are down.',
    GROUPS,
    'pages and watches within a group need only a majority of its owners',
    { file: SCOPE, find: 'groupOfRange(range)', replace: 'undefined' },
  ),
  tested(
    'group-cursor-ignores-moves',
    'A watch misses what was deleted while its group was with other owners.',
    GROUPS,
    "a group's watch restarts if the group has moved away and back, and not if others have",
    { file: 'src/protocol/watch/cursor.js', find: 'ring.levelOfLastMove(partition)', replace: '0' },
  ),
  tested(
    'groups-forget-earlier-release',
    'After an upgrade, groups begin although a member has not looked for old buckets.',
    FIRST_USE,
    'the first grouped write of an upgraded cluster needs every member, since any may have old rows',
    { file: 'src/protocol/membership/membership.js', find: 'withEarlierRelease(merged)', replace: 'merged' },
  ),
  tested(
    'groups-overlook-hints',
    'A bucket is grouped although a hint of an earlier release has a key of it.',
    FIRST_USE,
    'an old bucket is found if only a hint has it',
    { file: 'src/node/3-cluster/groups/find-buckets.js', find: 'inHints(FIRST);', replace: 'inRows(FIRST);' },
  ),
  tested(
    'exchange-never-ends-group',
    'Every exchange runs out of time in a large group, so its last keys are never repaired.',
    'unit/node/groups/large-groups',
    'anti-entropy reaches the end of a group that takes longer than an exchange may',
    { file: 'src/protocol/anti-entropy/exchange.js', find: ' + this.#withinRangesMs', replace: '' },
  ),
  tested(
    'scan-needs-whole-ring',
    'Members refuse pages while they have heard of different cutovers.',
    QUORUMS,
    'pages and watches go on while members have heard of different cutovers',
    { file: CUTOVERS, find: 'return ring.table.members.length > 0 ?', replace: 'return false ?' },
  ),
  tested('scan-counts-former-owners', 'A page rests on old owners that have all cut over.', QUORUMS, COUNTS, {
    file: CUTOVERS,
    find: ' && owners.some(isNotAhead)',
    replace: '',
  }),
  tested(
    'scan-counts-dropped-partition',
    'A page rests on an owner that gave the partition up during its scan.',
    QUORUMS,
    COUNTS,
    { file: CUTOVERS, find: '!ended.holders', replace: '!began.holders' },
  ),
  tested(
    'scan-ignores-r-of-bucket',
    'A listing misses a write with w=one, although its bucket has r=all.',
    QUORUMS,
    "listings, clear and the first state of a watch wait for a bucket's r above a majority",
    { file: SCOPE, find: 'quorumOf(r, n) > quorum(n)', replace: 'false' },
  ),
]
