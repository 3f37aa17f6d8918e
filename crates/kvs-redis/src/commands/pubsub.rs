//! Publish/subscribe commands. Channels are shared by all databases.

use kvs::entities::Bytes;

use super::util::args::args;
use crate::call::Flag::*;
use crate::call::KeyFlag::NotKey;
use crate::call::access::first_argument;
use crate::call::{Call, Client, Command, Group, Handler, Needs, key, run};
use crate::state::pubsub::{self, Kind, Message, Response, Subscriber, check_name};
use crate::state::sentinel::SWITCH_MASTER;
use crate::wire::{CommandResult, ErrorReply, Request, is, shown};

/// `SUBSCRIBE`, `PSUBSCRIBE`, `SSUBSCRIBE`
fn subscribe(client: &mut Client, request: &[Vec<u8>], kind: Kind) -> CommandResult {
    let Client { subscriber, server, account, info, reply, .. } = client;
    let subscriber =
        subscriber.get_or_insert_with(|| Subscriber::new(&server.messaging.pubsub, account, info));
    subscriber.subscribe(kind, request.get(1..).unwrap_or_default(), reply)
}

/// `UNSUBSCRIBE`, `PUNSUBSCRIBE`, `SUNSUBSCRIBE`
fn unsubscribe(client: &mut Client, request: &[Vec<u8>], kind: Kind) -> CommandResult {
    let Client { subscriber, server, account, info, reply, .. } = client;
    let subscriber =
        subscriber.get_or_insert_with(|| Subscriber::new(&server.messaging.pubsub, account, info));
    subscriber.unsubscribe(kind, request.get(1..).unwrap_or_default(), reply);
    Ok(())
}

/// Rejects a command that RESP2 doesn't allow while the connection has subscriptions.
pub(crate) fn check_subscriber_mode(command: &Command, request: &Request) -> CommandResult {
    if command.has(WhileSubscribed) {
        return Ok(());
    }
    let name = match request.get(1).filter(|_| command.has_subcommands()) {
        Some(subcommand) => format!("{}|{}", command.name, shown(subcommand)),
        None => command.name.to_owned(),
    };
    Err(ErrorReply::new(format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
         context",
        name.to_ascii_lowercase()
    )))
}

/// `PUBLISH channel message`, `SPUBLISH shardchannel message`. The message is queued for all nodes on the first poll,
/// which keeps the order of a pipeline.
async fn publish(call: &mut Call, request: Request) -> CommandResult {
    let [name, channel, payload] = args(request, "publish")?;
    check_name(&channel)?;
    // Sentinel clients would send their commands and passwords to the address in the message.
    if call.server.discovery.sentinel.is_some() && channel == SWITCH_MASTER.as_bytes() {
        return Err(ErrorReply::new(
            "ERR the channel +switch-master is reserved for Sentinel events; nothing was published",
        ));
    }
    let kind = if is(&name, "SPUBLISH") { Kind::Shard } else { Kind::Channel };
    let message = Message { kind, channel: Bytes(channel), payload: Bytes(payload) };
    let receivers = match &call.deferred {
        Some(deferred) => deferred.add(&call.server.messaging.pubsub, message).await?,
        None => call
            .server
            .messaging
            .pubsub
            .broadcast(pubsub::Request::Publish(message))
            .response()
            .await
            .count(),
    };
    call.reply.count(receivers);
    Ok(())
}

