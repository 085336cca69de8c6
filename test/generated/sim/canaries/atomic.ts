/** Bugs in the rounds of atomic keys. */
import { clusterFor, ONLY_ATOMIC_KEYS } from '../swarm.js'
import { type Canary, type Focus, type Patch, plus } from './canary.js'

const ROUND = 'src/protocol/atomic/round.js'
const DECIDE = 'src/protocol/atomic/decide.js'
const ELECTORATE = 'src/protocol/atomic/electorate.js'
const STREAK = 'src/protocol/atomic/streak.js'
const RECEIPTS = 'src/protocol/atomic/receipts.js'
const KEYS = 'src/node/6-features/atomic/atomic-keys.js'
const VOTER = 'src/node/6-features/atomic/voter.js'

/** Three nodes that all lead one hot key. */
const HOT: Focus = {
  ...ONLY_ATOMIC_KEYS,
  nodes: 3,
  n: 3,
  partitions: 8,
  allLead: true,
  calmMs: 400,
  spanMs: 2_000,
  atomicClients: 6,
  atomicKeys: 1,
  atomicRequests: 200,
  atomicThinkMs: 10,
}

const RIVALS = { ...HOT, troubledPhases: 0.3 }

function canary(name: string, description: string, focus: Focus, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['atomic', 'A7'], patches, focus }
}

const patch = (file: string, find: string, replace: string): Patch => ({ file, find, replace })

/** A bug that a test in test/unit/node/atomic/atomic-handover.test.ts catches. */
function scripted(name: string, description: string, title: string, ...patches: Patch[]): Canary {
  return { name, description, patches, test: { file: 'unit/node/atomic/atomic-handover', title } }
}

const GRANTS_BLOCK_AGAIN = patch(VOTER, 'endOfBlock(ballots.promised)', 'ballots.promised')
const KEEPS_STREAK_IN_GC = patch(KEYS, 'this.#streaks.end(latin1(rowKey));', ';')

const FIND_SETTLED = 'const settled = [...votes.values()].find('

