//! `ENTITY.*`: the commands of typed clients.
//!
//! `ENTITY.EXEC` gives remote clients the same typed entities that a node has; see [`kvs::entities`]. The command's first byte
//! is its version. The reply is encoded too, and includes the command's own failures. An error reply means that the
//! command could not be delivered to its entity.
//!
//! `ENTITY.READ` runs many queries with one request, and with one request from this node to each owner. `ENTITY.LOAD`
//! does the same for commands that write whole entities, and `ENTITY.WRITE` for writes with idempotency keys.
//!
//! `ENTITY.WAIT` is a long poll for commits. One connection serves all waiting readers of a client.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use kvs::entities::{self, Answer, Entities};
use kvs::{CommandId, Raw};
use kvs_frontend::access::sees_everything;
use kvs_frontend::access::users::{Categories, Right};

use super::entity_access;
use super::util::args::{LIMIT_MAX, args_and_options, number};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Audit, Call, Command, Group, Needs, key, run};
use crate::state::{Input, Subscription};
use crate::wire::{CommandResult, ErrorReply, Request};

/// The size from which a batch takes no more commands, and adds no more replies.
const READ_BYTES_MAX: usize = 4 << 20;
/// The maximum timeout of `ENTITY.WAIT`.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The maximum number of names in one reply of `ENTITY.WAIT`.
const NAMES_MAX: usize = 256;

/// `ENTITY.EXEC name command [ID id]`
async fn exec(call: &mut Call, request: Request) -> CommandResult {
    let writes_users =
        request.get(1).is_some_and(|name| name == kvs::internal::USERS) && !is_query(&request);
    let ([_, name, command], mut arguments) = args_and_options(request, "entity.exec")?;
    let mut options = call.options();
    if arguments.next_is("ID") {
        options = options.command(id(&arguments.value()?)?);
    }
    arguments.end()?;
    // The replies of directories become hints for chunks.
    let is_opaque = call.user.is_unrestricted()
        && !call.user.is_stored()
        && !entities::Command::is_directory(&command);
    let response = if is_opaque {
        call.reporting_entities().execute(&name.into(), command, &options).await?
    } else {
        let command = entities::Command::from_bytes(&command)?;
        Box::pin(entity_access::run(call, &name, command, &options)).await?
    };
    call.reply.bulk(response.into_bytes());
    if writes_users && call.transaction.is_none() {
        call.server.users.reload(&call.server.kvs).await;
    }
    Ok(())
}

/// `ENTITY.READ name query [name query…]`
async fn read(call: &mut Call, request: Request) -> CommandResult {
    run_batch(call, &request, "ENTITY.READ", ("queries", only_reads)).await
}

/// `ENTITY.LOAD name command [name command…]`
async fn load(call: &mut Call, request: Request) -> CommandResult {
    run_batch(call, &request, "ENTITY.LOAD", ("whole entities", entities::Command::is_load))
        .await?;
    if request.iter().skip(1).step_by(2).any(|name| name == kvs::internal::RedisSettings::NAME)
        && call.transaction.is_none()
    {
        Box::pin(call.server.refresh_all()).await;
        // The entities are loaded, so a failure is left to the next poll of the settings.
        let _ = kvs::internal::states::apply_stored(&call.server.kvs).await;
    }
    Ok(())
}

/// `ENTITY.WRITE name command [name command…]`
async fn write(call: &mut Call, request: Request) -> CommandResult {
    if request.iter().skip(1).step_by(2).any(|name| name == kvs::internal::USERS) {
        return Err(ErrorReply::new("ERR ENTITY.WRITE can't write the users; nothing was changed"));
    }
    run_batch(
        call,
        &request,
        "ENTITY.WRITE",
        ("writes with idempotency keys", entities::Command::has_key),
    )
    .await
}

/// Runs independent commands, which must all be of the `accepted` kind.
///
/// Returns the replies in order. The list ends early if it gets too large, or after a retryable failure, because the
/// following commands might take as long to fail.
async fn run_batch(
    call: &mut Call,
    request: &Request,
    request_name: &str,
    (accepted, is_accepted): (&str, fn(&entities::Command) -> bool),
) -> CommandResult {
    let (pairs, []) = request.get(1..).unwrap_or_default().as_chunks() else {
        return Err(ErrorReply::arity(request_name));
    };
    let (mut commands, mut bytes) = (Vec::<(Arc<[u8]>, _)>::new(), 0);
    for [name, command] in pairs.iter().take(LIMIT_MAX) {
        if bytes > READ_BYTES_MAX {
            break;
        }
        bytes += command.len();
        let command = entities::Command::from_bytes(command)?;
        let command = entity_access::authorize(call, name, command).await?;
        if !is_accepted(&command) {
            return Err(ErrorReply::new(format!(
                "ERR {request_name} takes only {accepted}; nothing was changed"
            )));
        }
        commands.push((name.as_slice().into(), command));
    }
    // Only the replies to a restricted user depend on their commands.
    let sent = if sees_everything(&call.user) { Vec::new() } else { commands.clone() };
    let has_keys = commands.iter().all(|(_, command)| command.has_key());
    let mut running = call.reporting_entities().run_all::<Raw>(commands);
    let (mut replies, mut bytes) = (Vec::new(), 0);
    while let Some(result) = running.next().await {
        let is_retryable = result.as_ref().is_err_and(entities::Failure::is_retryable);
        let mut reply = result.map_or_else(Answer::from, |Raw(it)| Answer::from_bytes(it));
        if let Some((name, command)) = sent.get(replies.len()) {
            reply = entity_access::redact(&call.user, name, command, reply);
        }
        let reply = reply.into_bytes();
        bytes += reply.len();
        replies.push(reply);
        // The client needs the outcome of each of those writes.
        if (is_retryable && !has_keys) || bytes >= READ_BYTES_MAX {
            break;
        }
    }
    call.reply.strings(replies.iter());
    Ok(())
}

