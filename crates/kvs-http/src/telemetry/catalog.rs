//! The name, type and help text of every metric. `docs/reference/metrics.md` is generated from this file.

use metrics::{counter, describe_counter, describe_gauge, describe_histogram};

/// The Prometheus type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A count that starts at 0 when the process starts.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution of observed values.
    Histogram,
}

use Kind::{Counter, Gauge, Histogram};

/// All metrics: name, kind, help.
const METRICS: &[(&str, Kind, &str)] = &[
    ("kvs_build_info", Gauge, "Always 1; the labels give the release and the storage engine."),
    (
        "kvs_ready",
        Gauge,
        "1 if the node is fully operational, as /readyz reports; 0 otherwise, including before it joins.",
    ),
    (
        "kvs_log_lines_dropped_total",
        Counter,
        "Log lines that were lost, because stderr was blocked or failing.",
    ),
    ("kvs_process_resident_memory_bytes", Gauge, "Resident memory of the process."),
    ("kvs_memory_budget_bytes", Gauge, "The memory budget of the process."),
    (
        "kvs_memory_limit_bytes",
        Gauge,
        "Memory that the process may use: the limit of its container or cgroup, or else the machine's memory.",
    ),
    (
        "kvs_memory_available_bytes",
        Gauge,
        "Memory left before the container, cgroup or machine runs out. The page cache counts as available.",
    ),
    ("kvs_memory_backend_used_bytes", Gauge, "Memory used by the data of the memory backend."),
    ("kvs_memory_backend_limit_bytes", Gauge, "Size of that data at which writes are refused."),
    (
        "kvs_reload_failed",
        Gauge,
        "1 if the last reload of an item failed, so that its previous value is in use.",
    ),
    ("kvs_process_threads", Gauge, "Threads in the process."),
    ("kvs_process_cpu_seconds_total", Counter, "CPU time used by the process."),
    ("kvs_process_open_files", Gauge, "Open file descriptors, including sockets."),
    ("kvs_process_open_files_limit", Gauge, "Limit on open file descriptors."),
    (
        "kvs_certificate_expiry_timestamp_seconds",
        Gauge,
        "Time at which the first certificate in a loaded file expires, in seconds since 1970.",
    ),
    ("kvs_machine_memory_size_bytes", Gauge, "Total memory of the machine."),
    ("kvs_machine_memory_available_bytes", Gauge, "Memory available without swapping."),
    ("kvs_machine_swap_size_bytes", Gauge, "Total swap space."),
    ("kvs_machine_swap_used_bytes", Gauge, "Swap space in use."),
    ("kvs_machine_io_wait_seconds_total", Counter, "CPU time spent idle waiting for disk I/O."),
    ("kvs_disk_size_bytes", Gauge, "Size of the data directory's file system."),
    ("kvs_disk_free_bytes", Gauge, "Free space on the data directory's file system."),
    (
        "kvs_disk_reserve_bytes",
        Gauge,
        "Reserved disk space: writes are refused when free space falls below it.",
    ),
    (
        "kvs_disk_stalled",
        Gauge,
        "1 from when a read, write or sync has been running for 3 s, until the disk responds again.",
    ),
    (
        "kvs_disk_stepped_down",
        Gauge,
        "1 while this node leaves its buckets to other replicas because of a stall.",
    ),
    ("kvs_disk_oldest_call_seconds", Gauge, "Age of the oldest running call to the disk."),
    (
        "kvs_disk_last_sync_age_seconds",
        Gauge,
        "Time since the last sync finished. It also grows on an idle node.",
    ),
    ("kvs_disk_damaged", Gauge, "1 while this node has damage that it has not repaired."),
    ("kvs_disk_damaged_buckets", Gauge, "Buckets that are known to be damaged on this node."),
    (
        "kvs_disk_damage_found_total",
        Counter,
        "Times that this node found damage in a store that seemed intact.",
    ),
    (
        "kvs_disk_rebuilds_total",
        Counter,
        "Times that this node copied its store to replace damaged files.",
    ),
    ("kvs_scrub_passes_total", Counter, "Complete scrubs."),
    ("kvs_scrub_verified_bytes_total", Counter, "Bytes whose checksums the scrub has verified."),
    (
        "kvs_scrub_last_success_timestamp_seconds",
        Gauge,
        "End of the last complete scrub, in seconds since 1970; 0 if there was none since the node started.",
    ),
    ("kvs_scrub_failing", Gauge, "1 if the last scrub stopped early because of an error."),
    ("kvs_engine_tables_size_bytes", Gauge, "Size of the SSTables on disk."),
    ("kvs_engine_write_buffer_size_bytes", Gauge, "Size of the memtables."),
    ("kvs_engine_cache_size_bytes", Gauge, "Size of the block cache."),
    ("kvs_engine_cache_hits_total", Counter, "Block cache hits."),
    ("kvs_engine_cache_misses_total", Counter, "Block cache misses."),
    ("kvs_engine_compactions", Gauge, "Running compactions."),
    ("kvs_engine_compacted_bytes_total", Counter, "Bytes written by compactions."),
    ("kvs_engine_background_errors_total", Counter, "Failed flushes and compactions."),
    ("kvs_engine_stalled", Gauge, "1 if the engine is stalling writes."),
    ("kvs_engine_stall_seconds_total", Counter, "Time spent in write stalls."),
    ("kvs_ring_state", Gauge, "1 for the ring's current state, 0 for the others."),
    (
        "kvs_ring_safe_to_stop",
        Gauge,
        "1 if any one node can be stopped now: all members are up with working disks, and all replicas are in sync.",
    ),
    (
        "kvs_ring_replicas_missing",
        Gauge,
        "Replicas that every key lacks because the ring has fewer members than N.",
    ),
    (
        "kvs_ring_writes_blocked",
        Gauge,
        "1 while a backup without snapshots or a replacing restore blocks all writes to the ring.",
    ),
    (
        "kvs_ring_writes_stopped",
        Gauge,
        "1 if the cluster is a primary that refuses writes, because a standby has replaced it or is about to.",
    ),
    ("kvs_backup_snapshots", Gauge, "Engine snapshots that this node holds for running backups."),
    (
        "kvs_backup_interval_seconds",
        Gauge,
        "Interval of this node's backup schedule; 0 without a schedule.",
    ),
    (
        "kvs_backup_last_success_timestamp_seconds",
        Gauge,
        "Start of the cluster's last good scheduled backup, in seconds since 1970; 0 if there never was one.",
    ),
    ("kvs_backup_last_duration_seconds", Gauge, "Time that the last good scheduled backup took."),
    ("kvs_backup_last_size_bytes", Gauge, "Size of the last good scheduled backup."),
    (
        "kvs_backup_consecutive_failures",
        Gauge,
        "Failed attempts in the cluster since the last good scheduled backup.",
    ),
    ("kvs_backup_failures_total", Counter, "Scheduled backups that failed on this node."),
    (
        "kvs_backup_retention_failures_total",
        Counter,
        "Times that this node failed to delete old backups.",
    ),
    (
        "kvs_backup_retention_failing",
        Gauge,
        "1 if the cluster's last attempt to delete old backups failed.",
    ),
    (
        "kvs_backup_last_eviction_timestamp_seconds",
        Gauge,
        "When a backup was last deleted early because the destination was full, in seconds since 1970; 0 if none ever was.",
    ),
    ("kvs_backup_continuous", Gauge, "1 if the cluster has a continuous backup."),
    (
        "kvs_backup_restorable_from_timestamp_seconds",
        Gauge,
        "Earliest time since the last gap that can be restored, in seconds since 1970; 0 without a base.",
    ),
    (
        "kvs_backup_restorable_until_timestamp_seconds",
        Gauge,
        "Latest time that can be restored, in seconds since 1970; 0 without a base. On an idle cluster, it can be 15 minutes old.",
    ),
    ("kvs_backup_lag_seconds", Gauge, "How far the continuous backup is behind; 0 without one."),
    (
        "kvs_backup_last_gap_timestamp_seconds",
        Gauge,
        "When the continuous backup last had a gap or lost an object, in seconds since 1970; 0 if it had none since the cluster started.",
    ),
    ("kvs_backup_forked", Gauge, "1 while the cluster's continuous backup has an unresolved fork."),
    (
        "kvs_standby",
        Gauge,
        "1 if the cluster is a standby; 0 on a primary, even if its writes are stopped.",
    ),
    (
        "kvs_standby_forked",
        Gauge,
        "1 while the backup that the standby follows has an unresolved fork.",
    ),
    (
        "kvs_standby_lag_seconds",
        Gauge,
        "How far the standby is behind, including its delay; 0 on a primary, and possibly while the primary is idle.",
    ),
    ("kvs_standby_delay_seconds", Gauge, "How far the standby stays behind on purpose."),
    ("kvs_ring_layout_version", Gauge, "This node's layout version."),
    ("kvs_ring_member_up", Gauge, "1 if this node considers the member up."),
    ("kvs_ring_member_buckets", Gauge, "Buckets with a replica on the member."),
    ("kvs_ring_member_hints", Gauge, "Hints that this node holds for the member."),
    ("kvs_ring_hints_dropped_total", Counter, "Hints dropped because the hint limit was reached."),
    (
        "kvs_ring_buckets_out_of_reach",
        Gauge,
        "Buckets without enough live replicas for reads and writes.",
    ),
    ("kvs_ring_buckets_moving", Gauge, "Buckets still migrating to new replicas or a new quorum."),
    (
        "kvs_ring_joint_duration_seconds",
        Histogram,
        "Time that a migrating bucket needed quorums of both its old and new replicas.",
    ),
    (
        "kvs_ring_buckets_recovering",
        Gauge,
        "Buckets that this node must repair before it serves reads from them.",
    ),
    (
        "kvs_ring_operation_duration_seconds",
        Histogram,
        "Latency of record reads, writes and scans requested through this node.",
    ),
    ("kvs_ring_operation_errors_total", Counter, "Failed record reads, writes and scans."),
    ("kvs_ring_write_size_bytes", Histogram, "Size of a record write: one value or a batch."),
    (
        "kvs_ring_reads_with_siblings_total",
        Counter,
        "Reads that found several concurrently written values.",
    ),
    (
        "kvs_ring_repaired_rows_total",
        Counter,
        "Rows repaired by read repair, anti-entropy or hinted handoff.",
    ),
    (
        "kvs_ring_received_bytes_total",
        Counter,
        "Bytes of rows received from other replicas for rebalancing, recovery or anti-entropy.",
    ),
    (
        "kvs_ring_compared_buckets_total",
        Counter,
        "Buckets compared with a peer by anti-entropy, which runs once a minute.",
    ),
    (
        "kvs_ring_buckets_collecting",
        Gauge,
        "Buckets whose deleted and expired records are being garbage-collected.",
    ),
    (
        "kvs_ring_collected_rows_total",
        Counter,
        "Deleted and expired rows that this node has purged.",
    ),
    (
        "kvs_peer_request_duration_seconds",
        Histogram,
        "Latency of a request to a peer, including connection setup.",
    ),
    ("kvs_peer_received_bytes_total", Counter, "Bytes received from a peer."),
    ("kvs_peer_sent_bytes_total", Counter, "Bytes sent to a peer."),
    ("kvs_peer_errors_total", Counter, "Peer connections that broke or could not be established."),
    ("kvs_peers_relayed", Gauge, "Members that this node reaches only through a third node."),
    (
        "kvs_scheduling_delay_seconds",
        Gauge,
        "How late this node's timers have recently fired. From 40 ms on, its timeouts are longer.",
    ),
    (
        "kvs_clock_lead_seconds",
        Gauge,
        "How far the ring's time is ahead of the members' system clocks, because they went back.",
    ),
    (
        "kvs_clock_skew_seconds",
        Gauge,
        "How far this node's system clock is ahead of the median of the members' clocks; negative if it is behind.",
    ),
    (
        "kvs_entity_commands_total",
        Counter,
        "Entity commands that this node committed as the owner.",
    ),
    (
        "kvs_entity_rounds_total",
        Counter,
        "Majority round trips for entity commands; concurrent commands share one.",
    ),
    (
        "kvs_entity_reads_total",
        Counter,
        "Entity reads that this node served, as the owner or as a replica.",
    ),
    ("kvs_entity_take_overs_total", Counter, "Attempts by this node to become a bucket's owner."),
    ("kvs_entity_requests_total", Counter, "Requests sent to peers for entity logs."),
    ("kvs_entity_disk_writes_total", Counter, "Disk writes for entity logs."),
    (
        "kvs_entity_received_bytes_total",
        Counter,
        "Bytes of entity snapshots received because the log entries that this node needed were gone.",
    ),
    (
        "kvs_entity_replayed_bytes_total",
        Counter,
        "Bytes of retained log entries sent to lagging replicas in place of snapshots.",
    ),
    (
        "kvs_entity_forwarded_total",
        Counter,
        "Calls that this node forwarded to another node, such as commands for their owner.",
    ),
    (
        "kvs_entity_handoffs_total",
        Counter,
        "Buckets that this node handed over to their preferred owners.",
    ),
    (
        "kvs_entity_logs_retained_bytes",
        Gauge,
        "Size of the log entries that this node keeps on disk for lagging replicas.",
    ),
    ("kvs_entity_buckets", Gauge, "Entity buckets in memory."),
    (
        "kvs_entity_buckets_unserved",
        Gauge,
        "Entity buckets requested through this node that have no owner.",
    ),
    (
        "kvs_entity_logs_out_of_sync",
        Gauge,
        "Entity logs on which this node, or a replica of a bucket that it owns, may be behind.",
    ),
    (
        "kvs_entity_logs_size_bytes",
        Gauge,
        "Size of the entries that this node's entity logs hold in memory. The budget is 128 MiB.",
    ),
    (
        "kvs_entity_ranks_size_bytes",
        Gauge,
        "Memory of the rank indexes of the boards that this node owns. They get 2% of the memory budget.",
    ),
    (
        "kvs_entity_logs_in_doubt",
        Gauge,
        "Entity logs that may have lost entries and are catching up from other replicas.",
    ),
    (
        "kvs_transaction_intents",
        Gauge,
        "Prepared parts of transactions across buckets, which lock keys in the buckets that this node owns.",
    ),
    (
        "kvs_transaction_oldest_intent_age_seconds",
        Gauge,
        "Time since the transaction of the oldest such intent began, or 0.",
    ),
    (
        "kvs_http_request_duration_seconds",
        Histogram,
        "Time from a /v1 request to the start of its response.",
    ),
    (
        "kvs_http_token_refusals_total",
        Counter,
        "Requests whose read token was invalid or didn't allow them.",
    ),
    ("kvs_http_streams", Gauge, "Open event streams."),
    ("kvs_http_streams_limit", Gauge, "The limit of open event streams."),
    ("kvs_http_streams_refused_total", Counter, "Event streams refused at that limit."),
    (
        "kvs_http_streams_dropped_total",
        Counter,
        "Event streams closed because the reader was too slow.",
    ),
    ("kvs_http_stream_events_total", Counter, "Events sent, counted once per reader."),
    ("kvs_http_stream_feeds", Gauge, "Feeds that this node follows for its event streams."),
    (
        "kvs_http_stream_buffer_bytes",
        Gauge,
        "Memory of the feed events that are buffered or not yet sent.",
    ),
    (
        "kvs_redis_command_duration_seconds",
        Histogram,
        "Time from a Redis command to its reply, without time spent blocked.",
    ),
    ("kvs_redis_commands_shed_total", Counter, "Commands refused because the node was overloaded."),
    ("kvs_authentication_failures_total", Counter, "Failed logins on the Redis and HTTP ports."),
    ("kvs_redis_errors_total", Counter, "Error replies on the Redis port."),
    (
        "kvs_redis_connections_total",
        Counter,
        "Redis connections, accepted or refused at the connection limit.",
    ),
    ("kvs_redis_disconnections_total", Counter, "Accepted Redis connections that have closed."),
    ("kvs_redis_blocked_clients", Gauge, "Redis clients that are waiting in a blocking command."),
    ("kvs_redis_subscribers", Gauge, "Redis clients with a pub/sub subscription."),
    (
        "kvs_redis_subscriber_backlog_bytes",
        Gauge,
        "Size of the messages that wait for subscribers.",
    ),
    ("kvs_redis_messages_published_total", Counter, "Pub/sub messages published on this node."),
    (
        "kvs_redis_messages_delivered_total",
        Counter,
        "Messages queued for this node's subscribers, once per subscription.",
    ),
    (
        "kvs_redis_pops_put_back_total",
        Counter,
        "Pops whose items were put back because their client had left, or that failed to be.",
    ),
    (
        "kvs_redis_subscribers_dropped_total",
        Counter,
        "Subscribers disconnected because they would miss or have missed messages.",
    ),
    ("kvs_search_documents_total", Counter, "Documents that this node indexed or failed to index."),
    (
        "kvs_search_query_duration_seconds",
        Histogram,
        "Latency of a full-text query, excluding the index refresh.",
    ),
    ("kvs_search_query_errors_total", Counter, "Failed full-text queries."),
];

