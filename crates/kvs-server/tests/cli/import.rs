//! Input that is valid, but may not mean what its author thinks.

use serde_json::{Value, json};

use crate::serve::Node;
use crate::store::Store;

/// Ann has played twice.
const POINTS: &str = "id,member,score\n7,ann,9\n8,bob,4\n7,ann,2\n";

#[test]
fn replaced_and_skipped_records_are_reported() {
    let store = Store::new();
    store.write("p.csv", POINTS);
    store.kvs("board declare board --columns score").done();
    for (kind, options, fate) in [
        ("leaderboard", " --mode set", "replaced"),
        ("board", " --mode set", "replaced"),
        ("zset", " --mode set", "replaced"),
        ("hash", " --key member --value score", "replaced"),
        ("table", " --key id", "replaced"),
        ("feed", " --key id", "skipped"),
        ("set", "", "skipped"),
        ("sorted", " --value member", "skipped"),
        ("timeline", " --value member", "skipped"),
    ] {
        let command = format!("import {kind} p.csv --as {kind} --json{options}");
        let first = store.kvs(&command).noted(fate).noted("the first repeat is line 4");
        assert_eq!(first.json(), [json!({ "type": kind, "records": 3, fate: 1 })]);
        assert_eq!(store.kvs(&command).json()[0][fate], 3, "{kind}");
    }
    store
        .kvs("import feed p.csv --key id")
        .noted("2 of 3 records are skipped, because their key exists");
    assert_eq!(
        store.kvs("table put table p.csv --json").json(),
        [json!({ "records": 3, "replaced": 3 })]
    );
    store.kvs("board declare podium --columns score --limit 1").done();
    store.kvs("import podium p.csv --mode best").noted("keeps only its best 1 members");
}

#[cfg(feature = "search")]
#[test]
fn an_index_reports_replaced_documents_and_totals() {
    let store = Store::new();
    store.write("p.csv", format!("{POINTS}9,Total,15\n"));
    store.kvs("index create i --text member").done();
    store.kvs("index put i p.csv --key ID").failed(1, "looks like the total");
    for replaced in [1, 4] {
        let put =
            store.kvs("index put i p.csv --key ID --totals keep --json").noted("are replaced");
        assert_eq!(put.json(), [json!({ "documents": 4, "replaced": replaced })]);
    }
}

#[test]
fn scores_are_added_or_the_best_is_kept() {
    let (store, _node) = Node::with_client();
    store.write("p.csv", POINTS);
    store.kvs("board declare board --columns score").done();
    for kind in ["leaderboard", "board", "zset"] {
        store
            .kvs(&format!("import {kind} p.csv --as {kind}"))
            .failed(1, "line 4; decide with --mode");
        for (mode, merged, ann) in [("best", 1, 9.0), ("add", 3, 20.0), ("best", 3, 20.0)] {
            let imported =
                store.kvs(&format!("import {kind} p.csv --as {kind} --mode {mode} --json")).done();
            assert_eq!(imported.json()[0]["merged"], merged, "{kind} {mode}");
            let rows = store.kvs(&format!("export {kind} --bare")).done().json();
            let row = rows.iter().find(|row| row["member"] == "ann").unwrap();
            assert_eq!(row["score"].as_f64(), Some(ann), "{kind} {mode}");
        }
    }
    for kind in ["leaderboard", "board", "zset"] {
        let adding = format!("import {kind} p.csv --mode add");
        store.kvs(&adding).failed(1, "was already imported").failed(1, "--again");
        store.kvs(&format!("{adding} --again")).done();
        assert!(store.kvs(&format!("export {kind} --bare")).done().text().contains(":31"));
    }
    for kind in ["feed", "list", "stream"] {
        let appending = format!("import {kind} v.csv --as {kind}");
        store.write("v.csv", "value\na\nb\n");
        store.kvs(&appending).done();
        store.kvs(&appending).failed(1, "was already imported");
    }
    store.kvs("import s p.csv --as set --mode add").failed(2, "the option `mode` does not apply");
}

#[test]
fn the_user_decides_on_a_row_of_totals() {
    let store = Store::new();
    store.write("p.csv", "member,score\nann,9\nbob,4\nTotal,13\n");
    for (name, options) in [("l", "--as leaderboard"), ("t", "--as table --key member")] {
        let import = format!("import {name} p.csv {options}");
        let refused = store.kvs(&import).failed(1, "line 4: \"Total\" looks like the total");
        refused.failed(1, "--totals skip or --totals keep; nothing was changed");
        for (choice, rows) in [("skip", 2), ("keep", 3)] {
            assert_eq!(store.kvs(&format!("{import} --totals {choice}")).code, 0);
            assert_eq!(store.kvs(&format!("export {name} --bare")).done().json().len(), rows);
        }
    }
}

