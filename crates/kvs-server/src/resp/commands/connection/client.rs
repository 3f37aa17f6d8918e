//! `CLIENT`: names, and who else is here.

use crate::resp::client::Client;
use crate::resp::commands::server::command::help;
use crate::resp::commands::{CommandResult, ErrorReply, is, shown};

/// Longest name of a client or its library, in bytes.
const WORD_BYTES_MAX: usize = 256;

/// `CLIENT SETNAME|GETNAME|SETINFO|ID|INFO|LIST …`
pub(crate) fn client(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, sub, name] if is(sub, "SETNAME") => {
            client.info.activity().name = word("Client names", name)?;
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
        client.info.activity().library = word("lib-name", value)?;
    } else if is(attribute, "LIB-VER") {
        client.info.activity().library_version = word("lib-ver", value)?;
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
    let lines: String = clients.iter().map(|seen| seen.line(now)).collect();
    client.reply.verbatim(&lines);
}

/// A text that can stand in a list of clients; an empty one takes the name away.
pub(crate) fn word(what: &str, text: &[u8]) -> Result<String, ErrorReply> {
    if text.len() > WORD_BYTES_MAX {
        let (found, limit) = (text.len(), WORD_BYTES_MAX);
        return Err(ErrorReply::new(format!("ERR {what}: {found} bytes, the limit is {limit}")));
    }
    if !text.iter().all(u8::is_ascii_graphic) {
        return Err(ErrorReply::new(format!(
            "ERR {what} cannot contain spaces, newlines or special characters."
        )));
    }
    Ok(String::from_utf8_lossy(text).into_owned())
}
