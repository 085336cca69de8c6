# Alerts for a Rotunda cluster that Prometheus scrapes under the job name `rotunda`. Each `runbook_url` is a path in the manual.
# docs/operate/monitoring.md#alerts says how to turn these paths into links.
# Several clusters must differ in one of the labels cluster, namespace and release. So each rule that combines series keeps these.
groups:
  - name: rotunda
    rules:
      - alert: RotundaNodeDown
        expr: up{job="rotunda"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          runbook_url: docs/reference/alerts.md#rotundanodedown
      - alert: RotundaNodeMissing
        expr: >-
          count by (job, cluster, namespace, release) (rotunda_members) < max by (job, cluster, namespace, release) (rotunda_members)
          unless on (job, cluster, namespace, release) up{job="rotunda"} == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'a member is not among the targets of Prometheus'
          runbook_url: docs/reference/alerts.md#rotundanodemissing
      - alert: RotundaClusterMissing
        expr: >-
          count by (job, cluster, namespace, release) (last_over_time(up{job="rotunda"}[1d]))
          unless on (job, cluster, namespace, release) up{job="rotunda"}
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'no node of a cluster is among the targets of Prometheus'
          runbook_url: docs/reference/alerts.md#rotundaclustermissing
      - alert: RotundaMemberAway
        expr: rotunda_peers_connected < rotunda_members - 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is cut off from a member'
          runbook_url: docs/reference/alerts.md#rotundamemberaway
      - alert: RotundaTooFewMembers
        expr: max by (job, cluster, namespace, release) (rotunda_members_lacking) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'the cluster has fewer members than N, so each key lacks a copy'
          runbook_url: docs/reference/alerts.md#rotundatoofewmembers
      - alert: RotundaClusterSplit
        expr: rotunda_cluster_split == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} meets a second cluster that has its id or its addresses'
          runbook_url: docs/reference/alerts.md#rotundaclustersplit
      - alert: RotundaCloneRefused
        expr: rotunda_clones_refused > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} refused a copy of a running member'
          runbook_url: docs/reference/alerts.md#rotundaclonerefused
      - alert: RotundaStorageClosed
        expr: rotunda_storage_open == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot use its storage'
          runbook_url: docs/reference/alerts.md#rotundastorageclosed
      - alert: RotundaDiskStalled
        expr: rotunda_storage_stalled_seconds > 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: 'the disk of {{ $labels.instance }} does not finish a read or a write'
          runbook_url: docs/reference/alerts.md#rotundadiskstalled
      - alert: RotundaDiskSlow
        expr: max by (job, cluster, namespace, release, instance) (rotunda_storage_slow_seconds) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write'
          runbook_url: docs/reference/alerts.md#rotundadiskslow
      - alert: RotundaDiskUnmeasured
        expr: max by (job, cluster, namespace, release, instance) (rotunda_storage_unmeasured) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the disk of {{ $labels.instance }} cannot be measured'
          runbook_url: docs/reference/alerts.md#rotundadiskunmeasured
      - alert: RotundaNodeSick
        expr: max by (job, cluster, namespace, release, instance) (max_over_time(rotunda_node_sick[2m])) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} keeps pausing, or answers much more slowly than the others'
          runbook_url: docs/reference/alerts.md#rotundanodesick
      - alert: RotundaDiskFull
        expr: increase(rotunda_storage_refused_total{reason="full"}[5m]) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} refuses writes: its disk is full'
          runbook_url: docs/reference/alerts.md#rotundadiskfull
      - alert: RotundaDiskFillsUp
        expr: rotunda_storage_free_bytes < 10e9 and predict_linear(rotunda_storage_free_bytes[6h], 86400) < 128 * 1024 * 1024
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'the disk of {{ $labels.instance }} is full within a day'
          runbook_url: docs/reference/alerts.md#rotundadiskfillsup
      - alert: RotundaDataDamaged
        expr: >-
          increase(rotunda_storage_rows_damaged_total[1h]) > 0 or increase(rotunda_storage_tables_mended_total[1h]) > 0
          or increase(rotunda_hints_damaged_total[1h]) > 0 or rotunda_storage_tables_damaged > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} read damaged data from its disk'
          runbook_url: docs/reference/alerts.md#rotundadatadamaged
      - alert: RotundaCompactionFails
        expr: increase(rotunda_storage_background_errors_total[3m]) > 0 or rotunda_storage_write_stall{writes="refused"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot compact its database, and refuses writes or soon will'
          runbook_url: docs/reference/alerts.md#rotundacompactionfails
      - alert: RotundaScrubLate
        expr: rotunda_scrub_running_seconds > rotunda_scrub_period_seconds
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has not checked all its data within --scrub-period'
          runbook_url: docs/reference/alerts.md#rotundascrublate
      - alert: RotundaStorageReopened
        expr: increase(rotunda_storage_fences_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'the disk of {{ $labels.instance }} failed a write'
          runbook_url: docs/reference/alerts.md#rotundastoragereopened
      - alert: RotundaRowsLost
        expr: increase(rotunda_storage_buffered_rows_lost_total[1h]) > 0 or increase(rotunda_transfer_rows_unreadable_total[1h]) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has lost rows that it held'
          runbook_url: docs/reference/alerts.md#rotundarowslost
      - alert: RotundaDataLost
        expr: max by (job, cluster, namespace, release) (rotunda_lost_partitions) > 0
        labels: { severity: page }
        annotations:
          summary: 'a removal or empty disks left {{ $value }} partitions without any copy: restore a backup'
          runbook_url: docs/reference/alerts.md#rotundadatalost
      - alert: RotundaDataMayBeLost
        expr: max by (job, cluster, namespace, release) (rotunda_damaged_partitions) > 0
        labels: { severity: page }
        annotations:
          summary: 'every copy of {{ $value }} partitions had lost rows: restore a backup'
          runbook_url: docs/reference/alerts.md#rotundadatamaybelost
      - alert: RotundaUnsyncedWritesLost
        expr: max by (job, cluster, namespace, release) (rotunda_unsynced_loss_partitions) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'owners of {{ $value }} partitions went down before they synced: acknowledged writes may be missing'
          runbook_url: docs/reference/alerts.md#rotundaunsyncedwriteslost
      - alert: RotundaRepairedWithoutQuorum
        expr: max by (job, cluster, namespace, release) (rotunda_majority_loss_partitions) > 0
        labels: { severity: page }
        annotations:
          summary: 'a quorum of the owners of some keys had lost rows: writes that the other owners had missed are gone'
          runbook_url: docs/reference/alerts.md#rotundarepairedwithoutquorum
      - alert: RotundaAtomicKeysUnavailable
        expr: max by (job, cluster, namespace, release) (rotunda_atomic_unserved_partitions) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'the atomic keys of {{ $value }} partitions cannot be served'
          runbook_url: docs/reference/alerts.md#rotundaatomickeysunavailable
      - alert: RotundaClockWrong
        expr: max by (job, cluster, namespace, release, instance) (abs(rotunda_clock_offset_seconds)) > 30 or max by (job, cluster, namespace, release, instance) (rotunda_clock_in_doubt unless rotunda_clocks_compared < 2) == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'the clock of {{ $labels.instance }} is far off, or it cannot tell the time'
          runbook_url: docs/reference/alerts.md#rotundaclockwrong
      - alert: RotundaMemberKeepsStarting
        expr: max by (job, cluster, namespace, release, member) (rotunda_member_crashes) >= 3 or max by (job, cluster, namespace, release, member) (rotunda_member_restarts) >= 6
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.member }} has started {{ $value }} times or more within an hour'
          runbook_url: docs/reference/alerts.md#rotundamemberkeepsstarting
      - alert: RotundaMemberUnresponsive
        expr: max by (job, cluster, namespace, release, member) (max_over_time(rotunda_member_unresponsive[2m])) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.member }} answers probes, but not requests'
          runbook_url: docs/reference/alerts.md#rotundamemberunresponsive
      # OVERLOADED tells a client to slow down and repeat. It pages only while no node serves any such request.
      - alert: RotundaMostRequestsFail
        expr: >-
          sum by (job, cluster, namespace, release, instance, kind, outcome) (rate(rotunda_client_requests_total{outcome!~"ok|OVERLOADED"}[2m])) > 0
          and on (job, cluster, namespace, release, instance, kind) (
            sum by (job, cluster, namespace, release, instance, kind) (rate(rotunda_client_requests_total{outcome!~"ok|OVERLOADED"}[2m]))
            > 0.5 * sum by (job, cluster, namespace, release, instance, kind) (rate(rotunda_client_requests_total{outcome!="OVERLOADED"}[2m]))
          )
          or sum by (job, cluster, namespace, release, instance, kind, outcome) (rate(rotunda_client_requests_total{outcome="OVERLOADED"}[2m])) > 0
          unless on (job, cluster, namespace, release, kind) rate(rotunda_client_requests_total{outcome="ok"}[2m]) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'most {{ $labels.kind }}s at {{ $labels.instance }} fail: {{ $labels.outcome }}'
          runbook_url: docs/reference/alerts.md#rotundamostrequestsfail
      - alert: RotundaRequestsFail
        expr: >-
          sum by (job, cluster, namespace, release, instance, kind, outcome) (rate(rotunda_client_requests_total{outcome!~"ok|OVERLOADED"}[5m])) > 0
          and on (job, cluster, namespace, release, instance, kind) (
            sum by (job, cluster, namespace, release, instance, kind) (rate(rotunda_client_requests_total{outcome!~"ok|OVERLOADED"}[5m]))
            > 0.01 * sum by (job, cluster, namespace, release, instance, kind) (rate(rotunda_client_requests_total{outcome!="OVERLOADED"}[5m]))
          )
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'more than 1 % of the {{ $labels.kind }}s at {{ $labels.instance }} fail: {{ $labels.outcome }}'
          runbook_url: docs/reference/alerts.md#rotundarequestsfail
      - alert: RotundaMemoryFull
        expr: rotunda_memory_bytes / (rotunda_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory, and may be killed'
          runbook_url: docs/reference/alerts.md#rotundamemoryfull
      - alert: RotundaOverloaded
        expr: >-
          rate(rotunda_requests_shed_total[5m]) > 0 or rotunda_queue_delay_seconds > 0.012
          or sum without (kind, outcome) (rate(rotunda_client_requests_total{outcome="OVERLOADED"}[5m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is asked for more than it can do in time'
          runbook_url: docs/reference/alerts.md#rotundaoverloaded
      - alert: RotundaClientsRefused
        expr: increase(rotunda_http_connections_refused_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has no room for more connections'
          runbook_url: docs/reference/alerts.md#rotundaclientsrefused
      - alert: RotundaWatchesRefused
        expr: increase(rotunda_watch_refusals_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has no room for more watches'
          runbook_url: docs/reference/alerts.md#rotundawatchesrefused
      - alert: RotundaCertificateEnds
        expr: >-
          rotunda_tls_certificate_days_left < rotunda_tls_certificate_warning_days
          or (rotunda_tls_certificate_days_left < 14 unless rotunda_tls_certificate_warning_days)
        labels: { severity: ticket }
        annotations:
          summary: 'the certificate of {{ $labels.instance }} expires in {{ $value | printf "%.2g" }} days'
          runbook_url: docs/reference/alerts.md#rotundacertificateends
      - alert: RotundaCertificateLacksAddress
        expr: max by (job, cluster, namespace, release, instance) (rotunda_tls_certificate_lacks_address) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'the certificate of {{ $labels.instance }} does not name the address that it advertises'
          runbook_url: docs/reference/alerts.md#rotundacertificatelacksaddress
      # Turning tokens on or off changes the number of open members with each restart, and the wait begins again.
      - alert: RotundaMemberOpen
        expr: >-
          max by (job, cluster, namespace, release, member) (max_over_time(rotunda_member_open[2m])) > 0
          and on (job, cluster, namespace, release) (
            sum by (job, cluster, namespace, release) (max by (job, cluster, namespace, release, member) (max_over_time(rotunda_member_open[2m])))
            == sum by (job, cluster, namespace, release) (max by (job, cluster, namespace, release, member) (max_over_time(rotunda_member_open[2m] offset 2m)))
          )
        for: 20m
        labels: { severity: page }
        annotations:
          summary: 'anyone can read and write through {{ $labels.member }}, although other members require tokens'
          runbook_url: docs/reference/alerts.md#rotundamemberopen
      - alert: RotundaClientAuthorityEnds
        expr: rotunda_tls_client_ca_days_left < 14 unless rotunda_tls_client_ca_days_left >= rotunda_tls_client_ca_warning_days
        labels: { severity: ticket }
        annotations:
          summary: 'the CA of the clients of {{ $labels.instance }} expires in {{ $value | printf "%.2g" }} days'
          runbook_url: docs/reference/alerts.md#rotundaclientauthorityends
      - alert: RotundaTokenEnds
        expr: max by (job, cluster, namespace, release) (rotunda_tokens_expiring) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'an API token in use expires soon, or just has; "rotunda doctor" names it'
          runbook_url: docs/reference/alerts.md#rotundatokenends
      - alert: RotundaTokenExpired
        expr: sum by (job, cluster, namespace, release) (increase(rotunda_token_expired_refusals_total[2m])) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: 'calls keep failing because their API token has expired; "rotunda doctor" names it'
          runbook_url: docs/reference/alerts.md#rotundatokenexpired
      - alert: RotundaAuditNotWritten
        expr: increase(rotunda_audit_lines_not_written_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'the audit log of {{ $labels.instance }} cannot be written'
          runbook_url: docs/reference/alerts.md#rotundaauditnotwritten
      - alert: RotundaLinksInTheClear
        expr: rotunda_peers_in_the_clear > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} talks to {{ $value }} members without encryption'
          runbook_url: docs/reference/alerts.md#rotundalinksintheclear
      - alert: RotundaHintsStay
        expr: rotunda_hints_held > 0 and on (job, cluster, namespace, release) (min by (job, cluster, namespace, release) (up{job="rotunda"}) == 1)
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} holds hints for members that are up'
          runbook_url: docs/reference/alerts.md#rotundahintsstay
      - alert: RotundaHintsFull
        expr: rotunda_hints_bytes > 3 * 1024 * 1024 * 1024 or increase(rotunda_hints_refused_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has little room left for hints'
          runbook_url: docs/reference/alerts.md#rotundahintsfull
      - alert: RotundaReplicasNotCompared
        expr: rotunda_exchange_oldest_age_seconds > 3600 or rotunda_trees_stale > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has had no anti-entropy for some partition for over an hour'
          runbook_url: docs/reference/alerts.md#rotundareplicasnotcompared
      - alert: RotundaRebuilding
        expr: rotunda_rebuilding == 1 or rotunda_rows_to_recover > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is still fetching its rows from other owners'
          runbook_url: docs/reference/alerts.md#rotundarebuilding
      - alert: RotundaMoveWaits
        expr: rotunda_partitions_wait_for_members_away > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'partition transfers wait for a member that is unreachable'
          runbook_url: docs/reference/alerts.md#rotundamovewaits
      - alert: RotundaJobStalled
        expr: rotunda_job_stalled == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'a {{ $labels.task }} stands still on {{ $labels.instance }}; "rotunda doctor" says why'
          runbook_url: docs/reference/alerts.md#rotundajobstalled
      - alert: RotundaIndexWaits
        expr: rotunda_indexes_waiting > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'the build of an index waits on {{ $labels.instance }}; "rotunda doctor" says why'
          runbook_url: docs/reference/alerts.md#rotundaindexwaits
      - alert: RotundaTombstonesStay
        expr: rotunda_reaping_stopped_by > 0
        for: 12h
        labels: { severity: ticket }
        annotations:
          summary: 'tombstone GC waits for a member: deleted keys take room'
          runbook_url: docs/reference/alerts.md#rotundatombstonesstay
      - alert: RotundaExpiryWaits
        expr: rotunda_expiry_stopped_by > 0 or rotunda_expiry_waiting_keys > 1000
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'expired values stay on the disk of {{ $labels.instance }}'
          runbook_url: docs/reference/alerts.md#rotundaexpirywaits
      - alert: RotundaExpiryFillsDisk
        expr: >-
          (max by (job, cluster, namespace, release, instance) (rotunda_storage_free_bytes) - 128 * 1024 * 1024)
          / (sum by (job, cluster, namespace, release, instance) (rotunda_expiry_growth_bytes_per_second) > 0) < 12 * 3600
        for: 15m
        labels: { severity: page }
        annotations:
          summary: 'what waits for removal fills the disk of {{ $labels.instance }} in {{ $value | humanizeDuration }}'
          runbook_url: docs/reference/alerts.md#rotundaexpiryfillsdisk
      - alert: RotundaBackupOverdue
        expr: min by (job, cluster, namespace, release) (time() - rotunda_last_backup_timestamp_seconds - (rotunda_backup_overdue_after_seconds > 0)) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'backups have stopped: the next one is overdue by {{ $value | humanizeDuration }}'
          runbook_url: docs/reference/alerts.md#rotundabackupoverdue
      - alert: RotundaClockOff
        expr: max by (job, cluster, namespace, release, instance) (abs(rotunda_clock_offset_seconds)) > 1 <= 30
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'the clock of {{ $labels.instance }} is {{ $value }} s off'
          runbook_url: docs/reference/alerts.md#rotundaclockoff
      - alert: RotundaVersionsMixed
        expr: count by (job, cluster, namespace, release) (count by (job, cluster, namespace, release, version) (rotunda_node_info)) > 1
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: 'members run different versions: an upgrade was not finished'
          runbook_url: docs/reference/alerts.md#rotundaversionsmixed
      - alert: RotundaBug
        expr: increase(rotunda_bugs_total[1h]) > 0 or increase(rotunda_tree_faults_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} met a mistake in Rotunda itself'
          runbook_url: docs/reference/alerts.md#rotundabug
