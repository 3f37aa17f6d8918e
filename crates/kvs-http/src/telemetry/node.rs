//! Metrics of the node's storage engine, ring, peers and entity logs.

use kvs::Kvs;
use kvs::cluster::{
    DiskRoom, DiskStatus, EngineStats, Node, PeerCounters, RingState, State, Status,
};
use kvs::env::blocking;
use metrics::{counter, gauge};

use kvs_frontend::status;
use kvs_frontend::status::backups::BackupStatus;
use kvs_frontend::status::disk::unless_stalled;

/// Updates the metrics that are read from the node's current state.
pub(super) async fn update(local: &dyn status::Node) {
    let kvs = local.kvs();
    // The same check as `/readyz`.
    let is_ready = kvs.is_some() && local.ready().await.is_ok();
    flag("kvs_ready", is_ready);
    if let Some(budget) = kvs::memory::MemoryBudget::current() {
        gauge!("kvs_memory_budget_bytes").set(budget.bytes() as f64);
    }
    if let Some(backups) = local.backups() {
        let status = backups.last_seen();
        log_shipping(&status);
        scheduled_backups(status);
    }
    let Some(node) = kvs.as_ref().and_then(Kvs::node) else { return };
    gauge!("kvs_build_info", "version" => env!("CARGO_PKG_VERSION"),
        "engine" => node.store().engine_name())
    .set(1.0);
    let owned = kvs.clone();
    let read_storage = blocking(move || owned.iter().filter_map(Kvs::node).for_each(storage));
    // During a stall, these metrics keep their last values for a minute, and are then left out.
    let _ = unless_stalled(node, read_storage).await;
    disk_health(&node.disk());
    if let Some(status) = node.status().await {
        ring(&status);
    }
    flag("kvs_ring_safe_to_stop", node.stop_blockers().await.is_empty());
    gauge!("kvs_backup_snapshots").set(node.snapshots_held() as f64);
    let coordinator = node.ring().coordinator();
    gauge!("kvs_ring_buckets_out_of_reach").set(coordinator.buckets_out_of_reach() as f64);
    let layout = coordinator.layout();
    gauge!("kvs_ring_replicas_missing")
        .set(layout.as_ref().map_or(0, |it| it.replicas_missing()) as f64);
    let collection = layout.as_ref().and_then(|layout| layout.collection());
    gauge!("kvs_ring_buckets_collecting").set(collection.map_or(0, |it| it.buckets.len()) as f64);
    counter!("kvs_ring_hints_dropped_total").absolute(coordinator.hints().dropped().await);
    for (peer, traffic) in node.traffic() {
        peer_traffic(peer.to_string(), &traffic);
    }
}

/// Updates only the metrics that report a stall.
pub(super) fn update_stalled(local: &dyn status::Node) {
    flag("kvs_ready", false);
    flag("kvs_ring_safe_to_stop", false);
    if let Some(node) = local.kvs().as_ref().and_then(Kvs::node) {
        disk_health(&node.disk());
    }
}

/// Updates the metrics that need the file system, or a lock that a call to the disk may hold.
fn storage(node: &Node) {
    if let Some(space) = node.store().disk_room() {
        disk(&space);
    }
    if let Some((used, limit)) = node.store().memory_use() {
        gauge!("kvs_memory_backend_used_bytes").set(used as f64);
        gauge!("kvs_memory_backend_limit_bytes").set(limit as f64);
    }
    engine(&node.store().engine_stats());
    entities(node);
}

fn flag(name: &'static str, is_set: bool) {
    gauge!(name).set(u8::from(is_set));
}

