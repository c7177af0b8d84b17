# Run with: promtool test rules alerts_test.yml
# Each check lists all alerts that fire at that time.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: statements within both objectives
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+10000x60
      - series: 'meridian_sql_statement_duration_seconds_bucket{job="meridian", instance="a", le="0.25"}'
        values: 0+9950x60
      - series: 'meridian_sql_server_errors_total{job="meridian", instance="a"}'
        values: 0+5x60
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []

  - name: an idle cluster
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 7x60
      - series: 'meridian_sql_statement_duration_seconds_bucket{job="meridian", instance="a", le="0.25"}'
        values: 7x60
      - series: 'meridian_sql_server_errors_total{job="meridian", instance="a"}'
        values: 0x60
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []

  - name: a short spike of errors
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+1000x90
      - series: 'meridian_sql_server_errors_total{job="meridian", instance="a"}'
        values: 0x60 200x30
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 64m
        exp_samples: []

  - name: an outage of ten minutes
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+1000x420
      - series: 'meridian_sql_server_errors_total{job="meridian", instance="a"}'
        values: 0x360 200+200x9 2000x50
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 368m
        exp_samples:
          - {labels: '{alertname="MeridianErrorBudgetBurnFast"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 378m
        exp_samples: []

  - name: a steady 1 % of errors
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+1000x60
      - series: 'meridian_sql_server_errors_total{job="meridian", instance="a"}'
        values: 0+10x60
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="MeridianErrorBudgetBurnSlow"}', value: 1}
    alert_rule_test:
      - alertname: MeridianErrorBudgetBurnSlow
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: meridian, severity: warning}
            exp_annotations:
              summary: "1% of the statements in meridian end in a server error."
              runbook: "Look for leaderless ranges, a full disk and statements that run out of memory. The SQLSTATE in the log of the application tells them apart."

  - name: all statements are slow for fifteen minutes
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+1000x420
      - series: 'meridian_sql_statement_duration_seconds_bucket{job="meridian", instance="a", le="0.25"}'
        values: 0+1000x360 360000x14 361000+1000x44
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 364m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 374m
        exp_samples:
          - {labels: '{alertname="MeridianLatencyBudgetBurnFast"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 385m
        exp_samples: []

  - name: a steady 10 % of slow statements
    interval: 1m
    input_series:
      - series: 'meridian_sql_statement_duration_seconds_count{job="meridian", instance="a"}'
        values: 0+1000x60
      - series: 'meridian_sql_statement_duration_seconds_bucket{job="meridian", instance="a", le="0.25"}'
        values: 0+900x60
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="MeridianLatencyBudgetBurnSlow"}', value: 1}

  - name: a node restarts, and later stays down
    interval: 1m
    input_series:
      - series: 'up{job="meridian", instance="a"}'
        values: 1 1 0 1 1 0x20
      - series: 'meridian_peers{job="meridian", instance="a"}'
        values: 2x25
      - series: 'meridian_peers_live{job="meridian", instance="a"}'
        values: 2 2 1 2 2 1x20
      - series: 'meridian_ranges_leaderless{job="meridian", instance="a"}'
        values: 0 0 3 0x22
      - series: 'meridian_ranges_impaired{job="meridian", instance="a"}'
        values: 0 0 3 0 0 3x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="MeridianNodeDown"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MeridianNodeDown"}', value: 1}
          - {labels: '{alertname="MeridianPeerUnreachable"}', value: 1}
          - {labels: '{alertname="MeridianRangesUnderreplicated"}', value: 1}

  - name: the majority is lost
    interval: 1m
    input_series:
      - series: 'meridian_ranges_leaderless{job="meridian", instance="a"}'
        values: 0x4 3x10
      - series: 'meridian_txn_unknown_commits_total{job="meridian", instance="a"}'
        values: 0x4 2x10
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="MeridianRangesLeaderless"}', value: 1}
          - {labels: '{alertname="MeridianCommitOutcomeUnknown"}', value: 1}

  - name: the disk becomes slow
    interval: 1m
    input_series:
      - series: 'meridian_storage_sync_duration_seconds_bucket{job="meridian", instance="a", le="0.25"}'
        values: 0+100x20 2000x20
      - series: 'meridian_storage_sync_duration_seconds_bucket{job="meridian", instance="a", le="1"}'
        values: 0+100x41
      - series: 'meridian_storage_sync_duration_seconds_bucket{job="meridian", instance="a", le="+Inf"}'
        values: 0+100x41
      - series: 'meridian_storage_write_stall_seconds_total{job="meridian", instance="a"}'
        values: 0+1x20 50+30x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="MeridianSlowDisk"}', value: 1}
          - {labels: '{alertname="MeridianWriteStalls"}', value: 1}

  - name: the disk stalls for a moment, and later for minutes
    interval: 1m
    input_series:
      - series: 'meridian_disk_impaired{job="meridian", instance="a"}'
        values: 0 1 0 0 1 1 1 0
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="MeridianDiskImpaired"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: the disk fills up
    interval: 1m
    input_series:
      - series: 'meridian_storage_sst_bytes{job="meridian", instance="a"}'
        values: 80e9x50
      - series: 'meridian_storage_free_bytes{job="meridian", instance="a"}'
        values: 40e9x14 20e9x14 1e8x20
      - series: 'meridian_storage_writes_refused_total{job="meridian", instance="a"}'
        values: 0x29 5+5x20
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="MeridianDiskAlmostFull"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="MeridianDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="MeridianWritesRefused"}', value: 1}

  - name: a flush fails, and later the store is damaged
    interval: 1m
    input_series:
      - series: 'meridian_storage_background_errors_total{job="meridian", instance="a"}'
        values: 0x4 1x30
      - series: 'meridian_storage_damaged{job="meridian", instance="a"}'
        values: 0x24 1x5
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="MeridianStorageErrors"}', value: 1}
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="MeridianStorageErrors"}', value: 1}

  - name: the limits of a node are crossed
    interval: 1m
    input_series:
      - series: 'process_resident_memory_bytes{job="meridian", instance="a"}'
        values: 9e8x14 11e8x15
      - series: 'meridian_memory_budget_bytes{job="meridian", instance="a"}'
        values: 10e8x30
      - series: 'meridian_clock_error_seconds{job="meridian", instance="a"}'
        values: 0.001x14 0.01x15
      - series: 'meridian_sql_connections_refused_total{job="meridian", instance="a"}'
        values: 3x14 4+1x15
      - series: 'meridian_certificate_expiry_seconds{job="meridian", instance="a", certificate="node"}'
        values: 3e6x14 2e6x15
      - series: 'meridian_audit_waiting{job="meridian", instance="a"}'
        values: 0x14 2x15
      - series: 'meridian_backup_archive_age_seconds{job="meridian", instance="a"}'
        values: 2x14 62+60x15
      - series: 'meridian_backup_archive_unencrypted{job="meridian", instance="a"}'
        values: 0x14 1x15
      - series: 'meridian_jobs_failing{job="meridian", instance="a"}'
        values: 0x9 1x20
      - series: 'meridian_jobs_overdue{job="meridian", instance="a"}'
        values: 0x14 1x15
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MeridianMemoryAboveBudget"}', value: 1}
          - {labels: '{alertname="MeridianClockErrorHigh"}', value: 1}
          - {labels: '{alertname="MeridianConnectionsRefused"}', value: 1}
          - {labels: '{alertname="MeridianCertificateExpiring"}', value: 1}
          - {labels: '{alertname="MeridianAuditLogBlocked"}', value: 1}
          - {labels: '{alertname="MeridianBackupArchiveBehind"}', value: 1}
          - {labels: '{alertname="MeridianBackupArchiveUnencrypted"}', value: 1}
          - {labels: '{alertname="MeridianJobFailing"}', value: 1}
          - {labels: '{alertname="MeridianJobOverdue"}', value: 1}

  - name: slots and subscriptions fall behind
    interval: 1m
    input_series:
      - series: 'meridian_replication_slot_lag_seconds{job="meridian", instance="a"}'
        values: 10x14 4000+60x15
      - series: 'meridian_replication_slots_lost{job="meridian", instance="a"}'
        values: 0x14 1x15
      - series: 'meridian_subscription_lag_seconds{job="meridian", instance="a"}'
        values: 1x14 400+60x15
      - series: 'meridian_subscriptions_stopped{job="meridian", instance="a"}'
        values: 0x14 1x15
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MeridianSlotBehind"}', value: 1}
          - {labels: '{alertname="MeridianSlotLost"}', value: 1}
          - {labels: '{alertname="MeridianSubscriptionBehind"}', value: 1}
          - {labels: '{alertname="MeridianSubscriptionStopped"}', value: 1}
