# Prometheus alerting rules for a kvs cluster:
#
#   rule_files: [kvs.rules.yml]
#
# The scrape job must be named kvs. Each alert's `manual` annotation points to its runbook.
groups:
  - name: kvs
    rules:
      - alert: KvsDown
        expr: 'up{job="kvs"} == 0'
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          manual: docs/operating/troubleshooting.md#a-node-dies
      - alert: KvsNotReady
        expr: kvs_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not ready; /readyz says why"
          manual: docs/operating/troubleshooting.md#a-node-is-not-ready
      - alert: KvsRingNotHealthy
        expr: 'max by (job) (kvs_ring_state{state="healthy"}) == 0 unless on (job) kvs_ring_writes_blocked == 1'
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node can serve all reads and writes"
          manual: docs/operating/troubleshooting.md#too-few-nodes-are-up
      - alert: KvsWritesBlocked
        expr: max by (job) (kvs_ring_writes_blocked) == 1
        labels: { severity: critical }
        annotations:
          summary: "A backup or a restore is blocking all writes; kvs ring status shows which process started it"
          manual: docs/operating/troubleshooting.md#writes-are-blocked
      # A planned switch takes seconds. After it, this fires until the old primary is shut down.
      - alert: KvsWritesStopped
        expr: max by (job) (kvs_ring_writes_stopped) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster refuses writes in favour of a standby; `kvs dump status` names it"
          manual: docs/operating/troubleshooting.md#writes-are-stopped
      # A standby and a stopped primary take no backups. The timestamp is 0 if there has never been a good scheduled backup, so this also fires then.
      - alert: KvsBackupTooOld
        expr: time() - max by (job) (kvs_backup_last_success_timestamp_seconds) > 2 * max by (job) (kvs_backup_interval_seconds) + 600 unless on (job) (kvs_standby == 1 or kvs_ring_writes_stopped == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no recent good backup; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#backups-fail
      - alert: KvsBackupFails
        expr: max by (job) (kvs_backup_consecutive_failures) >= 3 unless on (job) (kvs_standby == 1 or kvs_ring_writes_stopped == 1)
        labels: { severity: warning }
        annotations:
          summary: "The last {{ $value }} backups have failed; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#backups-fail
      # The counter also covers a directory that is local to one node.
      - alert: KvsBackupRetentionFails
        expr: max by (job) (kvs_backup_retention_failing) == 1 or max by (job) (increase(kvs_backup_retention_failures_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Old backups can't be deleted and are piling up; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#backups-fail
      # Later backups succeed, so no other alert shows that fewer of them are kept.
      - alert: KvsBackupEvicted
        expr: time() - max by (job) (kvs_backup_last_eviction_timestamp_seconds > 0) < 86400
        labels: { severity: warning }
        annotations:
          summary: "The backup destination was full, so a backup was deleted early; `kvs dump status` names it"
          manual: docs/operating/troubleshooting.md#backups-fail
      # The lag stays small on an idle cluster, unlike the age of the latest restorable time.
      - alert: KvsBackupLags
        expr: min by (job) (kvs_backup_lag_seconds and kvs_backup_continuous == 1) > 60 unless on (job) kvs_ring_writes_stopped == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The continuous backup is {{ $value | humanizeDuration }} behind; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#the-continuous-backup-lags
      - alert: KvsBackupGap
        expr: time() - max by (job) (kvs_backup_last_gap_timestamp_seconds) < 3600
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup has a gap, or has lost an object; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#the-continuous-backup-has-a-gap
      - alert: KvsBackupForked
        expr: max by (job) (kvs_backup_forked) == 1
        labels: { severity: critical }
        annotations:
          summary: "The continuous backup has forked, and an operator must choose a side; `kvs dump status` describes the fork"
          manual: docs/operating/troubleshooting.md#the-backup-has-forked
      # Raise `for` if a backup takes longer.
      - alert: KvsBackupHasNoBase
        expr: max by (job) (kvs_backup_restorable_from_timestamp_seconds) == 0 and on (job) kvs_backup_continuous == 1 unless on (job) kvs_ring_writes_stopped == 1
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "The continuous backup has no base, so recent writes can't be restored; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#backups-fail
      - alert: KvsStandbyLags
        expr: min by (job) (kvs_standby_lag_seconds - kvs_standby_delay_seconds and kvs_standby == 1) > 120
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The standby is {{ $value | humanizeDuration }} further behind than its delay; `kvs dump status` says why"
          manual: docs/operating/troubleshooting.md#a-standby-lags
      - alert: KvsStandbyForked
        expr: max by (job) (kvs_standby_forked) == 1
        labels: { severity: critical }
        annotations:
          summary: "The primary's backup has forked, and the standby may be on the wrong side; `kvs dump status` describes the fork"
          manual: docs/operating/troubleshooting.md#the-backup-has-forked
      - alert: KvsOutOfReach
        expr: max by (job) (kvs_ring_buckets_out_of_reach) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} buckets have too few live replicas for a quorum"
          manual: docs/operating/troubleshooting.md#too-few-nodes-are-up
      - alert: KvsEntitiesUnserved
        expr: kvs_entity_buckets_unserved > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} buckets have no owner for their entities, according to {{ $labels.instance }}"
          manual: docs/operating/troubleshooting.md#too-few-nodes-are-up
      - alert: KvsTransactionBlocked
        expr: max by (job) (kvs_transaction_oldest_intent_age_seconds) > 30
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A transaction has locked its keys for {{ $value | humanizeDuration }}; `kvs ring transactions` says what it waits for"
          manual: docs/operating/troubleshooting.md#a-transaction-locks-keys
      - alert: KvsTooFewMembers
        expr: max by (job) (kvs_ring_replicas_missing) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The ring has fewer members than N, so every key has too few replicas"
          manual: docs/operating/troubleshooting.md#the-ring-has-fewer-members-than-n
      - alert: KvsMemberDown
        expr: max by (job, name) (kvs_ring_member_up) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} is considered down by all nodes"
          manual: docs/operating/troubleshooting.md#a-node-dies
      - alert: KvsCutOff
        expr: sum by (instance) (rate(kvs_peer_errors_total[5m])) > 0.1 and min by (instance) (kvs_ring_member_up) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Connections from {{ $labels.instance }} to other nodes keep breaking"
          manual: docs/operating/troubleshooting.md#a-node-hangs-or-is-cut-off
      - alert: KvsLinkCut
        expr: kvs_peers_relayed > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reaches {{ $value }} members only through a third node"
          manual: docs/operating/troubleshooting.md#a-node-hangs-or-is-cut-off
      - alert: KvsClockSkew
        expr: abs(kvs_clock_skew_seconds) > 2
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off from the other nodes"
          manual: docs/operating/troubleshooting.md#a-clock-is-wrong
      - alert: KvsClockLead
        expr: kvs_clock_lead_seconds > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The ring's time on {{ $labels.instance }} is {{ $value | humanizeDuration }} ahead of the system clocks"
          manual: docs/operating/troubleshooting.md#a-clock-is-wrong
      - alert: KvsRecovering
        expr: kvs_ring_buckets_recovering > 0 or kvs_entity_logs_in_doubt > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been recovering for half an hour"
          manual: docs/operating/troubleshooting.md#a-node-loses-power
      - alert: KvsHintsDropped
        expr: increase(kvs_ring_hints_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is dropping hints for a member that is down"
          manual: docs/operating/troubleshooting.md#a-node-dies
      - alert: KvsDiskFull
        expr: kvs_disk_free_bytes < kvs_disk_reserve_bytes
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is refusing writes: its disk is full"
          manual: docs/operating/troubleshooting.md#a-disk-is-full
      - alert: KvsDiskFillsUp
        expr: predict_linear(kvs_disk_free_bytes[6h], 86400) < kvs_disk_reserve_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          manual: docs/operating/troubleshooting.md#a-disk-is-full
      - alert: KvsDiskHangs
        expr: kvs_disk_stalled == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} does not respond"
          manual: docs/operating/troubleshooting.md#a-disk-hangs
      # An idle node has nothing to sync, so the age alone is no fault.
      - alert: KvsSyncOverdue
        expr: 'kvs_disk_last_sync_age_seconds > 10 and ignoring (call) kvs_disk_oldest_call_seconds{call="sync"} > 3'
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not synced for {{ $value | humanizeDuration }}, so a power failure would lose its recent writes"
          manual: docs/operating/troubleshooting.md#a-disk-hangs
      - alert: KvsDiskDamageFound
        expr: increase(kvs_disk_damage_found_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found damaged data; check its disk"
          manual: docs/operating/troubleshooting.md#a-disk-is-damaged
      - alert: KvsDiskDamaged
        expr: kvs_disk_damaged == 1
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has not repaired its damaged data; `kvs ring status` says why"
          manual: docs/operating/troubleshooting.md#a-disk-is-damaged
      - alert: KvsScrubFails
        expr: kvs_scrub_failing == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} can't verify its data; `kvs ring status` says why"
          manual: docs/operating/troubleshooting.md#a-disk-is-damaged
      - alert: KvsEngineFails
        expr: increase(kvs_engine_background_errors_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The storage engine of {{ $labels.instance }} is failing to flush or compact"
          manual: docs/operating/troubleshooting.md#the-storage-engine-fails
      - alert: KvsStalled
        expr: rate(kvs_engine_stall_seconds_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Writes on {{ $labels.instance }} are stalling, because its disk can't keep up"
          manual: docs/operating/troubleshooting.md#commands-are-slow
      - alert: KvsSlow
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(kvs_redis_command_duration_seconds_bucket{command!~"feed.watch|entity.wait"}[5m]))) > 0.5'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 command latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          manual: docs/operating/troubleshooting.md#commands-are-slow
      - alert: KvsOverloaded
        expr: increase(kvs_redis_commands_shed_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and is shedding commands"
          manual: docs/operating/troubleshooting.md#a-node-is-overloaded
      - alert: KvsHttpErrors
        expr: 'sum by (instance) (rate(kvs_http_request_duration_seconds_count{status=~"5.."}[5m])) / sum by (instance) (rate(kvs_http_request_duration_seconds_count[5m])) > 0.01'
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the HTTP requests to {{ $labels.instance }} fail with a 5xx status"
          manual: docs/operating/troubleshooting.md#http-requests-fail
      - alert: KvsClientsRefused
        expr: 'increase(kvs_redis_connections_total{outcome="refused"}[5m]) > 0'
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is refusing connections: too many clients"
          manual: docs/operating/troubleshooting.md#too-many-clients-or-files
      - alert: KvsOpenFiles
        expr: kvs_process_open_files / kvs_process_open_files_limit > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is using over 80% of its file descriptors"
          manual: docs/operating/troubleshooting.md#too-many-clients-or-files
      - alert: KvsMemory
        expr: kvs_memory_available_bytes / kvs_memory_limit_bytes < 0.05 or kvs_machine_memory_available_bytes / kvs_machine_memory_size_bytes < 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The container or host of {{ $labels.instance }} has less than 5% of its memory available"
          manual: docs/operating/troubleshooting.md#memory-runs-short
      - alert: KvsReloadFailed
        expr: kvs_reload_failed == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not reload its {{ $labels.item }}, and still uses the previous one"
          manual: docs/operating/troubleshooting.md#a-reload-fails
      - alert: KvsCertificateExpires
        expr: kvs_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days"
          manual: docs/operating/troubleshooting.md#a-certificate-expires
      - alert: KvsCertificateExpired
        expr: kvs_certificate_expiry_timestamp_seconds < time()
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired"
          manual: docs/operating/troubleshooting.md#a-certificate-expires
      - alert: KvsSearchFails
        expr: 'increase(kvs_search_documents_total{outcome="failed"}[10m]) > 0'
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is failing to index documents"
          manual: docs/operating/troubleshooting.md#documents-are-not-found
