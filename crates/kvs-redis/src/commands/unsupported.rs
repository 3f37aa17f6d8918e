//! The Redis features that kvs doesn't have, and their errors.

use crate::call::Flag::NoScript;
use crate::call::{Client, Command, Group, Handler, Needs};
use crate::wire::{CommandResult, ErrorReply, is};

const FUNCTIONS: &str = "functions (use a script: EVAL)";

/// Each feature with its commands.
const FEATURES: &[(&str, &[&str])] = &[
    (
        "geospatial indexes",
        &[
            "GEOADD",
            "GEODIST",
            "GEOHASH",
            "GEOPOS",
            "GEORADIUS",
            "GEORADIUSBYMEMBER",
            "GEORADIUSBYMEMBER_RO",
            "GEORADIUS_RO",
            "GEOSEARCH",
            "GEOSEARCHSTORE",
        ],
    ),
    (
        "HyperLogLog (a set counts exactly: SADD, SCARD)",
        &["PFADD", "PFCOUNT", "PFDEBUG", "PFMERGE", "PFSELFTEST"],
    ),
    (FUNCTIONS, &["FCALL", "FCALL_RO"]),
];

/// Returns the error for the command `name` if it is `SWAPDB` or belongs to one of the [`FEATURES`].
pub(crate) fn command(name: &[u8]) -> Option<ErrorReply> {
    if is(name, "SWAPDB") {
        return Some(ErrorReply::new(
            "ERR SWAPDB is not supported, because it would move every key; nothing was changed",
        ));
    }
    FEATURES.iter().find_map(|(feature, commands)| {
        Some(error(commands.iter().find(|command| is(name, command))?, feature))
    })
}

/// Returns the error for an attempt to enable keyspace notifications.
pub(super) fn keyspace_notifications() -> ErrorReply {
    error("notify-keyspace-events", "keyspace notifications (send your own with PUBLISH)")
}

fn error(name: &str, feature: &str) -> ErrorReply {
    ErrorReply::new(format!(
        "ERR {name} is not supported: kvs has no {feature}; nothing was changed"
    ))
}

/// `FUNCTION FLUSH|LIST`, which tools send to reset or inspect a server. Every other form is refused.
fn function(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, sub, ..] if is(sub, "FLUSH") => client.reply.simple("OK"),
        [_, sub, ..] if is(sub, "LIST") => client.reply.array(0),
        _ => return Err(error("FUNCTION", FUNCTIONS)),
    }
    Ok(())
}

#[rustfmt::skip]
pub(super) const COMMANDS: Group = Group {
    name: "scripting",
    commands: &[
        Command::new("FUNCTION", -2, "FLUSH|LIST", "Replies as a server without functions does.",
            &[NoScript], &[], Handler::Sync(function)).needs(Needs::Keys),
    ],
};