/// `ENTITY.WAIT milliseconds [ADD name|DROP name…]`
///
/// Updates the connection's subscription, and returns the names that may have changed since they were added or last returned. The
/// client's next request ends the wait, so that it can add names at any time. An error drops the subscription.
async fn wait(call: &mut Call, request: Request) -> CommandResult {
    let ([_, timeout], mut arguments) = args_and_options(request, "entity.wait")?;
    let blocking = call.blocking.clone().ok_or_else(ErrorReply::syntax)?;
    let mut slot = blocking.subscription.lock().await;
    let mut subscription = slot
        .take()
        .map_or_else(|| Subscription::new(call.entities(), &call.server.capacity.memory), Ok)?;
    let timeout = Duration::from_millis(number(&timeout)?).min(WAIT_MAX);
    while !arguments.is_empty() {
        if arguments.next_is("ADD") {
            let name = arguments.value()?;
            call.check_key(Right::Read, &name)?;
            subscription.add(&name)?;
        } else if arguments.next_is("DROP") {
            subscription.remove(&arguments.value()?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let Subscription { changed, .. } = slot.insert(subscription);
    let event = async {
        tokio::select! {
            biased;
            names = changed.next_names(NAMES_MAX) => names,
            () = blocking.until(Input::Request) => Vec::new(),
        }
    };
    let mut names = call.block(timeout, event).await.unwrap_or_default();
    // The user may have lost a name since it was added.
    names.retain(|name| call.may_read(name));
    call.reply.strings(names.iter());
    Ok(())
}

fn id(word: &[u8]) -> Result<CommandId, ErrorReply> {
    let id = std::str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    id.ok_or_else(|| ErrorReply::new("ERR a command id must be a UUID; nothing was changed"))
}

/// Returns whether the encoded command of an `ENTITY.EXEC` request only reads.
fn is_query(request: &Request) -> bool {
    let command = request.get(2).and_then(|bytes| entities::Command::from_bytes(bytes).ok());
    command.as_ref().is_some_and(only_reads)
}

fn only_reads(command: &entities::Command) -> bool {
    // A lease changes nothing, but it blocks writers.
    command.is_query() && !matches!(command, entities::Command::Lease(_))
}

/// Audits the commands on the stored users, the writes of a merging restore, and the deletion of all keys of a bucket.
fn audit_exec(request: &Request) -> Audit {
    match request.as_slice() {
        [_, _, command, ..] if entities::Command::is_flush(command) => Audit::Repeated("flush"),
        [_, name, ..] if name == kvs::internal::USERS && is_query(request) => {
            Audit::Repeated("read users")
        }
        [_, name, ..] if name == kvs::internal::USERS => Audit::Step("write users"),
        [_, _, command, ..] if entities::Command::is_whole_write(command) => {
            Audit::Repeated("load keys")
        }
        _ => Audit::Never,
    }
}

/// Audits the writes of an import.
fn audit_load(request: &Request) -> Audit {
    let has_users = request.iter().skip(1).step_by(2).any(|name| name == kvs::internal::USERS);
    if has_users { Audit::Step("write users") } else { Audit::Repeated("load keys") }
}

/// The handlers check the names in their requests, with [`entity_access`].
const CHECKED_BY_HANDLER: Needs = Needs::Custom(|_, _, _| Ok(()));

/// Finds the encoded command of a request on the users. A restore writes them with their password hashes.
fn find_users(request: &[Vec<u8>]) -> Option<usize> {
    (request.get(1)? == kvs::internal::USERS).then_some(2)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("ENTITY.EXEC", -3, "name command [ID id]",
            "Executes an encoded entity command from a typed client.",
            &[Write, DenyOom, OnlyDatabase0, TypedClient, Encoded, StoredNames, TriedOnStandby], &[key(1, &[RW, Access, Update])], run!(exec)).read_only_if(is_query).audit(audit_exec)
            .needs(CHECKED_BY_HANDLER).categories(Categories::NONE).first_secret(find_users),
        Command::new("ENTITY.LOAD", -3, "name command [name command…]",
            "Writes whole entities from a typed client.",
            &[Write, DenyOom, NoMulti, OnlyDatabase0, TypedClient, Encoded, StoredNames], &[key(1, &[OW, Update]).range(-1, 2)], run!(load)).needs(CHECKED_BY_HANDLER)
            .categories(Categories::NONE).audit(audit_load).first_secret(find_users),
        Command::new("ENTITY.READ", -3, "name query [name query…]",
            "Executes encoded entity queries from a typed client.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient, Encoded, StoredNames], &[key(1, &[RO, Access]).range(-1, 2)], run!(read)).needs(CHECKED_BY_HANDLER)
            .categories(Categories::NONE),
        Command::new("ENTITY.WAIT", -2, "milliseconds [ADD name|DROP name…]",
            "Blocks until a subscribed entity changes, for a typed client.",
            &[ReadOnly, Blocking, NoMulti, OnlyDatabase0, TypedClient, Encoded, StoredNames], &[], run!(wait)).needs(CHECKED_BY_HANDLER).categories(Categories::NONE),
        Command::new("ENTITY.WRITE", -3, "name command [name command…]",
            "Executes encoded entity commands with idempotency keys from a typed client.",
            &[Write, DenyOom, NoMulti, OnlyDatabase0, TypedClient, Encoded, StoredNames], &[key(1, &[RW, Access, Update]).range(-1, 2)], run!(write)).needs(CHECKED_BY_HANDLER)
            .categories(Categories::NONE),
    ],
};