/// The labels of the metrics that have any, in Markdown.
const LABELS: &[(&str, &str)] = &[
    ("kvs_build_info", "`version`, `engine`"),
    (
        "kvs_reload_failed",
        "`item`: `cluster-key`, `password`, `read-password`, `token-key`, `log-level`, `client-certificate`, `node-certificate`",
    ),
    (
        "kvs_certificate_expiry_timestamp_seconds",
        "`certificate`: `client`, `node`, `ca`; without TLS `none`, whose value is infinite",
    ),
    ("kvs_disk_oldest_call_seconds", "`call`: `read`, `write`, `sync`"),
    ("kvs_ring_state", "`state`: `healthy`, `readonly`, `no_quorum`"),
    ("kvs_ring_member_up", "`peer`, `name`"),
    ("kvs_ring_member_buckets", "`peer`, `name`"),
    ("kvs_ring_member_hints", "`peer`, `name`"),
    ("kvs_ring_operation_duration_seconds", "`operation`: `read`, `write`, `scan`"),
    ("kvs_ring_operation_errors_total", "`operation`"),
    ("kvs_ring_repaired_rows_total", "`way`: `read`, `comparison`, `hint`"),
    ("kvs_ring_received_bytes_total", "`reason`: `move`, `recovery`, `comparison`"),
    ("kvs_ring_compared_buckets_total", "`outcome`: `equal`, `differing`"),
    ("kvs_peer_request_duration_seconds", "`peer`; `channel`: `control`, or `bulk` for transfers"),
    ("kvs_peer_received_bytes_total", "`peer`"),
    ("kvs_peer_sent_bytes_total", "`peer`"),
    ("kvs_peer_errors_total", "`peer`"),
    ("kvs_entity_reads_total", "`by`: `owner`, `replica`"),
    (
        "kvs_http_request_duration_seconds",
        "`method`, `route` as in the OpenAPI document, `status`. A failed request for any other path has the route `other`; `/readyz` and `/servez` are never counted",
    ),
    ("kvs_redis_command_duration_seconds", "`command`, as in `feed.add`"),
    ("kvs_redis_connections_total", "`outcome`: `accepted`, `refused`"),
    ("kvs_redis_pops_put_back_total", "`outcome`: `ok`, `failed`"),
    ("kvs_redis_subscribers_dropped_total", "`outcome`: `slow`, `memory`, `missed`, `pattern`"),
    ("kvs_search_documents_total", "`outcome`: `indexed`, `failed`"),
];

