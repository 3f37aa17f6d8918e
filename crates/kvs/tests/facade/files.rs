//! Files on a cluster in which one node dies.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::{FileError, Files, Kvs};
use kvs_rng::log::Owner;
use tokio::time::{sleep, timeout};

use crate::nodes::cluster;

/// A timeout that only a hang can reach, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(10);

const DIRECTORY: &str = "logs";
const FILE: &str = "match.log";
/// The size of each append.
const PIECE: usize = 8;
/// The number of successful appends per writer.
const PIECES: usize = 60;

#[tokio::test(flavor = "multi_thread")]
async fn files_are_written_and_read_while_the_owner_of_their_directory_dies() {
    let temp = tempfile::tempdir().unwrap();
    let mut nodes = cluster(temp.path(), 4).await;
    let owns = |kvs: &Kvs| kvs.node().unwrap().owners().owner(DIRECTORY.as_bytes()) == Owner::Here;
    let owner = nodes.remove(nodes.iter().position(owns).unwrap());
    let [first, second, third] = [0, 1, 2].map(|node| nodes[node].files(DIRECTORY));
    retry(|| first.create(FILE)).await;

    let (appended, ended) = (Cell::new(0), Cell::new(false));
    let writing = async {
        let both = tokio::join!(append(&first, 'a', &appended), append(&second, 'b', &appended));
        ended.set(true);
        [both.0, both.1].concat()
    };
    let dying = async {
        kvs_testkit::eventually(async || appended.get() >= PIECES / 2).await;
        drop(owner);
    };
    let reading = async {
        let mut before = Vec::new();
        while !ended.get() {
            let now = retry(|| read(&third, ..)).await;
            assert!(
                now.starts_with(&before) && now.len() % PIECE == 0,
                "a partial append is visible"
            );
            before = now;
        }
    };
    let all = async { tokio::join!(writing, dying, reading).0 };
    let acknowledged = timeout(TIMEOUT, all).await.expect("the appends timed out");

    let whole = retry(|| read(&third, ..)).await;
    let mut pieces: Vec<_> = whole.chunks(PIECE).collect();
    pieces.sort_unstable();
    assert!(pieces.is_sorted_by(|a, b| a < b), "an append was applied twice");
    for (range, piece) in acknowledged {
        let found = retry(|| read(&third, range.clone())).await;
        assert_eq!(found, piece.as_bytes(), "{range:?}");
    }
}

/// Appends unique pieces until enough are acknowledged, and returns their byte ranges.
async fn append(files: &Files, writer: char, appended: &Cell<usize>) -> Vec<(Range<u64>, String)> {
    let mut acknowledged = Vec::new();
    for number in 0.. {
        let piece = format!("{writer}{number:07}");
        match files.append_bytes(FILE, piece.as_bytes()).await {
            Ok(range) => acknowledged.push((range, piece)),
            // The append may have been applied, so it isn't retried.
            Err(FileError::Dba(_) | FileError::Upload(_)) => sleep(PAUSE).await,
            Err(error) => panic!("{error}"),
        }
        appended.set(appended.get() + 1);
        if acknowledged.len() == PIECES {
            break;
        }
    }
    acknowledged
}

async fn read(files: &Files, range: impl std::ops::RangeBounds<u64>) -> Result<Vec<u8>, FileError> {
    files.read_range(FILE, range).await?.try_concat().await
}

/// Retries `work`, which may fail during a failover.
async fn retry<T, F>(mut work: impl FnMut() -> F) -> T
where
    F: Future<Output = Result<T, FileError>>,
{
    let insist = async {
        loop {
            match work().await {
                Ok(done) => return done,
                Err(FileError::Dba(error)) if error.is_retryable() => sleep(PAUSE).await,
                Err(error) => panic!("{error}"),
            }
        }
    };
    timeout(TIMEOUT, insist).await.expect("the operation kept failing")
}
