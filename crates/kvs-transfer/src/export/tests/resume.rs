//! Imports that must not add a row twice.

use std::sync::Arc;

use kvs::CallOptions;
use tokio::sync::Notify;

use super::*;
use crate::progress::Update;

/// More rows than fit in two batches of any type.
const ROWS: u64 = 2_100;

fn file() -> String {
    let rows = (0..ROWS).map(|row| format!("p{row},3,e{row}\n"));
    format!("member,score,value\n{}", String::from_iter(rows))
}

fn adding(kind: &str) -> ImportOptions {
    let has_scores = ["zset", "leaderboard", "board"].contains(&kind);
    ImportOptions { mode: has_scores.then_some(Mode::Add), ..of_type(kind) }
}

/// Cancels an import after its first batch.
async fn interrupt(kvs: &Kvs, name: &str, options: ImportOptions) {
    let written = Arc::new(Notify::new());
    let signal = written.clone();
    let progress = Progress::new(move |update| {
        if matches!(update, Update::Position(_)) {
            signal.notify_one();
        }
    });
    let source = Source::spool("file", file().as_bytes()).unwrap();
    tokio::select! {
        biased;
        () = written.notified() => {}
        imported = import(kvs, name, source, options, progress) => panic!("{imported:?}"),
    }
}

/// Returns how many copies of the file's rows an entity holds.
async fn copies_in(kvs: &Kvs, name: &str) -> f64 {
    let chunks = export(kvs, &all(name), Format::JsonLines, true).await.unwrap();
    let text: String = chunks.map_ok(|chunk| chunk.text).try_collect().await.unwrap();
    let rows = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    // A stream's export ends with its counters.
    let rows = rows.filter(|row| row["item"].is_null());
    rows.map(|row| row["score"].as_f64().map_or(1.0, |score| score / 3.0)).sum::<f64>()
        / ROWS as f64
}

#[tokio::test]
async fn each_row_is_added_once() {
    let kvs = Kvs::memory();
    let rules = Rules::new([Column::int("score")]);
    let _: kvs::Board<String, i64> = kvs.board("board", &rules).await.unwrap();
    for kind in ["feed", "list", "stream", "zset", "leaderboard", "board"] {
        interrupt(&kvs, kind, adding(kind)).await;
        assert!(copies_in(&kvs, kind).await < 1.0, "{kind}");
        assert_eq!(read(&kvs, kind, &file(), adding(kind)).await.unwrap(), ROWS, "{kind}");
        let refused = read(&kvs, kind, &file(), adding(kind)).await.unwrap_err().to_string();
        assert!(
            refused.contains("--again") && refused.contains("nothing was changed"),
            "{refused}"
        );
        assert_eq!(copies_in(&kvs, kind).await, 1.0, "{kind}");
    }
}

#[tokio::test]
async fn a_second_import_of_a_file_resumes_too() {
    let (kvs, again) = (Kvs::memory(), ImportOptions { again: true, ..adding("zset") });
    read(&kvs, "goals", &file(), adding("zset")).await.unwrap();
    interrupt(&kvs, "goals", again.clone()).await;
    read(&kvs, "goals", &file(), again).await.unwrap();
    assert_eq!(copies_in(&kvs, "goals").await, 2.0);
}

#[tokio::test]
async fn another_column_or_a_deleted_entity_needs_no_flag() {
    let (kvs, text) = (Kvs::memory(), "member,goals,assists\nann,3,2\n");
    let adding = |column: &str| ImportOptions { score: vec![column.into()], ..adding("zset") };
    read(&kvs, "points", text, adding("goals")).await.unwrap();
    read(&kvs, "points", text, adding("assists")).await.unwrap();
    read(&kvs, "points", text, adding("Goals")).await.unwrap_err();
    let points = kvs.zset::<Vec<u8>>("points");
    assert_eq!(points.scores(vec![b"ann".to_vec()]).await.unwrap(), [Some(5.0)]);
    kvs.entities().remove("points", &CallOptions::default()).await.unwrap();
    read(&kvs, "points", text, adding("goals")).await.unwrap();
    assert_eq!(points.scores(vec![b"ann".to_vec()]).await.unwrap(), [Some(3.0)]);
}

#[tokio::test]
async fn the_user_decides_if_items_were_removed_since_the_interruption() {
    let kvs = Kvs::memory();
    for (name, resume) in [("consumed", true), ("deleted", false)] {
        interrupt(&kvs, name, adding("list")).await;
        let list = kvs.list::<Vec<u8>>(name);
        let expected = if resume { ROWS - list.len().await.unwrap() } else { ROWS };
        kvs.entities().remove(name, &CallOptions::default()).await.unwrap();
        let refused = read(&kvs, name, &file(), adding("list")).await.unwrap_err().to_string();
        assert!(refused.contains("--resume") && refused.contains("--again"), "{refused}");
        let decided = ImportOptions { resume, again: !resume, ..adding("list") };
        read(&kvs, name, &file(), decided).await.unwrap();
        assert_eq!(list.len().await.unwrap(), expected);
    }
}

#[tokio::test]
async fn the_user_decides_if_a_period_has_closed_since_the_interruption() {
    let (kvs, rules) = (Kvs::memory(), Rules::new([Column::int("score")]).periods([Cycle::Season]));
    let board: kvs::Board<String, i64> = kvs.board("board", &rules).await.unwrap();
    interrupt(&kvs, "board", adding("board")).await;
    let first = board.top(0).await.unwrap().period;
    board.close_season().await.unwrap();
    for again in [false, true] {
        let refused =
            read(&kvs, "board", &file(), ImportOptions { again, ..adding("board") }).await;
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains(&format!("changed from {} to", first.id)), "{refused}");
    }
    read(&kvs, "board", &file(), ImportOptions { resume: true, ..adding("board") }).await.unwrap();
    assert_eq!(board.top(0).await.unwrap().period.members, ROWS - first.members);
}

#[tokio::test]
async fn other_rows_of_a_file_or_a_drained_queue_need_the_flag() {
    let (kvs, text) = (Kvs::memory(), "member,score,value\nann,9,a\nbob,4,b\nTotal,13,\n");
    let with = |totals| {
        let mut options = adding("zset");
        options.rows.totals = Some(totals);
        options
    };
    read(&kvs, "points", text, with(TotalRows::Keep)).await.unwrap();
    let refused = read(&kvs, "points", text, with(TotalRows::Skip)).await.unwrap_err();
    assert!(refused.to_string().contains("--again"), "{refused}");

    read(&kvs, "jobs", "value\na\n", adding("list")).await.unwrap();
    kvs.entities().remove("jobs", &CallOptions::default()).await.unwrap();
    let refused = read(&kvs, "jobs", "value\na\n", adding("list")).await.unwrap_err();
    assert!(refused.to_string().contains("--again"), "{refused}");
}
