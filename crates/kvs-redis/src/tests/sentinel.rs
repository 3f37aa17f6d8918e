//! `SENTINEL` and its events.

use std::collections::BTreeMap;

use kvs::Database;
use kvs::cluster::{Owner, Quorum};

use super::nodes::start_nodes;
use super::*;
use crate::state::sentinel::Sentinel;

const JOBS: Database = Database::new(1).unwrap();

fn sentinel(kvs: &Kvs) -> Server {
    let mut server = entity_server(kvs.clone());
    server.discovery.sentinel = Some(Sentinel::new(None, &[("jobs".to_owned(), JOBS)]));
    server
}

async fn master_port(sentinel: &Listening) -> Option<u16> {
    let mut redis = resp2(sentinel.address()).await;
    let address: Option<(String, u16)> =
        query(&mut redis, "SENTINEL get-master-addr-by-name jobs").await;
    address.map(|(_, port)| port)
}

#[tokio::test]
async fn sentinel_is_off_by_default() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    assert!(raw.replies_to("SENTINEL MASTERS\r\n").await.contains("--redis-sentinel"));
    raw.assert_reply("PUBLISH +switch-master x\r\n", ":0\r\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_is_the_master_of_every_service_for_every_user() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let server = sentinel(&node);
    server.users.set_for_test("app", "reset on >pw -@all");
    let (listening, mut raw) = start_connected(server).await;
    let address = array(&["127.0.0.1", &listening.address().port().to_string()]);
    for (request, expected) in [
        ("PUBLISH +switch-master x", "-ERR the channel +switch-master is reserved"),
        ("AUTH app pw", "+OK"),
        ("SENTINEL get-master-addr-by-name mymaster", address.as_str()),
        ("SENTINEL get-master-addr-by-name db15", address.as_str()),
        ("SENTINEL get-master-addr-by-name db16", "*-1\r\n"),
        ("SENTINEL MASTER db16", "-ERR No such master with that name\r\n"),
        ("SENTINEL MASTERS", "*18\r\n*20\r\n$4\r\nname\r\n$3\r\ndb0\r\n"),
        ("SENTINEL REPLICAS jobs", "*0\r\n"),
        ("SENTINEL SENTINELS jobs", "*0\r\n"),
        ("SENTINEL CKQUORUM jobs", "+OK 1 usable"),
        ("SENTINEL MYID", "$40\r\n"),
        ("SENTINEL MASTER", "-ERR wrong number of arguments for 'sentinel|master'"),
        ("SENTINEL FAILOVER jobs", "-ERR SENTINEL FAILOVER is not supported"),
        ("SENTINEL what", "-ERR unknown subcommand"),
        ("ROLE", "*3\r\n$6\r\nmaster\r\n"),
        ("CLUSTER SLOTS", "-ERR This instance has cluster support disabled"),
        ("HELLO 3", "%"),
        ("SENTINEL MASTER jobs", "%10\r\n"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(reply.starts_with(expected), "{request}: {reply}");
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_master_is_the_owner_whenever_the_owner_is_a_sentinel() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let owns = |kvs: &Kvs| kvs.node().unwrap().owners().owner(&JOBS.qualify(b"")) == Owner::Here;
    eventually(async || nodes.iter().filter(|kvs| owns(kvs)).count() == 1).await;
    nodes.sort_by_cached_key(owns);

    // The owner doesn't answer as a sentinel.
    let others = [start(sentinel(&nodes[0])).await, start(sentinel(&nodes[1])).await];
    eventually(async || {
        let port = master_port(&others[0]).await;
        port.is_some() && port == master_port(&others[1]).await
    })
    .await;

    let last = start(sentinel(&nodes[2])).await;
    let ports = [&others[0], &others[1], &last].map(|it| it.address().port());
    for server in [&others[0], &others[1], &last] {
        eventually(async || {
            let owner = nodes.iter().position(owns).map(|n| ports[n]);
            owner.is_some() && master_port(server).await == owner
        })
        .await;
    }

    // A server that has just stopped is never offered as healthy.
    let mut redis = resp3(others[0].address()).await;
    last.stop().await;
    let mut servers: Vec<BTreeMap<String, String>> =
        query(&mut redis, "SENTINEL REPLICAS jobs").await;
    servers.push(query(&mut redis, "SENTINEL MASTER jobs").await);
    for server in servers.iter().filter(|it| it["port"].parse() == Ok(ports[2])) {
        assert!(server["flags"].contains("disconnected"), "{server:?}");
    }
    eventually(async || master_port(&others[0]).await.is_some_and(|port| port != ports[2])).await;
    for node in &nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sentinel_port_says_so_and_has_no_keys() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_nodes::<2>(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let mut ports = [start(sentinel(&nodes[0])).await, start(sentinel(&nodes[1])).await];
    let addresses =
        ports.each_mut().map(|it| it.open_sentinel_port("127.0.0.1:0".parse().unwrap()).unwrap());
    let mut raw = Raw::connect_to(addresses[0]).await;
    let mut ask = async |request: &str, end: &str| {
        raw.send(format!("{request}\r\nPING\r\n")).await;
        let mut lines = Vec::new();
        while lines.last().is_none_or(|it| it != "+PONG") {
            lines.push(raw.line().await);
        }
        lines.join(" ").contains(end)
    };
    assert!(ask("INFO server", "redis_mode:sentinel").await);
    assert!(ask("ROLE", "*2 $8 sentinel").await);
    assert!(ask("GET k", "unknown command").await);
    let other = addresses[1].port().to_string();
    eventually(async || ask("SENTINEL SENTINELS jobs", &other).await).await;
    assert!(
        Raw::connect(&ports[0]).await.run("INFO server").await.contains("redis_mode:standalone")
    );
}
