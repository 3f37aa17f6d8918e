//! `SLOWLOG` and `LATENCY`, which monitoring tools poll.
//!
//! Both reply like a Redis server on which they are switched off, and `CONFIG GET` reports them that way. Command
//! latencies are in the Prometheus metrics.

use super::command::help;
use crate::resp::client::Client;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, Handler};
use crate::resp::commands::{CommandResult, ErrorReply, is};
use crate::resp::request::decimal;

/// `SLOWLOG GET [count]|LEN|RESET`
fn slowlog(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let reply = &mut client.reply;
    match request {
        [_, sub, count] if is(sub, "GET") && decimal(count).is_none_or(|count| count < -1) => {
            return Err(ErrorReply::new("ERR count should be greater than or equal to -1"));
        }
        [_, sub] | [_, sub, _] if is(sub, "GET") => reply.array(0),
        [_, sub] if is(sub, "LEN") => reply.count(0),
        [_, sub] if is(sub, "RESET") => reply.simple("OK"),
        [_, sub] if is(sub, "HELP") => help("SLOWLOG", reply),
        _ => return Err(ErrorReply::misused("SLOWLOG", &["GET", "LEN", "RESET"], request)),
    }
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
        [_, sub] if is(sub, "HELP") => help("LATENCY", reply),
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
            &[Admin, NoScript, Loading, Stale], &[], Handler::Sync(latency)).read_only_if(|_| true),
        Command::new("SLOWLOG", -2, "GET [count]|LEN|RESET", "Returns no entries, because there is no slow log.",
            &[Admin, Loading, Stale], &[], Handler::Sync(slowlog)).read_only_if(|_| true),
    ],
};
