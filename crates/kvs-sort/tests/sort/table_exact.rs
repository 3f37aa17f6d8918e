//! Exact indexes and outdated ones: long integers, and the lists of untyped tables.

use std::sync::Arc;

use kvs_core::codec::JsonRecord;
use kvs_core::entity::header;
use kvs_core::entity::operation::{Context, Operation};
use kvs_core::env::Env;
use kvs_core::{CallOptions, Dba, Key, Scan, Value};
use kvs_sort::table::{
    Built, Find, FoundRecords, Indexes, TERM_AND_KEY_BYTES_MAX, Table, TableCommand, TableError,
    TableInfo, TableKey,
};
use serde_json::json;

use crate::table::declared;
use crate::{all, rows};

const LONG: i128 = 10_i128.pow(30);

async fn run<A: Value>(rows: &Arc<dyn Dba>, command: TableCommand) -> A {
    let (options, env) = (CallOptions::default(), Env::system());
    let context = Context::new(rows.clone(), b"table", &options, &env);
    command.apply(context).await.unwrap().take().unwrap()
}

/// Like [`declared`], but with the indexes that release 0.1.2 creates.
pub(crate) async fn outdated(indexes: &Indexes) -> (Table, Arc<dyn Dba>) {
    let rows = rows();
    let _: TableInfo = run(&rows, TableCommand::DeclareOutdated { indexes: indexes.clone() }).await;
    (Table::new(rows.clone(), "table"), rows)
}

fn record(key: u32, json: impl ToString) -> (TableKey, JsonRecord) {
    (TableKey::new(&key).unwrap(), JsonRecord { version: 1, text: json.to_string() })
}

async fn put(table: &Table, key: u32, json: impl ToString) -> Result<u64, TableError> {
    table.put_all(vec![record(key, json)]).await
}

fn teams(ids: impl IntoIterator<Item = i32>) -> serde_json::Value {
    json!({ "teams": Vec::from_iter(ids.into_iter().map(|id| json!({ "id": id }))) })
}

/// Returns the keys that `find` selects, reading one index row per page.
async fn keys(rows: &Arc<dyn Dba>, find: Find) -> Vec<u32> {
    let (mut find, mut keys) = (find.limit(1), Vec::new());
    loop {
        let page: FoundRecords =
            run(rows, TableCommand::Find { find: find.clone(), or_digits: true }).await;
        keys.extend(page.records.iter().map(|(key, _)| key.decode::<u32>().unwrap()));
        let Some(next) = page.next else { return keys };
        find = find.after(next);
    }
}

async fn assert_consistent(table: &Table) {
    assert_eq!(table.check(None).await.unwrap().problems, [""; 0]);
}

