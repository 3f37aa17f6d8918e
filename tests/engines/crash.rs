//! Kills a process while it writes. Acknowledged writes must survive, and no write may be partially applied.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use kvs_core::env::{Random, SystemRandom};
use kvs_core::{Durability, RowKind};
use kvs_testkit::Process;
use kvs_tests::{Engine, bank, journal};
use tempfile::tempdir;

/// The number of kills. All rounds use the same directory.
const ROUNDS: usize = 6;

async fn loses_nothing_acknowledged(engine: Engine) {
    let dir = tempdir().unwrap();
    let mut last = 0;
    for round in 0..ROUNDS {
        let durability = [Durability::Interval, Durability::Os, Durability::Always][round % 3];
        let acknowledged = write_and_kill("write", engine, dir.path(), durability);
        let store = engine.open(dir.path()).unwrap();
        let found = journal::check(&store.rows(RowKind::Plain)).await.unwrap();
        assert!(
            found >= acknowledged && acknowledged > last,
            "round {round}, {durability:?}: {acknowledged} was acknowledged, {found} is there"
        );
        last = found;
    }
}

async fn leaves_no_partial_transaction(engine: Engine) {
    let dir = tempdir().unwrap();
    let mut last = 0;
    for durability in [Durability::Interval, Durability::Os, Durability::Always] {
        let acknowledged = write_and_kill("transfer", engine, dir.path(), durability);
        let store = engine.open(dir.path()).unwrap();
        let found = bank::check(&bank::of(&store)).await.unwrap();
        assert!(found >= acknowledged && acknowledged > last, "{acknowledged}, {found}");
        last = found;
    }
}

/// Kills a writer after a random number of acknowledgements, and returns the last acknowledged number.
fn write_and_kill(mode: &str, engine: Engine, dir: &Path, durability: Durability) -> u64 {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvs-tests-child"));
    command.args([mode, engine.name()]).arg(dir).arg(format!("{durability:?}"));
    let mut child = Process::spawn(command.stdout(Stdio::piped()));
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut next = || {
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        // A line truncated by the kill does not count as an acknowledgement.
        line.strip_suffix('\n').map(|number| number.parse::<u64>().unwrap())
    };
    let mut last = 0;
    // The `fs` engine syncs a file per row, and has no flush or compaction that only a long run would reach.
    let most = if engine.name() == "fs" { 100 } else { 300 };
    for _ in 0..1 + SystemRandom.next_u64() % most {
        last = next().expect("the writer runs until it is killed");
    }
    child.kill().unwrap();
    while let Some(number) = next() {
        last = number;
    }
    let status = child.wait().unwrap();
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&status), Some(9), "{status}");
    last
}

each_engine!(loses_nothing_acknowledged, leaves_no_partial_transaction);
