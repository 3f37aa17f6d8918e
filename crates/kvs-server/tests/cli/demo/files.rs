//! The demo with user-supplied files.

use serde_json::{Value, json};

use super::{DemoOutput, record};
use crate::store::Store;

const CUP: &str = "Cup";

fn matches(expected: &[(&str, &str)]) -> Vec<(String, String)> {
    expected.iter().map(|(date, score)| ((*date).to_owned(), (*score).to_owned())).collect()
}

#[test]
fn defaults_fit_another_file() {
    let store = Store::new();
    let records = [
        record("2022-09-01", "Liga B", ["Dia", "Eos"], Some([0, 3])),
        record("2023-02-01", "Liga B", ["Eos", "Dia"], Some([1, 1])),
        record("2023-02-02", "Liga A", ["Ant", "Bee"], Some([5, 6])),
        record("2021-09-01", "Liga A", ["Ant", "Bee"], Some([1, 0])),
    ];
    let shown = DemoOutput::run(&store, &records, &[]);
    assert_eq!(shown.loaded(), [4, 4, 12]);
    let rank = shown.one("rank");
    assert_eq!((&rank["division"], &rank["season"]), (&json!("Liga A"), &json!("2022/23")));
    assert_eq!(shown.table(), ["1 Bee 3", "2 Ant 0"]);
    assert_eq!(shown.matches(), matches(&[("2023-02-02", "5:6"), ("2021-09-01", "1:0")]));

    // A second file in the same store: its matches are shown, and the earlier ones are kept.
    let records = [record("2024-08-01", "Liga C", ["Fox", "Gnu"], Some([2, 0]))];
    let shown = DemoOutput::run(&store, &records, &[]);
    assert_eq!(shown.loaded(), [1, 1, 3]);
    assert_eq!(shown.table(), ["1 Fox 3", "2 Gnu 0"]);
    let shown = DemoOutput::run(&store, &records, &["--team", "Dia"]);
    assert_eq!(shown.loaded(), [1, 0, 0]);
    assert_eq!(shown.table(), ["1 Eos 4", "2 Dia 1"]);
}

#[test]
fn ties_are_broken_by_goal_difference_and_goals() {
    let store = Store::new();
    let records = [
        record("2022-09-01", CUP, ["Ant", "Zoo"], Some([1, 0])),
        record("2022-09-02", CUP, ["Bee", "Zoo"], Some([3, 2])),
        record("2022-09-03", CUP, ["Cat", "Zoo"], Some([2, 0])),
        record("2022-09-04", CUP, ["Dog", "Zoo"], Some([2, 0])),
    ];
    let shown = DemoOutput::run(&store, &records, &["--team", "Bee"]);
    assert_eq!(shown.table(), ["1 Cat 3", "2 Dog 3", "3 Bee 3", "4 Ant 3", "5 Zoo 0"]);
    assert_eq!(shown.one("rank")["rank"], 3);
    let neighbours: Vec<_> = shown.all("neighbour").map(|line| &line["team"]).collect();
    assert_eq!(neighbours, ["Cat", "Dog", "Ant", "Zoo"]);
}

#[test]
fn matches_that_were_not_played_count_for_nothing() {
    let store = Store::new();
    let mut without_scores = record("2022-09-03", CUP, ["Ant", "Cat"], None);
    without_scores.as_object_mut().unwrap().retain(|field, _| !field.ends_with("score"));
    let records = [
        record("2022-09-01", CUP, ["Ant", "Bee"], None),
        record("2022-09-02", CUP, ["Bee", "Ant"], Some([0, 2])),
        without_scores,
    ];
    let shown = DemoOutput::run(&store, &records, &["--team", "Ant"]);
    assert_eq!(shown.one("load")["not_played"], 2);
    assert_eq!(shown.table(), ["1 Ant 3", "2 Cat 0", "3 Bee 0"]);
    let played: Vec<_> = shown.all("table").map(|line| &line["played"]).collect();
    assert_eq!(played, [1, 0, 1]);
    let not_played = "not played";
    let all = [("2022-09-03", not_played), ("2022-09-02", "0:2"), ("2022-09-01", not_played)];
    assert_eq!(shown.matches(), matches(&all));
    let plain = store.kvs("demo --file matches.json --team Ant").done();
    assert_eq!(plain.text().matches("not played").count(), 2, "{}", plain.text());
    assert!(plain.text().contains("unplayed matches (no score): 2"), "{}", plain.text());
}

