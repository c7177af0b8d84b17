# Recording and alerting rules for Meridian. They expect one scrape job per cluster; MeridianNodeDown expects its name to begin with "meridian".
#
# Two objectives over 30 days:
#   availability   99.9 % of statements end without a server error    (error budget 0.001)
#   latency        99 % of statements take at most 250 ms             (error budget 0.01)
#
# The burn rate is the share of bad statements divided by the error budget. A rate of 14.4 for an hour spends 2 % of the budget, and 6 for
# six hours spends 5 %. Each alert also checks a short window, so that it ends soon after its cause.
groups:
  - name: meridian-slo
    rules:
      - record: job:meridian_sql_server_errors:ratio_rate5m
        expr: |
          sum by (job) (rate(meridian_sql_server_errors_total[5m]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[5m]))
      - record: job:meridian_sql_server_errors:ratio_rate30m
        expr: |
          sum by (job) (rate(meridian_sql_server_errors_total[30m]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[30m]))
      - record: job:meridian_sql_server_errors:ratio_rate1h
        expr: |
          sum by (job) (rate(meridian_sql_server_errors_total[1h]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[1h]))
      - record: job:meridian_sql_server_errors:ratio_rate6h
        expr: |
          sum by (job) (rate(meridian_sql_server_errors_total[6h]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[6h]))
      - record: job:meridian_sql_slow_statements:ratio_rate5m
        expr: |
          1 - sum by (job) (rate(meridian_sql_statement_duration_seconds_bucket{le="0.25"}[5m]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[5m]))
      - record: job:meridian_sql_slow_statements:ratio_rate30m
        expr: |
          1 - sum by (job) (rate(meridian_sql_statement_duration_seconds_bucket{le="0.25"}[30m]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[30m]))
      - record: job:meridian_sql_slow_statements:ratio_rate1h
        expr: |
          1 - sum by (job) (rate(meridian_sql_statement_duration_seconds_bucket{le="0.25"}[1h]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[1h]))
      - record: job:meridian_sql_slow_statements:ratio_rate6h
        expr: |
          1 - sum by (job) (rate(meridian_sql_statement_duration_seconds_bucket{le="0.25"}[6h]))
            / sum by (job) (rate(meridian_sql_statement_duration_seconds_count[6h]))

      - alert: MeridianErrorBudgetBurnFast
        expr: |
          job:meridian_sql_server_errors:ratio_rate1h > 14.4 * 0.001
            and job:meridian_sql_server_errors:ratio_rate5m > 14.4 * 0.001
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the statements in {{ $labels.job }} end in a server error."
          runbook: "Look for leaderless ranges, a full disk and statements that run out of memory. The SQLSTATE in the log of the application tells them apart."

      - alert: MeridianErrorBudgetBurnSlow
        expr: |
          job:meridian_sql_server_errors:ratio_rate6h > 6 * 0.001
            and job:meridian_sql_server_errors:ratio_rate30m > 6 * 0.001
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the statements in {{ $labels.job }} end in a server error."
          runbook: "Look for leaderless ranges, a full disk and statements that run out of memory. The SQLSTATE in the log of the application tells them apart."

      - alert: MeridianLatencyBudgetBurnFast
        expr: |
          job:meridian_sql_slow_statements:ratio_rate1h > 14.4 * 0.01
            and job:meridian_sql_slow_statements:ratio_rate5m > 14.4 * 0.01
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the statements in {{ $labels.job }} take more than 250 ms."
          runbook: "Compare the sync latency and CPU of the nodes. If both are normal, look for lock waits in pg_stat_activity and for statements that lack an index."

      - alert: MeridianLatencyBudgetBurnSlow
        expr: |
          job:meridian_sql_slow_statements:ratio_rate6h > 6 * 0.01
            and job:meridian_sql_slow_statements:ratio_rate30m > 6 * 0.01
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the statements in {{ $labels.job }} take more than 250 ms."
          runbook: "Compare the sync latency and CPU of the nodes. If both are normal, look for lock waits in pg_stat_activity and for statements that lack an index."

  - name: meridian-cluster
    rules:
      - alert: MeridianNodeDown
        expr: up{job=~"meridian.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          runbook: "Read the end of its log and start it again. Stop no other node until it is back."

      - alert: MeridianPeerUnreachable
        expr: meridian_peers_live < meridian_peers
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lost contact with a member of the cluster."
          runbook: "Run meridian node list. If the member runs, check the network, its certificate and its --advertise address."

      - alert: MeridianRangesLeaderless
        expr: meridian_ranges_leaderless > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ranges on {{ $labels.instance }} have no leader."
          runbook: "A majority of their replicas is down or cut off from this node. Bring those nodes back, and do not delete their data."

      - alert: MeridianRangesUnderreplicated
        expr: meridian_ranges_underreplicated > 0 or meridian_ranges_impaired > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges led by {{ $labels.instance }} lack a replica."
          runbook: "Start the missing node, or add one. Silence this alert for a single node, whose ranges have one replica."

      - alert: MeridianCommitOutcomeUnknown
        expr: increase(meridian_txn_unknown_commits_total[10m]) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Commits through {{ $labels.instance }} ended with an unknown outcome."
          runbook: "Look for lost nodes or a cut network. A client that got 40003 must check whether its commit happened."

  - name: meridian-node
    rules:
      - alert: MeridianSlowDisk
        expr: histogram_quantile(0.99, rate(meridian_storage_sync_duration_seconds_bucket[5m])) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Log syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }}."
          runbook: "Check the device and its I/O limits. Drain the node if the disk is failing."

      - alert: MeridianDiskImpaired
        expr: meridian_disk_impaired > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is stalled or slow, and other nodes take its leases."
          runbook: "Read /health/ready of the node and the kernel's log, and check the device. The node comes back by itself. Stop no other node meanwhile."

      - alert: MeridianWriteStalls
        expr: rate(meridian_storage_write_stall_seconds_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Writes on {{ $labels.instance }} wait for compactions."
          runbook: "The disk is slower than the writes. Throttle bulk loads, or add nodes or faster disks."

      - alert: MeridianDiskAlmostFull
        expr: |
          meridian_storage_free_bytes < 0.25 * (meridian_storage_sst_bytes + meridian_storage_free_bytes)
            or meridian_storage_free_bytes < 2 ^ 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left."
          runbook: "Enlarge the disk, add a node or drop tables. Below --min-free-mib writes fail with 53100."

      - alert: MeridianWritesRefused
        expr: increase(meridian_storage_writes_refused_total[5m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses writes for lack of disk space."
          runbook: "Free space on its disk. The node resumes by itself."

      - alert: MeridianStorageErrors
        expr: meridian_storage_damaged > 0 or increase(meridian_storage_background_errors_total[10m]) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "The store of {{ $labels.instance }} is damaged or cannot write its files."
          runbook: "Read the log of the node and of the kernel. With the node stopped, meridian store check lists what is lost."

      - alert: MeridianMemoryAboveBudget
        expr: process_resident_memory_bytes > meridian_memory_budget_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses more memory than its budget."
          runbook: "Look for large statements and for many connections in pg_stat_activity. Raise --memory-mib if the machine has room."

      - alert: MeridianClockErrorHigh
        expr: meridian_clock_error_seconds > 0.005
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} may be off by {{ $value | humanizeDuration }}."
          runbook: "Commits wait up to twice as long. Check the time service with chronyc tracking."

      - alert: MeridianConnectionsRefused
        expr: rate(meridian_sql_connections_refused_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses SQL clients."
          runbook: "Use a connection pool, or raise --max-connections."

      - alert: MeridianCertificateExpiring
        expr: meridian_certificate_expiry_seconds < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook: "Issue a new one with meridian cert. The node loads it without a restart."

      - alert: MeridianAuditLogBlocked
        expr: meridian_audit_waiting > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log, so no client can log in."
          runbook: "Free space on the disk of --audit-log."

      - alert: MeridianBackupArchiveBehind
        expr: min by (job) (meridian_backup_archive_age_seconds) > 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The backup archive of {{ $labels.job }} lacks the last {{ $value | humanizeDuration }}."
          runbook: "Run meridian backup archive status. Check the free space of the target, and that the nodes see it."

      - alert: MeridianBackupArchiveUnencrypted
        expr: max by (job) (meridian_backup_archive_unencrypted) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The backup archive of {{ $labels.job }} is not encrypted, although a node's store is."
          runbook: "Restart the nodes with --backup-key-file, or run meridian backup archive start with --allow-unencrypted."

      - alert: MeridianJobFailing
        expr: max by (job) (max_over_time(meridian_jobs_failing[1m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} background jobs of {{ $labels.job }} are failing."
          runbook: "SHOW JOBS has the errors. After the repair, RESUME JOB retries at once."

      - alert: MeridianJobOverdue
        expr: max by (job) (max_over_time(meridian_jobs_overdue[1m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} background jobs of {{ $labels.job }} are due and do not start."
          runbook: "SHOW JOBS lists the running jobs of the same type, which may occupy all slots."

      - alert: MeridianSlotBehind
        expr: max by (job) (meridian_replication_slot_lag_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A replication slot of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          runbook: "Find it in pg_replication_slots. Restart its consumer, or drop the slot. Its changes take disk space until a disk is nearly full or max_slot_wal_keep_size is reached, and then it is lost."

      - alert: MeridianSlotLost
        expr: max by (job) (meridian_replication_slots_lost) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} cannot serve {{ $value }} replication slots."
          runbook: "Connect the consumer to a node where wal_status is not lost. If there is none, drop the slot and copy the tables again."

      - alert: MeridianSubscriptionBehind
        expr: max by (job) (max_over_time(meridian_subscription_lag_seconds[1m])) > 300
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A subscription of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          runbook: "SHOW SUBSCRIPTIONS has the last commit of each. Look in pg_stat_activity for a lock that it waits for."

      - alert: MeridianSubscriptionStopped
        expr: max by (job) (meridian_subscriptions_stopped) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An error has disabled {{ $value }} subscriptions of {{ $labels.job }}."
          runbook: "SHOW SUBSCRIPTIONS has the error. After the repair, run ALTER SUBSCRIPTION ... ENABLE."
