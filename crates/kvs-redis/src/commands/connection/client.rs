//! `CLIENT`: the settings of a connection.

use std::time::Duration;

use super::{filter, tracking};
use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs, ReplyMode};
use crate::commands::util::args::at_least;
use crate::wire::{CommandResult, ErrorReply, is, shown};

/// Maximum length of a client or library name.
const NAME_BYTES_MAX: usize = 256;

const SUBCOMMANDS: &[&str] = &[
    "CACHING",
    "GETNAME",
    "GETREDIR",
    "ID",
    "INFO",
    "KILL",
    "MAXAGE",
    "NO-EVICT",
    "NO-TOUCH",
    "REPLY",
    "SETINFO",
    "SETNAME",
    "TRACKING",
    "TRACKINGINFO",
    "UNBLOCK",
];

/// `CLIENT subcommand [argument …]`
fn client(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, sub, name] if is(sub, "SETNAME") => {
            client.info.activity().name = validate_name("Client names", name)?;
            client.reply.simple("OK");
        }
        [_, sub] if is(sub, "GETNAME") => {
            let name = client.info.activity().name.clone();
            client.reply.bulk_or_null(Some(name).filter(|name| !name.is_empty()));
        }
        [_, sub, attribute, value] if is(sub, "SETINFO") => set_info(client, attribute, value)?,
        [_, sub] if is(sub, "ID") => {
            client.reply.integer(i64::try_from(client.info.id).unwrap_or(i64::MAX));
        }
        [_, sub] if is(sub, "INFO") => {
            let line = client.info.line(client.server.env.clock.monotonic());
            client.reply.verbatim(&line);
        }
        [_, sub, options @ ..] if is(sub, "LIST") => filter::list(client, options)?,
        [_, sub, options @ ..] if is(sub, "KILL") && !options.is_empty() => {
            filter::kill(client, options)?;
        }
        [_, sub, id, reason @ ..] if is(sub, "UNBLOCK") && reason.len() <= 1 => {
            filter::unblock(client, id, reason.first())?;
        }
        [_, sub, ms] if is(sub, "MAXAGE") => {
            let ms = at_least(
                0,
                ms,
                "ERR the maximum age must be a number of milliseconds, or 0 for none",
            )?;
            client.max_age = (ms > 0).then(|| Duration::from_millis(ms));
            client.reply.simple("OK");
        }
        [_, sub, switch, options @ ..] if is(sub, "TRACKING") => {
            tracking::set(client, switch, options)?
        }
        [_, sub, answer] if is(sub, "CACHING") => tracking::caching(client, answer)?,
        [_, sub] if is(sub, "GETREDIR") => tracking::redirection(client),
        [_, sub] if is(sub, "TRACKINGINFO") => tracking::info(client),
        [_, sub, mode] if is(sub, "REPLY") => set_reply_mode(client, mode)?,
        // Nothing is evicted, and access times aren't recorded.
        [_, sub, mode] if is(sub, "NO-EVICT") || is(sub, "NO-TOUCH") => {
            if !is(mode, "ON") && !is(mode, "OFF") {
                return Err(ErrorReply::syntax());
            }
            match is(sub, "NO-EVICT") {
                true => client.info.activity().is_no_evict = is(mode, "ON"),
                false => client.info.activity().is_no_touch = is(mode, "ON"),
            }
            client.reply.simple("OK");
        }
        [_, sub] if is(sub, "HELP") => client.server.commands.help("CLIENT", &mut client.reply),
        _ => return Err(ErrorReply::misused("CLIENT", SUBCOMMANDS, request)),
    }
    Ok(())
}

fn set_info(client: &mut Client, attribute: &[u8], value: &[u8]) -> CommandResult {
    if is(attribute, "LIB-NAME") {
        client.info.activity().library = validate_name("lib-name", value)?;
    } else if is(attribute, "LIB-VER") {
        client.info.activity().library_version = validate_name("lib-ver", value)?;
    } else {
        let attribute = shown(attribute);
        return Err(ErrorReply::new(format!("ERR Unrecognized option '{attribute}'")));
    }
    client.reply.simple("OK");
    Ok(())
}

fn set_reply_mode(client: &mut Client, mode: &[u8]) -> CommandResult {
    client.reply_mode = match client.reply_mode {
        _ if is(mode, "ON") => ReplyMode::On,
        _ if is(mode, "OFF") => ReplyMode::Off,
        ReplyMode::Off if is(mode, "SKIP") => ReplyMode::Off,
        // This reply, and the next.
        _ if is(mode, "SKIP") => ReplyMode::Skip(2),
        _ => return Err(ErrorReply::syntax()),
    };
    client.reply.simple("OK");
    Ok(())
}

/// Validates a name that `CLIENT LIST` will show. An empty name clears the previous one.
pub(crate) fn validate_name(what: &str, text: &[u8]) -> Result<String, ErrorReply> {
    if text.len() > NAME_BYTES_MAX {
        let (found, limit) = (text.len(), NAME_BYTES_MAX);
        return Err(ErrorReply::new(format!("ERR {what}: {found} bytes, the limit is {limit}")));
    }
    if !text.iter().all(u8::is_ascii_graphic) {
        return Err(ErrorReply::new(format!(
            "ERR {what} cannot contain spaces, newlines or special characters."
        )));
    }
    Ok(String::from_utf8_lossy(text).into_owned())
}

/// `KILL` and `UNBLOCK` need an admin.
const NEEDS: Needs = Needs::Subcommands(&[
    ("CACHING", Needs::Login),
    ("GETNAME", Needs::Login),
    ("GETREDIR", Needs::Login),
    ("ID", Needs::Login),
    ("INFO", Needs::Login),
    ("LIST", Needs::Login),
    // Unsupported, but client libraries try it on each connection, which must not log a refusal.
    ("MAINT_NOTIFICATIONS", Needs::Login),
    ("MAXAGE", Needs::Login),
    ("NO-EVICT", Needs::Login),
    ("NO-TOUCH", Needs::Login),
    ("REPLY", Needs::Login),
    ("SETINFO", Needs::Login),
    ("SETNAME", Needs::Login),
    ("TRACKING", Needs::Login),
    ("TRACKINGINFO", Needs::Login),
]);

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "connection",
    commands: &[
        Command::new("CLIENT", -2, "CACHING answer|GETNAME|GETREDIR|ID|INFO|KILL filter…|LIST [TYPE type] [ID id…]|MAXAGE milliseconds|NO-EVICT mode|NO-TOUCH mode|REPLY mode|SETINFO attribute value|SETNAME name|\
             TRACKING switch [BCAST] [PREFIX prefix…] [OPTIN] [OPTOUT] [NOLOOP]|TRACKINGINFO|UNBLOCK id [reason]",
            "Configures this connection, or lists, unblocks or closes the node's connections.",
            &[NoScript, Loading, Stale, ReturnsText, InSentinel, KeepsCaching], &[], Handler::Sync(client)).needs(NEEDS),
    ],
};
