# Tests the alerts about backups and standbys: promtool test rules tests/deploy/alerts.yml
rule_files: [../../deploy/prometheus/kvs.rules.yml]
tests:
  - name: only a running primary needs recent backups
    interval: 1m
    input_series:
      - { series: 'kvs_backup_last_success_timestamp_seconds{job="primary"}', values: 0+0x40 }
      - { series: 'kvs_backup_interval_seconds{job="primary"}', values: 60+0x40 }
      - { series: 'kvs_ring_writes_stopped{job="primary"}', values: 0+0x40 }
      - { series: 'kvs_backup_last_success_timestamp_seconds{job="standby"}', values: 0+0x40 }
      - { series: 'kvs_backup_interval_seconds{job="standby"}', values: 60+0x40 }
      - { series: 'kvs_standby{job="standby"}', values: 1+0x40 }
      - { series: 'kvs_backup_last_success_timestamp_seconds{job="stopped"}', values: 0+0x40 }
      - { series: 'kvs_backup_interval_seconds{job="stopped"}', values: 60+0x40 }
      - { series: 'kvs_backup_consecutive_failures{job="stopped"}', values: 3+0x40 }
      - { series: 'kvs_backup_continuous{job="stopped"}', values: 1+0x40 }
      - { series: 'kvs_backup_lag_seconds{job="stopped"}', values: 90+0x40 }
      - { series: 'kvs_backup_restorable_from_timestamp_seconds{job="stopped"}', values: 0+0x40 }
      - { series: 'kvs_standby{job="stopped"}', values: 0+0x40 }
      - { series: 'kvs_ring_writes_stopped{job="stopped"}', values: 1+0x40 }
    promql_expr_test:
      - expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="KvsBackupTooOld", job="primary"}', value: 1 }
          - { labels: '{alertname="KvsWritesStopped", job="stopped"}', value: 1 }

  - name: the standby of an idle primary has no lag, even if one node's status is old
    interval: 1m
    input_series:
      - { series: 'kvs_standby{job="idle", instance="a"}', values: 1+0x5 }
      - { series: 'kvs_standby_delay_seconds{job="idle", instance="a"}', values: 0+0x5 }
      - { series: 'kvs_standby_lag_seconds{job="idle", instance="a"}', values: 0+0x5 }
      - { series: 'kvs_standby{job="idle", instance="b"}', values: 1+0x5 }
      - { series: 'kvs_standby_delay_seconds{job="idle", instance="b"}', values: 0+0x5 }
      - { series: 'kvs_standby_lag_seconds{job="idle", instance="b"}', values: 900+0x5 }
      - { series: 'kvs_standby{job="late"}', values: 1+0x5 }
      - { series: 'kvs_standby_delay_seconds{job="late"}', values: 600+0x5 }
      - { series: 'kvs_standby_lag_seconds{job="late"}', values: 900+0x5 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="KvsStandbyLags", job="late"}', value: 1 }

  - name: forks, losses and lags fire
    interval: 1m
    input_series:
      - { series: 'kvs_backup_continuous{job="primary"}', values: 1+0x5 }
      - { series: 'kvs_backup_lag_seconds{job="primary"}', values: 90+0x5 }
      - { series: 'kvs_backup_forked{job="primary"}', values: 1+0x5 }
      - { series: 'kvs_backup_last_gap_timestamp_seconds{job="primary"}', values: 60+0x5 }
      - { series: 'kvs_backup_last_eviction_timestamp_seconds{job="primary"}', values: 60+0x5 }
      - { series: 'kvs_backup_last_eviction_timestamp_seconds{job="standby"}', values: 0+0x5 }
      - { series: 'kvs_standby_forked{job="standby"}', values: 1+0x5 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="KvsBackupEvicted", job="primary"}', value: 1 }
          - { labels: '{alertname="KvsBackupForked", job="primary"}', value: 1 }
          - { labels: '{alertname="KvsBackupGap", job="primary"}', value: 1 }
          - { labels: '{alertname="KvsBackupLags", job="primary"}', value: 1 }
          - { labels: '{alertname="KvsStandbyForked", job="standby"}', value: 1 }
