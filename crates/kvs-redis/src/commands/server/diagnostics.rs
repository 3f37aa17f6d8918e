//! `SLOWLOG`, `MONITOR`, `RING.TOP` and `LATENCY`.
//!
//! `LATENCY` replies like a Redis server on which it is switched off. Command latencies are in the Prometheus metrics.

use kvs_frontend::status::top::KEYS_MAX;
use serde_json::json;

use crate::call::Flag::*;
use crate::call::{Audit, Call, Client, Command, Group, Handler, Needs, run};
use crate::state::Monitor;
use crate::wire::{CommandResult, ErrorReply, Request, decimal, is};

/// The default count of `SLOWLOG GET` and `RING.TOP`.
const COUNT_DEFAULT: usize = 10;

/// `SLOWLOG GET [count]|LEN|RESET`
fn slowlog(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let (log, reply) = (&client.server.telemetry.diagnostics.slow_log, &mut client.reply);
    match request {
        [_, sub, count @ ..] if is(sub, "GET") && count.len() <= 1 => {
            let count = match count.first().map(|count| decimal(count)) {
                None => COUNT_DEFAULT,
                Some(Some(count @ -1..)) => usize::try_from(count).unwrap_or(usize::MAX),
                Some(_) => {
                    return Err(ErrorReply::new("ERR count should be greater than or equal to -1"));
                }
            };
            let entries = log.newest(count);
            reply.array(entries.len());
            for (id, entry) in entries {
                reply.array(6);
                reply.count(id);
                reply.count(entry.time_ms / 1_000);
                reply.count(entry.duration_us);
                reply.strings(entry.arguments);
                reply.bulk(entry.client.to_string());
                reply.bulk(entry.client_name);
            }
        }
        [_, sub] if is(sub, "LEN") => reply.count(log.len() as u64),
        [_, sub] if is(sub, "RESET") => {
            log.clear();
            reply.simple("OK");
        }
        [_, sub] if is(sub, "HELP") => client.server.commands.help("SLOWLOG", reply),
        _ => return Err(ErrorReply::misused("SLOWLOG", &["GET", "LEN", "RESET"], request)),
    }
    Ok(())
}

fn keeps_the_log(request: &Request) -> bool {
    !request.get(1).is_some_and(|sub| is(sub, "RESET"))
}

/// `MONITOR`. As in Redis, a repeated one has no reply.
fn monitor(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if client.monitor.is_none() {
        client.monitor = Some(Monitor::start(&client.server.telemetry.monitors, &client.info)?);
        client.reply.simple("OK");
    }
    Ok(())
}

/// `RING.TOP [count]`: the same JSON as `kvs top --json`.
async fn top(call: &mut Call, request: Request) -> CommandResult {
    let count = match request.as_slice() {
        [_] => Some(COUNT_DEFAULT),
        [_, count] => decimal(count).and_then(|count| usize::try_from(count).ok()),
        _ => return Err(ErrorReply::arity("ring.top")),
    };
    let count = count.filter(|count| *count <= KEYS_MAX);
    let count =
        count.ok_or_else(|| ErrorReply::new(format!("ERR count must be 0 to {KEYS_MAX}")))?;
    let top = call.server.telemetry.diagnostics.top(&call.server.kvs, &call.user, count).await;
    call.reply.bulk(json!(top).to_string());
    Ok(())
}

/// `LATENCY HISTORY event|LATEST|RESET [event …]`
fn latency(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let reply = &mut client.reply;
    match request {
        [_, sub, _] if is(sub, "HISTORY") => reply.array(0),
        [_, sub] if is(sub, "LATEST") => reply.array(0),
        [_, sub, ..] if is(sub, "HISTOGRAM") => reply.map(0),
        [_, sub, ..] if is(sub, "RESET") => reply.count(0),
        [_, sub] if is(sub, "HELP") => client.server.commands.help("LATENCY", reply),
        _ => return Err(ErrorReply::misused("LATENCY", &["HISTORY", "LATEST"], request)),
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("LATENCY", -2, "HISTOGRAM [command…]|HISTORY event|LATEST|RESET [event…]",
            "Returns no events, because there is no latency monitor.",
            &[Admin, NoScript, Loading, Stale], &[], Handler::Sync(latency)).read_only_if(|_| true).audit(|_| Audit::Never),
        Command::new("MONITOR", 1, "", "Streams the commands that this node receives.",
            &[Admin, NoScript, Loading, Stale, NoMulti, ConnectionState], &[], Handler::Sync(monitor)),
        Command::new("RING.TOP", -1, "[count]", "Returns the load of all nodes, and the hottest and biggest keys, as JSON.",
            &[NoScript, Loading, Stale, NoMulti, ReturnsText], &[], run!(top)).needs(Needs::Keys),
        Command::new("SLOWLOG", -2, "GET [count]|LEN|RESET", "Returns or clears this node's latest slow commands.",
            &[Admin, Loading, Stale], &[], Handler::Sync(slowlog)).read_only_if(keeps_the_log)
            .audit(|request| if keeps_the_log(request) { Audit::Never } else { Audit::Always }),
    ],
};