/// Counters of rare events, with their `outcome` labels. They are exported as 0 from the start, because Prometheus
/// would otherwise miss their first increase.
const RARE: &[(&str, &[&str])] = &[
    ("kvs_authentication_failures_total", &[]),
    ("kvs_backup_failures_total", &[]),
    ("kvs_backup_retention_failures_total", &[]),
    ("kvs_disk_damage_found_total", &[]),
    ("kvs_http_token_refusals_total", &[]),
    ("kvs_http_streams_refused_total", &[]),
    ("kvs_http_streams_dropped_total", &[]),
    ("kvs_log_lines_dropped_total", &[]),
    ("kvs_redis_errors_total", &[]),
    ("kvs_redis_commands_shed_total", &[]),
    ("kvs_redis_connections_total", &["accepted", "refused"]),
    ("kvs_redis_pops_put_back_total", &["ok", "failed"]),
    ("kvs_redis_subscribers_dropped_total", &["slow", "memory", "missed", "pattern"]),
    ("kvs_search_documents_total", &["indexed", "failed"]),
    ("kvs_search_query_errors_total", &[]),
];

/// Registers the help text of every metric, and initializes the rare counters.
pub(super) fn describe() {
    for (name, outcomes) in RARE {
        match outcomes {
            [] => counter!(*name).increment(0),
            _ => outcomes.iter().for_each(|it| counter!(*name, "outcome" => *it).increment(0)),
        }
    }
    for &(name, kind, help) in METRICS {
        match kind {
            Counter => describe_counter!(name, help),
            Gauge => describe_gauge!(name, help),
            Histogram => describe_histogram!(name, help),
        }
    }
}

