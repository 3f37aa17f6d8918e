//! `INFO` and `TIME`.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::frontend::RedisStrings;
use crate::frontend::ring_status::EntityStatus;
use crate::resp::client::Client;
use crate::resp::commands::connection::REDIS_VERSION;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, Handler};
use crate::resp::commands::{CommandResult, is};
use crate::resp::pubsub::Kind;
use crate::resp::server::Server;

/// `INFO [section …]`
fn info(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let requested = request.get(1..).unwrap_or_default();
    let everything = requested
        .iter()
        .any(|requested| ["all", "default", "everything"].iter().any(|all| is(requested, all)));
    let wanted = |section: &str| {
        requested.is_empty()
            || everything
            || requested.iter().any(|requested| is(requested, section))
    };
    let mut text = String::new();
    for (section, lines) in sections(&client.server) {
        if wanted(section) {
            let gap = if text.is_empty() { "" } else { "\r\n" };
            text.push_str(&format!("{gap}# {section}\r\n"));
            for (name, value) in lines {
                text.push_str(&format!("{name}:{value}\r\n"));
            }
        }
    }
    client.reply.verbatim(&text);
    Ok(())
}

/// The `maxmemory-policy`. Some libraries refuse to run with any other.
pub(crate) const EVICTION_POLICY: &str = "noeviction";

type Lines = Vec<(&'static str, String)>;

fn sections(server: &Server) -> [(&'static str, Lines); 9] {
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed).to_string();
    let counters = &server.counters;
    let uptime = server.uptime().as_secs();
    [
        (
            "Server",
            vec![
                ("redis_version", REDIS_VERSION.to_owned()),
                ("kvs_version", env!("CARGO_PKG_VERSION").to_owned()),
                ("redis_mode", server.mode().to_owned()),
                ("os", std::env::consts::OS.to_owned()),
                ("arch_bits", usize::BITS.to_string()),
                ("process_id", std::process::id().to_string()),
                ("run_id", server.run_id.clone()),
                ("uptime_in_seconds", uptime.to_string()),
                ("uptime_in_days", (uptime / 86_400).to_string()),
            ],
        ),
        (
            "Clients",
            vec![
                ("connected_clients", server.clients().len().to_string()),
                ("maxclients", server.clients_max.to_string()),
                ("blocked_clients", server.blocked_clients().to_string()),
            ],
        ),
        (
            "Memory",
            vec![
                ("used_memory", used_memory().to_string()),
                ("maxmemory", "0".to_owned()),
                ("maxmemory_policy", EVICTION_POLICY.to_owned()),
            ],
        ),
        // Tools expect these fields, although no such work ever runs.
        (
            "Persistence",
            ["loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress"]
                .map(|work| (work, "0".to_owned()))
                .into(),
        ),
        (
            "Stats",
            vec![
                ("total_connections_received", count(&counters.connections)),
                ("rejected_connections", count(&counters.refused)),
                ("total_commands_processed", count(&counters.commands)),
                ("total_error_replies", count(&counters.errors)),
                ("pubsub_channels", server.pubsub.broker.names(Kind::Channel).to_string()),
                ("pubsub_patterns", server.pubsub.broker.names(Kind::Pattern).to_string()),
            ],
        ),
        ("Entities", entities(server)),
        ("Replication", vec![("role", "master".to_owned()), ("connected_slaves", "0".to_owned())]),
        ("Cluster", vec![("cluster_enabled", u8::from(server.topology.is_some()).to_string())]),
        ("Keyspace", keyspace(server)),
    ]
}

/// Returns the latest background key counts, one line per database.
fn keyspace(server: &Server) -> Lines {
    const NAMES: [&str; kvs::Database::COUNT] = [
        "db0", "db1", "db2", "db3", "db4", "db5", "db6", "db7", "db8", "db9", "db10", "db11",
        "db12", "db13", "db14", "db15",
    ];
    let counts = match server.strings {
        RedisStrings::Entity => server.keys.counts(&server.kvs, &server.env),
        RedisStrings::Ring => Vec::new(),
    };
    let lines = counts.into_iter().filter_map(|(database, count)| {
        let expires = count.expiring.map(|it| format!(",expires={it}")).unwrap_or_default();
        // In Redis an average TTL of 0 means that it is unknown.
        Some((
            *NAMES.get(usize::from(database.number()))?,
            format!("keys={}{expires},avg_ttl=0", count.keys),
        ))
    });
    lines.collect()
}

/// Returns this node's entity counters, or no lines without a cluster.
fn entities(server: &Server) -> Lines {
    let status = server.kvs.node().map(|node| EntityStatus::from(node.logs()));
    let counters = status.into_iter().flat_map(EntityStatus::counters);
    counters.map(|(name, count)| (name, count.to_string())).collect()
}

/// Returns the resident set size in bytes on Linux, and 0 elsewhere.
fn used_memory() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kilobytes.unwrap_or_default() * 1_024
}

/// `TIME`
fn time(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    let now_ms = client.server.env.clock.now_ms();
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
            &[Loading, Stale], &[], Handler::Sync(info)),
        Command::new("TIME", 1, "", "Returns the server's current time.",
            &[Loading, Stale, Fast], &[], Handler::Sync(time)),
    ],
};
