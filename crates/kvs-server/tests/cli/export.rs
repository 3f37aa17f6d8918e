//! `kvs export` and `kvs import`.

use crate::serve::Node;
use crate::store::Store;

#[test]
fn a_leaderboard_is_loaded_exported_and_copied() {
    let store = Store::new();
    store.write("goals.csv", "player,goals\n=ann,3\nbob,5\n");
    store.play(
        r#"
> import l goals.csv --as leaderboard --member player --score goals
2
> export l --format csv --bare
rank,member,score
1,bob,5.0
2,'=ann,3.0
> export l --output l.csv
2
> import copy l.csv --json
{"records":2,"type":"leaderboard"}
> export copy --limit 1
{"_kvs":{"export":1,"type":"leaderboard","strings":true},"rank":1,"member":"bob","score":5.0}
> import z l.csv --as zset
2
> import z l.csv
! 1 kvs: l.csv: "z" has the type zset, not leaderboard; nothing was changed
> export none --output l.csv
! 3 kvs: there is no entity or index named "none"
"#,
    );
    let file = std::fs::read(store.path("l.csv")).unwrap();
    store.run_with(&["import", "piped", "-"], &file).prints("2\n");
}

#[test]
fn several_pages_round_trip_through_a_server() {
    let store = Store::new();
    let node = Node::named(&store, "node", &[]);
    let run = |args: &[&str]| node.client(&store).run(args).done();
    let rows: String = (0..1_100).map(|n| format!("m{n},{}\n", n % 3)).collect();
    store.write("rows.csv", format!("member,score\n{rows}"));
    run(&["board", "declare", "board", "--columns", "score"]);
    for kind in ["board", "zset", "feed"] {
        assert_eq!(run(&["import", kind, "rows.csv", "--as", kind]).text(), "1100\n");
        assert_eq!(run(&["export", kind, "--output", "all.csv"]).text(), "1100\n");
        store.run(["import", kind, "all.csv"]).done();
        assert_eq!(store.run(["export", kind]).done().text(), run(&["export", kind]).text());
    }
}

#[cfg(feature = "search")]
#[test]
fn search_results_go_into_an_index_or_a_table() {
    let store = Store::new();
    store.write("films.json", r#"[{"id":1,"title":"The Final"},{"id":2,"title":"Mill Lane"}]"#);
    store.kvs("index create films --text title").done();
    store.kvs("index put films films.json --key id").done();
    store.play(
        r#"
> export films --query final --bare
{"_key":"1","id":1,"title":"The Final"}
> export films --text 'mill la' --output found.csv
1
> import copy found.csv
1
> export copy --bare
{"_key":"2","id":2,"title":"Mill Lane"}
> import table found.csv --as table
1
> table get table 2
{"id":2,"title":"Mill Lane"}
"#,
    );
}

#[test]
fn load_is_hidden_but_has_help() {
    let store = Store::new();
    assert!(!store.kvs("--help").done().text().contains("\n  load "));
    assert!(store.kvs("load --help").done().text().contains("kvs dump load"));
}
