//! Column types, and indexes that cover lists.

use std::collections::BTreeMap;

use kvs_core::codec::{Bytes, Record};
use kvs_core::entity::{LocalEntities, header, operation};
use kvs_core::env::Env;
use kvs_core::{CallOptions, EntityStore, Key};
use kvs_sort::table::{
    BUILD_RECORDS, Built, Column, ColumnType, DateOrder, Find, INDEX_ROWS_MAX, Indexes, Table,
    TableCommand, TableError, TableKey,
};
use serde_json::{Value, json};

use crate::table::declared;

fn one(name: &str, column: Column) -> BTreeMap<String, Column> {
    [(name.to_owned(), column)].into()
}

async fn put(table: &Table, key: u32, record: Value) -> Result<u64, TableError> {
    table.put_all(vec![(TableKey::new(&key).unwrap(), record.to_record().unwrap())]).await
}

/// Returns the keys that `find` selects, reading one index row per page.
async fn keys(table: &Table, find: Find) -> Vec<u32> {
    let (mut find, mut keys) = (find.limit(1), Vec::new());
    loop {
        let page = table.find(&find).await.unwrap();
        keys.extend(page.records.iter().map(|(key, _)| key.decode::<u32>().unwrap()));
        let Some(next) = page.next else { return keys };
        find = find.after(next);
    }
}

#[tokio::test]
async fn inferred_types_only_widen() {
    use ColumnType::{Integer, Number, String};
    let (table, _) = declared(&Indexes::new().key(["id"])).await;
    for (name, column, is_accepted) in [
        ("id", Column::inferred(Integer), true),
        ("a", Column::inferred(Integer), true),
        ("a", Column::inferred(Number), true),
        ("a", Column::inferred(String), false),
        ("a", Column::declared(Integer), true),
        ("a", Column::inferred(Number), false),
        ("id", Column::declared(String), false),
        ("", Column::declared(String), false),
    ] {
        let declared = table.declare_columns(&one(name, column)).await;
        assert_eq!(declared.is_ok(), is_accepted, "{name} {column:?}");
        put(&table, 1, json!({ "id": 1 })).await.unwrap();
    }
    table.clear().await.unwrap();
    let columns = table.columns().await.unwrap();
    assert_eq!((columns.types["a"], columns.is_typed), (Column::declared(Integer), true));
}

#[tokio::test]
async fn a_table_with_records_keeps_its_indexes_as_they_are() {
    let (table, _) = declared(&Indexes::new().on(["lineup.name"])).await;
    put(&table, 1, json!({ "lineup": [{ "name": "a" }] })).await.unwrap();
    table.declare_columns(&one("a", Column::declared(ColumnType::Date))).await.unwrap();
    assert!(!table.columns().await.unwrap().is_typed);
    assert_eq!(table.check(None).await.unwrap().problems, [""; 0]);
}

#[tokio::test]
async fn an_index_finds_a_record_once_by_any_item_of_a_list() {
    let (table, _) = declared(&Indexes::new().on(["lineup.name"])).await;
    table.declare_columns(&BTreeMap::new()).await.unwrap();
    let team = |names: &[&str]| {
        let lineup: Vec<_> = names.iter().map(|name| json!({ "name": name })).collect();
        json!({ "lineup": lineup, "tags": names })
    };
    put(&table, 1, team(&["x", "b"])).await.unwrap();
    put(&table, 1, team(&["a", "c", "c"])).await.unwrap();
    put(&table, 2, team(&["b", "c"])).await.unwrap();
    put(&table, 3, team(&[])).await.unwrap();
    table.declare(&Indexes::new().on(["tags"])).await.unwrap();
    while table.build().await.unwrap() != Built::All {}
    for field in ["lineup.name", "tags"] {
        let by = || Find::by([field]);
        assert_eq!(keys(&table, by()).await, [1, 2]);
        assert_eq!(keys(&table, by().descending()).await, [2, 1]);
        assert_eq!(keys(&table, by().equal("c").unwrap()).await, [1, 2]);
        assert_eq!(keys(&table, by().range("b"..).unwrap()).await, [2, 1]);
        assert_eq!(keys(&table, by().equal("x").unwrap()).await, [0; 0]);
    }
    let checked = table.check(None).await.unwrap();
    assert_eq!((checked.terms, checked.problems.len()), (8, 0));
    let many = put(&table, 4, json!({ "tags": Vec::from_iter(0..=INDEX_ROWS_MAX) })).await;
    assert!(matches!(many, Err(TableError::Record { .. })));
}

