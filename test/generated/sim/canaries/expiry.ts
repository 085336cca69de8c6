/** Bugs in expiry and touch. */
import type { ConfigOverrides } from '../swarm.js'
import { type Canary, CROWD, type Patch, plus } from './canary.js'

/** Sessions on three nodes that often miss a touch. */
const SESSIONS = plus(CROWD, ['expiry', 'tombstone-gc', 'partition-single', 'reset'], {
  clients: 0,
  writes: 0,
  calmMs: 1_000,
  spanMs: 8_000,
  gcEveryMs: 100,
  exchangeEveryMs: 10_000,
  hintBytes: 0,
})

const skewed = (clocksApartMs: number): ConfigOverrides => ({
  with: ['clock-skew'],
  ownClocks: true,
  clocksApartMs,
})

/** Five nodes, of which one stays away. */
const ABSENCE: ConfigOverrides = {
  with: ['absence'],
  nodes: 5,
  absence: 'dead',
  hintBytes: 64 * 1024 * 1024,
  exchangeEveryMs: 2_000,
}

function canary(
  name: string,
  description: string,
  patches: readonly Patch[],
  focus: ConfigOverrides = {},
): Canary {
  return {
    name,
    description,
    breaks: ['expiry', 'A3'],
    focus: { ...SESSIONS, ...focus },
    patches,
  }
}

export const EXPIRY_CANARIES: readonly Canary[] = [
  canary(
    'update-takes-touch-back',
    'A touch of a plain value leaves no record, so an update that has not read it replaces it.',
    [{ file: 'src/protocol/replica/lineage.js', find: 'if (lineages.length === 0)', replace: 'if (true)' }],
    { with: ['updates'] },
  ),
  canary(
    'touch-raises-own-row-only',
    'A touch raises what its coordinator holds, without reading a quorum.',
    [
      {
        file: 'src/node/5-requests/write-runner.js',
        find: 'new TouchMachine(write, plan, this.#firstRead(write, plan, true))',
        replace:
          'new TouchMachine(write, plan, { ...this.#firstRead(write, plan, true), r: 1, readChoice: 1 })',
      },
    ],
  ),
  canary(
    'owner-expires-alone',
    'An owner removes what has ended in its own row, and asks no other member.',
    [
      {
        file: 'src/protocol/tombstone-gc/round.js',
        find: 'this.task = task;',
        replace: 'this.task = task.keys[0].expiry ? { ...task, members: [task.self] } : task;',
      },
    ],
    skewed(2_000),
  ),
  canary(
    'metadata-without-ends',
    'Object metadata leaves ends out, so a read takes a touched replica for an equal one.',
    [
      {
        file: 'src/kernel/object.js',
        find: 'const length = objectMetadata(object, metadata);',
        replace: `const blurred = Buffer.from(object);
        for (const { operation, expiryMs } of decodeObject(blurred).siblings)
          if (expiryMs) blurred.writeUIntBE(1, operation.byteOffset - blurred.byteOffset + operation.length, 6);
        const length = objectMetadata(blurred, metadata);`,
      },
    ],
  ),
  canary(
    'expires-by-one-clock',
    'Members take the word of the proposer that an end is past.',
    [
      {
        file: 'src/node/4-upkeep/tombstone-gc/gc-responder.js',
        find: 'expiry.expiryMs > pastMs',
        replace: 'false',
      },
    ],
    skewed(3_600_000),
  ),
  canary('expiry-index-never-rewinds', 'A key that was busy when its turn came stays on the disks.', [
    { file: 'src/node/2-local/replica/expiry-index.js', find: 'this.#rewindsLeft === 0', replace: 'true' },
  ]),
  canary(
    'expiry-waits-for-all',
    'Expired values stay on all disks while one member is away.',
    [{ file: 'src/protocol/tombstone-gc/attendance.js', find: 'hostsOf(ids) === 1', replace: 'false' }],
    ABSENCE,
  ),
  {
    name: 'expiry-leaves-out-the-only-copy',
    description: 'With N = 1, expired values are removed without the member that holds a touch as a hint.',
    test: {
      file: 'unit/node/listing/listing-cluster',
      title: 'with one copy, expired values wait for a member that may hold the only touch',
    },
    patches: [
      { file: 'src/protocol/tombstone-gc/attendance.js', find: 'owners.length === 1', replace: 'false' },
    ],
  },
  {
    name: 'expiry-leaves-out-two',
    description: 'Expired values are removed without two members, which may be all that hold a touch.',
    test: {
      file: 'unit/node/listing/listing-cluster',
      title: 'expired values wait for a zone at first, and then leave the disks without it',
    },
    patches: [
      {
        file: 'src/protocol/tombstone-gc/attendance.js',
        find: 'hostsOf(ids) === 1',
        replace: 'hostsOf(ids) <= 2',
      },
    ],
  },
  canary(
    'hints-keep-expired-values',
    'Expired values leave the rows and stay in the hints, which fill the member that returns.',
    [
      {
        file: 'src/node/4-upkeep/tombstone-gc/gc-responder.js',
        find: 'replica.hints.count.hints > 0',
        replace: 'false',
      },
    ],
    ABSENCE,
  ),
  {
    name: 'expiry-waits-for-cleanup',
    description: 'Expired values stay on all disks while a former owner waits for a dead owner.',
    test: {
      file: 'unit/node/tombstone-gc/former-owners',
      title: 'expired values leave all disks while cleanup waits for a dead owner',
    },
    patches: [
      {
        file: 'src/node/4-upkeep/tombstone-gc/gc-responder.js',
        find: '=== 0 : hintAgrees(object, key)',
        replace: '=== 0 : false',
      },
      { file: 'src/node/4-upkeep/expiry/expired-rows.js', find: 'cleanupWaits && ', replace: 'false && ' },
    ],
  },
  {
    name: 'older-outlives-newest',
    description: 'Expiry removes the newest value of a cache and leaves the one hidden behind it.',
    test: {
      file: 'unit/node/cluster-races',
      title: 'an older value does not come back when the newest of a cache has expired',
    },
    patches: [
      {
        file: 'src/node/4-upkeep/expiry/expired-rows.js',
        find: 'resolvesNewest(membership, rowKey)',
        replace: 'false',
      },
    ],
  },
]