/// Returns the name, type, labels and help text of every metric, for the manual.
pub fn reference() -> impl Iterator<Item = [&'static str; 4]> {
    METRICS.iter().map(|&(name, kind, help)| {
        let kind = match kind {
            Counter => "counter",
            Gauge => "gauge",
            Histogram => "histogram",
        };
        let labels = LABELS.iter().find(|(metric, _)| *metric == name);
        [name, kind, labels.map_or("", |(_, labels)| *labels), help]
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_belong_to_existing_metrics() {
        let labelled = reference().filter(|[_, _, labels, _]| !labels.is_empty());
        assert_eq!(labelled.count(), LABELS.len());
    }

    #[test]
    fn only_counters_end_in_total() {
        for (name, kind, help) in METRICS {
            assert_eq!(name.ends_with("_total"), *kind == Counter, "{name}");
            assert!(help.ends_with('.'), "{name}: {help}");
        }
    }

    #[test]
    fn alerts_and_dashboard_use_existing_metrics() {
        let alerts = include_str!("../../../../deploy/prometheus/kvs.rules.yml");
        let dashboard = include_str!("../../../../deploy/grafana/kvs.json");
        for text in [alerts, dashboard] {
            let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            for word in words.filter(|word| word.starts_with("kvs_")) {
                let parts = ["_bucket", "_count", "_sum"];
                let name = parts.iter().find_map(|part| word.strip_suffix(part)).unwrap_or(word);
                assert!(METRICS.iter().any(|(known, ..)| *known == name), "there is no {word}");
            }
        }
        // The anchors that browsers derive from the manual's headings.
        let manual = include_str!("../../../../docs/operating/troubleshooting.md");
        let headings = manual.lines().filter_map(|line| line.strip_prefix("## "));
        let anchors: Vec<_> = headings
            .map(|heading| heading.to_lowercase().replace(' ', "-").replace([',', '\''], ""))
            .collect();
        let named = alerts.lines().filter_map(|line| line.trim().strip_prefix("manual: "));
        let named: Vec<_> = named.collect();
        assert_eq!(named.len(), alerts.matches("- alert:").count());
        for anchor in named {
            let anchor = anchor.strip_prefix("docs/operating/troubleshooting.md#").unwrap();
            assert!(anchors.iter().any(|known| known == anchor), "the manual has no {anchor}");
        }
    }
}
