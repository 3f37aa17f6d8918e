//! `CONFIG`, for the few settings that clients and tools query. Only those of the slow log can be changed at run time.

use kvs::Database;
use kvs_frontend::access::glob;
use kvs_frontend::access::users::refusals::ACL_LOG_ENTRIES_MAX;

use super::info::{EVICTION_POLICY, max_memory};
use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs, Server};
use crate::commands::unsupported;
use crate::wire::{CommandResult, ErrorReply, Limits, Request, decimal, is, shown};

const NOTIFICATIONS: &str = "notify-keyspace-events";
const SLOWLOG_THRESHOLD: &str = "slowlog-log-slower-than";
const SLOWLOG_LENGTH: &str = "slowlog-max-len";

/// The parameters that only tune how Redis lays values out in memory, with its defaults. They have no effect here.
const ENCODING_PARAMETERS: [(&str, i64); 14] = [
    ("hash-max-listpack-entries", 512),
    ("hash-max-listpack-value", 64),
    ("hash-max-ziplist-entries", 512),
    ("hash-max-ziplist-value", 64),
    ("list-compress-depth", 0),
    ("list-max-listpack-size", -2),
    ("list-max-ziplist-size", -2),
    ("set-max-intset-entries", 512),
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
        ("maxclients", server.clients_max.to_string()),
        ("maxmemory", max_memory().to_string()),
        ("maxmemory-policy", EVICTION_POLICY.to_owned()),
        (NOTIFICATIONS, String::new()),
        ("proto-max-bulk-len", Limits::FULL.argument_bytes.to_string()),
        ("save", String::new()),
        (SLOWLOG_THRESHOLD, server.diagnostics.slow_log.threshold_us().to_string()),
        (SLOWLOG_LENGTH, server.diagnostics.slow_log.length_max().to_string()),
        ("timeout", "0".to_owned()),
    ];
    settings.extend(ENCODING_PARAMETERS.map(|(name, default)| (name, default.to_string())));
    settings
}

/// `CONFIG GET pattern…|RESETSTAT|SET parameter value…`
fn config(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, sub, patterns @ ..] if is(sub, "GET") && !patterns.is_empty() => get(client, patterns),
        [_, sub, pairs @ ..] if is(sub, "SET") && pairs.len() >= 2 => set(client, pairs)?,
        [_, sub] if is(sub, "RESETSTAT") => {
            client.server.stats.reset();
            client.reply.simple("OK");
        }
        [_, sub] if is(sub, "HELP") => client.server.commands.help("CONFIG", &mut client.reply),
        _ => return Err(ErrorReply::misused("CONFIG", &["GET", "RESETSTAT", "SET"], request)),
    }
    Ok(())
}

fn get(client: &mut Client, patterns: &[Vec<u8>]) {
    let mut found = settings(&client.server);
    found.retain(|(name, _)| patterns.iter().any(|it| glob::matches(it, name.as_bytes(), true)));
    client.reply.map(found.len());
    for (name, value) in found {
        client.reply.bulk(name);
        client.reply.bulk(value);
    }
}

/// Changes the settings of the slow log, all or none. Ignores the [`ENCODING_PARAMETERS`], and accepts only the current
/// value of any other setting.
fn set(client: &mut Client, pairs: &[Vec<u8>]) -> CommandResult {
    let (pairs, []) = pairs.as_chunks::<2>() else { return Err(ErrorReply::syntax()) };
    let settings = settings(&client.server);
    let (mut threshold_us, mut length) = (None, None);
    for [name, value] in pairs {
        match settings.iter().find(|(known, _)| is(name, known)) {
            Some((SLOWLOG_THRESHOLD, _)) => {
                parse_once(&mut threshold_us, SLOWLOG_THRESHOLD, value, -1)?;
            }
            Some((SLOWLOG_LENGTH, _)) => parse_once(&mut length, SLOWLOG_LENGTH, value, 0)?,
            Some((_, current)) if is(value, current) => {}
            Some(_) if ENCODING_PARAMETERS.iter().any(|(known, _)| is(name, known)) => {}
            // Clients set this to turn eviction off, and no key is ever evicted.
            Some(("maxmemory", _)) if is(value, "0") => {}
            Some((NOTIFICATIONS, _)) => return Err(unsupported::keyspace_notifications()),
            Some((name, _)) => return Err(set_failed(name, "can't set immutable config")),
            None => {
                return Err(ErrorReply::new(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{}'",
                    shown(name)
                )));
            }
        }
    }
    let slow_log = &client.server.diagnostics.slow_log;
    if let Some(threshold_us) = threshold_us {
        slow_log.set_threshold_us(threshold_us);
    }
    if let Some(length) = length {
        slow_log.set_length_max(length.unsigned_abs());
    }
    client.reply.simple("OK");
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
        [_, sub, pairs @ ..] if is(sub, "SET") => {
            !pairs.iter().any(|name| is(name, SLOWLOG_THRESHOLD) || is(name, SLOWLOG_LENGTH))
        }
        _ => !request.get(1).is_some_and(|sub| is(sub, "RESETSTAT")),
    }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("CONFIG", -2, "GET pattern…|RESETSTAT|SET parameter value",
            "Returns or sets configuration parameters, or resets the statistics.",
            &[Admin, NoScript, Loading, Stale], &[], Handler::Sync(config)).read_only_if(changes_nothing)
            .needs(Needs::Subcommands(&[("GET", Needs::Keys)])),
    ],
};