#[test]
fn a_later_score_updates_an_unplayed_match() {
    let store = Store::new();
    let fixture = |score| record("2022-09-01", CUP, ["Ant", "Bee"], score);
    let later = record("2022-09-08", CUP, ["Ant", "Bee"], Some([1, 1]));
    let show = |records: &[Value]| DemoOutput::run(&store, records, &["--team", "Ant"]);

    assert_eq!(show(&[fixture(None), later.clone()]).loaded(), [2, 2, 6]);
    for (score, expected, loaded) in [
        (Some([2, 0]), "2:0", 1),
        // The same file again, and then one without the score.
        (Some([2, 0]), "2:0", 0),
        (None, "2:0", 0),
        // A corrected score.
        (Some([2, 1]), "2:1", 1),
    ] {
        let shown = show(&[fixture(score), later.clone()]);
        assert_eq!(shown.loaded(), [2, loaded, 3 * loaded]);
        assert_eq!(shown.matches(), matches(&[("2022-09-08", "1:1"), ("2022-09-01", expected)]));
        assert_eq!(shown.table(), ["1 Ant 4", "2 Bee 1"]);
    }
}

#[test]
fn duplicate_records_count_once() {
    let store = Store::new();
    let one = record("2022-09-01", CUP, ["Ant", "Bee"], Some([1, 0]));
    // The return match and a second round are separate matches.
    let others = [
        record("2022-09-01", CUP, ["Bee", "Ant"], Some([1, 0])),
        record("2023-03-01", CUP, ["Ant", "Bee"], Some([1, 0])),
    ];
    let records = [&[one.clone(), one.clone()], &others[..], &[one]].concat();
    let shown = DemoOutput::run(&store, &records, &[]);
    assert_eq!((shown.loaded(), &shown.one("load")["repeated"]), ([3, 3, 9], &json!(2)));
    assert_eq!(shown.table(), ["1 Ant 6", "2 Bee 3"]);
    let plain = store.kvs("demo --file matches.json").done();
    assert!(plain.text().contains("duplicate records: 2"), "{}", plain.text());
}

#[test]
fn an_older_file_that_comes_later_is_shown_by_date() {
    let store = Store::new();
    let new = record("2022-09-01", CUP, ["Ant", "Bee"], Some([1, 0]));
    let old = record("2012-09-01", CUP, ["Ant", "Bee"], Some([0, 1]));
    DemoOutput::run(&store, &[new], &[]);
    let shown = DemoOutput::run(&store, &[old], &["--team", "Ant"]);
    assert_eq!(shown.matches(), matches(&[("2022-09-01", "1:0"), ("2012-09-01", "0:1")]));
    assert_eq!(shown.one("rank")["season"], "2022/23");
}

#[test]
fn a_file_with_a_mistake_is_refused_and_nothing_is_loaded() {
    let store = Store::new();
    let good = record("2022-09-01", CUP, ["Ant", "Bee"], Some([1, 0]));
    let with = |field: &str, value: Value| {
        let mut record = good.clone();
        record[field] = value;
        json!([good, record]).to_string()
    };
    for (text, error) in [
        (String::new(), "kvs: matches.json: the file is empty"),
        ("Ant 1:0 Bee".to_owned(), "kvs: matches.json: invalid JSON: "),
        ("[]".to_owned(), "kvs: matches.json: the file has no matches"),
        (
            "{}".to_owned(),
            "kvs: matches.json: the file contains an object, not an array of matches",
        ),
        (
            with("date", json!("Sept 1")),
            "kvs: matches.json: record 2: date: \"Sept 1\" is not a date",
        ),
        (with("date", Value::Null), "record 2: date is missing"),
        (with("home_team", json!("Bee")), "record 2: home_team and away_team are both \"Bee\""),
        (with("home_score", Value::Null), "record 2: home_score is missing, but away_score is 0"),
        (with("away_score", json!(-1)), "record 2: away_score is -1, not a whole number"),
        (with("away_score", json!(0.5)), "record 2: away_score is 0.5, not a whole number"),
        (
            with("away_score", json!(3)),
            "record 2: the score is 1:3, but record 1 gives 1:0 for the same match",
        ),
    ] {
        store.write("matches.json", text);
        store.kvs("demo --file matches.json").failed(1, error);
    }
    store.kvs("demo --file none.json").failed(1, "kvs: none.json: No such file");
    store.kvs("demo --file .").failed(1, "kvs: .: is a directory");
    assert!(!store.data().exists());
}

