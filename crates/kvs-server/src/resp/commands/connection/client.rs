//! `CLIENT`: naming and listing connections.

use crate::resp::client::Client;
use crate::resp::commands::server::command::help;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, Handler};
use crate::resp::commands::{CommandResult, ErrorReply, is, shown};

/// Maximum length of a client or library name.
const NAME_BYTES_MAX: usize = 256;

/// `CLIENT SETNAME|GETNAME|SETINFO|ID|INFO|LIST …`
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
        [_, sub] if is(sub, "LIST") => list(client),
        [_, sub, option, kind] if is(sub, "LIST") && is(option, "TYPE") && is(kind, "NORMAL") => {
            list(client);
        }
        [_, sub, ..] if is(sub, "LIST") => return Err(ErrorReply::syntax()),
        [_, sub] if is(sub, "HELP") => help("CLIENT", &mut client.reply),
        [_, sub, ..] => {
            let known = ["SETNAME", "GETNAME", "SETINFO", "ID", "INFO"];
            return Err(match known.into_iter().find(|known| is(sub, known)) {
                Some(known) => ErrorReply::arity(&format!("client|{known}")),
                None => ErrorReply::subcommand("CLIENT", sub),
            });
        }
        _ => return Err(ErrorReply::arity("client")),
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

fn list(client: &mut Client) {
    let now = client.server.env.clock.monotonic();
    let clients: Vec<_> = client.server.clients().values().cloned().collect();
    let lines: String = clients.iter().map(|info| info.line(now)).collect();
    client.reply.verbatim(&lines);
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

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "connection",
    commands: &[
        Command::new("CLIENT", -2, "GETNAME|ID|INFO|LIST [TYPE NORMAL]|SETINFO attribute value|SETNAME name",
            "Names this connection, or lists all connections.",
            &[NoScript, Loading, Stale], &[], Handler::Sync(client)),
    ],
};
