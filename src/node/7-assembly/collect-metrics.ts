/** Collects the current values of the metrics that metrics.ts declares. */

import { limits } from '../../common/limits.js'
import { BACKLOGS, JOBS, PACES } from '../../common/status/terms.js'
import type { Network } from '../../ports/network.js'
import { TASKS } from '../../protocol/background/governor.js'
import { lastBackupOf } from '../../protocol/backups/last-backup.js'
import { presentMembers } from '../../protocol/membership/state.js'
import type { Measurements } from '../1-base/api/administration.js'
import type { MetricName, Series } from '../1-base/metrics.js'
import { SLICE_KINDS } from '../1-base/slices.js'
import type { StorageGuard } from '../1-base/storage/index.js'
import { stuckTransactions } from '../6-features/transactions/stuck.js'
import type { NodeParts } from './wiring/parts.js'

export function measurements(
  guard: StorageGuard,
  running: NodeParts | undefined,
  network: Pick<Network, 'inTheClear'> = {},
): Measurements {
  const out = storageMeasurements(guard)
  out.set('storage_database_bytes', guard.size.bytes)
  if (running === undefined) return out
  const { counts, requests } = running
  const { admission, conversations, coordinator, outbox, replica } = requests
  const { wire, storage } = running.membershipService.versions.inUse
  out.set('memory_bytes', running.ports.host?.resources().memoryBytes ?? 0)
  out.set('memory_limit_bytes', running.options.memory?.limitBytes ?? 0)
  out.set('wire_version', wire)
  out.set('storage_version', storage)
  out.set('requests_admitted_total', admission.counts.admitted)
  out.set('requests_shed_total', admission.counts.shed)
  out.set('requests_limit', admission.limit)
  out.set('queue_delay_seconds{queue="loop"}', admission.lateMs / 1_000)
  out.set('queue_delay_seconds{queue="disk"}', admission.behindMs / 1_000)
  out.set('peer_requests_refused_total', admission.counts.floods)
  governorMeasurements(running, out)
  sliceMeasurements(guard, out)
  out.set('requests_in_flight', conversations.size)
  out.set('replica_operations', replica.operations)
  out.set('peers_connected', running.peers.ids.length)
  out.set('cluster_split', running.identity.isSplit ? 1 : 0)
  out.set('clones_refused', running.identity.conflicts.filter(({ why }) => why === 'clone').length)
  out.set('peers_in_the_clear', network.inTheClear?.().length ?? 0)
  tokenMeasurements(running, out)
  out.set('peers_suspected', running.peers.suspected)
  out.set('members_late', running.peers.health.avoided)
  out.set('control_round_trip_seconds', running.peers.longestRoundTripMs / 1_000)
  out.set('suspicions_total', counts.suspicions)
  out.set('probes_sent_total', counts.probes)
  const { replayed, refused, damaged } = replica.hints.count
  const unknown = unknownBacklogs(running)
  for (const job of BACKLOGS) out.set(`backlog_unknown{task="${job}"}`, unknown.includes(job) ? 1 : 0)
  out.set('hints_held', replica.hints.held.hints)
  out.set('hints_bytes', replica.hints.held.bytes)
  out.set('hints_delivered_total', replayed)
  out.set('hints_refused_total', refused)
  out.set('hints_damaged_total', damaged)
  out.set('requests_stood_in_total', counts.coordinatedAsFallback)
  out.set('requests_hedged_total', conversations.late)
  out.set('members', running.membership.ring.members.length)
  out.set('rows_to_recover', running.rebuilder.suspectRows)
  out.set('rows_recovered_total', running.rebuilder.rowsRecovered)
  out.set('frames_received_total', counts.framesIn)
  out.set('frames_malformed_total', counts.badFrames)
  out.set('bugs_total', running.bugs.count)
  out.set('pauses_total', counts.pauses)
  out.set('tables_learned_total', counts.learned)
  out.set('read_repairs_sent_total', counts.repairsSent)
  out.set('requests_forwarded_total', counts.forwarded)
  out.set('reads_sparing_total', counts.readsSkipping)
  out.set('writes_sparing_total', counts.writesSparing)
  out.set('writes_hurried_total', counts.writesHurried)
  out.set('large_writes_waiting', coordinator.largeWritesWaiting)
  out.set('peer_messages_waiting', outbox.messagesWaiting)
  out.set('peer_messages_held_total', outbox.messagesHeld)
  out.set('peer_answers_without_value_total', outbox.answersWithoutValue)
  out.set('read_repairs_left_out_total', outbox.repairsLeftOut)
  out.set('gossip_frames_left_out_total', outbox.controlFramesLeftOut)
  refillMeasurements(running, out)
  tableMeasurements(running, out)
  indexMeasurements(running, out)
  transferMeasurements(running, out)
  entropyMeasurements(running, out)
  gcMeasurements(running, out)
  expiryMeasurements(running, out)
  watchMeasurements(running, out)
  transactionMeasurements(running, out)
  healthMeasurements(running, out)
  return out
}