/// `PUBSUB subcommand [argument …]`, for the whole cluster.
async fn introspect(call: &mut Call, request: Request) -> CommandResult {
    let [_, sub, arguments @ ..] = request.as_slice() else {
        return Err(ErrorReply::arity("pubsub"));
    };
    let subcommand = shown(sub).to_ascii_lowercase();
    let kind = if subcommand.starts_with("shard") { Kind::Shard } else { Kind::Channel };
    let names: Vec<_> = arguments.iter().cloned().map(Bytes).collect();
    let query = match (subcommand.as_str(), arguments.len()) {
        ("channels" | "shardchannels", 0 | 1) => {
            pubsub::Request::Names { kind, pattern: names.into_iter().next() }
        }
        ("numsub" | "shardnumsub", _) => {
            arguments.iter().try_for_each(|channel| call.user.check_channel(channel))?;
            pubsub::Request::Subscribers { kind, names }
        }
        ("numpat", 0) => pubsub::Request::Names { kind: Kind::Pattern, pattern: None },
        ("help", 0) => {
            call.server.commands.help("PUBSUB", &mut call.reply);
            return Ok(());
        }
        ("channels" | "shardchannels", _) => {
            return Err(ErrorReply::new(format!(
                "ERR unknown subcommand or wrong number of arguments for '{}'. Try PUBSUB HELP.",
                shown(sub)
            )));
        }
        ("numpat" | "help", _) => return Err(ErrorReply::arity(&format!("pubsub|{subcommand}"))),
        _ => return Err(ErrorReply::subcommand("PUBSUB", sub)),
    };
    arguments.iter().try_for_each(|name| check_name(name))?;
    if arguments.iter().map(Vec::len).sum::<usize>() > kvs::limits::VALUE_BYTES_MAX {
        return Err(too_many_names());
    }
    // Cluster clients add up the counts of all nodes, and the primary already counts every subscriber. Such a client
    // sends `READONLY` to the replicas.
    let is_counted_by_primary = call.session.is_some() && call.server.is_cluster_replica();
    let response = if subcommand.ends_with("numsub") && is_counted_by_primary {
        Response::Counts(vec![0; arguments.len()])
    } else {
        call.server.messaging.pubsub.broadcast(query).response().await
    };
    let reply = &mut call.reply;
    match response {
        Response::Names(patterns) if subcommand == "numpat" => reply.count(patterns.len() as u64),
        Response::Names(names) => {
            let is_permitted = |name: &Bytes| call.user.check_channel(&name.0).is_ok();
            let names = Vec::from_iter(names.into_iter().filter(is_permitted));
            reply.array(names.len());
            names.into_iter().for_each(|name| reply.bulk(name.0));
        }
        Response::Counts(counts) => {
            reply.array(2 * counts.len());
            for (name, count) in arguments.iter().zip(counts) {
                reply.bulk(name);
                reply.count(count);
            }
        }
        Response::Count(count) => reply.count(count),
        Response::TooManyNames => return Err(too_many_names()),
    }
    Ok(())
}

fn too_many_names() -> ErrorReply {
    ErrorReply::limit(
        "ERR the names exceed 16 MiB or take too long to match; ask for fewer, with a pattern such as prefix*",
    )
}

const CHANNEL: Needs =
    Needs::Custom(|user, _, request| user.check_channel(first_argument(request)));
const CHANNELS: Needs = Needs::Custom(|user, _, request| {
    request.iter().skip(1).try_for_each(|channel| user.check_channel(channel))
});
const PATTERNS: Needs = Needs::Custom(|user, _, request| {
    request.iter().skip(1).try_for_each(|pattern| user.check_channel_pattern(pattern))
});

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "pubsub",
    commands: &[
        Command::new("PSUBSCRIBE", -2, "pattern…", "Subscribes to the channels that match the patterns.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed, InSentinel], &[],
            Handler::Sync(|client, request| subscribe(client, request, Kind::Pattern))).needs(PATTERNS),
        Command::new("PUBLISH", 3, "channel message", "Sends a message to a channel's subscribers on all nodes.",
            &[PubSub, Loading, Stale, Fast, MayReplicate], &[], run!(publish)).needs(CHANNEL),
        Command::new("PUBSUB", -2, "CHANNELS [pattern]|NUMPAT|NUMSUB [channel…]|SHARDCHANNELS [pattern]|SHARDNUMSUB [shardchannel…]",
            "Lists or counts the subscriptions on all nodes.",
            &[PubSub, Loading, Stale], &[], run!(introspect)).needs(Needs::Keys),
        Command::new("PUNSUBSCRIBE", -1, "[pattern…]", "Unsubscribes from the given patterns, or from all.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed, InSentinel], &[],
            Handler::Sync(|client, request| unsubscribe(client, request, Kind::Pattern))).needs(Needs::Login),
        Command::new("SPUBLISH", 3, "shardchannel message", "Sends a message to a shard channel's subscribers on all nodes.",
            &[PubSub, Loading, Stale, Fast, MayReplicate], &[key(1, &[NotKey])], run!(publish)).needs(CHANNEL),
        Command::new("SSUBSCRIBE", -2, "shardchannel…", "Subscribes to shard channels.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed], &[key(1, &[NotKey]).range(-1, 1)],
            Handler::Sync(|client, request| subscribe(client, request, Kind::Shard))).needs(CHANNELS),
        Command::new("SUBSCRIBE", -2, "channel…", "Subscribes to channels.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed, InSentinel], &[],
            Handler::Sync(|client, request| subscribe(client, request, Kind::Channel))).needs(CHANNELS),
        Command::new("SUNSUBSCRIBE", -1, "[shardchannel…]", "Unsubscribes from the given shard channels, or from all.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed], &[key(1, &[NotKey]).range(-1, 1)],
            Handler::Sync(|client, request| unsubscribe(client, request, Kind::Shard))).needs(Needs::Login),
        Command::new("UNSUBSCRIBE", -1, "[channel…]", "Unsubscribes from the given channels, or from all.",
            &[PubSub, NoScript, Loading, Stale, ConnectionState, WhileSubscribed, InSentinel], &[],
            Handler::Sync(|client, request| unsubscribe(client, request, Kind::Channel))).needs(Needs::Login),
    ],
};