#[tokio::test]
async fn the_stored_format_is_stable() {
    let (table, rows) = declared(&Indexes::new()).await;
    let mut column = Column::inferred(ColumnType::DateTime);
    (column.date_order, column.is_utc, column.fraction_digits) = (Some(DateOrder::Mdy), true, 3);
    table.declare_columns(&one("a", column)).await.unwrap();
    let stored = rows.get(&Key::new(b"table", header::CLUSTERING)).await.unwrap().unwrap();
    // Version 3: the fields of version 1, followers, change counter, columns, whether it is typed.
    let expected = b"\x01\x05table\x01\x03\x00\x01\x10\x00\x00\x00\x00\x00\x00\x00\x01\x01a\x04\x00\x01\x01\x00\x01\x03\x01";
    assert_eq!(stored.escape_ascii().to_string(), expected.escape_ascii().to_string());
}

#[tokio::test]
async fn a_declared_type_refuses_other_values() {
    let (table, _) = declared(&Indexes::new()).await;
    table.declare_columns(&one("zip", Column::inferred(ColumnType::String))).await.unwrap();
    put(&table, 1, json!({ "zip": [10_001] })).await.unwrap();
    let types = one("zip", Column::declared(ColumnType::String));
    assert!(matches!(table.declare_columns(&types).await, Err(TableError::Declaration { .. })));
    put(&table, 1, json!({ "zip": "10001" })).await.unwrap();
    table.declare_columns(&types).await.unwrap();
    for zip in [json!(10_001), json!(["10001", 10_002])] {
        let refused = put(&table, 2, json!({ "zip": zip })).await;
        assert!(matches!(refused, Err(TableError::Record { .. })), "{refused:?}");
    }
    put(&table, 2, json!({ "zip": null })).await.unwrap();
}

#[tokio::test]
async fn no_record_slips_in_behind_the_check_of_a_new_type() {
    let store = LocalEntities::new(crate::rows());
    let table = Table::new(store.rows(), "table");
    table.declare(&Indexes::new()).await.unwrap();
    for key in 0..=BUILD_RECORDS as u32 {
        put(&table, key, json!({ "zip": "10001" })).await.unwrap();
    }
    let types = one("zip", Column::declared(ColumnType::String));
    let (options, env) = (CallOptions::default(), Env::system());
    let step = async |after| -> Result<Option<Bytes>, TableError> {
        let command = TableCommand::CheckColumns { types: types.clone(), after };
        operation::run(&store, b"table", command, &options, &env).await
    };

    let after = step(None).await.unwrap();
    let stored = store.rows().get(&Key::new(b"table", header::CLUSTERING)).await.unwrap().unwrap();
    // Version 5: the fields of version 4, the types that are being checked, and the last key that fits them.
    let last = after.clone().unwrap().0;
    let fields =
        b"\x01\x05table\x01\x05\x00\x01\x10\x01\x01\xe9\x07\x00\x00\x00\x00\x00\x00\x00\x00\x00";
    let check = b"\x01\x01\x03zip\x05\x01\x00\x00\x00\x00";
    assert_eq!(stored, [&fields[..], &check[..], &[last.len() as u8][..], &last[..]].concat());

    put(&table, 0, json!({ "zip": 10_001 })).await.unwrap();
    assert!(matches!(step(after).await, Err(TableError::Declaration { .. })));
    assert!(table.declare_columns(&types).await.is_err());
    assert!(table.columns().await.unwrap().types.is_empty());

    put(&table, 0, json!({ "zip": "10001" })).await.unwrap();
    let after = step(None).await.unwrap();
    put(&table, 1, json!({ "zip": "10002" })).await.unwrap();
    assert_eq!(step(after).await.unwrap(), None);
    assert_eq!(table.columns().await.unwrap().types, types);
}

#[tokio::test]
async fn an_inferred_type_refuses_only_what_queries_would_miss() {
    let (table, _) = declared(&Indexes::new()).await;
    put(&table, 1, json!({ "zip": 10_001 })).await.unwrap();
    let types = one("zip", Column::inferred(ColumnType::String));
    assert!(matches!(table.declare_columns(&types).await, Err(TableError::Declaration { .. })));
    table.clear().await.unwrap();
    table.declare_columns(&types).await.unwrap();
    table.declare_columns(&one("n", Column::inferred(ColumnType::Integer))).await.unwrap();
    for (record, is_accepted) in [
        (json!({ "zip": 10_001 }), false),
        (json!({ "n": "7" }), false),
        (json!({ "n": "ill", "zip": "10001" }), true),
        (json!({ "n": "007" }), true),
    ] {
        assert_eq!(put(&table, 1, record.clone()).await.is_ok(), is_accepted, "{record}");
    }
}
