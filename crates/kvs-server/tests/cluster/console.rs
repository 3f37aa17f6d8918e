//! Runs the browser tests of the console, which are in `tests/console`.

use std::env;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::client::Client;
use crate::cluster::{Cluster, stdout_of};
use crate::libraries::command;
use crate::node::Node;
use crate::until;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/console");

/// Returns the command for a browser script. If no browser is installed, reports the skipped test and returns `None`.
fn browser(program: &str) -> Option<Command> {
    let paths = env::var_os("PATH").unwrap_or_default();
    let browser = env::split_paths(&paths).map(|path| path.join("chromium")).find(|it| it.exists());
    let program = Path::new(PROGRAMS).join(program);
    let (Some(libraries), Some(browser)) = (env::var_os("TEST_LIBRARIES"), browser) else {
        // The test harness would capture the output of `eprintln!`.
        let (program, mut stderr) = (program.display(), io::stderr());
        writeln!(stderr, "SKIPPED {program}: `cargo xtask test` installs its dependencies")
            .unwrap();
        return None;
    };
    let mut command = command(&program, Path::new(&libraries)).unwrap();
    command.env("CHROMIUM", browser);
    Some(command)
}

/// Runs a browser script against a node's console, and asserts that it succeeds.
#[track_caller]
fn run_script(mut program: Command, directory: &Path, node: &Node) {
    let output = directory.join("output");
    let file = File::create(&output).unwrap();
    program.env("CONSOLE", format!("http://{}/", node.addresses().http));
    program.stdout(file.try_clone().unwrap()).stderr(file);
    let mut child = program.spawn().unwrap();
    let shown = || fs::read_to_string(&output).unwrap();
    let status = until(shown, || child.try_wait().unwrap());
    assert!(status.success(), "{}", shown());
}

#[test]
fn the_data_pages_work_in_a_browser() {
    let Some(program) = browser("console.mjs") else { return };
    let directory = TempDir::new().unwrap();
    let mut node = Node::new(directory.path(), "n", &[]);
    node.start();
    let add =
        ["feed", "add", "match/7", "12' Saka", "--connect", &node.addresses().resp.to_string()];
    let added = Command::new(env!("CARGO_BIN_EXE_kvs")).args(add).stdout(Stdio::null()).status();
    assert!(added.unwrap().success());
    run_script(program, directory.path(), &node);
}

#[test]
fn an_operator_changes_the_ring() {
    let Some(program) = browser("ring.mjs") else { return };
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let mut client = Client::new(cluster.resp_addrs()[0]);
    until(|| "no write is accepted".to_owned(), || client.put("greeting", "hello").ok());
    stdout_of(cluster.command_line(&["ring", "quorum", "2,2,1"]).output().unwrap());
    until(
        || "the rebalance does not finish".to_owned(),
        || client.ring().ok().filter(|it| it["quorum"]["n"] == 2 && it["moving"].is_null()),
    );
    cluster[1].kill();
    run_script(program, cluster.directory(), &cluster[0]);
}
