//! `kvs demo --serve`, the server that `cargo xtask try` starts.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use kvs_testkit::Process;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::raw::Raw;
use crate::support::{assert_contains, assert_fails, get, kvs_command, write};

const README: &str = include_str!("../../../../../README.md");

struct Server {
    _process: Process,
    http: SocketAddr,
    resp: SocketAddr,
}

fn start(directory: &Path) -> Server {
    let matches = [super::record("2015-08-08", "League", ["Ants", "Bees"], Some([2, 1]))];
    let file = write(directory, "matches.json", serde_json::to_vec(&matches).unwrap());
    let mut demo = kvs_command(&["demo", "--serve", "--json", "--file", &file]);
    demo.args(["--http-addr", "127.0.0.1:0", "--resp-addr", "127.0.0.1:0"]);
    let mut process = Process::spawn(demo.current_dir(directory).stdout(Stdio::piped()));
    let lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
    let mut lines = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let serving = lines.find(|line| line["type"] == "serving").unwrap();
    let [http, resp] =
        ["http", "resp"].map(|port| serving[port].as_str().unwrap().parse().unwrap());
    Server { _process: process, http, resp }
}

#[test]
fn the_examples_of_the_readme_work() {
    let directory = TempDir::new().unwrap();
    let server = start(directory.path());
    let examples = README.lines().filter_map(|line| line.strip_prefix("redis-cli -p 6380 "));
    let examples =
        Vec::from_iter(examples.map(|line| line.split_once(" # ").unwrap_or((line, ""))));
    assert!(!examples.is_empty());
    for (command, printed) in examples {
        let reply = Raw::ask(server.resp, command.trim_end());
        assert!(!reply.starts_with('-'), "{command}: {reply}");
        assert!(printed.is_empty() || reply == format!(":{printed}\r\n"), "{command}: {reply}");
    }
}

#[test]
fn the_console_and_the_matches_are_served_and_writes_survive_a_kill() {
    let directory = TempDir::new().unwrap();
    for starts in 1..=2 {
        let server = start(directory.path());
        assert_contains(&get(server.http, "/"), &["200 OK", "text/html"]);
        assert_eq!(Raw::ask(server.resp, "FEED.LEN team/Ants"), ":1\r\n");
        assert_eq!(Raw::ask(server.resp, "INCR starts"), format!(":{starts}\r\n"));
    }
}

#[test]
fn flags_for_another_server_are_refused() {
    for (flags, reason) in [
        (&["--serve", "--connect", "127.0.0.1:1"][..], "cannot be used with --connect"),
        (&["--serve", "--live"], "cannot be used with"),
        (&["--serve", "--pace", "1s"], "cannot be used with"),
        (&["--resp-addr", "127.0.0.1:0"], "--serve"),
    ] {
        assert_fails(&kvs_command(&["demo"]).args(flags).output().unwrap(), reason);
    }
}
