//! `CLUSTER` and `ASKING`, which describe the [topology](crate::state::Topology) to Redis Cluster clients.

use crc::{CRC_16_XMODEM, Crc};
use kvs::cluster::group;

use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs};
use crate::state::ClusterNode;
use crate::wire::{CommandResult, ErrorReply, Reply, is, shown};

const SLOTS: u16 = 16_384;
const LAST_SLOT: u16 = SLOTS - 1;
/// The ring is one shard, whose id outlasts any change of the members.
const SHARD_ID: &str = "0000000000000000000000000000000000000001";
const CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_XMODEM);

/// The subcommands, with their numbers of arguments.
const SUBCOMMANDS: [(&str, usize); 10] = [
    ("HELP", 0),
    ("INFO", 0),
    ("KEYSLOT", 1),
    ("MYID", 0),
    ("MYSHARDID", 0),
    ("NODES", 0),
    ("REPLICAS", 1),
    ("SHARDS", 0),
    ("SLAVES", 1),
    ("SLOTS", 0),
];

fn disabled() -> ErrorReply {
    ErrorReply::new("ERR This instance has cluster support disabled")
}

/// `CLUSTER INFO|KEYSLOT|MYID|MYSHARDID|NODES|REPLICAS|SHARDS|SLOTS …`
fn cluster(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let [_, sub, arguments @ ..] = request else { return Err(ErrorReply::arity("cluster")) };
    let known = SUBCOMMANDS.into_iter().find(|(name, _)| is(sub, name));
    let (name, count) = known.ok_or_else(|| ErrorReply::subcommand("CLUSTER", sub))?;
    if arguments.len() != count {
        return Err(ErrorReply::arity(&format!("cluster|{name}")));
    }
    let nodes = client.server.cluster_nodes(client.info.local_address.ip()).ok_or_else(disabled)?;
    let reply = &mut client.reply;
    match (name, arguments) {
        ("INFO", _) => reply.verbatim(&info(&nodes, client.server.discovery.outage.is_down())),
        ("KEYSLOT", [key]) => reply.count(slot(key).into()),
        ("MYID", _) => reply.bulk_or_null(nodes.iter().find(|it| it.is_myself).map(|it| &it.id)),
        ("MYSHARDID", _) => reply.bulk(SHARD_ID),
        ("NODES", _) => reply.verbatim(&lines(&nodes).map(|line| line + "\n").collect::<String>()),
        ("REPLICAS" | "SLAVES", [id]) => write_replicas(&nodes, id, reply)?,
        ("SHARDS", _) => write_shards(&nodes, reply),
        ("SLOTS", _) => write_slots(&nodes, reply),
        _ => client.server.commands.help("CLUSTER", reply),
    }
    Ok(())
}

fn slot(key: &[u8]) -> u16 {
    CRC.checksum(group(key).unwrap_or(key)) % SLOTS
}

fn info(nodes: &[ClusterNode], is_down: bool) -> String {
    let (state, ok, failed) = if is_down { ("fail", 0, SLOTS) } else { ("ok", SLOTS, 0) };
    format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{ok}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:{failed}\r\ncluster_known_nodes:{}\r\ncluster_size:1\r\ncluster_current_epoch:1\r\n\
         cluster_my_epoch:1\r\ncluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n\
         total_cluster_links_buffer_limit_exceeded:0\r\n",
        nodes.len()
    )
}

/// Iterates over the lines of `CLUSTER NODES`. There is no cluster bus, so its port is 0.
fn lines(nodes: &[ClusterNode]) -> impl Iterator<Item = String> {
    let primary = nodes.first().map_or("", |node| node.id.as_str());
    nodes.iter().map(move |ClusterNode { id, host, port, is_online, is_myself, .. }| {
        let myself = if *is_myself { "myself," } else { "" };
        let state = match (id == primary, is_online) {
            (true, true) => format!("master - 0 0 1 connected 0-{LAST_SLOT}"),
            (true, false) => format!("master,fail - 0 0 1 disconnected 0-{LAST_SLOT}"),
            (false, true) => format!("slave {primary} 0 0 1 connected"),
            (false, false) => format!("slave,fail {primary} 0 0 1 disconnected"),
        };
        format!("{id} {host}:{port}@0 {myself}{state}")
    })
}

fn write_replicas(nodes: &[ClusterNode], id: &[u8], reply: &mut Reply) -> CommandResult {
    match nodes.iter().position(|node| node.id.as_bytes() == id) {
        None => Err(ErrorReply::new(format!("ERR Unknown node {}", shown(id)))),
        Some(1..) => Err(ErrorReply::new("ERR The specified node is not a master")),
        Some(0) => {
            reply.array(nodes.len() - 1);
            lines(nodes).skip(1).for_each(|line| reply.bulk(line));
            Ok(())
        }
    }
}

fn write_slots(nodes: &[ClusterNode], reply: &mut Reply) {
    // A range of slots always has a primary, even a failed one.
    let online = nodes.iter().take(1).chain(nodes.iter().skip(1).filter(|node| node.is_online));
    reply.array(1);
    reply.array(2 + online.clone().count());
    reply.count(0);
    reply.count(LAST_SLOT.into());
    for node in online {
        reply.array(4);
        reply.bulk(&node.host);
        reply.count(node.port.into());
        reply.bulk(&node.id);
        reply.map(0);
    }
}

fn write_shards(nodes: &[ClusterNode], reply: &mut Reply) {
    reply.array(1);
    reply.map(2);
    reply.bulk("slots");
    reply.array(2);
    reply.count(0);
    reply.count(LAST_SLOT.into());
    reply.bulk("nodes");
    reply.array(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        let role = if index == 0 { "master" } else { "replica" };
        reply.map(7);
        ["id", node.id.as_str(), "port"].into_iter().for_each(|text| reply.bulk(text));
        reply.count(node.port.into());
        let host = node.host.as_str();
        for text in ["ip", host, "endpoint", host, "role", role, "replication-offset"] {
            reply.bulk(text);
        }
        // Clients don't read from a replica whose offset is 0.
        reply.count(1);
        reply.bulk("health");
        reply.bulk(if node.is_online { "online" } else { "fail" });
    }
}

/// `ASKING`. No slot ever migrates, so it has no effect.
fn asking(client: &mut Client, _: &[Vec<u8>]) -> CommandResult {
    client.server.discovery.topology.as_ref().ok_or_else(disabled)?;
    client.reply.simple("OK");
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "cluster",
    commands: &[
        Command::new("ASKING", 1, "", "Has no effect, because no command is redirected.",
            &[Fast, ConnectionState], &[], Handler::Sync(asking)).needs(Needs::Login),
        Command::new("CLUSTER", -2, "INFO|KEYSLOT key|MYID|MYSHARDID|NODES|REPLICAS id|SHARDS|SLOTS",
            "Describes the ring to Redis Cluster clients.",
            &[Stale, ReturnsText], &[], Handler::Sync(cluster)).needs(Needs::Login),
    ],
};
