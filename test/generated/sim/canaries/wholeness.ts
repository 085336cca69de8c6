/** Bugs in deciding whether a node may serve, and whether a local read counts. */
import type { Canary, Patch } from './canary.js'

const ACCIDENTS = 'unit/node/accidents'
const SOLE = 'unit/node/identity/sole-member'

function canary(name: string, description: string, [file, title]: [string, string], patch: Patch): Canary {
  return { name, description, test: { file, title }, patches: [patch] }
}

export const WHOLENESS_CANARIES: readonly Canary[] = [
  canary(
    'read-spans-the-end-of-a-refill',
    'A lookup that began during a refill counts if the refill has ended when it returns.',
    ['unit/node/repair/refill-reads', 'a read that is held across the end of a refill does not count'],
    {
      file: 'src/protocol/replica/read-gate.js',
      find: '#wholeSince = ++this.#now',
      replace: '#wholeSince = 0',
    },
  ),
  canary(
    'read-spans-a-cleanup',
    'A lookup counts although its node has given up the partition meanwhile.',
    [
      'unit/protocol/replica/read-gate',
      'the gate counts a read exactly if nothing in its time speaks against it',
    ],
    { file: 'src/protocol/replica/read-gate.js', find: 'gets || givesUp', replace: 'gets' },
  ),
  canary(
    'damaged-progress-counts-as-whole',
    'A damaged record of progress hides that the directory has lost commits.',
    [
      'unit/node/identity/rollback',
      'a damaged record of progress hides no revert in a cluster that has collected nothing',
    ],
    {
      file: 'src/protocol/identity/rollback.js',
      find: 'Number.MAX_SAFE_INTEGER, commit: 1',
      replace: '0, commit: 1',
    },
  ),
  canary(
    'old-progress-causes-a-refill',
    'A member that remembers the commits of a lost directory has the new one refilled again after its next start.',
    ['unit/node/identity/rollback', 'a member that was away during a refill causes no second one'],
    { file: 'src/protocol/identity/rollback.js', find: 'commit !== REFILLED', replace: 'true' },
  ),
  canary(
    'noticed-revert-is-forgotten',
    'A reverted node tells its progress before it has saved that it is incomplete, so a crash hides the revert.',
    [ACCIDENTS, 'a crash right after a revert is noticed does not hide it'],
    {
      file: 'src/node/3-cluster/identity/progress-book.js',
      find: 'if (this.#unsavedAfter !== undefined)',
      replace: 'if (false)',
    },
  ),
  canary(
    'sole-member-asks-nobody',
    'A snapshot of a single node serves at once, although --join names the members that it has had since.',
    [ACCIDENTS, 'a snapshot of a single node answers nothing before it has asked its seeds'],
    { file: 'src/protocol/life-cycle.js', find: "isToldOfOthers ? 'ask' : 'greet'", replace: "'greet'" },
  ),
  canary(
    'sole-member-outbids-the-majority',
    'What a snapshot of a single node wrote alone is merged into the cluster, and an atomic counter goes back.',
    [SOLE, 'a snapshot of a single node is set aside, whatever it did alone (without --join)'],
    {
      file: 'src/node/3-cluster/identity/rollback-check.js',
      find: ' || this.#isOutgrown(nodeId, marks)',
      replace: '',
    },
  ),
  canary(
    'lost-founder-heeds-no-caller',
    'A founder that has lost its membership waits for a call, and refuses every caller that knows it better.',
    [ACCIDENTS, 'a founder that has lost its membership and is an old copy gets back in'],
    {
      file: 'src/protocol/identity/handshake-cases.js',
      find: 'callsFromElsewhere(p) && !p.here.isSole',
      replace: 'callsFromElsewhere(p)',
    },
  ),
  canary(
    'fenced-storage-reads-after-a-repair',
    'Between two attempts to reopen, rows that a table repair has taken read as missing.',
    [
      'unit/node/storage/guard-fence',
      'a fenced guard reads nothing after a table repair until it has reported the loss',
    ],
    { file: 'src/node/1-base/storage/recovery.js', find: '!hasLost &&', replace: '' },
  ),
  canary(
    'hint-goes-before-its-successor',
    'A hint is deleted although the owner that replaces its target is down or full.',
    [
      'unit/protocol/coordinator/coordinator',
      'hint replay: during a move it also goes to the successor of its target, and stays until that has it',
    ],
    { file: 'src/protocol/hints/replay.js', find: 'this.#isKept = true;', replace: '' },
  ),
  canary(
    'former-owner-keeps-expired-copy',
    'While an owner is dead, a former owner keeps an expired value that the owners have replaced.',
    [
      'unit/node/tombstone-gc/former-owners',
      'a former owner drops an expired value that the owners have replaced',
    ],
    { file: 'src/node/4-upkeep/expiry/expired-rows.js', find: 'cleanupWaits && ', replace: 'false && ' },
  ),
]
