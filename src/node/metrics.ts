/**
 * The node's metrics: names without their prefix, and help texts. Released names must not change. A name that ends in
 * _total is a counter, any other a gauge.
 */
export const METRICS = {
  storage_commits_total: 'Batches of rows written to the database (group commits)',
  storage_rows_written_total: 'Rows written to the database',
  storage_bytes_written_total: 'Bytes of rows written to the database',
  storage_rows_read_total: 'Rows read from the database',
  storage_cache_hits_total: 'Reads answered from the row cache',
  storage_rows_damaged_total: 'Rows that were damaged on disk',
  storage_tables_damaged: '1 while a table of the database is damaged: no listings and no anti-entropy here',
  storage_tables_mended_total: 'Table repair: damaged tables removed from the database',
  storage_fences_total: 'How often the database was closed, checked and reopened after a failed write',
  storage_refused_total:
    'Writes refused because the disk is full, or because too many wait for it (overloaded)',
  storage_rows_buffered_total: 'Rows acknowledged from memory, with --durability buffered or memory',
  storage_buffered_rows: 'Rows in the write buffer that are not on disk yet',
  storage_buffered_bytes: 'Bytes in the write buffer that are not on disk yet',
  storage_buffered_rows_lost_total: 'Rows of the write buffer that were lost when the database closed',
  storage_queued_writes: 'Writes that wait for the disk',
  storage_queued_bytes: 'Bytes of the writes that wait for the disk',
  storage_queued_reads: 'Reads that wait for the disk',
  storage_cache_bytes: 'Memory of the row cache',
  storage_free_bytes: 'Free disk space; -1 before it was measured',
  storage_stalled_seconds: 'How long an overdue write to the disk has taken so far; 0 if there is none',
  storage_open: '1 while the database is open for writes',
  wire_version: 'The wire version that all members use together',
  storage_version: 'The storage version that all members use together',
  requests_admitted_total: 'Admission control: client requests accepted',
  requests_shed_total: 'Admission control: client requests refused because of overload (load shedding)',
  requests_limit: 'Admission control: how many client requests may be in progress',
  queue_delay_seconds: 'How long requests wait for the event loop and for the disk',
  peer_requests_refused_total: 'Requests of other members refused because of overload',
  background_units_total: 'Background work by task; a unit is about the work of one request',
  background_grant: 'Background rate limit: units a second for each task',
  background_slices_total: 'Steps of background work, by task',
  background_slice_seconds: 'How long a step of background work blocks the event loop, by task',
  background_slice_longest_seconds: 'The longest step of background work since the start, by task',
  request_p99_seconds: 'p99 latency of client requests now, and without background work (quiet)',
  requests_in_flight: 'Operations that this node coordinates now, for clients or in the background',
  replica_operations: 'Reads and writes in progress on this replica',
  peers_connected: 'Members that this node is connected to',
  peers_in_the_clear: 'Members with unencrypted connections although this node encrypts',
  peers_suspected: 'Failure detection: members that are connected but do not answer',
  control_round_trip_seconds: 'The slowest round trip to another member',
  suspicions_total: 'Failure detection: how often a member was suspected',
  probes_sent_total: 'Failure detection: probes sent to silent members',
  hints_held: 'Hinted handoff: hints held for owners that are away',
  hints_bytes: 'Hinted handoff: bytes of the hints held',
  hints_delivered_total: 'Hint replay: hints that reached their owners',
  hints_refused_total: 'Hinted handoff: hints refused because --hint-bytes was reached',
  hints_damaged_total: 'Hinted handoff: hints that were damaged on disk',
  requests_stood_in_total:
    'Sloppy-quorum fallback: requests coordinated here because no owner of the key could be reached',
  requests_hedged_total: 'Requests sent to another replica because one was late (speculative retry)',
  members: 'Members of the ring',
  rebuilding: '1 while this replica fetches lost rows from others and does not count for reads',
  rows_to_recover: 'Unreadable rows that are still to be fetched from other replicas',
  rows_recovered_total: 'Unreadable rows that were fetched from other replicas',
  frames_received_total: 'Frames received from other members',
  frames_malformed_total: 'Malformed frames received from other members',
  bugs_total: 'Bugs in Rotunda that this node has logged',
  pauses_total: 'How often the process was paused or got no processor time',
  tables_learned_total: 'How often a request showed that two members knew different rings',
  read_repairs_sent_total: 'Read repair: writes sent to outdated replicas',
  requests_forwarded_total: 'Requests forwarded to an owner of their key',
  reads_sparing_total: 'Reads that asked only as many replicas as R needs',
  large_writes_waiting: 'Writes of large values that wait for their turn',
  peer_messages_waiting: 'Messages that wait because the connection to a member is full',
  peer_messages_held_total: 'Messages that had to wait because the connection to a member was full',
  peer_answers_without_value_total:
    'Answers sent without their value because the connection to a member was full',
  read_repairs_left_out_total: 'Read repair: repairs left out because the connection to a member was full',
  gossip_frames_left_out_total: 'Gossip and probes left out because the connection to a member was full',
  partitions_moving: 'Rebalancing: partitions with pending owners',
  partitions_to_hand_over:
    'Partition transfer: partitions that this node has still to send to pending owners',
  partitions_moving_seconds_left: 'Rebalancing: time left; 0 if unknown',
  transfer_rows_sent_total: 'Partition transfer: rows sent to other owners',
  transfer_bytes_sent_total: 'Partition transfer: bytes sent to other owners',
  transfer_rows_dropped_total: 'Cleanup: rows removed here because other members own them now',
  transfer_rows_unreadable_total: 'Partition transfer: unreadable rows that no other member had',
  partitions_wait_for_members_away: 'Rebalancing: members that it waits for and that are away',
  exchanges_total: 'Anti-entropy: comparisons with another replica, by result',
  exchange_keys_repaired_total: 'Anti-entropy: keys repaired on this replica (pulled) or the other (pushed)',
  exchange_bytes_sent_total: 'Anti-entropy: bytes sent',
  exchange_false_alarms_total:
    'Anti-entropy: segments of hash trees that differed although their keys did not',
  exchanges_in_flight: 'Anti-entropy: comparisons in progress',
  trees_stale: 'Anti-entropy: hash trees that are still to be built',
  tree_faults_total: 'Anti-entropy: bugs that made the node rebuild its hash trees',
  exchange_oldest_age_seconds:
    'Anti-entropy: the longest time since a partition was found equal on its replicas',
  exchange_age_seconds: 'Anti-entropy: time since the partition was found equal on its replicas',
  tombstones: 'Keys of which this node holds nothing but tombstones',
  expired_keys_total: 'Expiry: keys whose expired values were removed in rounds that this node led',
  expiry_lag_seconds: 'Expiry: how long the next expired value has been waiting for its removal',
  reaping_rounds_total: 'Tombstone GC: rounds started',
  reaping_rounds_stopped_total: 'Tombstone GC: rounds that could not finish because of another member',
  tombstones_reaped_total: 'Tombstone GC: tombstones removed',
  clocks_crowded: 'Version-vector pruning: keys that wait for it',
  clocks_shed_total: 'Version-vector pruning: keys done',
  reaping_stopped_by: 'Tombstone GC: members that it waits for',
} as const

export type MetricName = keyof typeof METRICS

/** A metric, or one of its series: `name{a="b"}`. */
export type Series = MetricName | `${MetricName}{${string}}`

/** The counters that the parts of a running node share. */
export function newCounts() {
  return {
    framesIn: 0,
    badFrames: 0,
    bugs: 0,
    pauses: 0,
    learned: 0,
    repairsSent: 0,
    forwarded: 0,
    suspicions: 0,
    probes: 0,
    coordinatedAsFallback: 0,
    sparing: 0,
  }
}

export type Counts = ReturnType<typeof newCounts>