fn scheduled_backups(status: BackupStatus) {
    let good = status.last_good.as_ref();
    for (name, ms) in [
        ("kvs_backup_interval_seconds", status.schedule.map(|it| it.every_ms)),
        ("kvs_backup_last_success_timestamp_seconds", good.map(|it| it.started_ms)),
        (
            "kvs_backup_last_duration_seconds",
            good.map(|it| it.finished_ms.saturating_sub(it.started_ms)),
        ),
        ("kvs_backup_last_eviction_timestamp_seconds", status.evicted.map(|it| it.at_ms)),
    ] {
        gauge!(name).set(ms.unwrap_or(0) as f64 / 1_000.0);
    }
    gauge!("kvs_backup_last_size_bytes").set(good.map_or(0, |it| it.size) as f64);
    gauge!("kvs_backup_consecutive_failures").set(status.failures);
    flag("kvs_backup_retention_failing", status.retention_failure.is_some());
}

fn log_shipping(status: &BackupStatus) {
    let (backup, standby) = (status.continuous.as_ref(), status.standby.as_ref());
    flag("kvs_backup_continuous", backup.is_some());
    flag("kvs_backup_forked", backup.is_some_and(|it| it.fork.is_some()));
    flag("kvs_standby", standby.is_some());
    flag("kvs_standby_forked", standby.is_some_and(|it| it.fork.is_some()));
    flag("kvs_ring_writes_stopped", status.writes_stopped.is_some());
    let (from_ms, until_ms) = backup.and_then(|it| it.from_ms.zip(it.until_ms)).unzip();
    let gap = backup.and_then(|it| it.gap.as_ref());
    for (name, ms) in [
        ("kvs_backup_restorable_from_timestamp_seconds", from_ms),
        ("kvs_backup_restorable_until_timestamp_seconds", until_ms),
        ("kvs_backup_lag_seconds", backup.map(|it| it.lag_ms)),
        ("kvs_backup_last_gap_timestamp_seconds", gap.map(|it| it.at_ms)),
        ("kvs_standby_lag_seconds", standby.map(|it| it.lag_ms)),
        ("kvs_standby_delay_seconds", standby.map(|it| it.delay_ms)),
    ] {
        gauge!(name).set(ms.unwrap_or(0) as f64 / 1_000.0);
    }
}

fn disk(DiskRoom { total, free, reserve, .. }: &DiskRoom) {
    gauge!("kvs_disk_size_bytes").set(*total as f64);
    gauge!("kvs_disk_free_bytes").set(*free as f64);
    gauge!("kvs_disk_reserve_bytes").set(*reserve as f64);
}

fn disk_health(disk: &DiskStatus) {
    flag("kvs_disk_stalled", disk.stall.is_some());
    flag("kvs_disk_stepped_down", disk.has_stepped_down);
    for (call, age) in
        [("read", disk.oldest_read), ("write", disk.oldest_write), ("sync", disk.oldest_sync)]
    {
        gauge!("kvs_disk_oldest_call_seconds", "call" => call).set(age);
    }
    gauge!("kvs_disk_last_sync_age_seconds").set(disk.last_sync_age);
    flag("kvs_disk_damaged", disk.damage.is_some());
    gauge!("kvs_disk_damaged_buckets").set(disk.damaged_buckets as f64);
    flag("kvs_scrub_failing", disk.scrub_error.is_some());
    gauge!("kvs_scrub_last_success_timestamp_seconds")
        .set(disk.scrubbed_at_ms.unwrap_or(0) as f64 / 1_000.0);
    for (name, count) in [
        ("kvs_disk_damage_found_total", disk.damage_found),
        ("kvs_disk_rebuilds_total", disk.rebuilds),
        ("kvs_scrub_passes_total", disk.scrubs),
        ("kvs_scrub_verified_bytes_total", disk.scrubbed_bytes),
    ] {
        counter!(name).absolute(count);
    }
}