function tokenMeasurements({ tokenMonitor }: NodeParts, out: Map<Series, number>): void {
  const { expiring, counts } = tokenMonitor
  out.set('tokens_expiring', expiring.length)
  out.set('token_expired_refusals_total', counts.expired)
  out.set('requests_without_token_total{reason="missing"}', counts.missing)
  out.set('requests_without_token_total{reason="malformed"}', counts.malformed)
}

function storageMeasurements(guard: StorageGuard): Map<Series, number> {
  const { stats } = guard
  return new Map<Series, number>([
    ['storage_commits_total', stats.commits],
    ['storage_rows_written_total', stats.rowsWritten],
    ['storage_bytes_written_total', stats.bytesWritten],
    ['storage_rows_read_total', stats.rowsRead],
    ['storage_cache_hits_total', stats.cacheHits],
    ['storage_rows_damaged_total', stats.rowsDamaged],
    ['storage_tables_damaged', stats.tablesDamaged],
    ['storage_tables_mended_total', stats.tablesRepaired],
    ['storage_fences_total', stats.fences],
    ['storage_refused_total{reason="full"}', stats.refusedFull],
    ['storage_refused_total{reason="overloaded"}', stats.refusedOverloaded],
    ['storage_rows_buffered_total', stats.rowsBuffered],
    ['storage_buffered_rows', stats.bufferedRows],
    ['storage_buffered_bytes', stats.bufferedBytes],
    ['storage_buffered_rows_lost_total', stats.bufferLost],
    ['storage_queued_writes', stats.queuedWrites],
    ['storage_queued_bytes', stats.queuedBytes],
    ['storage_queued_reads', stats.queuedReads],
    ['storage_cache_bytes', stats.cacheBytes],
    ['storage_free_bytes', stats.freeBytes],
    ['storage_stalled_seconds', guard.stalledMs / 1000],
    ['storage_open', guard.state === 'open' ? 1 : 0],
  ])
}

export function unknownBacklogs({ requests: { replica }, antiEntropy, expiryBacklog, scrub }: NodeParts) {
  const isKnown = {
    hints: replica.hints.isCounted,
    'anti-entropy': antiEntropy.syncTimes.hasComparedAll,
    tombstones: replica.tombstones.isComplete,
    expiry: expiryBacklog.isCounted,
    scrub: scrub.isLoaded,
  }
  return BACKLOGS.filter((job) => !isKnown[job])
}

function tableMeasurements({ scrub }: NodeParts, out: Map<Series, number>): void {
  const { report } = scrub
  out.set('storage_level0_tables', report?.level0Tables ?? 0)
  out.set('storage_background_errors_total', report?.backgroundErrors ?? 0)
  for (const stall of ['slowed', 'stopped', 'refused'])
    out.set(`storage_write_stall{writes="${stall}"}`, report?.stall === stall ? 1 : 0)
  out.set('scrub_bytes_total', scrub.bytes)
  out.set('scrub_last_timestamp_seconds', (report?.scrubbedMs ?? 0) / 1_000)
  out.set('scrub_running_seconds', report?.scrubbingSeconds ?? 0)
  out.set('scrub_period_seconds', report?.scrubPeriodSeconds ?? 0)
}

function indexMeasurements({ indexBuilder, counts: shared }: NodeParts, out: Map<Series, number>): void {
  const { reports, counts } = indexBuilder
  out.set('indexes', reports.length)
  out.set('indexes_building', reports.filter(({ isBuilt }) => !isBuilt).length)
  out.set('indexes_waiting', reports.filter(({ waitsFor }) => waitsFor !== '').length)
  out.set(
    'index_bytes',
    reports.reduce((sum, { bytes }) => sum + bytes, 0),
  )
  out.set('index_keys_filed_total', counts.keysFiled)
  out.set('index_entries_swept_total', counts.entriesSwept)
  out.set('merges_written_total', shared.mergesWritten)
  out.set('merges_unfinished_total', shared.mergesUnfinished)
}

