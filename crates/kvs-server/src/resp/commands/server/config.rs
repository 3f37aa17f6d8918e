//! `CONFIG GET`, for the few settings that clients and tools query.

use kvs::Database;

use super::command::help;
use super::info::EVICTION_POLICY;
use crate::resp::client::Client;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, Handler};
use crate::resp::commands::util::glob;
use crate::resp::commands::{CommandResult, ErrorReply, is};
use crate::resp::request::Limits;

/// `CONFIG GET pattern [pattern …]`
fn config(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let patterns = match request {
        [_, sub, patterns @ ..] if is(sub, "GET") => patterns,
        [_, sub] if is(sub, "HELP") => {
            help("CONFIG", &mut client.reply);
            return Ok(());
        }
        [_, sub, ..] => return Err(ErrorReply::subcommand("CONFIG", sub)),
        _ => return Err(ErrorReply::arity("config")),
    };
    if patterns.is_empty() {
        return Err(ErrorReply::arity("config|get"));
    }
    let settings = [
        ("appendonly", "no".to_owned()),
        ("databases", Database::COUNT.to_string()),
        ("maxclients", client.server.clients_max.to_string()),
        ("maxmemory", "0".to_owned()),
        ("maxmemory-policy", EVICTION_POLICY.to_owned()),
        ("proto-max-bulk-len", Limits::FULL.argument_bytes.to_string()),
        ("save", String::new()),
        ("timeout", "0".to_owned()),
    ];
    let is_requested =
        |name: &str| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes(), true));
    let found: Vec<_> = settings.into_iter().filter(|(name, _)| is_requested(name)).collect();
    client.reply.map(found.len());
    for (name, value) in found {
        client.reply.bulk(name);
        client.reply.bulk(value);
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("CONFIG", -2, "GET pattern…", "Returns configuration parameters.",
            &[Admin, NoScript, Loading, Stale], &[], Handler::Sync(config)).read_only_if(|_| true),
    ],
};
