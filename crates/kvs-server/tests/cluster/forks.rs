//! Backups that could restore the wrong data: two clusters at one location, a forked history, and lost objects.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use redis::cmd;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::continuous_backup::{now_ms, shipping_to, wait_until_shipped};
use crate::node::Node;
use crate::support::{assert_contains, assert_fails, kvs_command, stdout_of};
use crate::{until_contains, until_true};

/// A directory of backups.
struct Backups(TempDir);

impl Backups {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    /// Returns a stopped node that ships here, and takes no scheduled backup after its first.
    fn node(&self, cluster: &str) -> Node {
        let flags = ["--cluster-name", cluster, "--backup-every=36500d"];
        Node::temporary(&[&shipping_to(self.0.path())[..], &flags].concat())
    }

    /// Starts a cluster, and ships its name as the value of `coins`.
    fn start(&self, cluster: &str) -> Node {
        let mut node = self.node(cluster);
        node.start();
        ship(&node, cluster);
        node
    }

    /// Runs `kvs dump` in this directory.
    fn dump(&self, line: &str) -> Output {
        let mut command = kvs_command(&["dump"]);
        command.args(line.split_whitespace()).current_dir(&self.0).output().unwrap()
    }

    /// Restores a time into `node`, on top of its data.
    fn load(&self, options: &str, node: &Node) -> Output {
        self.dump(&format!("load . {options} --connect {}", node.addresses().resp))
    }

