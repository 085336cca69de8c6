/** Bugs in watches. */
import { limits } from '../../../../src/common/limits.js'
import type { ConfigOverrides } from '../swarm.js'
import { type Canary, CROWD, type Patch, plus } from './canary.js'

/** Watchers on three nodes, with no reason for a restart. */
const WATCHERS = plus(CROWD, ['watches', 'deletes'], {
  clients: 1,
  writes: 10,
  thinkMs: 600,
  calmMs: 1_000,
  spanMs: 8_000,
  watchers: 8,
  exchangeEveryMs: 2_000,
  changeLogBytes: limits.changeLogBytes,
  watchQueueKeys: limits.watchQueueKeys,
  resolveChanges: 0,
})

/** No other replica makes up for what one has not told. */
const ONE_COPY: ConfigOverrides = { nodes: 2, n: 1 }
const COLLECTS: ConfigOverrides = { with: ['tombstone-gc'], gcEveryMs: 100, gcAfterMs: 0 }

const CHANGE_LOG = 'src/protocol/watch/change-log.js'
const CURSOR = 'src/protocol/watch/cursor.js'
const PUBLISHER = 'src/node/6-features/watch/publisher.js'
const READS = 'src/node/6-features/watch/quorum-reads.js'
const PREFIX_WATCHER = 'src/node/6-features/watch/prefix-watcher.js'
const GAPS = 'src/protocol/watch/gaps.js'
const TOPIC = 'src/node/6-features/watch/topic.js'
const WATCHER = 'src/node/6-features/watch/watcher.js'

function canary(name: string, description: string, focus: ConfigOverrides, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['watch'], focus: { ...WATCHERS, ...focus }, patches }
}

