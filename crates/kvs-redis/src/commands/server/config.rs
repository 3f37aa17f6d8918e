//! `CONFIG`, for the few settings that clients and tools query. Only the slow log and keyspace notifications can be changed.

use kvs::Database;
use kvs::internal::RedisSettings;
use kvs_frontend::access::glob;
use kvs_frontend::access::users::refusals::ACL_LOG_ENTRIES_MAX;

use super::info::{EVICTION_POLICY, max_memory};
use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, Server, run};
use crate::state::notifications::Flags;
use crate::wire::{CommandResult, ErrorReply, Limits, Request, decimal, is, shown};

const NOTIFICATIONS: &str = "notify-keyspace-events";
const SLOWLOG_THRESHOLD: &str = "slowlog-log-slower-than";
const SLOWLOG_LENGTH: &str = "slowlog-max-len";

/// The parameters that only tune how Redis lays values out in memory, with its defaults. They have no effect here.
const ENCODING_PARAMETERS: &[(&str, i64)] = &[
    ("hash-max-listpack-entries", 512),
    ("hash-max-listpack-value", 64),
    ("hash-max-ziplist-entries", 512),
    ("hash-max-ziplist-value", 64),
    ("hll-sparse-max-bytes", 3_000),
    ("list-compress-depth", 0),
    ("list-max-listpack-size", -2),
    ("list-max-ziplist-size", -2),
    ("set-max-intset-entries", 512),
    ("set-max-listpack-entries", 128),
    ("set-max-listpack-value", 64),
    ("stream-node-max-bytes", 4_096),
    ("stream-node-max-entries", 100),
    ("zset-max-listpack-entries", 128),
    ("zset-max-listpack-value", 64),
    ("zset-max-ziplist-entries", 128),
    ("zset-max-ziplist-value", 64),
];

fn settings(server: &Server) -> Vec<(&'static str, String)> {
    let mut settings = vec![
        ("acllog-max-len", ACL_LOG_ENTRIES_MAX.to_string()),
        ("appendonly", "no".to_owned()),
        ("databases", Database::COUNT.to_string()),
        ("latency-monitor-threshold", "0".to_owned()),
        ("locale-collate", String::new()),
        ("maxclients", server.connections.max.to_string()),
        ("maxmemory", max_memory().to_string()),
        ("maxmemory-policy", EVICTION_POLICY.to_owned()),
        (NOTIFICATIONS, server.settings.notifications().to_string()),
        ("proto-max-bulk-len", Limits::FULL.argument_bytes.to_string()),
        ("save", String::new()),
        (SLOWLOG_THRESHOLD, server.telemetry.diagnostics.slow_log.threshold_us().to_string()),
        (SLOWLOG_LENGTH, server.telemetry.diagnostics.slow_log.length_max().to_string()),
        ("timeout", "0".to_owned()),
    ];
    settings.extend(ENCODING_PARAMETERS.iter().map(|&(name, default)| (name, default.to_string())));
    settings
}

/// `CONFIG GET pattern…|RESETSTAT|SET parameter value…`
async fn config(call: &mut Call, request: Request) -> CommandResult {
    let request = request.as_slice();
    match request {
        [_, sub, patterns @ ..] if is(sub, "GET") && !patterns.is_empty() => get(call, patterns),
        [_, sub, pairs @ ..] if is(sub, "SET") && pairs.len() >= 2 => set(call, pairs).await?,
        [_, sub] if is(sub, "RESETSTAT") => {
            call.server.telemetry.stats.reset();
            call.reply.simple("OK");
        }
        [_, sub] if is(sub, "HELP") => call.server.commands.help("CONFIG", &mut call.reply),
        _ => return Err(ErrorReply::misused("CONFIG", &["GET", "RESETSTAT", "SET"], request)),
    }
    Ok(())
}

fn get(call: &mut Call, patterns: &[Vec<u8>]) {
    let mut found = settings(&call.server);
    found.retain(|(name, _)| patterns.iter().any(|it| glob::matches(it, name.as_bytes(), true)));
    call.reply.map(found.len());
    for (name, value) in found {
        call.reply.bulk(name);
        call.reply.bulk(value);
    }
}

