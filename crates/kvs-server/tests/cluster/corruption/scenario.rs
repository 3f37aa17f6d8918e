//! A stopped ring in which the damaged node and one other have writes that the third has missed.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use kvs_core::RowKind;
use kvs_core::engine::Engine;
use kvs_core::engine::fjall::Fjall;
use kvs_core::engine::rocksdb::RocksDb;
use kvs_testkit::copy_directory;
use redis::{Cmd, Value, cmd};

use super::files::{self, Damage};
use crate::cluster::{Cluster, start_together};
use crate::node::Node;
use crate::{retry, until_true};

const INTACT: usize = 0;
const DAMAGED: usize = 1;
const BEHIND: usize = 2;
/// The number of entities, and of records, in a round of writes.
const KEYS: usize = 12;
/// How long a read is given to return a wrong answer, while the ring may have to wait for the intact node.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Scenario {
    cluster: Cluster,
    backend: &'static str,
    keys: Vec<String>,
    has_index: bool,
}

/// The value of the entity and of the record with this key. It is long enough for the middle of a table to hold rows.
fn value(key: &str) -> String {
    let noise = (1..60_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    noise.map(|word| format!("{word}<{key}>")).collect()
}

fn command(words: &str) -> Cmd {
    Cmd::new().arg(Vec::from_iter(words.split(' '))).clone()
}

impl Scenario {
    fn start(backend: &'static str) -> Self {
        let flags = ["--backend", backend, "--durability", "always"];
        let cluster = Cluster::start(3, &flags);
        cluster[INTACT].wait_for_voters();
        Self { cluster, backend, keys: Vec::new(), has_index: false }
    }

    /// The missed writes are the first ones of their buckets, and are only in the write-ahead logs.
    pub(super) fn young(backend: &'static str) -> Self {
        let mut scenario = Self::start(backend);
        scenario.compact();
        scenario.stop_behind();
        scenario.write("logged");
        scenario.save()
    }

    /// The missed writes are in tables and in the logs. The ring also has older writes, a user and a search index.
    pub(super) fn used(backend: &'static str) -> Self {
        let mut scenario = Self { has_index: cfg!(feature = "search"), ..Self::start(backend) };
        scenario.write("shared");
        scenario.send("ACL SETUSER reader on nopass ~* +@read");
        if scenario.has_index {
            scenario.send("SEARCH.CREATE notes TEXT text");
            scenario.send(r#"SEARCH.PUT notes 1 {"text":"needle"}"#);
            scenario.assert_index_is_intact();
        }
        scenario.compact();
        scenario.stop_behind();
        scenario.write("flushed");
        scenario.compact();
        scenario.write("logged");
        scenario.save()
    }

    fn send(&self, words: &str) -> Value {
        self.cluster[DAMAGED].client().retry(&command(words))
    }

    fn write(&mut self, round: &str) {
        for key in (0..KEYS).map(|n| format!("{round}/{n}")) {
            self.send(&format!("SET {key} {}", value(&key)));
            self.send(&format!("RING.PUT {key} {}", value(&key)));
            self.keys.push(key);
        }
    }

    /// Moves all rows into tables. That also shrinks fjall's preallocated journal, which would be slow to copy.
    fn compact(&mut self) {
        for node in self.cluster.nodes_mut() {
            if node.is_running() {
                node.client().retry::<Value>(&cmd("RING.COMPACT"));
            }
        }
    }

    fn stop_behind(&mut self) {
        self.cluster[BEHIND].terminate();
        self.cluster.wait_until_down(BEHIND);
    }

    fn save(mut self) -> Self {
        self.kill_all();
        self.cluster.nodes().iter().for_each(|node| copy_directory(&node.data, &saved(node)));
        self
    }

    fn kill_all(&mut self) {
        for node in self.cluster.nodes_mut() {
            if node.is_running() {
                node.kill();
            }
        }
    }

    fn restore(&mut self) {
        self.kill_all();
        for node in self.cluster.nodes() {
            node.wipe();
            copy_directory(&saved(node), &node.data);
        }
    }

    /// Returns the kinds of files that the node has.
    pub(super) fn kinds(&self) -> Vec<String> {
        files::by_kind(&saved(&self.cluster[DAMAGED])).into_keys().collect()
    }

    fn damage(&self, kind: &str, damage: Damage) -> PathBuf {
        eprintln!("{kind}: {damage:?}");
        let file = files::by_kind(&self.cluster[DAMAGED].data)[kind].clone();
        damage.apply(&file);
        file
    }

    /// Damages a file of the stopped node, which then returns together with the node that is behind.
    pub(super) fn damage_stopped_node(&mut self, kind: &str, damage: Damage) {
        self.restore();
        self.damage(kind, damage);
        start_together(&mut self.cluster.nodes_mut()[DAMAGED..]);
        self.assert_no_wrong_answer();
        self.cluster[INTACT].start();
        self.assert_repaired();
    }

    /// Damages a table of the running node, and compacts it.
    pub(super) fn damage_running_node(&mut self, kind: &str, damage: Damage) {
        self.restore();
        start_together(self.cluster.nodes_mut());
        self.wait_until_ready();
        self.compact();
        let saved_keys = self.keys.len();
        self.write("overlapping");
        let mut table = self.damage(kind, damage);
        // A compaction reads the table only after the log has applied the overlapping rows.
        retry("no compaction meets the damage", || {
            let reply = self.cluster[DAMAGED].redis("RING.COMPACT");
            // A read or a scrub may have got there first.
            let is_known = self.cluster[DAMAGED].log().contains("found damaged data");
            if reply.contains("damaged") || is_known {
                return Ok(());
            }
            // A compaction that finds the block in its cache replaces the table without meeting the damage.
            if !table.exists() {
                table = self.damage(kind, damage);
                self.write("overlapping");
            }
            Err(reply)
        });
        self.write("later");
        self.assert_repaired();
        self.keys.truncate(saved_keys);
    }

    /// Returns a read of each entity and record, with its key.
    fn reads(&self) -> impl Iterator<Item = (Cmd, &String)> {
        self.keys
            .iter()
            .flat_map(|key| ["GET", "RING.GET"].map(|get| (cmd(get).arg(key).clone(), key)))
    }

    /// Reads until every answer is right, or the damaged node says that it needs the intact one.
    fn assert_no_wrong_answer(&self) {
        retry("the ring neither answers nor says what it waits for", || {
            let answers = thread::scope(|scope| {
                let readers = Vec::from_iter(self.reads().map(|(read, key)| {
                    let mut client = self.cluster[BEHIND].client().reply_timeout(PATIENCE);
                    scope.spawn(move || Some((key, client.send::<Option<String>>(&read).ok()?)))
                }));
                Vec::from_iter(readers.into_iter().filter_map(|reader| reader.join().unwrap()))
            });
            for (key, found) in &answers {
                assert!(*found == Some(value(key)), "{key} is {found:?}");
            }
            let health = self.cluster[DAMAGED].get("/readyz");
            let waits = health.contains(&format!("waiting for {}", self.cluster[INTACT].name));
            if waits || answers.len() == self.reads().count() { Ok(()) } else { Err(health) }
        });
    }

    fn wait_until_ready(&self) {
        for node in self.cluster.nodes() {
            node.wait_for_http("/readyz", "HTTP/1.1 200");
        }
    }

    fn assert_repaired(&mut self) {
        self.wait_until_ready();
        // This only saves the minute until the first scheduled scrub.
        retry("damage remains", || {
            let output = self.cluster[DAMAGED].output(&["ring", "scrub"]);
            if output.status.success() { Ok(()) } else { Err(output) }
        });
        let mut client = self.cluster[DAMAGED].client();
        for (read, key) in self.reads() {
            let found: Option<String> = client.retry(&read);
            assert!(found == Some(value(key)), "{key} is {found:?}");
        }
        if self.has_index {
            self.assert_index_is_intact();
        }
        let users = |n: usize| self.cluster[n].client().retry::<Value>(&command("ACL LIST"));
        until_true("the node has other users", || users(DAMAGED) == users(INTACT));
        self.wait_until_ready();
        self.cluster[INTACT].wait_for_ring("not safe to stop", |ring| ring["safe_to_stop"] == true);
        self.kill_all();
        assert!(!self.cluster[DAMAGED].log().contains("panicked"));
        self.assert_store_is_complete();
    }

    /// `SEARCH.VERIFY` counts the files of the node's copy that it had to fetch again, so it shows whether the query has read one.
    fn assert_index_is_intact(&self) {
        retry("the note is not found", || match self.send("SEARCH.QUERY notes needle") {
            Value::Array(reply) if reply[1] == Value::Int(1) => Ok(()),
            reply => Err(reply),
        });
        let Value::Array(verified) = self.send("SEARCH.VERIFY notes") else { panic!("no array") };
        assert_eq!(verified.last(), Some(&Value::Int(0)), "{verified:?}");
    }

    /// Opens the node's store, because through the ring the other replicas would make up for what it lacks.
    fn assert_store_is_complete(&self) {
        let data = &self.cluster[DAMAGED].data;
        let engine: Box<dyn Engine> = match self.backend {
            "fjall" => Box::new(Fjall::open(data, Default::default()).unwrap()),
            _ => Box::new(RocksDb::open(data, Default::default()).unwrap()),
        };
        let mut verifier = engine.verifier().unwrap();
        while verifier.step().unwrap().is_some() {}
        let (mut entities, mut records) = (String::new(), String::new());
        let scanned = engine.scan_all(&mut |key, row| {
            if [RowKind::Entity as u8, RowKind::Log as u8].contains(&key[0]) {
                entities.push_str(&String::from_utf8_lossy(row));
            } else if key[0] == RowKind::Replica as u8 {
                records.push_str(&String::from_utf8_lossy(row));
            }
            ControlFlow::Continue(())
        });
        scanned.unwrap();
        for key in &self.keys {
            assert!(entities.contains(&value(key)), "the node lacks the entity {key}");
            assert!(records.contains(&value(key)), "the node lacks the record {key}");
        }
    }
}

/// Returns the directory that keeps the node's files as they were before any damage.
fn saved(node: &Node) -> PathBuf {
    node.data.with_extension("saved")
}
