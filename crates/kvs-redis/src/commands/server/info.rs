//! `INFO` and `TIME`.

use kvs::Database;
use kvs::memory::MemoryBudget;
use kvs_frontend::access::users::refusals::Reason;
use kvs_frontend::access::users::{Categories, Right, User};
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::ring_status::EntityStatus;
use kvs_frontend::status::usage::Usage;

use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs, Server};
use crate::state::pubsub::Kind;
use crate::wire::{CommandResult, REDIS_VERSION, is};

/// `INFO [section …]`
fn info(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let requested = request.get(1..).unwrap_or_default();
    let asks_for = |word: &str| requested.iter().any(|requested| is(requested, word));
    let (wants_all, wants_default) =
        (asks_for("all") || asks_for("everything"), requested.is_empty() || asks_for("default"));
    let mut text = String::new();
    for (section, lines) in SECTIONS {
        if wants_all || asks_for(section) || (wants_default && *section != "Commandstats") {
            let gap = if text.is_empty() { "" } else { "\r\n" };
            text.push_str(&format!("{gap}# {section}\r\n"));
            for (name, value) in lines(client) {
                text.push_str(&format!("{name}:{value}\r\n"));
            }
        }
    }
    client.reply.verbatim(&text);
    Ok(())
}

/// The `maxmemory-policy`. Some libraries refuse to run with any other.
pub(crate) const EVICTION_POLICY: &str = "noeviction";

/// Returns `maxmemory`: the memory budget, or 0 without one. Unlike in Redis, it doesn't limit the data on disk.
pub(super) fn max_memory() -> u64 {
    MemoryBudget::current().map_or(0, MemoryBudget::bytes)
}