/// Exports the statistics that this engine provides.
fn engine(stats: &EngineStats) {
    for (name, value) in [
        ("kvs_engine_tables_size_bytes", stats.tables_bytes),
        ("kvs_engine_write_buffer_size_bytes", stats.write_buffer_bytes),
        ("kvs_engine_cache_size_bytes", stats.cache_bytes),
        ("kvs_engine_compactions", stats.compactions_running),
        ("kvs_engine_stalled", stats.is_stalled.map(u64::from)),
    ] {
        if let Some(value) = value {
            gauge!(name).set(value as f64);
        }
    }
    for (name, count) in [
        ("kvs_engine_cache_hits_total", stats.cache_hits),
        ("kvs_engine_cache_misses_total", stats.cache_misses),
        ("kvs_engine_compacted_bytes_total", stats.compacted_bytes),
        ("kvs_engine_background_errors_total", stats.background_errors),
        ("kvs_engine_stall_seconds_total", stats.stalled.map(|stalled| stalled.as_secs())),
    ] {
        if let Some(count) = count {
            counter!(name).absolute(count);
        }
    }
}

fn ring(status: &Status) {
    for (state, name) in [
        (RingState::Healthy, "healthy"),
        (RingState::ReadOnly, "readonly"),
        (RingState::NoQuorum, "no_quorum"),
    ] {
        gauge!("kvs_ring_state", "state" => name).set(u8::from(status.state == state));
    }
    flag("kvs_ring_writes_blocked", status.saver.is_some());
    gauge!("kvs_ring_layout_version").set(status.layout_version as f64);
    let moving = status.moving.map_or(0, |moving| moving.moving - moving.settled);
    gauge!("kvs_ring_buckets_moving").set(moving);
    gauge!("kvs_ring_buckets_recovering").set(status.buckets_to_recover as f64);
    gauge!("kvs_entity_logs_in_doubt").set(status.logs_in_doubt as f64);
    for member in &status.members {
        let labels = [("peer", member.id.to_string()), ("name", member.name.clone())];
        gauge!("kvs_ring_member_up", &labels).set(u8::from(member.state == Some(State::Up)));
        gauge!("kvs_ring_member_buckets", &labels).set(member.share.replicas);
        gauge!("kvs_ring_member_hints", &labels).set(member.hints as f64);
    }
}

/// Exports the traffic between this node and a peer.
fn peer_traffic(peer: String, traffic: &PeerCounters) {
    for (name, count) in [
        ("kvs_peer_received_bytes_total", traffic.bytes_in),
        ("kvs_peer_sent_bytes_total", traffic.bytes_out),
        ("kvs_peer_errors_total", traffic.errors),
    ] {
        counter!(name, "peer" => peer.clone()).absolute(count);
    }
}

fn entities(node: &Node) {
    let logs = node.logs();
    let counts = logs.counters();
    for (name, count) in [
        ("kvs_entity_commands_total", counts.commands),
        ("kvs_entity_rounds_total", counts.rounds),
        ("kvs_entity_take_overs_total", counts.take_overs),
        ("kvs_entity_requests_total", counts.calls),
        ("kvs_entity_disk_writes_total", counts.writes),
        ("kvs_entity_received_bytes_total", counts.received_bytes),
        ("kvs_entity_replayed_bytes_total", counts.replayed_bytes),
        ("kvs_entity_handoffs_total", counts.handoffs),
        ("kvs_entity_forwarded_total", counts.forwarded),
    ] {
        counter!(name).absolute(count);
    }
    for (by, count) in [("owner", counts.reads_confirmed), ("replica", counts.reads_here)] {
        counter!("kvs_entity_reads_total", "by" => by).absolute(count);
    }
    gauge!("kvs_entity_buckets").set(logs.buckets_open() as f64);
    gauge!("kvs_entity_logs_out_of_sync").set(logs.buckets_out_of_sync() as f64);
    gauge!("kvs_entity_logs_size_bytes").set(logs.held_bytes() as f64);
    gauge!("kvs_entity_logs_retained_bytes").set(logs.retained_bytes() as f64);
    gauge!("kvs_entity_ranks_size_bytes").set(logs.rank_bytes() as f64);
    gauge!("kvs_entity_buckets_unserved").set(logs.buckets_unserved() as f64);
    let transactions = node.local_transactions();
    gauge!("kvs_transaction_intents").set(transactions.intents as f64);
    gauge!("kvs_transaction_oldest_intent_age_seconds").set(transactions.oldest_age);
}
