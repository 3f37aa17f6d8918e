//! Runs the browser tests of the console, which are in `tests/console`.

use std::process::Command;

use tempfile::TempDir;

use crate::browser::browser;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::retry;
use crate::script::Script;

/// Runs a browser script against a node's console, and asserts that it succeeds.
#[track_caller]
fn run_script(mut program: Command, node: &Node) {
    program.env("CONSOLE", format!("http://{}/", node.addresses().http));
    Script::start(&mut program).finish();
}

#[test]
fn the_data_pages_work_in_a_browser() {
    let Some(program) = browser("console.mjs") else { return };
    let backups = TempDir::new().unwrap();
    let node = Node::started(&["--backup-to", backups.path().to_str().unwrap()]);
    node.wait_for_http("/console/api/backups", ".zip");
    node.run(&["feed", "add", "match/7", "12' Saka"]);
    node.redis("NO-SUCH-COMMAND");
    run_script(program, &node);
}

#[test]
fn each_user_gets_a_console_that_matches_its_rights() {
    let Some(mut program) = browser("users.mjs") else { return };
    program.env("PASSWORD", "secret");
    run_script(program, &Node::with_password());
}

#[test]
fn the_console_works_behind_a_reverse_proxy() {
    let Some(mut program) = browser("proxy.mjs") else { return };
    program.env("PASSWORD", "secret");
    run_script(program, &Node::with_password());
}

#[test]
fn an_operator_changes_the_ring() {
    let Some(program) = browser("ring.mjs") else { return };
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let mut client = cluster[0].client();
    retry("no write is accepted", || client.put("greeting", "hello"));
    cluster.run(&["ring", "quorum", "2,2,1"]);
    cluster[0].wait_for_ring("the rebalance does not finish", |ring| {
        ring["quorum"]["n"] == 2 && ring["moving"].is_null()
    });
    cluster[1].kill();
    run_script(program, &cluster[0]);
}