#[test]
fn names_may_be_of_any_script() {
    let store = Store::new();
    let teams = ["Реал/Мадрид", "東京 \"FC\""];
    let shown =
        DemoOutput::run(&store, &[record("2022-09-01", "Österreich/1", teams, Some([0, 4]))], &[]);
    assert_eq!(shown.table(), ["1 東京 \"FC\" 3", "2 Реал/Мадрид 0"]);
}

#[test]
fn a_name_used_by_another_type_is_reported() {
    let store = Store::new();
    let records = [record("2022-09-01", CUP, ["Ant", "Bee"], Some([1, 0]))];
    store.write("matches.json", serde_json::to_vec(&records).unwrap());
    let demo = ["demo", "--file", "matches.json", "--data-dir", "data"];
    store.kvs("sorted insert team/Ant x").done();
    store
        .run(demo)
        .failed(1, "kvs: loading \"Ant\" was interrupted: \"team/Ant\" is of type sorted");
    let refused = store.run(demo.iter().chain(&["--json"]));
    refused.failed(1, r#""retryable":false,"applied":"unknown"}"#);
}

#[test]
fn foreign_entries_are_left_alone() {
    let store = Store::new();
    let data = ["--data-dir", "data"];
    for feed in ["team/Ant", "division/Cup"] {
        store.run(["feed", "add", feed, "a text"].iter().chain(&data)).done();
    }
    store.kvs("sorted insert tables 'a text'").done();
    let records = [record("2022-09-01", CUP, ["Ant", "Bee"], Some([1, 0]))];
    for loaded in [1, 0] {
        let shown = DemoOutput::run(&store, &records, &["--team", "Ant", "--data-dir", "data"]);
        assert_eq!(shown.loaded(), [1, loaded, 3 * loaded]);
        assert_eq!(shown.table(), ["1 Ant 3", "2 Bee 0"]);
    }
    assert!(store.kvs("feed get team/Ant 1").done().text().contains("a text"));
}

#[test]
fn a_rescheduled_match_is_not_duplicated() {
    let store = Store::new();
    let on = |date, score| record(date, CUP, ["Ant", "Bee"], score);
    let back = |date, score| record(date, CUP, ["Bee", "Ant"], score);
    let show = |records: &[Value]| DemoOutput::run(&store, records, &["--team", "Ant"]);
    let before = [on("2025-11-01", Some([1, 0])), back("2025-12-01", None)];
    let after = [on("2025-11-02", Some([1, 0])), back("2026-03-15", Some([0, 0]))];
    assert_eq!(show(&before).table(), ["1 Ant 3", "2 Bee 0"]);
    let shown = show(&after);
    assert_eq!(shown.table(), ["1 Ant 4", "2 Bee 1"]);
    assert_eq!(shown.matches(), matches(&[("2026-03-15", "0:0"), ("2025-11-02", "1:0")]));
    let note = "rescheduled: Ant - Bee, from 2025-11-01 to 2025-11-02 (and 1 more like this)";
    assert_eq!(shown.one("load")["notes"], json!([note]));
    // Reload the older file, which lacks one of the scores.
    assert_eq!(show(&before).table(), ["1 Ant 4", "2 Bee 1"]);
}

#[test]
fn a_known_date_is_not_a_reschedule() {
    let store = Store::new();
    let on = |date, score| record(date, CUP, ["Ant", "Bee"], Some(score));
    let show = |records: &[Value]| DemoOutput::run(&store, records, &["--team", "Ant"]);
    show(&[on("2021-05-01", [1, 0]), on("2021-05-08", [2, 0])]);
    let shown = show(&[on("2021-05-08", [3, 0])]);
    assert_eq!(shown.matches(), matches(&[("2021-05-08", "3:0"), ("2021-05-01", "1:0")]));
    assert_eq!(shown.one("load")["notes"], json!([]));
    // Of two candidates for a rescheduled match, the closer date wins.
    let shown = show(&[on("2021-05-09", [3, 0])]);
    assert_eq!(shown.matches(), matches(&[("2021-05-09", "3:0"), ("2021-05-01", "1:0")]));
}

#[test]
fn a_league_of_four_rounds_may_come_in_parts() {
    let store = Store::new();
    let on = |date, score| record(date, CUP, ["Ant", "Bee"], Some(score));
    DemoOutput::run(&store, &[on("2022-09-01", [1, 0])], &[]);
    let shown = DemoOutput::run(&store, &[on("2023-03-01", [1, 0])], &[]);
    assert_eq!(shown.table(), ["1 Ant 6", "2 Bee 0"]);
    let notes = shown.one("load")["notes"].to_string();
    let note = "Ant - Bee is counted on 2023-03-01 and, from an earlier load, on 2022-09-01";
    assert!(notes.contains(note), "{notes}");
}

#[test]
fn seasons_are_those_of_the_league() {
    let store = Store::new();
    let one = |date, home: &str, away: &str| record(date, CUP, [home, away], Some([1, 0]));
    let late = [one("2020-06-20", "Ant", "Bee"), one("2020-07-19", "Ant", "Cat")];
    let next = [one("2020-09-20", "Dog", "Ant"), one("2021-05-10", "Dog", "Bee")];
    assert_eq!(DemoOutput::run(&store, &late, &[]).table(), ["1 Ant 6", "2 Bee 0", "3 Cat 0"]);
    let shown = DemoOutput::run(&store, &next, &[]);
    assert_eq!(shown.one("rank")["season"], "2020/21");
    assert_eq!(shown.table()[0], "1 Dog 6");
    let shown = DemoOutput::run(&store, &next, &["--season", "2019", "--division", CUP]);
    assert_eq!(shown.table()[0], "1 Ant 6");

    // Two matches fit one calendar year or two seasons. The demo warns, and a season field resolves it.
    let store = Store::new();
    let mut year = [one("2025-03-01", "Ant", "Bee"), one("2025-10-01", "Bee", "Cat")];
    let shown = DemoOutput::run(&store, &year, &[]);
    let notes = shown.one("load")["notes"].to_string();
    assert!(notes.contains("Cup: no record names its season"), "{notes}");
    assert_eq!((&shown.one("rank")["season"], shown.table().len()), (&json!("2025"), 3));
    year.iter_mut().for_each(|one| one["season"] = json!("2025"));
    let shown = DemoOutput::run(&store, &year, &[]);
    assert_eq!(shown.one("load")["notes"], json!([]));
    assert_eq!((&shown.one("rank")["season"], shown.table().len()), (&json!("2025"), 3));
    let seasons = store.kvs("demo --file matches.json --season 2024/25");
    seasons.failed(3, "the file has no season 2024/25; it has: 2025");
}

#[test]
fn spellings_of_a_name_are_merged() {
    let store = Store::new();
    let names = ["Café FC", "Cafe\u{301} FC", "Café\u{a0}FC", "Café  FC", "Café FC\u{200b}"];
    let records: Vec<_> = (1..)
        .zip(names)
        .map(|(day, name)| record(&format!("2020-09-0{day}"), CUP, [name, "Bee"], Some([1, 0])))
        .collect();
    let shown = DemoOutput::run(&store, &records, &["--team", names[1]]);
    assert_eq!(shown.table(), ["1 Café FC 15", "2 Bee 0"]);
    assert_eq!(shown.matches().len(), 5);
}
