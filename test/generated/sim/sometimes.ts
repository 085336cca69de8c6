/**
 * Branches that a few hundred seeds must reach ("sometimes assertions"). Passing seeds say nothing about a branch that
 * they never reach.
 */
const EXPECTED: Readonly<Record<string, string>> = {
  acknowledged: 'a write was acknowledged',
  'claims checked: acknowledgements': "a replica's answer was held against its disk",
  'claims checked: transferred rows': 'a transferred row was looked for on its new owner',
  'claims checked: refilled rows': 'a row was looked for on a refilled node',
  'claims checked: hints for successors': "a hint was looked for on the owner that takes its target's place",
  'hints beyond half of their capacity': 'hints that fill most of their capacity were held against it',
  'copies interrupted': 'a connection was reset in the middle of the copy of a partition',
  'row bounds learned again': 'a node did not trust the stored bounds of its rows, and scanned them',
  'request ids reused': 'the request ids of a node wrapped',
  'change leave': 'a member was asked to leave',
  'siblings seen': 'a read showed several versions',
  retries: 'a client sent an operation again',
  'deletes without context': 'a delete looked for itself what to remove',
  'puts that replace': 'a put looked for itself what to replace',
  'unasked repeats': 'a put without a name was sent again',
  'insistent repeats': 'a put that was not acknowledged was sent again until it was',
  'changes repeated': 'a change of a document was sent again',
  'repeats too late': 'a repeated change was refused, since its document had forgotten the name',
  'documents updated': 'an update wrote what it had made of its read',
  'updates refused': 'an update found its document deleted or expired',
  'updates of an earlier life refused': 'an update found its document deleted, and another one put',
  'exact updates resolved by a repeat': 'the repeat of an exact update without an answer has resolved',
  'exact updates void': 'the repeat of an exact update found that no attempt had counted',
  'held attempts judged': 'an attempt arrived when its key was back at what the update had read',
  'failed updates judged': 'a change had built on a failed update, beside a rival that resolved',
  'held steps of clears judged': 'the step of a clear arrived after the next write',
  'stale updates refused': 'an update with rerun found its document changed',
  'missing documents not created': 'a change with create: false found no document',
  'document deletes refused': 'the context of a delete had missed a change',
  'idle removals': 'a removal found no document, and created none',
  'documents touched': 'a document was touched among its changes',
  'documents joined': 'a reader was shown the join of several versions of a document',
  'local reads checked': "a local read was held against its site's writes",
  'local reads checked after a change of zones':
    'such a read was checked after a member had got another zone',
  'zones writes checked': 'a write with w=zones was looked for on the disks of two zones',
  'sites cut off': 'a whole site was cut off',
  'sites lost': 'all nodes of a site went down at once',
  'write TIMEOUT': 'a write was left indeterminate',
  'write QUORUM_UNMET': 'a write found too few replicas',
  'write STORAGE_FULL': 'a full disk refused a write',
  'read QUORUM_UNMET': 'a read found too few replicas',
  requests_forwarded_total: 'a node that is no owner forwarded a request',
  peer_messages_held_total: 'a value waited for room on a connection',
  read_repairs_left_out_total: 'a repair was left out, because its replica had more to take than it could',
  read_repairs_sent_total: 'a read repaired a replica',
  suspicions_total: 'a peer that did not answer was suspected',
  'log peer-answers-again': 'a suspected peer answered again',
  'acknowledged with nodes standing in': 'a write was acknowledged with hints among its copies',
  requests_stood_in_total: 'a node coordinated for owners of which it could reach none',
  hints_delivered_total: 'a hint was replayed',
  hints_refused_total: 'a hint was refused for want of room',
  'log hints-found': 'a node found hints at its start',
  'exchanges_total{result="same"}': 'two replicas compared their trees and were alike',
  'exchanges_total{result="repaired"}': 'two replicas compared their trees and exchanged what differed',
  'exchanges_total{result="broken-off"}': 'an exchange was broken off',
  'exchange_keys_repaired_total{direction="pulled"}': 'an exchange brought a row here',
  'exchange_keys_repaired_total{direction="pushed"}': 'an exchange sent a row there',
  'log trees-building': 'trees were built by scanning',
  'log trees-kept': 'trees were taken over from the stop before',
  storage_rows_buffered_total: 'a row was acknowledged from memory',
  tombstones_reaped_total: 'a tombstone was collected',
  clocks_shed_total: 'a version vector was pruned',
  'background_units_total{task="reaping"}': 'tombstone GC was paid for',
  'damaged frames': 'a damaged frame was noticed',
  'read of a crowd OVERLOADED': 'one of a crowd was refused',
  pauses_total: 'a node noticed that it had stood still',
  storage_rows_damaged_total: 'a damaged row was noticed',
  'log storage-fenced': 'a failed write fenced a node',
  'log storage-reopened': 'a fenced node came back',
  'log storage-lost-rows': 'a lost tail was noticed',
  'log rebuild-begun': 'a replica that lost rows began to fetch them',
  'log rebuild-complete': 'such a replica became whole again',
  'log must-stop': 'a superseded node stopped itself',
  'leaves cancelled': 'a leave was taken back',
  'joins during a stall': 'a node was started to help a move that stood still',
  'log waiting-to-join': 'a node had to wait to be let in',
}