export const ATOMIC_CANARIES: readonly Canary[] = [
  canary(
    'merged-read',
    'A read of an atomic key shows the merge of a majority, as a plain get does.',
    RIVALS,
    patch(
      ROUND,
      FIND_SETTLED,
      'const settled = this.#hasMajority((node) => votes.has(node)) ? [...votes.values()].reduce(joinRegisters) : [].find(',
    ),
  ),
  canary(
    'unsettled-read',
    'A read trusts a majority with one accepted ballot, and ignores their promises.',
    clusterFor('overtaken-accept'),
    patch(ROUND, 'return promised === accepted;', 'return true;'),
    patch(ROUND, 'one.promised !== other.promised || ', ''),
  ),
  canary(
    'early-412',
    'A failed condition is answered after the prepare phase (compare CASSANDRA-12126).',
    RIVALS,
    patch(
      ROUND,
      'this.#decision = decision;',
      "if (!decision.isChanged && decision.verdicts.every(({ result }) => result === 'refused')) return this.#decided(decision, out); this.#decision = decision;",
    ),
  ),
  canary(
    'shared-ballot',
    'An owner promises one ballot twice.',
    plus(RIVALS, ['clock-skew'], { ownClocks: true, clocksApartMs: 3_600_000 }),
    patch(ROUND, 'Math.max(promised, floor) < this.#ballot', 'Math.max(promised, floor + 1) <= this.#ballot'),
    GRANTS_BLOCK_AGAIN,
  ),
  canary(
    'local-promise',
    'Transfers, refills and repair carry the accepted state, and not the promise.',
    clusterFor('lost-promise'),
    patch(
      'src/protocol/replica/key-queues.js',
      'const incoming = withTouchOfPut(row, object ?? operation.object);',
      'const incoming = operation.vote ? (object ?? operation.object) : withoutPromise(object ?? operation.object);',
    ),
    patch(
      'src/protocol/replica/key-queues.js',
      'export class KeyQueues extends QueuesByKey {',
      "import { withoutPromise } from '../../../test/generated/sim/canary-bugs.js'; export class KeyQueues extends QueuesByKey {",
    ),
  ),
  canary(
    'one-list',
    'A read of a moving partition counts in only one list of owners.',
    clusterFor('cutover'),
    patch(
      ROUND,
      'return shortList(this.#outlook.electorate, counts) === undefined;',
      "const { lists } = this.#outlook.electorate; return shortList({ lists: this.#phase === 'read' ? lists.slice(0, 1) : lists }, counts) === undefined;",
    ),
  ),
  canary(
    'early-vote',
    'An owner votes while it is refilled.',
    clusterFor('half-refilled'),
    patch(VOTER, '!membership.gate.wasWhole(ticket) || ', ''),
    patch(ELECTORATE, 'facts[at]?.incomplete !== false', 'false'),
  ),
  canary(
    'no-boots',
    'Requests for votes do not name the boots and revisions of the owners.',
    clusterFor('late-accept'),
    patch(ELECTORATE, 'for (const one of facts) {', 'for (const one of []) {'),
  ),
  canary(
    'early-refill',
    'An owner is refilled from peers that do not know of its loss yet.',
    clusterFor('late-commit'),
    patch(
      'src/node/6-features/atomic/adoptions.js',
      'mayRefillFrom(peer) {',
      'mayRefillFrom(peer) { return true;',
    ),
  ),
  canary(
    'no-floor',
    'Tombstone GC drops the row of an atomic key whose promise is above the floor.',
    plus(HOT, ['clock-skew', 'tombstone-gc'], {
      ownClocks: true,
      clocksApartMs: 3_600_000,
      gcEveryMs: 100,
      gcAfterMs: 0,
      spanMs: 6_000,
      atomicKeys: 3,
    }),
    patch('src/protocol/atomic/floor.js', ' || promised > floorOf(state)', ''),
  ),
  canary(
    'hidden-expiry',
    'A read hides an expired value, and no round deletes it.',
    plus(HOT, ['clock-skew'], { ownClocks: true, clocksApartMs: 2_000 }),
    patch(DECIDE, 'isChanged: state !== stored', 'isChanged: writers.length > 0'),
  ),
  canary(
    'no-names',
    'The repeat of a write is not recognised by its name.',
    RIVALS,
    patch(DECIDE, 'const named = ', 'const named = undefined, unused = '),
  ),
  scripted(
    'no-voids',
    'A create that was held up counts after its retry was refused.',
    'a create that was held up does not count after its retry was refused',
    patch(DECIDE, 'operation.retry !== undefined', 'false'),
  ),
  canary(
    'no-horizon',
    'A write whose name is forgotten counts as refused.',
    HOT,
    patch(DECIDE, 'expects > ABSENT && state.horizon > expects', 'false'),
  ),
  canary(
    'remove-two',
    'A majority of the owners of a key is removed while it is only cut off.',
    { only: ['minority-removal'], atomicKeys: 3 },
    patch('src/protocol/atomic/removals.js', 'if (!usesAtomicKeys(state))', 'if (true)'),
  ),
  scripted(
    'streak-unaligned',
    'A prepare may take a ballot that a streak may take too.',
    'a rival with a slow clock prepares above the whole streak',
    patch(STREAK, 'Math.ceil(least / BLOCK) * BLOCK', 'least'),
    GRANTS_BLOCK_AGAIN,
  ),
  scripted(
    'streak-too-long',
    'A streak goes on into the next prepared ballot.',
    'a streak ends with its block of ballots',
    patch(STREAK, 'ballot <= endOfBlock(streak.ballot)', 'true'),
  ),
  scripted(
    'streak-twice',
    'Two rounds go on from one kept state.',
    'a streak ends with a write that got no majority',
    patch(KEYS, 'this.#streaks.end(name);', ';'),
  ),
  scripted(
    'streak-below-floor',
    'A streak goes on although the row may have been collected.',
    'a streak does not bring back a key that was deleted and collected',
    patch(STREAK, 'streak.ballot >= floor && ', ''),
    KEEPS_STREAK_IN_GC,
  ),
  scripted(
    'streak-after-removal',
    'A streak goes on from an expired value that was removed.',
    'a streak does not bring back an expired value when the clocks go back',
    KEEPS_STREAK_IN_GC,
  ),
  scripted(
    'spare-voter-forgotten',
    'An owner that an increment has left out never gets its state.',
    'frequent increments ask one other owner, and the spare one gets the state soon after',
    patch(KEYS, 'this.#sendToLeftOut(round);', ';'),
  ),
  scripted(
    'spare-voter-never-asked',
    'An increment waits for a silent voter, although it has left out another.',
    'an increment asks the spare owner within milliseconds if the other is silent, and is not repeated',
    patch(KEYS, 'if (round.leftOut.length > 0)', 'if (false)'),
  ),
  scripted(
    'choked-owner-leads',
    'A forwarded request waits until its deadline for an owner that answers only pings.',
    'an increment at a node that is no owner goes around a choked owner',
    patch(KEYS, 'this.#overdue.tick(nowMs, this.#deps.guard.batchMs);', ';'),
  ),
  scripted(
    'no-fence',
    'An owner applies a forwarded write after its forwarder was told that it was not applied.',
    'a forwarded increment that reaches its owner after it was sent anew counts once',
    patch(RECEIPTS, 'ticket.sentMs > receipts.fenceMs', 'true'),
  ),
  scripted(
    'forgotten-receipt',
    'A write whose receipt is forgotten counts as not applied.',
    'forwarded increments beyond the receipts of their key are in doubt, and count once',
    patch(RECEIPTS, 'ticket.sentMs > receipts.forgottenMs', 'true'),
  ),
  canary(
    'waiter-ends-lease',
    'A waiter that joins or leaves the queue of a lock sets the expiry of its key.',
    plus(HOT, ['locks'], { lockWorkers: 12, atomicRequests: 40 }),
    patch(DECIDE, 'if (change.ttlMs !== undefined)', 'change.ttlMs ??= 1;'),
  ),
  {
    name: 'hang-up-frees-repeat',
    description: 'A waiter that hangs up releases the lock that its repeat was granted at another node.',
    test: {
      file: 'unit/common/lock-value',
      title: 'an abandoned attempt frees its own grant, and none that a repeat was told of',
    },
    patches: [patch('src/common/values/lock-value.js', 'step.attempt !== holder.attempt', 'false')],
  },
  canary(
    'take-leaves-value',
    'A take shows the value, and does not remove it.',
    HOT,
    patch(
      DECIDE,
      'written(state, operation, candidate.id, moment)',
      'written(state, removed ? { ...removed, ttlMs: 0 } : operation, candidate.id, moment)',
    ),
  ),
  {
    name: 'unsynced',
    description: 'An owner in a buffered mode votes before its row is on the disk.',
    test: {
      file: 'unit/node/cluster-races',
      title: 'an atomic write in mode memory survives a kill of all nodes right after its answer',
    },
    patches: [patch(VOTER, 'durable: true,', 'durable: false,')],
  },
]