#[tokio::test]
async fn long_integers_match_exactly_in_both_kinds_of_index() {
    let (indexes, by) = (Indexes::new().on(["n", "m"]), || Find::by(["n", "m"]));
    for ((table, rows), from_two) in
        [(declared(&indexes).await, [2, 1, 4]), (outdated(&indexes).await, [1, 2, 4])]
    {
        for (key, n) in [(1, LONG + 3), (2, LONG + 2), (3, LONG - 1)] {
            put(&table, key, format!(r#"{{"n":{n},"m":0}}"#)).await.unwrap();
        }
        put(&table, 4, json!({ "n": (LONG + 2).to_string(), "m": 0 })).await.unwrap();
        let two = || by().equal(&(LONG + 2)).unwrap().equal(&0).unwrap();
        assert_eq!(keys(&rows, two()).await, [2, 4]);
        assert_eq!(keys(&rows, two().descending()).await, [4, 2]);
        assert_eq!(keys(&rows, by().range(LONG + 2..).unwrap()).await, from_two);
        assert_eq!(keys(&rows, by().range(0..LONG).unwrap()).await, [3]);
        assert_consistent(&table).await;
    }
}

#[tokio::test]
async fn a_long_integer_leaves_the_size_limit_as_it_was() {
    let (table, rows) = declared(&Indexes::new().unique(["n", "s"])).await;
    let s = "x".repeat(TERM_AND_KEY_BYTES_MAX - 11 - 3 - 11);
    let json = |n: i128| format!(r#"{{"n":{n},"s":"{s}"}}"#);
    put(&table, 1, json(LONG + 1)).await.unwrap();
    put(&table, 2, json(LONG + 2)).await.unwrap();
    assert!(matches!(put(&table, 3, json(LONG + 2)).await, Err(TableError::NotUnique { .. })));
    assert_eq!(keys(&rows, Find::by(["n", "s"]).equal(&(LONG + 2)).unwrap()).await, [2]);
}

#[tokio::test]
async fn adding_an_index_again_finds_the_lists_that_it_skipped() {
    let (indexes, by) = (Indexes::new().on(["teams.id"]), || Find::by(["teams.id"]));
    let (table, rows) = outdated(&indexes).await;
    let odd = json!({ "teams": [{ "id": {} }, { "id": "x".repeat(2_000) }, { "id": 4 }] });
    for (key, json) in (1..).zip([teams([7, 5]), teams(3..303), odd, teams([6])]) {
        put(&table, key, json).await.unwrap();
    }
    // The outdated index has no rows, so the queries read the records.
    assert_eq!(keys(&rows, by()).await, [2, 3, 1, 4]);
    assert_eq!(keys(&rows, by().equal(&5).unwrap()).await, [1, 2]);

    table.drop_index(&["teams.id".to_owned()]).await.unwrap();
    table.declare(&indexes).await.unwrap();
    while table.build().await.unwrap() != Built::All {}
    assert_eq!(keys(&rows, by()).await, [2, 3, 1, 4]);
    assert_eq!(keys(&rows, by().descending()).await, [3, 2, 1, 4]);
    assert_eq!(keys(&rows, by().equal(&5).unwrap()).await, [1, 2]);
    assert_consistent(&table).await;

    put(&table, 1, teams(100..400)).await.unwrap();
    put(&table, 2, teams([5])).await.unwrap();
    table.delete_all(&[TableKey::new(&3).unwrap()]).await.unwrap();
    assert_eq!(keys(&rows, by()).await, [2, 4, 1]);
    assert_consistent(&table).await;

    table.drop_index(&["teams.id".to_owned()]).await.unwrap();
    while table.cleanup(100).await.unwrap().more {}
    assert_eq!(all(rows.stream(b"table", Scan::all())).await.len(), 1 + 3);
}

#[tokio::test]
async fn a_large_table_refuses_an_outdated_index_that_may_lack_records() {
    let (table, _) = outdated(&Indexes::new().on(["teams.id"]).on(["name"])).await;
    for first in (0..=10_000).step_by(250) {
        table.put_all((first..first + 250).map(|key| record(key, "{}")).collect()).await.unwrap();
    }
    let refused = table.find(&Find::by(["teams.id"])).await.unwrap_err();
    assert!(refused.to_string().contains("teams.id --drop"), "{refused}");
    table.find(&Find::by(["name"])).await.unwrap();
}

#[tokio::test]
async fn a_batch_with_too_many_index_rows_is_accepted() {
    let (table, _) = declared(&Indexes::new().on(["teams.id"])).await;
    let records = (0..50).map(|key| record(key, teams(0..250)));
    assert_eq!(table.put_all(records.collect()).await.unwrap(), 50);
    let found = table.find(&Find::by(["teams.id"]).equal(&249).unwrap()).await.unwrap();
    assert_eq!(found.records.len(), 50);
}

#[tokio::test]
async fn a_unique_index_covers_lists_of_any_length() {
    let unique = Indexes::new().unique(["teams.id"]);
    for (one, other) in [(0..2, 1..3), (0..300, 299..301), (0..2, 1..301), (0..300, 299..600)] {
        let (table, _) = declared(&unique).await;
        put(&table, 1, teams(one.clone())).await.unwrap();
        let refused = put(&table, 2, teams(other.clone())).await;
        assert!(matches!(refused, Err(TableError::NotUnique { .. })), "{one:?} {other:?}");
        put(&table, 2, teams(other.clone().skip(1))).await.unwrap();

        let (table, _) = declared(&Indexes::new()).await;
        table.put_all(vec![record(1, teams(one)), record(2, teams(other))]).await.unwrap();
        table.declare(&unique).await.unwrap();
        assert!(matches!(table.build().await.unwrap(), Built::Dropped { .. }));
    }
}

#[tokio::test]
async fn the_stored_format_is_stable() {
    let (table, rows) = declared(&Indexes::new().on(["n"])).await;
    put(&table, 7, r#"{"n":100000000000000000001}"#).await.unwrap();
    let key = Key::new(b"table", header::CLUSTERING);
    assert!(rows.get(&key).await.unwrap().unwrap().starts_with(b"\x01\x05table\x01\x01"));
    put(&table, 8, json!({ "n": Vec::from_iter(0..300) })).await.unwrap();
    let stored = rows.get(&key).await.unwrap().unwrap();
    // Version 4 ends with the overflow lists: index 2^31 has the list 1.
    assert!(stored.starts_with(b"\x01\x05table\x01\x04"));
    assert!(stored.ends_with(&[1, 0x80, 0x80, 0x80, 0x80, 8, 1]));
    let stored = all(rows.stream(b"table", Scan::all())).await;
    let shown = stored.iter().skip(3).map(|row| row.clustering.escape_ascii().to_string());
    let expected = [
        r"\x10\x00\x01\x00\x00\x00\x01\x02\xc0 \x00\x00\x00\x00\x00\x00\x80\x00",
        r"\x10\x00\x01\x80\x00\x00\x00\x02\xc4\x15\xaf\x1dx\xb5\x8c@\xff\xff\x00\x15100000000000000000001\x02\xc0\x1c\x00\x00\x00\x00\x00\x00\x80\x00",
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}