#[test]
fn future_times_need_consent() {
    let store = Store::new();
    let export = |kind: &str, declaration: &str, row: &str| {
        format!(r#"{{"_kvs":{{"export":1,"type":"{kind}"{declaration}}},{row}}}"#)
    };
    store.kvs("board declare b --columns score --periods season").done();
    let board = store.kvs("export b").done().text().replace(r#""starts_ms":"#, r#""starts_ms":9"#);
    let files = [
        ("at,text\n2999-05-30 15:00,Final\n".to_owned(), " --as feed --time at"),
        (export("feed", r#","head":1"#, r#""eid":1,"time_ms":32000000000000,"value":"a""#), ""),
        (export("stream", "", r#""id":"32000000000000-0","fields":{"a":"b"}"#), ""),
        (export("timeline", r#","marker":"32000000000000.3.Zg""#, r#""feed":"f""#), ""),
        (board, ""),
    ];
    for (name, (file, options)) in files.into_iter().enumerate() {
        store.write("file", file);
        let command = format!("import {name} file{options}");
        store.kvs(&command).failed(1, "is in the future").failed(1, "nothing was changed");
        store.kvs(&format!("{command} --allow-future")).done();
    }
}

#[test]
fn imports_and_ranges_read_times_alike() {
    let store = Store::new();
    store.write("f.csv", "at,value\n2020-01-01,old\n2020-06-01,new\n");
    store.kvs("import f f.csv --as feed --time at --value value").done();
    let since = |time: &str| store.run(["feed", "all", "f", "--since", time]);
    let import = |time: &str| {
        store.write("t.csv", format!("at,value\n{time},x\n"));
        store.run(["import", time, "t.csv", "--as", "feed", "--time", "at"])
    };
    for time in ["2020-05-30 19:00", "30.05.2020 19:00", "20200530T190000Z", "@1590865200"] {
        assert_eq!(since(time).done().text(), "2\tnew\n", "{time}");
        import(time).done();
        let stored = store.run(["export", time, "--bare"]).done().json();
        assert_eq!(stored[0]["time_ms"], 1_590_865_200_000_u64, "{time}");
    }
    for (time, problem) in
        [("1590865200", "not seconds"), ("20200530", "not a date"), ("2020", "not a date")]
    {
        since(time).failed(2, problem);
        import(time).failed(1, problem);
    }
}

#[test]
fn months_are_ordered_by_time() {
    let store = Store::new();
    store.write("g.csv", "id,released\n1,02/2006\n2,04/2013\n3,07/2002\n4,12/2006\n");
    store.kvs("table create g --key id --index released").done();
    store.kvs("table put g g.csv").noted("stored as their first day");
    for (condition, expected) in [
        ("01/2006..12/2006", json!([1, 4])),
        ("2006-01-01..2006-11-30", json!([1])),
        ("02/2006", json!([1])),
        ("2006", json!([1, 4])),
    ] {
        let found = store.kvs(&format!("table query g released={condition} --json")).done().json();
        let keys = Value::from_iter(found.iter().map(|row| row["key"].clone()));
        assert_eq!(keys, expected, "{condition}");
    }
    store.kvs("table create text --key id --index released --type released=string").done();
    store.kvs("table put text g.csv").done();
    store.kvs("table query text released=01/2006..12/2006").noted("alphabetical");
    store.kvs("table query text released=2006-01..2006-12").noted("alphabetical");
}

#[test]
fn columns_are_found_in_any_case() {
    let store = Store::new();
    store.write("g.csv", "ID,Player,Goals\n1,ann,3\n");
    store.write("g.json", r#"[{"Id": 2, "Goals": NaN}]"#);
    store.kvs("table create t --key id").done();
    for file in ["g.csv", "g.json"] {
        store.kvs(&format!("table put t {file}")).noted("in another case");
    }
    store.play(
        r#"
> export t --bare
{"Goals":3,"Player":"ann","id":1}
{"Goals":null,"id":2}
> import l g.csv --as leaderboard --member player --score goals
1
> import f g.csv --as feed --key id
1
> table put t g.csv --key no
! 1 kvs: g.csv: no line has the columns no; the first line is "ID,Player,Goals"
"#,
    );
}

#[test]
fn a_file_without_rows_replaces_a_ranking_only_if_it_has_the_columns() {
    let store = Store::new();
    store.write("p.csv", POINTS);
    store.kvs("board declare board --columns score").done();
    for kind in ["leaderboard", "board", "zset"] {
        store.kvs(&format!("import {kind} p.csv --as {kind} --mode set")).noted("replaced");
        for (text, left) in [("404: Not Found", 2), ("city,population\n", 2), ("member,score\n", 0)]
        {
            store.write("new.csv", text);
            store.kvs(&format!("import {kind} new.csv --as {kind} --replace"));
            let rows = store.kvs(&format!("export {kind} --bare")).json();
            assert_eq!(rows.len(), left, "{kind}: {text}");
        }
    }
}

#[test]
fn old_times_do_not_fit_behind_the_entries_of_a_live_feed() {
    let store = Store::new();
    store.kvs("feed add laps live").done();
    store.write("laps.csv", "at,value\n2020-01-01T00:00:00Z,old\n");
    store.kvs("import laps laps.csv --time at").failed(1, "import into a new feed");
}

#[test]
fn an_error_page_does_not_replace_the_documents_of_an_index() {
    let store = Store::new();
    store.write("page.csv", "404: Not Found");
    store.kvs("index create i --text member").done();
    store
        .kvs("index put i page.csv --key member --replace")
        .failed(1, "no line has the columns member");
}

#[test]
fn letters_that_depend_on_the_code_page_need_the_encoding() {
    let store = Store::new();
    store.write("plain.csv", b"member,score\nJos\xe9,1\n");
    store.write("p.csv", b"member,score\nJos\xe9,1\nN\xfa\xf1ez,2\n");
    store.kvs("table create t --key member").done();
    for (command, name) in [("import z FILE --as zset", "z"), ("table put t FILE", "t")] {
        store.kvs(&command.replace("FILE", "plain.csv")).noted("read as Windows-1252");
        let command = command.replace("FILE", "p.csv");
        store.kvs(&command).failed(1, "line 3").failed(1, "--encoding windows-1252");
        store.kvs(&format!("{command} --encoding windows-1250")).failed(2, "UTF-8");
        store.kvs(&format!("{command} --encoding windows-1252")).noted("read as Windows-1252");
        assert_eq!(store.kvs(&format!("export {name} --bare")).json()[1]["member"], "Núñez");
    }
}
