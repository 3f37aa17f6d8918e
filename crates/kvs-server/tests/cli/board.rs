//! `kvs board`.

use serde_json::json;

use crate::store::Store;

/// Returns a store with the board "race", in which bob and cid are tied.
fn race() -> Store {
    let store = Store::new();
    store.play(
        r#"
> board declare race --columns points:i64:high,seconds:f64:low --periods season,all
> board best race ann 10,1
1  ann  10,1  new
> board set race cid 7,80.5 --data Cid
2  cid  7,80.5  new
> board set race bob 7,80.5
3  bob  7,80.5  new
> board add race dan -3,2
4  dan  -3,2  new
"#,
    );
    store
}

#[test]
fn entries_are_ranked_column_by_column() {
    race().play(
        r#"
> board best race ann 5,0.5
1  ann  10,1  unchanged
> board top race
rank  member  points  seconds  data
   1  ann         10        1
   2  cid          7     80.5  Cid
   3  bob          7     80.5
   4  dan         -3        2
> board top race --from 3 --shared
rank  member  points  seconds
   2  bob          7     80.5
   4  dan         -3        2
> board top race --min -3 --max (7
rank  member  points  seconds
   4  dan         -3        2
> board top race --percent 25
rank  member  points  seconds
   1  ann         10        1
> board count race --min 7
3
> board among race dan nobody bob
list  rank  member  points  seconds
   1     3  bob          7     80.5
   2     4  dan         -3        2
> board around race ann -n 1 --fill
rank  member  points  seconds  data
   1  ann         10        1
   2  cid          7     80.5  Cid
   3  bob          7     80.5
> board add race bob 0,-0.5
2  bob  7,80  was rank 3
> board get race bob --json
{"rank":2,"member":"bob","score":[7,80.0],"data":null,"list_rank":2,"top_percent":50.0}
> board remove race bob
> board get race bob
! 3 kvs: board "race" has no member "bob"
> board top race --from 18446744073709551615
> leaderboard rank race dan
3
> board clear race
3
"#,
    );
}

#[test]
fn a_closed_season_stays_readable_and_refuses_writes() {
    let store = race();
    store.play(
        r#"
> board close race 1
> board count race
0
> board count race --period season:1
4
> board info race
columns   points:i64:high,seconds:f64:low
ties      first
periods   season,all
zone      UTC
keep      10
limit     none
closings  race/closings

period    members  state
season:2        0  open
season:1        4  closed
all             4  open
> board rewind race --discard
no open period is later than the store's time
> feed len race/closings
1
> board info none
! 3 kvs: board "none" is not declared
"#,
    );
    store.kvs("board close race 1").failed(1, "season:1");
    store.kvs("board set race ann 1,1 --period season:1").failed(1, "season:1");
}

#[test]
fn a_file_is_submitted_atomically_and_integers_stay_exact() {
    let store = Store::new();
    store.kvs("board declare coins --columns coins:i64").done();
    let submit = ["board", "submit", "coins", "add", "-", "--json"];
    let lines =
        b"{\"member\":\"a\",\"score\":9007199254740992}\n{\"member\":\"b\",\"score\":[9007199254740993]}\n";
    let results = store.run_with(&submit, lines).done().json();
    assert_eq!(results[1]["score"], json!([9_007_199_254_740_993_i64]));
    assert_eq!(results[1]["rank"], 1);
    let overflow = br#"{"member":"c","score":1} {"member":"b","score":9223372036854775807}"#;
    store.run_with(&submit, overflow).failed(1, "coins");
    store.run_with(&submit, b"{\"member\":\"c\",\"score\":1}\n{}").failed(1, "line 2");
    store.play("> board count coins\n2\n");
}

#[test]
fn a_submit_with_an_id_is_applied_once() {
    race().play(
        r#"
> board add race dan 20,0 --id goal-1
1  dan  17,2  was rank 4
> board add race dan 20,0 --id goal-1
1  dan  17,2  was rank 4
"#,
    );
}

#[test]
fn bad_input_changes_nothing() {
    let store = race();
    let before = store.kvs("board top race").done();
    let (member, data) = ("m".repeat(899), "d".repeat(4_097));
    for (command, code, error) in [
        ("board set race ann 1,nan", 1, "seconds"),
        ("board set race ann 1.5,1", 1, "points"),
        ("board set race ann 1", 1, "column"),
        ("board set race ann 1,x", 2, "\"x\" is not a number"),
        ("board set race ann 9223372036854775809,1", 2, "64-bit integer"),
        (&format!("board set race {member} 1,1"), 1, "is 899, the limit is 898"),
        (&format!("board set race ann 1,1 --data {data}"), 1, "4096"),
        ("board set race ann 1,1 --period week", 1, "week"),
        ("board top race --period decade", 2, "decade"),
        ("board top race --from 0", 2, "at least 1"),
        ("board top race --min 1 --percent 5", 2, "can't be combined"),
        ("board top race -n 1001", 1, "1000"),
        ("board declare race --columns points:i64", 1, "already declared"),
        ("board declare new --columns a:i64 --periods day --zone Mars/Olympus", 1, "Mars/Olympus"),
        ("board set new ann 1", 3, "not declared"),
    ] {
        store.kvs(command).failed(code, error);
    }
    assert_eq!(store.kvs("board top race").done().text(), before.text());
    store.play("> ls\nboard\trace\n");
}
