//! Connection commands: authentication, protocol negotiation and connection state.

pub(super) mod client;
mod filter;
mod tracking;

use kvs::internal::PROTOCOL;
use kvs_frontend::access::users::{Credentials, DEFAULT};

use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs, database};
use crate::wire::{CommandResult, ErrorReply, Protocol, REDIS_VERSION, is, shown};

/// `PING [message]`
fn ping(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_] | [_, _] if client.is_in_subscriber_mode() => {
            client.reply.array(2);
            client.reply.bulk("pong");
            client.reply.bulk(request.get(1).map_or(&[][..], Vec::as_slice));
        }
        [_] => client.reply.simple("PONG"),
        [_, message] => client.reply.bulk(message),
        _ => return Err(ErrorReply::arity("ping")),
    }
    Ok(())
}

/// `ECHO message`
fn echo(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    client.reply.bulk_or_null(request.get(1));
    Ok(())
}

/// `SELECT index`. After an invalid or forbidden index, the connection rejects data commands until it selects a database.
fn select(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let selected = database::selected_by(&client.server, &client.user, request);
    client.selected_invalid_db = selected.is_err();
    let selected = selected?;
    client.has_selected = request.get(1).is_some_and(|number| number != b"0");
    client.select(selected);
    client.reply.simple("OK");
    Ok(())
}

/// `QUIT`
fn quit(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.closing = true;
    client.reply.simple("OK");
    Ok(())
}

/// `READONLY`. Lets this node serve entity reads from its own replica, as long as they are monotonic for this
/// connection. Reads and writes from before this command are not taken into account.
fn readonly(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.session.get_or_insert_default();
    client.reply.simple("OK");
    Ok(())
}

/// `READWRITE`. Makes reads linearizable again.
fn readwrite(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.session = None;
    client.reply.simple("OK");
    Ok(())
}

/// `RESET`
fn reset(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.reset();
    client.reply.simple("RESET");
    Ok(())
}

/// `AUTH [user] password`
fn auth(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    match request {
        [_, _] if !client.server.users.has_password_file() => {
            return Err(ErrorReply::new(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure \
                 your configuration is correct?",
            ));
        }
        [_, password] => log_in(client, DEFAULT.as_bytes(), password)?,
        [_, user, password] => log_in(client, user, password)?,
        _ => return Err(ErrorReply::syntax()),
    }
    client.reply.simple("OK");
    Ok(())
}

/// Returns the credentials in an `AUTH` or `HELLO` request.
pub(crate) fn credentials(
    client: &Client,
    command: &Command,
    request: &[Vec<u8>],
) -> Option<Credentials> {
    let (name, password) = match (command.name, request) {
        ("AUTH", [_, password]) if client.server.users.has_password_file() => {
            (DEFAULT.as_bytes(), password.as_slice())
        }
        ("AUTH", [_, name, password]) => (name.as_slice(), password.as_slice()),
        ("HELLO", _) => HelloOptions::parse(request).ok()?.login?,
        _ => return None,
    };
    Some(Credentials { name: name.to_vec(), password: password.to_vec() })
}

/// Logs in with the [`credentials`] that the connection has [verified](Client::verify_password). After a wrong password, the
/// connection keeps its user.
fn log_in(client: &mut Client, name: &[u8], password: &[u8]) -> CommandResult {
    let user = client.server.users.open_session(name, password).ok_or_else(|| {
        ErrorReply::new("WRONGPASS invalid username-password pair or user is disabled.")
    })?;
    client.log_in(user);
    Ok(())
}

/// The options of `HELLO`.
#[derive(Default)]
struct HelloOptions<'a> {
    /// The user and its password.
    login: Option<(&'a [u8], &'a [u8])>,
    name: Option<String>,
}

impl<'a> HelloOptions<'a> {
    fn parse(request: &'a [Vec<u8>]) -> Result<Self, ErrorReply> {
        let (mut options, mut parsed) = (request.get(2..).unwrap_or_default(), Self::default());
        loop {
            options = match options {
                [] => return Ok(parsed),
                [option, user, password, rest @ ..] if is(option, "AUTH") => {
                    parsed.login = Some((user.as_slice(), password.as_slice()));
                    rest
                }
                [option, text, rest @ ..] if is(option, "SETNAME") => {
                    parsed.name = Some(client::validate_name("Client names", text)?);
                    rest
                }
                [option, ..] => {
                    let option = shown(option);
                    return Err(ErrorReply::new(format!(
                        "ERR Syntax error in HELLO option '{option}'"
                    )));
                }
            };
        }
    }
}