type Lines = Vec<(String, String)>;
type Section = (&'static str, fn(&Client) -> Lines);

/// Makes [`Lines`] from names and values.
macro_rules! lines {
    ($($name:literal: $value:expr),* $(,)?) => { vec![$(($name.to_owned(), $value.to_string())),*] };
}

const SECTIONS: &[Section] = &[
    ("Server", general),
    ("Clients", |client| clients(&client.server)),
    ("Memory", |_| memory()),
    ("Persistence", |client| persistence(&client.server)),
    ("Stats", |client| stats(&client.server)),
    ("Entities", |client| entities(&client.server)),
    ("Replication", |_| lines!["role": "master", "connected_slaves": 0]),
    ("CPU", |_| cpu()),
    ("Commandstats", |client| client.server.telemetry.stats.command_lines()),
    ("Errorstats", |client| client.server.telemetry.stats.error_lines()),
    (
        "Cluster",
        |client| lines!["cluster_enabled": u8::from(client.server.discovery.topology.is_some())],
    ),
    ("Keyspace", |client| keyspace(&client.server, &client.user)),
];

fn persistence(server: &Server) -> Lines {
    let disk = server.kvs.node().map(|node| node.store().reserve_guard()).unwrap_or_default();
    lines![
        // Tools expect these fields, although no such work ever runs.
        "loading": 0,
        "rdb_bgsave_in_progress": 0,
        "aof_rewrite_in_progress": 0,
        "disk_id": disk.disk_id,
        "disk_reserve_bytes": disk.reserve,
    ]
}

fn general(client: &Client) -> Lines {
    let server = &client.server;
    let uptime = server.uptime().as_secs();
    let keys = server.kvs.node().and_then(|node| node.cluster_keys());
    let alternate = keys.as_ref().and_then(|keys| keys.alternates.first().map(ToString::to_string));
    lines![
        "redis_version": REDIS_VERSION,
        "kvs_version": env!("CARGO_PKG_VERSION"),
        "redis_mode": client.mode(),
        "availability_zone": server.zone().unwrap_or_default().replace(char::is_control, " "),
        "os": std::env::consts::OS,
        "arch_bits": usize::BITS,
        "process_id": std::process::id(),
        "run_id": server.telemetry.run_id,
        "tcp_port": client.info.local_address.port(),
        "server_time_usec": server.env.clock.now_ms() * 1_000,
        "uptime_in_seconds": uptime,
        "uptime_in_days": uptime / 86_400,
        "cluster_key": keys.as_ref().map(|keys| keys.sending.to_string()).unwrap_or_default(),
        "cluster_key_alt": alternate.unwrap_or_default(),
    ]
}

fn clients(server: &Server) -> Lines {
    let connected = server.clients().len();
    let [tracking_clients, ..] = tracking(server);
    lines![
        "connected_clients": connected,
        "maxclients": server.connections.max,
        "blocked_clients": server.blocked_clients(),
        "tracking_clients": tracking_clients,
        "pubsub_clients": server.messaging.pubsub.broker.subscribers(),
    ]
}

/// The data is on disk, so the used memory is the resident set.
fn memory() -> Lines {
    let usage = Usage::now().unwrap_or_default();
    lines![
        "used_memory": usage.resident_bytes,
        "used_memory_human": human(usage.resident_bytes),
        "used_memory_rss": usage.resident_bytes,
        "used_memory_rss_human": human(usage.resident_bytes),
        "used_memory_peak": usage.peak_resident_bytes,
        "used_memory_peak_human": human(usage.peak_resident_bytes),
        "total_system_memory": usage.machine_bytes,
        "maxmemory": max_memory(),
        "maxmemory_human": human(max_memory()),
        "maxmemory_policy": EVICTION_POLICY,
    ]
}

/// Formats a size as Redis does.
fn human(bytes: u64) -> String {
    let units = [("T", 1_u64 << 40), ("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10)];
    match units.into_iter().find(|(_, size)| bytes >= *size) {
        Some((unit, size)) => format!("{:.2}{unit}", bytes as f64 / size as f64),
        None => format!("{bytes}B"),
    }
}

/// There is no `expired_keys`, because a key expires without any event that could be counted.
fn stats(server: &Server) -> Lines {
    let (stats, broker) = (&server.telemetry.stats, &server.messaging.pubsub.broker);
    let [_, tracked_keys, tracked_prefixes] = tracking(server);
    let denied = |reason| server.users.refusals().total(reason);
    lines![
        "total_connections_received": stats.connections.get(),
        "total_commands_processed": stats.commands.get(),
        "instantaneous_ops_per_sec": stats.commands_per_second.get(),
        "total_net_input_bytes": stats.bytes_received.get(),
        "total_net_output_bytes": stats.bytes_sent.get(),
        "rejected_connections": stats.refused.get(),
        "evicted_keys": 0,
        "keyspace_hits": stats.hits.get(),
        "keyspace_misses": stats.misses.get(),
        "pubsub_channels": broker.names(Kind::Channel),
        "pubsub_patterns": broker.names(Kind::Pattern),
        "pubsubshard_channels": broker.names(Kind::Shard),
        "tracking_total_keys": tracked_keys,
        "tracking_total_prefixes": tracked_prefixes,
        "total_error_replies": stats.errors.get(),
        "acl_access_denied_auth": denied(Reason::Auth),
        "acl_access_denied_cmd": denied(Reason::Command),
        "acl_access_denied_key": denied(Reason::Key) + denied(Reason::Database),
        "acl_access_denied_channel": denied(Reason::Channel),
    ]
}

fn tracking(server: &Server) -> [usize; 3] {
    server.messaging.tracking.lock().upgrade().map(|table| table.counts()).unwrap_or_default()
}

fn cpu() -> Lines {
    let Some(usage) = Usage::now() else { return Lines::new() };
    lines![
        "used_cpu_sys": format!("{:.6}", usage.system_seconds),
        "used_cpu_user": format!("{:.6}", usage.user_seconds),
    ]
}

/// Returns the latest background key counts, one line per database whose keys the user may all read.
fn keyspace(server: &Server, user: &User) -> Lines {
    let counts = match server.strings {
        RedisStrings::Entity => server.caches.key_count.counts(&server.kvs, &server.env),
        RedisStrings::Ring => Vec::new(),
    };
    let home = user.home_or(server.database_0());
    let is_hidden = |database: Database| database.is_zero() && database != home;
    let counts =
        counts.into_iter().filter(|(it, _)| user.may_all(Right::Read, *it) && !is_hidden(*it));
    let lines = counts.map(|(database, count)| {
        let database = if database == home { 0 } else { database.number() };
        let expires = count.expiring;
        // In Redis an average TTL of 0 means that it is unknown.
        (format!("db{database}"), format!("keys={},expires={expires},avg_ttl=0", count.keys))
    });
    lines.collect()
}

/// Returns this node's entity counters, or no lines without a cluster.
fn entities(server: &Server) -> Lines {
    let status = server.kvs.node().map(|node| EntityStatus::from(node.logs()));
    let counters = status.into_iter().flat_map(EntityStatus::counters);
    counters.map(|(name, count)| (name.to_owned(), count.to_string())).collect()
}

/// `TIME`
fn time(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    let now_ms = client.server.kvs.now_ms();
    client.reply.array(2);
    client.reply.bulk((now_ms / 1_000).to_string());
    client.reply.bulk((now_ms % 1_000 * 1_000).to_string());
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("INFO", -1, "[section…]", "Returns server information and statistics.",
            &[Loading, Stale, ReturnsText, InSentinel], &[], Handler::Sync(info)).needs(Needs::Login).categories(Categories::DANGEROUS),
        Command::new("TIME", 1, "", "Returns the server's current time.",
            &[Loading, Stale, Fast], &[], Handler::Sync(time)).needs(Needs::Login),
    ],
};
