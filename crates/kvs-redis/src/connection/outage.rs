//! Sends clients to other nodes when this one has left the ring or is cut off from it.
//!
//! Such a node hears of no messages and no writes, so its subscribers and blocked clients would wait forever. It
//! disconnects them. Cluster clients also get `CLUSTERDOWN`, which makes them reload the
//! [topology](crate::state::Topology). Sentinel clients get `READONLY` and lose their connection, as on a demoted Redis
//! master, which makes them ask the sentinels again.

use std::sync::Arc;
use std::time::Duration;

use kvs::cluster::Unready;
use kvs::env::Background;
use kvs_frontend::port::RedisStrings;
use tokio::time::sleep;

use crate::call::{Client, Command, Flag, Server};
use crate::wire::ErrorReply;

/// The pause between two checks.
const PERIOD: Duration = Duration::from_millis(500);
/// A node is cut off after this many checks in a row without a quorum. One that has just started needs time to find its
/// peers.
const CUT_OFF_CHECKS: u64 = 6;
/// While a node is cut off, every so many checks disconnect the clients that have come back to it.
const EVICTION_CHECKS: u64 = 60;

const LEFT: &str = "UNAVAILABLE not applied: this node has left the cluster; use another node";
const CUT_OFF: &str =
    "UNAVAILABLE not applied: this node is cut off from most of its cluster; use another node";
const CLUSTER_DOWN: &str = "CLUSTERDOWN The cluster is down: this node is cut off from it, or has left it; nothing was changed";
const DEMOTED: &str = "READONLY this node is cut off from its cluster, or has left it; nothing was changed; ask a sentinel for the master";

/// Checks the node until the handle is dropped. Does nothing without a cluster.
pub(super) fn watch(server: Arc<Server>) -> Background {
    Background::run(async move {
        let Some(node) = server.kvs.node() else { return };
        let mut failed_checks = 0;
        loop {
            sleep(PERIOD).await;
            let problem = node.can_serve().await.err();
            let has_left = matches!(problem, Some(Unready::Left));
            let lacks_quorum = matches!(problem, Some(Unready::Minority { .. }))
                // A weak quorum helps only the keys that are stored as records.
                || (server.strings == RedisStrings::Entity && !node.reaches_entities().await);
            failed_checks = if lacks_quorum { failed_checks + 1 } else { 0 };
            server.discovery.outage.set(has_left, failed_checks >= CUT_OFF_CHECKS);
            if has_left || failed_checks % EVICTION_CHECKS == CUT_OFF_CHECKS {
                evict_waiting_clients(&server, has_left);
            }
        }
    })
}

fn evict_waiting_clients(server: &Server, has_left: bool) {
    server.messaging.pubsub.disconnect_subscribers();
    for client in server.clients().values() {
        let activity = client.activity();
        if let Some(blocking) = activity.blocking.upgrade() {
            blocking.interrupt(if has_left { LEFT } else { CUT_OFF });
        }
        // On a node that is only cut off, an operator may be watching the commands.
        if has_left && activity.is_monitor {
            client.kill();
        }
    }
}

/// Rejects a command that the client must send to another node.
pub(super) fn check(client: &mut Client, command: &Command) -> Result<(), ErrorReply> {
    if !client.server.discovery.outage.is_down() {
        return Ok(());
    }
    let needs_cluster = (command.accesses_data() || command.has(Flag::PubSub))
        // After `READONLY`, the local replica serves reads.
        && !(client.session.is_some() && command.has(Flag::ReadOnly))
        && !command.has(Flag::TypedClient);
    let (is_cluster, is_sentinel) =
        (client.server.discovery.topology.is_some(), client.server.discovery.sentinel.is_some());
    if needs_cluster && (is_cluster || is_sentinel) {
        client.closing |= is_sentinel;
        return Err(ErrorReply::new(if is_cluster { CLUSTER_DOWN } else { DEMOTED }));
    }
    let needs_events =
        command.is_blocking() || command.has(Flag::PubSub) || command.name == "MONITOR";
    if needs_events && client.server.discovery.outage.has_left() {
        client.closing = true;
        return Err(ErrorReply::new(LEFT));
    }
    Ok(())
}
