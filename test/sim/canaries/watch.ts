/** Bugs in watches. */
import type { ConfigOverrides } from '../swarm.js'
import { type Canary, CROWD, type Patch } from './canary.js'

/** Watchers on three nodes, with no reason for a restart. */
const WATCHERS: ConfigOverrides = {
  ...CROWD,
  clients: 1,
  writes: 10,
  thinkMs: 600,
  partitions: 8,
  changes: 0,
  splits: 0,
  watchers: 8,
  gcEveryMs: 0,
  exchangeEveryMs: 2_000,
  only: [],
}

/** No other replica makes up for what one has not told. */
const ONE_COPY: ConfigOverrides = { nodes: 2, n: 1 }
const COLLECTS: ConfigOverrides = { gcEveryMs: 100, gcAfterMs: 0 }

const CHANGE_LOG = 'src/protocol/watch/change-log.js'
const CURSOR = 'src/protocol/watch/cursor.js'
const PUBLISHER = 'src/node/watch/publisher.js'
const READS = 'src/node/watch/quorum-reads.js'
const PREFIX_WATCHER = 'src/node/watch/prefix-watcher.js'
const GAPS = 'src/protocol/watch/gaps.js'
const TOPIC = 'src/node/watch/topic.js'
const WATCHER = 'src/node/watch/watcher.js'

function canary(name: string, description: string, focus: ConfigOverrides, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['watch'], focus: { ...WATCHERS, ...focus }, rare: true, patches }
}

export const WATCH_CANARIES: readonly Canary[] = [
  canary(
    'coordinator-tells',
    'Only the coordinator of a write tells of it, so what hints and repairs bring is never shown.',
    { nodes: 5, sloppiness: 1, only: ['partition-single', 'partition-halves'] },
    {
      file: PUBLISHER,
      find: 'this.#changed(rowKey, row);',
      replace: 'if (isOwnWrite(row)) this.#changed(rowKey, row);',
    },
    {
      file: PUBLISHER,
      find: 'export class Publisher',
      replace: "import { isOwnWrite } from '../../../test/sim/canary-bugs.js';\nexport class Publisher",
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
    { nodes: 1, n: 1, changes: 1, calmMs: 2_500 },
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
    { only: ['late-reads', 'slow-disk', 'partition-single'] },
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
    { ...ONE_COPY, only: ['kill'], calmMs: 6_000 },
    {
      file: CHANGE_LOG,
      find: '!isKnown ||',
      replace: '',
    },
  ),
  canary(
    'clean-stop-saves-no-keys',
    'A clean stop saves the positions of its log, but not its keys.',
    { ...ONE_COPY, only: ['clean-restart'] },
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
    { only: ['late-reads', 'clog'], calmMs: 400, nodes: 5, watchers: 20, watchPageKeys: 3 },
    {
      file: PREFIX_WATCHER,
      find: '!overtaken.has(change.name)',
      replace: 'true',
    },
  ),
  canary(
    'ends-are-not-told',
    'Replicas do not tell when a value expires.',
    { sessions: true },
    {
      file: PUBLISHER,
      find: 'this.#expired(rowKey, expiry)',
      replace: '{}',
    },
  ),
  canary(
    'only-first-end-is-told',
    'Replicas tell only the first end of a row with siblings.',
    { sessions: true },
    { file: 'src/node/watch/expiry-notices.js', find: 'due.expiriesMs.length === 0', replace: 'true' },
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
    { ...ONE_COPY, keys: 2, writes: 20, watchers: 40, only: ['partition-single'], calmMs: 2_500 },
    {
      file: TOPIC,
      find: '!this.#hasRead',
      replace: 'true',
    },
  ),
  canary(
    'change-before-ready',
    'A watch without `initial` shows a change before it has a cursor.',
    { only: ['clog'] },
    {
      file: WATCHER,
      find: "initial ? 'restarting' : 'opening'",
      replace: "initial ? 'restarting' : 'catching-up'",
    },
  ),
  canary(
    'former-members-are-forgotten',
    'A cursor does not notice a member that has joined, deleted a key and left.',
    { nodes: 1, n: 1, changes: 2, calmMs: 2_500, ...COLLECTS },
    { file: CURSOR, find: 'one.formerMembers === other.formerMembers', replace: 'true' },
  ),
  canary(
    'gaps-of-a-majority',
    'A watch goes on although most owners of a key have lost their logs.',
    { ...ONE_COPY, only: ['kill'], calmMs: 6_000 },
    { file: GAPS, find: '< quorum(list.length)', replace: '<= list.length' },
  ),
  canary(
    'gap-closes-at-once',
    'A watch forgets a gap before the other owners have what was written in it.',
    {
      nodes: 2,
      n: 2,
      only: ['kill', 'partition-single'],
      calmMs: 1_000,
      exchangeEveryMs: 10_000,
      sloppiness: 1,
    },
    {
      file: GAPS,
      find: "gap.stage.name === 'closing' && this.#hasReached(gap.stage.heads, marks)",
      replace: "gap.stage.name !== 'found'",
    },
  ),
  canary(
    'gap-hides-lost-rows',
    'A watch goes on over the gap of a member that has lost rows, which may have been shown.',
    { only: ['wipe', 'partition-single'], sloppiness: 1 },
    { file: GAPS, find: '!covers(report.history, gap.mark)', replace: 'false' },
  ),
]
