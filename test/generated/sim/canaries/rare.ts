/** Bugs that the product had, and that show in one seed of hundreds at most. A test plays each directly. */
import type { Canary, Patch } from './canary.js'

function canary(
  name: string,
  description: string,
  [file, title]: [string, string],
  ...patches: Patch[]
): Canary {
  return { name, description, test: { file: `unit/${file}`, title }, patches }
}

const JOIN_RECORDS_NO_LOSS = {
  file: 'src/node/3-cluster/membership/membership-service.js',
  find: 'if (freshlyJoined)\n            this.#noteSavedLoss();',
  replace: '',
}

export const RARE_CANARIES: readonly Canary[] = [
  canary(
    'index-row-stays-damaged',
    'A damaged index row is never written again, so with N=2 its bucket cannot be listed.',
    [
      'node/storage/guard-scan',
      'an index row that cannot be read is written anew, and the next listing is whole',
    ],
    { file: 'src/node/1-base/storage/scan-queue.js', find: 'if (healed.length > 0)', replace: 'if (false)' },
  ),
  canary(
    'late-read-forgets-tombstone',
    'A key that is written and deleted while tombstone GC reads it keeps its tombstone until a restart.',
    [
      'node/tombstone-gc/gc-rounds',
      'TombstoneGc keeps a tombstone that is written while an older row is being read',
    ],
    {
      file: 'src/node/4-upkeep/tombstone-gc/tombstone-gc.js',
      find: 'if (!replica.tombstones.has(tombstone))',
      replace: 'if (false)',
    },
  ),
  canary(
    'buffered-write-overtakes',
    'A buffered row overtakes the older one of its key that found the buffer full.',
    [
      'node/storage/guard-buffered',
      'a write does not overtake one that found the buffer full, and the buffer catches up',
    ],
    { file: 'src/node/1-base/storage/write-buffer.js', find: '!this.hasOverflow && ', replace: '' },
  ),
  canary(
    'congested-answer-says-missing',
    'On a congested link, the answer to a touch, a change or return=body says that the key is missing.',
    [
      'node/peers/outbox',
      'the answer to a write never says that its key is missing because the link is congested',
    ],
    {
      file: 'src/node/2-local/peers/outbox.js',
      find: "case 'forwardWriteDone':\n            return { ...message, outcome: remoteFailure(RESULT_NOT_SENT, true) };",
      replace:
        "case 'forwardWriteDone':\n            return { ...message, outcome: { ...message.outcome, known: false, object: NOTHING } };",
    },
  ),
  canary(
    'actors-begin-again',
    'A node that was fenced before its peers confirmed it counts its actors from the start.',
    [
      'node/replica/replica-faults',
      'a replica that is renewed twice in one incarnation gives no actor out twice',
    ],
    {
      file: 'src/node/2-local/replica/replica.js',
      find: 'if (actors.repeats(this.#actors))',
      replace: 'if (false)',
    },
  ),
  canary(
    'dropped-tombstone-stays-counted',
    'A tombstone is counted for ever after a failed write has dropped it all the same.',
    [
      'node/replica/replica-faults',
      'a tombstone is no longer counted after a failed write has dropped it all the same',
    ],
    { file: 'src/node/2-local/replica/replica.js', find: 'this.tombstones.forget(rowKey);', replace: '' },
  ),
  canary(
    'read-ignores-incomplete-row',
    'After a restart, a read does not report an incomplete row for recovery.',
    [
      'node/replica/incomplete-rows',
      'every read reports an incomplete row for recovery, from the disk or from the cache',
    ],
    {
      file: 'src/node/2-local/replica/replica.js',
      find: "this.#listener.keyEffect({ kind: 'suspect', rowKey });",
      replace: '{}',
    },
  ),
  canary(
    'scan-ignores-incomplete-row',
    'After a restart, a scan does not report an incomplete row, which blocks every watch of its prefix.',
    [
      'node/replica/incomplete-rows',
      'a scan reports an incomplete row for recovery, and does not count it as damage',
    ],
    {
      file: 'src/node/1-base/storage/scan-queue.js',
      find: 'this.#deps.damage.incompleteRow(rowKey);',
      replace: '{}',
    },
  ),
  canary(
    'killed-founder-never-starts',
    'The first node refuses to start after a kill during its first start, in mode buffered.',
    [
      'node/cluster-races',
      'the first node starts again wherever its first start was killed, in mode buffered',
    ],
    {
      file: 'src/node/2-local/startup.js',
      find: "(lost === 'tail' && lastCommit <= boot)",
      replace: 'false',
    },
  ),
  canary(
    'forward-taken-twice',
    'A forwarded write that arrives twice is carried out and answered twice.',
    ['node/cluster-races', 'a forwarded write that arrives twice is stored once'],
    {
      file: 'src/node/5-requests/forward-handler.js',
      find: 'seenMs !== undefined',
      replace: 'false',
    },
  ),
  canary(
    'held-up-forward-is-taken',
    'A forwarded write waits in a cut connection, and is carried out long after its client gave up.',
    [
      'node/cluster-races',
      'a forwarded write that waited in a cut connection beyond its deadline is not stored',
    ],
    {
      file: 'src/node/2-local/peers/peers.js',
      find: '                this.requireRoundTrip(peer);',
      replace: '',
    },
  ),
  canary(
    'hint-is-the-durable-copy',
    'A coordinator that is no owner counts its hint as the durable copy of a strict write.',
    [
      'protocol/coordinator/durable-copy',
      'the hint of a coordinator that is no owner is not the durable copy of a strict write',
    ],
    {
      file: 'src/protocol/coordinator/write.js',
      find: 'buffered !== true && (this.#local.isInOwnRow || this.#write.sloppy)',
      replace: 'buffered !== true',
    },
  ),
  canary(
    'fallback-is-the-durable-copy',
    'The hint on a fallback counts as the durable copy of a strict write.',
    ['protocol/coordinator/durable-copy', 'the hint on a fallback is not the durable copy of a strict write'],
    {
      file: 'src/protocol/coordinator/write.js',
      find: 'this.#write.sloppy || !this.#isFallback(from)',
      replace: 'true',
    },
  ),
  canary(
    'new-hint-replaces-ended-record',
    'A hint that comes in the turn in which the last one goes replaces the old record in one commit.',
    [
      'protocol/hints/hint-queues',
      'removing the last hint of a key and adding a new one in the same turn makes two commits',
    ],
    {
      file: 'src/protocol/hints/hint-queues.js',
      find: 'record === EMPTY && queue.flushed !== EMPTY &&',
      replace: 'false &&',
    },
  ),
  canary(
    'hint-released-during-a-count',
    'A hint that goes while all are counted is taken off a count that does not have it yet.',
    ['node/hints/hints', 'a hint that is committed during the count is counted once'],
    { file: 'src/node/2-local/hints/hints.js', find: 'return this.recount();', replace: '{}' },
  ),
  canary(
    'damaged-hint-stays-counted',
    'A hint whose record was damaged stays in the count, so its node can never leave.',
    ['node/hints/hints', 'a hint whose record was damaged or lost is no longer counted once it is gone'],
    {
      file: 'src/node/2-local/hints/hints.js',
      find: 'hasNone && this.count.foundNone(target)',
      replace: 'false',
    },
  ),
  canary(
    'exchange-takes-old-answer',
    'An answer that comes twice is taken for one to the next question of an exchange.',
    [
      'protocol/anti-entropy/exchange',
      'what answers an earlier question, and comes twice or late, answers none that is under way',
    ],
    { file: 'src/protocol/anti-entropy/exchange.js', find: ' && message.id === this.question', replace: '' },
  ),
  canary(
    'refill-waits-for-removed-member',
    'A refill waits for a removed member, whose partitions wait for the refill.',
    ['protocol/anti-entropy/refill', 'a removed owner is not waited for, but all others are'],
    { file: 'src/protocol/anti-entropy/refill.js', find: 'new Set(removed)', replace: 'new Set()' },
  ),
  canary(
    'transfer-waits-for-hints',
    'A transfer waits up to ten minutes for the replay of hints.',
    ['node/cluster-races', 'a transfer does not wait for hints that are replayed slowly'],
    { file: 'src/node/6-features/anti-entropy/anti-entropy.js', find: 'isMoving !== true && ', replace: '' },
  ),
  canary(
    'unreadable-row-blocks-other-partitions',
    'An unreadable row in a partition that stays blocks the transfers of its chunk.',
    [
      'node/repair/unreadable-rows',
      'an unreadable row in a partition that stays does not block the transfer of others',
    ],
    {
      file: 'src/node/4-upkeep/repair/unreadable-rows.js',
      find: 'ring.holders.keys()',
      replace: 'ring.moving.keys()',
    },
  ),
  canary(
    'late-row-stays-at-former-owner',
    'A row that appears after its partition has moved stays, and no tombstone of its key can go.',
    [
      'node/rebalance/cleanup',
      'so is one that could not be read, and was fetched after its partition had moved away',
    ],
    { file: 'src/node/2-local/replica/replica.js', find: 'this.onWritten(commit.rowKey);', replace: '{}' },
  ),
  canary(
    'hand-over-outlasts-a-write',
    'A former owner drops a row that came after it had compared the partition with the owners.',
    ['node/rebalance/cleanup', 'a write, a lost connection or another owner makes the comparison void'],
    {
      file: 'src/node/4-upkeep/rebalance/cleanup.js',
      find: 'this.handOver.remove(ring.partitionOf(rowKey));',
      replace: '',
    },
  ),
  canary(
    'left-out-counts-as-compared',
    'A partition that an exchange has left out counts towards the majority of a refill, and as transferred.',
    ['protocol/anti-entropy/refill', 'a partition that an exchange has left out is compared again'],
    { file: 'src/protocol/anti-entropy/schedule.js', find: 'skipped.length === 0 ?', replace: 'true ?' },
  ),
  canary(
    'refill-counts-broken-exchange',
    'A refill counts an exchange that broke off, so the node answers "not found" for rows that it never got.',
    ['protocol/anti-entropy/refill', 'TreeRefill counts no exchange that broke off, for any reason'],
    { file: 'src/protocol/anti-entropy/refill.js', find: 'if (!whole)', replace: 'if (false)' },
  ),
  canary(
    'refill-repeats-first-chunks',
    'Owners that refill from each other compare their first chunks for ever, and never reach the others.',
    ['protocol/anti-entropy/refill', 'chunks that are asked for again keep no others from their turn'],
    {
      file: 'src/protocol/anti-entropy/refill.js',
      find: 'isFree(one.peer))',
      replace: 'isFree(one.peer), Infinity)',
    },
  ),
  canary(
    'dropped-row-leaves-a-hole',
    'A row whose drop is still in memory is not counted as read, so a listing shows a later key twice.',
    ['node/storage/guard-buffered', 'a dropped row leaves no hole among the rows of a read'],
    {
      file: 'src/node/1-base/storage/read-queue.js',
      find: "rows[slot] = cached === 'absent' ? undefined : cached;",
      replace: "if (cached !== 'absent') rows[slot] = cached;",
    },
  ),
  canary(
    'stray-switches-back',
    'A node returns to the cluster that it founded by mistake, when a last member of that one calls.',
    ['node/cluster-races', 'a node does not switch back to the cluster that it has given up'],
    {
      file: 'src/node/7-assembly/supervisor.js',
      find: 'caller.clusterId === this.#givenUp',
      replace: 'false',
    },
  ),
  canary(
    'transfer-takes-every-turn',
    'A transfer that keeps failing stops cleanup and anti-entropy with healthy peers.',
    [
      'node/anti-entropy/anti-entropy',
      'a transfer that keeps failing leaves turns to cleanup and to scheduled exchanges',
    ],
    {
      file: 'src/node/6-features/anti-entropy/anti-entropy.js',
      find: 'true, YIELDS_MS)',
      replace: 'true, Infinity)',
    },
  ),
  canary(
    'chunk-waits-for-stalled-move',
    'Each exchange with a peer makes its other chunks wait for a move anew.',
    [
      'node/anti-entropy/anti-entropy',
      'a chunk with a stalled move gets its exchange although other chunks of that peer have theirs',
    ],
    {
      file: 'src/node/6-features/anti-entropy/anti-entropy.js',
      find: 'this.#startsWith(peer)[number] = nowMs',
      replace: 'this.#startsWith(peer).fill(nowMs)',
    },
  ),
  canary(
    'hand-over-repeats-first-holders',
    'Two holders that keep failing take every comparison of a former owner.',
    ['protocol/transfer/hand-over', 'holders that keep failing leave turns to the others'],
    { file: 'src/protocol/transfer/hand-over.js', find: 'isFree(id))', replace: 'isFree(id), Infinity)' },
  ),
  canary(
    'hand-over-repeats-first-partitions',
    'Full holders are only asked about the partitions that they have no room for.',
    [
      'protocol/transfer/hand-over',
      'partitions that full holders cannot take leave turns to those that they have',
    ],
    {
      file: 'src/protocol/transfer/hand-over.js',
      find: 'Number(one.full.has(peer)) - Number(other.full.has(peer))',
      replace: '0',
    },
  ),
  canary(
    'cleanup-repeats-first-partition',
    'A partition whose rows cannot be sent stops the cleanup of the others.',
    [
      'node/rebalance/cleanup',
      'a partition whose page keeps failing leaves turns to the others, and is tried again',
    ],
    { file: 'src/node/4-upkeep/rebalance/cleanup.js', find: 'unowned.dueMs = this.#pageAtMs;', replace: '' },
  ),
  canary(
    'replay-repeats-first-hints',
    'Hint replay starts over after each failure, and never gets past a hint that keeps failing.',
    [
      'protocol/hints/hint-replay',
      'a hint that keeps failing leaves turns to those behind it, and is tried again',
    ],
    {
      file: 'src/protocol/hints/replay.js',
      find: 'queue.failing = true;',
      replace: 'queue.failing = true; queue.hints = []; queue.next = undefined;',
    },
  ),
  canary(
    'refill-counts-after-one-copy',
    'A refilled node counts again when it has copied each partition from one owner.',
    [
      'node/repair/refill-pages',
      'a refilled node does not count while it has heard only one of two other owners',
    ],
    {
      file: 'src/node/4-upkeep/repair/rebuilder.js',
      find: "if (state === 'streamed')",
      replace: "if (state === 'streamed') this.#complete(); else if (false)",
    },
  ),
  canary(
    'left-node-takes-hints',
    'A node that has left acts as a fallback in its last second, and takes the write with it.',
    ['node/cluster-races', 'a node that has left acknowledges no write as a fallback'],
    { file: 'src/node/2-local/replica/replica.js', find: 'retire() {', replace: 'retire() { return;' },
  ),
  canary(
    'left-node-hands-over-old-rows',
    'A node that has left returns from a snapshot, and the owners take values from it that were deleted since.',
    ['node/identity/former-member', 'a snapshot with hints from before a leave brings no deleted value back'],
    {
      file: 'src/node/5-requests/replica-handler.js',
      find: 'gone(this.#deps.membership.state).has(sender)',
      replace: 'false',
    },
  ),
  canary(
    'leaver-ends-unheard',
    'A node that has left ends before any member knows, and the others wait for it for ever.',
    ['node/cluster-races', 'a node that has left ends only when another member knows it'],
    {
      file: 'src/node/3-cluster/membership/membership-service.js',
      find: 'return membership.isKnownToHaveLeft &&',
      replace: 'return',
    },
  ),
  canary(
    'leaver-ends-in-a-minority',
    'A node that has left ends on the word of a member that is cut off with it, and the others never hear of it.',
    ['node/cluster-races', 'a node that has left does not end in a minority'],
    {
      file: 'src/node/3-cluster/membership/membership-service.js',
      find: '2 * got >= members',
      replace: 'true',
    },
  ),
  canary(
    'old-copy-admits-new-node',
    'A reverted machine admits a new node before any member has refused it, and hands it deleted values.',
    ['node/identity/rollback', 'a reverted machine hands no deleted value to a new node'],
    { file: 'src/protocol/joining/sponsor.js', find: 'needsTransfer && view.mayBeOldCopy', replace: 'false' },
  ),
  canary(
    'returning-member-reuses-a-boot',
    'A member that returns without its disk gets a boot number that is taken, and joins stop for ever.',
    [
      'node/joining/joining',
      'a member that returns without its disk counts on from a boot that is not saved yet',
    ],
    {
      file: 'src/protocol/joining/sponsor.js',
      find: 'factsOf(this.#membership.latest, old.id) ?? old',
      replace: 'old',
    },
  ),
  canary(
    'newcomer-admitted-twice',
    'A node that one member has let in is let in again by another, and then taken for an old copy.',
    ['node/joining/joining', 'a node that another member has just let in is not let in again'],
    {
      file: 'src/protocol/joining/sponsor.js',
      find: 'if (latest.incarnation === request.incarnation)',
      replace: 'if (false)',
    },
  ),
  canary(
    'rows-join-under-prepared-id',
    'A node gets rows under an id that a member which was cut off will remove.',
    ['node/joining/joining', 'a node that is to get rows never joins under a prepared id'],
    {
      file: 'src/protocol/joining/sponsor.js',
      find: "round.kind === 'new' ? round.nodeId : secondId(request.nodeId)",
      replace: 'round.nodeId',
    },
  ),
  canary(
    'decided-join-times-out',
    'A member that cannot save the outcome of a join removes the new node.',
    ['node/joining/joining', 'a promise holds on while the outcome is known and cannot be written'],
    { file: 'src/protocol/joining/sponsor.js', find: ' || this.#isDecided(prepared.nodeId)', replace: '' },
  ),
  canary(
    'abort-names-another-id',
    'The abort of a join names another id than its prepare, so members hold writes back for ever.',
    [
      'node/joining/joining',
      'a failed round releases the members, however many ids of the node have timed out',
    ],
    {
      file: 'src/protocol/joining/sponsor.js',
      find: '#abort({ asked, nodeId }, out) {',
      replace: '#abort({ asked, request: { nodeId } }, out) {',
    },
  ),
  canary(
    'place-kept-in-vain',
    'Partitions wait for ever for a replacement that has joined under another id.',
    ['node/joining/joining', 'a host that a place is kept for in vain has the place removed, once'],
    {
      file: 'src/node/3-cluster/membership/changes.js',
      find: 'confirmed ? staleReservation(latest, self) : undefined',
      replace: 'undefined',
    },
  ),
  canary(
    'earlier-member-of-a-machine-stays',
    'A machine that lost its disk is let in again, and partitions wait for the member that it was.',
    [
      'node/joining/joining',
      'a host that was let in twice, without its disk the second time, gives up the member that it is no more',
    ],
    {
      file: 'src/protocol/membership/replacement.js',
      find: ' || one.peerAddress === own?.peerAddress',
      replace: '',
    },
  ),
  canary(
    'two-records-of-one-change',
    'Members keep different records of a change that was made twice at one stamp.',
    [
      'protocol/membership/gossip',
      'a member that lost its directory and recorded a change once more, at the same stamp, keeps nobody apart',
    ],
    { file: 'src/protocol/membership/state.js', find: 'tieBreakOrder(last, change) < 0', replace: 'false' },
  ),
  canary(
    'gossip-leaves-out-a-split',
    'Gossip tells of moves under a split, and leaves the split out.',
    [
      'protocol/membership/gossip',
      'a change is told to who lacks it, though what is about to be known names it anew',
    ],
    {
      file: 'src/protocol/membership/gossip.js',
      find: 'mine.mayLack(theirs, one, toBe)',
      replace: 'toBe.mayLack(theirs, one)',
    },
  ),
  canary(
    'objectors-look-like-a-split',
    'A joining node takes members that object to it for the sides of a split, and waits for ever.',
    [
      'protocol/identity/identity',
      'a joining node waits at the sides of a split, but not at members that only object to it',
    ],
    { file: 'src/protocol/joining/seen-clusters.js', find: "view?.claim === 'none'", replace: 'true' },
  ),
  canary(
    'late-expiry-is-not-told',
    'Replicas do not tell an expiry that comes minutes after the first of its row.',
    ['node/cluster-races', 'a resumed watch shows an expiry that came long after that of a sibling'],
    {
      file: 'src/node/6-features/watch/expiry-notices.js',
      find: 'expiryMs > sinceMs ?',
      replace: 'expiryMs > sinceMs && expiryMs <= this.#horizonMs + 240_000 ?',
    },
  ),
  canary(
    'start-forgets-later-expiries',
    'After a start, replicas do not tell the later expiries of a row whose first has passed.',
    [
      'node/cluster-races',
      'a resumed watch shows the second expiry of a key although its node has restarted since the first',
    ],
    {
      file: 'src/node/6-features/watch/expiry-notices.js',
      find: 'this.#readPast(expiryKey(0, NOTHING), LATER_ROWS);',
      replace: '',
    },
  ),
  canary(
    'gc-ignores-watches',
    'A tombstone goes while a watch remembers the deleted value, which it then merges with the next write.',
    ['node/tombstone-gc/gc-responder', 'a key whose state a watch remembers is not agreed to'],
    {
      file: 'src/node/4-upkeep/tombstone-gc/gc-responder.js',
      find: 'if (this.#deps.isRemembered(rowKey))',
      replace: 'if (false)',
    },
  ),
  canary(
    'resumed-watch-misses-expiry',
    'The notice of an expiry is taken for a repeat of what a timer has shown to other watches.',
    [
      'node/watch/watch-races',
      'a watch that resumes between a timer and the notices of an expiry is shown it',
    ],
    { file: 'src/node/6-features/watch/topic.js', find: 'this.#keys.showAgain();', replace: '' },
  ),
  canary(
    'state-older-than-cursor',
    'A resumed watch is shown a state from before its cursor, and a client that leaves then keeps it.',
    [
      'node/watch/watch-races',
      'a resumed watch is not shown a state without a majority from before its cursor',
    ],
    {
      file: 'src/node/6-features/watch/prefix-watcher.js',
      find: 'if (this.#mayPredateCursor(basis))',
      replace: 'if (false)',
    },
  ),
  canary(
    'cursor-passes-overtaken-key',
    'A replay moves the cursor past a change that it has left out for an older state.',
    [
      'node/watch/watch-races',
      'a cursor does not pass a change that a replay has left out for an older state',
    ],
    {
      file: 'src/node/6-features/watch/prefix-watcher.js',
      find: 'if (!isPartial ||',
      replace: 'if (true ||',
    },
  ),
  canary(
    'state-before-marks',
    'A watch takes a state before it has a position in the logs, so a later delete may never be replayed.',
    ['node/watch/watch-races', 'a watch takes no state before it has a position in the logs'],
    {
      file: 'src/node/6-features/watch/prefix-watcher.js',
      find: "'paused' && this.#progress !== undefined",
      replace: "'paused'",
    },
  ),
  canary(
    'ignored-state-overtakes-page',
    'A paused watch ignores a state, and leaves the key out of its page as if it had taken it.',
    [
      'node/watch/watch-races',
      'a slow client gets a key from its page although the topic has shown it to others meanwhile',
    ],
    {
      file: 'src/node/6-features/watch/watcher.js',
      find: "if (this.#phase === 'restarting' || !this.takesStates)",
      replace:
        "this.#page.overtaken?.add(change.name); if (this.#phase === 'restarting' || !this.takesStates)",
    },
  ),
  canary(
    'watch-reads-at-each-promise',
    'Watches read an atomic key at each promise, and so outbid every write.',
    ['node/cluster-races', 'a watch of atomic keys is not told of a promise'],
    { file: 'src/node/6-features/watch/publisher.js', find: ' && !changesOnlyBallots(commit)', replace: '' },
  ),
  canary(
    'restored-tombstone-hides-writes',
    'A restored tombstone of an atomic key hides that later writes were forgotten.',
    [
      'protocol/atomic/atomic-decide',
      'a tombstone from below the floor does not prove that no later write happened',
    ],
    {
      file: 'src/protocol/atomic/decide.js',
      find: 'state.value === undefined && accepted <= floor',
      replace: 'false',
    },
  ),
  canary(
    'owner-takes-over-fallback-totals',
    'A new owner takes over the totals that it made as a fallback, and loses those that are still in a hint.',
    [
      'node/cluster-races',
      'a counter keeps the increments of a fallback that becomes an owner before its hint is delivered',
    ],
    { file: 'src/node/5-requests/documents/change-writer.js', find: ' as a fallback`', replace: '`' },
  ),
  canary(
    'new-member-links-with-staging',
    'A member without a majority links with a staging cluster that is older than it, and passes its gossip on.',
    [
      'node/identity/second-cluster',
      'a new member without a majority links with no staging cluster, also while the real members are down',
    ],
    {
      file: 'src/protocol/identity/handshake-cases.js',
      find: 'p.isEstablished && p.saysUnknown',
      replace: 'false',
    },
  ),
  canary(
    'build-waits-for-left-behind-row',
    'An index build waits for ever at a damaged row that its node no longer owns.',
    ['node/indexes/index-life', 'a build passes over a damaged row that a move has left behind'],
    { file: 'src/node/6-features/indexes/index-steps.js', find: '? passLostRow()', replace: '? write()' },
  ),
  canary(
    'build-waits-for-row-of-missing-key',
    'An index build waits for ever at a damaged row whose key no other owner has.',
    ['node/indexes/index-life', 'a build passes over a damaged row whose key no other owner has'],
    {
      file: 'src/node/6-features/indexes/index-steps.js',
      find: ' && !rebuilder.isMissingElsewhere(rowKey)',
      replace: '',
    },
  ),
  canary(
    'ordered-write-meets-a-stop',
    'Updates with rerun go on to a first owner that stops, and end in doubt when it closes its connections.',
    ['node/documents/document-routing', 'no write is forwarded to a first owner that has said that it stops'],
    { file: 'src/node/5-requests/forwarder.js', find: '!peers.isStopping(owner) &&', replace: '' },
  ),
  canary(
    'stop-outruns-its-notice',
    'A stopping owner closes its connections before a far peer has heard of the stop, whose writes end in doubt.',
    [
      'node/requests/clean-stop',
      'a clean stop leaves no forwarded write in doubt, however far its sender is',
    ],
    {
      file: 'src/node/5-requests/forward-handler.js',
      find: 'peers.isUp(peer) && peers.owesRoundTrip(peer)',
      replace: 'false',
    },
  ),
  canary(
    'damaged-hint-has-no-size',
    'A damaged hint counts as empty at a start and in full at its delivery, so the node exceeds its capacity for hints.',
    [
      'node/hints/hints',
      'the count of hints returns to zero, whichever of their entries were damaged before a start',
    ],
    {
      file: 'src/node/2-local/hints/hints.js',
      find: 'this.count.replace(key, undefined, record);',
      replace: '',
    },
  ),
  canary(
    'expiry-overfills-hints',
    'The removal of an expired value copies its siblings into a hint, beyond the capacity for hints.',
    [
      'node/hints/hints',
      'an expiry adds the values that the owners keep only to a hint that has room for them',
    ],
    { file: 'src/protocol/hints/hint-queues.js', find: 'length > row.length &&', replace: 'false &&' },
  ),
  canary(
    'admitted-start-is-forgotten',
    'A member at a new address is refused for good as a copy, because its first links ended before any gossip.',
    [
      'protocol/identity/identity',
      'a member at a new address is admitted again if its link ended before any gossip',
    ],
    {
      file: 'src/protocol/identity/identity.js',
      find: 'this.#linkedStarts.get(id) !== startName(hello)',
      replace: 'true',
    },
  ),
  canary(
    'ended-node-awaits-pings',
    'A node that has left keeps its connections open for five seconds, and its peers suspect it.',
    ['node/requests/clean-stop', 'a node that has left stops without waiting for pings'],
    {
      file: 'src/node/7-assembly/supervisor.js',
      find: "(this.#life.phase === 'ended' || running",
      replace: '(running',
    },
  ),
  canary(
    'bug-aborts-its-frame',
    'A bug in one message loses the later ones of its frame, while the connection stays open.',
    ['node/requests/request-path', 'a bug in one message spares the others of its frame'],
    { file: 'src/node/5-requests/request-path.js', find: 'if (isMalformed(error))', replace: 'if (true)' },
  ),
  canary(
    'lost-hint-entries-stay-lost',
    'If a table repair removes entries of hints, their writes are not delivered.',
    [
      'node/hints/hints',
      'a start derives the hints from their records, whichever entries and marks are lost',
    ],
    { file: 'src/node/2-local/hints/hints.js', find: 'mayWrite &&', replace: 'false &&' },
  ),
  canary(
    'restart-shows-no-members',
    'A node shows an empty cluster while it restarts after a table repair.',
    ['node/repair/restart-hold', 'a restarting node shows its last known members at every moment'],
    {
      file: 'src/node/7-assembly/supervisor.js',
      find: 'return this.#lastKnown;',
      replace: 'return undefined;',
    },
  ),
  canary(
    'gc-blames-its-own-node',
    'A flush hears of a lost member before the round does, which then reports its own node as unavailable.',
    [
      'node/tombstone-gc/lost-flush',
      'a round that loses a member during the flush blames that member, and not its own node',
    ],
    {
      file: 'src/node/2-local/peers/conversations.js',
      find: "(this.rowKeyOf(id) === undefined) === (of === 'services')",
      replace: 'true',
    },
  ),
  canary(
    'subscription-id-reissued',
    'After ids have wrapped, a new subscription silences the old one with its id.',
    ['node/watch/wrapped-ids', 'a watch goes on when the ids of its subscriptions come round again'],
    { file: 'src/node/6-features/watch/watches.js', find: 'this.#feeds.idsInUse()', replace: '[]' },
  ),
  canary(
    'former-member-denies-its-writes',
    'A former member says that others have the writes that it took while cut off.',
    ['node/identity/former-member', 'a former member that took writes keeps them, and says so at each start'],
    { file: 'src/node/3-cluster/membership/departure.js', find: '? LEFT_WITH_ROWS :', replace: '? LEFT :' },
  ),
  canary(
    'uncounted-hints-stop-gc',
    'A node that cannot scan collects no tombstones.',
    ['node/repair/bad-disk', 'a single node that starts with a damaged table collects new tombstones'],
    { file: 'src/node/2-local/hints/hints.js', find: "record && 'unreadable'", replace: "'unreadable'" },
  ),
  canary(
    'mark-overwritten-unread',
    'The next batch hides that the database has gone back.',
    [
      'node/repair/bad-disk',
      'a database that goes back under a running node is noticed, with or without a write',
    ],
    {
      file: 'src/node/1-base/storage/guard.js',
      find: '(done) => this.#checkMark(done)',
      replace: '(done) => done()',
    },
  ),
  canary(
    'crash-forgets-a-table-repair',
    'A start takes a table repair for a lost log.',
    [
      'node/storage/guard-fence',
      'damaged tables are removed while fenced, and the loss is first saved in the side file and then reported',
    ],
    { file: 'src/node/1-base/storage/format.js', find: 'LOST_TAIL | LOST_TABLE', replace: 'LOST_TAIL' },
  ),
  canary(
    'refilling-owner-is-not-asked-again',
    'With two owners, one damaged row fails listings until a restart.',
    [
      'node/repair/bad-disk',
      'with two owners, a row that both have lost is given up after the refill, named and reported',
    ],
    { file: 'src/node/4-upkeep/repair/rebuilder.js', find: 'machine.awaitsRefill', replace: 'false' },
  ),
  canary(
    'sole-member-stops-dialling',
    'A snapshot of a single node serves beside its cluster.',
    [
      'node/repair/bad-disk',
      'a snapshot of a single node is set aside, however long before its cluster it starts',
    ],
    { file: 'src/node/3-cluster/joining/seed-dialer.js', find: ' && !mayHaveGrown', replace: '' },
  ),
  canary(
    'old-copy-goes-in-silence',
    'A directory with acknowledged writes is set aside without a report.',
    ['node/repair/bad-disk', 'a directory that is set aside for a damaged record of progress is reported'],
    { file: 'src/node/3-cluster/identity/identity-service.js', find: ", unmerged: 'old-copy'", replace: '' },
  ),
  canary(
    'joiner-trusts-its-first-state',
    'A node whose join is void from its start counts as a member, and owns nothing.',
    ['node/joining/void-join', 'a node renews a join that is already void when it is let in'],
    {
      file: 'src/node/3-cluster/membership/membership-service.js',
      find: 'this.changes.correct();',
      replace: ';',
    },
  ),
  canary(
    'earlier-pong-counts',
    'The answer to an earlier ping ends the wait for a later one, so a stop closes before its peer knows of it.',
    ['node/requests/clean-stop', 'a clean stop does not take the answer to an earlier ping for its own'],
    {
      file: 'src/node/2-local/peers/peers.js',
      find: 'peer.owedRoundTrips++',
      replace: 'peer.owedRoundTrips = 1',
    },
  ),
  canary(
    'stop-skips-new-peers',
    'A peer that connects during a stop is not told of it, and forwards writes until the connection closes.',
    ['node/requests/clean-stop', 'a clean stop is announced to a peer that connects meanwhile'],
    {
      file: 'src/node/7-assembly/running.js',
      find: 'this.parts.requests.forwards.announceStop(peer);',
      replace: '',
    },
  ),
  canary(
    'stopping-owner-accepts-an-offer',
    'A stopping owner accepts the offer of a write, and is gone when the write arrives.',
    [
      'node/requests/clean-stop',
      'a clean stop leaves no forwarded write in doubt, however far its sender is',
    ],
    { file: 'src/node/5-requests/forward-handler.js', find: 'isStopping ? stopRefusal(id) : ', replace: '' },
  ),
  canary(
    'failed-batch-counts-as-damage',
    'A scan shows the rows of a failed batch as unreadable, so a refill leaves them out and reports a loss.',
    ['node/storage/guard', 'a row of a batch that fails is never shown, however early the engine showed it'],
    {
      file: 'src/node/1-base/storage/scan-queue.js',
      find: 'done({ rows: [], ...FAILED });\n            const',
      replace:
        "done({ rows: rows.map(({ rowKey }) => ({ rowKey, row: 'unreadable' })), ...pageEnd(range, result, true) });\n            const",
    },
  ),
  canary(
    'refill-leaves-its-loss-unrecorded',
    'A node whose short refill has ended takes its data for lost again at its next start.',
    ['node/repair/refill-pages', 'a node that has been refilled still counts after its next start'],
    { file: 'src/node/4-upkeep/repair/rebuilder.js', find: 'this.#deps.guard.lossRecorded();', replace: '' },
    JOIN_RECORDS_NO_LOSS,
  ),
  canary(
    'full-disk-ends-table-repair',
    'A table repair that has met a full disk is never tried again, so its node can neither list nor leave.',
    ['node/repair/table-repair', 'TableRepair repeats a repair that a full disk has stopped'],
    { file: 'src/node/1-base/storage/recovery.js', find: "error.kind !== 'corrupt'", replace: 'false' },
  ),
  canary(
    'one-of-two-owners-keeps-a-damaged-row',
    'With two owners, a damaged row whose key the other lacks fails listings, queries and watches for ever.',
    [
      'node/indexes/index-life',
      'of two owners, one gives up a damaged row whose key the other lacks, and no other row',
    ],
    { file: 'src/node/4-upkeep/repair/rebuilder.js', find: 'isMissing && isInEveryQuorum', replace: 'false' },
  ),
  canary(
    'refill-begins-anew',
    'A node that has lost its database fetches all rows again after each restart during its refill.',
    ['node/repair/refill-pages', 'a refill that is interrupted does not fetch its finished partitions again'],
    JOIN_RECORDS_NO_LOSS,
  ),
  canary(
    'only-side-file-knows-of-others',
    'A member that has lost its membership, and then its side file, serves as a cluster of one.',
    [
      'node/identity/second-cluster',
      'a member that has lost its membership, and then its side file, does not serve alone',
    ],
    { file: 'src/protocol/life-cycle.js', find: 'hadForgotten ||', replace: '' },
  ),
  canary(
    'empty-node-founds-at-once',
    'A first node that has lost its disk, and has no --join, serves an empty cluster until a member calls it.',
    ['node/joining/founding', 'an emptied first node acknowledges nothing, and rejoins its cluster'],
    { file: 'src/protocol/life-cycle.js', find: "found.mayBeKnown ? 'join' : 'found'", replace: "'found'" },
  ),
]