/// Changes the settings of the slow log and of notifications, all or none. Ignores the [`ENCODING_PARAMETERS`], and accepts only the current
/// value of any other setting.
async fn set(call: &mut Call, pairs: &[Vec<u8>]) -> CommandResult {
    let (pairs, []) = pairs.as_chunks::<2>() else { return Err(ErrorReply::syntax()) };
    let settings = settings(&call.server);
    let (mut threshold_us, mut length, mut flags) = (None, None, None);
    for [name, value] in pairs {
        match settings.iter().find(|(known, _)| is(name, known)) {
            Some((SLOWLOG_THRESHOLD, _)) => {
                parse_once(&mut threshold_us, SLOWLOG_THRESHOLD, value, -1)?;
            }
            Some((SLOWLOG_LENGTH, _)) => parse_once(&mut length, SLOWLOG_LENGTH, value, 0)?,
            // The letters of notifications are case-sensitive.
            Some((name, current))
                if value == current.as_bytes() || *name != NOTIFICATIONS && is(value, current) => {}
            Some(_) if ENCODING_PARAMETERS.iter().any(|(known, _)| is(name, known)) => {}
            // Clients set this to turn eviction off, and no key is ever evicted.
            Some(("maxmemory", _)) if is(value, "0") => {}
            Some((NOTIFICATIONS, _)) => {
                let problem = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
                flags =
                    Some(Flags::parse(value).ok_or_else(|| set_failed(NOTIFICATIONS, problem))?);
            }
            Some((name, _)) => return Err(set_failed(name, "can't set immutable config")),
            None => {
                return Err(ErrorReply::new(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{}'",
                    shown(name)
                )));
            }
        }
    }
    if let Some(Flags(flags)) = flags {
        let edit = |settings: &mut RedisSettings| {
            settings.notifications = flags;
            Ok(())
        };
        call.server.change_settings(NOTIFICATIONS, |stored| edit(&mut stored.ports)).await?;
    }
    let slow_log = &call.server.telemetry.diagnostics.slow_log;
    if let Some(threshold_us) = threshold_us {
        slow_log.set_threshold_us(threshold_us);
    }
    if let Some(length) = length {
        slow_log.set_length_max(length.unsigned_abs());
    }
    call.reply.simple("OK");
    Ok(())
}

/// Parses an integer setting into `slot`, which must still be empty.
fn parse_once(slot: &mut Option<i64>, name: &str, value: &[u8], min: i64) -> CommandResult {
    let problem = match decimal(value) {
        _ if slot.is_some() => "duplicate parameter".to_owned(),
        None => "argument couldn't be parsed into an integer".to_owned(),
        Some(number) if number < min => {
            format!("argument must be between {min} and {} inclusive", i64::MAX)
        }
        number => {
            *slot = number;
            return Ok(());
        }
    };
    Err(set_failed(name, &problem))
}

fn set_failed(name: &str, problem: &str) -> ErrorReply {
    ErrorReply::new(format!(
        "ERR CONFIG SET failed (possibly related to argument '{name}') - {problem}"
    ))
}

fn changes_nothing(request: &Request) -> bool {
    match request.as_slice() {
        [_, sub, pairs @ ..] if is(sub, "SET") => !pairs.iter().any(|name| {
            [NOTIFICATIONS, SLOWLOG_THRESHOLD, SLOWLOG_LENGTH].iter().any(|it| is(name, it))
        }),
        _ => !request.get(1).is_some_and(|sub| is(sub, "RESETSTAT")),
    }
}

/// Finds the value of the first parameter that is a password.
fn find_password(request: &[Vec<u8>]) -> Option<usize> {
    Some(request.iter().position(|it| is(it, "requirepass") || is(it, "masterauth"))? + 1)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("CONFIG", -2, "GET pattern…|RESETSTAT|SET parameter value",
            "Returns or sets configuration parameters, or resets the statistics.",
            &[Admin, NoScript, Loading, Stale], &[], run!(config)).read_only_if(changes_nothing)
            .needs(Needs::Subcommands(&[("GET", Needs::Keys)])).first_secret(find_password),
    ],
};
