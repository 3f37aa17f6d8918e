//! `COMMAND`: the table, for clients that want to know.

use crate::resp::client::Client;
use crate::resp::commands::registry::{COMMANDS, find};
use crate::resp::commands::{Command, CommandResult, ErrorReply, is, syntax};
use crate::resp::reply::Reply;

/// `COMMAND [COUNT|LIST|INFO [name …]|DOCS [name …]]`
pub(crate) fn command(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let reply = &mut client.reply;
    match request {
        [_] => {
            reply.array(COMMANDS.len());
            COMMANDS.iter().for_each(|command| describe(command, reply));
        }
        [_, sub] if is(sub, "COUNT") => {
            reply.integer(i64::try_from(COMMANDS.len()).unwrap_or(i64::MAX));
        }
        [_, sub] if is(sub, "LIST") => {
            reply.array(COMMANDS.len());
            COMMANDS.iter().for_each(|command| reply.bulk(lower(command)));
        }
        [_, sub, ..] if is(sub, "LIST") => return Err(ErrorReply::syntax()),
        [_, sub, names @ ..] if is(sub, "INFO") => {
            let asked = asked(names);
            reply.array(asked.len());
            for command in asked {
                match command {
                    Some(command) => describe(command, reply),
                    None => reply.null(),
                }
            }
        }
        [_, sub, names @ ..] if is(sub, "DOCS") => {
            let asked: Vec<_> = asked(names).into_iter().flatten().collect();
            reply.map(asked.len());
            asked.into_iter().for_each(|command| document(command, reply));
        }
        [_, sub] if is(sub, "HELP") => help("COMMAND", reply),
        [_, sub, ..] if is(sub, "COUNT") => return Err(ErrorReply::arity("command|count")),
        [_, sub, ..] => return Err(ErrorReply::subcommand("COMMAND", sub)),
        [] => return Err(ErrorReply::arity("command")),
    }
    Ok(())
}

/// The commands of these names, or all if there are no names.
fn asked(names: &[Vec<u8>]) -> Vec<Option<&'static Command>> {
    if names.is_empty() {
        COMMANDS.iter().map(Some).collect()
    } else {
        names.iter().map(|name| find(name)).collect()
    }
}

fn lower(command: &Command) -> String {
    command.name.to_ascii_lowercase()
}

/// What `COMMAND INFO` has of a command: ten things, the last four of which are empty here
/// (categories, tips, key specifications, subcommands).
fn describe(command: &Command, reply: &mut Reply) {
    reply.array(10);
    reply.bulk(lower(command));
    reply.integer(command.arity);
    reply.set(command.flags.len());
    command.flags.iter().for_each(|flag| reply.simple(flag));
    let (first, last, step) = command.keys;
    [first, last, step].into_iter().for_each(|number| reply.integer(number));
    reply.set(0);
    (0..3).for_each(|_| reply.array(0));
}

/// What `COMMAND DOCS` has of a command.
fn document(command: &Command, reply: &mut Reply) {
    reply.bulk(lower(command));
    reply.map(3);
    for (name, value) in [("summary", command.summary), ("group", command.group)] {
        reply.bulk(name);
        reply.bulk(value);
    }
    reply.bulk("arguments");
    syntax::document(command.syntax, reply);
}

/// What a command with subcommands answers to `HELP`.
pub(crate) fn help(name: &str, reply: &mut Reply) {
    let syntax = find(name.as_bytes()).map_or("", |command| command.syntax);
    let subcommands = syntax::alternatives(syntax);
    reply.array(subcommands.len() + 1);
    reply.simple(&format!("{name} <subcommand> [<arg> ...]. Subcommands are:"));
    subcommands.into_iter().for_each(|subcommand| reply.simple(subcommand));
}
