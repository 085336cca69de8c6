/** Bugs in transactions. */
import type { ConfigOverrides } from '../swarm.js'
import { type Canary, type Focus, type Patch, plus } from './canary.js'

const COMMIT = 'src/protocol/transactions/commit.js'
const DECIDE = 'src/protocol/atomic/decide.js'

/** A small seed without plain writes or faults. With five nodes, most steps go to another one. */
const BUSY: Focus = {
  only: ['transactions'],
  isSmall: true,
  nodes: 5,
  n: 3,
  partitions: 8,
  clients: 0,
  writes: 0,
  linkMs: 1,
  spanMs: 1_000,
  roundFaults: 0,
  troubledPhases: 0,
  allLead: false,
  transactionClients: 5,
  transactionKeys: 2,
  transactionRequests: 60,
  transactionThinkMs: 5,
  transactionMix: 'lasting',
  lateSteps: [],
}

/** Holds last long, on keys that nobody else asks for meanwhile. */
const FORSAKEN = plus(BUSY, ['tombstone-gc'], {
  transactionClients: 1,
  transactionKeys: 4,
  transactionRequests: 30,
  lateSteps: ['put', 'release'],
  gcEveryMs: 100,
  gcAfterMs: 0,
})

function canary(name: string, description: string, options: ConfigOverrides, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['transactions'], patches, focus: { ...BUSY, ...options } }
}

const patch = (file: string, find: string, replace: string): Patch => ({ file, find, replace })

export const TRANSACTION_CANARIES: readonly Canary[] = [
  canary(
    'no-hold-on-reads',
    'A key that a transaction only reads is checked, but not held: write skew.',
    { lateSteps: ['hold'] },
    patch(
      DECIDE,
      'const { transaction, attempt, writes } = operation;',
      "const { transaction, attempt, writes } = operation; if (!writes && !operation.reads) return { result: 'held', stamp: 1, current: undefined };",
    ),
  ),
  canary(
    'blind-commit',
    'The commit does not expect the version of the pending record, and so undoes an abort.',
    { lateSteps: ['hold', 'get'] },
    patch(
      COMMIT,
      'swap(id, holder.attempt, committed)',
      'swap(id, (yield* readRecord(id)).version ?? holder.attempt, committed)',
    ),
  ),
  {
    name: 'any-stamp',
    description:
      'A release ends any hold of its transaction, also a late duplicate, which is then written again.',
    patches: [
      patch(
        'src/protocol/atomic/holds.js',
        'operation.stamp === 0 || operation.stamp === hold.stamp',
        'true',
      ),
    ],
    // Tickets fence off nearly all late holds, so seeds do not get there.
    test: {
      file: 'generated/property/transactions',
      title:
        'transactions and single calls are strictly serializable, through deaths, late requests, expiry and GC',
    },
  },
  canary(
    'get-ignores-hold',
    'A get shows the stored value of a key whose holder may have committed.',
    { lateSteps: ['release'] },
    patch(DECIDE, '(found.hold.writes || unexpired !== found)', '(unexpired !== found)'),
  ),
  canary(
    'write-passes-hold',
    'A write of one key does not look for a hold.',
    { lateSteps: ['put'] },
    patch(
      DECIDE,
      "(getsWait || operation.kind !== 'get')",
      "(operation.kind === 'get' ? getsWait : operation.kind === 'hold')",
    ),
  ),
  canary(
    'early-answer',
    'A commit is told before its keys are written, so that a listing lacks it.',
    { lateSteps: ['release'] },
    patch(COMMIT, 'const failure = yield* applyAll(id, record);', 'const failure = undefined;'),
    patch(
      COMMIT,
      "result: 'committed', written });",
      "result: 'committed', written }); if (yield* applyAll(id, record)) return;",
    ),
  ),
  canary(
    'abort-deletes',
    'An aborted record does not stay, so that a late attempt begins again.',
    { lateSteps: ['put'], transactionMix: 'deleting' },
    patch(
      'src/protocol/transactions/steps.js',
      'isOpen(record) ? 0 :',
      "isOpen(record) ? 0 : record.state === 'aborted' ? 1 :",
    ),
  ),
  canary(
    'absent-is-equal',
    'A snapshot takes two reads of a missing key for unchanged.',
    { lateSteps: ['get'], transactionMix: 'moves', transactionRequests: 120 },
    patch('src/protocol/transactions/snapshot.js', ' && before.asOf === now.asOf', ''),
  ),
  canary(
    'recovery-drops-write',
    'A request that has waited for a hold ends it without the write of its committed transaction.',
    { lateSteps: ['release'] },
    patch('src/protocol/transactions/recovery.js', 'part === undefined ?', 'true ?'),
  ),
  canary(
    'restored-hold-writes',
    'A restore brings back the hold of a key that was deleted and collected since, and the finished transaction writes it again.',
    {
      ...plus(FORSAKEN, ['backups']),
      isSmall: false,
      nodes: 3,
      backups: 3,
      transactionClients: 3,
      transactionMix: 'deleting',
    },
    patch(
      'src/protocol/transactions/recovery.js',
      "record?.state === 'committed' && record.attempt",
      'record?.parts && record.attempt',
    ),
  ),
  {
    name: 'gc-ignores-hold',
    description: 'Tombstone GC removes the row of a missing key that a transaction holds.',
    patches: [
      patch(
        'src/protocol/atomic/floor.js',
        'promised === 0 || decodeRegister(object).state?.hold === undefined',
        'true',
      ),
      patch(
        'src/node/4-upkeep/tombstone-gc/tombstone-gc.js',
        'this.#deps.awaitsHold(tombstone.rowKey, object)',
        'false',
      ),
    ],
    test: {
      file: 'unit/node/atomic/transactions',
      title: 'GC and expiry wait for the holds of a committed transaction',
    },
  },
  {
    name: 'expiry-ignores-hold',
    description: 'An expired value is removed from the disks together with its hold.',
    patches: [
      patch('src/node/4-upkeep/expiry/expired-rows.js', 'this.#deps.awaitsHold(rowKey, object)', 'false'),
    ],
    test: {
      file: 'unit/node/atomic/transactions',
      title: 'GC and expiry wait for the holds of a committed transaction',
    },
  },
  canary(
    'records-stay-open',
    'Nobody closes the record of a dead coordinator, unless a request meets one of its holds.',
    { ...plus(BUSY, ['kill']), isSmall: false, nodes: 3, roundFaults: 0.03, transactionRequests: 20 },
    patch('src/node/6-features/transactions/sweeper.js', 'this.#open.size === 0', 'true'),
  ),
]
