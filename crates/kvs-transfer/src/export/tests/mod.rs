//! Round trips through both formats, and imports of ordinary and malformed files.

mod leagues;
mod resume;

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::board::{Column, Correction, Cycle, League, Mode, Period, Rules, Ties};
use kvs::{Eid, FeedItem, FeedRange, Indexes, JsonRecord, Kvs, Raw, Retention};
use kvs_frontend::error::Result;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::*;
use crate::progress::Progress;
use crate::records::Source;

/// Strings that a careless CSV writer or reader would change.
const STRINGS: [&str; 20] = [
    "",
    " ",
    " a ",
    "7",
    "007",
    "-1",
    "1e5",
    "null",
    "true",
    "[1]",
    "\"a\"",
    "=1+1",
    "+44",
    "@a",
    "'",
    "'=1",
    "a,b;c",
    "a\r\nb",
    "\0",
    "\u{feff}東京",
];
const FLOATS: [f64; 6] = [5e-324, f64::MAX, f64::MIN, 0.1 + 0.2, 9_007_199_254_740_994.0, -1.5];

async fn write(kvs: &Kvs, selection: &Selection, format: Format) -> String {
    let chunks = export(kvs, selection, format, false).await.unwrap();
    chunks.map_ok(|chunk| chunk.text).try_collect().await.unwrap()
}

fn all(name: &str) -> Selection {
    Selection { name: name.to_owned(), ..Selection::default() }
}

async fn read(kvs: &Kvs, name: &str, text: &str, options: ImportOptions) -> Result<u64> {
    let source = Source::spool("file", text.as_bytes())?;
    Ok(import(kvs, name, source, options, Progress::default()).await?.counts.records)
}

fn of_type(kind: &str) -> ImportOptions {
    ImportOptions { kind: Some(kind.to_owned()), ..ImportOptions::default() }
}

/// Copies `name` into a new store through each format. Checks that importing twice is the same as once, that the copy
/// exports the same file, and that no cell is a formula.
async fn copies(kvs: &Kvs, name: &str) -> Vec<Kvs> {
    let mut copies = Vec::new();
    for format in [Format::Csv, Format::JsonLines] {
        let (text, copy) = (write(kvs, &all(name), format).await, Kvs::memory());
        for _ in 0..2 {
            read(&copy, name, &text, ImportOptions::default()).await.unwrap();
        }
        // The order of a hash differs between stores.
        if !text.contains("hash") {
            assert_eq!(write(&copy, &all(name), format).await, text);
        }
        if format == Format::Csv {
            let mut reader =
                csv::ReaderBuilder::new().has_headers(false).from_reader(text.as_bytes());
            for cell in reader
                .records()
                .flat_map(|row| row.unwrap().deserialize::<Vec<String>>(None).unwrap())
            {
                assert!(
                    !cell.starts_with(['=', '+', '-', '@'])
                        || cell.parse().is_ok_and(f64::is_finite),
                    "{cell}"
                );
            }
        }
        copies.push(copy);
    }
    copies
}

async fn entries(kvs: &Kvs, name: &str) -> Vec<FeedItem<Raw>> {
    kvs.feed(name).items(FeedRange::default().oldest_first()).try_collect().await.unwrap()
}

#[tokio::test]
async fn tables_round_trip() {
    let kvs = Kvs::memory();
    let indexes = Indexes::new().key(["id"]).on(["text"]).unique(["id"]);
    let table = kvs.table::<Value, JsonRecord>("t", &indexes).await.unwrap();
    let mut records: Vec<_> =
        STRINGS.iter().map(|it| json!({ "mixed": it, "text": it, *it: 1 })).collect();
    records.extend(FLOATS.map(|float| json!({ "mixed": float })));
    records.extend([
        json!({ "mixed": null }),
        json!({ "mixed": { "a": [1, null, "=1"] }, "big": u64::MAX }),
        json!({ "_key": 1, "__key": 2, "_kvs": 3, "_version": 4, "_kvs {}": 5, "n".repeat(2_000): 6 }),
    ]);
    for (id, mut record) in records.into_iter().enumerate() {
        record["id"] = id.into();
        table.put(&json!(id), &JsonRecord { version: 1, text: record.to_string() }).await.unwrap();
    }
    let text = r#"{"wide":340282366920938463463374607431768211455}"#.to_owned();
    table.put(&json!(["7", 7]), &JsonRecord { version: 3, text }).await.unwrap();
    let parsed = |rows: Vec<kvs::TableRow<Value, JsonRecord>>| -> Vec<(Value, u32, Value)> {
        let row = |kvs::TableRow::<_, JsonRecord> { key, record }| {
            (key, record.version, kvs_frontend::parse::json::read(&record.text).unwrap())
        };
        rows.into_iter().map(row).collect()
    };
    for format in [Format::Csv, Format::JsonLines] {
        let (text, copy) = (write(&kvs, &all("t"), format).await, Kvs::memory());
        assert_eq!(read(&copy, "t", &text, ImportOptions::default()).await.unwrap(), 30);
        let copy = copy.entities().existing_table::<Value, JsonRecord>("t");
        assert_eq!(parsed(copy.all().await.unwrap()), parsed(table.all().await.unwrap()));
        assert_eq!(copy.info().await.unwrap(), table.info().await.unwrap());
    }
}

