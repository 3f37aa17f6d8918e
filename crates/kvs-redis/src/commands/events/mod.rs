//! Publishes the [keyspace events](crate::state::notifications) of commands.
//!
//! A command's events follow from its request, its reply, and whether its keys exist before and after it. So while notifications
//! are on, a write [runs in a transaction](needs_transaction) at its owner if it can. Handlers pay nothing while they are off.

mod rules;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs::entities::{Executor, PendingCommits};
use kvs::key_events::Topic;

use crate::call::{AsyncHandler, Call, Command, Flag, Handler, ReplyFuture, Server, database};
use crate::wire::{ErrorReply, Request, Response, is};
use rules::{Condition, Event, class_of};

/// Returns `handler`, wrapped if `command` may cause an event that is published.
pub(crate) fn wrap(server: &Server, command: &Command, handler: AsyncHandler) -> AsyncHandler {
    let flags = server.settings.notifications();
    let is_wanted = flags.publishes_writes() && command.has(Flag::Write)
        || flags.publishes("m") && command.has(Flag::ReadOnly);
    if is_wanted && command.has_keys() && !database::needs_database_0(command) {
        notifying
    } else {
        handler
    }
}

/// Returns whether `command` needs a transaction for exact events.
pub(crate) fn needs_transaction(server: &Server, command: &Command) -> bool {
    server.settings.notifications().publishes_writes()
        && command.has(Flag::Write)
        && class_of(command) != 'd'
}

/// Publishes `events`, each after the stored name of its key, once the `pending` commits have succeeded.
pub(crate) fn publish(
    server: &Server,
    events: Vec<(Vec<u8>, &'static str)>,
    pending: Option<&PendingCommits>,
) {
    if events.is_empty() {
        return;
    }
    let key_events = server.key_events.clone();
    let publish = move || {
        events.iter().for_each(|(name, event)| key_events.publish(Topic::Commands, name, event))
    };
    match pending {
        Some(pending) => pending.on_success(publish),
        None => publish(),
    }
}

fn notifying(call: Call, request: Request) -> ReplyFuture {
    Box::pin(run(call, request))
}

async fn run(mut call: Call, request: Request) -> Response {
    let server = call.server.clone();
    let Some(command @ Command { handler: Handler::Async(handler), .. }) =
        request.first().and_then(|name| server.commands.find(name))
    else {
        return ErrorReply::syntax().into();
    };
    let (flags, entities) = (server.settings.notifications(), call.entities().all_databases());
    let (deferred, pending, database) =
        (call.deferred.clone(), call.options().pending, call.database);
    let names = names(&call, command, &request);
    let mut existed = BTreeSet::new();
    if flags.has('n') || !command.has(Flag::Write) || rules::needs_earlier_keys(command) {
        for name in &names {
            if exists(&entities, name).await {
                existed.insert(name.clone());
            }
        }
    }
    let may_trim =
        command.name == "XADD" && request.iter().any(|it| is(it, "MAXLEN") || is(it, "MINID"));
    let stream =
        names.first().filter(|_| may_trim).map(|name| entities.stream::<Vec<u8>>(name.clone()));
    let length = || async { stream.as_ref()?.len().await.ok() };
    let (length_before, is_silent) = (length().await, Arc::new(AtomicBool::new(false)));

    call.is_silent = Some(is_silent.clone());
    let reply = handler(call, request.clone()).await;
    let trims_nothing = command.name == "LTRIM" && existed.is_empty();
    if reply.error().is_some() || trims_nothing || is_silent.load(Ordering::Relaxed) {
        return reply;
    }

    let mut events = Vec::new();
    for Event { name, class, event, condition } in
        rules::events(command, &request, database, &names, &reply)
    {
        let applies = flags.has(class)
            && match condition {
                Condition::Always => true,
                Condition::Existed => existed.remove(&name),
                Condition::WasMissing => existed.insert(name.clone()),
                Condition::Exists => exists(&entities, &name).await,
                Condition::IsGone => !exists(&entities, &name).await,
                Condition::IsTrimmed => may_trim && length().await <= length_before,
            };
        events.extend(applies.then_some((name, event)));
    }
    match deferred {
        Some(deferred) => deferred.add_events(events),
        None => publish(&server, events, pending.as_ref()),
    }
    reply
}

/// Returns the stored names of a request's keys. The last one is the destination of `COPY` and `MOVE`.
fn names(call: &Call, command: &Command, request: &Request) -> Vec<Vec<u8>> {
    let keys = Vec::from_iter(command.keys(request));
    let number = match command.name {
        "MOVE" => request.get(2),
        "COPY" => request.iter().skip(3).skip_while(|it| !is(it, "DB")).nth(1),
        _ => None,
    };
    let target = number.and_then(|it| database::parse(&call.server, &call.user, it).ok());
    match (target, keys.first().zip(keys.last())) {
        (Some(target), Some((from, to))) => vec![call.database.qualify(from), target.qualify(to)],
        _ => keys.into_iter().map(|key| call.database.qualify(key)).collect(),
    }
}

/// After a failure the key counts as existing, so that it is reported as neither new nor deleted.
async fn exists(entities: &Executor, name: &[u8]) -> bool {
    !matches!(entities.type_of(name).await, Ok(None))
}