    #[track_caller]
    fn json(&self, line: &str) -> Vec<Value> {
        let lines = stdout_of(self.dump(&format!("{line} --json")));
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[track_caller]
    fn last_span(&self) -> Value {
        let mut spans = self.json("list .").into_iter().map(|mut line| line["span"].take());
        spans.rfind(Value::is_object).unwrap()
    }

    #[track_caller]
    fn assert_verify_fails(&self, options: &str, code: i32, reason: &str) {
        let output = self.dump(&format!("verify . {options}"));
        assert_fails(&output, reason);
        assert_eq!(output.status.code(), Some(code));
    }

    /// Returns the files in a subdirectory that have `extension`, in order.
    fn files(&self, directory: &str, extension: &str) -> Vec<PathBuf> {
        let paths = fs::read_dir(self.0.path().join(directory)).unwrap();
        let mut paths = Vec::from_iter(paths.map(|file| file.unwrap().path()));
        paths.retain(|path| path.extension().is_some_and(|it| it == extension));
        paths.sort();
        paths
    }
}

fn set_coins(node: &Node, value: &str) {
    node.client().retry::<()>(cmd("SET").arg("coins").arg(value));
}

fn ship(node: &Node, coins: &str) {
    set_coins(node, coins);
    wait_until_shipped(node);
}

fn coins(node: &Node) -> String {
    node.client().retry::<Option<String>>(cmd("GET").arg("coins")).unwrap_or_default()
}

fn stderr_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn empty_node() -> Node {
    Node::started(&["--buckets", "16"])
}

#[test]
fn a_restore_never_guesses_between_two_clusters() {
    let backups = Backups::new();
    let mut production = backups.start("production");
    let id = backups.last_span()["cluster"].as_str().unwrap().to_owned();
    let staging = backups.start("staging");
    production.kill();
    // Only staging has this time.
    let crash = format!("--until {}", now_ms() + 1);
    let fresh = empty_node();
    wait_until_shipped(&staging);

    assert_contains(&stdout_of(backups.dump("list .")), &["CHAIN", "production", "staging"]);
    assert_fails(&backups.load(&crash, &fresh), "several clusters");
    assert_eq!(coins(&fresh), "");
    let confirmation = stderr_of(&backups.load(&format!("{crash} --replace"), &staging));
    assert_contains(&confirmation, &["(cluster staging (", "The target is cluster staging ("]);
    let loaded = stdout_of(backups.load(&format!("--until latest --cluster {id}"), &fresh));
    assert_contains(&loaded, &[&format!("from: cluster production ({id}), chain 1")]);
    assert_eq!(coins(&fresh), "production");

    // A cluster that still ships doesn't hide one that has stopped.
    assert_contains(&stdout_of(backups.dump("verify .")), &["is intact", "production", "staging"]);
    backups.assert_verify_fails("--max-age 1h", 1, "several clusters");
    backups.assert_verify_fails(&format!("--cluster {id} --max-age 1ms"), 1, "exceeds --max-age");
    stdout_of(backups.dump(&format!("verify . --cluster {id} --max-age 1h")));
}

#[test]
fn a_clone_forks_the_backup_until_a_side_is_chosen() {
    let backups = Backups::new();
    let mut original = backups.start("production");
    original.kill();
    // Each copy has a new address, so neither reaches the other.
    let start_copy = || {
        let mut copy = backups.node("production");
        let mut command = Command::new("cp");
        stdout_of(command.arg("-a").args([&original.data, &copy.data]).output().unwrap());
        copy.start();
        copy
    };
    let production = start_copy();
    ship(&production, "real");
    let real = backups.last_span()["chain"].take();

    let mut clone = start_copy();
    let listing = until_contains("running at the same time", || {
        set_coins(&production, "real");
        stderr_of(&backups.dump("list ."))
    });
    assert_contains(&listing, &["kvs dump resolve . --chain"]);
    ship(&clone, "cloned");
    clone.kill();
    let cloned = backups.last_span()["chain"].take();

    let fresh = empty_node();
    assert_fails(&backups.load("--until latest", &fresh), "choose a side with --chain");
    stdout_of(backups.load(&format!("--until latest --chain {cloned}"), &fresh));
    assert_eq!(coins(&fresh), "cloned");
    backups.assert_verify_fails("", 1, "has forked");
    stdout_of(backups.dump(&format!("verify . --chain {real}")));

    assert_fails(&backups.dump("resolve . --chain 99"), "has no chain 99");
    assert_eq!(backups.json(&format!("resolve . --chain {real}"))[0]["abandoned"], json!([cloned]));
    assert_eq!(backups.json("verify .")[0]["forks"], json!([]));
    stdout_of(backups.load("--until latest --merge", &fresh));
    assert_eq!(coins(&fresh), "real");
}

#[test]
fn verify_reports_lost_objects_and_a_restore_uses_an_older_base() {
    let backups = Backups::new();
    backups.assert_verify_fails("", 3, "has no continuous backup");
    let mut node = backups.start("game");
    ship(&node, "earlier");
    node.run(&["dump", "now"]);
    until_true("there is no second base", || backups.files("log/bases", "base").len() == 2);
    ship(&node, "later");
    node.kill();
    let report = backups.json("verify .").remove(0);
    assert_eq!((&report["ok"], &report["bases"]), (&json!(true), &json!(2)));

    let newest = backups.files("", "zip").pop().unwrap();
    let intact = fs::read(&newest).unwrap();
    fs::write(&newest, &intact[..100]).unwrap();
    backups.assert_verify_fails("", 1, ".zip is truncated");
    let fresh = empty_node();
    let loaded = backups.load("--until latest", &fresh);
    assert_contains(&stderr_of(&loaded), &["an older base was used", name(&newest)]);
    assert_eq!(coins(&fresh), "later");
    fs::write(&newest, intact).unwrap();

    let id = report["spans"][0]["cluster"].as_str().unwrap();
    let segment = backups.files(&format!("log/{id}"), "segment").into_iter().nth_back(1).unwrap();
    fs::remove_file(&segment).unwrap();
    let problem = format!("{} is missing", name(&segment));
    backups.assert_verify_fails("", 1, &problem);
    assert_contains(&stderr_of(&backups.dump("list .")), &[&problem]);
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

#[test]
fn a_pin_is_listed_with_its_archive() {
    let (backups, archive) = (Backups::new(), "kvs-aaaaaaaaaaaa-20200101T000000Z.zip");
    assert_eq!(backups.dump(&format!("pin {archive}")).status.code(), Some(3));
    fs::write(backups.0.path().join(archive), "").unwrap();
    let pins = || Value::from_iter(backups.json("list .").iter().map(|line| line["pin"].clone()));

    let until_ms = backups.json(&format!("pin {archive} --for 30d"))[0]["until_ms"].as_u64();
    assert!(until_ms > Some(now_ms() + 29 * 86_400_000));
    assert_eq!(pins(), json!([{ "until_ms": until_ms, "automatic": false }]));
    stdout_of(backups.dump(&format!("pin {archive}")));
    assert_contains(&stdout_of(backups.dump("list .")), &["PINNED", "forever"]);

    stdout_of(backups.dump(&format!("unpin {archive}")));
    assert_eq!(pins(), json!([null]));
    assert_fails(&backups.dump(&format!("unpin {archive}")), "is not pinned");
}
