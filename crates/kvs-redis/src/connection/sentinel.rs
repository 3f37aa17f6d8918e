//! Keeps the [masters](crate::state::sentinel) of a sentinel up to date, and publishes their changes.
//!
//! Every sentinel notices a change separately, so each publishes only to its own subscribers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use kvs::entities::Bytes;
use kvs::env::Background;
use tokio::time::sleep;

use crate::call::Server;
use crate::state::Topology;
use crate::state::pubsub::{Kind, Message};
use crate::state::sentinel::{Change, Event, SWITCH_MASTER};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::sentinel";

/// Announces this server, which listens at `bound`, and polls until the handle is dropped. Does nothing without
/// `--redis-sentinel`.
pub(super) async fn start(server: Arc<Server>, bound: SocketAddr) -> Option<Background> {
    server.discovery.sentinel.as_ref()?.topology.announce(
        server.kvs.node()?,
        bound,
        server.stop.subscribe(),
    );
    // A node that is not a sentinel lets its clients publish there, and forwards their messages.
    server.messaging.pubsub.broker.reserved_channel.get_or_init(|| Bytes(SWITCH_MASTER.into()));
    poll(&server).await;
    Some(Background::run(async move {
        loop {
            sleep(Topology::PERIOD).await;
            poll(&server).await;
        }
    }))
}

async fn poll(server: &Server) {
    let (Some(sentinel), Some(node)) = (&server.discovery.sentinel, server.kvs.node()) else {
        return;
    };
    let is_down = server.discovery.outage.is_down() || *server.stop.borrow();
    let events = sentinel.poll(node, server.database_0(), is_down).await;
    if !events.is_empty() {
        let local_ip = address_for_subscribers(server);
        events.iter().for_each(|event| publish(server, event, local_ip));
    }
}

/// Returns the address at which subscribers reach this machine. A local subscriber can also use that of a remote one.
fn address_for_subscribers(server: &Server) -> IpAddr {
    let clients = server.clients();
    let subscribers = clients.values().filter(|client| client.activity().is_subscriber());
    let addresses = subscribers.map(|client| client.local_address.ip().to_canonical());
    addresses.min_by_key(IpAddr::is_loopback).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

fn publish(server: &Server, event: &Event, local_ip: IpAddr) {
    let send = |channel: &str, payload: String| {
        let (channel, payload) = (Bytes(channel.into()), Bytes(payload.into_bytes()));
        server.messaging.pubsub.publish_locally(&Message { kind: Kind::Channel, channel, payload });
    };
    let (service, host, port) = (&event.service, event.server.host(local_ip), event.server.port);
    let master = format!("{} {}", event.master.host(local_ip), event.master.port);
    let channel = match event.change {
        Change::MasterReplaced => {
            tracing::info!(target: TARGET, %service, %master, "a Sentinel service has a new master");
            send(SWITCH_MASTER, format!("{service} {host} {port} {master}"));
            // The former master is now a replica. node-redis follows this event instead.
            "+slave"
        }
        Change::ReplicaDown => "+sdown",
        Change::ReplicaUp => "-sdown",
    };
    send(channel, format!("slave {host}:{port} {host} {port} @ {service} {master}"));
}
