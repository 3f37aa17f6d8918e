//! Full-text indexes are written and searched through any node, even when the index writer is killed.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;

use redis::{Client as Redis, Connection, FromRedisValue, Value, cmd};
use serde_json::json;

use crate::cluster::{Cluster, done};
use crate::until;

/// Connects to every node except `dead`.
fn doors(cluster: &Cluster, dead: Option<usize>) -> Vec<Connection> {
    let doors = (0..).zip(cluster.doors()).filter(|(n, _)| Some(*n) != dead);
    let open = |door| Redis::open(format!("redis://{door}")).unwrap().get_connection().unwrap();
    doors.map(|(_, door)| open(door)).collect()
}

/// Returns the number of matches that a node reports.
fn found(door: &mut Connection, query: &str) -> Option<u64> {
    let answer = cmd("SEARCH.QUERY").arg("notes").arg(query).arg("LIMIT").arg(0).query(door);
    let answer: Vec<Value> = answer.ok()?;
    u64::from_redis_value_ref(&answer[1]).ok()
}

#[test]
fn an_index_outlives_the_node_that_writes_it() {
    let mut cluster = Cluster::start(3, &[]);
    let mut create = cmd("SEARCH.CREATE");
    create.arg("notes").arg("TEXT").arg("text").arg("INTEGER").arg("number");
    let mut door = doors(&cluster, None).swap_remove(0);
    until(|| "no index is made".to_owned(), || create.query::<String>(&mut door).ok());

    // Several clients per node, whose writes share the commits of one index writer.
    let put = |door: &mut Connection, number: usize| -> Option<()> {
        let note = json!({ "text": format!("note number{number}"), "number": number }).to_string();
        let key = number.to_string();
        cmd("SEARCH.PUT").arg("notes").arg(key).arg(note).query::<u64>(door).ok().map(drop)
    };
    let clients = (0..12).map(|client| {
        let mut door = doors(&cluster, None).swap_remove(client % 3);
        thread::spawn(move || {
            for n in 0..3 {
                until(|| "a note isn't taken".to_owned(), || put(&mut door, 3 * client + n));
            }
        })
    });
    clients.collect::<Vec<_>>().into_iter().for_each(|client| client.join().unwrap());
    for door in &mut doors(&cluster, None) {
        until(
            || "not all notes are found".to_owned(),
            || (found(door, "note") == Some(36)).then_some(()),
        );
    }

    // Kill every node in sequence, which includes the index writer.
    let mut all = 36;
    for dying in 0..3 {
        cluster[dying].kill();
        for mut door in doors(&cluster, Some(dying)) {
            all += 1;
            until(|| "no note is taken after a death".to_owned(), || put(&mut door, all));
            until(
                || format!("not all {all} notes are found"),
                || (found(&mut door, "note") == Some(all as u64)).then_some(()),
            );
        }
        cluster[dying].start();
        cluster.wait_for_all();
    }
    let verified: Vec<Value> =
        cmd("SEARCH.VERIFY").arg("notes").query(&mut doors(&cluster, None)[1]).unwrap();
    assert_eq!(u64::from_redis_value_ref(&verified[1]).unwrap(), 42);
}

#[test]
fn every_node_finds_the_matches_of_the_demo() {
    let cluster = Cluster::start(3, &[]);
    done(cluster.command_line(&["demo", "--json"]).output().unwrap());
    let answers: BTreeSet<String> = cluster
        .doors()
        .iter()
        .map(|door| {
            let mut search = Command::new(env!("CARGO_BIN_EXE_kvs"));
            search.args(["search", "matches", "salzburg AND home_score:[5 TO *]", "--limit", "20"]);
            done(search.args(["--connect", &door.to_string()]).output().unwrap())
        })
        .collect();
    assert_eq!(answers.len(), 1, "{answers:?}");
    assert!(answers.first().unwrap().starts_with("14 found\n"), "{answers:?}");
}

/// Returns the keys of the hashes that match `query` on one node.
fn hashes(door: &mut Connection, query: &str) -> Option<BTreeSet<String>> {
    let mut search = cmd("FT.SEARCH");
    search.arg("hashes").arg(query).arg("NOCONTENT").arg("LIMIT").arg(0).arg(1_000);
    let answer: Vec<Value> = search.query(door).ok()?;
    answer.get(1..)?.iter().map(|it| String::from_redis_value_ref(it).ok()).collect()
}

#[test]
fn every_node_finds_the_hashes_that_were_acknowledged() {
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let mut create = cmd("FT.CREATE");
    create.arg("hashes").arg("PREFIX").arg(1).arg("h:").arg("SCHEMA").arg("n").arg("NUMERIC");
    let mut door = doors(&cluster, None).swap_remove(0);
    let created = |door: &mut Connection| match create.query::<String>(door) {
        Ok(_) => Some(()),
        Err(error) => error.to_string().contains("already exists").then_some(()),
    };
    until(|| "no index is made".to_owned(), || created(&mut door));

    // Kill each node in sequence, and write while it is down.
    let mut expected = BTreeSet::new();
    for dying in 0..3 {
        cluster[dying].kill();
        for (client, mut door) in doors(&cluster, Some(dying)).into_iter().enumerate() {
            for n in 0..40 {
                let name = format!("h:{dying}-{client}-{n}");
                let set = |door: &mut Connection| {
                    cmd("HSET").arg(&name).arg("n").arg(n).query::<u64>(door).ok()
                };
                until(|| "a hash isn't taken".to_owned(), || set(&mut door));
                expected.insert(name);
            }
        }
        for door in &mut doors(&cluster, Some(dying)) {
            until(
                || format!("not all {} hashes are found", expected.len()),
                || (hashes(door, "*")? == expected).then_some(()),
            );
        }
        cluster[dying].start();
        cluster.wait_for_all();
    }
    // Deleted hashes disappear from the index.
    let mut door = doors(&cluster, None).swap_remove(1);
    expected.retain(|name| {
        let is_removed = name.ends_with('7');
        if is_removed {
            let removed = || cmd("DEL").arg(name).query::<u64>(&mut door).ok();
            until(|| "a hash isn't removed".to_owned(), removed);
        }
        !is_removed
    });
    for door in &mut doors(&cluster, None) {
        until(
            || "hashes are found that are gone".to_owned(),
            || (hashes(door, "@n:[0 100]")? == expected).then_some(()),
        );
    }
}
