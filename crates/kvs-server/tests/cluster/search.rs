//! Full-text indexes are written and searched through any node, even when the index writer is killed.

use std::collections::BTreeSet;
use std::thread;

use redis::{Connection, FromRedisValue, Value, cmd};
use serde_json::json;

use crate::client::connect;
use crate::cluster::Cluster;
use crate::{retry, until_some, until_true};

/// Connects to every node except `dead`.
fn connect_all(cluster: &Cluster, dead: Option<usize>) -> Vec<Connection> {
    let resp_addrs = (0..).zip(cluster.resp_addrs()).filter(|(n, _)| Some(*n) != dead);
    resp_addrs.map(|(_, addr)| connect(addr, 0).unwrap()).collect()
}

/// Returns the number of matches that a node reports.
fn found(connection: &mut Connection, query: &str) -> Option<u64> {
    let reply = cmd("SEARCH.QUERY").arg("notes").arg(query).arg("LIMIT").arg(0).query(connection);
    let reply: Vec<Value> = reply.ok()?;
    u64::from_redis_value_ref(&reply[1]).ok()
}

#[test]
fn an_index_outlives_the_node_that_writes_it() {
    let mut cluster = Cluster::start(3, &[]);
    let mut create = cmd("SEARCH.CREATE");
    create.arg("notes").arg("TEXT").arg("text").arg("INTEGER").arg("number");
    let mut connection = connect_all(&cluster, None).swap_remove(0);
    retry("the index can't be created", || create.query::<String>(&mut connection));

    // Several clients per node, whose writes share the commits of one index writer.
    let put = |connection: &mut Connection, number: usize| {
        let note = json!({ "text": format!("note number{number}"), "number": number }).to_string();
        let put = cmd("SEARCH.PUT").arg("notes").arg(number).arg(note).to_owned();
        retry("a note can't be written", || put.query::<u64>(connection));
    };
    thread::scope(|scope| {
        for client in 0..12 {
            let mut connection = connect_all(&cluster, None).swap_remove(client % 3);
            scope.spawn(move || (0..3).for_each(|n| put(&mut connection, 3 * client + n)));
        }
    });
    for connection in &mut connect_all(&cluster, None) {
        until_true("not all notes are found", || found(connection, "note") == Some(36));
    }

    // Kill every node in sequence, which includes the index writer.
    let mut all = 36;
    for victim in 0..3 {
        cluster[victim].kill();
        for mut connection in connect_all(&cluster, Some(victim)) {
            all += 1;
            put(&mut connection, all);
            until_true(&format!("not all {all} notes are found"), || {
                found(&mut connection, "note") == Some(all as u64)
            });
        }
        cluster.start_node(victim);
    }
    let verified: Vec<Value> =
        cmd("SEARCH.VERIFY").arg("notes").query(&mut connect_all(&cluster, None)[1]).unwrap();
    assert_eq!(u64::from_redis_value_ref(&verified[1]).unwrap(), 42);
}

/// Searches the matches that `kvs demo` has loaded through each node.
pub(crate) fn assert_every_node_finds_the_matches(cluster: &Cluster) {
    let search = ["search", "matches", "salzburg AND home_score:[5 TO *]", "--limit", "20"];
    let answers: BTreeSet<String> = cluster.nodes().iter().map(|node| node.run(&search)).collect();
    assert_eq!(answers.len(), 1, "{answers:?}");
    assert!(answers.first().unwrap().starts_with("14 found\n"), "{answers:?}");
}

/// Waits until exactly the `expected` hashes match `query` on one node.
#[track_caller]
fn wait_for_hashes(connection: &mut Connection, query: &str, expected: &BTreeSet<String>) {
    let mut search = cmd("FT.SEARCH");
    search.arg("hashes").arg(query).arg("NOCONTENT").arg("LIMIT").arg(0).arg(1_000);
    let mut found = || -> Option<BTreeSet<String>> {
        let reply: Vec<Value> = search.query(connection).ok()?;
        reply.get(1..)?.iter().map(|it| String::from_redis_value_ref(it).ok()).collect()
    };
    until_true(&format!("{query} finds other hashes"), || found().as_ref() == Some(expected));
}

#[test]
fn every_node_finds_the_hashes_that_were_acknowledged() {
    let mut cluster = Cluster::start(3, &[]);
    let mut create = cmd("FT.CREATE");
    create.arg("hashes").arg("PREFIX").arg(1).arg("h:").arg("SCHEMA").arg("n").arg("NUMERIC");
    let mut connection = connect_all(&cluster, None).swap_remove(0);
    let created = |connection: &mut Connection| match create.query::<String>(connection) {
        Ok(_) => Some(()),
        Err(error) => error.to_string().contains("already exists").then_some(()),
    };
    until_some("the index can't be created", || created(&mut connection));

    // Kill each node in sequence, and write while it is down.
    let mut expected = BTreeSet::<String>::new();
    for victim in 0..3 {
        cluster[victim].kill();
        for (client, mut connection) in connect_all(&cluster, Some(victim)).into_iter().enumerate()
        {
            for n in 0..40 {
                let name = format!("h:{victim}-{client}-{n}");
                let set = cmd("HSET").arg(&name).arg("n").arg(n).to_owned();
                retry("a hash can't be written", || set.query::<u64>(&mut connection));
                expected.insert(name);
            }
        }
        for connection in &mut connect_all(&cluster, Some(victim)) {
            wait_for_hashes(connection, "*", &expected);
        }
        cluster.start_node(victim);
    }
    // Deleted hashes disappear from the index.
    let mut connection = connect_all(&cluster, None).swap_remove(1);
    for name in expected.extract_if(.., |name| name.ends_with('7')) {
        retry("a hash isn't removed", || cmd("DEL").arg(&name).query::<u64>(&mut connection));
    }
    for connection in &mut connect_all(&cluster, None) {
        wait_for_hashes(connection, "@n:[0 100]", &expected);
    }
}