/** Expected only where seeds have watchers. */
const OF_WATCHERS: Readonly<Record<string, string>> = {
  'watches resumed without a restart': 'a watch went on from a cursor',
  'watches resumed with a restart': 'a cursor could not be used',
  'running watches restarted': 'a running watch restarted',
  'watches that outlasted a clean restart': 'a member restarted cleanly, and a watch did not',
  'watchers that left in a snapshot': 'a watcher left between restart and ready',
  'watchers that lost their node': 'a watcher lost its node',
  'watch event isolated': 'a node told a watcher that it was cut off',
  'watch event error': 'a node ended a watch',
}

/** Expected only where seeds have atomic keys. */
const OF_ATOMIC_KEYS: Readonly<Record<string, string>> = {
  'atomic written': 'a conditional write succeeded',
  'atomic counted': 'an increment succeeded',
  'atomic repeats done': 'a repeat of an atomic write succeeded',
  'atomic refusals that say forgotten': 'an atomic key had forgotten the version that a write named',
  'atomic rows dropped between lives': 'the row of an atomic key was dropped while clients worked',
  'atomic watch events': 'a watch showed an atomic key',
  atomic_collisions_total: 'the rounds of two coordinators collided',
  atomic_prepares_skipped_total: 'an atomic write skipped its prepare',
  atomic_inquiries_total: 'a node asked for the outcome of a forwarded atomic write',
}

/** Expected only where seeds have transactions. */
const OF_TRANSACTIONS: Readonly<Record<string, string>> = {
  'transaction snapshot': 'a transaction read several keys at one moment',
  'transaction refused': 'a check of a transaction failed',
  'transaction TRANSACTION_CONFLICT': 'a transaction was aborted by another request',
  'transaction TIMEOUT': 'a transaction was interrupted',
  'transaction repeats done': 'the repeat of a transaction found it committed',
  'transaction repeats refused': 'the repeat of a transaction found it aborted',
  'listings after a commit': 'a listing was held against a transaction',
  'ends of records awaited': 'the records of transactions expired',
}

/** Expected only where seeds have indexes. */
const OF_INDEXES: Readonly<Record<string, string>> = {
  'query index-building': 'a query met an index that too few had built',
  'query no-index': 'a query met a dropped index',
  index_keys_filed_total: 'a build filed keys that were there before',
  index_entries_swept_total: 'the entries of a dropped index were swept',
  'log index-rebuilding': 'an index with doubtful entries was built again',
}

/** Those that never happened, in words. */
export function neverHappened(counts: ReadonlyMap<string, number>): readonly string[] {
  const expected = {
    ...EXPECTED,
    ...(counts.has('watch event ready') && OF_WATCHERS),
    ...(counts.has('queries with matches') && OF_INDEXES),
    ...(counts.has('merges found on a majority') && {
      merges_written_total: 'concurrent changes of indexed fields took a further round',
    }),
    ...(counts.has('atomic read') && OF_ATOMIC_KEYS),
    ...(counts.has('transaction committed') && OF_TRANSACTIONS),
    ...(counts.get('writes_sparing_total') && { writes_hurried_total: 'a late write hurried a spare owner' }),
  }
  return Object.entries(expected).flatMap(([name, words]) => (counts.get(name) ? [] : [words]))
}
