//! Scripts: `EVAL`, `EVALSHA`, their read-only forms, and `SCRIPT`. A [batch](crate::batch) runs them.

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Flag, Group, Handler, KeySpec, Needs, key, run};
use crate::wire::{CommandResult, ErrorReply, Request, is};

const HELP: [&str; 13] = [
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "EXISTS <sha1> [<sha1> ...]",
    "    Return 1 for each script that is stored, and 0 for the others.",
    "FLUSH [ASYNC|SYNC]",
    "    Delete all scripts, on all nodes.",
    "KILL",
    "    Stop the long-running scripts on this node, and discard their writes.",
    "LOAD <script>",
    "    Store a script for all nodes without running it, and return its SHA-1 digest.",
    "DEBUG NO",
    "    Do nothing. There is no debugger.",
    "HELP",
    "    Print this help.",
];

/// `SCRIPT LOAD|EXISTS|FLUSH|KILL|DEBUG|HELP …`
async fn script_command(call: &mut Call, request: Request) -> CommandResult {
    let [_, subcommand, arguments @ ..] = request.as_slice() else {
        return Err(ErrorReply::arity("script"));
    };
    let (server, reply) = (&*call.server, &mut call.reply);
    server.scripts.check_enabled()?;
    let name = String::from_utf8_lossy(subcommand).to_ascii_lowercase();
    match (name.as_str(), arguments) {
        ("load", [source]) => reply.bulk(server.scripts.load(&server.kvs, source).await?),
        ("exists", [_, ..]) => {
            reply.array(arguments.len());
            for digest in arguments {
                reply.integer(
                    server.scripts.cache.find(&server.kvs, digest).await?.is_some().into(),
                );
            }
        }
        ("flush", modes) => {
            if modes.len() > 1 || modes.iter().any(|mode| !is(mode, "SYNC") && !is(mode, "ASYNC")) {
                return Err(ErrorReply::new("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
            }
            server.scripts.cache.flush(&server.kvs).await?;
            reply.simple("OK");
        }
        ("kill", []) if server.scripts.kill() => reply.simple("OK"),
        ("kill", []) => return Err(ErrorReply::new("NOTBUSY No scripts in execution right now.")),
        ("debug", [mode]) if is(mode, "NO") => reply.simple("OK"),
        ("debug", [_]) => return Err(ErrorReply::new("ERR SCRIPT DEBUG is not supported")),
        ("help", []) => {
            reply.array(HELP.len());
            HELP.iter().for_each(|line| reply.simple(line));
        }
        _ => {
            let known = ["DEBUG", "EXISTS", "KILL", "LOAD"];
            return Err(ErrorReply::misused("SCRIPT", &known, &request));
        }
    }
    Ok(())
}

/// Returns whether a `SCRIPT` request leaves other clients' scripts alone.
fn is_harmless(request: &Request) -> bool {
    !request.get(1).is_some_and(|subcommand| is(subcommand, "FLUSH") || is(subcommand, "KILL"))
}

const WRITING: &[Flag] = &[NoScript, Stale, NoMandatoryKeys, Ordered, ReadsOtherKeys, RunsScript];
const READING: &[Flag] =
    &[ReadOnly, NoScript, Stale, NoMandatoryKeys, Ordered, ReadsOtherKeys, RunsScript];
const WRITTEN_KEYS: &[KeySpec] = &[key(2, &[RW, Access, Update]).counted()];
const READ_KEYS: &[KeySpec] = &[key(2, &[RO, Access]).counted()];

/// `FLUSH` and `KILL` affect other users' scripts, and need an admin.
const SCRIPT_NEEDS: Needs =
    Needs::Subcommands(&[("DEBUG", Needs::Keys), ("EXISTS", Needs::Keys), ("LOAD", Needs::Keys)]);

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "scripting",
    commands: &[
        Command::new("EVAL", -3, "script numkeys [key…] [arg…]", "Runs a Lua script atomically.",
            WRITING, WRITTEN_KEYS, Handler::Script),
        Command::new("EVALSHA", -3, "sha1 numkeys [key…] [arg…]", "Runs a stored script atomically.",
            WRITING, WRITTEN_KEYS, Handler::Script),
        Command::new("EVALSHA_RO", -3, "sha1 numkeys [key…] [arg…]", "Runs a stored script that may not write.",
            READING, READ_KEYS, Handler::Script),
        Command::new("EVAL_RO", -3, "script numkeys [key…] [arg…]", "Runs a Lua script that may not write.",
            READING, READ_KEYS, Handler::Script),
        Command::new("SCRIPT", -2, "LOAD|EXISTS|FLUSH|KILL|HELP [arg…]", "Stores, finds, deletes or stops scripts.",
            &[NoScript], &[], run!(script_command)).read_only_if(is_harmless).needs(SCRIPT_NEEDS),
    ],
};
