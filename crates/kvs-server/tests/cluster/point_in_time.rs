//! Restores from a continuous backup: `kvs dump list`, `changes`, `replay` and `load --until`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{fs, io};

use kvs::env::Env;
use kvs_testkit::{Process, signal};
use redis::cmd;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::Node;
use crate::seaweedfs::SeaweedFs;
use crate::support::{assert_contains, assert_fails, kvs_command, stdout_of, write};
use crate::{continuous_backup, retry, until_contains, until_true};

const RECORDS: &str = "plain records are as of 2";
const SOURCE: &str = "from: cluster kvs (";
const REPLACE: &str = "--replace --delete-current-data";

/// A node with a continuous backup.
struct Primary {
    node: Node,
    to: String,
    /// The working directory of the CLI, and its `TMPDIR`.
    scratch: TempDir,
}

impl Primary {
    fn start(to: &str, variables: Vec<(&'static str, String)>) -> Self {
        let mut node = Node::temporary(&["--backup-to", to, "--backup-continuous"]);
        (node.buckets, node.variables) = (Some(16), variables);
        node.start();
        Self { node, to: to.to_owned(), scratch: TempDir::new().unwrap() }
    }

    /// Builds a CLI command without a target. The word `BACKUP` stands for the backup's location.
    fn offline(&self, line: &str) -> Command {
        let words =
            line.split_whitespace().map(|word| if word == "BACKUP" { &self.to } else { word });
        let mut command = kvs_command(&Vec::from_iter(words));
        command.env_clear().envs(self.node.variables.clone());
        command.env("TMPDIR", self.scratch.path()).current_dir(&self.scratch);
        command
    }

    fn output(&self, line: &str) -> Output {
        self.offline(&format!("{line} --connect {}", self.node.addresses().resp)).output().unwrap()
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        stdout_of(self.output(line))
    }

    #[track_caller]
    fn json(&self, line: &str) -> Vec<Value> {
        let lines = self.run(&format!("{line} --json"));
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Waits until all writes so far can be restored, and returns the span.
    #[track_caller]
    fn wait_until_shipped(&self) -> Value {
        let now_ms = Env::system().clock.now_ms();
        retry("the span doesn't reach the present", || {
            let listing = self.offline("dump list BACKUP --json").output().unwrap();
            let first = listing.stdout.split(|byte| *byte == b'\n').next().unwrap();
            let span = serde_json::from_slice::<Value>(first).unwrap_or_default()["span"].take();
            if span["until_ms"].as_u64() > Some(now_ms) { Ok(span) } else { Err(listing) }
        })
    }

    /// Asserts that a restore and a replay are refused, and leave the key `coins` and the disk as they were.
    #[track_caller]
    fn assert_refused(&self, options: &str, code: i32, reason: &str) {
        let before = self.node.redis("GET coins");
        for line in
            [format!("dump load {options} {REPLACE}"), format!("dump replay {options} out.zip")]
        {
            let output = self.output(&line);
            assert_fails(&output, reason);
            assert_fails(&output, "Nothing was changed");
            assert_eq!((output.status.code(), files(self.scratch.path())), (Some(code), vec![]));
        }
        assert_eq!(self.node.redis("GET coins"), before);
    }
}

/// Lists a directory in order.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(fs::read_dir(dir).unwrap().map(|file| file.unwrap().path()));
    files.sort();
    files
}

/// Plays a game after the base, flushes it, and restores first a part and then all of it.
fn undo_a_flush(primary: &Primary) {
    let (node, scratch) = (&primary.node, primary.scratch.path());
    primary.wait_until_shipped();
    write(scratch, "players.csv", "id,name\n1,Ann Archer\n2,Bob Baker\n");
    write(scratch, "replay", "goal ".repeat(100_000));
    for line in [
        "board declare league --columns xp --periods season --cohort 2 --closings prizes",
        "board add league ann 9",
        "board add league bob 7",
        "board close league 1",
        "board add league bob 3",
        "table create players --key id",
        #[cfg(feature = "search")]
        "index create names --table players --text name",
        "table put players players.csv",
        "file put replays final replay",
        "file put replays semi replay",
        "file rm replays semi",
        "put plain record",
    ] {
        primary.run(line);
    }
    node.redis("SET wallet:ann 100\r\nMULTI\r\nDECRBY wallet:ann 30\r\nINCRBY wallet:bob 30\r\nRPUSH sold sword\r\nEXEC");
    node.client().send::<()>(cmd("SET").arg(b"odd\n\xff").arg(1)).unwrap();
    node.redis("SELECT 3\r\nSET wallet:cid 5");
    let state = || {
        if cfg!(feature = "search") {
            until_contains("1 found", || primary.run("search names archer"));
        }
        assert!(primary.run("file get replays final") == "goal ".repeat(100_000));
        let lines =
            ["board top league", "feed all prizes", "table query players", "file ls replays"];
        let keys =
            "MGET wallet:ann wallet:bob today\r\nLRANGE sold 0 -1\r\nSELECT 3\r\nGET wallet:cid";
        lines.map(|line| primary.run(line)).concat() + &node.redis(keys)
    };
    until_contains("league", || primary.run("feed all prizes"));
    let before = state();
    // Unlike a span, the status also waits for the record.
    continuous_backup::wait_until_shipped(node);
    node.redis("FLUSHALL\r\nSET today 1\r\nSET wallet:ann 0");
    primary.wait_until_shipped();

    // The operator finds the time.
    assert_contains(&primary.run("dump list BACKUP"), &["RESTORABLE FROM", ".zip"]);
    assert_contains(&primary.run("dump verify BACKUP --max-age 1h"), &["is intact", "CHAIN"]);
    let flushes = primary.output("dump changes BACKUP");
    let advice = String::from_utf8(flushes.stderr.clone()).unwrap();
    assert_contains(&stdout_of(flushes), &["Z  flushed  all databases\n"]);
    let until = &advice[advice.find("--until").unwrap()..];
    let flush_ms = primary.json("dump changes BACKUP")[0]["time_ms"].as_u64().unwrap();
    let changes = |options: &str| {
        let changes = primary.json(&format!("dump changes BACKUP {options}"));
        Value::from_iter(changes.iter().map(|it| json!([it["change"], it["db"], it["key"]])))
    };
    let (bob, flush) = (json!(["written", 0, "wallet:bob"]), json!(["flushed", null, null]));
    assert_eq!(changes("--name wallet:bob"), json!([bob, flush]));
    assert_eq!(changes("--name wallet:bob --limit 1"), json!([bob]));
    assert_eq!(changes(&format!("--name wallet:bob --since {flush_ms}")), json!([flush]));
    assert_eq!(
        changes(&format!("--prefix wallet: --db 3 {until}")),
        json!([["written", 3, "wallet:cid"]])
    );
    assert_contains(&primary.run("dump changes BACKUP --prefix odd"), &["  odd\\n\\xff\n"]);
    let closed_pipe = io::pipe().unwrap().1;
    stdout_of(primary.offline("dump changes BACKUP").stdout(closed_pipe).output().unwrap());

    // One prefix comes back beside today's data.
    let replayed = primary.json(&format!("dump replay BACKUP before.zip {until}")).remove(0);
    assert_eq!(replayed["time_ms"], flush_ms - 1);
    assert_contains(&primary.run("dump verify before.zip"), &[RECORDS]);
    assert_contains(&primary.run("dump load before.zip --prefix wallet:"), &[RECORDS]);
    let values: Vec<Option<u64>> =
        node.client().retry(cmd("MGET").arg(&["wallet:ann", "wallet:bob", "today"]));
    assert_eq!(values, [70, 30, 1].map(Some));
    assert!(!primary.run("ls").contains("sold"));

    // A deleted file is complete until its deletion.
    let removed = primary.json(&format!("dump changes BACKUP --name replays {until}"));
    let has_semi = |change: &Value| {
        let before_ms = change["time_ms"].as_u64().unwrap() - 1;
        primary.run(&format!("dump load BACKUP --until {before_ms} --name replays"));
        primary.run("file ls replays").contains("semi")
    };
    assert!(removed.iter().rev().any(has_semi));
    assert!(primary.run("file get replays semi") == "goal ".repeat(100_000));

    // Everything comes back.
    assert_fails(&primary.output("dump load BACKUP"), "add --until TIME or --until latest");
    let loaded = primary.run(&format!("dump load BACKUP {until} {REPLACE}"));
    assert_contains(&loaded, &[until.trim_start_matches("--until"), SOURCE]);
    assert!(!loaded.contains("as of the base"), "{loaded}");
    assert_eq!(state(), before);
    assert_eq!(primary.run("get plain").trim(), "record");

    // The restore is shipped too.
    primary.wait_until_shipped();
    let piped = primary.output("dump replay BACKUP -");
    assert_contains(&String::from_utf8_lossy(&piped.stderr), &[SOURCE]);
    write(scratch, "latest.zip", piped.stdout);
    primary.run(&format!("dump load latest.zip {REPLACE}"));
    assert_eq!(state(), before);
    assert_eq!(files(scratch).len(), 4, "temporary files are left");
}

#[test]
fn a_flush_is_undone_from_s3() {
    let Some(s3) = SeaweedFs::start() else { return };
    let primary = Primary::start("s3://backups/game", s3.variables());
    primary.assert_refused("s3://missing/game --until latest", 1, "NoSuchBucket");
    primary.assert_refused("s3://backups/other --until latest", 3, "has no continuous backup");
    undo_a_flush(&primary);
    assert!(!primary.node.log().contains("no conditional writes"));
}

#[test]
#[ignore = "repeats the test with S3"]
fn a_flush_is_undone_from_a_directory() {
    let to = TempDir::new().unwrap();
    undo_a_flush(&Primary::start(to.path().join("new").to_str().unwrap(), Vec::new()));
}

#[test]
fn an_unusable_backup_is_refused_by_name_before_anything_changes() {
    let dirs = [(); 2].map(|()| TempDir::new().unwrap());
    let [primary, other] =
        dirs.each_ref().map(|dir| Primary::start(dir.path().to_str().unwrap(), Vec::new()));
    let [log, other_log] = dirs.each_ref().map(|dir| dir.path().join("log"));
    primary.wait_until_shipped();
    primary.node.redis("SET coins 1");
    let [span, other_span] = [&primary, &other].map(Primary::wait_until_shipped);
    let [id, other_id] = [&span, &other_span].map(|span| span["cluster"].as_str().unwrap());
    primary.node.redis("SET coins 2");
    drop(other);

    for time in ["2020-01-01", "2999-01-01"] {
        let reason = format!("{time}T00:00:00Z is outside the span");
        primary.assert_refused(&format!("BACKUP --until {time}"), 1, &reason);
    }
    primary.assert_refused("BACKUP --until latest --cluster xyz", 3, "of cluster xyz");
    primary.assert_refused("typo --until latest", 1, "cannot read typo");
    assert_fails(&primary.output("dump load BACKUP"), "add --until TIME or --until latest");

    // The first segment after the base is needed, and isn't the last one.
    let base = files(&log.join("bases")).remove(0);
    let number = base.to_str().unwrap().rsplit('-').nth(1).unwrap().parse::<u64>().unwrap() + 1;
    let segment = log.join(format!("{id}/000001-{number:012}.segment"));
    let intact = fs::read(&segment).unwrap();
    let foreign = files(&other_log.join(other_id))
        .into_iter()
        .find(|file| file.extension().is_some_and(|it| it == "segment"));
    let foreign = fs::read(foreign.unwrap()).unwrap();
    let shipped = format!("BACKUP --until {}", span["until_ms"]);
    for (content, problem) in [
        (Some(&intact[..intact.len() - 1]), "is damaged".to_owned()),
        (Some(&foreign[..]), format!("belongs to another cluster, {other_id}")),
        (None, "is missing".to_owned()),
    ] {
        content.map_or_else(|| fs::remove_file(&segment), |it| fs::write(&segment, it)).unwrap();
        let reason = format!("{} {problem}", segment.display());
        primary.assert_refused(&shipped, 1, &reason);
        assert_fails(&primary.output("dump changes BACKUP"), &reason);
    }

    // A FIFO blocks the replay, like a hung mount. The confirmation comes before that, and a signal leaves no files.
    stdout_of(Command::new("mkfifo").arg(&segment).output().unwrap());
    assert_fails(
        &primary.output(&format!("dump load {shipped} --replace")),
        "add --delete-current-data",
    );
    let mut load = primary.offline(&format!("dump load {shipped} --data-dir new"));
    let mut load = Process::spawn(load.stderr(Stdio::piped()));
    until_true("the replay doesn't start", || files(primary.scratch.path()).len() >= 2);
    signal(&load, "-TERM");
    let error = io::read_to_string(load.stderr.take().unwrap()).unwrap();
    assert_eq!(error, "kvs: stopped by SIGTERM; nothing was changed\n");
    assert_eq!((load.wait().unwrap().code(), files(primary.scratch.path())), (Some(1), vec![]));
    fs::remove_file(&segment).unwrap();
    fs::write(&segment, intact).unwrap();

    // Two clusters share the location.
    fs::rename(other_log.join(other_id), log.join(other_id)).unwrap();
    for base in files(&other_log.join("bases")) {
        fs::rename(&base, log.join("bases").join(base.file_name().unwrap())).unwrap();
    }
    primary.assert_refused("BACKUP --until latest", 1, "several clusters");
    primary.assert_refused(
        &format!("BACKUP --until latest --cluster {other_id}"),
        1,
        ".zip is missing",
    );
    let loaded = primary.json(&format!("dump load {shipped} --cluster {id} --merge")).remove(0);
    assert_eq!(loaded["time_ms"], span["until_ms"]);
    assert_eq!(primary.node.client().retry::<u64>(cmd("GET").arg("coins")), 1);
}
