//! `SENTINEL`, which describes the [services](crate::state::sentinel) to Sentinel clients.
//!
//! A node that knows no live master must make its client try the next sentinel. Libraries do that after a null address, a
//! service that `MASTERS` omits, or an error from `MASTER`. Some give up after an error in place of the address, and some keep
//! asking a sentinel that only flags its master as down.

use std::net::IpAddr;

use futures_util::future::join_all;
use kvs::cluster::Node;

use crate::call::Flag::*;
use crate::call::{Client, Command, Group, Handler, Needs, ReplyFuture, Server};
use crate::state::ClusterNode;
use crate::state::sentinel::Sentinel;
use crate::wire::{CommandResult, ErrorReply, Reply, Request, shown};

const SUBCOMMANDS: &[&str] = &[
    "CKQUORUM",
    "GET-MASTER-ADDR-BY-NAME",
    "MASTER",
    "MASTERS",
    "MYID",
    "REPLICAS",
    "SENTINELS",
    "SLAVES",
];

/// The description of a master, a replica or a sentinel.
type Fields = Vec<(&'static str, String)>;

/// `SENTINEL subcommand [service]`
fn sentinel(client: &mut Client, request: Request) -> ReplyFuture {
    let (mut call, local_ip) = (client.call(), client.info.local_address.ip());
    Box::pin(async move {
        let result = execute(&call.server, local_ip, &request, &mut call.reply).await;
        call.reply.conclude(result)
    })
}

async fn execute(
    server: &Server,
    local_ip: IpAddr,
    request: &[Vec<u8>],
    reply: &mut Reply,
) -> CommandResult {
    let [_, sub, arguments @ ..] = request else { return Err(ErrorReply::arity("sentinel")) };
    let (Some(sentinel), Some(node)) = (&server.discovery.sentinel, server.kvs.node()) else {
        return Err(ErrorReply::new(
            "ERR this node is not a sentinel; start it with --redis-sentinel",
        ));
    };
    let servers = sentinel.topology.nodes(node.id(), &server.discovery.outage, local_ip);
    let ring = Ring { sentinel, node, servers, is_down: server.discovery.outage.is_down() };
    let subcommand = shown(sub).to_ascii_uppercase();
    match (subcommand.as_str(), arguments) {
        ("CKQUORUM", [name]) => {
            ring.service(name)?;
            let online = ring.servers.iter().filter(|it| it.is_online).count();
            reply.simple(&format!("OK {online} usable Sentinels"));
        }
        ("GET-MASTER-ADDR-BY-NAME", [name]) => match ring.service(name) {
            Ok((_, master)) => reply.strings([master.host.clone(), master.port.to_string()]),
            Err(_) => reply.null_array(),
        },
        ("HELP", []) => server.commands.help("SENTINEL", reply),
        ("MASTER", [name]) => {
            let (name, master) = ring.service(name)?;
            let is_connected = ring.is_connected(master).await;
            write_map(&ring.master(name, master, is_connected), reply);
        }
        ("MASTERS", []) => {
            let services =
                sentinel.services.keys().filter_map(|it| ring.service(it.as_bytes()).ok());
            let masters = services.map(|(name, master)| ring.master(name, master, true));
            write_maps(&Vec::from_iter(masters), reply);
        }
        ("MYID", []) => {
            reply.bulk_or_null(ring.servers.iter().find(|it| it.is_myself).map(|it| &it.id))
        }
        ("REPLICAS" | "SLAVES", [name]) => {
            let (_, master) = ring.service(name)?;
            let mut replicas = Vec::new();
            for replica in ring.servers.iter().filter(|it| it.node != master.node) {
                replicas.push(ring.replica(replica, master));
            }
            write_maps(&join_all(replicas).await, reply);
        }
        ("SENTINELS", [name]) => {
            ring.service(name)?;
            let others = ring.servers.iter().filter(|it| !it.is_myself);
            let others = others.map(|it| describe(&it.id, "sentinel", it, true));
            write_maps(&Vec::from_iter(others), reply);
        }
        ("CONFIG" | "FAILOVER" | "FLUSHCONFIG" | "MONITOR" | "REMOVE" | "RESET" | "SET", _) => {
            return Err(ErrorReply::new(format!(
                "ERR SENTINEL {subcommand} is not supported: the ring chooses the masters, and \
                 --redis-sentinel-service names the services; nothing was changed"
            )));
        }
        _ => return Err(ErrorReply::misused("SENTINEL", SUBCOMMANDS, request)),
    }
    Ok(())
}

/// The ring, as one request sees it.
struct Ring<'a> {
    sentinel: &'a Sentinel,
    node: &'a Node,
    servers: Vec<ClusterNode>,
    is_down: bool,
}

