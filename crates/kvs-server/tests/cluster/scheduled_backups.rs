//! Scheduled backups, and archives in S3-compatible storage.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG};
use axum::http::{Method, StatusCode, Uri};
use axum::response::IntoResponse;
use redis::cmd;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::seaweedfs::{self, SeaweedFs};
use crate::support::{assert_fails, kvs_command, stdout_of, write};
use crate::{retry, until_true};

/// Returns the flags of a small ring that is backed up every second.
pub(crate) fn schedule(to: &str) -> [&str; 6] {
    ["--buckets", "8", "--backup-every", "1s", "--backup-to", to]
}

/// Runs the CLI against a node, in that node's environment.
fn output(node: &Node, words: &[&str]) -> Output {
    let mut command = kvs_command(words);
    command.args(["--connect", &node.addresses().resp.to_string()]);
    command.env_clear().envs(node.variables.clone()).output().unwrap()
}

/// Like [`output`], but asserts success, and returns the standard output.
#[track_caller]
fn run(node: &Node, words: &[&str]) -> String {
    stdout_of(output(node, words))
}

/// Starts a node whose S3 client has this environment.
#[track_caller]
fn start(flags: &[&str], variables: Vec<(&'static str, String)>) -> Node {
    let mut node = Node::temporary(flags);
    node.variables = variables;
    node.start();
    node
}

/// Waits until a node's backup status satisfies `is_reached`, and returns it.
#[track_caller]
pub(crate) fn wait_for(node: &Node, is_reached: impl Fn(&Value) -> bool) -> Value {
    retry("unexpected status", || {
        let json: String = node.client().send(&cmd("RING.BACKUPS")).map_err(|error| error.text)?;
        serde_json::from_str::<Value>(&json).ok().filter(&is_reached).ok_or(json)
    })
}

/// Waits for a good backup that is later than the last one and than the running one, and returns it.
#[track_caller]
pub(crate) fn next_backup(node: &Node) -> Value {
    let now = wait_for(node, |_| true);
    let started = |status: &Value, field: &str| status[field]["started_ms"].as_u64();
    let before = started(&now, "running").max(started(&now, "last_good"));
    wait_for(node, |status| started(status, "last_good") > before)["last_good"].clone()
}

/// Returns the locations of the archives in a directory, oldest first.
fn list(node: &Node, directory: &str) -> Vec<String> {
    let listing = run(node, &["dump", "list", directory, "--json"]);
    let archives = listing.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    archives.map(|archive| archive["location"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_cluster_runs_each_backup_once_and_hides_its_state() {
    let output = TempDir::new().unwrap();
    let (log, broken) = (output.path().join("log"), output.path().join("broken"));
    let to = format!(
        "pipe:cd '{}'; cat > last.zip; if [ -e broken ]; then echo no tape >&2; exit 3; fi; echo $KVS_BACKUP_NAME >> log",
        output.path().display()
    );
    let cluster = Cluster::start(3, &schedule(&to));
    next_backup(&cluster[0]);
    assert_eq!(next_backup(&cluster[1])["rows"], 0, "archives leave out the state");
    let names = fs::read_to_string(log).unwrap();
    assert_eq!(names.lines().collect::<BTreeSet<_>>().len(), names.lines().count(), "{names}");
    for database in ["0", "14"] {
        assert_eq!(run(&cluster[2], &["ls", "--db", database]), "");
    }

    fs::write(broken, "").unwrap();
    // On a busy machine, a backup can also fail for another reason.
    let failed = wait_for(&cluster[2], |status| {
        let error = status["last_failure"]["error"].as_str().unwrap_or_default();
        status["failures"] != 0 && error.starts_with("the command failed (exit status: 3)")
    });
    assert_fails(&cluster[1].output(&["dump", "now"]), "failed on");
    cluster[0].client().retry::<()>(&cmd("FLUSHALL"));
    let seconds = failed["last_good"]["started_ms"].as_f64().unwrap() / 1_000.0;
    let metric = format!("\nkvs_backup_last_success_timestamp_seconds {seconds}\n");
    for node in cluster.nodes() {
        node.wait_for_http("/metrics", &metric);
    }
    let status = run(&cluster[0], &["dump", "status"]);
    assert!(status.contains("every 1s to pipe\n") && status.contains("last failure:"), "{status}");
}

#[test]
fn a_node_whose_backup_succeeds_hands_a_slow_schedule_over() {
    let output = TempDir::new().unwrap();
    let to = format!("pipe:cat > '{}'/$PPID.zip", output.path().display());
    let flags = ["--buckets", "8", "--backup-every", "5s", "--backup-to", &to];
    let cluster = Cluster::start(3, &flags);
    next_backup(&cluster[0]);
    until_true("a node never runs a backup", || fs::read_dir(&output).unwrap().count() == 3);
}

#[test]
fn a_node_whose_backup_fails_hands_the_schedule_over() {
    let output = TempDir::new().unwrap();
    // The command always fails on the node that runs it first.
    let to = format!(
        "pipe:cd '{}'; cat > last.zip; [ -e first ] || echo $PPID > first; [ $(cat first) != $PPID ]",
        output.path().display()
    );
    let cluster = Cluster::start(3, &schedule(&to));
    wait_for(&cluster[0], |status| status["last_good"].is_object());
}

#[test]
fn a_cluster_that_restarts_empty_keeps_its_predecessors_backups() {
    let Some(s3) = SeaweedFs::start() else { return };
    let to = "s3://backups/kvs";
    let mut node = start(&[&schedule(to)[..], &["--backup-keep", "1"]].concat(), s3.variables());
    run(&node, &["put", "greeting", "hello"]);
    next_backup(&node);
    assert_eq!(node.terminate(), Some(0));
    let before = list(&node, to);

    node.wipe();
    node.start();
    wait_for(&node, |status| status["skipped"].is_object());
    assert_eq!(list(&node, to), before);
    run(&node, &["put", "other", "data"]);
    let first = next_backup(&node)["location"].as_str().unwrap().to_owned();
    until_true(&format!("{first} is not deleted"), || !list(&node, to).contains(&first));
    assert!(list(&node, to).starts_with(&before));
    run(&node, &["dump", "load", before.last().unwrap(), "--merge"]);
    assert_eq!(run(&node, &["get", "greeting"]), "hello\n");

    // The console lists and loads the same archive.
    let name = before.last().unwrap().rsplit('/').next().unwrap();
    node.wait_for_http("/console/api/backups", name);
    run(&node, &["delete", "greeting"]);
    let post =
        |name: &str| node.request(&format!("POST /console/api/backups/{name}/load?merge"), "", "");
    assert!(post("..%2Fother.zip").contains("invalid archive name"));
    assert!(post(name).contains(r#""job":"load""#));
    node.wait_for_http("/v1/jobs/1", r#""state":"done""#);
    assert_eq!(run(&node, &["get", "greeting"]), "hello\n");

    let load = ["dump", "load", "s3://backups/none.zip"];
    assert_fails(&output(&node, &load), "does not exist");
    node.variables.push(("AWS_SECRET_ACCESS_KEY", "wrong".to_owned()));
    assert_fails(&output(&node, &load), "access is denied");
    assert!(!node.log().contains("test-secret"));
}

#[test]
#[ignore = "compresses 20 MB"]
fn a_large_archive_moves_to_and_from_s3_in_parts() {
    let Some(s3) = SeaweedFs::start() else { return };
    let node = start(&["--buckets", "8"], s3.variables());
    let mut bytes = vec![0; 20_000_000];
    kvs::env::Env::manual(0, 1).0.random.fill(&mut bytes);
    let file = write(node.directory(), "noise", &bytes);
    run(&node, &["file", "put", "files", "noise", &file]);
    run(&node, &["dump", "save", "s3://backups/large.zip"]);
    node.client().send::<()>(&cmd("FLUSHALL")).unwrap();
    run(&node, &["dump", "load", "s3://backups/large.zip"]);
    assert!(output(&node, &["file", "get", "files", "noise"]).stdout == bytes);
}

#[test]
fn a_node_serves_and_stops_while_the_object_store_hangs() {
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    hanging.set_nonblocking(true).unwrap();
    let mut variables = seaweedfs::variables(&format!("http://{}", hanging.local_addr().unwrap()));
    variables.push(("AWS_TIMEOUT", "1h".to_owned()));
    // An empty node would list the bucket before it uploads.
    let mut node = start(&["--buckets", "8"], variables);
    run(&node, &["put", "greeting", "hi"]);
    node.terminate();
    node.flags = schedule("s3://backups").map(str::to_owned).to_vec();
    node.start();
    let _upload = retry("no upload starts", || hanging.accept());
    run(&node, &["put", "greeting", "hello"]);
    assert!(node.get("/v1/backups").contains(r#""running":{"node":"n""#));
    assert!(node.get("/metrics").contains("\nkvs_backup_last_success_timestamp_seconds 0\n"));
    let archives = node.data.join("archives");
    let staged = || fs::read_dir(&archives).unwrap().count();
    assert_eq!((node.terminate(), staged()), (Some(0), 0));

    // A restart deletes the archive that a crash left behind.
    node.start();
    let _upload = retry("no second upload starts", || hanging.accept());
    node.kill();
    assert_eq!(staged(), 1);
    node.start();
    assert_eq!((node.terminate(), staged()), (Some(0), 0));
}

#[test]
fn failed_retention_is_reported_until_it_succeeds() {
    let (may_list, stored) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Bytes::new())));
    let is_allowed = may_list.clone();
    let s3: Router =
        Router::new().fallback(move |method: Method, uri: Uri, body: Bytes| async move {
            let mut stored = stored.lock().unwrap();
            match method {
                Method::PUT => {
                    *stored = body;
                    [(ETAG, "1")].into_response()
                }
                Method::HEAD => [(CONTENT_LENGTH, stored.len())].into_response(),
                Method::GET if uri.path().ends_with(".zip") => {
                    let range = format!("bytes 0-{}/{}", stored.len() - 1, stored.len());
                    (StatusCode::PARTIAL_CONTENT, [(CONTENT_RANGE, range)], stored.clone())
                        .into_response()
                }
                _ if is_allowed.load(Ordering::Relaxed) => "<ListBucketResult/>".into_response(),
                _ => StatusCode::FORBIDDEN.into_response(),
            }
        });
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let variables = seaweedfs::variables(&format!("http://{}", listener.local_addr().unwrap()));
    runtime.spawn(axum::serve(listener, s3).into_future());
    let node = start(&schedule("s3://backups"), variables);
    let wait_for_gauge = |value: u8| {
        node.wait_for_http("/metrics", &format!("\nkvs_backup_retention_failing {value}\n"))
    };

    wait_for_gauge(1);
    let status = run(&node, &["dump", "status"]);
    let retention = status.lines().find(|line| line.starts_with("retention:    failed at"));
    assert!(retention.is_some_and(|line| line.contains("access is denied")), "{status}");

    // A flush can't get its pin either, but the backups stay good.
    let pairs = Vec::from_iter((0..300).map(|key| (key, "value")));
    node.client().retry::<()>(cmd("MSET").arg(&pairs));
    wait_for(&node, |status| status["last_good"]["rows"].as_u64() >= Some(300));
    node.client().retry::<()>(&cmd("FLUSHALL"));
    wait_for(&node, |status| status["last_good"]["rows"].as_u64() < Some(100));
    node.wait_for_log("can't be pinned; make sure that");

    may_list.store(true, Ordering::Relaxed);
    wait_for_gauge(0);
    assert!(!run(&node, &["dump", "status"]).contains("retention"));
}

#[cfg(feature = "fs")]
#[test]
fn a_backup_without_snapshots_blocks_writes_instead_of_tearing_them() {
    let directory = TempDir::new().unwrap();
    let to = directory.path().to_str().unwrap();
    let node = Node::started(&[&schedule(to)[..], &["--backend", "fs"]].concat());
    // Blocking writes and resuming them each change the layout, which nothing else does on this node.
    let version = || node.wait_for_ring("no status", |_| true)["layout_version"].as_u64().unwrap();
    next_backup(&node);
    let before = version();
    next_backup(&node);
    assert!(version() >= before + 2, "the backup didn't block writes");
    node.client().retry::<u64>(cmd("INCR").arg("goals"));
}

#[test]
fn the_archive_of_a_job_outlives_the_data_directory() {
    let mut node = Node::started(&["--buckets", "8"]);
    run(&node, &["put", "greeting", "hello"]);
    for job in ["save", "load"] {
        node.request("POST /v1/jobs", "", &format!(r#"{{"job":"{job}","archive":"a.zip"}}"#));
        node.wait_for_http("/v1/jobs/1", r#""state":"done""#);
        assert_eq!(run(&node, &["get", "greeting"]), "hello\n");
        node.terminate();
        if job == "save" {
            node.wipe();
            node.start();
        }
    }
}

#[test]
fn a_directory_keeps_the_newest_backups_and_other_files() {
    let directory = TempDir::new().unwrap();
    let to = directory.path().join("backups").to_str().unwrap().to_owned();
    let mut node = Node::started(&[&schedule(&to)[..], &["--backup-keep", "2"]].concat());
    let first = next_backup(&node)["location"].as_str().unwrap().to_owned();
    let copy = format!("{first}.copy");
    fs::write(&copy, "").unwrap();
    until_true(&format!("{first} is not deleted"), || !list(&node, &to).contains(&first));
    assert_eq!(node.terminate(), Some(0));
    let archives = list(&node, &to);
    assert!(archives.contains(&copy) && archives.len() >= 3, "{archives:?}");
}

#[test]
#[ignore = "waits for a claim to lapse"]
fn another_node_takes_over_from_a_dead_one() {
    let output = TempDir::new().unwrap();
    let to = format!(
        "pipe:cd '{}'; while [ -e hold ]; do sleep 0.1; done; cat > last.zip",
        output.path().display()
    );
    let mut cluster = Cluster::start(3, &schedule(&to));
    let hold = output.path().join("hold");
    fs::write(&hold, "").unwrap();
    let running = wait_for(&cluster[0], |status| {
        // Only a held backup outlasts its interval by this much.
        let started = status["running"]["started_ms"].as_u64();
        started.is_some_and(|ms| kvs::env::Env::system().clock.now_ms() > ms + 3_000)
    });
    let name = &running["running"]["node"];
    let dead = cluster.nodes().iter().position(|node| *name == node.name).unwrap();
    cluster[dead].kill();
    fs::remove_file(hold).unwrap();
    let status = wait_for(&cluster[(dead + 1) % 3], |status| {
        status["last_failure"]["node"] == *name && status["failures"] == 0
    });
    assert_ne!(status["last_good"]["node"], *name);
}
