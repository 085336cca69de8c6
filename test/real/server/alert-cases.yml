# Cases for `promtool test rules`, run by monitoring.test.ts.
rule_files: [../../../examples/monitoring/alerts.yml]
evaluation_interval: 15s
tests:
  - name: every write is refused, among a thousand times as many reads
    interval: 15s
    input_series:
      - { series: 'rotunda_client_requests_total{instance="a",kind="read",outcome="ok"}', values: 0+10000x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="ok"}', values: 0x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="TIMEOUT"}', values: 0x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="STORAGE_FULL"}', values: 0+10x60 }
    alert_rule_test:
      - eval_time: 2m
        alertname: RotundaMostRequestsFail
        exp_alerts:
          - exp_labels: { severity: page, instance: a, kind: write, outcome: STORAGE_FULL }
            exp_annotations:
              summary: 'most writes at a fail: STORAGE_FULL'
              runbook_url: docs/reference/alerts.md#rotundamostrequestsfail
  - name: two causes that are above 1 % only together, in two processes
    interval: 15s
    input_series:
      - { series: 'rotunda_client_requests_total{instance="a",kind="read",outcome="ok"}', values: 0+1000x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="read",outcome="TIMEOUT"}', values: 0+7x60 }
      - { series: 'rotunda_client_requests_total{instance="a",core="2",kind="read",outcome="NOT_READY"}', values: 0+7x60 }
    alert_rule_test:
      - { eval_time: 10m, alertname: RotundaMostRequestsFail }
      - eval_time: 10m
        alertname: RotundaRequestsFail
        exp_alerts:
          - exp_labels: { severity: page, instance: a, kind: read, outcome: TIMEOUT }
            exp_annotations:
              summary: 'more than 1 % of the reads at a fail: TIMEOUT'
              runbook_url: docs/reference/alerts.md#rotundarequestsfail
          - exp_labels: { severity: page, instance: a, kind: read, outcome: NOT_READY }
            exp_annotations:
              summary: 'more than 1 % of the reads at a fail: NOT_READY'
              runbook_url: docs/reference/alerts.md#rotundarequestsfail
  - name: writes are told to slow down, and no read is served at all
    interval: 15s
    input_series:
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="ok"}', values: 0+100x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="OVERLOADED"}', values: 0+900x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="read",outcome="ok"}', values: 0x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="read",outcome="OVERLOADED"}', values: 0+9x60 }
    alert_rule_test:
      - { eval_time: 12m, alertname: RotundaRequestsFail }
      - eval_time: 12m
        alertname: RotundaMostRequestsFail
        exp_alerts:
          - exp_labels: { severity: page, instance: a, kind: read, outcome: OVERLOADED }
            exp_annotations:
              summary: 'most reads at a fail: OVERLOADED'
              runbook_url: docs/reference/alerts.md#rotundamostrequestsfail
      - eval_time: 12m
        alertname: RotundaOverloaded
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: a is asked for more than it can do in time
              runbook_url: docs/reference/alerts.md#rotundaoverloaded
  - name: three rolling restarts, and a moment of errors
    interval: 15s
    input_series:
      - { series: 'rotunda_member_restarts{instance="a",member="n2"}', values: 1x9 2x9 3x40 }
      - { series: 'rotunda_member_crashes{instance="a",member="n2"}', values: 0x60 }
      - { series: 'rotunda_member_unresponsive{instance="a",member="n2"}', values: _x4 1 stale }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="ok"}', values: 0+100x60 }
      - { series: 'rotunda_client_requests_total{instance="a",kind="write",outcome="TIMEOUT"}', values: 0x4 50x55 }
    promql_expr_test:
      - { eval_time: 15m, expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])' }
  - name: a member that only its peers can report
    interval: 15s
    input_series:
      - { series: 'rotunda_member_crashes{instance="a",member="n2"}', values: 1 2 3x20 }
      - { series: 'rotunda_member_crashes{instance="b",member="n2"}', values: 1 2 4x20 }
      - { series: 'rotunda_member_unresponsive{instance="a",member="n3"}', values: 1x6 stale _ 1x12 }
      - { series: 'rotunda_lost_partitions{instance="a"}', values: 26x20 }
      - { series: 'rotunda_lost_partitions{instance="b"}', values: 26x20 }
      - { series: 'rotunda_damaged_partitions{instance="a"}', values: 3x20 }
      - { series: 'rotunda_majority_loss_partitions{instance="a"}', values: 16x60 0x20 }
      - { series: 'rotunda_atomic_unserved_partitions{instance="a"}', values: 0 77x20 }
      - { series: 'rotunda_atomic_unserved_partitions{instance="b"}', values: 0x21 }
    alert_rule_test:
      - { eval_time: 2m, alertname: RotundaAtomicKeysUnavailable }
      - eval_time: 3m
        alertname: RotundaAtomicKeysUnavailable
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: the atomic keys of 77 partitions cannot be served
              runbook_url: docs/reference/alerts.md#rotundaatomickeysunavailable
      - eval_time: 1m
        alertname: RotundaMemberKeepsStarting
        exp_alerts:
          - exp_labels: { severity: page, member: n2 }
            exp_annotations:
              summary: n2 has started 4 times or more within an hour
              runbook_url: docs/reference/alerts.md#rotundamemberkeepsstarting
      - eval_time: 4m
        alertname: RotundaMemberUnresponsive
        exp_alerts:
          - exp_labels: { severity: page, member: n3 }
            exp_annotations:
              summary: 'n3 answers probes, but not requests'
              runbook_url: docs/reference/alerts.md#rotundamemberunresponsive
      - eval_time: 1m
        alertname: RotundaDataLost
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'a removal or empty disks left 26 partitions without any copy: restore a backup'
              runbook_url: docs/reference/alerts.md#rotundadatalost
      - eval_time: 1m
        alertname: RotundaDataMayBeLost
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'every copy of 3 partitions had lost rows: restore a backup'
              runbook_url: docs/reference/alerts.md#rotundadatamaybelost
      - eval_time: 1m
        alertname: RotundaRepairedWithoutQuorum
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'a quorum of the owners of some keys had lost rows: writes that the other owners had missed are gone'
              runbook_url: docs/reference/alerts.md#rotundarepairedwithoutquorum
      - { eval_time: 70m, alertname: RotundaRepairedWithoutQuorum }
  - name: a backup is overdue by the newest record of any node
    interval: 1m
    input_series:
      - { series: 'rotunda_last_backup_timestamp_seconds{instance="a"}', values: 3600x300 }
      - { series: 'rotunda_backup_overdue_after_seconds{instance="a"}', values: 7200x300 }
      - { series: 'rotunda_last_backup_timestamp_seconds{instance="b"}', values: 60x300 }
      - { series: 'rotunda_backup_overdue_after_seconds{instance="b"}', values: 7200x300 }
    alert_rule_test:
      - { eval_time: 179m, alertname: RotundaBackupOverdue }
      - eval_time: 4h
        alertname: RotundaBackupOverdue
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: 'backups have stopped: the next one is overdue by 1h 0m 0s'
              runbook_url: docs/reference/alerts.md#rotundabackupoverdue
  - name: a cluster that has never had a backup
    interval: 1m
    input_series:
      - { series: 'rotunda_last_backup_timestamp_seconds{instance="a"}', values: 0x60 }
      - { series: 'rotunda_backup_overdue_after_seconds{instance="a"}', values: 0x60 }
    alert_rule_test:
      - { eval_time: 1h, alertname: RotundaBackupOverdue }
  - name: wrong clocks
    interval: 1m
    input_series:
      - { series: 'rotunda_clock_offset_seconds{instance="a"}', values: -300x20 }
      - { series: 'rotunda_clock_offset_seconds{instance="b"}', values: 5x20 }
      - { series: 'rotunda_clock_offset_seconds{instance="c"}', values: 0.2x20 }
      - { series: 'rotunda_clock_in_doubt{instance="c"}', values: 1 0x20 }
      - { series: 'rotunda_clock_in_doubt{instance="d"}', values: 1x20 }
    alert_rule_test:
      - eval_time: 3m
        alertname: RotundaClockWrong
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: 'the clock of a is far off, or it cannot tell the time'
              runbook_url: docs/reference/alerts.md#rotundaclockwrong
          - exp_labels: { severity: page, instance: d }
            exp_annotations:
              summary: 'the clock of d is far off, or it cannot tell the time'
              runbook_url: docs/reference/alerts.md#rotundaclockwrong
      - eval_time: 11m
        alertname: RotundaClockOff
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b }
            exp_annotations:
              summary: the clock of b is 5 s off
              runbook_url: docs/reference/alerts.md#rotundaclockoff
  - name: the backup of one cluster does not hide that of another
    interval: 1m
    input_series:
      - { series: 'rotunda_last_backup_timestamp_seconds{instance="a",namespace="shop"}', values: 0x130 }
      - { series: 'rotunda_backup_overdue_after_seconds{instance="a",namespace="shop"}', values: 3600x130 }
      - { series: 'rotunda_last_backup_timestamp_seconds{instance="a",namespace="staging"}', values: 0+60x130 }
      - { series: 'rotunda_backup_overdue_after_seconds{instance="a",namespace="staging"}', values: 3600x130 }
    alert_rule_test:
      - eval_time: 2h
        alertname: RotundaBackupOverdue
        exp_alerts:
          - exp_labels: { severity: ticket, namespace: shop }
            exp_annotations:
              summary: 'backups have stopped: the next one is overdue by 1h 0m 0s'
              runbook_url: docs/reference/alerts.md#rotundabackupoverdue
  - name: one node vanishes from discovery, and then the other
    interval: 1m
    input_series:
      - { series: 'up{job="rotunda",cluster="x",instance="a"}', values: 1x10 stale }
      - { series: 'rotunda_members{job="rotunda",cluster="x",instance="a"}', values: 2x10 stale }
      - { series: 'up{job="rotunda",cluster="x",instance="b"}', values: 1x20 stale }
      - { series: 'rotunda_members{job="rotunda",cluster="x",instance="b"}', values: 2x20 stale }
      - { series: 'up{job="rotunda",cluster="y",instance="a"}', values: 1x30 }
      - { series: 'rotunda_members{job="rotunda",cluster="y",instance="a"}', values: 1x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: RotundaNodeMissing }
      - eval_time: 19m
        alertname: RotundaNodeMissing
        exp_alerts:
          - exp_labels: { severity: page, job: rotunda, cluster: x }
            exp_annotations:
              summary: 'a member is not among the targets of Prometheus'
              runbook_url: docs/reference/alerts.md#rotundanodemissing
      - { eval_time: 19m, alertname: RotundaClusterMissing }
      - eval_time: 29m
        alertname: RotundaClusterMissing
        exp_alerts:
          - exp_labels: { severity: page, job: rotunda, cluster: x }
            exp_annotations:
              summary: 'no node of a cluster is among the targets of Prometheus'
              runbook_url: docs/reference/alerts.md#rotundaclustermissing
  - name: the cluster's CA is reported months before its end
    interval: 1m
    input_series:
      - { series: 'rotunda_tls_certificate_days_left{instance="a"}', values: 91 80 }
      - { series: 'rotunda_tls_certificate_warning_days{instance="a"}', values: 90 90 }
    alert_rule_test:
      - { eval_time: 0m, alertname: RotundaCertificateEnds }
      - eval_time: 1m
        alertname: RotundaCertificateEnds
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: 'the certificate of a expires in 80 days'
              runbook_url: docs/reference/alerts.md#rotundacertificateends
  - name: a certificate for one day, and one of a release that states no warning time
    interval: 1m
    input_series:
      - { series: 'rotunda_tls_certificate_days_left{instance="a"}', values: 0.5 0.2 }
      - { series: 'rotunda_tls_certificate_warning_days{instance="a"}', values: 0.25 0.25 }
      - { series: 'rotunda_tls_certificate_days_left{instance="old"}', values: 15 13 }
    alert_rule_test:
      - { eval_time: 0m, alertname: RotundaCertificateEnds }
      - eval_time: 1m
        alertname: RotundaCertificateEnds
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: 'the certificate of a expires in 0.2 days'
              runbook_url: docs/reference/alerts.md#rotundacertificateends
          - exp_labels: { severity: ticket, instance: old }
            exp_annotations:
              summary: 'the certificate of old expires in 13 days'
              runbook_url: docs/reference/alerts.md#rotundacertificateends
  - name: a token in use expires, and one stray call with it pages nobody
    interval: 1m
    input_series:
      - { series: 'rotunda_tokens_expiring{instance="a"}', values: 0 1x20 }
      - { series: 'rotunda_tokens_expiring{instance="b"}', values: 0 1x20 }
      - { series: 'rotunda_token_expired_refusals_total{instance="a"}', values: 0 1x9 1+50x10 }
    alert_rule_test:
      - { eval_time: 0m, alertname: RotundaTokenEnds }
      - eval_time: 1m
        alertname: RotundaTokenEnds
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: 'an API token in use expires soon, or just has; "rotunda doctor" names it'
              runbook_url: docs/reference/alerts.md#rotundatokenends
      - { eval_time: 1m, alertname: RotundaTokenExpired }
      - { eval_time: 4m, alertname: RotundaTokenExpired }
      - eval_time: 16m
        alertname: RotundaTokenExpired
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 'calls keep failing because their API token has expired; "rotunda doctor" names it'
              runbook_url: docs/reference/alerts.md#rotundatokenexpired
  - name: watches are refused
    interval: 1m
    input_series:
      - { series: 'rotunda_watch_refusals_total{instance="a",of="watches"}', values: 0x5 40x10 }
    alert_rule_test:
      - { eval_time: 5m, alertname: RotundaWatchesRefused }
      - eval_time: 7m
        alertname: RotundaWatchesRefused
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, of: watches }
            exp_annotations:
              summary: 'a has no room for more watches'
              runbook_url: docs/reference/alerts.md#rotundawatchesrefused
  - name: memory above the budget
    interval: 1m
    input_series:
      - { series: 'rotunda_memory_bytes{instance="a"}', values: 85x10 95x10 }
      - { series: 'rotunda_memory_limit_bytes{instance="a"}', values: 100x21 }
    alert_rule_test:
      - { eval_time: 10m, alertname: RotundaMemoryFull }
      - eval_time: 20m
        alertname: RotundaMemoryFull
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: 'a uses 95% of its memory, and may be killed'
              runbook_url: docs/reference/alerts.md#rotundamemoryfull
  - name: the build of an index waits
    interval: 1m
    input_series:
      - { series: 'rotunda_indexes_waiting{instance="a"}', values: 1x12 }
    alert_rule_test:
      - { eval_time: 9m, alertname: RotundaIndexWaits }
      - eval_time: 11m
        alertname: RotundaIndexWaits
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: 'the build of an index waits on a; "rotunda doctor" says why'
              runbook_url: docs/reference/alerts.md#rotundaindexwaits
  - name: a new member is open, and restarts once
    interval: 1m
    input_series:
      - { series: 'rotunda_member_open{instance="a",member="n1"}', values: 0x60 }
      - { series: 'rotunda_member_open{instance="a",member="n4"}', values: _x5 1x10 stale 1x40 }
      - { series: 'rotunda_member_open{instance="d",member="n4"}', values: _x5 1x10 stale 1x40 }
    alert_rule_test:
      - eval_time: 28m
        alertname: RotundaMemberOpen
        exp_alerts:
          - exp_labels: { severity: page, member: n4 }
            exp_annotations:
              summary: 'anyone can read and write through n4, although other members require tokens'
              runbook_url: docs/reference/alerts.md#rotundamemberopen
  - name: tokens are turned on in one cluster and off in another, with a quarter of an hour for each of five members
    interval: 1m
    input_series:
      - { series: 'rotunda_member_open{cluster="on",member="n2"}', values: 1x14 0x60 }
      - { series: 'rotunda_member_open{cluster="on",member="n3"}', values: 1x29 0x45 }
      - { series: 'rotunda_member_open{cluster="on",member="n4"}', values: 1x44 0x30 }
      - { series: 'rotunda_member_open{cluster="on",member="n5"}', values: 1x59 0x15 }
      - { series: 'rotunda_member_open{cluster="off",member="n1"}', values: 1x59 0x15 }
      - { series: 'rotunda_member_open{cluster="off",member="n2"}', values: 0x14 1x44 0x15 }
      - { series: 'rotunda_member_open{cluster="off",member="n3"}', values: 0x29 1x29 0x15 }
      - { series: 'rotunda_member_open{cluster="off",member="n4"}', values: 0x44 1x14 0x15 }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 75m }
