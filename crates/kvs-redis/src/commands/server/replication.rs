//! `ROLE`, `WAIT` and `WAITAOF`.

use std::future::pending;
use std::time::Duration;

use futures_util::StreamExt;
use kvs_frontend::access::users::Categories;
use kvs_frontend::port::RedisStrings;

use crate::call::Flag::*;
use crate::call::{Call, Client, Command, Group, Handler, Needs, Server, run};
use crate::commands::util::args::{args, at_least, integer, out_of_range, timeout_ms};
use crate::wire::{CommandResult, ErrorReply, Request};

/// `ROLE`. Every node accepts writes, so each is a primary.
fn role(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    if let Some(sentinel) =
        client.server.discovery.sentinel.as_ref().filter(|_| client.is_sentinel_only)
    {
        client.reply.array(2);
        client.reply.bulk("sentinel");
        client.reply.strings(Vec::from_iter(sentinel.services.keys()));
        return Ok(());
    }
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
    let (wanted, timeout) = (integer(&wanted)?, timeout_ms(&timeout)?);
    let replicas = acknowledging_replicas(&call.server);
    if u64::try_from(wanted).is_ok_and(|wanted| wanted > replicas) && timeout != Duration::MAX {
        call.block(timeout, pending::<()>()).await;
    }
    call.reply.count(replicas);
    Ok(())
}

/// `WAITAOF numlocal numreplicas timeout`. Syncs the members' disks until every acknowledged write has enough synced copies.
///
/// The first copy counts as the local one, on whichever node it is. Each member that hasn't synced may have one of a write's
/// copies, so the reply is a lower bound.
async fn waitaof(call: &mut Call, request: Request) -> CommandResult {
    let [_, local, replicas, timeout] = args(request, "waitaof")?;
    let local = integer(&local)?;
    if !(0..=1).contains(&local) {
        return Err(out_of_range(0, 1));
    }
    let replicas = at_least(0, &replicas, "ERR value is out of range, must be positive")?;
    let (timeout, server) = (timeout_ms(&timeout)?, call.server.clone());
    if local == 1 && !server.peers.disk_sync.is_possible() {
        return Err(ErrorReply::new(
            "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.",
        ));
    }
    let wanted = if replicas > 0 { replicas + 1 } else { local.unsigned_abs() };
    let (copies, mut synced) = (acknowledging_replicas(&server) + 1, 0_u64);
    let syncing = async {
        let mut syncs = server.peers.disk_sync.of_members();
        let mut unsynced = syncs.len() as u64;
        while synced < wanted
            && let Some(has_synced) = syncs.next().await
        {
            unsynced -= u64::from(has_synced);
            synced = copies.saturating_sub(unsynced);
        }
    };
    call.block(timeout, syncing).await;
    call.reply.array(2);
    call.reply.count(synced.min(1));
    call.reply.count(synced.saturating_sub(1));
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
            &[NoScript, Loading, Stale, Fast, InSentinel], &[], Handler::Sync(role)).needs(Needs::Login),
        Command::new("WAIT", 3, "numreplicas timeout", "Returns how many replicas have every acknowledged write.",
            &[Blocking], &[], run!(wait)).needs(Needs::Login).categories(Categories::CONNECTION),
        Command::new("WAITAOF", 4, "numlocal numreplicas timeout", "Syncs the acknowledged writes to disk.",
            &[NoScript, Blocking], &[], run!(waitaof)).needs(Needs::Login).categories(Categories::CONNECTION),
    ],
};