export const WATCH_CANARIES: readonly Canary[] = [
  canary(
    'coordinator-tells',
    'Only the coordinator of a write tells of it, so what hints and repairs bring is never shown.',
    { nodes: 5, sloppiness: 1, with: ['sloppy', 'partition-single', 'partition-halves'] },
    {
      file: PUBLISHER,
      find: 'this.#changed(rowKey, row);',
      replace: 'if (isOwnWrite(row)) this.#changed(rowKey, row);',
    },
    {
      file: PUBLISHER,
      find: 'export class Publisher',
      replace:
        "import { isOwnWrite } from '../../../../test/generated/sim/canary-bugs.js';\nexport class Publisher",
    },
  ),
  canary(
    'cursor-of-commit-in-part',
    'A cursor comes after the first of the changes that it covers.',
    {},
    {
      file: WATCHER,
      find: 'const change = this.backlog.take();',
      replace: `this.isAmid = !this.isAmid;
      const change = this.isAmid || this.#batchEnd?.type !== 'cursor' ? this.backlog.take() : undefined;
      if (change === undefined && this.#batchEnd === undefined) this.isAmid = false;`,
    },
  ),
  canary(
    'new-member-begins-now',
    'A member that a cursor does not name is asked only for what it changes from now on.',
    { nodes: 1, n: 1, with: ['join-leave'], changes: 1, calmMs: 2_500 },
    {
      file: PREFIX_WATCHER,
      find: 'const mark = marks.get(member) ?? BEGINNING;',
      replace: 'const mark = marks.get(member) ?? this.#liveAfter.get(member);',
    },
  ),
  canary(
    'collected-key-is-skipped',
    'A resumed watch shows only keys that have a row, so it misses a delete whose tombstone was removed.',
    COLLECTS,
    {
      file: READS,
      find: 'items.push({ rowKey, object });',
      replace: 'if (object) items.push({ rowKey, object });',
    },
  ),
  canary(
    'cursor-ahead-of-reads',
    'A cursor covers keys that replicas have told of, and that are still being read.',
    { with: ['late-reads', 'slow-disk', 'partition-single'] },
    { file: TOPIC, find: '!this.#keys.hasShown(this.#candidate.round)', replace: 'false' },
  ),
  canary(
    'replay-covers-unread-keys',
    'A full page of a replay counts for the keys that it left out.',
    { watchPageBytes: 500 },
    {
      file: READS,
      find: 'unread.has(nameOfRow(rowKey))',
      replace: 'false',
    },
  ),
  canary(
    'pages-end-with-the-longest',
    'A listing goes on after the longest answer of a member.',
    { ...ONE_COPY, watchPageKeys: 3 },
    {
      file: READS,
      find: '.sort(Buffer.compare)',
      replace: '.sort(Buffer.compare).reverse()',
    },
  ),
  canary(
    'change-log-forgets-in-silence',
    'A cursor that is too old is served from what is left.',
    { changeLogBytes: 200 },
    {
      file: CHANGE_LOG,
      find: 'this.#forgotten[bucketSlot(prefix, 0)] > from.seq',
      replace: 'false',
    },
  ),
  canary(
    'cursor-outlives-crash',
    'A position in a log that a crash has lost is taken for one in the new log.',
    { ...ONE_COPY, with: ['kill'], calmMs: 3_000 },
    {
      file: CHANGE_LOG,
      find: '!isKnown ||',
      replace: '',
    },
  ),
  canary(
    'clean-stop-saves-no-keys',
    'A clean stop saves the positions of its log, but not its keys.',
    { ...ONE_COPY, with: ['clean-restart'] },
    {
      file: CHANGE_LOG,
      find: 'log.append(reader.raw(reader.u16()));',
      replace: '{ reader.raw(reader.u16()); log.#seq++; }',
    },
  ),
  canary(
    'slow-reader-loses-changes',
    'A full queue is emptied, and the watch does not go back to its last cursor.',
    { watchQueueKeys: 2 },
    {
      file: PREFIX_WATCHER,
      find: 'if (isFull)',
      replace: 'if (isFull) backlog.clear(); else if (false)',
    },
  ),
  canary(
    'page-wins-over-notice',
    'A page that was read slowly replaces a newer state.',
    { with: ['late-reads', 'clog'], calmMs: 400, nodes: 5, watchers: 20, watchPageKeys: 3 },
    {
      file: PREFIX_WATCHER,
      find: '!overtaken.has(change.name)',
      replace: 'true',
    },
  ),
  canary(
    'ends-are-not-told',
    'Replicas do not tell when a value expires.',
    { with: ['expiry'] },
    {
      file: PUBLISHER,
      find: 'this.#expired(rowKey, expiry)',
      replace: '{}',
    },
  ),
  canary(
    'only-first-end-is-told',
    'Replicas tell only the first end of a row with siblings.',
    { with: ['expiry'] },
    {
      file: 'src/node/6-features/watch/expiry-notices.js',
      find: 'due.expiriesMs.length === 0',
      replace: 'true',
    },
  ),
  canary(
    'resolve-changes-unnoticed',
    'A watch goes on when its bucket begins to show only the newest value.',
    { resolveChanges: 1 },
    { file: CURSOR, find: 'one.newest === other.newest', replace: 'true' },
  ),
  canary(
    'key-is-not-read-again',
    'A watch of one key does not look for what changed while it was cut off.',
    { ...ONE_COPY, keys: 2, writes: 20, watchers: 40, with: ['partition-single'], calmMs: 2_500 },
    {
      file: TOPIC,
      find: '!this.#hasRead',
      replace: 'true',
    },
  ),
  canary(
    'former-members-are-forgotten',
    'A cursor does not notice a member that has joined, deleted a key and left.',
    { ...COLLECTS, with: ['tombstone-gc', 'join-leave'], nodes: 1, n: 1, changes: 2, spanMs: 16_000 },
    { file: CURSOR, find: 'one.formerMembers === other.formerMembers', replace: 'true' },
  ),
  canary(
    'gaps-of-a-majority',
    'A watch goes on although most owners of a key have lost their logs.',
    { ...ONE_COPY, with: ['kill'], calmMs: 3_000 },
    { file: GAPS, find: '< quorum(list.length)', replace: '<= list.length' },
  ),
  {
    name: 'gap-closes-at-once',
    description: 'A watch forgets a gap before the other owners have what was written in it.',
    test: {
      file: 'unit/protocol/watch/watch-gaps',
      title: 'cursors keep the old mark until anti-entropy has run and the watch has seen what it wrote',
    },
    patches: [
      {
        file: GAPS,
        find: "gap.stage.name === 'closing' && this.#hasReached(gap.stage.heads, marks)",
        replace: "gap.stage.name !== 'found'",
      },
    ],
  },
  {
    name: 'gap-hides-lost-rows',
    description: 'A watch goes on over the gap of a member that has lost rows, which may have been shown.',
    test: {
      file: 'unit/protocol/watch/watch-gaps',
      title: 'a gap is in doubt until a later report, and ends the watch if the member has lost rows',
    },
    patches: [{ file: GAPS, find: '!covers(report.history, gap.mark)', replace: 'false' }],
  },
  {
    name: 'ready-awaits-a-sick-gap',
    description: 'A watch does not get ready until a member with a failing disk has reported on its gap.',
    test: {
      file: 'unit/node/watch/watch-sick-members',
      title: 'a watch from a cursor gets ready although a sick member does not report on its gap',
    },
    patches: [{ file: PREFIX_WATCHER, find: '(member) => this.#canSpare(member)', replace: '() => false' }],
  },
  {
    name: 'gap-report-awaits-sick-members',
    description: "The report on a healthy member's gap waits for a sick member until the watch gives up.",
    test: {
      file: 'unit/node/watch/watch-sick-members',
      title: "a watch from a cursor gets ready although a sick member does not report on another's gap",
    },
    patches: [
      { file: PREFIX_WATCHER, find: 'this.host.hurryGapReport(member, () => this.advance());', replace: ';' },
    ],
  },
  {
    name: 'ready-by-a-minority-of-logs',
    description: 'A watch gets ready without a sick member, although only that one can name a write.',
    test: {
      file: 'unit/node/watch/watch-sick-members',
      title: 'a watch from a cursor waits for a sick member if the healthy logs are no majority',
    },
    patches: [{ file: PREFIX_WATCHER, find: ' && hasMajorities(topic.scope, tellsAll)', replace: '' }],
  },
  {
    name: 'change-before-ready',
    description: 'A watch without `initial` shows a change before it has a cursor.',
    test: {
      file: 'unit/node/watch/watch-races',
      title: 'a watch without initial shows ready before its first change',
    },
    patches: [
      {
        file: WATCHER,
        find: "initial ? 'restarting' : 'opening'",
        replace: "initial ? 'restarting' : 'catching-up'",
      },
    ],
  },
]