impl Ring<'_> {
    /// Returns a service's name and its live master.
    fn service(&self, name: &[u8]) -> Result<(&str, &ClusterNode), ErrorReply> {
        let name = self.sentinel.services.keys().find(|it| it.as_bytes() == name);
        let name = name.ok_or_else(|| ErrorReply::new("ERR No such master with that name"))?;
        let id = self.sentinel.master(name).filter(|_| !self.is_down);
        match self.servers.iter().find(|it| Some(it.node) == id && it.is_online) {
            Some(master) => Ok((name.as_str(), master)),
            None => Err(ErrorReply::new(
                "NOQUORUM this node is cut off from most of its cluster, or has left it; ask another sentinel",
            )),
        }
    }

    /// Checks a server now, because the latest poll may predate its death. node-redis asks as soon as it loses its connection,
    /// and then keeps dialing the address that it gets.
    async fn is_connected(&self, server: &ClusterNode) -> bool {
        server.is_online && self.sentinel.topology.responds(self.node, server.node).await
    }

    fn master(&self, name: &str, master: &ClusterNode, is_connected: bool) -> Fields {
        let others = self.servers.len().saturating_sub(1);
        let members = self.node.layout().map_or(1, |layout| layout.members().len());
        let mut fields = describe(name, "master", master, is_connected);
        fields.extend([
            ("role-reported", "master".to_owned()),
            ("config-epoch", "0".to_owned()),
            ("num-slaves", others.to_string()),
            ("num-other-sentinels", others.to_string()),
            ("quorum", (members / 2 + 1).to_string()),
        ]);
        fields
    }

    async fn replica(&self, replica: &ClusterNode, master: &ClusterNode) -> Fields {
        let is_connected = self.is_connected(replica).await;
        let name = format!("{}:{}", replica.host, replica.port);
        let mut fields = describe(&name, "slave", replica, is_connected);
        fields.extend([
            ("role-reported", "slave".to_owned()),
            ("master-link-status", if is_connected { "ok" } else { "err" }.to_owned()),
            ("master-host", master.host.clone()),
            ("master-port", master.port.to_string()),
            ("slave-priority", "100".to_owned()),
        ]);
        fields
    }
}

/// Returns the fields that all roles have.
fn describe(name: &str, role: &str, server: &ClusterNode, is_connected: bool) -> Fields {
    let flags = match (server.is_online, is_connected) {
        (true, true) => role.to_owned(),
        (true, false) => format!("{role},disconnected"),
        (false, _) => format!("s_down,{role},disconnected"),
    };
    vec![
        ("name", name.to_owned()),
        ("ip", server.host.clone()),
        ("port", if role == "sentinel" { server.sentinel_port } else { server.port }.to_string()),
        ("runid", server.id.clone()),
        ("flags", flags),
    ]
}

fn write_map(fields: &[(&str, String)], reply: &mut Reply) {
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk(name);
        reply.bulk(value);
    }
}

fn write_maps(maps: &[Fields], reply: &mut Reply) {
    reply.array(maps.len());
    maps.iter().for_each(|fields| write_map(fields, reply));
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "sentinel",
    commands: &[
        Command::new("SENTINEL", -2,
            "CKQUORUM service|GET-MASTER-ADDR-BY-NAME service|MASTER service|MASTERS|MYID|REPLICAS service|SENTINELS service|SLAVES service",
            "Tells Sentinel clients which node owns a database.",
            &[NoScript, Loading, Stale, NotQueued, InSentinel], &[], Handler::AsyncWithClient(sentinel)).needs(Needs::Login),
    ],
};
