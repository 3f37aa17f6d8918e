//! Commands run against a server with `--connect`.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;

use kvs_testkit::Process;
use kvs_testkit::blocking::until_true;
use serde_json::{Value, json};

use crate::demo::record;
use crate::serve::Node;
use crate::store::{Store, ended};
use crate::support::node::own_address;

/// Returns a loopback address with no listener.
fn unused_address() -> String {
    TcpListener::bind(own_address()).unwrap().local_addr().unwrap().to_string()
}

#[test]
fn records_on_a_server() {
    let (store, _node) = Node::with_client();
    store.kvs("get k").failed(3, r#"kvs: there is no record "k""#);
    store.kvs("delete k").failed(3, r#"kvs: there is no record "k""#);
    for value in ["hello", "", "two\nlines\n", "7 ⚽", "-5"] {
        store.run(["put", "k", value]).prints("");
        store.kvs("get k").prints(&format!("{value}\n"));
        assert_eq!(store.kvs("get k --json").done().json(), [json!({ "value": value })]);
    }
    assert_eq!(store.kvs("delete k --json").done().json(), [json!({ "deleted": "k" })]);
    store.kvs("get k").failed(3, "there is no record");
    store.run(["get", &"k".repeat(1_025)]).failed(1, "the limit is 1024");
    store.run(["get", ""]).failed(1, "the limit is 1");
}

#[test]
fn a_server_compacts_its_store() {
    let (store, _node) = Node::with_client();
    store.kvs("put k hello").done();
    store.kvs("compact").done();
    assert_eq!(store.kvs("compact --json").done().json(), [json!({ "compacted": true })]);
    store.kvs("get k").prints("hello\n");
}

#[test]
fn files_on_a_server() {
    let (store, _node) = Node::with_client();
    let replay = store.write("replay", "a replay\n");
    store.run(["file", "put", "match/7", "replay", &replay]).done();
    store.run(["file", "append", "match/7", "replay", &replay]).done();
    store.kvs("file ls match/7").prints("18\treplay\n");
    store.kvs("file get match/7 replay").prints("a replay\na replay\n");
    store.kvs("file rm match/7 replay").done();
    store.kvs("file get match/7 replay").failed(3, "replay");
}

#[test]
fn typed_and_raw_records_on_a_server() {
    let (store, node) = Node::with_client();
    store.kvs("put plain three --raw").done();
    assert_eq!(node.redis("RING.GET plain"), "$5\r\nthree\r\n+OK\r\n");
    assert_eq!(node.redis("RING.PUT other four"), "+OK\r\n+OK\r\n");
    // Redis strings are separate from records.
    assert_eq!(node.redis("GET plain"), "$-1\r\n+OK\r\n");
    store.kvs("get other").failed(1, "holds a value of another type, not a string");
    store.kvs("get other --raw").prints("four");
}

#[test]
fn entities_on_a_server() {
    let (store, node) = Node::with_client();
    for (command, expected) in [
        ("feed add goals Saka", "1\n"),
        ("feed add goals Rice", "2\n"),
        ("feed all goals", "2\tRice\n1\tSaka\n"),
        ("feed head goals --json", "{\"eid\":2,\"value\":\"Rice\"}\n"),
        ("feed remove goals 1", ""),
        ("feed cleanup goals", "1\n"),
        ("feed len goals", "1\n"),
        ("sorted insert teams b", ""),
        ("sorted insert teams a", ""),
        ("sorted flatten teams", "a\nb\n"),
        ("leaderboard set cup ann 3", ""),
        ("leaderboard add cup bob 4", "4\n"),
        ("leaderboard rank cup ann", "2\n"),
        ("leaderboard around cup ann -n 1", "1  bob  4\n2  ann  3\n"),
    ] {
        assert_eq!(store.kvs(command).done().text(), expected, "{command}");
    }
    assert_eq!(node.redis("FEED.GET goals 2"), "$4\r\nRice\r\n+OK\r\n");
    let listed = store.kvs("ls").done();
    let listed: BTreeSet<_> = listed.text().lines().map(str::to_owned).collect();
    let expected = ["feed\tgoals", "leaderboard\tcup", "sorted\tteams"];
    assert_eq!(listed, expected.map(str::to_owned).into());
    assert_eq!(
        store.kvs("ls go --json").done().json(),
        [json!({ "name": "goals", "type": "feed" })]
    );
    store.kvs("feed get goals 9").failed(3, "feed \"goals\" has no entry 9");
    store.kvs("feed len cup").failed(1, "leaderboard");
    store.kvs("leaderboard set cup ann inf").failed(1, "finite");
}

#[test]
fn node_and_embedded_directories_are_not_confused() {
    let store = Store::new();
    Node::start(&store, &[]).stop("-TERM");
    store.kvs("get k").failed(1, "node");

    let store = Store::new();
    store.kvs("put k v").done();
    let any = "127.0.0.1:0";
    let failed = store.run(["serve", "--rpc-addr", any, "--http-addr", any]);
    assert!(failed.code == 1 && failed.err.contains("embedded"), "{failed:?}");
    store.kvs("get k").prints("v\n");
}

#[test]
fn the_password_file_authenticates() {
    let store = Store::new();
    let right = store.write("right", "pass word\n");
    store.write("wrong", "password\n");
    let node = Node::start(&store, &["--password-file", &right]);
    let store = node.client(&store);
    for command in ["put k v", "get k", "load", "ring status", "feed add f v", "demo"] {
        store.kvs(command).failed(1, "--password-file");
        store.kvs(&format!("{command} --password-file wrong")).failed(1, "--password-file");
    }
    store.run(["put", "k", "v", "--password-file", &right]).done();
    let mut from_env = store.command(["get", "k"]);
    assert_eq!(from_env.env("KVS_PASSWORD_FILE", &right).output().unwrap().stdout, b"v\n");
}

#[test]
fn an_unreachable_server_is_named() {
    let store = Store::new();
    let unreachable = unused_address();
    for command in ["get k", "put k v", "load", "ring status", "leaderboard top l", "demo"] {
        let problem = format!("kvs: {unreachable} can't be reached");
        store.with(&["--connect", &unreachable]).kvs(command).failed(1, &problem);
    }
    let failed = store.run(["put", "k", "v", "--json", "--connect", &unreachable]);
    let error: Value = serde_json::from_str(&failed.err).unwrap();
    assert_eq!((&error["retryable"], &error["applied"]), (&json!(true), &json!("no")));

    let node = Node::start(&store, &[]);
    let both = ["--connect", &unreachable, "--connect", &node.resp];
    store.run([&["put", "k", "v"][..], &both].concat()).done();
    store.run([&["get", "k"][..], &both].concat()).prints("v\n");
    let both = format!("{unreachable}, {}", node.resp);
    store.run(["get", "k", "--connect", &both]).prints("v\n");

    let advice = "doesn't speak the Redis protocol, or requires TLS: use the port of --resp-addr";
    for command in ["get k", "put k v", "feed len f"] {
        for port in [&node.http, &node.rpc] {
            store.with(&["--connect", port]).kvs(command).failed(1, advice);
        }
    }
}

#[test]
fn unsupported_targets_are_usage_errors() {
    let store = Store::new();
    let command = ["serve", "--connect", "127.0.0.1:1"];
    store.run(command).failed(2, "cannot be used with --connect");
    for flags in [["--data-dir", "d"], ["--backend", "fjall"], ["--durability", "os"]] {
        let command = [&["get", "k", "--connect", "127.0.0.1:1"], &flags[..]].concat();
        store.run(command).failed(2, &format!("{} cannot be used with --connect", flags[0]));
    }
    for command in [&["load"][..], &["ring", "status"]] {
        store.run(command).failed(2, "--connect HOST:PORT");
    }
    for address in ["localhost", "localhost:port", "redis://localhost:6380"] {
        store.run(["get", "k", "--connect", address]).failed(2, "isn't HOST:PORT");
    }
    assert!(!store.data().exists() && !store.path("d").exists());
}

/// Returns a file of `count` matches.
fn matches(count: usize) -> Vec<u8> {
    let one = |n: usize| {
        let date = format!("{}-{:02}-{:02}", 1900 + n / 336, 1 + n / 28 % 12, 1 + n % 28);
        record(&date, "Division", ["Home", "Away"], (!n.is_multiple_of(9)).then_some([2, 1]))
    };
    serde_json::to_vec(&(0..count).map(one).collect::<Vec<_>>()).unwrap()
}

#[test]
fn matches_are_loaded_and_read_back() {
    let (store, _node) = Node::with_client();
    let file = store.write("matches.json", matches(100));
    let load = ["load", "--file", &file, "--verify", "--acknowledged", "keys", "--json"];
    for clients in ["1", "3", "256"] {
        let ended = store.run([&load[..], &["--clients", clients]].concat()).done();
        let summary = &ended.json()[0];
        for (name, expected) in
            [("found", 100), ("loaded", 100), ("failed", 0), ("retried", 0), ("verified", 100)]
        {
            assert_eq!(summary[name], expected, "{summary}");
        }
        let keys = std::fs::read_to_string(store.path("keys")).unwrap();
        let keys: BTreeSet<_> = keys.lines().collect();
        assert_eq!(keys.len(), 100);
        let key = "match/Division/1899-00/1900-01-02/Home-Away";
        assert!(keys.contains(key), "{keys:?}");
        let value = store.run(["get", key, "--raw"]).done();
        assert_eq!(value.json()[0]["score"], json!({ "home": 2, "away": 1 }));
    }
    let plain = store.run(["load", "--file", &file]).done();
    assert!(plain.text().starts_with("loaded 100 records in "), "{plain:?}");
}

#[test]
fn only_acknowledged_records_count() {
    let store = Store::new();
    let file = store.write("matches.json", matches(6_000));
    let node = Node::start(&store, &[]);
    let mut load = store.command(["load", "--json", "--patience", "1s", "--file", &file]);
    let load = load.args(["--acknowledged", "keys", "--connect", &node.resp]).spawn().unwrap();
    let acknowledged = || std::fs::read_to_string(store.path("keys")).unwrap_or_default();
    until_true("nothing is loaded", || acknowledged().len() >= 1_000);
    drop(node);
    let ended = ended(load).failed(1, "records were not loaded");
    let summary = &ended.json()[0];
    let keys = acknowledged();
    assert_eq!(summary["loaded"], keys.lines().count());
    let [loaded, failed] = ["loaded", "failed"].map(|name| summary[name].as_u64().unwrap());
    assert!(loaded + failed == 6_000 && failed > 0, "{summary}");

    let node = Node::start(&store, &[]);
    for key in keys.lines().step_by(keys.lines().count() / 20 + 1) {
        node.client(&store).run(["get", key, "--raw"]).done();
    }
}

#[test]
fn a_load_outlives_its_server() {
    let store = Store::new();
    let file = store.write("matches.json", matches(6_000));
    let [first, second] = ["first", "second"].map(|dir| Node::named(&store, dir, &[]));
    let mut load = store.command(["load", "--json", "--file", &file, "--acknowledged", "keys"]);
    load.args(["--connect", &first.resp, "--connect", &second.resp]);
    let load = load.spawn().unwrap();
    until_true("nothing is loaded", || {
        std::fs::read(store.path("keys")).is_ok_and(|keys| keys.len() >= 1_000)
    });
    drop(first);
    let summary = &ended(load).done().json()[0];
    assert_eq!((&summary["loaded"], &summary["failed"]), (&json!(6_000), &json!(0)));
    assert!(summary["retried"].as_u64().unwrap() > 0, "{summary}");
}

#[test]
fn the_ring_as_a_table() {
    let store = Store::new();
    let node = Node::named(&store, "n1", &[]);
    let table = node.client(&store).kvs("ring status").done();
    let lines: Vec<_> = table.text().lines().collect();
    assert!(lines.iter().any(|line| line.starts_with("state") && line.contains("healthy")));
    assert!(lines.iter().any(|line| line.starts_with("quorum") && line.contains("1,1,1")));
    assert!(lines.iter().any(|line| line.starts_with("hash tags") && line.contains("yes")));
    let header = lines.iter().position(|line| line.starts_with("NAME")).unwrap();
    assert!(lines[header].contains("BUCKETS") && lines[header + 1].starts_with("n1 "), "{lines:?}");
    let json = node.client(&store).kvs("ring status --json").done().json();
    assert_eq!((&json[0]["members"][0]["name"], &json[0]["groups"]), (&json!("n1"), &json!(true)));
}

#[test]
fn a_feed_is_watched_on_a_server() {
    let (store, _node) = Node::with_client();
    store.kvs("feed add goals Saka").done();
    let args = ["feed", "watch", "goals", "--json", "--after", "0"];
    let mut watch = Process::spawn(&mut store.command(args));
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), r#"{"eid":1,"value":"Saka"}"#);
    store.kvs("feed add goals Rice").done();
    assert_eq!(lines.next().unwrap().unwrap(), r#"{"eid":2,"value":"Rice"}"#);
    // `watch` needs a server, because no other process could write to an open data directory.
    store.with(&[]).kvs("feed watch goals").failed(2, "feed watch needs a server");
}