/// `HELLO [2|3 [AUTH user password] [SETNAME name]]`
fn hello(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let protocol = match request.get(1).map(Vec::as_slice) {
        None => client.reply.protocol,
        Some(b"2") => Protocol::Resp2,
        Some(b"3") => Protocol::Resp3,
        Some(_) => return Err(ErrorReply::new("NOPROTO unsupported protocol version")),
    };
    let HelloOptions { login, name } = HelloOptions::parse(request)?;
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
    write_hello(client);
    Ok(())
}

/// Writes the reply to `HELLO`.
fn write_hello(client: &mut Client) {
    let id = i64::try_from(client.info.id).unwrap_or(i64::MAX);
    let (zone, mode, reply) = (client.server.zone(), client.mode(), &mut client.reply);
    reply.map(8 + usize::from(zone.is_some()));
    for (name, value) in [
        ("server", "redis"),
        ("version", REDIS_VERSION),
        ("kvs_version", env!("CARGO_PKG_VERSION")),
        ("mode", mode),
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
    if let Some(zone) = zone {
        reply.bulk("availability_zone");
        reply.bulk(zone);
    }
}

/// Finds where the credentials of a `HELLO` request may start.
fn find_credentials(request: &[Vec<u8>]) -> Option<usize> {
    let option = if is(request.get(2)?, "SETNAME") { 4 } else { 2 };
    Some(option + usize::from(is(request.get(option)?, "AUTH")))
}

/// `RING.PROTOCOL version`
fn node_protocol(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    client.has_node_protocol = request.get(1).is_some_and(|it| is(it, &PROTOCOL.to_string()));
    if !client.has_node_protocol {
        return Err(other_node_protocol());
    }
    client.reply.simple("OK");
    Ok(())
}

/// Returns the refusal of a client whose encoded requests this node could misread.
pub(crate) fn other_node_protocol() -> ErrorReply {
    ErrorReply::new(format!(
        "ERR this client doesn't have node protocol {PROTOCOL}; nothing was changed. Use the Rust client or the command line of \
         the cluster's release"
    ))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "connection",
    commands: &[
        Command::new("AUTH", -2, "[username] password", "Authenticates the connection.",
            &[NoScript, Loading, Stale, Fast, NoAuth, ConnectionState, InSentinel], &[], Handler::Sync(auth)).needs(Needs::Login)
            .first_secret(|_| Some(1)),
        Command::new("ECHO", 2, "message", "Returns its argument.",
            &[Loading, Stale, Fast], &[], Handler::Sync(echo)).needs(Needs::Login),
        Command::new("HELLO", -1, "[protover] [AUTH username password] [SETNAME name]",
            "Selects the protocol version, and optionally authenticates.",
            &[NoScript, Loading, Stale, Fast, NoAuth, ConnectionState, InSentinel], &[], Handler::Sync(hello)).needs(Needs::Login)
            .first_secret(find_credentials),
        Command::new("PING", -1, "[message]", "Returns PONG, or its argument.",
            &[Fast, WhileSubscribed, InSentinel], &[], Handler::Sync(ping)).needs(Needs::Login),
        Command::new("QUIT", -1, "", "Closes the connection.",
            &[NoScript, Loading, Stale, Fast, NoAuth, NotQueued, ConnectionState, WhileSubscribed, InSentinel], &[], Handler::Sync(quit)).needs(Needs::Login),
        Command::new("READONLY", 1, "", "Allows reads from this node's replica, which may be stale but are monotonic.",
            &[Loading, Stale, Fast, ConnectionState], &[], Handler::Sync(readonly)).needs(Needs::Login),
        Command::new("READWRITE", 1, "", "Makes reads linearizable again.",
            &[Loading, Stale, Fast, ConnectionState], &[], Handler::Sync(readwrite)).needs(Needs::Login),
        Command::new("RESET", 1, "", "Resets the connection to its initial state.",
            &[NoScript, Loading, Stale, Fast, NoAuth, NotQueued, ConnectionState, WhileSubscribed, EndsMulti], &[], Handler::Sync(reset)).needs(Needs::Login),
        Command::new("RING.PROTOCOL", 2, "version", "Confirms that a Rust client has this node's protocol, before it sends encoded requests.",
            &[NoScript, NoMulti, Loading, Stale, Fast, NoAuth, ConnectionState], &[], Handler::Sync(node_protocol)).needs(Needs::Login),
        Command::new("SELECT", 2, "index", "Selects one of the databases 0 to 15.",
            &[Loading, Stale, Fast, ConnectionState], &[], Handler::Sync(select)).needs(Needs::Login),
    ],
};
