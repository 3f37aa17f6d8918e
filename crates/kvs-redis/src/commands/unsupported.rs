//! The Redis features that kvs doesn't have, and their errors.

use crate::call::Flag::NoScript;
use crate::call::{Client, Command, Group, Handler, Needs};
use crate::wire::{CommandResult, ErrorReply, is, shown};

const FUNCTIONS: &str = "functions (use a script: EVAL)";

/// Each feature with its commands.
const FEATURES: &[(&str, &[&str])] = &[
    ("commands for debugging HyperLogLogs", &["PFDEBUG", "PFSELFTEST"]),
    (FUNCTIONS, &["FCALL", "FCALL_RO"]),
];

/// Returns the error for the command `name` if it is `SWAPDB` or belongs to one of the [`FEATURES`].
pub(crate) fn command(name: &[u8]) -> Option<ErrorReply> {
    if let Some(feature) = feature_beyond_7_2(name) {
        // Libraries look for the words "unknown command" before they fall back to older commands.
        let name = shown(name);
        return Some(ErrorReply::new(format!(
            "ERR unknown command '{name}': kvs has no {feature}; nothing was changed"
        )));
    }
    if is(name, "SWAPDB") {
        return Some(ErrorReply::new(
            "ERR SWAPDB is not supported, because it would move every key; nothing was changed",
        ));
    }
    FEATURES.iter().find_map(|(feature, commands)| {
        Some(error(commands.iter().find(|command| is(name, command))?, feature))
    })
}

/// Names the feature of a command that Redis 7.2 lacks too.
fn feature_beyond_7_2(name: &[u8]) -> Option<&'static str> {
    const FIELD_TTLS: &str = "HEXPIRE HEXPIREAT HEXPIRETIME HGETEX HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HSETEX HTTL";
    if name.get(..5).is_some_and(|prefix| is(prefix, "JSON.")) {
        return Some("JSON type (use a string or a hash)");
    }
    FIELD_TTLS.split(' ').any(|it| is(name, it)).then_some("TTLs on hash fields")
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
