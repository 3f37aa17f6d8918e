//! Compares a table with a list of its records.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_core::codec::{Bytes, JsonRecord, Record};
use kvs_core::entity::{Scope, header};
use kvs_core::{Dba, DbaError, Scan, Value as _};
use kvs_sort::table::{
    Built, Digest, Find, Indexes, Replacement, TERM_AND_KEY_BYTES_MAX, Table, TableError, TableKey,
};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::table_exact::outdated;
use crate::{all, block_on, rows};

/// Records by encoded key. The unit tests of `term` check that this order is the order of the values.
type Model = BTreeMap<TableKey, Value>;

#[derive(Clone, Debug)]
enum Change {
    Put(Vec<(i8, Value)>),
    Delete(Vec<i8>),
    Index(usize),
    Drop(usize),
    Build,
    Clear,
    Cleanup(usize),
}

const INDEXES: [(&[&str], bool); 4] =
    [(&["a"], false), (&["b", "a"], false), (&["u"], true), (&["in.b"], false)];

fn value() -> impl Strategy<Value = Value> {
    prop_oneof![
        3 => (-3..3_i8).prop_map(Value::from),
        1 => (-3..3_i8).prop_map(|n| json!(f64::from(n) / 2.0)),
        3 => "[ab\0]{0,2}".prop_map(Value::from),
        1 => any::<bool>().prop_map(Value::from),
        1 => Just(Value::Null),
    ]
}

fn record() -> impl Strategy<Value = Value> {
    let unique = prop_oneof![2 => Just(Value::Null), 1 => (0..40_u8).prop_map(Value::from)];
    let bad = prop_oneof![40 => Just(json!({})), 1 => Just(json!([1]))];
    (value(), value(), unique, bad).prop_map(|(a, b, u, inner)| match a {
        Value::Null => json!({ "b": b, "u": u, "in": inner }),
        a => json!({ "a": a, "b": b.clone(), "u": u, "in": { "b": if inner.is_array() { json!({}) } else { b } } }),
    })
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let change = prop_oneof![
        20 => prop::collection::vec((-20..20_i8, record()), 1..8).prop_map(Change::Put),
        5 => prop::collection::vec(-20..20_i8, 1..5).prop_map(Change::Delete),
        4 => (0..INDEXES.len()).prop_map(Change::Index),
        1 => (0..INDEXES.len()).prop_map(Change::Drop),
        4 => Just(Change::Build),
        1 => Just(Change::Clear),
        2 => (1..20_usize).prop_map(Change::Cleanup),
    ];
    prop::collection::vec(change, 0..60)
}

/// Returns a new table named `table`, and its rows.
pub(crate) async fn declared(indexes: &Indexes) -> (Table, Arc<dyn Dba>) {
    let rows = rows();
    let table = Table::new(rows.clone(), "table");
    table.declare(indexes).await.unwrap();
    (table, rows)
}

fn fields(index: usize) -> Vec<String> {
    INDEXES[index].0.iter().map(|field| (*field).to_owned()).collect()
}

fn key(key: &(impl serde::Serialize + ?Sized)) -> TableKey {
    TableKey::new(key).unwrap()
}

fn put_of(records: &[(i8, Value)]) -> Vec<(TableKey, JsonRecord)> {
    records.iter().map(|(k, record)| (key(k), record.to_record().unwrap())).collect()
}

/// Returns a record's values in these fields; `None` if it isn't in their index.
fn terms<'a>(record: &'a Value, fields: &[String]) -> Option<Vec<&'a Value>> {
    let member = |name: &String| match name.split_once('.') {
        Some((outer, inner)) => record.get(outer)?.get(inner),
        None => record.get(name),
    };
    fields.iter().map(|name| member(name).filter(|value| !value.is_null())).collect()
}

