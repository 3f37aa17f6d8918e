//! `kvs board`.

use serde_json::json;

use crate::serve::Node;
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
keep      all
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
        ("board declare new --columns a --periods month --start 32", 2, "invalid start"),
        ("board declare new --columns a --periods hour --start fri", 1, "weekday"),
        ("board declare new --columns a --tiers 2", 2, "size of a cohort"),
        ("board declare new --columns a --cohort 2 --tiers 2 --promote 3", 1, "exceed"),
        ("board correct race add ann 1,1", 2, "--periods"),
        ("board correct race add eve 1,1 --periods season:1", 1, "has no entry"),
        ("board set-data race eve Eve", 3, "no member"),
        ("board rank race eve", 3, "no member"),
        ("board alter race", 2, "--keep"),
        ("board alter race --limit 0", 1, "at least 1"),
        ("board alter race --promote-min x", 2, "not a number"),
        ("board alter race --tiers 2", 1, "without cohorts"),
        ("board set-tier race ann 1", 1, "without cohorts"),
        ("import race f.csv --tier t --replace", 2, "--replace"),
        ("board cohort race ann", 1, "without cohorts"),
    ] {
        store.kvs(command).failed(code, error);
    }
    assert_eq!(store.kvs("board top race").done().text(), before.text());
    store.play("> ls\nboard\trace\n");
}

#[test]
fn a_league_gets_new_tiers_rules_and_results() {
    let store = Store::new();
    store.write("tiers.csv", "member,division\nbob,2\n");
    store.write("results.json", r#"[{"member":"ann","xp":1},{"member":"bob","xp":3}]"#);
    store.play(
        r#"
> board declare --relegate-inactive xp --columns xp --periods season --cohort 2 --tiers 3 --promote 1 --promote-min -5
> board set-tier xp ann 2 --id placed
1
> board set-tier xp ann 2 --id placed --json
{"tier_before":1}
> import xp tiers.csv --tier division
1
> board best xp ann 8 --data replay-1
1  ann  8  new
> board best xp ann 9 --data replay-2
1  ann  9  was rank 1, displaced "replay-1" in season:1
> board best xp bob 7
2  bob  7  new
> board alter xp --cohort 4 --relegate-inactive=false --promote-min none
> board info xp
columns      xp:i64:high
ties         first
periods      season
zone         UTC
keep         all
limit        none
closings     xp/closings
league       cohort 2, tiers 3, promote 1, relegate 0, relegate inactive, promote min -5
next period  cohort 4, tiers 3, promote 1, relegate 0

period    members  state
season:1        2  open
> board close xp 1
> import xp results.json --replace --period season:1
2
> board results xp
season:1, tier 2, cohort 1
1  bob  3  stay
2  ann  1  up
"#,
    );
}

#[test]
fn best_warns_of_a_replay_that_a_closed_period_may_use() {
    Store::new().play(
        r#"
> board declare laps --columns points --periods season,all
> board best laps ann 8 --data a
1  ann  8  new
> board close laps 1
> board best laps ann 9 --data b
1  ann  9  new, displaced "a" in all (a closed period may still use it)
"#,
    );
}

#[test]
fn a_league_is_read_corrected_and_erased() {
    Store::new().play(
        r#"
> board declare xp --columns xp --periods season --closings prizes --cohort 2 --tiers 3 --promote 1 --relegate 1
> board set xp ann 9 --unranked
period    members  revision
season:1        1         0
> board set xp bob 7
2  bob  7  new
> board set xp cid 8
2  cid  8  new
> board cohort xp bob
season:1, tier 1, cohort 1
1  ann  9  up
2  bob  7  stay
> board close xp 1
> board cohort xp ann
season:2, tier 2, no seat
> board correct xp add ann -4 --periods season:1 --id var
period    members  revision
season:1        3         1
> board correct xp add ann -4 --periods season:1 --id var
period    members  revision
season:1        3         1
> board set-data xp ann Ann
season:1
> board results xp
season:1, tier 1, cohort 1
1  bob  7  stay
2  ann  5  up    Ann
season:1, tier 1, cohort 2
1  cid  8  up
> board erase xp bob
season:1
> board erase xp bob --json
{"periods":[]}
> board result xp ann
season:1, tier 1, cohort 1
1  ann  5  up  Ann
> board result xp bob
! 3 kvs: member "bob" did not play in that period
> board alter xp --keep 3
> board info xp
columns   xp:i64:high
ties      first
periods   season
zone      UTC
keep      3
limit     none
closings  prizes
league    cohort 2, tiers 3, promote 1, relegate 1

period    members  state
season:2        0  open
season:1        2  closed, revision 2
"#,
    );
}

#[test]
fn a_size_limit_is_added_and_removed() {
    let store = race();
    store.kvs("board rank race bob --shared").prints("2\n");
    store.kvs("board alter race --limit 1").noted("deleted by the lower keep or limit: 6");
    store.play(
        r#"
> board page race
rank  member  points  seconds
   1  ann         10        1
> board alter race --limit none --json
{"altered":true}
> board correct race set eve 1,1 --periods all --create
period  members  revision
all           2         1
> board len race
1
"#,
    );
}

#[test]
fn lowering_keep_warns_of_the_deleted_entries() {
    let store = race();
    store.play("> board close race 1\n> board close race 2\n> board alter race --keep 2\n");
    store.kvs("board alter race --keep 1").noted("deleted by the lower keep or limit: 4");
}

#[test]
fn a_retry_on_many_boards_applies_only_what_is_missing() {
    let store = Store::new();
    let lines =
        ["g/1", "g/2"].map(|it| json!({ "board": it, "member": "ann", "score": 4 }).to_string());
    store.write("goal", lines.join("\n"));
    store.write("broken", format!("{}\n{{}}", lines[0]));
    store.kvs("board declare g/1 --columns xp").done();
    store.kvs("board submit-many add broken").failed(1, "line 2");
    let first = store.kvs("board submit-many add goal --id goal").failed(1, "1 of 2 boards failed");
    assert!(first.text().starts_with("g/1  applied\ng/2  refused"), "{first:?}");
    store
        .kvs("board correct-many add goal --periods week:-1 --id var")
        .failed(1, "relative period");
    store.play(
        r#"
> board declare g/2 --columns xp
> board submit-many add goal --id goal
g/1  applied
g/2  applied
> board correct-many add goal --periods all --json
{"board":"g/1","status":"applied","changed":[true]}
{"board":"g/2","status":"applied","changed":[true]}
> board top g/1
rank  member  xp
   1  ann      8
> board memberships g/2 ann --json
{"board":"g/2","periods":["all"]}
> board erase-all g/ ann
g/1  all
g/2  all
> board memberships g/ ann
"#,
    );
}

#[test]
fn an_erasure_includes_zsets() {
    let (store, node) = Node::with_client();
    node.redis("ZADD g/scores 1 ann");
    store.kvs("board erase-all other/ ann").done();
    store.kvs("board erase-all g/ ann").prints("g/scores  all\n");
    assert!(node.redis("ZCARD g/scores").starts_with(":0"));
}
