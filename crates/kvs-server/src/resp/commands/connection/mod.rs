//! The connection itself: `AUTH`, `HELLO`, `PING`, `ECHO`, `SELECT`, `RESET`, `QUIT`.

pub(super) mod client;

use super::{CommandResult, ErrorReply, is};
use crate::frontend::auth::{Access, report_wrong_password};
use crate::resp::client::Client;
use crate::resp::reply::Protocol;

/// The announced Redis version. Clients choose commands by it, and 7.4 would promise TTLs on hash fields.
pub(super) const REDIS_VERSION: &str = "7.2.0";

/// `PING [message]`
pub(super) fn ping(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_] => client.reply.simple("PONG"),
        [_, message] => client.reply.bulk(message),
        _ => return Err(ErrorReply::arity("ping")),
    }
    Ok(())
}

/// `ECHO message`
pub(super) fn echo(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    client.reply.bulk_or_null(request.get(1));
    Ok(())
}

/// `SELECT 0`. After any other number the connection does nothing with data until it selects 0.
pub(super) fn select(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let selected = check_database(request);
    client.selected_invalid_db = selected.is_err();
    selected?;
    client.reply.simple("OK");
    Ok(())
}

/// Refuses a `SELECT` of any database but the one that there is.
pub(super) fn check_database(request: &[Vec<u8>]) -> CommandResult {
    match request.get(1) {
        Some(database) if database == b"0" => Ok(()),
        _ => Err(ErrorReply::new("ERR DB index is out of range: there is only database 0")),
    }
}

/// `QUIT`
pub(super) fn quit(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.closing = true;
    client.reply.simple("OK");
    Ok(())
}

/// `READONLY`: reads of entities may be answered by this server's own rows, as long as the connection never
/// goes back behind what it has seen. What was read and written before counts for nothing.
pub(super) fn readonly(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.session.get_or_insert_default();
    client.reply.simple("OK");
    Ok(())
}

/// `READWRITE`: reads see everything again.
pub(super) fn readwrite(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.session = None;
    client.reply.simple("OK");
    Ok(())
}

/// `RESET`
pub(super) fn reset(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.reset();
    client.reply.simple("RESET");
    Ok(())
}

/// `AUTH [user] password`
pub(super) fn auth(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, _] if !client.server.passwords.are_needed() => {
            return Err(ErrorReply::new(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure \
                 your configuration is correct?",
            ));
        }
        [_, password] => log_in(client, b"default", password)?,
        [_, user, password] => log_in(client, user, password)?,
        _ => return Err(ErrorReply::syntax()),
    }
    client.reply.simple("OK");
    Ok(())
}

/// Checks a password. There is one user, `default`.
fn log_in(client: &mut Client, user: &[u8], given: &[u8]) -> CommandResult {
    let access = client.server.passwords.access(given).filter(|_| user == b"default");
    client.auth_failed = access.is_none();
    let Some(access) = access else {
        report_wrong_password("redis", client.info.from);
        return Err(ErrorReply::new(
            "WRONGPASS invalid username-password pair or user is disabled.",
        ));
    };
    client.authenticated = true;
    client.is_read_only = access == Access::Reading;
    Ok(())
}

/// `HELLO [2|3 [AUTH user password] [SETNAME name]]`
pub(super) fn hello(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let protocol = match request.get(1).map(Vec::as_slice) {
        None => client.reply.protocol,
        Some(b"2") => Protocol::Resp2,
        Some(b"3") => Protocol::Resp3,
        Some(_) => return Err(ErrorReply::new("NOPROTO unsupported protocol version")),
    };
    let mut options = request.get(2..).unwrap_or_default();
    let (mut login, mut name) = (None, None);
    loop {
        options = match options {
            [] => break,
            [option, user, password, rest @ ..] if is(option, "AUTH") => {
                login = Some((user, password));
                rest
            }
            [option, text, rest @ ..] if is(option, "SETNAME") => {
                name = Some(client::word("Client names", text)?);
                rest
            }
            [option, ..] => {
                let option = super::shown(option);
                return Err(ErrorReply::new(format!(
                    "ERR Syntax error in HELLO option '{option}'"
                )));
            }
        };
    }
    if let Some((user, password)) = login {
        log_in(client, user, password)?;
    }
    if !client.authenticated {
        return Err(ErrorReply::new(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the \
             HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and \
             select the RESP protocol version at the same time",
        ));
    }
    client.set_protocol(protocol);
    if let Some(name) = name {
        client.info.activity().name = name;
    }
    introduce(client);
    Ok(())
}

/// What `HELLO` answers.
fn introduce(client: &mut Client) {
    let id = i64::try_from(client.info.id).unwrap_or(i64::MAX);
    let reply = &mut client.reply;
    reply.map(8);
    for (name, value) in [
        ("server", "redis"),
        ("version", REDIS_VERSION),
        ("kvs_version", env!("CARGO_PKG_VERSION")),
        ("mode", "standalone"),
        ("role", "master"),
    ] {
        reply.bulk(name);
        reply.bulk(value);
    }
    reply.bulk("proto");
    reply.integer(reply.protocol.number());
    reply.bulk("id");
    reply.integer(id);
    reply.bulk("modules");
    reply.array(0);
}