/// The expected order of indexed values.
fn compare(one: &Value, other: &Value) -> Ordering {
    match (one, other) {
        (Value::Bool(one), Value::Bool(other)) => one.cmp(other),
        (Value::Number(one), Value::Number(other)) => {
            one.as_f64().partial_cmp(&other.as_f64()).unwrap()
        }
        (Value::String(one), Value::String(other)) => one.cmp(other),
        _ => {
            let kind = |value: &Value| match value {
                Value::Bool(_) => 0,
                Value::Number(_) => 1,
                _ => 2,
            };
            kind(one).cmp(&kind(other))
        }
    }
}

fn compare_all(one: &[&Value], other: &[&Value]) -> Ordering {
    one.iter()
        .zip(other)
        .map(|(one, other)| compare(one, other))
        .find(|it| it.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn clash(model: &Model) -> bool {
    let unique: Vec<_> = model.values().filter_map(|record| terms(record, &fields(2))).collect();
    let distinct: BTreeSet<String> = unique.iter().map(|terms| terms[0].to_string()).collect();
    distinct.len() < unique.len()
}

async fn apply(table: &Table, model: &mut Model, change: Change) {
    let info = table.info().await.unwrap();
    match change {
        Change::Put(records) => {
            let mut after = model.clone();
            after.extend(records.iter().map(|(k, record)| (key(k), record.clone())));
            let added = after.len() - model.len();
            let unique = info.indexes.iter().find(|index| index.is_unique);
            let is_bad = |record: &Value| record["in"]["b"].is_object();
            match table.put_all(put_of(&records)).await {
                Ok(found) => {
                    assert_eq!(found, added as u64);
                    assert!(!unique.is_some_and(|index| index.is_ready) || !clash(&after));
                    *model = after;
                }
                Err(TableError::NotUnique { .. }) => assert!(unique.is_some() && clash(&after)),
                Err(TableError::Record { problem, .. }) => {
                    assert!(records.iter().any(|(_, record)| is_bad(record)), "{problem}");
                }
                Err(error) => panic!("{error}"),
            }
        }
        Change::Delete(keys) => {
            let keys: Vec<_> = keys.iter().map(key).collect();
            let deleted = keys.iter().filter(|key| model.remove(key).is_some()).count();
            assert_eq!(table.delete_all(&keys).await.unwrap(), deleted as u64);
        }
        Change::Index(index) => {
            let (on, is_unique) = INDEXES[index];
            let indexes = Indexes::new();
            let indexes =
                if is_unique { indexes.unique(on.to_vec()) } else { indexes.on(on.to_vec()) };
            table.declare(&indexes).await.unwrap();
        }
        Change::Drop(index) => {
            let is_there = info.indexes.iter().any(|it| it.fields == fields(index));
            assert_eq!(table.drop_index(&fields(index)).await.unwrap(), is_there);
        }
        Change::Build => {
            if let Built::Dropped { index, problem } = table.build().await.unwrap() {
                assert!(index == "u" && clash(model) || index == "in.b", "{index}: {problem}");
            }
        }
        Change::Clear => {
            assert_eq!(table.clear().await.unwrap(), model.len() as u64);
            model.clear();
        }
        Change::Cleanup(limit) => {
            assert!(table.cleanup(limit).await.unwrap().removed <= limit as u64);
        }
    }
}

/// Returns all results of a query, read in pages of three.
async fn found(table: &Table, find: Find) -> Result<Vec<(TableKey, Value)>, TableError> {
    let (mut records, mut next) = (Vec::new(), Some(find.limit(3)));
    while let Some(find) = next {
        let page = table.find(&find).await?;
        for (key, Bytes(record)) in page.records {
            let record = JsonRecord::from_bytes(&record)?;
            records.push((key, Value::from_record(&record)?));
        }
        next = page.next.map(|after| find.after(after));
    }
    Ok(records)
}

async fn check(table: &Table, model: &Model) {
    let mut after = None;
    loop {
        let checked = table.check(after.as_ref()).await.unwrap();
        assert_eq!(checked.problems, [""; 0]);
        after = checked.next;
        if after.is_none() {
            break;
        }
    }
    let info = table.info().await.unwrap();
    assert_eq!(info.len(), model.len() as u64);
    let all: Vec<_> = model.clone().into_iter().collect();
    assert_eq!(found(table, Find::all()).await.unwrap(), all);
    for index in &info.indexes {
        let find = || Find::by(index.fields.clone());
        if !index.is_ready {
            assert!(matches!(table.find(&find()).await, Err(TableError::Building { .. })));
            continue;
        }
        let with_terms =
            all.iter().filter_map(|record| Some((terms(&record.1, &index.fields)?, record)));
        let mut expected: Vec<_> = with_terms.collect();
        expected.sort_by(|(one, _), (other, _)| compare_all(one, other));
        let records = |of: &dyn Fn(&Value) -> bool| -> Vec<_> {
            expected
                .iter()
                .filter(|(terms, _)| of(terms[0]))
                .map(|(_, record)| (*record).clone())
                .collect()
        };
        assert_eq!(found(table, find()).await.unwrap(), records(&|_| true));
        for value in [json!(-1), json!(0.5), json!("a"), json!("a\0"), json!(true)] {
            let equal = records(&|it| compare(it, &value).is_eq());
            assert_eq!(found(table, find().equal(&value).unwrap()).await.unwrap(), equal);
            let is_kind = |it: &Value| std::mem::discriminant(it) == std::mem::discriminant(&value);
            let mut above = records(&|it| is_kind(it) && compare(it, &value).is_gt());
            above.reverse();
            let bounds = (std::ops::Bound::Excluded(value.clone()), std::ops::Bound::Unbounded);
            let find_above = find().range(bounds).unwrap().descending();
            assert_eq!(found(table, find_above).await.unwrap(), above);
            let below = records(&|it| is_kind(it) && compare(it, &value).is_le());
            assert_eq!(found(table, find().range(..=value.clone()).unwrap()).await.unwrap(), below);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_table_finds_what_its_records_say(changes in changes()) {
        block_on(async {
            let (table, rows) = declared(&Indexes::new()).await;
            let mut model = Model::new();
            for change in changes {
                apply(&table, &mut model, change).await;
            }
            check(&table, &model).await;

            // Dropped indexes leave no rows.
            while table.cleanup(7).await.unwrap().more {}
            let info = table.info().await.unwrap();
            let terms = info.indexes.iter().map(|index| {
                model.values().filter(|record| terms(record, &index.fields).is_some()).count()
            });
            if info.is_ready() {
                let stored = all(rows.stream(b"table", Scan::all())).await.len();
                assert_eq!(stored, 1 + model.len() + terms.sum::<usize>());
            }
        });
    }
}

#[tokio::test]
async fn errors_name_the_invalid_record() {
    let table = Table::new(rows(), "players");
    assert!(matches!(table.info().await, Err(TableError::NoTable { .. })));
    table.declare(&Indexes::new().on(["team", "rating"]).unique(["name"])).await.unwrap();
    let put = async |key: &TableKey, text: &str| {
        let record = JsonRecord { version: 1, text: text.to_owned() };
        table.put_all(vec![(key.clone(), record)]).await.map_err(|error| error.to_string())
    };
    let long = "x".repeat(TERM_AND_KEY_BYTES_MAX - 11 - 3);
    let seven = key(&7);
    assert_eq!(put(&seven, &json!({ "name": long }).to_string()).await, Ok(1));
    let cases = [
        (json!({ "name": format!("{long}x") }).to_string(), "its name and its key have 1010 bytes"),
        (
            json!({ "team": {}, "rating": 1 }).to_string(),
            "its team can't be indexed: it is an object",
        ),
        ("[1]".to_owned(), "isn't a JSON object"),
        ("{".to_owned(), "isn't valid JSON"),
        ("[".repeat(100_000), "isn't valid JSON"),
    ];
    for (text, expected) in cases {
        let error = put(&seven, &text).await.unwrap_err();
        assert!(
            error.contains(expected) && error.contains("players") && error.contains("7"),
            "{error}"
        );
    }
    let error = put(&key("8"), &json!({ "name": long }).to_string()).await.unwrap_err();
    assert!(error.contains(r#"record "8": another record has the same name"#), "{error}");
    let error = put(&TableKey::from(&b"\x09"[..]), "{}").await.unwrap_err();
    assert!(error.contains("its key is malformed"), "{error}");

    let error = table.find(&Find::by(["rating"])).await.unwrap_err().to_string();
    assert!(error.contains("no index on rating; it has: team,rating; name (unique)"), "{error}");
    let too_many = Find::by(["name"]).equal("a").unwrap().equal(&1).unwrap().equal(&2).unwrap();
    assert!(matches!(table.find(&too_many).await, Err(TableError::Dba(DbaError::Decode { .. }))));
    for indexes in [
        Indexes::new().on(["name"]),
        Indexes::new().on([""]),
        Indexes::new().on(Vec::<String>::new()),
        (0..20).fold(Indexes::new(), |indexes, n| indexes.on([n.to_string()])),
    ] {
        let error = table.declare(&indexes).await.unwrap_err();
        assert!(matches!(error, TableError::Declaration { .. }), "{error}");
    }
    assert_eq!(table.info().await.unwrap().len(), 1);
}

/// Each build step uses a new handle, and records are inserted, updated and deleted between the steps.
#[tokio::test]
async fn an_index_is_built_while_records_change() {
    let (table, rows) = declared(&Indexes::new()).await;
    let mut model = Model::new();
    let numbers: Vec<i32> = (0..3_500).collect();
    let record = |n: i32| json!({ "n": n % 100 });
    for some in numbers.chunks(250) {
        let put = some.iter().map(|n| (key(n), record(*n).to_record().unwrap()));
        table.put_all(put.collect()).await.unwrap();
        model.extend(some.iter().map(|n| (key(n), record(*n))));
    }
    table.declare(&Indexes::new().on(["n"])).await.unwrap();
    for step in 0.. {
        // A command sees the rows through a scope, and writes them in one batch.
        let scope = Arc::new(Scope::new(*b"table", rows.clone()));
        let built = Table::new(scope.clone(), "table").build().await.unwrap();
        rows.write(b"table", scope.take()).await.unwrap();
        if built == Built::All {
            assert_eq!(step, 4);
            break;
        }
        for n in [step, 1_500 + step, 3_400 + step, 5_000 + step] {
            let changed = json!({ "n": 100 + step });
            table.put_all(vec![(key(&n), changed.to_record().unwrap())]).await.unwrap();
            model.insert(key(&n), changed);
            table.delete_all(&[key(&(n + 10))]).await.unwrap();
            model.remove(&key(&(n + 10)));
        }
    }
    check(&table, &model).await;
}

#[tokio::test]
async fn a_unique_index_is_not_built_on_equal_records() {
    let (table, _) = declared(&Indexes::new()).await;
    let records =
        [(1, json!({ "name": "a" })), (2, json!({ "name": "b" })), (3, json!({ "name": "a" }))];
    table.put_all(put_of(&records)).await.unwrap();
    table.declare(&Indexes::new().unique(["name"])).await.unwrap();
    let Built::Dropped { index, problem } = table.build().await.unwrap() else { panic!() };
    assert_eq!(
        (index.as_str(), problem.as_str()),
        ("name", "the records 1 and 3 have the same indexed values")
    );
    assert_eq!(table.build().await.unwrap(), Built::All);
    assert!(table.info().await.unwrap().indexes.is_empty());

    // Two records can swap values, because only the final state is checked.
    table.put_all(put_of(&[(3, json!({ "name": "c" }))])).await.unwrap();
    table.declare(&Indexes::new().unique(["name"])).await.unwrap();
    assert_eq!(table.build().await.unwrap(), Built::More);
    let swapped = [(1, json!({ "name": "b" })), (2, json!({ "name": "a" }))];
    table.put_all(put_of(&swapped)).await.unwrap();
    let twice = [(1, json!({ "name": "x" })), (2, json!({ "name": "x" }))];
    assert!(matches!(table.put_all(put_of(&twice)).await, Err(TableError::NotUnique { .. })));
}

#[tokio::test]
async fn older_records_are_replaced_if_they_are_unchanged() {
    let (table, _) = declared(&Indexes::new().on(["n"])).await;
    let of = |version, n: i32| JsonRecord { version, text: json!({ "n": n }).to_string() };
    for n in 0..1_500 {
        table.put_all(vec![(key(&n), of(1 + u32::from(n % 300 == 0), n))]).await.unwrap();
    }
    assert_eq!(table.info().await.unwrap().versions, BTreeMap::from([(1, 1_495), (2, 5)]));
    let (mut after, mut replaced, mut seen) = (None, 0, 0);
    loop {
        let page = table.older(2, after.as_ref()).await.unwrap();
        seen += page.records.len();
        if let Some((key, _)) = page.records.first() {
            table.put_all(vec![(key.clone(), of(1, -1))]).await.unwrap();
        }
        let new = page.records.iter().map(|(key, record)| Replacement {
            key: key.clone(),
            unchanged: Digest::of(record),
            record: Bytes(of(2, key.decode().unwrap()).to_bytes().unwrap()),
        });
        replaced += table.replace_all(new.collect()).await.unwrap();
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(seen, 1_495);
    assert_eq!(table.info().await.unwrap().versions[&2], 5 + replaced);
    let changed = found(&table, Find::by(["n"]).equal(&-1).unwrap()).await.unwrap();
    assert_eq!(changed.len() as u64, 1_495 - replaced);
}

/// Pins the stored bytes of a table.
#[tokio::test]
async fn the_stored_format_is_stable() {
    let (table, rows) =
        outdated(&Indexes::new().on(["team", "rating"]).unique(["name"]).key(["id"])).await;
    let record = r#"{"id":7,"name":"Saka","team":"A","rating":1.5}"#;
    let record = JsonRecord { version: 1, text: record.to_owned() };
    table.put_all(vec![(key(&7), record)]).await.unwrap();
    let stored = all(rows.stream(b"table", Scan::all())).await;
    let shown = stored
        .iter()
        .map(|row| format!("{} = {}", row.clustering.escape_ascii(), row.value.escape_ascii()));
    let expected = [
        // Generation, versions, key, indexes, next index number, dropped indexes.
        r" = \x01\x05table\x01\x01\x00\x01\x10\x01\x01\x01\x01\x02id\x02\x00\x02\x04team\x06rating\x00\x00\x01\x01\x04name\x01\x00\x02\x00",
        r#"\x10\x00\x00\x02\xc0\x1c\x00\x00\x00\x00\x00\x00\x80\x00 = \x02\x01{\"id\":7,\"name\":\"Saka\",\"team\":\"A\",\"rating\":1.5}"#,
        r"\x10\x00\x01\x00\x00\x00\x00\x03A\x00\x01\x02\xbf\xf8\x00\x00\x00\x00\x00\x00\x80\x00\x02\xc0\x1c\x00\x00\x00\x00\x00\x00\x80\x00 = ",
        r"\x10\x00\x01\x00\x00\x00\x01\x03Saka\x00\x01\x02\xc0\x1c\x00\x00\x00\x00\x00\x00\x80\x00 = ",
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    let kind = header::type_of(&*rows, b"table").await.unwrap();
    assert_eq!(kind.as_deref(), Some(Table::TYPE));
}
