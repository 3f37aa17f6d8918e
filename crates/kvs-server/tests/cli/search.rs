//! Full-text indexes, on an embedded store and on a server.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::json;

use crate::serve::Node;
use crate::store::Store;
use crate::support::football;

/// Checks that searches return the demo's matches with their records.
fn finds_matches(store: &Store) {
    store.write("football.json", football::sample());
    store.kvs("demo --json --file football.json").done();
    let found = store.kvs("search matches 'salzburg AND home_score:[5 TO *]' --limit 20 --json");
    let found = found.done().json();
    assert_eq!((&found[0], found.len()), (&json!({ "total": 14 }), 15));
    assert!(found[1..].iter().all(|hit| hit["record"]["home_score"].as_i64() >= Some(5)));
    let options = "--sort=date --descending --limit=1 --count=division --highlight";
    let found =
        store.kvs(&format!("search matches 'salzbrug~ home_score:[5 TO *]' {options}")).done();
    let lines: Vec<_> = found.text().lines().map(str::to_owned).collect();
    assert!(
        lines[1].contains(r#""date":"2017-03-18""#) && lines[2].contains("home_team: "),
        "{lines:?}"
    );
    assert_eq!(
        (lines[0].as_str(), lines[3].as_str()),
        ("14 found", "14\tdivision\tÖsterreichische Bundesliga")
    );
    let typed = ["search", "matches", "--text", "salzbrug (", "--filter=home_score:>=5", "--json"];
    let options = ["--weight=home_team:2", "--tie-break=home_score", "--fresh", "--limit=1"];
    let found = store.run([&typed[..], &options].concat()).done().json();
    assert_eq!((&found[0], found.len()), (&json!({ "total": 14 }), 2));
    store.kvs("index rebuild matches").prints("already up to date\n");
    store
        .kvs("search matches 'salzburg AND'")
        .failed(1, "at character 10: there is nothing after AND");
    store
        .kvs("search none salzburg")
        .failed(3, "there is no index \"none\": create it with `kvs index create`");
}

/// Creates an index and fills it from a file.
fn indexes_a_file(store: &Store) {
    store.kvs("index create players --text name:english --keyword team --integer goals").done();
    store
        .kvs("index create both --text name --integer name")
        .failed(1, "a field must be exactly one of text, keyword, integer and number");
    store.kvs("index put players players.json --key team").failed(1, r#"no field "team""#);
    // Two documents with the same key, one of which would be lost.
    store.write("alike.json", r#"[{"a": "x/y", "b": "z"}, {"a": "x", "b": "y/z"}]"#);
    store
        .kvs("index put players alike.json --key a,b")
        .failed(1, r#"record 2: its key "x/y/z" is the same as that of record 1"#);
    for _ in 0..2 {
        store.kvs("index put players players.json --key name").prints("2\n");
    }
    store.kvs("index list").prints("matches\nplayers\n");
    let verified = store.kvs("index verify players --json").done().json();
    assert_eq!((&verified[0]["documents"], &verified[0]["mended"]), (&json!(2), &json!([])));
    store.kvs("index put players players.json --key name --replace").done();
    store
        .kvs("index status players")
        .prints("documents\t2\nfields\tgoals: integer, name: text in english, team: keyword\n");
    assert_eq!(total(store, "players", "bukayo OR goals:9"), "2 found");
    store.kvs("index drop players").done();
    store.kvs("index drop players").failed(3, "there is no index");
}

/// Indexes a table in which one of two records does not fit the index's fields.
fn counts_what_does_not_fit(store: &Store) {
    store.kvs("table create transfers --key name").done();
    store.kvs("table put transfers players.json").done();
    store
        .kvs("index create found --table transfers --text name --integer team")
        .noted("1 of 2 records are left out");
    store
        .kvs("index status found")
        .prints("documents\t1\nfields\tname: text, team: integer\ntable\ttransfers\nrecords\t2\nskipped\t1\n");
}

/// Counts the entries in the directories of local index copies.
fn copied(store: &Store) -> usize {
    let files = kvs_testkit::files_below(&store.data().join("copies"));
    files.iter().filter(|file| !file.ends_with("boot")).count()
}

#[test]
fn on_an_embedded_store() {
    // The demo uses its own data directory by default.
    let store = with_players().with(&["--data-dir", "data"]);
    finds_matches(&store);
    let before = copied(&store);
    indexes_a_file(&store);
    assert_eq!(copied(&store), before);
    counts_what_does_not_fit(&store);
}

#[test]
fn on_a_server() {
    let store = with_players();
    let node = Node::start(&store, &[]);
    let store = node.client(&store);
    finds_matches(&store);
    indexes_a_file(&store);
    counts_what_does_not_fit(&store);
    let (_, log) = node.stop("-TERM");
    let left_out = log.lines().find(|line| line.contains("skipped a record")).expect(&log);
    for part in [r#"index="found" table="transfers""#, "team: \"Arsenal\" is not a 64-bit integer"]
    {
        assert!(left_out.contains(part), "{left_out}");
    }
}

/// A proxy that drops the first connection on which `word` appears, before the server receives it.
struct FlakyProxy {
    address: String,
    is_broken: Arc<AtomicBool>,
}

impl FlakyProxy {
    fn at(server: &str, word: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (is_broken, server) = (Arc::new(AtomicBool::new(false)), server.to_owned());
        let broken = is_broken.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // The thread exits with the test process.
                let Ok(server) = TcpStream::connect(&server) else { return };
                let broken = broken.clone();
                thread::spawn(move || pass(client, server, word.as_bytes(), &broken));
            }
        });
        Self { address, is_broken }
    }
}

fn pass(mut client: TcpStream, mut server: TcpStream, word: &[u8], is_broken: &AtomicBool) {
    let (mut answers, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
    thread::spawn(move || io::copy(&mut answers, &mut back));
    let (mut seen, mut buffer) = (Vec::new(), [0; 4_096]);
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        seen.extend_from_slice(&buffer[..length]);
        let has_word = seen.windows(word.len()).any(|part| part == word);
        if has_word && !is_broken.swap(true, Ordering::Relaxed)
            || server.write_all(&buffer[..length]).is_err()
        {
            break;
        }
    }
    // Either side may already be closed.
    let _ = (client.shutdown(Shutdown::Both), server.shutdown(Shutdown::Both));
}

#[test]
fn indexing_is_retried_after_an_unknown_outcome() {
    let store = with_players();
    let node = Node::start(&store, &[]);
    let relay = FlakyProxy::at(&node.resp, "Bukayo");
    let store = store.with(&["--connect", &relay.address]);
    store.kvs("index create players --text name").done();
    store.kvs("index put players players.json --key name").prints("2\n");
    assert!(relay.is_broken.load(Ordering::Relaxed));
    assert_eq!(total(&store, "players", "saka"), "1 found");
}

/// The last commit survives, whether tantivy's files or the store's fail to be written.
#[test]
fn a_disk_that_fills_during_a_commit() {
    let store = Store::new();
    store.write("first.json", r#"{"name": "first", "text": "precious"}"#);
    let text = |n: u64| {
        let word = |at: u64| format!("{:x}", (n * 100 + at).wrapping_mul(0x9E37_79B9_7F4A_7C15));
        (0..100).map(word).collect::<Vec<_>>().join(" ")
    };
    let many = (0..1_000).map(|n| json!({ "name": n.to_string(), "text": text(n) }).to_string());
    store.write("many.json", many.collect::<Vec<_>>().join("\n"));
    store.kvs("index create notes --text name,text").done();
    store.kvs("index put notes first.json --key name").done();

    let (mut kilobytes, mut failures) = (200, Vec::new());
    loop {
        let put =
            store.run_within(kilobytes, &["index", "put", "notes", "many.json", "--key", "name"]);
        if put.code == 0 {
            break;
        }
        failures.push(put.failed(1, "File too large").err);
        assert_eq!(total(&store, "notes", "*"), "1 found");
        let verified = store.kvs("index verify notes --json").done().json();
        assert_eq!((&verified[0]["documents"], &verified[0]["mended"]), (&json!(1), &json!([])));
        kilobytes *= 2;
    }
    let begins = "kvs: can't access the local copy of the index: ";
    assert!(failures.len() > 1 && failures[0].starts_with(begins), "{failures:?}");
    assert_eq!(total(&store, "notes", "precious"), "1 found");
    assert_eq!(total(&store, "notes", "*"), "1001 found");
}

/// Returns a store with the file `players.json`.
fn with_players() -> Store {
    let store = Store::new();
    let players = r#"{"name": "Bukayo Saka", "team": "Arsenal"} {"name": "Ann", "goals": 9}"#;
    store.write("players.json", players);
    store
}

/// Returns the first line of a search, which has the number of matches.
fn total(store: &Store, index: &str, query: &str) -> String {
    store.run(["search", index, query]).done().text().lines().next().unwrap().to_owned()
}