#[tokio::test]
async fn an_export_can_be_saved_by_a_spreadsheet() {
    let description = r#""_kvs {""export"":1,""type"":""table"",""key"":[""id""]}""#;
    for (delimiter, number) in [(",", "1.5"), (";", "1,5"), ("\t", "1.5")] {
        let text =
            format!("id|name|fit|xg|{description}\r\n1|'=a|TRUE|{number}|\r\n||||\r\n2|'TRUE\r\n");
        let (kvs, text) = (Kvs::memory(), text.replace('|', delimiter));
        read(&kvs, "t", &text, ImportOptions::default()).await.unwrap();
        let rows = kvs.entities().existing_table::<Value, Value>("t").all().await.unwrap();
        assert_eq!(
            Value::from_iter(rows.into_iter().map(|row| row.record)),
            json!([{ "id": 1, "name": "=a", "fit": true, "xg": 1.5 }, { "id": 2, "name": "TRUE" }])
        );
    }
}

#[tokio::test]
async fn reformatted_dates_and_identifiers_are_refused() {
    let kvs = Kvs::memory();
    let options = ImportOptions { key: vec!["id".to_owned()], ..of_type("table") };
    read(&kvs, "t", "id,day,zip\n1,2021-08-14,02134\n", options).await.unwrap();
    let text = write(&kvs, &all("t"), Format::Csv).await;
    for (original, saved) in [("2021-08-14", "8/14/2021"), ("02134", "2134")] {
        let (copy, saved) = (Kvs::memory(), text.replace(original, saved));
        let refused = read(&copy, "t", &saved, ImportOptions::default()).await.unwrap_err();
        assert!(refused.to_string().contains("if a spreadsheet reformatted"), "{refused}");
        read(&copy, "t", &saved, ImportOptions { force: true, ..ImportOptions::default() })
            .await
            .unwrap();
    }
    let source = Source::spool("file", text.as_bytes()).unwrap();
    let imported = import(&kvs, "t", source, ImportOptions::default(), Progress::default());
    assert!(imported.await.unwrap().notes.is_empty());
}

#[tokio::test]
async fn a_record_that_predates_a_declared_type_is_copied() {
    use kvs::{Column, ColumnType};

    let (kvs, record) = (Kvs::memory(), json!({ "zip": 10_001 }));
    let table = kvs.table::<Value, Value>("t", &Indexes::new()).await.unwrap();
    table.declare_columns(&[].into()).await.unwrap();
    table.put(&json!(1), &record).await.unwrap();
    let types = [("zip".to_owned(), Column::declared(ColumnType::String))].into();
    table.restore_columns(&types).await.unwrap();
    let (text, copy) = (write(&kvs, &all("t"), Format::JsonLines).await, Kvs::memory());
    read(&copy, "t", &text, ImportOptions::default()).await.unwrap();
    let table = copy.entities().existing_table::<Value, Value>("t");
    assert_eq!(table.get(&json!(1)).await.unwrap(), Some(record));
    assert_eq!(table.columns().await.unwrap().unwrap().types, types);
}

#[tokio::test]
async fn the_types_of_an_export_must_fit_the_stored_records() {
    let kvs = Kvs::memory();
    let options = ImportOptions { key: vec!["id".to_owned()], ..of_type("table") };
    read(&kvs, "t", "id,zip\n1,02134\n", options).await.unwrap();
    let text = write(&kvs, &all("t"), Format::JsonLines).await;
    let target = kvs.table::<Value, Value>("u", &Indexes::new().key(["id"])).await.unwrap();
    target.put(&json!(2), &json!({ "id": 2, "zip": 10_001 })).await.unwrap();
    let refused = read(&kvs, "u", &text, ImportOptions::default()).await.unwrap_err();
    assert!(refused.to_string().contains("zip is not of the type string"), "{refused}");
}

