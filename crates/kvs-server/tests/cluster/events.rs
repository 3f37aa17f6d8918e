//! Readers of server-sent events resume at random nodes, while feeds change and a node is killed.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::TryStreamExt;
use kvs::env::{Random, SeededRandom};
use kvs::{Kvs, Retention};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::{TIMEOUT, retry, until, until_some};

const FEEDS: [&str; 2] = ["a", "b"];
/// The number of writes before, during and after the outage.
const WRITES: u64 = 100;

/// The values of the entries, by feed and id.
type Entries = BTreeMap<(String, u64), String>;

/// A client that keeps a copy of some feeds.
#[derive(Default)]
struct Reader {
    id: String,
    entries: Entries,
    /// The highest revision of each entry since the last reset, which reveals duplicates.
    revisions: BTreeMap<(String, u64), u64>,
}

impl Reader {
    /// Applies up to `count` events from one connection. Any failure ends the connection.
    fn read(&mut self, node: SocketAddr, query: &str, count: u64) -> Option<()> {
        let mut stream = TcpStream::connect(node).ok()?;
        stream.set_read_timeout(Some(Duration::from_millis(500))).ok()?;
        // HTTP/1.0 has no chunks.
        let request =
            format!("GET /v1/events?{query} HTTP/1.0\r\nLast-Event-ID: {}\r\n\r\n", self.id);
        stream.write_all(request.as_bytes()).ok()?;
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        let status = lines.next()?;
        assert!(!status.contains(" 4"), "{status}");
        lines.find(String::is_empty)?;
        for _ in 0..count {
            let mut fields = BTreeMap::new();
            while let Some((name, value)) = lines.next()?.split_once(": ") {
                fields.insert(name.to_owned(), value.to_owned());
            }
            self.id = fields.remove("id")?;
            if let Some(event) = fields.get("event") {
                self.apply(event, &serde_json::from_str(&fields["data"]).unwrap());
            }
        }
        Some(())
    }

    fn apply(&mut self, event: &str, data: &Value) {
        let feed = data["feed"].as_str().unwrap_or_default();
        let entry = (feed.to_owned(), data["eid"].as_u64().unwrap_or_default());
        match event {
            "add" | "edit" => {
                let revision = data["revision"].as_u64().unwrap();
                let before = self.revisions.insert(entry.clone(), revision);
                assert!(before.is_none_or(|it| event == "edit" && it < revision), "{event} {data}");
                if event == "add" || self.entries.contains_key(&entry) {
                    self.entries.insert(entry, data["value"].as_str().unwrap().to_owned());
                }
            }
            "remove" => drop(self.entries.remove(&entry)),
            "trim" => {
                let through = data["through"].as_u64().unwrap();
                self.entries.retain(|(name, eid), _| name != feed || *eid > through);
            }
            "reset" => {
                self.entries.retain(|(name, _), _| name != feed);
                self.revisions.retain(|(name, _), _| name != feed);
            }
            _ => assert_eq!(event, "ready"),
        }
    }
}

/// Adds, edits and removes entries, which the retention then trims. A write may fail during the failover.
async fn write(kvs: &Kvs, random: &SeededRandom, round: u64) {
    for n in round * WRITES..(round + 1) * WRITES {
        let feed = kvs.feed::<String>(FEEDS[(random.next_u64() % 2) as usize]);
        let recent = format!("k{}", n.saturating_sub(random.next_u64() % 20));
        let _ = match random.next_u64() % 5 {
            0 => feed.remove_item(recent).await.map(drop),
            1 | 2 => feed.put(recent, &format!("put {n}")).await.map(drop),
            _ => feed.put(format!("k{n}"), &format!("new\n\ndata: {n}")).await.map(drop),
        };
    }
}

#[test]
fn replayed_states_equal_the_feeds_across_a_failover() {
    let mut cluster = Cluster::start(3, &[]);
    let nodes: Vec<_> = cluster.nodes().iter().map(|node| node.addresses().http).collect();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let servers = cluster.resp_addrs().into_iter().map(|address| address.to_string());
    let kvs = runtime.block_on(async {
        let kvs = Kvs::connect(servers, None).await.unwrap();
        kvs.feed::<String>("a").set_retention(Retention::default().max_entries(50)).await.unwrap();
        kvs.timeline::<String>("both").follow(FEEDS).await.unwrap();
        kvs
    });

    let expected = Arc::new(OnceLock::<Entries>::new());
    let queries = ["feed=a", "feed=b", "feed=a&feed=b", "timeline=both"];
    let readers = (0..).zip(queries).map(|(seed, query)| {
        let (nodes, expected, random) = (nodes.clone(), expected.clone(), SeededRandom::new(seed));
        let mut reader = Reader::default();
        until(|| format!("{query} can't start"), || reader.read(nodes[0], query, 1));
        thread::spawn(move || {
            let own_feeds = |all: &Entries| {
                let mut own = all.clone();
                own.retain(|(feed, _), _| {
                    query.starts_with("timeline") || query.contains(&format!("={feed}"))
                });
                own
            };
            let deadline = Instant::now() + 2 * TIMEOUT;
            while expected.get().map(own_feeds).as_ref() != Some(&reader.entries) {
                let found = &reader.entries;
                assert!(Instant::now() < deadline, "{query}: {found:?}, not {expected:?}");
                let node = nodes[(random.next_u64() % 3) as usize];
                reader.read(node, query, 2 + random.next_u64() % 20);
            }
        })
    });
    let readers: Vec<_> = readers.collect();

    let random = SeededRandom::new(7);
    runtime.block_on(write(&kvs, &random, 0));
    cluster[0].kill();
    runtime.block_on(write(&kvs, &random, 1));
    cluster[0].start();
    runtime.block_on(write(&kvs, &random, 2));
    cluster.wait_for_all();

    let mut entries = Entries::new();
    for feed in FEEDS {
        let read = || runtime.block_on(kvs.feed::<String>(feed).all(None).try_collect::<Vec<_>>());
        let all = retry(&format!("{feed} can't be read"), read);
        assert!(all.len() >= 30, "{all:?}");
        entries.extend(all.into_iter().map(|it| ((feed.to_owned(), it.eid.0), it.value)));
    }
    expected.set(entries).unwrap();
    readers.into_iter().for_each(|reader| reader.join().unwrap());
}

#[test]
#[ignore = "waits 15 s for a keep-alive"]
fn a_node_without_a_quorum_ends_its_streams() {
    let mut cluster = Cluster::start(3, &[]);
    let open = || {
        let mut stream = TcpStream::connect(cluster.nodes()[0].addresses().http).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        stream.write_all(b"GET /v1/events?feed=a HTTP/1.0\r\n\r\n").ok()?;
        let mut lines = BufReader::new(stream).lines();
        lines.next()?.ok()?.contains(" 200 ").then_some(lines)
    };
    let lines = until_some("the stream can't start", open);
    cluster[1].kill();
    cluster[2].kill();
    let keep_alives = lines.map(Result::unwrap).filter(|line| line == ": keep-alive");
    assert!(keep_alives.take(4).count() < 4);
}