function healthMeasurements(running: NodeParts, out: Map<Series, number>): void {
  const { clientOutcomes, replicaAnswers, restarts, losses, membership } = running
  for (const [kind, outcome, requests] of clientOutcomes.totals)
    out.set(`client_requests_total{kind="${kind}",outcome="${outcome}"}`, requests)
  const names = new Map(presentMembers(membership.state).map(({ id, name }) => [id, name]))
  const ofMember = (metric: MetricName, id: string, value: number) => {
    const name = names.get(id)?.replace(/[",{}]/g, '_')
    if (name !== undefined) out.set(`${metric}{member="${name}"}`, value)
  }
  // The node's own series are always there, so that dashboards find the metrics.
  for (const metric of ['member_open', 'member_unresponsive', 'member_restarts', 'member_crashes'] as const)
    ofMember(metric, membership.self, 0)
  for (const id of running.openMembers.found) ofMember('member_open', id, 1)
  for (const { id } of replicaAnswers.unanswered) ofMember('member_unresponsive', id, 1)
  for (const { id, starts, crashes } of restarts.recent) {
    ofMember('member_restarts', id, starts)
    ofMember('member_crashes', id, crashes)
  }
  let [lost, damaged] = [0, 0]
  for (const { cause, partitions } of losses.open)
    if (cause === 'damage') damaged += partitions
    else lost += partitions
  const lastBackup = lastBackupOf(membership.state)
  out.set('last_backup_timestamp_seconds', (lastBackup?.endedMs ?? 0) / 1_000)
  out.set('backup_overdue_after_seconds', lastBackup?.overdueSeconds ?? 0)
  const { hostAheadMs, isInDoubt } = running.ports.clock.report
  out.set('clock_offset_seconds', hostAheadMs / 1_000)
  out.set('clock_in_doubt', isInDoubt ? 1 : 0)
  out.set('clocks_compared', running.ports.clock.time.heard)
  out.set('storage_slow_seconds', running.slowDisk.commitMs / 1_000)
  out.set('storage_unmeasured', running.guard.unmeasured === undefined ? 0 : 1)
  out.set('node_sick', running.sickness.report === undefined ? 0 : 1)
  out.set('members_lacking', running.placementWarnings.membersLacking)
  out.set('lost_partitions', lost)
  out.set('damaged_partitions', damaged)
  out.set('unsynced_loss_partitions', losses.unsynced?.partitions ?? 0)
  out.set('majority_loss_partitions', losses.majority?.partitions ?? 0)
  out.set('repairs_without_quorum_total', losses.repairsWithoutQuorum)
  out.set('atomic_unserved_partitions', running.atomicAvailability.report?.unserved ?? 0)
}

function governorMeasurements({ governor }: NodeParts, out: Map<Series, number>): void {
  for (const task of TASKS) out.set(`background_units_total{task="${task}"}`, governor.spentBy(task))
  out.set('background_grant', governor.rateLimit)
  for (const pace of PACES) out.set(`pace{pace="${pace}"}`, pace === governor.pace ? 1 : 0)
  out.set('pace_share_ratio', governor.moving.share)
  out.set('request_p99_seconds{when="now"}', governor.p99Ms / 1_000)
  out.set('request_p99_seconds{when="quiet"}', governor.quietMs / 1_000)
}

function sliceMeasurements({ slices }: StorageGuard, out: Map<Series, number>): void {
  for (const kind of SLICE_KINDS) {
    const durations = slices.durations(kind)
    out.set(`background_slices_total{kind="${kind}"}`, durations.total)
    out.set(`background_slice_seconds{kind="${kind}",quantile="0.99"}`, durations.quantile(0.99) / 1_000)
    out.set(`background_slice_longest_seconds{kind="${kind}"}`, durations.longestMs / 1_000)
  }
}

function gcMeasurements({ tombstoneGc, requests: { replica } }: NodeParts, out: Map<Series, number>): void {
  const { rounds, stopped, collected, pruned } = tombstoneGc.counts
  out.set('tombstones', replica.tombstones.count)
  out.set('reaping_rounds_total', rounds)
  out.set('reaping_rounds_stopped_total', stopped)
  out.set('tombstones_reaped_total', collected)
  out.set('expired_keys_total', tombstoneGc.counts.expired)
  out.set('expiry_lag_seconds', tombstoneGc.expiredRows.lagMs / 1_000)
  out.set('clocks_crowded', replica.tombstones.prunable)
  out.set('clocks_shed_total', pruned)
  out.set('reaping_stopped_by', tombstoneGc.stoppedBy.length)
}

function expiryMeasurements({ expiryBacklog }: NodeParts, out: Map<Series, number>): void {
  out.set('expiry_waiting_keys', expiryBacklog.keys)
  out.set('expiry_waiting_bytes', expiryBacklog.bytes)
  out.set('expiry_stopped_by', expiryBacklog.stoppedBy.length)
  out.set('expiry_left_out', expiryBacklog.leftOut.length)
  out.set('expiry_growth_bytes_per_second', expiryBacklog.growthBytesPerSecond)
}

function watchMeasurements(
  { watches, windows, watchReads, atomicKeys, publisher, clientOutcomes }: NodeParts,
  out: Map<Series, number>,
): void {
  out.set('watches', watches.size)
  out.set('windows', windows.size)
  out.set('watch_subscriptions', publisher.subscriptions)
  for (const of of ['watches', 'subscriptions'] as const) {
    out.set(`watch_budget_used_ratio{of="${of}"}`, (of === 'watches' ? watches : publisher).fullness)
    out.set(`watch_refusals_total{of="${of}"}`, clientOutcomes.refusedForRoom[of])
  }
  out.set('watch_changes_total', watches.counts.changes)
  for (const [reason, count] of Object.entries(watches.counts.restarts))
    out.set(`watch_restarts_total{reason="${reason}"}`, count)
  out.set('watch_reads_total', watchReads.reads)
  out.set('atomic_rounds_total', atomicKeys.counts.rounds)
  out.set('atomic_collisions_total', atomicKeys.counts.collisions)
  out.set('atomic_prepares_skipped_total', atomicKeys.counts.preparesSkipped)
  out.set('atomic_inquiries_total', atomicKeys.counts.inquiries)
  out.set('watch_queued_bytes', watches.memory.bytes)
}

function transactionMeasurements(
  { transactions, sweeper, ports }: NodeParts,
  out: Map<Series, number>,
): void {
  out.set('transaction_commits_total', transactions.counts.commits)
  out.set('transaction_conflicts_total', transactions.counts.conflicts)
  out.set('transaction_recoveries_total', transactions.counts.recoveries)
  out.set('transactions_open', sweeper.open.size)
  out.set('transactions_stuck', stuckTransactions(sweeper.open, ports.clock.monotonicMs())?.count ?? 0)
}

function refillMeasurements({ membership, refillProgress }: NodeParts, out: Map<Series, number>): void {
  const { incomplete } = membership.own
  const refill = refillProgress.of(membership.self)
  out.set('rebuilding', incomplete ? 1 : 0)
  out.set('refill_done_ratio', refill?.done ?? (incomplete ? 0 : 1))
  out.set('refill_bytes_per_second', refill?.bytesPerSecond ?? 0)
  out.set('refill_seconds_left', refill?.secondsLeft ?? 0)
}

function transferMeasurements({ transfers, jobs }: NodeParts, out: Map<Series, number>): void {
  const { partitionTransfer, cleanup, moving, throttle } = transfers
  const { move } = jobs
  for (const job of JOBS)
    out.set(`job_stalled{task="${job}"}`, jobs.own.some((one) => one.job === job) ? 1 : 0)
  out.set('partitions_moving', moving)
  out.set('partitions_to_hand_over', partitionTransfer.left)
  out.set('partitions_moving_seconds_left', move?.leftSeconds ?? 0)
  out.set('transfer_rows_sent_total', throttle.rowsSent)
  out.set('transfer_bytes_sent_total', throttle.bytesSent)
  out.set('transfer_rows_dropped_total', cleanup.dropped)
  out.set('transfer_rows_unreadable_total', transfers.unreadableRows.leftBehind)
  const away = new Set(move?.waitsFor.flatMap(({ id, isThere }) => (isThere ? [] : [id])))
  out.set('partitions_wait_for_members_away', away.size)
}

function entropyMeasurements({ antiEntropy }: NodeParts, out: Map<Series, number>): void {
  const { counts } = antiEntropy
  const { trees } = antiEntropy.treeStore
  out.set('exchanges_total{result="same"}', counts.same)
  out.set('exchanges_total{result="repaired"}', counts.repaired)
  out.set('exchanges_total{result="broken-off"}', counts.brokenOff)
  out.set('exchange_keys_repaired_total{direction="pulled"}', counts.keysPulled)
  out.set('exchange_keys_repaired_total{direction="pushed"}', counts.keysPushed)
  out.set('exchange_bytes_sent_total', counts.bytesSent)
  out.set('exchange_false_alarms_total', counts.falseAlarms)
  out.set('exchanges_in_flight', antiEntropy.exchanging)
  out.set('trees_stale', trees.stale)
  out.set('tree_faults_total', trees.faults)
  out.set('exchange_oldest_age_seconds', antiEntropy.syncTimes.oldestAgeSeconds())
  if (trees.shape.partitions > limits.exchangeAges) return
  for (const [partition, seconds] of antiEntropy.syncTimes.agesSeconds())
    out.set(`exchange_age_seconds{partition="${partition}"}`, seconds)
}