#[tokio::test]
async fn an_empty_table_keeps_its_declaration() {
    let kvs = Kvs::memory();
    kvs.table::<Value, Value>("t", &Indexes::new().key(["{id}"]).on(["a", "b"])).await.unwrap();
    for copy in copies(&kvs, "t").await {
        let info = copy.entities().existing_table::<Value, Value>("t").info().await.unwrap();
        assert_eq!((info.len(), info.indexes.len(), info.key), (0, 1, vec!["{id}".to_owned()]));
    }
}

#[tokio::test]
async fn feeds_keep_numbers_times_keys_and_revisions() {
    let kvs = Kvs::memory();
    let feed = kvs.feed::<String>("f");
    feed.add_all(&STRINGS.map(String::from)).await.unwrap();
    for value in ["goal", "no goal"] {
        feed.put("12", &value.to_owned()).await.unwrap();
    }
    let untagged = kvs.feed("f").add(&Raw(vec![0xFF, 0])).await.unwrap();
    let last = feed.add(&"last".to_owned()).await.unwrap();
    for eid in [Eid(3), last] {
        feed.remove_item(eid).await.unwrap();
    }
    let retention =
        Retention { max_entries: Some(100), max_age: Some(Duration::from_secs(86_400)) };
    feed.set_retention(retention).await.unwrap();
    for copy in copies(&kvs, "f").await {
        assert_eq!(entries(&copy, "f").await, entries(&kvs, "f").await);
        let info = copy.feed::<Raw>("f").info().await.unwrap();
        assert_eq!((info.head, info.retention), (last, retention));
    }

    let text = write(&kvs, &all("f"), Format::Csv).await;
    kvs.feed::<String>("g").add(&"other".to_owned()).await.unwrap();
    let refused = read(&kvs, "g", &text, ImportOptions::default()).await.unwrap_err().to_string();
    assert!(
        refused.starts_with("file: line 2: the feed has already used the number 1;"),
        "{refused}"
    );
    let append = ImportOptions { append: true, ..ImportOptions::default() };
    let refused = read(&kvs, "g", &text, append.clone()).await.unwrap_err().to_string();
    assert!(refused.ends_with("can't be appended; nothing was changed"), "{refused}");
    feed.remove_item(untagged).await.unwrap();
    let text = write(&kvs, &all("f"), Format::Csv).await;
    read(&kvs, "g", &text, append).await.unwrap();
    assert_eq!(entries(&kvs, "g").await.len(), entries(&kvs, "f").await.len() + 1);
}

