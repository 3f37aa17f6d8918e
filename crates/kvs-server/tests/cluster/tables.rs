//! Indexes are added to a table during writes, while nodes and the indexing client are killed.

use std::io::Write;
use std::process::Stdio;

use kvs_testkit::Process;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::support::stdout_of;

/// More than one step of an index build.
const RECORDS: u64 = 1_500;

#[track_caller]
fn run(cluster: &Cluster, words: &[&str], input: &str) -> String {
    let mut command = cluster.command_line(words);
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    stdout_of(child.wait_with_output().unwrap())
}

/// Builds records with these keys, whose other fields all equal `n`.
fn records(keys: impl Iterator<Item = u64>, n: usize) -> String {
    keys.map(|key| format!(r#"{{"id":{key},"a":{n},"b":{n},"c":{n}}}"#)).collect()
}

#[test]
fn indexes_match_the_records_whichever_process_dies() {
    let mut cluster = Cluster::start(3, &[]);
    run(&cluster, &["table", "create", "t", "--key", "id"], "");
    run(&cluster, &["table", "put", "t", "-"], &records(0..RECORDS, 9));
    for (n, field) in ["a", "b", "c"].into_iter().enumerate() {
        // The client that builds the index is killed at an arbitrary point, and a second one finishes the job.
        let first = Process::spawn(&mut cluster.command_line(&["table", "index", "t", field]));
        cluster[n].kill();
        run(&cluster, &["table", "put", "t", "-"], &records((0..RECORDS).step_by(250), n));
        drop(first);
        run(&cluster, &["table", "index", "t", field], "");
        cluster[n].start();

        let verified = run(&cluster, &["table", "verify", "t", "--json"], "");
        let verified: Value = serde_json::from_str(&verified).unwrap();
        assert_eq!(verified["terms"], (n as u64 + 1) * RECORDS);
        let query = format!("{field}={n}");
        let found = run(&cluster, &["table", "query", "t", &query, "--json"], "");
        assert_eq!(found.lines().count(), 6);
        cluster.wait_for_all();
    }
}
