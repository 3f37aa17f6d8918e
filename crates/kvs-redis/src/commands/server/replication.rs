//! `ROLE` and `WAIT`.

use std::future::pending;
use std::time::Duration;

use kvs_frontend::access::users::Categories;
use kvs_frontend::port::RedisStrings;

use crate::call::Flag::*;
use crate::call::{Call, Client, Command, Group, Handler, Needs, Server, run};
use crate::commands::util::args::args;
use crate::wire::{CommandResult, ErrorReply, Request, decimal};

/// `ROLE`. Every node accepts writes, so each is a primary.
fn role(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.reply.array(3);
    client.reply.bulk("master");
    client.reply.count(0);
    client.reply.array(0);
    Ok(())
}

/// `WAIT numreplicas timeout`. Replies with the number of replicas that every acknowledged write is known to be on.
///
/// That number never grows, so a request for more waits out its timeout, as it would in Redis. Without a timeout it
/// would wait forever, and gets its reply at once instead.
async fn wait(call: &mut Call, request: Request) -> CommandResult {
    let [_, wanted, timeout] = args(request, "wait")?;
    let wanted = decimal(&wanted).ok_or_else(ErrorReply::integer)?;
    let timeout = decimal(&timeout)
        .ok_or_else(|| ErrorReply::new("ERR timeout is not an integer or out of range"))?;
    let timeout =
        u64::try_from(timeout).map_err(|_negative| ErrorReply::new("ERR timeout is negative"))?;
    let replicas = acknowledging_replicas(&call.server);
    if u64::try_from(wanted).is_ok_and(|wanted| wanted > replicas) && timeout > 0 {
        call.block(Duration::from_millis(timeout), pending::<()>()).await;
    }
    call.reply.count(replicas);
    Ok(())
}

/// Returns how many copies of a write exist when it is acknowledged, not counting the first.
fn acknowledging_replicas(server: &Server) -> u64 {
    let Some(layout) = server.kvs.node().and_then(|node| node.layout()) else { return 0 };
    // During a rebalance, some buckets may still have fewer replicas than others.
    let copies = layout.buckets().map(|bucket| {
        let majority = layout.replica_sets(bucket).0.nodes.len() / 2 + 1;
        match server.strings {
            RedisStrings::Entity => majority,
            RedisStrings::Ring => majority.min(layout.needed_to_write(bucket).most()),
        }
    });
    copies.min().unwrap_or(1).saturating_sub(1) as u64
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("ROLE", 1, "", "Returns the replication role, which is always master.",
            &[NoScript, Loading, Stale, Fast], &[], Handler::Sync(role)).needs(Needs::Login),
        Command::new("WAIT", 3, "numreplicas timeout", "Returns how many replicas have every acknowledged write.",
            &[NoScript, Blocking], &[], run!(wait)).needs(Needs::Login).categories(Categories::CONNECTION),
    ],
};