#[tokio::test]
async fn a_stream_keeps_its_ids_groups_and_pending_entries() {
    use kvs::collections::stream::StreamId;

    let kvs = Kvs::memory();
    let stream = kvs.stream::<Vec<u8>>("x");
    let deleted = stream.add([("a", "b")]).await.unwrap();
    stream.add(STRINGS.into_iter().zip(STRINGS).chain([("7", "again")])).await.unwrap();
    stream.add([([0xFF_u8], [0xFE_u8])]).await.unwrap();
    for group in ["", "=1", "\0"].map(|name| stream.group(name)) {
        group.create(Some(StreamId::MIN)).await.unwrap();
        group.read("7", 2).await.unwrap();
        group.create_consumer([0xFF_u8]).await.unwrap();
    }
    stream.delete([deleted]).await.unwrap();
    let items =
        async |kvs: &Kvs| kvs.stream::<Vec<u8>>("x").dump().try_collect::<Vec<_>>().await.unwrap();
    for copy in copies(&kvs, "x").await {
        assert_eq!(items(&copy).await, items(&kvs).await);
    }

    assert_eq!(
        read(&kvs, "x", "team,goals\nLeeds,007\nHull,2\n", of_type("stream")).await.unwrap(),
        2
    );
    let newest =
        stream.page(StreamId::MIN..=StreamId::MAX, kvs::Order::Descending, 2).await.unwrap();
    let expected = [("goals", "007"), ("team", "Leeds")]
        .map(|(field, value)| (Vec::from(field), Vec::from(value)));
    assert_eq!(newest.entries[1].fields, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_entries_get_their_ids_from_the_time_of_the_store() {
    use kvs::env::{Clock, SystemClock};

    struct DayBehind(SystemClock);

    impl Clock for DayBehind {
        fn now_ms(&self) -> u64 {
            self.0.now_ms() - 86_400_000
        }

        fn monotonic(&self) -> Duration {
            self.0.monotonic()
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let mut config = kvs::ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    config.node.env.clock = std::sync::Arc::new(DayBehind(SystemClock::default()));
    let kvs = Kvs::cluster(config).await.unwrap();
    read(&kvs, "x", "team\nLeeds\nHull\n", of_type("stream")).await.unwrap();
    let id = kvs.stream::<Vec<u8>>("x").add([("team", "York")]).await.unwrap();
    assert!(id.ms <= kvs.now_ms(), "{id}");
}

#[tokio::test]
async fn sets_and_hashes_keep_bytes_and_floats() {
    let kvs = Kvs::memory();
    let bytes = || STRINGS.map(Vec::from).into_iter().chain([vec![0xFF, 0]]);
    let scores = FLOATS.into_iter().chain([f64::INFINITY, f64::NEG_INFINITY]).cycle();
    kvs.zset::<Vec<u8>>("z").add_all(bytes().zip(scores)).await.unwrap();
    kvs.hash("h").put_all(bytes().zip(bytes().rev().map(Raw))).await.unwrap();
    kvs.sorted("s").insert_all(&STRINGS.map(String::from)).await.unwrap();
    let scores: Vec<_> =
        STRINGS.map(String::from).into_iter().zip(FLOATS.into_iter().cycle()).collect();
    kvs.leaderboard("l").set_all(&scores).await.unwrap();

    let members =
        async |kvs: &Kvs| kvs.zset::<Vec<u8>>("z").all().try_collect::<Vec<_>>().await.unwrap();
    for copy in copies(&kvs, "z").await {
        assert_eq!(members(&copy).await, members(&kvs).await);
    }
    for copy in copies(&kvs, "h").await {
        let values = copy.hash::<Raw>("h").get_all(bytes()).await.unwrap();
        assert_eq!(values, bytes().rev().map(Raw).map(Some).collect::<Vec<_>>());
    }
    for copy in copies(&kvs, "s").await {
        assert_eq!(copy.sorted::<String>("s").len().await.unwrap(), 20);
    }
    for copy in copies(&kvs, "l").await {
        let top = async |kvs: &Kvs| kvs.leaderboard::<String>("l").top(30).await.unwrap();
        assert_eq!(top(&copy).await, top(&kvs).await);
    }
}

#[tokio::test]
async fn redis_lists_and_sets_keep_their_bytes() {
    let kvs = Kvs::memory();
    let mut bytes = Vec::from_iter(STRINGS.map(Vec::from).into_iter().chain([vec![0xFF, 0]]));
    kvs.list::<Vec<u8>>("l").push_all(kvs::End::Back, bytes.clone()).await.unwrap();
    kvs.set::<Vec<u8>>("s").add_all(bytes.clone()).await.unwrap();
    for format in [Format::Csv, Format::JsonLines] {
        let (text, copy) = (write(&kvs, &all("l"), format).await, Kvs::memory());
        read(&copy, "l", &text, ImportOptions::default()).await.unwrap();
        assert!(read(&copy, "l", &text, ImportOptions::default()).await.is_err());
        let append = ImportOptions { append: true, again: true, ..ImportOptions::default() };
        read(&copy, "l", &text, append).await.unwrap();
        let elements = copy.list::<Vec<u8>>("l").range(0, -1).await.unwrap();
        assert_eq!(elements, [bytes.clone(), bytes.clone()].concat());
    }
    bytes.sort();
    for copy in copies(&kvs, "s").await {
        let mut members = copy.set::<Vec<u8>>("s").members().await.unwrap();
        members.sort();
        assert_eq!(members, bytes);
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Goal { minute: u8, speed: f64 },
    Card(Option<Option<String>>),
}

#[tokio::test]
async fn rust_types_round_trip_as_json() {
    let kvs = Kvs::memory();
    let events = [
        Event::Goal { minute: 12, speed: 0.5 },
        Event::Goal { minute: 13, speed: f64::INFINITY },
        Event::Card(Some(None)),
    ];
    kvs.feed("f").add_all(&events).await.unwrap();
    kvs.leaderboard::<u64>("l").set(&u64::MAX, 1.0).await.unwrap();
    assert!(
        write(&kvs, &all("f"), Format::JsonLines)
            .await
            .contains(r#""value":{"Goal":{"minute":12,"#)
    );
    for copy in copies(&kvs, "f").await {
        assert_eq!(entries(&copy, "f").await, entries(&kvs, "f").await);
        assert!(copy.feed::<u32>("f").add(&1).await.is_err());
    }
    for copy in copies(&kvs, "l").await {
        read(&copy, "l", "member,score\n7,2\n", ImportOptions::default()).await.unwrap();
        let top = copy.leaderboard::<u64>("l").top(2).await.unwrap();
        assert_eq!([top[0].member, top[1].member], [7, u64::MAX]);
    }
}

#[tokio::test]
async fn boards_keep_periods_data_and_the_order_of_ties() {
    for ties in [Ties::First, Ties::Last] {
        let kvs = Kvs::memory();
        let columns = [Column::int("rank"), Column::float("time").low_first()];
        let rules = Rules::new(columns).ties(ties).periods([Cycle::Season, Cycle::AllTime]).keep(1);
        let board = kvs.board::<String, (i64, f64)>("b", &rules).await.unwrap();
        for season in 0..2 {
            board.add("zed", (i64::MAX / 4, -0.1)).data([0xFF, season]).await.unwrap();
            board.close_season().await.unwrap();
        }
        // More ties than fit into one batch, in an order that differs from that of the names.
        let tied = (0..450).map(|n| ((n * 7 % 450).to_string(), (1, 0.5)));
        board.submit_all(Mode::Set, tied).await.unwrap();
        for copy in copies(&kvs, "b").await {
            let copy = copy.existing_board::<String, (i64, f64)>("b");
            assert_eq!(copy.info().await.unwrap(), board.info().await.unwrap());
            assert_eq!(copy.closings().len().await.unwrap(), 0);
            let rank = copy.set("new", (1, 0.5)).await.unwrap().rank;
            assert_eq!(rank, Some(if ties == Ties::First { 451 } else { 1 }));
            assert_eq!(copy.close_season().await.unwrap().id, Period::season(3));
        }
        let closed = Selection { period: Some(Period::season(2)), ..all("b") };
        let text = write(&kvs, &closed, Format::Csv).await;
        assert_eq!(read(&kvs, "c", &text, ImportOptions::default()).await.unwrap(), 1);
        let entry = kvs.existing_board::<String, (i64, f64)>("c").get("zed").await.unwrap();
        assert_eq!(entry.unwrap().data, [0xFF, 1]);
    }
}

#[tokio::test]
async fn leagues_keep_cohorts_final_moves_revisions_and_idle_members() {
    let (kvs, restored) = (Kvs::memory(), Kvs::memory());
    let rules =
        Rules::default().periods([Cycle::Season, Cycle::AllTime]).keep(1).closings("prizes");
    let rules = rules.league(League::new(2).tiers(3).promote(1).relegate(1));
    let board = kvs.board::<String, i64>("b", &rules).await.unwrap();
    for season in ["idle ann bob cat dan", "dan cat bob ann gone eve"] {
        for member in season.split(' ') {
            board.add(member, 1).data(member).await.unwrap();
        }
        board.close_season().await.unwrap();
    }
    // These put `bob` and `eve` first in their cohorts, without promoting them.
    let correction = Correction::new(Mode::Add, [Period::season(2)]);
    board.correct(&correction, [("bob".to_owned(), 5_i64)]).await.unwrap();
    board.erase("gone").await.unwrap();
    board.add("cat", 2).await.unwrap();

    let rows = kvs.entities().rows_of("b").try_concat().await.unwrap();
    restored.entities().load_all(vec![(b"b".to_vec(), rows)]).await.unwrap();
    for copy in copies(&kvs, "b").await.into_iter().chain([restored]) {
        let copy = copy.board::<String, i64>("b", &rules).await.unwrap();
        assert_eq!(copy.info().await.unwrap(), board.info().await.unwrap());
        assert_eq!(copy.results(0, 100).await.unwrap(), board.results(0, 100).await.unwrap());
        copy.add("idle", 1).await.unwrap();
        assert_eq!(copy.cohort("idle").await.unwrap().rank, Some(2), "seated with cat in tier 2");
        for _ in 0..2 {
            copy.close_season().await.unwrap();
        }
        for (member, tier) in
            [("idle", 1), ("bob", 1), ("cat", 3), ("dan", 3), ("eve", 1), ("gone", 1)]
        {
            assert_eq!(copy.cohort(member).await.unwrap().tier, tier, "{member}");
        }
        assert_eq!(copy.closings().len().await.unwrap(), 2);
    }
}

#[tokio::test]
async fn timelines_keep_their_follow_set() {
    let kvs = Kvs::memory();
    kvs.timeline::<Raw>("t").follow(["=a", "7"]).await.unwrap();
    for copy in copies(&kvs, "t").await {
        assert_eq!(copy.timeline::<Raw>("t").following().await.unwrap(), [&b"7"[..], b"=a"]);
    }
}

#[tokio::test]
async fn ordinary_files_load_boards_and_feeds() {
    let kvs = Kvs::memory();
    let board = kvs
        .board::<String, (i64, f64)>("b", &Rules::new([Column::int("pts"), Column::float("avg")]))
        .await
        .unwrap();
    let options = ImportOptions { member: Some("Team".to_owned()), ..ImportOptions::default() };
    read(&kvs, "b", "Team;Pts;Avg\n007;3;1,5\n1860;3;1,5\n", options).await.unwrap();
    let top: Vec<_> =
        board.top(2).await.unwrap().entries.into_iter().map(|it| (it.member, it.score)).collect();
    assert_eq!(top, [("007".to_owned(), (3, 1.5)), ("1860".to_owned(), (3, 1.5))]);

    let text = "id,at,minute\na,2021-08-14T15:00:00Z,12\nb,2021-08-14T15:01:00Z,13\n";
    let options = ImportOptions {
        key: vec!["id".to_owned()],
        time: Some("at".to_owned()),
        ..of_type("feed")
    };
    for _ in 0..2 {
        assert_eq!(read(&kvs, "f", text, options.clone()).await.unwrap(), 2);
    }
    let seconds = read(&kvs, "f", "id,at\nc,1628953320\n", options).await.unwrap_err();
    assert!(seconds.to_string().contains("not seconds"), "{seconds}");
    let feed = kvs.feed::<String>("f");
    let entry = feed.item("b").await.unwrap().unwrap();
    assert_eq!((entry.eid, entry.time_ms), (Eid(2), Some(1_628_953_260_000)));
    assert_eq!(serde_json::from_str::<Value>(&entry.value).unwrap()["minute"], 13);
    read(&kvs, "f", "{\"value\": \"a\"}\n{\"value\": \"b\"}\n", ImportOptions::default())
        .await
        .unwrap();
    assert_eq!(feed.item(Eid(4)).await.unwrap().unwrap().value, "b");
}

#[tokio::test]
async fn a_malformed_file_changes_nothing() {
    let kvs = Kvs::memory();
    let header = r#"member,score,"_kvs {""export"":1,""type"":""leaderboard""}""#;
    let first = r#"{"_kvs":{"export":1,"type":"leaderboard"},"member":"a","score":1}"#;
    for (text, problem) in [
        (
            format!("{header}\na,1,\nb,x,\n"),
            "line 3: the field \"score\" is invalid: \"x\" is not a number",
        ),
        (format!("{header}\r\na,1,\r\nb,2"), "line 3: the row has 2 cells instead of 3"),
        (format!("{header}\n\"a,1,\nb,2,\n"), "line 2: the row has 1 cells instead of 3"),
        (format!("{first}\n\n{{\"member\":\"b\",\"sco"), "line 3: invalid JSON"),
        (format!("{first}\n{{\"score\":1}}\n"), "line 2: the field \"member\" is missing"),
        (format!("{first}\n{first}\n"), "line 2: a second export starts here"),
        (first.replace(":1,", ":2,"), "export format 2 needs a newer release"),
        ("name,score\na,1\n".to_owned(), "there is no column \"member\""),
    ] {
        let error = read(&kvs, "l", &text, of_type("leaderboard")).await.unwrap_err().to_string();
        assert!(
            error.contains(problem) && error.ends_with("nothing was changed"),
            "{text}: {error}"
        );
        assert_eq!(kvs.type_of("l").await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_refused_record_is_reported_with_what_was_written() {
    let kvs = Kvs::memory();
    let text = format!("member,score\na,1\nb,2\n{},3\nd,4\n", "c".repeat(2_000));
    let error = read(&kvs, "l", &text, of_type("leaderboard")).await.unwrap_err().to_string();
    assert!(error.starts_with("file: line 4: "), "{error}");
    assert!(error.contains("the first 2 of 4 records were imported; it is safe"), "{error}");
    assert_eq!(kvs.leaderboard::<String>("l").len().await.unwrap(), 2);
}
