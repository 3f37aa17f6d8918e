//! `CLIENT LIST`, `KILL` and `UNBLOCK`, which select among the connections of this node.

use std::sync::Arc;
use std::time::Duration;

use kvs_frontend::access::sees_everything;

use crate::call::Client;
use crate::state::ClientInfo;
use crate::wire::{CommandResult, ErrorReply, decimal, is, shown};

/// Maximum number of filters in `CLIENT KILL`. Each is applied to all connections.
const FILTERS_MAX: usize = 32;

/// `CLIENT LIST [TYPE type|ID id…]`
pub(super) fn list(client: &mut Client, options: &[Vec<u8>]) -> CommandResult {
    let mut clients = all(client);
    match options {
        [] => {}
        [option, kind] if is(option, "TYPE") => retain_type(&mut clients, kind)?,
        [option, ids @ ..] if is(option, "ID") && !ids.is_empty() => {
            let ids: Option<Vec<_>> = ids.iter().map(|id| decimal(id)).collect();
            let mut ids = ids.ok_or_else(|| ErrorReply::new("ERR Invalid client ID"))?;
            ids.sort_unstable();
            clients.retain(|it| ids.binary_search(&it.id.cast_signed()).is_ok());
        }
        _ => return Err(ErrorReply::syntax()),
    }
    let now = client.server.env.clock.monotonic();
    let lines: String = clients.iter().map(|info| info.line(now)).collect();
    client.reply.verbatim(&lines);
    Ok(())
}

/// `CLIENT KILL address`, `CLIENT KILL [ID id] [TYPE type] [USER name] [ADDR address] [LADDR address] [MAXAGE seconds]
/// [SKIPME YES|NO]`
pub(super) fn kill(client: &mut Client, options: &[Vec<u8>]) -> CommandResult {
    check_permission(client)?;
    let mut clients = all(client);
    if let [address] = options {
        clients.retain(|it| is(address, &it.from.to_string()));
        if clients.is_empty() {
            return Err(ErrorReply::new("ERR No such client"));
        }
        client.reply.simple("OK");
    } else {
        retain_matching(&mut clients, options, client)?;
        client.reply.count(clients.len() as u64);
    }
    for other in clients {
        if other.id == client.info.id {
            client.closing = true;
        } else {
            other.kill();
        }
    }
    Ok(())
}

/// `CLIENT UNBLOCK id [TIMEOUT|ERROR]`
pub(super) fn unblock(client: &mut Client, id: &[u8], reason: Option<&Vec<u8>>) -> CommandResult {
    check_permission(client)?;
    let is_error = reason.is_some_and(|reason| is(reason, "ERROR"));
    if !is_error && reason.is_some_and(|reason| !is(reason, "TIMEOUT")) {
        return Err(ErrorReply::new("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
    }
    let id = decimal(id).ok_or_else(ErrorReply::integer)?;
    let other = client.server.clients().get(&id.cast_unsigned()).cloned();
    let blocking = other.and_then(|other| other.activity().blocking.upgrade());
    client.reply.count(blocking.is_some_and(|blocking| blocking.unblock(is_error)).into());
    Ok(())
}

/// Keeps a read-only client from interfering with other connections.
fn check_permission(client: &Client) -> CommandResult {
    if client.user.is_read_only_password() {
        return Err(ErrorReply::read_only());
    }
    Ok(())
}

/// Returns the connections that the client may see. A restricted user sees only its own.
fn all(client: &Client) -> Vec<Arc<ClientInfo>> {
    let mut clients: Vec<_> = client.server.clients().values().cloned().collect();
    if !sees_everything(&client.user) {
        clients.retain(|other| other.activity().user_name() == client.user.name());
    }
    clients
}

/// Applies the filters of `CLIENT KILL`, which `client` has sent.
fn retain_matching(
    clients: &mut Vec<Arc<ClientInfo>>,
    options: &[Vec<u8>],
    client: &Client,
) -> CommandResult {
    let (filters, rest) = options.as_chunks::<2>();
    if !rest.is_empty() || filters.len() > FILTERS_MAX {
        return Err(ErrorReply::syntax());
    }
    let mut skips_self = true;
    for [filter, value] in filters {
        if is(filter, "ID") {
            let id = decimal(value).filter(|id| *id > 0);
            let id = id.ok_or_else(|| ErrorReply::new("ERR client-id should be greater than 0"))?;
            clients.retain(|it| it.id == id.unsigned_abs());
        } else if is(filter, "TYPE") {
            retain_type(clients, value)?;
        } else if is(filter, "USER") {
            if !client.server.users.all().iter().any(|user| user.name().as_bytes() == value) {
                return Err(ErrorReply::new(format!("ERR No such user '{}'", shown(value))));
            }
            clients.retain(|it| it.activity().user_name().as_bytes() == value);
        } else if is(filter, "MAXAGE") {
            let (age, now) = (parse_age(value)?, client.server.env.clock.monotonic());
            clients.retain(|it| now.saturating_sub(it.connected_at) >= age);
        } else if is(filter, "ADDR") {
            clients.retain(|it| is(value, &it.from.to_string()));
        } else if is(filter, "LADDR") {
            clients.retain(|it| is(value, &it.local_address.to_string()));
        } else if is(filter, "SKIPME") && (is(value, "YES") || is(value, "NO")) {
            skips_self = is(value, "YES");
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    clients.retain(|it| !skips_self || it.id != client.info.id);
    Ok(())
}

fn parse_age(seconds: &[u8]) -> Result<Duration, ErrorReply> {
    match decimal(seconds) {
        Some(seconds @ 1..) => Ok(Duration::from_secs(seconds.unsigned_abs())),
        Some(_) => Err(ErrorReply::new("ERR maxage should be greater than 0")),
        None => Err(ErrorReply::new("ERR maxage is not an integer or out of range")),
    }
}

fn retain_type(clients: &mut Vec<Arc<ClientInfo>>, kind: &[u8]) -> CommandResult {
    if is(kind, "NORMAL") || is(kind, "PUBSUB") {
        clients.retain(|it| it.activity().is_subscriber() == is(kind, "PUBSUB"));
    } else if ["MASTER", "REPLICA", "SLAVE"].iter().any(|known| is(kind, known)) {
        clients.clear();
    } else {
        return Err(ErrorReply::new(format!("ERR Unknown client type '{}'", shown(kind))));
    }
    Ok(())
}
